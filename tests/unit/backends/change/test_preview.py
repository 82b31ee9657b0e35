"""The one-line preview of a command typed at ``:``, computed without querying the engine."""

from __future__ import annotations

from dataclasses import replace
from types import MappingProxyType

import pytest
from msgspec.structs import replace as changed

from backends.model import Container, Snapshot
from tests.unit.backends.change.world import by_id, network, world
from tui.actions.changing import preview_line


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("docker service scale web=5", "Starts 3 more tasks of web, 2 → 5; nothing restarts."),
        ("docker service scale web=1", "Stops 1 of 2 tasks of web, 2 → 1."),
        ("docker service scale web=0", "Stops all 2 tasks of web: it stops responding."),
        ("docker service scale web=2", "web already has 2 replicas; nothing changes."),
        (
            "docker service update --image shop/web:2 web",
            "Restarts the 2 tasks of web, one at a time, stopping the old one first: image shop/web:1 → 2.",
        ),
        (
            "docker service update --force web",
            "Restarts the 2 tasks of web, one at a time, stopping the old one first.",
        ),
        ("docker service update --label-add a=b web", "Changes web without restarting it: label-add a=b."),
        (
            "docker service update --replicas 1 web",
            "Stops 1 of 2 tasks of web, 2 → 1.",
        ),
        (
            "docker service rollback web",
            "Rolls web back to its previous spec: image shop/web:1 → 0. Tasks that do not match that spec restart.",
        ),
        (
            "docker service rm web",
            "Permanently removes web and stops 2 tasks. Frees port 8080.",
        ),
        ("docker node update --availability pause w1", "Schedules no new tasks on w1; running tasks stay."),
        ("docker network connect lonely box", "box gets an address on lonely immediately; nothing restarts."),
    ],
)
def test_preview_describes_the_effect(line: str, text: str) -> None:
    preview = preview_line(line, world())
    assert (preview.text, preview.invalid) == (text, False)


def test_preview_redacts_secrets() -> None:
    preview = preview_line("docker service update --env-add DB_PASSWORD=hunter2 web", world())
    assert "hunter2" not in preview.text
    assert "DB_PASSWORD=***" in preview.text


@pytest.mark.parametrize(
    ("line", "text", "mark"),
    [
        ("docker service scale webb=5", "service webb not found; did you mean web?", "webb=5"),
        (
            "docker service scale agent=5",
            "agent is global: it runs one task on each node that its constraints allow; ",
            "agent=5",
        ),
        ("docker service rollback db", "db has no previous spec to roll back to; ", "db"),
        ("docker node update --availability drain w11", "node w11 not found; did you mean w1?", "w11"),
        ("docker network rm lonly", "network lonly not found; did you mean lonely?", "lonly"),
        ("docker service create -p 8080:80 nginx", "8080 is published by web; ", "8080:80"),
        ("docker service create --name web nginx", "service web already exists; ", "web"),
    ],
)
def test_invalid_line_has_a_located_error(line: str, text: str, mark: str) -> None:
    # WHEN a line cannot work
    preview = preview_line(line, world())
    # THEN the preview has the error, a suggestion and the span
    assert preview.invalid
    assert preview.text.startswith(text)
    assert mark in line[preview.start : preview.end]


def test_preview_defers_to_the_engine_without_a_snapshot() -> None:
    # GIVEN an empty snapshot
    preview = preview_line("docker service scale web=5", Snapshot())
    # THEN no name is reported as missing
    assert (preview.text, preview.invalid) == ("No preview yet: dnet-tui will query the engine first.", False)


def test_preview_warns_of_losing_the_swarm() -> None:
    preview = preview_line("docker node demote mgr", world())
    assert "the swarm would be lost" in preview.text
    assert preview.text.endswith("Requires typing its name to confirm.")


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("node rm twin", "2 nodes are named twin; use the ID: twin-1 (ready) or twin-2 (down)."),
        ("node update --availability drain twin-", "2 IDs start with twin-; use the ID: "),
        ("network rm lan", "2 networks are named lan; use the ID: lan-1 (bridge on w1) or lan-2 (bridge on w2)."),
        ("network rm -f lan", "2 networks are named lan; "),
        ("network connect app box", "2 containers are named box; use the ID: box-1 (on w1) or box-2 (on w2)."),
        ("network disconnect app box", "2 containers are named box; "),
        ("service scale twins-=2", "2 IDs start with twins-; use the ID: twins-1 (a) or twins-2 (b)."),
    ],
)
def test_ambiguous_name_lists_the_ids(line: str, text: str) -> None:
    # GIVEN two of each kind with one name, none of them on the engine's own node
    snapshot = world()
    twins = [
        changed(snapshot.nodes["w1"], id=f"twin-{n}", hostname="twin", state=state)
        for n, state in ((1, "ready"), (2, "down"))
    ]
    lans = [network(f"lan-{n}", name="lan", driver="bridge", scope="local", node_id=f"w{n}") for n in (1, 2)]
    containers = [Container(id=f"box-{n}", name="box", node_id=f"w{n}", state="running") for n in (1, 2)]
    services = [changed(snapshot.services["s-web"], id=f"twins-{n}", name=name) for n, name in ((1, "a"), (2, "b"))]
    snapshot = replace(
        snapshot,
        nodes=MappingProxyType({**snapshot.nodes, **by_id(*twins)}),
        networks=MappingProxyType({**snapshot.networks, **by_id(*lans)}),
        containers=by_id(*containers),
        services=MappingProxyType({**snapshot.services, **by_id(*services)}),
    )
    # WHEN a line uses that name THEN it is invalid, and the message lists each ID
    preview = preview_line(f"docker {line}", snapshot)
    assert preview.invalid
    assert preview.text.startswith(text)

"""The effect of a line typed at ``:``, in one sentence, before anything is asked."""

from __future__ import annotations

from dataclasses import replace
from types import MappingProxyType

import pytest
from msgspec.structs import replace as changed

from backends.model import Container, Snapshot
from tests.unit.change.world import by_id, network, world
from tui.actions.changing import preview_line


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("docker service scale web=5", "Starts 3 more tasks of web, 2 → 5; nothing restarts."),
        ("docker service scale web=1", "Stops 1 of 2 tasks of web, 2 → 1."),
        ("docker service scale web=0", "Stops all 2 tasks of web: it stops answering."),
        ("docker service scale web=2", "web has 2 replicas already; nothing changes."),
        (
            "docker service update --image shop/web:2 web",
            "Restarts the 2 tasks of web, one after the other, stopping first: image shop/web:1 → 2.",
        ),
        (
            "docker service update --force web",
            "Restarts the 2 tasks of web, one after the other, stopping first.",
        ),
        ("docker service update --label-add a=b web", "Changes web without restarting it: label-add a=b."),
        (
            "docker service update --replicas 1 web",
            "Stops 1 of 2 tasks of web, 2 → 1.",
        ),
        (
            "docker service rollback web",
            "Rolls web back to its previous spec: image shop/web:1 → 0. Tasks that differ restart.",
        ),
        (
            "docker service rm web",
            "Removes web and stops 2 tasks, for good. Frees port 8080.",
        ),
        ("docker node update --availability pause w1", "Places no new tasks on w1; running tasks stay."),
        ("docker network connect lonely box", "box gets an address of lonely, at once; nothing restarts."),
    ],
)
def test_a_line_says_what_it_would_do(line: str, text: str) -> None:
    # WHEN a line is typed THEN its plan stands above it, and how much will be asked
    found = preview_line(line, world())
    assert (found.text, found.invalid) == (text, False)


def test_secrets_are_not_told_back() -> None:
    # THEN
    found = preview_line("docker service update --env-add DB_PASSWORD=hunter2 web", world())
    assert "hunter2" not in found.text
    assert "DB_PASSWORD=***" in found.text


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
def test_what_cannot_work_is_said_at_its_place(line: str, text: str, mark: str) -> None:
    # WHEN a line cannot work
    found = preview_line(line, world())
    # THEN it is wrong, with what would be right, and where
    assert found.invalid
    assert found.text.startswith(text)
    assert mark in line[found.start : found.end]


def test_what_is_not_known_yet_is_asked_of_the_engine() -> None:
    # GIVEN nothing of the swarm listed yet
    found = preview_line("docker service scale web=5", Snapshot())
    # THEN no name is said to be missing
    assert (found.text, found.invalid) == ("The engine is asked first what it does.", False)


def test_the_fatal_is_told_before_it_is_asked() -> None:
    # THEN
    found = preview_line("docker node demote mgr", world())
    assert "the swarm would be gone" in found.text
    assert found.text.endswith("Is refused until its name is typed.")


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("node rm twin", "2 nodes are called twin; give the ID: twin-1 (ready) or twin-2 (down)."),
        ("node update --availability drain twin-", "2 IDs begin with twin-; give the ID: "),
        ("network rm lan", "2 networks are called lan; give the ID: lan-1 (bridge on w1) or lan-2 (bridge on w2)."),
        ("network rm -f lan", "2 networks are called lan; "),
        ("network connect app box", "2 containers are called box; give the ID: box-1 (on w1) or box-2 (on w2)."),
        ("network disconnect app box", "2 containers are called box; "),
        ("service scale twins-=2", "2 IDs begin with twins-; give the ID: twins-1 (a) or twins-2 (b)."),
    ],
)
def test_a_name_that_several_have_is_none_and_each_id_is_told(line: str, text: str) -> None:
    # GIVEN two of each kind with one name, none of them on the engine's own node
    known = world()
    twins = [
        changed(known.nodes["w1"], id=f"twin-{n}", hostname="twin", state=state)
        for n, state in ((1, "ready"), (2, "down"))
    ]
    lans = [network(f"lan-{n}", name="lan", driver="bridge", scope="local", node_id=f"w{n}") for n in (1, 2)]
    boxes = [Container(id=f"box-{n}", name="box", node_id=f"w{n}", state="running") for n in (1, 2)]
    services = [changed(known.services["s-web"], id=f"twins-{n}", name=name) for n, name in ((1, "a"), (2, "b"))]
    known = replace(
        known,
        nodes=MappingProxyType({**known.nodes, **by_id(*twins)}),
        networks=MappingProxyType({**known.networks, **by_id(*lans)}),
        containers=by_id(*boxes),
        services=MappingProxyType({**known.services, **by_id(*services)}),
    )
    # WHEN a line names them THEN neither is meant, and the sentence has the ID of each
    found = preview_line(f"docker {line}", known)
    assert found.invalid
    assert found.text.startswith(text)

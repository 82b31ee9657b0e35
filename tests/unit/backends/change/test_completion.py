"""Completion at the cursor of a docker command that changes something."""

from __future__ import annotations

import cProfile
from dataclasses import replace

import pytest

from backends.change.candidates import Candidate, CompletionContext, candidates
from backends.change.cli.flags import Source
from backends.change.completion import Completion, complete
from backends.change.line import parse_line
from backends.change.request import Request
from backends.model import Stack
from tests.unit.backends.change.support import DATA, recordings
from tests.unit.backends.change.world import by_id, node, world

CONTEXT = CompletionContext(world(), {"HOME": "/root"}, (("10.1.0.5", "eth0"),), api_version="1.51")


def _complete(line: str) -> Completion:
    """With the cursor at ``|``, or at the end."""
    cursor = line.index("|") if "|" in line else len(line)
    return complete(line.replace("|", "", 1), cursor, CONTEXT)


@pytest.mark.parametrize(
    ("line", "replaced", "first"),
    [
        ("", "", "service"),
        ("docker ne", "ne", "network"),
        (":service up", "up", "update"),
        ("sudo docker swarm jo", "jo", "join"),
        ("service create --na", "--na", "--name"),
        ("service create -d --net", "--net", "--network"),
        ("service create --network ", "", "app"),
        ("service create --network=a", "--network=a", "--network=app"),
        ("service create --network name=a", "name=a", "name=app"),
        ("service create --network name=app,al", "name=app,al", "name=app,alias="),
        ("service create --mount ", "", "type=volume,"),
        ("docker run --mount type=im", "type=im", "type=image"),
        ("service create --mount type=b", "type=b", "type=bind"),
        ("service create --mount type=volume,s", "type=volume,s", "type=volume,source="),
        ("service create --mount type=bind,bind-prop", "type=bind,bind-prop", "type=bind,bind-propagation="),
        ("service create -p published=8080,mode=h", "published=8080,mode=h", "published=8080,mode=host"),
        ("service create --constraint node.labels", "node.labels", "node.labels.disk==ssd"),
        ("service create --placement-pref ", "", "spread=node.labels.disk"),
        ("service create --secret db", "db", "db_pass"),
        ("service create --secret source=", "source=", "source=db_pass"),
        ("service create --mode g", "g", "global"),
        ("service create --name x ", "", "agent:1"),
        ("service create --env HO", "HO", "HOME"),
        ("service create --cap-add 'CAP_NET_A", "'CAP_NET_A", "CAP_NET_ADMIN"),
        ("service create --stop-signal ki", "ki", "SIGKILL"),
        ("service create --ulimit nof", "nof", "nofile="),
        ("service create --log-driver jo", "jo", "journald"),
        ("service create --init=", "--init=", "--init=true"),
        ("service update --publish-rm | web", "", "80"),
        ("service update --network-rm | web", "", "app"),
        ("service update --mount-rm | db", "", "/var/lib/mysql"),
        ("service update web --label-rm com| --force", "com", ""),
        ("service update --label-rm | db", "", "com.docker.stack.namespace"),
        ("service rm web ", "", "agent"),
        ("service scale w", "w", "web="),
        ("network connect lonely b", "b", "box"),
        ("network create --driver over", "over", "overlay"),
        ("network create --subnet 10.", "10.", "10.0.3.0/24"),
        ("node update --availability d", "d", "drain"),
        ("node promote w", "w", "w1"),
        ("node update w1 ", "", "--availability"),
        ("swarm init --advertise-addr ", "", "10.1.0.5"),
        ("swarm join-token m", "m", "manager"),
        ("service create nginx -", "-", ""),
        ("service create -- --na", "--na", ""),
        ("service create --name ", "", ""),
        ("images ", "", ""),
    ],
)
def test_best_candidate_comes_first(line: str, replaced: str, first: str) -> None:
    completion = _complete(line)
    text, cursor = line.replace("|", "", 1), line.index("|") if "|" in line else len(line)
    assert completion.end == cursor
    assert text[completion.start : completion.end] == replaced
    assert (completion.candidates[0].text if completion.candidates else "") == first


def test_candidates_have_descriptions() -> None:
    details = {c.text: c.detail for c in _complete("service create --constraint ").candidates}
    assert details["node.role==worker"] == "matches 2 of 3 nodes"
    assert _complete("service scale web").candidates == (Candidate("web=", "now 2", more=True),)
    assert _complete("network create -d ").candidates[0].detail.startswith("connects containers on one node")


def test_deploy_suggests_stacks_only_after_a_prefix() -> None:
    context = CompletionContext(replace(world(), stacks={"shop": Stack(name="shop")}))

    def offered(line: str) -> list[str]:
        return [candidate.text for candidate in complete(line, len(line), context).candidates]

    assert offered("stack deploy -c x.yaml ") == []
    assert offered("stack deploy -c x.yaml s") == offered("stack rm ") == ["shop"]


def test_only_repeatable_flags_are_offered_again() -> None:
    # GIVEN a line with a flag that counts once, and one that may be repeated
    names = {c.text for c in _complete("service create --name x -p 80 --").candidates}
    # THEN only the second is offered again
    assert "--name" not in names
    assert "--publish" in names


def test_flags_unsupported_by_the_engine_are_not_offered() -> None:
    # GIVEN an old engine
    completions = complete("service create --", 17, CompletionContext(world(), api_version="1.40"))
    # THEN flags of newer ones are missing
    names = {c.text for c in completions.candidates}
    assert "--cap-add" not in names
    assert "--network" in names


def test_only_applicable_objects_are_offered() -> None:
    # THEN services are offered networks of the swarm and the host's
    for line in ("service create --network ", "service create --network name=", "service update --network-add | web"):
        names = {c.text.removeprefix("name=") for c in _complete(line).candidates}
        assert "app" in names
        assert "host" in names
        assert not names & {"bridge", "blog"}, line
    # and only workers are promoted, only managers demoted, and predefined networks never removed
    assert {c.text for c in _complete("node promote ").candidates} == {"w1", "w2"}
    assert {c.text for c in _complete("node demote ").candidates} == {"mgr"}
    assert not {c.text for c in _complete("network rm ").candidates} & {"bridge", "host", "none"}
    # and only connected containers are disconnected
    assert [c.text for c in _complete("network disconnect blog ").candidates] == ["box"]
    assert _complete("network disconnect app ").candidates == ()


def test_static_candidates_are_repeatable() -> None:
    for line in ("service create --stop-signal ", "service create --cap-add "):
        assert _complete(line).candidates == _complete(line).candidates
        assert len(_complete(line).candidates) > 20


def test_paths_are_left_to_the_caller() -> None:
    # THEN the completion has the typed prefix and marks it as a path; no directory is read
    completion = _complete("service create --mount type=bind,source=/sr")
    assert (completion.source, completion.typed, completion.candidates) == (Source.FILE, "/sr", ())
    assert _complete("service create --env-file /").candidates == ()
    completion = _complete("secret create x ./a")
    assert (completion.source, completion.typed) == (Source.FILE, "./a")


def test_names_are_shell_quoted() -> None:
    # GIVEN nodes whose names need quoting
    snapshot = world(nodes=by_id(node("n 1", manager=True), node("n'2")))
    completions = complete("node rm n", 9, CompletionContext(snapshot))
    # THEN the completed line parses to that name
    for candidate, name in zip(completions.candidates, ("n 1", "n'2"), strict=True):
        request = parse_line(f"node rm {candidate.text}")
        assert isinstance(request, Request)
        assert request.arguments == (name,)


def test_empty_snapshot_has_no_cluster_candidates() -> None:
    for source in Source:
        offered = candidates(source, CompletionContext())
        assert not offered or source in (Source.CAPABILITY, Source.SIGNAL, Source.SUBNET, Source.NETWORK_DRIVER)


def test_every_prefix_of_every_line_completes_quickly() -> None:
    # GIVEN broken lines and lines as people write them
    lines = [line.partition(" => ")[0] for line in (DATA / "broken-lines.txt").read_text().splitlines()]
    lines += [" ".join(row["argv"]) for row in recordings("cli-requests")[1::4]]
    for line in lines:
        for cursor in range(0, len(line) + 1, 3):
            completions = complete(line, cursor, CONTEXT)
            # THEN the replaced span ends at the cursor
            assert 0 <= completions.start <= completions.end == cursor
    # and a completion takes a few milliseconds' worth of function calls at most, on average
    sample = [(line, cursor) for line in lines for cursor in range(0, len(line) + 1, 3)][::37]
    with cProfile.Profile() as profile:
        for line, cursor in sample:
            complete(line, cursor, CONTEXT)
    assert sum(entry.callcount for entry in profile.getstats()) / len(sample) < 10_000

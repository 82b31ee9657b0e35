"""Resolving a container name to its node."""

from __future__ import annotations

from types import MappingProxyType

import pytest

from backends.change.cli.flag_error import BadCommand
from backends.change.names import node_of
from backends.model import Container, EngineInfo, Kind, Node, Snapshot, SwarmMembership

NODES = {name: Node(id=name, hostname=name) for name in ("mgr", "w1", "w2")}


def snapshot(queried: tuple[str, ...], **containers: str) -> Snapshot:
    """Three nodes, of which ``queried`` were listed; each keyword maps a container name to its node."""
    by_id = {key * 12: Container(id=key * 12, name=key[0], node_id=node) for key, node in containers.items()}
    return Snapshot(
        engine=EngineInfo(id="e", name="mgr", swarm=SwarmMembership(node_id="mgr", state="active")),
        nodes=MappingProxyType(NODES),
        containers=MappingProxyType(by_id),
        listed_on=MappingProxyType({(Kind.CONTAINER, node): 1.0 for node in queried}),
    )


def test_name_resolves_to_the_node_that_has_it() -> None:
    assert node_of(snapshot(("mgr", "w1", "w2"), a="w1"), Kind.CONTAINER, ["a"]) == "w1"
    assert node_of(snapshot(("mgr", "w1", "w2"), a="w1"), Kind.CONTAINER, ["b"]) is None


def test_name_is_refused_if_a_node_was_not_queried() -> None:
    # GIVEN a node that was not queried WHEN another node has the name THEN it is not assumed to be unique
    with pytest.raises(BadCommand, match="w2 could not be queried and may have a container a too"):
        node_of(snapshot(("mgr", "w1"), a="w1"), Kind.CONTAINER, ["a"])
    # AND an unknown name is not reported as missing
    with pytest.raises(BadCommand, match="w2 could not be queried and may have a container b"):
        node_of(snapshot(("mgr", "w1"), a="w1"), Kind.CONTAINER, ["b"])
    # AND an ID is unique, and a name on the connected engine takes precedence, as in docker
    assert node_of(snapshot(("mgr", "w1"), a="w1"), Kind.CONTAINER, ["a" * 12]) == "w1"
    assert node_of(snapshot(("mgr",), a="mgr"), Kind.CONTAINER, ["a"]) == "mgr"


def test_names_on_different_nodes_are_refused() -> None:
    with pytest.raises(BadCommand, match="a is on w1 and b is on w2"):
        node_of(snapshot(("mgr", "w1", "w2"), a="w1", b="w2"), Kind.CONTAINER, ["a", "b"])

"""The choice of nodes when a backup is restored into another swarm."""

from __future__ import annotations

import pytest

from backends.change.cli.flag_error import BadCommand
from backends.change.service.pinning import constraints_of
from backends.change.transfer.archive.manifest import BackupPart, Manifest, SavedNode
from backends.change.transfer.backup.placing import Placing
from backends.model import Node, Snapshot

NODES = {
    name: Node(id=name, hostname=f"new-{name}", role="worker", state="ready", availability="active", labels=labels)
    for name, labels in (("x", {}), ("y", {"disk": "ssd"}))
}


def restore(source, copies, constraints=(), replicas=1, choices=()):
    """Returns where the copies go, where the replicas start, and their constraints."""
    container = {"Image": "db", "Mounts": [{"Type": "volume", "Source": source, "Target": "/db"}]}
    task = {"ContainerSpec": container, "Placement": {"Constraints": [*constraints]}}
    mode = {"Replicated": {"Replicas": replicas}} if replicas else {"Global": {}}
    spec = {"Name": "db", "TaskTemplate": task, "Mode": mode}
    parts = tuple(BackupPart(path=name, kind="volume", name=name, node=node, users=("db",)) for name, node in copies)
    nodes = {id: SavedNode(f"old-{id}", "worker") for id in "abc"}
    manifest = Manifest(kind="service", name="db", nodes=nodes, parts=parts, services={"db": spec})
    placing = Placing(manifest, Snapshot(nodes=NODES), choices)
    return [(p.name, p.node) for p in placing.parts], placing.homes(spec), constraints_of(placing.adapted(spec))


@pytest.mark.parametrize(
    ("before", "node", "after"),
    [
        ([], "x", "node.hostname==new-x"),
        (["node.hostname == old-b"], "x", "node.hostname==new-x"),
        (["node.id==b"], "x", "node.hostname==new-x"),
        (["node.labels.disk==ssd"], "y", "node.labels.disk==ssd"),
    ],
)
def test_a_service_follows_its_data(before, node, after):
    # WHEN its old node is gone, THEN its volumes stay together, and it is confined to them
    assert restore("v", [("v", "b"), ("w", "b")], before) == ([("v", node), ("w", node)], (node,), [after])


def test_each_slot_starts_on_its_own_volume():
    # WHEN the user places one of two slots, THEN the other gets the free node
    assert restore("v{{.Task.Slot}}", [("v1", "a"), ("v2", "b")], (), 2, ["old-b=new-x"])[1:] == (("y", "x"), [])


def test_a_volume_that_is_named_after_its_node_is_renamed():
    # WHEN a global service's volume has a template, THEN it gets the name that the new task will mount
    assert restore("v-{{.Node.Hostname}}", [("v-old-a", "a")], replicas=0) == ([("v-new-x", "x")], (), [])


def test_two_copies_never_go_to_one_node():
    # GIVEN more copies than nodes
    copies = [("v", node) for node in "abc"]
    # WHEN they are restored, THEN one must be left out
    with pytest.raises(BadCommand, match="only one copy"):
        restore("v", copies, replicas=0)
    assert restore("v", copies, replicas=0, choices=["old-b="])[0] == [("v", "x"), ("v", "y")]


@pytest.mark.parametrize(("before", "after"), [("old-b", "new-x"), ("new-y", "new-y")])
def test_a_global_service_gets_the_new_name_of_the_node_that_it_names(before, after):
    constraints = restore("v", [("v", "b")], [f"node.hostname=={before}"], replicas=0)[2]
    assert constraints == [f"node.hostname=={after}"]


def test_several_copies_do_not_all_follow_the_one_that_remains(monkeypatch):
    monkeypatch.setattr("backends.change.transfer.backup.placing.copies_to_replace", lambda *_: {"y"})
    assert restore("v", [("v", "a"), ("v", "b")], replicas=0)[0] == [("v", "x"), ("v", "y")]

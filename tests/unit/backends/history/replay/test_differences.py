"""The differences between a recorded state and a later one."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

from msgspec import structs

from backends.change.differences import FieldChange
from backends.history.recording.reader import open_recording
from backends.history.recording.writer import RecordingWriter
from backends.history.replay.differences import NotCompared, compare
from backends.model import Container, ContainerMount, Kind, Link, LinkState, Node, Service, Snapshot
from tests.tui.stage import NOW, live

WEB = Service(id="s1", name="web", image="web:1", env=("DB_PASSWORD=hunter2", "MODE=a"), args=("--password", "hunter2"))


def state(*services: Service, worker: LinkState = LinkState.LIVE, **fields: Any) -> Snapshot:
    base = live()
    defaults = {
        "services": {service.id: service for service in services},
        "nodes": {base.node_id: Node(id=base.node_id, hostname="manager"), "w": Node(id="w", hostname="worker")},
        "links": {"w": Link(endpoint="", state=worker)},
        "listed_on": {(Kind.CONTAINER, "w"): NOW, (Kind.NETWORK, "w"): NOW},
        "containers": {"c": Container(id="c", name="job", node_id="w")},
    }
    return replace(base, **(defaults | fields))


def recorded(snapshot: Snapshot, folder: Path) -> Snapshot:
    with RecordingWriter(folder / "r.sqlite", "test") as writer:
        writer.write(NOW, snapshot)
    recording = open_recording(folder / "r.sqlite")
    try:
        return recording.state_at(NOW)
    finally:
        recording.close()


def test_redaction_is_no_difference(tmp_path: Path) -> None:
    comparison = compare(recorded(state(WEB), tmp_path), state(WEB))
    assert (comparison.differences, comparison.unknown) == ((), ())


def test_changes_name_their_fields_and_show_no_secret(tmp_path: Path) -> None:
    # GIVEN a new image, a changed and a new variable, and a service that has replaced another
    web = structs.replace(WEB, version=9, image="web:2", env=("DB_PASSWORD=other", "MODE=b", "API_TOKEN=hunter3"))
    before = recorded(state(WEB, Service(id="s2", name="old")), tmp_path)
    # WHEN
    new, old, changed = compare(before, state(web, Service(id="s3", name="new"))).differences
    # THEN
    assert [(row.name, row.change) for row in (new, old)] == [("new", "added"), ("old", "removed")]
    assert changed.fields == (
        FieldChange(("image",), "web:1", "web:2"),
        FieldChange(("env", "MODE"), "a", "b"),
        FieldChange(("env", "API_TOKEN"), "", "***"),
    )


def test_the_order_of_mounts_and_the_status_text_are_no_difference() -> None:
    mounts = (ContainerMount(destination="/a"), ContainerMount(destination="/b"))
    before = state(containers={"c": Container(id="c", mounts=mounts, status="Up 1 minute")})
    after = state(containers={"c": Container(id="c", mounts=mounts[::-1], status="Up 2 hours")})
    assert compare(before, after).differences == ()


def test_what_one_side_has_not_read_is_unknown() -> None:
    after = state(worker=LinkState.STALE, containers={}, listed={kind: NOW for kind in Kind if kind != Kind.SERVICE})
    for comparison, side in ((compare(state(WEB), after), "after"), (compare(after, state(WEB)), "before")):
        assert comparison.differences == ()
        assert NotCompared(Kind.SERVICE, side) in comparison.unknown
        assert NotCompared(Kind.CONTAINER, side, ("worker",)) in comparison.unknown


def test_a_container_of_a_connected_node_is_removed() -> None:
    (row,) = compare(state(), state(containers={})).differences
    assert (row.name, row.change, row.node) == ("job", "removed", "worker")

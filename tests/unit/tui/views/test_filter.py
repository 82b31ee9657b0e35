"""The filter language."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.model import Container, Node, PublishedPort, Service, Snapshot, VirtualIP
from backends.model.load import Load, NodeLoad
from tests.unit.tui.actions.support import render_context, services_table, swarm
from tests.unit.tui.views.tables import tables_world
from tui.views.filter import available_values, compile_filter, fields
from tui.views.locations import Location
from tui.views.tables.interest import interest_of
from tui.views.tables.registry import TABLES

SNAPSHOT = swarm()
ROWS = list(SNAPSHOT.services.values())


def names(text: str, *, typing: bool = False) -> list[str]:
    row_filter = compile_filter(text, services_table(), typing=typing)
    return [row.name for row in ROWS if row_filter.predicate(row, render_context(SNAPSHOT))]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", ["web", "db"]),
        ("web", ["web"]),
        ("WEB", []),
        ("shop web", ["web"]),
        ("shop mysql", []),
        ("!web", ["db"]),
        ("!web !db", []),
        ("we.$", ["web"]),
        ("front.$", []),
        ("web.*2/3", ["web"]),
        (r"^web$|5\.5$", ["web", "db"]),
        ("my.*5", ["db"]),
        ("state=failing", ["web"]),
        ("state!=failing", ["db"]),
        ("!state=failing", ["db"]),
        ("image=mysql", ["db"]),
        ("IMAGE=mysql", ["db"]),
        ("replicas=2/3", ["web"]),
        ("label=tier", ["web"]),
        ("label=tier=front", ["web"]),
        ("label=tier=fron", []),
        ("label!=tier", ["db"]),
        ('"shop/web"', ["web"]),
        ("12s", []),
        ("!", []),
    ],
)
def test_filter_keeps_the_matching_rows(text: str, expected: list[str]) -> None:
    assert names(text) == expected


def test_field_value_matches_whole_words() -> None:
    assert names("state=fail") == []


def test_last_value_is_a_prefix_while_typing() -> None:
    assert names("state=fail", typing=True) == ["web"]
    assert names("state=", typing=True) == ["web", "db"]
    assert names("label=tier=fr", typing=True) == ["web"]


def test_unknown_field_lists_the_valid_ones() -> None:
    row_filter = compile_filter("stat=failing", services_table())
    # THEN the error lists the fields and the closest match
    assert row_filter.error == (
        "Services has no field stat; fields are state, label, stack, service, node, name, image, replicas, age."
        " Did you mean state?"
    )


def test_invalid_regex_is_matched_literally() -> None:
    # GIVEN a service with a bracket in its image
    row = Service(id="1", name="a", image="we[b")
    # WHEN the bracket is typed
    row_filter = compile_filter("we[b", services_table())
    # THEN it is matched as text, with an error message
    assert row_filter.predicate(row, render_context())
    assert "is not a valid regular expression" in row_filter.error
    assert row_filter.error.endswith("escape special characters, as in \\(.")


def test_rows_are_read_once() -> None:
    # GIVEN a list that counts how often its rows are read
    reads: list[str] = []

    def haystack(row: Any, _moment: Any) -> str:
        reads.append(row.name)
        return str(row.name)

    table = services_table()
    spec = type(table)(
        id="services", title="Services", kind=table.kind, rows=table.rows, key=table.key, columns=table.columns,
        haystack=haystack,
    )  # fmt: skip
    # WHEN the same rows are tested by one filter after another, as letters are typed
    for text in ("w", "we", "web !api"):
        row_filter = compile_filter(text, spec)
        assert [row.name for row in ROWS if row_filter.predicate(row, render_context(SNAPSHOT))] == ["web"]
    # THEN each was read once
    assert reads == ["web", "db"]


def test_an_empty_filter_is_false() -> None:
    assert not compile_filter("  ", services_table())
    assert compile_filter("a", services_table())


def test_fields_are_declared_ones_then_labels_then_columns() -> None:
    assert fields(services_table()) == (
        "state",
        "label",
        "stack",
        "service",
        "node",
        "name",
        "image",
        "replicas",
        "age",
    )


@given(st.text(max_size=40), st.booleans())
def test_no_filter_text_raises(text: str, typing: bool) -> None:
    row_filter = compile_filter(text, services_table(), typing=typing)
    for row in ROWS:
        assert row_filter.predicate(row, render_context(SNAPSHOT)) in (True, False)


def test_available_values_are_counted_when_nothing_matches() -> None:
    spec = TABLES["tasks"]
    now = tables_world.render_context()
    rows = list(spec.rows(now.snapshot, Location("tasks")))
    # WHEN filtering by a state that no task has
    summary = available_values("web state=failing", spec, rows, now)
    # THEN the existing states are listed, most frequent first
    assert summary.startswith("States here: ")
    assert re.search(r"failed \d+", summary)
    # AND nothing is listed for an unknown field or a negation
    assert available_values("colour=red", spec, rows, now) == ""
    assert available_values("state!=failing", spec, rows, now) == ""


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("cpu>50%", ["big"]),
        ("cpu>=0.5", ["big", "small"]),
        ("cpu<1", ["small"]),
        ("mem>1g", ["big"]),
        ("mem<1.5GiB", ["small"]),
        ("memory>1m cpu<2", ["small"]),
        ("!cpu>50", ["small", "unread"]),
        ("net>0", []),
    ],
)
def test_metrics_are_compared_where_known(text: str, expected: list[str]) -> None:
    containers = {name: Container(id=name * 12, name=name, state="running") for name in ("big", "small", "unread")}
    loads = {("big" * 12)[:12]: Load(80.0, 2 << 30), ("small" * 12)[:12]: Load(0.5, 1 << 30)}
    snapshot = Snapshot(
        containers={container.id: container for container in containers.values()},
        load={"": NodeLoad(containers=loads, at=1.0)},
    )
    row_filter = compile_filter(text, TABLES["containers"])
    rows = TABLES["containers"].rows(snapshot, Location("containers"))
    assert [row.name for row in rows if row_filter.predicate(row, render_context(snapshot))] == expected
    assert (row_filter.error, bool(row_filter.metrics)) == ("", True)


def test_comparison_needs_a_number_and_a_metric() -> None:
    assert compile_filter("cpu>much", TABLES["containers"]).error == ("cpu>much needs a number; use cpu>50 or cpu>1g.")
    arrow = compile_filter("a->b", TABLES["containers"])
    assert (arrow.words, arrow.error) == (("a->b",), "")
    # A text column is not a metric, even if it sorts in descending order.
    assert compile_filter("conflict>1", TABLES["ports"]).words == ("conflict>1",)


@pytest.mark.parametrize(("text", "expected"), [("disk>80%", ["full"]), ("disk<80", ["free"])])
def test_the_disk_of_a_node_is_compared_in_percent(text: str, expected: list[str]) -> None:
    nodes = {name: Node(id=name, hostname=name) for name in ("full", "free", "unread")}
    loads = {name: NodeLoad(disk=100, disk_free=left, at=1.0) for name, left in (("full", 10), ("free", 90))}
    world = Snapshot(nodes=nodes, load=loads)
    row_filter = compile_filter(text, TABLES["nodes"])
    assert row_filter.error == ""
    assert [id for id, node in nodes.items() if row_filter.predicate(node, render_context(world))] == expected


@pytest.mark.parametrize(
    ("text", "original"),
    [
        ("memm>10m", "Top has no metric memm; metrics are cpu, mem, memory, net, "),
        ("!foo<=1", "Top has no metric foo; metrics are cpu, "),
    ],
)
def test_unknown_metric_lists_the_valid_ones(text: str, original: str) -> None:
    error = compile_filter(text, TABLES["top"]).error
    assert error.startswith(original)
    assert error.endswith(" Did you mean mem?") == ("memm" in text)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("used>8", ["myoverlaynetwork", "shop_backend"]),
        ("used>4%", ["observe_metrics", "shop_backend"]),
        ("used<1", ["vlan120"]),
    ],
)
def test_used_addresses_are_compared_as_they_are_shown(text: str, expected: list[str]) -> None:
    # GIVEN networks of which some have no addresses to give out
    table, now = TABLES["networks"], tables_world.render_context()
    row_filter = compile_filter(text, table)
    rows = table.rows(now.snapshot, Location("networks"))
    assert [row.name for row in rows if row_filter.predicate(row, now)] == expected
    # AND no load is read for that
    assert not interest_of(table, Location("networks"), (), None, now.snapshot).load


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("mem>50%", ["half"]),
        ("mem<50%", []),
        ("cpu>5%", ["half", "free"]),
        ("rx>1k", ["free"]),
        ("pids>=3", ["half"]),
        ("net>5%", ["half", "free"]),
    ],
)
def test_percentage_is_relative_to_the_limit(text: str, expected: list[str]) -> None:
    containers = {name * 3: Container(id=name * 3, name=name, state="running") for name in ("half", "free")}
    loads = {"halfhalfhalf": Load(9.0, 60, 100, processes=3), "freefreefree": Load(9.0, 60, received=2000.0)}
    world = Snapshot(containers=containers, load={"": NodeLoad(containers=loads, at=1.0)})
    top = TABLES["top"]
    row_filter = compile_filter(text, top)
    rows = top.rows(world, Location("top"))
    assert [row.name for row in rows if row_filter.predicate(row, render_context(world))] == expected
    assert bool(row_filter.error) == (text == "net>5%")


@pytest.mark.parametrize("view", ["services", "containers", "networks", "tasks"])
def test_a_name_can_be_anchored_at_both_ends(view: str) -> None:
    table, now = TABLES[view], tables_world.render_context()
    *_, row = table.rows(now.snapshot, Location(view))
    name = row.name
    assert compile_filter(f"^{name}$", table).predicate(row, now)


@pytest.mark.parametrize(
    ("view", "text", "ids"),
    [
        ("services", "8443", ["a"]),
        ("services", "10.0.7.3", ["a"]),
        ("services", "node=manager-1", ["svc-web"]),
        ("services", "service=api", ["a"]),
        ("nodes", "service=db", ["node-worker-id"]),
        ("tasks", "label=tier slot=2", ["task-web-2"]),
        ("containers", "stack=blog", ["c"]),
        ("containers", "serve", ["c"]),
        ("containers", "hunter2", []),
    ],
)
def test_the_ui_matches_more_than_a_script(view: str, text: str, ids: list[str]) -> None:
    ports, vips = (PublishedPort(target=80, published=8443),), (VirtualIP(network_id="n", address="10.0.7.3/24"),)
    service = Service(id="a", name="shop_api", ports=ports, virtual_ips=vips)
    container = Container(id="c", command="serve --password hunter2x", labels={"com.docker.compose.project": "blog"})
    snapshot = replace(SNAPSHOT, services={**SNAPSHOT.services, "a": service}, containers={"c": container})
    table, ctx = TABLES[view], render_context(snapshot)
    for script, expected in ((False, ids), (True, [])):
        test = compile_filter(text, table, script=script).predicate
        assert [row.key.id for row in table.rows(snapshot, Location(view)) if test(row, ctx)] == expected

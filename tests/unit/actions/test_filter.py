"""The filter language."""

from __future__ import annotations

import re
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.model import Container, Node, Service, Snapshot
from backends.model.load import Load, NodeLoad
from tests.unit.actions.support import moment, services_table, swarm
from tests.unit.tables import tables_world
from tui.actions.line.filter import available_values, compile_filter, fields
from tui.frame.interest import interest_of
from tui.locations import Location
from tui.tables.registry import TABLES

SNAPSHOT = swarm()
ROWS = list(SNAPSHOT.services.values())


def names(text: str, *, typing: bool = False) -> list[str]:
    found = compile_filter(text, services_table(), typing=typing)
    return [row.name for row in ROWS if found.predicate(row, moment(SNAPSHOT))]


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
def test_a_text_keeps_the_rows_it_means(text: str, expected: list[str]) -> None:
    # GIVEN a list of two services WHEN it is filtered THEN those stay that the text means
    assert names(text) == expected


def test_a_fields_value_is_whole_words() -> None:
    # GIVEN two services whose states differ WHEN a value is only the beginning of one's THEN it is none
    assert names("state=fail") == []


def test_while_typing_the_last_value_is_a_beginning() -> None:
    # GIVEN a field's value that is not typed to its end
    # WHEN the list narrows meanwhile THEN the rows that it may become are kept
    assert names("state=fail", typing=True) == ["web"]
    assert names("state=", typing=True) == ["web", "db"]
    assert names("label=tier=fr", typing=True) == ["web"]


def test_a_field_that_is_none_names_those_that_are() -> None:
    # GIVEN a list WHEN a field is named that it has not
    found = compile_filter("stat=failing", services_table())
    # THEN the sentence names the list's fields and the nearest
    assert found.error == (
        "Services has no field stat; fields are state, label, name, image, replicas, age. Did you mean state?"
    )


def test_a_broken_regular_expression_is_looked_for_as_it_stands() -> None:
    # GIVEN a service with a bracket in its image
    row = Service(id="1", name="a", image="we[b")
    # WHEN the bracket is typed
    found = compile_filter("we[b", services_table())
    # THEN it is found as text, and the sentence says so
    assert found.predicate(row, moment())
    assert "is no regular expression" in found.error
    assert found.error.endswith("\\( means the character itself.")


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
        found = compile_filter(text, spec)
        assert [row.name for row in ROWS if found.predicate(row, moment(SNAPSHOT))] == ["web"]
    # THEN each was read once
    assert reads == ["web", "db"]


def test_an_empty_filter_is_false() -> None:
    # GIVEN blanks only WHEN compiled THEN the filter says that it does nothing
    assert not compile_filter("  ", services_table())
    assert compile_filter("a", services_table())


def test_fields_are_declared_ones_then_labels_then_columns() -> None:
    # GIVEN a list WHEN its fields are asked for THEN each is there once
    assert fields(services_table()) == ("state", "label", "name", "image", "replicas", "age")


@given(st.text(max_size=40), st.booleans())
def test_no_text_raises(text: str, typing: bool) -> None:
    # GIVEN any text WHEN it is compiled and used THEN it answers for every row
    found = compile_filter(text, services_table(), typing=typing)
    for row in ROWS:
        assert found.predicate(row, moment(SNAPSHOT)) in (True, False)


def test_the_values_of_a_field_are_counted_for_a_list_in_which_nothing_matches() -> None:
    spec = TABLES["tasks"]
    now = tables_world.moment()
    rows = list(spec.rows(now.snapshot, Location("tasks")))
    # WHEN a state is looked for that is none of tasks
    said = available_values("web state=failing", spec, rows, now)
    # THEN those that there are are said, the most frequent first
    assert said.startswith("States here: ")
    assert re.search(r"failed \d+", said)
    # AND of what is no field of the list nothing is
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
def test_figures_are_compared_where_they_are_known(text: str, expected: list[str]) -> None:
    boxes = {name: Container(id=name * 12, name=name, state="running") for name in ("big", "small", "unread")}
    loads = {("big" * 12)[:12]: Load(80.0, 2 << 30), ("small" * 12)[:12]: Load(0.5, 1 << 30)}
    snapshot = Snapshot(
        containers={box.id: box for box in boxes.values()}, load={"": NodeLoad(containers=loads, at=1.0)}
    )
    found = compile_filter(text, TABLES["containers"])
    rows = TABLES["containers"].rows(snapshot, Location("containers"))
    assert [row.name for row in rows if found.predicate(row, moment(snapshot))] == expected
    assert (found.error, bool(found.metrics)) == ("", True)


def test_a_comparison_with_no_number_says_so_and_one_of_nothing_is_a_word() -> None:
    assert compile_filter("cpu>much", TABLES["containers"]).error == (
        "cpu>much compares with no number; write cpu>50 or cpu>1g."
    )
    arrow = compile_filter("a->b", TABLES["containers"])
    assert (arrow.words, arrow.error) == (("a->b",), "")
    # A text is no figure, although its column begins with the highest.
    assert compile_filter("conflict>1", TABLES["ports"]).words == ("conflict>1",)


@pytest.mark.parametrize(("text", "expected"), [("disk>80%", ["full"]), ("disk<80", ["free"])])
def test_the_disk_of_a_node_is_compared_in_percent(text: str, expected: list[str]) -> None:
    nodes = {name: Node(id=name, hostname=name) for name in ("full", "free", "unread")}
    loads = {name: NodeLoad(disk=100, disk_free=left, at=1.0) for name, left in (("full", 10), ("free", 90))}
    world = Snapshot(nodes=nodes, load=loads)
    found = compile_filter(text, TABLES["nodes"])
    assert found.error == ""
    assert [id for id, node in nodes.items() if found.predicate(node, moment(world))] == expected


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("memm>10m", "Top has no figure memm; figures are cpu, mem, memory, net, "),
        ("!foo<=1", "Top has no figure foo; figures are cpu, "),
    ],
)
def test_a_figure_that_is_none_names_those_that_are(text: str, said: str) -> None:
    error = compile_filter(text, TABLES["top"]).error
    assert error.startswith(said)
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
    table, now = TABLES["networks"], tables_world.moment()
    found = compile_filter(text, table)
    rows = table.rows(now.snapshot, Location("networks"))
    assert [row.name for row in rows if found.predicate(row, now)] == expected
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
def test_a_part_is_one_of_the_limit(text: str, expected: list[str]) -> None:
    boxes = {name * 3: Container(id=name * 3, name=name, state="running") for name in ("half", "free")}
    loads = {"halfhalfhalf": Load(9.0, 60, 100, processes=3), "freefreefree": Load(9.0, 60, received=2000.0)}
    world = Snapshot(containers=boxes, load={"": NodeLoad(containers=loads, at=1.0)})
    top = TABLES["top"]
    found = compile_filter(text, top)
    rows = top.rows(world, Location("top"))
    assert [row.name for row in rows if found.predicate(row, moment(world))] == expected
    assert bool(found.error) == (text == "net>5%")


@pytest.mark.parametrize("view", ["services", "containers", "networks", "tasks"])
def test_a_name_can_be_anchored_at_both_ends(view: str) -> None:
    table, now = TABLES[view], tables_world.moment()
    row = table.rows(now.snapshot, Location(view))[-1]
    name = row.service.name if view == "services" else row.name
    assert compile_filter(f"^{name}$", table).predicate(row, now)

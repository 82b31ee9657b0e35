"""The lists: every cell of every row at every width, what a change touches, where enter leads."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from backends.model import Changes, Container, Key, Kind, Snapshot
from tests.unit.tui.views.tables.tables_world import EVENTS, Log, bare, hostile, render_context, world
from tui.text.fit import line_width
from tui.text.span import ATTRIBUTES, TOKENS, Line, plain
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.events import events_table
from tui.views.tables.model import TableModel
from tui.views.tables.registry import TABLES, table_of
from tui.views.tables.spec import TableSpec
from tui.widgets.rows import place_columns, render

SCOPES = {
    "services": (
        Key(Kind.STACK, "shop"),
        Key(Kind.NETWORK, "net-ingress"),
        Key(Kind.CONFIG, "cfg-1"),
        Key(Kind.NODE, "id-worker-1"),
    ),
    "tasks": (
        Key(Kind.SERVICE, "svc-shop_worker"),
        Key(Kind.NODE, "id-worker-1"),
        Key(Kind.STACK, "shop"),
        Key(Kind.NETWORK, "net-ingress"),
    ),
    "networks": (
        Key(Kind.SERVICE, "svc-webapp1"),
        Key(Kind.CONTAINER, "c-adminer"),
        Key(Kind.STACK, "shop"),
        Key(Kind.TASK, "gone"),
    ),
    "containers": (
        Key(Kind.NODE, "id-manager-1"),
        Key(Kind.VOLUME, "id-manager-1/adminer-data"),
        Key(Kind.SERVICE, "svc-webapp1"),
    ),
    "endpoints": (
        Key(Kind.NETWORK, "net-myoverlaynetwork"),
        Key(Kind.NETWORK, "net-ingress"),
        Key(Kind.NETWORK, "gone"),
    ),
    "events": (Key(Kind.SERVICE, "svc-webapp1"), Key(Kind.NODE, "id-manager-1"), Key(Kind.STACK, "shop")),
}
PLACES = [Location(view) for view in (*TABLES, "overview")] + [
    Location(v, (key,)) for v, keys in SCOPES.items() for key in keys
]
WORLDS = {"world": world, "bare": bare, "hostile": hostile, "empty": Snapshot}


def check_line(row: Line | str) -> None:
    for text, style in ((row, ""),) if isinstance(row, str) else row:
        assert isinstance(text, str)
        assert set(style.split()) <= TOKENS | ATTRIBUTES | {f"on_{t}" for t in TOKENS}, style


def rows_of(location: Location, snapshot: Snapshot) -> tuple[TableSpec[Any], list[Any]]:
    spec = events_table(Log(*EVENTS)) if location.view == "events" else table_of(location)
    return spec, list(spec.rows(snapshot, location))


def cell(location: Location, snapshot: Snapshot, key: Key, column: str) -> str:
    spec, rows = rows_of(location, snapshot)
    row = next(r for r in rows if spec.key(r) == key)
    result = next(c for c in spec.columns if c.id == column).cell(row, render_context(snapshot))
    return result if isinstance(result, str) else plain(result)


def under(location: Location, snapshot: Snapshot, key: Key, cells: int = 90) -> list[str]:
    spec, rows = rows_of(location, snapshot)
    assert spec.extra_lines is not None
    return [
        plain(row)
        for row in spec.extra_lines(next(r for r in rows if spec.key(r) == key), render_context(snapshot), cells)
    ]


@pytest.mark.parametrize("snapshot", WORLDS)
@pytest.mark.parametrize("location", PLACES, ids=lambda p: f"{p.view}-{p.scope[-1].kind if p.scope else 'all'}")
def test_every_row_renders(location: Location, snapshot: str) -> None:
    # GIVEN any list over a full, an almost empty and a hostile swarm
    state = WORLDS[snapshot]()
    now: RenderContext = render_context(state)
    spec, rows = rows_of(location, state)
    # WHEN every callback is evaluated for each row
    for row in rows:
        key = spec.key(row)
        for column in spec.columns:
            check_line(column.cell(row, now))
            if column.sort is not None:
                assert column.sort(row, now) == column.sort(row, now)
        if spec.group is not None:
            spec.group(row, now)
        for size in (40, 76, 120):
            for line in spec.extra_lines(row, now, size) if spec.extra_lines else ():
                check_line(line)
                # THEN nothing is wider than it may be
                assert line_width(line) <= size
        for reader in (*spec.filters.values(), *((spec.haystack,) if spec.haystack else ())):
            assert isinstance(reader(row, now), str)
        spec.fault(row, now)
        # AND a row is found again by its key
        if spec.row is not None and location.view != "events":
            again = spec.row(state, location, key)
            assert again is not None
            assert spec.key(again) == key
    # AND keys are unique
    assert len({spec.key(row) for row in rows}) == len(rows)
    if spec.note is not None:
        assert isinstance(spec.note(now, location), str)
    for line in spec.footer(now, location, 100) if spec.footer is not None else ():
        check_line(line)


@pytest.mark.parametrize("table", TABLES.values(), ids=lambda t: t.id)
def test_columns_are_declared_soundly(table: TableSpec[Any]) -> None:
    # GIVEN the letters that are bound to actions in lists
    taken = set("TEDXMRFJGAKHh")
    # WHEN the columns of a list are read
    letters = [column.sort_key for column in table.columns if column.sort_key]
    ids = [column.id for column in table.columns]
    # THEN sort letters clash with nothing, ids are unique, and its own order is by columns that sort
    assert len(set(letters)) == len(letters)
    assert not taken & set(letters)
    assert len(set(ids)) == len(ids)
    assert all(next(c for c in table.columns if c.id == name).sort for name in table.order)
    assert sum(column.width == 0 for column in table.columns) <= 1
    assert all(part.endswith((".", "…", "!")) or ":" in part for part in table.empty if part)


@pytest.mark.parametrize("table", TABLES.values(), ids=lambda t: t.id)
def test_unrelated_change_affects_no_rows(table: TableSpec[Any]) -> None:
    # WHEN an object of a kind that no list is made of changes
    changes = Changes(frozenset({Key(Kind.SWARM, "x")}), frozenset({Kind.SWARM}))
    # THEN no row is rebuilt
    if table.affected is None:
        assert Kind.SWARM not in {table.kind, *table.depends}
    else:
        assert list(table.affected(world(), Location(table.id), changes) or ()) == []


def test_a_container_that_changes_touches_one_row() -> None:
    # WHEN one container changes
    key = Key(Kind.CONTAINER, "c-adminer")
    changes = Changes(frozenset({key}), frozenset({Kind.CONTAINER}))
    affected = TABLES["containers"].affected
    assert affected is not None
    # THEN its row is the only one
    assert affected(world(), Location("containers"), changes) == {key}


def test_container_rows_ignore_services_and_follow_links() -> None:
    # GIVEN containers of services THEN their rows are the same before the services are listed
    snapshot, spec, location = world(), TABLES["containers"], Location("containers")
    assert any(c.task_id in snapshot.tasks for c in snapshot.containers.values())
    assert list(spec.rows(world(services={}), location)) == list(spec.rows(snapshot, location))
    container = next(c for c in snapshot.containers.values() if c.task_id in snapshot.tasks)
    listed = Changes(frozenset({Key(Kind.SERVICE, container.service_id)}), frozenset({Kind.SERVICE}))
    assert spec.affected(snapshot, location, listed) == set()
    # but for one that was renamed
    renamed = world(containers={container.id: msgspec.structs.replace(container, name="mine")})
    assert spec.affected(renamed, location, listed) == {container.key}
    # WHEN the engine info changes THEN no row is rebuilt, unless the rows show the engine's name
    changes = Changes(frozenset({snapshot.engine.key}), frozenset({Kind.ENGINE}), links=True)
    assert spec.affected(snapshot, location, changes) == set()
    assert spec.affected(world(nodes={}), location, changes) is None
    # WHEN a node is lost THEN every row may be old
    model = TableModel(spec, location)
    model.set(RenderContext(snapshot, 0.0))
    rows = dict(model.rows)
    assert model.update(RenderContext(snapshot, 0.0), Changes(links=True)).everything
    # AND none is rebuilt for that: there may be hundreds of nodes
    assert all(model.rows[key] is row for key, row in rows.items())


def test_a_task_that_changes_touches_the_row_of_its_service() -> None:
    changes = Changes(frozenset({Key(Kind.TASK, "task-worker-3-12")}), frozenset({Kind.TASK}))
    affected = TABLES["services"].affected
    assert affected is not None
    assert affected(world(), Location("services"), changes) == {Key(Kind.SERVICE, "svc-shop_worker")}


def test_removed_container_has_no_row() -> None:
    spec = TABLES["containers"]
    assert spec.row is not None
    assert spec.row(world(containers={}), Location("containers"), Key(Kind.CONTAINER, "c-adminer")) is None


def test_failing_service_is_flagged() -> None:
    # GIVEN one of four replicas of shop_worker runs and others failed
    key = Key(Kind.SERVICE, "svc-shop_worker")
    # THEN its row says so
    assert cell(Location("services"), world(), key, "replicas") == "1/4"
    assert cell(Location("services"), world(), key, "state") == "✗ failing"


def test_rollout_shows_its_progress() -> None:
    assert cell(Location("services"), world(), Key(Kind.SERVICE, "svc-shop_api"), "state") == "◐ 1 of 2 updated"


def test_rollout_without_its_tasks_claims_no_progress() -> None:
    snapshot = world(tasks={}, tasks_of={}, listed={})
    assert cell(Location("services"), snapshot, Key(Kind.SERVICE, "svc-shop_api"), "state") == "◐ updating"


def test_rollback_is_not_called_an_update() -> None:
    api = world().services["svc-shop_api"]
    api = msgspec.structs.replace(api, update=msgspec.structs.replace(api.update, state="rollback_started"))
    assert cell(Location("services"), world(services={api.id: api}), api.key, "state").endswith(" of 2 rolled back")


def test_host_ports_are_marked() -> None:
    key = Key(Kind.SERVICE, "svc-observe_node-exporter")
    assert cell(Location("services"), world(), key, "ports") == "9100 host"


def test_task_error_is_shown_in_full_only_once() -> None:
    # GIVEN the tasks of a crash-looping service
    location = Location("tasks", (Key(Kind.SERVICE, "svc-shop_worker"),))
    # WHEN its current failure is rendered
    text = " ".join(under(location, world(), Key(Kind.TASK, "task-worker-3-12")))
    # THEN the whole error is below it
    assert text.endswith('exec: "/app/worker": permission denied: unknown')
    # AND equal errors of past tasks are folded
    assert cell(location, world(), Key(Kind.TASK, "task-worker-3-26"), "error") == "same error"
    assert under(location, world(), Key(Kind.TASK, "task-worker-3-26")) == []
    # AND a different error is shown
    assert cell(location, world(), Key(Kind.TASK, "task-worker-3-360"), "error") == "node worker-5 is down"


def test_past_tasks_have_their_own_group() -> None:
    location = Location("tasks", (Key(Kind.SERVICE, "svc-shop_worker"),))
    spec, rows = rows_of(location, world())
    assert spec.group is not None
    groups = {spec.key(row).id: spec.group(row, render_context()) for row in rows}
    assert groups["task-worker-3-12"] == ""
    assert groups["task-worker-3-26"].startswith("Past tasks  newest first")


def test_delayed_task_shows_its_start_time() -> None:
    location = Location("tasks", (Key(Kind.SERVICE, "svc-shop_worker"),))
    key = Key(Kind.TASK, "task-shop_worker-4-worker-2-ready")
    assert cell(location, world(), key, "state") == "▲ waiting"
    assert under(location, world(), key)[0].startswith("starts in 3 s, restart delay 5 s")


def test_the_name_of_a_containers_task_is_short() -> None:
    assert cell(Location("containers"), world(), Key(Kind.CONTAINER, "c-webapp1-1"), "name") == "webapp1.1"


def test_container_list_reports_missing_nodes() -> None:
    spec = TABLES["containers"]
    assert spec.note is not None
    assert spec.footer is not None
    assert spec.note(render_context(), Location("containers")) == "on 1 of 7 nodes"
    assert "not connected" in plain(spec.footer(render_context(), Location("containers"), 100)[-1])


def test_networks_of_the_swarm_come_before_the_local_ones() -> None:
    spec, rows = rows_of(Location("networks"), world())
    assert spec.group is not None
    groups = {spec.key(row).id: spec.group(row, render_context()) for row in rows}
    assert groups["net-ingress"] == ""
    assert groups["net-bridge"] == "Local networks of manager-1"


def test_a_full_network_is_flagged() -> None:
    key = Key(Kind.NETWORK, "net-observe_metrics")
    assert "▲ full" in cell(Location("networks"), world(), key, "flags")


def test_endpoints_of_all_nodes_are_listed_from_the_tasks() -> None:
    location = Location("endpoints", (Key(Kind.NETWORK, "net-myoverlaynetwork"),))
    spec, rows = rows_of(location, world())
    assert [row.name for row in rows] == ["mysql.1", "webapp1.1", "webapp1.2", "webapp1.3", "lb-myoverlaynetwork"]
    assert cell(location, world(), spec.key(rows[1]), "mac") == "02:42:0a:00:09:05"


def test_exited_container_is_not_an_endpoint() -> None:
    # GIVEN a network on which a container ran once, and another that runs
    location = Location("endpoints", (Key(Kind.NETWORK, "net-bridge"),))
    base = world()
    ended = msgspec.structs.replace(
        base.containers["c-adminer"], id="c-ended", name="ended", state="exited", exit_code=1
    )
    snapshot = world(containers={**base.containers, ended.id: ended})
    spec, rows = rows_of(location, snapshot)
    # THEN only the living one is on it, in the list as in the count
    assert "ended" not in [row.name for row in rows]
    assert spec.row is not None
    assert spec.row(snapshot, location, ended.key) is None
    assert cell(Location("networks"), snapshot, Key(Kind.NETWORK, "net-bridge"), "endpoints") == str(
        len([row for row in rows if not row.balancer])
    )


def test_new_events_touch_only_their_rows() -> None:
    # GIVEN a list of events that was shown
    log = Log(*EVENTS[:3])
    spec = events_table(log)
    location = Location("events")
    assert len(list(spec.rows(world(), location))) == 3
    assert spec.affected is not None
    assert spec.row is not None
    # WHEN two more come
    log.events += EVENTS[3:]
    keys = list(spec.affected(world(), location, Changes(events=2)) or ())
    # THEN two rows are new
    rows = [spec.row(world(), location, key) for key in keys]
    assert [row.number for row in rows if row] == [3, 4]
    assert spec.affected(world(), location, Changes(events=0)) == ()


def test_rows_have_a_subject() -> None:
    # GIVEN lists in which one object may have several rows
    for view in ("events", "ports", "overview"):
        spec, rows = rows_of(Location(view), world())
        assert spec.subject is not None
        # THEN actions find the object, or nothing for a mark in the stream
        subjects = [spec.subject(row) for row in rows]
        assert any(subjects)
        assert all(key is None or key.kind is not Kind.ENGINE for key in subjects)


def test_container_on_a_stale_node_is_dimmed() -> None:
    from backends.model import Link, LinkState

    link = Link(endpoint="ssh://w", node_id="id-worker-5", state=LinkState.STALE, since=1, fresh=1)
    container = Container(id="far", name="far", node_id="id-worker-5", state="running")
    state = world(links={"id-worker-5": link}, containers={"far": container})
    spec, rows = rows_of(Location("containers"), state)
    assert spec.style is not None
    assert spec.style(rows[0], render_context(state)) == "faint"
    assert cell(Location("containers"), state, container.key, "state").startswith("? ")


@pytest.mark.parametrize("view", ["volumes", "images", "configs", "secrets"])
def test_faults_only_hides_stateless_objects(view: str) -> None:
    # GIVEN a list of things that have no state of their own
    spec, rows = rows_of(Location(view), world())
    assert rows
    # WHEN only faults are shown THEN none of them is
    model = TableModel(spec, Location(view, faults=True))
    model.set(render_context())
    assert (len(model.rows), model.order) == (len(rows), [])


def test_journal_detail_wraps_the_command_and_copies_it_whole() -> None:
    from backends.change.run.journal import JournalEntry
    from tui.views.tables.journal import JOURNAL

    # GIVEN a change whose line is longer than the list and the detail are wide
    command = "docker service update --image registry.example/team/shop/api:2.8.1 --env-add LOG_LEVEL=debug"
    command += " --constraint-add node.labels.disk==ssd --label-add owner=team shop_api"
    sent = f"POST /services/{'c5r1' * 6}/update?registryAuthFrom=spec&version=48102"
    entry = JournalEntry(0.0, "prod", command, "done", "shop_api updated", "1", "service", "shop_api", sent=(sent,))
    assert JOURNAL.detail is not None
    # WHEN it is described, beside the list or below it
    detail = JOURNAL.detail(entry, render_context(), 38)
    for rows in (detail.lines, detail.compact):
        texts = ["".join(text for text, _ in row) for row in rows]
        # THEN all of it is there, on as many rows as it needs
        assert all(len(text) <= 38 for text in texts)
        assert command.replace(" ", "") in "".join(texts).replace(" ", "")
    # and the requests too
    assert sent.replace(" ", "") in "".join(text for row in detail.lines for text, _ in row).replace(" ", "")
    # and one line is copied
    assert detail.command == command


@pytest.mark.parametrize(
    "line",
    [
        "docker service update --force shop_web",
        "docker service create --name shop_web --publish 8080:80 shop/web:2.8 serve --port 80",
    ],
)
def test_the_journal_names_what_was_changed_in_80_columns(line: str) -> None:
    from backends.change.run.journal import JournalEntry
    from tui.views.tables.journal import JOURNAL

    # GIVEN a command that is longer than its column, with the name at any position
    entry = JournalEntry(0.0, "prod", line, "done", noun="service", name="shop_web")
    # WHEN the row is drawn in 80 columns THEN the name is in it
    block = render(JOURNAL, entry, render_context(), place_columns(JOURNAL, 80, wide=False), 80)
    assert "shop_web" in "".join(text for cell in block.cells for text, _ in cell)


def test_journal_detail_has_the_whole_plan() -> None:
    from backends.change.run.journal import JournalEntry
    from tui.views.tables.journal import JOURNAL

    entry = JournalEntry(0.0, "prod", "docker stack rm shop", "done", told=tuple(f"step-{n}" for n in range(30)))
    assert "step-29" in "".join(text for row in JOURNAL.detail(entry, render_context(), 80).lines for text, _ in row)

"""Lists with long names: no two look alike, and no cell is cut while there is room."""

import pytest
from msgspec.structs import replace

from backends.change.outline import brief_node_names
from backends.model import PublishedPort
from backends.model.api import LogLine
from tests.tui.test_table_listing import listing_of, text, update
from tests.unit.tui.views.tables.table_sample import Thing, World
from tests.unit.tui.views.tables.tables_world import EVENTS, Log, render_context, world
from tests.unit.tui.views.tables.test_tables import PLACES
from tui.text.clean import clean
from tui.text.fit import width, wrap
from tui.text.rule import rule_line
from tui.text.span import plain
from tui.views.details.sheet import Sheet, excerpt, grid, one_row
from tui.views.locations import Location
from tui.views.logs import render as logs
from tui.views.tables.events import events_table
from tui.views.tables.registry import table_of
from tui.views.tables.spec import Column
from tui.views.topology import TopologyModel
from tui.widgets import column_names, rows
from tui.widgets.table_layout import TableLayout, TableLook


def long_world():
    """Returns the sample swarm with names that differ only in the middle."""
    base = world()

    def renamed(objects, **patterns):
        return {
            id: replace(one, **{field: pattern.format(getattr(one, field)) for field, pattern in patterns.items()})
            for id, one in objects.items()
        }

    name, image = "storefront-production-{}-recommendation-engine", "registry.example.com:5000/platform-engineering/{}"
    return world(
        nodes=renamed(base.nodes, hostname="swarm-production-{}.eu-central-1.example.com"),
        services=renamed(base.services, name=name, image=image),
        containers=renamed(base.containers, name=name, image=image),
        tasks=renamed(base.tasks, image=image),
        **{kind: renamed(getattr(base, kind), name=name) for kind in ("networks", "configs", "secrets")},
    )


@pytest.mark.parametrize(("cells", "wide"), [(80, False), (160, False), (160, True)])
@pytest.mark.parametrize("location", PLACES, ids=lambda location: location.view)
def test_every_list_uses_its_room_and_keeps_names_apart(location, cells, wide):
    table = TableLayout(events_table(Log(*EVENTS)) if location.view == "events" else table_of(location), location)
    table.resize(cells, 500, wide)
    table.changed(table.model.set(render_context(long_world())), (None, 0))
    table.screen(TableLook(), 0)
    keys = [key for key in table.model.order if key in table.model.rows]
    cut, slack, empty = [], [], []
    for at, (column, _, size) in enumerate(table.slots):
        if column.group or not keys:
            continue
        whole = [clean(plain(rows.cell_line(column, table.model.rows[key], table.model.ctx))) for key in keys]
        shown = [plain(table._blocks[key].cells[at]) for key in keys]
        if rows.holds_names(column) or any("production" in text and " " not in text for text in whole):
            assert len(set(shown)) == len(set(whole)), (column.id, shown)
        cut += [(text, size) for text in whole if width(text) > size]
        slack += [column.id] * (size > max(map(width, (column.title, *whole))))
        empty += [column.id] * (not any(whole))
    if cut:
        assert not slack
        assert table.slots[-1].x + table.slots[-1].width >= cells - rows.RIGHT
        assert not empty or all(width(text.rpartition("/")[2]) <= size for text, size in cut)


def test_a_drain_names_nodes_by_what_sets_them_apart():
    brief = {f"swarm-{host}.fra1.example.com": f"…{host}" for host in ("worker-01", "worker-02")}
    assert brief_node_names(set(brief)) == brief
    for names in ({"worker-1", "worker-2"}, {"db.fra1", "db.ams1"}, {"10.0.0.1", "db"}):
        assert brief_node_names(names) == {name: name for name in names}


def test_columns_follow_the_filter():
    things = World(Thing("a", "a" * 45), Thing("b", "b", error="e" * 45))
    columns = (things.spec().columns[0], Column("error", "Error", 12, lambda t, ctx: t.error, keep=True))
    table = listing_of(things, columns=columns)
    assert "…" in text(table)[1]
    table.model.filter_by(lambda t, ctx: t.id == "a")
    table.relayout((None, 0))
    assert "a" * 45 in text(table)[1]


def test_an_image_wraps_before_its_tag():
    assert wrap("recommendation-engine:2026.08.18-4f9c2ab", 30) == ["recommendation-engine:", "2026.08.18-4f9c2ab"]


def test_a_long_list_is_shortened_as_it_scrolls_and_never_repeats_a_text(monkeypatch):
    sizes = []
    shorten = column_names.shorten_names

    def counting(names, *rest):
        sizes.append(len(short := shorten(names, *rest)))
        return short

    monkeypatch.setattr(column_names, "shorten_names", counting)
    things = [Thing(str(n), f"customer-{n // 300}-production_recommendation-engine.{n % 300}") for n in range(900)]
    table = listing_of(World(*things), 44, 31)
    seen = set()
    for table.scroll.top in range(0, 900, 30):
        seen |= {plain(line)[2:].split()[0] for line, _ in table.screen(TableLook(), 0)[1:]}
    assert len(seen) == sum(sizes) == 900
    assert max(sizes) <= column_names.BATCH


@pytest.mark.parametrize("cells", [80, 160])
def test_topology_keeps_names_apart_and_the_cursor_in_view(cells):
    model = TopologyModel()
    model.update(render_context(long_world()))
    seen, heads = set(), {}
    for service in model.services:
        lines = model.lines(cells, 9)
        (at,) = (at for at, key in model.drawn.items() if key == service.key)
        seen.add(plain(lines[at]).removeprefix("▌").split()[0])
        heads[model.network.name] = tuple(text for row in lines for text, style in row if style == "accent bold")
        model.move("down")
        model.move("right")
    assert len(seen) == len(model.services)
    assert len(set(heads.values()) - {()}) == len(heads) > 1


def test_a_breadcrumb_keeps_its_replica_page_and_search_term():
    title = (("Services › storefront-production_catalog-api.2 › logs", "muted"), ("  /connection-refused", "accent"))
    assert "catalog-api.2 › logs  /connection-refused" in plain(rule_line(title, (), 60, True, False, {}))


@pytest.mark.parametrize("count", [1, 6])
def test_details_keep_the_tag_of_an_image(count):
    image = "registry.example.com:5000/platform-engineering/storefront/catalog-api:2026.12.18"
    compact = Sheet(render_context(), 60).detail("", [one_row("image", image)] * count, "").compact
    assert plain(compact[-1]).endswith("/catalog-api:2026.12.18")
    assert ("…" in plain(compact[0])) == (count == 6)
    assert "catalog-api:2026.12.18" in plain(excerpt(f"No such image: {image}", 60, limit=1)[0])
    table = grid(("Services", "state", "image"), [("recommendation-engine", "healthy", image)], 40, cuts="m l")
    assert [plain(row).split()[0] for row in table[1:]] == [
        "recommendation-engine",
        "…/storefront/catalog-api:2026.12.18",
    ]


def test_a_log_has_a_short_prefix_and_wraps_between_words():
    sources = {name: (f"settlement-{name}.1", "") for name in ("scheduler", "worker")}
    options = logs.LogDisplayOptions(times=False, sources=sources, source_width=logs.column(sources, 80))
    shown = logs.rows(LogLine(time=None, stream="stdout", text="connection " * 9, source="worker"), options, 80)
    assert " ".join(map(plain, shown)).split() == ["settl…worker.1", *["connection"] * 9]


@pytest.mark.parametrize(("name", "titles"), [("web", "NAME TASKS"), ("storefront-production_web", "NAME")])
def test_a_narrow_column_takes_the_place_of_a_wide_one_unless_names_need_it(name, titles):
    things = World(Thing("1", name))
    tasks = Column("tasks", "TASKS", 5, lambda *_: "3", drop_order=1)
    access = Column("access", "ACCESS", 24, lambda *_: "ssh", drop_order=2)
    assert text(listing_of(things, 30, columns=(things.spec().columns[0], tasks, access)))[0].split() == titles.split()


def test_an_empty_column_returns_with_its_first_text():
    things = World(Thing("1", "storefront-production_recommendation-engine"))
    error = Column("error", "ERROR", 0, lambda thing, _: thing.error, keep=True)
    table = listing_of(things, 44, columns=(things.spec().columns[0], error))
    assert text(table)[0].split() == ["NAME"]
    update(table, things, things.change("1", error="no space"))
    assert text(table)[1].endswith("no space")


def test_many_ports_take_no_room_from_names():
    def name_width(count):
        base, ports = long_world(), tuple(PublishedPort(published=8000 + at, target=80) for at in range(count))
        snapshot = world(services={id: replace(one, ports=ports) for id, one in base.services.items()})
        table = TableLayout(table_of(Location("services")), Location("services"))
        table.resize(80, 24, False)
        table.changed(table.model.set(render_context(snapshot)), (None, 0))
        table.screen(TableLook(), 0)
        return table.slots[0].width

    # GIVEN long names at 80 columns WHEN the services publish twelve ports instead of two THEN NAME is as wide
    assert name_width(12) == name_width(2)

"""The ``:drivers`` page: network drivers, their purpose, and the networks that use them."""

from __future__ import annotations

from collections.abc import Iterable

from backends.model import Changes, Key, Kind, Network, Snapshot, Value
from backends.state.relations import relations
from backends.util.wording import listing
from tui.text.ago import plural
from tui.text.fit import wrapped
from tui.text.span import Line, line, muted
from tui.text.symbols import state
from tui.views.details.network.driver_facts import DRIVERS, DriverFact, driver_fact
from tui.views.details.sheet import NONE, Sheet, one_row
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import text_column
from tui.views.tables.spec import Column, TableSpec


class DriverRow(Value, frozen=True, kw_only=True):
    """A row in the table of network drivers. The driver is either built in or a plugin."""

    name: str
    position: int
    plugin: bool = False

    @property
    def key(self) -> Key:
        """The key that identifies this table row. It uses the driver's name, because drivers have no ID."""
        return Key(Kind.ENGINE, f"driver/{self.name}")

    @property
    def fact(self) -> DriverFact:
        return driver_fact(self.name)


def driver_rows(snapshot: Snapshot) -> tuple[DriverRow, ...]:
    """Returns the built-in drivers, followed by the plugins sorted by name."""
    built_in = [DriverRow(name=fact.name, position=index) for index, fact in enumerate(DRIVERS)]
    names = {fact.name for fact in DRIVERS} | {"none"}
    drivers = {n.driver for n in snapshot.networks.values() if n.driver}
    drivers |= set(snapshot.engine.network_plugins if snapshot.engine else ())
    drivers |= {p.name for node in snapshot.nodes.values() for p in node.plugins if p.type == "Network"}
    plugins = sorted(name.removesuffix(":latest") for name in drivers if name not in names)
    return (*built_in, *(DriverRow(name=n, position=len(names) + i, plugin=True) for i, n in enumerate(plugins)))


def _affected(snapshot: Snapshot, location: Location, changes: Changes) -> Iterable[Key] | None:
    kinds = {key.kind for key in changes.keys}
    return None if changes.links or kinds & {Kind.NETWORK, Kind.NODE} else ()


def networks_with(driver: str, snapshot: Snapshot) -> tuple[Network, ...]:
    """Returns the networks that use ``driver``, sorted by name."""
    return tuple(sorted((n for n in snapshot.networks.values() if n.driver == driver), key=lambda n: n.name))


def nodes_with(driver: str, snapshot: Snapshot) -> tuple[str, ...]:
    """Returns the names of the nodes that have the driver installed as a plugin."""
    nodes = snapshot.nodes.values()
    plugins = ((node.name, plugin.name) for node in nodes for plugin in node.plugins if plugin.type == "Network")
    return tuple(sorted(node for node, plugin in plugins if plugin.removesuffix(":latest") == driver))


def _name(row: DriverRow, ctx: RenderContext) -> str:
    return "none" if row.name == "null" else row.name


def _span(row: DriverRow, ctx: RenderContext) -> str:
    if row.plugin:
        nodes = nodes_with(row.name, ctx.snapshot)
        return plural(len(nodes), "node") if nodes else "this node"
    return row.fact.span


def _network_count(row: DriverRow, ctx: RenderContext) -> int:
    return len(networks_with(row.name, ctx.snapshot))


def _in_use(row: DriverRow, ctx: RenderContext) -> Line:
    count = _network_count(row, ctx)
    if row.name in ("host", "null") and count:
        return line("1", (" per node", "muted"))
    return ((plural(count, "network") if count else "none", "" if count else "faint"),)


def _note(ctx: RenderContext, location: Location) -> str:
    plugins = sum(row.plugin for row in driver_rows(ctx.snapshot))
    return f"{len(DRIVERS)} built in" + (f", {plural(plugins, 'plugin')}" if plugins else "")


def driver_detail(row: DriverRow, ctx: RenderContext, cells: int) -> Detail:
    """Builds a driver's detail view: its purpose, requirements, limitations, options and usage."""
    fact, snapshot = row.fact, ctx.snapshot
    networks = networks_with(row.name, snapshot)
    sheet = Sheet(ctx, cells)
    nodes = nodes_with(row.name, snapshot)
    where = f"on {len(nodes)} of {plural(len(snapshot.nodes), 'node')}" if nodes else "in every engine"
    sheet.fact("state", state("ready", where if not row.plugin or nodes else "on this node"))
    sheet.fact("scope", _SCOPES.get(fact.scope, fact.scope))
    names = list(dict.fromkeys(n.name for n in networks))
    sheet.fact("networks", f"{len(networks)}   " if names else NONE, (listing(names, max_items=4), "muted"))
    related = relations(snapshot)
    services = {s.id for n in networks for s in related.services_on(n)}
    containers = {c.id for n in networks for c in related.containers_in(n)}
    users = [plural(len(services), "service")] if services else []
    users += [plural(len(containers), "container") + " on connected nodes"] if containers else []
    users += ["other nodes unknown"] if any(map(related.is_partly_known, networks)) else []
    sheet.fact("in use by", ", ".join(users) or NONE)
    if nodes and row.plugin:
        sheet.fact("nodes", listing(nodes, max_items=6))
    sheet.section("How it works", fact.how_it_works)
    for title, pairs in (("Features", fact.features), ("Requirements", fact.requirements)):
        if pairs:
            sheet.head(title)
            for label, text in pairs:
                sheet.fact(label, text)
    sheet.section("Limitations", fact.limits)
    options = (line((label, "muted"), f"  {text}") for label, text in fact.options)
    sheet.section("Options", *options, right="--opt", hang=2)
    sheet.section("Equivalent command", muted(fact.create) if fact.create else "", hang=2)
    compact = (
        one_row("scope", _SCOPES.get(fact.scope, fact.scope), cells=cells),
        one_row("networks", listing(names, max_items=6) or NONE, cells=cells),
        *wrapped(fact.how_it_works, cells, limit=4),
    )
    return Detail(_name(row, ctx), sheet.lines, compact, fact.create)


_SCOPES = {
    "local": "local: one node",
    "swarm": "swarm: created on a manager, available on all nodes",
    "both": "local, or swarm with a config-only network on each node",
    "plugin": "set by the plugin",
}

#: The table of network drivers. Rows are two lines high. Enter lists the networks that use the selected driver.
DRIVER_TABLE: TableSpec[DriverRow] = TableSpec(
    id="drivers",
    title="Drivers",
    rows=lambda snapshot, _: driver_rows(snapshot),
    subject=lambda r: None,
    affected=_affected,
    columns=(
        Column("driver", "DRIVER", 9, _name, lambda r, ctx: r.position, keep=True),
        text_column("scope", "SCOPE", 6, lambda r, ctx: r.fact.scope, "muted", drop_order=2),
        text_column("joins", "SPANS", 10, _span, drop_order=1),
        Column("here", "IN USE", 12, _in_use, _network_count, keep=True, descending=True),
        Column("what", "PURPOSE", 0, lambda r, ctx: r.fact.summary, keep=True),
    ),
    order=("driver",),
    extra_lines=lambda r, ctx, cells: wrapped(r.fact.use_case, cells, "muted"),
    filters={"driver": lambda r, ctx: r.name, "scope": lambda r, ctx: r.fact.scope},
    detail=driver_detail,
    note=_note,
    empty=("No drivers yet.", "They appear once the engine responds."),
    needs=frozenset({Kind.NETWORK, Kind.CONTAINER}),
    shows_ages=False,
)

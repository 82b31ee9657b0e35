"""The table of reverse proxy routes, which shows the service that each host name and URL path is forwarded to.

The routes come from labels and from the proxies' files. A row with the host ``?`` stands for those that were not read.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING
from urllib.parse import quote

from msgspec import Struct

from backends.model import Changes, Key, Kind, Snapshot
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.redaction import redacted_text
from backends.util.wording import listing
from tui.text.fit import wrapped
from tui.text.span import Line, line, muted
from tui.text.symbols import state
from tui.views.details.sheet import Sheet, one_row
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import name_column, text_column
from tui.views.tables.spec import Column, Record, TableSpec
from tui.views.tables.unconnected import unconnected_summary

if TYPE_CHECKING:  # every table is imported at start-up, for its sort keys
    from backends.diagnosis.proxy.model import ProxyRoute
    from backends.diagnosis.proxy.settings import FilesByProxy

_DEPENDS = frozenset({Kind.SERVICE, Kind.TASK, Kind.NETWORK, Kind.CONTAINER})
#: The states of a route, worst first.
_STATES = ("failing", "degraded", "inactive", "unknown", "valid")


class RouteRow(Struct, frozen=True):
    """A row in the table of reverse proxy routes. A route has one row for each host name and URL path it matches."""

    route: ProxyRoute
    host: str
    path: str
    url: str
    """An example URL that matches this row; empty if the host is not a literal name or the path is a regex."""
    state: str
    reason: str
    gap: str = ""
    """On the row for a proxy's unread routes, why they are missing."""

    @property
    def place(self) -> str:
        if self.gap:
            return "? (other routes)"
        return f"{self.host or '*'}{self.path}" if self.route.rule is not None else self.route.rule_text

    @property
    def service(self) -> str:
        backend = self.route.backend
        return backend.name if backend is not None else redacted_text(self.route.upstream) or self.route.owner.name


def _rows(snapshot: Snapshot, files: FilesByProxy) -> Iterator[RouteRow]:
    from backends.diagnosis.proxy.gaps import gaps_of
    from backends.diagnosis.proxy.model import ProxyRoute
    from backends.diagnosis.proxy.routes import intended, routes_of
    from backends.diagnosis.proxy.settings import proxies

    known = proxies(snapshot, files)
    for gap in gaps_of(snapshot, known):
        unknown = ProxyRoute(gap.proxy, gap.proxy.workload, "", "", None)
        yield RouteRow(unknown, "?", "", "", "unknown", gap.summary, redacted_text(gap.message))
    for route in intended(routes_of(snapshot, known, {})):
        for host, path in route.places:
            yield RouteRow(route, host, path, _url(snapshot, route, host, path), *_state(route))


def _affected(snapshot: Snapshot, location: Location, changes: Changes) -> tuple[()] | None:
    """Decides whether the table of reverse proxy routes must be rebuilt after ``changes``.

    Returns ``None`` to rebuild all rows, or ``()`` to rebuild nothing.

    A service that publishes no ports is assumed not to be a reverse proxy. Changes to its tasks and containers are
    ignored, which avoids frequent rebuilds.
    """

    def matters(key: Key) -> bool:
        task = snapshot.tasks.get(key.id) or snapshot.containers.get(key.id)
        service = snapshot.services.get(task.service_id) if task is not None else None
        return key.kind in _DEPENDS and (service is None or bool(service.ports))

    return None if any(map(matters, changes.keys)) else ()


def _state(route: ProxyRoute) -> tuple[str, str]:
    from backends.diagnosis.proxy.model import RouteEffect

    if not route.proxy.workload.running:
        return "failing", "proxy not running"
    runs = (route.backend or route.owner).running if route.is_from_file else route.owner.running
    for problem in route.problems[:1]:
        lacks_backend = route.backend is None and problem.effect is RouteEffect.UNREACHABLE
        if not problem.certain and runs and (route.proxy.settings is None or lacks_backend):
            return "unknown", problem.summary
        if not problem.certain and (runs or problem.fault.fix):
            return "inactive", problem.summary
        return "degraded" if problem.effect is RouteEffect.UNRELIABLE else "failing", problem.summary
    if route.is_from_file and route.proxy.rejected:
        return "unknown", "a file is invalid"
    return ("unknown", "configuration not read") if route.proxy.settings is None else ("valid", "")


def _url(snapshot: Snapshot, route: ProxyRoute, host: str, path: str) -> str:
    published = {mapping.target: mapping.port for mapping in relations(snapshot).ports_of(route.proxy.workload.key)}

    def preference(binding: tuple[int, bool]) -> tuple[bool, ...]:
        # Prefer TLS if the port is known. If it is unknown (0), prefer plain HTTP, since TLS may not be set up.
        return binding[0] in published, binding == (443, True), binding == (80, False), bool(binding[0]) == binding[1]

    port, tls = max(route.bindings, key=preference, default=(0, False))
    port = published.get(port, port)
    suffix = "" if port in (0, 443 if tls else 80) else f":{port}"
    is_literal = re.fullmatch(r"[a-z0-9_.-]+", host) and not path.startswith("~")
    return f"http{'s' * tls}://{host}{suffix}{quote(path) or '/'}" if is_literal else ""


def _place_cell(row: RouteRow, ctx: RenderContext) -> Line:
    """Formats the HOST AND PATH cell of a reverse proxy route.

    Routes without TLS get the prefix ``http://``, because the same host often has both an HTTP and an HTTPS route.
    """
    return line(("http://" if row.url.startswith("http:") else "", "muted"), redacted_text(row.place))


def _state_cell(row: RouteRow, ctx: RenderContext) -> Line:
    return state(row.state, row.reason or "valid, untested")


_FIELDS = {
    "host path url service target_port proxy router state reason": "",
    "file": "The proxy's file that defines the route; empty if labels do",
    "cause message fix": "Of the route's first problem, as in `doctor`",
}


def _record(row: RouteRow, ctx: RenderContext) -> Record:
    fault = row.route.problems[0].fault if row.route.problems else None
    return {
        "host": row.host,
        "path": row.path,
        "url": row.url,
        "service": row.service,
        "target_port": row.route.port or None,
        "proxy": row.route.proxy.name,
        "router": row.route.name,
        "file": row.route.owner.name if row.route.is_from_file else "",
        "state": row.state,
        "reason": row.reason,
        "cause": fault.cause.value if fault is not None else "",
        "message": fault.message if fault is not None else "",
        "fix": str(fault.fix) if fault is not None else "",
    }


def _detail(row: RouteRow, ctx: RenderContext, cells: int) -> Detail:
    route, sheet = row.route, Sheet(ctx, cells)
    if row.gap:
        sheet.section("Incomplete list", row.gap)
        sheet.note("To test a URL that is not listed, type :trace URL.")
        return sheet.detail(row.place, tuple(wrapped(row.gap, cells)), "")
    target = line((row.service, "bold"), f", port {route.port}" if route.port else "")
    rule = redacted_text(route.rule_text)
    sheet.fact("state", _state_cell(row, ctx))
    sheet.fact("url", row.url)
    sheet.fact("proxy", f"{route.proxy.name} ({route.proxy.kind})")
    sheet.fact("router", route.name)
    sheet.fact("file", route.owner.name if route.is_from_file else "")
    sheet.fact("rule", rule)
    sheet.fact("middleware", listing(route.middlewares, 12) if route.middlewares else "")
    sheet.fact("target", target)
    sheet.fact("network", " or ".join(network.name for network in route.networks))
    for problem in route.problems:
        sheet.section("Problem", problem.fault.message, *map(muted, problem.fault.evidence))
        sheet.quote("Fix", str(problem.fault.fix), "accent")
    sheet.gap()
    sheet.note("The state is based only on the configuration. Run a trace to test the route with a real request.")
    fault = route.problems[0].fault if route.problems else None
    compact = (
        one_row("rule", rule),
        one_row("problem", fault.message) if fault else one_row("target", target),
        one_row("fix", str(fault.fix)) if fault and fault.fix else one_row("proxy", route.proxy.name),
    )
    return sheet.detail(redacted_text(row.place), compact, command_line("dnet-tui trace", row.url) if row.url else "")


def routes_table(files: Callable[[], FilesByProxy], *, shows_gaps: bool = True) -> TableSpec[RouteRow]:
    """Returns the definition of the table of reverse proxy routes.

    ``files`` returns the proxies' configuration files that have been read so far.
    """
    return TableSpec(
        id="routes",
        title="Routes",
        rows=lambda snapshot, _: (row for row in _rows(snapshot, files()) if shows_gaps or not row.gap),
        key=lambda r: Key(
            Kind.ENGINE, f"route/{r.route.proxy.name}/{r.route.owner.key.id}/{r.route.name}/{r.url}/{r.place}/{r.gap}"
        ),
        subject=lambda _: None,
        affected=_affected,
        depends=_DEPENDS,
        columns=(
            name_column("route", "HOST AND PATH", 28, _place_cell, lambda r, ctx: r.place),
            text_column("service", "SERVICE", 18, lambda r, ctx: r.service, keep=True, sort_key="V", truncate="m"),
            Column(
                "port", "PORT", 5, lambda r, ctx: str(r.route.port or ""), lambda r, ctx: r.route.port, "r", keep=True
            ),
            text_column("proxy", "PROXY", 14, lambda r, ctx: r.route.proxy.name, "muted", wide=True, truncate="m"),
            Column("state", "STATE", 0, _state_cell, lambda r, ctx: _STATES.index(r.state), keep=True, sort_key="S"),
        ),
        order=("route",),
        objects=lambda r: ((r.route.backend or r.route.owner).key,),
        filters={
            "host": lambda r, ctx: r.host,
            "service": lambda r, ctx: r.service,
            "proxy": lambda r, ctx: r.route.proxy.name,
            "state": lambda r, ctx: r.state,
        },
        fault=lambda r, ctx: r.state in ("failing", "degraded"),
        record=_record,
        fields=_FIELDS,
        cli_columns="host path service target_port url+ proxy+ router+ state reason",
        detail=_detail,
        footer=lambda ctx, location, cells: unconnected_summary(ctx, location, "standalone proxies", cells),
        empty=(
            "No routes.",
            "Routes are read from Traefik, caddy-docker-proxy and CapRover. For others, use :trace URL.",
        ),
        needs=frozenset({Kind.SERVICE, Kind.NETWORK, Kind.CONTAINER, Kind.VOLUME}),
        shows_ages=False,
    )


ROUTES = routes_table(dict)

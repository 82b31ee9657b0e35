"""The ``:names`` page: compares the DNS answers inside a container with those that the swarm should give.

Also shows the tasks behind each virtual IP.
"""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import TYPE_CHECKING

from textual.app import ComposeResult
from textual.geometry import Region

from backends.model import Kind
from backends.model.api import Interest
from backends.util.wording import plural
from tui.screens.helper_consent import prepare_node_access
from tui.screens.pages.list import ListPage
from tui.text.names import shorten_name
from tui.text.span import BLANK, Line
from tui.views.bridge import Frame
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.network.names import names_table
from tui.widgets.lines import LinesView
from tui.widgets.rule import TitleRule

if TYPE_CHECKING:
    from backends.diagnosis.dns.lookup import DnsReport

#: Seconds the cursor must rest on a name before its targets are probed.
_PROBE_DELAY = 0.3
#: Minimum seconds between automatic lookups.
_REFRESH_INTERVAL = 10.0
#: Kinds that determine the expected DNS records.
_DNS_KINDS = frozenset({Kind.SERVICE, Kind.TASK, Kind.NETWORK})


class NamesPage(ListPage):
    """Page that shows how DNS names resolve from inside the selected service, task or container."""

    def __init__(self, location: Location) -> None:
        super().__init__(location, names_table(lambda: self._names))
        self.targets_view = LinesView(id="behind", margin=2)
        self.targets_view.can_focus = False
        self.targets_rule = TitleRule(id="behind-rule")
        self._names: DnsReport | None = None
        self._pinged: dict[str, dict[tuple[str, str], str]] = {}
        """Results of pinging the backends, by DNS name."""
        self._tried: set[str] = set()
        self._lookup_task: asyncio.Task[None] | None = None
        self._lookup_number = 0
        """Sequence number of the latest lookup; results of older ones are dropped."""
        self._due = 0.0
        """Earliest time of the next automatic lookup."""
        self._outdated = False
        """Whether services, tasks or networks have changed since the last lookup."""
        self._page_actions |= {
            "names-ask": self._start_lookup,
            "names-copy": self._copy_fix,
            "names-trace": self._trace,
        }

    def compose(self) -> ComposeResult:
        yield from super().compose()
        yield self.targets_rule
        yield self.targets_view

    def regions(self, width: int, height: int) -> dict[str, Region]:
        """Returns the pane positions.

        If there is room, a pane below the table lists the tasks that the selected DNS name leads to.
        """
        regions = super().regions(width, height)
        table = regions.get("list")
        if self.pane_layout.detail_width and table is not None and height >= 24:
            below = height * 9 // 20
            regions["list"] = Region(table.x, table.y, table.width, table.height - below - 1)
            regions["behind-rule"] = Region(table.x, table.bottom - below - 1, table.width, 1)
            regions["behind"] = Region(table.x, table.bottom - below, table.width, below)
        return regions

    @property
    def interest(self) -> Interest:
        base = super().interest
        return replace(base, kinds=base.kinds | {Kind.TASK})

    # Lookups

    def open(self, location: Location, ctx: RenderContext) -> None:
        if location.scope != self.location.scope:
            self._names = None
        super().open(location, ctx)
        if self._names is None:
            self._outdated, self._due = True, 0.0
            self._lookup_if_outdated()

    def close(self) -> None:
        """Closes the page and cancels any DNS lookup in progress.

        If the lookup is waiting for the user to answer a prompt, that prompt is cancelled too.
        """
        super().close()
        if self._lookup_task is not None and self._lookup_task.cancel():
            self._outdated, self._due = True, 0.0

    def is_listed(self, ctx: RenderContext) -> bool:
        return self._names is not None

    def frame(self, frame: Frame) -> None:
        self._outdated |= frame.changes is not None and bool(frame.changes.kinds & _DNS_KINDS)
        super().frame(frame)
        self._lookup_if_outdated()

    def tick(self, now: float) -> bool:
        self._lookup_if_outdated()
        return super().tick(now)

    def _lookup_if_outdated(self) -> None:
        """Starts the DNS lookups if services, tasks or networks have changed, at most once per refresh interval."""
        snapshot = self.ui.cluster.snapshot
        listed = (_DNS_KINDS if snapshot.is_manager else {Kind.NETWORK}) <= snapshot.listed.keys()
        idle = self._lookup_task is None or self._lookup_task.done()
        if self._outdated and listed and idle and self.ui.session.clock() >= self._due:
            self._start_lookup()

    def _start_lookup(self) -> None:
        self._lookup_number, self._outdated, self._due = (
            self._lookup_number + 1,
            False,
            self.ui.session.clock() + _REFRESH_INTERVAL,
        )
        self._lookup_task = self.ui.start_task(self._lookup(self._lookup_number), "names")

    async def _lookup(self, number: int) -> None:
        from backends.diagnosis.dns.compare import NameState
        from backends.diagnosis.dns.lookup import nodes_of, resolve_all

        key, cluster = self.location.scope[-1], self.ui.cluster
        if not await prepare_node_access(self.ui, nodes_of(cluster.snapshot, key), to="look up DNS names"):
            self.ui.back()
            return
        result = await resolve_all(cluster, key)
        if number == self._lookup_number and self.is_mounted and self.ctx is not None:
            self._names, self._tried = result, set()
            # Docker sends no event when a DNS record has finished propagating, so look it up again later.
            self._outdated |= any(row.state is NameState.CHANGING for row in result.rows)
            self.reload_rows()

    async def _probe(self, name: str) -> None:
        """Pings the tasks behind the DNS name ``name``, if its row is still selected. Each name is pinged once."""
        from backends.diagnosis.dns.targets import backend_sets, ping_backends

        row, names = self.table.cursor_row, self._names
        if row is None or names is None or row.entry.name != name or name in self._tried:
            return
        self._tried.add(name)
        results = await ping_backends(self.ui.cluster, tuple(backend_sets(row, names.view)))
        if names is self._names:
            self._pinged[name] = results
            self.show_detail()

    def _trace(self) -> None:
        row = self.one_row()
        if row is not None:
            port = f":{row.entry.host.port}" if row.entry.host is not None and row.entry.host.port else ""
            self.ui.go(Location("trace", self.location.scope, argument=f"{row.entry.name}{port}"))

    def _copy_fix(self) -> None:
        row = self.one_row()
        if row is not None and row.fault is not None and row.fault.fix:
            self.ui.copy(str(row.fault.fix), "the fix", command=not row.fault.fix.node)
        elif row is not None:
            self.ui.copy(row.entry.name, row.entry.name)

    # Drawing

    def title_counts(self, ctx: RenderContext) -> Line:
        names = self._names
        if names is None:
            return (("resolving", "chg"),)
        if names.endpoint is None or not names.rows:
            return ()
        if names.problem:
            return (("not checked", "warn"),)
        count, faults = sum(len(row.answers) for row in names.rows), sum(row.fault is not None for row in names.rows)
        more = f" from {shorten_name(names.endpoint.name, 18)}" if self.pane_layout.detail_width else ""
        summary = (f"{plural(count, 'name')}{more}, ", "muted")
        return (summary, (plural(faults, "fault") if faults else "no faults", "err" if faults else "ok"))

    def show_detail(self) -> None:
        super().show_detail()
        row, names, ctx = self.table.cursor_row, self._names, self.ctx
        if row is None or names is None or ctx is None:
            self.targets_view.show(())
            return
        from backends.diagnosis.dns.targets import backend_sets
        from tui.views.details.names import sibling_rows, targets

        name, beside = row.entry.name, bool(self.targets_view.size.height)
        if name not in self._tried:
            self.set_timer(_PROBE_DELAY, lambda: self.ui.start_task(self._probe(name), "names"))
        backends = tuple(replace(group, pinged=self._pinged.get(name, {})) for group in backend_sets(row, names.view))
        view = self.targets_view if beside else self.detail
        cells = max(20, view.text_width)
        parts = (targets(backends, names, ctx, cells), sibling_rows(names, ctx, cells))
        lines = tuple(line for part in parts if part for line in (*part, BLANK))
        if beside:
            self.targets_view.show(lines)
        elif self.shown is not None:
            small = self.pane_layout.detail_height and self.ui.detail_size == "normal"
            head = self.shown.compact if small else self.shown.lines
            self.detail.show((*head, *((BLANK,) if head and not small else ()), *lines))

    def show_rules(self) -> None:
        super().show_rules()
        title = "Tasks and other replicas' answers" if self.table.cursor_row is not None else ""
        self.targets_rule.show(((title, ""),), (), active=False)

"""The ``:doctor`` page, which checks the swarm's networks. As a tab, it waits for a key."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from textual.app import ComposeResult
from textual.geometry import Region

from backends.model import Key, Kind, Snapshot
from backends.model.api import Interest
from backends.state.relations import relations
from backends.util import folders
from backends.util.wording import plural
from tui.actions.network.trace_endpoints import KINDS
from tui.screens.helper_consent import prepare_node_access
from tui.screens.pages.list import ListPage
from tui.screens.saving import save_text
from tui.screens.tasks import TaskSlot
from tui.text.span import Line, joined
from tui.text.symbols import sym
from tui.views.bridge import Frame
from tui.views.details.objects import find
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.network.doctor import DoctorResult, doctor_table, summary
from tui.widgets.lines import LinesView
from tui.widgets.rows import lines_needed
from tui.widgets.rule import TitleRule

if TYPE_CHECKING:
    from backends.diagnosis.faults.fault import NetworkFault
    from tui.screens.change.protocol import ChangeUi
    from tui.views.tables.network.doctor import DoctorRow

_NEEDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.NETWORK})
#: Seconds after which opening the page runs the checks again.
_MAX_AGE = 10.0


class DoctorPage(ListPage):
    """Page that checks the swarm's networks and lists the problems found. The ``:doctor`` command opens it.

    If there is room, a summary of the checks that passed appears below the problems.
    """

    ui: ChangeUi

    def __init__(self, location: Location) -> None:
        super().__init__(location, doctor_table(lambda: self._result))
        self.rest_rule = TitleRule(id="rest-rule")
        self.rest = LinesView(id="rest", margin=2)
        self._result: DoctorResult | None = None
        self._check_task = TaskSlot()
        self._fix_task = TaskSlot()
        self._is_due = self._is_outdated = False
        self._page_actions |= {
            "doctor-run": self._start_checks,
            "copy-command": self._copy,
            "doctor-trace": self._trace,
            "doctor-fix": self._fix,
        }

    def compose(self) -> ComposeResult:
        yield from super().compose()
        yield self.rest_rule
        yield self.rest

    def regions(self, width: int, height: int) -> dict[str, Region]:
        regions = super().regions(width, height)
        area = regions.get("list")
        if area is not None and self._result is not None:
            needed = lines_needed(self.spec, self._result.rows(), self.ctx, area.width) + 1 if self.ctx else 0
            if area.height - needed - 1 >= len(summary(self._result, area.width - 4)):
                # The list has no column titles, so its empty first row is hidden behind the title bar.
                regions["list"] = Region(area.x, area.y - 1, area.width, needed + 1)
                regions["rest-rule"] = Region(area.x, area.y + needed, area.width, 1)
                regions["rest"] = Region(area.x, area.y + needed + 1, area.width, area.height - needed - 1)
                if "line" in regions:
                    self.line.show({0: "┬", area.y + needed: "┤"})
            else:
                regions["list"] = Region(area.x, area.y - 1, area.width, area.height + 1)
        return regions

    # Called by the screen

    def open(self, location: Location, ctx: RenderContext) -> None:
        self._is_due = False
        super().open(location, ctx)
        if location.by_tab:
            return
        if self._result is None or self._is_outdated or time.time() - self._result.report.at > _MAX_AGE:
            self._start_checks()

    def frame(self, frame: Frame) -> None:
        super().frame(frame)
        if self._is_due:
            self._start_checks()

    def close(self) -> None:
        """Cancels the running network checks. The scripts that the checks started on the nodes exit by themselves."""
        self._check_task.cancel()

    # Running the checks

    def _start_checks(self) -> None:
        """Starts the swarm network checks, unless the cluster data that they need is still loading."""
        self.close()
        snapshot = self.ui.cluster.snapshot
        self._is_due = not (snapshot.listed.keys() >= _NEEDS or snapshot.manager_problem)
        if not self._is_due:
            self._is_outdated = False
            self._check_task.replace(self.ui.start_task(self._run(), "doctor"))
        self.show_state()
        self.show_rules()

    async def _run(self) -> None:
        from backends.diagnosis.doctor.examine import examine
        from backends.diagnosis.doctor.history import load_runs, save_run, summarize

        cluster, journal = self.ui.cluster, self.ui.session.journal
        path = journal.parent / "doctor.json" if journal is not None else None
        try:
            if not await prepare_node_access(self.ui, tuple(cluster.snapshot.nodes) or (cluster.snapshot.node_id,)):
                return
            report = await examine(cluster)
            runs = load_runs(path, cluster.snapshot)
            if path is None and self._result is not None:
                runs = (summarize(self._result.report), *self._result.runs)
            self._result = DoctorResult(report=report, runs=runs)
            if path is not None:
                save_run(path, cluster.snapshot, report)
        except OSError as error:
            self.ui.show_message(folders.write_error_message(str(path), error), bad=True)
        finally:
            if self.ctx is not None and self.is_mounted:
                self.table.update(self.ctx)
                if self.table.rows_shown:
                    self.table.move_to(self.table.rows_shown[0].key)
                self.relayout()
                self.show_all()

    # Queried by the screen

    @property
    def interest(self) -> Interest:
        return Interest(_NEEDS)

    def is_listed(self, ctx: RenderContext) -> bool:
        return self._result is not None or not (self._is_due or self._check_task.running)

    # Content

    def show_all(self) -> None:
        super().show_all()
        if self._result is not None:
            self.rest.show(summary(self._result, max(20, self.table.size.width - 4)))
            self.rest_rule.show((("Passed checks and node connectivity", ""),), (), active=False)

    def title_counts(self, ctx: RenderContext) -> Line:
        if self._result is None and not self._check_task.running:
            return ()
        if self._check_task.running or self._result is None:
            return ((f"{sym('changing')} checking all nodes", "chg"),)
        report = self._result.report
        faults = plural(len(report.faults), "finding")
        return ((f"{faults}, {len(report.passed)} checks passed, {report.seconds:.1f} s", ""),)

    @property
    def idle_actions(self) -> frozenset[str]:
        row: DoctorRow | None = self.table.cursor_row
        if row is None:
            return frozenset(("doctor.fix", "doctor.copy", "doctor.open", "doctor.trace"))
        has_fix = row.fault is not None and row.fault.fix
        return frozenset(() if has_fix else ("doctor.fix", "doctor.copy"))

    def show_detail(self) -> None:
        super().show_detail()
        self.ui.redraw_footer()

    def _activate(self) -> None:
        """Focuses the detail pane, which shows what was observed about the selected network problem."""
        if not self.has_detail or self.ui.detail_size == "normal":
            self.ui.call("detail-size")
        self.detail.focus()

    def _copy(self) -> None:
        row: DoctorRow | None = self.one_row()
        if row is not None and row.fault is not None and row.fault.fix:
            self.ui.copy(str(row.fault.fix), "the fix", command=not row.fault.fix.node)
        elif row is not None:
            self.ui.hint("no fix command for this finding" if row.fault is not None else "nothing to fix here")

    def _fix(self) -> None:
        """Offers to run the command that fixes the selected network problem, and runs the checks again afterwards."""
        from tui.screens.change.fix import FixOffer

        row, result = self.one_row(), self._result
        if row is None or result is None or self._fix_task.running:
            return
        if self._check_task.running or row.fault is None:
            self.ui.hint("the checks are still running" if self._check_task.running else "nothing to fix here")
            return

        def is_current() -> bool:
            return self._result is result and self.ui.nav.location.view == "doctor"

        def on_changed(_: object) -> bool:
            self._is_outdated = True
            if self.ui.nav.location.view == "doctor":
                self._start_checks()
            return False

        offer = FixOffer(self.ui, row.fault, result.report.at, is_current, on_changed)
        self._fix_task.replace(self.ui.start_task(offer.run(), "fix"))

    def _trace(self) -> None:
        row, ctx = self.one_row(), self.ctx
        ends = _affected_pair(row.fault, ctx.snapshot) if row is not None and row.fault is not None and ctx else None
        if ends is not None:
            self.ui.go(Location("trace", ends[:1], argument=ends[1]))
        elif row is not None:
            self.ui.hint("nothing to trace: no affected pair of containers found")

    def _save(self, arguments: Sequence[str]) -> None:
        """Saves the whole report of the swarm network check to a text file."""
        result, ctx = self._result, self.ctx
        if result is None or ctx is None:
            self.ui.hint("there is no report yet")
            return
        parts = [self.spec.detail(row, ctx, 100) for row in result.rows()] if self.spec.detail else []
        when = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(result.report.at))
        head = f"Networks of {plural(len(result.report.nodes), 'node')}, checked {when}"
        text = "\n\n".join((head, *(f"{part.title}\n{joined(part.lines)}" for part in parts)))
        message, bad = save_text(text + "\n", "doctor.txt", arguments, ctx.now)
        self.ui.show_message(message, bad=bad)


def _affected_pair(fault: NetworkFault, snapshot: Snapshot) -> tuple[Key, str] | None:
    """Picks a source and a destination for a connectivity test that would reproduce ``fault``."""
    index = relations(snapshot)
    nodes = {name: id for id, name in index.node_names.items()}
    source, target = fault.where.source or fault.where.node, fault.where.target
    if source and target and source not in nodes:
        source_key = find(snapshot, source, KINDS)
        return (source_key, target) if isinstance(source_key, Key) else None
    service = next((service for service in snapshot.services.values() if service.name == target), None)
    if service is not None:
        caller = next((peer.service for peer in index.reaches(service) if index.tasks_of(peer.service.id)), None)
        return (caller.key, target) if caller is not None else None
    for task in index.tasks_on(nodes.get(source, "")):
        for attached in task.networks if task.state == "running" else ():
            network = snapshot.networks.get(attached.network_id)
            for other in index.tasks_in(attached.network_id) if network is not None and not network.ingress else ():
                on_target = other.node_id == nodes[target] if target in nodes else other.node_id != task.node_id
                if on_target and other.state == "running":
                    return task.key, index.task_name(other)
    return None

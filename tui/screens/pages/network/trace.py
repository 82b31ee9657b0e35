"""Page that tests each network hop between two endpoints. Leaving the page cancels the test."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Protocol

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.trace.report import TraceReport
from backends.model import Key, Kind, LinkState, Snapshot, Task
from backends.model.api import ExecRequest, Interest
from backends.state.relations import relations
from tui.actions.network.trace_endpoints import KINDS, parse_endpoint, run_trace, shown
from tui.screens.change.protocol import ChangeUi
from tui.screens.helper_consent import prepare_node_access
from tui.screens.pages.facts import FactsPage
from tui.screens.picker import ShellUi
from tui.screens.tasks import TaskSlot
from tui.text.span import BLANK, Line
from tui.text.symbols import sym
from tui.views.bridge import Frame
from tui.views.details.fix import result_lines
from tui.views.details.objects import find, name_of
from tui.views.details.trace import fixable, trace_lines
from tui.views.locations import Location
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from backends.diagnosis.faults.fix_run import FixResult

_NEEDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.NETWORK})


#: Seconds after which opening the page runs the trace again.
_MAX_AGE = 10.0
#: Seconds to wait for the lists of containers.
_LISTING_TIME = 1.5
#: A fix that restarts an engine also replaces the tasks on that node. While they are starting, the trace is retried:
#: at most this many times, and this many seconds apart.
_RETRIES_AFTER_FIX, _RETRY_INTERVAL = 5, 3.0
#: Lines of a fix's output that are shown above the repeated trace.
_MAX_OUTPUT = 6


class TraceUi(ShellUi, ChangeUi, Protocol):
    """The app features that the connectivity test page uses, such as opening shells and running docker commands."""


class TracePage(FactsPage):
    """Page that tests, hop by hop, whether a source can reach a target over the network.

    The source is the last object in the breadcrumb path, ``location.scope``. The target is ``location.argument``, such
    as ``db:5432``. A URL needs no source.
    """

    ui: TraceUi
    TITLE = "trace"
    NEEDS = _NEEDS | {Kind.CONTAINER}

    def __init__(self, location: Location) -> None:
        super().__init__(location)
        self._test = TaskSlot()
        self._fixing = TaskSlot()
        self._fix_result: FixResult | None = None
        """The exit code and output of the fix command that the user has just run, shown above the repeated connectivity
        test; otherwise ``None``.
        """
        self._report: TraceReport | None = None
        self._problem = ""
        self._asking = False
        """Whether the connectivity test is waiting for the user's permission to start privileged containers on the
        nodes.
        """
        self._page_actions |= {
            "trace-again": self._start_trace,
            "trace-fix": self._fix,
            "trace-shell": self._open_shell,
            "trace-reverse": self._reverse,
        }

    def open(self, location: Location, ctx: RenderContext) -> None:
        report = self._report
        new = report is None or (location.scope, location.argument) != (self.location.scope, self.location.argument)
        new = new or (report is not None and time.time() - report.at > _MAX_AGE)
        super().open(location, ctx)
        if new:
            self._start_trace()

    def close(self) -> None:
        """Cancels the connectivity test. The probes on the nodes exit by themselves."""
        self._test.cancel()

    def frame(self, frame: Frame) -> None:
        super().frame(frame)
        if self._report is None and not self._problem and not self._test.running:
            self._start_trace(self._fix_result)

    def _start_trace(self, after: FixResult | None = None) -> None:
        """Starts the connectivity test, unless the cluster's data is still loading."""
        self.close()
        self._report, self._problem, self._asking, self._fix_result = None, "", False, after
        snapshot = self.ui.cluster.snapshot
        if snapshot.listed.keys() >= _NEEDS or snapshot.manager_problem:
            self._test.replace(self.ui.start_task(self._run(), "trace"))
        self._show(keep=False)

    async def _run(self) -> None:
        async def prepare(node_ids: Iterable[str]) -> None:
            if not await prepare_node_access(
                self.ui, node_ids, on_ask=lambda: self._set_asking(True), to="trace the path"
            ):
                raise LookupError("Cancelled: nothing was tested.")
            self._set_asking(False)

        try:
            await self._containers_listed()
            for retries in range(_RETRIES_AFTER_FIX if self._fix_result is not None else 0, -1, -1):
                report = await run_trace(self.ui.cluster, self._source, self.location.argument, prepare)
                if not retries or report.fault is None or report.fault.cause is not FaultCause.NO_RUNNING_TASK:
                    break
                await asyncio.sleep(_RETRY_INTERVAL)
            self._report = report
        except Exception as error:
            if isinstance(error, IndexError | KeyError) or not isinstance(error, LookupError):
                self._problem = "The trace failed; the log file has the details."
                raise
            self._problem = str(error.args[0])
        finally:
            if self.is_mounted:
                self._show(keep=False)

    @property
    def _source(self) -> Key | None:
        return self.location.scope[-1] if self.location.scope else None

    async def _containers_listed(self) -> None:
        """Waits briefly until the container lists of all connected nodes have loaded.

        The destination of the connectivity test may be a container on any node.
        """
        cluster, deadline = self.ui.cluster, time.monotonic() + _LISTING_TIME
        while time.monotonic() < deadline:
            snapshot = cluster.snapshot
            listed = {node_id for kind, node_id in snapshot.listed_on if kind is Kind.CONTAINER}
            live = {id for id, link in snapshot.links.items() if link.state is LinkState.LIVE and id in snapshot.nodes}
            if Kind.CONTAINER in snapshot.listed and live - {snapshot.node_id} <= listed:
                return
            await asyncio.sleep(0.05)

    def _set_asking(self, asking: bool) -> None:
        self._asking = asking
        self.call_later(self._show)

    def rows(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        if self._fix_result is None:
            return self._trace_rows(ctx, width)
        gap = (BLANK,) if self._report is not None else ()
        return (*result_lines(self._fix_result, ctx, width, _MAX_OUTPUT), *gap, *self._trace_rows(ctx, width))

    def _trace_rows(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        if self._report is not None:
            return trace_lines(
                self._report, ctx, width, "" if self.ui.session.readonly else self.ui.keymap.key("trace.fix")
            )
        if self._problem:
            return (BLANK, ((f"{sym('fail')} {self._problem}", "err"),))
        if self._asking:
            how = f"; press {self.ui.keymap.key('question.open')} to answer" if self.ui.prompts.deferred else ""
            return (BLANK, ((f"{sym('look')} waiting for permission to start helper containers{how}", "warn"),))
        return (BLANK, ((f"{sym('changing')} testing each hop from that hop's network namespace", "chg"),))

    def title(self, ctx: RenderContext) -> Line:
        start = f"from {name_of(ctx.snapshot, self._source)} to " if self._source is not None else ""
        return ((f"Trace {start}{shown(self.location.argument)}", ""),)

    def title_counts(self, ctx: RenderContext) -> Line:
        return super().title_counts(ctx) or (
            ((f"{self._report.seconds:.1f} s", ""),) if self._report is not None else ()
        )

    @property
    def idle_actions(self) -> frozenset[str]:
        fault = fixable(self._report) if self._report is not None else None
        has = {"trace.fix": fault and fault.fix, "trace.shell": fault and fault.fix.node}
        return frozenset(id for id, value in has.items() if not value)

    def _show(self, *, keep: bool = True) -> None:
        super()._show(keep=keep)
        if not keep:
            self.ui.redraw_footer()

    def clipboard_text(self) -> str:
        """Returns the text to copy: a command that fixes the problem found by the connectivity test.

        If there is no such command, returns the page's text.
        """
        fault = fixable(self._report) if self._report is not None else None
        return str(fault.fix) if fault is not None and fault.fix else super().clipboard_text()

    def file_name(self, ctx: RenderContext) -> str:
        names = [name_of(ctx.snapshot, key) for key in self.location.scope[-1:]]
        target = shown(self.location.argument).partition("?")[0].rpartition("://")[2].strip("/").replace("/", "-")
        return f"{'-'.join(('trace', *names, target))}.txt"

    def _fix(self) -> None:
        """Offers to run the command that fixes the problem found by the connectivity test, and repeats the test
        afterwards.
        """
        from tui.screens.change.fix import FixOffer

        report, ends = self._report, (self.location.scope, self.location.argument)
        fault = fixable(report) if report is not None else None
        if self._fixing.running:
            self.ui.hint("a fix is already in progress")
            return
        if report is None or fault is None:
            self.ui.hint("there is no result yet" if self._test.running else "nothing to fix")
            return

        task = _task_of(self.ui.cluster.snapshot, self._source)
        service = Key(Kind.SERVICE, task.service_id) if task is not None and task.service_id else None

        def is_shown() -> bool:
            place = self.ui.nav.location
            return (place.view, place.scope, place.argument) == ("trace", *ends)

        def on_changed(result: FixResult | None) -> bool:
            if is_shown() and service is not None and not _is_running(self.ui.cluster.snapshot, task):
                self.ui.go(replace(self.location, scope=(service,)), replace=True)  # the source task was replaced
            elif is_shown():
                self._start_trace(result)
            elif self._report is report:
                self._report = None  # so that the trace is repeated on return
            return is_shown()

        offer = FixOffer(self.ui, fault, report.at, lambda: self._report is report and is_shown(), on_changed)
        self._fixing.replace(self.ui.start_task(offer.run(), "fix"))

    def _open_shell(self) -> None:
        """Opens a shell on the node where the connectivity trace says that a fix is needed."""
        fault = fixable(self._report) if self._report is not None else None
        nodes = relations(self.ui.cluster.snapshot).node_names
        node_id = next((id for id, name in nodes.items() if fault is not None and name == fault.fix.node), None)
        if node_id is not None:
            self.ui.run_shell(Key(Kind.NODE, node_id), ExecRequest())
        else:
            self.ui.hint("no shell opened: the trace suggests no fix to run on a node")

    def _reverse(self) -> None:
        """Runs the connectivity test again in the opposite direction, from the destination to the source."""
        snapshot, parsed = self.ui.cluster.snapshot, parse_endpoint(self.location.argument)
        if self._source is None or isinstance(parsed, str):
            self.ui.hint("the trace of a URL cannot be reversed")
            return
        # If the destination is an alias or an IP address, the report has the name that it resolved to.
        names = (
            (parsed[0], self._report.target.rpartition(":")[0] or self._report.target) if self._report else parsed[:1]
        )
        matches = (find(snapshot, name, KINDS) for name in reversed(names) if name)
        to = next((key for key in matches if isinstance(key, Key)), None)
        if to is None:
            self.ui.hint(f"{self.location.argument} is not a service, container or node: cannot trace from there")
            return
        source = name_of(snapshot, self._source)
        self.ui.go(replace(self.location, scope=(*self.location.scope[:-1], to), argument=source), replace=True)

    @property
    def interest(self) -> Interest:
        return Interest(self.NEEDS)


def _task_of(snapshot: Snapshot, key: Key | None) -> Task | None:
    """Returns the Swarm task for ``key``, which may identify either the task or the task's container. Returns ``None``
    for any other key.
    """
    if key is None:
        return None
    container = snapshot.containers.get(key.id)
    return snapshot.tasks.get(container.task_id if container is not None else key.id)


def _is_running(snapshot: Snapshot, task: Task | None) -> bool:
    current = snapshot.tasks.get(task.id) if task is not None else None
    return current is not None and current.desired_state == "running"

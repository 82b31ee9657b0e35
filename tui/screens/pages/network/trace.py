"""Page that tests each network hop between two endpoints. Leaving the page cancels the test."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from backends.api import ExecRequest, Interest
from backends.model import Key, Kind
from backends.state.relations import relations
from backends.trace.ends import end_of
from backends.trace.report import TraceReport
from backends.trace.run import trace
from tui.actions.network.trace_endpoints import parse_endpoint, target
from tui.bridge import Frame
from tui.details.objects import name_of
from tui.details.trace import trace_lines
from tui.locations import Location
from tui.render import RenderContext
from tui.screens.helper_consent import prepare_node_access
from tui.screens.pages.facts import FactsPage
from tui.screens.tasks import TaskSlot
from tui.text.span import BLANK, Line
from tui.text.symbols import sym

if TYPE_CHECKING:
    from tui.screens.picker import ShellUi

_NEEDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.NETWORK})


#: Seconds after which opening the page runs the trace again.
_MAX_AGE = 10.0


class TracePage(FactsPage):
    """Page that tests, hop by hop, whether a source can reach a target over the network.

    The source is the last object in the breadcrumb path, ``location.scope``. The target is ``location.argument``, such
    as ``db:5432``.
    """

    ui: ShellUi
    TITLE = "trace"
    NEEDS = _NEEDS | {Kind.CONTAINER}

    def __init__(self, location: Location) -> None:
        super().__init__(location)
        self._test = TaskSlot()
        self._report: TraceReport | None = None
        self._problem = ""
        self._asking = False
        """Whether the trace is waiting for permission to start helper containers."""
        self._acts |= {
            "trace-again": self._start_trace,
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
        """Cancels the connectivity test. The diagnostic scripts on the nodes exit by themselves."""
        self._test.cancel()

    def frame(self, frame: Frame) -> None:
        super().frame(frame)
        if self._report is None and not self._problem and not self._test.running:
            self._start_trace()

    def _start_trace(self) -> None:
        """Starts the connectivity test, unless the cluster's data is still loading."""
        self.close()
        self._report, self._problem, self._asking = None, "", False
        snapshot = self.ui.cluster.snapshot
        if snapshot.listed.keys() >= _NEEDS or snapshot.manager_problem:
            self._test.replace(self.ui.start_task(self._run(), "trace"))
        self._show(keep=False)

    async def _run(self) -> None:
        snapshot, parsed = self.ui.cluster.snapshot, parse_endpoint(self.location.argument)
        source = self.location.scope[-1]
        try:
            if isinstance(parsed, str):
                raise LookupError(parsed)
            to = target(snapshot, *parsed)
            ends = [end_of(snapshot, source), *((end_of(snapshot, to),) if isinstance(to, Key) else ())]
            nodes = [endpoint.node_id for end in ends for endpoint in end.endpoints]
            nodes += snapshot.nodes if to == "" else ()
            if await prepare_node_access(self.ui, dict.fromkeys(nodes), on_ask=lambda: self._set_asking(True)):
                self._set_asking(False)
                self._report = await trace(self.ui.cluster, source, to, parsed[1], parsed[2])
            else:
                self._problem = "Cancelled: nothing was tested."
        except LookupError as error:
            self._problem = str(error.args[0])
        except Exception:
            self._problem = "The trace failed; the log file has the details."
            raise
        finally:
            if self.is_mounted:
                self._show(keep=False)

    def _set_asking(self, asking: bool) -> None:
        self._asking = asking
        self.call_later(self._show)

    def rows(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        if self._report is not None:
            return trace_lines(self._report, ctx, width)
        if self._problem:
            return (BLANK, ((f"{sym('fail')} {self._problem}", "err"),))
        if self._asking:
            how = f"; press {self.ui.keymap.key('question.open')} to answer" if self.ui.prompts.deferred else ""
            return (BLANK, ((f"{sym('look')} waiting for permission to start helper containers{how}", "warn"),))
        return (BLANK, ((f"{sym('changing')} testing each hop from that hop's network namespace", "chg"),))

    def title(self, ctx: RenderContext) -> Line:
        source = name_of(ctx.snapshot, self.location.scope[-1])
        return ((f"Trace from {source} to {self.location.argument}", ""),)

    def title_counts(self, ctx: RenderContext) -> Line:
        return super().title_counts(ctx) or (
            ((f"{self._report.seconds:.1f} s", ""),) if self._report is not None else ()
        )

    def clipboard_text(self) -> str:
        """Returns the text to copy: a command that fixes the problem found by the connectivity test.

        If there is no such command, returns the page's text.
        """
        fault = self._report.fault if self._report is not None else None
        return fault.fix if fault is not None and fault.fix else super().clipboard_text()

    def file_name(self, ctx: RenderContext) -> str:
        return f"trace-{name_of(ctx.snapshot, self.location.scope[-1])}-{self.location.argument}.txt"

    def _open_shell(self) -> None:
        """Opens a shell on the node where the connectivity trace says that a fix is needed."""
        fault = self._report.fault if self._report is not None else None
        nodes = relations(self.ui.cluster.snapshot).node_names
        node_id = next((id for id, name in nodes.items() if fault is not None and name == fault.fix_on), None)
        if node_id is not None:
            self.ui.run_shell(Key(Kind.NODE, node_id), ExecRequest())
        else:
            self.ui.hint("no shell opened: the trace suggests no fix to run on a node")

    def _reverse(self) -> None:
        """Runs the connectivity test again in the opposite direction, from the destination to the source."""
        snapshot, parsed = self.ui.cluster.snapshot, parse_endpoint(self.location.argument)
        try:
            to = target(snapshot, *parsed) if not isinstance(parsed, str) else parsed
        except LookupError as error:
            to = str(error.args[0])
        if not isinstance(to, Key):
            self.ui.hint(f"{self.location.argument} is outside the swarm: cannot trace from there")
            return
        source = name_of(snapshot, self.location.scope[-1])
        self.ui.go(replace(self.location, scope=(*self.location.scope[:-1], to), argument=source), replace=True)

    @property
    def interest(self) -> Interest:
        return Interest(self.NEEDS)

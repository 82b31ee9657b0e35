"""Runs a command on all replicas of a service, or on all nodes, and compares the output."""

from __future__ import annotations

import asyncio
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import replace

from backends.model import Kind, Node
from backends.model.api import ExecRequest
from backends.nodes.cluster_api import Cluster, Nodes
from backends.operations.exec_results import AT_ONCE, MAX_OUTPUT, ExecResult, grouped, run_one
from backends.state.waiting import wait_until
from backends.util import quoting
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from tui.actions.exec_targets import ExecTarget, exec_targets, skipped_replicas
from tui.screens.pages.facts import FactsPage
from tui.text.span import BLANK, Line, line
from tui.views.details.objects import name_of
from tui.views.details.outputs import executed_results, output_rows
from tui.views.locations import Location
from tui.views.render import RenderContext

#: Characters that need a shell.
_SHELL = frozenset("|&;<>$`*?(){}[]~#\\'\"\n")
#: Timeout of a command on a node, in seconds.
COMMAND_TIMEOUT = 30.0
#: Seconds to wait for the service's tasks to be listed.
LIST_TIMEOUT = 5.0


class AllPage(FactsPage):
    """Page that runs one command in all containers of a service, or on all nodes, and shows the results.

    A running command continues when the user leaves the page.
    """

    TITLE = "run on all"

    def __init__(self, location: Location) -> None:
        super().__init__(location)
        self._ran: Location | None = None
        self._results: list[ExecResult] = []
        self._count = 0
        self._missing: tuple[str, ...] = ()
        self._run_task: asyncio.Task[None] | None = None
        self._differing = False
        self._page_actions |= {
            "all-again": self._run,
            "all-edit": self._edit_command,
            "all-differing": self._toggle_differing,
        }

    # Called by the screen

    def open(self, location: Location, ctx: RenderContext) -> None:
        """Shows the page and runs the command in ``location.argument``.

        If ``location.scope`` names a service, the command runs in all replicas of that service. Otherwise it runs on
        all nodes. If the command and the scope are the same as last time, the earlier results are shown instead.
        """
        super().open(location, ctx)
        if self._ran is None or (self._ran.scope, self._ran.argument) != (location.scope, location.argument):
            self._run()

    def _edit_command(self) -> None:
        self.ui.edit_command(f"all {quoting.quote(self._target_name())} -- {self.location.argument}")

    def _toggle_differing(self) -> None:
        self._differing = not self._differing
        self._show()

    # Content

    def _target_name(self) -> str:
        key = self.location.scope[-1] if self.location.scope else None
        if key is None or self._ctx is None:
            return "nodes"
        return name_of(self._ctx.snapshot, key)

    def rows(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        rows: list[Line] = [line(("command    ", "muted"), (self.location.argument, "strong bold")), BLANK]
        if self._run_task is not None:
            rows += [((f"running, {len(self._results)} of {self._count} responded", "chg"),), BLANK]
        if self._results:
            rows += output_rows(self._results, width, differing=self._differing)
        if self._missing:
            rows += [BLANK, *(((text, "warn"),) for text in self._missing)]
        if self._run_task is None and not self._results:
            rows.append((("No target could be reached.", "strong bold"),))
        rows += [BLANK, (("Equivalent command", "strong bold"),), ((self._equivalent_command(), ""),)]
        return rows

    def _equivalent_command(self) -> str:
        if not self.location.scope:
            return f"on each node: {self.location.argument}"
        return command_line("dnet-tui exec --all", self._target_name(), "--", *split_command(self.location.argument))

    def title_counts(self, ctx: RenderContext) -> Line:
        """Returns the title bar's counts: how many replicas or nodes responded, and how many distinct outputs they
        gave.
        """
        if self.location.filter:
            return super().title_counts(ctx)
        responses = executed_results(self._results)
        different = len(grouped(responses))
        total = self._count + len(self._missing)
        summary = f"{len(responses)} of {total} responded"
        variants = "" if different < 2 else f", {different} different outputs"
        return line((summary, "warn" if len(responses) < total and self._run_task is None else ""), variants)

    def title(self, ctx: RenderContext) -> Line:
        """Returns the page's title, a breadcrumb path such as ``Nodes › run on all``.

        If the page runs its command in a service's replicas, the path leads through that service.
        """
        if self.location.scope:
            return super().title(ctx)
        return (("Nodes", "muted"), (" › ", "line"), ("run on all", ""))

    # Running

    def _run(self) -> None:
        if self._run_task is not None:
            self._run_task.cancel()
        self._ran, self._results, self._missing = self.location, [], ()
        self._run_task = self.ui.start_task(self._run_everywhere(self.location), "run on all")
        self._run_task.add_done_callback(self._on_done)
        self._show()

    def _on_done(self, task: asyncio.Task[None]) -> None:
        if self._run_task is task:
            self._run_task = None
        if self.is_mounted:
            self._show()

    async def _run_everywhere(self, location: Location) -> None:
        cluster, limiter = self.ui.cluster, asyncio.Semaphore(AT_ONCE)
        snapshot, nodes = cluster.snapshot, cluster.nodes
        self.ui.prompts.set_origin()
        if location.scope:
            key = location.scope[-1]
            # The task list says where the replicas run. If it does not load, use the containers known so far.
            await wait_until(
                cluster,
                lambda: Kind.TASK in cluster.snapshot.listed or key.id in cluster.snapshot.tasks_of,
                LIST_TIMEOUT,
            )
            snapshot = cluster.snapshot
            targets = exec_targets(snapshot, key, can_connect=nodes is not None)
            reachable = () if isinstance(targets, str) else targets
            skipped = skipped_replicas(snapshot, key, reachable, can_connect=nodes is not None)
            self._missing = (
                (f"{targets}.",) if isinstance(targets, str) else tuple(f"skipped: {why}" for why in skipped)
            )
            if not await self._reach((target.node_id for target in reachable), host=False):
                return
            work = [
                self._run_in_replica(cluster, target, location.argument, limiter)
                for target in sorted(reachable, key=lambda o: (o.slot, o.name))
            ]
        else:
            if not await self._reach(snapshot.nodes, host=True):
                return
            members = sorted(snapshot.nodes.values(), key=lambda node: node.name)
            work = (
                [self._run_on_node(nodes, node, location.argument, limiter) for node in members]
                if nodes is not None
                else []
            )
        self._count = len(work)
        self._results = []
        done = await asyncio.gather(*work)
        self._results = list(done)

    async def _reach(self, node_ids: Iterable[str], *, host: bool) -> bool:
        # The user may have postponed the connection dialog and left this page. The command must not run then, because
        # they may have forgotten about it.
        if (
            await self.ui.prompts.reach(
                node_ids, optional=True, host=host, patient=False, changes=True, to="run the command"
            )
            and self.display
        ):
            return True
        self._ran = None
        self._missing = ("Cancelled: the command was not run. If you run it again, unreachable nodes are skipped.",)
        return False

    async def _run_in_replica(
        self, cluster: Cluster, target: ExecTarget, command: str, limiter: asyncio.Semaphore
    ) -> ExecResult:
        request = ExecRequest(command=tuple(split_command(command)), tty=False, stdin=False)
        blank = ExecResult(target.name, cluster.snapshot.node_name(target.node_id), target.key.id, target.node_id)
        return self._add_result(await run_one(cluster, target.key, blank, request, limiter))

    async def _run_on_node(self, nodes: Nodes, node: Node, command: str, limiter: asyncio.Semaphore) -> ExecResult:
        blank = ExecResult(node.name, "", "", node.id)
        async with limiter:
            try:
                done = await nodes.run(node.id, command, limit=COMMAND_TIMEOUT)
            except BackendError as error:
                return self._add_result(replace(blank, problem=str(error), effective_code=1))
        result = replace(
            blank,
            code=done.status,
            stdout=done.stdout[:MAX_OUTPUT],
            stderr=done.stderr[:MAX_OUTPUT],
            skipped=done.skipped,
        )
        return self._add_result(replace(result, effective_code=done.status if done.status >= 0 else 1))

    def _add_result(self, result: ExecResult) -> ExecResult:
        self._results = [*self._results, result]
        if self.is_mounted:
            self._show()
        return result


def split_command(command: str) -> list[str]:
    """Splits a command into arguments, or wraps it in ``sh -c`` if it needs a shell."""
    if any(character in _SHELL for character in command):
        try:
            parts = shlex.split(command)
        except ValueError:
            parts = []
        quoted = quoting.join(parts) if parts else ""
        # Quoting alone needs no shell.
        if parts and quoted == command:
            return parts
        return ["sh", "-c", command]
    return command.split()

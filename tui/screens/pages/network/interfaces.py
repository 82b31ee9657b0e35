"""The ``:interfaces`` page: a container's network stack, read from its node, so the image needs no shell."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace

from backends.diagnosis.trace.ends import TraceEndpoint, end_of, task_endpoint
from backends.model import Key, Kind, LinkState, Snapshot
from backends.nodes.probe.sandbox import Sandbox
from backends.state.relations import relations
from backends.util.errors import BackendError
from tui.screens.helper_consent import prepare_node_access
from tui.screens.pages.facts import FactsPage
from tui.screens.tasks import TaskSlot
from tui.text.span import Line, muted
from tui.text.symbols import sym
from tui.views.details.network.sandbox import network_names, sandbox_block, unread_block
from tui.views.details.sheet import Sheet, spaced
from tui.views.locations import Location
from tui.views.render import RenderContext

#: Seconds between reads, and the limit for one.
_POLL_INTERVAL, _TIMEOUT = 2.0, 10.0


def _running(snapshot: Snapshot, key: Key) -> list[TraceEndpoint]:
    """Returns the running containers of a service, task or container, with their IDs even on the host network."""
    if key.kind is Kind.SERVICE:
        tasks = sorted(relations(snapshot).tasks_of(key.id), key=lambda task: (task.slot or 0, task.node_id))
        return [one for task in tasks if task.is_active for one in _running(snapshot, task.key)]
    container = snapshot.containers.get(key.id)
    if task := snapshot.tasks.get(container.task_id if container else key.id):
        # A task stays "starting" until its health check passes.
        runs = task.container_id and task.state in ("starting", "running")
        return [replace(task_endpoint(snapshot, task), id=task.container_id)] if runs else []
    return [replace(one, id=key.id) for one in end_of(snapshot, key).endpoints] if container else []


class InterfacesPage(FactsPage):
    TITLE = "interfaces"
    NEEDS = frozenset({Kind.TASK, Kind.CONTAINER, Kind.NETWORK})

    def __init__(self, location: Location) -> None:
        super().__init__(location)
        self._polling = TaskSlot()
        self._replicas: list[TraceEndpoint] = []
        self._container_id = ""
        self._result: Sandbox | str = ""
        """The last response, or why there is none; empty while waiting."""
        self._page_actions |= {"interfaces-next": self._next}

    def close(self) -> None:
        self._polling.cancel()
        self._container_id = ""

    @property
    def idle_actions(self) -> frozenset[str]:
        return super().idle_actions | (set() if self._replicas[1:] else {"interfaces.next"})

    @property
    def _position(self) -> int:
        return next((at for at, one in enumerate(self._replicas) if one.id == self._container_id), -1)

    def _next(self) -> None:
        if self._replicas[1:]:
            self._select(self._replicas[(self._position + 1) % len(self._replicas)])
            self._show()
        else:
            self.ui.hint("There is no other replica here.")

    def _select(self, endpoint: TraceEndpoint) -> None:
        self._container_id, self._result = endpoint.id, ""
        self._polling.replace(self.ui.start_task(self._poll(endpoint), "interfaces"))

    async def _poll(self, endpoint: TraceEndpoint) -> None:
        if not await prepare_node_access(self.ui, (endpoint.node_id,), to="list interfaces and routes"):
            self.ui.back()
            return
        while True:
            try:
                async with asyncio.timeout(_TIMEOUT):
                    probe = await self.ui.cluster.inside.probe(endpoint.node_id)
                    self._result = await probe.request(Sandbox, "sandbox", at=endpoint.id)
            except BackendError as error:
                self._result = error.with_hint
            except TimeoutError:
                self._result = "The node does not respond."
            self._show()
            await asyncio.sleep(_POLL_INTERVAL if isinstance(self._result, Sandbox) else _TIMEOUT)

    def _show(self, *, keep: bool = True) -> None:
        if self._ctx is not None and self.ready:
            snapshot, before = self._ctx.snapshot, self.idle_actions
            self._replicas = _running(snapshot, self.location.scope[-1])
            if not self._replicas:
                self.close()
            elif self._position < 0:
                live = {id for id, link in snapshot.links.items() if link.state is LinkState.LIVE}
                self._select(max(self._replicas, key=lambda r: (r.node_id == snapshot.node_id, r.node_id in live)))
            if self.idle_actions != before:
                self.ui.redraw_footer()
        super()._show(keep=keep)

    def rows(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        sheet = Sheet(ctx, width, full=True)
        if not self._replicas:
            sheet.text("No container is running, so there are no interfaces.")
            return sheet.lines
        endpoint = self._replicas[self._position]
        node, networks = ctx.snapshot.node_name(endpoint.node_id), network_names(ctx.snapshot, endpoint)
        count = f"{self._position + 1} of {len(self._replicas)} replicas" if self._replicas[1:] else ""
        sheet.fact("container", spaced(f"{endpoint.name} on {node}" if node else endpoint.name, muted(count), gap=2))
        if isinstance(self._result, Sandbox):
            sandbox_block(sheet, self._result, networks)
        else:
            sheet.text((self._result, "warn") if self._result else (f"{sym('changing')} querying its node", "chg"))
            unread_block(sheet, networks)
        return sheet.lines

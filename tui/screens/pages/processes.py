"""Page with a container's live processes and the files it has changed since it was created."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from backends.model import Container, Key, Kind
from backends.model.api import Interest, Json
from backends.model.spec import as_object
from backends.state.relations import node_of, relations
from backends.state.secrets import service_secrets
from backends.util.errors import BackendError
from backends.util.redaction import redacted_text
from backends.util.wording import plural
from tui.screens.pages.facts import GONE, InspectPage
from tui.text.ago import size
from tui.text.span import Line, line
from tui.text.symbols import sym
from tui.views.details.load import load_block, percent
from tui.views.details.sheet import Sheet
from tui.views.locations import Location
from tui.views.render import RenderContext

#: Seconds between polls of the processes.
_POLL_INTERVAL = 3.0
#: Arguments for the node's ps. If it rejects them, its default columns are used.
_COLUMNS = "-eo pid,user,pcpu,rss,etime,args"
_KINDS = {0: ("changed", "chg"), 1: ("added", "ok"), 2: ("deleted", "err")}
#: Maximum number of changed files shown.
_MAX_FILES = 5000


class ContainerProcessesPage(InspectPage):
    """Page that shows a container's processes and changed files.

    ``location.scope[-1]`` is the key of that container.
    """

    TITLE = "inside"
    NEEDS = frozenset({Kind.CONTAINER})
    _last_poll = 0.0

    def forget(self) -> None:
        self._processes: dict[str, Any] = {}
        self._files: Sequence[Any] | None = None

    @property
    def interest(self) -> Interest:
        return replace(super().interest, load=True, processes=self.location.scope[-1].id)

    def open(self, location: Location, ctx: RenderContext) -> None:
        super().open(location, ctx)
        self.ui.start_task(self._reach(node_of(ctx.snapshot, location.scope[-1])), "processes")

    async def _reach(self, node_id: str) -> None:
        self.ui.prompts.set_origin()
        if not await self.ui.prompts.reach((node_id,), to="list the processes") and self.display:
            self.ui.back()

    def tick(self, now: float) -> bool:
        if now - self._last_poll >= _POLL_INTERVAL and not self._inspect_task.running:
            self._start_inspect()
        return super().tick(now)

    async def fetch(self, key: Key) -> None:
        self._last_poll = self.ui.session.clock()
        container = self.ui.cluster.snapshot.containers.get(key.id)
        if container is not None:
            engine, path = await self.ui.cluster.engine_at(container.node_id), f"/containers/{key.id}"
            top, files = await asyncio.gather(self._top(container, path), engine.call("GET", f"{path}/changes"))
            self._processes, self._files = as_object(top), files if isinstance(files, list) else ()

    async def _top(self, container: Container, path: str) -> Json:
        if container.state != "running" or self.ui.cluster.processes(container.id):
            return {}  # its node already reports the processes
        engine = await self.ui.cluster.engine_at(container.node_id)
        try:
            return await engine.call("GET", f"{path}/top", params={"ps_args": _COLUMNS})
        except BackendError:
            return await engine.call("GET", f"{path}/top")

    def rows(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        container = ctx.snapshot.containers.get(self.location.scope[-1].id)
        if container is None:
            expected = relations(ctx.snapshot).task_with_container(self.location.scope[-1].id) is not None
            return (((f"{sym('changing')} querying its node", "chg"),),) if expected else GONE
        sheet = Sheet(ctx, width, full=True)
        load_block(sheet, container.key)
        if self._problem:
            sheet.verbatim(self._problem, "err")
        elif self._files is None:
            sheet.text(self.waiting)
        titles, processes = self._processes.get("Titles") or (), self._processes.get("Processes") or ()
        live = self.ui.cluster.processes(container.id) if container.state == "running" else ()
        secrets = service_secrets(container, ctx.snapshot)
        if live:
            sheet.head("Processes", plural(len(live), "process", "processes"))
            cells = [
                (
                    str(process.pid),
                    process.user,
                    line((percent(cpu), "" if cpu >= 0.05 else "muted")),
                    size(process.memory),
                    redacted_text(secrets.text(process.command)),
                )
                for process, cpu in live
            ]
            sheet.grid(("pid", "user", "cpu", "memory", "command"), cells, "rlrr")
        elif processes:
            sheet.head("Processes", plural(len(processes), "process", "processes"))
            heads = [str(title).lower() for title in titles]
            rows = [[redacted_text(secrets.text(str(cell))) for cell in row] for row in processes]
            sheet.grid(heads, rows, "r" if heads[:1] == ["pid"] else "")
        elif self._files is not None:
            sheet.head("Processes", "none")
            sheet.text((f"The container is {container.state}.", "muted"))
        if self._files is not None:
            self._add_changed_files(sheet, self._files)
        return sheet.lines

    def _add_changed_files(self, sheet: Sheet, files: Sequence[Any]) -> None:
        sheet.head("Changed files", plural(len(files), "file") if files else "none")
        sheet.text(("Since the container was created, excluding mounts. Lost when it is removed.", "muted"))
        for entry in files[:_MAX_FILES]:
            label, style = _KINDS.get(as_object(entry).get("Kind", 0), ("changed", ""))
            sheet.rows.append(line((f"{label:<9}", style), str(as_object(entry).get("Path", ""))))
        sheet.more(len(files) - _MAX_FILES)

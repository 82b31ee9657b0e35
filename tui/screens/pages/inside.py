"""Page with the processes of a container, live, and the files that it changed since it was made."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from backends.api import Interest, Json
from backends.change.spec import as_object
from backends.errors import BackendError
from backends.model import Container, Key, Kind
from backends.redaction import redacted_text
from backends.state.wording import plural
from tui.details.load import load_block, percent
from tui.details.sheet import Sheet
from tui.look.symbols import sym
from tui.places import Place
from tui.screens.pages.facts import GONE, InspectPage
from tui.tables.spec import Moment
from tui.text.ago import size
from tui.text.span import Line, line

#: Seconds between two looks at the processes.
_PACE = 3.0
#: What the node's ps is asked for; one that does not know these is asked for its own.
_COLUMNS = "-eo pid,user,pcpu,rss,etime,args"
_KINDS = {0: ("changed", "chg"), 1: ("added", "ok"), 2: ("deleted", "err")}
#: Changed files that are shown.
_MOST = 5000


class InsidePage(InspectPage):
    """Its place's last step is the container."""

    TITLE = "inside"
    NEEDS = frozenset({Kind.CONTAINER})

    def __init__(self, place: Place) -> None:
        super().__init__(place)
        self._processes: dict[str, Any] = {}
        self._files: Sequence[Any] | None = None
        self._problem = ""
        self._asked = 0.0

    def open(self, place: Place, moment: Moment) -> None:
        if place.scope != self.place.scope:
            self._processes, self._files, self._problem = {}, None, ""
        super().open(place, moment)

    @property
    def interest(self) -> Interest:
        return replace(super().interest, load=True, processes=self.place.scope[-1].id)

    def tick(self, now: float) -> bool:
        if now - self._asked >= _PACE and (self._asking is None or self._asking.done()):
            self._ask()
        return super().tick(now)

    async def _read(self, key: Key) -> None:
        self._asked = self.ui.session.clock()
        found = self.ui.cluster.snapshot.containers.get(key.id)
        if found is not None:
            try:
                engine = await self.ui.cluster.engine_at(found.node_id)
                path = f"/containers/{key.id}"
                top, files = await asyncio.gather(self._top(found, path), engine.call("GET", f"{path}/changes"))
                self._processes, self._files, self._problem = (
                    as_object(top),
                    files if isinstance(files, list) else (),
                    "",
                )
            except BackendError as error:
                self._problem = f"{error} {error.hint}".strip()
        if self.is_mounted:
            self._show()

    async def _top(self, container: Container, path: str) -> Json:
        if container.state != "running" or self.ui.cluster.processes(container.id):
            return {}  # its node tells of them itself
        engine = await self.ui.cluster.engine_at(container.node_id)
        try:
            return await engine.call("GET", f"{path}/top", params={"ps_args": _COLUMNS})
        except BackendError:
            return await engine.call("GET", f"{path}/top")

    def rows(self, moment: Moment, width: int) -> Sequence[Line]:
        container = moment.snapshot.containers.get(self.place.scope[-1].id)
        if container is None:
            coming = any(task.container_id == self.place.scope[-1].id for task in moment.snapshot.tasks.values())
            return (((f"{sym('changing')} its node is being asked", "chg"),),) if coming else GONE
        sheet = Sheet(moment, width, full=True)
        load_block(sheet, container.key)
        if self._problem:
            sheet.words(self._problem, "err")
        elif self._files is None:
            sheet.text((f"{sym('changing')} asking the engine", "chg"))
        titles, processes = self._processes.get("Titles") or (), self._processes.get("Processes") or ()
        live = self.ui.cluster.processes(container.id) if container.state == "running" else ()
        if live:
            sheet.head("Processes", plural(len(live), "process", "processes"))
            cells = [
                (
                    str(one.pid),
                    one.user,
                    line((percent(cpu), "" if cpu >= 0.05 else "muted")),
                    size(one.memory),
                    redacted_text(one.command),
                )
                for one, cpu in live
            ]
            sheet.grid(("pid", "user", "cpu", "memory", "command"), cells, "rlrr")
        elif processes:
            sheet.head("Processes", plural(len(processes), "process", "processes"))
            heads = [str(title).lower() for title in titles]
            sheet.grid(heads, [[str(cell) for cell in row] for row in processes], "r" if heads[:1] == ["pid"] else "")
        elif self._files is not None:
            sheet.head("Processes", "none")
            sheet.text((f"The container is {container.state}.", "muted"))
        if self._files is not None:
            self._changed(sheet, self._files)
        return sheet.lines

    def _changed(self, sheet: Sheet, files: Sequence[Any]) -> None:
        sheet.head("Changed files", plural(len(files), "file") if files else "none")
        sheet.text(("Since the container was made, outside of its mounts. They go with the container.", "muted"))
        for entry in files[:_MOST]:
            word, tone = _KINDS.get(as_object(entry).get("Kind", 0), ("changed", ""))
            sheet.rows.append(line((f"{word:<9}", tone), str(as_object(entry).get("Path", ""))))
        sheet.more(len(files) - _MOST)

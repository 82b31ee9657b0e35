"""Background file copies between this machine and containers."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from backends.model import Key
from backends.operations.files.copying import copy_in, copy_out
from backends.operations.files.journaling import copy_line, journaled
from backends.operations.files.source import FileSource
from backends.operations.files.tree import CopyProgress
from backends.operations.files.writing import Declined
from backends.state.relations import node_of
from backends.util import folders
from backends.util.errors import BackendError
from backends.util.wording import listing
from tui.screens.overwrite import confirm_on
from tui.text.ago import size
from tui.text.fit import cut_line
from tui.text.span import Line, line
from tui.text.symbols import sym

if TYPE_CHECKING:
    from tui.actions.copy_line import CopyLine
    from tui.screens.change.protocol import ChangeUi

#: Number of finished copies that stay visible.
_SHOWN = 3


@dataclass(slots=True, eq=False)
class Copy:
    """A running or finished file copy."""

    label: str
    """A label such as ``~/logo.svg → web.1:/srv``."""
    started: float
    node_id: str = ""
    progress: CopyProgress = field(default_factory=CopyProgress)
    task: asyncio.Task[None] | None = None
    outcome: str = ""
    """Result message; empty while the copy is running."""
    succeeded: bool = False
    destination: str = ""
    """Destination path in the container, set once the file has been copied there."""
    cancelled: bool = False

    def row(self, now: float, cells: int) -> Line:
        """Renders the file copy as one row: its source and destination, then its progress or result."""
        if self.outcome:
            name, style = (
                ("check", "ok") if self.succeeded else ("ended", "muted") if self.cancelled else ("fail", "err")
            )
            mark = (f"{sym(name)} ", style)
            return cut_line(line(mark, self.label, (f"   {self.outcome}", "muted")), cells)
        done, total = self.progress.done, self.progress.total
        rate = done / max(now - self.started, 0.1)
        left = f"   {max(0, total - done) / rate:.0f} s left" if total and rate else ""
        of = f" of {size(total)}" if total else ""
        return cut_line(
            line(
                (f"{sym('changing')} ", "chg"),
                self.label,
                f"   {size(done)}{of}",
                (f"   {size(rate)}/s{left}", "muted"),
            ),
            cells,
        )


class Copies:
    """Runs and tracks a session's background file copies to and from containers."""

    def __init__(self, ui: ChangeUi) -> None:
        self._ui, self._cluster = ui, ui.cluster
        self.all: list[Copy] = []

    @property
    def running(self) -> Sequence[Copy]:
        return [copy for copy in self.all if not copy.outcome]

    def start(self, key: Key, copied: CopyLine) -> Copy:
        """Starts copying files to or from the container ``key``.

        The copy runs in the background, and a message is shown when it ends. The argument ``copied`` gives the paths
        and the direction.
        """
        remote = f"{copied.name}:{copied.path}"
        label = f"{copied.local} → {remote}" if copied.into else f"{remote} → {copied.local}"
        copy = Copy(label, self._ui.session.clock(), node_of(self._cluster.snapshot, key))
        self.all.append(copy)
        copy.task = self._ui.start_task(self._copy(copy, key, copied), "copy")
        return copy

    def cancel(self) -> bool:
        """Cancels the most recently started file copy that is still running. Returns ``False`` if there is none."""
        copy = next(iter(reversed(self.running)), None)
        if copy is None or copy.task is None:
            return False
        copy.task.cancel()
        return True

    async def close(self) -> None:
        """Cancels all running file copies and waits for their cleanup."""
        tasks = [copy.task for copy in self.running if copy.task is not None]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _copy(self, copy: Copy, key: Key, copied: CopyLine) -> None:
        cluster, local = self._cluster, folders.expand(copied.local)
        confirm, source = confirm_on(self._ui, copied.name), FileSource(cluster, key)
        try:
            if not await self._ui.prompts.reach((copy.node_id,), to="copy files"):
                raise Declined("The node was not connected.")
            container = await source.container()
            if copied.into:
                changer = self._ui.parts.change_flow.changer
                command = copy_line(changer, container, local, copied.path, *copied.flags)
                options = {"follow_link": copied.follow_link, "archive": copied.archive}
                work = copy_in(cluster, container, local, copied.path, copy.progress, confirm, **options)
                copy.destination = await journaled(changer, container, command, work)
            else:
                path = source.root + copied.path
                await copy_out(cluster, container, path, local, copy.progress, confirm, follow_link=copied.follow_link)
        except asyncio.CancelledError as cancelled:
            copy.outcome, copy.cancelled = (
                f"cancelled. {cancelled}" if str(cancelled) else "cancelled; no partial data remains",
                True,
            )
            if str(cancelled):
                self._ui.show_message(f"{copy.label}: {copy.outcome}", bad=True)
            raise
        except Declined:
            copy.outcome, copy.cancelled = "cancelled; nothing was changed", True
            self._ui.hint(copy.outcome)
        except (BackendError, OSError) as error:
            copy.outcome = str(error)
            hint = getattr(error, "hint", "")
            self._ui.show_message(f"{copy.label}: {error}" + (f" {hint}" if hint else ""), bad=True)
        else:
            skipped = copy.progress.skipped
            copy.outcome = size(copy.progress.done) + (f", {len(skipped)} skipped: {skipped[0]}" if skipped else "")
            copy.succeeded = True
            remarks = (*((f"Skipped: {listing(skipped)}.",) if skipped else ()), copy.progress.warning)
            if remark := " ".join(remarks).strip():
                self._ui.show_toast(f"copied {copy.label}. {remark}", "warn")
            else:
                self._ui.show_message(f"copied {copy.label}")
        finally:
            await source.close()

    def rows(self, now: float, cells: int) -> tuple[Line, ...]:
        """Renders one status row for each running file copy and for the most recently finished ones."""
        shown = [copy for copy in self.all if not copy.outcome or copy in self.all[-_SHOWN:]]
        rows = tuple(copy.row(now, cells) for copy in shown)
        ends = ((f"{self._ui.keymap.key('files.end')} cancels the newest copy", "faint"),)
        return (*rows, ends) if self.running else rows

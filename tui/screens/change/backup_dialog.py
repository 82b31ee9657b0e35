"""Shows what a backup holds while it is verified, and then asks what to restore from it."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand
from backends.change.run.progress import TransferProgress
from backends.change.transfer.archive.files import reading, resolved_backup
from backends.change.transfer.archive.manifest import BackupPart, Manifest
from backends.change.transfer.archive.tar import ArchiveReader
from backends.change.transfer.archive.verifying import VerifiedBackup, problem_text, verify_parts
from backends.util.errors import BackendError
from backends.util.quoting import command_line, join
from tui.screens.change.backup_files import SavedFilePicker, ShallowFiles
from tui.screens.change.waiting import WaitingUi
from tui.screens.dialog import Dialog
from tui.screens.picker_rows import cursor_table
from tui.text.fit import wrap_line, wrapped
from tui.text.span import BLANK, Line, line, muted
from tui.text.symbols import bullet, gauge
from tui.views import backup_contents as view
from tui.views.render import RenderContext

#: Seconds between two redraws of the progress.
_INTERVAL = 0.2
#: The most choices that a row has.
_CHOICES = 5


class _BackupRow(NamedTuple):
    cells: Sequence[Line]
    name: str
    flags: tuple[str, ...] = ()
    """What limits a restore to it."""
    part: BackupPart | None = None


class _RestoreChoice(NamedTuple):
    key: str
    text: str
    run: Callable[[], None]


class BackupDialog(Dialog):
    """Closing it stops the reading."""

    docked = False
    fills_screen = True

    def __init__(self, ui: WaitingUi, path: str, env: CommandEnvironment) -> None:
        self._ui = ui
        self._path = path
        self._manifest: Manifest | None = None
        self._verified: VerifiedBackup | None = None
        self._problem = ""
        self._progress = TransferProgress("", 0, 0, 0)
        self._files = ShallowFiles()
        self._selected = 0
        self._task = ui.start_task(self._verify(env), "backup")

    async def _verify(self, env: CommandEnvironment) -> None:
        try:
            self._path = await resolved_backup(self._path, env)
            with reading(self._path) as archive:
                self._manifest = await archive.begin()
                showing = self._ui.start_task(self._show_progress(archive), "backup")
                try:
                    self._verified = await verify_parts(archive, self._manifest, self._files.add)
                finally:
                    showing.cancel()
        except (BackendError, BadCommand) as error:
            self._problem = problem_text(error)
            self.border_color = "err"
        self._ui.dialog.redraw()

    async def _show_progress(self, archive: ArchiveReader) -> None:
        started = time.monotonic()
        total = os.fstat(archive.file.fileno()).st_size
        while self._ui.dialog.content is self:
            self._ui.dialog.redraw()
            await asyncio.sleep(_INTERVAL)
            self._progress = TransferProgress("", archive.stream.stored, total, time.monotonic() - started)
        self._task.cancel()  # another dialog has taken its place

    def title(self) -> str:
        return f"Restore from {os.path.basename(self._path)}"

    def _rows(self) -> list[_BackupRow]:
        if (manifest := self._manifest) is None:
            return []
        rows = []  # the first stands for the whole backup, and so needs no flag
        if manifest.kind == "stack":
            rows.append(_BackupRow((muted(manifest.kind), line(manifest.name), muted("everything")), manifest.name))
        for name in manifest.services:
            rows.append(_BackupRow(view.service_row(name, manifest), name, (f"--service={name}",) if rows else ()))
        for part in manifest.parts:
            flags = (f"--volume={part.name}",) if manifest.kind != "volume" else ()
            rows.append(_BackupRow(view.part_row(part, manifest, self._verified), part.name, flags, part))
        return rows

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        if (manifest := self._manifest) is None:
            return ()
        origin = wrap_line(view.origin(manifest), cells)
        gaps = [row for gap in view.gaps(manifest) for row in wrap_line(gap, cells)]
        head = [*origin, *gaps, BLANK]
        self.cursor = len(head) + 1 + self._selected if self._selected else 0
        return [*head, *cursor_table(view.HEADINGS, [row.cells for row in self._rows()], self._selected, cells)]

    def foot(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        if self._problem:
            return [BLANK, *wrapped(self._problem, cells, "err", limit=8), line("Nothing can be restored from it.")]
        if self._verified is None:
            progress = self._progress
            bar = gauge(progress.done, progress.total, cells, "chg")
            rows = [line(f"Verifying the checksums: {progress.figures}"), bar]
        else:
            rows = [line(bullet("check"), "All checksums match. Only a rehearsal shows that a database starts.")]
            rows += [line((f"{choice.key:>5}", "accent bold"), "  ", choice.text) for choice in self._choices()]
        return [BLANK, *rows, *[BLANK] * (1 + _CHOICES - len(rows))]

    def _choices(self) -> list[_RestoreChoice]:
        if self._verified is None or not (rows := self._rows()):
            return []
        row = rows[self._selected]
        part = row.part
        manifest = self._verified.manifest
        has_specs = part is None and bool(manifest.services)
        has_data = part is not None or any(row.name in each.users or not row.flags for each in manifest.parts)
        saved = " and ".join(["specs"] * has_specs + ["data"] * has_data)
        choices = [
            _RestoreChoice("enter", f"restore the saved {saved} of {row.name}", lambda: self._submit(*row.flags))
        ]
        if has_specs and has_data:
            text = "restore only its data, under today's specs"
            choices.append(_RestoreChoice("d", text, lambda: self._submit("--data-only", *row.flags)))
        if part is not None and not part.is_file and self._verified.contents[part.path].entries:
            choices.append(_RestoreChoice("f", "list its files, to restore one", lambda: self._pick_file(part)))
        text = "restore it under another name, beside the original"
        choices.append(_RestoreChoice("a", text, lambda: self._ask_for_name(row)))
        if has_data and (has_specs or not row.flags):
            text = "rehearse: start a copy in isolation, then remove it"
            choices.append(_RestoreChoice("r", text, lambda: self._submit("--rehearse", *row.flags)))
            text = "rehearse, with a command of yours that reads the data"
            choices.append(_RestoreChoice("c", text, lambda: self._ask_for_check(row, manifest)))
        return choices

    def keys(self) -> Sequence[tuple[str, str]]:
        move = [("↓↑", "choose")] if len(self._rows()) > 1 else []
        return (*move, ("esc", "close" if self._problem else "cancel"))

    def press(self, key: str, character: str | None) -> bool:
        page = max(1, self.room - 1)
        if step := {"up": -1, "k": -1, "down": 1, "j": 1, "pageup": -page, "pagedown": page}.get(key):
            self._selected = max(0, min(self._selected + step, len(self._rows()) - 1))
        elif choice := next((choice for choice in self._choices() if choice.key == key), None):
            self._ui.close_dialog(self)
            choice.run()
        elif key == "enter":
            self._ui.hint("this backup cannot be restored" if self._problem else "still verifying")
        else:
            return False
        return True

    def on_button(self, act: str) -> None:
        self._task.cancel()
        self._ui.close_dialog(self)

    def _submit(self, *flags: str) -> None:
        command = command_line("dnet-tui restore", *flags, self._path)
        self._ui.change(command, targets=(), typed=command)

    def _ask_for_name(self, row: _BackupRow) -> None:
        command = command_line("dnet-tui restore", *row.flags, self._path, "--as", "NAME")
        self._ui.edit_command(command, placeholders=("NAME",))

    def _ask_for_check(self, row: _BackupRow, manifest: Manifest) -> None:
        users = [user for part in manifest.parts for user in part.users]
        service = row.name if row.name in manifest.services else next(iter(users), "SERVICE")
        command = command_line("dnet-tui restore --rehearse", *row.flags, self._path, "--check")
        self._ui.edit_command(f"{command} {join([f'{service}='])}'COMMAND'", placeholders=("COMMAND",))

    def _pick_file(self, part: BackupPart) -> None:
        def choose(path: str) -> None:
            self._submit(f"--volume={part.name}", f"--path={path}")

        def back() -> None:
            self._ui.open_dialog(self)

        total = view.contents_of(part, self._verified).entries
        self._ui.open_dialog(SavedFilePicker(self._ui, part.name, self._files.of(part), total, choose, back))

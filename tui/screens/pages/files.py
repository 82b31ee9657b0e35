"""Container file browser: shows one directory, a file preview, and the progress of file transfers."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Sequence
from dataclasses import replace
from difflib import unified_diff
from pathlib import Path
from stat import S_IFDIR
from typing import Protocol

from backends.model import Container, Key, Kind
from backends.model.api import Interest
from backends.operations.files.editing import (
    FileChanged,
    FileContent,
    read_content,
    read_for_editing,
    read_unless_secret,
    write_content,
)
from backends.operations.files.folder import Entry, Folder
from backends.operations.files.journaling import copy_line, journaled
from backends.operations.files.source import FileSource
from backends.operations.files.writing import Declined
from backends.state.relations import node_of
from backends.util.errors import BackendError
from tui.actions.copy_line import CopyLine
from tui.screens.change.protocol import ChangeParts, ChangeUi
from tui.screens.copies import Copies
from tui.screens.overwrite import confirm_on
from tui.screens.pages.list import ListPage
from tui.screens.tasks import TaskSlot
from tui.screens.yes_no import YesNo
from tui.terminal.editor import EditorError, Suspendable, edit_text
from tui.text.fit import cut_line, wrap
from tui.text.span import BLANK, Line, line
from tui.text.symbols import sym
from tui.views.details.container import host_name
from tui.views.details.data import copy_note
from tui.views.details.objects import short_name
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.files import entry_path, file_key, files_table

#: Bytes of a file to read for the preview, and when it is opened.
PREVIEW_BYTES, OPEN_BYTES = 64 * 1024, 1024 * 1024
#: Maximum diff lines shown when someone else has changed the file.
_MAX_DIFF_LINES = 8
_UP = Entry("..", S_IFDIR | 0o755)


class FilesParts(ChangeParts, Protocol):
    @property
    def copies(self) -> Copies: ...


class FilesUi(ChangeUi, Suspendable, Protocol):
    @property
    def parts(self) -> FilesParts: ...


class FilesPage(ListPage):
    """Page that lists a directory in a container.

    The directory is read when the page opens, and again whenever the user modifies files from this page.
    """

    ui: FilesUi

    def __init__(self, location: Location) -> None:
        super().__init__(location, files_table(self._entries, self._content_of, self._below))
        self._folder: Folder | None = None
        self._source: FileSource | None = None
        self._problem = ""
        self._content: tuple[str, FileContent | str] | None = None
        self._opened: Entry | None = None
        """The file that the user has asked to see. Only then is a secret shown."""
        self._list_task = TaskSlot()
        self._preview_task = TaskSlot()
        self._page_actions |= {
            "files-open": self._open_row,
            "files-up": lambda: self._go(".."),
            "files-edit": self._edit,
            "files-end": self._cancel_copy,
        }

    @property
    def interest(self) -> Interest:
        return Interest(kinds=frozenset({Kind.CONTAINER}))

    # Table callbacks

    def _entries(self) -> Sequence[Entry]:
        if self._folder is None:
            return ()
        return self._folder.entries if self._folder.path == "/" else (_UP, *self._folder.entries)

    def _content_of(self, entry: Entry) -> FileContent | str | None:
        return self._content[1] if self._content is not None and self._content[0] == entry.name else None

    def _below(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        """Returns the lines below the file list: notes, and the progress of running file copies.

        A note says, for example, which volume the current directory is on.
        """
        rows = [((text, "muted"),) for text in self._notes(ctx) if text]
        return (*(cut_line(row, cells) for row in rows), *self.ui.parts.copies.rows(ctx.now, cells))

    def _notes(self, ctx: RenderContext) -> list[str]:
        partial_note = ["Partial listing: a directory this large needs 'find' and 'stat' in the image."]
        notes = partial_note if self._folder is not None and self._folder.partial else []
        if self._folder is None and self.ui.parts.copies.running:
            notes.append("Waiting: the engine cannot list a container's files during a copy.")
        container = ctx.snapshot.containers.get(self.location.scope[0].id) if self.location.scope else None
        if self._is_volume:
            node_id, _, name = self.location.scope[0].id.partition("/")
            notes.append(copy_note(name, node_id, ctx.snapshot))
            notes.append(f"Read-only, through a temporary container on {host_name(node_id, ctx.snapshot)}.")
        if container is None:
            return notes
        path = f"{self.location.argument.rstrip('/')}/"
        mounts = [
            candidate for candidate in container.mounts if path.startswith(f"{candidate.destination.rstrip('/')}/")
        ]
        mount = max(mounts, key=lambda candidate: len(candidate.destination), default=None)
        if mount is not None:
            name = mount.name or mount.source
            notes.append(copy_note(name, container.node_id, ctx.snapshot))
            source = f"{'volume ' * bool(mount.name)}{name} on {host_name(container.node_id, ctx.snapshot)}"
            return [*notes, f"{mount.destination} is {source}" + (", read-only here." if mount.read_only else ".")]
        if container.task_id:
            notes.append(f"{sym('look')} Changes are lost when the task is replaced. Use a config or volume.")
        return notes

    def show_state(self) -> None:
        notice: tuple[Line, ...] = ()
        if self._problem:
            notice = (BLANK, *(line((row, "")) for row in wrap(self._problem, max(20, self.table.size.width - 4))))
        self.table.set_state(notice=notice, connecting=self._folder is None and not notice)

    # Called by the screen

    def open(self, location: Location, ctx: RenderContext) -> None:
        if (location.scope, location.argument) != (self.location.scope, self.location.argument) or self._folder is None:
            self._folder, self._problem, self._content = None, "", None
            self.forget_table()
            self._read(location)
        super().open(location, ctx)

    def close(self) -> None:
        super().close()
        if self._is_volume:
            self._list_task.cancel()
            self._preview_task.cancel()
            self._folder = None
            self._release()

    def tick(self, now: float) -> bool:
        moved = super().tick(now)
        if self.ctx is not None and self.ui.parts.copies.running:
            self.ctx = replace(self.ctx, now=now)
            self.table.update(self.ctx)
        return moved

    # Reading

    def _read(self, location: Location, cursor: Key | None = None) -> None:
        self._list_task.replace(self.ui.start_task(self._list(location, cursor), "files"))

    async def _list(self, location: Location, cursor: Key | None) -> None:
        try:
            self.ui.prompts.set_origin()
            if not await self.ui.prompts.reach(
                (node_of(self.ui.cluster.snapshot, location.scope[0]),), to="browse the files"
            ):
                if self.display:
                    self.ui.back()
                return
            folder = await self._source_of(location).folder(location.argument or "/")
            self._folder, self._problem = folder, ""
        except BackendError as error:
            self._problem = error.with_hint
            self._release()  # its container may be gone
        if self.ctx is not None:
            self.table.update(self.ctx)
            if cursor is not None and cursor in self.table.keys:
                self.table.follow(cursor)
            self.show_all()
            self._start_preview(PREVIEW_BYTES)

    @property
    def _is_volume(self) -> bool:
        return any(key.kind is Kind.VOLUME for key in self.location.scope)

    def _source_of(self, location: Location) -> FileSource:
        if location.scope[0].kind is Kind.VOLUME:
            self.ui.parts.change_flow.changer.require_writable()
        if self._source is None or self._source.key != location.scope[0]:
            self._release()
            self._source = FileSource(self.ui.cluster, location.scope[0])
        return self._source

    def _release(self) -> None:
        if self._source is not None:
            self.ui.start_task(self._source.close(), "files")

    def _reload(self, cursor: Key | None = None) -> None:
        """Lists the current directory again, then selects the row with the key ``cursor``, if given.

        The old listing stays visible while loading.
        """
        self._content = None
        self._read(self.location, cursor)

    def _on_cursor_settled(self) -> None:
        super()._on_cursor_settled()
        self._start_preview(PREVIEW_BYTES)

    def _start_preview(self, max_bytes: int) -> None:
        """Starts fetching up to ``max_bytes`` of the selected file for the preview."""
        entry: Entry | None = self.table.cursor_row
        self._opened = entry if max_bytes == OPEN_BYTES or entry is self._opened else None
        cached = self._content_of(entry) if entry is not None else None
        enough = isinstance(cached, FileContent) and (cached.is_complete or len(cached.data) >= max_bytes)
        if entry is None or not entry.is_file or enough or self._folder is None:
            return
        self._preview_task.replace(self.ui.start_task(self._read_preview(entry, max_bytes), "file"))

    async def _read_preview(self, entry: Entry, max_bytes: int) -> None:
        content: FileContent | str | None
        read = read_content if entry is self._opened else read_unless_secret
        try:
            source = self._source_of(self.location)
            content = await read(self.ui.cluster, await source.container(), source.root + self._path(entry), max_bytes)
        except BackendError as error:
            content = str(error)
        self._content = (entry.name, content or f"Secret: press {self.ui.keymap.key('files.open')} to show it.")
        self.show_detail()

    def _path(self, entry: Entry) -> str:
        return entry_path(self._folder.path if self._folder is not None else "/", entry.name)

    # Actions

    @property
    def idle_actions(self) -> frozenset[str]:
        return super().idle_actions | ({"files.edit", "files.in"} if self._is_volume else set())

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        if name in ("files-in", "files-edit") and self._is_volume:
            self.ui.hint("the files are read-only here")
            return True
        if name in ("files-in", "files-out"):
            self._copy(name == "files-in", arguments[0] if arguments else "")
            return True
        return super().act(name, arguments)

    def _open_row(self) -> None:
        entry: Entry | None = self.one_row()
        if entry is None:
            return
        if entry.is_file:
            self._start_preview(OPEN_BYTES)
            if self.has_detail:
                self.detail.focus()
            else:
                self.ui.call("detail-size")
        else:
            self._go(entry.name)

    def _go(self, name: str) -> None:
        if self._folder is None:
            self.ui.hint("the directory has not loaded")
        elif name == ".." and self._folder.path == "/":
            self.ui.hint("/ has no parent directory")
        else:
            path = entry_path(self._folder.path, name)
            current_name = self._folder.path.rpartition("/")[2]
            cursor = file_key(current_name) if name == ".." else None
            self.focus_pane()
            self.ui.go(Location("files", self.location.scope, argument=path, cursor=cursor))

    def _copy(self, into: bool, local: str) -> None:
        """Starts copying a file into the container if ``into`` is true, otherwise out of it.

        ``local`` is the path on this machine. If it is empty, the ``:`` command line opens to ask for it.
        """
        if self._folder is None:
            self.ui.hint("the directory has not loaded")
            return
        entry: Entry | None = None if into else self.one_row()
        if entry is _UP:
            self.ui.hint(f"cannot copy the parent entry (..); press {self.ui.keymap.key('files.up')} to go up")
        if entry is _UP or (entry is None and not into):
            return
        if not local:
            self.ui.edit_command("put " if into else "get ./")
            return
        path = self._folder.path if entry is None else self._path(entry)
        key = self.location.scope[0]
        name = short_name(self.ui.cluster.snapshot, key)
        copy = self.ui.parts.copies.start(key, CopyLine(name, path, local, into))
        if into and copy.task is not None:
            before = self.table.cursor_key

            def listed(_: object) -> None:
                moved = self.table.cursor_key != before
                self._reload(None if moved or not copy.destination else file_key(Path(copy.destination).name))

            copy.task.add_done_callback(listed)

    def _cancel_copy(self) -> None:
        if not self.ui.parts.copies.cancel():
            self.ui.hint("no copy is running")

    # Editing

    def _edit(self) -> None:
        entry: Entry | None = self.one_row()
        if entry is not None and not entry.is_folder:
            self.ui.start_task(self._edit_file(self._path(entry)), "edit")
        elif entry is not None:
            self.ui.hint("cannot edit a directory")

    async def _edit_file(self, path: str) -> None:
        ui = self.ui
        container = await self._source_of(self.location).container()
        try:
            old = await read_for_editing(ui.cluster, container, path)
        except BackendError as error:
            ui.show_message(error.with_hint, bad=True)
            return
        if not old.is_text or not old.is_complete:
            why = "is not a text file" if old.is_complete else "is too large to edit"
            ui.show_message(f"{path} {why}; press 'o' to copy it to this machine.", bad=True)
            return
        try:
            text = await edit_text(ui, old.data, Path(path).name)
        except EditorError as error:
            ui.show_message(f"{path}: {error}", bad=True)
            return
        if text == old.data:
            ui.hint("nothing was changed")
            return
        try:
            warning = await self._write(container, old, text)
        except Declined:
            ui.show_message(f"{path} was not saved. Your text is in {_save_to_temp(path, text)}.", bad=True)
        except (BackendError, OSError) as error:
            ui.show_message(f"{path} was not saved: {error} Your text is in {_save_to_temp(path, text)}.", bad=True)
        else:
            ui.show_message(
                f"{path} written, owner and mode preserved" + (f". {warning}" if warning else ""), bad=bool(warning)
            )
        self._reload()

    async def _write(self, container: Container, old: FileContent, text: bytes) -> str:
        """Saves ``text`` as the new content of a file in the container. ``old`` is the file as it was before editing.

        If someone else has changed the file meanwhile, asks before overwriting it. Raises ``Declined`` if the user
        cancels. Returns a warning for the user, or an empty string.
        """
        ui = self.ui
        changer = ui.parts.change_flow.changer
        command = copy_line(changer, container, "-", old.path)
        confirm = confirm_on(ui, short_name(ui.cluster.snapshot, container.key))
        while True:
            try:
                return await journaled(
                    changer, container, command, write_content(ui.cluster, container, old, text, confirm)
                )
            except FileChanged as changed:
                rows = (
                    f"Someone else changed {old.path} while you were editing:",
                    *_difference(old.data, changed.current.data),
                )
                if not await YesNo.ask(ui, "Overwrite their changes?", rows, "overwrite"):
                    raise Declined("Their changes were kept.") from None
                old = changed.current


def _difference(old: bytes, now: bytes) -> tuple[str, ...]:
    """Returns the start of a diff between a file's original (``old``) and current (``now``) content."""
    before, after = (data.decode("utf-8", "replace").splitlines() for data in (old, now))
    rows = [row for row in unified_diff(before, after, lineterm="", n=0) if not row.startswith(("---", "+++", "@@"))]
    more = (f"and {len(rows) - _MAX_DIFF_LINES} more lines",) if len(rows) > _MAX_DIFF_LINES else ()
    return (*rows[:_MAX_DIFF_LINES], *more)


def _save_to_temp(path: str, text: bytes) -> str:
    """Saves the user's edits to a private temporary file, and returns the temporary file's path.

    Used when the edited file was not written back to its container. ``path`` is the file's path in the container; the
    temporary file is named after it.
    """
    handle, name = tempfile.mkstemp(prefix=f"{Path(path).name[:100]}.")
    with os.fdopen(handle, "wb") as file:
        file.write(text)
    return name

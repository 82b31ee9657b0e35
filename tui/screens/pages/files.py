"""The files of a container: one folder at a time, the file under the cursor beside it, copies below."""

from __future__ import annotations

import asyncio
import os
import tempfile
from collections.abc import Sequence
from dataclasses import replace
from difflib import unified_diff
from pathlib import Path
from stat import S_IFDIR

from backends.api import Interest
from backends.errors import BackendError
from backends.files.editing import ChangedMeanwhile, Content, read_content, read_for_editing, write_content
from backends.files.folder import Entry, Folder, list_folder
from backends.files.noting import copy_line, noted
from backends.files.writing import Declined
from backends.forwards import container_at
from backends.model import Container, Key, Kind
from tui.actions.copy_line import CopyLine
from tui.actions.files import short_name
from tui.look.symbols import sym
from tui.places import Place
from tui.screens.overwrite import confirm_on
from tui.screens.pages.list import ListPage
from tui.screens.yes_no import YesNo
from tui.tables.files import file_key, files_table, inside
from tui.tables.spec import Moment
from tui.terminal.editor import EditorError, edit_text
from tui.text.fit import cut_line, wrap
from tui.text.span import BLANK, Line, line

#: Bytes of a file that are shown by themselves, and once it is opened.
GLANCE, WHOLE = 64 * 1024, 1024 * 1024
#: Changed rows shown of a file that somebody else has written meanwhile.
_CHANGES = 8
_UP = Entry("..", S_IFDIR | 0o755)


class FilesPage(ListPage):
    """List of a folder that is read when it is opened, and again after each change from here."""

    def __init__(self, place: Place) -> None:
        super().__init__(place, files_table(self._entries, self._content_of, self._below), "files")
        self._folder: Folder | None = None
        self._problem = ""
        self._content: tuple[str, Content | str] | None = None
        self._reading: asyncio.Task[None] | None = None
        self._looking: asyncio.Task[None] | None = None
        self._acts |= {
            "files-open": self._open_row,
            "files-up": lambda: self._go(".."),
            "files-edit": self._edit,
            "files-end": self._end,
        }

    @property
    def interest(self) -> Interest:
        return Interest(kinds=frozenset({Kind.CONTAINER}))

    # What the list asks

    def _entries(self) -> Sequence[Entry]:
        if self._folder is None:
            return ()
        return self._folder.entries if self._folder.path == "/" else (_UP, *self._folder.entries)

    def _content_of(self, entry: Entry) -> Content | str | None:
        return self._content[1] if self._content is not None and self._content[0] == entry.name else None

    def _below(self, moment: Moment, cells: int) -> Sequence[Line]:
        """What becomes of changes here, and the copies."""
        rows = [((text, "muted"),) for text in self._told(moment)]
        return (*(cut_line(row, cells) for row in rows), *self.ui.copies.rows(moment.now, cells))

    def _told(self, moment: Moment) -> list[str]:
        found = ["Not all is listed: without find and stat in the image, a folder this large takes too long."]
        told = found if self._folder is not None and self._folder.partial else []
        if self._folder is None and self.ui.copying:
            told.append("The engine shows nothing else of a container while it copies: this waits.")
        container = moment.snapshot.containers.get(self.place.scope[0].id) if self.place.scope else None
        if container is None:
            return told
        path = f"{self.place.argument.rstrip('/')}/"
        mounts = [one for one in container.mounts if path.startswith(f"{one.destination.rstrip('/')}/")]
        mount = max(mounts, key=lambda one: len(one.destination), default=None)
        if mount is not None:
            what = f"volume {mount.name}" if mount.name else f"{mount.source} of the node"
            return [*told, f"{mount.destination} is {what}" + (", read-only here." if mount.read_only else ".")]
        if container.task_id:
            name = short_name(moment.snapshot, container.key)
            told.append(f"{sym('look')} Lost when the swarm replaces {name}. Keep it in a config or volume.")
        return told

    def show_state(self) -> None:
        notice: tuple[Line, ...] = ()
        if self._problem:
            notice = (BLANK, *(line((row, "")) for row in wrap(self._problem, max(20, self.table.size.width - 4))))
        self.table.set_state(notice=notice, connecting=self._folder is None and not notice)

    # Told by the screen

    def open(self, place: Place, moment: Moment) -> None:
        if (place.scope, place.argument) != (self.place.scope, self.place.argument) or self._folder is None:
            self._folder, self._problem, self._content, self.moment = None, "", None, None
            self._read(place)
        super().open(place, moment)

    def tick(self, now: float) -> bool:
        moved = super().tick(now)
        if self.moment is not None and self.ui.copies.going:
            self.moment = replace(self.moment, now=now)
            self.table.update(self.moment)
        return moved

    # Reading

    def _read(self, place: Place, cursor: Key | None = None) -> None:
        if self._reading is not None:
            self._reading.cancel()
        self._reading = self.ui.begin(self._list(place, cursor), "files")

    async def _list(self, place: Place, cursor: Key | None) -> None:
        try:
            folder = await list_folder(self.ui.cluster, await self._container(place), place.argument or "/")
            self._folder, self._problem = folder, ""
        except BackendError as error:
            self._problem = f"{error} {error.hint}".strip()
        if self.moment is not None:
            self.table.update(self.moment)
            if cursor is not None and cursor in self.table.keys:
                self.table.follow(cursor)
            self.show_all()
            self._look(GLANCE)

    async def _container(self, place: Place) -> Container:
        return await container_at(self.ui.cluster, place.scope[0])

    def _again(self, cursor: Key | None = None) -> None:
        """Reads the folder anew, with the list as it is until then; the cursor goes to a new row."""
        self._content = None
        self._read(self.place, cursor)

    def _followed(self) -> None:
        super()._followed()
        self._look(GLANCE)

    def _look(self, most: int) -> None:
        """Reads the beginning of the file under the cursor."""
        entry: Entry | None = self.table.cursor_row
        known = self._content_of(entry) if entry is not None else None
        enough = isinstance(known, Content) and (known.whole or len(known.data) >= most)
        if entry is None or not entry.is_file or enough:
            return
        if self._looking is not None:
            self._looking.cancel()
        self._looking = self.ui.begin(self._glance(entry, most), "file")

    async def _glance(self, entry: Entry, most: int) -> None:
        found: Content | str
        try:
            found = await read_content(self.ui.cluster, await self._container(self.place), self._path(entry), most)
        except BackendError as error:
            found = str(error)
        self._content = (entry.name, found)
        self.show_detail()

    def _path(self, entry: Entry) -> str:
        return inside(self._folder.path if self._folder is not None else "/", entry.name)

    # Acts

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        if name in ("files-in", "files-out"):
            self._copy(name == "files-in", arguments[0] if arguments else "")
            return True
        return super().act(name, arguments)

    def _open_row(self) -> None:
        entry: Entry | None = self.one_row()
        if entry is None:
            return
        if entry.is_file:
            self._look(WHOLE)
            if self.has_detail:
                self.detail.focus()
            else:
                self.ui.call("detail-size")
        else:
            self._go(entry.name)

    def _go(self, name: str) -> None:
        if self._folder is None:
            self.ui.hint("the folder is not listed")
        elif name == ".." and self._folder.path == "/":
            self.ui.hint("/ has no folder above")
        else:
            path = inside(self._folder.path, name)
            here = self._folder.path.rpartition("/")[2]
            cursor = file_key(here) if name == ".." else None
            self.focus_pane()
            self.ui.go(Place("files", self.place.scope, argument=path, cursor=cursor))

    def _copy(self, into: bool, local: str) -> None:
        """Asks for the place on this machine at ``:`` first."""
        if self._folder is None:
            self.ui.hint("the folder is not listed")
            return
        entry: Entry | None = None if into else self.one_row()
        if entry is _UP:
            self.ui.hint(f".. is not copied; {self.ui.keymap.key('files.up')} goes to the folder above")
        if entry is _UP or (entry is None and not into):
            return
        if not local:
            self.ui.edit_command("put " if into else "get ./")
            return
        path = self._folder.path if entry is None else self._path(entry)
        key = self.place.scope[0]
        name = short_name(self.ui.cluster.snapshot, key)
        copy = self.ui.copies.begin(key, CopyLine(name, path, local, into))
        if into and copy.task is not None:
            before = self.table.cursor_key

            def listed(_: object) -> None:
                moved = self.table.cursor_key != before
                self._again(None if moved or not copy.made else file_key(Path(copy.made).name))

            copy.task.add_done_callback(listed)

    def _end(self) -> None:
        if not self.ui.copies.cancel():
            self.ui.hint("no copy goes on")

    # Editing

    def _edit(self) -> None:
        entry: Entry | None = self.one_row()
        if entry is not None and not entry.is_folder:
            self.ui.begin(self._edited(self._path(entry)), "edit")
        elif entry is not None:
            self.ui.hint("a folder is not edited")

    async def _edited(self, path: str) -> None:
        screen = self.ui
        container = await self._container(self.place)
        try:
            old = await read_for_editing(screen.cluster, container, path)
        except BackendError as error:
            screen.say(f"{error} {error.hint}".strip(), bad=True)
            return
        if not old.is_text or not old.whole:
            why = "is no text" if old.whole else "is too large to be edited"
            screen.say(f"{path} {why}; o copies it to this machine.", bad=True)
            return
        try:
            text = await edit_text(screen.dnet, old.data, Path(path).name)
        except EditorError as error:
            screen.say(f"{path}: {error}", bad=True)
            return
        if text == old.data:
            screen.hint("nothing was changed")
            return
        try:
            warning = await self._write(container, old, text)
        except Declined:
            screen.say(f"{path} stays as it is. Your text is in {_kept(path, text)}.", bad=True)
        except (BackendError, OSError) as error:
            screen.say(f"{path} was not saved: {error} Your text is in {_kept(path, text)}.", bad=True)
        else:
            screen.say(f"{path} written, owner and mode kept" + (f". {warning}" if warning else ""), bad=bool(warning))
        self._again()

    async def _write(self, container: Container, old: Content, text: bytes) -> str:
        """Writes the text; asks first where somebody else has changed the file. Returns a warning, if there is one.
        Raises ``Declined``."""
        screen = self.ui
        changer = screen.change_flow.changer
        said = copy_line(changer, container, "-", old.path)
        confirm = confirm_on(screen, short_name(screen.cluster.snapshot, container.key))
        while True:
            try:
                return await noted(
                    changer, container, said, write_content(screen.cluster, container, old, text, confirm)
                )
            except ChangedMeanwhile as changed:
                rows = (f"Somebody else has changed {old.path} meanwhile:", *_difference(old.data, changed.now.data))
                if not await YesNo.answered(screen, "Write yours over it?", rows, "writes yours over it"):
                    raise Declined("The other change stays.") from None
                old = changed.now


def _difference(old: bytes, now: bytes) -> tuple[str, ...]:
    """The rows that somebody else has changed."""
    before, after = (data.decode("utf-8", "replace").splitlines() for data in (old, now))
    rows = [row for row in unified_diff(before, after, lineterm="", n=0) if not row.startswith(("---", "+++", "@@"))]
    more = (f"and {len(rows) - _CHANGES} more rows",) if len(rows) > _CHANGES else ()
    return (*rows[:_CHANGES], *more)


def _kept(path: str, text: bytes) -> str:
    """Saves a text that could not be written, where only this user can read it."""
    handle, name = tempfile.mkstemp(prefix=f"{Path(path).name[:100]}.")
    with os.fdopen(handle, "wb") as file:
        file.write(text)
    return name

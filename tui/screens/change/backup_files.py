"""Remembers the files of a backup in bounded memory, and lets the user pick one."""

from __future__ import annotations

import heapq
import stat
from collections.abc import Callable, Sequence

from backends.change.transfer.archive.manifest import BackupPart
from backends.change.transfer.archive.members import SavedFile
from tui.screens.name_picker import NamePicker, PickerUi
from tui.text.ago import number
from tui.text.line_edit import LineEdit
from tui.text.span import Line, line, muted
from tui.views.backup_contents import file_columns
from tui.views.render import RenderContext

_MAX_FILES = 50_000
_MAX_CHARACTERS = 8 << 20


class ShallowFiles:
    """Drops the deepest files first, so that the directories that hold them stay."""

    def __init__(self) -> None:
        self._heap: list[tuple[int, int, str, SavedFile]] = []
        self._count = 0
        self._characters = 0

    def add(self, part: BackupPart, file: SavedFile) -> None:
        self._count += 1
        self._characters += len(file.path) + len(file.link)
        heapq.heappush(self._heap, (-file.path.count("/"), -self._count, part.path, file))
        while len(self._heap) > _MAX_FILES or self._characters > _MAX_CHARACTERS:
            *_, dropped = heapq.heappop(self._heap)
            self._characters -= len(dropped.path) + len(dropped.link)

    def of(self, part: BackupPart) -> dict[str, SavedFile]:
        """Returns the files by their path."""
        return {file.path: file for _, _, owner, file in self._heap if owner == part.path}


class SavedFilePicker(NamePicker):
    headings = ("PATH", "SIZE", "MODIFIED")
    hint = "type part of a path"
    escape_label = "back"

    def __init__(
        self,
        ui: PickerUi,
        volume: str,
        files: dict[str, SavedFile],
        total: int,
        choose: Callable[[str], None],
        back: Callable[[], None],
    ) -> None:
        """``total`` also counts the files that were dropped. Their paths can be typed."""
        super().__init__(ui, sorted(files), choose)
        self._volume = volume
        self._files = files
        self._back = back
        self._is_complete = len(files) == total
        if not self._is_complete:
            self.hint = f"{number(total - len(files))} more are not listed; type the whole path of those"

    def title(self) -> str:
        return f"Restore a file or directory of {self._volume}"

    def row(self, name: str, ctx: RenderContext) -> Sequence[Line]:
        if (file := self._files.get(name)) is None:
            return (line(name), (), muted("as typed"))
        _, size, modified = file_columns(file)
        return (line(f"{name}/" if stat.S_ISDIR(file.mode) else name), line(size), muted(modified))

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("enter", "show the plan"), ("↓↑", "choose"))

    def on_button(self, act: str) -> None:
        self._back()

    def _type(self, edit: LineEdit) -> None:
        super()._type(edit)
        if edit.text and not self._is_complete and edit.text not in self._files:
            self._names = [*self._names, edit.text]

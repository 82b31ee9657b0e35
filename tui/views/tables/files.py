"""Renders the container file browser: the directory listing, a file preview and running file transfers."""

from __future__ import annotations

import posixpath
import stat
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from backends.model import Key, Kind
from tui.text.ago import clock, size
from tui.text.span import Line, line, muted
from tui.views.details.sheet import Sheet, one_row
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import count_column, name_column, text_column, time_column
from tui.views.tables.spec import TableSpec

if TYPE_CHECKING:
    # Imported on first use, to keep startup fast.
    from backends.operations.files.editing import FileContent
    from backends.operations.files.folder import Entry

_KINDS = {stat.S_IFLNK: "link", stat.S_IFSOCK: "socket", stat.S_IFIFO: "pipe", stat.S_IFDIR: "directory"}


def file_key(name: str) -> Key:
    return Key(Kind.ENGINE, f"file/{name}")


def _name(entry: Entry, _: RenderContext) -> Line:
    if entry.is_folder:
        return line((entry.name, "accent"), "" if entry.name == ".." else ("/", "muted"))
    return line(entry.name, ("@", "muted")) if entry.is_link else line(entry.name)


def _order(entry: Entry, _: RenderContext) -> tuple[int, str]:
    return (0 if entry.name == ".." else 1 if entry.is_folder else 2, entry.name.lower())


def _size(entry: Entry) -> str:
    if entry.name == "..":
        return ""
    return size(entry.size) if entry.is_file else _KINDS.get(stat.S_IFMT(entry.mode), "device")


def _mode(entry: Entry, _: RenderContext) -> str:
    return f"{stat.S_IMODE(entry.mode):04o}" if entry.owner else ""


def _modified(entry: Entry, ctx: RenderContext) -> Line:
    return muted(clock(entry.changed or None, ctx.now))


def _detail(entry: Entry, ctx: RenderContext, cells: int, content: FileContent | str | None) -> Detail:
    if entry.name == "..":
        return Detail("..", (muted("Parent directory."),))
    sheet = Sheet(ctx, cells)
    about = f"{entry.owner}, {stat.S_IMODE(entry.mode):04o}"
    sheet.fact("owner", about)
    sheet.fact("size", _size(entry))
    sheet.fact("modified", clock(entry.changed, ctx.now))
    text: list[Line] = []
    if isinstance(content, str):
        sheet.gap()
        sheet.verbatim(content, "muted")
    elif content is not None and not content.is_text:
        sheet.gap()
        sheet.note("Not a text file.")
    elif content is not None:
        sheet.head("Text", "" if content.is_complete else f"first {size(len(content.data))}")
        rows = content.data.decode("utf-8", "replace").splitlines()
        wide = len(str(len(rows)))
        text = [line((f"{number:>{wide}}  ", "faint"), row) for number, row in enumerate(rows, 1)]
    facts = one_row("file", f"{about}   {_size(entry)}   {clock(entry.changed, ctx.now)}", cells=cells)
    compact = (facts, muted(content)) if isinstance(content, str) else (facts, *text)
    return Detail(entry.name, (*sheet.rows, *text), compact)


def files_table(
    entries: Callable[[], Sequence[Entry]],
    content: Callable[[Entry], FileContent | str | None] = lambda _: None,
    footer: Callable[[RenderContext, int], Sequence[Line]] = lambda _, __: (),
) -> TableSpec[Entry]:
    """Returns the definition of the table that lists a directory in a container.

    The callback ``content`` provides the preview of a file. It returns the file's content, or a message that explains
    why there is no preview, or ``None`` if the file has not been read yet.
    """
    return TableSpec(
        id="files",
        title="Files",
        rows=lambda _, __: entries(),
        key=lambda e: file_key(e.name),
        subject=lambda _: None,
        affected=lambda _, __, ___: (),
        columns=(
            name_column("name", "NAME", 0, _name, _order),
            count_column("size", "SIZE", 9, lambda e, ctx: e.size, lambda e, ctx: muted(_size(e)), sort_key="Z"),
            text_column("owner", "OWNER", 10, lambda e, ctx: e.owner, "muted", drop_order=1, sort_key="O"),
            text_column("mode", "MODE", 4, _mode, "muted", drop_order=2),
            time_column("changed", "MODIFIED", _modified, lambda e, ctx: e.changed, keep=False, drop_order=3),
        ),
        order=("name",),
        filters={"name": lambda e, ctx: e.name, "owner": lambda e, ctx: e.owner},
        haystack=lambda e, ctx: e.name,  # without the / or @ that its cell adds
        detail=lambda e, ctx, cells: _detail(e, ctx, cells, content(e)),
        footer=lambda ctx, _, cells: footer(ctx, cells),
        empty=("This directory is empty.", "Press i to copy a file into it."),
        shows_ages=False,
    )


def entry_path(folder: str, name: str) -> str:
    return posixpath.normpath(posixpath.join(folder, name))


#: An empty instance of the table, from which key bindings and help are generated.
FILES: TableSpec[Entry] = files_table(lambda: ())

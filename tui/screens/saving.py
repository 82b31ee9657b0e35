"""Saves the content of a pane to a file."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from backends.util import folders
from tui.text.clean import clean
from tui.text.span import plain
from tui.views.render import RenderContext
from tui.widgets.table import ResourceTable


def save_text(text: str, name: str, arguments: Sequence[str], now: float) -> tuple[str, bool]:
    """Saves ``text`` to a new file. Returns (message for the user, whether it is an error).

    ``arguments`` is the path that the user typed, split into words. If it is empty, the file is called ``name`` with a
    timestamp added.

    Never overwrites a file. Only the owner can read the new file, since logs and specs contain secrets.
    """
    if arguments:
        path = Path(folders.expand(" ".join(arguments)))
    else:
        path = new_path(name, now)
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        try:
            with os.fdopen(descriptor, "w", encoding="utf-8", errors="replace") as file:
                file.write(text)
        except OSError:
            path.unlink()  # a partial file would block the retry
            raise
    except FileExistsError:
        return f"{path} already exists; choose another file with :save PATH.", True
    except OSError as error:
        return f"Cannot write {path}: {error.strerror}.", True
    return f"saved to {path}", False


def new_path(name: str, now: float) -> Path:
    """Returns a timestamped file path, such as ``nodes-20260131-143207.tsv`` for ``name="nodes.tsv"``.

    The path is in the current directory, or in the home directory if the current one is not writable.
    """
    stem, dot, suffix = re.sub(r"[^\w.-]+", "_", name).strip(".").rpartition(".")
    stamp = time.strftime("%Y%m%d-%H%M%S", time.localtime(now))
    folder = Path.cwd() if os.access(Path.cwd(), os.W_OK) else Path(folders.home())
    return folder / f"{stem or 'saved'}-{stamp}{dot}{suffix}"


def save_list(table: ResourceTable, ctx: RenderContext, arguments: Sequence[str]) -> tuple[str, bool]:
    """Saves the rows that the table shows to a tab-separated file, without truncating any cell.

    Returns (message for the user, whether saving failed).
    """
    spec: Any = table.spec
    rows = [[column.title or column.id for column in spec.columns]]
    for row in table.rows_shown:
        cells = [column.cell(row, ctx) for column in spec.columns]
        rows.append([clean(cell if isinstance(cell, str) else plain(cell)) for cell in cells])
    text = "".join("\t".join(cells) + "\n" for cells in rows)
    return save_text(text, f"{spec.id}.tsv", arguments, ctx.now)

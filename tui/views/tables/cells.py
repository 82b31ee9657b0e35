"""Columns and cells that several lists share: names, states, nodes, images, ages, labels, counts."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, TypedDict, Unpack

from backends.state.secrets import redacted_field
from backends.state.severity import rank
from tui.text.ago import age
from tui.text.fit import image_line
from tui.text.span import Align, Line, Truncation, muted
from tui.views.render import RenderContext
from tui.views.tables.spec import Column, SortKey

type Cell[R] = Callable[[R, RenderContext], Line | str]
type Sort[R] = Callable[[R, RenderContext], SortKey]


class ColumnOptions(TypedDict, total=False):
    """The keyword arguments that the functions in this module pass on to ``Column``."""

    align: Align
    truncate: Truncation
    keep: bool
    drop_order: int
    wide: bool
    if_filled: bool
    sort_key: str
    descending: bool
    narrow: int
    group: str
    wraps: bool
    brief: Column[Any]


def text_column[R](
    id: str,
    title: str,
    width: int,
    text: Callable[[R, RenderContext], str],
    style: str = "",
    **options: Unpack[ColumnOptions],
) -> Column[R]:
    """Returns a table column that shows ``text(row, ctx)`` and sorts by it."""
    cell: Cell[R] = (lambda r, ctx: ((text(r, ctx), style),)) if style else text
    return Column(id, title, width, cell, text, text=text, **options)


def name_column[R](
    id: str, title: str, width: int, cell: Cell[R], sort: Sort[R] | None = None, **options: Unpack[ColumnOptions]
) -> Column[R]:
    """Returns the table column that shows each row's name.

    By default, the column is never hidden, long names are truncated in the middle, and the ``N`` key sorts by it.
    """
    options = {"truncate": "m", "keep": True, "sort_key": "N", **options}
    return Column(id, title, width, cell, sort or cell, **options)


def time_column[R](id: str, title: str, cell: Cell[R], sort: Sort[R], **options: Unpack[ColumnOptions]) -> Column[R]:
    """Returns a table column of times, such as ``Nov 23 14:32``. The ``B`` key sorts by it, newest first."""
    options = {"keep": True, "sort_key": "B", "descending": True, **options}
    return Column(id, title, 12, cell, sort, **options)


def age_column[R](
    id: str, title: str, width: int, since: Callable[[R], float | None], **options: Unpack[ColumnOptions]
) -> Column[R]:
    """Returns a table column that shows an age, such as ``41d``. It sorts newest first and unknown last."""

    def sort(row: R, _: RenderContext) -> float:
        at = since(row)
        return -at if at is not None else float("inf")

    options.setdefault("align", "r")
    return Column(id, title, width, lambda r, ctx: age_cell(since(r), ctx), sort, **options)


def labels_column[R](labels: Callable[[R], Mapping[str, str]], **options: Unpack[ColumnOptions]) -> Column[R]:
    """Returns a table column of Docker labels. By default, it is shown only in the table's wide mode."""
    options.setdefault("wide", True)

    def cell(row: R, ctx: RenderContext) -> Line:
        return muted(labels_text(redacted_field("Labels", labels(row), row, ctx.snapshot)))

    return Column("labels", "LABELS", 24, cell, **options)


def count_column[R](
    id: str,
    title: str,
    width: int,
    count: Callable[[R, RenderContext], float],
    cell: Cell[R] | None = None,
    **options: Unpack[ColumnOptions],
) -> Column[R]:
    """Returns a table column of counts or sizes that sorts largest first.

    ``count`` returns a row's number. Pass ``cell`` to show the number as something other than a plain integer.
    """
    options = {"align": "r", "descending": True, **options}
    return Column(id, title, width, cell or (lambda r, ctx: count_cell(int(count(r, ctx)))), count, **options)


def state_column[R](
    width: int, cell: Cell[R], status: Callable[[R, RenderContext], str], **options: Unpack[ColumnOptions]
) -> Column[R]:
    """Returns the STATE column of a table. It sorts the rows by severity, worst first.

    ``status`` is a function that returns a row's state, such as ``running``.
    """
    options = {"keep": True, "sort_key": "S", **options}
    return Column("state", "STATE", width, cell, lambda r, ctx: (rank(state := status(r, ctx)), state), **options)


def node_column[R](
    width: int, node_id: Callable[[R], str], none: str = "", **options: Unpack[ColumnOptions]
) -> Column[R]:
    """Returns the NODE column of a table. The argument ``none`` is the text shown in rows without a node."""

    def cell(row: R, ctx: RenderContext) -> Line:
        id = node_id(row)
        return muted(none) if none and not id else node_cell(id, ctx)

    def sort(row: R, ctx: RenderContext) -> str:
        return ctx.snapshot.node_name(node_id(row))

    options = {"truncate": "m", "keep": True, "sort_key": "O", **options}
    return Column("node", "NODE", width, cell, sort, **options)


def image_column[R](width: int, image: Callable[[R], str], **options: Unpack[ColumnOptions]) -> Column[R]:
    """Returns the IMAGE column of a table, which shows image references without their digests."""
    options.setdefault("truncate", "l")
    return Column("image", "IMAGE", width, lambda r, ctx: image_line(image(r)), lambda r, ctx: image(r), **options)


def age_cell(since: float | None, ctx: RenderContext) -> Line:
    """Formats the time elapsed since ``since`` as a dimmed cell, such as ``41d``; empty if unknown."""
    return ((age(since, ctx.now), "muted"),)


def count_cell(count: int) -> Line:
    """Formats a count with thousands separators. Zero is dimmed."""
    return ((f"{count:,}", "" if count else "muted"),)


def node_cell(node_id: str, ctx: RenderContext) -> Line:
    """Formats a node's name, dimmed unless it is the node that dnet-tui is connected to."""
    is_local = not node_id or node_id == ctx.snapshot.node_id
    return ((ctx.snapshot.node_name(node_id), "" if is_local else "muted"),)


def labels_text(labels: Mapping[str, str]) -> str:
    """Formats Docker labels as ``a=b c=d``, sorted by key. The ``label=`` filter searches this text."""
    return " ".join(f"{key}={value}" for key, value in sorted(labels.items()))

"""Columns and cells that several lists share: names, states, nodes, images, ages, labels, counts."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import TypedDict, TypeVar, Unpack

from backends.state.severity import rank
from tui.render import RenderContext
from tui.tables.spec import Column
from tui.text.ago import age
from tui.text.fit import image_line
from tui.text.span import Align, Line, Truncation

R = TypeVar("R")


class ColumnOptions(TypedDict, total=False):
    """Optional fields of ``Column``."""

    align: Align
    truncate: Truncation
    keep: bool
    drop_order: int
    wide: bool
    sort_key: str
    descending: bool
    narrow: int
    group: str


def text_column(
    id: str,
    title: str,
    width: int,
    text: Callable[[R, RenderContext], str],
    tone: str = "",
    **options: Unpack[ColumnOptions],
) -> Column[R]:
    """Returns a table column that shows ``text(row, ctx)`` and sorts by it."""
    cell: Callable[[R, RenderContext], Line | str] = (lambda r, ctx: ((text(r, ctx), tone),)) if tone else text
    return Column(id, title, width, cell, text, **options)


def age_column(
    id: str, title: str, width: int, since: Callable[[R], float | None], **options: Unpack[ColumnOptions]
) -> Column[R]:
    """Returns a table column that shows an age, such as ``41d``. It sorts newest first and unknown last."""

    def sort(row: R, _: RenderContext) -> float:
        at = since(row)
        return -at if at is not None else float("inf")

    options.setdefault("align", "r")
    return Column(id, title, width, lambda r, ctx: age_cell(since(r), ctx), sort, **options)


def labels_column(labels: Callable[[R], Mapping[str, str]], **options: Unpack[ColumnOptions]) -> Column[R]:
    """Returns a table column of Docker labels. By default, it is shown only in the table's wide mode."""
    options.setdefault("wide", True)
    return Column("labels", "LABELS", 24, lambda r, ctx: muted(labels_text(labels(r))), **options)


def count_column(
    id: str,
    title: str,
    width: int,
    count: Callable[[R, RenderContext], float],
    cell: Callable[[R, RenderContext], Line | str] | None = None,
    **options: Unpack[ColumnOptions],
) -> Column[R]:
    """Returns a table column of counts or sizes that sorts largest first. ``cell`` overrides the format."""
    options = {"align": "r", "descending": True, **options}
    return Column(id, title, width, cell or (lambda r, ctx: count_cell(int(count(r, ctx)))), count, **options)


def state_column(
    width: int,
    cell: Callable[[R, RenderContext], Line],
    status: Callable[[R, RenderContext], str],
    **options: Unpack[ColumnOptions],
) -> Column[R]:
    """Returns the STATE column of a table, which sorts by the severity of ``status``, worst first."""
    options = {"keep": True, "sort_key": "S", **options}
    return Column("state", "STATE", width, cell, lambda r, ctx: state_sort(status(r, ctx)), **options)


def node_column(width: int, node_id: Callable[[R], str], none: str = "", **options: Unpack[ColumnOptions]) -> Column[R]:
    """Returns the NODE column of a table. The argument ``none`` is the text shown in rows without a node."""

    def cell(row: R, ctx: RenderContext) -> Line:
        id = node_id(row)
        return muted(none) if none and not id else node_cell(id, ctx)

    def sort(row: R, ctx: RenderContext) -> str:
        return ctx.snapshot.node_name(node_id(row))

    options = {"truncate": "m", "keep": True, "sort_key": "O", **options}
    return Column("node", "NODE", width, cell, sort, **options)


def image_column(width: int, image: Callable[[R], str], **options: Unpack[ColumnOptions]) -> Column[R]:
    """Returns the IMAGE column of a table, which shows image references without their digests."""
    options.setdefault("truncate", "l")
    return Column("image", "IMAGE", width, lambda r, ctx: image_line(image(r)), lambda r, ctx: image(r), **options)


def state_sort(status: str) -> tuple[int, str]:
    """Returns the sort key for a status such as ``running``: most severe first, then alphabetical."""
    return (rank(status), status)


def age_cell(since: float | None, ctx: RenderContext) -> Line:
    """Formats the time elapsed since ``since`` as a dimmed cell, such as ``41d``; empty if unknown."""
    return ((age(since, ctx.now), "muted"),)


def muted(text: str) -> Line:
    return ((text, "muted"),)


def count_cell(count: int) -> Line:
    """Formats a count with thousands separators. Zero is dimmed."""
    return ((f"{count:,}", "" if count else "muted"),)


def node_cell(node_id: str, ctx: RenderContext) -> Line:
    """Formats a node's name, dimmed unless it is the node that dnet-tui is connected to."""
    is_local = not node_id or node_id == ctx.snapshot.node_id
    return ((ctx.snapshot.node_name(node_id), "" if is_local else "muted"),)


def names_cell(names: Iterable[str], placeholder: str = "") -> Line:
    """Joins names with commas, or shows a faint ``placeholder`` if there are none."""
    text = ", ".join(names)
    return ((text, ""),) if text else ((placeholder, "faint"),)


def labels_text(labels: Mapping[str, str]) -> str:
    """Returns ``a=b c=d`` sorted by key, as matched by the ``label=`` filter."""
    return " ".join(f"{key}={value}" for key, value in sorted(labels.items()))


def stack_name(name: str, stack: str, inside: bool) -> Line:
    """Formats the name of a stack's object, such as ``shop_api``.

    ``inside`` means that the list shows only that stack. The prefix ``shop_`` is then dimmed.
    """
    prefix = f"{stack}_"
    if inside and stack and name.startswith(prefix):
        return ((prefix, "muted"), (name[len(prefix) :], ""))
    return ((name, ""),)


__all__ = [
    "age_cell",
    "age_column",
    "count_cell",
    "count_column",
    "image_column",
    "labels_column",
    "labels_text",
    "muted",
    "names_cell",
    "node_cell",
    "node_column",
    "stack_name",
    "state_column",
    "state_sort",
    "text_column",
]

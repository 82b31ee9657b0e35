"""Columns and filter fields for CPU, memory, network and disk, shared by all tables with metrics."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from backends.model import Key
from backends.model.load import Load
from backends.state.load import load_of
from tui.text.span import Line
from tui.views.details.load import cpu_line, memory_line, rate_line
from tui.views.render import RenderContext
from tui.views.tables.spec import Column

#: The ``Column.group`` of the metric columns. One key cycles through sorting by each of them.
LOAD = "load"


#: Title, width, cell and value of each column.
_METRICS: tuple[tuple[str, int, Callable[[Load], Line], Callable[[Load], float]], ...] = (
    ("CPU", 8, cpu_line, lambda load: load.cpu),
    ("MEMORY", 10, memory_line, lambda load: load.memory),
    ("NET", 8, lambda load: rate_line(load.network), lambda load: load.network),
    ("DISK", 8, lambda load: rate_line(load.disk), lambda load: load.disk),
)


def metric_columns[R](
    key: Callable[[R], Key],
    *,
    shown: int = 0,
    drop_order: int = 3,
    ids: Sequence[str] = ("cpu", "memory", "net", "disk"),
) -> tuple[Column[R], ...]:
    """Returns the table columns for CPU, memory, network and disk usage, in that order.

    ``shown`` is how many of them are visible by default, counting from the first.
    """

    def column(at: int) -> Column[R]:
        title, width, cell, value = _METRICS[at]
        return Column(
            ids[at],
            title,
            width,
            lambda r, ctx: cell(load) if (load := load_of(ctx.snapshot, key(r))) is not None else (),
            _value(key, value),
            align="r",
            descending=True,
            wide=at >= shown,
            drop_order=drop_order + 4 - at,
            group=LOAD,
            narrow=width - 1 if at < 2 else None,
        )

    return tuple(map(column, range(len(ids))))


def load_measures[R](key: Callable[[R], Key]) -> Mapping[str, Callable[[R, RenderContext], float]]:
    """Returns the metrics that a table filter can test, such as ``cpu`` in the filter ``cpu>50%``.

    Each name maps to a function that reads the metric for a row. For example, ``mem`` gives the memory usage in bytes,
    and ``mem%`` gives it as a percentage of the memory limit.
    """
    cpu, memory = _value(key, lambda load: load.cpu), _value(key, lambda load: load.memory)
    share = _value(key, lambda load: 100 * load.memory / load.memory_limit if load.memory_limit else -1.0)
    return {
        **dict.fromkeys(("cpu", "cpu%"), cpu),
        **dict.fromkeys(("mem", "memory"), memory),
        **dict.fromkeys(("mem%", "memory%"), share),
        "net": _value(key, lambda load: load.network),
        "disk": _value(key, lambda load: load.disk),
        "rx": _value(key, lambda load: load.received),
        "tx": _value(key, lambda load: load.sent),
        "read": _value(key, lambda load: load.read),
        "write": _value(key, lambda load: load.written),
        "pids": _value(key, lambda load: load.processes),
    }


def _value[R](key: Callable[[R], Key], value: Callable[[Load], float]) -> Callable[[R, RenderContext], float]:
    """Returns a function that reads one resource metric for a table row, or -1 if the row has no metrics."""
    return lambda r, ctx: value(load) if (load := load_of(ctx.snapshot, key(r))) is not None else -1.0

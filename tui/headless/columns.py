"""Formats table cells for the plain-text output of subcommands, using the same data as the JSON output.

``TableSpec.cli_columns`` selects the columns. No cell is empty, and only the last cell of a row may contain spaces.
This lets ``awk`` split the rows.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from typing import Any

from backends.state.severity import severity
from backends.util.wording import short_image
from tui.headless import plain
from tui.headless.commands.spec import WithTable
from tui.text.ago import age, size
from tui.text.span import Line
from tui.views.tables.spec import Record


def _bytes(name: str) -> Callable[[Any], str]:
    return lambda r: size(r[name]).replace(" ", "") if r[name] is not None else ""


_FLAGS = ("ingress", "internal", "attachable", "encrypted", "ipv6", "config_only")
#: By default, a column shows the JSON field of the same name. These columns show another field or a computed value.
_FIELDS: Mapping[str, str | Callable[[Any], object]] = {
    "id": lambda r: r["id"].removeprefix("sha256:")[:12],
    "image": lambda r: short_image(r["image"]),
    "container": lambda r: r["container_id"][:12],
    "state": lambda r: r["status"] if "availability" in r else r["state"],  # for a node, the status shown in the UI
    "desired": "desired_state",
    "exit": "exit_code",
    "by": "reached_how",
    "role": lambda r: "leader" if r["leader"] else r["role"],
    "os": lambda r: f"{r['os']}/{r['architecture']}".strip("/"),
    "error": lambda r: r["last_error"] or (f"exit {r['exit_code']}" if r["exit_code"] else ""),
    "age": "created",
    "port": lambda r: f"{r['port']}/{r['protocol']}",
    "size": lambda r: size(r["size"]).replace(" ", ""),
    "cpu": lambda r: f"{r['cpu']:.1f}%",
    "memory_limit": lambda r: size(r["memory_limit"]).replace(" ", "") if r["memory_limit"] else "",
    **{name: _bytes(name) for name in ("memory", "rx", "tx", "read", "write")},
    "used": lambda r: [*r["services"], *r.get("containers", ())],
    "services": lambda r: len(r["services"]) if r.get("services_complete", True) else "unknown",
    "flags": lambda r: [flag for flag in _FLAGS if r[flag]],
}
_TIMES = frozenset({"since", "updated", "age"})
_RIGHT = _TIMES | {"replicas", "cpus", "services", "size", "cpu", "memory", "memory_limit", "rx", "tx", "read"}
_RIGHT |= {"write", "pids", "connections"}
_MUTED = frozenset(
    {"id", "addresses", "address", "ports", "command", "mode", "networks", "desired", "container", "subnets"}
    | {"flags", "labels", "by", "mountpoint"}
)
#: Colours for the Docker states that ``backends.state.severity`` does not cover.
_TONES = {"unhealthy": "err", "exited": "muted", "dead": "err", "rejected": "err", "orphaned": "warn", "drain": "muted"}


def write(records: Iterable[Record], column_spec: str, args: WithTable, style: plain.Style, now: float = 0.0) -> None:
    """Prints records as JSON lines or as a table. ``column_spec`` lists the column names, separated by spaces."""
    if args.json:
        for record in records:
            plain.record(record)
    else:
        names, aligns = columns(column_spec, args.wide)
        rows = [cells(names, record, now) for record in records]
        plain.table([name.upper() for name in names], rows, style, aligns)
    plain.flush()


def columns(column_spec: str, wide: bool) -> tuple[list[str], str]:
    """Returns the names and alignments of the columns to print, such as ``(["name", "size"], "lr")``.

    ``column_spec`` lists column names, separated by spaces. A name that ends in ``+`` is printed only in wide output.
    """
    names = [name.rstrip("+") for name in column_spec.split() if wide or not name.endswith("+")]
    return names, "".join("r" if name in _RIGHT else "l" for name in names)


def cells(names: list[str], record: Record, now: float) -> list[Line]:
    """Formats one object as the cells of a printed table row. ``names`` lists the columns.

    An empty value becomes ``-``. Spaces become ``_``, except in the last column.
    """
    out: list[Line] = []
    for name in names:
        text = _text(_value(name, record))
        if name in _TIMES and text:
            text = age(datetime.fromisoformat(text).timestamp(), now)
        color = _status_style(name, text, record)
        out.append(((("_".join(text.split()) if name != names[-1] else text) or "-", color),))
    return out


def _value(name: str, record: Record) -> object:
    field = _FIELDS.get(name, name)
    try:
        return record[field] if isinstance(field, str) else field(record)
    except KeyError:  # the rule is for another list's column of this name
        return record[name]


def _text(value: Any) -> str:
    if isinstance(value, float):
        return f"{value:g}"
    if isinstance(value, dict):
        return ",".join(f"{key}={text}" for key, text in sorted(value.items()))
    if isinstance(value, list):
        return ",".join(dict.fromkeys(filter(None, map(_item, value))))
    return "" if value is None else str(value)


def _item(value: Any) -> str:
    """Formats one item of a list-valued cell: a name, a subnet, an address or a port."""
    match value:
        case {"subnet": str(subnet)}:
            return subnet
        case {"ipv4": ipv4, "ipv6": ipv6}:
            return str(ipv4 or ipv6)
        case {"host_port": port, "container_port": target, "protocol": protocol}:
            return f"{port}->{target}/{protocol}" if port else f"{target}/{protocol}"
        case {"published": port, "target": target, "protocol": protocol, "mode": mode}:
            return f"{port or 'auto'}->{target}/{protocol}{':host' if mode == 'host' else ''}"
    return str(value)


def _status_style(name: str, text: str, record: Record) -> str:
    if name in _MUTED:
        return "muted"
    if name == "error":
        return "muted" if record.get("past") else "err"
    if name == "reached":
        return "" if text in ("self", "live") else "warn"
    if name in ("replicas", "reason"):
        text = str(record.get("state", ""))
    elif name not in ("state", "health", "availability"):
        return ""
    return _TONES.get(text, severity(text) if text not in ("", "off") else "")

"""Formats Docker events for the list of raw events."""

from __future__ import annotations

import re

from backends.model import Event, EventSource, Key, Kind, Snapshot
from backends.model.relay import NAME_PREFIX
from backends.state.describe import relay_text
from backends.state.secrets import service_secrets
from backends.util.wording import short_digests
from tui.text.ago import clock, duration
from tui.text.fit import cut_line, fit, line_width
from tui.text.span import Line, line
from tui.text.symbols import sym
from tui.views.render import RenderContext

#: Routine engine actions that end something; they get the "ended" symbol.
_ENDS = frozenset(
    {"die", "stop", "kill", "destroy", "remove", "delete", "disconnect", "unmount", "untag", "prune"}
    | {"shutdown", "complete"}
)
_SHORT = {"health_status": "health", "updatestate": "update", "back": "reconnected"}
_TASK_ID_SUFFIX = re.compile(r"(\.[a-z0-9]{4})[a-z0-9]{21}$")
SYMBOLS = {"ok": "ok", "chg": "changing", "warn": "look", "err": "fail"}

#: Clock skew in seconds that is tolerated without a warning.
MAX_CLOCK_SKEW = 2.0

#: Object kinds by the engine's event type.
_KINDS = {kind.value: kind for kind in Kind if kind not in (Kind.STACK, Kind.PROJECT, Kind.SWARM, Kind.ENGINE)}


def event_key(event: Event) -> Key | None:
    """Returns the key (type and ID) of the Docker object that an event is about.

    Returns ``None`` for unsupported object types, and for entries that only report missed events or a reconnect. Also
    returns ``None`` for the relay service, because no list shows that service.
    """
    kind = _KINDS.get(event.type)
    if kind is None or not event.id or event.is_marker:
        return None
    if _is_relay_event(event):
        return None
    if kind in (Kind.VOLUME, Kind.IMAGE):
        return Key(kind, f"{event.node_id}/{event.id}")
    return Key(kind, event.id)


def _is_relay_event(event: Event) -> bool:
    return event.type == "service" and event.name.startswith(NAME_PREFIX)


def event_object(event: Event) -> str:
    """Returns the short name of the object that an event is about.

    In the name of a task's container, the task ID is cut to four characters: ``webapp1.2.k2v9``.
    """
    name = short_digests(event.name) or event.id[:12]
    task = event.attributes.get("com.docker.swarm.task.id", "")
    if task and name.endswith(f".{task}"):
        return name[: -len(task)] + task[:4]
    return name


def event_text(event: Event, snapshot: Snapshot) -> str:
    """Returns the message to display for a Docker event.

    The events that create or remove the relay service lack details such as the node. So their message is built from
    ``snapshot``.
    """
    if event.action in ("create", "remove") and _is_relay_event(event):
        return "" if event.id in snapshot.services else relay_text(event, snapshot) or event.text
    return event.text and service_secrets(event, snapshot).message(event.text)


def short_event_text(event: Event, snapshot: Snapshot) -> str:
    """Returns an event's message for a table row. The task ID in a container's name is cut to four characters."""
    text = event_text(event, snapshot)
    return _TASK_ID_SUFFIX.sub(r"\1", text) if event.type == "network" else text


def mark_text(event: Event, snapshot: Snapshot) -> str:
    """Returns the message of an event list entry that reports missed events or a reconnect of the event stream.

    The message names the affected node, unless that is the node that the user connected to.
    """
    node = event_node(event, snapshot) if event.node_id != snapshot.node_id else ""
    colon = "" if event.action == "back" else ":"
    return f"{node}{colon} {event.text}" if node and node not in event.text else event.text


def event_action(event: Event) -> Line:
    """Formats a Docker event's action with a symbol for its severity: ``✗ failed``."""
    action, _, _ = event.action.partition(":")
    action = _SHORT.get(action, action)
    if event.source is EventSource.GAP:
        return ((f"{sym('look')} gap", "warn"),)
    style = event.severity if event.severity in SYMBOLS else ""
    if style:
        return ((f"{sym(SYMBOLS[style])} {action}", style),)
    symbol = sym("ended") if action in _ENDS else " "
    return ((f"{symbol} {action}", "muted"),)


def format_clock_skew(ahead: float) -> str:
    """Formats a clock offset, given in seconds, as ``37 s ahead`` or ``1 h 2 min behind``.

    Returns an empty string if the clock is off by at most ``MAX_CLOCK_SKEW`` seconds.
    """
    if abs(ahead) <= MAX_CLOCK_SKEW:
        return ""
    return f"{duration(round(abs(ahead)))} {'ahead' if ahead > 0 else 'behind'}"


def event_node(event: Event, snapshot: Snapshot) -> str:
    """Returns the name of the node whose engine reported the event."""
    return snapshot.node_name(event.node_id) if event.node_id else ""


def mark_line(event: Event, ctx: RenderContext, width: int) -> Line:
    """Renders a dashed separator for the event list.

    It shows where events were missed, or where the event stream disconnected or reconnected.
    """
    gap = event.source is EventSource.GAP
    head = f" {sym('look')} {'gap' if gap else _SHORT.get(event.action, event.action) or 'stream'} "
    text = line(
        (head, "warn" if gap or event.severity in ("warn", "err") else "muted"),
        (mark_text(event, ctx.snapshot), ""),
        " ",
    )
    left = fit(line((clock(event.at, ctx.now), "muted"), " "), 9)
    dashes = max(0, width - line_width(left) - line_width(text))
    before = min(3, dashes)
    row = line(left, (sym("gap") * before, "warn"), text, (sym("gap") * (dashes - before), "warn"))
    return cut_line(row, width)

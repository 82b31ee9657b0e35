"""Selects and renders the lines of what happened, for the event pane, the Events view and descriptions."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from backends.model import Event, EventSource, Key, Kind, Snapshot
from backends.model.api import EventLog
from backends.model.container import TASK_LABEL
from backends.state.activity.fold import LIMIT, Activity, activities, event_stack
from backends.state.activity.wording import Sentence, sentence
from backends.state.grouping import Memo
from backends.state.secrets import service_id_of
from tui.text.ago import clock
from tui.text.clean import clean
from tui.text.fit import cut_line, width
from tui.text.names import shorten_name
from tui.text.span import Line
from tui.text.symbols import sym
from tui.views.details.events import SYMBOLS, mark_line
from tui.views.render import RenderContext

_NAMES: Memo[set[str]] = Memo()
#: Cells for an abbreviated stack, so that it reads the same in every line.
_STACK = 9


def concerns(event: Event, key: Key, snapshot: Snapshot) -> bool:
    if key.kind is Kind.NODE:
        return key.id == event.id or (key.id == event.node_id and (event.scope != "swarm" or event.type == "task"))
    if event.source is EventSource.GAP:
        return True
    if key.kind in (Kind.STACK, Kind.PROJECT):
        name = event_stack(event, snapshot)
        return key.id in (name, f"{event.node_id}/{name}")
    if key.kind in (Kind.VOLUME, Kind.IMAGE):
        return key.id == f"{event.node_id}/{event.id}"
    values = event.attributes
    return key.id in (event.id, service_id_of(event), values.get(TASK_LABEL), values.get("container"))


def is_for_all_stacks(event: Event) -> bool:
    return event.type == "node" or event.is_marker


def happened(
    log: EventLog, snapshot: Snapshot, key: Key | None = None, stack: str = "", glance: bool = False
) -> Iterator[Activity]:
    """Yields the activities of one object, or else of a stack, newest first."""
    for activity in activities(log, snapshot, glance and not (key or stack)):
        if key is None:
            if stack in ("", activity.stack) or is_for_all_stacks(activity.lead):
                yield activity
        elif not activity.lead.is_marker and any(concerns(event, key, snapshot) for event in activity.events):
            if key.kind is Kind.SERVICE and activity.topic == "change":  # only its part of a deploy
                events = [event for event in activity.events if concerns(event, key, snapshot)]
                yield replace(activity, events=events, lead=activity.lead if activity.lead.id == key.id else events[0])
            else:
                yield activity


def count_unseen(log: EventLog, seen: int, ctx: RenderContext) -> int:
    """Counts the rows of the Events view that have had news since the log had ``seen`` events."""
    if log.total <= seen:
        return 0
    new = set(map(id, log.after(max(seen, log.total - LIMIT))))
    return sum(id(one.lead) in new for one in happened(log, ctx.snapshot, stack=ctx.stack_scope, glance=True))


def namesakes(name: str, stack: str, snapshot: Snapshot) -> Iterator[str]:
    """Yields the name in each stack that has such a service, since the others may have no line to be compared with."""
    bare = name.removeprefix(stack)
    names = _NAMES.get(snapshot, (snapshot.services,), lambda: {one.name for one in snapshot.services.values()})
    yield from (other + bare for other in snapshot.stacks if not bare or other + bare.partition(".")[0] in names)


def symbol_of(said: Sentence) -> str:
    return sym(SYMBOLS.get(said.severity, "ended"))


def activity_lines(shown: Iterable[Activity], ctx: RenderContext, cells: int) -> list[Line]:
    """Renders one line each. A long name gives up its node and stack first. What happened is cut last."""
    return [mark_line(one.lead, ctx, cells) if one.lead.is_marker else _line(one, ctx, cells) for one in shown]


def _line(activity: Activity, ctx: RenderContext, cells: int) -> Line:
    said, time = sentence(activity, ctx.snapshot), clock(activity.lead.at, ctx.now)
    name, room = said.name, max(12, cells - len(time) - width(said.what) - 4)
    bare = name.removeprefix(activity.stack)
    if ctx.stack_scope:
        name = name.removeprefix(f"{ctx.stack_scope}_")
    node = f" on {said.node}" if said.node and len(ctx.snapshot.nodes) > 1 else ""
    node = node if min(width(name), width(bare) + _STACK) + width(node) <= room else ""
    room -= width(node)
    if said.detail:
        if width(name) + width(said.detail) + 2 > room and width(name) > cells // 3:
            node, room = "", room + width(node)
        room = min(room, max(width(bare) + _STACK if bare else width(name), room - width(said.detail) - 2))
    others = namesakes(said.name, activity.stack, ctx.snapshot)
    if name == activity.stack + bare and bare.startswith("_") and width(bare) + _STACK <= room < width(name):
        room, others = width(bare) + _STACK, (stack + bare for stack in ctx.snapshot.stacks)
    name = shorten_name(name, room, others)
    # "data volume was removed on w1" and "web.1 failed, 3 times on 2 nodes", but "web.1 on w1 started"
    node_last = activity.topic == "other" or (activity.ends > 1 and not activity.is_up)
    what = f" {said.what}{node}" if node_last else f"{node} {said.what}"
    row = (
        (f"{time} ", "muted"),
        (symbol_of(said), said.severity or "muted"),
        (clean(f" {name}{what}"), ""),
        (clean(f": {said.detail}") if said.detail else "", "muted"),
    )
    return cut_line(row if width(time + row[2][0]) + 6 < cells else row[:3], cells)

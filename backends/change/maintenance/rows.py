"""Describes a ``Handling`` as a row of the plan."""

from __future__ import annotations

from typing import NamedTuple

from backends.change.effects import RiskLevel
from backends.change.maintenance.handling import Handling, Method
from backends.change.maintenance.wording import obstacle_text, with_surge_reason
from backends.change.plan_summary import ServiceRow
from backends.util.wording import listing


class _RowText(NamedTuple):
    after: str
    note: str


def row_of(handling: Handling) -> ServiceRow:
    after, note = _text(handling)
    starts_elsewhere = handling.is_replaced and handling.restarts
    if handling.needs and starts_elsewhere and not handling.loses:
        note = with_surge_reason(f"down if it needs {listing(handling.needs, 2)}", handling)
    risk = _risk(handling)
    if risk is RiskLevel.NONE and handling.interruption is not None and handling.interruption.is_outage:
        note, risk = handling.interruption.note, RiskLevel.STOPS
    return ServiceRow(
        name=handling.service.name,
        now=f"{len(handling.moved.tasks)} of {len(handling.homes)} here",
        after=after,
        note=note,
        risk=risk,
        choices=(handling.method, *_alternatives(handling)),
    )


def _alternatives(handling: Handling) -> list[Method]:
    possible = [method for method in Method if method is not handling.method and method not in handling.obstacles]
    if handling.room or handling.method is Method.MOVE:
        return possible
    # Without room elsewhere, only a move can get it to another node.
    return [method for method in possible if method is Method.MOVE]


def _risk(handling: Handling) -> RiskLevel:
    if handling.service.is_one_off and not handling.service.is_job:
        return RiskLevel.STOPS
    if handling.loses_replicas:
        return RiskLevel.LOSES
    if handling.loses and handling.room:
        return RiskLevel.LOSES
    return RiskLevel.STOPS if handling.is_down else RiskLevel.NONE


def _text(handling: Handling) -> _RowText:
    service = handling.service
    if service.is_job:
        return _RowText("finishes first", "job; the drain waits for it")
    if service.is_one_off:
        runs_again = handling.restarts and handling.room > 0
        return _RowText("interrupted", "runs again elsewhere" if runs_again else "does not finish")
    if service.mode.is_global:
        return _RowText("stops here", f"global; {_meanwhile(handling)}")
    match handling.method:
        case Method.SURGE:
            after = "extra replica" if handling.extra == 1 else f"{handling.extra} extra replicas"
            return _RowText(after, no_downtime_note(handling))
        case Method.WAIT:
            return _RowText("waits for node", _waiting_note(handling))
        case Method.MOVE:
            return _RowText("moves with data", "down while copying")
        case Method.DRAIN:
            return _plain_drain_text(handling)


def no_downtime_note(handling: Handling) -> str:
    """For a service that keeps a running task throughout."""
    return with_surge_reason(handling.interruption.note if handling.interruption else "no downtime", handling)


def _waiting_note(handling: Handling) -> str:
    if handling.has_data:
        return f"local data; {_meanwhile(handling)}"
    if handling.missing_image is not None and handling.missing_image.binds_to_one_node:
        return f"image only here; {_meanwhile(handling)}"
    if handling.room and not handling.restarts:
        return with_surge_reason(_meanwhile(handling), handling)
    return _meanwhile(handling)


def _plain_drain_text(handling: Handling) -> _RowText:
    if not handling.restarts:
        return _RowText("stops for good", "Swarm does not restart it")
    if handling.missing_image is not None and handling.missing_image.binds_to_one_node:
        return _RowText("cannot move", f"{_meanwhile(handling)}: its image is only here")
    if handling.has_data and handling.room:
        return _RowText("moves", "data stays behind")
    if handling.no_room:
        after = "only some move" if handling.room else "cannot move"
        return _RowText(after, f"{_meanwhile(handling)}: {obstacle_text(handling.no_room)}")
    note = _staying_up(handling) if handling.elsewhere else _downtime(handling)
    if handling.shortfall > 0:
        note = with_surge_reason(note, handling)
    return _RowText("moves", note)


def _meanwhile(handling: Handling) -> str:
    return _staying_up(handling) if handling.elsewhere else "down meanwhile"


def _staying_up(handling: Handling) -> str:
    return "1 stays up" if handling.elsewhere == 1 else f"{handling.elsewhere} stay up"


def _downtime(handling: Handling) -> str:
    is_known = handling.moved.start_time is not None and not (handling.moved.failing or handling.missing_image)
    return f"down {handling.moved.downtime}" if is_known else "down until it starts"

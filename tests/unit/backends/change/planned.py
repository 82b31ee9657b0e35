"""Builds plans for command lines against the stub engine."""

from __future__ import annotations

import asyncio
import copy
from typing import Any

from backends.change.line import parse_line
from backends.change.names import find_node
from backends.change.plan import Plan, plan
from backends.change.request import Request, render
from backends.model import Snapshot
from tests.unit.backends.change.support import StandIn, command_environment, recordings
from tests.unit.backends.change.world import world

BEFORE: dict[str, Any] = recordings("cli-recorded")[0]["befores"][0]


def request_of(line: str) -> Request:
    request = parse_line(f"docker {line}")
    assert isinstance(request, Request), request
    return request


class _InWorld(StandIn):
    """A stub engine whose nodes match a snapshot and whose service has a previous image."""

    def __init__(self, snapshot, **options):
        super().__init__(**options)
        self.snapshot = snapshot

    def _read(self, first, name, plain, query):
        if plain == "/containers/json" and not query:
            running = (each for each in self.snapshot.containers.values() if each.state == "running")
            return [{"Id": c.id, "Names": [f"/{c.name}"], "State": c.state, "Labels": c.labels} for c in running]
        response = super()._read(first, name, plain, query)
        if first == "nodes" and (node := find_node(self.snapshot, name)) is not None:
            spec = {"Role": node.role, "Availability": node.availability, "Labels": response["Spec"]["Labels"]}
            spec["Labels"] |= node.labels
            return response | {"ID": node.id, "Spec": spec}
        if first == "services" and self.service:
            previous = copy.deepcopy(self.service)
            previous["TaskTemplate"]["ContainerSpec"]["Image"] = "shop/web:0"
            return response | {"PreviousSpec": previous}
        return response


def planned(line: str, snapshot: Snapshot | None = None, **stand_in: Any) -> Plan:
    snapshot, service = snapshot or world(), copy.deepcopy(BEFORE)
    del service["TaskTemplate"]["Placement"]["Constraints"]
    engine = _InWorld(snapshot, **{"service": service, **stand_in})
    result = asyncio.run(plan(request_of(line), snapshot, engine, env=command_environment({})))
    assert isinstance(result, Plan), result
    return result


def undo_line(change_plan: Plan) -> str:
    return render(change_plan.undo.request) if change_plan.undo.request is not None else ""

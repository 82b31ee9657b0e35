"""Decides which cluster data to keep refreshing, based on what is on screen."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from backends.model import EMPTY, Key, Kind, Snapshot
from backends.model.api import Interest
from backends.state.fold.inputs import LOCAL_KINDS
from backends.state.load import history_key
from backends.state.relations import node_of, relations
from tui.views.locations import Location
from tui.views.tables.spec import TableSpec

#: Needed in every list: the header counts nodes and services, and details show network names.
ALWAYS = frozenset({Kind.NODE, Kind.SERVICE, Kind.NETWORK})

#: Views that need a connection to every node, because they show the connection status or data from all nodes.
ALL_NODE_VIEWS = frozenset({"nodes", "networks", "endpoints", "events"})

#: Views that count used IP addresses. An exact count needs the tasks, so each service's tasks are read once;
#: otherwise a count could be an estimate in one view and exact in the next. With more than ``MAX_SERVICES`` services,
#: all views show an estimate until the tasks have been read.
ADDRESS_COUNT_VIEWS = frozenset({"overview", "networks"})
MAX_SERVICES = 50
#: Above this many tasks, the full task list is refreshed so rarely that the visible tasks are requested separately.
MANY_TASKS = 200


def interest_of(
    spec: TableSpec[Any], location: Location, visible: Collection[Key], cursor: Key | None, snapshot: Snapshot | None
) -> Interest:
    """Returns which cluster data to keep refreshing while a table is shown.

    For example, the services table needs all services, plus the tasks of the services that are on screen.
    """
    services = {key.id for key in location.scope if key.kind is Kind.SERVICE}
    networks = {key.id for key in location.scope if key.kind is Kind.NETWORK}
    # Also refresh the object that the user drilled into. For example, a container's networks come from the container.
    kinds = set(spec.needs | ALWAYS | {key.kind for key in location.scope} & LOCAL_KINDS)
    if services and Kind.TASK in kinds:
        # The tasks of these services are enough; the full task list may have 10,000 rows.
        kinds.discard(Kind.TASK)
    if location.view in ALL_NODE_VIEWS:
        kinds.add(Kind.ENGINE)
    services |= {key.id for key in visible if key.kind is Kind.SERVICE}
    if snapshot is not None and len(tasks := snapshot.tasks) > MANY_TASKS:
        services |= {tasks[key.id].service_id for key in visible if key.kind is Kind.TASK and key.id in tasks} - {""}
    if location.view == "volumes" and snapshot is not None:
        # Task history tells which copy was used last.
        services |= {service.id for key in visible for service in relations(snapshot).users(key).services}
    if location.view == "networks":
        # Standalone containers use IP addresses too, and they appear only in the container list.
        kinds.add(Kind.CONTAINER)
        networks |= {key.id for key in visible if snapshot and (n := snapshot.networks.get(key.id)) and n.is_gateway}
    if location.view in ADDRESS_COUNT_VIEWS and snapshot is not None and len(snapshot.services) <= MAX_SERVICES:
        services |= services_without_tasks_read(snapshot)
    if cursor is not None:
        if cursor.kind is Kind.SERVICE:
            services.add(cursor.id)
        elif cursor.kind is Kind.NETWORK:
            networks.add(cursor.id)
        elif cursor.kind is Kind.STACK and snapshot is not None:
            services |= {service.id for service in snapshot.services.values() if service.stack == cursor.id}
    # Test for "cpu", because ``measures`` can also hold numbers that are not resource usage, such as address counts.
    load = "cpu" in spec.measures or location.view == "overview"
    interest = Interest(frozenset(kinds), frozenset(services), frozenset(networks))
    return interest.merged(load_interest(snapshot or EMPTY, visible)) if load else interest


def load_interest(snapshot: Snapshot, keys: Collection[Key]) -> Interest:
    """Returns what is needed to show the metrics of these objects."""
    nodes = frozenset(key.id if key.kind is Kind.NODE else node_of(snapshot, key) for key in keys)
    return Interest(load=True, visible=frozenset(history_key(snapshot, key) for key in keys) - {""}, nodes=nodes - {""})


def services_without_tasks_read(snapshot: Snapshot) -> frozenset[str]:
    """Returns the IDs of the services whose tasks have never been loaded."""
    if Kind.TASK in snapshot.listed or not snapshot.is_manager:
        return frozenset()
    tasks_by_service = snapshot.tasks_of
    return frozenset(service.id for service in snapshot.services.values() if service.id not in tasks_by_service)

"""Interest of a view: what the cluster must keep fresh for it. Pure."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from backends.api import Interest
from backends.model import Key, Kind, Snapshot
from backends.state.fold.inputs import LOCAL_KINDS
from backends.state.load import history_key
from tui.locations import Location
from tui.tables.spec import TableSpec

#: Row 0 counts nodes and services; details name networks, whatever the list.
ALWAYS = frozenset({Kind.NODE, Kind.SERVICE, Kind.NETWORK})

#: Views that tell how each node is reached, or what all nodes do: they want every node's engine.
ALL_NODE_VIEWS = frozenset({"nodes", "networks", "endpoints", "events"})

#: Views that count the addresses of networks. Who holds one is known from tasks only: those of each service are
#: read once, so that a number is not estimated in one view and exact in the next one. They are in ``MOST`` services
#: at most; of larger swarms it is estimated everywhere until their tasks were read.
ADDRESS_COUNT_VIEWS = frozenset({"overview", "networks"})
MAX_SERVICES = 50
#: Tasks from which a listing of all is so rare that those on screen are asked for separately.
MANY_TASKS = 200


def interest_of(
    spec: TableSpec[Any], location: Location, visible: Collection[Key], cursor: Key | None, snapshot: Snapshot | None
) -> Interest:
    """Kinds that a list is made of; of services their tasks where they are on screen or under the cursor; of
    networks their endpoints where they are drilled into or under the cursor."""
    services = {key.id for key in location.scope if key.kind is Kind.SERVICE}
    networks = {key.id for key in location.scope if key.kind is Kind.NETWORK}
    # The object of a drill-down is needed, too: a container tells its networks.
    kinds = set(spec.needs | ALWAYS | {key.kind for key in location.scope} & LOCAL_KINDS)
    if services and Kind.TASK in kinds:
        # The tasks of these services are enough: a whole listing may be 10,000 rows.
        kinds.discard(Kind.TASK)
    if location.view in ALL_NODE_VIEWS:
        kinds.add(Kind.ENGINE)
    services |= {key.id for key in visible if key.kind is Kind.SERVICE}
    if snapshot is not None and len(tasks := snapshot.tasks) > MANY_TASKS:
        services |= {tasks[key.id].service_id for key in visible if key.kind is Kind.TASK and key.id in tasks} - {""}
    if location.view == "networks":
        # Containers of their own hold addresses too, and no other listing tells of them.
        kinds.add(Kind.CONTAINER)
    if location.view in ADDRESS_COUNT_VIEWS and snapshot is not None and len(snapshot.services) <= MAX_SERVICES:
        services |= services_without_tasks_read(snapshot)
    if cursor is not None:
        if cursor.kind is Kind.SERVICE:
            services.add(cursor.id)
        elif cursor.kind is Kind.NETWORK:
            networks.add(cursor.id)
        elif cursor.kind is Kind.STACK and snapshot is not None:
            services |= {one.id for one in snapshot.services.values() if one.stack == cursor.id}
    # Other lists compare figures that are no load.
    load = "cpu" in spec.measures or location.view == "overview"
    tracked = frozenset(history_key(snapshot, key) for key in visible) if load and snapshot is not None else frozenset()
    return Interest(frozenset(kinds), frozenset(services), frozenset(networks), load=load, visible=tracked - {""})


def services_without_tasks_read(snapshot: Snapshot) -> frozenset[str]:
    """Services on networks whose tasks were never read."""
    if Kind.TASK in snapshot.listed or not snapshot.is_manager:
        return frozenset()
    tasks_by_service = snapshot.tasks_of
    return frozenset(one.id for one in snapshot.services.values() if one.id not in tasks_by_service)

"""Builds the first snapshot of the cluster at startup, from prefetched Engine API responses.

Later snapshots come from ``backends.state.feed``. This module imports neither ``backends.state.feed`` nor asyncio,
because both are slow to import.
"""

from __future__ import annotations

import time
from collections.abc import Iterable

from msgspec.structs import replace

from backends.engine.listings import INFO, LISTINGS, SWARM, VERSION
from backends.engine.prefetch import Prefetch
from backends.engine.request_defaults import api_version
from backends.engine.responses import decode_listing
from backends.model import EMPTY, Container, Kind, Link, LinkState, Snapshot
from backends.model.wire.engine import engine_info
from backends.model.wire.swarm import swarm
from backends.state.fold.fold import fold
from backends.state.fold.inputs import (
    LOCAL_KINDS,
    EngineInfoReceived,
    Input,
    LinkChanged,
    Listing,
    ManagerProblem,
    SwarmReceived,
)
from backends.state.manager_problems import why_no_manager
from backends.util.errors import BackendError


def first_snapshot(responses: Prefetch, endpoint: str, kinds: Iterable[Kind], certificate: bool) -> Snapshot | None:
    """Builds a cluster snapshot from the Engine API responses that were prefetched at startup.

    Pass ``certificate=True`` to include the expiry date of the swarm's root certificate.

    Returns ``None`` if a response is missing or invalid, or if the swarm reports an error. The cause is reported later,
    when the app makes its own requests.
    """
    now = time.time()
    try:
        api_version(responses.peek(VERSION))
        info = engine_info(responses.peek(INFO), responses.peek(VERSION))
        if info.swarm.error:
            return None
        manager, node_id = info.swarm.control_available, info.swarm.node_id
        inputs: list[Input] = [
            LinkChanged(Link(endpoint=endpoint, state=LinkState.LIVE, since=now, fresh=now)),
            EngineInfoReceived(info, now),
            SwarmReceived(swarm(responses.peek(SWARM), certificate), now)
            if manager
            else ManagerProblem(why_no_manager(info)),
        ]
        for kind in kinds if manager else LOCAL_KINDS.intersection(kinds):
            path = LISTINGS[kind]
            items = responses.decoded[path] = decode_listing(kind, responses.peek(path), node_id, now)
            if kind is Kind.CONTAINER:
                items = [_without_doubtful_health(each) for each in items if isinstance(each, Container)]
            inputs.append(Listing(kind, items, now, node_id if kind in LOCAL_KINDS else "", authority=manager))
    except BackendError:
        return None
    return fold(EMPTY, inputs).snapshot


def _without_doubtful_health(container: Container) -> Container:
    """A list cannot tell a failing container from one that was paused. The feed finds out a moment later."""
    return replace(container, health="", status="") if container.health == "unhealthy" else container

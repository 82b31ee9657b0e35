"""The snapshot of prefetched answers, made without an event loop: the feed and asyncio take long to import."""

from __future__ import annotations

import time
from collections.abc import Iterable

from backends.engine.answers import listed
from backends.engine.front import api_version
from backends.engine.listings import INFO, LISTINGS, SWARM, VERSION
from backends.engine.prefetch import Prefetch
from backends.errors import BackendError
from backends.model import EMPTY, Kind, Link, LinkState, Snapshot
from backends.state.fold.fold import fold
from backends.state.fold.inputs import LOCAL_KINDS, EngineTold, Input, LinkChanged, Listing, ManagerTrouble, SwarmTold
from backends.state.manager_problems import why_no_manager
from backends.wire import decode


def first_snapshot(answers: Prefetch, endpoint: str, kinds: Iterable[Kind], certificate: bool) -> Snapshot | None:
    """Folds the answers, which have arrived. ``None`` where one is missing or bad, or the swarm is in trouble: the
    feed finds out why. ``certificate``: whether the end of the swarm's is needed."""
    now = time.time()
    try:
        api_version(answers.peek(VERSION))
        info = decode.engine_info(answers.peek(INFO), answers.peek(VERSION))
        if info.swarm.error:
            return None
        manager, node_id = info.swarm.control_available, info.swarm.node_id
        inputs: list[Input] = [
            LinkChanged(Link(endpoint=endpoint, state=LinkState.LIVE, since=now, fresh=now)),
            EngineTold(info, now),
            SwarmTold(decode.swarm(answers.peek(SWARM), certificate), now)
            if manager
            else ManagerTrouble(why_no_manager(info)),
        ]
        for kind in kinds if manager else LOCAL_KINDS.intersection(kinds):
            path = LISTINGS[kind]
            items = answers.decoded[path] = listed(kind, answers.peek(path), node_id, now)
            inputs.append(Listing(kind, items, now, node_id if kind in LOCAL_KINDS else "", authority=manager))
    except BackendError:
        return None
    return fold(EMPTY, inputs).snapshot

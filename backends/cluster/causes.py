"""Diagnoses the services that have a problem in the background, so that views and recordings have the cause."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable, Collection

from backends.model import Key, Kind, LinkState
from backends.nodes.cluster_api import Cluster
from backends.state.evaluation import services_health
from backends.state.known_causes import symptoms, troubled_services
from backends.util.keys import TYPING

#: At most this many services are diagnosed at once, followed by a pause in seconds.
BATCH, PAUSE = 8, 1.0
#: Seconds after which a diagnosis is repeated although the symptoms are the same.
_MAX_AGE = 60.0
_KINDS = frozenset({Kind.SERVICE, Kind.TASK, Kind.NODE})


class CauseReader:
    def __init__(self, cluster: Cluster, selected: Callable[[], Collection[Key]] = tuple) -> None:
        self._cluster, self._selected = cluster, selected
        self._last: dict[str, tuple[float, object]] = {}
        """By service ID: when it was diagnosed, and what the diagnosis depends on."""

    async def run(self) -> None:
        changed = asyncio.Event()
        unsubscribe = self._cluster.subscribe(lambda new: changed.set() if new.links or new.kinds & _KINDS else None)
        try:
            while True:
                await asyncio.sleep(PAUSE)
                await TYPING.before_long_job()
                changed.clear()
                if ids := self.take_due(now := self._cluster.clock()):
                    try:
                        await self._cluster.explain(ids, connects=False)
                    except Exception:  # a faulty rule must not end a recording
                        logging.getLogger(__name__).exception("diagnosis failed")
                else:
                    # A service can become stuck by time alone.
                    deadlines = (h.until for h in services_health(self._cluster.snapshot, now).values() if h.until)
                    with contextlib.suppress(TimeoutError):
                        async with asyncio.timeout(min((now + _MAX_AGE / 4, *deadlines)) - now - PAUSE):
                            await changed.wait()
        finally:
            unsubscribe()

    def take_due(self, now: float) -> list[str]:
        """Returns the next batch: the selected services, and then those that have waited longest."""
        snapshot = self._cluster.snapshot
        if snapshot.link.state is not LinkState.LIVE or snapshot.manager_problem:
            return []
        health, troubled = services_health(snapshot, now), troubled_services(snapshot, now)
        last = self._last = {id: self._last.get(id, (0.0, None)) for id in troubled}
        if not last:
            return []
        nodes = tuple((node.version, node.state) for node in snapshot.nodes.values())
        live = frozenset(id for id, link in snapshot.links.items() if link.state is LinkState.LIVE)
        shared = hash((nodes, live, frozenset(snapshot.listed)))
        due = {}
        for id, (at, before) in last.items():
            culprit = health[id].culprit
            inputs = (snapshot.services[id].version, health[id].problem, culprit and symptoms(culprit), shared)
            known = snapshot.diagnoses.get(id)
            # The details of a task compare it with the diagnosed one, which Swarm removes after a few restarts.
            is_pruned = known is not None and bool(known.task_id) and known.task_id not in snapshot.tasks
            is_old = now - at > max(_MAX_AGE / (4 if is_pruned else 1), len(last))
            if inputs != before or (is_old and health[id].severity != "ok"):
                due[id] = (now, inputs)
        selected = {key.id for key in self._selected()} if due else set()
        batch = sorted(due, key=lambda id: (id not in selected, last[id][0]))[:BATCH]
        last.update((id, due[id]) for id in batch)
        return batch

"""Loads the deploy history and the drift of the stacks on screen.

Drift is the difference between a running stack and its last deploy.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable, Mapping
from importlib import import_module
from typing import TYPE_CHECKING

from backends.model import Key, Kind, Snapshot, Stack

if TYPE_CHECKING:
    from backends.change.stack.drift import StackDrift
    from tui.app.workspace import Workspace

#: Number of stacks that are read at the same time, and seconds before a failed read is repeated.
_CONCURRENCY, _RETRY = 4, 10.0
#: Two values that show when a stack must be read again. The first changes with its saved revisions, the second with its
#: services and their networks.
_Versions = tuple[object, object]


def _versions(snapshot: Snapshot, stack: Stack) -> _Versions:
    services = [snapshot.services[id] for id in stack.services]
    networks = {each.target for service in services for each in service.networks} & snapshot.networks.keys()
    revisions = [(id, snapshot.own_configs[id].version) for id in stack.own_configs]
    return revisions, ([(service.id, service.version) for service in services], networks)


class DriftReader:
    """Loads and caches each stack's drift: the difference between the running stack and its last deploy.

    The drift is loaded again only after the stack's services or its saved deploy history have changed.
    """

    def __init__(self, workspace: Workspace) -> None:
        self._workspace = workspace
        self.by_stack: Mapping[str, StackDrift] = {}
        """How each stack differs from its last deploy, by stack name. An update replaces the mapping instead of
        mutating it.
        """
        self._read_at: dict[str, _Versions] = {}
        self._not_before: dict[str, float] = {}
        self._running: set[str] = set()
        self._gate = asyncio.Semaphore(_CONCURRENCY)

    def request(self, names: Iterable[str]) -> None:
        """Starts comparing the stacks in ``names`` with their last deploy, in the background.

        Skips stacks that have no saved deploy, and stacks whose cached result is still current.
        """
        snapshot = self._workspace.cluster.snapshot
        recorded = {name for name, stack in snapshot.stacks.items() if stack.own_configs}
        if self.by_stack.keys() - recorded:
            self.by_stack = {name: drift for name, drift in self.by_stack.items() if name in recorded}
            self._read_at = {name: versions for name, versions in self._read_at.items() if name in recorded}
        for name in recorded.intersection(names) - self._running:
            is_outdated = self._read_at.get(name) != _versions(snapshot, snapshot.stacks[name])
            if is_outdated and time.monotonic() >= self._not_before.get(name, 0.0):
                self._running.add(name)
                self._workspace.start_task(self._read(name), "reading revisions")

    async def _read(self, name: str) -> None:
        cluster = self._workspace.cluster
        async with self._gate:
            await asyncio.to_thread(import_module, "backends.change.stack.drift")  # too slow for the event loop
            from backends.change.stack.drift import read_drift

            snapshot = cluster.snapshot
            versions = _versions(snapshot, snapshot.stacks.get(name) or Stack(name=name))
            is_same = self._read_at.pop(name, (None, None))[0] == versions[0]
            known = self.by_stack[name].state.revisions if is_same else None
            drift = await read_drift(cluster.engine, snapshot, name, known)
        self._running.discard(name)
        self.by_stack = {**self.by_stack, name: drift}
        if drift.state.revisions:
            self._read_at[name] = versions
            self._not_before.pop(name, None)
        else:
            self._not_before[name] = time.monotonic() + _RETRY
        self._workspace.subscriptions.show_loaded(Key(Kind.STACK, name))
        self._workspace.subscriptions.read_drift()

"""Detects when someone else overwrites our update of a service or node before it has taken full effect."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from backends.change.run.outcome import Outcome
from backends.change.service.changes import ServiceFieldChange, changes, fields
from backends.change.steps import Compiled, Lookup, SpecChange
from backends.model import Snapshot
from backends.model.spec import as_object
from backends.util.errors import BackendError
from backends.util.wording import listing


class OverwriteCheck:
    """Detects when a later update overwrites a setting that the user just changed on a service or node."""

    def __init__(self, compiled: Compiled, outcome: Outcome, engine: Lookup, snapshot: Callable[[], Snapshot]) -> None:
        targets = _written(compiled) + _created(outcome)
        self._targets = [target for target in targets if target.kind != "swarm" and target.before != target.after]
        self._engine = engine
        self._snapshot = snapshot
        self._versions = {target.id: target.version for target in self._targets}

    async def message(self, *, final: bool) -> str:
        """Returns a warning if a later update has overwritten settings that dnet-tui just changed; otherwise ``""``.

        To save API requests, a service or node is inspected only if its version has increased since the last call. If
        ``final`` is true, all the changed services and nodes are inspected.
        """
        snapshot = self._snapshot()
        for target in self._targets:
            current = snapshot.services.get(target.id) or snapshot.nodes.get(target.id)
            if current is None or (current.version <= self._versions[target.id] and not final):
                continue
            self._versions[target.id] = current.version
            try:
                inspected = as_object(await self._engine.call("GET", target.path, timeout=_TIMEOUT))
            except BackendError:
                continue  # ``watch_all`` reports removed objects and unreachable engines
            if lost := overwritten(target, inspected):
                return f"A later change to {target.name or current.name} overwrote: {listing(lost)}."
        return ""


_TIMEOUT = 5.0


def _written(compiled: Compiled) -> list[SpecChange]:
    written = []
    for write in compiled.writes:
        if target := compiled.target_of(write):
            written.append(replace(target, after=target.result_of(write)))
    return written


def _created(outcome: Outcome) -> list[SpecChange]:
    created = []
    for step, response in zip(outcome.done, outcome.responses, strict=False):
        if step.path == "/services/create" and step.body:
            id = str(as_object(response).get("ID"))
            name = as_object(step.body).get("Name", "")
            created.append(SpecChange("service", id, name, version=0, before={}, after=step.body))
    return created


def written_fields(compiled: Compiled) -> frozenset[tuple[str, ...]]:
    """Returns each setting that a command changes, as the object's ID followed by the path in its spec."""
    return frozenset(
        (target.id, *change.path)
        for target in _written(compiled)
        for change in changes(as_object(target.before), as_object(target.after))
    )


def overwritten(target: SpecChange, inspected: dict[str, object]) -> list[str]:
    """Returns the names of the settings that dnet-tui changed and that a later update then overwrote.

    ``target`` holds a service's or node's spec before and after dnet-tui's change. ``inspected`` is its current
    ``docker inspect`` output.
    """
    if target.kind == "service" and inspected.get("PreviousSpec") in (None, target.before):
        return []  # ours was the last write, or Swarm itself rolled it back
    current = fields(as_object(inspected.get("Spec")))
    written = changes(as_object(target.before), as_object(target.after))
    lost = [change.label() for change in written if _is_lost(change, current.get(change.path))]
    return list(dict.fromkeys(lost))


def _is_lost(change: ServiceFieldChange, current: object) -> bool:
    """Returns whether the value that ``change`` set in a spec field has since been overwritten.

    ``current`` is the field's value now. The engine's own adjustments do not count: it drops zero values and appends
    digests to image names.
    """
    if (current or None) == (change.after or None):
        return False
    if change.path[-1] == "ForceUpdate":
        return bool(current == change.before)  # a later forced restart also restarts the tasks, so nothing is lost
    if change.path[-1] == "Image":
        return not str(current).startswith(f"{change.after}@")
    if "Networks" in change.path[:2]:
        # The engine replaces network names with IDs, so we can only detect a network that we removed and that is back.
        return change.after is None and current is not None
    if isinstance(current, dict) and isinstance(change.after, dict):
        stored = fields(current)
        return any(value and stored.get(path) != value for path, value in fields(change.after).items())
    return True

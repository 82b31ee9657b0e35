"""Recognizes the events that nobody watches for: health probes, dnet-tui's own objects and Swarm's bookkeeping."""

from __future__ import annotations

from backends.model import Event, Snapshot
from backends.model.relay import HELPER, INTERNAL_EXECS, OWN_PREFIXES
from backends.state.health_checks import effective_check
from backends.state.secrets import service_id_of
from backends.util.redaction import redacted_text


class Noise:
    """Docker reports a probe like any other exec. Unless a service's spec has its command, its timing reveals it."""

    def __init__(self) -> None:
        self.learned = False
        """Whether a probe was recognized only after some of its runs had been let through."""
        self._probes: dict[str, str] = {}
        self._starts: dict[tuple[str, str], tuple[float, float]] = {}
        self._shown: dict[str, str] = {}
        self._ended: dict[str, tuple[float, str]] = {}
        self._helpers: dict[str, None] = {}

    def trim(self, limit: int) -> None:
        for known in (self._probes, self._starts, self._shown, self._ended, self._helpers):
            if len(known) > limit:
                known.clear()

    def hides(self, event: Event, snapshot: Snapshot) -> bool:
        action, values = event.action, event.attributes
        if event.type != "container":
            if event.type == "node":
                return action == "update" and not event.text
            if event.type == "network" and "container" not in values:  # a node has an overlay only while it needs it
                return action == "update" or (event.scope == "local" and values.get("type") == "overlay")
            if event.type == "volume" and action == "create":  # reported for every task, even if the volume exists
                return any(mount.source == event.id for one in snapshot.services.values() for mount in one.mounts)
            service = values.get("service", event.id)
            is_own = event.name.startswith(OWN_PREFIXES) or service in snapshot.relays_seen
            return (is_own and service not in snapshot.services) or values.get("container") in self._helpers
        if HELPER in values:
            self._helpers[event.id] = None
            return True
        if action == "exec_die":
            if command := self._shown.pop(values.get("execID", ""), ""):
                self._ended[event.id] = event.time, command
            return not command
        if action.startswith("exec_create"):  # it can arrive before the ID is known, and exec_start repeats it
            return True
        if action.startswith("exec_start"):
            command = action.partition(":")[2].strip()
            if values.get("execID") in INTERNAL_EXECS or self._is_probe(event, command, snapshot):
                return True
            self._shown[values.get("execID", "")] = command
        elif action.startswith("health_status") and event.id not in self._probes:
            at, command = self._ended.get(event.id, (0.0, ""))
            if 0 <= event.time - at < 0.1:
                self._learn(event, command)
        return action in ("archive-path", "top", "resize")  # dnet-tui itself reads files and lists processes

    def _learn(self, event: Event, command: str) -> None:
        self._probes[event.id] = command
        self.learned = True

    def _is_probe(self, event: Event, command: str, snapshot: Snapshot) -> bool:
        if event.id in self._probes:
            return command == self._probes[event.id]
        service = snapshot.services.get(service_id_of(event))
        if service and service.healthcheck and (test := effective_check(service).test):
            probe = redacted_text(" ".join(test[1:])).strip()
            if command in (probe, f"/bin/sh -c {probe}"):
                self._probes[event.id] = command
                return True
            if not command.endswith(probe):  # the image may name another shell
                return False
        container = snapshot.containers.get(event.id)
        is_unchecked = container and container.state == "running" and container.status and not container.health
        if not is_unchecked:
            first, second = self._starts.get((event.id, command), (0.0, 0.0))
            self._starts[event.id, command] = second, event.time
            if first and second - first > 0.9 and abs((event.time - second) / (second - first) - 1) < 0.05:
                self._learn(event, command)
        return False

"""Records what a lab's swarm holds, and returns it to that state after tests have changed it."""

from __future__ import annotations

from typing import Any

from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.lab import Lab
from tests.lab.node import LabNode

#: Seconds for a task's default stop grace period, and for its removal.
_REMOVAL_TIMEOUT = 20.0


class Baseline:
    """The services, node settings, standalone containers, overlay networks, configs and secrets of a swarm."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._services = {one["Spec"]["Name"]: one["Spec"] for one in self._list("services")}
        self._nodes = {one["ID"]: one["Spec"] for one in self._list("nodes")}
        self._containers = {node.name: _standalone(node) for node in lab.engines}
        self._ids = {kind: self._swarm_ids(kind) for kind in ("networks", "configs", "secrets")}
        self._abandoned: set[str] = set()

    def restore(self) -> None:
        """Removes what was added, and undoes changes to services and nodes."""
        self._lab.repair()
        self._lab.restart_down_nodes()
        manager = self._lab.manager
        for node in self._list("nodes"):
            self._update("nodes", node, self._nodes[node["ID"]])
        missing = dict(self._services)
        for service in self._list("services"):
            if (spec := missing.pop(service["Spec"]["Name"], None)) is None:
                manager.api("DELETE", f"/services/{service['ID']}")
            else:
                self._update("services", service, spec)
        for spec in missing.values():
            manager.api("POST", "/services/create", spec)
        for node in self._lab.engines:
            for container in _standalone(node) - self._containers[node.name]:
                node.api("DELETE", f"/containers/{container}?force=1&v=1")
        for kind in self._ids:
            # A network is in use until the tasks of its services have stopped.
            wait_for(lambda kind=kind: self._remove_added(kind), f"the removal of added {kind}", TIMEOUT)
        self._lab.wait_ready()
        try:
            wait_for(lambda: not self._leftovers(), "the containers of removed services", _REMOVAL_TIMEOUT)
        except TimeoutError:  # an engine that was killed forgets to remove them
            self._abandoned |= self._leftovers()

    def _leftovers(self) -> set[str]:
        """The containers of removed services. They would disappear in the middle of the next test."""
        services = {None, *(service["ID"] for service in self._list("services"))}
        listings: Any = (node.api("GET", "/containers/json?all=1") for node in self._lab.engines)
        containers = (container for listing in listings for container in listing)
        return {
            container["Id"]
            for container in containers
            if (container["Labels"] or {}).get("com.docker.swarm.service.id") not in services
        } - self._abandoned

    def _list(self, kind: str) -> Any:
        return self._lab.manager.api("GET", f"/{kind}")

    def _swarm_ids(self, kind: str) -> set[str]:
        return {
            item.get("ID") or item["Id"]
            for item in self._list(kind)
            if item.get("Scope", "swarm") == "swarm" and not item.get("Ingress")
        }

    def _update(self, kind: str, current: Any, spec: Any) -> None:
        if current["Spec"] != spec:
            self._lab.manager.api("POST", f"/{kind}/{current['ID']}/update?version={current['Version']['Index']}", spec)

    def _remove_added(self, kind: str) -> bool:
        for added in self._swarm_ids(kind) - self._ids[kind]:
            self._lab.manager.api("DELETE", f"/{kind}/{added}")
        return True


def _standalone(node: LabNode) -> set[str]:
    containers: Any = node.api("GET", "/containers/json?all=1")
    return {one["Id"] for one in containers if "com.docker.swarm.task.id" not in (one["Labels"] or {})}

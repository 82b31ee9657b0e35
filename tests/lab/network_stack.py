"""A web service and PostgreSQL on one overlay, for the tests and the benchmark of ``dnet-tui update-network``."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path

from tests.lab import database_images, engine_api
from tests.lab.engine_api import wait_for
from tests.lab.images import BOX
from tests.lab.lab import Lab

STACK, NETWORK = "shop", "shop_back"
MTU = "com.docker.network.driver.mtu"


def load_images(lab: Lab, archive: Path | None = None) -> None:
    archive = archive or database_images.archive()
    for node in lab.engines:
        engine_api.request(node.socket, "POST", "/images/load?quiet=1", upload=archive)


@dataclass(frozen=True)
class NetworkStack:
    """The database is not pinned, and writes the ID of each acknowledged row to ``witness/rows``."""

    lab: Lab
    witness: Path
    """A folder that all nodes see."""
    web: dict[str, object]
    """Keys of the Compose service."""
    with_virtual_ip: tuple[str, ...] = ()
    """The other services use ``dnsrr``, since only IPVS makes a virtual IP reachable."""

    def deploy(self, **network: object) -> None:
        """Uses the docker CLI."""

        def deploy(name: str) -> dict[str, object]:
            mode = "vip" if name in self.with_virtual_ip else "dnsrr"
            return {"endpoint_mode": mode, "update_config": {"monitor": "1s"}}

        db = {
            "image": database_images.IMAGES["postgres"],
            "networks": {"back": {"aliases": ["database"]}},
            "volumes": ["data:/data", f"{self.witness}:/witness"],
            "environment": {"TASK": "{{.Task.ID}}", "NODE": "{{.Node.Hostname}}", "WITNESS": "/witness"},
            "deploy": deploy("db") | {"labels": {"dnet-tui.disposable": "/witness"}},
        }
        web = {"image": BOX, "networks": {"back": {"aliases": ["www"]}}, "deploy": deploy("web") | {"replicas": 2}}
        back = {"attachable": True, "labels": {"team": "shop"}, **network}
        project = {"version": "3.8", "services": {"db": db, "web": web | self.web}, "networks": {"back": back}}
        path = self.witness / "compose.yaml"
        path.write_text(json.dumps(project | {"volumes": {"data": {}}}))
        self.lab.manager.docker("stack", "deploy", "--resolve-image=never", "-c", str(path), STACK)

    def tasks(self) -> list[dict]:
        """Those that run, or are about to start or stop."""
        ids = {service["ID"] for service in self.services().values()}
        tasks = [task for task in self.lab.manager.api("GET", "/tasks") if task.get("ServiceID") in ids]
        return [task for task in tasks if "running" in (task["DesiredState"], task["Status"]["State"])]

    def services(self) -> dict[str, dict]:
        services = {service["Spec"]["Name"]: service for service in self.lab.manager.api("GET", "/services")}
        return {name: service for name, service in services.items() if name.startswith(f"{STACK}_")}

    def network(self) -> dict:
        return self.lab.manager.api("GET", f"/networks/{NETWORK}?scope=swarm")

    def wait_until_up(self, timeout: float = 120) -> None:
        def is_up() -> bool:
            return [(task["DesiredState"], task["Status"]["State"]) for task in self.tasks()] == [("running",) * 2] * 3

        wait_for(is_up, "the stack", timeout)

    def remove(self, timeout: float = 120) -> None:
        """Keeps the volume."""

        def is_gone() -> bool:
            names = (each["Name"] for node in self.lab.engines for each in node.api("GET", "/networks"))
            return NETWORK not in names

        self.lab.manager.docker("stack", "rm", STACK)
        wait_for(is_gone, f"the removal of {NETWORK}", timeout)

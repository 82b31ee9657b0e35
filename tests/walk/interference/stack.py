"""The stack of one case, and what can be observed of it without dnet-tui."""

from __future__ import annotations

import contextlib
import json
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from backends.model.rehearsal import REHEARSAL_PREFIX
from backends.model.relay import HELPER
from tests.lab.database_images import IMAGES
from tests.lab.engine_api import EngineError, wait_for
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.node import CommandError, LabNode
from tests.walk.data_lab import DISK
from tests.walk.interference.draw import WORKERS, Draw

#: Each worker has its own file system here.
LOCAL = "/srv"
#: All nodes share it, and dnet-tui does not take it for data.
_WITNESS = Path("/dev/shm")


@dataclass(frozen=True)
class Task:
    id: str
    service: str
    node: str
    is_running: bool


@dataclass(frozen=True)
class Server:
    """One start of the database."""

    task: str
    node: str
    #: Whether another server was running on the same directory.
    is_second: bool
    #: The tasks that had run on its data before.
    ancestors: tuple[str, ...]


class Stack:
    """``db`` and two replicas of ``web`` start on the home node, and ``bystander`` on the other worker."""

    def __init__(self, lab: Lab, draw: Draw, folder: Path) -> None:
        self.lab, self.draw, self.folder = lab, draw, folder
        self.name = folder.name
        self.witness = _WITNESS / f"{lab.name}-{self.name}"
        sources = {"volume": f"{self.name}_data", "bind": f"{LOCAL}/{self.name}", "shared": f"{folder}/data"}
        self.source = sources[draw.storage]

    @contextlib.contextmanager
    def deployed(self) -> Iterator[None]:
        docker = self.lab.manager.docker
        self.folder.mkdir()
        self.witness.mkdir()
        try:
            for report in ("servers", "rows"):
                (self.witness / report).touch()
            if self.draw.storage != "volume":
                for worker in WORKERS:
                    self.lab.nodes[worker].run("mkdir", "-p", self.source)
            docker("node", "update", "--availability=pause", self.draw.other)
            self.deploy()
            wait_for(lambda: len(self.running()) == 3, "db and web", 90)
            docker("node", "update", "--availability=active", self.draw.other)
            wait_for(self.is_up, "the stack", 90)
            self.wait_for_rows(90)
            yield
        except TimeoutError as error:
            error.add_note(docker("stack", "ps", "--no-trunc", self.name))
            raise
        finally:
            self._clean_up()

    def compose_file(self, release: int) -> str:
        """Writes the Compose file, and returns its path. Releases differ in one variable of the database."""
        draw = self.draw

        def service(image: str, constraint: str, **deploy: object) -> dict[str, object]:
            deploy |= {"endpoint_mode": "dnsrr", "placement": {"constraints": [constraint]}}
            deploy |= {"restart_policy": {"delay": "1s"}, "update_config": {"monitor": "1s"}}
            return {"image": image, "networks": ["bridge"], "deploy": deploy}

        constraint = f"node.hostname=={draw.home}" if draw.is_pinned else "node.role==worker"
        labels = {"dnet-tui.shared": "true"} if draw.storage == "shared" else {}
        db = service(IMAGES[draw.database], constraint, labels=labels)
        db["volumes"] = [f"{'data' if draw.storage == 'volume' else self.source}:/data", f"{_WITNESS}:/witness"]
        db["environment"] = {
            "TASK": "{{.Task.ID}}",
            "NODE": "{{.Node.Hostname}}",
            "WITNESS": f"/witness/{self.witness.name}",
            "RELEASE": str(release),
        }
        web = service(BOX, "node.role==worker", replicas=2)
        bystander = service(BOX, f"node.hostname=={draw.other}")
        project = {
            "version": "3.8",
            "services": {"db": db, "web": web, "bystander": bystander},
            # Not an overlay: Docker 20.10 may leave its VXLAN interface behind at a restart, and then starts no task.
            "networks": {"bridge": {"external": True}},
            "volumes": {"data": {}} if draw.storage == "volume" else {},
        }
        path = self.folder / f"release-{release}.yaml"
        path.write_text(json.dumps(project))
        return str(path)

    def deploy(self) -> None:
        """Deploys the first release with the docker CLI."""
        self.lab.manager.docker("stack", "deploy", "--resolve-image=never", "-c", self.compose_file(1), self.name)

    def tasks(self) -> list[Task]:
        api = self.lab.manager.api
        nodes = {node["ID"]: node["Description"]["Hostname"] for node in api("GET", "/nodes")}
        services = {each["ID"]: each["Spec"]["Name"] for each in self._services()}
        return [
            Task(
                task["ID"],
                services[task["ServiceID"]],
                nodes.get(task.get("NodeID"), ""),
                task["DesiredState"] == task["Status"]["State"] == "running",
            )
            for task in api("GET", "/tasks")
            if task["ServiceID"] in services
        ]

    def running(self) -> list[Task]:
        return [task for task in self.tasks() if task.is_running]

    def is_up(self) -> bool:
        """Whether each service has the replicas of its file, or those that the scale asked for."""
        services = [task.service.removeprefix(f"{self.name}_") for task in self.running()]
        web = (2, 3) if self.draw.event == "scale" and self.draw.scale[0] == "web" else (2,)
        return services.count("db") == services.count("bystander") == 1 and services.count("web") in web

    def servers(self) -> list[Server]:
        lines = [line.split() for line in (self.witness / "servers").read_text().splitlines()]
        starts = [words[1:] for words in lines if words[0] == "start"]
        return [Server(task, node, company == "second", tuple(rest)) for task, node, company, *rest in starts]

    def acknowledged(self) -> set[str]:
        """The IDs of the rows. Each starts with the ID of the task that acknowledged it."""
        return set((self.witness / "rows").read_text().split())

    def wait_for_rows(self, timeout: float) -> None:
        """Waits until the stack is up, and its running database has acknowledged three more rows."""
        earlier = self.acknowledged()

        def has_written() -> bool:
            tasks = tuple(task.id for task in self.running())
            return sum(row.startswith(tasks) for row in self.acknowledged() - earlier) >= 3 and self.is_up()

        wait_for(has_written, "all services running, and the database writing", timeout, interval=0.2)

    def temporary_objects(self) -> list[str]:
        """Returns the names of the objects of rehearsals, and of the volumes that hold a backup's copies."""
        api = self.lab.manager.api
        objects = [each["Spec"] for kind in ("services", "configs") for each in api("GET", f"/{kind}")]
        objects += api("GET", "/networks")
        volumes = [each for node in self.lab.engines for each in node.api("GET", "/volumes")["Volumes"] or ()]
        copies = [each["Name"] for each in volumes if HELPER in (each["Labels"] or ())]
        if self.draw.event == "restart":  # which leaves an empty one to the next backup
            filled = "".join(
                node.run("find", "/var/lib/docker/volumes", "-path", "*/_data/0000") for node in self.lab.engines
            )
            copies = [name for name in copies if name in filled]
        return copies + [each["Name"] for each in (*objects, *volumes) if each["Name"].startswith(REHEARSAL_PREFIX)]

    def remove_services(self) -> None:
        """Removes them, and waits for their containers to end."""
        for service in self._services():
            self.lab.manager.api("DELETE", f"/services/{service['ID']}")

        def is_gone() -> bool:
            containers = [each for node in self.lab.engines for each in node.api("GET", "/containers/json")]
            names = [each["Labels"].get("com.docker.swarm.service.name", "") for each in containers]
            return f"{self.name}_db" not in names

        wait_for(is_gone, "the end of the database", 90, interval=0.2)

    def rows_on(self, node: LabNode) -> set[str]:
        """Reads a node's copy with a new server, since a running one can hide damage. No copy has no rows."""
        folder = f"/var/lib/docker/volumes/{self.source}/_data" if self.draw.storage == "volume" else self.source
        return self.rows_in(node, folder)

    def rows_in(self, node: LabNode, folder: str) -> set[str]:
        if not Path(f"/proc/{node.pid}/root{folder}/starts").exists():
            return set()
        image = IMAGES[self.draw.database]
        try:
            return set(node.docker("run", "--rm", "--network=none", f"--volume={folder}:/data", image, "dump").split())
        except CommandError as error:
            print(f"{folder} on {node.name} is unreadable: {str(error)[-1500:]}")
            return set()

    def _services(self) -> list[dict]:
        services = self.lab.manager.api("GET", "/services")
        return [service for service in services if service["Spec"]["Name"].startswith(f"{self.name}_")]

    def _clean_up(self) -> None:
        """Also removes whatever a failed case may have left, so that the next one does not depend on it."""
        manager = self.lab.manager
        self.lab.repair()
        self.lab.wait_ready()
        self.remove_services()
        for kind in ("services", "configs"):
            for each in manager.api("GET", f"/{kind}"):
                manager.api("DELETE", f"/{kind}/{each['ID']}")
        for each in manager.api("GET", "/nodes"):
            spec = {"Role": each["Spec"]["Role"], "Availability": "active", "Labels": {}}
            manager.api("POST", f"/nodes/{each['ID']}/update?version={each['Version']['Index']}", spec)
        for node in self.lab.engines:
            for container in node.api("GET", "/containers/json?all=1"):
                with contextlib.suppress(EngineError):  # Swarm is removing it too
                    node.api("DELETE", f"/containers/{container['Id']}?force=1")
            prune(node)
            node.run("rm", "-rf", f"{LOCAL}/{self.name}", f"{DISK}/state")
        shutil.rmtree(self.witness)
        shutil.rmtree(self.folder)


def prune(node: LabNode) -> list[str]:
    """Removes the stopped containers, and then all unused volumes. Returns the names of those volumes."""
    for _ in range(5):
        with contextlib.suppress(EngineError):  # the engine fails if Swarm is removing one of them
            node.api("POST", "/containers/prune")
            break
    named_too = '?filters={"all":["true"]}' if node.current else ""
    return node.api("POST", f"/volumes/prune{named_too}")["VolumesDeleted"] or []

"""What the imitations share: stored settings, builds on the manager, and requests to the sites."""

from __future__ import annotations

import json
import sys
from abc import ABC, abstractmethod
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any, ClassVar, Literal, NamedTuple

from tests.certificates import Authority
from tests.lab import database_images
from tests.lab.engine_api import TIMEOUT, EngineError, wait_for
from tests.lab.images import BOX
from tests.lab.lab import Lab

type Spec = dict[str, Any]
#: The stand-in keeps files in its volume, and starts faster than the lab's real PostgreSQL.
type Database = Literal["stand-in", "postgres"]

DOMAIN = "lab.test"
DATA = "/data"
_STAND_IN = "lab/database:1"
_REQUEST = """
import http.client as client, ssl, sys
scheme, _, host = sys.argv[1].rstrip("/").partition("://")
connection = client.HTTPConnection(host, timeout=3)
if scheme == "https":
    context = ssl.create_default_context(cafile="/etc/ssl/certs/ca-certificates.crt")
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    connection = client.HTTPSConnection(host, timeout=3, context=context)
try:
    connection.request("GET", "/")
    response = connection.getresponse()
    print(response.status, response.read().decode())
except OSError as error:
    print(type(error).__name__)
"""


def serving(port: int) -> str:
    """A program that responds with the tag of its build."""
    return f"trap 'exit 0' TERM; echo \"$BUILD\" >/www/index.html; httpd -f -p {port} -h /www & wait"


@dataclass(frozen=True)
class App:
    """An app's record in the platform's database."""

    name: str
    kind: Literal["application", "database", "compose", "stack"] = "application"
    image: str = ""
    """Empty for an app that the platform builds."""
    program: str = serving(3000)
    """The shell command that a build puts into the image."""
    builds: int = 0
    domains: list[str] = field(default_factory=list)
    """Such as ``http://shop.lab.test``. One with ``https`` redirects plain requests."""
    port: int = 3000
    """Where the proxy sends requests."""
    replicas: int = 1
    variables: list[str] = field(default_factory=list)
    mounts: list[str] = field(default_factory=list)
    """Each is ``VOLUME:TARGET`` or ``/PATH:TARGET``."""
    placement: list[str] | None = None
    """Dokploy's Placement, a stack file's constraints, or those in CapRover's Service Update Override."""
    node_id: str = ""
    """CapRover's Node ID."""
    registry: bool = False
    """Whether builds are pushed. The imitation then loads them on every node, under the same tag."""
    isolated: bool = False
    """Dokploy's isolated deployment: a Compose project has a network of its own."""
    marked: bool = True
    """False for a version before Dokploy 0.31 or CapRover 1.15, which set no labels of their name."""
    both_network_labels: bool = False
    """Dokploy 0.25.1 gave a stack the network labels of both Traefik providers."""


class Response(NamedTuple):
    status: str
    """The HTTP status, or the name of the client's exception."""
    body: str


class Platform(ABC):
    """A platform on the lab's manager. Its state is in a file, so that several processes can use it in turn."""

    name: ClassVar[str]
    network: ClassVar[str]

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.manager = lab.manager

    @abstractmethod
    def install(self) -> None:
        """Starts the platform's own parts."""

    @abstractmethod
    def add_sample(self, database: Database = "stand-in", *, marked: bool = True) -> None:
        """Deploys healthy apps, all on the manager, as on a swarm whose workers joined later."""

    @abstractmethod
    def built_image(self, app: App) -> str:
        """The tag of the app's latest build."""

    @abstractmethod
    def service_name(self, name: str) -> str:
        """The name of an app's service."""

    @abstractmethod
    def apply(self, name: str) -> None:
        """Writes the service and its routes without a build: Dokploy's Reload, or CapRover's Save & Restart."""

    @property
    def records(self) -> Path:
        return self.lab.spec.folder / f"{self.name}.json"

    @property
    def apps(self) -> dict[str, App]:
        records = json.loads(self.records.read_text()) if self.records.exists() else []
        return {record["name"]: App(**record) for record in records}

    def store(self, app: App) -> None:
        self.records.write_text(json.dumps([asdict(one) for one in (self.apps | {app.name: app}).values()], indent=1))
        for url in app.domains:
            self.point(url.partition("://")[2])

    def set(self, name: str, **settings: Any) -> None:
        """Changes stored settings. They take effect at the next deploy."""
        self.store(replace(self.apps[name], **settings))

    def create(self, app: App) -> None:
        self.store(app)
        self.deploy(app.name)

    def deploy(self, name: str) -> None:
        """Like the platforms, it does not wait for the new tasks."""
        if not self.apps[name].image:
            self.build(name)
        self.apply(name)

    def build(self, name: str) -> None:
        """Makes a new image on the manager."""
        self.set(name, builds=self.apps[name].builds + 1)
        app = self.apps[name]
        self.make_image(self.built_image(app), app.program, build=self.page(name), everywhere=app.registry)

    def page(self, name: str) -> str:
        """What the latest build of an app responds with."""
        return f"{name} build {self.apps[name].builds}"

    def make_image(self, tag: str, program: str, *, build: str = "", everywhere: bool = False) -> None:
        """``everywhere`` imitates a public image, which any node could pull."""
        container = self.manager.docker("create", f"--env=BUILD={build or tag}", BOX, "sh", "-c", program).strip()
        self.manager.docker("commit", container, tag)
        self.manager.docker("rm", container)
        if everywhere:
            archive = self.lab.spec.folder / "image.tar"
            self.manager.docker("save", "-o", str(archive), tag)
            self.load_everywhere(archive)

    def load_everywhere(self, archive: Path) -> None:
        for node in self.lab.engines:
            node.docker("load", "-i", str(archive))

    def database(self, name: str, volume: str, kind: Database = "stand-in") -> App:
        """Puts a database's image on all nodes, and returns its record."""
        app = App(name, kind="database", image=_STAND_IN, mounts=[f"{volume}:{DATA}"])
        if kind == "postgres":
            self.load_everywhere(database_images.archive())
            variables = ["TASK={{.Task.ID}}", "WITNESS=/tmp", "PACE=2"]
            return replace(app, image=database_images.IMAGES["postgres"], variables=variables)
        if not self.manager.docker("images", "-q", _STAND_IN):
            self.make_image(_STAND_IN, serving(5432), everywhere=True)
        return app

    def node_id(self, node: str) -> str:
        return self.lab.nodes[node].docker("info", "--format={{.Swarm.NodeID}}").strip()

    def write(self, path: str, text: str, mode: str = "644") -> None:
        """Replaces a file on the manager at once, because a proxy may be watching it."""
        script = 'mkdir -p "${1%/*}"; cat >"$1.new"; chmod "$2" "$1.new"; mv "$1.new" "$1"'
        self.manager.run("sh", "-ec", script, "sh", path, mode, stdin=text)

    def point(self, host: str) -> None:
        line = f"{self.manager.address} {host}"
        self.manager.run("sh", "-c", 'grep -qxF "$1" /etc/hosts || echo "$1" >>/etc/hosts', "sh", line)

    def trusted_certificate(self) -> str:
        """Returns a certificate for all sites, with its key. The manager then trusts its issuer, and no other."""
        authority = Authority()
        self.write("/etc/ssl/certs/ca-certificates.crt", authority.pem)
        return authority.issue(f"*.{DOMAIN}")

    @property
    def endpoint_mode(self) -> str:
        """The platforms use virtual IPs, which carry traffic only in a lab with ``nat``."""
        return "vip" if self.lab.spec.nat else "dnsrr"

    def live_service(self, name: str) -> Spec | None:
        services: Any = self.manager.api("GET", "/services")
        return next((service for service in services if service["Spec"]["Name"] == name), None)

    def send(self, spec: Spec) -> None:
        """Creates a service, or replaces its spec."""

        def is_sent() -> bool:
            live = self.live_service(spec["Name"])
            path = f"{live['ID']}/update?version={live['Version']['Index']}" if live else "create"
            self.manager.api("POST", f"/services/{path}", spec)
            return True

        try:
            is_sent()
        except EngineError as error:
            if "out of sequence" not in str(error):
                raise
            wait_for(is_sent, f"an update of {spec['Name']}", TIMEOUT)

    def tasks(self, name: str) -> list[Spec]:
        """The tasks of an app, the newest first."""
        service = self.live_service(self.service_name(name))
        tasks: Any = self.manager.api("GET", "/tasks")
        own = [task for task in tasks if service and task["ServiceID"] == service["ID"]]
        return sorted(own, key=lambda task: task["CreatedAt"], reverse=True)

    def running_tasks(self, name: str) -> list[Spec]:
        return [task for task in self.tasks(name) if task["Status"]["State"] == task["DesiredState"] == "running"]

    def request(self, url: str) -> Response:
        """Asks for a page from the manager, with a client that is not dnet-tui's."""
        status, _, body = self.manager.run(sys.executable, "-Sc", _REQUEST, url).strip().partition(" ")
        return Response(status, body)

    def wait_healthy(self, name: str, timeout: float = TIMEOUT) -> None:
        """Waits until the tasks of the current spec run, and each domain serves the latest build."""
        app = self.apps[name]

        def is_running() -> bool:
            service = self.live_service(self.service_name(name))
            tasks = self.running_tasks(name)
            wanted = service["Spec"]["TaskTemplate"] if service else {}
            keys = ("ContainerSpec", "ForceUpdate")
            current = [task for task in tasks if all(task["Spec"].get(key) == wanted.get(key) for key in keys)]
            return len(current) == len(tasks) == app.replicas

        def serves(url: str) -> bool:
            response = self.request(url)
            return response.status == "200" and (bool(app.image) or response.body == self.page(name))

        if app.kind != "compose":
            wait_for(is_running, f"the tasks of {name}", timeout)
        wait_for(lambda: all(map(serves, app.domains)), f"the domains of {name}", timeout)

    def create_on_manager(self, *apps: App) -> None:
        """Deploys apps while the other nodes take no tasks, and waits for them."""
        others = [node.name for node in self.lab.engines if node is not self.manager]
        for node in others:
            self.manager.docker("node", "update", "--availability=pause", node)
        try:
            for app in apps:
                self.create(app)
            for app in apps:
                self.wait_healthy(app.name)
        finally:
            for node in others:
                self.manager.docker("node", "update", "--availability=active", node)


def mounts_of(entries: list[str]) -> list[Spec]:
    pairs = [entry.split(":") for entry in entries]
    return [
        {"Type": "bind" if source.startswith("/") else "volume", "Source": source, "Target": target}
        for source, target in pairs
    ]

"""The reads that rules ask for. A query is a value, so equal queries are fetched once. None changes anything."""

from __future__ import annotations

import asyncio
import contextlib
import json
import tarfile
from dataclasses import dataclass, replace
from typing import Any, BinaryIO, ClassVar, cast

from backends.change.cli.credentials import registry_auth
from backends.change.cli.flag_error import BadCommand
from backends.change.service.logins import has_login
from backends.change.service.registry import LookupFailure, look_up
from backends.change.steps import Recorder
from backends.diagnosis.faults.view import NetworkState
from backends.model import Container, Key, Kind, Network, Secret
from backends.model.api import ENGINE, Capability, LogOptions
from backends.model.spec import Spec, nested
from backends.nodes.cluster_api import Cluster
from backends.nodes.listeners import listeners, tables_on_node
from backends.nodes.swarm_ports import GOSSIP_PORT
from backends.state.feed.past_events import buffered_events
from backends.util import quoting
from backends.util.errors import BackendError, NotFound
from backends.util.escapes import last_state, strip

#: A stack trace may have hundreds of lines, or be one long line of JSON.
_LOG_LINES, _MAX_LINE = 400, 16_000
_MAX_CONTENT = 16_384
#: Seconds to wait for a TCP connection.
_PORT_TIMEOUT = 0.5
#: The addresses that each TCP port is bound to.
Bindings = dict[int, tuple[str, ...]]


@dataclass(frozen=True)
class Query[T]:
    """``T`` must be a type that msgspec can convert to and from JSON."""

    node_id: str
    """The node that must be reachable; empty if any manager can answer."""

    subject: ClassVar[str]
    """Completes "Access to NODE would show …"."""

    async def fetch(self, cluster: Cluster) -> T:
        """Raises ``BackendError``."""
        raise NotImplementedError


@dataclass(frozen=True)
class InspectQuery(Query[dict[str, Any]]):
    """Like ``docker inspect``. The answer is empty if the object does not exist."""

    kind: Kind
    id: str

    @property
    def subject(self) -> str:  # type: ignore[override]
        return (
            "its container's state, health check output and files"
            if self.kind is Kind.CONTAINER
            else f"its {self.kind.value}"
        )

    async def fetch(self, cluster: Cluster) -> Spec:
        engine = await cluster.engine_at(self.node_id)
        id = f"{self.node_id}/{self.id}" if self.kind in (Kind.IMAGE, Kind.VOLUME) else self.id
        try:
            return cast("Spec", await engine.inspect(Key(self.kind, id)))
        except NotFound:
            return {}


@dataclass(frozen=True)
class RoutedPortsQuery(Query[dict[int, str]]):
    """The ports of a service that the proxies' files name, each with a host that leads to it."""

    service_id: str

    subject = "its routes"

    async def fetch(self, cluster: Cluster) -> dict[int, str]:
        paths = (await cluster.read_routing(cluster.snapshot)).paths
        own = [path for path in paths if path.port and path.backend == Key(Kind.SERVICE, self.service_id)]
        return {path.port: path.place for path in reversed(own)}


@dataclass(frozen=True)
class LogQuery(Query[tuple[str, ...]]):
    """The last lines of a task's or container's log."""

    kind: Kind
    id: str

    subject = "its log"

    async def fetch(self, cluster: Cluster) -> tuple[str, ...]:
        return tuple(text for _, text in await TimedLogQuery(self.node_id, self.kind, self.id).fetch(cluster))


@dataclass(frozen=True)
class TimedLogQuery(Query[tuple[tuple[float | None, str], ...]]):
    """Like ``LogQuery``, with the time of each line by its node's clock."""

    kind: Kind
    id: str

    subject = "its log"

    async def fetch(self, cluster: Cluster) -> tuple[tuple[float | None, str], ...]:
        source = await cluster.engine_at(self.node_id) if self.node_id else cluster
        async with source.logs(Key(self.kind, self.id), LogOptions(follow=False, tail=_LOG_LINES)) as batches:
            lines = [line async for batch in batches for line in batch.lines if line.stream != ENGINE]
        plain = ((line.time, strip(last_state(line.text[:_MAX_LINE]))) for line in lines[-_LOG_LINES:])
        return tuple((time, text) for time, text in plain if text.strip())


@dataclass(frozen=True)
class LastRun:
    started: float | None = None
    exit_code: int | None = None
    was_oom_killed: bool = False


@dataclass(frozen=True)
class LastRunQuery(Query[LastRun]):
    """The run of a container that ended at ``finished``. After a restart, only the engine's last events tell."""

    container_id: str
    finished: float

    subject = "its last exit"

    async def fetch(self, cluster: Cluster) -> LastRun:
        engine, run = await cluster.engine_at(self.node_id), LastRun()
        events = await buffered_events(engine, self.node_id, cluster.clock())
        for event in (one for one in events if one.id == self.container_id):
            if event.action == "start":
                run = LastRun(event.time)
            elif event.action == "oom":
                run = replace(run, was_oom_killed=True)
            elif event.action == "die" and event.time >= self.finished - 0.05:
                code = event.attributes.get("exitCode", "")
                return replace(run, exit_code=int(code) if code.isdecimal() else None)
        return LastRun()


@dataclass(frozen=True)
class ContainerFile:
    exists: bool = False
    is_directory: bool = False
    mode: int = 0
    uid: int = 0
    gid: int = 0
    size: int = 0
    start: bytes = b""
    """The first bytes of a regular file."""


@dataclass(frozen=True)
class FileQuery(Query[ContainerFile]):
    """A path in a container, running or not, with its mounts. Symbolic links are followed."""

    container_id: str
    path: str

    subject = "the files of its container"

    async def fetch(self, cluster: Cluster) -> ContainerFile:
        engine = await cluster.engine_at(self.node_id)
        try:
            if stat := await engine.path_stat(self.container_id, self.path):
                return await engine.read_files(self.container_id, stat.target or self.path, _first_entry)
        except NotFound:
            pass
        await engine.inspect(Key(Kind.CONTAINER, self.container_id))  # the 404 may have been for the container
        return ContainerFile()


def _first_entry(stream: BinaryIO) -> ContainerFile:
    with tarfile.open(fileobj=stream, mode="r|") as archive:
        if (entry := archive.next()) is None:
            return ContainerFile(True)
        content = archive.extractfile(entry) if entry.isreg() else None
        start = content.read(_MAX_CONTENT) if content else b""
        return ContainerFile(True, entry.isdir(), entry.mode & 0o7777, entry.uid, entry.gid, entry.size, start)


@dataclass(frozen=True)
class ApiPathQuery(Query[Any]):
    path: str

    subject = "the local images and containers"

    async def fetch(self, cluster: Cluster) -> Any:
        return await (await cluster.engine_at(self.node_id)).call("GET", self.path)


@dataclass(frozen=True)
class RegistryAnswer:
    error: str = ""
    platforms: tuple[str, ...] = ()
    used_login: bool = False

    @property
    def failure(self) -> LookupFailure | None:
        return LookupFailure.of(BackendError(self.error)) if self.error else None


@dataclass(frozen=True)
class RegistryQuery(Query[RegistryAnswer]):
    """Asks anonymously. If that is denied, a manager repeats it with the user's login, which no worker gets to see."""

    image: str

    subject = "whether the registry is reachable"

    async def fetch(self, cluster: Cluster) -> RegistryAnswer:
        answer = await self._look_up(cluster, {})
        if answer.failure is LookupFailure.DENIED and not self.node_id:
            with contextlib.suppress(BadCommand):
                headers = {"X-Registry-Auth": await asyncio.to_thread(registry_auth, self.image, may_prompt=False)}
                return await self._look_up(cluster, headers) if has_login(headers) else answer
        return answer

    async def _look_up(self, cluster: Cluster, headers: dict[str, str]) -> RegistryAnswer:
        recorder = Recorder(await cluster.engine_at(self.node_id))
        listed = nested(await look_up(recorder, self.image, headers), "Platforms") or ()
        platforms = {f"{one.get('os', '')}/{one.get('architecture', '')}" for one in listed} - {"unknown/unknown"}
        error = recorder.unresolved.get(self.image)
        return RegistryAnswer(error.original if error else "", tuple(sorted(platforms)), bool(headers))


@dataclass(frozen=True)
class LocalNetworksQuery(Query[tuple[Network, ...]]):
    subject = "the local networks"

    async def fetch(self, cluster: Cluster) -> tuple[Network, ...]:
        listed = await (await cluster.engine_at(self.node_id)).list(Kind.NETWORK)
        return tuple(one for one in listed if isinstance(one, Network))


@dataclass(frozen=True)
class NodeOutputQuery(Query[str]):
    """The output of a read-only command on a node."""

    command: tuple[str, ...]

    subject = "the host paths"

    async def fetch(self, cluster: Cluster) -> str:
        if cluster.nodes is None:
            return ""
        return (await cluster.nodes.run(self.node_id, quoting.join(self.command))).stdout.decode(errors="replace")


@dataclass(frozen=True)
class RunningContainersQuery(Query[tuple[Container, ...]]):
    subject = "the other containers"

    async def fetch(self, cluster: Cluster) -> tuple[Container, ...]:
        listed = await (await cluster.engine_at(self.node_id)).list(Kind.CONTAINER, {"status": ["running"]})
        return tuple(one for one in listed if isinstance(one, Container))


@dataclass(frozen=True)
class SecretNamesQuery(Query[tuple[str, ...]]):
    subject = "the swarm's secrets"

    async def fetch(self, cluster: Cluster) -> tuple[str, ...]:
        return tuple(secret.name for secret in await cluster.engine.list(Kind.SECRET) if isinstance(secret, Secret))


@dataclass(frozen=True)
class TaskHistoryQuery(Query[list[dict[str, Any]]]):
    service_id: str

    subject = "its earlier tasks"

    async def fetch(self, cluster: Cluster) -> list[Spec]:
        params = {"filters": json.dumps({"service": [self.service_id]})}
        return cast("list[Spec]", await cluster.engine.call("GET", "/tasks", params=params))


@dataclass(frozen=True)
class GossipPortQuery(Query[str]):
    """Answers ``NodeContact.port`` for the node ``target``, without a login."""

    target: str

    subject = "whether its node answers"

    async def fetch(self, cluster: Cluster) -> str:
        snapshot = cluster.snapshot
        address = NetworkState(snapshot).address(self.target)
        if not address or cluster.engine.link.lacks(Capability.TCP, snapshot.engine):
            return ""
        try:
            async with asyncio.timeout(_PORT_TIMEOUT):
                (await cluster.engine.link.connect(address, GOSSIP_PORT)).close()
        except TimeoutError:
            return "silent"
        except BackendError as error:
            original = repr(error.__cause__).lower()  # of the socket, or of sshd
            is_silent = isinstance(error.__cause__, OSError) or "route" in original
            return "refused" if "refused" in original else "silent" * is_silent
        return "open"


@dataclass(frozen=True)
class ListenersQuery(Query[Bindings | None]):
    """Needs a login on the node, but not root. ``None`` if the container does not run."""

    container_id: str

    subject = "the listening ports"

    async def fetch(self, cluster: Cluster) -> Bindings | None:
        container = await InspectQuery(self.node_id, Kind.CONTAINER, self.container_id).fetch(cluster)
        if not (pid := nested(container, "State", "Pid")):  # a task reports it only when it is healthy
            return None
        tables = await tables_on_node(cluster.nodes, self.node_id, int(pid)) if cluster.nodes else ""
        return dict(listeners(tables)) if tables else None

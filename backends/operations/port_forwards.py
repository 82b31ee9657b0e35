"""Forwards a port on ``localhost`` to a port of a container on any node.

Normally, dnet-tui opens the connection from the container's node, so nothing needs to be installed in the container.
Some ports are reachable only from inside the container or over an overlay network. For those, a program such as
``socat`` relays the data from within the container's network namespace.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import shlex
import socket
import struct
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from errno import EADDRNOTAVAIL
from ipaddress import ip_address

from backends.engine.exec import HijackedExec
from backends.engine.pipes import PlainPipe, relay
from backends.model import Container, Key, Kind, LinkState, Snapshot
from backends.model.api import ExecRequest, ExecSession, Json, TcpPipe
from backends.model.spec import as_object, nested
from backends.nodes import socket_owner
from backends.nodes.cluster_api import Cluster
from backends.nodes.listeners import SOCKET_TABLES, listeners, tables_on_node
from backends.state.relations import relations
from backends.util import own_container
from backends.util.errors import BackendError, NotFound, TimedOut, Unreachable
from backends.util.wording import bracketed, listing

#: The network through which swarm containers reach the outside; their inspect output omits it.
_GATEWAY = "docker_gwbridge"
#: Limits in bytes and seconds for commands in the container, whose programs are untrusted.
_MAX_OUTPUT, _COMMAND_TIMEOUT = 4 << 20, 10.0
#: Programs that can connect stdin and stdout to a port, in order of preference.
_TOOLS = ("socat", "nc", "bash")
#: bash cannot half-close, so after the input ends the remaining output gets 30 seconds.
_BASH = 'exec 3<>"/dev/tcp/$0/$1" 4<&0; { cat <&4 >&3; sleep 30; kill $$; } & cat <&3; kill $!'
#: Lower local ports are privileged.
_FIRST_UNPRIVILEGED_PORT = 1024


class PortsSwapped(Unreachable):
    """Raised if the user appears to have swapped the local port and the container port of a port forward.

    The container listens on the number given as the local port, but not on the one given as the container port.
    """


class RelayPipe:
    """A ``TcpPipe`` that reaches a container's port through the stdin and stdout of a program such as ``socat``."""

    def __init__(self, session: ExecSession) -> None:
        self._session = session
        self._closing: asyncio.Task[None] | None = None
        self.write, self.write_eof = session.write, session.write_eof

    async def read(self) -> bytes:
        if not isinstance(self._session, HijackedExec):
            return await self._session.read()
        while True:
            stream, data = await self._session.read_stream()
            if stream == "stdout" or not data:
                return data

    def close(self) -> None:
        self._closing = asyncio.ensure_future(self._session.close())


@dataclass(frozen=True, slots=True)
class ForwardRoute:
    """How a port forward reaches a container: directly at ``address``, or through a program such as ``socat``.

    ``command`` is that program's command line. The program runs on the container's node if ``on_node`` is true, and
    otherwise in the container.
    """

    description: str
    address: str = ""
    command: tuple[str, ...] = ()
    on_node: bool = False


_BY_NODE = "directly from its node"


class Dialer:
    """Opens connections to one TCP port of a container."""

    def __init__(self, cluster: Cluster, container: Container, port: int) -> None:
        self._cluster, self.container, self._port = cluster, container, port
        self.route: ForwardRoute | None = None
        self._attachment: tuple[str, Json] | None = None
        """The container's ID, PID and network settings, as last inspected. If they change, the cached ``route`` is
        discarded.
        """

    @property
    def description(self) -> str:
        """How this port forward reaches the container, such as ``via socat in the container``; empty if unknown."""
        return self.route.description if self.route is not None else ""

    async def check(self, local: int) -> str:
        """Checks that the container's port can be forwarded. Returns how it is reached, such as ``directly from its
        node``.

        Does not connect to the port, because some servers accept only one client. ``local`` is the local port; it is
        used only to detect that the user has swapped the two ports.
        """
        inspected, pid = await self._inspect()
        open_ports = await self._open_ports(pid)
        if open_ports is not None and self._port not in open_ports and local in open_ports:
            raise PortsSwapped(
                f"Nothing in the container listens on TCP port {self._port}, but something listens on port {local}.",
                hint=f"The two ports may be swapped. Try: --port {local} --local {self._port}",
            )
        bound = ("0.0.0.0",) if open_ports is None else open_ports.get(self._port, ())
        addresses = await self._addresses(inspected)
        if addresses and any(address in addresses or ip_address(address).is_unspecified for address in bound):
            return _BY_NODE
        self.route = await self._find_relay(pid, open_ports)
        return self.route.description

    async def dial(self) -> TcpPipe:
        """Opens a TCP connection to the container's port. Raises ``BackendError``.

        If Swarm has replaced the container's task, connects to the new task's container.
        """
        self.container = successor(self._cluster.snapshot, self.container)
        inspected, pid = await self._inspect()
        if self.route is not None:
            with contextlib.suppress(BackendError):
                return await self._connect_via(self.route)
            self.route = None  # the server may listen on another address now
        for address in await self._addresses(inspected):
            route = ForwardRoute(_BY_NODE, address)
            with contextlib.suppress(BackendError):
                pipe = await self._connect_via(route)
                self.route = route
                return pipe
        self.route = await self._find_relay(pid, await self._open_ports(pid))
        return await self._connect_via(self.route)

    async def _inspect(self) -> tuple[dict[str, Json], str]:
        """Returns the container's inspect data and PID. Raises ``NotFound`` or ``Unreachable``."""
        snapshot, node_id = self._cluster.snapshot, self.container.node_id
        if (link := snapshot.links.get(node_id)) is not None and link.state is not LinkState.LIVE:
            name = snapshot.node_name(node_id)
            raise Unreachable(f"{name} is not connected.", hint=link.problem, nodes=(name,))
        try:
            inspected = await self._cluster.inspect(self.container.key)
        except TimedOut as error:
            hint = "Docker locks a container during a file copy. If none is running, the engine may be hung."
            raise TimedOut("Inspecting the container timed out.", hint=hint, original=error.original) from error
        state = inspected.get("State") if isinstance(inspected, dict) else None
        if not isinstance(inspected, dict) or not isinstance(state, dict) or not state.get("Running"):
            raise NotFound("The container is not running, so its port cannot be forwarded.", status=409)
        pid = str(int(str(state.get("Pid") or 0)))
        attachment = (f"{self.container.id} {pid}", nested(inspected, "NetworkSettings", "Networks"))
        if attachment != self._attachment:  # the old address or PID may belong to another container now
            self.route, self._attachment = None, attachment
        return inspected, pid

    async def _connect_via(self, route: ForwardRoute) -> TcpPipe:
        nodes, node_id = self._cluster.nodes, self.container.node_id
        if route.address:
            assert nodes is not None
            return await nodes.connect(node_id, route.address, self._port)
        request = ExecRequest(route.command, tty=False, internal=True)
        if route.on_node and nodes is not None:
            return RelayPipe(await nodes.shell(node_id, request))
        return RelayPipe(await self._cluster.exec(self.container.key, request))

    async def _addresses(self, inspected: dict[str, Json]) -> list[str]:
        """Returns the container's IP addresses that its node can connect to.

        These are its addresses on bridge networks, including ``docker_gwbridge``. A node cannot reach overlay
        addresses.
        """
        if self._cluster.nodes is None:
            return []
        if self.container.network_mode == "host":
            return ["127.0.0.1"]
        endpoints = as_object(nested(inspected, "NetworkSettings", "Networks"))
        addresses = [
            str(end["IPAddress"]) for end in endpoints.values() if isinstance(end, dict) and end.get("Gateway")
        ]
        with contextlib.suppress(BackendError):
            engine = await self._cluster.engine_at(self.container.node_id)
            gateway = await engine.call("GET", f"/networks/{_GATEWAY}")
            endpoint = as_object(nested(gateway, "Containers", self.container.id))
            addresses.append(str(endpoint.get("IPv4Address", "")).partition("/")[0])
        return [address for address in addresses if address]

    async def _open_ports(self, pid: str) -> Mapping[int, tuple[str, ...]] | None:
        """Returns the container's listening TCP ports, each with the addresses it is bound to.

        Returns ``None`` if the socket table can be read neither on the node nor in the container.
        """
        table, nodes = "", self._cluster.nodes
        if nodes is not None:
            with contextlib.suppress(BackendError):
                table = await tables_on_node(nodes, self.container.node_id, pid)
        if self._port not in listeners(table):  # a sandboxed runtime hides its sockets from the node
            with contextlib.suppress(BackendError):
                table += await self._output("sh", "-c", SOCKET_TABLES.format("self"))
        return listeners(table) if "local_address" in table else None

    async def _find_relay(self, pid: str, open_ports: Mapping[int, tuple[str, ...]] | None) -> ForwardRoute:
        """Finds a program, such as ``socat``, that can reach the forwarded port from inside the container."""
        nodes, ports_known, open_ports = self._cluster.nodes, open_ports is not None, open_ports or {}
        if ports_known and self._port not in open_ports:
            others = listing([str(port) for port in sorted(open_ports)], 8)
            raise Unreachable(
                f"Nothing in the container listens on TCP port {self._port}.",
                hint=f"It listens on {others}." if others else "It has no listening ports.",
            )
        address = open_ports.get(self._port, ("127.0.0.1",))[0]
        if ip_address(address).is_unspecified:
            address = "127.0.0.1"
        names = " || ".join(f"command -v {name}" for name in _TOOLS)
        with contextlib.suppress(BackendError):
            tool = (await self._output("sh", "-c", names)).strip().rpartition("/")[2]
            if tool in _TOOLS:
                return ForwardRoute(f"via {tool} in the container", command=_relay_command(tool, address, self._port))
        if nodes is not None and (await nodes.run(self.container.node_id, "id -u")).stdout.strip() == b"0":
            args = ("nsenter", "-t", pid, "-n", *_relay_command("bash", address, self._port))
            return ForwardRoute("via nsenter on its node", command=(shlex.join(args),), on_node=True)
        where = f" is open on {address} only" if ports_known else " is unreachable from outside"
        raise Unreachable(
            f"TCP port {self._port}{where}, and the image has none of {listing(_TOOLS)} to reach it from inside.",
            hint="Have dnet-tui connect to the node as root, so that it can enter the container's network namespace.",
        )

    async def _output(self, *command: str) -> str:
        """Runs a quick command in the container and returns its output.

        Raises ``BackendError`` if the command cannot be run, takes too long or prints too much.
        """
        request = ExecRequest(command, tty=False, stdin=False, internal=True)
        session = await self._cluster.exec(self.container.key, request)
        pipe, output = RelayPipe(session), b""
        try:
            async with asyncio.timeout(_COMMAND_TIMEOUT):
                while data := await pipe.read():
                    output += data
                    if len(output) > _MAX_OUTPUT:
                        raise Unreachable(f"{command[0]} in the container wrote more than {_MAX_OUTPUT >> 20} MiB.")
        except TimeoutError as error:
            raise TimedOut(f"{command[0]} in the container did not finish within {_COMMAND_TIMEOUT:g} s.") from error
        finally:
            await session.close()
        return output.decode("utf-8", "replace")


def _relay_command(tool: str, address: str, port: int) -> tuple[str, ...]:
    if tool == "bash":
        return ("bash", "-c", _BASH, address, str(port))
    if tool == "nc":
        return ("nc", address, str(port))
    return ("socat", "-t30", "-", f"TCP:{bracketed(address)}:{port}")


@dataclass(frozen=True, slots=True)
class Forward:
    id: int
    name: str
    """Display name of the container, e.g. ``web.1``."""
    node_id: str
    port: int
    address: str
    """Local address to listen on."""
    local: int
    route: str = ""
    """How the container's port is reached, such as ``via socat in the container``."""
    users: frozenset[int] | None = None
    """IDs of the users who may connect; ``None`` if unrestricted."""
    loopback: bool = True
    """True if the local port is bound only to loopback addresses, so other machines cannot connect."""
    refused: int = 0
    """Number of connections refused because they came from an unauthorized user."""
    last_refused: bool = False
    """True if the most recent connection was refused because it came from an unauthorized user."""
    active: int = 0
    """Number of open connections."""
    total: int = 0
    sent: int = 0
    received: int = 0
    problem: str = ""
    """Why the last connection failed; empty if it succeeded."""

    @property
    def listen_address(self) -> str:
        """Local address and port, e.g. ``127.0.0.1:8080``."""
        return f"{bracketed(self.address)}:{self.local}"

    @property
    def access(self) -> str:
        """Who may connect to the local port, as display text such as ``alice only``."""
        if self.users is not None:
            return f"{listing(sorted(map(socket_owner.user_name, self.users)))} only"
        return "every user of this machine" if self.loopback else "everyone who can reach this address"


class _CountingPipe(PlainPipe):
    """The client's connection to a forwarded local port. Counts the bytes in both directions."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, count: Callable[[int, int], None]
    ) -> None:
        super().__init__(reader, writer)
        self._count = count

    async def read(self) -> bytes:
        data = await super().read()
        self._count(len(data), 0)
        return data

    async def write(self, data: bytes) -> None:
        self._count(0, len(data))
        await super().write(data)


class Forwards:
    """Manages this process's forwards from local ports to container ports."""

    def __init__(self, cluster: Cluster, on_problem: Callable[[Forward], None] = lambda _: None) -> None:
        """Creates an empty set of port forwards.

        ``on_problem`` is called when a connection through a forwarded port fails or is refused. It is not called again
        if the same error repeats.
        """
        self._cluster, self._on_problem = cluster, on_problem
        self.open: dict[int, Forward] = {}
        self._ids = itertools.count(1)
        self._servers: dict[int, asyncio.Server] = {}
        self._clients: set[asyncio.StreamWriter] = set()

    async def add(
        self, key: Key, name: str, port: int, local: int = 0, address: str = "127.0.0.1", *, all_users: bool = False
    ) -> Forward:
        """Starts forwarding a local port to a port of a container. ``key`` identifies the container or its task.

        ``port`` is the container's port, and ``local`` is the local port. By default, the local port has the same
        number, plus 8000 if the number is below 1024. If the default port is taken, any free port is used.

        If ``address`` is a loopback address, only the current user may connect, unless ``all_users`` is set.

        Raises ``BackendError`` if the container's port is not open or the requested local port is in use.
        """
        # If dnet-tui runs in a container with its own network, the port must be published with ``docker run -p``.
        # Published ports do not reach a listener on the container's loopback address.
        if address not in ("0.0.0.0", "::") and (lacking := own_container.hint(own_container.HostResource.NETWORK)):
            raise Unreachable(lacking)
        container = await container_at(self._cluster, key)
        dialer = Dialer(self._cluster, container, port)
        route = await dialer.check(local)
        id = next(self._ids)

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await self._serve(id, dialer, reader, writer)

        server = await _listen(serve, address, (local,) if local else _default_ports(port, self._cluster))
        self._servers[id] = server
        bound = [listener.getsockname() for listener in server.sockets]
        loopback = all(ip_address(host).is_loopback for host, *_ in bound)
        users = socket_owner.allowed_users() if loopback and socket_owner.SUPPORTED and not all_users else None
        self.open[id] = Forward(id, name, container.node_id, port, address, bound[0][1], route, users, loopback)
        return self.open[id]

    def end(self, id: int) -> None:
        """Closes the local port of the forward ``id``. Established connections stay open."""
        if self.open.pop(id, None) is not None:
            self._servers[id].close()

    def close(self) -> None:
        for id in tuple(self.open):
            self.end(id)
        for writer in tuple(self._clients):
            writer.close()

    def _add_counts(self, id: int, *, active: int = 0, total: int = 0, sent: int = 0, received: int = 0) -> None:
        forward = self.open.get(id)
        if forward is not None:
            self.open[id] = replace(
                forward,
                active=forward.active + active,
                total=forward.total + total,
                sent=forward.sent + sent,
                received=forward.received + received,
            )

    def _update(self, forward: Forward) -> None:
        before, self.open[forward.id] = self.open[forward.id], forward
        if forward.problem not in ("", before.problem):
            self._on_problem(forward)

    def _is_allowed(self, forward: Forward, writer: asyncio.StreamWriter) -> bool:
        """Returns whether the local user who opened this connection may use the port forward.

        If the forward is limited to certain users, an unidentified user is refused. The reason for a refusal is
        recorded on ``forward``.
        """
        if forward.users is None:
            return True
        peer, local = writer.get_extra_info("peername"), writer.get_extra_info("sockname")
        uid = socket_owner.peer_user(peer, local) if peer and local else None
        if uid in forward.users:
            return True
        whose = "from an unidentified user" if uid is None else f"from {socket_owner.user_name(uid)}"
        problem = (
            f"A connection {whose} was refused: the port is limited to {forward.access}. Allow it with --all-users."
        )
        self._update(replace(forward, refused=forward.refused + 1, last_refused=True, problem=problem))
        return False

    async def _serve(self, id: int, dialer: Dialer, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # Checked first: once the client has closed its socket, the kernel no longer reports its owner.
        if id not in self.open or not self._is_allowed(self.open[id], writer):
            writer.transport.abort()
            return
        self._clients.add(writer)
        self._add_counts(id, active=1, total=1)
        pipe, problem = None, ""
        try:
            pipe = await dialer.dial()
            await relay(
                _CountingPipe(
                    reader, writer, lambda sent, received: self._add_counts(id, sent=sent, received=received)
                ),
                pipe,
            )
        except BackendError as error:
            problem = error.with_hint
        except ConnectionAbortedError:
            problem = f"The connection to {self._cluster.snapshot.node_name(dialer.container.node_id)} was lost."
        except OSError:
            pass  # either side aborted the connection
        finally:
            if problem and pipe is not None:
                _reset(writer)
            self._add_counts(id, active=-1)
            if id in self.open:
                self._update(replace(self.open[id], problem=problem, last_refused=False, route=dialer.description))
            self._clients.discard(writer)
            writer.close()
            if pipe is not None:
                pipe.close()


def _default_ports(port: int, cluster: Cluster) -> tuple[int, ...]:
    """Returns the local ports to try. A published port may have no listener, but NAT rules take its traffic."""
    default = port if port >= _FIRST_UNPRIVILEGED_PORT else port + 8000
    snapshot, on_node = cluster.snapshot, cluster.nodes is not None and cluster.nodes.local
    here = (each for each in relations(snapshot).ports if each.mode == "ingress" or snapshot.node_id in each.node_ids)
    return (0,) if on_node and any((each.port, each.protocol) == (default, "tcp") for each in here) else (default, 0)


def _reset(writer: asyncio.StreamWriter) -> None:
    """Aborts a connection with a TCP reset, so that the client can tell that the data it received is incomplete."""
    with contextlib.suppress(OSError):
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    writer.transport.abort()


async def _listen(
    serve: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]], address: str, ports: Sequence[int]
) -> asyncio.Server:
    """Starts a TCP server on the first of ``ports`` that is free. Raises ``Unreachable`` if none is."""
    for port in ports:
        try:
            return await asyncio.start_server(serve, address, port)
        except (OSError, UnicodeError) as error:
            failed = error
    number = int(getattr(failed, "errno", None) or 0)  # negative for name resolution errors
    if number <= 0 or number == EADDRNOTAVAIL:
        raise Unreachable(f"{address} is not an address of this machine.", original=str(failed))
    raise Unreachable(
        f"{address} port {ports[-1]} cannot be used here: {os.strerror(number).lower()}.",
        hint="Omit the local port to use a free one." if ports[-1] else "",
        original=str(failed),
    )


async def container_at(cluster: Cluster, key: Key) -> Container:
    """Returns the container for ``key``, which identifies either a container or a task.

    Asks the node's engine if a task's container is not in the snapshot yet. Raises ``BackendError``.
    """
    snapshot = cluster.snapshot
    container = snapshot.containers.get(key.id)
    task = snapshot.tasks.get(key.id) if key.kind is Kind.TASK else None
    if container is None and task is not None and task.container_id:
        engine = await cluster.engine_at(task.node_id)
        listed = await engine.list(Kind.CONTAINER, {"id": [task.container_id]})
        container = next((item for item in listed if isinstance(item, Container)), None)
    if container is None:
        raise NotFound("The container no longer exists.", status=404)
    return container


def is_running(snapshot: Snapshot, container: Container) -> bool:
    """Returns whether a container, or the one that Swarm replaced it with, is running or paused."""
    current = snapshot.containers.get(successor(snapshot, container).id)
    return current is not None and current.state in ("running", "paused")


def successor(snapshot: Snapshot, container: Container) -> Container:
    """Returns the running container that Swarm started to replace ``container``.

    Returns ``container`` itself if it is still running, is not part of a service, or has no running replacement.
    """
    current = snapshot.containers.get(container.id)
    slot_name = container.name.removesuffix(f".{container.task_id}")
    if not container.task_id or (current is not None and current.state == "running"):
        return container
    running = (other for other in snapshot.containers.values() if other.state == "running" and other.task_id)
    return next((other for other in running if other.name.removesuffix(f".{other.task_id}") == slot_name), container)

"""Reads the ports on which a container listens."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from backends.nodes.cluster_api import Nodes
from backends.on_node.procfs import socket_rows
from backends.on_node.tables import parse_endpoint
from backends.state.traffic.flow import is_loopback
from backends.util import quoting

#: Docker's embedded DNS server in each container.
_DNS = "127.0.0.11"
#: Prints a process's IPv4 and IPv6 TCP socket tables. The tcp6 file is missing if IPv6 is disabled.
SOCKET_TABLES = "cat /proc/{0}/net/tcp /proc/{0}/net/tcp6 2>/dev/null"
#: The states of a listening TCP socket, and of a UDP socket without a peer.
_LISTENING, _UNCONNECTED = "0A", "07"
#: From here up, Linux gives ports to clients. Their UDP sockets look like a server's.
_FIRST_EPHEMERAL_PORT = 32768
#: Takes pairs of container ID and PID. It skips a PID that is not the container's, and a container on the host's
#: network, whose tables would show the node's own sockets.
_OPEN_PORTS = """
while [ $# -gt 1 ]; do
    id=$1 net=/proc/$2/net cgroup=/proc/$2/cgroup; shift 2
    grep -qsF "$id" "$cgroup" || continue
    if [ "$net/tcp" -ef /proc/1/net/tcp ] || [ "$net/tcp" -ef /proc/self/net/tcp ]; then continue; fi
    echo "container $id"
    grep -hs -e local_address -e ' 0A ' -e ' 07 ' "$net/tcp" "$net/tcp6" "$net/udp" "$net/udp6"
done
"""


def listeners(table: str) -> Mapping[int, tuple[str, ...]]:
    """Parses ``/proc/net/tcp`` and ``tcp6``; returns the bound addresses of each listening TCP port."""
    by_port: dict[int, tuple[str, ...]] = {}
    for address, port in (
        parse_endpoint(local, "little") for local, _, state, _ in socket_rows(table) if state == _LISTENING
    ):
        if address != _DNS:
            by_port[port] = (*by_port.get(port, ()), address)
    return by_port


async def tables_on_node(nodes: Nodes, node_id: str, pid: int | str) -> str:
    """Filters on the node, since a busy container's connections would exceed the output limit."""
    command = f"{SOCKET_TABLES.format(pid)} | grep -e local_address -e ' 0A '"
    return (await nodes.run(node_id, command)).stdout.decode("ascii", "replace")


async def open_ports(
    nodes: Nodes, node_id: str, pids: Mapping[str, int], *, limit: float
) -> dict[str, tuple[int, ...]]:
    """Returns the TCP and UDP ports on which others can reach containers, by container ID.

    ``pids`` has each container's main process. Those whose sockets cannot be read are left out. Needs a login on the
    node, but not root. Raises ``BackendError``.
    """
    pairs = (word for id, pid in pids.items() for word in (id, str(pid)))
    done = await nodes.run(node_id, quoting.join(("sh", "-c", _OPEN_PORTS, "dnet-tui-ports", *pairs)), limit=limit)
    ports = {}
    for section in done.stdout.decode("ascii", "replace").split("container ")[1:]:
        id, _, tables = section.partition("\n")
        if "local_address" in tables:
            ports[id] = tuple(sorted(set(_reachable_ports(tables))))
    return ports


def _reachable_ports(tables: str) -> Iterator[int]:
    for local, _, state, _ in socket_rows(tables):
        address, port = parse_endpoint(local, "little")
        is_server = state == _LISTENING or (state == _UNCONNECTED and port < _FIRST_EPHEMERAL_PORT)
        if is_server and not is_loopback(address):
            yield port

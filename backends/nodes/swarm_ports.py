"""Defines the ports that Swarm needs between nodes, and tests whether they are open.

The test is used when joining a node and by the ``doctor`` and ``trace`` commands. TCP is tested by connecting. UDP and
ESP (IPsec) are tested by sending packets and capturing them on the target node.
"""

from __future__ import annotations

import asyncio
import math
import secrets
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any

from backends.model import Node, Snapshot
from backends.nodes.probe import responses
from backends.util.errors import BackendError, TimedOut, Unsupported

#: Default manager port, and the gossip port of all nodes.
MANAGER_PORT, GOSSIP_PORT = 2377, 7946
#: Names of ports. ``ESP`` stands for encrypted packets, which have no port.
GOSSIP_TCP, GOSSIP_UDP, ESP = f"{GOSSIP_PORT} tcp", f"{GOSSIP_PORT} udp", "ESP"
#: Seconds to wait for a test packet to arrive.
PACKET_TIMEOUT = 1.2
#: For ``run_checks(slow=True)``: how long a target captures packets at most, and the interval between its reports, in
#: seconds. The capture is long enough for two temporary diagnostic tasks to start, one after the other. It is shorter
#: than such a task's time limit and the idle timeout (``SILENCE``) of the script that the task runs.
SLOW_LISTEN, _REPORT_INTERVAL = 80.0, 0.3
#: Source node, target node and the name of a port.
PortCheck = tuple[str, str, str]


def manager_port(node: Node | None) -> int:
    """Returns the port of a manager's swarm API, or the default (2377) if it is unknown."""
    return node.manager.port if node is not None and node.manager is not None else MANAGER_PORT


def data_path_port(snapshot: Snapshot) -> int:
    """Returns the UDP port for the swarm's VXLAN traffic; 4789 by default."""
    return (snapshot.swarm.data_path_port if snapshot.swarm is not None else 0) or 4789


def tcp_ports(manager: int) -> tuple[str, ...]:
    """Returns the TCP ports that Swarm needs on a node, such as ``("2377 tcp", "7946 tcp")``.

    ``manager`` is the node's manager port, or 0 for a worker.
    """
    return (f"{manager} tcp", GOSSIP_TCP) if manager else (GOSSIP_TCP,)


def udp_ports(data_port: int) -> tuple[str, ...]:
    return GOSSIP_UDP, f"{data_port} udp"


def split_port(name: str) -> tuple[int, str]:
    """Splits a string such as ``7946 tcp`` into port number and protocol.

    Returns ``(0, "")`` for a protocol that has no port, such as ``ESP``.
    """
    number, _, protocol = name.partition(" ")
    return int(number) if protocol else 0, protocol


class PortTester:
    """Runs port tests from one machine. Its methods raise ``BackendError`` if the machine cannot run the test.

    The tests are done by a script that dnet-tui has started on the machine. ``request`` is a function that sends a
    request to that script. It returns the response, or ``None`` if none arrives.

    If the script could not be started, omit ``request`` and pass the reason as ``problem``.
    """

    def __init__(self, request: Callable[..., Awaitable[Any]] | None = None, problem: str = "") -> None:
        self._request, self._problem = request, problem
        self.can_send = request is not None

    async def request[Response](self, kind: type[Response], do: str, **values: object) -> Response:
        if self._request is None:
            raise Unsupported(self._problem)
        response: Response | None = await self._request(kind, do, **values)
        if response is None:
            raise TimedOut("no response")
        return response

    async def connect(self, to: Sequence[tuple[str, int]], limit: float) -> Sequence[responses.ConnectResult]:
        """Tries a TCP connection to each (host, port), for up to ``limit`` seconds."""
        return (await self.request(responses.ConnectResults, "connect", to=to, limit=limit)).connected

    async def send(self, packets: Sequence[tuple[str, int, str]]) -> Sequence[str]:
        """Sends a test packet for each (host, port, payload). Returns an error message per packet, or ``""`` if it was
        sent.
        """
        return (await self.request(responses.MarkResults, "mark", to=packets)).problems


def is_data_port(port: str) -> bool:
    """Returns whether a swarm port carries overlay network traffic (VXLAN or ESP).

    That traffic goes to a node's ``--data-path-addr``, if the node has one.
    """
    return not port.endswith("tcp") and port != GOSSIP_UDP


async def run_checks(
    checks: Sequence[PortCheck],
    testers: Mapping[str, PortTester],
    addresses: Mapping[str, str],
    *,
    retry: bool,
    limit: float = PACKET_TIMEOUT,
    slow: bool = False,
    data_addresses: Mapping[str, str] | None = None,
) -> tuple[dict[PortCheck, str], dict[PortCheck, str]]:
    """Tests ports between nodes concurrently. Never raises ``BackendError``.

    Each check is (source node, target node, port), with a port such as ``7946 udp``.

    Returns two dicts, both keyed by check. The first holds the results: ``ok``, ``lost``, ``filtered``, ``refused`` or
    a kernel error. ``filtered`` means that the packet reached the target's interface but not its sockets. The second
    dict says why a check could not run.

    If ``retry`` is set, each packet is sent three times.

    Set ``slow`` if requests may take seconds to reach the nodes. The target could then stop capturing before the source
    has sent its packet. With ``slow``, a packet counts as lost only if the capture is known to have lasted long enough.
    """
    marker, results, sent_at = f"dnet{secrets.token_hex(4)}", dict[PortCheck, str](), dict[str, float]()
    unsent: dict[PortCheck, str] = {}
    requested_at: dict[str, float] = {}
    """When each packet's source node was first asked to send it, keyed by the packet's payload."""
    skipped = {check: "its address is unknown" for check in checks if not addresses[check[1]]}
    connecting, sending, receiving = (dict[str, list[PortCheck]]() for _ in range(3))
    for check in checks:
        if check not in skipped:
            (connecting if check[2].endswith("tcp") else sending).setdefault(check[0], []).append(check)
            if not check[2].endswith("tcp") and testers[check[0]].can_send:
                receiving.setdefault(check[1], []).append(check)
    started = {node: asyncio.Event() for node in receiving}

    def destination(check: PortCheck) -> tuple[str, int]:
        known = data_addresses if data_addresses is not None and is_data_port(check[2]) else addresses
        return known[check[1]], split_port(check[2])[0]

    def text(check: PortCheck) -> str:
        return f"{marker} {check[0]} {check[2]}"

    async def connect(node: str, node_checks: list[PortCheck]) -> None:
        connected = await testers[node].connect(list(map(destination, node_checks)), limit)
        by_destination = {(attempt.host, attempt.port): attempt.result for attempt in connected}
        for check in node_checks:
            if result := by_destination.get(destination(check)):
                results[check] = {"open": "ok", "timed out": "lost"}.get(result, result)

    async def send(node: str, node_checks: list[PortCheck]) -> None:
        await asyncio.gather(*(event.wait() for event in started.values()))
        packets, copies = [(*destination(check), text(check)) for check in node_checks], 3 if retry else 1
        requested_at.update(dict.fromkeys(map(text, node_checks), time.monotonic()))
        for attempt, batch in enumerate([packets * copies] if slow else [packets] * copies):
            await asyncio.sleep(PACKET_TIMEOUT / 4 if attempt else 0)
            problems = await testers[node].send(batch)
            sent_at[node] = time.monotonic()
        unsent.update((check, problem) for check, problem in zip(node_checks, problems, strict=False) if problem)

    async def receive(node: str, node_checks: list[PortCheck]) -> None:
        ports = sorted({destination(check)[1] for check in node_checks})
        seconds = max(limit, PACKET_TIMEOUT * (2 if retry else 1))
        values: dict[str, object] = {
            "port": 0,
            "ports": ports,
            "marker": marker,
            "marks": len(node_checks),
            "limit": seconds,
        }
        began = time.monotonic()
        """The earliest time at which the node could have started capturing packets."""

        def is_decided(check: PortCheck, seen: responses.SniffResult) -> bool:
            if not slow:
                return check[0] in sent_at
            # ``sent_at`` is when the sender's confirmation arrived, so the packet was sent before that time.
            return began + seen.seconds > sent_at.get(check[0], math.inf) + _REPORT_INTERVAL

        def is_complete(seen: responses.SniffResult) -> bool:
            nonlocal began
            # A report that lists a packet was written after we asked for that packet to be sent. This gives a later,
            # more accurate start time for the capture. Otherwise the node would have to keep capturing for as long
            # again as its capture took to start.
            request_times = (requested_at.get(payload, -math.inf) for _, _, _, payload, _ in seen.packets)
            began = max(began, max(request_times, default=-math.inf) - seen.seconds)
            return all(check in skipped or is_decided(check, seen) for check in node_checks)

        if slow:
            values |= {"limit": SLOW_LISTEN, "interval": _REPORT_INTERVAL, "until": is_complete}
        try:
            seen = await testers[node].request(responses.SniffResult, "sniff", started=started[node], **values)
        finally:
            started[node].set()
        for check in node_checks:
            stages = {stage for stage, _, _, payload, _ in seen.packets if payload == text(check)}
            if "passed" in stages:
                results[check] = "ok"
            elif problem := seen.problems.get(destination(check)[1]):
                skipped[check] = problem
            elif is_decided(check, seen):
                results[check] = "filtered" if "arrived" in stages else "lost"
            else:
                skipped.setdefault(check, "a node responded too slowly")

    async def run(
        step: Callable[[str, list[PortCheck]], Awaitable[None]], node: str, node_checks: list[PortCheck]
    ) -> None:
        try:
            await step(node, node_checks)
        except BackendError as error:
            skipped.update(dict.fromkeys(node_checks, str(error).rstrip(".")))

    steps = ((receive, receiving), (send, sending), (connect, connecting))
    await asyncio.gather(
        *(run(step, node, node_checks) for step, by_node in steps for node, node_checks in by_node.items())
    )
    results |= unsent
    return {check: results[check] for check in checks if check in results}, skipped

"""Tests a URL with an HTTP request.

Observes how the reverse proxy forwards the request, and tests each step on the way to the backend.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import re
import secrets
import time
from collections.abc import Coroutine, Iterable, Sequence
from dataclasses import replace
from ipaddress import ip_address
from typing import Any

from msgspec import structs

from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.proxy.checks import stopped_proxy
from backends.diagnosis.proxy.matching import chosen_route, ignored_route, knows_host
from backends.diagnosis.proxy.model import ReverseProxy, RouteEffect
from backends.diagnosis.proxy.reading import read_listeners
from backends.diagnosis.proxy.routes import routes_of
from backends.diagnosis.proxy.settings import FilesByProxy, proxies
from backends.diagnosis.trace.ends import TraceEndpoint, end_of
from backends.diagnosis.trace.report import TraceReport
from backends.diagnosis.trace.run import trace
from backends.diagnosis.trace.url.evaluate import is_explained
from backends.diagnosis.trace.url.evidence import UrlEvidence, address_user, node_addresses, publisher
from backends.diagnosis.trace.url.http import RESPONSE_SECONDS, has_bad_tls, is_served
from backends.model import Key, Kind
from backends.model.access.names import is_address
from backends.model.api import LogLine, LogOptions
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe import responses
from backends.nodes.probe.web import Forwarding, WebResponse
from backends.state.relations import relations
from backends.util.errors import BackendError

#: Connection timeout in seconds, and how long to wait for the response before the tests of its path begin anyway.
_CONNECT_SECONDS, _SLOW_SECONDS = 1.2, 1.0
#: Seconds after which tests are abandoned if the outcome is clear, and if it is not.
_HEALTHY_SECONDS, _FAILING_SECONDS = 1.8, 8.0
#: Maximum numbers of addresses and of the proxy's containers that are tested.
_MAX_ADDRESSES, _MAX_SENDERS = 40, 12
#: Length of a path and query up to which a request fits into one packet.
_SHORT_TARGET = 800
#: Lines that are read at the start and at the end of the proxy's log.
_LOG_LINES = 200
#: Errors about labels, which are repeated at each poll for as long as they apply.
_REPEATED = r'container(=|":|\x1b)|Removing invalid block|service caddyfile'
#: HAProxy logs the result of a health check only when it changes.
_SERVER_STATE = re.compile(r"Server (\S+) is (?:UP|DOWN)")
_LOG_ERROR = re.compile(r"\bERR\b|\[(error|crit|alert)\]|level\W+error", re.IGNORECASE)


def _errors(lines: Iterable[str]) -> tuple[str, ...]:
    """Returns the error lines of a log, without colour codes.

    URL query strings are removed too, because they may contain access tokens.
    """
    # caddy-docker-proxy logs all the sites that it removes in one line.
    parts = (part for line in lines for part in re.split(r"(?=\[ERROR\]  Removing)", line))
    plain = (re.sub(r"\x1b\[[\d;]*m|\?\S+", "", part) for part in parts)
    return tuple(line[:400] for line in plain if _LOG_ERROR.search(line))


class UrlTester:
    """Sends a test request to a URL, and tests each step of its path: DNS, published port, proxy and backend."""

    def __init__(self, cluster: Cluster, evidence: UrlEvidence, source: Key) -> None:
        self._cluster, self._evidence, self._source = cluster, evidence, source
        self._marker = secrets.token_hex(8)
        self._tasks: list[asyncio.Task[Any]] = []
        self._traces: list[asyncio.Task[Any]] = []
        """The asyncio tasks that run a full connectivity test, from client to proxy or from proxy to backend.

        They are the slowest tests, so they get extra time only if the request failed and no other test has shown why.
        """
        self._reachable: set[str] = set()

    async def run(self, node_ids: Iterable[str], files: FilesByProxy) -> None:
        """Runs all tests of the URL and stores the results in the ``UrlEvidence``. Never raises ``BackendError``."""
        evidence = self._evidence
        try:
            evidence.access = await self._cluster.inside.check_access(node_ids)
            self._reachable = {one.node_id for one in evidence.access if one.method is not None}
            if evidence.client.node_id not in self._reachable:
                return
            started = time.monotonic()
            await self._resolve()
            await self._choose_entry()
            outside = self._start(self._request_outside())
            known = proxies(evidence.snapshot, files)
            evidence.stopped_proxy = self._stopped_proxy(known)
            if evidence.entry:
                self._find_front(known)
                await self._follow_request()
            await outside
            await self._finish([one for one in self._tasks if one not in self._traces], started + _FAILING_SECONDS)
            is_open = bool(evidence.entry) and not is_served(evidence.response) and not is_explained(evidence)
            await self._finish(self._traces, started + (_FAILING_SECONDS if is_open else _HEALTHY_SECONDS))
        finally:
            for task in self._tasks:
                task.cancel()
            await asyncio.gather(*self._tasks, return_exceptions=True)

    def _start(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        self._tasks.append(asyncio.create_task(work))
        return self._tasks[-1]

    async def _finish(self, tasks: Sequence[asyncio.Task[Any]], deadline: float) -> None:
        if tasks:
            for task in (await asyncio.wait(tasks, timeout=max(deadline - time.monotonic(), 0.1)))[0]:
                task.result()

    # -- from the client to the swarm ------------------------------------------------------------------------

    async def _resolve(self) -> None:
        evidence, client, host = self._evidence, self._evidence.client, self._evidence.url.host
        evidence.addresses = (host,)
        if not is_address(host):
            results = await self._cluster.inside.request(
                client.node_id, responses.LookupResults, "resolve", at=client.id, names=[host], limit=1.0, timeout=3.0
            )
            evidence.lookup = results.named[0] if results is not None and results.named else None
            evidence.addresses = evidence.lookup.addresses[:8] if evidence.lookup is not None else ()
        evidence.nodes = node_addresses(evidence.snapshot)
        for address in evidence.addresses:
            if not client.id and ip_address(address).is_loopback:
                evidence.nodes[address] = client.node_id
        if not all(map(self._is_in_swarm, evidence.addresses)):
            await asyncio.gather(*map(self._find_addresses, self._reachable))

    async def _find_addresses(self, node_id: str) -> None:
        """Records in ``evidence.nodes`` which of the URL's IP addresses belong to a node's interfaces.

        Swarm does not know all addresses of a node. For example, it may not know the node's public IP.
        """
        state = await self._cluster.inside.request(node_id, responses.NodeNetState, "node", timeout=1.0)
        evidence, interfaces = self._evidence, [one for one in state.interfaces if one.name != "lo"] if state else []
        for address in evidence.addresses:
            # The addresses of Docker's bridges are the same on every node.
            is_new = node_id == evidence.client.node_id or address not in evidence.nodes
            if is_new and any(one.has_address(address) for one in interfaces):
                evidence.nodes[address] = node_id

    def _is_in_swarm(self, address: str) -> bool:
        evidence = self._evidence
        return address in evidence.nodes or bool(
            evidence.client.id and address_user(evidence.snapshot, address, evidence.client)
        )

    async def _choose_entry(self) -> None:
        """Chooses the IP address in the swarm to send the test request to, and stores it in ``evidence.entry``.

        The candidates are the swarm addresses that the URL's host name resolves to. If the name resolves only to
        addresses outside the swarm, the candidates are the nodes that publish the URL's port. As in a browser, the
        first candidate that accepts a connection is preferred.
        """
        evidence, port = self._evidence, self._evidence.url.port
        inside = [one for one in evidence.addresses if self._is_in_swarm(one)]
        covered = {evidence.nodes.get(one) for one in inside}
        nodes = [
            address
            for address, id in evidence.nodes.items()
            if id not in covered and None not in covered and publisher(evidence.snapshot, port, id)
            if id not in evidence.snapshot.nodes or evidence.snapshot.nodes[id].state == "ready"
        ][:_MAX_ADDRESSES]

        async def connect(addresses: Sequence[str]) -> None:
            results = await self._connect(evidence.client, addresses, port)
            # The order is that of the reports, and must not depend on which response came first.
            connected = evidence.connected | {one.host: one.result for one in results}
            order = (*evidence.nodes, *evidence.addresses)
            evidence.connected = {one: connected[one] for one in order if one in connected}

        def first_open(addresses: Sequence[str]) -> str:
            return min(addresses, key=lambda one: evidence.connected.get(one) != "open", default="")

        others = self._start(connect(nodes))
        await connect(evidence.addresses)
        used = first_open([*inside, *evidence.addresses])
        evidence.outside = "" if used in inside else used
        if not inside:
            await others
        evidence.entry = first_open(inside or nodes)

    def _stopped_proxy(self, known: Sequence[ReverseProxy]) -> NetworkFault | None:
        """A stopped container publishes no port, so only its routes show that it was meant to get the request."""
        snapshot = self._evidence.snapshot
        for proxy in known:
            fault = stopped_proxy(snapshot, proxy)
            if fault and knows_host(routes_of(snapshot, [proxy], {}), self._evidence.url.host):
                return fault
        return None

    def _find_front(self, known: Sequence[ReverseProxy]) -> None:
        evidence, snapshot = self._evidence, self._evidence.snapshot
        if evidence.entry in evidence.nodes:
            front = publisher(snapshot, evidence.url.port, evidence.nodes[evidence.entry])
        else:
            owner = address_user(snapshot, evidence.entry, evidence.client)
            front = (owner.key, evidence.url.port) if owner is not None else None
        for workload in [proxy.workload for proxy in known if front is None]:
            if workload.on_host_network and evidence.nodes.get(evidence.entry) in workload.node_ids:
                front = workload.key, evidence.url.port
        if front is not None:
            evidence.front, evidence.front_port = end_of(snapshot, front[0]), front[1]
            evidence.proxy = next((one for one in known if one.workload.key == front[0]), None)
            evidence.routes = routes_of(snapshot, [evidence.proxy] if evidence.proxy else [], {})
        else:
            request = replace(evidence.request, port=evidence.url.port)
            evidence.unpublished = chosen_route(routes_of(snapshot, known, {}), request)

    async def _request_outside(self) -> None:
        evidence = self._evidence
        if evidence.connected.get(evidence.outside) == "open":
            evidence.outside_response = await self._get(
                evidence.client, evidence.outside, evidence.url.port, tls=evidence.url.tls
            )

    async def _follow_request(self) -> None:
        evidence = self._evidence
        if evidence.connected.get(evidence.entry) != "open":
            if not is_explained(evidence):
                self._start(self._read_log())
                self._traces.append(self._start(self._trace_front()))
            return
        senders = evidence.front.endpoints[:_MAX_SENDERS] if evidence.front is not None else ()
        ready = {one.name: asyncio.Event() for one in senders if one.id and one.node_id in self._reachable}
        watches = [self._start(self._watch(one, ready[one.name])) for one in senders if one.name in ready]
        await asyncio.gather(*(one.wait() for one in ready.values()))
        request = self._start(
            self._get(evidence.client, evidence.entry, evidence.url.port, tls=evidence.url.tls, insecure=True)
        )
        await asyncio.wait([request], timeout=_SLOW_SECONDS)
        # The capture can miss a request that arrives late, or whose marker is split between two packets.
        is_conclusive = request.done() and (evidence.url.tls or len(evidence.url.target) < _SHORT_TARGET)
        # The later tests connect from the proxy too, so the capture must end first.
        for node_id in {one.node_id for one in senders if one.name in ready}:
            self._start(self._cluster.inside.request(node_id, Forwarding, "http_unwatch", marker=self._marker))
        await asyncio.gather(*watches)
        if not is_conclusive:
            evidence.forwardings = {k: structs.replace(one, missed=False) for k, one in evidence.forwardings.items()}
        evidence.response = request.result() if request.done() else None
        self._find_backend(senders)
        if evidence.response is None or evidence.response.failed or not (evidence.backend or evidence.proxy):
            self._traces.append(self._start(self._trace_front()))
        self._start(self._test_backend(request))
        self._start(self._read_ports())
        evidence.response = await request
        for node_id in evidence.passed_nodes if evidence.is_unconfirmed else ():
            self._start(self._read_node(node_id))
        lacks_certificate = evidence.response is not None and has_bad_tls(evidence.url.host, evidence.response)
        if lacks_certificate or not is_served(evidence.response) or evidence.is_empty_page:
            self._start(self._read_log())
        if lacks_certificate:
            self._start(self._read_startup_log())

    async def _watch(self, endpoint: TraceEndpoint, ready: asyncio.Event) -> None:
        values = {
            "at": endpoint.id,
            "marker": self._marker,
            "host": self._evidence.url.host,
            "tls": self._evidence.url.tls,
            "started": ready,
            "limit": 2.5,
        }
        seen = await self._cluster.inside.request(endpoint.node_id, Forwarding, "http_watch", timeout=3.0, **values)
        ready.set()
        if seen is not None:
            self._evidence.forwardings[endpoint.name] = seen

    async def _read_node(self, node_id: str) -> None:
        if state := await self._cluster.inside.request(node_id, responses.NodeNetState, "node", timeout=3.0):
            self._evidence.node_states[node_id] = state

    async def _trace_front(self) -> None:
        evidence = self._evidence
        if evidence.entry in evidence.nodes:
            # As a target, a node stands for its IPv4 address.
            node = evidence.entry if ":" in evidence.entry else Key(Kind.NODE, evidence.nodes[evidence.entry])
            evidence.to_front = await self._trace(self._source, node, evidence.url.port)
        elif evidence.front is not None and evidence.front.key is not None:
            evidence.to_front = await self._trace(self._source, evidence.front.key, evidence.url.port)

    # -- from the proxy to the backend -----------------------------------------------------------------------

    def _find_backend(self, senders: Sequence[TraceEndpoint]) -> None:
        """Determines the backend service and port to which the reverse proxy forwards the request.

        These sources are used, best first:

        1. A packet capture of the forwarded request.
        2. The routing labels.
        3. A failed connection attempt that the proxy made during the request.
        """
        evidence, snapshot = self._evidence, self._evidence.snapshot
        route, failing = evidence.route, not is_served(evidence.response)
        labelled = route.backend.key if route is not None and route.backend is not None else None
        evidence.sender = next((one for one in senders if one.node_id in self._reachable), None)
        dials = []
        for sender in senders:
            seen = evidence.forwardings.get(sender.name, Forwarding())
            if seen.address:
                dials = [(sender, responses.ConnectResult(host=seen.address, port=seen.port, result="open"))]
                break
            # If our request already has its response, a connection that is still pending belongs to another request.
            failures = ("refused", "timed out") if labelled is not None or evidence.response is None else ("refused",)
            dials += [(sender, one) for one in seen.dials if failing and one.result in failures]
        owners = [owner.key if (owner := address_user(snapshot, one.host, by)) else None for by, one in dials]
        if not evidence.forwarding.address:
            if labelled is not None:
                dials = [dial for dial, owner in zip(dials, owners, strict=True) if owner == labelled]
                owners = [labelled]
            elif len(set(owners)) > 1 or (evidence.response is not None and 0 < evidence.response.status < 500):
                dials = []  # they belong to other requests
        if dials:
            evidence.sender, evidence.dialled = dials[0]
        key = (owners[0] if dials else None) or labelled
        if key is not None:
            evidence.backend = end_of(snapshot, key)
            evidence.backend_port = (
                evidence.dialled.port if evidence.dialled is not None else route.port if route else 0
            )

    async def _test_backend(self, request: asyncio.Task[WebResponse | None]) -> None:
        evidence, backend, sender = self._evidence, self._evidence.backend, self._evidence.sender
        if backend is None or evidence.front is None or sender is None or not evidence.backend_port:
            return
        route, port = evidence.route, evidence.backend_port
        owner = address_user(evidence.snapshot, evidence.dialled.host, sender) if evidence.dialled is not None else None
        preferred = [one.id for one in (owner.network if owner else None, *(route.networks if route else ())) if one]
        usable = {one.id for one in backend.networks} & {one.id for one in evidence.front.networks}
        network = next((id for id in (*preferred, *sorted(usable)) if id in usable), "")
        tasks = {
            one.addresses[network]: one for one in backend.endpoints[:_MAX_ADDRESSES] if one.addresses.get(network)
        }
        if route is not None and route.having(RouteEffect.UNREACHABLE) and not tasks:
            return
        target = tasks.get(evidence.dialled.host) if evidence.dialled is not None else None
        if evidence.dialled is None and tasks and route is not None and not route.virtual_ip:
            target = next(iter(tasks.values()))

        async def connect(source: TraceEndpoint) -> None:
            for one in await self._connect(source, list(tasks), port):
                evidence.backend_connections[source.name, tasks[one.host].name] = one

        async def trace_path() -> None:
            if (start := self._key_of(sender)) and (end := self._key_of(target) if target else backend.key):
                evidence.to_backend = await self._trace(start, end, port)

        async def request_backend() -> None:
            response = await request
            if response is None or not tasks:
                return
            address = target.addresses[network] if target is not None else next(iter(tasks))
            tls = route is not None and route.scheme == "https"
            # A middleware, such as a login, is bypassed only to explain an error of the proxy itself.
            is_plain = route is not None and not route.middlewares
            is_open = is_plain and not response.failed and response.status // 100 != 3
            if not evidence.forwarding.status and (response.status >= 500 or is_open):
                evidence.backend_response = await self._get(sender, address, port, tls=tls, insecure=True, limit=2.0)
            # A TLS server responds to a plain request with 400, or not in HTTP.
            if evidence.forwarding.address and evidence.forwarding.status in (0, 400) and response.status >= 400:
                handshake = await self._get(sender, address, port, tls=True, handshake_only=True, limit=1.0)
                evidence.backend_uses_tls = handshake is not None and handshake.certificate is not None

        self._traces.append(self._start(trace_path()))
        await asyncio.gather(request_backend(), *map(connect, evidence.front.endpoints[:_MAX_SENDERS]))

    async def _read_ports(self) -> None:
        """Reads which ports the backend services listen on, and checks the proxy's routes against those ports."""
        evidence = self._evidence
        routes = (evidence.route, ignored_route(evidence.routes, evidence.request))
        keys = [one.backend.key for one in routes if one is not None and one.backend is not None]
        if evidence.proxy is not None and keys:
            listeners = await read_listeners(self._cluster, keys, self._reachable)
            evidence.routes = routes_of(evidence.snapshot, [evidence.proxy], listeners)

    async def _read_log(self) -> None:
        evidence = self._evidence
        if evidence.front is None or evidence.front.key is None:
            return
        running = {id for one in evidence.front.endpoints for id in (one.id, getattr(self._key_of(one), "id", ""))}
        route, recent = evidence.route, time.time() - 120
        # Traefik logs an error about a router when it loads it.
        service = evidence.snapshot.services.get(route.owner.key.id) if route is not None else None
        loaded = service.updated if service is not None and service.updated else recent
        options = LogOptions(follow=False, tail=_LOG_LINES)
        lines: list[LogLine] = []
        with contextlib.suppress(BackendError, TimeoutError):
            async with asyncio.timeout(1.5), self._cluster.logs(evidence.front.key, options) as batches:
                async for batch in batches:
                    lines += [line for line in batch.lines if line.source in running]

        def applies(line: LogLine) -> bool:
            if re.search(_REPEATED, line.text):
                return (line.time or math.inf) >= max(recent, loaded)
            return (line.time or math.inf) >= (min(recent, loaded) if "routerName=" in line.text else recent)

        states = {match[1]: line.text for line in lines if (match := _SERVER_STATE.search(line.text))}
        down = tuple(text[:400] for text in states.values() if " is DOWN" in text)
        evidence.log = _errors(line.text for line in lines if applies(line)) + down

    async def _read_startup_log(self) -> None:
        """Reads the errors at the start of the reverse proxy's log.

        Some errors are logged only at startup, such as a failure to load certificates or to set up a certificate
        resolver.
        """
        evidence, lines = self._evidence, list[str]()
        if evidence.sender is None or (key := self._key_of(evidence.sender)) is None:
            return
        with contextlib.suppress(BackendError, TimeoutError):
            async with asyncio.timeout(1.5), self._cluster.logs(key, LogOptions(follow=False, tail=None)) as batches:
                async for batch in batches:
                    lines += [line.text for line in batch.lines]
                    if len(lines) >= _LOG_LINES:
                        break
        evidence.startup_log = _errors(lines[:_LOG_LINES])

    # -- requests --------------------------------------------------------------------------------------------

    def _key_of(self, endpoint: TraceEndpoint) -> Key | None:
        snapshot = self._evidence.snapshot
        tasks = relations(snapshot).tasks_on(endpoint.node_id) if endpoint.id else ()
        task = next((one.key for one in tasks if one.container_id == endpoint.id), None)
        return task or (Key(Kind.CONTAINER, endpoint.id) if endpoint.id in snapshot.containers else None)

    async def _trace(self, source: Key, target: Key | str, port: int) -> TraceReport | None:
        try:
            return await trace(self._cluster, source, target, port)
        except LookupError:
            return None  # one of them has gone

    async def _connect(
        self, source: TraceEndpoint, hosts: Sequence[str], port: int
    ) -> Sequence[responses.ConnectResult]:
        if not hosts or source.node_id not in self._reachable:
            return ()
        values = {"at": source.id, "to": [(host, port) for host in hosts], "protocol": "tcp", "limit": _CONNECT_SECONDS}
        results = await self._cluster.inside.request(
            source.node_id, responses.ConnectResults, "connect", timeout=4, **values
        )
        return results.connected if results is not None else ()

    async def _get(
        self,
        source: TraceEndpoint,
        address: str,
        port: int,
        *,
        tls: bool,
        insecure: bool = False,
        handshake_only: bool = False,
        limit: float = RESPONSE_SECONDS,
    ) -> WebResponse | None:
        url = self._evidence.url
        # The packet captures look only for the request that is sent to ``entry``.
        watched = address == self._evidence.entry
        marker = self._marker if watched else "trace"
        values = {"host": url.host, "authority": url.authority, "target": url.target, "marker": marker}
        tls_options = {"tls": tls, "insecure": insecure, "handshake_only": handshake_only, "watched": watched}
        where = {"at": source.id, "address": address, "port": port, "limit": limit}
        return await self._cluster.inside.request(
            source.node_id, WebResponse, "http_get", timeout=limit + 3, **values, **where, **tls_options
        )

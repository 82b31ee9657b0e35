"""Runs the tests of the trace of a URL."""

from __future__ import annotations

import asyncio
import contextlib
import re
import secrets
import time
from collections.abc import Coroutine, Iterable, Sequence
from ipaddress import ip_address
from typing import Any

from backends.access.names import is_address
from backends.api import LogOptions
from backends.cluster_api import Cluster
from backends.errors import BackendError
from backends.model import Key, Kind
from backends.probe import responses
from backends.probe.web import Forwarding, WebResponse
from backends.proxy.matching import ignored_route
from backends.proxy.model import ReverseProxy, RouteEffect
from backends.proxy.reading import read_listeners, read_static_files
from backends.proxy.routes import routes_of
from backends.proxy.settings import proxies
from backends.state.relations import relations
from backends.trace.ends import TraceEndpoint, end_of
from backends.trace.report import TraceReport
from backends.trace.run import trace
from backends.trace.url.evaluate import is_explained
from backends.trace.url.evidence import UrlEvidence, address_user, node_addresses, publisher
from backends.trace.url.http import RESPONSE_SECONDS, is_served

#: Seconds for a connection, and for the request before the tests of its path begin.
_CONNECT_SECONDS, _SLOW_SECONDS = 1.2, 1.0
#: Seconds after which tests are abandoned if the outcome is clear, and if it is not.
_HEALTHY_SECONDS, _FAILING_SECONDS = 1.8, 8.0
#: Maximum numbers of addresses and of the proxy's containers that are tested.
_MAX_ADDRESSES, _MAX_SENDERS = 40, 12
_LOG_ERROR = re.compile(r"\bERR\b|\[(error|crit|alert)\]|level\W+error", re.IGNORECASE)


class UrlTester:
    """Sends the request of a trace, and tests the path that it takes."""

    def __init__(self, cluster: Cluster, found: UrlEvidence, source: Key) -> None:
        self._cluster, self._found, self._source = cluster, found, source
        self._marker = secrets.token_hex(8)
        self._tasks: list[asyncio.Task[Any]] = []
        self._traces: list[asyncio.Task[Any]] = []
        """The tasks that trace a part of the path. They take longest, and matter only if there is no other cause."""
        self._reachable: set[str] = set()

    async def run(self, node_ids: Iterable[str]) -> None:
        """Fills in the evidence. Never raises ``BackendError``."""
        found = self._found
        try:
            files = self._start(read_static_files(self._cluster))
            found.access = await self._cluster.inside.check_access(node_ids)
            self._reachable = {one.node_id for one in found.access if one.method is not None}
            if found.client.node_id not in self._reachable:
                return
            started = time.monotonic()
            await self._resolve()
            await self._choose_entry()
            outside = self._start(self._request_outside())
            if found.entry:
                self._find_front(proxies(found.snapshot, await files))
                await self._follow_request()
            await outside
            await self._finish([one for one in self._tasks if one not in self._traces], started + _FAILING_SECONDS)
            is_open = bool(found.entry) and not is_served(found.response) and not is_explained(found)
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
        found, client, host = self._found, self._found.client, self._found.url.host
        found.addresses = (host,)
        if not is_address(host):
            results = await self._cluster.inside.request(
                client.node_id, responses.LookupResults, "resolve", at=client.id, names=[host], limit=1.0, timeout=3.0
            )
            found.lookup = results.named[0] if results is not None and results.named else None
            found.addresses = found.lookup.addresses[:8] if found.lookup is not None else ()
        found.nodes = node_addresses(found.snapshot)
        for address in found.addresses:
            if not client.id and ip_address(address).is_loopback:
                found.nodes[address] = client.node_id
        if not all(map(self._is_in_swarm, found.addresses)):
            await asyncio.gather(*map(self._find_addresses, self._reachable))

    async def _find_addresses(self, node_id: str) -> None:
        """Recognizes a node's other addresses, such as its public one."""
        state = await self._cluster.inside.request(node_id, responses.NodeNetState, "node", timeout=1.0)
        found, interfaces = self._found, [one for one in state.interfaces if one.name != "lo"] if state else []
        for address in found.addresses:
            # The addresses of Docker's bridges are the same on every node.
            is_new = node_id == found.client.node_id or address not in found.nodes
            if is_new and any(one.has_address(address) for one in interfaces):
                found.nodes[address] = node_id

    def _is_in_swarm(self, address: str) -> bool:
        found = self._found
        return address in found.nodes or bool(found.client.id and address_user(found.snapshot, address, found.client))

    async def _choose_entry(self) -> None:
        """Connects to the host's addresses and to the nodes, and picks the first that accepts, as a browser does."""
        found, port = self._found, self._found.url.port
        inside = [one for one in found.addresses if self._is_in_swarm(one)]
        covered = {found.nodes.get(one) for one in inside}
        nodes = [
            address
            for address, id in found.nodes.items()
            if id not in covered and None not in covered and publisher(found.snapshot, port, id)
            if id not in found.snapshot.nodes or found.snapshot.nodes[id].state == "ready"
        ][:_MAX_ADDRESSES]

        async def connect(addresses: Sequence[str]) -> None:
            results = await self._connect(found.client, addresses, port)
            found.connected.update({one.host: one.result for one in results})

        def first_open(addresses: Sequence[str]) -> str:
            return min(addresses, key=lambda one: found.connected.get(one) != "open", default="")

        others = self._start(connect(nodes))
        await connect(found.addresses)
        used = first_open([*inside, *found.addresses])
        found.outside = "" if used in inside else used
        if not inside:
            await others
        found.entry = first_open(inside or nodes)

    def _find_front(self, known: Sequence[ReverseProxy]) -> None:
        found, snapshot = self._found, self._found.snapshot
        if found.entry in found.nodes:
            front = publisher(snapshot, found.url.port, found.nodes[found.entry])
        else:
            owner = address_user(snapshot, found.entry, found.client)
            front = (owner.key, found.url.port) if owner is not None else None
        for one in known if front is None else ():
            if found.nodes.get(found.entry) in one.workload.node_ids and "host" in (
                n.name for n in one.workload.networks
            ):
                front = one.workload.key, found.url.port
        if front is not None:
            found.front, found.front_port = end_of(snapshot, front[0]), front[1]
            found.proxy = next((one for one in known if one.workload.key == front[0]), None)
            found.routes = routes_of(snapshot, [found.proxy] if found.proxy else [], {})

    async def _request_outside(self) -> None:
        found = self._found
        if found.connected.get(found.outside) == "open":
            found.outside_response = await self._get(found.client, found.outside, found.url.port, tls=found.url.tls)

    async def _follow_request(self) -> None:
        found = self._found
        if found.connected.get(found.entry) != "open":
            if not is_explained(found):
                self._traces.append(self._start(self._trace_front()))
            return
        senders = found.front.endpoints[:_MAX_SENDERS] if found.front is not None else ()
        ready = {one.name: asyncio.Event() for one in senders if one.id and one.node_id in self._reachable}
        watches = [self._start(self._watch(one, ready[one.name])) for one in senders if one.name in ready]
        await asyncio.gather(*(one.wait() for one in ready.values()))
        request = self._start(self._get(found.client, found.entry, found.url.port, tls=found.url.tls, insecure=True))
        await asyncio.wait([request], timeout=_SLOW_SECONDS)
        # The later tests connect from the proxy too, so the watch must end first.
        for node_id in {one.node_id for one in senders if one.name in ready}:
            self._start(self._cluster.inside.request(node_id, Forwarding, "http_unwatch", marker=self._marker))
        await asyncio.gather(*watches)
        found.response = request.result() if request.done() else None
        self._find_backend(senders)
        if found.response is None or found.response.failed or not (found.backend or found.proxy):
            self._traces.append(self._start(self._trace_front()))
        self._start(self._test_backend(request))
        self._start(self._read_ports())
        found.response = await request
        if not is_served(found.response):
            self._start(self._read_log())

    async def _watch(self, endpoint: TraceEndpoint, ready: asyncio.Event) -> None:
        values = {
            "at": endpoint.id,
            "marker": self._marker,
            "host": self._found.url.host,
            "tls": self._found.url.tls,
            "started": ready,
            "limit": 2.5,
        }
        seen = await self._cluster.inside.request(endpoint.node_id, Forwarding, "http_watch", timeout=3.0, **values)
        ready.set()
        if seen is not None:
            self._found.forwardings[endpoint.name] = seen

    async def _trace_front(self) -> None:
        found = self._found
        if found.entry in found.nodes:
            found.to_front = await self._trace(self._source, Key(Kind.NODE, found.nodes[found.entry]), found.url.port)
        elif found.front is not None and found.front.key is not None:
            found.to_front = await self._trace(self._source, found.front.key, found.url.port)

    # -- from the proxy to the backend -----------------------------------------------------------------------

    def _find_backend(self, senders: Sequence[TraceEndpoint]) -> None:
        """Learns the backend from the request's own connection, else from the labels, else from a failed connection."""
        found, snapshot = self._found, self._found.snapshot
        route, failing = found.route, not is_served(found.response)
        labelled = route.backend.key if route is not None and route.backend is not None else None
        found.sender = next((one for one in senders if one.node_id in self._reachable), None)
        dials = []
        for sender in senders:
            seen = found.forwardings.get(sender.name, Forwarding())
            if seen.address:
                dials = [(sender, responses.ConnectResult(host=seen.address, port=seen.port, result="open"))]
                break
            # A connection that is still waiting cannot be that of a request that has had its response.
            failures = ("refused", "timed out") if labelled is not None or found.response is None else ("refused",)
            dials += [(sender, one) for one in seen.dials if failing and one.result in failures]
        owners = [owner.key if (owner := address_user(snapshot, one.host, by)) else None for by, one in dials]
        if not found.forwarding.address:
            if labelled is not None:
                dials = [dial for dial, owner in zip(dials, owners, strict=True) if owner == labelled]
                owners = [labelled]
            elif len(set(owners)) > 1 or (found.response is not None and 0 < found.response.status < 500):
                dials = []  # they belong to other requests
        if dials:
            found.sender, found.dialled = dials[0]
        key = (owners[0] if dials else None) or labelled
        if key is not None:
            found.backend = end_of(snapshot, key)
            found.backend_port = found.dialled.port if found.dialled is not None else route.port if route else 0

    async def _test_backend(self, request: asyncio.Task[WebResponse | None]) -> None:
        found, backend, sender = self._found, self._found.backend, self._found.sender
        if backend is None or found.front is None or sender is None or not found.backend_port:
            return
        route, port = found.route, found.backend_port
        owner = address_user(found.snapshot, found.dialled.host, sender) if found.dialled is not None else None
        preferred = [one.id for one in (owner.network if owner else None, *(route.networks if route else ())) if one]
        usable = {one.id for one in backend.networks} & {one.id for one in found.front.networks}
        network = next((id for id in (*preferred, *sorted(usable)) if id in usable), "")
        tasks = {
            one.addresses[network]: one for one in backend.endpoints[:_MAX_ADDRESSES] if one.addresses.get(network)
        }
        if route is not None and route.having(RouteEffect.UNREACHABLE) and not tasks:
            return
        target = tasks.get(found.dialled.host) if found.dialled is not None else None
        if found.dialled is None and tasks and route is not None and not route.virtual_ip:
            target = next(iter(tasks.values()))

        async def connect(source: TraceEndpoint) -> None:
            for one in await self._connect(source, list(tasks), port):
                found.backend_connections[source.name, tasks[one.host].name] = one

        async def trace_path() -> None:
            if (start := self._key_of(sender)) and (end := self._key_of(target) if target else backend.key):
                found.to_backend = await self._trace(start, end, port)

        async def ask_backend() -> None:
            response = await request
            # A middleware, such as a login, is bypassed only to explain an error of the proxy itself.
            has_failed = response is not None and response.status >= 500
            is_plain = route is not None and not route.middlewares
            is_open = is_plain and response is not None and not response.failed and response.status // 100 != 3
            if tasks and not found.forwarding.status and (has_failed or is_open):
                address = target.addresses[network] if target is not None else next(iter(tasks))
                tls = route is not None and route.scheme == "https"
                found.backend_response = await self._get(sender, address, port, tls=tls, insecure=True, limit=2.0)

        self._traces.append(self._start(trace_path()))
        await asyncio.gather(ask_backend(), *map(connect, found.front.endpoints[:_MAX_SENDERS]))

    async def _read_ports(self) -> None:
        """Computes the routes again, with the ports on which the services in question listen."""
        found = self._found
        routes = (found.route, ignored_route(found.routes, found.request))
        keys = [one.backend.key for one in routes if one is not None and one.backend is not None]
        if found.proxy is not None and keys:
            listeners = await read_listeners(self._cluster, keys, self._reachable)
            found.routes = routes_of(found.snapshot, [found.proxy], listeners)

    async def _read_log(self) -> None:
        found = self._found
        if found.front is None or found.front.key is None:
            return
        running = {id for one in found.front.endpoints for id in (one.id, getattr(self._key_of(one), "id", ""))}
        route, recent = found.route, time.time() - 120
        # Traefik logs an error about a router when it loads it.
        service = found.snapshot.services.get(route.owner.key.id) if route is not None else None
        loaded = service.updated if service is not None and service.updated else recent
        options = LogOptions(follow=False, tail=200, since=min(recent, loaded))
        with contextlib.suppress(BackendError, TimeoutError):
            async with asyncio.timeout(1.5), self._cluster.logs(found.front.key, options) as batches:
                async for batch in batches:
                    # Without colours, and without the queries of URLs, which may hold tokens.
                    lines = (
                        re.sub(r"\x1b\[[\d;]*m|\?\S+", "", one.text)
                        for one in batch.lines
                        if one.source in running and ((one.time or recent) >= recent or "routerName=" in one.text)
                        # An error about a container's labels is repeated at each poll for as long as it applies.
                        if (one.time or loaded) >= loaded or not re.search(r'container(=|":|\x1b)', one.text)
                    )
                    found.log += tuple(one[:400] for one in lines if _LOG_ERROR.search(one))

    # -- requests --------------------------------------------------------------------------------------------

    def _key_of(self, endpoint: TraceEndpoint) -> Key | None:
        snapshot = self._found.snapshot
        tasks = relations(snapshot).tasks_on(endpoint.node_id) if endpoint.id else ()
        task = next((one.key for one in tasks if one.container_id == endpoint.id), None)
        return task or (Key(Kind.CONTAINER, endpoint.id) if endpoint.id in snapshot.containers else None)

    async def _trace(self, source: Key, target: Key, port: int) -> TraceReport | None:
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
        limit: float = RESPONSE_SECONDS,
    ) -> WebResponse | None:
        url = self._found.url
        # Only the request to the entry is watched for.
        marker = self._marker if address == self._found.entry else "trace"
        values = {"host": url.host, "authority": url.authority, "target": url.target, "marker": marker}
        where = {"at": source.id, "address": address, "port": port, "tls": tls, "insecure": insecure, "limit": limit}
        return await self._cluster.inside.request(
            source.node_id, WebResponse, "http_get", timeout=limit + 3, **values, **where
        )

"""Reads reverse proxies' configuration files, and the ports on which their backends listen.

Neither is part of the cluster state that dnet-tui keeps loaded.
"""

from __future__ import annotations

import asyncio
import tarfile
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from backends.diagnosis.proxy import nginx, traefik_files
from backends.diagnosis.proxy.files import FileNotRead, ProxyFileReader, containers_of
from backends.diagnosis.proxy.model import NGINX, Listeners, ReverseProxy
from backends.diagnosis.proxy.settings import FilesByProxy, ProxyFiles, proxies, route_sources
from backends.model import Key, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe.responses import ContainerNetState
from backends.util.errors import BackendError

#: Seconds for a probe, and for reading a file or directory from an engine, which may be busy.
_PROBE_TIMEOUT, _READ_TIMEOUT = 2.0, 15.0
#: Characters. Parsing more would stall the UI, so that is done in a thread.
_PARSED_AT_ONCE = 5000


async def read_files(cluster: Cluster, snapshot: Snapshot | None = None) -> FilesByProxy:
    """Reads each proxy's static configuration, and then the files with its routes. Never raises ``BackendError``."""
    snapshot = snapshot or cluster.snapshot
    files: dict[str, ProxyFiles] = {}

    def reader_of(proxy: ReverseProxy) -> ProxyFileReader:
        return ProxyFileReader(cluster, snapshot, proxy.workload.key)

    async def read_static(proxy: ReverseProxy) -> None:
        files[proxy.workload.key.id] = await _static_file(proxy, reader_of(proxy))

    async def read_routes(proxy: ReverseProxy) -> None:
        id = proxy.workload.key.id
        files[id] = await _with_routes(files.get(id, ProxyFiles()), proxy, reader_of(proxy))

    await asyncio.gather(*(read_static(proxy) for proxy in proxies(snapshot, {}) if proxy.files))
    await asyncio.gather(*(read_routes(proxy) for proxy in proxies(snapshot, files) if route_sources(proxy)))
    return files


@contextmanager
def _noting(unread: list[str], subject: str) -> Iterator[None]:
    try:
        yield
    except TimeoutError:
        unread.append(f"{subject} was not read in time")
    except (BackendError, FileNotRead, ValueError, tarfile.TarError) as error:
        unread.append(f"{subject} was not read ({str(error).rstrip('.')})")


async def _static_file(proxy: ReverseProxy, reader: ProxyFileReader) -> ProxyFiles:
    unread: list[str] = []
    with _noting(unread, "its static configuration"):
        async with asyncio.timeout(_READ_TIMEOUT):
            for path in sorted(proxy.files, key=lambda path: not reader.is_from_swarm(path)):
                if (text := await reader.text(path)) is not None:
                    return ProxyFiles(static=(path, text))
    return ProxyFiles(is_static_known=not unread, unread=tuple(unread))


async def _with_routes(known: ProxyFiles, proxy: ReverseProxy, reader: ProxyFileReader) -> ProxyFiles:
    suffixes = nginx.SUFFIXES if proxy.kind == NGINX else traefik_files.SUFFIXES
    texts: dict[str, str] = {}
    unread: list[str] = []
    paths = []
    for path, is_folder in route_sources(proxy):
        if not is_folder:
            paths.append(path)
            continue
        paths += [each for each in reader.from_swarm_in(path) if each.lower().endswith(suffixes)]
        with _noting(unread, path):
            async with asyncio.timeout(_READ_TIMEOUT):
                texts |= await reader.folder(path, suffixes)
    for path in paths:
        with _noting(unread, path):
            async with asyncio.timeout(_READ_TIMEOUT):
                text = await reader.text(path)
            if text is None:
                raise FileNotRead("it does not exist")
            texts[path] = text
    if sum(map(len, texts.values())) > _PARSED_AT_ONCE:
        parsed = await asyncio.to_thread(parse_route_files, proxy.kind, texts)
    else:
        parsed = parse_route_files(proxy.kind, texts)
    return replace(known, routes=parsed.routes, unread=(*unread, *parsed.unread), rejected=parsed.rejected)


def parse_route_files(kind: str, texts: dict[str, str]) -> ProxyFiles:
    """The documents are in the order in which the proxy loads them."""
    documents: dict[str, Any] = {}
    unread: list[str] = []
    rejected: list[str] = []
    for path, text in sorted(texts.items()):
        is_template = kind != NGINX and traefik_files.has_template(text)
        if is_template:
            unread.append(f"{path} is a Go template")
        try:
            if kind == NGINX:
                documents[path] = nginx.parse_configuration(text)
                unread += nginx.unread_parts(path, documents[path])
            else:
                documents[path] = traefik_files.parse_document(path, text)
                traefik_files.validate(documents[path])
        except ValueError as error:
            if not is_template:
                rejected.append(f"{path} {error}, so the proxy loads no change to its files")
    return ProxyFiles(routes=documents, unread=tuple(dict.fromkeys((*rejected, *unread))), rejected=tuple(rejected))


async def read_listeners(
    cluster: Cluster, keys: Iterable[Key], nodes: Collection[str], min_age: float = 0
) -> Listeners:
    """Returns the TCP ports on which the given services and containers listen.

    The result maps each object's ID to its ports. A port maps to ``False`` if it is bound only to loopback.

    For a service, its oldest container on one of ``nodes`` is inspected. A container younger than ``min_age`` seconds
    is skipped, as it may not have opened all its ports yet.
    """
    listeners: dict[str, dict[int, bool]] = {}

    async def read(key: Key) -> None:
        for node_id, id in [one for one in containers_of(cluster.snapshot, key) if one[0] in nodes][:1]:
            state = await cluster.inside.request(node_id, ContainerNetState, "container", timeout=_PROBE_TIMEOUT, at=id)
            if state is not None and state.seconds >= min_age:
                sockets = [one for one in state.sockets if (one.state, one.protocol) == ("listening", "tcp")]
                public = {one.port for one in sockets if not one.local.startswith("127.") and one.local != "::1"}
                listeners[key.id] = {one.port: one.port in public for one in sockets}

    await asyncio.gather(*map(read, set(keys)))
    return listeners

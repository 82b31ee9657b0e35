"""Entry point of a connectivity trace, which tests whether a container or node can reach a destination."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import replace

from backends.diagnosis.trace import loopback
from backends.diagnosis.trace.destination import Destination, DestinationFinder, end_for
from backends.diagnosis.trace.ends import TraceEnd, TraceEndpoint, end_of, published
from backends.diagnosis.trace.evaluate import caveats, report
from backends.diagnosis.trace.evidence import MAX_REPLICAS
from backends.diagnosis.trace.report import TracedPath, TraceReport, TraceVerdict
from backends.diagnosis.trace.tester import Tester
from backends.model import Key
from backends.nodes.cluster_api import Cluster
from backends.util.wording import listing, with_port

_WORST_FIRST = (TraceVerdict.BLOCKED, TraceVerdict.UNKNOWN, TraceVerdict.REACHED)


async def trace(
    cluster: Cluster,
    source: Key,
    target: Key | str,
    port: int = 0,
    protocol: str = "tcp",
    *,
    match: Key | None = None,
    ambiguity: str = "",
    prepare: Callable[[Iterable[str]], Awaitable[object]] | None = None,
) -> TraceReport:
    """Tests whether ``source`` can reach ``target``, and reports the result of each step, such as DNS.

    ``target`` is one of:

    - The key of a service, task or container.
    - A name or an address, as the source would use it.
    - The key of a node. The test connects to a published port on that node.
    - An empty string. The test connects to a published port on every node.

    If ``target`` is a name, Docker objects may have that name too. If exactly one does, pass its key as ``match``. If
    several do, pass an error message as ``ambiguity``. That error is raised only if DNS cannot resolve the name.

    ``prepare`` is an optional callback. It is awaited with the IDs of nodes before tests first run on them. Its time
    does not count towards the reported duration.

    A step that cannot be tested is reported as unknown. Raises ``LookupError`` if the source or the target no longer
    exists.
    """
    started, prepared = time.monotonic(), set[str]()

    async def need(*ends: TraceEnd | None) -> None:
        nonlocal started
        nodes = dict.fromkeys(one.node_id for end in ends if end is not None for one in (*end.endpoints, *end.backends))
        if prepare is not None and nodes.keys() - prepared:
            before = time.monotonic()
            await prepare(nodes)
            prepared.update(nodes)
            started += time.monotonic() - before

    client = end_of(cluster.snapshot, source)
    replicas = client.endpoints[:MAX_REPLICAS]
    if isinstance(target, str) and target:
        await need(client, end_for(cluster, match, port, protocol) if match is not None else None)
        finder = DestinationFinder(cluster, client, target, port, protocol, match, ambiguity)
        destinations = await asyncio.gather(*map(finder.find, replicas))
        groups = _grouped(client, replicas, destinations) or [(client, Destination(TraceEnd(target, host=target)))]
    elif isinstance(target, str):
        groups = [(client, Destination(published(cluster.snapshot, "", port, protocol)))]
    else:
        groups = [(client, Destination(end_for(cluster, target, port, protocol)))]
    await need(client, *(one.end for _, one in groups))
    name = f"{with_port(str(target), port)}{'/udp' if protocol == 'udp' else ''}"
    reports = await asyncio.gather(*(_test(cluster, *group, name, port, protocol) for group in groups))
    merged = _merged(reports)
    reached = {(one.target, to.end and to.end.address) for one, (_, to) in zip(reports, groups, strict=True)}
    if merged.verdict is TraceVerdict.REACHED and len(reports) > 1:
        targets = listing(sorted({one.target for one in reports}))
        varies = f" Depending on the replica, the name resolves to {targets}." if len(reached) > 1 else ""
        merged = replace(merged, message=f"{client.name} reaches {name}{caveats(merged)}.{varies}")
    sender, end = groups[0][0], groups[0][1].end
    is_open = merged.verdict is not TraceVerdict.BLOCKED
    if is_open and end is not None and (behind := await loopback.behind_proxy(cluster, sender, end, port, protocol)):
        onward = await _test(cluster, sender, Destination(behind[0]), name, behind[1], protocol)
        if onward.verdict is TraceVerdict.BLOCKED:
            message = f"docker-proxy accepts connections to {name}, but cannot reach its container. {onward.message}"
            merged = replace(onward, target=name, message=message)
    return replace(await merged.keeping_data(cluster), seconds=time.monotonic() - started, at=time.time())


def _grouped(
    source: TraceEnd, replicas: Sequence[TraceEndpoint], destinations: Sequence[Destination]
) -> list[tuple[TraceEnd, Destination]]:
    """Groups the source's replicas by their destination. ``destinations`` holds one entry per replica.

    The same host name can resolve differently in each replica. For example, ``host.docker.internal`` resolves to the
    node on which the replica runs.
    """
    distinct = [target for index, target in enumerate(destinations) if target not in destinations[:index]]
    if len(distinct) == 1:
        return [(source, distinct[0])]
    return [
        (
            replace(
                source,
                endpoints=tuple(
                    a for a, destination in zip(replicas, destinations, strict=True) if destination == target
                ),
            ),
            target,
        )
        for target in distinct
    ]


async def _test(
    cluster: Cluster, source: TraceEnd, destination: Destination, name: str, port: int, protocol: str
) -> TraceReport:
    """Runs the connectivity test from ``source`` to one destination.

    ``name`` is the destination as the user typed it, for use in messages.
    """
    hops = tuple(hop for hop, _ in destination.hops)
    if destination.end is not None:
        tested = report(await Tester(cluster, source, destination.end, port, protocol).evidence())
        paths = tuple(replace(one, hops=(*hops, *one.hops)) for one in tested.paths)
        return replace(tested, paths=paths, remarks=(*destination.remarks, *tested.remarks))
    fault = next((fault for _, fault in destination.hops if fault is not None), None)
    paths = tuple(TracedPath(one.name, name, hops, fault) for one in source.endpoints[:MAX_REPLICAS])
    message = f"Cannot determine whether {source.name} reaches {name}: {hops[-1].evidence}."
    if paths[0].verdict is TraceVerdict.REACHED:
        message = f"{source.name} reaches {name}, which is the container itself."
    nodes = await cluster.inside.check_access(one.node_id for one in source.endpoints[:MAX_REPLICAS])
    return TraceReport(source.name, name, fault.message if fault is not None else message, paths, nodes=nodes)


def _merged(reports: Sequence[TraceReport]) -> TraceReport:
    """Combines several connectivity reports into one. The verdict and message come from the worst report."""
    ordered = sorted(reports, key=lambda one: _WORST_FIRST.index(one.verdict))
    paths = sorted((path for one in ordered for path in one.paths), key=lambda one: _WORST_FIRST.index(one.verdict))
    nodes = {node.node_id: node for one in ordered for node in one.nodes}
    remarks = dict.fromkeys(remark for one in ordered for remark in one.remarks)
    losses = tuple(sorted({loss for one in ordered for loss in one.losses}))
    return replace(ordered[0], paths=tuple(paths), nodes=tuple(nodes.values()), remarks=tuple(remarks), losses=losses)

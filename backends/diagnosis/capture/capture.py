"""Captures the packets of several containers at once, across nodes."""

from __future__ import annotations

import asyncio
import binascii
import contextlib
import itertools
import math
import os
import time
import zlib
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable

import msgspec

from backends.diagnosis.capture.options import CaptureOptions
from backends.diagnosis.capture.packet_log import MAX_PACKETS, CapturedPacket, PacketLog
from backends.diagnosis.capture.pcap import PcapFile
from backends.model import RUNNING, Container, Key, Kind, Snapshot, Task
from backends.model.api import Interest
from backends.model.load import ID_LENGTH
from backends.nodes.cluster_api import Cluster
from backends.nodes.node_program import NodeProgram
from backends.nodes.probe.probes import NeedsHelper
from backends.nodes.probe.responses import CaptureChunk as Part
from backends.on_node.capturing import RECORD
from backends.state.relations import relations
from backends.state.traffic.owners import Owner, Owners
from backends.util.errors import BackendError, Unsupported

#: Default file size limit in MiB.
DEFAULT_FILE_MIB = 50
#: Seconds between polls, between name refreshes, and before reconnecting to a node.
_POLL_INTERVAL, _NAME_REFRESH_INTERVAL, _RETRY_DELAY = 0.1, 5.0, 3.0
#: Seconds that a node keeps capturing without a keepalive, and between keepalives.
_LEASE, _KEEPALIVE_INTERVAL = 20.0, 6.0
#: Seconds to wait for a node that has stopped sending data, before the other nodes' packets are shown without it.
_STALL_TIMEOUT = 5.0
#: Clock offset in seconds above which a node's timestamps are corrected.
_MAX_CLOCK_OFFSET = 0.1
_numbers = itertools.count()
_read_part = msgspec.json.Decoder(Part).decode


def interest(snapshot: Snapshot) -> Interest:
    """Returns which cluster data must be kept up to date during a packet capture.

    The capture uses this data to find the containers to capture from, and to show names for IP addresses.
    """
    networks = frozenset(network.id for network in snapshot.networks.values() if network.is_swarm)
    return Interest(frozenset({Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NETWORK, Kind.NODE}), networks=networks)


def running(snapshot: Snapshot, keys: Iterable[Key]) -> dict[str, str]:
    """Returns ``{container ID: node ID}`` for the running containers that ``keys`` select.

    Each key identifies a service, a task, a container or a network. A network selects the containers attached to it.
    """
    index, nodes = relations(snapshot), dict[str, str]()
    for key in keys:
        tasks: Iterable[Task]
        containers: Iterable[Container]
        network = snapshot.networks.get(key.id)
        if network is not None:
            tasks, containers = index.tasks_in(key.id), index.containers_in(network)
        elif key.kind is Kind.SERVICE:
            tasks, containers = index.tasks_of(key.id), index.containers_of(key.id)
        else:
            tasks = filter(None, (snapshot.tasks.get(key.id),))
            containers = filter(None, (snapshot.containers.get(key.id),))
        # A node that is down still has running tasks, as far as the managers know.
        up = [t for t in tasks if t.container_id and t.state == "running" and not _is_down(snapshot, t.node_id)]
        nodes.update((t.container_id, t.node_id) for t in up)
        nodes.update((c.id, c.node_id) for c in containers if c.state in RUNNING)
    return nodes


def _is_down(snapshot: Snapshot, node_id: str) -> bool:
    return node_id in snapshot.nodes and snapshot.nodes[node_id].state == "down"


class Capture:
    """Captures the network packets of the services, containers or networks listed in ``keys``.

    For one service or container, all of its packets are kept. For several, only the packets between them are kept.
    """

    def __init__(
        self,
        cluster: Cluster,
        keys: Collection[Key],
        options: CaptureOptions,
        changed: Callable[[], None] = lambda: None,
        max_packets: int = MAX_PACKETS,
    ) -> None:
        self._cluster, self.keys, self.options, self._changed = cluster, keys, options, changed
        self.packet_log = PacketLog(self._resolve, self._save, max_packets)
        self._networks = {key.id for key in keys if key.kind is Kind.NETWORK}
        if len(self._networks) == len(keys):
            self.packet_log.accepts = self._is_on_network
        self.nodes: dict[str, str] = {}
        """Maps container ID to node ID."""
        self.problems: dict[str, str] = {}
        """The reason why capturing failed, by node or container ID."""
        self.file: PcapFile | None = None
        self.since = time.time()
        self.ended = ""
        """Message that explains why the capture stopped by itself."""
        self._clock_offsets: dict[str, float] = {}
        """Seconds by which each node's clock is ahead of the local clock, by node ID. Network delay makes this a lower
        bound.
        """
        self._names: dict[tuple[str, str], tuple[str, frozenset[str]]] = {}
        self._owners = Owners(cluster.snapshot, tasks=True)
        self._reported: dict[str, tuple[float, set[str]]] = {}
        """For each capture stream, by name: (time up to which it has delivered packets, IDs of its containers)."""
        self._refreshed_at = 0.0

    async def run(self) -> None:
        """Captures packets until cancelled or until the output file is full."""
        listening: list[asyncio.Task[None]] = []
        try:
            while not self.ended:
                if time.monotonic() - self._refreshed_at > _NAME_REFRESH_INTERVAL or not self.nodes:
                    listening += [asyncio.create_task(self._listen(*entry)) for entry in self._refresh()]
                late = time.time() - _STALL_TIMEOUT
                reported = [entry for entry in self._reported.values() if entry[0] > late]
                self.packet_log.listening = {id for _, ids in reported for id in ids}
                done = self.packet_log.settle(min((until for until, _ in reported), default=late))
                self._write()
                self._changed()
                for task in listening:
                    if task.done():
                        task.result()  # re-raises the task's exception
                await asyncio.sleep(_POLL_INTERVAL if done else 0)
        finally:
            for task in listening:
                task.cancel()
            await asyncio.gather(*listening, return_exceptions=True)
            self.write_to(self.file)

    def write_to(self, file: PcapFile | None) -> None:
        """Closes the current pcap file and writes packets to ``file`` from now on."""
        old, self.file = self.file, file
        if old is not None:
            with contextlib.suppress(BackendError, BrokenPipeError):
                old.flush()
            old.close()

    def _write(self) -> None:
        if self.file is not None:
            try:
                self.file.flush()
            except BackendError as error:
                self.ended = str(error)
            if self.file.full:
                self.ended = f"The file reached its limit of {self.file.limit >> 20} MiB."

    def _save(self, when: float, data: bytes, size: int) -> None:
        if self.file is not None:
            self.file.add(when, data, size)

    # Names

    def _refresh(self) -> list[tuple[str, list[str]]]:
        """Adds newly started containers, such as a new replica, to the list of containers to capture packets from.

        Returns the containers on which the caller must start capturing, as (node ID, container IDs) pairs. Also clears
        the cached names of IP addresses.
        """
        snapshot, self._refreshed_at = self._cluster.snapshot, time.monotonic()
        self._owners, self._names = Owners(snapshot, tasks=True), {}
        new = defaultdict[str, list[str]](list)
        for side, key in enumerate(self.keys if len(self.keys) > 1 else ()):
            self.packet_log.sides.update(dict.fromkeys(running(snapshot, (key,)), side))
        for id, node_id in running(snapshot, self.keys).items():
            if id in self.nodes:
                continue
            self.nodes[id] = node_id
            member, container = self._owners.member(node_id, id[:ID_LENGTH]), snapshot.containers.get(id)
            self.packet_log.containers[id] = member.flow_endpoint.name if member else id[:ID_LENGTH]
            if container is not None and container.network_mode == "host" and not self.options.port:
                self.problems[id] = "on the host network, dnet-tui would capture its own traffic: specify a port"
            else:
                new[node_id].append(id)
        return list(new.items())

    def _resolve(self, container_id: str, address: str) -> tuple[str, frozenset[str]]:
        """Identifies an IP address in a packet that was captured in the container ``container_id``.

        Returns a display name for the address, and the IDs of the containers that it may belong to.
        """
        resolved = self._names.get((container_id, address))
        if resolved is None:
            resolved = self._names[container_id, address] = self._describe_owner(
                self._owners.owner(self.nodes[container_id], address), address
            )
        return resolved

    def _is_on_network(self, container_id: str, address: str) -> bool:
        """Returns whether a container's address is on one of the networks whose packets are being captured."""
        network = self._owners.owner(self.nodes[container_id], address).network
        return network is not None and network.id in self._networks

    def _describe_owner(self, owner: Owner, address: str) -> tuple[str, frozenset[str]]:
        if owner.service is not None:
            return owner.service.name, frozenset(running(self._cluster.snapshot, (owner.service.key,)))
        if owner.member is not None and owner.member.id:
            id = next((id for id in self.nodes if id.startswith(owner.member.id)), owner.member.id)
            return owner.member.flow_endpoint.name, frozenset({id})
        if owner.is_opaque:
            return "balancer", frozenset((*self.nodes, ""))
        return owner.member.flow_endpoint.name if owner.member is not None else address, frozenset()

    # Nodes

    async def _listen(self, node_id: str, ids: list[str]) -> None:
        """Receives captured packets from a node, reconnecting if the connection is lost."""
        while True:
            try:
                await self._read(node_id, await self._cluster.inside.probe(node_id), ids)
                return
            except BackendError as error:
                self.problems[node_id] = error.with_hint
                if isinstance(error, (NeedsHelper, Unsupported)):
                    return
            await asyncio.sleep(_RETRY_DELAY)

    async def _read(self, node_id: str, program: NodeProgram, ids: list[str]) -> None:
        name = f"{os.getpid()}-{next(_numbers)}"
        await program.request(Part, "hold", name=name, seconds=_LEASE)
        options = self.options
        holding = asyncio.create_task(_keep_alive(program, name))
        try:
            async with contextlib.aclosing(
                program.stream_request(
                    "capture",
                    name=name,
                    namespaces=ids,
                    port=options.port,
                    protocol=options.protocol,
                    snaplen=options.snaplen,
                )
            ) as parts:
                async for line in parts:
                    self.problems.pop(node_id, None)
                    self._on_part(node_id, name, ids, _read_part(line))
                    await asyncio.sleep(0)  # many parts may be queued; let key handling run
        finally:
            holding.cancel()
            self._reported.pop(name, None)
            with contextlib.suppress(BackendError, TimeoutError):
                async with asyncio.timeout(1.0):
                    await program.request(Part, "hold", name=name, seconds=0)

    def _on_part(self, node_id: str, name: str, ids: list[str], part: Part) -> None:
        self.problems.update(part.problems)
        now = time.time()
        clock_offset = self._clock_offsets[node_id] = (
            max(self._clock_offsets.get(node_id, -math.inf), part.now - now) if part.now else 0.0
        )
        clock_offset = clock_offset if abs(clock_offset) > _MAX_CLOCK_OFFSET else 0.0
        self._reported[name] = part.now - clock_offset, {id for id in ids if id not in self.problems}
        for number, count in part.missed.items():
            self.packet_log.record_dropped(ids[number], count, now)
        data, at = zlib.decompress(binascii.a2b_base64(part.packets)) if part.packets else b"", 0
        while at < len(data):
            number, direction, when, length = RECORD.unpack_from(data, at)
            at += RECORD.size + length
            self.packet_log.record(
                CapturedPacket(when / 1e9 - clock_offset, ids[number], direction, data[at - length : at])
            )


async def _keep_alive(program: NodeProgram, name: str) -> None:
    """Periodically renews a packet capture on a node, so that the capture does not time out.

    ``name`` identifies the capture on that node.
    """
    while True:
        await asyncio.sleep(_KEEPALIVE_INTERVAL)
        with contextlib.suppress(BackendError):
            await program.request(Part, "hold", name=name, seconds=_LEASE)

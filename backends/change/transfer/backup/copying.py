"""Keeps a backup's writers off the data for as short a time as possible, by copying it on its nodes first."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from backends.change.cli.flag_error import refuse
from backends.change.run.procedure import ProcedureRun
from backends.change.run.reaching import reach
from backends.change.transfer.archive.files import PIPE
from backends.change.transfer.archive.manifest import BackupPart
from backends.change.transfer.backup.health_gaps import wait_for_gap
from backends.change.transfer.passing_writers import node_time, unpaused_between, writers_since
from backends.change.transfer.users import DataUsers, Place, active_containers, owner_name
from backends.model import Container, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.nodes.volumes.copier import Copier, CopySpace, Pause
from backends.nodes.volumes.data import NodeData
from backends.nodes.volumes.measurement import Measurement
from backends.util.errors import BackendError
from backends.util.together import together
from backends.util.wording import listing, size


@dataclass(frozen=True, slots=True, order=True)
class WritingContainer:
    """A container that is paused for a backup."""

    owner: str
    """The name of its service, or its own."""
    node: str
    id: str
    name: str
    is_paused: bool = False
    """True if someone else had paused it. It then stays so."""


@dataclass(frozen=True, slots=True)
class NodeCopy:
    """The plan for the copy of all parts on one node."""

    node: str
    seconds: float = 0.0
    size: int = 0
    is_cloned: bool = False
    obstacle: str = ""
    """Why there is no copy, so that the writers must wait for the transfer."""


async def find_writers(places: Sequence[Place], cluster: Cluster) -> tuple[WritingContainer, ...]:
    users = DataUsers(places=tuple(places), writers_only=True)
    writers = []
    for node_id, engine in (await reach(cluster, (place.node for place in places))).items():
        containers = await active_containers(engine, node_id, users)
        writers += [_writer(container, node_id) for container in containers if container.state != "restarting"]
    return tuple(sorted(writers))


def _writer(container: Container, node_id: str) -> WritingContainer:
    return WritingContainer(
        owner_name(container), node_id, container.id, container.name, is_paused=container.state == "paused"
    )


def to_pause(writers: Iterable[WritingContainer], node_id: str = "") -> list[WritingContainer]:
    return [writer for writer in writers if not writer.is_paused and node_id in ("", writer.node)]


def owners(writers: Iterable[WritingContainer]) -> list[str]:
    return sorted({writer.owner for writer in writers})


async def plan_copies(
    parts: Sequence[BackupPart], writers: Sequence[WritingContainer], file: str, cluster: Cluster, snapshot: Snapshot
) -> tuple[NodeCopy, ...]:
    """Asks each node for room, which ``file`` may need too. Raises ``BadCommand`` if a writer could not be paused."""
    copies = []
    for node_id in _nodes(parts, writers):
        sources = [part.measurement for part in parts if part.node == node_id]
        try:
            copier = await _start_copier(node_id, parts, writers, cluster, snapshot)
        except BackendError as error:
            if writers:
                raise refuse(str(error).rstrip("."), "pause", "without --pause, the writers are stopped") from error
            copies.append(NodeCopy(node_id, obstacle=str(error).rstrip(".")))
            continue
        await copier.close()
        if not sources:
            continue
        space = copier.space
        if file != PIPE:
            space = space.beside(os.path.dirname(file), sum(part.measurement.stream_bytes for part in parts))
        if space.fits(sources):
            total = sum(source.bytes for source in sources)
            copies.append(NodeCopy(node_id, space.seconds(sources), total, all(space.clones)))
        else:
            copies.append(NodeCopy(node_id, obstacle=_lack_of_room(copier.node, space, sources)))
    return tuple(copies)


def _nodes(parts: Iterable[BackupPart], writers: Iterable[WritingContainer]) -> list[str]:
    return sorted({*(part.node for part in parts), *(writer.node for writer in writers)})


async def _start_copier(
    node_id: str, parts: Sequence[BackupPart], writers: Sequence[WritingContainer], cluster: Cluster, snapshot: Snapshot
) -> Copier:
    sources = [part.name for part in parts if part.node == node_id]
    ids = [writer.id for writer in to_pause(writers, node_id)]
    return await Copier.start(await cluster.engine_at(node_id), snapshot.node_name(node_id), sources, ids)


def _lack_of_room(node: str, space: CopySpace, sources: Sequence[Measurement]) -> str:
    needed = space.needed(sources)
    if needed <= space.free:
        return f"{node} has too few free inodes for a copy"
    return f"{node} has no room for a copy ({size(needed)} needed, {size(space.free)} available)"


class NodeCopies:
    """The copiers of one backup. Methods raise ``BackendError``.

    With ``pauses``, it pauses the writers, and any failure fails the backup. Otherwise the caller stops them, and data
    that could not be copied is read in place, as if there were no room.
    """

    def __init__(
        self, run: ProcedureRun, parts: Sequence[BackupPart], places: Sequence[Place], *, pauses: bool
    ) -> None:
        self._run = run
        self._parts = parts
        self._places = places
        self._pauses = pauses
        self._copiers: dict[str, Copier] = {}
        self._with_copy: set[str] = set()
        """The nodes that have made their copy, or are to make it."""
        self._secured: set[str] = set()
        """The nodes whose data is copied or read, and known to be unchanged."""
        self._paused: set[str] = set()
        self._listed_at: dict[str, str] = {}
        self._ended_pauses: dict[str, Pause] = {}
        self.writers: tuple[WritingContainer, ...] = ()

    @property
    def paused_seconds(self) -> float:
        """The longest pause on any node."""
        return max((pause.end - pause.start for pause in self._ended_pauses.values()), default=0.0)

    @property
    def parts_in_place(self) -> int:
        """How many leading parts must be read before the writers go on."""
        numbers = (number for number, part in enumerate(self._parts, 1) if part.node not in self._with_copy)
        return max(numbers, default=0)

    async def prepare(self, planned: Sequence[NodeCopy], planned_writers: Sequence[WritingContainer]) -> None:
        """Starts the copiers, which end with the run's resources."""
        self._with_copy = {copy.node for copy in planned if not copy.obstacle}
        if self._pauses:
            await self._find_writers(planned_writers)
        for node_id in _nodes(self._parts, self.writers) if self._pauses else sorted(self._with_copy):
            with self._falling_back(node_id):
                await self._prepare_node(node_id)

    async def _find_writers(self, planned: Sequence[WritingContainer]) -> None:
        """A service may have replaced its task since the plan."""
        for node_id in {place.node for place in self._places}:
            self._listed_at[node_id] = await node_time(await self._run.cluster.engine_at(node_id))
        self.writers = await find_writers(self._places, self._run.cluster)
        if unplanned := sorted({*owners(to_pause(self.writers))} - {*owners(to_pause(planned))}):
            raise BackendError(f"{listing(unplanned)} has begun to use the data since this was planned.")

    async def _prepare_node(self, node_id: str) -> None:
        cluster = self._run.cluster
        copier = await _start_copier(node_id, self._parts, self.writers, cluster, cluster.snapshot)
        self._run.resources.push_async_callback(copier.close)
        self._copiers[node_id] = copier
        sources = [part.measurement for part in self._parts if part.node == node_id]
        if node_id in self._with_copy and not copier.space.fits(sources):
            lack = _lack_of_room(copier.node, copier.space, sources)
            raise BackendError(f"{lack}, although it had when this was planned.")

    async def pause(self) -> None:
        """No node copies before all have paused, so that the copies are of one moment."""
        writers = to_pause(self.writers)
        await self._wait_for_gap(writers)
        self._paused = {writer.node for writer in writers}
        await together(
            self._copiers[id].pause(partial(self._wait_for_gap, to_pause(writers, id))) for id in self._paused
        )

    async def _wait_for_gap(self, writers: Iterable[WritingContainer]) -> None:
        await wait_for_gap([(self._copiers[writer.node].engine, writer.id) for writer in writers], self._run.clock)

    async def copy(self) -> None:
        """Unpauses the writers of each node as soon as nothing that they write to is left to copy."""
        await together(map(self._copy_on, self._copiers))

    async def _copy_on(self, node_id: str) -> None:
        copier = self._copiers[node_id]
        if not self._pauses and node_id not in self._with_copy:
            return
        with self._falling_back(node_id):
            await copier.remember_files()
            if node_id in self._with_copy:
                await copier.copy()
                await self._secure(node_id)

    async def _secure(self, node_id: str) -> None:
        await self._copiers[node_id].check_unchanged()
        self._secured.add(node_id)
        pending = [part for part in self._parts if part.node not in self._secured]
        waiting = {part.node for part in pending}
        if not any(part.shared for part in pending):
            freed = self._paused - waiting
            self._paused -= freed
            await together(map(self._unpause, freed))

    async def _unpause(self, node_id: str) -> None:
        self._ended_pauses[node_id] = await self._copiers[node_id].unpause()

    async def source(self, part: BackupPart) -> NodeData:
        """Returns the copy of a part, or else the part itself. Call ``finish_part`` after reading it."""
        cluster = self._run.cluster
        name = part.name
        if part.node in self._with_copy:
            name = await self._copiers[part.node].copy_of(self._neighbours(part).index(part))
        return NodeData(await cluster.engine_at(part.node), name, cluster.snapshot.node_name(part.node))

    async def finish_part(self, part: BackupPart) -> None:
        is_last_on_node = part == self._neighbours(part)[-1]
        if part.node in self._with_copy:
            await self._copiers[part.node].check_kept()
        elif self._pauses and is_last_on_node:
            await self._secure(part.node)
        if is_last_on_node and part.node in self._copiers and part.node not in self._paused:
            await self._copiers[part.node].close()  # which frees the disk

    def _neighbours(self, part: BackupPart) -> list[BackupPart]:
        return [other for other in self._parts if other.node == part.node]

    async def check_pause(self) -> None:
        """Raises if the engines' events show a writer at work meanwhile. Not every write changes a file's times."""
        for node_id, since in self._listed_at.items():
            engine = await self._run.cluster.engine_at(node_id)
            pause = self._ended_pauses.get(node_id)
            until = f"{pause.last_paused:.9f}" if pause else await node_time(engine)
            places = [place for place in self._places if place.node == node_id]
            ids = {writer.id for writer in self.writers}
            names = await writers_since(engine, since, places, until, known=ids)
            names += await unpaused_between(engine, f"{pause.start:.9f}" if pause else since, until, ids)
            if names:
                raise BackendError(f"The container {listing(names)} may have written to the data during the copy.")

    @contextlib.contextmanager
    def _falling_back(self, node_id: str) -> Iterator[None]:
        try:
            yield
        except BackendError as error:
            if self._pauses:
                raise
            self._with_copy.discard(node_id)
            self._run.warn(f"{error} The writers stayed stopped for the whole transfer instead.")

"""Pauses the writers of some data on one node, and copies the data there, so that they need not wait for a transfer.

One watchdog does both. However it ends, it first unpauses the writers. The copies lie in its anonymous volume, which
the engine removes with it.
"""

from __future__ import annotations

import contextlib
import json
import shutil
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from backends.engine.paths import segment
from backends.model.api import Engine, Json
from backends.model.relay import HELPER
from backends.nodes.volumes.container import isolation
from backends.nodes.volumes.data import NodeData
from backends.nodes.volumes.measurement import Measurement
from backends.nodes.watchdog import DOCKER_SOCKET, Watchdog, WatchdogError
from backends.util.errors import ApiError, BackendError

JOB = "copier"
SOURCES = "/v"
COPIES = "/copies"
#: Bytes that a copy must leave free for the running services. They also keep a tenth of the data's size.
_RESERVE = 256 << 20
#: Rates per second of a modest SSD, for estimates.
_COPY_BYTES, _COPY_ENTRIES = 200e6, 5000
_PAUSE_SECONDS = 1.0
#: With cgroup v1, runc gives up with these words if a busy node is slow to run every thread. Nothing is frozen then.
_TOO_BUSY = "unable to freeze"
_PAUSE_ATTEMPTS = 5

_PROGRAM = r"""
writers=$*
clock() { date +%s.%N; }
# Any write, rename or removal changes a ctime.
fingerprint() { find /v -mindepth 1 -printf '%p %s %C@\n' 2>&1 | cksum; }

on_start() {
    [ -z "$writers" ] || docker container inspect $writers >/dev/null ||
        { echo 'the node needs the docker command, and its engine at /var/run/docker.sock'; return 1; }
    stat -f --printf '%b %a %S %c %d' /copies || return
    for source in /v/*; do
        file=$(find $source -type f -size +0 -print -quit 2>/dev/null)
        if cp --reflink=always "$file" /copies/probe 2>/dev/null; then printf ' 1'; else printf ' 0'; fi
        rm -f /copies/probe
    done
    [ -n "$writers" ] || on_k
}
still_running() { for id in $writers; do case $paused in *$id*) ;; *) echo $id ;; esac; done; }
# It can be asked again after a failure. docker prints the IDs that it has paused.
on_p() {
    : >/tmp/paused; began=${began:-$(clock)}
    paused="$paused $(timeout 10 docker pause $(still_running))" && echo $began
}
on_F() { fingerprint >/tmp/before; }
# The data may have grown since it was measured, or another backup may be copying too.
on_C() {
    cp -a --reflink=auto /v/. /copies & copying=$!
    echo $copying >/tmp/copying
    while [ $(($(stat -f -c '%a * %S' /copies))) -gt $((200 << 20)) ]; do sleep 0.05; done &&
        echo 'its disk is nearly full' && kill $copying &
    wait $copying 2>/dev/null; copied=$?
    kill $! 2>/dev/null; rm /tmp/copying
    [ $copied = 0 ] || { rm -rf /copies/*; return 1; }
}
on_V() { [ "$(fingerprint)" = "$(cat /tmp/before)" ] || echo changed; }
on_U() { began=$(clock); docker unpause $writers >/dev/null && rm /tmp/paused && echo $began $(clock); }
on_k() { [ -e /tmp/paused ] || max_silence=60; }
# The engine may still be carrying out a pause that has timed out.
unpause_at_last() {
    for attempt in 1 2 3; do
        [ -e /tmp/paused ] || return
        timeout 60 docker unpause $writers >/dev/null && return
        sleep 1
    done
}
# An engine that shuts down leaves the volume behind.
on_end() { kill $(cat /tmp/copying); unpause_at_last; rm -rf /copies/*; } 2>/dev/null
"""


@dataclass(frozen=True, slots=True)
class CopySpace:
    """The file system on which Docker keeps its volumes."""

    total: int
    free: int
    free_entries: int | None
    clones: tuple[bool, ...]
    """For each source, whether a copy shares its blocks (a reflink)."""

    def beside(self, directory: str, size: int) -> CopySpace:
        """Returns the space that is left once ``size`` bytes are written to a directory of this machine."""
        disk = shutil.disk_usage(directory)
        is_same_disk = disk.total == self.total and abs(disk.free - self.free) < _RESERVE
        return replace(self, free=max(0, self.free - size)) if is_same_disk else self

    def needed(self, sources: Sequence[Measurement]) -> int:
        spare = _RESERVE + sum(source.needed for source in sources) // 10
        return spare + sum(source.needed for source in self._not_cloned(sources))

    def fits(self, sources: Sequence[Measurement]) -> bool:
        entries = sum(source.entries for source in sources)
        has_inodes = self.free_entries is None or self.free_entries > entries * 1.1
        return has_inodes and self.free >= self.needed(sources)

    def seconds(self, sources: Sequence[Measurement]) -> float:
        """Estimates how long the copy takes. The disk is not measured."""
        copied_bytes = sum(source.bytes for source in self._not_cloned(sources))
        entries = sum(source.entries for source in sources)
        return _PAUSE_SECONDS + copied_bytes / _COPY_BYTES + entries / _COPY_ENTRIES

    def _not_cloned(self, sources: Sequence[Measurement]) -> list[Measurement]:
        return [source for source, is_cloned in zip(sources, self.clones, strict=True) if not is_cloned]


@dataclass(frozen=True, slots=True)
class Pause:
    """Unix times by the node's clock."""

    start: float
    last_paused: float
    """Just before the writers were unpaused."""
    end: float


class Copier:
    """``node`` is the node's name, for messages. Methods raise ``BackendError``."""

    def __init__(self, engine: Engine, node: str, watchdog: Watchdog) -> None:
        self.engine = engine
        self.node = node
        self._watchdog = watchdog
        self._paused_at = 0.0
        blocks, free_blocks, block_size, inodes, free_inodes, *clones = map(int, watchdog.greeting.split())
        self.space = CopySpace(
            total=blocks * block_size,
            free=free_blocks * block_size,
            free_entries=free_inodes if inodes else None,
            clones=tuple(map(bool, clones)),
        )

    @classmethod
    async def start(cls, engine: Engine, node: str, sources: Sequence[str], writer_ids: Sequence[str]) -> Copier:
        """``sources`` are volumes or host paths. Pauses nothing yet. Call ``close`` afterwards."""
        await _remove_abandoned_copies(engine)
        mounts: list[Json] = [{"Type": "volume", "Target": COPIES, "VolumeOptions": {"Labels": {HELPER: JOB}}}]
        for index, source in enumerate(sources):
            mount = await NodeData(engine, source, node).read_only_mount()
            mounts.append({**mount, "Target": f"{SOURCES}/{_folder(index)}"})
        if writer_ids:
            mounts.append(DOCKER_SOCKET)
        host = {**isolation(writes=True), "Mounts": mounts}
        with _explained("start the helper container that pauses and copies", node):
            return cls(engine, node, await Watchdog.start(engine, JOB, _PROGRAM, writer_ids, host))

    async def pause(self, before_retry: Callable[[], Awaitable[None]]) -> None:
        with _explained("pause the writers", self.node):
            self._paused_at = float((await self._ask_to_pause(before_retry)).split()[0])

    async def _ask_to_pause(self, before_retry: Callable[[], Awaitable[None]]) -> str:
        for _ in range(_PAUSE_ATTEMPTS - 1):
            try:
                return await self._watchdog.ask("p")
            except WatchdogError as error:
                if _TOO_BUSY not in str(error):
                    raise
            await before_retry()
        return await self._watchdog.ask("p")

    async def remember_files(self) -> None:
        """Call it before the data is copied or read."""
        with _explained("list the files", self.node):
            await self._watchdog.ask("F")

    async def copy(self) -> None:
        """A failed copy is removed at once."""
        with _explained("copy the data", self.node):
            await self._watchdog.ask("C")

    async def check_unchanged(self) -> None:
        """Raises if any program, in a container or not, has changed a file since ``remember_files``."""
        with _explained("copy the data", self.node):
            if await self._watchdog.ask("V"):
                raise BackendError("something else wrote to it meanwhile")

    async def unpause(self) -> Pause:
        """Also raises if a writer is no longer paused, or if the node has unpaused them by itself."""
        with _explained("confirm that the writers stayed paused", self.node):
            times = (await self._watchdog.ask("U")).split()
        await self.check_kept()
        return Pause(self._paused_at, float(times[0]), float(times[-1]))

    async def copy_of(self, index: int) -> str:
        """Returns the host path of a source's copy. A reader that mounted the volume would keep it from removal."""
        details: Any = await self.engine.call("GET", f"/containers/{self._watchdog.container_id}/json")
        (volume,) = (mount["Source"] for mount in details["Mounts"] if mount["Destination"] == COPIES)
        return f"{volume}/{_folder(index)}"

    async def check_kept(self) -> None:
        """Raises if the copies may have been removed. Once nothing is paused, the node also waits longer for us."""
        with _explained("keep the copy", self.node):
            await self._watchdog.ask("k")

    async def close(self) -> None:
        """Unpauses the writers, if the node can be reached, and removes the copies. Never raises."""
        await self._watchdog.close()


async def _remove_abandoned_copies(engine: Engine) -> None:
    """A restart of the engine, or of its node, can leave a copier's volume. The engine keeps one that is in use."""
    listed: Any = await engine.call("GET", "/volumes", params={"filters": json.dumps({"label": [HELPER]})})
    for volume in listed["Volumes"] or ():
        if (volume["Labels"] or {}).get(HELPER) == JOB:
            with contextlib.suppress(ApiError):
                await engine.call("DELETE", f"/volumes/{segment(volume['Name'])}")


def _folder(index: int) -> str:
    """Returns a name that the shell sorts by number."""
    return f"{index:04}"


@contextlib.contextmanager
def _explained(action: str, node: str) -> Iterator[None]:
    try:
        yield
    except BackendError as error:
        error.args = (f"Cannot {action} on {node}: {str(error).rstrip('.')}.",)
        raise

"""The reads about a running container's resources: its disks, memory, CPU and users."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from backends.diagnosis.why.queries import InspectQuery, Query
from backends.model import Kind
from backends.model.spec import Spec, as_object, nested
from backends.nodes.cluster_api import Cluster
from backends.util import quoting

#: Seconds between the two samples that show whether a container is throttled now.
_SAMPLE_INTERVAL = 0.8
#: Takes a container's ID and PID, Docker's data directory, and mount points. Prints their positions, options and
#: ``statfs``. Only root may look through the process, so others use a mount point of the same device on the host.
_DISKS = r"""
id=$1 proc=/proc/$2 data=$3; shift 3
grep -qsF "$id" $proc/cgroup || exit 0
n=0
for target; do
    n=$((n + 1))
    line=$(T=${target%/} awk '{gsub(/\\040/, " ", $5); sub("/$", "", $5)}
        $5 == ENVIRON["T"] {last = $3 " " $6 "," $NF} END {print last}' $proc/mountinfo)
    [ -n "$line" ] || continue
    space=$({
        echo "$proc/root$target"
        awk -v d="${line%% *}" '$3 == d {print $5}' /proc/self/mountinfo
        [ "$target" != / ] || echo "$data"
    } | while read -r path; do stat -f -c '%S %b %a %c %d' "$path" 2>/dev/null && break; done)
    echo "$n ${line#* } $space"
done
"""


@dataclass(frozen=True)
class Disk:
    """The file system at a path of a container or node. ``size`` is 0 if its space is unknown."""

    target: str
    is_read_only: bool
    size: int = 0
    available: int = 0
    inodes: int = 0
    free_inodes: int = 0

    @property
    def percent_used(self) -> dict[str, int]:
        """Of its ``blocks`` and ``inodes``, as far as they are known. Rounds up, like ``df``."""
        counts = {"blocks": (self.size, self.available), "inodes": (self.inodes, self.free_inodes)}
        return {unit: 100 - 100 * free // total for unit, (total, free) in counts.items() if total}


@dataclass(frozen=True)
class DisksQuery(Query[tuple[Disk, ...]]):
    """Needs a login on the node. Mount points that cannot be found are left out."""

    container_id: str
    targets: tuple[str, ...]

    subject = "the free space"

    async def fetch(self, cluster: Cluster) -> tuple[Disk, ...]:
        container = await InspectQuery(self.node_id, Kind.CONTAINER, self.container_id).fetch(cluster)
        if cluster.nodes is None or not (pid := nested(container, "State", "Pid")):
            return ()
        data = str(container.get("HostnamePath", "")).rpartition("/containers/")[0]
        command = quoting.join(("sh", "-c", _DISKS, "dnet-tui-disks", self.container_id, str(pid), data, *self.targets))
        output = (await cluster.nodes.run(self.node_id, command)).stdout.decode(errors="replace")
        return tuple(self._disk(*line.split()) for line in output.splitlines())

    def _disk(self, position: str, options: str, *space: str) -> Disk:
        target, is_read_only = self.targets[int(position) - 1], "ro" in options.split(",")
        if len(space) != 5:
            return Disk(target, is_read_only)
        block, blocks, available, inodes, free_inodes = map(int, space)
        return Disk(target, is_read_only, block * blocks, block * available, inodes, free_inodes)


@dataclass(frozen=True)
class Usage:
    memory: int
    """Bytes that the kernel cannot reclaim, so without any cached files."""
    peak_memory: int
    """With cached files; 0 under cgroup v2."""
    periods: int
    """The periods of its CPU limit in which it has run since its start."""
    throttled_periods: int
    is_throttled_now: bool


@dataclass(frozen=True)
class UsageQuery(Query[Usage | None]):
    """``None`` if the engine has no statistics of the container."""

    container_id: str

    subject = "its use of memory and CPU"

    async def fetch(self, cluster: Cluster) -> Usage | None:
        engine = await cluster.engine_at(self.node_id)

        async def sample() -> Spec:
            params = {"stream": "false", "one-shot": "true"}
            return as_object(await engine.call("GET", f"/containers/{self.container_id}/stats", params=params))

        def count(stats: Spec, name: str) -> int:
            return int(nested(stats, "cpu_stats", "throttling_data", name) or 0)

        first = last = await sample()
        if count(first, "throttled_periods"):
            await asyncio.sleep(_SAMPLE_INTERVAL)
            last = await sample()
        if not (memory := last.get("memory_stats") or {}).get("usage"):
            return None
        cached = sum(nested(memory, "stats", name) or 0 for name in ("active_file", "inactive_file"))
        throttled = count(last, "throttled_periods")
        is_throttled = throttled > count(first, "throttled_periods")
        used = max(0, memory["usage"] - cached)
        return Usage(used, memory.get("max_usage", 0), count(last, "periods"), throttled, is_throttled)


@dataclass(frozen=True)
class UsersQuery(Query[tuple[tuple[int, int], ...]]):
    """The UID and GID of each of a container's processes, oldest first."""

    container_id: str

    subject = "the users of its processes"

    async def fetch(self, cluster: Cluster) -> tuple[tuple[int, int], ...]:
        engine, params = await cluster.engine_at(self.node_id), {"ps_args": "-o pid,uid,gid"}
        listed = as_object(await engine.call("GET", f"/containers/{self.container_id}/top", params=params))
        rows = (row for row in listed.get("Processes") or () if len(row) == 3 and all(map(str.isdecimal, row)))
        return tuple((int(uid), int(gid)) for _, uid, gid in rows)

"""How long a backup holds up PostgreSQL, beside ``cp -a`` on its node: ``python -m tests.lab.pause_bench``.

The downtime is the longest wait between two acknowledged rows. The node's volumes are on a loop device, and the ways
alternate. ``xfs`` needs ``mkfs.xfs``.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import statistics
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from tests.lab import database_images, engine_api
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.walk.data_lab import DISK, running, start, swarm

_VOLUMES, _LIMIT = "/var/lib/docker/volumes", 600
_DATA = {
    "1GB": "for n in $(seq 8); do head -c 125MB /dev/urandom >$n; done",
    "50k-files": "for n in $(seq 50); do mkdir $n; head -c 1MB /dev/urandom | split -b 1000 - $n/; done",
}
_BACKUPS = {"--pause": ("--pause",), "--pause, relay": ("--pause", "--via-swarm"), "stopping": ()}


@contextlib.contextmanager
def _database(lab: Lab, node: LabNode, file_system: str) -> Iterator[Path]:
    """Yields the file of the acknowledged rows."""
    with tempfile.NamedTemporaryFile(dir=node.folder) as disk, tempfile.TemporaryDirectory(dir="/dev/shm") as witness:
        disk.truncate(5 << 30)
        node.run("sh", "-ec", f"mkfs.{file_system} -q {disk.name}; mount -o loop {disk.name} {_VOLUMES}")
        engine_api.request(node.socket, "POST", "/images/load?quiet=1", upload=database_images.archive())
        options = (
            *("--name=db", f"--constraint=node.hostname=={node.name}", "--env=PACE=0.01", "--env=TASK={{.Task.ID}}"),
            *("--mount=src=db,dst=/data", "--mount=type=bind,src=/dev/shm,dst=/witness"),
            f"--env=WITNESS=/witness/{Path(witness).name}",
        )
        lab.manager.docker(
            "service", "create", "-q", "--no-resolve-image", *options, database_images.IMAGES["postgres"]
        )
        yield Path(witness, "rows")


def _copy(node: LabNode) -> float:
    began = time.perf_counter()
    node.run("cp", "-a", f"{_VOLUMES}/db/_data/filler", f"{_VOLUMES}/copy", timeout=_LIMIT)
    seconds = time.perf_counter() - began
    node.run("rm", "-r", f"{_VOLUMES}/copy", timeout=_LIMIT)
    return seconds


def _downtime(lab: Lab, node: LabNode, rows: Path, flags: tuple[str, ...]) -> float:
    if "--via-swarm" in flags:
        node.stop_sshd()
    process = start(lab, "backup", "--yes", "--replace", "--type=service", *flags, "db", f"{DISK}/db.tar")
    first_seen = {}
    while process.poll() is None:
        first_seen.setdefault(rows.stat().st_size, time.perf_counter())
        time.sleep(0.01)
    assert process.returncode == 0, process.stdout.read()
    lab.repair()
    return max(later - earlier for earlier, later in itertools.pairwise([*first_seen.values(), time.perf_counter()]))


def _row(lab: Lab, node: LabNode, rows: Path, runs: int) -> list[float]:
    seconds: list[list[float]] = [[] for _ in range(1 + len(_BACKUPS))]
    for _ in range(runs):
        for column, flags in zip(seconds, (None, *_BACKUPS.values()), strict=True):
            running(lab, "db")
            node.run("sync", "-f", _VOLUMES, timeout=_LIMIT)
            column.append(_copy(node) if flags is None else _downtime(lab, node, rows, flags))
    return [statistics.median(column) for column in seconds]


def main() -> None:
    """Measures and prints."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--data", nargs="+", choices=_DATA, default=["1GB"])
    parser.add_argument("--file-system", choices=("ext4", "xfs"), default="ext4")
    parser.add_argument("--runs", type=int, default=3)
    options = parser.parse_args()
    with swarm("manager1", "worker1") as lab, _database(lab, node := lab.engines[1], options.file_system) as rows:
        print("|data", "cp -a, s", *(f"{way}, s" for way in _BACKUPS), "\n" + "|--" * 5 + "|", sep="|")
        for data in options.data:
            filler = f"{_VOLUMES}/db/_data/filler"
            node.run("sh", "-ec", f"rm -rf {filler}; mkdir {filler}; cd {filler}; {_DATA[data]}", timeout=_LIMIT)
            print("", data, *(f"{value:.1f}" for value in _row(lab, node, rows, options.runs)), "", sep="|", flush=True)


if __name__ == "__main__":
    main()

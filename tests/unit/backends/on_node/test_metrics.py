"""Metrics that each collector program reads from a fake node."""

from __future__ import annotations

from pathlib import Path

import pytest

from backends.model.node_reports import ContainerCounters, LoadReport, NodeCounters, WatchRequest
from tests.unit.backends.on_node.fake_node import INSTALLED, INTERPRETERS, Node

A, B, C = ("0123456789ab" + "0" * 52, "b" * 64, "c" * 64)
GROUPS = ("docker/{}", "system.slice/docker-{}.scope", "user.slice/user-1000.slice/user@1000.service/docker-{}.scope")


def load(node: Node, interpreter: str, **options: str) -> LoadReport:
    report = node.read(interpreter, WatchRequest(load=1, **options))[-1].load
    assert report is not None
    return report


@pytest.fixture(params=INSTALLED)
def interpreter(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.mark.parametrize("version", [1, 2])
def test_metrics_are_read_in_all_cgroup_layouts(tmp_path: Path, interpreter: str, version: int) -> None:
    node = Node(tmp_path, version)
    for pid, (group, name) in enumerate(zip(GROUPS, (A, B, C), strict=True), 41):
        node.container(group.format(name), pid)
    hello, report = node.read(interpreter)
    assert hello.hello is not None
    assert (hello.hello.cgroups, hello.hello.hidden) == (version, False)
    assert report.load is not None
    assert report.load.node == NodeCounters(4.0, 2, 1000 * 1024, 600 * 1024)
    metrics = ContainerCounters(
        cpu=5000000123 if version == 1 else 5000000000,
        memory=8000000,
        memory_limit=67108864,
        cpu_limit=150.0,
        received=3010,
        sent=402,
        read=101,
        written=20,
        processes=7,
        periods=40,
        throttled=4,
        killed=3,
    )
    assert report.load.changed == {"0123456789ab": metrics, "b" * 12: metrics, "c" * 12: metrics}


def test_no_line_is_too_long_for_many_containers(tmp_path: Path, interpreter: str) -> None:
    node = Node(tmp_path, 2)
    for number in range(300):
        node.container(f"docker/{number:012x}{'0' * 52}", 1000 + number)
    assert len(load(node, interpreter).changed) == 300


def test_more_containers_are_read_than_files_can_be_open(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(INTERPRETERS, "python", ["sh", "-c", 'ulimit -n 200; exec "$0" "$@"', *INTERPRETERS["python"]])
    node = Node(tmp_path, 2)
    for number in range(90):
        node.container(f"docker/{number:012x}{'0' * 52}", 1000 + number)
    report = load(node, "python")
    assert {one.received for one in report.changed.values()} == {3010}
    assert (len(report.changed), report.node.cores) == (90, 2)


@pytest.mark.parametrize(("version", "memory", "cpu"), [(1, "9223372036854771712", "-1"), (2, "max", "max 100000")])
def test_unlimited_is_reported_as_zero(tmp_path: Path, interpreter: str, version: int, memory: str, cpu: str) -> None:
    node = Node(tmp_path, version)
    node.container(f"docker/{A}", 41)
    v1 = version == 1
    node.write(node.groups / (f"memory/docker/{A}/memory.limit_in_bytes" if v1 else f"docker/{A}/memory.max"), memory)
    node.write(node.groups / (f"cpu/docker/{A}/cpu.cfs_quota_us" if v1 else f"docker/{A}/cpu.max"), cpu)
    metrics = load(node, interpreter).changed[A[:12]]
    assert (metrics.memory_limit, metrics.cpu_limit) == (0, 0.0)


@pytest.mark.parametrize("version", [1, 2])
def test_nested_cgroups_and_containers_belong_to_the_outer_container(
    tmp_path: Path, interpreter: str, version: int
) -> None:
    node = Node(tmp_path, version)
    node.container(f"docker/{A}", 41, below="init.scope")
    node.container(f"docker/{A}/docker/{B}", 42)
    report = load(node, interpreter)
    assert set(report.changed) == {A[:12]}
    assert report.changed[A[:12]].received == 3010


def test_containers_of_other_nodes_on_the_same_kernel_are_ignored(tmp_path: Path, interpreter: str) -> None:
    node = Node(tmp_path, 2)
    node.container(f"docker/{A}", 0)
    node.container(f"docker/{B}", 42)
    assert set(load(node, interpreter).changed) == {B[:12]}


def test_network_counters_come_from_the_oldest_process(tmp_path: Path, interpreter: str) -> None:
    """PIDs wrap around, so a short-lived exec may have a lower PID than the container's main process."""
    node = Node(tmp_path, 1)
    node.container(f"docker/{A}", 900, 12)
    node.write(node.groups / f"cpuacct/docker/{A}/cgroup.procs", "12\n900\n")
    assert load(node, interpreter).changed[A[:12]].received == 3010


def test_host_network_is_not_counted_for_a_container(tmp_path: Path, interpreter: str) -> None:
    node = Node(tmp_path, 1)
    node.container(f"docker/{A}", 41)
    (node.proc / "41/net/dev").unlink()
    (node.proc / "41/net/dev").hardlink_to(node.proc / "self/net/dev")
    assert load(node, interpreter).changed[A[:12]].received == 0


def test_docker_root_file_system_is_measured(tmp_path: Path, interpreter: str) -> None:
    report = load(Node(tmp_path, 2), interpreter, folder=str(tmp_path))
    assert report.node.disk > report.node.disk_free > 0
    assert report.node.image_disk is None


def test_the_file_system_of_containerds_images_is_measured_too(tmp_path: Path, interpreter: str) -> None:
    counters = load(Node(tmp_path, 2), interpreter, folder=str(tmp_path / "missing"), images=str(tmp_path)).node
    assert counters.disk == 0
    assert counters.image_disk is not None
    assert counters.image_disk > counters.image_disk_free > 0


def test_processes_of_a_container(tmp_path: Path) -> None:
    node = Node(tmp_path, 2)
    node.container(f"docker/{A}", 41, 42)
    node.write(node.proc / "41/status", "Name:\ta\nUid:\t0\t0\t0\t0\n")
    node.write(node.proc / "41/cmdline", 'nginx\0-g\0daemon "off"\x1b;\0')
    node.write(node.proc / "42/status", "Name:\ta\nUid:\t77777\t77777\t0\t0\n")
    node.write(node.proc / "42/comm", "worker\n")
    # AND one that ends while it is read
    node.process(43, "", 2)
    node.write(node.groups / f"docker/{A}/cgroup.procs", "41\n42\n43\n")
    report = node.read("python", WatchRequest(load=1, processes=A[:12]))[1].processes
    assert report is not None
    assert report.of == A[:12]
    assert [(each.pid, each.user, each.cpu, each.command) for each in report.processes] == [
        (41, "root", 2.0, 'nginx -g daemon "off"\x1b;'),
        (42, "77777", 2.0, "[worker]"),
    ]
    assert report.processes[0].memory > 0

"""The real commands with ``--via-swarm``, as a member of the group docker who is not root and has no SSH key."""

from __future__ import annotations

import hashlib
import json
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lab import sample
from tests.lab.images import BOX, FULL
from tests.lab.lab import Lab
from tests.lab.program import subcommand
from tests.lab.relay import (
    CREATE,
    WORKERS,
    as_ops,
    assert_nothing_added,
    client,
    dnet,
    inventory,
    keyless_lab,
    own_key,
    rows,
    slow,
    timed,
)
from tests.lab.slow_link import FAR, slow_link

__all__ = ["keyless_lab"]
pytestmark = pytest.mark.lab

_GET = "exec 3<>/dev/tcp/{}/{}; printf 'GET / HTTP/1.0\\r\\n\\r\\n' >&3; cat <&3"


@pytest.fixture(scope="module")
def shop(keyless_lab: Lab) -> Iterator[Lab]:
    """``db`` on the old engine keeps calling ``web`` on the current one. Afterwards, checks that nothing is left."""
    manager = keyless_lab.manager
    manager.docker("network", "create", "-d", "overlay", "shop")
    calls = f'while sleep 0.5; do timeout 2 bash -c "{_GET.format("web", 80)}"; done'
    for name, node, *command in (("web", "current", BOX), ("db", "old", FULL, "bash", "-c", calls)):
        options = ("--network=shop", "--endpoint-mode=dnsrr", f"--mount=src={name}-data,dst=/data")
        manager.docker(*CREATE, f"--name={name}", f"--constraint=node.hostname=={node}", *options, *command)
    timed("the services run", lambda: sample.running_tasks(manager) == {"web": 1, "db": 1})
    timed("db reaches web", lambda: "lab box" in manager.docker("service", "logs", "db"))
    before = inventory(keyless_lab)
    yield keyless_lab
    assert_nothing_added(keyless_lab, before)


def test_lists_and_metrics_include_the_workers(shop: Lab) -> None:
    # WHEN commands run at the same time, each with a link of its own
    commands = (["ps"], ["volumes"], ["images"], ["events", "-f", "type=container"], ["stats", "db", "web"], ["flows"])
    with ThreadPoolExecutor(3) as pool:
        containers, volumes, images, events, stats, flows = pool.map(lambda args: rows(shop, *args), commands)
    # THEN each sees both workers, and none of the links' containers
    assert {(row["node"], row["service"]) for row in containers} == {("old", "db"), ("current", "web")}
    assert {(row["node"], row["name"]) for row in volumes} == {("old", "db-data"), ("current", "web-data")}
    assert {row["node"] for row in images if BOX in row["tags"]} == shop.nodes.keys()
    assert {row["node"] for row in events} >= set(WORKERS)
    assert {row["node"] for row in stats if row["memory"] and row["rx"] is not None} == set(WORKERS), stats
    assert ("db", "web", 80) in {(row["from"], row["to"], row["port"]) for row in flows}


def test_exec_and_cp(shop: Lab) -> None:
    data = bytes(range(256)) * 4096
    assert dnet(shop, "exec", "-i", "db", "--", "sh", "-c", "tee /tmp/data; exit 9", stdin=data, code=9) == data
    dnet(shop, "cp", "db:/tmp/data", "/home/ops/data")
    dnet(shop, "cp", "/home/ops/data", "web:/tmp/copy")
    web = shop.nodes["current"]
    assert hashlib.sha256(data).hexdigest() in web.docker("exec", *web.containers_of("web"), "sha256sum", "/tmp/copy")


def test_run_in_a_copy(shop: Lab) -> None:
    assert dnet(shop, "run", "--yes", "db", "--", "sh", "-c", "ls -d /data; exit 9", code=9) == b"/data\n"


def test_exec_echoes_more_than_all_buffers_hold(shop: Lab) -> None:
    data = bytes(range(256)) * (1 << 17)
    echo = dnet(shop, "exec", "-i", "db", "--", "cat", stdin=data)
    assert (len(echo), hashlib.sha256(echo).digest()) == (32 << 20, hashlib.sha256(data).digest())


@slow
@pytest.mark.parametrize("way", ["SSH", "relay service"])
def test_upload_from_a_laptop_at_1_mbit(shop: Lab, way: str) -> None:
    laptop, manager = shop.nodes["current"], shop.manager
    node = manager if way == "SSH" else shop.nodes["old"]
    node.docker("run", "-d", "--name=target", "--network=none", BOX)
    try:
        laptop.run("sh", "-c", "head -c 5000000 /dev/urandom >/home/ops/large")
        with slow_link(laptop, manager, 125_000), own_key(manager, laptop, FAR):
            command = as_ops(laptop, "cp", "--timeout=60", "-H", f"ssh://{FAR}", "/home/ops/large", "target:/tmp/large")
            done = subprocess.run(command, capture_output=True, timeout=180)
        assert done.returncode == 0, done.stderr
        assert laptop.run("sha256sum", "/home/ops/large")[:64] in node.docker(
            "exec", "target", "sha256sum", "/tmp/large"
        )
    finally:
        node.docker("rm", "-f", "target")


def test_exec_on_nodes_runs_as_root_on_the_workers(shop: Lab) -> None:
    found = {row["name"]: row["stdout"] for row in rows(shop, "exec", "--nodes", "--", "id -un; cat /etc/hostname")}
    assert found == {"manager1": "ops\nmanager1\n", **{name: f"root\n{name}\n" for name in WORKERS}}


def test_forward(shop: Lab) -> None:
    with client(shop.manager, "forward", "--timeout=60", "--all-users", "web", "80:18080") as forward:
        timed("forwarding", lambda: forward.has_printed("forwarding 127.0.0.1:18080"))
        assert "lab box" in shop.manager.run("bash", "-c", _GET.format("127.0.0.1", 18080))
        forward.quit()


def test_forward_follows_a_replica_to_a_node_that_it_has_not_contacted(shop: Lab) -> None:
    manager, here, there = shop.manager, "node.hostname==current", "node.hostname==old"
    manager.docker(*CREATE, "--name=moving", "--stop-signal=KILL", f"--constraint={here}", BOX)
    try:
        timed("it runs", lambda: sample.running_tasks(manager)["moving"])
        with client(manager, "forward", "--timeout=60", "--all-users", "moving", "80:18081") as forward:
            timed("forwarding", lambda: forward.has_printed("forwarding 127.0.0.1:18081"))
            assert not forward.has_printed("relay service", "old")
            manager.docker("service", "update", "-d", f"--constraint-rm={here}", f"--constraint-add={there}", "moving")
            timed("followed", lambda: forward.has_printed("is running again"))
            assert "lab box" in manager.run("bash", "-c", _GET.format("127.0.0.1", 18081))
            forward.quit()
    finally:
        manager.docker("service", "rm", "moving")


def test_trace_needs_no_second_consent(shop: Lab) -> None:
    (trace,) = rows(shop, "trace", "db", "web:80")
    assert trace["verdict"] == "reached"


def test_doctor_finds_a_rule_on_a_worker(shop: Lab) -> None:
    rule = ("PREROUTING", "-s", shop.manager.address, "-p", "udp", "--dport", "4789", "-j", "DROP")
    shop.nodes["old"].run("iptables", "-t", "raw", "-I", *rule)
    try:
        findings = {row["cause"]: row for row in rows(shop, "doctor", code=1)}
    finally:
        shop.nodes["old"].run("iptables", "-t", "raw", "-D", *rule)
    assert "iptables -t raw -D PREROUTING" in str(findings["vxlan-blocked"])


def test_capture_sees_both_ends(shop: Lab) -> None:
    with client(shop.manager, "capture", "--timeout=60", "--json", "db", "web", "--port=80") as capture:
        timed("a packet", lambda: capture.has_printed('"GET /', '"arrived":"yes"'))
        capture.quit()


def test_a_node_with_ssh_keeps_ssh(shop: Lab) -> None:
    # GIVEN root, who has a key, and a node whose sshd does not run
    shop.nodes["current"].stop_sshd()
    try:
        argv = subcommand(shop.manager, "nodes", "--via-swarm", "--json")
        output = subprocess.check_output(argv, timeout=180)
    finally:
        shop.nodes["current"].start_sshd()
    ways = {row["name"]: row["reached_via"] for row in map(json.loads, output.splitlines())}
    assert (ways["old"], ways["current"]) == ("ssh", "swarm")

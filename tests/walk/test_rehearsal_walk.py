"""``dnet-tui restore --rehearse`` on real engines and databases."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
from collections.abc import Iterator

import pytest

from backends.model.rehearsal import REHEARSAL_PREFIX
from tests.lab import database_images, engine_api, relay
from tests.lab.engine_api import wait_for
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.lab.program import subcommand
from tests.lab.relay import CREATE, WORKERS, as_ops
from tests.walk.data_lab import running

pytestmark = pytest.mark.lab
lab = relay.keyless_lab

FILE = "/home/ops/backup.tar"
QUERY = "$BIN/psql -h /tmp -U postgres -c 'SELECT count(*) FROM orders'"


def start(lab: Lab, name: str, *args: str, relayed: bool = False) -> subprocess.Popen[str]:
    argv = as_ops(lab.manager, name, "--timeout=60", *args) if relayed else subcommand(lab.manager, name, *args)
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    return subprocess.Popen(argv, **pipes, text=True, start_new_session=True)


def run(lab: Lab, *args: str, code: int = 0, relayed: bool = False) -> str:
    process = start(lab, *args, relayed=relayed)
    output = process.communicate(timeout=300)[0]
    print(output)
    assert process.returncode == code, output
    return output


def back_up(lab: Lab, name: str, *flags: str) -> None:
    lab.manager.run("rm", "-f", FILE)
    run(lab, "backup", "--yes", *flags, name, FILE)
    lab.manager.run("chown", "ops", FILE)


def leftovers(lab: Lab, *nodes: LabNode) -> list[str]:
    """Includes the guards and watchdogs, which no other command of these tests leaves."""
    listed = [lab.manager.docker(noun, "ls") for noun in ("service", "config")]
    for node in nodes or lab.engines:
        listed += [node.docker("ps", "-a"), node.docker("volume", "ls"), node.docker("network", "ls")]
    marks = (REHEARSAL_PREFIX, "dnet-tui-guard-", "dnet-tui-relay-rehearsal-")
    return [line for text in listed for line in text.splitlines() if any(mark in line for mark in marks)]


@contextlib.contextmanager
def service(lab: Lab, name: str, node: str, *args: str) -> Iterator[str]:
    """Yields its container. It has the volume ``name`` at ``/data``."""
    placed = (f"--constraint=node.hostname=={node}", f"--mount=src={name},dst=/data", "--endpoint-mode=dnsrr")
    lab.manager.docker(*CREATE, f"--name={name}", "--stop-grace-period=5s", *placed, *args)
    try:
        yield running(lab, name)[1]
    finally:
        lab.manager.docker("service", "rm", name)


def test_an_intact_database_passes_and_a_damaged_one_fails(lab: Lab) -> None:
    # GIVEN PostgreSQL
    node = lab.nodes["old"]
    engine_api.request(node.socket, "POST", "/images/load?quiet=1", upload=database_images.archive())
    health = (f"--health-cmd={QUERY}", "--health-interval=300ms", "--health-start-period=30s")
    with service(lab, "db", "old", "--env=WITNESS=/tmp", *health, database_images.IMAGES["postgres"]):
        lab.manager.docker("service", "scale", "-d", "db=0")
        wait_for(lambda: not node.docker("ps", "-q").strip(), "the end of db", 60)
        # WHEN its backup is rehearsed THEN that passes
        back_up(lab, "db")
        assert "db became healthy" in run(lab, "restore", "--rehearse", "--check", QUERY, FILE)
        assert leftovers(lab) == []
        # WHEN it was damaged before the backup, whose checksums are therefore right
        control = "/var/lib/docker/volumes/db/_data/global/pg_control"
        node.run("dd", f"of={control}", "bs=1", "seek=20", "conv=notrunc", stdin="damage")
        back_up(lab, "db")
        # THEN the rehearsal fails with the server's own words
        output = run(lab, "restore", "--rehearse", FILE, code=1)
        assert "incorrect checksum in control file" in output
        assert "dnet-tui why" not in output
        assert leftovers(lab) == []


@pytest.mark.slow
@pytest.mark.parametrize("name", WORKERS)
def test_a_copy_reaches_nothing_that_the_original_reaches(lab: Lab, name: str) -> None:
    # GIVEN a service that reaches a neighbour, its node by two addresses, and another node
    node = lab.nodes[name]
    lab.manager.docker("network", "create", "-d", "overlay", f"back-{name}")
    network = f"--network=back-{name}"
    with (
        service(lab, f"peer-{name}", name, network, BOX, "httpd", "-f", "-p", "80") as peer,
        service(lab, f"app-{name}", name, network, "--publish=mode=host,published=8080,target=80", BOX) as container,
    ):
        address = node.docker("inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", peer).strip()
        bridge = node.docker(
            "network", "inspect", "-f", "{{(index .IPAM.Config 0).Gateway}}", "docker_gwbridge"
        ).strip()
        targets = (
            f"peer-{name} 80",
            f"{address} 80",
            f"{node.address} 22",
            f"{bridge} 22",
            f"{lab.manager.address} 22",
        )
        probe = "; ".join(f"nc -w 2 {target} </dev/null >/dev/null && echo reached" for target in targets) + "; true"
        assert node.docker("exec", container, "sh", "-c", probe).count("reached") == len(targets)
        back_up(lab, f"app-{name}", "--live")
        # WHEN its copy tries the same THEN it reaches none, although its own name resolves
        check = f'test -z "$({probe})" && ping -c 1 app-{name}'
        run(lab, "restore", "--rehearse", "--check", check, FILE)


@pytest.mark.slow
@pytest.mark.parametrize("relayed", [False, True], ids=["ssh", "relay"])
@pytest.mark.parametrize("moment", ["copying", "verifying", "waiting", "running the check", "removing"])
def test_the_nodes_clean_up_after_a_kill(lab: Lab, moment: str, relayed: bool) -> None:
    with service(lab, "app", "old" if relayed else "current", "--mount=dst=/anonymous", BOX):
        back_up(lab, "app", "--live")
        volumes = [node.docker("volume", "ls", "-q") for node in lab.engines]
        # WHEN a rehearsal is killed
        process = start(lab, "restore", "--rehearse", "--check=sleep 2", FILE, relayed=relayed)
        assert any(line.startswith(moment) for line in process.stdout)
        os.killpg(process.pid, signal.SIGKILL)
        process.communicate()
        # THEN everything goes by itself, and only the record is left to recover
        wait_for(lambda: not leftovers(lab), "the cleanup", 60)
        assert [node.docker("volume", "ls", "-q") for node in lab.engines] == volumes
        run(lab, "recover", "undo", "--yes", relayed=relayed)


@pytest.mark.slow
def test_a_node_cleans_up_when_its_link_is_cut(lab: Lab) -> None:
    node = lab.nodes["current"]
    with service(lab, "app", node.name, BOX):
        back_up(lab, "app", "--live")
        process = start(lab, "restore", "--rehearse", FILE)
        assert any(line.startswith("watching") for line in process.stdout)
        node.cut_link()
        try:
            wait_for(lambda: REHEARSAL_PREFIX not in node.docker("volume", "ls"), "the volume's removal", 60)
        finally:
            node.restore_link()
        print(process.communicate(timeout=300)[0])
        wait_for(lambda: not leftovers(lab), "the cleanup", 120)
        # The next rehearsal ends the record of this one.
        wait_for(lambda: node.name in lab.ready_nodes(), "the node's return", 120)
        run(lab, "restore", "--rehearse", FILE)
        assert "No unfinished changes" in run(lab, "recover")


@pytest.mark.slow
def test_prunes_do_not_disturb_a_rehearsal_through_the_relay(lab: Lab) -> None:
    node = lab.nodes["current"]
    with service(lab, "app", node.name, BOX) as container:
        node.docker("exec", container, "touch", "/data/row")
        back_up(lab, "app", "--live")
        process = start(lab, "restore", "--rehearse", "--check=test -e /data/row", FILE, relayed=True)
        for line in process.stdout:
            print(line, end="")
            if line.startswith(("verifying", "watching")):
                node.docker("volume", "prune", "-af")
                lab.manager.docker("network", "prune", "-f")
        process.communicate()
        assert (process.returncode, leftovers(lab)) == (0, [])

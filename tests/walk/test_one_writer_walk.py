"""A drain on a real swarm starts no second database and no second scheduler, and a backup keeps a better one."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.engine_api import wait_for
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.seed_images import MYSQL, PASSWORD
from tests.walk.data_lab import DISK, finish, running, start, succeed, swarm

pytestmark = pytest.mark.lab

_CHECKED = ("--health-cmd=true", "--health-interval=1s")


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with swarm("manager1", "worker1", seed=True) as lab:
        yield lab


def create(lab: Lab, name: str, *words: str) -> None:
    lab.manager.docker("service", "create", "-d", "--no-resolve-image", "--init", f"--name={name}", *words)


def sql(lab: Lab, statement: str) -> str:
    node, container = running(lab, "db")
    return node.docker("exec", container, "mariadb", "-N", f"-p{PASSWORD}", "-e", statement, timeout=120)


def notes(plan: str) -> dict[str, str]:
    """Returns the reason in each service's row."""
    return dict(re.findall(r"^ +service +(\S+) .*: (.*)$", plan, re.MULTILINE))


def test_only_a_server_without_data_runs_twice(lab: Lab, tmp_path: Path) -> None:
    # GIVEN a MariaDB in a folder that all nodes share, and services with all kinds of sockets, on the worker
    docker = lab.manager.docker
    docker("node", "update", "--availability=pause", "manager1")
    shared = (f"--mount=type=bind,src={tmp_path},dst=/var/lib/mysql", "--label=dnet-tui.shared=true")
    create(lab, "db", *shared, "--stop-grace-period=60s", MYSQL)
    create(lab, "web", BOX)
    create(lab, "cron", *_CHECKED, BOX, "sleep", "999")
    create(lab, "private", BOX, "httpd", "-f", "-p", "127.0.0.1:80")
    create(lab, "host", "--network=host", BOX, "sleep", "999")
    for name in ("web", "cron", "private", "host"):
        running(lab, name)
    sql(lab, "CREATE DATABASE shop; CREATE TABLE shop.orders SELECT seq FROM shop.seq_1_to_1000")
    docker("node", "update", "--availability=active", "manager1")
    # WHEN its drain is planned THEN each row says why
    assert notes(succeed(lab, "drain", "--plan", "worker1")) == {
        "db": "it has shared data",
        "web": "port 80 is open",
        "cron": "no port is open",
        "private": "no port is open",
        "host": "no known port",
    }
    # WHEN it is drained THEN only the web server gets an extra replica, and the rows have moved
    assert "adding replicas to web\n" in succeed(lab, "drain", "--yes", "worker1")
    assert running(lab, "db")[0] is lab.manager
    assert sql(lab, "SELECT COUNT(*) FROM shop.orders").strip() == "1000"
    docker("service", "rm", "db", "web", "cron", "private", "host")
    succeed(lab, "activate", "--yes", "worker1")
    wait_for(lambda: not lab.manager.containers_of("db"), "the end of db", 120)


def test_an_emptied_volume_does_not_replace_its_backup(lab: Lab) -> None:
    # GIVEN a backup, after which the files are deleted
    create(lab, "files", "--mount=src=files,dst=/data", BOX)
    node, container = running(lab, "files")
    node.docker("exec", container, "sh", "-c", "seq 100000 >/data/rows")
    backup = ("backup", "--yes", "--type=service", "files", f"{DISK}/files.tar")
    succeed(lab, *backup, "--live")
    good = lab.manager.run("cksum", backup[-1])
    node.docker("exec", container, "rm", "/data/rows")
    # WHEN it is backed up again THEN that fails, and neither the file nor the service is touched
    code, output = finish(start(lab, *backup))
    assert (code, "files is empty" in output) == (1, True)
    assert (lab.manager.run("cksum", backup[-1]), running(lab, "files")[1]) == (good, container)
    # WHEN the flag is added THEN the file is replaced
    succeed(lab, *backup, "--live", "--replace")
    assert lab.manager.run("cksum", backup[-1]) != good

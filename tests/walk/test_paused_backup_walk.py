"""``backup --pause`` of PostgreSQL, MariaDB and SQLite under writes, also while dnet-tui is killed or cut off."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.nodes.transport.base import transport_for
from backends.nodes.volumes.copier import Copier
from backends.util.errors import BackendError
from tests.lab import database_images, engine_api
from tests.lab.database_images import IMAGES
from tests.lab.engine_api import wait_for
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.walk.data_lab import DISK, finish, running, start, succeed, swarm
from tests.walk.test_data_faults_walk import access

pytestmark = pytest.mark.lab

_HOMES = {"postgres": "worker1", "mariadb": "worker2", "sqlite": "worker2"}
_FILE = f"{DISK}/shop.tar"
_CLIENTS = {
    "postgres": "$BIN/psql -qAtX -v ON_ERROR_STOP=1 -h postgres -U postgres",
    "mariadb": "mariadb --unbuffered --skip-reconnect -N -h mariadb shop",
}
#: Keeps one connection from another node, and reports if it ends. A new task writes new IDs.
_CLIENT = """exec 8<> <(:)
until echo 'SELECT 1;' | {client} >/dev/null; do sleep 0.2; done
for ((n = 1; ; n++)); do
  echo "INSERT INTO orders VALUES ('remote-$HOSTNAME-$n') RETURNING id;"
  read -t 0.02 -u 8
done | {{ {client} >>$WITNESS/rows; touch $WITNESS/lost; }}
"""


class Shop:
    def __init__(self, lab: Lab, witness: Path) -> None:
        self.lab, self.witness = lab, witness

    def rows(self, database: str) -> list[str]:
        return (self.witness / database / "rows").read_text().split("\n")[:-1]

    def wait_for_rows(self, timeout: float) -> None:
        """Waits until every database has acknowledged another row, also to its remote client."""
        earlier = {name: len(self.rows(name)) for name in _HOMES}

        def has_written(name: str) -> bool:
            return any(row.startswith("remote") or name not in _CLIENTS for row in self.rows(name)[earlier[name] :])

        try:
            wait_for(lambda: all(map(has_written, _HOMES)), "new rows in every database", timeout)
        except TimeoutError as error:
            error.add_note(f"without new rows: {[name for name in _HOMES if not has_written(name)]}")
            error.add_note(f"lost connections: {self.lost_connections()}")
            error.add_note(self.lab.manager.docker("stack", "ps", "--no-trunc", "shop"))
            for node in self.lab.engines:
                error.add_note(node.engine_log(10))
            raise

    def wait_for_health(self) -> None:
        """After a pause, Docker calls a container healthy only once a new check has passed."""

        def is_healthy(name: str) -> bool:
            node = self.lab.nodes[_HOMES[name]]
            states = [node.api("GET", f"/containers/{id}/json")["State"] for id in node.containers_of(f"shop_{name}")]
            return [state["Health"]["Status"] for state in states] == ["healthy"]

        wait_for(lambda: all(map(is_healthy, _HOMES)), "a passed check of every database", 120)

    def services(self) -> object:
        """All that a restart or an update would change."""
        api = self.lab.manager.api
        services = (each for each in api("GET", "/services") if each["Spec"]["Name"].startswith("shop_"))
        versions = {each["ID"]: each["Version"] for each in services}
        tasks = (task for task in api("GET", "/tasks") if task["ServiceID"] in versions)
        return versions, {(task["ID"], task["Status"]["State"]) for task in tasks}

    def lost_connections(self) -> list[str]:
        return [path.parent.name for path in self.witness.glob("*/lost")]

    def is_paused(self, node: LabNode) -> bool:
        return any(each["State"] == "paused" for each in node.api("GET", "/containers/json"))

    def wait_for_cleanup(self) -> None:
        def volumes() -> set[str]:
            return {each["Name"] for node in self.lab.engines for each in node.api("GET", "/volumes")["Volumes"] or ()}

        wait_for(lambda: volumes() == {f"shop_{name}" for name in _HOMES}, "the removal of all copies", 90)


def _project(witness: Path) -> dict[str, object]:
    def service(name: str, node: str, **fields: object) -> dict[str, object]:
        deploy = {"endpoint_mode": "dnsrr", "placement": {"constraints": [f"node.hostname=={node}"]}}
        environment = {"TASK": "local", "NODE": node, "PACE": "0.02", "WITNESS": f"/witness/{witness.name}/{name}"}
        return {"image": IMAGES[name], "deploy": deploy, "environment": environment, **fields}

    shared = f"{witness.parent}:/witness"
    # One failed check would make Swarm replace the task.
    health = {"test": ["CMD", "true"], "interval": "5s", "timeout": "10s", "retries": 1}
    services = {
        name: service(name, node, volumes=[f"{name}:/data", shared], healthcheck=health)
        for name, node in _HOMES.items()
    }
    for name, client in _CLIENTS.items():
        program = _CLIENT.format(client=client).replace("$", "$$")
        services[f"{name}-client"] = service(name, "manager1", volumes=[shared], entrypoint=["bash", "-c", program])
    return {"version": "3.8", "services": services, "volumes": {name: {} for name in _HOMES}}


@pytest.fixture(scope="module")
def deployed() -> Iterator[Shop]:
    with swarm("manager1", "worker1", "worker2") as lab, tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        witness = Path(folder)
        # On a busy machine, Swarm must not replace tasks for a late heartbeat.
        lab.manager.docker("swarm", "update", "--dispatcher-heartbeat=1m")
        for node in lab.engines:
            engine_api.request(node.socket, "POST", "/images/load?quiet=1", upload=database_images.archive())
        for name in _HOMES:
            (witness / name).mkdir()
            (witness / name / "rows").touch()
        project = json.dumps(_project(witness))
        lab.manager.docker("stack", "deploy", "--resolve-image=never", "-c", "-", "shop", stdin=project)
        shop = Shop(lab, witness)
        shop.wait_for_rows(120)
        for name in _HOMES:
            running(lab, f"shop_{name}")
        yield shop


@pytest.fixture
def shop(deployed: Shop) -> Shop:
    deployed.lab.repair()
    deployed.lab.wait_ready(180)
    deployed.wait_for_rows(120)
    deployed.wait_for_health()
    for name in deployed.lost_connections():  # an earlier test has failed for these
        (deployed.witness / name / "lost").unlink()
    return deployed


def _rows_before_the_pause(shop: Shop, process: subprocess.Popen[str]) -> dict[str, list[str]]:
    """Counts the acknowledged rows until the backup ends, and takes the last count before the first pause event."""
    began = time.time()
    samples = []
    while process.poll() is None:
        sizes = {name: (shop.witness / name / "rows").stat().st_size for name in _HOMES}
        samples.append((time.time(), sizes))
        time.sleep(0.01)
    period = (f"--since={began}", f"--until={time.time()}", "--filter=event=pause", "--format={{.TimeNano}}")
    paused_at = min(int(nano) for node in shop.lab.engines for nano in node.docker("events", *period).split()) / 1e9
    sizes = [sizes for moment, sizes in samples if moment < paused_at][-1]
    return {name: (shop.witness / name / "rows").read_text()[: sizes[name]].split("\n")[:-1] for name in _HOMES}


def _restored_rows(shop: Shop, flags: tuple[str, ...]) -> dict[str, set[str]]:
    """Restores the backup beside the original. Each server then checks its data's integrity."""
    succeed(shop.lab, "restore", *flags, "--data-only", "--as=copy", _FILE)
    rows = {}
    for name, home in _HOMES.items():
        node = shop.lab.nodes[home]
        mount = f"--volume=copy_{name}:/data"
        rows[name] = set(node.docker("run", "--rm", "--network=none", mount, IMAGES[name], "dump").split())
        node.docker("volume", "rm", f"copy_{name}")
    return rows


_WAYS = ("ssh", "relay")
_ROUNDS = [
    pytest.param(way, number, marks=[] if (way, number) == ("relay", 0) else [pytest.mark.slow])
    for way in _WAYS
    for number in range(20)
]


@pytest.mark.parametrize(("way", "number"), _ROUNDS)
def test_a_paused_backup_restores_intact_and_disturbs_nobody(shop: Shop, way: str, number: int) -> None:
    # GIVEN three databases under writes
    flags = access(shop.lab, way)
    before = shop.services()
    # WHEN they are backed up
    process = start(shop.lab, "backup", *flags, "--pause", "--replace", "shop", _FILE)
    due = _rows_before_the_pause(shop, process)
    assert finish(process)[0] == 0
    # THEN no connection is lost, no task or spec has changed, and no copy remains
    shop.wait_for_rows(60)
    shop.wait_for_health()
    assert (shop.lost_connections(), shop.services()) == ([], before)
    shop.wait_for_cleanup()
    # and the backup is intact, and has every row that was acknowledged before the pause
    restored = _restored_rows(shop, flags)
    assert {name: set(due[name]) - restored[name] for name in _HOMES} == {name: set() for name in _HOMES}
    # and the restore beside the original has disturbed nobody either
    shop.wait_for_rows(60)
    assert (shop.lost_connections(), shop.services()) == ([], before)


@contextlib.contextmanager
def _no_room(node: LabNode) -> Iterator[None]:
    used = "$(($(df -k --output=used /var/lib/docker | tail -1) + 200000))k"
    node.run("sh", "-c", f"mount -o remount,size={used} /var/lib/docker")
    try:
        yield
    finally:
        node.run("mount", "-o", "remount,size=50%", "/var/lib/docker")


@pytest.mark.slow
async def test_a_copy_stops_before_it_fills_the_disk(shop: Shop) -> None:
    node = shop.lab.nodes["worker1"]
    async with contextlib.aclosing(SdkEngine(transport_for(EndpointSpec(f"unix://{node.socket}")))) as engine:
        await engine.connect()
        copier = await Copier.start(engine, node.name, ["/usr/lib"], [])
        with _no_room(node), pytest.raises(BackendError, match="nearly full"):
            await copier.copy()
        await copier.close()
    shop.wait_for_cleanup()


_FAULTS = [
    pytest.param(way, fault, marks=[] if (way, fault) == ("ssh", "kill") else [pytest.mark.slow])
    for way in _WAYS
    for fault in ("kill", "suspend", "cut")
]


@pytest.mark.parametrize(("way", "fault"), _FAULTS)
def test_the_node_unpauses_by_itself(shop: Shop, way: str, fault: str) -> None:
    lab, node = shop.lab, shop.lab.nodes[_HOMES["postgres"]]
    flags = access(lab, way)
    before = shop.services()
    with _no_room(node):
        # GIVEN a database that stays paused for a receiver that reads nothing
        process = start(lab, "backup", *flags, "--pause", "shop_postgres", "-", stderr=subprocess.PIPE)
        wait_for(lambda: shop.is_paused(node) or process.poll() is not None, "the pause", 120)
        assert process.poll() is None, process.stderr.read()
        # WHEN dnet-tui is killed or suspended, or its connections to the node drop every packet
        began = time.monotonic()
        with _dropping(lab.manager, node) if fault == "cut" else contextlib.nullcontext():
            if fault == "kill":
                os.killpg(process.pid, signal.SIGKILL)
            elif fault == "suspend":  # nsenter then stops itself, and passes on the signal to continue
                os.kill(int(Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text()), signal.SIGSTOP)
            # THEN the database answers again, without recover
            wait_for(lambda: not shop.is_paused(node), "the end of the pause", 60)
            shop.wait_for_rows(60)
            print(f"{fault} over {way}: the database answered again after {time.monotonic() - began:.1f} s")
        if fault == "suspend":
            os.killpg(process.pid, signal.SIGCONT)
        # and the backup fails, and its stream has no end
        with open(f"{shop.witness}/piped.tar", "wb") as piped:
            shutil.copyfileobj(process.stdout.buffer, piped)
        print(process.stderr.read())
        assert process.wait(120) != 0
    assert finish(start(lab, "verify", piped.name))[0] == 1
    shop.wait_for_health()
    assert (shop.lost_connections(), shop.services()) == ([], before)
    shop.wait_for_cleanup()
    # and the next backup needs no recover either
    succeed(lab, "backup", *flags, "--pause", "shop_postgres", f"{DISK}/next.tar")
    shop.wait_for_rows(60)
    assert (shop.lost_connections(), shop.services()) == ([], before)


@contextlib.contextmanager
def _dropping(manager: LabNode, node: LabNode) -> Iterator[None]:
    """Spares Swarm's own ports, or it would replace the node's tasks."""
    rule = ("-s", node.address, "-p", "tcp", "-m", "multiport", "!", "--ports", "2377,7946", "-j", "DROP")
    sent = ("-d", *rule[1:])
    manager.run("iptables", "-I", "INPUT", *rule)
    manager.run("iptables", "-I", "OUTPUT", *sent)
    try:
        yield
    finally:
        manager.run("iptables", "-D", "INPUT", *rule)
        manager.run("iptables", "-D", "OUTPUT", *sent)

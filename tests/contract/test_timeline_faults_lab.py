"""The incidents that the scripted night lacks, on a real swarm with three managers. One node logs to journald."""

from __future__ import annotations

import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from backends.state.event_times import FIRST_START
from tests.contract.test_timeline_lab import Report, seconds, timeline
from tests.lab import lab as labs
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.fixtures import require_lab
from tests.lab.images import BOX, BOX_NEXT
from tests.lab.lab import Lab
from tests.lab.night import power_off, power_on, publish_log
from tests.lab.program import dnet_tui
from tests.lab.relay import CREATE, slow
from tests.lab.spec import LabSpec, NodeSpec, NodeUser

pytestmark = pytest.mark.lab

_JOURNALD = Path("/lib/systemd/systemd-journald")
_NODES = (
    NodeSpec("one", role="manager", engine="current"),
    NodeSpec("two", role="manager", engine="current"),
    NodeSpec("three", role="manager", engine="old", users=(NodeUser("ops"),)),
    NodeSpec("worker", engine="current"),
)
_ON_WORKER = "--constraint=node.hostname==worker"


@pytest.fixture(scope="module")
def swarm() -> Iterator[Lab]:
    require_lab()
    with labs.borrowed(LabSpec(f"faults-{os.getpid()}", _NODES, sample=False)) as lab:
        for node in lab.engines:
            publish_log(node)
        lab.manager.docker(*CREATE, "--name=db", "--restart-delay=200ms", _ON_WORKER, BOX)
        until(lambda: states(lab, "db") == ["running"], "db")
        yield lab


def until(condition: Callable[[], object], what: str) -> None:
    wait_for(lambda: bool(condition()), what, 2 * TIMEOUT)


def states(lab: Lab, service: str) -> list[str]:
    tasks: Any = lab.manager.api("GET", f'/tasks?filters={{"service":["{service}"]}}', timeout=5)
    return [task["Status"]["State"] for task in sorted(tasks, key=lambda task: task["CreatedAt"])]


def since_then(lab: Lab, started: float, node: str = "one") -> Report:
    report = timeline(lab.nodes[node], started)
    print(*report.summaries, sep="\n")
    return report


@slow
def test_health_checks_standalone_containers_and_a_full_disk(swarm: Lab) -> None:
    # GIVEN
    started, worker = time.time(), swarm.nodes["worker"]
    health = (
        "--health-cmd=test ! -e /sick || { echo no database; false; }",
        "--health-interval=1s",
        "--health-retries=1",
    )
    falls_ill = (BOX, "sh", "-c", "trap exit TERM; sleep 3; touch /sick; sleep 1000 & wait")
    swarm.manager.docker(*CREATE, "--name=sick", "--restart-condition=none", _ON_WORKER, *health, *falls_ill)
    worker.docker("run", "-d", "--name=looping", "--restart=always", BOX, "sh", "-c", "exit 7")
    worker.docker("run", "-d", "--name=broken", BOX, "sh", "-c", "exit 2")
    worker.docker("run", "-d", "--name=finished", BOX, "true")
    worker.docker("run", "-d", "--name=stopped", BOX, "sleep", "1000")
    worker.docker("stop", "-t", "0", "stopped")
    until(lambda: states(swarm, "sick") == ["failed"], "the failed health check")
    until(lambda: int(worker.docker("inspect", "-f", "{{.RestartCount}}", "looping")) > 3, "the loop")
    worker.run("mount", "-t", "tmpfs", "-o", "nr_inodes=1", "tmpfs", "/var/lib/docker/volumes")
    swarm.manager.docker(
        *CREATE, "--name=late", "--restart-condition=none", _ON_WORKER, "--mount=source=data,target=/data", BOX
    )
    until(lambda: states(swarm, "late") in (["rejected"], ["failed"]), "the rejected task")
    worker.run("umount", "/var/lib/docker/volumes")

    # WHEN
    report = since_then(swarm, started)
    worker.docker("rm", "-f", "looping")

    # THEN
    problems = {subject for subject in report.subjects if subject[0] != "deploy"}
    assert problems == {
        ("unhealthy", "sick"),
        ("crash-loop", "looping"),
        ("container-failed", "broken"),
        ("disk-full", "worker"),
    }
    assert report.only("unhealthy")["cause"] == "its health check passed at first, but now fails: no database"
    assert (report.only("crash-loop")["cause"], report.only("crash-loop")["end"]) == ("exit 7", None)
    assert report.only("disk-full")["effects"] == ["late failed once", "late is still down"]
    swarm.manager.docker("service", "rm", "sick", "late")


def test_a_deploy_with_dnet_tui_is_one_incident_with_its_revision_and_command(swarm: Lab) -> None:
    def dnet(*args: str) -> None:
        subprocess.run(dnet_tui(swarm.manager, *args), stdin=subprocess.DEVNULL, timeout=2 * TIMEOUT, check=True)

    def deploy(image: str) -> None:
        services = "".join(f"  {name}:\n    image: {image}\n" for name in ("web", "api"))
        swarm.manager.run("tee", "/root/shop.yaml", stdin=f"services:\n{services}")
        dnet("deploy", "--yes", "--skip-checks", "--resolve-image=never", "-c", "/root/shop.yaml", "shop")

    # GIVEN
    deploy(BOX)
    started = time.time()
    deploy(BOX_NEXT)
    dnet("do", "--yes", "--", "docker", "node", "update", "--label-add", "tier=db", "worker")
    dnet("do", "--yes", "--", "docker", "service", "rollback", "shop_web")

    # WHEN
    report = timeline(swarm.manager, started, "shop")
    everything = since_then(swarm, started)

    # THEN
    deployed = report.only("deploy")
    assert deployed["title"] == "stack shop was deployed by root@one (revision 2)"
    assert deployed["effects"][:2] == ["shop_api: image lab/box:1 → 2", "shop_web: image lab/box:1 → 2"]
    assert {"stack revision", "journal", "events"} <= {seen["source"] for seen in deployed["evidence"]}
    assert report.only("rollback")["title"] == "shop_web was rolled back"
    assert len(report.incidents) == 2
    assert everything.only("change")["title"] == "docker node update --label-add tier=db worker"


@slow
def test_an_engine_restart_and_a_cut_cable(swarm: Lab) -> None:
    # GIVEN
    time.sleep(FIRST_START)  # so that the restart is not taken for the first start
    started, worker = time.time(), swarm.nodes["worker"]
    worker.restart_engine()
    until(lambda: states(swarm, "db")[1:] and states(swarm, "db")[-1] == "running", "db again")
    restarted = since_then(swarm, started)
    time.sleep(35)  # so that the two are not one outage
    started, tasks = time.time(), len(states(swarm, "db"))
    worker.cut_link()
    until(lambda: "worker" not in swarm.ready_nodes(), "the worker down")
    worker.restore_link()
    until(lambda: len(states(swarm, "db")) > tasks and states(swarm, "db")[-1] == "running", "db again")

    # WHEN
    cut = since_then(swarm, started)

    # THEN
    assert restarted.subjects == [("engine-restarted", "worker")]
    assert restarted.only("engine-restarted")["cause"] == "it was told to shut down"
    assert cut.subjects == [("node-lost", "worker")]
    assert cut.only("node-lost")["cause"] == "its heartbeats did not reach a manager"


@slow
def test_the_log_of_a_stopped_engine_is_read_over_ssh(swarm: Lab) -> None:
    time.sleep(35)  # so that it is not part of an earlier outage
    started, worker = time.time(), swarm.nodes["worker"]
    worker.shut_engine()
    until(lambda: "worker" not in swarm.ready_nodes(), "the worker down")

    report = since_then(swarm, started)
    worker.start_engine()
    until(lambda: states(swarm, "db")[-1] == "running", "db again")

    lost = report.only("node-lost")
    assert (lost["title"], lost["cause"], lost["end"]) == ("worker is down", "its engine was told to shut down", None)
    assert report.gaps_of("worker").keys() == {"engine", "kernel log"}


@slow
def test_a_log_level_above_info_is_a_gap() -> None:
    nodes = (NodeSpec("one", role="manager", engine_options=("--log-level=warn",)),)
    with labs.borrowed(LabSpec(f"quiet-{os.getpid()}", nodes, sample=False)) as lab:
        publish_log(lab.manager)
        time.sleep(FIRST_START + 1)  # so that the restart is not taken for the first start
        started = time.time()
        lab.manager.restart_engine()

        report = since_then(lab, started)

    assert report.subjects == [("engine-restarted", "one")]
    assert "log level is warn" in report.gaps_of("one")["engine log"]


@pytest.mark.skipif(not (_JOURNALD.exists() and shutil.which("journalctl")), reason="needs systemd's journald")
@slow
def test_the_journal_is_read_by_members_of_its_group(swarm: Lab) -> None:
    # GIVEN a node whose engine and kernel log to a real journald, and a container that forges the engine's message
    node = swarm.nodes["three"]
    script = f"""
        rm /var/log/docker.log
        echo 0123456789abcdef0123456789abcdef >/etc/machine-id
        install -d -m 2755 -g systemd-journal /run/log/journal /run/log/journal/$(cat /etc/machine-id)
        setsid {_JOURNALD} </dev/null >/dev/null 2>&1 &
        until [ -S /run/systemd/journal/stdout ]; do sleep 0.1; done
        setsid sh -c 'tail -n 0 -F {node.folder}/dockerd.log | systemd-cat -t dockerd' </dev/null >/dev/null 2>&1 &
    """
    node.run("sh", "-ec", script)
    until(lambda: "Journal started" in node.run("journalctl", "-q", "-t", "systemd-journald"), "journald")
    started = time.time()
    forged = f'time="{time.strftime("%FT%TZ", time.gmtime(started + 1))}" level=info msg="Starting up"'
    node.docker("run", "--rm", "--log-driver=journald", "--log-opt=tag=dockerd", BOX, "echo", forged)
    grow = (BOX, "sh", "-c", "text=x; while :; do text=$text$text; done")
    limits = ("--constraint=node.hostname==three", "--restart-condition=none", "--limit-memory=16m")
    swarm.manager.docker(*CREATE, "--name=hog", *limits, *grow)
    until(lambda: "fatal task error" in node.run("journalctl", "-q", "-t", "dockerd"), "the OOM kill")

    # WHEN a user asks before and after joining the group
    denied = timeline(node, started, "hog", user="ops")
    node.run("usermod", "-aG", "systemd-journal", "ops")
    allowed = timeline(node, started, user="ops")
    print(*allowed.summaries, sep="\n")

    # THEN
    assert denied.gaps_of("three") == dict.fromkeys(
        ("engine log", "kernel log"), "your user has no permission to read it"
    )
    assert "kernel log" not in {seen["source"] for seen in denied.only("oom-kill")["evidence"]}
    assert allowed.gaps_of("three") == {}
    killed = next(each for each in allowed.incidents if each["title"] == "hog was OOM-killed on three")
    assert killed["cause"] == "out of memory: the program was killed at its limit of 16 MiB"
    assert "it reached its memory limit of 16 MiB" in str(killed["evidence"])
    assert {"kernel log", "engine log"} <= {seen["source"] for seen in killed["evidence"]}
    assert ("engine-restarted", "three") not in allowed.subjects


@slow
def test_a_new_leader_and_a_lost_quorum(swarm: Lab) -> None:
    def has_leader(name: str) -> bool:
        nodes: Any = swarm.nodes[name].api("GET", "/nodes", timeout=3)
        return any(
            node.get("ManagerStatus", {}).get("Leader") and node["Description"]["Hostname"] != "one" for node in nodes
        )

    # GIVEN the leader dies, and then a second manager
    started = time.time()
    power_off(swarm.nodes["one"])
    until(lambda: has_leader("two"), "a new leader")
    elected = time.time()
    time.sleep(20)  # until the new leader has missed the old one
    power_off(swarm.nodes["three"])
    until(lambda: "lost leader" in swarm.nodes["two"].engine_log(10_000).rpartition("elected leader")[2], "no leader")
    time.sleep(30)  # longer than an election
    during = since_then(swarm, started, "two")
    for name in ("one", "three"):
        power_on(swarm.nodes[name])
    swarm.wait_ready(2 * TIMEOUT)

    # WHEN
    after = since_then(swarm, started, "two")

    # THEN
    assert during.only("quorum-lost")["end"] is None
    assert after.only("quorum-lost")["title"].startswith("the swarm had no leader for")
    change = next(each for each in after.incidents if each["kind"] == "leader-changed")
    assert change["title"].endswith("became the leader, replacing one")
    assert started <= seconds(change["start"]) <= elected
    outages = [each for each in after.incidents if each["kind"] in ("node-lost", "engine-restarted")]
    assert {each["objects"][0]["name"] for each in outages} == {"one", "three"}
    assert outages[0]["objects"][0]["name"] == "one"
    assert started <= seconds(outages[0]["start"]) <= seconds(change["start"])

"""The lab itself: it comes up, faults do what they should, nothing is left."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import warnings
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab import images, processes
from tests.lab import lab as labs
from tests.lab.baseline import Baseline
from tests.lab.engine_api import TIMEOUT, EngineError, wait_for
from tests.lab.fixtures import require_lab
from tests.lab.lab import Lab
from tests.lab.node import CommandError
from tests.lab.sample import EXPECTED, running_tasks
from tests.lab.spec import ANCHOR_VARIABLE, HOME_VARIABLE, REPOSITORY, LabSpec, NodeSpec, NodeUser
from tests.lab.wire import no_such_name

pytestmark = pytest.mark.lab

SSH = ("ssh", "-o", "BatchMode=yes")


@pytest.fixture
def spare_name() -> Iterator[str]:
    """The name of a second lab, which is gone afterwards in any case."""
    require_lab()
    name = f"spare-{os.getpid()}"
    yield name
    labs.down(name)


def test_three_nodes_are_ready_and_the_sample_runs(lab: Lab) -> None:
    assert sorted(lab.ready_nodes()) == ["manager1", "worker1", "worker2"]
    services = lab.manager.docker("service", "ls", "--format", "{{.Name}} {{.Replicas}}")
    assert "web 3/3" in services
    assert "agent 3/3" in services
    assert "localbox" in lab.manager.docker("ps", "--format", "{{.Names}}")


def test_tasks_on_an_overlay_network_run_on_the_workers(lab: Lab) -> None:
    rows = lab.manager.docker(
        *("service", "ps", "db", "agent", "--filter", "desired-state=running"),
        *("--format", "{{.Node}}"),
    )
    assert {"worker1", "worker2"} <= set(rows.split())
    networks = lab.nodes["worker1"].docker("network", "ls", "--format", "{{.Name}} {{.Driver}}")
    assert "labnet overlay" in networks


def test_an_image_is_the_same_on_every_node(lab: Lab) -> None:
    for tag in (images.BOX, images.BOX_NEXT, images.DISTROLESS, images.FULL):
        assert len({node.docker("image", "inspect", "-f", "{{.RootFS.Layers}}", tag) for node in lab.engines}) == 1
        # The containerd store identifies an image by its manifest, the classic one by its configuration.
        ids = {(node.current, node.docker("image", "inspect", "-f", "{{.Id}}", tag)) for node in lab.engines}
        assert len(ids) == 2


def test_the_nodes_run_an_old_and_a_current_engine(lab: Lab) -> None:
    assert {node.current for node in lab.engines} == {True, False}
    for node in lab.engines:
        version, store = node.docker("info", "-f", "{{.ServerVersion}} {{.DriverStatus}}").split(maxsplit=1)
        assert ("io.containerd.snapshotter" in store) is node.current
        assert int(version.partition(".")[0]) >= 26 if node.current else version.startswith("20.10.")
        if node.current and version.startswith("26."):
            warnings.warn(f"the lab's current engine is the fallback, {version}", stacklevel=1)


def test_images_have_the_expected_content(lab: Lab) -> None:
    run = ("run", "--rm", "--entrypoint")
    assert "GNU nano" in lab.manager.docker(*run, "nano", images.FULL, "--version")
    assert lab.manager.docker(*run, "cat", images.BOX_NEXT, "/www/index.html") == "lab box 2\n"
    with pytest.raises(Exception, match="sh"):
        lab.manager.docker(*run, "sh", images.DISTROLESS, "-c", "true")


def test_node_looks_like_a_separate_machine(lab: Lab) -> None:
    script = 'hostname; docker info -f "{{.Name}}"; test -x "$0" && echo python; pwd'
    output = lab.nodes["worker2"].run("sh", "-c", script, sys.executable)
    assert output.split() == ["worker2", "worker2", "python", "/root"]
    assert lab.manager.run(*SSH, "worker1", "hostname") == "worker1\n"


def test_node_goes_down_and_recovers_with_its_engine(lab: Lab) -> None:
    worker = lab.nodes["worker2"]
    worker.kill_engine()
    try:
        wait_for(lambda: worker.name not in lab.ready_nodes(), "the node down", TIMEOUT)
    finally:
        worker.start_engine()
    lab.wait_ready()


def test_cut_link_and_frozen_engine_recover(lab: Lab) -> None:
    worker = lab.nodes["worker1"]
    ping = ("ping", "-c2", "-W2", worker.address)
    probe = ("docker", "run", "--rm", "--network=host", images.BOX, *ping)
    assert "bytes from" in lab.manager.run(*probe)
    worker.cut_link()
    try:
        assert "0 packets received" in lab.manager.run("sh", "-c", f"{' '.join(probe)} || true")
    finally:
        worker.restore_link()
    worker.stop_engine()
    try:
        with pytest.raises(EngineError, match="timed out"):
            worker.api("GET", "/_ping", timeout=0.5)
    finally:
        worker.cont_engine()
    worker.wait_engine()
    lab.wait_ready()


def test_faults_left_by_a_test_are_reset(lab: Lab) -> None:
    # GIVEN a test that changed the sample and left a fault on both workers
    lab.manager.docker("service", "scale", "-d", "web=1", "db=2")
    lab.manager.docker("node", "update", "--availability", "drain", "worker2")
    lab.nodes["worker1"].cut_link()
    lab.nodes["worker1"].stop_engine()
    lab.nodes["worker2"].kill_engine()
    lab.nodes["worker2"].stop_sshd()
    # WHEN the next test starts THEN all of it is undone
    lab.settle()
    assert dict(EXPECTED).items() <= running_tasks(lab.manager).items()
    assert "Drain" not in lab.manager.docker("node", "ls", "--format", "{{.Availability}}")
    for name in ("worker1", "worker2"):
        assert lab.manager.run(*SSH, name, "docker info -f '{{.Name}}'") == f"{name}\n"


def test_a_repaired_link_carries_the_next_connection(lab: Lab) -> None:
    # GIVEN a cut link that has lost all three ARP requests for a worker
    worker = lab.nodes["worker1"]
    lab.manager.cut_link()
    lab.manager.run("ip", "neighbour", "flush", "to", worker.address)
    lab.manager.run("sh", "-c", f"timeout 2.2 busybox nc {worker.address} 22; true")
    # WHEN the lab is repaired THEN the first attempt succeeds
    lab.repair()
    assert lab.manager.run(*SSH, worker.name, "hostname") == "worker1\n"


def test_objects_left_by_a_test_file_are_removed(lab: Lab) -> None:
    def inventory() -> list[set[str]]:
        listings = (
            ("service", "ls", "--format", "{{.Name}} {{.Image}}"),
            ("network", "ls", "-q", "--filter", "scope=swarm"),
            ("secret", "ls", "-q"),
            ("ps", "-aq", "--filter", "name=left"),
            ("node", "inspect", "-f", "{{.Spec.Labels}}", "worker1"),
        )
        return [set(lab.manager.docker(*listing).splitlines()) for listing in listings]

    # GIVEN added, changed and removed objects
    baseline, before, docker = Baseline(lab), inventory(), lab.manager.docker
    docker("network", "create", "-d", "overlay", "left")
    docker("secret", "create", "left", "-", stdin="x")
    docker(
        "service", "create", "-q", "--no-resolve-image", "--name=left", "--network=left", "--secret=left", images.BOX
    )
    docker("run", "-d", "--name=left", images.BOX)
    docker("node", "update", "--label-add", "left=1", "worker1")
    docker("service", "update", "-d", "--no-resolve-image", "--image", images.BOX_NEXT, "shop_api")
    docker("service", "rm", "shop_worker")
    # WHEN the file ends THEN the swarm is as it was
    baseline.restore()
    wait_for(lambda: inventory() == before, "the original inventory", TIMEOUT)


def test_standalone_machines_can_ssh_to_each_other(plain_lab: Lab) -> None:
    assert list(plain_lab.nodes) == ["one", "two"]
    state = "docker info -f '{{.Name}} {{.Swarm.LocalNodeState}}'"
    assert plain_lab.manager.run(*SSH, "two", state) == "two inactive\n"
    assert plain_lab.nodes["two"].run(*SSH, plain_lab.manager.address, state) == "one inactive\n"


def test_standalone_lab_starts_and_leaves_nothing_behind(spare_name: str) -> None:
    nodes = (
        NodeSpec("one", role="manager"),
        NodeSpec(
            "two",
            ssh_port=2222,
            ssh_user="ops",
            users=(NodeUser("ops"),),
            sshd_options=("AllowTcpForwarding no",),
        ),
        NodeSpec("three", ssh_user="plain", users=(NodeUser("plain", docker=False, sudo=True),)),
        NodeSpec("four", engine=False, trust="changed"),
    )
    lab = labs.up(LabSpec(spare_name, nodes, swarm=False, images=False), owner=os.getpid())
    assert lab.manager.docker("info", "-f", "{{.Swarm.LocalNodeState}}") == "inactive\n"
    who = lab.manager.run(*SSH, "two", "id -un; docker info -f {{.Name}}")
    assert who.split() == ["ops", "two"]
    who = lab.manager.run(*SSH, "three", "id -un; docker ps || sudo -n docker info -f {{.Name}}")
    assert who.split() == ["plain", "three"]
    with pytest.raises(CommandError, match="IDENTIFICATION HAS CHANGED"):
        lab.manager.run(*SSH, "four", "true")
    with pytest.raises(CommandError, match="administratively prohibited"):
        lab.manager.run(*SSH, "-W", "localhost:22", "two")
    spaces = processes.namespaces(node.pid for node in lab.nodes.values())
    with subprocess.Popen(lab.manager.enter(["sleep", "1000"])) as visitor:
        wait_for(lambda: visitor.pid in processes.inhabitants(spaces), "the visitor inside", TIMEOUT)
        inhabitants = {pid: processes.start_time(pid) for pid in processes.inhabitants(spaces)}
        lab.down()
        visitor.wait(TIMEOUT)
    assert labs.leftovers(spare_name) == []
    assert not [pid for pid, start in inhabitants.items() if start and processes.is_alive(pid, start)]


def test_lab_ends_when_its_owner_is_killed(spare_name: str) -> None:
    command = [sys.executable, "-m", "tests.lab", "--name", spare_name, "run", "--no-swarm"]
    with subprocess.Popen([*command, "sleep", "1000"], cwd=REPOSITORY) as owner:
        wait_for(lambda: labs.attach(spare_name) is not None, "the lab running", TIMEOUT)
        owner.send_signal(signal.SIGKILL)
    wait_for(lambda: labs.leftovers(spare_name) == [], "nothing left of the lab", TIMEOUT)
    assert not Path("/run/netns", spare_name).exists()


@pytest.mark.lab
def test_host_namespaces_are_never_attributed_to_a_lab() -> None:
    require_lab()
    # GIVEN an anchor that has made a namespace, of a lab that was started from where other processes live
    home = {ANCHOR_VARIABLE: "machine-own", HOME_VARIABLE: processes.home()}
    with subprocess.Popen(["unshare", "-n", "sleep", "1000"], env={**os.environ, **home}) as anchor:
        try:
            wait_for(lambda: bool(processes.namespaces([anchor.pid])), "its own network", TIMEOUT)
            # THEN it is found, and only what it made counts, whatever can be read of process 1
            assert processes.anchors("machine-own") == [anchor.pid]
            spaces = processes.namespaces([anchor.pid])
            assert spaces == {os.readlink(f"/proc/{anchor.pid}/ns/net")}
            assert processes.inhabitants(spaces) == [anchor.pid]
        finally:
            anchor.kill()
    # WHEN the machine's own are asked about all the same THEN nobody is given to be ended
    with pytest.raises(RuntimeError, match="our own processes"):
        processes.inhabitants(set(processes.home().split(",")))


def test_lab_started_elsewhere_is_untouched() -> None:
    # GIVEN an anchor whose lab's folder is not seen from here: it was started with other mounts
    words = processes.home().replace("mnt:[", "mnt:[9")
    elsewhere = {ANCHOR_VARIABLE: "seen-elsewhere", HOME_VARIABLE: words}
    with subprocess.Popen(["sleep", "1000"], env={**os.environ, **elsewhere}) as anchor:
        try:
            marked = Path(f"/proc/{anchor.pid}/environ")
            wait_for(lambda: b"seen-elsewhere" in marked.read_bytes(), "its mark", TIMEOUT)
            # THEN it is none of ours, and looks abandoned to nobody
            assert "seen-elsewhere" not in processes.anchored_labs()
            assert processes.anchors("seen-elsewhere") == []
        finally:
            anchor.kill()


def test_resolver_resolves_no_names() -> None:
    question = b"\x07example\x03com\x00\x00\x01\x00\x01"
    query = b"\x12\x34\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00" + question
    assert no_such_name(query) == b"\x12\x34\x81\x83\x00\x01\x00\x00\x00\x00\x00\x00" + question
    assert no_such_name(b"\x12\x34") is None

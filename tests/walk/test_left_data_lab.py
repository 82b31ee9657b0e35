"""On a real swarm: a task leaves its data behind, and the commands of ``why`` return to it or accept the new copy."""

from __future__ import annotations

import json
import subprocess
import time
from uuid import uuid4

import pytest

from tests.walk.test_deploy_walk import command

pytestmark = pytest.mark.lab


class Site:
    def __init__(self, lab, folder):
        self.lab, self.folder, self.docker, self.name = lab, folder, lab.manager.docker, f"left{uuid4().hex[:6]}"
        self.home, self.other = lab.manager, next(node for node in lab.nodes.values() if node is not lab.manager)

    def until(self, condition):
        deadline = time.monotonic() + 90
        while not condition():
            assert time.monotonic() < deadline
            time.sleep(0.2)

    def container(self, node):
        return node.docker("ps", "-qf", f"name={self.name}").strip()

    def create(self, node, suffix="", constraint=""):
        constraint = constraint or f"node.hostname=={node.name}"
        flags = f"--name {self.name}{suffix} --constraint {constraint} --mount src={self.name},dst=/d"
        self.docker(
            *f"service create -d --no-resolve-image --init --update-monitor 1s {flags} lab/box:1 sleep 999".split()
        )
        self.until(
            lambda: "Running" in self.docker("service", "ps", "--format", "{{.CurrentState}}", self.name + suffix)
        )

    def run(self, *args, code=0):
        line = command(self.lab, self.folder, "ann", *args)
        done = subprocess.run(line, capture_output=True, text=True, timeout=240, stdin=subprocess.DEVNULL)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout if "--json" in args else done.stdout + done.stderr

    def why(self):
        return json.loads(self.run("why", "--json", "--timeout", "30", self.name, code=1))


@pytest.fixture
def empty_site(lab, tmp_path):
    site = Site(lab, tmp_path)
    yield site
    site.docker("service", "rm", *site.docker("service", "ls", "-qf", f"name={site.name}").split())
    for node in lab.engines:
        site.until(lambda node=node: not node.docker("ps", "-aqf", f"name={site.name}").strip())
        node.docker("volume", "rm", "-f", site.name)


@pytest.fixture
def site(empty_site):
    empty_site.create(empty_site.home)
    return empty_site


def test_our_change_fails_and_the_fix_returns_to_the_data(site):
    # GIVEN a service with data
    site.home.docker("exec", site.container(site.home), "touch", "/d/orders")
    # WHEN an update sends it to another node
    flags = f"--constraint-rm node.hostname=={site.home.name} --constraint-add node.hostname=={site.other.name}"
    said = site.run("do", "--yes", "--", "docker", "service", "update", *flags.split(), site.name, code=1)
    # THEN the change and check name the node with the data
    assert f"behind on {site.home.name}" in said
    assert f"behind on {site.home.name}" in site.run("check", "data", code=2)
    # WHEN the fix runs
    site.home.run("sh", "-ec", f"{site.why()['fix']} --detach")
    site.until(lambda: site.container(site.home))
    # THEN the data is back, and the problem is gone
    assert "orders" in site.home.docker("exec", site.container(site.home), "ls", "/d")
    site.run("check", "data")


@pytest.mark.slow
def test_a_split_volume_is_reported_until_it_is_accepted(site):
    # GIVEN a second service with the same volume on another node
    site.create(site.other, "-web")
    entry = site.why()
    assert entry["cause"] == "volume-split"
    # WHEN the advised commands run
    site.home.run("sh", "-ec", entry["advice"].partition("To keep separate copies: ")[2])
    # THEN the problem is gone
    site.run("check", "data")


@pytest.mark.slow
def test_an_advised_rollback_keeps_the_data(site):
    # GIVEN a broken update, whose previous spec allows any node
    site.home.docker("exec", site.container(site.home), "touch", "/d/orders")
    update, pin = ("service", "update", "-d", "--no-resolve-image"), f"node.hostname=={site.home.name}"
    site.docker(*update, "--constraint-rm", pin, site.name)
    site.docker(*update, "--constraint-add", pin, "--args", "sh -c 'exit 3'", site.name)
    site.until(lambda: site.docker("service", "ps", site.name).count("Failed") > 1)
    # WHEN the fix of ``why`` runs
    program, do, *words = site.why()["fix"].split()
    assert (program, words[-2]) == ("dnet-tui", "rollback")
    site.run(do, "--yes", *words)
    # THEN the service is still confined to its data
    assert pin in site.docker("service", "inspect", "-f", "{{.Spec.TaskTemplate.Placement}}", site.name)
    assert "orders" in site.home.docker("exec", site.container(site.home), "ls", "/d")


@pytest.mark.slow
def test_no_fix_unmounts_data_after_a_crash_loop(site):
    # GIVEN a service with data, which then misses a file until its history has only failures
    site.home.docker("exec", site.container(site.home), "touch", "/d/orders")
    flags = ("--restart-delay", "1s", "--args", "cat /d/index.html")
    site.docker("service", "update", "-d", "--no-resolve-image", *flags, site.name)
    site.until(lambda: site.docker("service", "ps", "--no-trunc", site.name).count("non-zero exit") > 3)
    time.sleep(3)
    # WHEN it is diagnosed, THEN the fix is a rollback; removing the mount is advice with a condition
    entry = site.why()
    condition, _, command = entry["advice"].rpartition(" Only then run: ")
    assert entry["fix"].endswith(f"docker service rollback {site.name}")
    assert command == f"docker service update --mount-rm /d {site.name}"
    assert condition.endswith(f"can do without the data in {site.name}.")
    effects = json.loads(site.run("plan", "--json", "--", *command.split()))[-1]["effects"]
    assert ("unmount", "loses") in [(effect["action"], effect["risk"]) for effect in effects]


@pytest.mark.slow
@pytest.mark.parametrize("is_shared", [True, False])
def test_a_trace_pins_only_an_external_volume_that_is_local(empty_site, is_shared):
    # GIVEN a service on a worker, whose volume was created on every node beforehand
    site = empty_site
    for node in site.lab.engines:
        node.docker("volume", "create", f"--label=dnet-tui.shared={is_shared}", site.name)
    site.create(None, constraint="node.role==worker")
    # WHEN a trace suggests restarting it, THEN the fix has a pin only if it needs one
    site.docker("network", "create", "-d", "overlay", site.name)
    flags = f"--name {site.name}-db --network {site.name}"
    site.docker(*f"service create -q --no-resolve-image --init --update-monitor 1s {flags} lab/box:1 sleep 999".split())
    fix = json.loads(site.run("trace", "--json", site.name, f"{site.name}-db:80", code=1))["fix"]
    assert "--network-add" in fix
    assert ("pin" in fix) is not is_shared


@pytest.mark.slow
@pytest.mark.parametrize("is_external", [False, True])
def test_removing_a_node_label_reports_the_data_that_stays(empty_site, is_external):
    # GIVEN a service on the first of two nodes with its label, and maybe volumes that are older than the service
    site, label = empty_site, empty_site.name
    for node in (site.home, site.other) if is_external else ():
        node.docker("volume", "create", site.name)
    time.sleep(3 * is_external)
    site.docker("node", "update", "--label-add", f"{label}=1", site.other.name)
    site.create(None, constraint=f"node.labels.{label}==1")
    site.docker("node", "update", "--label-add", f"{label}=1", site.home.name)
    # WHEN that node loses the label, THEN the change and check name it
    said = site.run("do", "--yes", "--", "docker", "node", "update", "--label-rm", label, site.other.name, code=1)
    assert f"behind on {site.other.name}" in said
    assert f"behind on {site.other.name}" in site.run("check", "data", code=2)


@pytest.mark.slow
def test_a_missing_label_goes_to_the_node_with_the_data(empty_site):
    # GIVEN a service that was stopped, and whose node has lost its label since
    site, label = empty_site, empty_site.name
    site.docker("node", "update", "--label-add", f"{label}=1", site.other.name)
    site.create(None, constraint=f"node.labels.{label}==1")
    site.docker("service", "scale", "-d", f"{site.name}=0")
    site.until(lambda: not site.docker("service", "ps", "-q", site.name).strip())
    site.docker("node", "update", "--label-rm", label, site.other.name)
    site.docker("service", "scale", "-d", f"{site.name}=1")
    site.until(lambda: "no suitable node" in site.docker("service", "ps", site.name))
    # WHEN it is diagnosed, THEN the fix labels that node again
    entry = site.why()
    assert entry["fix"] == f"docker node update --label-add {label}=1 {site.other.name}", entry["advice"]

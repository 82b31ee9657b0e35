"""The relay service's pure parts: the borrowed image, a task's failure, leftovers, and the first program."""

from __future__ import annotations

import os
import platform
import re
import shutil
import subprocess

import pytest
from msgspec.structs import replace

from backends.model import Node, Task
from backends.nodes.relay import entry, specs
from backends.nodes.relay.leftovers import RelayObject, has_ended
from backends.nodes.relay.planning import RouteFailed, plan, task_failure

NODE = Node(id="n", hostname="worker", state="ready", os="linux", architecture="x86_64")
PINNED = "db:1@sha256:" + "0" * 64


def task(image, state="running", **fields):
    return Task(**{"id": "t", "node_id": "n", "container_id": "c", "image": image, "state": state, **fields})


@pytest.mark.parametrize(
    ("tasks", "relay_image", "image", "may_pull"),
    [
        ([task("a:1"), task(PINNED)], "small:1", PINNED, False),
        ([task("a:1")], "small:1", "small:1", True),
        ([task("b:1"), task("a:1", "shutdown")], "", "b:1", True),
        ([task(PINNED, "shutdown")], "", PINNED, True),  # it may have been pruned since
        ([task(PINNED, node_id="other")], "small:1", "small:1", True),
        ([], "sha256:" + "1" * 64, "sha256:" + "1" * 64, False),
    ],
)
def test_the_image_that_needs_no_pull_is_borrowed(tasks, relay_image, image, may_pull):
    made = plan(NODE, tasks, relay_image)
    assert (made.image, made.may_pull, made.problem) == (image, may_pull, "")


def test_an_image_that_the_user_agreed_to_is_kept():
    assert plan(NODE, [task("a:1"), task("b:1")], prefer={"b:1"}).image == "b:1"


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({"availability": "drain"}, "is drained"),
        ({"availability": "pause"}, "is paused"),
        ({"state": "down"}, "is down"),
        ({"os": "windows"}, "runs Windows"),
        ({"architecture": "s390x"}, "has an unsupported CPU (s390x)"),
    ],
)
def test_a_node_that_cannot_be_served_has_a_reason_and_a_hint(changes, problem):
    decision = plan(replace(NODE, **changes), [task(PINNED)])
    assert (decision.problem, decision.image) == (problem, "")
    assert decision.hint


def test_an_image_that_never_ran_is_not_borrowed():
    assert "relay_image" in plan(NODE, [task("typo:1", "rejected", container_id="")]).hint


def test_a_task_failure_names_its_cause():
    assert task_failure(task("a", "preparing"), "") is None
    assert task_failure(task("a", exit_code=0), "") is None
    assert isinstance(task_failure(task("a", "failed", exit_code=specs.NO_ROUTE), ""), RouteFailed)
    no_sshd = task_failure(task("a", "failed", exit_code=specs.NO_SSHD), "")
    assert (no_sshd.reason, no_sshd.lasting) == ("has no sshd", True)
    assert "relay_image" in task_failure(task("a", "rejected", error="No such image: a"), "").hint
    remap = "cannot share the host's network namespace when user namespaces are enabled"
    assert task_failure(task("a", "rejected", error=remap), "").lasting
    assert "Free" in task_failure(task("a", "rejected", error="mkdir /x: no space left on device"), "").hint
    assert "bad option" in str(task_failure(task("a", "failed", exit_code=1), "bad option"))
    assert task_failure(task("a", "assigned", desired_state="shutdown"), "").reason == "stopped the relay task"


@pytest.mark.parametrize(
    ("states", "age", "hub_runs", "ended"),
    [
        (["failed"], 999, True, False),
        (["running"], 1, False, True),
        (["running", "failed"], 999, None, False),
        (["failed", "complete"], 20, None, True),
        (["failed"], 5, None, False),  # its owner is about to try the other route
        (["preparing"], 60, None, False),
        (["pending"], 999, None, True),
        ([], 999, None, False),
        ([], 999_999, None, True),
    ],
)
def test_only_a_run_that_has_ended_is_swept(states, age, hub_runs, ended):
    objects = [RelayObject("configs", "c", "c", "run", "hub", 0.0)]
    objects += [RelayObject("services", str(n), "s", "run", "hub", 0.0) for n in range(len(states))]
    tasks = [task("a", state, service_id=str(n), updated=0.0) for n, state in enumerate(states)]
    assert has_ended(objects, [*tasks, task("a", service_id="another run's")], hub_runs, age) is ended


@pytest.mark.parametrize("architecture", ["x86_64", "aarch64", "armv7l"])
def test_the_first_program_changes_root_and_drops_the_environment(architecture, tmp_path):
    emulator = [] if architecture == platform.machine() else [shutil.which(f"qemu-{architecture.replace('v7l', '')}")]
    if None in emulator or os.geteuid() or not (busybox := shutil.which("busybox")):
        pytest.skip("needs root, a static busybox, and qemu-user for other architectures")
    program = tmp_path / "entry"
    program.write_bytes(entry.executable(architecture))
    program.chmod(0o500)
    shutil.copy(busybox, tmp_path)

    def run(*args):
        done = subprocess.run([*emulator, program, *args], capture_output=True, cwd=tmp_path, env={"OF_IMAGE": "1"})
        return done.returncode, done.stdout.split()

    assert run(tmp_path, "/busybox", "ls", "/") == (0, [b"busybox", b"entry"])
    assert run(tmp_path, "/busybox", "env") == (0, [])
    assert run(tmp_path, "/missing") == (entry.EXEC_FAILED, [])
    assert run(tmp_path / "missing", busybox, "echo", "outside") == (entry.EXEC_FAILED, [])


@pytest.mark.parametrize("architecture", ["x86_64", "aarch64", "armv7l"])
def test_the_program_of_a_guard_sleeps_in_one_system_call(architecture, tmp_path):
    if not (emulator := shutil.which(f"qemu-{architecture.replace('v7l', '')}")):
        pytest.skip("needs qemu-user")
    program = tmp_path / "idle"
    program.write_bytes(entry.idle_executable(architecture))
    program.chmod(0o500)
    with subprocess.Popen([emulator, "-strace", program], stderr=subprocess.PIPE, bufsize=0) as process:
        call = b"".join(iter(lambda: process.stderr.read(1).strip(b")"), b""))
        with pytest.raises(subprocess.TimeoutExpired):
            process.wait(0.2)
        process.kill()
        result = process.stderr.read()
    assert re.match(rb"\d+ (pause|ppoll)\(", call)
    assert b"=" not in result

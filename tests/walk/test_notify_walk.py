"""``dnet-tui record`` tells a webhook about real failures, exactly once each. Takes about 6 minutes."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab import kernel
from tests.lab.engine_api import wait_for
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.walk import data_lab
from tests.webhook_receiver import TOKEN, Receiver

pytestmark = [pytest.mark.lab, pytest.mark.slow]

PASSWORD = "Plant3dPw"
_CREATE = ("service", "create", "-d", "--no-resolve-image", "--stop-grace-period=0s")
_CRASH = 'test -e /flags/fixed && exec sleep 9999; echo "fatal: <!channel> login with $DB_PASSWORD failed"; exit 3'
_DEADLINE = 300


@pytest.fixture
def swarm() -> Iterator[Lab]:
    with data_lab.swarm("manager1", "worker1") as lab:
        yield lab


@contextlib.contextmanager
def recording(lab: Lab, stop: signal.Signals) -> Iterator[subprocess.Popen[str]]:
    process = data_lab.start(lab, "record")
    try:
        says(process, "gets these alarms")
        yield process
    finally:
        os.killpg(process.pid, stop)
        assert TOKEN not in data_lab.finish(process)[1]


def says(process: subprocess.Popen[str], text: str) -> None:
    assert process.stdout is not None
    for line in process.stdout:
        print(line, end="")
        assert TOKEN not in line
        if text in line:
            return
    pytest.fail(f"the recorder ended without saying {text}")


def test_each_incident_is_one_problem_and_one_recovery(swarm: Lab) -> None:
    manager, worker, receiver = swarm.manager, swarm.nodes["worker1"], Receiver()

    def listen() -> None:
        with kernel.network_of(manager.pid):
            receiver.start()

    # GIVEN a webhook, and three services that need the worker
    listen()
    config = Path("/root/.config/dnet-tui/config.toml")
    manager.run("sh", "-c", f"mkdir -p /run/flags {config.parent}")
    manager.run("sh", "-c", f"umask 77; cat > {config}", stdin=f'[alarms]\nwebhook = "{receiver.url}"\n')
    for name, mode in (("db", "replicated"), ("cache", "replicated"), ("agent", "global")):
        options = (f"--name={name}", f"--mode={mode}", "--constraint=node.hostname==worker1")
        manager.docker(*_CREATE, *options, BOX, "sleep", "9999")
    try:
        with recording(swarm, signal.SIGTERM):
            # WHEN a service and a plain container crash in a loop
            options = (f"--env=DB_PASSWORD={PASSWORD}", "--mount=type=bind,src=/run/flags,dst=/flags")
            pin = "--constraint=node.hostname==manager1"
            manager.docker(*_CREATE, "--name=api", pin, *options, BOX, "sh", "-c", _CRASH)
            manager.docker("run", "-d", "--name=plain", "--restart=always", *options, BOX, "sh", "-c", _CRASH)
            wait_for(lambda: len(receiver.accepted) >= 2, "the crash loops", _DEADLINE)
        # WHEN a node dies while the receiver is down, and the recorder is killed before it can deliver
        receiver.stop()
        with recording(swarm, signal.SIGKILL) as recorder:
            worker.kill_engine()
            says(recorder, "Connection refused")
        listen()
        with recording(swarm, signal.SIGTERM):
            wait_for(lambda: len(receiver.accepted) >= 3, "the dead node", _DEADLINE)
            # WHEN everything is repaired
            manager.run("touch", "/run/flags/fixed")
            worker.start_engine()
            wait_for(lambda: len(receiver.accepted) >= 6, "the recoveries", _DEADLINE)
    finally:
        receiver.stop()
        print(*(post.text for post in receiver.accepted), sep="\n")
    # THEN each incident was told once, with its cause and fix, and without secrets
    names, texts = ("api", "plain", "worker1"), dict(zip(receiver.titles, receiver.accepted, strict=True))
    assert sorted(receiver.titles) == [f"{status}: {name}" for status in ("CRITICAL", "RESOLVED") for name in names]
    assert all("&lt;!channel&gt; login with ***" in texts[f"CRITICAL: {name}"].text for name in names[:2])
    assert "Fix on worker1: systemctl start docker" in texts["CRITICAL: worker1"].text
    assert all(name in texts["CRITICAL: worker1"].text for name in ("db", "cache", "agent"))
    assert not any(PASSWORD in post.text for post in receiver.accepted)
    assert manager.run("sh", "-c", f"grep -rl {TOKEN} {data_lab.DISK}/state; true") == ""

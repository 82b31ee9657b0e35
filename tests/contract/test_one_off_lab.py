"""``dnet-tui run`` on a real swarm, with the copy on old and current engines."""

from __future__ import annotations

import json
import signal
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from tests.lab.images import BOX, DISTROLESS
from tests.lab.lab import Lab
from tests.lab.program import subcommand
from tests.lab.relay import timed

pytestmark = pytest.mark.lab
_CREATE = ("service", "create", "-d", "-q", "--no-resolve-image")
#: The lab gives them different engine versions.
_WORKERS = ("worker1", "worker2")


def argv(lab: Lab, *args: str) -> list[str]:
    return subcommand(lab.manager, "run", "--yes", *args)


def run(lab: Lab, *args: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(argv(lab, *args), capture_output=True, input=stdin, timeout=120)


def copies(lab: Lab) -> list[str]:
    return lab.manager.docker("service", "ls", "-q", "--filter=label=dnet-tui.copy-of").split()


def inspected(lab: Lab, name: str) -> Any:
    return json.loads(lab.manager.docker("service", "inspect", name))[0]


@pytest.fixture(scope="module")
def crashing(lab: Lab) -> Iterator[Lab]:
    """Adds ``app``, which exits at once and has a bit of everything."""
    docker = lab.manager.docker
    docker("secret", "create", "app-key", "-", stdin="s3cret\n")
    docker("config", "create", "app-conf", "-", stdin="conf\n")
    docker(
        *(
            *_CREATE,
            "--name=app",
            "--restart-condition=none",
            "--network=name=labnet,alias=app-alias",
            "--hostname=app-host",
        ),
        *("--publish=8099:80", "--health-cmd=false", "--label=com.docker.stack.namespace=shop", "--init"),
        *("--env=DB_PASSWORD=hunter2", "--secret=app-key", "--config=src=app-conf,target=/app.conf", "--workdir=/tmp"),
        *("--mount=src={{.Service.Name}}-data,dst=/data", "--host=legacy:10.9.9.9", "--user=12:13"),
        *("--entrypoint=sh", BOX, "-c", "exit 3"),
    )
    yield lab
    docker("service", "rm", "app")


@pytest.mark.parametrize("node", _WORKERS)
def test_copy_of_a_crashing_service_has_its_settings_but_not_its_names(crashing: Lab, node: str) -> None:
    # WHEN a command runs in a copy
    before, data = inspected(crashing, "app"), bytes(range(256)) * 64
    script = (
        "echo $DB_PASSWORD $(id -u) $PWD; cat /run/secrets/app-key /app.conf; grep -o legacy /etc/hosts; "
        "grep -o app-data /proc/self/mountinfo; "
        "for name in tasks.web app-alias app-host; do nslookup -type=a $name. | grep -q ^Name && echo $name; done; "
        "cat; echo problem >&2; exit 9"
    )
    result = run(crashing, "-i", "--node", node, "app", "--", "sh", "-c", script, stdin=data)
    # THEN it has the service's settings and volume, and resolves other services, but not the alias or host name
    assert result.stdout == b"hunter2 12 /tmp\ns3cret\nconf\nlegacy\napp-data\ntasks.web\n" + data, result.stderr
    assert (result.returncode, result.stderr.splitlines()[-1]) == (9, b"problem")
    # AND nothing is left or changed
    assert (copies(crashing), inspected(crashing, "app")["Version"]) == ([], before["Version"])
    timed("the container is gone", lambda: "app-copy" not in crashing.nodes[node].docker("ps", "-a"))


@pytest.mark.parametrize("node", _WORKERS)
def test_command_is_the_main_process_if_the_image_has_no_sleep(lab: Lab, node: str) -> None:
    # WHEN a program of a global service's distroless image runs THEN its output and exit code are passed on
    result = run(lab, "--node", node, "agent", "--", "/httpd", "-d", "a%FFb")
    assert (result.returncode, result.stdout.rstrip(b"\n"), result.stderr) == (0, b"a\xffb", b"")
    assert copies(lab) == []


def test_scaled_down_service_is_copied_where_its_volume_is(lab: Lab) -> None:
    # GIVEN a service without tasks, whose volume is on one worker
    worker = lab.nodes["worker1"]
    worker.docker("volume", "create", "parked-data")
    lab.manager.docker(*_CREATE, "--name=parked", "--replicas=0", "--mount=src=parked-data,dst=/data", DISTROLESS)
    # WHEN a program that the image lacks is run THEN that was tried on the worker, and ends like a failed exec
    result = run(lab, "parked", "--", "no-such-program")
    assert (result.returncode, copies(lab)) == (127, []), result.stderr
    assert b"did not start on worker1" in result.stderr
    lab.manager.docker("service", "rm", "parked")


def test_host_network_and_a_volume_per_task(lab: Lab) -> None:
    docker, mount = lab.manager.docker, "--mount=src=own-{{.Task.Name}},dst=/own"
    docker(*_CREATE, "--name=exporter", "--replicas=0", "--network=host", mount, BOX)
    try:
        result = run(lab, "--node", lab.manager.name, "exporter", "--", "sh", "-c", "ls -d /own /sys/class/net/docker0")
    finally:
        docker("service", "rm", "exporter")
    assert (result.returncode, result.stdout.split()) == (0, [b"/own", b"/sys/class/net/docker0"]), result.stderr
    assert b"own volume at /own" in result.stderr
    assert b"on the host network" in result.stderr
    assert "own-" not in docker("volume", "ls", "-q")


def test_image_that_cannot_be_pulled_is_reported(lab: Lab) -> None:
    lab.manager.docker(*_CREATE, "--name=absent", "--mode=replicated-job", "--replicas=0", "lab/absent:1")
    result = run(lab, "absent", "--", "true")
    lab.manager.docker("service", "rm", "absent")
    assert (result.returncode, copies(lab)) == (1, [])
    assert b"No such image" in result.stderr


def test_copy_is_removed_after_sigterm(lab: Lab) -> None:
    # GIVEN a running command; nsenter does not pass signals on, so its child is signalled
    with subprocess.Popen(argv(lab, "db", "--", "sh", "-c", "echo up; sleep 600"), stdout=subprocess.PIPE) as program:
        assert program.stdout is not None
        assert program.stdout.readline() == b"up\n"
        (copy,) = copies(lab)
        assert inspected(lab, copy)["Endpoint"].get("VirtualIPs") is None
        subprocess.run(["pkill", "-TERM", "-P", str(program.pid)], check=True)
        assert (program.wait(60), copies(lab)) == (128 + signal.SIGTERM, [])

"""The wheel, the tarball and the .deb, installed for a user who has neither root nor an SSH key."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest

from tests.lab import sample
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.lab.relay import CREATE, as_ops, keyless_lab, timed
from tests.lab.spec import REPOSITORY
from tests.package.built import DIST, NAME, install_deb
from tests.package.steps import shells_and_commands
from tests.walk.tmux import Tmux

__all__ = ["keyless_lab"]
pytestmark = pytest.mark.lab
#: The dependencies come from the tests' environment, so nothing is downloaded. The checkout does not come with them.
_INSTALL_WHEEL = """
python=$0 checkout=$1 dependencies=$2
env -C "$checkout" "$python" -m hatchling build -t wheel -d /home/ops
cd /home/ops
"$python" -m venv --without-pip venv
echo "$dependencies" >"$(echo venv/lib/*/site-packages)/dependencies.pth"
if venv/bin/python -c 'import tui'; then exit 1; fi
venv/bin/python -m pip install --no-index ./*.whl
"""


@pytest.fixture(scope="session")
def packages() -> Path:
    """The folder that ``DNET_DIST`` names. Only a slow run falls back to ``dist/``, which may hold an old build."""
    if folder := os.environ.get("DNET_DIST"):
        assert (REPOSITORY / folder / f"{NAME}.tar.gz").exists(), f"DNET_DIST={folder} has no {NAME}.tar.gz"
        return REPOSITORY / folder
    if not os.environ.get("DNET_SLOW") or not (DIST / f"{NAME}.tar.gz").exists():
        pytest.skip("needs the packages of make dist, and DNET_DIST=dist")
    return DIST


@pytest.fixture(scope="module")
def manager(keyless_lab: Lab) -> LabNode:
    """The manager of a swarm that runs the service ``web`` on a worker."""
    manager = keyless_lab.manager
    manager.docker(*CREATE, "--name=web", "--constraint=node.hostname==old", BOX)
    timed("the service runs", lambda: sample.running_tasks(manager) == {"web": 1})
    return manager


def test_the_wheel_runs_shells_and_commands_on_a_worker(manager: LabNode) -> None:
    dependencies = sysconfig.get_path("purelib")
    manager.run("sh", "-ec", _INSTALL_WHEEL, sys.executable, str(REPOSITORY), dependencies, timeout=300)
    with Tmux(as_ops(manager, "--view", "services", installed="/home/ops/venv/bin/dnet-tui")) as app:
        shells_and_commands(app, "web", rounds=5)


def test_the_tarball_lists_services(packages: Path, manager: LabNode) -> None:
    manager.run("tar", "-C", "/home/ops", "-xf", str(packages / f"{NAME}.tar.gz"))
    command = as_ops(manager, "services", "--json", via_swarm=False, installed=f"/home/ops/{NAME}/dnet-tui")
    listing = subprocess.check_output([*command, "--timeout=60"], timeout=120)
    assert [json.loads(line)["name"] for line in listing.splitlines()] == ["web"]


def test_the_deb_runs_a_shell_and_a_command_on_a_worker(packages: Path, manager: LabNode) -> None:
    install_deb(manager, packages)
    with Tmux(as_ops(manager, "--view", "services", installed="/usr/bin/dnet-tui")) as app:
        shells_and_commands(app, "web", rounds=1)

"""``dnet-tui stacks`` for a user without an SSH key, with a Compose project on a worker."""

from __future__ import annotations

import subprocess

import pytest

from tests.lab.images import BOX
from tests.lab.relay import as_ops, keyless_lab, slow

__all__ = ["keyless_lab"]
pytestmark = [pytest.mark.lab, slow]

_CONFIG = "/home/ops/.config/dnet-tui"


@pytest.fixture(scope="module")
def swarm(keyless_lab):
    worker = keyless_lab.nodes["old"]
    worker.run("docker", "run", "-d", "--name=wiki-web-1", "--label=com.docker.compose.project=wiki", BOX, "true")
    # The relay service needs an image that the nodes are known to have.
    create = ("service", "create", "-q", "--no-resolve-image", "--name=idle", "--mode=global", "--init")
    keyless_lab.manager.run("docker", *create, BOX, "sleep", "9999")
    yield keyless_lab
    keyless_lab.manager.run("docker", "service", "rm", "idle")
    worker.run("docker", "rm", "-f", "wiki-web-1")


@pytest.mark.parametrize(
    ("setting", "words", "code", "is_found"),
    [
        ("ask", (), 0, False),
        ("ask", ("--projects",), 3, False),
        ("ask", ("--via-swarm",), 0, True),
        ("always", (), 0, False),
        ("always", ("--projects",), 0, True),
    ],
)
def test_workers_are_required_or_relayed_only_on_request(swarm, setting, words, code, is_found):
    # GIVEN a setting for the relay service
    swarm.manager.run("mkdir", "-p", _CONFIG)
    swarm.manager.run("tee", f"{_CONFIG}/config.toml", stdin=f'via_swarm = "{setting}"\n')
    # WHEN the stacks are listed
    argv = as_ops(swarm.manager, "stacks", "--timeout=60", *words, via_swarm=False)
    done = subprocess.run(argv, capture_output=True, text=True, timeout=120)
    swarm.manager.run("rm", f"{_CONFIG}/config.toml")
    # THEN the project is named, or else its node
    assert (done.returncode, "wiki" in done.stdout + done.stderr) == (code, is_found), done.stderr
    assert is_found or "old could not be" in done.stderr

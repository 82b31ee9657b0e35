"""``dnet-tui copy-image`` between both image stores, for a service that Swarm keeps rejecting."""

from __future__ import annotations

import subprocess

import pytest

from tests.lab import relay
from tests.lab.engine_api import wait_for
from tests.lab.images import BOX
from tests.lab.program import subcommand

pytestmark = pytest.mark.lab
keyless_lab = relay.keyless_lab


@pytest.mark.parametrize("link", ["relay", pytest.param("ssh", marks=relay.slow)])
def test_swarm_starts_rejected_tasks_from_the_copy(keyless_lab, link):
    # GIVEN a global service whose image was made on the manager, and nodes with a task to run the relay service from
    manager, name = keyless_lab.manager, f"built-{link}"
    create = (*relay.CREATE, "--mode=global", "--restart-delay=1s", "--stop-grace-period=0s")
    manager.docker("create", "--name", name, BOX, "sleep", "3600")
    manager.docker("commit", name, name)
    manager.docker(*create, "--name", f"{name}-other", BOX, "sleep", "3600")
    manager.docker(*create, "--constraint=node.role==worker", "--name", name, name)
    try:
        wait_for(
            lambda: all(node.containers_of(f"{name}-other") for node in keyless_lab.engines), "the other tasks", 60
        )
        wait_for(lambda: "Rejected" in manager.docker("service", "ps", name), "a rejected task", 60)
        # WHEN the image is copied
        if link == "relay":
            output = relay.dnet(keyless_lab, "copy-image", "--yes", name).decode()
        else:
            output = subprocess.check_output(subcommand(manager, "copy-image", "--yes", name), text=True, timeout=120)
        # THEN the tasks run, and no container of the check is left
        assert f"Swarm has started {name} on current and old" in output
        assert not any("-image-" in node.docker("ps", "-a") for node in keyless_lab.engines)
    finally:
        manager.docker("service", "rm", name, f"{name}-other")

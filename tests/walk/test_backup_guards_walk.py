"""Backups that would destroy data, on a real engine."""

from __future__ import annotations

import pytest

from tests.lab.images import BOX
from tests.walk.data_lab import DISK, finish, running, start, succeed, swarm

pytestmark = pytest.mark.lab


def test_a_backup_destroys_neither_an_anonymous_volume_nor_itself() -> None:
    with swarm("manager1") as lab:
        # GIVEN a service with a bind mount and an empty anonymous volume, which may be backed up
        lab.manager.run("mkdir", "/home/data")
        mounts = ("--mount=dst=/cache", "--mount=type=bind,src=/home/data,dst=/data")
        lab.manager.docker("service", "create", "-d", "--no-resolve-image", "--name=app", *mounts, BOX)
        _, container = running(lab, "app")
        succeed(lab, "backup", "--plan", "app", f"{DISK}/app.tar")
        # WHEN the volume has a file THEN the backup needs the label
        lab.manager.docker("exec", container, "touch", "/cache/file")
        assert "dnet-tui.disposable=/cache" in finish(start(lab, "backup", "--yes", "app", f"{DISK}/app.tar"))[1]
        assert running(lab, "app")[1] == container
        lab.manager.docker("service", "update", "-d", "--label-add=dnet-tui.disposable=/cache", "app")
        succeed(lab, "backup", "--yes", "app", f"{DISK}/app.tar")
        # WHEN the file is inside the data THEN both commands refuse
        lab.manager.run("cp", f"{DISK}/app.tar", "/home/data")
        for command in (("backup", "--yes", "app"), ("restore", "--yes")):
            assert "is inside /home/data" in finish(start(lab, *command, "/home/data/app.tar"))[1]

"""Images and volumes of another node of a real swarm, from its manager."""

from __future__ import annotations

import pytest

from tests.lab.lab import Lab
from tests.walk.test_headless_walk import objects, run

pytestmark = pytest.mark.lab


def test_create_and_remove_volume_and_image_on_another_node(lab: Lab) -> None:
    worker = lab.nodes["worker1"]
    # WHEN a volume is created on a worker, THEN it is there and nowhere else
    result = run(lab, "do", "--node", "worker1", "--", "docker", "volume", "create", "walked")
    assert result.returncode == 0, result.stderr
    assert "walked" in worker.docker("volume", "ls")
    nodes = [row["node"] for row in objects(run(lab, "volumes", "--json")) if row["name"] == "walked"]
    assert nodes == ["worker1"]
    # WHEN a volume or an image is removed by its name alone, THEN its node is found
    worker.docker("tag", "lab/box:1", "lab/walked:1")
    for line in ("volume rm walked", "rmi lab/walked:1"):
        result = run(lab, "do", "--yes", "--", "docker", *line.split())
        assert result.returncode == 0, result.stderr
    assert "walked" not in worker.docker("volume", "ls") + worker.docker("images")

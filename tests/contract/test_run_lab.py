"""``docker run`` on each of the lab's engine versions."""

from __future__ import annotations

import contextlib
import json
import sys
from pathlib import Path

import pytest

from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.node import CommandError

pytestmark = pytest.mark.lab


@pytest.mark.parametrize("current", [False, True], ids=["old", "current"])
def test_a_container_starts_on_two_networks(lab: Lab, tmp_path: Path, current: bool) -> None:
    node = next(node for node in lab.engines if node.current is current)
    run = f"docker run --name both --cidfile {tmp_path}/id --network front --network name=back,alias=www {BOX}"
    try:
        for network in ("front", "back"):
            node.docker("network", "create", network)
        node.run(str(Path(sys.executable).with_name("dnet-tui")), "do", "--yes", "--", *run.split())
        (container,) = json.loads(node.docker("inspect", "both"))
        networks = container["NetworkSettings"]["Networks"]
        assert {name for name, endpoint in networks.items() if endpoint["IPAddress"]} == {"front", "back"}
        assert "www" in networks["back"]["Aliases"]
        assert (tmp_path / "id").read_text() == container["Id"]
    finally:
        for command in ("rm --force both", "network rm front back"):
            with contextlib.suppress(CommandError):
                node.docker(*command.split())

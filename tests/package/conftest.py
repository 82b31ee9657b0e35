"""A swarm whose nodes have a user who is not root."""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import replace

import pytest

from tests.lab import lab as labs
from tests.lab.fixtures import require_lab
from tests.lab.lab import Lab
from tests.lab.spec import SWARM_OF_THREE, LabSpec, NodeUser
from tests.package.built import DIST, NAME


@pytest.fixture(scope="session")
def built() -> None:
    if not (DIST / f"{NAME}.tar.gz").exists():
        pytest.skip("needs the packages of make dist")
    require_lab()


@pytest.fixture(scope="module")
def swarm(built: None) -> Iterator[Lab]:
    """Three nodes, each with the user ``ops``, who may use docker."""
    nodes = tuple(replace(node, users=(NodeUser("ops"),)) for node in SWARM_OF_THREE)
    name = os.environ.get("DNET_LAB_NAME") or f"dist-{os.getpid()}"
    if running := labs.attach(name):
        yield running
        return
    started = labs.up(LabSpec(name, nodes), owner=os.getpid())
    try:
        yield started
    finally:
        started.down()

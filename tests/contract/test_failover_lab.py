"""A real swarm of three managers, seen from a laptop, loses the manager in use."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Iterator

import pytest

from backends.change.line import parse_line
from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.run.journal import Journal
from backends.change.run.outcome import OutcomeState
from backends.model import LinkState
from tests.contract.test_swarm_lab import id_of, until
from tests.lab import lab as labs
from tests.lab.fixtures import require_lab
from tests.lab.lab import Lab
from tests.lab.spec import LabSpec, NodeSpec
from tests.lab.swarm import opened

pytestmark = pytest.mark.lab

NODES = (
    # The first is the leader, so that the test need not wait for an election.
    *(NodeSpec(f"manager{number}", role="manager") for number in (3, 2, 1)),
    NodeSpec("laptop", role="none", engine=False),
)


@pytest.fixture
def managers() -> Iterator[Lab]:
    require_lab()
    with labs.borrowed(LabSpec(f"failover-{os.getpid()}", NODES, images=False, sample=False)) as lab:
        yield lab


async def test_another_manager_takes_over_when_the_cable_is_cut(managers: Lab) -> None:
    # GIVEN a laptop that reaches manager2 only through manager1, and manager3 directly
    laptop, first, second, third = (managers.nodes[name] for name in ("laptop", "manager1", "manager2", "manager3"))
    laptop.run("ip", "route", "add", "unreachable", second.address)
    async with opened(managers, start=laptop, url=f"ssh://root@{first.address}") as (cluster, _):

        def jump_host() -> str | None:
            id = id_of(cluster.snapshot, "manager2")
            link, status = cluster.snapshot.links.get(id), cluster.access_status(id)
            live = link is not None and link.state is LinkState.LIVE
            return status.link.target.via if live and status and status.link else None

        await until(lambda: jump_host() == first.address and cluster.snapshot.swarm is not None, "manager2")
        # WHEN manager1 is cut off, THEN manager3 takes over
        await asyncio.to_thread(first.cut_link)
        await until(lambda: cluster.snapshot.node_id == id_of(cluster.snapshot, "manager3"), "the switch")
        assert cluster.snapshot.links[id_of(cluster.snapshot, "manager1")].state is LinkState.STALE
        assert (await cluster.run(cluster.snapshot.node_id, "hostname")).stdout == b"manager3\n"
        # THEN a change succeeds
        changer = Changer(cluster, Journal(None))
        prepared = await changer.prepare(parse_line("docker node update --label-add after=yes manager2"), expected=())
        assert isinstance(prepared, Prepared), prepared
        assert (await changer.submit(prepared)).state is OutcomeState.DONE
        assert "after:yes" in second.docker("node", "inspect", "--format={{.Spec.Labels}}", "self")
        # THEN manager3 is the jump host
        await until(lambda: jump_host() == third.address, "the new jump host")

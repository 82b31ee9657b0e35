"""On a real swarm: rollbacks that Swarm never marks as completed still end, with a true result."""

from __future__ import annotations

import asyncio

import pytest

from backends.change.line import parse_line
from backends.change.request import Request
from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.run.following import follow, goals_of
from backends.change.run.journal import ChangeStatus, Journal
from backends.change.run.watch import Goal, interest_for
from backends.cluster.swarm import SwarmCluster
from tests.contract.test_swarm_lab import cluster, until
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.spec import NEVER_PAUSE_ROLLBACK

__all__ = ["cluster"]
pytestmark = pytest.mark.lab

NOWHERE = "--constraint=node.labels.absent==1"
#: Per service: the flags that create it, those of the update to roll back, and how the result ends.
CASES = {
    "open-nowhere": (("--mode=global", NOWHERE), "--env-add=A=1", "; no node can run open-nowhere"),
    "open-back": (
        ("--mode=global", "--constraint=node.role==manager", NEVER_PAUSE_ROLLBACK),
        "--constraint-add=node.role==worker",
        " s",
    ),
    "open-job": (("--mode=global-job", NOWHERE), "--env-add=A=1", "; no node can run open-job"),
    "open-empty": (("--mode=replicated-job", "--replicas=0"), "--env-add=A=1", " s"),
}


async def test_rollback_that_swarm_never_completes_still_ends(lab: Lab, cluster: SwarmCluster) -> None:
    changer, docker = Changer(cluster, Journal(None), "lab"), lab.manager.docker
    goals: list[Goal] = []

    async def roll_back(name: str) -> None:
        request = parse_line(f"docker service rollback {name}")
        assert isinstance(request, Request)
        prepared = await changer.prepare(request, expected=())
        assert isinstance(prepared, Prepared), prepared
        outcome = await changer.submit(prepared)
        own = goals_of(changer, prepared, outcome)
        goals.extend(own)
        cluster.watch(interest_for(goals))
        result = await follow(changer, prepared, outcome, own, lambda _: None)
        assert result.status is ChangeStatus.DONE, result.message
        assert result.message.endswith(CASES[name][2])
        assert docker("service", "inspect", "--format={{.UpdateStatus.State}}", name).strip() == "rollback_started"

    await until(lambda: cluster.snapshot.engine is not None, "the manager's engine")
    try:
        for name, (flags, update, _) in CASES.items():
            quick = () if "job" in flags[0] else ("--stop-grace-period=1s", "--rollback-monitor=1s")
            docker(
                "service", "create", "-d", "--no-resolve-image", f"--name={name}", *flags, *quick, BOX, "sleep", "99"
            )
            docker("service", "update", "-d", "--no-resolve-image", update, name)
        async with asyncio.timeout(90):
            await asyncio.gather(*map(roll_back, CASES))
    finally:
        docker("service", "rm", *CASES)

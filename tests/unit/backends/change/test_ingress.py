"""Replacing the ingress network of a simulated swarm."""

from __future__ import annotations

from backends.change.line import parse_line
from backends.change.network.mesh import replace_ingress
from backends.change.run.executor import Observer
from backends.change.run.report import ChangeResult
from backends.change.run.watch import interest_for
from backends.demo.handlers import change_local
from backends.demo.http import HttpError
from backends.demo.make.service import published
from tests.unit.backends.change.small_swarm import SmallSwarm, swarm

__all__ = ["swarm"]


async def _replace(swarm: SmallSwarm) -> ChangeResult:
    await swarm.plan("docker service rm web")  # waits for a current snapshot
    request = parse_line("docker network create -d overlay --ingress --subnet 10.99.0.0/24 ingress")
    planned = await swarm.changer.plan(replace_ingress(request, swarm.cluster.snapshot), expected=())
    return await planned.execute(Observer.of(swarm.stepped, lambda _, goals: swarm.cluster.watch(interest_for(goals))))


async def test_tasks_move_to_the_new_network(swarm: SmallSwarm) -> None:
    await swarm.create("web", "-p 8080:80")
    result = await _replace(swarm)
    assert result.ok, result.text
    (task,) = (task for task in swarm.tasks("web") if task["DesiredState"] == "running")
    assert task["NetworksAttachments"][0]["Addresses"][0].startswith("10.99.0.")
    assert list(published(swarm.world)) == [8080]


async def test_a_failure_says_that_the_ports_are_published_again(swarm: SmallSwarm, monkeypatch) -> None:
    # GIVEN an engine that refuses to create the new network
    def store_network(world, host, key, subnet, body, store=change_local.store_network):
        if subnet == "10.99.0.0/24":
            raise HttpError(403, "Pool overlaps with other one on this address space")
        return store(world, host, key, subnet, body)

    await swarm.create("web", "-p 8080:80")
    monkeypatch.setattr(change_local, "store_network", store_network)
    result = await _replace(swarm)
    # THEN the result and the progress name both changes of the ports
    assert result.text.endswith("Undone: network ingress. The ports of web are published again.")
    assert list(published(swarm.world)) == [8080]
    stages = [text.partition(":")[0] for text in swarm.steps]
    assert (stages[0], stages[-1]) == ("unpublishing the ports", "publishing the ports again")

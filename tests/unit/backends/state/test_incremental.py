"""Caches that are updated in steps give the same results as a fresh computation, and do little work."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest
from msgspec import structs

from backends.model import Caches, Ipam, IpamConfig, Kind, Mode, Network, Node, Service, Task, VirtualIP
from backends.model import TaskAttachment as Attachment
from backends.state import evaluation
from backends.state.evaluation import listed_tasks, services_health
from backends.state.findings import findings
from backends.state.fold.inputs import Listing, Scope
from backends.state.relations import relations
from backends.state.service_health import service_health
from backends.state.store import Store

NODES, SERVICES = [f"n{number}" for number in range(4)], [f"s{number}" for number in range(5)]


def some(rng: random.Random, ids: list[str]) -> list[str]:
    return [id for id in ids if rng.random() < 0.85]


def random_listing(rng: random.Random, at: float) -> Listing:
    kind = rng.choice((Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.TASK))
    ids = NODES if kind is Kind.NODE else SERVICES
    chosen = frozenset(rng.sample(ids, 1)) if rng.random() < 0.7 else None
    ids, version = some(rng, sorted(chosen or ids)), int(at)
    if kind is Kind.NODE:
        states = ("ready", "ready", "down")
        items = [Node(id=id, hostname=id, state=rng.choice(states), version=version, updated=at) for id in ids]
    elif kind is Kind.SERVICE:
        fields = {"replicas": 2, "desired": 2, "has_counts": True, "version": version, "updated": 1.0}
        modes = {"s0": Mode.GLOBAL}
        items = [
            Service(id=id, name=id, mode=modes.get(id, Mode.REPLICATED), running=rng.randrange(1, 4), **fields)
            for id in ids
        ]
    else:
        items = [
            Task(
                id=f"{id}.{slot}",
                service_id=id,
                slot=slot * (id != "s0"),
                node_id=rng.choice(NODES),
                state=rng.choice(("running", "running", "running", "preparing", "failed")),
                created=at - rng.choice((1, 900)),
                version=version,
            )
            for id in ids
            for slot in (1, 2)
        ]
    scope = chosen and (Scope(services=chosen) if kind is Kind.TASK else Scope(ids=chosen))
    return Listing(kind, items, at, "", scope)


@pytest.mark.parametrize("seed", range(20))
def test_any_recent_snapshot_has_the_health_and_indexes_of_a_fresh_one(seed: int) -> None:
    rng, store, snapshots = random.Random(seed), Store(), []
    for at in range(1000, 1300, 3):
        snapshots.append(store.apply([random_listing(rng, at)]).snapshot)
        # The screen lags behind the newest snapshot, which the alarms use.
        for s in rng.choices(snapshots[-4:], k=rng.randrange(3)):
            fresh = replace(s, caches=Caches())
            assert [*map(relations(s).tasks_on, NODES)] == [*map(relations(fresh).tasks_on, NODES)]
            for id, health in services_health(s, at).items():
                service, read = s.services[id], max(s.tasks_of.get(id, 0.0), s.listed.get(Kind.TASK, 0.0))
                newer = max(s.listed.get(Kind.SERVICE, 0.0), s.as_of.get(service.key, 0.0)) > read
                expected = service_health(service, listed_tasks(service, fresh), s.nodes, at, counts_newer=newer)
                assert (health.state, health.running, health.shown) == (
                    expected.state,
                    expected.running,
                    expected.shown,
                )
            assert services_health(s, at).keys() == s.services.keys()


def test_a_failed_node_has_only_its_own_services_evaluated(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN one healthy service on each of many nodes
    store, ids = Store(), [str(number) for number in range(100)]
    nodes = [Node(id=id, hostname=id, state="ready") for id in ids]
    services = [Service(id=id, name=id, replicas=1, running=1, desired=1, has_counts=True) for id in ids]
    tasks = [Task(id=id, service_id=id, node_id=id, slot=1, state="running") for id in ids]
    store.apply([Listing(Kind.NODE, nodes, 1.0), Listing(Kind.SERVICE, services, 1.0), Listing(Kind.TASK, tasks, 2.0)])
    services_health(store.snapshot, 1000.0)
    evaluated = []

    def counting(service: Service, *args, **more):
        evaluated.append(service.id)
        return service_health(service, *args, **more)

    monkeypatch.setattr(evaluation, "service_health", counting)
    # WHEN a node fails, and the services are listed again
    nodes[7] = structs.replace(nodes[7], state="down")
    store.apply([Listing(Kind.NODE, nodes, 3.0), Listing(Kind.SERVICE, services, 3.0)])
    assert services_health(store.snapshot, 1000.0)["7"].state == "degraded"
    assert evaluated == ["7"]


def test_virtual_ips_and_waiting_tasks_together_fill_one_of_many_networks() -> None:
    def overlay(number: int) -> Network:
        ipam = Ipam(configs=(IpamConfig(subnet=f"10.0.{number}.0/24"),))
        return Network(id=f"w{number}", name=f"w{number}", scope="swarm", driver="overlay", ipam=ipam)

    store, ids = Store(), [str(number) for number in range(120)]
    services = [Service(id=id, name=id, virtual_ips=(VirtualIP(network_id="w0", address=""),)) for id in ids]
    tasks = [Task(id=id, service_id=id, state="pending", networks=(Attachment(network_id="w0"),)) for id in ids]
    networks = [overlay(number) for number in range(60)]
    store.apply([Listing(Kind.NETWORK, networks, 1), Listing(Kind.SERVICE, services, 1), Listing(Kind.TASK, tasks, 1)])
    assert [found.name for found in findings(store.snapshot, 1.0) if found.check == "networks"] == ["w0"]

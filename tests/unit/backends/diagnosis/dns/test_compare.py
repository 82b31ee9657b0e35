"""Comparing a container's DNS results with the addresses that the swarm expects."""

from __future__ import annotations

import pytest

from backends.diagnosis.dns.compare import Comparer, NameComparison, NameState
from backends.diagnosis.dns.expected import expected_names
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.view import NetworkState
from backends.diagnosis.trace.ends import end_of
from backends.model import Network, Service, ServiceNetwork, Snapshot, Task, TaskAttachment, VirtualIP
from backends.nodes.probe.responses import LookupResult

NOW = 1_700_000_000.0
_NETWORKS = {"front": "10.0.1.0/24", "back": "10.0.2.0/24"}


def service(name: str, number: int, on: str = "front", *, alias: str = "", env: str = "", mode: str = "vip") -> Service:
    subnet = _NETWORKS[on].removesuffix("0/24")
    return Service(
        id=name,
        name=name,
        networks=(ServiceNetwork(target=on, aliases=(alias,) if alias else ()),),
        virtual_ips=(VirtualIP(network_id=on, address=f"{subnet}{number}/24"),) if mode == "vip" else (),
        endpoint_mode=mode,
        env=tuple(env.split()),
    )


def task(of: str, number: int, on: str = "front", *, state: str = "running", since: float = 600.0) -> Task:
    address = f"{_NETWORKS[on].removesuffix('0/24')}{number}/24"
    return Task(
        id=f"{of}-{number}",
        service_id=of,
        slot=number % 10,
        node_id="n1",
        state=state,
        container_id=f"box-{of}-{number}",
        since=NOW - since,
        networks=(TaskAttachment(network_id=on, network_name=on, addresses=(address,)),),
    )


def compare(
    services: list[Service], tasks: list[Task], resolved: dict[str, str], by: str = "127.0.0.11"
) -> list[NameComparison]:
    """Compares the lookups of the first ``web`` task; names missing from ``resolved`` are not found."""
    networks = {name: Network(id=name, name=name, driver="overlay", scope="swarm") for name in _NETWORKS}
    snapshot = Snapshot(
        services={item.id: item for item in services}, tasks={item.id: item for item in tasks}, networks=networks
    )
    view, end = NetworkState(snapshot, at=NOW), end_of(snapshot, services[0].key)
    all = expected_names(end.endpoints[0], end.service, {}, view)
    named = {
        name: LookupResult(
            name=name,
            result="ok" if name in resolved else "no such name",
            addresses=tuple(resolved.get(name, "").split()),
            by=by,
        )
        for item in all
        for name in item.query_names
    }
    return [item for item in Comparer(view, end, end.endpoints[0], ()).compare(all, named) if item.entry.name != "web"]


def test_all_service_names_resolve_as_expected() -> None:
    services = [service("web", 2, env="API=http://api:80"), service("shop_api", 3, alias="api")]
    resolved = {"api": "10.0.1.3", "shop_api": "10.0.1.3", "tasks.shop_api": "10.0.1.31 10.0.1.32"}
    [api] = compare(services, [task("web", 21), task("shop_api", 31), task("shop_api", 32)], resolved)
    # THEN the name that the container uses comes first, with its variable
    assert [answer.name for answer in api.answers] == ["api", "shop_api", "tasks.shop_api"]
    assert (api.state, api.entry.host and api.entry.host.variable) == (NameState.OK, "API")


@pytest.mark.parametrize(
    ("state", "since", "resolved", "expected"),
    [
        ("starting", 3.0, "10.0.1.31", NameState.CHANGING),  # not known until it is healthy
        ("running", 1.0, "10.0.1.31", NameState.CHANGING),  # its start is still propagating
        ("shutdown", 1.0, "10.0.1.31 10.0.1.32", NameState.OK),  # its end is still propagating
        ("running", 600.0, "10.0.1.31", NameState.WRONG),
        ("shutdown", 600.0, "10.0.1.31 10.0.1.32", NameState.WRONG),
    ],
)
def test_starting_or_stopping_task_is_not_a_fault(state: str, since: float, resolved: str, expected: NameState) -> None:
    services = [service("web", 2), service("api", 3, mode="dnsrr")]
    tasks = [task("web", 21), task("api", 31), task("api", 32, state=state, since=since)]
    [api] = compare(services, tasks, {"api": resolved})
    assert (api.state, api.fault is not None) == (expected, expected is NameState.WRONG)


def test_each_lookup_failure_has_its_own_fix() -> None:
    env = "CACHE=redis:6379 JOBS=http://jobs/x MAIL=smtp:25 DB_HOST=db"
    services = [service("web", 2, env=env), service("redis", 4, "back"), service("jobs", 5), service("db", 6)]
    tasks = [task("web", 21), task("redis", 41, "back"), task("db", 61)]
    faults = {item.entry.name: item.fault for item in compare(services, tasks, {"db": "192.0.2.7"}, by="hosts")}
    assert {name: fault and (fault.cause, str(fault.fix)) for name, fault in faults.items()} == {
        "redis": (FaultCause.NO_COMMON_NETWORK, "docker service update --network-add back web"),
        "jobs": (FaultCause.NO_RUNNING_TASK, ""),
        "smtp": (FaultCause.NAME_NOT_FOUND, ""),
        "db": (FaultCause.FOREIGN_NAME, "docker service update --force --host-rm db:192.0.2.7 web"),
    }


def test_ambiguous_alias_is_reported_only_when_used() -> None:
    both = [service("blue", 3, alias="app"), service("green", 4, alias="app")]
    tasks = [task("web", 21), task("blue", 31), task("green", 41)]
    resolved = {"app": "10.0.1.3 10.0.1.4", "blue": "10.0.1.3", "green": "10.0.1.4"}
    resolved |= {"tasks.blue": "10.0.1.31", "tasks.green": "10.0.1.41"}
    for env, expected in (("", set()), ("APP=app:80", {FaultCause.AMBIGUOUS_NAME})):
        comparisons = compare([service("web", 2, env=env), *both], tasks, resolved)
        assert {item.fault.cause for item in comparisons if item.fault is not None} == expected

"""Names of a container: which it may use, what the swarm means by them, and what counts as a fault."""

from __future__ import annotations

import pytest

from backends.faults.fault import FaultCause
from backends.faults.view import NetworkState
from backends.inside.responses import LookupResult
from backends.model import Network, Service, ServiceNetwork, Snapshot, Task, TaskAttachment, VirtualIP
from backends.names.compare import Comparer, NameComparison, NameState
from backends.names.expected import expected_names
from backends.trace.ends import end_of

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
    services: list[Service], tasks: list[Task], said: dict[str, str], by: str = "127.0.0.11"
) -> list[NameComparison]:
    """What the first task of ``web`` is told: addresses by name; what is not in ``said`` is not known."""
    networks = {name: Network(id=name, name=name, driver="overlay", scope="swarm") for name in _NETWORKS}
    snapshot = Snapshot(
        services={one.id: one for one in services}, tasks={one.id: one for one in tasks}, networks=networks
    )
    view, end = NetworkState(snapshot, at=NOW), end_of(snapshot, services[0].key)
    all = expected_names(end.endpoints[0], end.service, {}, view)
    named = {
        name: LookupResult(
            name=name,
            result="ok" if name in said else "no such name",
            addresses=tuple(said.get(name, "").split()),
            by=by,
        )
        for one in all
        for name in one.query_names
    }
    return [one for one in Comparer(view, end, end.endpoints[0], ()).compare(all, named) if one.entry.name != "web"]


def test_all_names_of_a_service_answer_as_the_swarm_means_them() -> None:
    services = [service("web", 2, env="API=http://api:80"), service("shop_api", 3, alias="api")]
    said = {"api": "10.0.1.3", "shop_api": "10.0.1.3", "tasks.shop_api": "10.0.1.31 10.0.1.32"}
    [api] = compare(services, [task("web", 21), task("shop_api", 31), task("shop_api", 32)], said)
    # THEN the name that the container uses comes first, with its variable
    assert [answer.name for answer in api.answers] == ["api", "shop_api", "tasks.shop_api"]
    assert (api.state, api.entry.host and api.entry.host.variable) == (NameState.OK, "API")


@pytest.mark.parametrize(
    ("state", "since", "said", "expected"),
    [
        ("starting", 3.0, "10.0.1.31", NameState.CHANGING),  # not known until it is healthy
        ("running", 1.0, "10.0.1.31", NameState.CHANGING),  # word of it is under way
        ("shutdown", 1.0, "10.0.1.31 10.0.1.32", NameState.OK),  # word of its end is under way
        ("running", 600.0, "10.0.1.31", NameState.WRONG),
        ("shutdown", 600.0, "10.0.1.31 10.0.1.32", NameState.WRONG),
    ],
)
def test_a_task_that_comes_or_goes_is_no_fault(state: str, since: float, said: str, expected: NameState) -> None:
    services = [service("web", 2), service("api", 3, mode="dnsrr")]
    tasks = [task("web", 21), task("api", 31), task("api", 32, state=state, since=since)]
    [api] = compare(services, tasks, {"api": said})
    assert (api.state, api.fault is not None) == (expected, expected is NameState.WRONG)


def test_each_reason_for_a_name_that_is_not_found_has_its_own_mend() -> None:
    env = "CACHE=redis:6379 JOBS=http://jobs/x MAIL=smtp:25 DB_HOST=db"
    services = [service("web", 2, env=env), service("redis", 4, "back"), service("jobs", 5), service("db", 6)]
    tasks = [task("web", 21), task("redis", 41, "back"), task("db", 61)]
    found = {one.entry.name: one.fault for one in compare(services, tasks, {"db": "192.0.2.7"}, by="hosts")}
    assert {name: fault and (fault.cause, fault.fix) for name, fault in found.items()} == {
        "redis": (FaultCause.NO_COMMON_NETWORK, "docker service update --network-add back web"),
        "jobs": (FaultCause.NO_RUNNING_TASK, "docker service ps --no-trunc jobs"),
        "smtp": (FaultCause.NAME_NOT_FOUND, ""),
        "db": (FaultCause.FOREIGN_NAME, "docker service update --host-rm db:192.0.2.7 web"),
    }


def test_an_alias_of_two_services_is_told_only_to_those_who_use_it() -> None:
    both = [service("blue", 3, alias="app"), service("green", 4, alias="app")]
    tasks = [task("web", 21), task("blue", 31), task("green", 41)]
    said = {"app": "10.0.1.3 10.0.1.4", "blue": "10.0.1.3", "green": "10.0.1.4"}
    said |= {"tasks.blue": "10.0.1.31", "tasks.green": "10.0.1.41"}
    for env, expected in (("", set()), ("APP=app:80", {FaultCause.AMBIGUOUS_NAME})):
        found = compare([service("web", 2, env=env), *both], tasks, said)
        assert {one.fault.cause for one in found if one.fault is not None} == expected

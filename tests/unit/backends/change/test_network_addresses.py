"""Network addresses, driver options, and their validation while typing."""

from __future__ import annotations

from dataclasses import replace
from types import MappingProxyType

import pytest

from backends.change.cli.environment import CommandEnvironment
from backends.change.line import parse_line
from backends.change.network.addresses import (
    choices,
    describe_capacity,
    far_address,
    free_addresses,
    holders_of_addresses,
)
from backends.change.network.driver_options import OPTIONS, option_of, value_problem
from backends.change.plan import check
from backends.change.request import Request
from backends.model import (
    Attachment,
    Container,
    Endpoint,
    Ipam,
    IpamConfig,
    Kind,
    Snapshot,
    TaskAttachment,
)
from backends.state.addresses import address_use
from tests.unit.backends.change.world import by_id, network, task, world


def _full() -> Snapshot:
    """``app`` attachable: gateway .1, vip .2, a task .3, a balancer .4, a container .5, one reserved .6."""
    config = IpamConfig(subnet="10.0.1.0/24", gateway="10.0.1.1", aux={"printer": "10.0.1.6"})
    ends = (Endpoint(container_id="", name="lb-app", ipv4="10.0.1.4/24", node_id="mgr"),)
    app = network("n-app", attachable=True, endpoints=ends)
    app = type(app)(**{f: getattr(app, f) for f in app.__struct_fields__} | {"ipam": Ipam(configs=(config,))})
    snapshot = world()
    container = Container(
        id="c-box",
        name="box",
        node_id="mgr",
        state="running",
        networks=(Attachment(network="app", network_id="n-app", ipv4="10.0.1.5", aliases=("tool",)),),
    )
    lone = Container(id="c-lone", name="lone", node_id="mgr", state="running")
    tasks = by_id(
        task("t-web1", "s-web", 1, "mgr", networks=(TaskAttachment(network_id="n-app", addresses=("10.0.1.3/24",)),))
    )
    networks = MappingProxyType({**snapshot.networks, "n-app": app})
    listed_on = {(Kind.CONTAINER, id): 1.0 for id in snapshot.nodes}
    return replace(snapshot, networks=networks, containers=by_id(container, lone), tasks=tasks, listed_on=listed_on)


def test_used_addresses_have_their_holders() -> None:
    # GIVEN a network with holders of each kind
    snapshot = _full()
    app = snapshot.networks["n-app"]
    # THEN each address has its holder and node
    assert holders_of_addresses(app, snapshot) == {
        "10.0.1.1": "the gateway",
        "10.0.1.2": "the virtual IP of web",
        "10.0.1.3": "web.1 on mgr",
        "10.0.1.4": "the load balancer on mgr",
        "10.0.1.5": "box on mgr",
        "10.0.1.6": "reserved for printer",
    }
    # THEN free ones are the others, network and broadcast address left out
    assert free_addresses(app, snapshot, 4, 2) == ("10.0.1.7", "10.0.1.8")
    assert far_address(app, snapshot) == "10.0.1.200"
    assert describe_capacity(app, snapshot).endswith("free")


def test_address_choices_are_filtered_by_prefix() -> None:
    snapshot = _full()
    app = snapshot.networks["n-app"]

    def offered(typed: str) -> list[tuple[str, str]]:
        return [(c.address, c.description) for c in choices(app, snapshot, typed)]

    assert offered("10.0.1.") == [
        ("10.0.1.7", "next free"),
        ("10.0.1.8", "free"),
        ("10.0.1.200", "free, rarely auto-assigned"),
        ("10.0.1.6", "reserved for printer"),
    ]
    assert offered("10.0.1.3")[-1] == ("10.0.1.3", "web.1 on mgr")
    assert offered("10.0.1.77") == [("10.0.1.77", "free")]
    assert offered("192.168.0.1") == []


FAR_TASK = task("t-web2", "s-web", 2, "w1", networks=(TaskAttachment(network_id="n-app", addresses=("10.0.1.8/24",)),))


@pytest.mark.parametrize(
    "gap",
    [
        pytest.param({"tasks": by_id(*_full().tasks.values(), FAR_TASK)}, id="a node has not reported its balancer"),
        pytest.param({"listed_on": {}}, id="a node has not listed its containers"),
        pytest.param({"listed": {}, "tasks_of": {}}, id="the tasks are not loaded"),
    ],
)
def test_the_first_gaps_are_not_offered_while_a_holder_may_be_unknown(gap) -> None:
    snapshot = replace(_full(), **gap)
    offered = [(c.address, c.description) for c in choices(snapshot.networks["n-app"], snapshot, "") if c.free]
    assert offered == [("10.0.1.200", "probably free, rarely auto-assigned")]
    assert _findings("connect --ip 10.0.1.3 app lone", snapshot)[0][3] == "try 10.0.1.200"


def test_free_addresses_respect_ip_range_and_ipv6() -> None:
    # GIVEN a network with an IP range and an IPv6 subnet
    config = (
        IpamConfig(subnet="192.168.7.0/24", ip_range="192.168.7.128/30", gateway="192.168.7.128"),
        IpamConfig(subnet="2001:db8::/64"),
    )
    lan = network("n-lan", driver="macvlan")
    lan = type(lan)(**{f: getattr(lan, f) for f in lan.__struct_fields__} | {"ipam": Ipam(configs=config)})
    snapshot = world(networks=by_id(lan))
    # THEN free addresses are within the range
    assert free_addresses(lan, snapshot, 4, 5) == ("192.168.7.129", "192.168.7.130", "192.168.7.131")
    assert free_addresses(lan, snapshot, 6, 2) == ("2001:db8::2", "2001:db8::3")


def _findings(line: str, snapshot: Snapshot) -> list[tuple[str, str, str, str]]:
    request = parse_line(f"docker network {line}")
    assert isinstance(request, Request), request
    findings = check(request, snapshot, env=CommandEnvironment(environ={}))
    return [(f.severity.name, f.flag, f.message, f.suggestion) for f in findings]


@pytest.mark.parametrize(
    ("line", "severity", "flag", "words", "instead"),
    [
        (
            "connect --ip 10.0.1.3 app lone",
            "ERROR",
            "ip",
            "10.0.1.3 (web.1 on mgr)",
            "use 10.0.1.7, the next free address",
        ),
        (
            "connect --ip 10.0.1.255 app lone",
            "ERROR",
            "ip",
            "the broadcast address",
            "use an IPv4 address in 10.0.1.0/24",
        ),
        ("connect --ip6 fd00::2 app lone", "ERROR", "ip6", "app has no IPv6 subnet", "leave it empty"),
        ("connect --ip 172.17.0.9 bridge lone", "ERROR", "ip", "the engine assigns the addresses", "leave it empty"),
        ("connect --alias x bridge lone", "ERROR", "alias", "not on bridge", "leave it empty"),
        (
            "connect --link-local-ip x app lone",
            "ERROR",
            "link-local-ip",
            "x is not an IP address",
            "such as 169.254.34.68",
        ),
        ("connect --alias web app lone", "WARNING", "alias", "web already refers to web", "use another name"),
        ("connect --alias tool app lone", "WARNING", "alias", "tool already refers to box", "use another name"),
        ("create --subnet 10.9.0.0/24 --gateway 10.9.0.0 n", "ERROR", "gateway", "the network address", "use 10.9.0.1"),
        ("create -d overlay --subnet 10.9.0.0/20 n", "NOTE", "subnet", "larger than a /24", "use several networks"),
        (
            "create -o com.docker.network.bridge.enable_icc=perhaps n",
            "ERROR",
            "opt",
            "enable_icc takes true",
            "use true",
        ),
        (
            "create -d overlay -o com.docker.network.driver.overlay.vxlanid_list=7 n",
            "ERROR",
            "opt",
            "7 is no",
            "use numb",
        ),
        ("create -d ipvlan -o ipvlan_mode=l4 -o parent=eth0 n", "ERROR", "opt", "ipvlan_mode takes l2", "use l2, l3"),
        ("create -o nosuch=1 n", "WARNING", "opt", "has no known option nosuch", "such as com.docker.network"),
        (
            "create --config-only --attachable n",
            "ERROR",
            "attachable",
            "only holds node-local settings",
            "use --attachable on the network",
        ),
        ("create --config-only --config-from app n", "ERROR", "config-from", "cannot be created from another", "omit"),
        ("create --config-from app --subnet 10.9.0.0/24 n", "ERROR", "subnet", "already sets this", "omit --subnet"),
        (
            "create -d macvlan --scope swarm -o parent=eth0 n",
            "WARNING",
            "scope",
            "needs a config-only network on each node",
            "use --config-from",
        ),
    ],
)
def test_findings_have_a_flag_and_a_suggestion(line: str, severity: str, flag: str, words: str, instead: str) -> None:
    findings = _findings(line, _full())
    assert any(s == severity and f == flag and words in t and i.startswith(instead) for s, f, t, i in findings), (
        findings
    )


def test_driver_options_validate_their_values() -> None:
    # WHEN each option is given its valid values and an invalid one
    for driver, options in OPTIONS.items():
        for option in options:
            assert option.help
            assert option_of(driver, option.key) is option
            for value in option.values:
                assert value_problem(option, value) == ""
            if option.values:
                assert value_problem(option, "no such value") != ""
    # THEN older names of the MTU are the same option, and plugins have none that are known
    assert option_of("bridge", "com.docker.network.mtu") is option_of("bridge", "com.docker.network.driver.mtu")
    assert option_of("weave", "anything") is None


def test_waiting_tasks_do_not_overfill_a_network() -> None:
    tasks = [task(f"t{slot}", "s-web", slot, "", "new") for slot in range(7)]
    use = address_use(network("n-small", "10.9.0.0/29"), (), tasks, (), {})
    assert (use.used, use.size) == (5, 5)

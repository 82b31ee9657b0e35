"""The network form: the request it builds, its validation against the cluster, and its suggestions."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, cast

import msgspec
import pytest

from backends.change.candidates import CompletionContext
from backends.change.cli.environment import CommandEnvironment
from backends.change.diagnostic import DiagnosticLevel
from backends.change.line import parse_line
from backends.change.network import plan
from backends.change.network.requests import NetworkCreate
from backends.model import Link, LinkState, Plugin, Snapshot
from backends.model.ip_routes import HostInterface, KnownRoutes, NodeRoutes, SubnetRoute
from backends.state.drivers import DRIVERS as PURPOSES
from backends.state.drivers import purpose
from tests.unit.backends.change.world import NOW, by_id, network, node, world
from tui.forms.model import Form
from tui.forms.network.create import SPEC, from_flags, to_flags
from tui.forms.spec import FormData
from tui.text.span import Line
from tui.views.details.network.driver_facts import DRIVERS, driver_fact
from tui.views.render import RenderContext

ROUTES = tuple(SubnetRoute("10.20.0.0/16", n, "eth0", n) for n in ("mgr", "w1", "w2"))
MACHINES = (
    NodeRoutes(
        "mgr",
        "mgr",
        ROUTES[:1],
        (HostInterface("eth0", ("10.20.0.1/16",), 1500), HostInterface("eth1", (), 1500)),
        "eth0",
    ),
    NodeRoutes("w1", "w1", ROUTES[1:2], (HostInterface("eth0", ("10.20.0.2/16",), 1400),), "eth0"),
)
SEEN = KnownRoutes(MACHINES, (("w2", "down, skipped"),), NOW)


def _snapshot(**more: Any) -> Snapshot:
    weave = (Plugin(type="Network", name="weave"),)
    nodes = by_id(
        node("mgr", manager=True, leader=True, address="10.20.0.1", plugins=weave),
        node("w1", address="10.20.0.2"),
        node("w2", address="10.20.0.3"),
    )
    return world(nodes=nodes, **more)


def _form(snapshot: Snapshot | None = None, here: str = "NETWORK", **values: str) -> Form:
    """A form with values, routes read, the cursor at a field."""
    known = snapshot or _snapshot()
    form = Form(
        SPEC, RenderContext(known, NOW), CompletionContext(known, api_version="1.51"), CommandEnvironment(environ={})
    )
    form.load(FormData(routes=ROUTES, extra=SEEN))
    form.fill({name.replace("_", "-"): tuple(text.split(", ")) for name, text in values.items()})
    form.go(here)
    return form


def _text(row: Line | None) -> str:
    return "".join(text for text, _ in row or ())


def _choices(name: str, form: Form) -> list[str]:
    choices = SPEC.fields[name].choices
    assert choices is not None
    return [item.text for item in choices(form.view)]


def _side(form: Form) -> str:
    return "\n".join(_text(row) for row in SPEC.side(form.view, 44))


def test_dedicated_fields_round_trip_as_driver_options() -> None:
    # GIVEN fields for encryption, MTU and parent beside another option
    form = _form(NETWORK="n", driver="overlay", encrypted="true", mtu="1350", opt="com.docker.network.driver.x=1")
    # WHEN the command is built THEN they are driver options
    line = (
        "docker network create --driver overlay --opt encrypted= --opt com.docker.network.driver.mtu=1350 "
        "--opt com.docker.network.driver.x=1 n"
    )
    assert form.validation.line.replace("--opt encrypted ", "--opt encrypted= ") == line
    # WHEN the line fills a form THEN the fields have them again
    request = parse_line(form.validation.line)
    assert isinstance(request, NetworkCreate)
    other = _form()
    other.fill_request(request)
    assert other.values == form.values
    # THEN an explicit option overrides its dedicated field
    assert to_flags({"mtu": ("1400",), "opt": ("com.docker.network.driver.mtu=9000",)})["opt"] == (
        "com.docker.network.driver.mtu=9000",
    )
    assert from_flags({"opt": ("parent=eth0", "a=b")}) == {"parent": ("eth0",), "opt": ("a=b",)}


def test_subnet_is_checked_against_networks_and_routes() -> None:
    # GIVEN an overlay that overlaps the nodes' network
    form = _form(NETWORK="shop", driver="overlay", subnet="10.20.0.0/16", here="subnet")
    # THEN the field has exactly one error
    result = [f for f in form.findings if f.flag == "subnet" and f.severity > DiagnosticLevel.NOTE]
    assert [f.severity for f in result] == [DiagnosticLevel.ERROR]
    assert result[0].message.endswith("the route via eth0 on 3 nodes: nodes would lose contact with each other.")
    assert form.validation.errors
    # THEN the side panel lists each subnet and the skipped nodes
    side = _side(form)
    assert "10.20.0.0/16 vs. subnets in use" in side
    assert "✗ 10.20.0.0/16      eth0, all nodes" in side
    assert "✓ 10.0.1.0/24       app" in side
    assert "? w2                down, skipped" in side
    assert "free: 10.0.3.0/24" in side
    # WHEN the offer is taken THEN it is one of the pool, and the form is right
    assert form.accept_offer()
    assert form.values["subnet"] == ("10.0.3.0/24",)
    assert not form.validation.errors
    assert _text(SPEC.fields["subnet"].hint(form.view)) == "✓ 253 addresses"


def test_offer_fixes_host_bits() -> None:
    form = _form(NETWORK="n", subnet="10.42.7.1/24", here="subnet")
    assert any("it should be 10.42.7.0/24" in f.message for f in form.findings)
    assert form.accept_offer()
    assert form.values["subnet"] == ("10.42.7.0/24",)


def test_several_subnets_each_with_gateway_range_and_reserved_addresses() -> None:
    # GIVEN two subnets of a macvlan on its parent's network
    form = _form(
        NETWORK="lan",
        driver="macvlan",
        subnet="10.20.0.0/16, 2001:db8::/64",
        gateway="10.20.255.254",
        ip_range="10.20.9.0/24",
        aux_address="router=10.20.9.1",
        parent="eth0",
        ipv6="true",
    )
    # THEN nothing is wrong, and the request has all of it
    assert form.findings == () or all(f.severity < DiagnosticLevel.ERROR for f in form.findings), form.findings
    assert "--subnet 10.20.0.0/16 --subnet 2001:db8::/64" in form.validation.line
    assert "--aux-address router=10.20.9.1" in form.validation.line
    assert _text(SPEC.fields["parent"].hint(form.view)) == "✓ on mgr and w1"
    # WHEN this node has no such interface THEN the field has an error
    form.fill({**form.values, "parent": ("eth7",)})
    finding = next(f for f in form.findings if f.flag == "parent")
    assert finding.message == "mgr has no interface eth7."
    assert finding.suggestion == "choose from eth0 and eth1"


def test_oversized_mtu_is_reported_with_an_offer() -> None:
    # GIVEN a node whose interface has an MTU of 1400
    form = _form(NETWORK="n", driver="overlay", mtu="1450", here="mtu")
    # THEN there is a finding, and an MTU that fits is offered
    finding = next(f for f in form.findings if f.flag == "mtu")
    assert finding.message.startswith("eth0 on w1 has an MTU of 1400: larger packets")
    assert form.accept_offer()
    assert form.values["mtu"] == ("1400",)
    assert _text(SPEC.fields["mtu"].hint(form.view)) == "✓ containers get 1350; fits eth0, 1400"
    # WHEN it is not a number THEN the same field has an error
    form.fill({**form.values, "mtu": ("lots",)})
    assert [f.flag for f in form.findings if f.severity is DiagnosticLevel.ERROR] == ["mtu"]


def test_drivers_are_described_and_host_is_not_offered() -> None:
    # WHEN the driver is chosen
    form = _form(here="driver")
    offered = _choices("driver", form)
    # THEN the creatable drivers are offered, including node plugins
    assert offered == ["bridge", "overlay", "macvlan", "ipvlan", "weave"]
    side = _side(form)
    for words in ("Drivers", "host", "one per node", "plugin on 1 of 3 nodes"):
        assert words in side
    # WHEN host is pasted all the same THEN it is refused
    form.fill({"NETWORK": ("n",), "driver": ("host",)})
    assert any(f.flag == "driver" and 'only one instance of "host"' in f.message for f in form.findings)
    # WHEN only some nodes have the plugin THEN that is reported
    engine = _snapshot().engine
    assert engine is not None
    plugged = msgspec.structs.replace(engine, network_plugins=(*engine.network_plugins, "weave"))
    form = _form(replace(_snapshot(), engine=plugged), NETWORK="n", driver="weave")
    assert any("1 of 3 nodes have the plugin weave" in f.message for f in form.findings)


@pytest.mark.parametrize(
    ("field", "typed", "offered"),
    [
        ("subnet", "", "172.19.0.0/16"),
        ("subnet", "10.42.", "10.42.0.0/24"),
        ("parent", "eth", "eth0"),
        ("opt", "icc", "com.docker.network.bridge.enable_icc="),
        ("opt", "com.docker.network.bridge.enable_icc=", "com.docker.network.bridge.enable_icc=true"),
        ("config-from", "", "plan"),
    ],
)
def test_each_field_has_suggestions(field: str, typed: str, offered: str) -> None:
    # GIVEN a config-only network
    plan = network("n-plan", "10.50.0.0/24", driver="macvlan", scope="local", node_id="mgr", config_only=True)
    base = _snapshot()
    form = _form(replace(base, networks={**base.networks, "n-plan": plan}), NETWORK="n")
    # WHEN something is typed THEN what fits is offered
    suggest = SPEC.fields[field].suggest
    assert suggest is not None
    assert offered in [item.text for item in suggest(form.view, typed)]


def test_duplicate_name_and_foreign_gateway_are_errors() -> None:
    form = _form(NETWORK="app", subnet="10.42.0.0/24", gateway="10.43.0.1")
    flags = {f.flag for f in form.findings if f.severity is DiagnosticLevel.ERROR}
    assert {"NETWORK", "gateway"} <= flags
    form.go("gateway")
    assert form.accept_offer()
    assert form.values["gateway"] == ("10.42.0.1",)


def test_local_network_is_validated_against_its_node() -> None:
    # GIVEN another node whose engine is connected, with a network of its own
    far = network("n-far", "172.25.0.0/16", driver="bridge", scope="local", node_id="w1", name="far")
    base = _snapshot()
    snapshot = replace(
        base, networks={**base.networks, "n-far": far}, links={"w1": Link(endpoint="w1", state=LinkState.LIVE)}
    )
    # WHEN a bridge is to be created there
    form = _form(snapshot, NETWORK="far", node="w1", subnet="172.25.1.0/24", here="node")
    assert _choices("node", form) == ["mgr", "w1"]
    # THEN that node's names and subnets are checked, and the command names the node
    result = {f.flag for f in form.findings if f.severity is DiagnosticLevel.ERROR}
    assert result == {"NETWORK", "subnet"}
    assert form.validation.line.startswith("docker -H ssh://w1 network create")
    assert SPEC.engine.node(form.view) == "w1"
    # WHEN it is created here THEN they are not
    form.fill({**form.values, "node": ("mgr",)})
    assert all(f.severity < DiagnosticLevel.ERROR for f in form.findings)
    # WHEN it is an overlay THEN there is no node to choose
    form.fill({**form.values, "node": ("w1",), "driver": ("overlay",)})
    assert SPEC.engine.node(form.view) == ""


@pytest.mark.parametrize("option", ["encrypted", "encrypted=true", "encrypted=false", "encrypted=0"])
def test_pasted_encrypted_option_encrypts_whatever_its_value_as_in_docker(option: str) -> None:
    assert from_flags({"opt": (option,)}) == {"encrypted": ("true",)}


def test_encrypted_false_warns_that_docker_encrypts() -> None:
    form = _form(NETWORK="n", driver="overlay", opt="encrypted=false")
    assert "Docker encrypts the network even with encrypted=false." in [f.message for f in form.findings]


@pytest.mark.parametrize(
    ("values", "field"),
    [
        ({"driver": "overlay", "mtu": "many"}, "mtu"),
        ({"driver": "bridge", "encrypted": "true"}, "encrypted"),
        ({"driver": "macvlan"}, "parent"),
        ({"driver": "macvlan", "parent": "no interface/name"}, "parent"),
        ({"driver": "overlay", "mtu": "1400", "opt": "encrypted=maybe"}, "opt"),
        ({"driver": "overlay", "opt": "com.docker.network.driver.mtu=many"}, "opt"),
        ({"driver": "ipvlan", "parent": "eth0", "opt": "ipvlan_mode=l4"}, "opt"),
        ({"driver": "overlay", "mtu": "1400", "opt": "mtu=1400"}, "opt"),
        ({"driver": "overlay", "opt": "com.docker.network.driver.mtu=9000"}, "opt"),
    ],
)
def test_option_error_is_on_the_field_where_it_was_typed(values: dict[str, str], field: str) -> None:
    # GIVEN an option by its own field, or among the others
    form = _form(NETWORK="n", **cast(Any, values))
    # THEN only that field has a finding
    about = {f.flag for f in form.findings if f.flag in ("opt", "mtu", "encrypted", "parent")}
    assert about == {field}


def test_driver_purpose_is_the_same_in_plan_list_and_form() -> None:
    text = purpose("overlay")
    assert driver_fact("overlay").summary.lower() == text.lower()
    assert _text(SPEC.fields["driver"].below(_form(NETWORK="n", driver="overlay").view)) == text
    request = parse_line("network create --driver overlay n")
    assert isinstance(request, NetworkCreate)
    summary = plan.create(request, _snapshot(), None)
    assert summary is not None
    assert summary.main[0] == f"overlay: {text}."
    # AND every driver that there is fits its row
    assert {fact.name for fact in DRIVERS} == set(PURPOSES)
    assert all(len(purpose(fact.name)) <= 56 for fact in DRIVERS)


def test_a_subnet_is_not_approved_where_no_routes_were_read() -> None:
    form = _form(NETWORK="n", subnet="10.77.0.0/24")
    form.load(FormData())
    form.fill({"NETWORK": ("n",), "subnet": ("10.77.0.0/24",)})
    assert _text(SPEC.fields["subnet"].hint(form.view)) == "253 addresses"
    form.load(FormData(extra=KnownRoutes((), (("m1", "not checked: reached over the network"),), NOW)))
    form.fill({"NETWORK": ("n",), "subnet": ("10.77.0.0/24",)})
    assert SPEC.fields["subnet"].hint(form.view) is None
    assert "Not checked against any node's routes. m1: not checked" in str(form.view.errors("subnet"))


def test_a_bridge_is_offered_the_subnets_that_are_free_on_its_node() -> None:
    # GIVEN bridges that only the manager has
    snapshot = _snapshot(links={"w1": Link(endpoint="ssh://w1", node_id="w1", state=LinkState.LIVE)})
    offer = SPEC.fields["subnet"].offer
    # THEN their subnets are free on another node
    assert offer(_form(snapshot, driver="bridge").view).values == ("172.19.0.0/16",)
    assert offer(_form(snapshot, driver="bridge", node="w1").view).values == ("172.17.0.0/16",)
    assert _text(SPEC.fields["subnet"].hint(_form(snapshot, driver="bridge").view)) == "a free /16 if empty"


def test_reserved_addresses_are_offered_from_the_free_ones() -> None:
    form = _form(subnet="10.7.0.0/24", gateway="10.7.0.2", aux_address="nas=10.7.0.3")
    assert SPEC.fields["aux-address"].suggest(form.view, "printer=")[0].text == "printer=10.7.0.4"


@pytest.mark.parametrize(("encrypted", "gets"), [("", 1450), ("true", 1424)])
def test_empty_mtu_of_an_overlay_is_1500(encrypted: str, gets: int) -> None:
    # GIVEN a node whose interface has an MTU of 1400
    form = _form(NETWORK="n", driver="overlay", encrypted=encrypted, here="mtu")
    # THEN the hint says what containers get, and the default is too large
    assert _text(SPEC.fields["mtu"].hint(form.view)) == f"1500 if empty; containers get {gets}"
    assert [f.suggestion for f in form.view.errors("mtu")] == ["use 1400"]


def test_parent_is_an_interface_with_or_without_its_key() -> None:
    # WHEN it is empty THEN the example is what to type
    (finding,) = _form(NETWORK="n", driver="macvlan").view.errors("parent")
    assert finding.suggestion == "name an interface, such as eth0"
    # WHEN the key is typed too THEN it is sent once
    assert "--opt parent=eth0 " in _form(NETWORK="n", driver="macvlan", parent="parent=eth0").validation.line

"""``docker network create`` as a form."""

from __future__ import annotations

from dataclasses import replace

from backends.change.cli import value_types as types
from backends.change.cli.flags import Flag, Section
from backends.change.diagnostic import Diagnostic
from backends.change.network.compile import new_network
from backends.change.network.driver_options import ENCRYPTED, MTU, PARENT
from backends.change.network.requests import NetworkCreate
from backends.change.verbs import verb_for
from backends.model import Key
from backends.nodes.cluster_api import Cluster
from tui.forms.lines import free_hint
from tui.forms.network import facts
from tui.forms.spec import ExtraFields, FieldSpec, FormData, FormSpec, FormView, TargetEngine, Values

#: The flags that select the kind of network; a form for one particular kind hides them.
KIND_FLAGS = frozenset({"driver", "ingress", "attachable", "internal", "scope", "config-only", "config-from"})
#: Maps each form field that is sent as ``--opt KEY=VALUE`` to its ``KEY``.
KEYS = {"encrypted": ENCRYPTED, "mtu": MTU, "parent": PARENT}
EXTRA = (
    Flag("node", types.STRING, "Node to create it on; overlays exist on all nodes", Section.BASIC),
    Flag("encrypted", types.BOOL, "Encrypt traffic between nodes (--opt encrypted), overlays only", Section.OPTIONS),
    Flag("mtu", types.STRING, f"MTU of the nodes' interfaces, in bytes (--opt {MTU})", Section.OPTIONS),
    Flag("parent", types.STRING, "Parent interface on the node (--opt parent), macvlan and ipvlan", Section.OPTIONS),
)
FIELDS = {
    "NETWORK": FieldSpec("Name", hint=free_hint("NETWORK"), placeholder="network-not-typed-yet"),
    "driver": FieldSpec(
        hint=facts.driver_hint,
        below=facts.driver_below,
        choices=facts.drivers,
        words="type, overlay, bridge, macvlan, ipvlan",
    ),
    "subnet": FieldSpec(
        extra_help="IPv4 and IPv6; each has its own gateway and range.",
        hint=facts.subnet_hint,
        offer=facts.subnet_offer,
        suggest=facts.subnet_list,
        words="cidr, ipam.config.subnet, address range",
    ),
    "gateway": FieldSpec(
        hint=free_hint("gateway", "first address", "in the subnet"),
        offer=facts.gateway_offer,
        suggest=facts.gateway_list,
        words="ipam.config.gateway, router",
    ),
    "ip-range": FieldSpec(
        "IP range",
        "The part of the subnet from which containers get their addresses.",
        hint=facts.range_hint,
        words="ipam.config.ip_range",
    ),
    "attachable": FieldSpec(
        extra_help="Standalone containers can connect to it too, not only services.",
        below=facts.attachable_below,
        words="standalone, containers",
    ),
    "encrypted": FieldSpec(
        extra_help="Uses IPsec, which reduces throughput. Needs IP protocol 50 (ESP) between the nodes.",
        hint=facts.encrypted_hint,
        words="encryption, ipsec, secure",
    ),
    "mtu": FieldSpec(
        "MTU",
        "An overlay subtracts the overhead itself: containers get 50 bytes less, or about 76 if it is encrypted.",
        hint=facts.mtu_hint,
        offer=facts.mtu_offer,
        words="packet size, jumbo",
    ),
    "parent": FieldSpec(
        hint=facts.parent_hint,
        suggest=facts.parent_list,
        spell=lambda text, _: text.removeprefix(f"{PARENT}="),
        words="interface, nic, vlan",
    ),
    "node": FieldSpec("On node", hint=facts.node_hint, choices=facts.nodes),
    "aux-address": FieldSpec(
        "Reserved addresses",
        "Addresses never assigned to containers: router=192.168.1.1 for a macvlan on a LAN.",
        words="aux_addresses, exclude",
        suggest=facts.reserved_list,
    ),
    "opt": FieldSpec("Other options", suggest=facts.option_list, words="driver_opts, options"),
    "label": FieldSpec("Labels"),
    "ipv4": FieldSpec(words="enable_ipv4"),
    "ipv6": FieldSpec(words="enable_ipv6, dual stack"),
    "internal": FieldSpec(words="isolated, private, no internet"),
    "ipam-opt": FieldSpec("IPAM options", words="ipam.options"),
    "config-only": FieldSpec(extra_help="Holds only node-local settings, from which swarm networks are created."),
    "config-from": FieldSpec(
        extra_help="Name of the config-only network that holds this network's settings on each node.",
        suggest=facts.config_list,
    ),
    "ingress": FieldSpec("Routing mesh", "Carries published ports to every node; a swarm has one."),
    "scope": FieldSpec(
        extra_help="With swarm scope, services can use a macvlan or ipvlan; each node needs a config-only network."
    ),
}


def to_flags(values: Values) -> Values:
    """Converts the form's ``mtu``, ``parent`` and ``encrypted`` fields to ``--opt`` values.

    An option that the user typed into the ``opt`` field takes precedence.
    """
    extra = [f"{KEYS[name]}={values[name][0]}" for name in ("mtu", "parent") if values.get(name)]
    if values.get("encrypted") == ("true",):
        extra.insert(0, ENCRYPTED)
    typed = values.get("opt", ())
    keys = {text.partition("=")[0] for text in typed}
    opt = (*(text for text in extra if text.partition("=")[0] not in keys), *typed)
    return {**{name: texts for name, texts in values.items() if name not in KEYS}, **({"opt": opt} if opt else {})}


def from_flags(values: Values) -> Values:
    """Moves the MTU, parent and encryption options from the ``--opt`` values to their own form fields."""
    result = dict(values)
    rest = []
    for text in values.get("opt", ()):
        key, _, value = text.partition("=")
        name = next((n for n, k in KEYS.items() if k == key), "")
        if name == "encrypted":
            result[name] = ("true",)  # Docker ignores the value
        elif name and value:
            result[name] = (value,)
        else:
            rest.append(text)
    result.pop("opt", None)
    return {**result, **({"opt": tuple(rest)} if rest else {})}


def locate(view: FormView, finding: Diagnostic) -> Diagnostic:
    """Assigns a validation error about ``docker network create --opt`` to the form field that caused it.

    For example, the form has an ``mtu`` field, whose value is sent with ``--opt``. An error about that value is shown
    at the ``mtu`` field.
    """
    if finding.flag != "opt":
        return finding
    name = next((field for field, key in KEYS.items() if key == finding.key), "")
    typed = {text.partition("=")[0] for text in view.list("opt")}
    if not name or finding.key in typed:
        return finding
    if name == "parent" and not view.list(name):
        finding = replace(finding, suggestion="name an interface, such as eth0")
    return replace(finding, flag=name)


async def fetch_data(cluster: Cluster, scope: tuple[Key, ...]) -> FormData:
    """Fetches the routes and interfaces of all reachable nodes, for the ``docker network create`` form.

    The form uses them to check the user's input, for example for a subnet that overlaps a node's route.
    """
    routes = await cluster.routes.fetch()
    machine = routes.machine(cluster.snapshot.node_id)
    addresses = (
        [(a.partition("/")[0], i.name) for i in machine.interfaces for a in i.addresses] if machine is not None else []
    )
    return FormData(routes=routes.routes, addresses=tuple(addresses), extra=routes)


SPEC = FormSpec(
    id="network-create",
    command=verb_for(NetworkCreate),
    title="new network",
    view="networks",
    button="Create",
    essentials=(
        "NETWORK",
        "driver",
        "subnet",
        "gateway",
        "ip-range",
        "ipv6",
        "attachable",
        "internal",
        "encrypted",
        "mtu",
        "parent",
        "node",
    ),
    fields=FIELDS,
    sections={Section.BASIC: "Other settings", Section.OPTIONS: "Driver options"},
    defaults=lambda snapshot: {"driver": ("overlay",)} if snapshot.is_manager else {},
    extra=ExtraFields(EXTRA, to_flags, from_flags, locate),
    engine=TargetEngine(facts.node_id),
    side=facts.side,
    checks=facts.checks,
    compiled=lambda request, environment: new_network(request, environment.api_version),
    fetch_data=fetch_data,
)

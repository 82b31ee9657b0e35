"""Form that creates a swarm-scoped macvlan or ipvlan network.

The user enters a parent interface and an IP range for each node.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial

from backends.change.cli import value_types as types
from backends.change.cli.flag_error import Example, FlagError
from backends.change.cli.flags import Flag, Section
from backends.change.diagnostic import Diagnostic, choose_from, error
from backends.change.names import check_name, find_node
from backends.change.network import subnets
from backends.change.network.driver_options import PARENT
from backends.change.network.requests import NetworkCreate
from backends.change.network.shared import (
    NodeAllocation,
    parent_interface,
    shared_network,
    split_pool,
    upper_half,
    with_placeholder,
)
from backends.change.network.subnets import Subnet
from backends.change.plan_summary import AtomicSequence
from backends.change.request import Request
from backends.model import Snapshot
from backends.model.ip_routes import NodeRoutes
from backends.model.network import LAN_DRIVERS
from backends.util.wording import listing, plural
from tui.forms.lines import caution, good, heading, quiet, wrapped
from tui.forms.network import create, facts
from tui.forms.spec import ExtraFields, FieldSpec, FormSpec, FormView, TargetEngine, Values, cached
from tui.text.names import shorten_names
from tui.text.span import BLANK, Line

#: The prefix of the per-node field names (``on-worker-1``), and the text that the user types there to skip the node.
_NODE_PREFIX, _EXCLUDE = "on-", "none"
_EXTRA = (
    Flag("kind", types.STRING, "Driver", Section.BASIC, default="macvlan", choices=LAN_DRIVERS),
    Flag("vlan", types.STRING, "VLAN ID for this network", Section.BASIC),
)


@dataclass(frozen=True, slots=True)
class _NodeRow:
    """One node's row in the form that creates a swarm-scoped macvlan or ipvlan network.

    ``field`` is the name of the form field. ``allocation`` is the node's parent interface and IP range. ``problem`` is
    the validation error, if any.
    """

    field: str
    allocation: NodeAllocation | None
    problem: Diagnostic | None = None


def _subnet(view: FormView) -> Subnet | None:
    """Returns the subnet entered in the macvlan/ipvlan form, or ``None`` if the subnet is invalid or unknown.

    If the subnet and VLAN fields are both empty, the default is the LAN subnet of the node that dnet-tui is connected
    to.
    """
    texts = view.list("subnet")
    if texts or view.text("vlan"):
        return subnets.read(texts[0]) if texts else None
    machine = facts.known_routes(view).machine(view.snapshot.node_id)
    node = view.snapshot.nodes.get(view.snapshot.node_id)
    interface = parent_interface(machine, node.address if node is not None else "", None) if machine is not None else ""
    addresses = (
        next((i.addresses for i in machine.interfaces if i.name == interface), ()) if machine is not None else ()
    )
    return next((subnet for subnet in map(subnets.read, addresses) if subnet is not None), None)


def _within(part: Subnet, subnet: Subnet) -> bool:
    return part.version == subnet.version and part.overlaps(subnet) and part.prefixlen >= subnet.prefixlen


def _pool(view: FormView) -> Subnet | None:
    subnet = _subnet(view)
    return subnets.read(view.text("ip-range")) or (upper_half(subnet) if subnet is not None else None)


@cached
def _rows(view: FormView) -> tuple[_NodeRow, ...]:
    return tuple(_validate_rows(view))


def _validate_rows(view: FormView) -> Iterator[_NodeRow]:
    fields = [flag.name for flag in view.spec.extra.flags if flag.name.startswith(_NODE_PREFIX)]
    pool, subnet = _pool(view), _subnet(view)
    parts = split_pool(pool, len(fields)) if pool is not None else ()
    taken: list[tuple[Subnet, str]] = []
    for number, field in enumerate(fields):
        if subnet is None or not parts:
            yield _NodeRow(field, None)
            continue
        share, problem = _part(view, field, subnet, parts[number])
        other = next((name for used_range, name in taken if used_range.overlaps(share.range)), "")
        if other and problem is None:
            problem = error(f"{share.range} overlaps the range of {other}.", field)
        taken.append((share.range, share.node))
        yield _NodeRow(field, share, problem)


def _part(view: FormView, field: str, subnet: Subnet, part: Subnet) -> tuple[NodeAllocation, Diagnostic | None]:
    """Parses the parent interface and IP range that the user entered for one node, such as ``eth0 10.30.130.16/28``.

    ``field`` is the name of that node's field in the macvlan/ipvlan form. ``part`` is the node's default IP range.
    Returns (the node's settings, a validation error or ``None``).
    """
    name, words = field.removeprefix(_NODE_PREFIX), view.text(field).split()
    node, seen = find_node(view.ctx.snapshot, name), facts.known_routes(view)
    machine = seen.machine(node.id) if node is not None else None
    vlan, why = (
        view.text("vlan"),
        next((why for node_name, why in seen.missing if node_name == name), "not checked yet"),
    )
    interfaces = [word for word in words if "/" not in word]
    chosen = next((word for word in words if "/" in word), "")
    ip_range = subnets.read(chosen) if chosen else part
    excluded = interfaces == [_EXCLUDE]
    parent = interfaces[0] if interfaces and not excluded else view.text(PARENT)
    if not parent and machine:
        parent = parent_interface(machine, node.address if node is not None else "", subnet)
    if parent and vlan and "." not in parent:  # a node may name a VLAN of its own, as in eth0.20
        parent = f"{parent}.{vlan}"
    share = NodeAllocation(name, parent, ip_range or part, "excluded" if excluded else "" if parent else why)
    if len(interfaces) > 1 or len(words) > len(interfaces) + 1:
        return share, error(
            "Enter at most one interface and one range.", field, Example("such as eth0 10.30.130.16/28")
        )
    if ip_range is None or not _within(ip_range, subnet):
        return share, error(f"{chosen} is not within {subnet}.", field, f"use {part}")
    return share, _parent_problem(view, field, share, machine) if not share.skip_reason else None


def _parent_problem(view: FormView, field: str, share: NodeAllocation, machine: NodeRoutes | None) -> Diagnostic | None:
    """Returns an error if a macvlan or ipvlan network's ``parent`` interface is missing or in use on a node."""
    names = [i.name for i in facts.parents(machine)]
    if names and share.parent not in names and share.parent.partition(".")[0] not in names:
        return error(f"{share.node} has no interface {share.parent}.", field, choose_from(listing(names, 4)))
    networks = view.ctx.snapshot.networks.values()
    sources = {network.config_from for network in networks if network.config_from}
    for other in networks:
        same_parent = (
            machine is not None and other.node_id == machine.node_id and other.options.get(PARENT) == share.parent
        )
        if same_parent and (other.name in sources or not other.config_only):
            return error(
                f"{share.parent} is already used by {other.name}; an interface can be the parent of only one network.",
                field,
                "use a VLAN",
            )
    return None


def _checks(view: FormView) -> Sequence[Diagnostic]:
    errors = list(check_name(view.text("NETWORK"), "NETWORK")) if view.text("NETWORK") else []
    vlan, texts = view.text("vlan"), view.list("subnet")
    if vlan and not (vlan.isdecimal() and 1 <= int(vlan[:5]) <= 4094):
        errors.append(error(f"{vlan} is not a valid VLAN ID.", "vlan", "use a number from 1 to 4094"))
    if len(texts) > 1:
        errors.append(error("Only one subnet is allowed here.", "subnet", texts[0]))
    pool, subnet, rows = _pool(view), _subnet(view), _rows(view)
    if subnet is not None:
        for name, example in (
            ("gateway", f"{subnet[1]}/{subnet.max_prefixlen}"),
            ("ip-range", str(upper_half(subnet))),
        ):
            text, ending = view.text(name), example[example.index("/") :] if name == "gateway" else ""
            part = subnets.read(text + ending) if text else subnet
            if part is None or not _within(part, subnet):
                errors.append(error(f"{text} is not within {subnet}.", name, example.removesuffix(ending)))
    if subnet is None and not texts and view.fetched.extra is not None:
        whose = f"VLAN {vlan}" if vlan else "the LAN"
        errors.append(error(f"The subnet of {whose} is unknown.", "subnet", Example("such as 10.30.130.0/24")))
    if pool is not None and not split_pool(pool, len(rows)):
        errors.append(error(f"{pool} is too small for {plural(len(rows), 'node')}.", "ip-range", "use a larger one"))
    errors += [row.problem for row in rows if row.problem is not None]
    if (
        rows
        and all(row.allocation is not None and row.allocation.skip_reason for row in rows)
        and view.fetched.extra is not None
    ):
        errors.append(
            error("Cannot create the network: every node is skipped.", rows[0].field, "use an interface, such as eth0")
        )
    return errors


def _build(view: FormView, request: Request) -> Request | tuple[FlagError, ...]:
    """Builds the docker commands that create a macvlan or ipvlan network across the swarm.

    Returns ``()`` for invalid input, because the form already shows the errors.
    """
    shares = [row.allocation for row in _rows(view) if row.allocation is not None and row.problem is None]
    subnet = _subnet(view)
    if not isinstance(request, NetworkCreate) or subnet is None or all(share.skip_reason for share in shares):
        return ()
    gateway = view.text("gateway") or str(subnet[1])
    driver, machines = view.text("kind") or "macvlan", facts.known_routes(view).machines
    change = shared_network(request, driver, subnet, gateway, shares, machines)
    return with_placeholder(change, view.ctx.snapshot.engine)


def _to_flags(values: Values) -> Values:
    # Leave out the gateway and range. ``_checks`` validates them instead, since the user may not have typed a subnet.
    flags = {name: texts for name, texts in values.items() if name not in ("gateway", "ip-range")}
    return {**flags, "config-only": ("true",)}


def _node_hint(field: str, view: FormView) -> Line | None:
    row = next(row for row in _rows(view) if row.field == field)
    if row.allocation is None or row.problem is not None:
        return None
    share = row.allocation
    return quiet(share.skip_reason) if share.skip_reason else good(f"{share.parent} {share.range}")


def _default_hint(name: str, value: Callable[[FormView], object]) -> Callable[[FormView], Line | None]:
    """Returns a function that builds the hint beside the form field ``name``.

    While the field is empty, the hint shows the default, which is ``value(view)``.
    """

    def hint(view: FormView) -> Line | None:
        default = None if view.list(name) else value(view)
        return quiet(f"default {default}") if default is not None else None

    return hint


def _side(view: FormView, cells: int) -> Sequence[Line]:
    """Renders the form's side panel: a summary of what submitting the form will do, and any warnings."""
    change = _build(view, view.request) if view.request is not None else ()
    rows: list[Line] = [heading("Plan", quiet("nothing has been done yet"), cells)]
    if not isinstance(change, AtomicSequence):
        return [*rows, *wrapped("The plan appears once the required fields are filled in.", cells)]
    for text in change.summary.main:
        rows += wrapped(text, cells)
    rows += [BLANK, caution("Before you continue")]
    for text in change.summary.cautions:
        rows += [*wrapped(text, cells, indent=2), BLANK]
    return rows


_FIELDS = {
    **{name: create.FIELDS[name] for name in ("NETWORK", "aux-address", "label")},
    "opt": FieldSpec("Other options", "Such as macvlan_mode=bridge or ipvlan_mode=l2."),
    "kind": FieldSpec("Kind", "Use ipvlan if a switch or hypervisor drops unknown MAC addresses."),
    "vlan": FieldSpec(
        "VLAN", "Docker creates a subinterface: eth0.130 for VLAN 130.", hint=_default_hint("vlan", lambda _: "none")
    ),
    "subnet": FieldSpec(extra_help="The subnet of the LAN.", hint=_default_hint("subnet", _subnet)),
    "gateway": FieldSpec(
        extra_help="The router of the LAN.",
        hint=_default_hint("gateway", lambda view: subnet[1] if (subnet := _subnet(view)) is not None else None),
    ),
    "ip-range": FieldSpec(
        "IP range",
        "Divided among the nodes. Nothing else on the LAN may use these addresses.",
        hint=_default_hint("ip-range", _pool),
    ),
}


def _for_cluster(spec: FormSpec, snapshot: Snapshot) -> FormSpec:
    names = sorted({node.name for node in snapshot.nodes.values()})
    flags = tuple(
        Flag(f"{_NODE_PREFIX}{name}", types.STRING, f"Interface and range on {name}", Section.BASIC) for name in names
    )
    about = f"An interface, a range or both: eth0 10.30.130.16/28. {_EXCLUDE} excludes the node."
    fields = {
        f"{_NODE_PREFIX}{name}": FieldSpec(label, about, hint=partial(_node_hint, f"{_NODE_PREFIX}{name}"))
        for name, label in sorted(shorten_names(names, cells=24).items())
    }
    return replace(
        spec,
        essentials=(*spec.essentials, *fields),
        fields={**spec.fields, **fields},
        extra=replace(spec.extra, flags=(*spec.extra.flags, *flags)),
    )


SPEC = replace(
    create.SPEC,
    id="network-shared",
    title="swarm macvlan or ipvlan",
    essentials=("NETWORK", "kind", "vlan", "subnet", "gateway", "ip-range"),
    fields=_FIELDS,
    hidden=create.KIND_FLAGS | {"ipv4", "ipv6", "ipam-driver", "ipam-opt"},
    extra=ExtraFields(_EXTRA, _to_flags),
    engine=TargetEngine(),
    side=_side,
    checks=_checks,
    build=_build,
    for_cluster=_for_cluster,
)

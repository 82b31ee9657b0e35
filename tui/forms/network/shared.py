"""A macvlan or ipvlan for the swarm as a form, with a field for each node."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from types import MappingProxyType

from backends.change.cli import value_types as types
from backends.change.cli.flag_error import FlagError
from backends.change.cli.flags import Flag, Section
from backends.change.diagnostic import Diagnostic, error
from backends.change.names import check_name, find_node
from backends.change.network import subnets
from backends.change.network.driver_options import PARENT
from backends.change.network.placeholder import with_placeholder
from backends.change.network.requests import NetworkCreate
from backends.change.network.shared import Share, card_of, divided, shared_network, upper_half
from backends.change.network.subnets import Subnet
from backends.change.request import Request
from backends.change.story import Together
from backends.model import Snapshot
from backends.routes import NodeRoutes
from backends.state.wording import listing, plural
from tui.forms.lines import doubt, good, heading, quiet, wrapped
from tui.forms.network import create, facts
from tui.forms.spec import ExtraFields, FieldSpec, FormSpec, FormView, TargetEngine, Values
from tui.text.span import BLANK, Line

#: Begin of the names of the nodes' fields, and what leaves a node out.
_ON, _OUT = "on-", "none"
_EXTRA = (
    Flag("kind", types.STRING, "Driver", Section.BASIC, default="macvlan", choices=("macvlan", "ipvlan")),
    Flag("vlan", types.STRING, "Number of the VLAN that its containers join", Section.BASIC),
)


@dataclass(frozen=True, slots=True)
class _Row:
    """A node in the form: its part, and what is wrong with it."""

    field: str
    share: Share | None
    wrong: Diagnostic | None = None


def _subnet(view: FormView) -> Subnet | None:
    """The subnet typed, else that of this node's own network."""
    given = view.list("subnet")
    if given or view.text("vlan"):
        return subnets.read(given[0]) if given else None
    machine = facts.seen(view).machine(view.snapshot.node_id)
    node = view.snapshot.nodes.get(view.snapshot.node_id)
    card = card_of(machine, node.address if node is not None else "", None) if machine is not None else ""
    own = next((i.addresses for i in machine.interfaces if i.name == card), ()) if machine is not None else ()
    return next((subnet for subnet in map(subnets.read, own) if subnet is not None), None)


def _within(part: Subnet, subnet: Subnet) -> bool:
    return part.version == subnet.version and part.overlaps(subnet) and part.prefixlen >= subnet.prefixlen


def _pool(view: FormView) -> Subnet | None:
    subnet = _subnet(view)
    return subnets.read(view.text("ip-range")) or (upper_half(subnet) if subnet is not None else None)


def _rows(view: FormView) -> tuple[_Row, ...]:
    found: tuple[_Row, ...] = view.once("shares", lambda: tuple(_judged(view)))
    return found


def _judged(view: FormView) -> Iterator[_Row]:
    fields = [flag.name for flag in view.spec.extra.flags if flag.name.startswith(_ON)]
    pool, subnet = _pool(view), _subnet(view)
    parts = divided(pool, len(fields)) if pool is not None else ()
    taken: list[tuple[Subnet, str]] = []
    for number, field in enumerate(fields):
        if subnet is None or not parts:
            yield _Row(field, None)
            continue
        share, wrong = _part(view, field, subnet, parts[number])
        other = next((name for one, name in taken if one.overlaps(share.range)), "")
        if other and wrong is None:
            wrong = error(f"{share.range} overlaps the part of {other}.", field)
        taken.append((share.range, share.node))
        yield _Row(field, share, wrong)


def _part(view: FormView, field: str, subnet: Subnet, part: Subnet) -> tuple[Share, Diagnostic | None]:
    """The part of a node: what is typed, else its interface in the subnet and the next range."""
    name, words = field.removeprefix(_ON), view.text(field).split()
    node, seen = find_node(view.moment.snapshot, name), facts.seen(view)
    machine = seen.machine(node.id) if node is not None else None
    vlan, why = view.text("vlan"), next((why for one, why in seen.missing if one == name), "not asked yet")
    cards = [word for word in words if "/" not in word]
    chosen = next((word for word in words if "/" in word), "")
    given = subnets.read(chosen) if chosen else part
    card = view.text(PARENT) or (card_of(machine, node.address if node is not None else "", subnet) if machine else "")
    out = cards == [_OUT]
    parent = cards[0] if cards and not out else f"{card}.{vlan}" if card and vlan else card
    share = Share(name, parent, given or part, "left out" if out else "" if parent else why)
    if len(cards) > 1 or len(words) > len(cards) + 1:
        return share, error("That is more than an interface and a range.", field, "eth0 10.30.130.16/28")
    if given is None or not _within(given, subnet):
        return share, error(f"{chosen} is no part of {subnet}.", field, str(part))
    return share, _parent_problem(view, field, share, machine) if not share.why_not else None


def _parent_problem(view: FormView, field: str, share: Share, machine: NodeRoutes | None) -> Diagnostic | None:
    """An interface that is not there, or that another network has: it takes one of them."""
    names = [i.name for i in machine.interfaces if not i.name.startswith(("veth", "docker", "br-"))] if machine else []
    if names and share.parent not in names and share.parent.partition(".")[0] not in names:
        return error(f"{share.node} has no interface {share.parent}.", field, listing(names, 4))
    networks = view.moment.snapshot.networks.values()
    sources = {one.config_from for one in networks if one.config_from}
    for other in networks:
        here = machine is not None and other.node_id == machine.node_id and other.options.get(PARENT) == share.parent
        if here and (other.name in sources or not other.config_only):
            return error(f"{share.parent} carries {other.name} already, and takes one such network.", field, "a VLAN")
    return None


def _checks(view: FormView) -> Sequence[Diagnostic]:
    found = list(check_name(view.text("NETWORK"), "NETWORK")) if view.text("NETWORK") else []
    vlan, given = view.text("vlan"), view.list("subnet")
    if vlan and not (vlan.isdecimal() and 1 <= int(vlan[:5]) <= 4094):
        found.append(error(f"{vlan} is no VLAN.", "vlan", "a number from 1 to 4094"))
    if len(given) > 1:
        found.append(error("It takes one subnet here.", "subnet", given[0]))
    pool, subnet, rows = _pool(view), _subnet(view), _rows(view)
    if subnet is not None:
        for name, such in (("gateway", f"{subnet[1]}/{subnet.max_prefixlen}"), ("ip-range", str(upper_half(subnet)))):
            text, ending = view.text(name), such[such.index("/") :] if name == "gateway" else ""
            part = subnets.read(text + ending) if text else subnet
            if part is None or not _within(part, subnet):
                found.append(error(f"{text} is no part of {subnet}.", name, such.removesuffix(ending)))
    if subnet is None and not given and view.gathered.extra is not None:
        whose = f"VLAN {vlan}" if vlan else "the LAN"
        found.append(error(f"The subnet of {whose} is not known here.", "subnet", "such as 10.30.130.0/24"))
    if pool is not None and not divided(pool, len(rows)):
        found.append(error(f"{pool} is too small for {plural(len(rows), 'node')}.", "ip-range", "a larger one"))
    found += [row.wrong for row in rows if row.wrong is not None]
    if rows and all(row.share is not None and row.share.why_not for row in rows) and view.gathered.extra is not None:
        found.append(error("No node is left to make it on.", rows[0].field, "an interface, such as eth0"))
    return found


def _build(view: FormView, request: Request) -> Request | tuple[FlagError, ...]:
    """Nothing while a node's part is wrong: its field says why."""
    shares, subnet = [row.share for row in _rows(view) if row.share is not None and row.wrong is None], _subnet(view)
    if not isinstance(request, NetworkCreate) or subnet is None or all(share.why_not for share in shares):
        return ()
    gateway = view.text("gateway") or str(subnet[1])
    driver, machines = view.text("kind") or "macvlan", facts.seen(view).machines
    change = shared_network(request, driver, subnet, gateway, shares, machines)
    return with_placeholder(change, view.moment.snapshot.engine)


def _to_flags(values: Values) -> Values:
    # Gateway and range are judged here: their subnet may be the one taken where none is typed.
    own = {"gateway", "ip-range", *(flag.name for flag in _EXTRA), *(name for name in values if name.startswith(_ON))}
    return {**{name: texts for name, texts in values.items() if name not in own}, "config-only": ("true",)}


def _node_verdict(field: str, view: FormView) -> Line | None:
    row = next(one for one in _rows(view) if one.field == field)
    if row.share is None or row.wrong is not None:
        return None
    return quiet(row.share.why_not) if row.share.why_not else good(f"{row.share.parent} {row.share.range}")


def _else(name: str, value: Callable[[FormView], object]) -> Callable[[FormView], Line | None]:
    """Shows what is taken while a field is empty."""

    def verdict(view: FormView) -> Line | None:
        found = None if view.list(name) else value(view)
        return quiet(f"else {found}") if found is not None else None

    return verdict


def _side(view: FormView, cells: int) -> Sequence[Line]:
    """The plan as it stands."""
    made = _build(view, view.request) if view.request is not None else ()
    rows: list[Line] = [heading("Plan", quiet("nothing has been done yet"), cells)]
    if not isinstance(made, Together):
        return [*rows, *wrapped("It is shown here once the fields say enough.", cells)]
    for text in made.story.main:
        rows += wrapped(text, cells)
    rows += [BLANK, doubt("Know first")]
    for text in made.story.know:
        rows += [*wrapped(text, cells, indent=2), BLANK]
    return rows


_FIELDS = {
    **{name: create.FIELDS[name] for name in ("NETWORK", "aux-address", "label")},
    "opt": FieldSpec("Other options", "Such as macvlan_mode=bridge or ipvlan_mode=l2."),
    "kind": FieldSpec("Kind", "ipvlan where a switch or hypervisor drops MAC addresses that it does not know."),
    "vlan": FieldSpec("VLAN", "Docker adds it to the interface: eth0.130.", verdict=_else("vlan", lambda _: "none")),
    "subnet": FieldSpec(about="That of the LAN.", verdict=_else("subnet", _subnet)),
    "gateway": FieldSpec(
        about="The router of the LAN.",
        verdict=_else("gateway", lambda view: subnet[1] if (subnet := _subnet(view)) is not None else None),
    ),
    "ip-range": FieldSpec(
        "For Docker", "Divided among the nodes. Nobody else may use these.", verdict=_else("ip-range", _pool)
    ),
}


def _for_cluster(spec: FormSpec, snapshot: Snapshot) -> FormSpec:
    names = sorted({node.name for node in snapshot.nodes.values()})
    flags = tuple(Flag(f"{_ON}{name}", types.STRING, f"Interface and range on {name}", Section.BASIC) for name in names)
    about = f"An interface, a range or both: eth0 10.30.130.16/28. {_OUT} leaves the node out."
    fields = {f"{_ON}{name}": FieldSpec(name, about, verdict=partial(_node_verdict, f"{_ON}{name}")) for name in names}
    return replace(
        spec,
        essentials=(*spec.essentials, *fields),
        fields=MappingProxyType({**spec.fields, **fields}),
        extra=replace(spec.extra, flags=(*spec.extra.flags, *flags)),
    )


SPEC = replace(
    create.SPEC,
    id="network-shared",
    title="macvlan for the swarm",
    essentials=("NETWORK", "kind", "vlan", "subnet", "gateway", "ip-range"),
    fields=_FIELDS,
    hidden=frozenset(
        {"driver", "ingress", "attachable", "internal", "scope", "config-only", "config-from"}
        | {"ipv4", "ipv6", "ipam-driver", "ipam-opt"}
    ),
    extra=ExtraFields(_EXTRA, _to_flags),
    engine=TargetEngine(),
    side=_side,
    checks=_checks,
    build=_build,
    for_cluster=_for_cluster,
)

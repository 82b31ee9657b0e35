"""Hints, suggestions and the side panel of the ``swarm init`` form.

They are based on the network interfaces and ports of the host that will become the first manager.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from backends.change.candidates import Candidate
from backends.change.diagnostic import Diagnostic, warning
from backends.change.network import subnets
from backends.operations.joining.interfaces import Address
from backends.operations.joining.machine import MODULES, Facts
from backends.util.wording import listing, with_port
from tui.forms.lines import and_more, bad, caution, good, heading, quiet, wrapped
from tui.forms.spec import FieldOffer, FormView, cached
from tui.text.ago import number
from tui.text.names import fit_names
from tui.text.span import BLANK, Line, line
from tui.text.symbols import sym

#: Maximum number of containers listed.
_MAX_CONTAINERS = 6
#: Private ranges in which to look for an unused address pool, each with the prefix length of the pool to suggest.
POOLS = (("10.0.0.0/8", 12), ("172.16.0.0/12", 14), ("192.168.0.0/16", 18))


@dataclass(frozen=True, slots=True)
class MachineNetwork:
    """The network interfaces and ports of the engine's host, fetched when the ``swarm init`` form opens."""

    addresses: tuple[Address, ...] = ()
    facts: Facts | None = None
    missing: Mapping[str, str] = field(default_factory=dict)
    """Maps a host name to the reason why its interfaces could not be listed."""


def machine(view: FormView) -> MachineNetwork:
    """Returns the network interfaces and ports of the engine's host; empty until they have loaded."""
    extra = view.fetched.extra
    return extra if isinstance(extra, MachineNetwork) else MachineNetwork()


def address_at(view: FormView, name: str) -> Address | None:
    """Finds the host address that matches the IP address or interface name typed in the field ``name``."""
    host = _host(view.text(name))
    return next((address for address in machine(view).addresses if host in (address.text, address.interface)), None)


def _host(text: str) -> str:
    if text.startswith("["):
        return text[1:].partition("]")[0]
    return text.partition(":")[0] if text.count(":") == 1 else text


def _listen_port(view: FormView) -> int:
    text = view.text("listen-addr")
    tail = text.rpartition(":")[2] if text.count(":") == 1 or "]:" in text else ""
    return int(tail) if tail.isdecimal() else 2377


def _data_port(view: FormView) -> int:
    text = view.text("data-path-port")
    return int(text) if text.isdecimal() and text != "0" else 4789


def address_list(view: FormView, typed: str) -> Sequence[Candidate]:
    """Returns the Docker host's IP addresses as completions. The best choice for ``--advertise-addr`` comes first."""
    return tuple(
        Candidate(address.text, f"{address.interface}, /{address.prefix}, mtu {address.mtu or '?'}: {address.note}")
        for address in machine(view).addresses
        if typed in address.text or typed in address.interface or typed == view.text(view.focused)
    )


def listen_list(view: FormView, typed: str) -> Sequence[Candidate]:
    """Suggests values for ``docker swarm init --listen-addr`` that start with ``typed``.

    ``0.0.0.0:2377`` comes first, then the Docker host's addresses. Interfaces that reach only the host's own
    containers, such as ``docker0``, are left out.
    """
    options = [Candidate("0.0.0.0:2377", "all addresses, the default")]
    options += [
        Candidate(with_port(address.text, 2377), address.interface)
        for address in machine(view).addresses
        if not address.local_only
    ]
    return tuple(option for option in options if option.text.startswith(typed))


def advertise_hint(view: FormView) -> Line | None:
    """Returns the hint for the advertise address: ``✓ eth0``, or why other nodes cannot reach it."""
    if not view.text("advertise-addr"):
        if not machine(view).addresses:
            return quiet("unknown, enter one")
        several = len([address for address in machine(view).addresses if not address.local_only and address.up]) > 1
        return caution("several, choose one") if several else quiet("detected if empty")
    address = address_at(view, "advertise-addr")
    if address is None:
        return quiet("not on this machine") if machine(view).addresses else None
    if address.local_only:
        return bad(f"{address.interface}: local only")
    return caution(f"{address.interface}: low MTU") if address.tunnel else good(address.interface)


def advertise_below(view: FormView) -> Line | None:
    """Returns the interface, subnet and MTU of the advertise address, shown below its field."""
    address = address_at(view, "advertise-addr")
    if address is None:
        missing = next(iter(machine(view).missing.values()), "")
        return quiet(f"interfaces unknown: {missing}") if missing and not machine(view).addresses else None
    return quiet(f"{address.interface}, {address.subnet}, mtu {address.mtu or '?'}: {address.note}")


def advertise_offer(view: FormView) -> FieldOffer | None:
    """Suggests an address of the engine's host for the form's ``--advertise-addr`` field.

    Returns ``None`` if no address is known, or if the field already holds the best one.
    """
    addresses = machine(view).addresses
    if not addresses or addresses[0].text == _host(view.text("advertise-addr")):
        return None
    return FieldOffer(addresses[0].text, (addresses[0].text,))


def listen_hint(view: FormView) -> Line | None:
    """Returns the hint for the listen address: whether its port is available, such as ``✓ 2377 is free``."""
    facts = machine(view).facts
    return _port_state(_listen_port(view), facts.tcp if facts is not None else None)


def _port_state(port: int, in_use: Container[int] | None) -> Line | None:
    if in_use is None:
        return None
    return bad(f"{port} is in use") if port in in_use else good(f"{port} is free")


def data_hint(view: FormView) -> Line | None:
    """Returns the hint beside the ``--data-path-addr`` field: the name of the interface that has this address."""
    if not view.text("data-path-addr"):
        return quiet("the advertise address")
    address = address_at(view, "data-path-addr")
    return None if address is None else bad(address.interface) if address.local_only else good(address.interface)


def port_hint(view: FormView) -> Line | None:
    """Returns the hint beside the data path port field: whether that UDP port is free on the engine's host."""
    facts = machine(view).facts
    state = _port_state(_data_port(view), facts.udp if facts is not None else None)
    return state or (None if view.text("data-path-port") else quiet("the default"))


def pools(view: FormView) -> tuple[str, ...]:
    """Returns the address pools entered in the form, or else the default pools."""
    return tuple(part for text in view.list("default-addr-pool") for part in text.split(",")) or (
        subnets.SWARM_POOL[0],
    )


@cached
def free_pools(view: FormView) -> tuple[str, ...]:
    """Suggests values for ``--default-addr-pool`` that do not overlap any subnet in use on the Docker host."""
    used = subnets.used_subnets(view.snapshot, view.fetched.routes)
    return tuple(text for base, size in POOLS for text in subnets.free_subnets(used, ((base, size),), 1))


def overlapped(view: FormView) -> str:
    """Checks whether the form's ``--default-addr-pool`` overlaps a subnet that is already in use on the host.

    Returns the first such subnet and what uses it, separated by a comma, or ``""`` if nothing overlaps.
    """
    used = subnets.used_subnets(view.snapshot, view.fetched.routes)
    for text in pools(view):
        pool = subnets.read(text)
        for other in subnets.overlapping(pool, used) if pool is not None else ():
            return f"{other.subnet}, {other.used_by}"
    return ""


def pool_list(view: FormView, typed: str) -> Sequence[Candidate]:
    """Returns completions for ``--default-addr-pool``: unused IP ranges, and Docker's default pool."""
    options = [Candidate(text, "overlaps no network of this machine") for text in free_pools(view)]
    if subnets.SWARM_POOL[0] not in {option.text for option in options}:
        options.append(Candidate(subnets.SWARM_POOL[0], "the default"))
    return tuple(option for option in options if option.text.startswith(typed))


def pool_hint(view: FormView) -> Line | None:
    """Returns the hint for the ``--default-addr-pool`` field, such as ``✓ no overlap``.

    The hint warns if a pool overlaps a subnet in use. Returns ``None`` if the field's value is invalid.
    """
    if view.list("default-addr-pool") and not view.is_valid("default-addr-pool"):
        return None
    if overlapped(view):
        return caution(f"overlaps {overlapped(view).partition(',')[0]}")
    which = subnets.SWARM_POOL[0] if not view.list("default-addr-pool") else ""
    return good(f"{which} by default" if which else "no overlap")


def pool_offer(view: FormView) -> FieldOffer | None:
    """Suggests a free ``--default-addr-pool`` if a pool in the ``swarm init`` form overlaps a subnet in use."""
    return FieldOffer.first_of(free_pools(view)) if overlapped(view) else None


def size_hint(view: FormView) -> Line | None:
    """Returns a hint with the number of networks that fit in the address pools."""
    text = view.text("default-addr-pool-mask-length") or "24"
    if not text.isdecimal() or view.errors("default-addr-pool-mask-length"):
        return None
    count = sum(1 << max(0, int(text) - pool.prefixlen) for pool in map(subnets.read, pools(view)) if pool is not None)
    return quiet(f"{number(count)} networks")


def availability_hint(view: FormView) -> Line | None:
    effects = {"pause": "gets no new tasks", "drain": "runs no tasks"}
    return quiet(effects.get(view.text("availability"), "accepts tasks"))


def autolock_hint(view: FormView) -> Line | None:
    if view.text("autolock") == "true":
        return caution("save the unlock key")
    return quiet("no unlock key needed")


def checks(view: FormView) -> Iterator[Diagnostic]:
    """Yields warnings about an address that other nodes cannot reach, and about a listen port that is in use."""
    for name in ("advertise-addr", "data-path-addr"):
        address = address_at(view, name)
        if address is not None and address.local_only:
            yield warning(f"{address.interface} is internal to this machine: other nodes cannot reach it.", name)
    facts = machine(view).facts
    port = _listen_port(view)
    if facts is not None and facts.tcp is not None and port in facts.tcp:
        yield warning(f"Port {port} is in use: the manager could not listen on it.", "listen-addr", "use another port")


def side(view: FormView, cells: int) -> Sequence[Line]:
    """Renders the side panel of the ``swarm init`` form.

    It describes the machine, what the command will change, and what to do afterwards.
    """
    return [
        *_machine(view, cells),
        BLANK,
        *_pool(view, cells),
        *_changes(view, cells),
        BLANK,
        *_next_steps(cells),
        BLANK,
        *_existing_containers(view, cells),
    ]


def _machine(view: FormView, cells: int) -> list[Line]:
    engine, facts = view.snapshot.engine, machine(view).facts
    out: list[Line] = [heading("This machine", quiet("requirements"), cells)]
    if engine is not None:
        out.append(line(good(f"engine {engine.version}"), (f"   API {engine.api_version}", "muted")))
        if engine.live_restore:
            out += [
                bad("live-restore is on: incompatible with swarm mode"),
                *wrapped(engine.live_restore_fix, cells, indent=2),
            ]
        if engine.rootless:
            out.append(caution("a rootless engine: overlay networks do not work"))
    if facts is None:
        return [*out, quiet("? kernel and ports not checked")]
    if facts.missing:
        out += [caution(f"the kernel lacks {listing(facts.missing, 3)}")]
    else:
        out.append(good(listing(MODULES, 3)))
    busy = [
        f"{port}/{kind}"
        for kind, ports, required in (("tcp", facts.tcp, (2377, 7946)), ("udp", facts.udp, (7946, _data_port(view))))
        for port in required
        if ports is not None and port in ports
    ]
    if busy:
        out.append(bad(f"{listing(busy, 3)} in use"))
    elif facts.tcp is not None:
        out.append(good(f"2377, 7946 and {_data_port(view)} are free"))
    return out


def _pool(view: FormView, cells: int) -> list[Line]:
    """Renders a warning if an address pool overlaps one of the machine's networks."""
    overlap = overlapped(view)
    if not overlap:
        return []
    text = f"The pool contains {overlap}: an overlay network may reuse that subnet and make it unreachable."
    free = listing(free_pools(view), 3)
    offer = view.ctx.keys.get("form.offer", "^o")
    rows = wrapped(text, cells, indent=2)
    if free:
        advice = f"Free pools: {free}. Press {offer} in the Address pools field to use the first one."
        rows += wrapped(advice, cells, indent=2)
    return [caution("address pool"), *rows, BLANK]


def _changes(view: FormView, cells: int) -> list[Line]:
    run = sum(1 for container in view.snapshot.containers.values() if container.state == "running")
    texts = ["The networks ingress and docker_gwbridge are created."]
    if run:
        texts.append(f"{'The running container keeps' if run == 1 else f'The {run} running containers keep'} running.")
    texts.append("One manager tolerates no failure; three tolerate one, and five tolerate two.")
    if view.text("autolock") == "true":
        texts.append("With autolock, a restarted manager needs the unlock key, which is shown afterwards.")
    return [(("Effects", "strong bold"),), *(row for text in texts for row in wrapped(text, cells))]


def _next_steps(cells: int) -> list[Line]:
    steps = ("Nodes: join machines over SSH", "Networks: create an overlay network", "Services: create a service")
    rows = [line(("n", "strong bold"), (f" in {text}", "muted")) for text in steps]
    return [(("Next", "strong bold"),), *rows]


def _existing_containers(view: FormView, cells: int) -> list[Line]:
    containers = sorted(
        view.snapshot.containers.values(), key=lambda container: (container.state != "running", container.name)
    )
    if not containers:
        return []
    out: list[Line] = [heading("Containers here", quiet("standalone"), cells)]
    names = fit_names((container.name for container in containers[:_MAX_CONTAINERS]), max(10, cells - 13))
    for container in containers[:_MAX_CONTAINERS]:
        up = container.state == "running"
        mark = (f"{sym('ok' if up else 'ended')} ", "ok" if up else "muted")
        out.append(line(names[container.name], " ", mark, container.state))
    return out + and_more(len(containers), _MAX_CONTAINERS)

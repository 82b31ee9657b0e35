"""The field for a container's static address, in the forms that run or connect a container."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from backends.change.candidates import Candidate
from backends.change.diagnostic import DiagnosticLevel
from backends.change.network.addresses import (
    address_problem,
    choices,
    describe_unused,
    has_unknown_holders,
    subnets_of,
    suggested_address,
)
from backends.model import Network, Snapshot
from tui.forms.lines import good, quiet
from tui.forms.spec import FieldOffer, FieldSpec, FormView
from tui.text.span import Line


def address_candidates(network: Network, snapshot: Snapshot, typed: str, version: int) -> tuple[Candidate, ...]:
    """Suggests free addresses, and names the holder of a taken one."""
    addresses = choices(network, snapshot, typed, version)
    return tuple(Candidate(c.address, c.description if c.free else f"in use: {c.description}") for c in addresses)


def address_field(flag: str, version: int, network_of: Callable[[FormView], Network | None]) -> FieldSpec:
    """Returns the field for the IPv4 or IPv6 address on the network that the form has chosen."""

    def hint(view: FormView) -> Line | None:
        network, text = network_of(view), view.text(flag)
        if not text:
            if network is not None and not subnets_of(network, version):
                return quiet(f"the network has no IPv{version}")
            return quiet("automatic if empty")
        if network is None or view.errors(flag) or address_problem(text, version, network)[0]:
            return None
        unused = describe_unused(network, view.snapshot)
        return quiet(unused) if has_unknown_holders(network, view.snapshot) else good(unused)

    def suggest(view: FormView, typed: str) -> Sequence[Candidate]:
        network = network_of(view)
        return address_candidates(network, view.snapshot, typed, version) if network is not None else ()

    def offer(view: FormView) -> FieldOffer | None:
        network = network_of(view)
        if network is None or not any(f.severity is DiagnosticLevel.ERROR for f in view.errors(flag)):
            return None
        free = suggested_address(network, view.snapshot, version)
        return FieldOffer.first_of([free] if free else [])

    return FieldSpec(f"IPv{version}", hint=hint, offer=offer, suggest=suggest)

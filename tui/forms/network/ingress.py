"""Form that replaces the ingress network, prefilled with its current settings."""

from __future__ import annotations

from dataclasses import replace as altered

from backends.change.network.mesh import ingress_of, publishers, replace_ingress
from backends.change.network.plan import after_remove
from backends.change.network.requests import NetworkCreate, NetworkRemove, recreate_request
from backends.change.network.subnets import read
from backends.model import Key, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.util.wording import listing
from tui.forms.network import create
from tui.forms.spec import FormData, FormView, TargetEngine, Values
from tui.forms.values import values_of

#: Flag values that are always sent, because they make the new network an ingress network.
_INGRESS_VALUES = {"driver": ("overlay",), "ingress": ("true",)}
_EXTRA = tuple(flag for flag in create.EXTRA if flag.name in ("encrypted", "mtu"))
_FIELDS = {*NetworkCreate.flags, "NETWORK", "encrypted", "mtu"} - create.KIND_FLAGS


def _to_flags(values: Values) -> Values:
    return {**create.to_flags(values), **_INGRESS_VALUES}


async def fetch_data(cluster: Cluster, scope: tuple[Key, ...]) -> FormData:
    """Returns the data for the "replace ingress network" form, prefilled with the network's current settings."""
    snapshot = cluster.snapshot
    old, names = ingress_of(snapshot), [service.name for service in publishers(snapshot)]
    request = recreate_request(old) if old is not None else NetworkCreate(name="ingress")
    values = {name: texts for name, texts in values_of(SPEC, request).items() if name not in SPEC.hidden}
    first = [str(subnet[1]) for subnet in map(read, values.get("subnet", ())) if subnet is not None]
    if list(values.get("gateway", ())) == first:
        del values["gateway"]  # Docker then derives the gateway from the subnet, even if the user changes that
    note = (
        f"These services restart twice, and their ports are unpublished in between: {listing(names, 8)}."
        if names
        else ""
    )
    return altered(await create.fetch_data(cluster, scope), values=values, note=note)


def _without_old(view: FormView) -> Snapshot:
    """Returns the cluster state with the current ingress network removed.

    The form validates the new ingress network against this state. Otherwise the new network would conflict with the one
    that it replaces.
    """
    snapshot = view.ctx.snapshot
    old = ingress_of(snapshot)
    return after_remove(NetworkRemove(names=(old.id,)), snapshot) if old is not None else snapshot


SPEC = altered(
    create.SPEC,
    id="network-mesh",
    title="new ingress network",
    button="Replace",
    essentials=("NETWORK", "subnet", "gateway", "mtu", "encrypted"),
    hidden=create.KIND_FLAGS,
    fields={name: field for name, field in create.FIELDS.items() if name in _FIELDS},
    first="subnet",
    extra=altered(create.SPEC.extra, flags=_EXTRA, to_flags=_to_flags),
    engine=TargetEngine(snapshot=_without_old),
    fetch_data=fetch_data,
    build=lambda view, request: replace_ingress(request, view.ctx.snapshot),
)

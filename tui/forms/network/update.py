"""Form that edits an overlay network, prefilled with its current settings."""

from __future__ import annotations

from dataclasses import replace

from backends.change.cli.flag_error import FlagError
from backends.change.cli.flags import Section
from backends.change.network.plan import after_remove
from backends.change.network.requests import NetworkCreate, NetworkRemove
from backends.change.recreate.requests import NetworkUpdate
from backends.change.recreate.settings import NetworkSettings, update_request
from backends.change.request import Request
from backends.model import Key, Network, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.state.relations import relations
from backends.util.wording import plural
from tui.forms.lines import quiet
from tui.forms.network import create
from tui.forms.spec import EditCallbacks, FieldSpec, FormData, FormView, Original, TargetEngine, Values
from tui.forms.values import values_of
from tui.text.span import Line

_HIDDEN = create.KIND_FLAGS - {"attachable", "internal"} | {"ipv4", "ipam-driver", "ipam-opt"}
_KEEP = "keep-addresses"
_EXTRA = (
    *(flag for flag in create.EXTRA if flag.name in ("encrypted", "mtu")),
    replace(NetworkUpdate.flags[_KEEP], section=Section.ADDRESSES),
)
_FIELDS = {*NetworkCreate.flags, "encrypted", "mtu"} - _HIDDEN


async def fetch_data(cluster: Cluster, scope: tuple[Key, ...]) -> FormData:
    network = cluster.snapshot.networks.get(scope[-1].id) if scope else None
    if network is None:
        return FormData(problem="The network no longer exists.")
    values = {name: texts for name, texts in values_of(SPEC, NetworkSettings.of(network).request).items() if texts}
    shown = {name: texts for name, texts in values.items() if name not in _HIDDEN}
    note = "Docker cannot change a network, so it is recreated under its name. The plan shows each restart."
    original = Original(network.name, shown, network, note=note)
    return replace(await create.fetch_data(cluster, scope), original=original)


def _network(view: FormView) -> Network | None:
    return view.original.base if view.original is not None else None


def _without_old(view: FormView) -> Snapshot:
    """The new settings would otherwise conflict with the name and subnet of the network that they replace."""
    network = _network(view)
    snapshot = view.ctx.snapshot
    return after_remove(NetworkRemove(names=(network.id,)), snapshot) if network is not None else snapshot


def _to_flags(values: Values) -> Values:
    flags = {name: texts for name, texts in create.to_flags(values).items() if name != _KEEP}
    return flags | {"driver": ("overlay",)}


def _build(view: FormView, request: Request) -> Request | tuple[FlagError, ...]:
    network = _network(view)
    if network is None or not isinstance(request, NetworkCreate):
        return request
    old = NetworkSettings.of(network)
    new = replace(NetworkSettings.of_request(request), ipam=old.ipam)
    if old.subnets and not new.subnets:
        return (FlagError("The network needs a subnet.", "subnet", suggestion=f"keep {old.subnets[0]}"),)
    update = update_request(old, new)
    return update.with_flag(_KEEP) if view.text(_KEEP) == "true" else update


def _impact(view: FormView) -> Line | None:
    network = _network(view)
    services = relations(view.ctx.snapshot).services_on(network) if network is not None else ()
    return quiet(f"restarts {plural(len(services), 'service')}") if services else None


SPEC = replace(
    create.SPEC,
    id="network-edit",
    title="edit",
    button="Update",
    essentials=("NETWORK", "mtu", "subnet", "gateway", "ip-range", "attachable", "internal", "encrypted"),
    hidden=_HIDDEN,
    fields={
        **{name: field for name, field in create.FIELDS.items() if name in _FIELDS},
        "NETWORK": FieldSpec("Name", read_only_reason="it keeps its name", placeholder="network-not-loaded-yet"),
    },
    first="mtu",
    defaults=lambda _: {},
    extra=replace(create.SPEC.extra, flags=_EXTRA, to_flags=_to_flags),
    engine=TargetEngine(snapshot=_without_old),
    fetch_data=fetch_data,
    edit=EditCallbacks(impact=_impact),
    build=_build,
)

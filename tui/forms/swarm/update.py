"""The form for ``docker swarm update``.

It is prefilled with the swarm's current settings. Only the fields that the user changes become flags of the command.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from backends.change.cli.flag_error import BadValue, FlagError
from backends.change.cli.flags import OptionSet, Section
from backends.change.cli.numbers import show_duration
from backends.change.request import Request
from backends.change.swarm.requests import SwarmUpdate
from backends.change.verbs import verb_for
from backends.model import Key
from backends.model.spec import as_object, nested
from backends.nodes.cluster_api import Cluster
from backends.util.wording import listing, plural
from tui.forms.lines import caution, heading, quiet, wrapped
from tui.forms.spec import EditCallbacks, FormData, FormSpec, FormView, Original
from tui.forms.swarm.init import SETTINGS
from tui.text.ago import duration
from tui.text.span import BLANK, Line
from tui.views.locations import Location

_SECOND = 10**9


def field_values(spec: dict[str, Any]) -> dict[str, tuple[str, ...]]:
    values: dict[str, str] = {}
    for name, path in (
        ("task-history-limit", ("Orchestration", "TaskHistoryRetentionLimit")),
        ("max-snapshots", ("Raft", "KeepOldSnapshots")),
        ("snapshot-interval", ("Raft", "SnapshotInterval")),
    ):
        value = nested(spec, *path)
        if isinstance(value, int):
            values[name] = str(value)
    for name, path in (
        ("dispatcher-heartbeat", ("Dispatcher", "HeartbeatPeriod")),
        ("cert-expiry", ("CAConfig", "NodeCertExpiry")),
    ):
        value = nested(spec, *path)
        if isinstance(value, int) and value:
            values[name] = show_duration(value)
    if nested(spec, "EncryptionConfig", "AutoLockManagers"):
        values["autolock"] = "true"
    return {name: (text,) for name, text in values.items()}


async def fetch_data(cluster: Cluster, scope: tuple[Key, ...]) -> FormData:
    """Fetches the swarm's current settings."""
    swarm = as_object(await cluster.engine.call("GET", "/swarm"))
    spec = swarm.get("Spec")
    if not isinstance(spec, dict):
        return FormData(problem="The engine's response contains no swarm.")
    version = int(nested(swarm, "Version", "Index") or 0)
    note = "Address pools and ports cannot be changed after docker swarm init."
    return FormData(original=Original("the swarm", field_values(spec), spec, version, note))


def build(view: FormView, request: Request) -> Request | tuple[FlagError, ...]:
    """Builds a ``docker swarm update`` command from the settings that the user changed in the form."""
    original = view.original
    if original is None:
        return (FlagError("The settings are still loading."),)
    changed: dict[str, tuple[str, ...]] = {}
    for flag in SwarmUpdate.flags.values():
        before, after = tuple(original.values.get(flag.name, ())), tuple(request.options.values(flag.name))
        if before == after:
            continue
        if flag.is_bool:
            changed[flag.name] = (after or ("false",))[-1:]
        else:
            changed[flag.name] = after or ((flag.default,) if flag.default else ())
    return SwarmUpdate(options=OptionSet.of(SwarmUpdate.flags, changed))


def _autolock(view: FormView) -> Line | None:
    now = view.text("autolock") == "true"
    before = view.original is not None and view.original.values.get("autolock") == ("true",)
    if now and not before:
        return caution("save the key from :tokens")
    return quiet("key needed after restart" if now else "no unlock key needed")


def _expiry(view: FormView) -> Line | None:
    text = view.text("cert-expiry")
    try:
        value = SwarmUpdate.flags["cert-expiry"].type.parse(text) if text else 0
    except BadValue:
        return None
    return quiet(duration(value / _SECOND)) if value else None


def side(view: FormView, cells: int) -> Sequence[Line]:
    """Renders the side panel of the ``docker swarm update`` form.

    It shows the swarm's fixed settings, such as its address pools, and explains what the editable ones do.
    """
    swarm, nodes = view.snapshot.swarm, view.snapshot.nodes
    out: list[Line] = [heading("This swarm", quiet(plural(len(nodes), "node")), cells)]
    if swarm is not None:
        out.append(quiet(f"address pools {listing(swarm.default_pools, 2)}, /{swarm.subnet_size} subnets"))
        out.append(quiet(f"data path port {swarm.data_path_port or 4789}/udp"))
    texts = (
        "None of these settings restarts a task.",
        "A longer task history costs memory on the managers; a shorter one loses the record of why tasks failed.",
        "A lost node is detected after three missed heartbeats.",
        "Certificates are renewed automatically at about half of their validity.",
    )
    out.append(BLANK)
    return [*out, *(row for text in texts for row in wrapped(text, cells))]


SPEC = FormSpec(
    id="swarm-update",
    command=verb_for(SwarmUpdate),
    title="swarm settings",
    view="nodes",
    button="Update",
    essentials=("autolock", "task-history-limit", "dispatcher-heartbeat", "cert-expiry"),
    fields={
        **SETTINGS,
        "autolock": replace(SETTINGS["autolock"], hint=_autolock),
        "cert-expiry": replace(SETTINGS["cert-expiry"], hint=_expiry),
    },
    sections={Section.SWARM: "Raft, tasks, CA"},
    side=side,
    fetch_data=fetch_data,
    done=lambda *_: Location("tokens"),
    build=build,
    edit=EditCallbacks(),
)

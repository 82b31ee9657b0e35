"""Describes the copies of a volume or bind source, for lists and detail panes."""

from __future__ import annotations

from backends.model import Service, Snapshot, Volume
from backends.state.data.old_copies import OldCopy, old_copy
from backends.state.data.stores import DataCopy, DataStore, store, stores_of
from backends.state.grouping import Memo
from backends.util.quoting import command_line
from backends.util.wording import listing, size
from tui.text.ago import ago
from tui.text.span import Line, line, muted
from tui.text.symbols import state, sym
from tui.views.details.container import host_name
from tui.views.details.sheet import Sheet, spaced

#: The state whose symbol and colour each state of a copy borrows, in the order of their importance.
COPY_STATES = {
    "left behind": "failing",
    "in use": "running",
    "current": "stopped",
    "old": "stopped",
    "unused": "unused",
}
_MAX_COPIES = 8
_STORES: Memo[dict[str, DataStore]] = Memo()


def store_named(snapshot: Snapshot, name: str) -> DataStore:
    s = snapshot
    known = _STORES.get(s, (s.services, s.tasks, s.containers, s.volumes, s.nodes, s.listed_on, s.network_mounts), dict)
    return known.get(name) or known.setdefault(name, store(snapshot, name))


def copy_of(volume: Volume, snapshot: Snapshot) -> tuple[DataStore, DataCopy]:
    data = store_named(snapshot, volume.name)
    return data, data.copy_on(volume.node_id) or DataCopy(node_id=volume.node_id, exists=None)


def is_outdated(volume: Volume, snapshot: Snapshot) -> bool:
    """Returns whether the volume's users have gone on to another node's copy."""
    data, copy = copy_of(volume, snapshot)
    return data.state_of(copy) in ("old", "left behind")


def copy_note(name: str, node_id: str, snapshot: Snapshot) -> str:
    """Warns that a node's copy is not the one in use; empty if it is."""
    data, copy = copy_of(Volume(name=name, node_id=node_id), snapshot)
    what = {"old": "This is an old copy", "left behind": "This copy was left behind"}.get(data.state_of(copy))
    return f"{sym('look')} {what} on {host_name(node_id, snapshot)}." if what else ""


def data_of(service: Service, snapshot: Snapshot) -> list[DataStore]:
    """Returns a service's named volumes and writable bind sources."""
    found = stores_of(service, snapshot) if service.mounts else ()
    return [*{data.name: data for mount, data in found if data.kind == "volume" or not mount.read_only}.values()]


def unlisted_copies(snapshot: Snapshot) -> list[Volume]:
    """Returns stand-ins for the copies that no engine lists: bind sources, and volumes on unconnected nodes."""
    stores = {data.name: data for service in snapshot.services.values() for data in data_of(service, snapshot)}
    return [
        Volume(name=name, node_id=copy.node_id, driver="bind" if data.kind == "bind" else "", scope="")
        for name, data in stores.items()
        for copy in data.copies
        if copy.volume is None
    ]


def nodes_to_confirm(snapshot: Snapshot) -> set[str]:
    """Returns the nodes that can tell whether the copies that seem outdated are on shared storage."""
    outdated = (one for one in (*snapshot.volumes.values(), *unlisted_copies(snapshot)) if is_outdated(one, snapshot))
    stores = (store_named(snapshot, one.name) for one in outdated)
    return {id for data in stores if data.sharing == "unknown" for id in data.nodes_to_ask(snapshot)}


def copy_state(data: DataStore, copy: DataCopy) -> Line:
    """A question mark means that only the task history tells of the copy."""
    name = data.state_of(copy)
    return state(COPY_STATES[name], ("old copy" if name == "old" else name) + ("" if copy.exists else "?"))


def last_use(copy: DataCopy, now: float) -> str:
    use = copy.last_use
    return "unknown" if use is None else f"{'now' if use.running else ago(use.end, now)} by {use.name}"


def bring_back_command(chosen: Volume, snapshot: Snapshot) -> str:
    """An old copy's name alone would also stand for those on other nodes."""
    namesakes = (volume for volume in snapshot.volumes.values() if volume.name == chosen.name and old_copy(volume))
    other_nodes = sorted(snapshot.node_name(volume.node_id) for volume in namesakes if volume.id != chosen.id)
    left_out = [word for node in other_nodes for word in ("--node", f"{node}=")]
    return command_line("dnet-tui restore", *left_out, chosen.name)


def origin_text(copy: OldCopy, now: float) -> str:
    return f"{copy.subject}, replaced by a restore {ago(copy.replaced, now)}; {size(copy.size)}"


def storage_text(data: DataStore) -> str:
    text = {"local": "local to each node", "shared": "shared", "unknown": "unknown whether shared"}[data.sharing]
    return "bind mount, " * (data.kind == "bind") + text + ", disposable" * data.disposable


def _ranked(data: DataStore) -> list[DataCopy]:
    return sorted(data.copies, key=lambda copy: [*COPY_STATES].index(data.state_of(copy)))


def _unchecked(data: DataStore, snapshot: Snapshot) -> str:
    ids = (*(copy.node_id for copy in data.copies if not copy.exists), *data.unknown)
    return f"not checked on {listing(sorted(map(snapshot.node_name, ids)), 3)}" if ids else ""


def copies_line(data: DataStore, snapshot: Snapshot, *, besides: str | None = None) -> Line:
    """Formats the copies, except that on the node ``besides``: ``● in use on w1   ○ old copy on w2``."""
    copies = [copy for copy in _ranked(data) if copy.node_id != besides]
    parts = [line(copy_state(data, copy), f" on {host_name(copy.node_id, snapshot)}") for copy in copies[:2]]
    unchecked = _unchecked(data, snapshot)
    none = f"none known; {unchecked}" if data.unknown else "none"
    return spaced(*parts, muted(f"{len(copies) - 2} more" if copies[2:] else "")) if parts else muted(none)


def copies_block(sheet: Sheet, data: DataStore) -> None:
    snapshot, copies = sheet.ctx.snapshot, sheet.first(_ranked(data), _MAX_COPIES)
    for copy in copies:
        used = f", {last_use(copy, sheet.ctx.now)}" if copy.uses else ""
        sheet.text(copy_state(data, copy), f" on {host_name(copy.node_id, snapshot)}", muted(used), hang=2)
    sheet.more(len(data.copies) - len(copies))
    if unchecked := _unchecked(data, snapshot):
        sheet.note(f"? {unchecked}", hang=2)

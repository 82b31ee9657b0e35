"""Chooses the node for each part of a backup, and adapts the services' constraints to those nodes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from backends.change.cli.flag_error import FlagError, did_you_mean, refuse
from backends.change.names import node_named
from backends.change.service.check import checked_service
from backends.change.service.pinning import (
    conflicts,
    constraint_for,
    constraints_of,
    names_node,
    pinned,
    unpinned,
    with_constraints,
)
from backends.change.transfer.archive.manifest import BackupPart, Manifest
from backends.change.transfer.users import is_reproducible
from backends.model import Node, Snapshot
from backends.model.spec import Spec, replicas
from backends.state.constraints import matching_nodes, parse_constraint, satisfies
from backends.state.data.current import copies_to_replace
from backends.state.data.mounts import store_name
from backends.state.data.stores import store, stores_of
from backends.util.quoting import command_line


class Placing:
    """``choices`` are the values of ``--node``. Raises ``BadCommand``."""

    def __init__(self, manifest: Manifest, snapshot: Snapshot, choices: Sequence[str] = ()) -> None:
        self._manifest = manifest
        self._snapshot = snapshot
        self._old = {id: Node(id=id, hostname=node.hostname) for id, node in manifest.nodes.items()}
        self._usable = {
            node.id: node for node in snapshot.nodes.values() if node.state == "ready" and node.availability == "active"
        }
        self._chosen = dict(map(self._choice, choices))
        """The new node for each old one that the user named; ``None`` if its data is left out."""
        left_out = {old_id for old_id, new_id in self._chosen.items() if new_id is None}
        wanted_parts = [part for part in manifest.parts if part.node not in left_out]
        self._successors = self._map_nodes(wanted_parts)
        self.parts = [self._moved(part) for part in wanted_parts]
        """With the node and name to restore them to."""
        self._check_one_copy_per_node()

    def _check_one_copy_per_node(self) -> None:
        for (node_id, name), count in Counter((part.node, part.name) for part in self.parts).items():
            if count > 1:
                origins = ", ".join(self._old[part.node].hostname for part in self._manifest.parts if part.name == name)
                node_name = self._snapshot.node_name(node_id)
                message = f"The backup has {name} from {origins}, and {node_name} can take only one copy"
                raise refuse(message, "node", "use --node OLD=NEW, or leave out a node's data with --node OLD=")

    def _choice(self, text: str) -> tuple[str, str | None]:
        old, separator, new = text.partition("=")
        if not separator:
            raise refuse(f"--node {text} names only one node", "node", "use --node OLD=NEW")
        old_ids = [id for id, node in self._old.items() if old in (id, node.hostname)]
        if len(old_ids) != 1:
            how_many = "more than one" if old_ids else "no"
            suggestions = old_ids or [node.hostname for node in self._old.values()]
            raise refuse(f"The backup has {how_many} node {old}", "node", did_you_mean(old, suggestions))
        new_id = node_named(self._snapshot, new, "node") if new else None
        if new_id in self._snapshot.nodes and new_id not in self._usable and self._manifest.services:
            raise refuse(f"{new} is not ready and active", "node", "choose another node")
        return old_ids[0], new_id

    def _map_nodes(self, wanted_parts: Sequence[BackupPart]) -> dict[str, str]:
        """Each old node keeps its place if it can. Otherwise the best fit with the fewest others takes over."""
        usable_ids = {node.hostname: id for id, node in self._usable.items()}
        successors = {id: usable_ids[node.hostname] for id, node in self._old.items() if node.hostname in usable_ids}
        successors |= {id: id for id in self._old if id in self._usable}
        successors |= {old_id: new_id for old_id, new_id in self._chosen.items() if new_id is not None}
        with_data = list(dict.fromkeys(part.node for part in wanted_parts))
        for old_id in (*with_data, *self._old):
            if old_id not in successors:
                rivals = with_data if old_id in with_data else list(successors)
                loads = Counter(successors[rival] for rival in rivals if rival in successors)
                successors[old_id] = self._best_fit(old_id, loads)
        return successors

    def _best_fit(self, old_id: str, loads: Counter[str]) -> str:
        """``loads`` counts the old nodes whose place each node has taken already."""
        specs = self._manifest.services
        users = {name for part in self._manifest.parts if part.node == old_id for name in part.users if name in specs}

        def cost(node: Node) -> tuple[int, int, bool, str, str]:
            unmet = [text for name in users for text in conflicts(specs[name], node) if not names_node(text)]
            has_other_role = node.role != self._manifest.nodes[old_id].role
            return len(unmet), loads[node.id], has_other_role, node.name, node.id

        best = min(self._usable.values(), key=cost, default=None)
        return self._snapshot.node_id if best is None else best.id

    def _present_nodes(self, part: BackupPart) -> set[str]:
        """Returns where the data is now that must stay together with ``part``. It may have moved since the backup."""
        parts = self._manifest.parts
        neighbours = [other for other in parts if other.node == part.node]
        group = [part]
        nodes = set()
        for member in group:  # the list grows meanwhile
            group += [other for other in neighbours if set(other.users) & set(member.users) and other not in group]
            saved_copies = [other for other in parts if other.name == member.name]
            if len(saved_copies) > 1:
                return set()
            nodes |= copies_to_replace(store(self._snapshot, member.name), member.users)
        return nodes & self._usable.keys()

    def _moved(self, part: BackupPart) -> BackupPart:
        node_id = self._successors[part.node]
        present_nodes = self._present_nodes(part)
        if len(present_nodes) == 1 and part.node not in self._chosen:
            node_id = present_nodes.pop()
        return replace(part, node=node_id, name=self._name_on(node_id, part))

    def _name_on(self, node_id: str, part: BackupPart) -> str:
        """Returns the name that ``part`` has on a node, since a mount's template may include the node."""
        for spec in self._manifest.services.values():
            service = checked_service(spec).service
            for mount in service.mounts:
                for slot in range((service.replicas or 0) + 1):
                    if store_name(mount, service, slot, self._old[part.node]) == part.name:
                        return store_name(mount, service, slot, self._snapshot.nodes.get(node_id))
        return part.name

    def _local_parts(self, spec: Spec) -> list[BackupPart]:
        return [part for part in self.parts if spec["Name"] in part.users and not part.shared]

    def homes(self, spec: Spec) -> tuple[str, ...]:
        """Returns the nodes on which a replicated service must start; one per slot if it has a volume for each."""
        service = checked_service(spec).service
        parts = [] if replicas(spec) is None else self._local_parts(spec)
        nodes = tuple(sorted({part.node for part in parts}))
        slot_mounts = [mount for mount in service.mounts if mount.is_per_slot]
        if len(nodes) < 2 or not slot_mounts:
            return nodes
        homes: list[str] = []
        for slot in range(1, (service.replicas or 0) + 1):
            names = {store_name(mount, service, slot) for mount in slot_mounts}
            homes.extend({part.node for part in parts if part.name in names})
        if len(homes) != service.replicas or not is_reproducible(homes):
            message = f"Swarm may not start each replica of {service.name} on the volume of its slot"
            raise refuse(message, "node", "restore them to one node with --node OLD=NEW")
        return tuple(homes)

    def adapted(self, spec: Spec) -> Spec:
        """Returns a spec that names the new nodes, and is pinned to its data unless its constraints keep it there."""
        nodes = self._snapshot.nodes
        spec = unpinned(spec)
        spec = with_constraints(spec, map(self._rewritten, constraints_of(spec)))
        home_ids = self.homes(spec) or self._kept_nodes(spec)
        homes = [nodes[id] for id in home_ids]
        constraints = constraints_of(spec)
        is_confined = bool(constraints) and matching_nodes(nodes.values(), constraints) == homes
        if len(homes) == 1 and not is_confined:
            return pinned(spec, homes[0], self._snapshot)
        return spec

    def _kept_nodes(self, spec: Spec) -> set[str]:
        """Returns where an existing service has its local data. It must stay there if none is restored."""
        nodes: set[str] = set()
        for service in self._snapshot.services.values():
            if service.name == spec["Name"] and not service.mode.is_global:
                for mount, data in stores_of(service, self._snapshot):
                    if data.at_risk and not mount.read_only:
                        nodes.update(data.current)
        return nodes & self._snapshot.nodes.keys()

    def _rewritten(self, text: str) -> str:
        """Returns a constraint that names the successor of the node that ``text`` names."""
        constraint = parse_constraint(text)
        if constraint and names_node(text) and (constraint.equal or len(self._usable) > 1):
            for old_id, old in self._old.items():
                new = self._snapshot.nodes[self._successors[old_id]]
                names_old = satisfies(old, constraint) == constraint.equal
                names_new = satisfies(new, constraint) == constraint.equal
                is_excluded_still = not constraint.equal and old_id in self._snapshot.nodes
                if names_old and not names_new and not is_excluded_still:
                    operator = "==" if constraint.equal else "!="
                    return constraint_for(new, self._snapshot).replace("==", operator)
        return text

    def unmet(self, specs: Mapping[str, Spec]) -> Iterator[FlagError]:
        """Yields an error for each constraint that keeps a service away from its restored data."""
        for name, spec in specs.items():
            for node_id in sorted({part.node for part in self._local_parts(spec)}):
                yield from _unmet_on(self._snapshot.nodes[node_id], name, spec)


def _unmet_on(node: Node, name: str, spec: Spec) -> Iterator[FlagError]:
    for text in conflicts(spec, node):
        if constraint := parse_constraint(text):
            hint = "choose another node with --node OLD=NEW"
            if constraint.equal and constraint.key.startswith("node.labels."):
                label = f"{constraint.key.removeprefix('node.labels.')}={constraint.value}"
                hint += f", or run {command_line('docker node update --label-add', label, node.name)}"
            yield FlagError(f"{name} needs {constraint.text}, which {node.name} does not meet", suggestion=hint)

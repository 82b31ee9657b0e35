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
        self._manifest, self._snapshot = manifest, snapshot
        self._old = {id: Node(id=id, hostname=node.hostname) for id, node in manifest.nodes.items()}
        self._usable = {n.id: n for n in snapshot.nodes.values() if (n.state, n.availability) == ("ready", "active")}
        self._chosen = dict(map(self._choice, choices))
        self._successors = self._map_nodes()
        self.parts = [self._moved(part) for part in manifest.parts if self._chosen.get(part.node, "") is not None]
        """With the node and name to restore them to."""
        for (node, name), count in Counter((part.node, part.name) for part in self.parts).items():
            if count > 1:
                olds = ", ".join(self._old[part.node].hostname for part in manifest.parts if part.name == name)
                message = f"The backup has {name} from {olds}, and {snapshot.node_name(node)} can take only one copy"
                raise refuse(message, "node", "use --node OLD=NEW, or leave out a node's data with --node OLD=")

    def _choice(self, text: str) -> tuple[str, str | None]:
        old, separator, new = text.partition("=")
        ids = [id for id, node in self._old.items() if old in (id, node.hostname)]
        if not separator:
            raise refuse(f"--node {text} names only one node", "node", "use --node OLD=NEW")
        if len(ids) != 1:
            hint = did_you_mean(old, ids or (node.hostname for node in self._old.values()))
            raise refuse(f"The backup has {'more than one' if ids else 'no'} node {old}", "node", hint)
        id = node_named(self._snapshot, new, "node") if new else None
        if id in self._snapshot.nodes and id not in self._usable and self._manifest.services:
            raise refuse(f"{new} is not ready and active", "node", "choose another node")
        return ids[0], id

    def _map_nodes(self) -> dict[str, str]:
        """Each old node keeps its place if it can. Otherwise the best fit with the fewest others takes over."""
        names = {node.hostname: id for id, node in self._usable.items()}
        result = {id: names[node.hostname] for id, node in self._old.items() if node.hostname in names}
        result |= {id: id for id in self._old if id in self._usable}
        result |= {old: new for old, new in self._chosen.items() if new is not None}
        parts, specs = self._manifest.parts, self._manifest.services
        with_data = [*dict.fromkeys(part.node for part in parts if self._chosen.get(part.node, "") is not None)]

        def cost(old: str, node: Node) -> tuple[int, int, bool, str, str]:
            users = {name for part in parts if part.node == old for name in part.users if name in specs}
            unmet = sum(not names_node(text) for name in users for text in conflicts(specs[name], node))
            load = sum(new == node.id for id, new in result.items() if id in with_data or old not in with_data)
            return unmet, load, node.role != self._manifest.nodes[old].role, node.name, node.id

        for old in (*with_data, *self._old):
            costs = [cost(old, node) for node in self._usable.values()]
            result.setdefault(old, min(costs)[-1] if costs else self._snapshot.node_id)
        return result

    def _present_nodes(self, part: BackupPart) -> set[str]:
        """Returns where the data is now that must stay together with ``part``. It may have moved since the backup."""
        parts, group, nodes = self._manifest.parts, [part], set()
        for member in group:
            group += [p for p in parts if p.node == part.node and {*p.users} & {*member.users} and p not in group]
            if sum(other.name == member.name for other in parts) > 1:
                return set()
            nodes |= copies_to_replace(store(self._snapshot, member.name), member.users)
        return nodes & self._usable.keys()

    def _moved(self, part: BackupPart) -> BackupPart:
        node, present = self._successors[part.node], self._present_nodes(part)
        if len(present) == 1 and part.node not in self._chosen:
            node = present.pop()
        services = (checked_service(spec).service for spec in self._manifest.services.values())
        names = (
            store_name(mount, service, slot, self._snapshot.nodes.get(node))
            for service in services
            for mount in service.mounts
            for slot in range((service.replicas or 0) + 1)
            if store_name(mount, service, slot, self._old[part.node]) == part.name
        )
        return replace(part, node=node, name=next(names, part.name))

    def _local_parts(self, spec: Spec) -> list[BackupPart]:
        return [part for part in self.parts if spec["Name"] in part.users and not part.shared]

    def homes(self, spec: Spec) -> tuple[str, ...]:
        """Returns the nodes on which a replicated service must start; one per slot if it has a volume for each."""
        service, parts = checked_service(spec).service, self._local_parts(spec) * (replicas(spec) is not None)
        nodes = tuple(sorted({part.node for part in parts}))
        mounts = [mount for mount in service.mounts if mount.is_per_slot]
        if len(nodes) < 2 or not mounts:
            return nodes
        homes = tuple(
            node
            for slot in range(1, (service.replicas or 0) + 1)
            for node in {p.node for p in parts if any(store_name(m, service, slot) == p.name for m in mounts)}
        )
        if len(homes) != service.replicas or not is_reproducible(homes):
            message = f"Swarm may not start each replica of {service.name} on the volume of its slot"
            raise refuse(message, "node", "restore them to one node with --node OLD=NEW")
        return homes

    def adapted(self, spec: Spec) -> Spec:
        """Returns a spec that names the new nodes, and is pinned to its data unless its constraints keep it there."""
        spec, nodes = unpinned(spec), self._snapshot.nodes
        spec = with_constraints(spec, map(self._rewritten, constraints_of(spec)))
        homes, constraints = [nodes[id] for id in self.homes(spec) or self._kept_nodes(spec)], constraints_of(spec)
        is_confined = constraints and matching_nodes(nodes.values(), constraints) == homes
        return pinned(spec, homes[0], self._snapshot) if len(homes) == 1 and not is_confined else spec

    def _kept_nodes(self, spec: Spec) -> set[str]:
        """Returns where an existing service has its local data. It must stay there if none is restored."""
        snapshot = self._snapshot
        services = (s for s in snapshot.services.values() if s.name == spec["Name"] and not s.mode.is_global)
        stores = (pair for service in services for pair in stores_of(service, snapshot))
        nodes = {id for mount, data in stores if data.at_risk and not mount.read_only for id in data.current}
        return nodes & snapshot.nodes.keys()

    def _rewritten(self, text: str) -> str:
        if (parsed := parse_constraint(text)) and names_node(text) and (parsed.equal or len(self._usable) > 1):
            for id, old in self._old.items():
                new = self._snapshot.nodes[self._successors[id]]
                is_excluded_still = not parsed.equal and id in self._snapshot.nodes
                if satisfies(old, parsed) == parsed.equal != satisfies(new, parsed) and not is_excluded_still:
                    return constraint_for(new, self._snapshot).replace("==", "==" if parsed.equal else "!=")
        return text

    def unmet(self, specs: Mapping[str, Spec]) -> Iterator[FlagError]:
        """Yields an error for each constraint that keeps a service away from its restored data."""
        for name, spec in specs.items():
            for node in (self._snapshot.nodes[id] for id in sorted({part.node for part in self._local_parts(spec)})):
                for each in filter(None, map(parse_constraint, conflicts(spec, node))):
                    hint = "choose another node with --node OLD=NEW"
                    if each.equal and each.key.startswith("node.labels."):
                        label = f"{each.key.removeprefix('node.labels.')}={each.value}"
                        hint = f"{hint}, or run {command_line('docker node update --label-add', label, node.name)}"
                    yield FlagError(f"{name} needs {each.text}, which {node.name} does not meet", suggestion=hint)

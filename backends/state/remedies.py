"""What would let a node take a task that cannot be scheduled."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from difflib import SequenceMatcher, get_close_matches
from itertools import count, islice, product
from operator import attrgetter
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from backends.model import Node, Resources, Service, Snapshot
from backends.state.constraints import Constraint, attributes, parse_constraint, platform_fits, satisfies
from backends.state.data.advice import data_nodes, is_located, move_advice
from backends.state.data.stores import local_data
from backends.state.placement import (
    NodeVerdict,
    Placement,
    generic_of,
    is_replica,
    missing_plugins,
    required_plugins,
    reserved,
    taken_ports,
)
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.wording import listing, plural, size

Obstacle = Literal[
    "down", "inactive", "label", "misspelt", "constraint", "resources", "port", "per node", "platform", "plugin"
]
ELSEWHERE = "The task then starts on a node that may not be meant for it, and that may lack its volumes."
MAINTENANCE = "The node may have been drained or paused for maintenance."
_LABELS = "node.labels."
_MAX_NODES, _MAX_REMEDIES = 4, 6


class Remedy(Struct, frozen=True):
    node: Node
    obstacle: Obstacle
    problem: str
    text: str
    """What to do. Without flags, only the user can do it."""
    flags: tuple[str, ...] = ()
    """Of ``docker service update``."""
    node_flags: tuple[str, ...] = ()
    warning: str = ""
    advice: str = ""
    """A better way than the commands, if the user has the means."""
    needs_pin: bool = False
    """True if the service must be pinned anew, to whichever node has its data."""
    condition: str = ""
    """What the user must check first, so that the task does not start without its data."""
    node_command: str = ""
    service_command: str = ""

    @property
    def command(self) -> str:
        return "; ".join(filter(None, (self.node_command, self.service_command)))


def remedies(where: Placement, snapshot: Snapshot, node_id: str = "") -> tuple[Remedy, ...]:
    """Returns alternatives, best first. Each removes all obstacles on one node, which ``node_id`` may prescribe."""
    return _RemedyFinder(where, snapshot, node_id).remedies()


def data_pins(service: Service, snapshot: Snapshot) -> list[str]:
    """Returns the constraints that name a node, if the service has local data."""
    pins = [one for one in service.constraints if re.match(r"(?i)\s*node\.(id|hostname|name|ip)\s*==", one)]
    return pins if pins and local_data(service, snapshot) else []


def successor(node: Node, snapshot: Snapshot) -> Node | None:
    """Returns the entry that the machine of a down node got when it joined the swarm again."""
    if node.state == "ready":
        return None
    # Two machines can share a host name, so another address counts only if it appeared after this one went down.
    twins = (one for one in snapshot.nodes.values() if one.hostname == node.hostname and one.state == "ready")
    since = {node.address: node.created}
    return next((one for one in twins if (one.created or 0) > (since.get(one.address, node.updated) or 0)), None)


def node_reference(node: Node, snapshot: Snapshot) -> str:
    """Docker refuses a host name that several nodes have."""
    return node.id if sum(one.name == node.name for one in snapshot.nodes.values()) > 1 else node.name


class _RemedyFinder:
    def __init__(self, where: Placement, snapshot: Snapshot, node_id: str) -> None:
        self.snapshot, self.service, self.index = snapshot, where.service, relations(snapshot)
        # ``--constraint-rm`` needs a constraint exactly as it was written.
        self.written = {one: text for text in self.service.constraints if (one := parse_constraint(text))}
        self.constraints = {one.text: one for one in self.written}
        self.pins = {one for one, text in self.written.items() if text in data_pins(self.service, snapshot)}
        heirs = [(one, successor(one.node, snapshot)) for one in where.nodes]
        self.former = {heir.id: one.node for one, heir in heirs if heir}
        self.failed = {one.node.id: self._failed(one) for one, heir in heirs if not heir}
        self.nodes = [snapshot.nodes[id] for id in self.failed if node_id in ("", id)]
        self.unmet = {one for one in self.written if not any(satisfies(node, one) for node in self.nodes)}
        self.tasks = self.index.tasks_of(self.service.id)
        self.placed = sum(map(is_replica, self.tasks))
        homes = data_nodes(self.service, snapshot) if self.service.replicas == 1 else set()
        self.homes = [one for one in self.nodes if {one.id, self.former.get(one.id, one).id} & homes]
        self.elsewhere = "" if self.homes else ELSEWHERE
        self.shares_data = any("{{" not in mount.source for mount in local_data(self.service, snapshot))
        """True if replicas on one node would write to the same files."""

    def _failed(self, verdict: NodeVerdict) -> list[str]:
        node, wanted = verdict.node, self.service.resources
        too_small = {"cpu": node.nano_cpus < wanted.reserve_cpu, "memory": node.memory < wanted.reserve_memory}
        too_small |= {kind: dict(node.generic).get(kind, 0) < amount for kind, amount in wanted.reserve_generic}
        names = (one.name for one in verdict.tests if one.passed is False or too_small.get(one.name))
        return [name for name in dict.fromkeys(names) if name != "addresses"]  # a pending task has its addresses

    def remedies(self) -> tuple[Remedy, ...]:
        if not all(self.failed[node.id] for node in self.nodes):
            return ()
        unlike: dict[tuple[str, ...], Node] = {}
        for node in sorted(self.homes or self.nodes, key=self._distance):
            unlike.setdefault(tuple(self.failed[node.id]), node)
        distinct: dict[str, Remedy] = {}
        for rank, (failed, node) in enumerate(islice(unlike.items(), _MAX_NODES)):
            if not rank or len(failed) == 1:
                for parts in islice(product(*(self._options(node, name) for name in failed)), 2):
                    remedy = self._joined(parts)
                    distinct.setdefault(remedy.command or remedy.text, remedy)
        return tuple(distinct.values())[:_MAX_REMEDIES]

    def _distance(self, node: Node) -> tuple[float, ...]:
        """Sorts first the node that the service was most likely meant for."""
        failed = self.failed[node.id]
        broken = [self.constraints[name] for name in failed if name in self.constraints]
        former = self.former.get(node.id)
        ids = (node.id, former.id if former else node.id)
        return (
            not self.pins.isdisjoint(broken),
            sum(0.1 if former and satisfies(former, one) else 1.2 - self._closest(node, one)[0] for one in broken),
            bool(broken) and not any(task.container_id and task.node_id in ids for task in self.tasks),
            "platform" in failed or "plugins" in failed,
            len(failed),
            sum(not one.key.startswith(_LABELS) or bool(attributes(node).get(one.key)) for one in broken),
            node.role == "manager" and node.availability == "drain",  # usually on purpose
            node.takes_tasks,
            node.state != "ready",
            -len(node.generic) * bool(self.service.resources.reserve_generic),
            -node.nano_cpus * ("cpu" in failed),
            -node.memory * ("memory" in failed),
        )

    def _joined(self, parts: Sequence[Remedy]) -> Remedy:
        def merged(field: str, separator: str) -> str:
            return separator.join(dict.fromkeys(filter(None, map(attrgetter(field), parts))))

        remedy = replace(parts[0], problem=merged("problem", "; "), text=merged("text", " and "))
        remedy = replace(remedy, warning=merged("warning", " "), advice=merged("advice", " "))
        remedy = replace(remedy, condition=merged("condition", " "))
        if self.homes:
            remedy = replace(remedy, advice=f"{remedy.advice} {move_advice(self.service)}".strip())
        if not all(part.flags or part.node_flags for part in parts):
            return replace(remedy, needs_pin=any(part.needs_pin for part in parts))
        if flags := [flag for part in parts for flag in part.node_flags]:
            name = node_reference(remedy.node, self.snapshot)
            remedy = replace(remedy, node_command=command_line("docker node update", *flags, name))
        if flags := [flag for group in dict.fromkeys(part.flags for part in parts) for flag in group]:
            remedy = replace(remedy, service_command=command_line("docker service update", *flags, self.service.name))
        return remedy

    def _options(self, node: Node, test: str) -> Iterator[Remedy]:
        eligible = [id for id, failed in self.failed.items() if self.constraints.keys().isdisjoint(failed)]
        who = f"{node.name}, the only eligible node," if eligible == [node.id] else node.name
        if test in self.constraints:
            yield from self._constraint(node, self.constraints[test])
        elif test == "up":
            yield Remedy(node, "down", f"{who} is down", f"bring {node.name} back")
        elif test == "availability":
            problem = f"{who} is {'drained' if node.availability == 'drain' else 'paused'}"
            activate = ("--availability", "active")
            yield Remedy(node, "inactive", problem, f"activate {node.name}", (), activate, MAINTENANCE)
        elif test == "platform":
            built = listing([one for one in dict.fromkeys(self.service.platforms) if "unknown" not in one])
            own = f"{node.os}/{node.architecture}"
            problem = f"its image is built for {built}, but {node.name} is {own}"
            yield Remedy(node, "platform", problem, f"use an image for {own} (docker buildx build --platform {own})")
        elif test == "plugins":
            yield self._plugin(node)
        elif test == "ports":
            yield from self._ports(node)
        elif test == "per node":
            usable = sum(self.snapshot.nodes[id].takes_tasks for id in eligible) or 1
            limit, replicas = self.service.max_per_node, self.service.replicas or 0
            problem = f"at most {plural(limit, 'replica')} may run per node, too few for {replicas}"
            problem += f" on {plural(usable, 'node')}"
            flags = ("--replicas-max-per-node", str(max(limit + 1, -(-replicas // usable))))
            warning = "Replicas on one node fail together, and share its local volumes."
            if not self.shares_data:
                yield Remedy(node, "per node", problem, "allow more replicas per node", flags, warning=warning)
            yield from self._fewer(node, "per node", problem)
        elif test != "volumes":
            yield (remedy := self._size(node, test) if test in ("cpu", "memory") else self._generic(node, test))
            yield from self._fewer(node, "resources", remedy.problem)

    def _fewer(self, node: Node, obstacle: Obstacle, problem: str) -> Iterator[Remedy]:
        if 0 < self.placed < (self.service.replicas or 0) and not self.service.is_job:
            yield Remedy(node, obstacle, problem, "run only the replicas that fit", ("--replicas", str(self.placed)))

    def _closest(self, node: Node, wanted: Constraint) -> tuple[float, str, str]:
        """Returns the likeness, key and value of what a constraint that no node meets may have meant."""
        pairs = attributes(node).items() if wanted.equal and wanted in self.unmet else ()
        return max(((_likeness(node, wanted, key, value), key, value) for key, value in pairs), default=(0, "", ""))

    def _constraint(self, node: Node, wanted: Constraint) -> Iterator[Remedy]:
        remove, former = ("--constraint-rm", self.written[wanted]), self.former.get(node.id)
        rivals = [one for one in self.written if one != wanted and one.key == wanted.key and one.equal]
        likeness, key, value = self._closest(node, wanted)
        is_label = wanted.equal and wanted.key.lower().startswith(_LABELS) and not rivals
        if wanted not in self.unmet or rivals:
            problem = f"no node meets {listing(list(self.constraints))} at once"
            problem = problem if len(self.constraints) > 1 else f"{node.name} does not meet {wanted.text}"
        elif wanted.key.lower() not in attributes(node) and ".labels." not in wanted.key.lower():
            problem = f"Swarm does not know the constraint key {wanted.key}"
        else:
            problem = f"{'no' if wanted.equal else 'every'} node has the {wanted.subject}"
        if former and satisfies(former, wanted):
            problem = f"{node.name} lost the {wanted.subject} when it joined the swarm again"
            likeness, key, value = wanted.key.lower() == "node.id", "node.hostname", node.hostname
        elif likeness and not rivals:
            subject = Constraint(key, True, value).subject
            problem += f"; {'one' if key == 'node.hostname' else node.name} has the {subject}"
        if likeness and not rivals and re.fullmatch(r"[\w.-]+==[\w:./-]+", meant := f"{key}=={value}"):
            flags = (*remove, "--constraint-add", meant)
            yield Remedy(node, "misspelt", problem, "correct the constraint", flags, warning=self.elsewhere)
        if is_label:
            name, warning = wanted.key[len(_LABELS) :], self.elsewhere
            if old := node.labels.get(name):
                warning += f" Tasks that need {name}={old} leave {node.name}."
            label = ("--label-add", f"{name}={wanted.value}")
            remedy = Remedy(node, "label", problem, "add the label to a node", (), label, warning.strip())
            yield replace(remedy, condition=self._doubt(node))
        if wanted in self.pins:
            yield Remedy(node, "constraint", problem, "pin it to the node that has its data", needs_pin=True)
        elif self.pins or not (is_label and local_data(self.service, self.snapshot)):
            yield Remedy(node, "constraint", problem, "remove the constraint", remove, warning=self.elsewhere)

    def _doubt(self, node: Node) -> str:
        """Returns a condition, unless ``node`` is known to have the service's data, or there is none."""
        service, snapshot = self.service, self.snapshot
        homes = data_nodes(service, snapshot) or {node.id}
        if service.mode.is_global or (node.id in homes and is_located(service, snapshot)):
            return ""
        names = listing([mount.source for mount in local_data(service, snapshot)], 3)
        return f"First make sure that the data in {names} is on {node.name}, or that there is none yet."

    def _shortage(self, node: Node, total: int, amount: Callable[[Resources], int], show: Callable[[int], str]) -> str:
        if total < amount(self.service.resources):
            return f"{node.name} has only {show(total)}"
        held = Counter[str]()
        for task in self.index.tasks_on(node.id):
            if task.holds_resources and (owner := self.snapshot.services.get(task.service_id)):
                name = "its other replicas" if owner.id == self.service.id else owner.name
                held[name] += amount(task.resources or owner.resources)
        holders = listing([name for name, _ in (+held).most_common()], 2) or "stopping tasks"
        return f"{node.name} has {show(max(0, total - reserved(node, self.index, amount)))} left after {holders}"

    def _size(self, node: Node, name: str) -> Remedy:
        is_memory, amount = name == "memory", attrgetter(f"reserve_{name}")
        total, wanted = attrgetter("memory" if is_memory else "nano_cpus"), amount(self.service.resources)
        show = size if is_memory else _cpus
        shortage = self._shortage(node, total(node), amount, show)
        problem = f"it reserves {show(wanted)}{' of memory' * is_memory}, but {shortage}"
        peers = (self.snapshot.nodes[id] for id, failed in self.failed.items() if failed == self.failed[node.id])
        free = [max(0, total(one) - reserved(one, self.index, amount)) for one in peers]
        free = [min(free)] if self.service.mode.is_global else free
        # Running replicas keep their share until the update reaches them. One spare place lets it start first.
        places = max(1, (self.service.replicas or 0) - self.placed) + 1
        least, unit = (2**23, 1024) if is_memory else (125_000_000, 1000)
        sizes = [wanted // unit] * (wanted > 16 * total(node)) + [least << shift for shift in range(16, -1, -1)]
        fitting = (one for one in sizes if least / 2 < one < wanted and sum(room // one for room in free) >= places)
        less = next(fitting, 0)
        flags = (f"--reserve-{name}", f"{less >> 20}M" if is_memory and less else f"{less / 1e9:g}")
        warning = "With a smaller reservation, the task may start on a node that is too small for it."
        return Remedy(node, "resources", problem, "reserve less", flags, warning=warning)

    def _generic(self, node: Node, kind: str) -> Remedy:
        wanted, offered = generic_of(kind)(self.service.resources), dict(node.generic)
        remove, problem = ("--generic-resource-rm", kind), f"it reserves {wanted} {kind}, but "
        if kind in offered:
            problem += self._shortage(node, offered[kind], generic_of(kind), str)
            advice = f"Free a {kind}, or add a node that has one."
        elif near := next((one for one in offered if kind.lower() in one.lower() or one.lower() in kind.lower()), ""):
            flags = (*remove, "--generic-resource-add", f"{near}={wanted}")
            return Remedy(node, "resources", f"{problem}{node.name} calls it {near}", f"reserve {near}", flags)
        else:
            problem += "no eligible node advertises that resource"
            advice = f'If a node has a {kind}, add it to "node-generic-resources" in daemon.json and restart Docker.'
        warning = f"The task then runs without a {kind} of its own."
        return Remedy(node, "resources", problem, "remove the reservation", remove, (), warning, advice)

    def _ports(self, node: Node) -> Iterator[Remedy]:
        taken = {(one.port, one.protocol): one for one in taken_ports(self.service, node, self.index)}
        holder, used = next(iter(taken.values())), {one.port for one in self.index.ports}
        is_own, flags = holder.service_id == self.service.id, list[str]()
        for port in self.service.ports:
            if port.mode == "host" and (port.published, port.protocol) in taken:
                rest = f"target={port.target}" + f",protocol={port.protocol}" * (port.protocol != "tcp")
                free = next(one for one in count(port.published + 8000 * (port.published < 1024)) if one not in used)
                used.add(free)
                new = f"published={port.published},{rest}" if is_own else f"published={free},{rest},mode=host"
                flags += "--publish-rm", f"{rest},mode=host", "--publish-add", new
        if not is_own:
            problem = f"host-mode port {holder.port} is held by {holder.name} on {node.name}"
            advice, warning = f"To keep the port, take it from {holder.name}.", "Clients must use the new port."
            yield Remedy(node, "port", problem, "publish another port", tuple(flags), (), warning, advice)
            return
        problem = f"host-mode port {holder.port} allows one replica per node, and no eligible node is left"
        yield from self._fewer(node, "port", problem)
        if self.service.endpoint_mode == "vip" and not self.shares_data:
            warning = "The program then no longer sees the addresses of its clients."
            yield Remedy(node, "port", problem, "publish through the routing mesh", tuple(flags), warning=warning)

    def _plugin(self, node: Node) -> Remedy:
        required = required_plugins(self.service, self.index)
        kind, name = missing_plugins(node, required)[-1]
        near = get_close_matches(name, [one.name for one in node.plugins if one.type.lower() == kind], 1)
        nodes = self.snapshot.nodes.values()
        everywhere = len(nodes) > 1 and all((kind, name) in missing_plugins(one, required) for one in nodes)
        problem = (
            f"the {kind} driver {name} is not installed or not enabled on {'any node' if everywhere else node.name}"
        )
        problem += f"{f'; {node.name}' if everywhere else ', which'} has {near[0]}" if near else ""
        where = "each node that may run it" if everywhere and len(self.nodes) > 1 and not self.written else node.name
        install = f"run {command_line('docker plugin install', name)} (or enable) on {where}"
        if kind == "log":
            flags = ("--log-driver", near[0] if near else "json-file")
            warning, advice = "This drops the log options.", f"To keep the driver, {install}."
            return Remedy(node, "plugin", problem, "use another log driver", flags, (), warning, advice)
        if kind == "volume" and name in ("nfs", "nfs4", "cifs"):
            install = f"use the volume driver local, with the option type={name}"
        return Remedy(node, "plugin", problem, f"use the {kind} driver {near[0]}" if near else install)


def _cpus(nano: int) -> str:
    return f"{nano / 1e9:g} CPU{'s' * (nano != 10**9)}"


def _likeness(node: Node, wanted: Constraint, key: str, value: str) -> float:
    """Rates from 0 to 1 whether ``key==value`` is what ``wanted`` was meant to say."""
    asked, value = wanted.value.lower(), value.lower().strip("\"'= ")
    if key.lower() != wanted.key.lower() or asked == value:
        if asked != value:
            return 0
        names = (re.sub(r"^((node|engine)s?\.)?(labels?\.)?", "", one.lower()) for one in (key, wanted.key))
        return _similarity(*names) if ".labels." in key else 0.9
    is_meant = {
        "node.id": value.startswith(asked),
        "node.hostname": asked.partition(".")[0] == value.partition(".")[0],
        "node.role": value == "manager" and asked in ("master", "leader"),
        "node.platform.arch": platform_fits(node, (f"/{asked}",)),
    }.get(key, not value or {asked, value} <= {"true", "yes", "1"})
    return 1 if is_meant else _similarity(asked, value)


def _similarity(name: str, other: str) -> float:
    """Names with different numbers, such as db1 and db2, are different on purpose."""
    if re.findall(r"[1-9]\d*", name) != re.findall(r"[1-9]\d*", other):
        return 0
    return ratio if (ratio := SequenceMatcher(None, name, other).ratio()) >= 0.8 else 0

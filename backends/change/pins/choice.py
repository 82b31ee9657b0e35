"""Decides which services to pin to which node, or why that would be wrong."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from operator import attrgetter
from typing import NamedTuple

from backends.change.cli.flag_error import refuse
from backends.change.predict.data.starts import per_node_limit
from backends.change.predict.inspector import Inspector
from backends.change.predict.node_queries import query_nodes
from backends.change.predict.probes import has_bind_source
from backends.change.predict.swarm import node_after
from backends.change.request import Request
from backends.change.service.check import checked_service
from backends.change.service.pinning import constraint_for, names_node, pin_of
from backends.change.service.requests import ServiceUpdate, is_rollback
from backends.change.steps import Compiled, Pin, image_segments
from backends.model import STACK_LABEL, Node, Service, Snapshot
from backends.model.base import PINNED_LABEL
from backends.model.spec import as_object
from backends.state.constraints import matching_nodes, platform_fits
from backends.state.data.current import possible_homes
from backends.state.data.mounts import named_mounts
from backends.state.data.problems import data_problem
from backends.state.data.stores import DataStore, has_pin, store, stores_of
from backends.state.placement import placement_after_update, reserved
from backends.state.relations import relations
from backends.state.slots import has_finished
from backends.util.wording import listing


class PinChoice(NamedTuple):
    pins: list[Pin]
    obstacles: list[str]
    doubts: list[str]
    """Warnings that apply only if the pins are set."""


class _NoPin(Exception):
    """Says why a group of services cannot be pinned."""


class _UnknownHome(_NoPin):
    """The newest data may be on any of several nodes."""


async def choose_pins(
    compiled: Compiled, at_risk: Collection[str], inspector: Inspector, alongside: Sequence[Request]
) -> PinChoice:
    """Covers the command's services, those ``at_risk``, and all that share data with them.

    Raises ``BackendError``, and ``BadCommand`` if pins are requested for data whose node is unknown.
    """
    snapshot, written, choice = inspector.snapshot, written_services(compiled), PinChoice([], [], [])
    removed = {step.parsed.name for step in compiled.writes if step.method == "DELETE"}
    services = {each.name: each for each in snapshot.services.values() if each.id not in removed} | written
    scope = {*at_risk, *written, *(name for name, each in services.items() if each.id in compiled.unchanged)}
    scope -= _unpinned_by(compiled)
    await inspector.read_data([each for group in _groups(scope, services, snapshot) for each in group])
    snapshot, placed = inspector.snapshot, dict[str, list[Service]]()
    left_to_others = {name for request in alongside for name in request.subjects}
    for group in _groups(scope, services, snapshot):  # some volumes may have turned out to be shared
        names = [each.name or "the service" for each in group]
        stores = [data for each in group for _, data in stores_of(each, snapshot) if data.at_risk]
        try:
            node = _home(group, stores, snapshot)
            if node is None:
                node, unchecked = await _new_home(group, stores, placed, scope, inspector)
            else:
                unread = {id for data in stores if data.current and not data.has_history for id in data.unknown}
                unchecked = sorted(each.name for each in _allowed(group[0], snapshot) if each.id in unread - {node.id})
            if unchecked:
                choice.doubts.append(f"Not checked whether {listing(names)} left data on {listing(unchecked)}.")
        except _NoPin as reason:
            if compiled.request.pin_data and isinstance(reason, _UnknownHome):
                retry = "try again once all nodes can be reached (SSH or --via-swarm), or "
                fix = f"{retry * any(data.unknown for data in stores)}add a node.hostname constraint"
                raise refuse(f"Cannot pin {listing(names)}: {reason}", "", fix) from None
            if compiled.request.pin_data or any(each.name in at_risk and not has_pin(each) for each in group):
                choice.obstacles.append(f"Cannot pin {listing(names)}: {reason}.")
            continue
        placed.setdefault(node.id, []).extend(group)
        for each in group:
            if each.name in left_to_others or _is_kept_on(node, each, compiled, snapshot):
                continue
            extra_id = "" if each.name in written else each.id
            if extra_id and (each.is_job or each.has_paused_update or has_finished(each, snapshot)):
                choice.doubts.append(f"{each.name} is not pinned, because any update would start new tasks.")
            else:
                choice.pins.append(
                    Pin(each.name, node.name, constraint_for(node, snapshot), bool(each.stack), extra_id)
                )
    return choice


def _is_kept_on(node: Node, service: Service, compiled: Compiled, snapshot: Snapshot) -> bool:
    """Returns whether a service's constraints will allow only ``node`` after the command.

    A command that does nothing but pin does not rely on a role or label, which another node may get later.
    """
    specs = {target.id: as_object(target.after) for target in compiled.targets if target.kind == "node"}
    nodes = (node_after(each, specs[id]) if id in specs else each for id, each in snapshot.nodes.items())
    only_pins = isinstance(compiled.request, ServiceUpdate) and not compiled.request.options.items
    constraints = [text for text in service.constraints if not only_pins or (names_node(text) and "==" in text)]
    return bool(constraints) and [each.id for each in matching_nodes(nodes, constraints)] == [node.id]


def written_services(compiled: Compiled) -> dict[str, Service]:
    """Returns the services that the command creates or updates, as they will be."""
    services = []
    for step in compiled.writes:
        if step.parsed.collection == "services" and step.body:
            target = compiled.target_of(step)
            spec = as_object(target.result_of(step) if target else step.body)
            services.append(checked_service(spec, target.id if target else "").service)
    return {service.name: service for service in services}


def _unpinned_by(compiled: Compiled) -> set[str]:
    """Returns the services whose pin the user removes on purpose."""
    targets = () if is_rollback(compiled.request) or compiled.request.pin_data else compiled.targets
    return {each.name for each in targets if pin_of(as_object(each.before)) and not pin_of(as_object(each.after))}


def _groups(scope: Collection[str], services: Mapping[str, Service], snapshot: Snapshot) -> Iterator[list[Service]]:
    """Yields the services that local data ties together, directly or through others."""
    services = {name: each for name, each in services.items() if not (each.mode.is_global or each.is_one_off)}
    users, written, seen = dict[str, set[str]](), set[str](), set[str]()
    for service in services.values():
        for source, mount in named_mounts(service):
            users.setdefault(source, set()).add(service.name)
            written.update(() if mount.read_only else (source,))
    for first in sorted(services.keys() & scope):
        group, pending = set[str](), {first} - seen
        while pending:
            seen.add(name := pending.pop())
            for _, data in stores_of(services[name], snapshot):
                group.update(users[data.name] if data.at_risk and data.name in written else ())
            pending = group - seen
        if group:
            yield [services[name] for name in sorted(group)]


def _allowed(service: Service, snapshot: Snapshot) -> list[Node]:
    return matching_nodes(snapshot.nodes.values(), service.constraints)


def _newest(data: DataStore, group: Sequence[Service], snapshot: Snapshot) -> Collection[str]:
    """Returns the IDs of the nodes with the current copy. Raises ``_UnknownHome`` rather than guess among several."""
    singles = (each for each in group if each.replicas == 1 and data.current)
    known = [ids for each in singles if (ids := possible_homes(data, snapshot.services.get(each.id), snapshot))]
    allowed = ({node.id for node in _allowed(each, snapshot)} for each in group)
    ids = set.intersection(*known, *allowed) if known else set()
    if len(ids) > 1:
        nodes = listing(sorted(map(snapshot.node_name, ids)))
        raise _UnknownHome(f"no task shows which of {nodes} has the newest data")
    return ids or data.current


def _home(group: Sequence[Service], stores: Sequence[DataStore], snapshot: Snapshot) -> Node | None:
    """Returns the node that has the group's data; ``None`` if no data is known. Raises ``_NoPin``."""
    written = {name for each in group for name, mount in named_mounts(each) if not mount.read_only}
    stores = [data for data in stores if data.name in written]
    homes = {id for data in stores for id in _newest(data, group, snapshot)}
    # A service that the command stops has no strays afterwards.
    homes |= {stray.home for data in stores for stray in (*data.strays, *store(snapshot, data.name).strays)}
    homes |= {copy.node_id for data in stores for copy in data.copies if copy.in_use}
    homes &= snapshot.nodes.keys()
    if len(homes) > 1:
        left = (data_problem(snapshot.services[each.id], snapshot) for each in group if each.id in snapshot.services)
        choose = next((f"; choose a copy with dnet-tui why {one.service.name}" for one in left if one), "")
        raise _NoPin(f"the data is on several nodes, {listing(sorted(map(snapshot.node_name, homes)))}{choose}")
    node = snapshot.nodes[homes.pop()] if homes else None
    for each in group:
        limit = per_node_limit(each)
        count = each.replicas or snapshot.services.get(each.id, each).replicas or 0  # a stop is not for good
        if limit and not each.is_job and count > limit:
            raise _NoPin(f"the {count} replicas of {each.name} cannot share a node")
        if count > 1 and any(mount.is_per_slot for mount in each.mounts):
            raise _NoPin(f"each replica of {each.name} has its own data, and Swarm cannot pin a single replica")
        if node and (unmet := [text for text in each.constraints if not matching_nodes([node], [text])]):
            raise _NoPin(f"the data is on {node.name}, but {each.name} requires {listing(unmet)}")
        if node and not platform_fits(node, each.platforms):
            raise _NoPin(f"the data is on {node.name}, which cannot run the image of {each.name}")
    return node


async def _new_home(
    group: Sequence[Service],
    stores: Sequence[DataStore],
    placed: Mapping[str, list[Service]],
    scope: Collection[str],
    inspector: Inspector,
) -> tuple[Node, list[str]]:
    """Chooses a node for a group without known data. Also returns the other nodes that may have some.

    The choice ignores the current load, so that a plan and the later command agree. Raises ``_NoPin``.
    """
    snapshot = inspector.snapshot
    fitting = set.intersection(*({node.id for node in placement_after_update(s, snapshot).fitting} for s in group))
    allowed = set.intersection(*({node.id for node in _allowed(each, snapshot)} for each in group))
    binds = {data.name for data in stores if data.kind == "bind"}
    exists = await query_nodes(dict.fromkeys(allowed, binds), partial(has_bind_source, inspector), inspector)
    written = {name for each in group for name, mount in named_mounts(each) if not mount.read_only}
    stores = [data for data in stores if data.name in written]
    unknown = {id for data in stores for id in data.unknown if exists.get((id, data.name)) is not False} & allowed
    used = {name for each in group if (old := snapshot.services.get(each.id)) for name, _ in named_mounts(old)}
    nodes = [
        node
        for node in map(snapshot.nodes.__getitem__, fitting)
        if all(exists.get((node.id, path)) is not False for path in binds)
        if _has_room(node, [*group, *placed.get(node.id, ())], snapshot)
    ]
    if not nodes:
        raise _NoPin("no node can run all the tasks")
    images = await query_nodes(
        {node.id: {each.image for each in group if "@" not in each.image} for node in nodes},
        lambda image, id: inspector.read(f"/images/{image_segments(image)}/json", id),
        inspector,
    )
    scores = Counter(id for (id, _), answer in (*exists.items(), *images.items()) if answer)
    pins = Counter(each.labels.get(PINNED_LABEL) for each in snapshot.services.values() if each.name not in scope)

    def rank(node: Node) -> tuple[int, bool, int, str]:
        load = pins[constraint_for(node, snapshot)] + len(placed.get(node.id, ()))
        # The files beside a Compose file are on this node.
        return -scores[node.id], bool(binds & written) and node.id != snapshot.node_id, load, node.name

    node = min(nodes, key=rank)
    unchecked = sorted(map(snapshot.node_name, unknown - {node.id}))
    new_stacks = {each.stack for each in group if each.stack} - {each.stack for each in snapshot.services.values()}
    ran_before = used & written or any(v.labels.get(STACK_LABEL) in new_stacks for v in snapshot.volumes.values())
    if unchecked and (ran_before or any(map(inspector.is_silent, unknown))):
        possible = sorted(map(snapshot.node_name, unknown))
        raise _UnknownHome(f"no task shows where the data is, and it may be on {listing(possible)}")
    return node, unchecked


def _has_room(node: Node, services: Sequence[Service], snapshot: Snapshot) -> bool:
    """Running services are among the node's reservations already."""
    index = relations(snapshot)
    services = [
        s for s in services if not any(t.holds_resources and t.node_id == node.id for t in index.tasks_of(s.id))
    ]
    ports = [(p.published, p.protocol) for each in services for p in each.ports if p.mode == "host" and p.published]
    return len(ports) == len(set(ports)) and all(
        sum(amount(each.resources) * (each.replicas or 0) for each in services)
        <= max(0, total - reserved(node, index, amount))
        for amount, total in ((attrgetter("reserve_memory"), node.memory), (attrgetter("reserve_cpu"), node.nano_cpus))
    )

"""Checks ``docker service`` commands for settings that the engine would reject, or that would keep tasks from running.

The service's name, ports, networks, mounts, drivers and placement are checked against the current state of the swarm.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import msgspec

from backends.change.cli.flag_error import BadCommand, Example
from backends.change.cli.image_reference import reference_error
from backends.change.diagnostic import Diagnostic, DiagnosticLevel, as_diagnostic, choose_from, error, note, warning
from backends.change.names import check_name, find_service, found, unknown
from backends.change.request import Request
from backends.change.service.compile import new_spec
from backends.change.service.defaults import POINTERS, SINCE
from backends.change.service.mounts import MOUNT_TYPES, check_versions
from backends.change.service.parts import CONTAINER, RESOURCES, Path
from backends.change.service.requests import ServiceCreate, ServiceRemove, ServiceRollback, ServiceScale, ServiceUpdate
from backends.change.verb import CheckContext
from backends.model import Kind, Mode, Network, Node, Service, Snapshot
from backends.model.spec import Spec, nested
from backends.model.wire import decode
from backends.state.constraints import loose_constraint, parse_constraint, satisfies
from backends.state.placement import placement, placement_after_update
from backends.state.ports import PublishedAt
from backends.state.relations import relations
from backends.util.wording import listing, plural

#: Placeholder ID for a service that does not exist yet.
_NEW = "new"
_CONSTRAINT_KEYS = ("node.id", "node.hostname", "node.role", "node.ip", "node.platform.os", "node.platform.arch")
#: Templates such as ``{{.Task.Slot}}``: each task has its own value.
_TEMPLATE = re.compile(r"\{\{.*?\}\}")
_VOLUME = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.-]+")
_ABSOLUTE = ("/", "{{")


@dataclass(frozen=True, slots=True)
class CheckedService:
    """A service to be validated, as it would be after ``docker service create`` or ``update``. Holds both the raw spec
    and the parsed service.
    """

    spec: Spec
    service: Service
    updating: bool

    def flag(self, name: str) -> str:
        """Returns the name of a repeatable flag as the command being checked spells it, for use in error messages.

        ``service update`` appends ``-add``, as in ``network-add``. ``service create`` uses the name unchanged.
        """
        return f"{name}-add" if self.updating else name


def checked_service(spec: Spec, id: str = "", updating: bool = False) -> CheckedService:
    body = msgspec.json.encode([{"ID": id or _NEW, "Spec": spec}])
    return CheckedService(spec, decode.services(body)[0], updating)


def _check_spec(checked: CheckedService, snapshot: Snapshot, api_version: str) -> Iterator[Diagnostic]:
    yield from _identity(checked, snapshot)
    yield from _ports(checked, snapshot)
    yield from _networks(checked, snapshot)
    yield from _mounts(checked, snapshot, api_version)
    yield from _swap(checked.spec)
    yield from _log_driver(checked, snapshot)
    yield from _placement(checked, snapshot)
    for message in ignored_settings(checked.spec, checked.service, snapshot):
        yield warning(
            message, checked.flag("constraint"), "use a constraint that excludes old engines, or upgrade them"
        )


def _identity(checked: CheckedService, snapshot: Snapshot) -> Iterator[Diagnostic]:
    name = checked.service.name
    if name:
        yield from check_name(name, "name")
        if any(s.name == name and s.id != checked.service.id for s in snapshot.services.values()):
            yield error(f"service {name} already exists", "name", "use another name, or docker service update")
    image = str(nested(checked.spec, *CONTAINER, "Image") or "")
    image = image.partition("@")[0] or image
    problem = reference_error(image)
    if problem:
        message = f'"{image}" is not a valid repository/tag: {problem}'
        yield error(message, "image" if checked.updating else "IMAGE", "lower case, such as nginx:1.27")


def next_free_port(start: int, protocol: str, ports: Sequence[PublishedAt]) -> int:
    """Returns the lowest free port number that is at least ``start``. Returns 0 if no such port is free.

    ``ports`` lists the ports that are already published.
    """
    held = {p.port for p in ports if p.protocol == protocol}
    return next((n for n in range(max(start, 1), 65536) if n not in held), 0)


def _ports(checked: CheckedService, snapshot: Snapshot) -> Iterator[Diagnostic]:
    flag = checked.flag("publish")
    others = [p for p in relations(snapshot).ports if not p.service_id or p.service_id != checked.service.id]
    seen: set[tuple[int, str, str]] = set()
    for port in checked.service.ports:
        key = (port.published, port.protocol, port.mode)
        shown = f"{port.published}/{port.protocol}" if port.protocol != "tcp" else str(port.published)
        if not port.target:
            yield error("A published port needs a target port.", flag, Example("such as 8080:80"))
        if port.mode == "ingress" and checked.service.endpoint_mode == "dnsrr":
            message = "port published with ingress mode can't be used with dnsrr mode"
            yield error(message, flag, f"use published={port.published},target={port.target},mode=host")
        if not port.published:
            continue
        if key in seen:
            yield error(f"Port {shown} is published twice.", flag, "publish each port once")
        seen.add(key)
        for other in others:
            if (other.port, other.protocol) == (port.published, port.protocol):
                free = next_free_port(other.port, other.protocol, others)
                suggestion = f"{free} is free" if free else "use another port"
                yield from _port_conflict(checked.service, port.mode, shown, other, snapshot, flag, suggestion)


def taken_ports(spec: Spec, others: Mapping[str, Spec]) -> Iterator[Diagnostic]:
    """Yields errors for the ports that the service spec ``spec`` cannot publish.

    For example, another service may already publish the same port. ``others`` holds the specs of the swarm's other
    services, by service ID.
    """
    services = (checked_service(other, id).service for id, other in others.items())
    snapshot = Snapshot(services={service.id: service for service in services})
    return (
        diagnostic
        for diagnostic in _ports(checked_service(spec), snapshot)
        if diagnostic.severity is DiagnosticLevel.ERROR
    )


def _port_conflict(
    service: Service, mode: str, shown: str, other: PublishedAt, snapshot: Snapshot, flag: str, suggestion: str
) -> Iterator[Diagnostic]:
    nodes = [snapshot.nodes[i].name for i in other.node_ids if i in snapshot.nodes]
    where = f" on {listing(nodes, 3)}" if nodes else ""
    if other.mode == "container":
        yield warning(f"Port {shown} is in use by container {other.name}{where}.", flag, suggestion)
    elif mode == "ingress" or other.mode == "ingress":
        how = " in host mode" if other.mode == "host" else ""
        yield error(f"{shown} is published by {other.name}{how}", flag, suggestion)
    elif service.mode.is_global or len(nodes) + (service.replicas or 1) > len(snapshot.nodes):
        message = f"Port {shown} is in use by {other.name} in host mode{where}: tasks would wait for a free port."
        yield warning(message, flag, suggestion)


def _networks(checked: CheckedService, snapshot: Snapshot) -> Iterator[Diagnostic]:
    flag, index = checked.flag("network"), relations(snapshot)
    usable = choose_from(listing(sorted(n.name for n in snapshot.networks.values() if n.is_swarm and not n.ingress)))
    for attachment in checked.service.networks:
        network = index.network(attachment.target)
        if network is None:
            if Kind.NETWORK in snapshot.listed and attachment.target not in snapshot.networks:
                yield error(f"network {attachment.target} not found", flag, usable or "create it first")
        elif network.ingress:
            yield error("Service cannot be explicitly attached to the ingress network", flag, "publish a port instead")
        elif not network.is_swarm and network.name not in ("host", "bridge", "none"):
            message = (
                f"The network {network.name} cannot be used with services. Only networks scoped to the swarm can be "
                "used, such as those created with the overlay driver."
            )
            yield error(message, flag, usable)
        elif network.driver == "overlay":
            yield from _addresses(checked.service, network, snapshot, flag)


def _addresses(service: Service, network: Network, snapshot: Snapshot, flag: str) -> Iterator[Diagnostic]:
    if not network.subnets:
        message = f"{network.name} was never allocated a subnet: tasks on it would stay in state New."
        yield error(message, flag, "remove it and create it again with --subnet")
        return
    free = relations(snapshot).addresses(network).free
    before = snapshot.services.get(service.id)
    count = service.replicas if service.replicas is not None else len(snapshot.nodes)
    # A new service needs one more address, for its virtual IP.
    needed = count + 1 if before is None else count - (before.replicas or 0)
    if free is not None and needed > free:
        message = f"{network.name} has {plural(free, 'free address', 'free addresses')}, and {needed} are needed."
        yield warning(f"{message} The remaining tasks would wait.", flag, "use a network with a larger subnet")


def _mounts(checked: CheckedService, snapshot: Snapshot, api_version: str) -> Iterator[Diagnostic]:
    flag, several = checked.flag("mount"), len(snapshot.nodes) > 1
    seen: set[str] = set()
    for mount in nested(checked.spec, *CONTAINER, "Mounts") or ():
        kind, source, target = (str(mount.get(key, "")) for key in ("Type", "Source", "Target"))
        yield from check_versions(mount, api_version, flag)
        if nested(mount, "BindOptions", "CreateMountpoint"):
            message = "Docker 29.7 and older ignore bind-create-src in services."
            yield warning(message, flag, f"create {source} on the nodes first")
        if target in seen:
            yield error(f"ContainerSpec: duplicate mount point: {target}", flag, "use each target once")
        seen.add(target)
        if kind not in MOUNT_TYPES:
            yield error(f'invalid MountType: "{kind}"', flag, choose_from(listing(MOUNT_TYPES, 8)))
        elif kind != "npipe" and not target.startswith(_ABSOLUTE):
            yield error(
                f"invalid mount target, must be an absolute path: {target}", flag, f"use /{target.lstrip('./')}"
            )
        if kind == "bind" and not source.startswith(_ABSOLUTE):
            text = f"{source or 'An empty source'} is not an absolute path: no task would start."
            yield error(text, flag, "use an absolute path, such as /srv/data")
        elif kind == "bind" and several:
            yield note(f"{source} must exist on every node that runs a task.", flag)
        elif kind == "volume" and source and not _VOLUME.fullmatch(_TEMPLATE.sub("00", source)):
            hint = "use two or more letters, digits, . _ or -"
            yield error(f'"{source}" includes invalid characters for a volume name', flag, hint)
        elif kind == "volume" and several and source:
            yield from _volume(mount, source, snapshot, flag)
        if kind == "tmpfs" and source:
            yield error("ContainerSpec: source must not be specified for tmpfs", flag, "omit source")


def _swap(spec: Spec) -> Iterator[Diagnostic]:
    resources = nested(spec, *RESOURCES) or {}
    if resources.get("SwapBytes") is not None and not nested(resources, "Limits", "MemoryBytes"):
        yield error("memory swap provided, but no memory-limit was set", "memory-swap", "add --limit-memory")
    if not -1 <= (resources.get("MemorySwappiness") or 0) <= 100:
        yield error("Swappiness is out of range: no task would start.", "memory-swappiness", "use 0 to 100, or -1")


def _volume(mount: Spec, source: str, snapshot: Snapshot, flag: str) -> Iterator[Diagnostic]:
    config = nested(mount, "VolumeOptions", "DriverConfig") or {}
    driver = str(config.get("Name") or "local")
    missing = list(_missing_plugin("volume", driver, snapshot, flag))
    if missing:
        yield from missing
    elif driver == "local" and not config.get("Options"):
        yield note(f"Each node has its own volume {source}: tasks on different nodes do not share data.", flag)


def _log_driver(checked: CheckedService, snapshot: Snapshot) -> Iterator[Diagnostic]:
    if checked.service.log_driver not in ("", "none"):
        yield from _missing_plugin("log", checked.service.log_driver, snapshot, "log-driver")


def _missing_plugin(kind: str, driver: str, snapshot: Snapshot, flag: str) -> Iterator[Diagnostic]:
    have = {p.name.partition(":")[0] for n in snapshot.nodes.values() for p in n.plugins if p.type.lower() == kind}
    if have and driver.partition(":")[0] not in have:
        message = f"No node has the {kind} driver {driver}: tasks would stay pending."
        yield error(message, flag, choose_from(listing(sorted(have), 8)))


def _corrected(text: str) -> str:
    """Suggests the constraint that text without a valid operator, such as ``storage=nvme``, probably means."""
    typed = loose_constraint(text)
    if typed is None:
        return Example("such as node.role==worker")
    if typed.is_valid:
        return f"use {typed.text}"
    return f"use {'node' if f'node.{typed.key.lower()}' in _CONSTRAINT_KEYS else 'node.labels'}.{typed.text}"


def _placement(checked: CheckedService, snapshot: Snapshot) -> Iterator[Diagnostic]:
    flag, nodes = checked.flag("constraint"), list(snapshot.nodes.values())
    constraints = {text: parse_constraint(text) for text in checked.service.constraints}
    for text, constraint in constraints.items():
        if constraint is None or not constraint.key:
            yield error("constraint expected one operator from ==, !=", flag, _corrected(text))
            continue
        if not constraint.is_valid:
            message = f"No node can match {text}: {constraint.key} is not a valid constraint key."
            yield error(message, flag, choose_from(listing((*_CONSTRAINT_KEYS[:3], "node.labels.NAME"))))
        elif nodes and not any(satisfies(node, constraint) for node in nodes):
            yield warning(f"{text} matches none of {plural(len(nodes), 'node')}: tasks would stay pending.", flag)
    if not nodes or None in constraints.values():
        return
    old = snapshot.services.get(checked.service.id)
    adds_no_task = old is not None and old.running and old.replicas == checked.service.replicas
    where = (placement_after_update if adds_no_task else placement)(checked.service, snapshot)
    if not where.fitting:
        message = f"No node can run a task now: {where.summary}."
        yield Diagnostic(
            message, flag if constraints else "", DiagnosticLevel.WARNING, unschedulable=checked.service.name
        )


def create(request: ServiceCreate, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    try:
        build = new_spec(request, context.env)
    except BadCommand as failure:
        yield from map(as_diagnostic, failure.errors)
        return
    if build.networks:
        build.task["Networks"] = build.networks
    yield from build.warnings
    yield from _check_spec(checked_service(build.spec), snapshot, context.env.api_version)


def update(
    request: ServiceUpdate | ServiceScale | ServiceRollback, snapshot: Snapshot, context: CheckContext
) -> Iterator[Diagnostic]:
    """Checks ``service update``, ``scale`` and ``rollback``; omits problems that the service already had."""
    yield from unknown(request.subjects, snapshot, Kind.SERVICE)
    if context.before is None or context.after is None:
        return
    service = find_service(snapshot, str(context.after.get("Name", "")))
    old, new = (
        _check_spec(
            checked_service(spec, service.id if service else "", updating=True), snapshot, context.env.api_version
        )
        for spec in (context.before, context.after)
    )
    existing = {finding.message for finding in old}
    yield from (finding for finding in new if finding.message not in existing)


def scale(request: ServiceScale, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Checks that the services named in ``docker service scale`` can be scaled; global services cannot.

    Also runs the checks for ``docker service update``.
    """
    for service in _services(request, snapshot):
        if service.mode not in (Mode.REPLICATED, Mode.REPLICATED_JOB):
            message = f"{service.name} is {service.mode}: it runs one task on each node that its constraints allow."
            yield error(message, "SERVICE", "change its constraints")
    yield from update(request, snapshot, context)


def rollback(
    request: ServiceUpdate | ServiceRollback, snapshot: Snapshot, context: CheckContext
) -> Iterator[Diagnostic]:
    for service in _services(request, snapshot):
        if not service.previous_image:
            yield error(f"{service.name} has no previous spec to roll back to.", "SERVICE", "use docker service update")
    yield from update(request, snapshot, context)


def remove(request: ServiceRemove, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Reports the services in a ``docker service rm`` command that do not exist."""
    return unknown(request.subjects, snapshot, Kind.SERVICE)


def _services(request: Request, snapshot: Snapshot) -> list[Service]:
    return found(find_service, request.subjects if Kind.SERVICE in snapshot.listed else (), snapshot)


#: The Docker release that introduced an API version.
_RELEASES = {"1.37": "18.03", "1.40": "19.03", "1.41": "20.10", "1.44": "25", "1.45": "26", "1.46": "27", "1.52": "29"}
#: Flags and mount options by API field. A field that no flag sets keeps its API name.
_FLAGS = {
    "Init": "--init",
    "Sysctls": "--sysctl",
    "CapabilityAdd": "--cap-add",
    "CapabilityDrop": "--cap-drop",
    "Ulimits": "--ulimit",
    "Limits.Pids": "--limit-pids",
    "Healthcheck.StartInterval": "--health-start-interval",
    "VolumeOptions.Subpath": "--mount volume-subpath",
    "OomScoreAdj": "--oom-score-adj",
    "Resources.SwapBytes": "--memory-swap",
    "Resources.MemorySwappiness": "--memory-swappiness",
}


def ignored_settings(spec: Spec, service: Service, snapshot: Snapshot) -> Iterator[str]:
    """Yields a warning for each service setting that a node would ignore because its Docker version is too old.

    Only nodes that could run the service are checked.
    """
    used = [path for path in SINCE if "Placement" not in path and _is_set(spec, path)]  # the managers place tasks
    nodes = placement(service, snapshot).fitting if used else ()
    for path in used:
        release = _RELEASES[SINCE[path]]
        if old := [node.name for node in nodes if _is_older(node, release)]:
            field = ".".join(path[-2:]).removeprefix("ContainerSpec.")
            setting = _FLAGS.get(field, field)
            whose = f" of {service.name}" if service.name else ""
            yield f"{setting}{whose} needs Docker {release}: tasks on {listing(old)} run without it."


def _is_set(spec: Spec, path: Path) -> bool:
    return nested(spec, *path) is not None if path in POINTERS else _has_value(spec, path)


def _has_value(value: Any, path: Path) -> bool:
    if isinstance(value, list) and path:
        return any(_has_value(member, path) for member in value)
    return bool(value) and (not path or _has_value(value.get(path[0]), path[1:]))


def _is_older(node: Node, release: str) -> bool:
    """Returns whether a node's Docker version is older than ``release``.

    An engine without a version number, such as a development build, is assumed to be new.
    """
    version = re.match(r"v?(\d+)\.(\d+)", node.engine_version)
    return version is not None and (int(version[1]), int(version[2])) < tuple(map(int, release.split(".")))

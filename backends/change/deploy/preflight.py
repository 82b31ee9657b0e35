"""Checks that the tasks of a planned deploy will be able to start.

Swarm reports a missing image or bind mount source only when it starts a task. These checks find such problems before
the deploy. The deploy is refused only if a service is certain not to run. All other problems are warnings.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain

from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.diagnostic import Diagnostic, DiagnosticLevel, error, format_diagnostic, warning
from backends.change.predict.inspector import Inspector
from backends.change.predict.node_queries import not_checked, query_nodes
from backends.change.predict.probes import has_bind_source
from backends.change.service.check import checked_service
from backends.change.service.images import check_images
from backends.change.service.parts import CONTAINER
from backends.change.steps import Compiled
from backends.model import Node, Service, Snapshot
from backends.model.spec import Spec, as_object, nested
from backends.state.placement import Placement, placement
from backends.state.remedies import remedies
from backends.util.quoting import command_line
from backends.util.wording import listing, size

#: A problem, and the path of its key below the service's entry in the Compose file.
_Located = tuple[Diagnostic, tuple[str | int, ...]]
#: Placement checks that a node may fail now but pass later.
_TEMPORARY = ("up", "availability", "plugins")
_EMPTY = "; if another node has its data, use dnet-tui move instead"


@dataclass(frozen=True, slots=True)
class _PlannedService:
    """A service that the deploy creates or changes."""

    spec: Spec
    where: Placement
    """The nodes on which the service's tasks could run, ignoring the resources that other tasks have reserved."""

    @property
    def service(self) -> Service:
        return self.where.service

    @property
    def mounts(self) -> list[Spec]:
        return list(nested(self.spec, *CONTAINER, "Mounts") or ())

    @property
    def sizes(self) -> set[str]:
        """The names of the resources that a node must have enough of to run the service.

        These are ``cpu``, ``memory`` and any generic resources that the service reserves, such as GPUs.
        """
        return {"cpu", "memory", *(kind for kind, _ in self.service.resources.reserve_generic)}

    @property
    def failures(self) -> list[tuple[Node, set[str]]]:
        """Each node, with the names of the placement checks that it fails for this service, such as ``memory``.

        Checks that may pass later are left out, such as whether the node is up.
        """
        return [
            (v.node, {t.name for t in v.tests if t.passed is False and t.name not in _TEMPORARY})
            for v in self.where.nodes
        ]

    @property
    def candidates(self) -> list[Node]:
        """The nodes that can run the service now, or may be able to later.

        The resources reported for a node that is down may be out of date. Such a node is therefore included even if it
        seems to have too few resources for the service.
        """
        return [
            node for node, failed in self.failures if not failed or (failed <= self.sizes and node.state != "ready")
        ]

    @property
    def binds(self) -> dict[str, int]:
        """Maps the host path of each of the service's bind mounts to its index in ``mounts``.

        Paths with a template such as ``{{.Task.Slot}}`` are left out, since they differ from task to task.
        """
        sources = ((mount.get("Source", ""), n) for n, mount in enumerate(self.mounts) if mount.get("Type") == "bind")
        return {source: index for source, index in sources if "{{" not in source}


async def preflight(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Checks that the services of a planned deploy can run: their placement, images, bind mounts and ports.

    Returns ``compiled`` with warnings added for possible problems. If a service is certain not to run, raises a
    ``BadCommand`` that lists every reason.
    """
    services = _planned_services(compiled, inspector.snapshot)
    sources: dict[str, set[str]] = {}
    for each in services:
        for node in each.where.fitting if each.binds else ():
            sources.setdefault(node.id, set()).update(each.binds)
    results = await query_nodes(sources, partial(has_bind_source, inspector), inspector)
    problems = [
        (each.service.name, problem, keys)
        for each in services
        for problem, keys in chain(_values(each), _placement(each), _mounts(each, results))
    ]
    compiled, of_images = await check_images(compiled, inspector)
    problems += [(name, problem, ("image",)) for name, problem in of_images]

    errors: list[FlagError] = []
    warnings: list[str] = []
    for name, problem, keys in problems:
        short = name.removeprefix(f"{compiled.request.subjects[0]}_")
        position = compiled.stack.locate(name, *keys) if compiled.stack is not None else None
        located = FlagError(f"service {short}: {problem.message}", suggestion=problem.suggestion, file=position)
        if problem.severity is DiagnosticLevel.ERROR:
            errors.append(replace(located, suggestion=f"{located.suggestion}; --skip-checks deploys anyway"))
        else:
            warnings.append(format_diagnostic(located))
    if errors:
        raise BadCommand(*errors)
    warnings += not_checked(
        (inspector.snapshot.node_name(id), f"bind source {source}")
        for id in sources
        for source in sources[id]
        if results.get((id, source)) is None
    )
    return replace(compiled, warnings=(*compiled.warnings, *warnings))


def _planned_services(compiled: Compiled, snapshot: Snapshot) -> list[_PlannedService]:
    """Returns the services that a deploy creates or changes, except those with 0 replicas."""
    specs = [as_object(step.body) for step in compiled.writes if step.path == "/services/create"]
    specs += [as_object(t.after) for t in compiled.changed if t.kind == "service"]
    # Other tasks come and go, and this deploy may stop some, so only a node's whole capacity is a certain limit.
    idle = Snapshot(nodes=snapshot.nodes)
    return [
        _PlannedService(spec, placement(checked_service(spec).service, idle))
        for spec in specs
        if snapshot.nodes and nested(spec, "Mode", "Replicated", "Replicas") != 0
    ]


def _values(planned: _PlannedService) -> Iterator[_Located]:
    """Yields errors for settings that the engine accepts but that keep every task from starting: a relative mount
    target, or a port above 65535.
    """
    for index, mount in enumerate(planned.mounts):
        target = str(mount.get("Target", ""))
        if not target.startswith(("/", "{{")) and all(node.os == "linux" for node in planned.where.fitting):
            yield (
                error(f"the mount target {target} is not an absolute path", suggestion="start it with /"),
                ("volumes", index),
            )
    for port in planned.service.ports:
        if (number := max(port.published, port.target)) > 65535:
            yield error(f"{number} is not a port", suggestion="use 1 to 65535"), ("ports",)


def _placement(planned: _PlannedService) -> Iterator[_Located]:
    where, service = planned.where, planned.service
    if where.fitting:
        return
    failures, sizes = planned.failures, planned.sizes
    if planned.candidates:
        yield warning(f"no node can run a task now, so its tasks will wait: {where.summary}"), ("deploy",)
    elif matching := [node for node, failed in failures if failed <= sizes]:
        largest = max(matching, key=lambda node: (node.memory, node.nano_cpus))
        message = (
            f"no eligible node is large enough for its reservations: {largest.name} has {largest.nano_cpus / 1e9:g} "
            f"CPUs and {size(largest.memory)}"
            if all(failed <= {"cpu", "memory"} for _, failed in failures if failed <= sizes)
            else f"no eligible node has the resources that it reserves: {where.summary}"
        )
        yield error(message, suggestion="reserve less"), ("deploy", "resources", "reservations")
    elif any(failed - sizes == {"platform"} for _, failed in failures):
        message = f"its image is for {listing(service.platforms)}, which no eligible node runs"
        yield error(message, suggestion="use an image for the platform of the nodes"), ("image",)
    else:
        idle = Snapshot(nodes={verdict.node.id: verdict.node for verdict in where.nodes})
        label = next(
            (one.command for one in remedies(where, idle) if one.obstacle == "label" and not one.service_command), ""
        )
        fix = f"change them, or run {label}" if label else "change them"
        message = f"no node meets its constraints: {where.summary}"
        yield error(message, suggestion=fix), ("deploy", "placement", "constraints")


def _mounts(planned: _PlannedService, results: Mapping[tuple[str, str], bool | None]) -> Iterator[_Located]:
    nodes = planned.where.fitting
    for source, index in planned.binds.items():
        if not (lacking := [node.name for node in nodes if results.get((node.id, source)) is False]):
            continue
        fix = f"create it there (for a directory: {command_line('mkdir -p', source)})"
        if len(lacking) == len(planned.candidates):
            message = f"the bind source {source} does not exist on any node that may run it ({listing(lacking)})"
            yield error(message, suggestion=f"{fix}, or use a volume or a config{_EMPTY}"), ("volumes", index)
        else:
            message = f"the bind source {source} does not exist on {listing(lacking)}, where its tasks would fail"
            has_data = not (planned.mounts[index].get("ReadOnly") or planned.service.mode.is_global)
            keep = "add a placement constraint for the node that has its data"
            yield (
                warning(message, suggestion=keep if has_data else f"{fix}, or add a placement constraint"),
                ("volumes", index),
            )

"""Checks that the tasks of a planned deploy will be able to start.

Swarm reports a missing image or bind mount source only when it starts a task. These checks find such problems before
the deploy. The deploy is refused only if a service is certain not to run. All other problems are warnings.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain

from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.deploy.probes import Need, NodeResults, RegistryResult, query_nodes, query_registry
from backends.change.diagnostic import Diagnostic, Severity, error, format_diagnostic, warning
from backends.change.predict.inspector import Inspector
from backends.change.service.check import checked_service
from backends.change.service.parts import CONTAINER
from backends.change.spec import Spec, as_object, nested
from backends.change.steps import Compiled
from backends.model import STACK_LABEL, Node, Service, Snapshot
from backends.quoting import command_line
from backends.state.placement import Placement, placement
from backends.state.wording import listing, short_image, size

#: A problem, and the path of its key below the service's entry in the Compose file.
_Located = tuple[Diagnostic, tuple[str | int, ...]]
#: Placement checks that a node may fail now but pass later.
_TEMPORARY = ("up", "availability", "plugins")


@dataclass(frozen=True, slots=True)
class _PlannedService:
    """A service that the deploy creates or changes."""

    spec: Spec
    before: Spec | None
    where: Placement
    """The nodes on which the service's tasks could run, ignoring the resources that other tasks have reserved."""

    @property
    def service(self) -> Service:
        return self.where.service

    @property
    def image(self) -> str:
        return str(nested(self.spec, *CONTAINER, "Image") or "")

    @property
    def is_resolved(self) -> bool:
        """Whether the image was found in its registry. In that case the service spec has the image's digest and
        platforms.
        """
        return "@" in self.image and bool(self.service.platforms)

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
    resolves = compiled.request.options.text("resolve-image") != "never"
    needs: dict[str, set[Need]] = {}
    for each in services:
        wanted = {Need("bind", source) for source in each.binds}
        wanted |= {Need("image", each.image)} if resolves and not each.is_resolved else set()
        for node in each.where.fitting if wanted else ():
            needs.setdefault(node.id, set()).update(wanted)
    results = await query_nodes(needs, inspector)
    # The registry lookup of these images has already failed, perhaps slowly. Repeat it to learn why only if some node
    # may have to pull the image.
    images = sorted(
        {n.name for id in needs for n in needs[id] if n.kind == "image" and not results.get((id, n))},
    )
    sends_login = compiled.request.options.flag("with-registry-auth")
    replies = await asyncio.gather(*(query_registry(image, inspector.engine, sends_login) for image in images))
    registry = dict(zip(images, replies, strict=True))

    errors: list[FlagError] = []
    warnings: list[str] = []
    for each in services:
        name = each.service.name
        short = name.removeprefix(f"{nested(each.spec, 'Labels', STACK_LABEL)}_")
        for problem, keys in chain(
            _values(each), _placement(each), _mounts(each, results), _image(each, results, registry)
        ):
            position = compiled.stack.locate(name, *keys) if compiled.stack is not None else None
            located = FlagError(f"service {short}: {problem.message}", suggestion=problem.suggestion, file=position)
            if problem.severity is Severity.ERROR:
                errors.append(replace(located, suggestion=f"{located.suggestion}; --skip-checks deploys anyway"))
            else:
                warnings.append(format_diagnostic(located))
    if errors:
        raise BadCommand(*errors)
    warnings += _unchecked(needs, results, inspector.snapshot)
    return replace(compiled, warnings=(*compiled.warnings, *warnings))


def _planned_services(compiled: Compiled, snapshot: Snapshot) -> list[_PlannedService]:
    """Returns the services that a deploy creates or changes, except those with 0 replicas."""
    specs: list[tuple[Spec, Spec | None]] = [
        (as_object(step.body), None) for step in compiled.writes if step.path == "/services/create"
    ]
    specs += [(as_object(t.after), as_object(t.before)) for t in compiled.changed if t.kind == "service"]
    # Other tasks come and go, and this deploy may stop some, so only a node's whole capacity is a certain limit.
    idle = Snapshot(nodes=snapshot.nodes)
    return [
        _PlannedService(spec, before, placement(checked_service(spec).service, idle))
        for spec, before in specs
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
        label = next((remedy.command for remedy in where.remedies if "--label-add" in remedy.command), "")
        fix = f"change them, or run {label}" if label else "change them"
        message = f"no node meets its constraints: {where.summary}"
        yield error(message, suggestion=fix), ("deploy", "placement", "constraints")


def _mounts(planned: _PlannedService, results: NodeResults) -> Iterator[_Located]:
    nodes = planned.where.fitting
    for source, index in planned.binds.items():
        if not (lacking := _lacking(Need("bind", source), nodes, results)):
            continue
        fix = f"create it there (for a directory: {command_line('mkdir -p', source)})"
        if len(lacking) == len(planned.candidates):
            message = f"the bind source {source} does not exist on any node that may run it ({listing(lacking)})"
            yield error(message, suggestion=f"{fix}, or use a volume or a config"), ("volumes", index)
        else:
            message = f"the bind source {source} does not exist on {listing(lacking)}, where its tasks would fail"
            yield warning(message, suggestion=f"{fix}, or add a placement constraint"), ("volumes", index)


def _image(
    planned: _PlannedService, results: NodeResults, registry: Mapping[str, RegistryResult]
) -> Iterator[_Located]:
    image, nodes, name = planned.image, planned.where.fitting, short_image(planned.image)
    need, reply = Need("image", image), registry.get(image)
    if reply in (None, RegistryResult.FOUND) or all(results.get((node.id, need)) for node in nodes):
        return
    if reply is RegistryResult.NEEDS_LOGIN:
        message = f"{name} can be pulled only with your registry login, which this deploy does not send to the nodes"
        yield warning(message, suggestion="add --with-registry-auth"), ("image",)
        return
    cause, fix = {
        RegistryResult.MISSING: (f"the registry has no image {name}", "correct the name or the tag, or push the image"),
        RegistryResult.DENIED: (
            f"the registry denies access to {name}, or has no such repository",
            "correct the name, or run docker login and add --with-registry-auth",
        ),
    }.get(reply, (f"the registry of {name} cannot be reached", ""))
    lacking = _lacking(need, nodes, results)
    # An existing service may have stored credentials, which cannot be read.
    is_certain = reply is RegistryResult.MISSING or (reply is RegistryResult.DENIED and planned.before is None)
    if len(lacking) == len(nodes):
        report = error if is_certain else warning
        yield report(f"{cause}, and no node that may run it has the image", suggestion=fix), ("image",)
    elif lacking:
        yield warning(f"{cause}, and the image is not on {listing(lacking)}", suggestion=fix), ("image",)
    elif fix:
        yield warning(f"{cause}, so it runs only on nodes that already have the image", suggestion=fix), ("image",)


def _lacking(need: Need, nodes: Sequence[Node], results: NodeResults) -> list[str]:
    """Returns the names of the nodes on which an image or a bind mount source was found to be missing.

    ``need`` identifies the image or the path. Nodes that could not be checked are left out.
    """
    return [node.name for node in nodes if results.get((node.id, need)) is False]


def _unchecked(needs: Mapping[str, set[Need]], results: NodeResults, snapshot: Snapshot) -> Iterator[str]:
    """Yields warnings about nodes that could not be checked for the images and bind mount sources that a deploy needs.

    Nodes with the same unchecked items share one warning.
    """
    groups: dict[tuple[Need, ...], list[str]] = {}
    for id, wanted in needs.items():
        if unknown := tuple(sorted(need for need in wanted if (id, need) not in results)):
            groups.setdefault(unknown, []).append(snapshot.node_name(id))
    for unknown, names in groups.items():
        things = [f"image {short_image(n.name)}" if n.kind == "image" else f"bind source {n.name}" for n in unknown]
        yield (
            f"Not checked on {listing(sorted(names))}: {listing(things)}. "
            "The check needs SSH or dnet-tui's relay service (--via-swarm)."
        )

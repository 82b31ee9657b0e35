"""Checks on the nodes which image a service will run, if no registry has confirmed the image.

A node that cannot pull uses the image that it has under the same name. A pull by digest does not set the tag, so a node
that runs ``app:1@sha256:…`` may well lack ``app:1``.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from backends.change.cli.image_reference import name_and_tag, registry_of
from backends.change.diagnostic import Diagnostic, error, format_diagnostic, warning
from backends.change.names import find_service
from backends.change.predict.inspector import Inspector
from backends.change.predict.node_queries import not_checked, query_nodes
from backends.change.service.check import checked_service
from backends.change.service.logins import has_login
from backends.change.service.registry import LOOKUP_TIMEOUT, LookupFailure, failure_fix, failure_reason, look_up
from backends.change.service.requests import is_rollback
from backends.change.steps import Compiled, Recorder, inspect_path
from backends.model import Node, Snapshot, Task
from backends.model.service import IMAGE_LABEL
from backends.model.spec import Spec, as_object, image_of, nested, replicas
from backends.model.wire import rfc3339
from backends.state.data.advice import advised_update
from backends.state.placement import placement
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import listing, short_image

_CONTAINERS = "/containers/json"
#: In seconds. A rollback or restart is urgent, so it waits longer for a registry only if a timeout would refuse it.
_SHORT_TIMEOUT = 5.0
#: The responses of the nodes by (node ID, API path): ``None`` for a missing image, and no entry if there was no answer.
_Answers = Mapping[tuple[str, str], Any]


@dataclass(frozen=True, slots=True)
class _ImageUse:
    """A service that a command creates, updates or leaves as it is."""

    spec: Spec
    before: Spec | None
    headers: Mapping[str, str]
    nodes: Sequence[Node]
    """The nodes on which a new task may start."""
    running: Sequence[Task]
    """For a new service, the tasks of the removed services that it replaces, as after a rename."""
    failure: BackendError | None
    """The error of the registry lookup; ``None`` if the lookup succeeded or was not needed."""
    includes_manager: bool
    """Whether ``nodes`` includes the one whose engine makes the lookups."""

    @property
    def name(self) -> str:
        return str(self.spec.get("Name"))

    @property
    def image(self) -> str:
        return image_of(self.spec)

    @property
    def path(self) -> str:
        return inspect_path("images", self.image)

    @property
    def keeps_tasks(self) -> bool:
        return bool(nested(self.before, "TaskTemplate") == self.spec.get("TaskTemplate"))

    @property
    def stops_first(self) -> bool:
        order = nested(self.spec, "UpdateConfig", "Order")
        return bool(self.running) and not self.keeps_tasks and (order != "start-first" or self.before is None)

    @property
    def drops_digest(self) -> bool:
        old = image_of(self.before)
        return "@" in old and short_image(old) == self.image

    @property
    def tasks_to_compare(self) -> Sequence[Task]:
        """The tasks that keep running, although their tag may point to another image by now."""
        return self.running if self.keeps_tasks and "@" not in self.image else ()

    @property
    def uses_stored_login(self) -> bool:
        return self.before is not None and not self.headers

    def lacking(self, answers: _Answers) -> list[str]:
        """Returns the names of the nodes that are known not to have the image."""
        return [node.name for node in self.nodes if answers.get((node.id, self.path), {}) is None]


async def with_image_warnings(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Like ``check_images``, for a docker command: all problems are warnings, because docker would go ahead."""
    return warned(*await check_images(compiled, inspector, restores=is_rollback(compiled.request)))


async def with_restart_warnings(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Warns if a restarted task may move to a node that cannot pull its image. Asks each registry once."""
    idle = Snapshot(nodes=inspector.snapshot.nodes)
    specs = (as_object(target.after) for target in compiled.targets if "@" in image_of(target.after))
    images = [image_of(spec) for spec in specs if len(placement(checked_service(spec).service, idle).fitting) > 1]
    samples = {registry_of(image): image for image in images}
    sampled = await _failed_lookups(dict.fromkeys(samples.values()), inspector, _SHORT_TIMEOUT)
    # The other causes may concern only the sample, or only a lookup without the stored login.
    failures = {
        image: failure
        for image in images
        if (failure := sampled.get(samples[registry_of(image)]))
        and LookupFailure.of(failure) not in (LookupFailure.DENIED, LookupFailure.MISSING, LookupFailure.OTHER)
    }
    return await with_image_warnings(replace(compiled, unresolved=failures), inspector) if failures else compiled


def warned(compiled: Compiled, problems: Sequence[tuple[str, Diagnostic]]) -> Compiled:
    """Adds the problems that ``check_images`` has found to a command's warnings."""
    warnings = (f"{name}: {format_diagnostic(problem)}" for name, problem in problems)
    return replace(compiled, warnings=(*warnings, *compiled.warnings))


async def check_images(
    compiled: Compiled, inspector: Inspector, *, restores: bool = False, looks_up: bool = False
) -> tuple[Compiled, list[tuple[str, Diagnostic]]]:
    """Looks on the nodes for the images that have no digest, or whose registry lookup has failed.

    Returns ``compiled`` with the results, and each problem with its service's name. An error means that no task can
    start. Set ``restores`` for a rollback, which has errors only where it would stop tasks or lose a login. With
    ``looks_up``, the registries are asked for the images that a node must pull.
    """
    snapshot, uses = inspector.snapshot, await _uses(compiled, inspector, restores)
    paths: dict[str, set[str]] = {}
    for use in uses:
        for node in use.nodes:
            paths.setdefault(node.id, set()).add(use.path)
        for task in use.tasks_to_compare:
            paths.setdefault(task.node_id, set()).update((use.path, _CONTAINERS))
    answers = await query_nodes(paths, inspector.read, inspector)
    uses = await _looked_up(uses, answers, inspector) if looks_up else uses

    problems, unknown = list[tuple[str, Diagnostic]](), list[tuple[str, str]]()
    verified, outdated = set[str](), list[str]()
    for use in uses:
        matches = [(snapshot.node_name(t.node_id), _runs_tag(t, use, answers)) for t in use.tasks_to_compare]
        silent = [node for node, is_same in matches if is_same is None]
        verified |= set() if silent or "@" in use.image else {use.name}
        if stale := sorted({node for node, is_same in matches if is_same is False}):
            outdated.append(use.name)
            message = f"{use.image} has changed on {listing(stale)}, but the tasks there still run the old image"
            restart = advised_update(use.name, find_service(snapshot, use.name), snapshot, "--force")
            problems.append((use.name, warning(message, suggestion=f"to start the new build, run {restart}")))
        problems += [(use.name, each) for each in (*_pull(use, answers, compiled, restores), *_builds(use, answers))]
        if use.failure is not None:
            silent += [node.name for node in use.nodes if (node.id, use.path) not in answers]
        unknown += [(node, f"image {short_image(use.image)}") for node in silent]
    unverified = tuple(name for name in compiled.unverified if name not in verified)
    warnings = (*compiled.warnings, *not_checked(unknown))
    return replace(compiled, warnings=warnings, unverified=unverified, outdated=tuple(outdated)), problems


async def _uses(compiled: Compiled, inspector: Inspector, restores: bool) -> list[_ImageUse]:
    """Returns the services of a command whose images must be checked."""
    services: list[tuple[str, Spec, Spec | None, Mapping[str, str]]] = []
    for step in compiled.writes:
        if step.path == "/services/create":
            services.append(("", as_object(step.body), None, step.headers))
        elif (target := compiled.target_of(step)) is not None and target.kind == "service":
            services.append((target.id, as_object(target.result_of(step)), as_object(target.before), step.headers))
    for item in await inspector.objects("/services") if compiled.unverified else ():
        if item["ID"] in compiled.unchanged:
            services.append((item["ID"], item["Spec"], item["Spec"], {}))
    running: dict[str, list[Task]] = {}
    for task in inspector.snapshot.tasks.values():
        if task.is_up:
            running.setdefault(task.service_id, []).append(task)
    removed = [
        task for step in compiled.writes if step.method == "DELETE" for task in running.get(step.parsed.name, ())
    ]
    uses, idle, failures = [], Snapshot(nodes=inspector.snapshot.nodes), compiled.unresolved
    for id, spec, before, headers in services:
        image = image_of(spec)
        failure = failures.get(image) or failures.get(short_image(image))
        failure = None if spec is before and "@" in image else failure
        if (
            idle.nodes
            and replicas(spec) != 0
            and ("@" not in image or failure or (restores and image != image_of(before)))
        ):
            nodes = placement(checked_service(spec).service, idle).fitting
            includes_manager = any(node.id == inspector.snapshot.node_id for node in nodes)
            replaced = [task for task in removed if name_and_tag(task.image)[0] == name_and_tag(image)[0]]
            tasks = running.get(id, []) if id else replaced
            uses.append(_ImageUse(spec, before, headers, nodes, tasks, failure, includes_manager))
    return uses


async def _looked_up(uses: Sequence[_ImageUse], answers: _Answers, inspector: Inspector) -> list[_ImageUse]:
    """Asks the registries for the images that some node may have to pull, and fills in ``failure``.

    An image without a digest may be a local build, whose name must not be sent to a registry needlessly.
    """
    pulled = {
        use.image: use.headers
        for use in uses
        if not use.keeps_tasks
        and (use.lacking(answers) or ("@" in use.image and any((n.id, use.path) not in answers for n in use.nodes)))
    }
    may_refuse = any(use.stops_first and len(use.lacking(answers)) == len(use.nodes) for use in uses)
    failures = await _failed_lookups(pulled, inspector, LOOKUP_TIMEOUT if may_refuse else _SHORT_TIMEOUT)
    return [replace(use, failure=failures.get(use.image)) for use in uses]


async def _failed_lookups(
    headers_by_image: Mapping[str, Mapping[str, str] | None], inspector: Inspector, timeout: float
) -> Mapping[str, BackendError]:
    recorder = Recorder(inspector.engine)
    await asyncio.gather(*(look_up(recorder, image, headers, timeout) for image, headers in headers_by_image.items()))
    return recorder.unresolved


def _runs_tag(task: Task, use: _ImageUse, answers: _Answers) -> bool | None:
    """Returns whether a task runs the image that its tag points to on the task's node; ``None`` if unknown."""
    containers = answers.get((task.node_id, _CONTAINERS)) or ()
    running = next((each.get("ImageID") for each in containers if each.get("Id") == task.container_id), None)
    if running is None or (task.node_id, use.path) not in answers:
        return None
    return nested(answers[task.node_id, use.path], "Id") in (running, None)


def _builds(use: _ImageUse, answers: _Answers) -> Iterator[Diagnostic]:
    """Warns if nodes of the same platform have different images under a service's tag."""
    platforms: dict[tuple[str, str], dict[str, list[str]]] = {}
    ids: dict[str, str] = {}
    for node in use.nodes if "@" not in use.image else ():
        if image := answers.get((node.id, use.path)):
            builds = platforms.setdefault((node.os, node.architecture), {})
            builds.setdefault(ids.setdefault(image_content(image), image["Id"]), []).append(node.name)
    for builds in platforms.values():
        if len(builds) > 1:
            places = ", ".join(f"{id.removeprefix('sha256:')[:12]} on {listing(names)}" for id, names in builds.items())
            yield warning(
                f"{use.image} is not the same image on all nodes ({places})",
                suggestion="push it to a registry, or load the same build on each node",
            )


def image_content(image: Spec) -> str:
    """Identifies an image across nodes. Its ID does not, because Docker's two image stores compute it differently."""
    keys = ("Env", "Cmd", "Entrypoint", "Labels", "User", "WorkingDir")
    config = [nested(image, "Config", key) or None for key in keys]
    return repr((nested(image, "RootFS", "Layers"), rfc3339.parse(image.get("Created")), config))


def nodes_with_older_build(images: Mapping[str, Spec | None]) -> set[str]:
    """``images`` has what one tag points to, by node ID."""
    present = {id: image for id, image in images.items() if image}
    newest = max(present.values(), key=lambda image: rfc3339.parse(image.get("Created")) or 0.0, default={})
    return {id for id, image in present.items() if image_content(image) != image_content(newest)}


def _pull(use: _ImageUse, answers: _Answers, compiled: Compiled, restores: bool) -> Iterator[Diagnostic]:
    """Reports an image that some node needs, but probably cannot pull."""
    if all(answers.get((node.id, use.path)) for node in use.nodes):
        return
    lacking = use.lacking(answers)
    if use.failure is None:
        if use.drops_digest or is_rollback(compiled.request):
            yield from _unchecked_pull(use, lacking, "the registry was not asked", compiled)
        return
    cause = LookupFailure.of(use.failure)
    may_be_allowed = cause is LookupFailure.DENIED and use.uses_stored_login and not use.drops_digest
    if may_be_allowed and (use.stops_first or not lacking):
        why = "that needs the service's stored login, which cannot be checked"
        yield from _unchecked_pull(use, lacking, why, compiled)
        return
    sends_login = has_login(use.headers) or compiled.request.options.flag("with-registry-auth")
    old = image_of(use.before) or next((task.image for task in use.running), "")
    is_nowhere, had_digest = len(lacking) == len(use.nodes), "@" in old
    if not lacking and not had_digest and cause not in (LookupFailure.DENIED, LookupFailure.MISSING):
        return
    if is_nowhere:
        where = "no node that may run it has the image"
    else:
        where = f"the image is not on {listing(lacking)}" if lacking else "only nodes that have the image can run it"
    reason = failure_reason(use.image, use.failure, sends_login=sends_login)
    message = f"the lookup of {short_image(use.image)} failed: {reason}, and {where}"
    fix = failure_fix(use.image, use.failure, sends_login=sends_login)
    if use.drops_digest:
        message += " under its tag. The update removes the digest"
        fix = _keep_digest(use, compiled)
    elif lacking and "@" not in use.image and any(answers.get((node.id, use.path)) for node in use.nodes):
        fix = f"{fix}, or first copy the image there: {command_line('dnet-tui copy-image', use.image, *lacking)}"
    if use.stops_first:
        harm = "go down" if len(use.running) == 1 else "lose replicas"
        message = f"the service {'will' if is_nowhere else 'may'} {harm} unless a pull succeeds, because {message}"
    # Other nodes may have a login or a route that the lookup lacked. A digest shows that the lookup used to work.
    has_worked = had_digest and registry_of(old) == registry_of(use.image)
    is_outage = use.stops_first and (has_worked or use.includes_manager)
    # A rate limit applies to a login, or else to an address. A stored login may have pulls left.
    is_anonymous = has_worked or not use.uses_stored_login
    shares_limit = has_login(use.headers) or (use.includes_manager and is_anonymous)
    is_certain = {
        LookupFailure.MISSING: True,
        LookupFailure.DENIED: not use.uses_stored_login,
        LookupFailure.RATE_LIMIT: use.stops_first and shares_limit,
        LookupFailure.OUTAGE: is_outage,
        LookupFailure.NO_REGISTRY: is_outage,
        LookupFailure.CERTIFICATE: is_outage,
        LookupFailure.OTHER: False,  # a proxy in front of the engine may have refused only the lookup
    }[cause]
    flag = "with-registry-auth" if cause is LookupFailure.DENIED and not sends_login else ""
    # A rollback goes ahead for the other services, unless it would stop this one or leave it without its login.
    is_harmful = (use.stops_first or (flag and use.before is not None)) if restores else use.spec != use.before
    yield (error if is_nowhere and is_certain and is_harmful else warning)(message, flag, fix)


def _unchecked_pull(use: _ImageUse, lacking: Sequence[str], why: str, compiled: Compiled) -> Iterator[Diagnostic]:
    """Warns if tasks are stopped for an image that some node must pull, and it is unknown whether it can."""
    if lacking and use.stops_first:
        fix = "to check the pull with your login, add --with-registry-auth" if use.failure else ""
        yield warning(
            f"{listing(lacking)} must pull {short_image(use.image)}, and {why}. If the pull fails, tasks stay down",
            suggestion=_keep_digest(use, compiled) if use.drops_digest and "image" in compiled.request.options else fix,
        )


def _keep_digest(use: _ImageUse, compiled: Compiled) -> str:
    """Returns the advice on how a command can leave a service's digest in place."""
    if "image" in compiled.request.options:
        return "to keep the running image, omit --image"
    # The docker CLI decides by this label whether the image has changed.
    is_same = nested(use.before, "Labels", IMAGE_LABEL) == nested(use.spec, "Labels", IMAGE_LABEL)
    has_flag = is_same and compiled.request.is_docker
    return f"to keep the running image, {'add --resolve-image changed' if has_flag else 'use dnet-tui deploy'}"

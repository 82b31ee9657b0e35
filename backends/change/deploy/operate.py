"""Plans the commands that stop, start or restart a stack's services, or update their images."""

from __future__ import annotations

import asyncio
import copy
from collections.abc import Callable, Collection
from dataclasses import replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import did_you_mean, refuse
from backends.change.deploy.requests import StackImageUpdate, StackInterruption, StackRestart, StackStart, StackStop
from backends.change.overrides.respecting import refuse_if_held
from backends.change.service.compile import platforms_of
from backends.change.service.logins import has_login
from backends.change.service.registry import failure_reason, look_up
from backends.change.service.stopping import is_job, is_stopped, started, stopped
from backends.change.stack.history import plan_revision, without_revision
from backends.change.stack.order import COMPLETED, HEALTHY, STARTED, in_dependency_order, inverted
from backends.change.stack.revisions import StackState, read_stack
from backends.change.stack_change import DependsOn
from backends.change.steps import Lookup, Recorder
from backends.model import Snapshot
from backends.model.service import is_pinned
from backends.model.spec import Spec, as_object, ensure_dict, forced, image_of, nested
from backends.state.slots import has_finished
from backends.util.errors import BackendError
from backends.util.wording import listing

#: Number of concurrent registry lookups.
_CONCURRENCY = 6


async def _read(recorder: Recorder, stack: str) -> StackState:
    state = await read_stack(recorder.engine, stack)
    if not state.services:
        raise refuse(f"No services found in stack: {stack}", "STACK", "use the name of a stack")
    recorder.stack = without_revision(state)
    return state


def _update_all(
    recorder: Recorder,
    state: StackState,
    change: Callable[[Spec], Spec],
    order: DependsOn,
    awaited: Collection[str],
    finished: Collection[str] = (),
) -> None:
    """Applies the function ``change`` to each service spec of a stack, and queues an update for each spec that changed.

    The updates are queued in dependency order. Jobs and the ``finished`` services are skipped, because any update
    would run them again.
    """
    for name, service in sorted(state.services.items()):
        if is_job(service["Spec"]) or name in finished:
            continue
        if (after := change(service["Spec"])) != service["Spec"]:
            recorder.update("service", service, after, name)
        else:
            recorder.unchanged.append(service["ID"])
    _order(recorder, order, awaited)


def _order(recorder: Recorder, depends_on: DependsOn, awaited: Collection[str]) -> None:
    """Sorts the service updates queued in ``recorder`` so that each service comes after the services that it depends
    on.

    ``awaited`` lists the Compose conditions, such as ``service_healthy``, that make an update wait for a dependency. An
    update never waits for a service that this command leaves unchanged.
    """
    steps = in_dependency_order(recorder.steps, depends_on, awaited)
    written = {nested(step.body, "Name") for step in steps}
    recorder.steps = [
        replace(step, waits_for=tuple(name for name in step.waits_for if name in written)) for step in steps
    ]


async def with_finished(
    request: StackInterruption, snapshot: Snapshot, engine: Lookup, env: CommandEnvironment
) -> tuple[StackInterruption, Snapshot]:
    """Raises ``BadCommand`` if a backup, move or restore has stopped a service, and would start it again."""
    members = [service for service in snapshot.services.values() if service.stack == request.name]
    for service in members:
        refuse_if_held(service)
    finished = frozenset(service.name for service in members if has_finished(service, snapshot))
    return replace(request, finished=finished), snapshot


async def stop(request: StackStop, recorder: Recorder, env: CommandEnvironment) -> None:
    state = await _read(recorder, request.name)
    _update_all(
        recorder, state, stopped, inverted(state.data.depends_on), (STARTED, HEALTHY, COMPLETED), request.finished
    )


async def start(request: StackStart, recorder: Recorder, env: CommandEnvironment) -> None:
    state = await _read(recorder, request.name)
    _update_all(recorder, state, started, state.data.depends_on, (HEALTHY,))


async def restart(request: StackRestart, recorder: Recorder, env: CommandEnvironment) -> None:
    state = await _read(recorder, request.name)
    _update_all(recorder, state, _forced, state.data.depends_on, (STARTED, HEALTHY, COMPLETED), request.finished)


def _forced(spec: Spec) -> Spec:
    return spec if is_stopped(spec) else forced(spec)


async def with_full_names(
    request: StackImageUpdate, snapshot: Snapshot, engine: Lookup, env: CommandEnvironment
) -> tuple[StackImageUpdate, Snapshot]:
    """Expands the short service names in a ``dnet-tui update-images`` command: ``web`` becomes ``shop_web`` in the
    stack ``shop``.
    """
    own = {service.name for service in snapshot.services.values() if service.stack == request.name}
    names = (
        f"{request.name}_{name}" if f"{request.name}_{name}" in own and name not in own else name
        for name in request.services
    )
    return replace(request, services=tuple(names)), snapshot


async def update_images(request: StackImageUpdate, recorder: Recorder, env: CommandEnvironment) -> None:
    """Plans ``dnet-tui update-images``: looks up each service's image tag in its registry, and queues an update if the
    tag now points to a different digest.
    """
    state = await _read(recorder, request.name)
    names = request.services
    for name in names:
        if name not in state.services:
            raise refuse(f"{request.name} has no service {name}", "SERVICE", did_you_mean(name, state.services))
    tags = {name: image_of(state.services[name]["Spec"]).partition("@")[0] for name in sorted(names or state.services)}
    pinned = [name for name in tags if _is_pinned(state.services[name]["Spec"])]
    recorder.warnings += [f"Pinned to a digest, and not updated: {listing(pinned)}."] if pinned else []
    tags = {name: tag for name, tag in tags.items() if name not in pinned}
    gate, logins = asyncio.Semaphore(_CONCURRENCY), dict[str, dict[str, str]]()

    async def manifest_of(tag: str) -> tuple[str, Spec | None]:
        async with gate:
            logins[tag] = {"X-Registry-Auth": await asyncio.to_thread(env.credentials, tag)}
            return tag, await look_up(recorder, tag, logins[tag])

    manifests = dict(await asyncio.gather(*map(manifest_of, sorted({*tags.values()}))))
    failures = sorted(recorder.unresolved)
    for tag in failures:
        reason = failure_reason(tag, recorder.unresolved[tag], sends_login=True)
        if names or len(failures) == len(manifests):
            raise BackendError(f"The registry could not be queried for {listing(failures)}: {reason}.")
        recorder.warnings.append(f"{tag} is not updated, because its registry could not be queried: {reason}.")
    recorder.unverified += [name for name, tag in tags.items() if tag in failures]
    private, sends_login = list[str](), request.options.flag("with-registry-auth")
    for name, tag in tags.items():
        service, manifest = state.services[name], as_object(manifests[tag])
        digest = nested(manifest, "Descriptor", "digest")
        if digest and f"{tag}@{digest}" != image_of(service["Spec"]):
            after = copy.deepcopy(service["Spec"])
            after["TaskTemplate"]["ContainerSpec"]["Image"] = f"{tag}@{digest}"
            ensure_dict(after["TaskTemplate"], "Placement")["Platforms"] = platforms_of(manifest)
            recorder.update("service", service, after, name, None, logins[tag] if sends_login else None)
            private += [name] if has_login(logins[tag]) else []
    if private and not sends_login:
        recorder.warnings.append(
            f"The nodes pull for {listing(private)} with the stored login, which cannot be checked. If it has expired, "
            "tasks stay down; to replace it with yours, add --with-registry-auth."
        )
    if any(not step.reads for step in recorder.steps):
        _order(recorder, state.data.depends_on, (HEALTHY, COMPLETED))
        plan_revision(recorder, state, "image update", state.data.depends_on, state.data.declared)


def _is_pinned(spec: Spec) -> bool:
    return is_pinned(image_of(spec), as_object(spec.get("Labels")))

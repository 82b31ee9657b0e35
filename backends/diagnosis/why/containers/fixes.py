"""Turns the fix for a container that was presented as a service into the container's own terms.

Docker changes few settings in place. The others need a new container, which would lose the files outside its volumes,
so they become advice.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from backends.change.cli.numbers import parse_size, show_size
from backends.change.line import parse_line
from backends.change.service.requests import ServiceScale, ServiceUpdate
from backends.diagnosis.faults.keeping_data import keeping_data
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect, FixStep, FixTarget
from backends.diagnosis.why.case import NON_ZERO_EXIT
from backends.diagnosis.why.containers.case import ContainerCase
from backends.diagnosis.why.containers.changes import ContainerChange, can_join_networks, changes_of
from backends.diagnosis.why.containers.compose_file import file_lines, up_command
from backends.diagnosis.why.diagnosis import Diagnosis
from backends.model import RUNNING, Container, MountSpec, Snapshot
from backends.model.storage import is_generated
from backends.state.deploy_tools import Aspect
from backends.state.overwriting import overwrite_note, tool_advice
from backends.state.projects import service_of
from backends.util import quoting
from backends.util.wording import listing


def in_own_terms(diagnosis: Diagnosis, case: ContainerCase, snapshot: Snapshot) -> Diagnosis:
    """``snapshot`` is the real one, in which the containers are no services."""
    containers = {one.name: one for one in snapshot.containers.values() if one.id in case.specs}
    subject, explanation = containers[case.service.name], diagnosis.explanation
    fix, advice, compose = explanation.fix, list[str](), list[str]()
    steps: list[FixStep] = []
    for step in fix.steps:
        request = parse_line(step.command) if step.effects[0].target is FixTarget.MANAGER else None
        name = request.name if isinstance(request, ServiceUpdate) else _scaled(request)
        if name not in containers:
            steps.append(step)
        elif not isinstance(request, ServiceUpdate):
            steps += _start(containers[name]).steps
        elif (changes := changes_of(request, containers[name], case.host_config(name))) is None:
            is_stuck = "network-add" in request.options and not can_join_networks(containers[name])
            advice = [f"{name} cannot join a network, because of its network mode. Change that first."] * is_stuck
            steps, compose = [], []
            break
        elif all(change.is_live for change in changes):
            steps += _live_steps(changes, containers[name], case)
            advice.append(overwrite_note(containers[name], {Aspect.OTHER}, snapshot))
            compose += file_lines(changes, containers[name])
        else:
            in_tool = tool_advice(containers[name], Aspect.OTHER, snapshot, "make this change, and deploy again")
            advice.append(in_tool if in_tool and containers[name].project else _recreating(changes, containers[name]))
            advice += [f"Replace {listing(step.placeholders)} first." * bool(step.placeholders), fix.warning]
            compose += file_lines(changes, containers[name])
    is_local = any(effect.target is not FixTarget.MANAGER for step in steps for effect in step.effects)
    own = replace(fix, steps=tuple(steps), node=fix.node or case.node * is_local) if steps else NO_FIX
    own = keeping_data(own, snapshot)  # a step may change a service that the container uses
    restart = _start(subject).on(case.node)
    needs_start = bool(own) and subject.state in ("exited", "created") and restart.steps[0] not in own.steps
    started = [one for one in containers.values() if _start(one).steps[0] in own.steps] + [subject] * needs_start
    for container in started:
        if writer := _other_writer(container, own, snapshot):
            advice = [f"Do not start {container.name} while {writer.name} writes to the same data."]
            own, needs_start, compose = NO_FIX, False, []
    if not own and own.warning:
        advice.append(own.warning)
    return replace(
        diagnosis,
        key=subject.key,
        explanation=replace(explanation, fix=own, advice="\n".join(filter(None, (*advice, explanation.advice)))),
        error="" if diagnosis.error.startswith(NON_ZERO_EXIT) else case.masked(diagnosis.error),
        retry=restart if needs_start else NO_FIX,
        compose=tuple(compose),
    )


def _start(container: Container) -> Fix:
    return Fix.of(FixEffect.DOCKER, "docker start", container.name)


def _other_writer(container: Container, fix: Fix, snapshot: Snapshot) -> Container | None:
    """Returns a container that runs on a stopped one's data, as its replacement does, unless the fix stops it."""

    def data(of: Container) -> set[str]:
        mounts = (MountSpec(source=one.name or one.source, read_only=one.read_only) for one in of.mounts)
        return {mount.source for mount in mounts if mount.holds_data}

    for other in snapshot.containers.values():
        is_beside = other.node_id == container.node_id and other.id != container.id and other.state in RUNNING
        is_stopped_first = Fix.of(FixEffect.DOCKER, "docker stop", other.name).steps[0] in fix.steps
        if is_beside and not is_stopped_first and data(other) & data(container):
            return other
    return None


def _scaled(request: object) -> str:
    return request.replicas[0][0] if isinstance(request, ServiceScale) else ""


def _live_steps(changes: list[ContainerChange], container: Container, case: ContainerCase) -> Iterator[FixStep]:
    """Without changes, the fix was to replace the task."""
    host_config = case.host_config(container.name)
    if not changes:
        start = "docker start" if container.state == "exited" else "docker restart"
        yield from Fix.of(FixEffect.DOCKER, start, container.name).steps
    for change in changes:
        if change.flag == "network-add":
            alias = ("--alias", service_of(container)) if container.project else ()
            yield from Fix.of(FixEffect.DOCKER, "docker network connect", *alias, change.value, container.name).steps
            continue
        # Docker refuses a limit above that for memory and swap, which is twice the old limit by default.
        has_swap_limit = change.flag == "limit-memory" and (host_config.get("MemorySwap") or 0) > 0
        swap = ("--memory-swap", show_size(2 * parse_size(change.value))) if has_swap_limit else ()
        flags = (change.setting.run_flag, change.value, *swap)
        yield from Fix.of(FixEffect.DOCKER, "docker update", *flags, container.name).steps


def _recreating(changes: list[ContainerChange], container: Container) -> str:
    if container.project:
        return f"Change the Compose file, and then run: {up_command(container)}"
    anonymous = (one for one in container.mounts if is_generated(one.name))
    kept = " ".join(quoting.join(("-v", f"{one.name}:{one.destination}")) for one in anonymous)
    flags = ", ".join(_run_flag(change) for change in changes)
    recreating = f"Create {container.name} again, which loses the files outside its volumes, {flags}"
    return recreating + (kept and f"\nThe new container gets the data in its anonymous volumes only with: {kept}")


def _run_flag(change: ContainerChange) -> str:
    flag = change.setting.run_flag
    if change.flag == "args":
        return f"with the command: {change.value}"
    is_switch = change.flag in ("tty", "read-only", "no-healthcheck")
    word = "without" if change.is_removal or change.value == "false" else "with"
    return f"{word} {flag}" if is_switch else f"{word} {flag} {quoting.quote(change.value)}"

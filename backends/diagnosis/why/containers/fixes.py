"""Turns the fix for a container that was presented as a service into the container's own terms.

Docker changes few settings in place. The others need a new container, which would lose the files outside its volumes,
so they become advice.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from backends.change.cli.numbers import parse_size, show_size
from backends.change.cli.value_types import read_record
from backends.change.line import parse_line
from backends.change.service.requests import ServiceScale, ServiceUpdate
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect, FixStep, FixTarget
from backends.diagnosis.why.case import NON_ZERO_EXIT
from backends.diagnosis.why.containers.case import ContainerCase
from backends.diagnosis.why.diagnosis import Diagnosis
from backends.model import Container
from backends.model.spec import nested
from backends.state.projects import service_of
from backends.util import quoting
from backends.util.quoting import command_line
from backends.util.wording import listing


class _Setting(NamedTuple):
    run_flag: str
    compose_key: str
    """Ends with ``-`` for a list."""
    is_updatable: bool = False
    """Whether ``docker update`` has the flag."""


#: By the flag of ``docker service update``. With ``-rm`` in the place of ``-add``, a flag removes its value.
_SETTINGS = {
    "limit-memory": _Setting("--memory", "mem_limit", True),
    "limit-cpu": _Setting("--cpus", "cpus", True),
    "limit-pids": _Setting("--pids-limit", "pids_limit", True),
    "restart-condition": _Setting("--restart", "restart", True),
    "network-add": _Setting("--network", "networks-"),
    "env-add": _Setting("--env", "environment"),
    "publish-add": _Setting("--publish", "ports-"),
    "mount-add": _Setting("--mount", "volumes-"),
    "label-add": _Setting("--label", "labels"),
    "cap-add": _Setting("--cap-add", "cap_add-"),
    "group-add": _Setting("--group-add", "group_add-"),
    "host-add": _Setting("--add-host", "extra_hosts-"),
    "dns-add": _Setting("--dns", "dns-"),
    "sysctl-add": _Setting("--sysctl", "sysctls-"),
    "ulimit-add": _Setting("--ulimit", "ulimits"),
    "shm-size": _Setting("--shm-size", "shm_size"),
    "args": _Setting("the command", "command"),
    "image": _Setting("the image", "image"),
    "entrypoint": _Setting("--entrypoint", "entrypoint"),
    "user": _Setting("--user", "user"),
    "workdir": _Setting("--workdir", "working_dir"),
    "hostname": _Setting("--hostname", "hostname"),
    "tty": _Setting("--tty", "tty"),
    "read-only": _Setting("--read-only", "read_only"),
    "health-cmd": _Setting("--health-cmd", "healthcheck.test"),
    "health-timeout": _Setting("--health-timeout", "healthcheck.timeout"),
    "health-interval": _Setting("--health-interval", "healthcheck.interval"),
    "health-start-period": _Setting("--health-start-period", "healthcheck.start_period"),
    "no-healthcheck": _Setting("--no-healthcheck", "healthcheck.disable"),
}
#: Flags that only steer a rollout.
_OF_ROLLOUTS = ("detach", "update-failure-action", "force")


class _Change(NamedTuple):
    flag: str
    value: str
    is_removal: bool = False

    @property
    def setting(self) -> _Setting:
        return _SETTINGS[self.flag]

    @property
    def is_live(self) -> bool:
        return not self.is_removal and (self.setting.is_updatable or self.flag == "network-add")


def in_own_terms(diagnosis: Diagnosis, case: ContainerCase, containers: dict[str, Container]) -> Diagnosis:
    """``containers`` has those of the node, by name."""
    subject, explanation = containers[case.service.name], diagnosis.explanation
    fix, advice, compose = explanation.fix, list[str](), list[str]()
    steps: list[FixStep] = []
    for step in fix.steps:
        request = parse_line(step.command) if step.effects[0].target is FixTarget.MANAGER else None
        name = request.name if isinstance(request, ServiceUpdate) else _scaled(request)
        if name not in containers:
            steps.append(step)
        elif not isinstance(request, ServiceUpdate):
            steps += Fix.of(FixEffect.DOCKER, "docker start", name).steps
        elif (changes := _changes(request)) is None:
            steps, compose, advice = [], [], []
            break
        elif all(change.is_live for change in changes):
            steps += _live_steps(changes, containers[name], case)
            compose += _compose_lines(changes, containers[name])
        else:
            advice.append(_recreating(changes, containers[name]))
            advice += [f"Replace {listing(step.placeholders)} first." * bool(step.placeholders), fix.warning]
            compose += _compose_lines(changes, containers[name])
    is_local = any(effect.target is not FixTarget.MANAGER for step in steps for effect in step.effects)
    own = replace(fix, steps=tuple(steps), node=fix.node or case.node * is_local) if steps else NO_FIX
    restart = Fix.of(FixEffect.DOCKER, "docker start", subject.name).on(case.node)
    is_stopped = subject.state in ("exited", "created")
    needs_start = own and is_stopped and restart.steps[0] not in own.steps
    return replace(
        diagnosis,
        key=subject.key,
        explanation=replace(explanation, fix=own, advice="\n".join(filter(None, (*advice, explanation.advice)))),
        error="" if diagnosis.error.startswith(NON_ZERO_EXIT) else diagnosis.error,
        retry=restart if needs_start else NO_FIX,
        compose=tuple(compose),
    )


def _scaled(request: object) -> str:
    return request.replicas[0][0] if isinstance(request, ServiceScale) else ""


def _changes(request: ServiceUpdate) -> list[_Change] | None:
    """``None`` if a flag means nothing for a container."""
    changes = []
    for flag, values in request.options.items:
        added = flag.replace("-rm", "-add")
        if flag in _OF_ROLLOUTS:
            continue
        if added not in _SETTINGS:
            return None
        changes += [_for_container(_Change(added, value, added != flag)) for value in values]
    return changes


def _for_container(change: _Change) -> _Change:
    """A container has a setting of its own for the size of /dev/shm, which Swarm ignores."""
    fields = _mount_fields(change)
    is_shm = fields.get("target") == "/dev/shm" and "tmpfs-size" in fields
    return _Change("shm-size", show_size(parse_size(fields["tmpfs-size"]))) if is_shm else change


def _mount_fields(change: _Change) -> dict[str, str]:
    is_mount = change.flag == "mount-add" and not change.is_removal
    return dict(field.partition("=")[::2] for field in read_record(change.value)) if is_mount else {}


def _live_steps(changes: list[_Change], container: Container, case: ContainerCase) -> Iterator[FixStep]:
    """Without changes, the fix was to replace the task."""
    if not changes:
        start = "docker start" if container.state == "exited" else "docker restart"
        yield from Fix.of(FixEffect.DOCKER, start, container.name).steps
    for change in changes:
        if change.flag == "network-add":
            alias = ("--alias", service_of(container)) if container.project else ()
            yield from Fix.of(FixEffect.DOCKER, "docker network connect", *alias, change.value, container.name).steps
            continue
        # Docker refuses a limit above that for memory and swap, which is twice the old limit by default.
        has_swap_limit = change.flag == "limit-memory" and (nested(case.container, "HostConfig", "MemorySwap") or 0) > 0
        swap = ("--memory-swap", show_size(2 * parse_size(change.value))) if has_swap_limit else ()
        flags = (change.setting.run_flag, change.value, *swap)
        yield from Fix.of(FixEffect.DOCKER, "docker update", *flags, container.name).steps


def _recreating(changes: list[_Change], container: Container) -> str:
    if container.project:
        command = command_line("docker compose up -d", service_of(container))
        folder = container.labels.get("com.docker.compose.project.working_dir", "")
        return f"Change the Compose file as shown below. Then run{folder and f' in {folder}'}: {command}"
    flags = (_run_flag(change) for change in changes)
    return f"Create {container.name} again, which loses the files outside its volumes, {', '.join(flags)}"


def _run_flag(change: _Change) -> str:
    flag = change.setting.run_flag
    if change.flag == "args":
        return f"with the command: {change.value}"
    is_switch = change.flag in ("tty", "read-only", "no-healthcheck")
    word = "without" if change.is_removal or change.value == "false" else "with"
    return f"{word} {flag}" if is_switch else f"{word} {flag} {quoting.quote(change.value)}"


def _compose_lines(changes: list[_Change], container: Container) -> Iterator[str]:
    """Yields lines like those of ``compose_lines``."""
    if container.project and changes:
        yield from ("  services:", f"    {service_of(container)}:")
    for change in changes if container.project else ():
        key, sign = change.setting.compose_key, "-" if change.is_removal else "+"
        parent, _, child = key.rpartition(".")
        if change.flag in ("env-add", "label-add"):
            name, _, text = change.value.partition("=")
            yield from (
                f"      {key}:",
                f"{sign}       {name}: {_compose_value(change._replace(value=text), container)}",
            )
        elif key.endswith("-"):
            yield from (f"      {key[:-1]}:", f"{sign}       - {_compose_value(change, container)}")
        elif parent:
            yield from (f"      {parent}:", f"{sign}       {child}: {_compose_value(change, container)}")
        else:
            yield f"{sign}     {key}: {_compose_value(change, container)}"
    if container.project:
        for name in (change.value for change in changes if change.flag == "network-add"):
            if not name.startswith(f"{container.project}_"):
                yield from ("  networks:", f"+   {name}: {{external: true}}")


def _compose_value(change: _Change, container: Container) -> str:
    """JSON is valid YAML. Compose would expand a single ``$``."""
    value: object = change.value
    if fields := _mount_fields(change):
        mount: dict[str, object] = {name: fields[name] for name in ("type", "source", "target") if name in fields}
        mount |= {"read_only": True} if "readonly" in fields else {}
        mount |= {"tmpfs": {"size": fields["tmpfs-size"]}} if "tmpfs-size" in fields else {}
        value = mount
    elif change.flag == "ulimit-add":
        name, _, limits = change.value.partition("=")
        value = {name: int(limits.partition(":")[0])}
    elif change.flag == "network-add":
        value = change.value.removeprefix(f"{container.project}_")
    elif change.flag in ("tty", "read-only", "no-healthcheck", "limit-pids", "limit-cpu"):
        return change.value
    return json.dumps(value, ensure_ascii=False).replace("$", "$$")

"""Shows a fix as a change to a stack's Compose file, without which the next deploy would undo it."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

import yaml

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand
from backends.change.line import parse_line
from backends.change.names import find_network
from backends.change.overrides.override import holder
from backends.change.recreate.requests import NetworkUpdate
from backends.change.recreate.settings import NetworkSettings, compose_entries, updated
from backends.change.service.compile import rollback, scale, update
from backends.change.service.requests import ServiceRollback, ServiceScale, ServiceUpdate
from backends.change.service.stopping import is_stopped
from backends.change.stack.export import export_stack, yaml_text
from backends.change.steps import Lookup, Recorder
from backends.diagnosis.faults.moving import unused_name
from backends.diagnosis.fix import Fix, FixEffect, FixStep
from backends.model import STACK_LABEL, STOPPED_LABEL, Snapshot
from backends.model.spec import Spec, as_object, nested
from backends.util.redaction import redacted, secrets_of

#: Stands in for a placeholder where only a number, size or duration is valid.
_NUMBER = 54321
#: Lists that are one value.
_COMMANDS = ("command", "entrypoint", "test")


async def compose_lines(fix: Fix, engine: Lookup, snapshot: Snapshot) -> tuple[str, ...]:
    """Returns YAML lines that start with ``+``, ``-`` or a space. Sends no change. Raises ``BackendError``."""
    lines: list[str] = []
    if fix.effects == (FixEffect.RECREATE_NETWORK,):
        return _updated_network(snapshot, fix.steps[0].command)
    for request in (parse_line(step.command) for step in fix.steps[1:2]):
        if isinstance(request, ServiceUpdate) and (left := request.options.values("network-rm")):
            return _replaced_network(snapshot, left[0])
    for step in fix.steps:
        for before, after in await _changed_specs(step, engine):
            lines += spec_lines(before, after, snapshot, step.command)
        for number, word in enumerate(step.placeholders, _NUMBER):
            lines = [re.sub(rf"\b{number}\w*", word, text) for text in lines]
    return tuple(lines)


def spec_lines(before: Spec, after: Spec, snapshot: Snapshot, command: str = "") -> tuple[str, ...]:
    """Like ``compose_lines``, for two specs of a service. ``command`` must contain no secret."""
    stack = nested(before, "Labels", STACK_LABEL)
    is_stopped_by_us = nested(before, "Labels", STOPPED_LABEL) is not None and is_stopped(before)
    if not stack or holder(before) or is_stopped_by_us:  # neither a hold nor a stop is in the file
        return ()
    networks = [{"Id": each.id, "Name": each.name, "Labels": dict(each.labels)} for each in snapshot.networks.values()]
    specs = _masked(before, after, command)
    old, new = (yaml.safe_load(export_stack(stack, [spec], networks, ()).text) for spec in specs)
    # Other services may use a declaration that this one gives up, and the stack's networks are declared.
    added = {
        section: {key: value for key, value in new[section].items() if key not in old.get(section, ())}
        for section in new.keys() - {"version", "services"}
    }
    added["networks"] = {key: value for key, value in added.get("networks", {}).items() if value}
    lines = [*_differences("services", old["services"], new["services"])]
    lines += (text for section in sorted(added) for text in _differences(section, {}, added[section]))
    return _without_digests(lines)


def _without_digests(lines: Sequence[str]) -> tuple[str, ...]:
    """A deploy has added the digests. They matter only if the tag stays the same."""
    short = [re.sub(r"^([+-] +image: \S+:[\w.-]+)@sha256:\w+$", r"\1", text) for text in lines]
    is_same = any(f"+{text[1:]}" in short for text in short if re.match("- +image:", text))
    return tuple(lines if is_same else short)


def _updated_network(snapshot: Snapshot, command: str) -> tuple[str, ...]:
    request = parse_line(command)
    assert isinstance(request, NetworkUpdate)
    network = find_network(snapshot, request.name)
    if network is None or not network.stack:
        return ()
    settings = updated(NetworkSettings.of(network), request)
    heading = f"    {network.name.removeprefix(f'{network.stack}_')}:  # replace its settings"
    return ("  networks:", heading, *(f"+     {text}" for text in compose_entries(settings)))


def _replaced_network(snapshot: Snapshot, name: str) -> tuple[str, ...]:
    """A deploy cannot change a network, so the stack must use the one that the fix creates."""
    stack = next((one.labels.get(STACK_LABEL) for one in snapshot.networks.values() if one.name == name), None)
    declared = yaml_text({"external": True, "name": unused_name(snapshot, name)}).splitlines()
    heading = f"    {name.removeprefix(f'{stack}_')}:  # replace its settings"
    return ("  networks:", heading, *(f"+     {text}" for text in declared))


def _spellings(step: FixStep) -> Iterator[str]:
    yield step.command
    for unit in ("", "h") if step.placeholders else ():
        command = step.command
        for number, word in enumerate(step.placeholders, _NUMBER):
            command = re.sub(rf"\b{re.escape(word)}\b", f"{number}{unit}", command)
        yield command


async def _changed_specs(step: FixStep, engine: Lookup) -> Sequence[tuple[Spec, Spec]]:
    pending = frozenset((noun, word) for noun in ("secret", "config") for word in step.placeholders)
    env = CommandEnvironment(environ={}, credentials=lambda _: "", pending=pending)
    for command in _spellings(step):
        request, recorder = parse_line(command), Recorder(engine)
        try:
            match request:
                case ServiceUpdate():
                    offline = request.options.with_values(request.flags, "no-resolve-image", ["true"])
                    await update(replace(request, options=offline), recorder, env)
                case ServiceScale():
                    await scale(request, recorder, env)
                case ServiceRollback():
                    await rollback(request, recorder, env)
                case _:
                    continue
        except BadCommand:
            continue
        is_rollback = isinstance(request, ServiceRollback)
        return [
            (as_object(change.before), as_object((is_rollback and change.previous) or change.after))
            for change in recorder.compiled(request).targets
        ]
    return ()


def _masked(before: Spec, after: Spec, command: str) -> tuple[Spec, Spec]:
    """Hides the secrets. A variable that the command sets, such as ``PASSWORD=VALUE``, is not one."""
    path = ("TaskTemplate", "ContainerSpec")
    env = nested(after, *path, "Env") or ()
    added = [each for each in env if each not in (nested(before, *path, "Env") or ())]
    given = [each for each in added if each in command]
    if given:
        nested(after, *path)["Env"] = [each for each in env if each not in given]
    secrets = secrets_of(before, after)
    before, after = redacted(before, secrets), redacted(after, secrets)
    if added:
        names, old = {each.partition("=")[0] for each in added}, nested(before, *path, "Env") or ()
        nested(after, *path)["Env"] = [
            f"{each} (changed)" if each in old and each.partition("=")[0] in names else each
            for each in nested(after, *path, "Env")
        ] + given
    return before, after


def _differences(key: str, old: Any, new: Any, indent: str = "") -> Iterator[str]:
    """``...`` stands for a missing value."""

    def marked(sign: str, value: object) -> Iterator[str]:
        return (f"{sign} {indent}{text}" for text in yaml_text(value).splitlines())

    if old == new:
        return
    if isinstance(old, dict) and isinstance(new, dict):
        pairs = ((name, old.get(name, ...), new.get(name, ...)) for name in old | new)
        inner = [text for pair in pairs for text in _differences(*pair, indent + "  ")]
    elif isinstance(old, list) and isinstance(new, list) and key not in _COMMANDS:
        inner = [text for item in old if item not in new for text in marked("-  ", [item])]
        inner += (text for item in new if item not in old for text in marked("+  ", [item]))
    else:
        for sign, value in (("-", old), ("+", new)):
            if key in _COMMANDS and isinstance(value, list):
                yield f"{sign} {indent}{key}: {json.dumps(value, ensure_ascii=False)}"
            elif value is not ...:
                yield from marked(sign, {key: value})
        return
    yield from (f"  {indent}{key}:", *inner) if inner else ()

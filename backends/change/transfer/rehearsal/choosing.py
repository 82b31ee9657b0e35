"""Decides which services a rehearsal starts, and in which of them its checks run."""

from __future__ import annotations

import base64
import re
from collections.abc import Collection, Iterable, Mapping

from backends.change.cli.flag_error import did_you_mean, refuse
from backends.change.service.check import checked_service
from backends.change.stack.revisions import references
from backends.change.transfer.archive.manifest import Manifest
from backends.model import STACK_LABEL
from backends.model.spec import Spec, nested
from backends.state.exits import keeps_running
from backends.util.wording import listing

#: What precedes a host name in a URL or a setting.
_BEFORE_HOST = r"""(?:://|@|(?:host|addr|server)\w*["']?[=:\s]+["']?)(?:tasks\.)?"""


def short_name(spec: Spec) -> str:
    return str(spec["Name"]).removeprefix(f"{nested(spec, 'Labels', STACK_LABEL)}_")


def startable(manifest: Manifest, finished: Collection[str]) -> dict[str, Spec]:
    """Leaves out jobs, finished services, and those that wait at 0 replicas for a scheduler."""
    specs = {}
    for name, spec in manifest.services.items():
        service = checked_service(spec).service
        is_scheduled = service.replicas == 0 and not keeps_running(service)
        if not (service.is_job or is_scheduled or name in (*manifest.finished, *finished)):
            specs[name] = spec
    return specs


def named(text: str, specs: Mapping[str, Spec], flag: str) -> str:
    """Returns the full name of a service. Raises ``BadCommand``."""
    names = {short_name(spec): name for name, spec in specs.items()} | {name: name for name in specs}
    if text not in names:
        hint = did_you_mean(text, names) or (f"use one of {listing(sorted(specs), 8)}" if specs else f"omit --{flag}")
        raise refuse(f"--{flag} names {text}, which is no service that this rehearsal can start", flag, hint)
    return names[text]


def split_check(value: str) -> tuple[str, str]:
    """Returns the service, which may be empty, and the command of a ``--check``.

    A leading ``WORD=`` is always a service: as a shell command, a mistyped one would be an assignment, and succeed.
    """
    match = re.match(r"\s*([\w.-]+)=(.*)", value, re.DOTALL)
    return (match[1], match[2]) if match else ("", value)


def checked(value: str, specs: Mapping[str, Spec], default: Collection[str]) -> str:
    """Returns the service of a ``--check``. A bare command runs in the only one of ``default``."""
    service, command = split_check(value)
    hint = "use --check SERVICE=COMMAND"
    if not command.strip():
        raise refuse("--check has no command", "check", hint)
    if not service and len(default) != 1:
        problem = f"could run in {listing(sorted(default), 8)}" if default else "has no service to run in"
        raise refuse(f"--check {problem}", "check", hint)
    return named(service or next(iter(default)), specs, "check")


def with_needed(names: Iterable[str], specs: Mapping[str, Spec], manifest: Manifest) -> dict[str, str]:
    """Adds the services that ``names`` depend on or name as hosts. Returns each with the one that needs it."""
    needed_by = dict.fromkeys(names, "")
    queue = list(needed_by)
    for name in queue:  # the list grows meanwhile
        settings = _settings(specs[name], manifest)
        for other, spec in specs.items():
            if other not in needed_by and (other in manifest.depends_on.get(name, ()) or _is_named(spec, settings)):
                needed_by[other] = name
                queue.append(other)
    return needed_by


def _settings(spec: Spec, manifest: Manifest) -> str:
    """Returns a service's variables, command and configs as one text."""
    container = nested(spec, "TaskTemplate", "ContainerSpec")
    texts = [text for field in ("Env", "Command", "Args") for text in nested(container, field) or ()]
    for _, entry in references(spec):
        data = nested(manifest.configs, entry.get("ConfigName", ""), "Data") or ""
        texts.append(base64.b64decode(data).decode(errors="replace"))
    return "\n".join(texts)


def _is_named(spec: Spec, settings: str) -> bool:
    attachments = nested(spec, "TaskTemplate", "Networks") or ()
    names = {spec["Name"], *(alias for attachment in attachments for alias in attachment.get("Aliases") or ())}
    host = f"(?:{'|'.join(map(re.escape, names))})"
    return bool(re.search(rf"{_BEFORE_HOST}{host}(?![\w.-])|(?<![\w.-]){host}:\d", settings, re.IGNORECASE))

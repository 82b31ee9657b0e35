"""Checks the services, networks, secrets and configs of a stack for values that the engine would reject.

The engine has no dry run for creating an object, so an invalid value would stop a deploy halfway. To catch such values
beforehand, this module repeats SwarmKit's validation rules. It must never reject a value that the engine accepts.
"""

from __future__ import annotations

import base64
import ipaddress
import re
from collections.abc import Iterator
from dataclasses import dataclass

from backends.change.cli.environment import requires_newer_api
from backends.change.cli.image_reference import reference_error
from backends.change.diagnostic import choose_from
from backends.change.names import check_data_name, check_name
from backends.change.service.parts import CONTAINER, RESOURCES
from backends.change.service.stopping import is_job
from backends.model.spec import DATA_LIMITS, Spec, as_object, nested
from backends.state.constraints import parse_constraint
from backends.util.wording import listing

_CONSTRAINT_KEY = re.compile(r"[a-z_][a-z0-9_.-]+", re.IGNORECASE | re.ASCII)
_CONSTRAINT_VALUE = re.compile(r"[\w:\s.*?+()\[\]\\^$|/-]+", re.ASCII)
#: A Go template's action. Group 2 is empty if it is not closed.
_ACTION = re.compile(r"""\{\{-?((?:"(?:\\.|[^"\\])*"|`[^`]*+`|/\*.*?\*/|.)*?)(\}\}|\Z)""", re.DOTALL)
_LITERAL = re.compile(r""""(?:\\.|[^"\\])*"|`[^`]*+`|'[^']*+'|/\*.*?\*/""", re.DOTALL)
_TEMPLATE_WORD = re.compile(
    r"\.|\.Service(\.(ID|Name|Labels(\.(?P<label>\w+))?))?|\.Task(\.(ID|Name|Slot))?"
    r"|\.Node(\.(ID|Hostname|Platform(\.(OS|Architecture))?))?|[\d$].*"
    r"|and|call|eq|false|ge|gt|html|index|join|js|le|len|lt|ne|nil|not|or|print|printf|println|slice|true|urlquery"
)
#: The template text after one of these actions may never be evaluated, or may be evaluated with other fields.
_BRANCHES = ("if", "range", "with", "block", "define", "template")
_PROPAGATIONS = ("private", "rprivate", "shared", "rshared", "slave", "rslave")


@dataclass(frozen=True, slots=True)
class Violation:
    """An invalid value that would make the engine refuse to create a service, network, secret or config."""

    key: str
    """Path of the invalid setting within the object's entry in the Compose file, such as ``deploy.endpoint_mode``;
    empty if the problem is with the entry as a whole.
    """
    message: str
    suggestion: str


def violations(kind: str, spec: Spec, api_version: str = "", ingress: str = "ingress") -> Iterator[Violation]:
    """Yields the reasons why the engine would refuse to create a service, network, secret or config from ``spec``.

    Published ports are not checked. ``ingress`` is the name of the swarm's ingress network.
    """
    name = str(spec.get("Name", ""))
    is_local = kind == "network" and spec.get("Driver") != "overlay"
    for problem in () if is_local else (check_data_name if kind in DATA_LIMITS else check_name)(name, ""):
        fix = "shorten it, or the name of the stack" if len(name) > 63 else problem.suggestion
        yield Violation("", f"{problem.message}: {name}", fix)
    if kind == "service":
        for check in (_constraints, _resources, _policies, _targets, _references, _templates):
            yield from check(spec)
        if any(each.get("Target") == ingress for each in nested(spec, "TaskTemplate", "Networks") or ()):
            yield Violation(
                "networks", f"a service cannot join the ingress network {ingress}", "publish a port instead"
            )
    elif kind == "network":
        yield from _subnets(spec, api_version)
    elif not spec.get("Driver"):
        size, limit = len(base64.b64decode(spec.get("Data") or "")), DATA_LIMITS[kind] << 10
        if not 0 < size < limit:
            problem_text = "is too large" if size else "is empty"
            yield Violation("", f"its content {problem_text}", f"use at least 1 byte and less than {limit >> 10} KiB")


def _constraints(spec: Spec) -> Iterator[Violation]:
    for index, text in enumerate(nested(spec, "TaskTemplate", "Placement", "Constraints") or ()):
        key, constraint = f"deploy.placement.constraints.{index}", parse_constraint(text)
        if constraint is None:
            corrected = (
                f"node.role=={text}" if text in ("manager", "worker") else re.sub(r"\s*=\s*", "==", text, count=1)
            )
            example = corrected if "==" in corrected else "KEY==VALUE, such as node.role==worker"
            yield Violation(key, f'the constraint "{text}" has no operator, == or !=', f"write {example}")
        elif not _CONSTRAINT_KEY.fullmatch(constraint.key):
            yield Violation(key, f'the constraint "{text}" has an invalid key', "use a key such as node.labels.NAME")
        elif not _CONSTRAINT_VALUE.fullmatch(constraint.value):
            fix = "write one value, without quotes, commas or =" if constraint.value else "add a value"
            yield Violation(key, f'the constraint "{text}" has an invalid value', fix)


def _resources(spec: Spec) -> Iterator[Violation]:
    for section in ("Limits", "Reservations"):
        values, key = as_object(nested(spec, *RESOURCES, section)), f"deploy.resources.{section.lower()}"
        if (cpus := values.get("NanoCPUs")) and cpus < 1e6:
            yield Violation(f"{key}.cpus", "cpus must be at least 0.001", "use a value such as 0.5")
        if (memory := values.get("MemoryBytes")) and memory < 4 << 20:
            yield Violation(f"{key}.memory", f"memory is {memory} bytes, less than 4 MiB", "use a value such as 512M")


def _policies(spec: Spec) -> Iterator[Violation]:
    restart = as_object(nested(spec, "TaskTemplate", "RestartPolicy"))
    choices: list[tuple[str, str | None, tuple[str, ...]]] = [
        ("deploy.restart_policy.condition", restart.get("Condition"), ("none", "on-failure", "any")),
        ("deploy.endpoint_mode", nested(spec, "EndpointSpec", "Mode"), ("vip", "dnsrr")),
    ]
    durations = [(f"deploy.restart_policy.{field.lower()}", restart.get(field)) for field in ("Delay", "Window")]
    for section in ("Update", "Rollback"):
        config, key = as_object(spec.get(f"{section}Config")), f"deploy.{section.lower()}_config"
        choices.append((f"{key}.failure_action", config.get("FailureAction"), ("pause", "continue", "rollback")))
        if section == "Update":
            durations += [(f"{key}.{field.lower()}", config.get(field)) for field in ("Delay", "Monitor")]
            if not 0 <= (config.get("MaxFailureRatio") or 0) <= 1:
                yield Violation(f"{key}.max_failure_ratio", "max_failure_ratio is out of range", "use 0 to 1")
            if config and is_job(spec):
                yield Violation(key, "a job cannot have an update_config", "remove it")
    for index, mount in enumerate(nested(spec, *CONTAINER, "Mounts") or ()):
        choices.append(
            (f"volumes.{index}.bind.propagation", nested(mount, "BindOptions", "Propagation"), _PROPAGATIONS)
        )
    for key, value, allowed in choices:
        if value and value not in allowed:
            yield Violation(key, f'"{value}" is not a valid {key.rpartition(".")[2]}', choose_from(listing(allowed, 6)))
    for key, value in durations:
        if value and value < 0:
            yield Violation(key, f"{key.rpartition('.')[2]} cannot be negative", "use a value such as 10s")
    for field in ("Interval", "Timeout", "StartPeriod", "StartInterval"):
        if (value := nested(spec, *CONTAINER, "Healthcheck", field)) and value < 1e6:
            name = field.replace("Start", "start_").lower()
            yield Violation(f"healthcheck.{name}", f"{name} must be at least 1ms", "use a value such as 10s")


def _targets(spec: Spec) -> Iterator[Violation]:
    for field, key in (("Mounts", "volumes"), ("Secrets", "secrets"), ("Configs", "configs")):
        seen: set[str] = set()
        for index, entry in enumerate(nested(spec, *CONTAINER, field) or ()):
            target = entry.get("Target") or nested(entry, "File", "Name")
            if target and target in seen:
                # The CLI sorts secrets and configs, so their index does not match the Compose file.
                where = f"{key}.{index}" if field == "Mounts" else key
                yield Violation(where, f"two {key} have the target {target}", "use each target once")
            seen.add(target)


def _references(spec: Spec) -> Iterator[Violation]:
    image = str(nested(spec, *CONTAINER, "Image") or "")
    if problem := reference_error(image):  # only recent CLIs check this
        yield Violation("image", f'"{image}" is not a valid image: {problem}', "use lower case, such as nginx:1.27")
    credentials = as_object(nested(spec, *CONTAINER, "Privileges", "CredentialSpec"))
    if sum(map(bool, credentials.values())) > 1:
        yield Violation("credential_spec", "credential_spec has several sources", "keep one of them")


def _templates(spec: Spec) -> Iterator[Violation]:
    container = as_object(nested(spec, *CONTAINER))
    texts = [("hostname", "hostname", container.get("Hostname") or "")]
    for name, _, value in (entry.partition("=") for entry in container.get("Env") or ()):
        texts.append((f"environment.{name}", f"the value of {name}", value))
    for index, mount in enumerate(container.get("Mounts") or ()):
        texts += [(f"volumes.{index}", "a volume", mount.get(field) or "") for field in ("Source", "Target")]
    for key, subject, text in texts:
        if not _may_expand(text, as_object(spec.get("Labels"))):
            message = f"Swarm reads {{{{ in {subject} as a template, and cannot expand it"
            yield Violation(key, message, 'write {{"{{"}} for a literal {{, or use a field such as {{.Task.Slot}}')


def _may_expand(text: str, labels: Spec) -> bool:
    """Returns whether Swarm might be able to expand the Go template ``text``.

    The result is ``False`` only for a certain error, such as the unknown field in ``{{.Task.Typo}}``. Text after the
    first branch, such as ``{{if}}`` or ``{{range}}``, is not checked, because Swarm may never evaluate it.
    """
    for action, end in _ACTION.findall(text):
        words = re.findall(r"[\w.$]+", _LITERAL.sub(" ", action))
        branches = bool(words) and words[0] in _BRANCHES
        if not end or not action.strip() or words == ["range", "."]:
            return False
        for word in words[1:2] if branches else words:
            known = _TEMPLATE_WORD.fullmatch(word)
            if known is None or (known["label"] and known["label"] not in labels):
                return False
        if branches:
            break
    return True


def _subnets(spec: Spec, api_version: str) -> Iterator[Violation]:
    allows_host_bits = requires_newer_api("1.44", api_version)
    for index, config in enumerate(nested(spec, "IPAM", "Config") or ()):
        subnet = str(config.get("Subnet", ""))
        try:
            ipaddress.ip_network(subnet if "/" in subnet else "", strict=not allows_host_bits)
        except ValueError:
            yield Violation(f"ipam.config.{index}", f'"{subnet}" is not a subnet', "use a value such as 10.20.0.0/24")

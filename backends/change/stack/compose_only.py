"""Recognizes features of the Compose specification that ``docker stack deploy`` rejects or interprets differently.

Which features are rejected depends on the docker CLI's version. So this module does not predict such errors; it only
explains them after the CLI has reported them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

import yaml

from backends.change.cli.flag_error import FlagError
from backends.change.stack.compose_file import ComposeFile, file_error
from backends.change.stack.yaml_tree import entry_at, find, scalars, walk

SERVICE_PATH = r"services\.[^.]+"
#: Keys of the Compose specification that the stack file format lacks, grouped by a regex for their parent's path.
COMPOSE_KEYS = {
    r"": "name include models",
    SERVICE_PATH: (
        "annotations attach blkio_config cgroup cpu_count cpu_percent cpu_period cpu_rt_period cpu_rt_runtime cpus "
        "develop device_cgroup_rules dns_opt gpus group_add label_file mem_reservation mem_swappiness models "
        "oom_kill_disable oom_score_adj pids_limit platform post_start pre_stop profiles provider pull_policy "
        "pull_refresh_after runtime scale storage_opt use_api_socket uts"
    ),
    r"services\..+\.build": (
        "additional_contexts cache_to dockerfile_inline entitlements extra_hosts isolation no_cache platforms "
        "privileged provenance pull sbom secrets ssh tags ulimits"
    ),
    r"services\..+\.healthcheck": "start_interval",
    r"services\..+\.ports\.\d+": "app_protocol host_ip name",
    r"services\..+\.networks\..+": "driver_opts gw_priority interface_name link_local_ips mac_address priority",
    r"services\..+\.volumes\.\d+(\.\w+)?": "create_host_path image labels mode recursive selinux subpath",
    r"services\..+\.resources\.\w+": "devices pids",
    r"networks\..+\.ipam.*": "aux_addresses gateway ip_range options",
    r"networks\..+": "enable_ipv4 enable_ipv6",
    r"(secrets|configs)\..+": "content environment",
}
#: For these keys of a service, the CLI reports only that the file has "forbidden properties".
FORBIDDEN_KEYS = (
    *("extends", "mem_limit", "memswap_limit", "cpu_quota", "cpu_shares", "cpuset"),
    *("volume_driver", "volumes_from"),
)
#: The suggested alternative for each key that ``docker stack deploy`` does not support.
_INSTEAD = {
    "name": "remove it",
    "include": "give each included file with -c",
    "extends": "use a YAML anchor",
    "mem_limit": "use deploy.resources.limits.memory",
    "mem_reservation": "use deploy.resources.reservations.memory",
    "cpus": "use deploy.resources.limits.cpus",
    "pids_limit": "use deploy.resources.limits.pids",
    "scale": "use deploy.replicas",
    "pull_policy": "remove it",
    "content": "use file:",
    "environment": "use file:",
}
_TAGS = ("!reset", "!override")
_ALTERNATIVE_VALUE = re.compile(r"\$\{\w+:?\+")
_NESTED_VARIABLE = re.compile(r"\$\{\w+:?[-?][^}$]*\$[{\w]")


def compose_only_error(message: str, files: Sequence[ComposeFile], deploy: str) -> FlagError | None:
    """Rewrites a docker CLI error that was caused by a feature that only ``docker compose`` supports.

    Returns ``None`` if the error has another cause. ``message`` is the CLI's error text. ``deploy`` is the advice to
    run ``dnet-tui deploy`` instead of ``docker stack deploy``.
    """
    for file in files:
        for node, feature, instead in _causes(message, file.root):
            text = f"docker stack deploy does not support {feature}, which is part of the Compose specification"
            fix = f"{deploy}, or {instead}" if instead else deploy
            return file_error(text, fix, file.position(node))
    return None


def _causes(message: str, root: yaml.Node | None) -> Iterator[tuple[yaml.Node, str, str]]:
    """Searches a Compose file for the cause of a ``docker stack deploy`` error.

    ``message`` is the error text. Only features that ``docker compose`` alone supports are recognized as causes. Yields
    (YAML node, name of the feature, suggested alternative) for each cause.
    """
    if root is None:
        return
    if "forbidden properties" in message or "contains unsupported options" in message:
        for key in (each.key for name in FORBIDDEN_KEYS for each in find(root, f"services.*.{name}")):
            yield key, key.value, _INSTEAD.get(key.value, "")
    elif extra := re.search(r"(?:\(root\)|(\S+)) Additional property (\S+) is not allowed", message):
        parent, name = extra[1] or "", extra[2]
        known = any(re.fullmatch(path, parent) and name in keys.split() for path, keys in COMPOSE_KEYS.items())
        if (known or name.startswith("x-")) and (entry := entry_at(root, f"{parent}.{name}".lstrip("."))):
            is_nested = parent and not re.fullmatch(SERVICE_PATH, parent)
            yield entry.key, f"{name} in {parent}" if is_nested or not known else name, _INSTEAD.get(name, "")
    elif typed := re.search(r"(\S+) must be an? (.+)", message):
        if (entry := entry_at(root, typed[1])) and (form := _form(typed[1], entry.value, typed[2])):
            yield entry.key, *form
    elif "invalid interpolation format" in message and _ALTERNATIVE_VALUE.search(message):
        for node in scalars(root):
            if _ALTERNATIVE_VALUE.search(node.value.replace("$$", "")):
                yield node, "${NAME:+value}", ""
    elif re.search(r"unsupported Compose file version: 2", message) and (entry := entry_at(root, "version")):
        yield entry.key, "the version 2 format", 'write version: "3.8"'


def _form(path: str, node: yaml.Node, expected: str) -> tuple[str, str] | None:
    """Explains why ``docker stack deploy`` rejects the type of a value that ``docker compose`` accepts.

    Returns (what is wrong, suggested fix), or ``None`` if the case is not known. For example, ``cpus: 0.5`` gives ``("a
    number for cpus", "put it in quotes")``. ``expected`` is the type that the docker CLI asked for.
    """
    name = next(part for part in reversed(path.split(".")) if not part.isdecimal())
    if node.tag in _TAGS:
        return node.tag, ""
    if isinstance(node, yaml.MappingNode):
        return {
            "depends_on": ("depends_on with conditions", "use a plain list of names (docker accepts but ignores it)"),
            "env_file": ("env_file with path and required", "write only the path"),
        }.get(name)
    if not isinstance(node, yaml.ScalarNode):
        return ("a list of addresses for one host", "") if ".extra_hosts." in path else None
    kind = node.tag.rpartition(":")[2]
    if name == "published" and re.fullmatch(r"\d+-\d+", node.value):
        return "a range in published", "use the short syntax"
    if kind == "str" and "string" not in expected and re.fullmatch(r"[\d.]+|true|false", node.value):
        return (f"a string for {name}", "remove the quotes") if re.match("integer|number|boolean", expected) else None
    if kind == "bool" and expected.startswith("string, number"):
        return f"true or false as the value of {name}", "put it in quotes"
    if kind in ("int", "float") and name in ("cpus", "memory"):
        return f"a number for {name}", "put it in quotes"
    if kind == "str" and name == "size":
        return "a unit in size", "write the number of bytes"
    return None


def unbuilt_image(message: str, files: Sequence[ComposeFile], service: str) -> FlagError | None:
    """Rewrites the docker CLI's error about a service that has a ``build`` key but no ``image`` key.

    ``message`` is the CLI's error text, or the engine's about ``service``. Returns ``None`` for any other error.
    """
    if not re.search("no image specified|image reference must be provided", message):
        return None
    if not service and (named := re.search(r"service (\S+): ", message)):
        service = named[1]
    for file in files:
        if service and (entry := entry_at(file.root, f"services.{service}.build")):
            text = f"service {service} has build but no image, and Swarm does not build images"
            fix = "add image: REGISTRY/NAME, then run docker compose build --push"
            return file_error(text, fix, file.position(entry.key))
    return None


def misread_features(file: ComposeFile) -> Iterator[str]:
    """Yields warnings about syntax that ``docker stack deploy`` accepts but misinterprets.

    For example, it ignores the ``!reset`` tag of ``docker compose``. Only the first use of each feature is reported.
    """
    first_uses: dict[str, yaml.Node] = {}
    for _, node in walk(file.root, keys=True) if "!" in file.text or "${" in file.text else ():
        if node.tag in _TAGS:
            first_uses.setdefault(f"ignores {node.tag}, and treats what follows as an ordinary value", node)
        elif isinstance(node.value, str) and _NESTED_VARIABLE.search(node.value.replace("$$", "")):
            first_uses.setdefault("does not expand a variable inside another variable's default value", node)
    for problem, node in first_uses.items():
        yield f"Line {node.start_mark.line + 1}: the docker CLI {problem}."

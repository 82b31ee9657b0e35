"""Converts the spellings of Compose and of other docker commands to the one that a flag takes.

Forms use this, so that ``data:/db:ro`` works as a ``--mount``. A command line stays as strict as the docker CLI.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping

from backends.change.cli import value_types as types
from backends.change.cli.flag_error import BadValue
from backends.change.cli.flags import Flag
from backends.change.cli.value_types import ValueType, read_record, write_record
from backends.change.container import run_values
from backends.change.service.mounts import MOUNT, MOUNT_SWITCHES, PROPAGATIONS
from backends.change.service.ports import PORT, short_port
from backends.change.service.references import CONFIG, NETWORK, SECRET
from backends.util import folders, quoting

#: The start of Docker's long syntax, ``KEY=VALUE,KEY=VALUE``.
_LONG = re.compile(r'"?[\w-]+=')
_YAML_PAIR = re.compile(r"([\w./-]+): +(.*)", re.DOTALL)
_YAML_QUOTED = re.compile(r"""'([^']*)'|"([^"\\]*)\"""")
#: The working directory, as it starts the source of ``docker run -v`` in a shell.
_HERE = re.compile(r"\A(\$PWD|\$\{PWD\}|\$\(pwd\))(?=[/:])")
_MOUNT_MODES = {
    "ro": "readonly",
    "readonly": "readonly",
    "nocopy": "volume-nocopy",
    **{mode: f"bind-propagation={mode}" for mode in PROPAGATIONS},
    **{mode: f"consistency={mode}" for mode in ("cached", "delegated", "consistent")},
}
#: Compose's keys, mapped to those of the docker CLI.
_MOUNT_KEYS = {
    "read_only": "readonly",
    "nocopy": "volume-nocopy",
    "subpath": "volume-subpath",
    "propagation": "bind-propagation",
}
_NETWORK_KEYS = {
    "aliases": "alias",
    "driver_opts": "driver-opt",
    "ipv4_address": "ip",
    "ipv6_address": "ip6",
    "mac_address": "mac-address",
    "gw_priority": "gw-priority",
}
_PUBLISH_MODES = ("host", "ingress")
_HOURS = {"d": 24, "w": 168}
_SWITCH_WORDS = {"on": "true", "yes": "true", "off": "false", "no": "false"}
#: By flag, other words for its values.
_SYNONYMS: Mapping[str, Mapping[str, str]] = {
    "restart-condition": {"no": "none", "always": "any", "unless-stopped": "any"},
    "restart": {"none": "no", "any": "always"},
    "pull": {"if_not_present": "missing"},
}


def docker_spelling(flag: Flag, text: str, environ: Mapping[str, str]) -> str:
    """Returns ``text`` as the docker CLI takes it for ``flag``. The result may still be invalid.

    Raises ``BadValue`` if the spelling is known, but the flag cannot express it.
    """
    if flag.repeatable:
        text = text.removeprefix("- ")
    if flag.type not in (types.STRING, types.COMMAND):
        text = _unquoted(text)
    if flag.type in (MOUNT, run_values.VOLUME):
        text = _with_local_path(text, environ)
    text = synonyms(flag).get(text, text)
    convert = _BY_TYPE.get(flag.type) or _BY_NAME.get(flag.name)
    return convert(text) if convert is not None else text


def synonyms(flag: Flag) -> Mapping[str, str]:
    """Maps other words for a flag's values to those of the docker CLI."""
    return _SWITCH_WORDS if flag.is_bool else _SYNONYMS.get(flag.name, {})


def command_spelling(text: str) -> str:
    """Converts a command in the exec form of Compose and Dockerfiles, ``["sh", "-c", "…"]``, to a shell's words."""
    words = _exec_form(text)
    return types.COMMAND.show(words) if words else text


def _exec_form(text: str) -> list[str]:
    """Returns the strings of a JSON array; none for other text."""
    if not re.match(r'\s*\[\s*"', text):
        return []
    try:
        words = json.loads(text)
    except ValueError, RecursionError:
        return []
    return words if all(isinstance(word, str) for word in words) else []


def _unquoted(text: str) -> str:
    quoted = _YAML_QUOTED.fullmatch(text)
    if quoted is None or (quoted[2] and "," in text and "=" in text):  # Docker's CSV keeps a comma in double quotes
        return text
    return quoted[1] or quoted[2] or text


def _pair(text: str) -> str:
    """Converts an entry of a YAML mapping, ``KEY: VALUE``, to ``KEY=VALUE``."""
    entry = _YAML_PAIR.fullmatch(text)
    if entry is None:
        return text
    key, value = entry.groups()
    quoted = _YAML_QUOTED.fullmatch(value)
    return f"{key}={value if quoted is None else value[1:-1]}"


def _renamed(fields: list[str], keys: Mapping[str, str]) -> list[str]:
    parts = (field.partition("=") for field in fields)
    return [f"{keys.get(key, key)}{equals}{value}" for key, equals, value in parts]


def _with_local_path(text: str, environ: Mapping[str, str]) -> str:
    """Expands the start of a mount's short syntax as a shell or Compose would."""
    if text.startswith(("~/", "~:")):
        return folders.expand("~", environ) + text[1:]
    return _HERE.sub(".", text)


def _mount(text: str) -> str:
    if not _LONG.match(text) and text.partition(",")[0] not in (*MOUNT_SWITCHES, "ro"):
        return _short_mount(text)
    fields = read_record(text)
    renamed = _renamed(fields, _MOUNT_KEYS)
    return text if renamed == fields else write_record(renamed)


def _short_mount(text: str) -> str:
    """Converts ``[SOURCE:]TARGET[:MODE,…]`` to the long syntax."""
    parts = text.split(":")
    if len(parts) == 1 or (len(parts) == 2 and parts[0].startswith("/") and parts[1] in ("ro", "rw")):
        parts.insert(0, "")
    source, target, *modes = parts
    if not target.startswith("/"):
        raise BadValue("a mount needs an absolute path in the container")
    if len(modes) > 1:
        raise BadValue("a mount has at most three parts, SOURCE:TARGET:MODE")
    if re.search(r",(ro|rw|readonly|[\w-]+=.*)\Z", target):
        raise BadValue("in the short syntax, a colon precedes the options, as in data:/data:ro")
    kind = "bind" if source.startswith(("/", ".", "~")) else "volume"
    fields = [f"type={kind}", f"source={source}"] if source else [f"type={kind}"]
    fields.append(f"target={target}")
    for mode in modes[0].split(",") if modes else ():
        if mode in ("z", "Z"):
            raise BadValue(f"--mount cannot set SELinux labels: remove {mode}, and label the directory on the node")
        if mode in _MOUNT_MODES:
            fields.append(_MOUNT_MODES[mode])
        elif mode != "rw":
            raise BadValue(f'"{mode}" is not a mount option; use ro, rw, nocopy or a propagation such as rslave')
    return write_record(fields)


def _volume(text: str) -> str:
    if _LONG.match(text):
        raise BadValue("this is the syntax of --mount: enter it in Mounts")
    return text


def _named_first(text: str, key: str, example: str) -> list[str]:
    """Splits the long syntax into fields, of which the first may be a name without its ``key``."""
    first, *options = read_record(text)
    for option in options:
        if "=" not in option:
            raise BadValue(f'"{option}" is not an option such as {example}; a comma and a space start another value')
    return [first if "=" in first else f"{key}={first}", *options]


def _network(text: str) -> str:
    if "=" not in text:
        return text
    fields = _renamed(_named_first(text, "name", "alias=NAME"), _NETWORK_KEYS)
    return text if fields == read_record(text) else write_record(fields)


def _reference(text: str) -> str:
    """Converts ``NAME:TARGET`` and ``NAME,target=TARGET`` for a secret or config."""
    if "=" not in text:
        name, _, target = text.partition(":")
        return write_record([f"source={name}", f"target={target}"]) if target else text
    fields = _named_first(text, "source", "target=FILE")
    return text if fields == read_record(text) else write_record(fields)


def _without_mode(text: str) -> tuple[str, str]:
    """Splits ``9100:80/udp/host`` or ``9100:80/udp,mode=host`` into the short syntax and the publish mode."""
    port, *suffixes = text.replace(",mode=", "/").replace(",protocol=", "/").split("/")
    modes = [suffix.lower() for suffix in suffixes if suffix.lower() in _PUBLISH_MODES]
    protocols = [suffix for suffix in suffixes if suffix.lower() not in _PUBLISH_MODES]
    for protocol in protocols:
        if protocol.lower() not in ("", "tcp", "udp", "sctp"):
            raise BadValue(f'"{protocol}" is neither a protocol (tcp, udp, sctp) nor a mode (host, ingress)')
    if len(protocols) > 1 or len(modes) > 1:
        raise BadValue("a port has one protocol and one mode: add a second value for the other")
    return "/".join((port, *protocols)), "".join(modes)


def _service_port(text: str) -> str:
    if _LONG.match(text):
        return text
    short, mode = _without_mode(text)
    short = short.removeprefix("0.0.0.0:")
    address, protocol, (target, last_target), published = short_port(short)
    if address:
        raise BadValue(f"Swarm publishes a port on all addresses of a node: remove {address}")
    if mode != "host":
        return short
    if target != last_target or (published is not None and published[0] != published[1]):
        raise BadValue("host mode takes no range: add a value for each port")
    fields = [f"published={published[0]}"] if published is not None else []
    return ",".join((*fields, f"target={target}", f"protocol={protocol}", "mode=host"))


def _container_port(text: str) -> str:
    if _LONG.match(text):
        fields = dict(map(types.cut, text.split(",")))
        if "host_ip" not in fields:
            return text
        # The docker CLI would ignore the address, and publish on all.
        ports = f"{fields.get('published', '')}:{fields.get('target', '')}"
        return f"{fields['host_ip']}:{ports}/{fields.get('protocol', 'tcp')}"
    short, mode = _without_mode(text)
    if mode == "ingress":
        raise BadValue("only a service can use the routing mesh: remove ingress")
    return short


def _duration(text: str) -> str:
    """Converts Compose's days and weeks to hours, and drops spaces after units."""
    text = re.sub(r"(?<=[a-z]) +", "", text)
    return re.sub(r"(?<![\d.])(\d{1,9})([dw])(?![a-z])", lambda part: f"{int(part[1]) * _HOURS[part[2]]}h", text)


def _seconds(text: str) -> str:
    """Converts a duration, as in Compose's ``stop_grace_period``, to whole seconds."""
    if not text.endswith(("s", "m", "h")):
        return text
    seconds, rest = divmod(types.DURATION.parse(_duration(text)), 10**9)
    if rest:
        raise BadValue("the timeout must be whole seconds")
    return str(seconds)


def _health_command(text: str) -> str:
    """Converts Compose's ``test`` and the ``CMD`` of a Dockerfile's ``HEALTHCHECK`` to a shell command."""
    text = re.sub(r"\ACMD(-SHELL)? +", "", text)
    match _exec_form(text) or text:
        case "NONE" | ["NONE"]:
            raise BadValue("to turn the health check off, clear this field and switch on Disabled")
        case ["CMD-SHELL", *words]:
            return " ".join(words)
        case ["CMD", *words]:
            return quoting.join(words)
        case [*words] if len(words) > 1 or not text.startswith("[ "):  # [ "$READY" ] is a test in a shell
            return quoting.join(words)
    return text


def _replicas(text: str) -> str:
    if text.lower() in ("global", "replicated", "global-job", "replicated-job"):
        raise BadValue(f'"{text}" is a mode, which only a new service can choose')
    return text


def _program(text: str) -> str:
    """Converts the exec form for the ``--entrypoint`` of a container, which is a single program."""
    words = _exec_form(text)
    if len(words) > 1:
        raise BadValue(f"a container's entrypoint is one program: enter {words[0]} here, and the rest in Command")
    return words[0] if words else text


_PAIRS = (types.ENV, types.LABEL, types.NODE_LABEL, types.MAP, types.HOST, types.ULIMIT, types.PREFERENCE)
_BY_TYPE: Mapping[ValueType, Callable[[str], str]] = {
    **dict.fromkeys((*_PAIRS, types.GENERIC, run_values.STORAGE), _pair),
    MOUNT: _mount,
    run_values.VOLUME: _volume,
    NETWORK: _network,
    run_values.NETWORK: _network,
    SECRET: _reference,
    CONFIG: _reference,
    PORT: _service_port,
    run_values.PORT: _container_port,
    types.DURATION: _duration,
    types.NON_NEGATIVE_DURATION: _duration,
    types.COMMAND: command_spelling,
}
#: For flags whose type is too general to tell their syntax.
_BY_NAME: Mapping[str, Callable[[str], str]] = {
    "entrypoint": _program,
    "health-cmd": _health_command,
    "replicas": _replicas,
    "stop-timeout": _seconds,
    "sysctl": _pair,
}

"""Parses the values of flags specific to ``docker run`` and ``docker create``, such as ``--volume``.

The parsers follow the docker CLI's source: ``opts`` and ``cli/command/container/opts.go`` in docker/cli.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable
from functools import partial

from backends.change.check_values import SYSCTLS
from backends.change.cli import numbers
from backends.change.cli.flag_error import BadValue, Example
from backends.change.cli.value_types import ValueType, cut, matching, read_record
from backends.change.service.ports import short_port
from backends.change.service.references import parse_attachment, show_attachment
from backends.model.spec import Spec

#: Patterns for ``--mac-address`` and ``--device-cgroup-rule``. The docker CLI accepts an empty value for both.
_MAC = r"\Z|[0-9a-fA-F]{2}(?:([:-])[0-9a-fA-F]{2})(?:\1[0-9a-fA-F]{2}){4}(?:(?:\1[0-9a-fA-F]{2}){2})?\Z"
_RULE = r"\Z|[acb] ([0-9]+|\*):([0-9]+|\*) [rwm]{1,3}\Z"
#: A CDI device name: ``nvidia.com/gpu=all``.
_CDI_DEVICE = re.compile(r"[A-Za-z][\w.-]*[A-Za-z0-9]/[A-Za-z][\w-]*[A-Za-z0-9]=[A-Za-z0-9][\w.:-]*\Z", re.ASCII)
_MODE = re.compile(r"(?!.*(.).*\1)[rwm]+\Z")


def parse_volume(value: str) -> tuple[str, str]:
    """Validates a ``--volume`` value. Returns the volume name or host path, and the unchanged value.

    For example, ``data:/db`` gives ``("data", "data:/db")``. The name is empty for an anonymous volume, such as
    ``/db``.
    """
    parts = [value] if len(value) < 3 else value.split(":")
    if not value:
        raise BadValue("invalid empty volume spec")
    if not all(parts) or len(parts) > 3:
        reason = "too many colons" if all(parts) else "empty section between colons"
        raise BadValue(f"invalid spec: {value}: {reason}")
    return (parts[0] if len(parts) > 1 else ""), value


def parse_bindings(value: str) -> list[tuple[str, Spec]]:
    """Parses a ``--publish`` value into one (container port, host binding) pair per container port.

    For example, ``127.0.0.1:8080:80`` gives ``[("80/tcp", {"HostIp": "127.0.0.1", "HostPort": "8080"})]``.
    """
    if "=" in value:
        fields = {"protocol": "tcp", "published": "", "target": ""}
        for field in value.split(","):
            key, separator, text = field.partition("=")
            if not separator or not key:
                raise BadValue(f"invalid publish opts format (should be name=value but got '{field}')")
            fields[key] = text
        value = f"{fields['published']}:{fields['target']}/{fields['protocol']}"
    address, protocol, (first, last), hosts = short_port(value)
    low, high = hosts or (0, 0)
    bindings = []
    for port in range(first, last + 1):
        host = f"{low + port - first}" if hosts else ""
        if first == last and low != high:
            host = f"{low}-{high}"
        bindings.append((f"{port}/{protocol}", {"HostIp": address, "HostPort": host}))
    return bindings


def _exposed(value: str) -> list[str]:
    if ":" in value:
        raise BadValue(f"invalid range format for --expose: invalid start port '{value}': invalid syntax")
    return [port for port, _ in parse_bindings(value)]


def _device(value: str) -> str | Spec:
    """Parses a ``--device`` value into the API's device mapping. A Container Device Interface (CDI) name, such as
    ``nvidia.com/gpu=all``, is returned unchanged.
    """
    if _CDI_DEVICE.match(value):
        return value
    source, *rest = value.split(":")
    if not source or len(rest) > 2:
        raise BadValue(f"bad format for path: {value}")
    mode = rest.pop() if rest and _MODE.match(rest[-1]) else "rwm"
    if len(rest) > 1:
        raise BadValue(f"bad mode specified: {rest[1]}")
    inside = rest[0] if rest else source
    if not inside.startswith("/"):
        raise BadValue(f"{inside} is not an absolute path")
    inside = posixpath.normpath(inside)
    return {"PathOnHost": source if rest else inside, "PathInContainer": inside, "CgroupPermissions": mode}


def _count(text: str) -> int:
    if text == "all":
        return -1
    try:
        return numbers.parse_int(text, based=False)
    except BadValue:
        raise BadValue(f'invalid count ({text}): value must be either "all" or an integer: invalid syntax') from None


def _gpus(value: str) -> Spec:
    request: Spec = {"Driver": "", "Count": 0, "DeviceIDs": None, "Capabilities": [["gpu"]], "Options": {}}
    seen = set()
    for field in read_record(value):
        key, separator, text = field.partition("=")
        key, text = (key, text) if separator else ("count", key)
        if key in seen:
            raise BadValue(f"gpu request key '{key}' can be specified only once")
        seen.add(key)
        if key == "count":
            request["Count"] = _count(text)
        elif key == "driver":
            request["Driver"] = text
        elif key == "device":
            request["DeviceIDs"] = text.split(",")
        elif key == "capabilities":
            request["Capabilities"] = [[*text.split(","), "gpu"]]
        elif key == "options":
            request["Options"] = dict(map(cut, read_record(text)))
        else:
            raise BadValue(f"unexpected key '{key}' in '{field}'")
    if not seen & {"count", "device"}:
        request["Count"] = 1
    return request


def _device_limit(key: str, read: Callable[[str], int], value: str) -> Spec:
    """Parses a ``PATH:NUMBER`` value of a flag such as ``--device-read-bps`` into ``{"Path": path, key: number}``.

    ``key`` is the API's field name, ``Rate`` or ``Weight``. ``read`` is the function that parses the number.
    """
    path, _, text = value.partition(":")
    if not path or ":" not in value:
        raise BadValue(f"bad format: {value}")
    if not path.startswith("/dev/"):
        raise BadValue(f"bad format for device path: {value}")
    try:
        number = read(text)
    except BadValue:
        number = -1
    if number < 0 or (key == "Weight" and number and not 10 <= number <= 1000):
        raise BadValue(f"invalid {key.lower()} for device: {value}")
    return {"Path": path, key: number}


def _restart(value: str) -> Spec:
    name, separator, count = value.partition(":")
    if separator and not name:
        raise BadValue("invalid restart policy format: no policy provided before colon")
    try:
        retries = numbers.parse_int(count, based=False) if count else 0
    except BadValue:
        raise BadValue("invalid restart policy format: maximum retry count must be an integer") from None
    return {"Name": name, "MaximumRetryCount": retries}


def _pair(separator: str, error_message: str = "") -> Callable[[str], tuple[str, str]]:
    def parse(value: str) -> tuple[str, str]:
        if error_message and separator not in value:
            raise BadValue(error_message)
        return cut(value, separator)

    return parse


def _sysctl(value: str) -> tuple[str, str]:
    if "=" not in value or not SYSCTLS.match(cut(value)[0]):
        raise BadValue(f"sysctl '{value}' is not allowed")
    return cut(value)


def _swappiness(value: str) -> int:
    number = numbers.parse_int(value)
    if not -1 <= number <= 100:
        raise BadValue(f"invalid value: {number}. Valid memory swappiness range is 0-100")
    return number


def _stream(value: str) -> str:
    if value.lower() not in ("stdin", "stdout", "stderr"):
        raise BadValue("valid streams are STDIN, STDOUT and STDERR")
    return value.lower()


def _mac(value: str) -> str:
    """Validates a MAC address and normalizes it to lower case with colons, as the docker CLI does."""
    return matching(_MAC, "{} is not a valid mac address")(value).lower().replace("-", ":")


STREAM = ValueType("list", _stream, str, "stdin, stdout or stderr")
SWAPPINESS = ValueType("int", _swappiness, str, "0 to 100")
UINT16 = ValueType("uint16", partial(numbers.parse_uint, bits=16), str, "a number from 0 to 65535")
VOLUME = ValueType("list", parse_volume, lambda value: str(value[1]), "NAME:/PATH, /DIR:/PATH:ro or /PATH")
PORT = ValueType("port", parse_bindings, str, "8080:80, 127.0.0.1:8080:80 or 53:53/udp")
EXPOSE = ValueType("list", _exposed, str, "80, 53/udp or 8000-8010")
DEVICE = ValueType("list", _device, str, "/dev/ttyUSB0 or /dev/sda:/dev/xvda:rwm")
GPUS = ValueType("gpu-request", _gpus, str, "all, 2 or device=0")
WEIGHT = ValueType(
    "list", partial(_device_limit, "Weight", partial(numbers.parse_uint, bits=16, based=False)), str, "/dev/sda:100"
)
BYTE_RATE = ValueType("list", partial(_device_limit, "Rate", numbers.parse_size), str, "/dev/sda:10mb")
RATE = ValueType("list", partial(_device_limit, "Rate", partial(numbers.parse_uint, based=False)), str, "/dev/sda:1000")
RESTART = ValueType("string", _restart, str, "no, always, unless-stopped, on-failure or on-failure:3")
TMPFS = ValueType("list", _pair(":"), str, "/PATH or /PATH:size=64m")
STORAGE = ValueType("list", _pair("=", "invalid storage option"), "=".join, "KEY=VALUE")
SYSCTL = ValueType("map", _sysctl, "=".join, Example("such as net.core.somaxconn=1024"))
MAC = ValueType("string", _mac, str, Example("such as 92:d0:c6:0a:29:33"))
RULE = ValueType("list", matching(_RULE, "invalid device cgroup format '{}'"), str, Example("such as c 13:* rmw"))
NETWORK = ValueType(
    "network",
    partial(parse_attachment, for_container=True),
    show_attachment,
    "NAME or name=NAME,alias=ALIAS,ip=ADDRESS",
)

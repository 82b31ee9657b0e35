"""Parsers for simple flag values. They apply the same checks as the docker CLI (docker/cli ``opts``)."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from backends.change.cli import numbers
from backends.change.cli.flag_error import BadValue, Example
from backends.change.cli.numbers import quoted
from backends.change.cli.words import command_words
from backends.model.spec import Spec
from backends.util import csv_record
from backends.util.wording import bracketed

_DOMAIN = re.compile(
    r"(:?(?::?[a-zA-Z0-9]|(?::?[a-zA-Z0-9][a-zA-Z0-9\-]*[a-zA-Z0-9]))"
    r"(?::?\.(?::?[a-zA-Z0-9]|(?::?[a-zA-Z0-9][a-zA-Z0-9\-]*[a-zA-Z0-9])))*)\.?\s*\Z"
)

_BRACKETED = re.compile(r"\[(?P<host>[0-9a-fA-F:.]+)\]:(?P<port>[0-9]*)")
_PLAIN = re.compile(r"(?P<host>[^\s:/\[\]%@?#]*)(?::(?P<port>[0-9]*))?")
#: An address with several colons and no brackets, such as ``::1``. All of it is the host, but only digits may follow
#: the last colon.
_COLONS = re.compile(r"(?P<host>[^\s/\[\]%@?#]*:[^\s/\[\]%@?#]*:[0-9]*)(?P<port>)")
#: Resources of ``--ulimit`` (docker/go-units ``ulimitNameMapping``).
ULIMIT_NAMES = (
    *("core", "cpu", "data", "fsize", "locks", "memlock", "msgqueue", "nice", "nofile", "nproc"),
    *("rss", "rtprio", "rttime", "sigpending", "stack"),
)


@dataclass(frozen=True, slots=True)
class ValueType:
    """Converts a flag's text to a value and back.

    ``parse`` raises ``BadValue``; ``show`` is its inverse.
    """

    name: str
    """The type name in the CLI's help: ``list``, ``duration``, ``bytes``."""
    parse: Callable[[str], Any]
    show: Callable[[Any], str] = str
    hint: str = ""
    """Hint shown with parse errors: ``such as 10s, 1m30s or 2h``."""


def read_record(text: str) -> list[str]:
    """Parses a flag's value as a CSV record. Raises ``BadValue``."""
    try:
        return csv_record.read(text)
    except ValueError as error:
        raise BadValue(str(error)) from None


def write_record(fields: Iterable[str]) -> str:
    """Formats fields as a comma-separated record; the inverse of ``read_record``."""
    return ",".join(
        '"' + field.replace('"', '""') + '"' if not field or set(field) & set('",\n\r') else field for field in fields
    )


def cut(value: str, separator: str = "=") -> tuple[str, str]:
    """Returns the text before and after the first separator."""
    before, _, after = value.partition(separator)
    return before, after


def _label(value: str) -> str:
    key = cut(value)[0].lstrip(" \t")
    if not key:
        raise BadValue(f"invalid label '{value}': empty name")
    if " " in key or "\t" in key:
        raise BadValue(f"label '{key}' contains whitespaces")
    return value


def matching(pattern: str, message: str) -> Callable[[str], str]:
    """Returns a parser that accepts text whose start matches the regular expression ``pattern``.

    Other text raises ``BadValue`` with ``message``, in which ``{}`` is replaced by the text.
    """

    def parse(value: str) -> str:
        if not re.match(pattern, value):
            raise BadValue(message.format(value))
        return value

    return parse


def _ip(value: str) -> str:
    """Validates an IP address and normalizes it as Go does.

    IPv4-mapped addresses become IPv4. IPv6 zone IDs are rejected.
    """
    try:
        address = ipaddress.ip_address("%" if "%" in value else value.strip())
    except ValueError:
        raise BadValue(f"IP address is not correctly formatted: {value}") from None
    return str(getattr(address, "ipv4_mapped", None) or address)


def _domain(value: str) -> str:
    value = value.strip(" ")
    if value == ".":
        return value
    match = _DOMAIN.match(value)
    if not re.search(r"[a-zA-Z]", value) or match is None or len(match[1]) >= 255:
        raise BadValue(f"{value} is not a valid domain")
    return match[1]


def _extra_host(value: str) -> str:
    name, separator, address = value.partition("=")
    if not separator:
        name, separator, address = value.partition(":")
    if not separator or not name or ":" in name:
        raise BadValue(f"bad format for add-host: {quoted(value)}")
    if address != "host-gateway":
        if len(address) > 2 and address[0] == "[" and address[-1] == "]":
            address = address[1:-1]
        try:
            _ip(address)
        except BadValue:
            raise BadValue(f"invalid IP address in add-host: {quoted(address)}") from None
    return f"{name}:{address}"


def _preference(value: str) -> str:
    strategy, separator, descriptor = value.partition("=")
    if not separator or not strategy:
        raise BadValue('placement preference must be of the format "<strategy>=<arg>"')
    if strategy != "spread":
        raise BadValue(f"unsupported placement preference {strategy} (only spread is supported)")
    return descriptor


def _credential_spec(value: str) -> Spec:
    for scheme in ("config", "file", "registry"):
        if value.startswith(f"{scheme}://"):
            return {"Config": "", "File": "", "Registry": "", scheme.capitalize(): value.removeprefix(f"{scheme}://")}
    if value:
        raise BadValue('invalid credential spec: value must be prefixed with "config://", "file://", or "registry://"')
    return {}


def _link(value: str) -> str:
    if not value:
        raise BadValue("empty string specified for links")
    if value.count(":") > 1:
        raise BadValue(f"bad format for links: {value}")
    return value


def _strings(value: str) -> list[str]:
    return read_record(value) if value else []


def _filter(value: str) -> tuple[str, str]:
    if not value:
        return "", ""
    if "=" not in value:
        raise BadValue("bad format of filter (expected name=value)")
    name, filter_value = cut(value)
    return name.strip().lower(), filter_value.strip()


def _addresses(value: str) -> list[str]:
    """Parses a comma-separated list of subnets. Clears host bits: ``10.0.0.5/24`` becomes ``10.0.0.0/24``.

    This matches the docker CLI's flag type ``IPNetSlice``. Raises ``BadValue``.
    """
    networks: list[str] = []
    for part in read_record(value) if value else ():
        try:
            if "/" not in part:
                raise ValueError
            networks.append(str(ipaddress.ip_network(part.strip(), strict=False)))
        except ValueError:
            raise BadValue(f"invalid string being converted to CIDR: {part}") from None
    return networks


def listen_address(value: str) -> str:
    """Parses a ``--listen-addr`` value into ``host:port``, like the docker CLI. Missing parts default to
    ``0.0.0.0:2377``.
    """
    if value in ("", "tcp://"):
        return "0.0.0.0:2377"
    address = value.removeprefix("tcp://")
    if "://" in address or not address:
        raise BadValue(f"invalid proto, expected tcp: {value}")
    address, slash, path = address.partition("/")
    match = _BRACKETED.fullmatch(address) or _PLAIN.fullmatch(address) or _COLONS.fullmatch(address)
    if match is None:
        raise BadValue(f"invalid bind address format: {value}")
    host, port = match["host"] or "0.0.0.0", match["port"] or "2377"
    return f"{bracketed(host)}:{port}{slash}{path}"


def _ulimit(value: str) -> Spec:
    """Parses a ``--ulimit`` value, ``NAME=SOFT[:HARD]``. Raises ``BadValue``."""
    name, separator, limits = value.partition("=")
    if not separator:
        raise BadValue(f"invalid ulimit argument: {value}")
    if name not in ULIMIT_NAMES:
        raise BadValue(f"invalid ulimit type: {name}")
    parts = limits.split(":")
    if len(parts) > 2:
        raise BadValue(f"too many limit value arguments - {limits}, can only have up to two, `soft[:hard]`")
    hard = numbers.parse_int(parts[-1], based=False)
    soft = numbers.parse_int(parts[0], based=False)
    if hard != -1 and (soft == -1 or soft > hard):
        reason = f"soft: -1 (unlimited), hard: {hard}" if soft == -1 else f"{soft} > {hard}"
        raise BadValue(f"ulimit soft limit must be less than or equal to hard limit: {reason}")
    return {"Name": name, "Hard": hard, "Soft": soft}


def _show_ulimit(limit: Any) -> str:
    """Formats a ulimit as ``NAME=SOFT:HARD``, or as ``NAME=LIMIT`` if both limits are equal."""
    soft, hard = limit.get("Soft", 0), limit.get("Hard", 0)
    return f"{limit.get('Name', '')}={soft}" + ("" if soft == hard else f":{hard}")


STRING = ValueType("string", str)
BOOL = ValueType("bool", numbers.parse_bool, lambda value: "true" if value else "false", "true or false")
UINT = ValueType("uint", numbers.parse_uint, str, "a number, 0 or greater")
UINT32 = ValueType("uint32", lambda value: numbers.parse_uint(value, 32), str, "a number, 0 or greater")
INT = ValueType("int", numbers.parse_int, str, "a whole number")
FLOAT = ValueType("float", numbers.parse_float32, "{:g}".format, "a ratio between 0 and 1, such as 0.25")
DURATION = ValueType("duration", numbers.parse_duration, numbers.show_duration, Example("such as 10s, 1m30s or 2h"))
NON_NEGATIVE_DURATION = ValueType(
    "duration", numbers.parse_non_negative_duration, numbers.show_duration, Example("such as 10s, 1m30s or 2h")
)
CPUS = ValueType("decimal", numbers.parse_cpus, numbers.show_cpus, Example("such as 0.5 or 2"))
BYTES = ValueType("bytes", numbers.parse_size, numbers.show_size, Example("such as 64m or 1.5g"))
SWAP = ValueType(
    "bytes",
    lambda text: -1 if text == "-1" else numbers.parse_size(text),
    numbers.show_size,
    Example("such as 1g, or -1"),
)
LIST = ValueType("list", str)
LABEL = ValueType("list", _label, str, "KEY=VALUE")
NODE_LABEL = ValueType("list", matching("[^=]", "invalid label '{}': empty name"), str, "KEY=VALUE")
ENV = ValueType(
    "list",
    matching("[^=]", "invalid environment variable: {}"),
    str,
    "NAME=VALUE, or NAME alone to copy it from your shell",
)
IP = ValueType("list", _ip, str, "an address such as 10.0.0.53")
DOMAIN = ValueType("list", _domain, str, "a domain such as example.com, or . for none")
HOST = ValueType("list", _extra_host, str, "NAME:ADDRESS, such as db:10.0.0.7")
GENERIC = ValueType(
    "list",
    matching("[^=]*=", "invalid generic-resource format `{}` expected `name=value`"),
    str,
    "KIND=NUMBER, such as gpu=2",
)
PREFERENCE = ValueType("pref", _preference, lambda value: f"spread={value}", "spread=node.labels.zone")
CREDENTIAL = ValueType(
    "credential-spec",
    _credential_spec,
    lambda value: next((f"{k.lower()}://{v}" for k, v in value.items() if v), ""),
    "config://NAME, file://NAME or registry://NAME",
)
COMMAND = ValueType(
    "command", command_words, lambda value: " ".join(map(_quote, value)), "a command with balanced quotes"
)
ULIMIT = ValueType("ulimit", _ulimit, _show_ulimit, Example("such as nofile=1024:2048"))
LINK = ValueType("list", _link, str, "CONTAINER or CONTAINER:ALIAS")
MAP = ValueType("map", cut, lambda value: f"{value[0]}={value[1]}", "KEY=VALUE")
STRINGS = ValueType("strings", _strings, write_record, "values, separated by commas")
FILTER = ValueType("filter", _filter, lambda value: f"{value[0]}={value[1]}", "until=24h or label=KEY")
CIDRS = ValueType("ipNetSlice", _addresses, ",".join, "a network such as 10.30.0.0/16")
LISTEN = ValueType("node-addr", listen_address, str, "ADDRESS or INTERFACE, with :PORT if it is not 2377")
FILE = ValueType("pem-file", str, str, "the path of a PEM file")


def _quote(value: str) -> str:
    """Quotes a value, if necessary, so that ``command_words`` reads it as one argument."""
    if value and not set(value) & set(" \t\r\n'\"\\#"):
        return value
    return "'" + value.replace("'", "'\\''") + "'"

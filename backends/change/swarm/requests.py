"""``docker swarm``: arguments and flags."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Self

from backends.change.cli import value_types as types
from backends.change.cli.flag_error import BadValue, part_of_value, refuse
from backends.change.cli.flags import QUIET, Flag, FlagTable, OptionSet, Section, Source, detach_flag, force_flag
from backends.change.cli.value_types import ValueType, read_record, write_record
from backends.change.request import Request
from backends.model.spec import Spec

_address = partial(Flag, section=Section.ADDRESSES)
_basic = partial(Flag, section=Section.BASIC)
_setting = partial(Flag, section=Section.SWARM)


def parse_external_ca(value: str) -> Spec:
    """Parses an ``--external-ca`` value. Raises ``BadValue`` if it is invalid.

    The file named by ``cacert=`` is not read yet: the result contains its path.
    """
    endpoint: Spec = {}
    options: dict[str, str] = {}
    for field in read_record(value):
        with part_of_value(field):
            _read(endpoint, options, field)
    for key, name in (("Protocol", "protocol"), ("URL", "url")):
        if key not in endpoint:
            raise BadValue(f"the external-ca option needs a {name}= parameter")
    return {**endpoint, **({"Options": options} if options else {})}


def _read(endpoint: Spec, options: dict[str, str], field: str) -> None:
    name, equals, text = field.partition("=")
    key = name.lower()
    if not equals:
        raise BadValue(f"invalid field '{field}' must be a key=value pair")
    if key == "protocol":
        if text.lower() != "cfssl":
            raise BadValue(f"unrecognized external CA protocol {text}")
        endpoint["Protocol"] = "cfssl"
    elif key == "url":
        endpoint["URL"] = text
    elif key == "cacert":
        endpoint["CACert"] = text
    else:
        options[name] = text


def show_external_ca(endpoint: Any) -> str:
    fields = [f"protocol={endpoint.get('Protocol', 'cfssl')}", f"url={endpoint.get('URL', '')}"]
    if endpoint.get("CACert"):
        fields.append(f"cacert={endpoint['CACert']}")
    return write_record(fields + [f"{k}={v}" for k, v in (endpoint.get("Options") or {}).items()])


EXTERNAL_CA = ValueType("external-ca", parse_external_ca, show_external_ca, "protocol=cfssl,url=https://ca.example.com")


_ONLY = replace(QUIET, help="Only display token")

AVAILABILITIES = ("active", "pause", "drain")

_ADDRESSES = (
    _address(
        "advertise-addr",
        types.STRING,
        "Advertised address for other nodes (<ip|interface>[:port])",
        source=Source.ADDRESS,
    ),
    _address(
        "listen-addr",
        types.LISTEN,
        "Listen address (<ip|interface>[:port])",
        default="0.0.0.0:2377",
        source=Source.ADDRESS,
    ),
    _address(
        "data-path-addr",
        types.STRING,
        "Address or interface to use for data path traffic",
        since="1.31",
        source=Source.ADDRESS,
    ),
)

_AVAILABLE = _basic("availability", types.STRING, "Availability of the node", default="active", choices=AVAILABILITIES)

_AUTHORITY = (
    _setting("cert-expiry", types.DURATION, "Validity period for node certificates", default="2160h"),
    _setting(
        "external-ca", EXTERNAL_CA, "Specifications of one or more certificate signing endpoints", repeatable=True
    ),
)

_SETTINGS = (
    _setting("task-history-limit", types.INT, "Task history retention limit", default="5"),
    _setting("dispatcher-heartbeat", types.DURATION, "Dispatcher heartbeat period", default="5s"),
    _setting("max-snapshots", types.UINT, "Number of additional Raft snapshots to retain", default="0", since="1.25"),
    _setting(
        "snapshot-interval", types.UINT, "Number of log entries between Raft snapshots", default="10000", since="1.25"
    ),
    *_AUTHORITY,
)


class SwarmInit(Request):
    syntax = "swarm init"
    flags = FlagTable(
        (
            *_ADDRESSES,
            _address(
                "data-path-port",
                types.UINT32,
                "Port number to use for data path traffic (1024 to 49151)",
                default="4789",
                since="1.40",
            ),
            _address(
                "default-addr-pool",
                types.CIDRS,
                "Default address pool in CIDR format",
                repeatable=True,
                default="10.0.0.0/8",
                since="1.39",
                source=Source.SUBNET,
            ),
            _address(
                "default-addr-pool-mask-length",
                types.UINT32,
                "Default address pool subnet mask length",
                default="24",
                since="1.39",
            ),
            _AVAILABLE,
            _basic(
                "autolock",
                types.BOOL,
                "Enable manager autolocking (requiring an unlock key to start a stopped manager)",
            ),
            _basic("force-new-cluster", types.BOOL, "Force create a new cluster from current state"),
            *_SETTINGS,
        )
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class SwarmJoin(Request):
    syntax = "swarm join HOST:PORT"
    flags = FlagTable(
        (_basic("token", types.STRING, "Token for entry into the swarm", secret=True), *_ADDRESSES, _AVAILABLE)
    )

    argument_fields = ("remote",)
    remote: str


class SwarmLeave(Request):
    syntax = "swarm leave"
    flags = FlagTable((force_flag("Force this node to leave the swarm, ignoring warnings"),))


class SwarmUpdate(Request):
    syntax = "swarm update"
    flags = FlagTable((_basic("autolock", types.BOOL, "Change manager autolocking setting"), *_SETTINGS))


@dataclass(frozen=True, slots=True, kw_only=True)
class SwarmJoinToken(Request):
    syntax = "swarm join-token (worker|manager)"
    flags = FlagTable((_basic("rotate", types.BOOL, "Rotate join token"), _ONLY))

    argument_fields = ("role",)
    role: str

    @classmethod
    def read(cls, arguments: tuple[str, ...], options: OptionSet) -> Self:
        if arguments[0] not in ("worker", "manager"):
            raise refuse(f"unknown role {arguments[0]}", "ROLE", "use worker or manager")
        return cls(role=arguments[0], options=options)


class SwarmUnlock(Request):
    """The ``docker swarm unlock`` command. The key is read from standard input, never from the command line."""

    syntax = "swarm unlock"


class SwarmUnlockKey(Request):
    syntax = "swarm unlock-key"
    flags = FlagTable((_basic("rotate", types.BOOL, "Rotate unlock key"), _ONLY))


class SwarmCa(Request):
    syntax = "swarm ca"
    flags = FlagTable(
        (
            _basic(
                "rotate",
                types.BOOL,
                "Rotate the swarm CA; if no certificate or key is given, new ones are generated",
            ),
            _basic(
                "ca-cert",
                types.FILE,
                "Path to the PEM-formatted root CA certificate to use for the new cluster",
                source=Source.FILE,
            ),
            _basic(
                "ca-key",
                types.FILE,
                "Path to the PEM-formatted root CA key to use for the new cluster",
                source=Source.FILE,
            ),
            *_AUTHORITY,
            detach_flag("Exit immediately instead of waiting for the root rotation to converge"),
            QUIET,
        )
    )

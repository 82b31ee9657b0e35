"""Decides the settings of the new and the temporary network, and describes what differs. Does no I/O."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from backends.change.cli.flags import OptionSet
from backends.change.network import subnets
from backends.change.network.driver_options import DEFAULT_MTU, ENCRYPTED, MTU, VXLAN, overlay_mtu
from backends.change.network.requests import NetworkCreate, recreate_request
from backends.change.recreate.requests import NetworkUpdate
from backends.model import Network
from backends.model.spec import mapping
from backends.util.redaction import redacted

#: The label of the temporary network. Its value is the name of the network that it stands in for.
TEMPORARY_LABEL = "dnet-tui.stands-in-for"
_ADDRESS_FLAGS = ("subnet", "gateway", "ip-range", "aux-address")
_SWITCHES = ("attachable", "internal", "ipv6")
_MAX_NAME = 63


@dataclass(frozen=True, slots=True, kw_only=True)
class NetworkSettings:
    """What ``docker network create`` is told about an overlay."""

    name: str
    addresses: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """The values of ``--subnet`` and of the flags that depend on it."""
    switches: tuple[str, ...] = ()
    options: dict[str, str] = field(default_factory=dict)
    labels: dict[str, str] = field(default_factory=dict)
    ipam: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """The values of ``--ipam-driver`` and ``--ipam-opt``."""

    @classmethod
    def of_request(cls, request: NetworkCreate) -> NetworkSettings:
        options = request.options
        addresses = {flag: tuple(options.values(flag)) for flag in _ADDRESS_FLAGS if flag in options}
        return cls(
            name=request.name,
            addresses=_without_default_gateways(addresses),
            switches=tuple(flag for flag in _SWITCHES if options.flag(flag)),
            options=mapping(options.values("opt")),
            labels=mapping(options.values("label")),
            ipam={flag: tuple(options.values(flag)) for flag in ("ipam-driver", "ipam-opt") if flag in options},
        )

    @classmethod
    def of(cls, network: Network) -> NetworkSettings:
        return cls.of_request(recreate_request(network))

    @property
    def subnets(self) -> tuple[str, ...]:
        return self.addresses.get("subnet", ())

    @property
    def container_mtu(self) -> int:
        text = self.options.get(MTU, "")
        mtu = int(text) if text.isdecimal() else 0
        return overlay_mtu(mtu or DEFAULT_MTU, ENCRYPTED in self.options)

    @property
    def request(self) -> NetworkCreate:
        values: dict[str, Sequence[str]] = {"driver": ["overlay"], **self.addresses, **self.ipam}
        values |= dict.fromkeys(self.switches, ("true",))
        values["opt"] = _pairs(self.options)
        values["label"] = _pairs(self.labels)
        return NetworkCreate(name=self.name, options=OptionSet.of(NetworkCreate.flags, values))


def _pairs(values: Mapping[str, str]) -> list[str]:
    return [f"{key}={value}" if value else key for key, value in values.items()]


def _without_default_gateways(addresses: dict[str, tuple[str, ...]]) -> dict[str, tuple[str, ...]]:
    """Docker reports the first address as the gateway, also if nobody has asked for it."""
    parsed = [subnet for subnet in map(subnets.read, addresses.get("subnet", ())) if subnet is not None]
    defaults = {str(subnet.network_address + 1) for subnet in parsed}
    gateways = tuple(text for text in addresses.get("gateway", ()) if text not in defaults)
    return {flag: values for flag, values in (addresses | {"gateway": gateways}).items() if values}


def updated(old: NetworkSettings, request: NetworkUpdate) -> NetworkSettings:
    """A new flag also needs its inverse in ``update_request``, for the undo and the form, and ``_described``."""
    given = request.options
    addresses = {} if "subnet" in given else dict(old.addresses)
    addresses |= {flag: tuple(given.values(flag)) for flag in _ADDRESS_FLAGS if flag in given}
    if "subnet" in given:
        addresses["subnet"] = tuple(request.list_values("subnet"))
    options = _edited(old.options, given.values("opt"), given.values("opt-rm"))
    if "mtu" in given:
        options[MTU] = given.text("mtu")
    if given.flag("encrypted"):
        options.setdefault(ENCRYPTED, "")
    elif "encrypted" in given:
        options.pop(ENCRYPTED, None)
    return replace(
        old,
        addresses=_without_default_gateways(addresses),
        switches=tuple(flag for flag in _SWITCHES if request.value(flag, flag in old.switches)),
        options=options,
        labels=_edited(old.labels, given.values("label-add"), given.values("label-rm")),
    )


def _edited(values: Mapping[str, str], added: Sequence[str], removed: Sequence[str]) -> dict[str, str]:
    return {key: value for key, value in values.items() if key not in removed} | mapping(added)


def update_request(old: NetworkSettings, new: NetworkSettings) -> NetworkUpdate:
    """The inverse of ``updated``."""
    values: dict[str, Sequence[str]] = {}
    if new.addresses != old.addresses:
        values |= new.addresses
    for flag in set(old.switches) ^ set(new.switches):
        values[flag] = ["true" if flag in new.switches else "false"]
    set_options = _differing(new.options, old.options)
    removed_options = old.options.keys() - new.options.keys()
    if MTU in set_options:
        values["mtu"] = [set_options.pop(MTU)]
    set_options.pop(ENCRYPTED, None)  # Docker ignores its value
    if (ENCRYPTED in old.options) != (ENCRYPTED in new.options):
        values["encrypted"] = ["true" if ENCRYPTED in new.options else "false"]
    values["opt"] = _pairs(set_options)
    values["opt-rm"] = sorted(removed_options - {ENCRYPTED})
    values["label-add"] = _pairs(_differing(new.labels, old.labels))
    values["label-rm"] = sorted(old.labels.keys() - new.labels.keys())
    return NetworkUpdate(name=old.name, options=OptionSet.of(NetworkUpdate.flags, values))


def _differing(values: Mapping[str, str], others: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in values.items() if others.get(key) != value}


def temporary_name(name: str) -> str:
    """Docker resolves a name on the network that sorts first, so this one carries the traffic until it is left."""
    return f"0-temporary-{name}"[:_MAX_NAME].rstrip("-_.")


def temporary(old: NetworkSettings, new: NetworkSettings, subnet: str) -> NetworkSettings:
    """It is like the old network, which is known to work, but has the smaller MTU of the two."""
    options = {key: value for key, value in old.options.items() if key != VXLAN}
    mtus = [int(text) for text in (old.options.get(MTU, ""), new.options.get(MTU, "")) if text.isdecimal()]
    if mtus and (MTU in old.options or min(mtus) < DEFAULT_MTU):
        options[MTU] = str(min(mtus))
    return NetworkSettings(
        name=temporary_name(old.name),
        addresses={"subnet": (subnet,)},
        switches=tuple(flag for flag in old.switches if flag != "ipv6"),
        options=options,
        labels={TEMPORARY_LABEL: old.name},
    )


def differences(old: NetworkSettings, new: NetworkSettings) -> Iterator[tuple[str, str]]:
    """Yields the name of each setting that changes, with ``old → new``."""
    before = _described(old)
    after = _described(new)
    for name in before | after:
        if before.get(name) != after.get(name):
            absent = "default" if name in ("MTU", "gateway") else "none"
            yield name, f"{_masked(name, before.get(name, absent))} → {_masked(name, after.get(name, absent))}"


def _masked(name: str, value: str) -> str:
    key = name.partition(" ")[2]
    return str(redacted({"Labels": {key: value}})["Labels"][key]) if key else value


def _described(settings: NetworkSettings) -> dict[str, str]:
    described = {flag: ", ".join(values) for flag, values in settings.addresses.items()}
    described |= {flag: "yes" if flag in settings.switches else "no" for flag in _SWITCHES}
    described["encrypted"] = "yes" if ENCRYPTED in settings.options else "no"
    for key, value in settings.options.items():
        if key != ENCRYPTED:
            described["MTU" if key == MTU else f"option {key}"] = value
    return described | {f"label {key}": value for key, value in settings.labels.items()}


def compose_entries(new: NetworkSettings) -> list[str]:
    """Returns the keys that create the same network from a Compose file, apart from its labels."""
    entries = [f"{flag}: true" for flag in new.switches if flag != "ipv6"]
    if new.options:
        options = (f"{name}: {json.dumps(value)}" for name, value in new.options.items())
        entries.append(f"driver_opts: {{{', '.join(options)}}}")
    if new.subnets:
        configs = (f"{{subnet: {json.dumps(subnet) if ':' in subnet else subnet}}}" for subnet in new.subnets)
        entries.append(f"ipam: {{config: [{', '.join(configs)}]}}")
    return entries

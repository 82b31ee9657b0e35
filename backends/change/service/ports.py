"""Converts between ``--publish`` values and the Engine API's ``PortConfig`` objects.

Supports both the short syntax (``8080:80``) and the long syntax (``published=8080,target=80``). Follows
``opts/swarmopts/port.go`` in docker/cli, and ``nat`` in docker/go-connections.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping
from typing import Any

from backends.change.cli.flag_error import BadValue, part_of_value
from backends.change.cli.numbers import parse_uint
from backends.change.cli.value_types import ValueType, read_record
from backends.change.diagnostic import warning
from backends.change.service.parts import Build, FlagTexts, FlagValues, same_members
from backends.model.spec import Spec, assign, ensure_dict, nested

_LONG = re.compile(r"[0-9A-Za-z_]+=[0-9A-Za-z_]+(,[0-9A-Za-z_]+=[0-9A-Za-z_]+)*")
_PROTOCOLS = ("tcp", "udp", "sctp")


def parse_ports(value: str) -> list[Spec]:
    """Parses one ``--publish`` value into the API's ``PortConfig`` objects. A port range gives one object per port.
    Raises ``BadValue``.
    """
    return [_long(value)] if _LONG.search(value) else _short(value)


def _long(value: str) -> Spec:
    port = {"Protocol": "tcp", "TargetPort": 0, "PublishedPort": 0, "PublishMode": "ingress"}
    for field in read_record(value):
        with part_of_value(field):
            _read(port, field)
    if not port["TargetPort"]:
        raise BadValue("missing mandatory field 'target'")
    return {key: number for key, number in port.items() if number}


def _read(port: Spec, field: str) -> None:
    key, separator, text = field.lower().partition("=")
    if not separator or not key:
        raise BadValue(f"invalid field: {field}")
    if key == "protocol":
        if text not in _PROTOCOLS:
            raise BadValue(f"invalid protocol value '{text}'")
        port["Protocol"] = text
    elif key == "mode":
        if text not in ("ingress", "host"):
            raise BadValue(f"invalid publish mode value ({text}): must be either 'ingress' or 'host'")
        port["PublishMode"] = text
    elif key in ("target", "published"):
        port["TargetPort" if key == "target" else "PublishedPort"] = _long_number(key, text)
    else:
        raise BadValue(f"invalid field key: {key}")


def _long_number(key: str, text: str) -> int:
    try:
        return parse_uint(text, 16, based=False)
    except BadValue as error:
        reason = str(error).rpartition(": ")[2]
        raise BadValue(f"invalid {key} port ({text}): value must be an integer: {reason}") from None


def _short(value: str) -> list[Spec]:
    address, ports = addressed_ports(value)
    if address:
        raise BadValue("hostip is not supported")
    return ports


def addressed_ports(value: str) -> tuple[str, list[Spec]]:
    """Parses the short syntax of a port into (address, entries for a service's ``Ports``). Raises ``BadValue``."""
    address, protocol, (first, last), hosts = short_port(value)
    host_first, host_last = hosts or (0, 0)
    ports = []
    for i in range(max(last - first, host_last - host_first) + 1):
        port = {"Protocol": protocol, "TargetPort": min(first + i, last), "PublishedPort": hosts and host_first + i}
        ports.append({key: value for key, value in port.items() if value} | {"PublishMode": "ingress"})
    return address, ports


def short_port(value: str) -> tuple[str, str, tuple[int, int], tuple[int, int] | None]:
    """Parses ``[ADDRESS:][PUBLISHED:]TARGET[/PROTOCOL]`` into (address, protocol, target range, published range).

    Each range is a (first, last) pair. Raises ``BadValue``.
    """
    parts = value.split(":")
    target = parts[-1]
    published = parts[-2] if len(parts) > 1 else ""
    address = ":".join(parts[:-2])
    target, protocol = _protocol(target)
    address = _address(address)
    if not target:
        raise BadValue(f"no port specified: {value}<empty>")
    with part_of_value(target):
        first, last = _range(target, "containerPort")
    with part_of_value(published):
        hosts = _range(published, "hostPort") if published else None
    if hosts is not None and last != first and last - first != hosts[1] - hosts[0]:
        raise BadValue(f"invalid ranges specified for container and host Ports: {target} and {published}")
    return address, protocol, (first, last), hosts


def _protocol(target: str) -> tuple[str, str]:
    # The CLI ignores text after a second slash.
    port, protocol, *_ = [*target.split("/"), ""]
    if not port:
        return "", "tcp"
    protocol = protocol.lower() or "tcp"
    if protocol not in _PROTOCOLS:
        raise BadValue(f"invalid proto: {protocol}")
    return port, protocol


def _address(text: str) -> str:
    """Validates an IP address and returns it without IPv6 brackets. Raises ``BadValue``."""
    plain = text[1:-1] if text.startswith("[") and text.endswith("]") else text
    try:
        if text:
            ipaddress.ip_address(plain)
    except ValueError:
        raise BadValue(f"invalid IP address: {plain}") from None
    return plain


def _range(text: str, what: str) -> tuple[int, int]:
    match = re.fullmatch(r"\+?0*([0-9]{1,6})(?:-\+?0*([0-9]{1,6}))?", text)
    first, last = (int(match[1]), int(match[2] or match[1])) if match else (1, 0)
    if last < first or last > 65535:
        raise BadValue(f"invalid {what}: {text}")
    return first, last


def show_port(port: Any) -> str:
    """Formats an Engine API ``PortConfig`` as a ``--publish`` value.

    An ingress port gets the short syntax, such as ``8080:80``. A host-mode port needs the long syntax, such as
    ``published=8080,target=80,protocol=tcp,mode=host``.
    """
    target, published = port.get("TargetPort", 0), port.get("PublishedPort", 0)
    protocol = port.get("Protocol", "tcp")
    if port.get("PublishMode", "ingress") == "ingress":
        text = f"{published}:{target}" if published else f"{target}"
        return text if protocol == "tcp" else f"{text}/{protocol}"
    fields = [f"published={published}"] if published else []
    fields += [f"target={target}", f"protocol={protocol}", f"mode={port['PublishMode']}"]
    return ",".join(fields)


PORT = ValueType(
    "port",
    parse_ports,
    lambda ports: show_port(ports[0]) if ports else "",
    "8080:80, 53:53/udp or published=8080,target=80,mode=host",
)


class PortPart:
    """Handles the flags that set a service's published ports: ``--publish``, ``--publish-add`` and ``--publish-rm``."""

    def create(self, build: Build, flag_values: FlagValues) -> None:
        ensure_dict(build.spec, "EndpointSpec")["Ports"] = [
            dict(port) for ports in flag_values["publish"] for port in ports
        ]

    def update(self, build: Build, flag_values: FlagValues) -> None:
        """Applies ``--publish-rm`` and ``--publish-add`` to the service spec.

        ``--publish-rm`` matches ports by target port, protocol and mode. ``--publish-add`` skips ports that the service
        already published.
        """
        endpoint = ensure_dict(build.spec, "EndpointSpec")
        before = {_port_key(port): port for port in reversed(endpoint.get("Ports") or [])}
        removed = [_removal_key(port) for ports in flag_values.get("publish-rm", ()) for port in ports]
        after = [port for port in before.values() if _removal_key(port) not in removed]
        for port in (port for ports in flag_values.get("publish-add", ()) for port in ports):
            if _port_key(port) not in before:
                after.append(dict(port))
            elif _removal_key(port) in removed:
                message = (
                    f"{show_port(port)} will not be published: docker service update cannot remove and add the same "
                    "port in one command. Add the port in a second update."
                )
                build.warnings.append(warning(message, "publish-add"))
        if not same_members(endpoint.get("Ports") or (), after):
            assign(endpoint, "Ports", sorted(after, key=_port_key))

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        return {"publish": [show_port(port) for port in nested(spec, "EndpointSpec", "Ports") or ()]}


def _port_key(port: Spec) -> str:
    return (
        f"{port.get('PublishedPort', 0)}:{port.get('TargetPort', 0)}/"
        f"{port.get('Protocol', '')}/{port.get('PublishMode', '')}"
    )


def _removal_key(port: Spec) -> tuple[int, str, str]:
    return port.get("TargetPort", 0), port.get("Protocol") or "tcp", port.get("PublishMode") or "ingress"

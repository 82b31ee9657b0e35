"""Finds the ports that a Compose file binds to a loopback address. Swarm publishes them on all addresses."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

import yaml

from backends.change.cli.flag_error import BadValue
from backends.change.predict.exposure import port_of
from backends.change.service.ports import addressed_ports
from backends.change.stack.compose_file import ComposeFile
from backends.change.stack.interpolation import estimated
from backends.change.stack.yaml_tree import entries, member, members, text_of
from backends.change.stack_change import ServicePort
from backends.model.spec import Spec


def loopback_ports(stack: str, services: Mapping[str, Spec]) -> frozenset[ServicePort]:
    """Returns the loopback ports of a Compose file's ``services``, whose ports must be in the long syntax."""
    ports = {
        ServicePort(
            f"{stack}_{name}",
            str(port.get("published") or "").lstrip("0"),
            str(port.get("target")),
            str(port.get("protocol") or "tcp").lower(),
        ): str(port.get("host_ip"))
        for name, service in services.items()
        for port in service.get("ports") or ()
    }
    return frozenset(port for port, address in ports.items() if _is_loopback(address))


def written_ports(files: Sequence[ComposeFile], environ: Mapping[str, str]) -> dict[str, Spec]:
    """Returns the services in the files of a ``docker stack deploy``, with only their ports, in the long syntax."""
    services: dict[str, Spec] = {}
    for file in files:
        for name, (_, service) in members(member(file.root, "services")).items():
            for node in entries(member(service, "ports")):
                services.setdefault(name, {"ports": []})["ports"] += _long_syntax(node, environ)
    return services


def _long_syntax(node: yaml.Node, environ: Mapping[str, str]) -> Iterator[Spec]:
    if isinstance(node, yaml.MappingNode):
        yield {key: estimated(text_of(value), environ) for key, (_, value) in members(node).items()}
        return
    with suppress(BadValue):  # the docker CLI reports it
        address, ports = addressed_ports(estimated(text_of(node), environ))
        yield from ({**port_of("", port)._asdict(), "host_ip": address} for port in ports)


def _is_loopback(text: str) -> bool:
    try:
        address = ipaddress.ip_address(text.strip("[]"))
    except ValueError:
        return text.lower() == "localhost"
    return (getattr(address, "ipv4_mapped", None) or address).is_loopback

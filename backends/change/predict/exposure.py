"""Predicts which ports a deploy opens to the network although the Compose file binds them to a loopback address."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from backends.change.effects import Action, PredictedEffect
from backends.change.stack_change import ServicePort
from backends.model.spec import Spec, nested


def port_of(service: str, port: Spec) -> ServicePort:
    protocol = str(port.get("Protocol") or "tcp").lower()
    return ServicePort(service, str(port.get("PublishedPort") or ""), str(port.get("TargetPort")), protocol)


def exposed(loopback: Collection[ServicePort], before: Spec, after: Spec) -> Iterator[PredictedEffect]:
    """Predicts which ``loopback`` ports a service's new spec opens, or moves from its own nodes to all nodes."""
    was_local, is_local = (
        {
            port_of(spec.get("Name", ""), port): port.get("PublishMode") == "host"
            for port in nested(spec, "EndpointSpec", "Ports") or ()
        }
        for spec in (before, after)
    )
    for port in is_local:
        if port in loopback and (port not in was_local or (was_local[port] and not is_local[port])):
            name = f"{port.published or f'0:{port.target}'}/{port.protocol}"
            yield PredictedEffect(Action.EXPOSE, "port", name, owner=port.service)

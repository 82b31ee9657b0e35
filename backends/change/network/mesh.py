"""Builds the commands that replace the swarm's ingress network.

Docker cannot remove that network while services publish ports on it. So the commands unpublish those ports first, and
publish them again at the end.
"""

from __future__ import annotations

from backends.change.cli.flags import OptionSet
from backends.change.network.driver_options import MTU
from backends.change.network.requests import NetworkCreate, NetworkRemove
from backends.change.plan_summary import AtomicSequence, PlanSummary
from backends.change.request import Request
from backends.change.service.requests import ServiceUpdate
from backends.model import Network, Service, Snapshot
from backends.model.spec import mapping
from backends.util.wording import listing, plural


def ingress_of(snapshot: Snapshot) -> Network | None:
    return next((network for network in snapshot.networks.values() if network.ingress), None)


def publishers(snapshot: Snapshot) -> tuple[Service, ...]:
    """Returns the services that publish a port in ingress mode.

    Docker refuses to remove the ingress network while any such service exists.
    """
    services = (s for s in snapshot.services.values() if any(port.mode == "ingress" for port in s.ports))
    return tuple(sorted(services, key=lambda service: service.name))


def replace_ingress(request: Request, snapshot: Snapshot) -> Request:
    """Returns the docker commands that replace the ingress network with the one that ``request`` creates.

    The commands unpublish all ingress ports, remove the old network, create the new one, and publish the ports again.
    If there is no ingress network yet, returns ``request`` unchanged.
    """
    old, services = ingress_of(snapshot), publishers(snapshot)
    if old is None or not isinstance(request, NetworkCreate):
        return request
    options = request.options
    mtu = mapping(options.values("opt")).get(MTU, "")
    settings = listing([*options.values("subnet"), *([f"an MTU of {mtu}"] if mtu else [])])
    new = "recreated" if request.name == old.name else f"{request.name} is created"
    main = [f"{old.name} is removed, and {new}{f' with {settings}' if settings else ''}."]
    notes = []
    if services:
        names, pronoun = listing([s.name for s in services], 8), "its" if len(services) == 1 else "their"
        ports = sorted({port.published for s in services for port in s.ports if port.mode == "ingress"})
        main = [
            (
                f"The ingress network can be replaced only while unused. This interrupts {names}: {pronoun} tasks "
                "restart twice, first without published ports, then with them."
            ),
            f"{plural(len(ports), 'port')} do{'es' if len(ports) == 1 else ''} not respond meanwhile: "
            f"{listing(list(map(str, ports)), 12)}.",
            *main,
        ]
        notes.append(f"Rolling back {names} later would unpublish these ports: you would have to publish them again.")
    pausing = f", interrupt {plural(len(services), 'service')}" if services else ""
    versions = {node.engine_version for node in snapshot.nodes.values()} - {""}
    if len(versions) > 1:
        notes.append(
            f"The nodes run Docker {listing(sorted(versions))}: Docker recommends upgrading all to one version first."
        )
    summary = PlanSummary(
        f"Replace {old.name}{pausing}",
        (*main, "If a step fails, the old network and all ports are restored."),
        cautions=tuple(notes),
    )
    return AtomicSequence(
        parts=(*map(_paused, services), NetworkRemove(names=(old.name,)), request),
        last=tuple(map(_published, services)),
        pauses=len(services),
        name=request.name,
        summary=summary,
        done=f"{request.name} replaced",
    )


def _targets(service: Service) -> list[str]:
    """Returns a ``--publish-rm`` value, such as ``80/tcp``, for each port that a service publishes in ingress mode."""
    return list(dict.fromkeys(f"{port.target}/{port.protocol}" for port in service.ports if port.mode == "ingress"))


def _paused(service: Service) -> ServiceUpdate:
    options = OptionSet.of(ServiceUpdate.flags, {"publish-rm": _targets(service)})
    return ServiceUpdate(name=service.name, options=options)


def _published(service: Service) -> ServiceUpdate:
    ports = [
        f"published={port.published},target={port.target},protocol={port.protocol},mode={port.mode}"
        for port in service.ports
        if port.mode == "ingress"
    ]
    return ServiceUpdate(name=service.name, options=OptionSet.of(ServiceUpdate.flags, {"publish-add": ports}))

"""Adds to a plan's handlings what the swarm's own state does not show: missing images, and stopping proxies."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from backends.change.effects import RiskLevel
from backends.change.maintenance.extra_replicas import RequestSigns
from backends.change.maintenance.handling import Handling, Method
from backends.change.missing_images import MissingImage, image_warnings, missing_images
from backends.change.plan_summary import ServiceRow
from backends.change.predict.inspector import Inspector
from backends.change.predict.request_paths import Interruption, Stoppage, interruption
from backends.change.predict.surroundings import read_surroundings
from backends.model import Container, Mode, Service, Snapshot
from backends.model.surroundings import AfterReboot, Surroundings
from backends.state.data.stores import local_data
from backends.state.mentions import hosts
from backends.state.projects import service_of
from backends.state.relations import relations
from backends.util.wording import listing


@dataclass(frozen=True, slots=True)
class Consequences:
    surroundings: Surroundings
    missing_images: Mapping[str, MissingImage]
    """By service ID."""

    def with_waiting(self, choices: Mapping[str, str], snapshot: Snapshot) -> dict[str, str]:
        """Lets a service wait for the only node with its image, unless the user chooses, or its data decides."""
        bound = (missing.service for missing in self.missing_images.values() if missing.binds_to_one_node)
        waiting = {service.id: Method.WAIT.value for service in bound if not local_data(service, snapshot)}
        return waiting | dict(choices)

    def stoppage(self, node_id: str, handlings: Sequence[Handling], *, restarts: bool, reboots: bool) -> Stoppage:
        down = {handling.service.key for handling in handlings if handling.is_down}
        return Stoppage(
            down=down | (self.surroundings.keys_on([node_id]) if restarts else set()),
            leaving={handling.service.key for handling in handlings},
            is_node_down=reboots,
        )

    def with_routes(self, signs: Mapping[str, RequestSigns]) -> dict[str, RequestSigns]:
        routed = {path.backend.id for path in self.surroundings.routing.paths if path.backend is not None}
        return {id: replace(each, is_routed=id in routed) for id, each in signs.items()}

    def applied(
        self, handlings: Sequence[Handling], stoppages: Collection[Stoppage], snapshot: Snapshot
    ) -> list[Handling]:
        """A service's proxy may stop with another node than the service's own."""
        down = {key for stoppage in stoppages for key in stoppage.down}
        stopping = [each.container for each in self.surroundings.containers if each.container.key in down]

        def worst(service: Service) -> Interruption | None:
            each = (interruption(service, self.surroundings.routing, stoppage, snapshot) for stoppage in stoppages)
            return max(filter(None, each), key=lambda candidate: candidate.is_outage, default=None)

        return [
            replace(
                handling,
                missing_image=self.missing_images.get(handling.service.id),
                interruption=worst(handling.service),
                needs=(*handling.needs, *(each.name for each in stopping if _mentions(handling.service, each))),
            )
            for handling in handlings
        ]

    def image_warnings(self, handlings: Collection[Handling]) -> Iterator[str]:
        """The image of a service that waits for another reason does not matter."""
        needed = {each.service.id for each in handlings if not each.waits_with_data and not each.is_pinned}
        return image_warnings({id: each for id, each in self.missing_images.items() if id in needed})


async def read_consequences(node_ids: Collection[str], inspector: Inspector) -> Consequences:
    snapshot = inspector.snapshot
    ids = {task.service_id for id in node_ids for task in relations(snapshot).tasks_on(id) if task.is_up}
    services = [snapshot.services[id] for id in ids & snapshot.services.keys()]
    movable = [service for service in services if service.mode is Mode.REPLICATED]
    return Consequences(await read_surroundings(node_ids, inspector), await missing_images(movable, inspector))


def _mentions(service: Service, container: Container) -> bool:
    shared = {network.target for network in service.networks} & {each.network_id for each in container.networks}
    return bool(shared) and any(host.name in (container.name, service_of(container)) for host in hosts(service))


def container_rows(surroundings: Surroundings, *, is_certain: bool) -> Iterator[ServiceRow]:
    """``is_certain`` is false if the engine restarts only if the user's command or the system asks for it."""
    for each in surroundings.containers:
        fate = each.after_reboot
        downtime = "down meanwhile" if is_certain else "down if Docker restarts"
        reason = fate.reason if is_certain else f"if Docker restarts: {fate.reason}"
        yield ServiceRow(
            name=each.container.name,
            now="standalone",
            after=fate.outcome,
            note=downtime if fate is AfterReboot.RETURNS else reason,
            risk=RiskLevel.STOPS if fate is AfterReboot.RETURNS else RiskLevel.LOSES,
            kind="container",
        )


def container_warnings(surroundings: Surroundings, cause: str) -> Iterator[str]:
    """``cause`` is the subject of the sentence, such as ``A reboot``."""
    for fate in AfterReboot:
        names = sorted({each.container.name for each in surroundings.containers if each.after_reboot is fate})
        if names and fate is not AfterReboot.RETURNS:
            yield f"{cause} stops the standalone {listing(names, 8)}. Afterwards: {fate.outcome} ({fate.reason})."
    if surroundings.unread:
        yield f"The standalone containers on {listing(surroundings.unread)} could not be read."

"""Finds the services that run without their data."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from backends.model import Service, Snapshot, Value
from backends.state.data.marks import marked_nodes
from backends.state.data.mounts import named_mounts
from backends.state.data.stores import DataStore, Stray, follows_data, is_pinned_to, store
from backends.state.data.uses import GUARDS, SERVICES, VOLUMES
from backends.state.grouping import Grouping, Memo
from backends.state.relations import relations
from backends.util.wording import listing


class DataProblem(Value, frozen=True, kw_only=True):
    """The stores that a service left behind or, if there are no ``strays``, that it uses apart from other services."""

    service: Service
    stores: tuple[DataStore, ...]
    strays: tuple[Stray, ...] = ()

    @property
    def is_certain(self) -> bool:
        return any(s.witnessed and s in d.strays for d in self.stores if d.sharing == "local" for s in self.strays)

    @property
    def state(self) -> str:
        return "displaced" if self.is_certain else "degraded"

    @property
    def since(self) -> float | None:
        return min((stray.since for stray in self.strays), default=None)

    @property
    def subject(self) -> str:
        return listing([f"{'volume ' * (data.kind == 'volume')}{data.name}" for data in self.stores], 3)

    def nodes_to_ask(self, snapshot: Snapshot) -> set[str]:
        return {id for data in self.stores for id in data.nodes_to_ask(snapshot)}

    def sentence(self, snapshot: Snapshot) -> str:
        """Leaves out the service's own name."""

        def names(ids: Collection[str]) -> str:
            return listing(sorted(map(snapshot.node_name, ids)), 3)

        if not self.strays:
            places = [f"{name} on {names(ids)}" for name, ids in sorted(self.stores[0].split.items())]
            return f"separate copies of {self.subject} are in use: {listing(places, 4)}"
        homes = names({stray.home for stray in self.strays})
        return (
            f"{'left' if self.is_certain else 'may have left'} its data in {self.subject} behind on {homes}, "
            f"and uses another copy on {names({stray.use.node_id for stray in self.strays})}"
        )


def data_problems(snapshot: Snapshot) -> tuple[DataProblem, ...]:
    s = snapshot
    return _ALL.get(
        s,
        (s.services, s.tasks, s.volumes, s.nodes, s.listed_on, s.network_mounts, s.guard_services),
        lambda: tuple(filter(None, (data_problem(service, s) for service in with_data(s)))),
    )


def with_data(snapshot: Snapshot) -> tuple[Service, ...]:
    """Returns the services that write to a store, and whose tasks can move."""
    return _WRITERS.of(snapshot, "") if len(snapshot.nodes) > 1 else ()


def data_problem(service: Service, snapshot: Snapshot) -> DataProblem | None:
    if not relations(snapshot).tasks_of(service.id):
        return None
    names = _NAMES.get(snapshot, (service,), lambda: _written(service), id=service.id)
    if not (stores := [store(snapshot, name) for name in names if _has_problem(snapshot, name)]):
        return None
    if left := [(data, own) for data in stores if (own := [*_first_strays(data, service)])]:
        strays = tuple(stray for _, own in left for stray in own)
        if all(not stray.use.running and is_pinned_to(service, stray.home, snapshot) for stray in strays):
            return None  # it uses no copy, and its own health says what it waits for
        return DataProblem(service=service, stores=tuple(data for data, _ in left), strays=strays)
    split = tuple(data for data in stores if not data.strays and _reports_split(data, service))
    return DataProblem(service=service, stores=split) if split else None


def _is_scattered(s: Snapshot, name: str) -> bool:
    """A cheap test that rules out the usual store, which only one node knows."""
    nodes = {task.node_id for id in SERVICES.ids(s, name) for task in relations(s).tasks_of(id)}
    nodes.update((volume.node_id for volume in VOLUMES.of(s, name)), (node.id for node in marked_nodes(s, name)))
    nodes.update(guard.node_id for guard in GUARDS.of(s, name))
    return len(nodes) > 1


def _has_problem(s: Snapshot, name: str) -> bool:
    """Most stores are untouched by a change. A later list of volumes can only show that a copy is gone."""

    def build() -> bool:
        return _is_scattered(s, name) and bool((data := store(s, name)).strays or data.split)

    users = SERVICES.of(s, name)
    tasks = (relations(s).tasks_of(user.id) for user in users)
    evidence = (*tasks, VOLUMES.of(s, name), GUARDS.of(s, name))
    return _SUSPECT.get(s, (users, *evidence, s.nodes, s.network_mounts), build, id=name)


def _first_strays(data: DataStore, service: Service) -> Iterator[Stray]:
    yield from {one.use.slot: one for one in reversed(data.strays) if one.use.service_id == service.id}.values()


def _reports_split(data: DataStore, service: Service) -> bool:
    """A split is reported once, for its first writer, unless all its copies were accepted."""
    split = data.split
    first = next((user for user in data.services if user.name in split and data.name in _written(user)), None)
    return first is not None and first.id == service.id and not all(c.marked for c in data.copies if c.in_use)


def _written(service: Service) -> list[str]:
    return [*{name: None for name, mount in named_mounts(service) if not mount.read_only}]


_WRITERS: Grouping[Service] = Grouping(
    "services", lambda s: [""] * bool(follows_data(s) and _written(s)), lambda s: s.name
)
_NAMES: Memo[list[str]] = Memo(per="services")
_SUSPECT: Memo[bool] = Memo(per="tasks")
_ALL: Memo[tuple[DataProblem, ...]] = Memo(stable=True)

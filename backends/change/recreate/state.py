"""What an update of a network saves, so that it can be finished or undone."""

from __future__ import annotations

from dataclasses import dataclass, field

from backends.change.plan_summary import ServiceRow
from backends.change.procedure_state import ProcedureState
from backends.change.recreate.settings import NetworkSettings
from backends.change.run.procedure import ProcedureRun
from backends.change.transfer.users import DataUsers


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberContainer:
    """A standalone container, with its settings on the old network."""

    id: str
    name: str
    node: str
    is_running: bool = True
    aliases: tuple[str, ...] = ()
    links: tuple[str, ...] = ()
    fixed_addresses: tuple[str, ...] = ()
    unclear_addresses: tuple[str, ...] = ()
    """Those that may be fixed, or may have been chosen by Swarm. They are not kept."""
    driver_options: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class RecreateState(ProcedureState):
    phase: str = "moving to the temporary network"
    old: NetworkSettings
    new: NetworkSettings
    temporary: NetworkSettings
    old_ids: tuple[str, ...]
    """IDs of the networks with the ``old`` settings: the original, and any that an undo has created."""
    new_id: str = ""
    removed_ids: tuple[str, ...] = ()
    """IDs of the networks that it has removed. A node may still have a copy."""
    rolling: tuple[str, ...] = ()
    """IDs of the services that are on both networks for a while, and change by rolling updates."""
    stopping: DataUsers = field(default_factory=DataUsers)
    """The services that are stopped to change their network. They stay held until the end."""
    volumes: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """Those of the ``stopping`` services that get a guard container, by node ID."""
    idle_with_data: tuple[str, ...] = ()
    """IDs of the ``rolling`` services that may be updated like that only while they have no replica."""
    strays: tuple[str, ...] = ()
    """A sentence on each service that someone has started away from its data, or twice on it."""
    depends_on: dict[str, dict[str, str]] = field(default_factory=dict)
    failing: tuple[str, ...] = ()
    """IDs of the services that were not healthy at the start, and so need not become healthy."""
    containers: tuple[MemberContainer, ...] = ()
    is_full: bool = False
    """True if the old network has no addresses for a rolling update, so that no service can be on both."""
    written: tuple[str, ...] = ()
    """IDs of the services that may have been updated."""
    has_begun: bool = False
    known_fault: str = ""
    """The cause with which the trace failed on the old network."""
    rows: tuple[ServiceRow, ...] = ()

    @property
    def name(self) -> str:
        return self.old.name

    @property
    def service_ids(self) -> set[str]:
        return {*self.rolling, *(user.id for user in self.stopping.services)}

    @property
    def has_members(self) -> bool:
        return bool(self.service_ids or self.containers)


type RecreateRun = ProcedureRun[RecreateState]

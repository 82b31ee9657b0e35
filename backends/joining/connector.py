"""Protocols of a machine that may join, and of the connections to it and to the nodes of the swarm."""

from __future__ import annotations

from typing import Protocol

from backends.api import Engine
from backends.joining.machine import Machine


class JoinTarget(Protocol):
    """Machine that is to join. Created by ``Ways.guest``; connects on first use."""

    @property
    def login(self) -> str:
        """``user@host`` once that is known, else the typed address."""

    @property
    def engine(self) -> Engine:
        """Its engine."""

    async def open(self, *, again: bool = False) -> Machine:
        """Logs in, and connects to its engine; waits while the user is asked. ``again`` forgets earlier refusals.
        Raises ``BackendError``."""

    async def machine(self) -> Machine | None:
        """Its shell, even if its engine does not answer."""

    async def close(self) -> None:
        """Closes the connections."""


class HostConnector(Protocol):
    """Access from here to other machines."""

    def target(self, text: str) -> JoinTarget:
        """Returns the machine of ``[user@]host[:port]`` or of a ``Host`` of ssh_config. Raises ``Unreachable`` for
        anything else."""

    def machine(self, node_id: str) -> Machine | str:
        """Returns the machine of a node of the swarm; else the reason why there is none."""

    def remember(self, hostname: str, text: str) -> None:
        """Remembers the login to a machine for the node that it becomes, until the program ends; the user's mapping has
        priority."""

    def known_hosts(self) -> tuple[str, ...]:
        """Returns the hosts in ssh_config, to choose from."""

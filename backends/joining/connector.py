"""Protocols for a machine that is to join, and for connections to it and to the swarm's nodes."""

from __future__ import annotations

from typing import Protocol

from backends.api import Engine
from backends.joining.machine import Machine


class JoinTarget(Protocol):
    """Connection to a machine that is to join. Created by ``HostConnector.target``; connects on first use."""

    @property
    def login(self) -> str:
        """``user@host`` once that is known, else the typed address."""

    @property
    def engine(self) -> Engine: ...

    async def open(self, *, again: bool = False) -> Machine:
        """Logs in and connects to the engine, waiting for any prompts. Raises ``BackendError``.

        ``again`` retries logins that were refused earlier.
        """

    async def machine(self) -> Machine | None:
        """Returns its shell, even if its engine does not respond."""

    async def close(self) -> None:
        """Closes the connections."""


class HostConnector(Protocol):
    """Connects to other machines."""

    def target(self, text: str) -> JoinTarget:
        """Returns the machine for ``[user@]host[:port]`` or an ssh_config ``Host``; else raises ``Unreachable``."""

    def machine(self, node_id: str) -> Machine | str:
        """Returns the machine of a swarm node, or the reason why it is unavailable."""

    def remember(self, hostname: str, text: str) -> None:
        """Uses a machine's login for the node that it becomes, until the program exits.

        The user's own mapping takes priority.
        """

    def known_hosts(self) -> tuple[str, ...]:
        """Returns the hosts in ssh_config, to choose from."""

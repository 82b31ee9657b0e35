"""Protocols for connecting to the swarm's nodes, and to machines that are about to join the swarm."""

from __future__ import annotations

from typing import Protocol

from backends.api import Engine
from backends.joining.machine import Machine


class JoinTarget(Protocol):
    """Connection to a machine that is about to join the swarm. It connects on first use."""

    @property
    def login(self) -> str:
        """``user@host`` if known, else the address that the user entered."""

    @property
    def engine(self) -> Engine: ...

    async def open(self, *, again: bool = False) -> Machine:
        """Logs in over SSH and connects to the machine's engine. Raises ``BackendError``.

        Waits for the user to answer any login prompts. With ``again``, a login that was refused earlier is retried.
        """

    async def machine(self) -> Machine | None:
        """Returns a ``Machine`` for running shell commands on the host that is to join the swarm.

        This works even if the host's Docker engine does not respond.
        """

    async def close(self) -> None:
        """Closes the connections to the machine that is joining the swarm."""


class HostConnector(Protocol):
    """Opens connections to swarm nodes, and to machines that are about to join the swarm."""

    def target(self, text: str) -> JoinTarget:
        """Returns an unopened connection to ``text``, which is ``[user@]host[:port]`` or an ssh_config ``Host``.

        Raises ``Unreachable`` if ``text`` is invalid.
        """

    def machine(self, node_id: str) -> Machine | str:
        """Returns a ``Machine`` for running shell commands on a swarm node, or a message saying why there is none."""

    def remember(self, hostname: str, text: str) -> None:
        """Remembers how to reach the node ``hostname`` over SSH. ``text`` is a destination such as ``user@host``."""

    def known_hosts(self) -> tuple[str, ...]:
        """Returns the hosts in ssh_config, for use as suggestions."""

"""Protocols for connecting to join candidates and to the swarm's nodes."""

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
        """Returns a ``Machine`` for running shell commands, even if the engine does not respond."""

    async def close(self) -> None:
        """Closes the connections."""


class HostConnector(Protocol):
    """Creates connections to join candidates and swarm nodes."""

    def target(self, text: str) -> JoinTarget:
        """Returns an unopened connection to ``text``, which is ``[user@]host[:port]`` or an ssh_config ``Host``.

        Raises ``Unreachable`` if ``text`` is invalid.
        """

    def machine(self, node_id: str) -> Machine | str:
        """Returns a ``Machine`` for running shell commands on a swarm node, or a message saying why there is none."""

    def remember(self, hostname: str, text: str) -> None:
        """Remembers the SSH destination ``text`` for ``hostname``, to reach the machine once it is a swarm node.

        It is kept until the program exits. A destination in the user's configuration takes priority.
        """

    def known_hosts(self) -> tuple[str, ...]:
        """Returns the hosts in ssh_config, for use as suggestions."""

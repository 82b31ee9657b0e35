"""What other code may know about the relay service, which reaches a node through a temporary service instead of SSH."""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterable, Sequence
from typing import Literal, Protocol

from msgspec import Struct

from backends.model.relay import HUB_LABEL as HUB_LABEL
from backends.model.relay import NAME_PREFIX as NAME_PREFIX
from backends.model.relay import NODE_LABEL as NODE_LABEL
from backends.model.relay import RUN_LABEL as RUN_LABEL
from backends.model.relay import USER_LABEL as USER_LABEL


class ViaSwarm(enum.StrEnum):
    """Whether the relay service may be started."""

    ASK = "ask"
    """Only after ``SwarmLink.start``."""
    ALWAYS = "always"
    """For every node that SSH does not reach."""
    NEVER = "never"


class Route(enum.StrEnum):
    """The network over which a node's task connects to the hub on the manager."""

    HOST = "host network"
    OVERLAY = "overlay"


class RelayPlan(Struct, frozen=True):
    """What the relay service would do on one node, or why it cannot serve that node."""

    node_id: str
    image: str = ""
    """The image that the task borrows; empty if there is a ``problem``."""
    may_pull: bool = False
    """True if the node may download ``image``, and move its tag."""
    problem: str = ""
    """A few words without the node's name, such as ``is drained``."""
    hint: str = ""
    """A sentence that says what would help."""


class RelayStatus(Struct, frozen=True):
    """State of the relay service to one node. The error, if any, is ``NodeAccessStatus.problem``."""

    phase: Literal["starting", "up", "failed"] = "starting"
    route: Route | None = None
    """The route in use or being tried."""
    service: str = ""
    image: str = ""
    fingerprint: str = ""
    """``SHA256:…`` of the task's host key."""
    reason: str = ""
    """If it failed, a few words without the node's name, such as ``has no sshd``."""


class RelayRecord(Struct, frozen=True):
    """Something that the relay service did, for the journal."""

    action: Literal["start", "connection", "end", "sweep"]
    """``start`` is recorded before anything is created for a node that had no link, and ``connection`` whenever
    a node's task has responded. ``sweep`` removed leftovers.
    """
    names: tuple[str, ...]
    """The names of the nodes; for ``sweep``, those of the removed objects."""
    problem: str = ""
    """What could not be removed or confirmed; empty on success."""


class RelayPolicy(Struct, frozen=True):
    """The user's settings for the relay service. The default forbids it."""

    mode: ViaSwarm = ViaSwarm.NEVER
    refusal: str = "The relay service is turned off."
    """For ``NEVER``, a sentence that names the guard."""
    image: str = ""
    """The setting ``relay_image``."""
    sweep: bool = False
    """Whether leftovers of other runs may be removed. False in a read-only session."""
    confirmation: str = ""
    """In production, the name with which the user confirms the start."""
    record: Callable[[RelayRecord], None] = lambda record: None
    """Writes to the journal. It must not raise."""


class SwarmLink(Protocol):
    """Starts and ends the relay service. Its changes are announced like those of ``Nodes.access_status``."""

    @property
    def refusal(self) -> str:
        """A sentence that says why the link cannot be started at all; empty if it can."""

    @property
    def confirmation(self) -> str:
        """See ``RelayPolicy.confirmation``."""

    @property
    def automatic(self) -> bool:
        """True if a node that SSH does not reach gets the link without a question."""

    @property
    def relay_image(self) -> str:
        """The image that a node without tasks may pull; empty if none is configured."""

    @property
    def served(self) -> frozenset[str]:
        """The IDs of the nodes that use the link or are trying to."""

    async def plan(self, node_ids: Iterable[str]) -> tuple[RelayPlan, ...]:
        """Returns what ``start`` would do on each node. Changes nothing. Raises ``BackendError``."""

    def start(self, plans: Sequence[RelayPlan]) -> None:
        """Records the user's consent to ``plans``, and starts connecting. Raises ``BackendError`` if it is refused.

        The consent also covers nodes that join later, and planned nodes whose ``problem`` goes away, as long as they
        pull no other image but ``relay_image``.
        SSH prompts for these nodes are withdrawn. A request to such a node waits for its link.
        """

    async def end(self) -> None:
        """Withdraws the consent, even that of ``ALWAYS``, and removes everything. The nodes go back to SSH.

        Raises ``BackendError`` if the removal could not be confirmed.
        """

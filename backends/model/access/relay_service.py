"""Types and interface of the relay service: a temporary swarm service through which nodes are reached without SSH."""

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
    """When dnet-tui may start its relay service."""

    ASK = "ask"
    """Start the relay service only after the user has confirmed it (``RelayControl.start``)."""
    ALWAYS = "always"
    """Start the relay service without asking, for every node that cannot be reached over SSH."""
    NEVER = "never"


class Route(enum.StrEnum):
    """The network over which a relay task connects to dnet-tui's relay container on the manager."""

    HOST = "host network"
    OVERLAY = "overlay"


class RelayPlan(Struct, frozen=True):
    """Says whether a node can run a relay task, and with which image."""

    node_id: str
    image: str = ""
    """The image for the relay task, usually one that is already on the node; empty if ``problem`` is set."""
    may_pull: bool = False
    """True if the node may pull ``image``, after which its local tag could point to a newer image."""
    problem: str = ""
    """Why the node cannot run a relay task, as a phrase that follows its name, such as ``is drained``."""
    hint: str = ""
    """A sentence that tells the user how to fix ``problem``."""
    is_spare: bool = False
    """True if the node has no known image, so that of the service whose data is copied is used."""


class RelayStatus(Struct, frozen=True):
    """Status of the connection to one node through dnet-tui's relay service.

    If the connection failed, the error is in ``NodeAccessStatus.problem``.
    """

    phase: Literal["starting", "up", "failed"] = "starting"
    route: Route | None = None
    """The network (host or overlay) over which the relay task is connected, or is trying to connect."""
    service: str = ""
    image: str = ""
    fingerprint: str = ""
    """Fingerprint (``SHA256:…``) of the relay task's SSH host key."""
    reason: str = ""
    """Why the connection failed, as a phrase that follows the node's name, such as ``has no sshd``."""


class RelayRecord(Struct, frozen=True):
    """An event of dnet-tui's relay service, such as its start, to be written to the journal."""

    action: Literal["start", "connection", "end", "sweep", "pull"]
    """The type of event.

    - ``start``: the relay is about to create its first swarm objects for these nodes.
    - ``connection``: a node's relay task has responded.
    - ``end``: the relay has stopped.
    - ``sweep``: objects that an earlier relay had left behind were removed.
    - ``pull``: a node may pull a spare image. ``names`` holds the node and the image. This is only shown.
    """
    names: tuple[str, ...]
    """The names of the nodes, or of the removed swarm objects if ``action`` is ``sweep``."""
    problem: str = ""
    """An error message if the relay's removal failed or could not be confirmed; empty on success."""


class RelayPolicy(Struct, frozen=True):
    """The user's settings for dnet-tui's relay service. By default it is disabled."""

    mode: ViaSwarm = ViaSwarm.NEVER
    refusal: str = "dnet-tui's relay service, which reaches nodes without SSH, is turned off."
    """The error message to show if ``mode`` is ``NEVER``. It names the setting that disables the relay service."""
    image: str = ""
    """The value of the ``relay_image`` setting: an image that nodes may pull to run a relay task."""
    sweep: bool = False
    """Whether to remove swarm objects that earlier relay services have left behind. False in a read-only session."""
    confirmation: str = ""
    """In a context that is marked as production, the name that the user must type to start the relay service."""
    record: Callable[[RelayRecord], None] = lambda record: None
    """Callback that writes an event to the journal. It must not raise."""
    start_limit: float = 30.0
    """Seconds that a plan waits for a node's connection if the relay service starts without confirmation."""


class RelayControl(Protocol):
    """Starts and stops the relay service.

    When the relay's state changes, listeners are notified just as they are when ``Nodes.access_status`` changes.
    """

    spare_images: dict[str, str]
    """By node ID, the image to propose if the node has no other candidate."""

    @property
    def refusal(self) -> str:
        """A message that says why the relay service is disabled; empty if it may be started."""

    @property
    def confirmation(self) -> str:
        """The context name that the user must type to start the relay service.

        Empty unless the docker context is marked as production.
        """

    @property
    def automatic(self) -> bool:
        """True if the relay service starts without confirmation for any node that cannot be reached over SSH."""

    @property
    def start_limit(self) -> float:
        """See ``RelayPolicy.start_limit``."""

    @property
    def relay_image(self) -> str:
        """The fallback image for dnet-tui's relay service; empty if not configured.

        A node may pull this image if none of its local images is suitable.
        """

    @property
    def served(self) -> frozenset[str]:
        """The IDs of the nodes that dnet-tui reaches, or is trying to reach, through the relay service."""

    def covers(self, node_id: str) -> bool:
        """Returns whether the user has allowed the relay service on a node."""

    async def plan(self, node_ids: Iterable[str]) -> tuple[RelayPlan, ...]:
        """Checks whether each node can run a task of dnet-tui's relay service, and chooses the task's image.

        Changes nothing. Raises ``BackendError``.
        """

    def start(self, plans: Sequence[RelayPlan]) -> None:
        """Starts the relay service on the nodes in ``plans``. Call this after the user has confirmed the plans.

        The confirmation also covers nodes that join the swarm later, and planned nodes whose ``problem`` goes away.
        Such a node may pull only ``relay_image``, or an image that the user has agreed to pull.

        Any open SSH prompts for the planned nodes are closed. Requests to those nodes wait until the relay is
        connected. Raises ``BackendError`` if the relay service is disabled or is still being removed.
        """

    async def end(self) -> None:
        """Stops the relay service and removes its swarm objects. dnet-tui goes back to SSH for all nodes.

        Starting the relay again requires the user's confirmation, even with the setting ``via_swarm = "always"``.
        Raises ``BackendError`` if the removal failed or could not be verified.
        """

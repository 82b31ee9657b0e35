"""Session: the connection that the user interface shows, handed in from outside with its marks and clock."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Literal, Protocol

from msgspec import Struct

from backends.api import Cluster
from tui.frame.questions import QuestionQueue
from tui.look.tokens import ColorMode

if TYPE_CHECKING:
    from backends.joining.connector import HostConnector

    # Read when the first line is typed.
    from tui.actions.line.history import CommandHistory
    from tui.config import AlarmSettings
    from tui.config_nodes import NodeMappings

#: Mark of a context in the configuration.
Mark = Literal["", "production", "staging"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Session:
    """Connection and how it is shown. Another context is another session."""

    cluster: Cluster
    context: str
    """Name shown in row 0."""
    name: str = ""
    """Docker context or address, as the journal names it; empty is ``context``."""
    endpoint: str = ""
    """Address of the engine, as people write it."""
    mark: Mark = ""
    demo: bool = False
    reason: str = ""
    """Why the demo was started, as a sentence; empty where it was asked for."""
    readonly: bool | str = False
    """Whether every change is refused; a sentence where a guard of the configuration could not be understood."""
    journal: Path | None = None
    """File of the journal; ``None`` keeps it in memory."""
    clock: Callable[[], float] = time.time
    """Seconds since the epoch; tests and pictures stop it."""
    question_queue: QuestionQueue | None = None
    """Desk of questions about logins; ``None`` where nothing is logged in to."""
    mappings: NodeMappings | None = None
    """Mappings of nodes in the configuration, and its file."""
    host_connector: Callable[[], HostConnector] | None = None
    """The way to machines that may join the swarm; ``None`` where there is none."""
    on_shown: Callable[[], object] | None = None
    """Called once the first list stands on the screen: what is heavy may be read now."""


class ContextRow(Struct, frozen=True):
    """Docker context to choose from. ``problem`` says why it cannot be used, or is empty."""

    name: str
    url: str = ""
    description: str = ""
    current: bool = False
    problem: str = ""


class SessionFactory(Protocol):
    """Makes sessions: the composition root's part that the running app may ask."""

    @property
    def history(self) -> CommandHistory:
        """Lines that were run at ``:``, now and in earlier runs."""
        ...

    @property
    def tools_image(self) -> str:
        """Image whose programs a shell with tools has; empty for those of the node."""
        ...

    @property
    def columns(self) -> Mapping[str, Sequence[str]]:
        """The user's own columns, by list."""
        ...

    @property
    def alarms(self) -> AlarmSettings:
        """The user's settings of alarms."""
        ...

    def context(self, name: str) -> Session:
        """A session on a docker context; raises ``backends.errors.BackendError`` where it makes no sense."""
        ...

    def demo(self, reason: str = "") -> Session:
        """A session on the built-in demo cluster."""
        ...

    def theme(self, name: str) -> ColorMode:
        """Returns the look of a theme by its name; an unknown one raises ``ValueError``."""
        ...

    def contexts(self) -> Sequence[ContextRow]:
        """All docker contexts, the current one marked."""
        ...

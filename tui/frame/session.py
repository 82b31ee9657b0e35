"""The session: the connection that the UI shows, injected together with its marks and clock."""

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

    # Imported when the first command is typed.
    from tui.actions.line.history import CommandHistory
    from tui.config import AlarmSettings
    from tui.config_nodes import NodeMappings

#: Mark of a context in the configuration.
Mark = Literal["", "production", "staging"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Session:
    """A connection and how it is displayed. Each context has its own session."""

    cluster: Cluster
    context: str
    """Name shown in the header."""
    name: str = ""
    """Docker context or address recorded in the journal; defaults to ``context`` if empty."""
    endpoint: str = ""
    """Engine address for display."""
    mark: Mark = ""
    demo: bool = False
    reason: str = ""
    """Message explaining why the demo was started; empty if the user requested it."""
    readonly: bool | str = False
    """Whether all changes are refused; an error message if the cause is an invalid guard in the configuration."""
    journal: Path | None = None
    """File of the journal; ``None`` keeps it in memory."""
    clock: Callable[[], float] = time.time
    """Returns seconds since the epoch; frozen in tests and screenshots."""
    question_queue: QuestionQueue | None = None
    """Queue of login prompts; ``None`` if the session makes no SSH logins."""
    mappings: NodeMappings | None = None
    """Node mappings from the configuration, and the file that holds them."""
    host_connector: Callable[[], HostConnector] | None = None
    """Returns the connector for hosts that may join the swarm; ``None`` if unavailable."""
    on_shown: Callable[[], object] | None = None
    """Called once the first list is on screen, when expensive loading can start."""


class ContextRow(Struct, frozen=True):
    """A selectable Docker context. ``problem`` is the reason it cannot be used, or empty."""

    name: str
    url: str = ""
    description: str = ""
    current: bool = False
    problem: str = ""


class SessionFactory(Protocol):
    """The part of the composition root that the running app uses to create sessions and read settings."""

    @property
    def history(self) -> CommandHistory:
        """Commands run at ``:``, including those of earlier runs."""
        ...

    @property
    def tools_image(self) -> str:
        """Image that provides the programs of a debug shell; empty to use the node's."""
        ...

    @property
    def columns(self) -> Mapping[str, Sequence[str]]:
        """The user's custom columns, by list."""
        ...

    @property
    def alarms(self) -> AlarmSettings:
        """The user's alarm settings."""
        ...

    def context(self, name: str) -> Session:
        """Creates a session for a Docker context.

        Raises ``backends.errors.BackendError`` if the context is unusable.
        """
        ...

    def demo(self, reason: str = "") -> Session:
        """Creates a session on the built-in demo cluster."""
        ...

    def theme(self, name: str) -> ColorMode:
        """Returns a theme by name. Raises ``ValueError`` if it is unknown."""
        ...

    def contexts(self) -> Sequence[ContextRow]:
        """Returns all Docker contexts, with the current one marked."""
        ...

"""The cluster connection that the UI shows (``Session``), and the interface that creates such sessions."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Literal, Protocol

from msgspec import Struct

from backends.nodes.cluster_api import Cluster
from backends.util import quoting
from tui.text.look.tokens import ColorMode
from tui.widgets.frame.questions import QuestionQueue

if TYPE_CHECKING:
    from backends.history.recording.api import RecordedHistory
    from backends.history.replay.cluster import ReplayCluster
    from backends.nodes.cluster_api import HostConnector

    # Imported when the first command is typed.
    from tui.actions.line.history import CommandHistory
    from tui.config.saving import NodeMappings
    from tui.config.settings import AlarmSettings, RecordSettings

#: The environment label that the configuration file gives a Docker context.
Mark = Literal["", "production", "staging"]
_QUOTED_OR_COMMAND = r"""'[^']*'|"(?:\\.|[^"\\])*"|\\[\s\S]|(?:^|[\n;&|(]) *(docker|dnet-tui) """


@dataclass(frozen=True, slots=True, kw_only=True)
class Session:
    """A cluster connection and its display settings. Each Docker context has its own session."""

    cluster: Cluster
    context: str
    """Name shown in the header."""
    name: str = ""
    """The Docker context name or engine address that identifies this cluster in the journal.

    If it is empty, ``context`` is used.
    """
    endpoint: str = ""
    """Engine address for display."""
    docker_options: tuple[str, ...] = ()
    """The options with which the docker CLI reaches this cluster; empty if it does so by default."""
    own_option: tuple[str, ...] = ()
    """The flag and value that name this cluster, even if it is the default."""
    mark: Mark = ""
    marked_by: str = ""
    """The other context of the same swarm that set ``mark``; empty if the mark is the connection's own."""
    awaits_guards: bool = False
    """True while safeguards may be missing, because the engine has not yet said which swarm it belongs to."""
    update_guards: Callable[[Session], tuple[Session, Sequence[str]]] | None = None
    """Returns the session with the safeguards of the swarm that it has reached, and any new messages about them."""
    demo: bool = False
    reason: str = ""
    """Message explaining why the demo was started; empty if the user requested it."""
    readonly: bool | str = False
    """Truthy if all changes are refused. A string is the configuration error that forced read-only mode."""
    journal: Path | None = None
    """Path of the journal; ``None`` keeps the journal in memory."""
    clock: Callable[[], float] = time.time
    """Returns seconds since the epoch; frozen in tests and screenshots."""
    question_queue: QuestionQueue | None = None
    """Queue of login prompts; ``None`` if the session makes no SSH logins."""
    mappings: NodeMappings | None = None
    """The per-node SSH settings from the configuration, and the file that stores them."""
    host_connector: Callable[[], HostConnector] | None = None
    """Returns the object that connects to machines being added to the swarm; ``None`` if this session cannot add
    machines.
    """
    on_shown: Callable[[], object] | None = None
    """Called once the first list is on screen, when expensive loading can start."""
    open_recording: Callable[[], RecordedHistory | None] = lambda: None
    """Opens the cluster's recorded history, or returns ``None`` if there is none.

    It does blocking I/O and may raise ``BackendError``. The caller must close the result.
    """

    record: RecordSettings | None = None
    """The settings for recording the cluster's history while it is open; ``None`` if it is not to be recorded."""
    replay: ReplayCluster | None = None
    """If the session replays a recording, the same object as ``cluster``. ``None`` for a live cluster."""
    replay_of: str = ""
    """The display name of the live session from which this replay was opened."""

    @property
    def id(self) -> str:
        """The name that identifies the cluster in saved files: its docker context or engine address."""
        return self.name or self.context

    @property
    def refusal(self) -> bool | str:
        """Like ``readonly``, but also truthy until the safeguards are known."""
        return self.readonly or (self.awaits_guards and "Changes are refused until the engine has named its swarm.")

    def addressed(self, commands: str) -> str:
        """Adds ``docker_options`` to those docker and dnet-tui commands in a shell text that name no engine."""
        options = "".join(f"{quoting.quote(word)} " for word in self.docker_options)
        return re.sub(f"{_QUOTED_OR_COMMAND}(?!-)", lambda found: found[0] + (options if found[1] else ""), commands)

    def unaddressed(self, commands: str) -> str:
        """Removes the options that select this very cluster from the commands in a shell text."""
        if not self.own_option:
            return commands
        flag, value = self.own_option
        own = rf"{_QUOTED_OR_COMMAND}( *{flag}[ =]{re.escape(quoting.quote(value))} )"
        return re.sub(own, lambda found: found[0].removesuffix(found[2] or ""), commands)

    def named_apart_from(self, others: Sequence[Session]) -> Session:
        """Makes this session's display name unique among the sessions in ``others``.

        If the name is taken, returns a copy whose name ends with the engine address or context name in parentheses.
        Otherwise returns ``self``.
        """
        if all(other.context != self.context for other in others):
            return self
        detail = self.endpoint if self.id == self.context else self.id
        return replace(self, name=self.id, context=f"{self.context} ({detail})")


class ContextRow(Struct, frozen=True):
    """A Docker context in the context picker. ``problem`` is the reason it cannot be used, or empty."""

    name: str
    url: str = ""
    description: str = ""
    problem: str = ""
    open: bool = False
    current: bool = False


class SessionFactory(Protocol):
    """Gives the UI the user's settings, and creates its connections to Docker (``Session`` objects)."""

    @property
    def history(self) -> CommandHistory:
        """History of the ``:`` command line, including earlier runs of dnet-tui."""

    @property
    def tools_image(self) -> str:
        """Image that provides the tools for a debug shell; empty to use the node's own programs."""

    @property
    def dock(self) -> bool:
        """Whether shells and logs open in a panel next to the list (the dock), instead of filling the screen."""

    @property
    def columns(self) -> Mapping[str, Sequence[str]]:
        """The user's custom columns, by view name."""

    @property
    def alarms(self) -> AlarmSettings:
        """The user's alarm settings."""

    def context(self, name: str) -> Session:
        """Creates a session (a connection to a swarm) for the Docker context ``name``.

        Raises ``backends.util.errors.BackendError`` if the context is unusable.
        """

    def demo(self, reason: str = "") -> Session:
        """Creates a session on the built-in simulated swarm."""

    def theme(self, name: str) -> ColorMode:
        """Returns a theme by name. Raises ``ValueError`` if it is unknown."""

    def contexts(self) -> Sequence[ContextRow]:
        """Returns all Docker contexts."""

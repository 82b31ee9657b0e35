"""The input and output of the pure functions that render tables and detail panes."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from msgspec import Struct

from backends.model import Key, Snapshot
from backends.model.load import Load
from tui.text.span import Line

if TYPE_CHECKING:
    from backends.change.stack.drift import StackDrift
    from backends.model.access.questions import Question
    from backends.model.access.status import NodeAccessStatus
    from backends.state.findings import Finding
    from backends.state.traffic.flow import Traffic


class LastLogLines(Struct, frozen=True):
    """The last lines of a task's log. If they could not be fetched, ``problem`` contains the reason."""

    lines: tuple[str, ...] = ()
    problem: str = ""
    loading: bool = False


@dataclass(frozen=True, slots=True)
class RenderContext:
    """The inputs for rendering a table row or page: the cluster snapshot, the time and the display settings.

    They are passed in rather than read from globals, so that tests are deterministic.
    """

    snapshot: Snapshot
    now: float
    """Seconds since the epoch."""
    ascii: bool = False
    """Whether output is limited to ASCII; pass this to ``tui.text.symbols``."""
    keys: Mapping[str, str] = field(default_factory=dict)
    """Maps default keys to the user's remapped keys, for key hints: ``{"l": "L"}``."""
    ssh_enabled: bool = False
    """Whether other nodes can be reached over SSH."""
    access_status: Mapping[str, NodeAccessStatus] = field(default_factory=dict)
    """SSH state of other nodes, by node ID; absent until a node is first needed."""
    ssh_prompts: tuple[tuple[Question, int], ...] = ()
    """Open SSH prompts, each with the number of logins waiting on it."""
    history: Callable[[str], Sequence[Load]] = lambda _: ()
    """Returns the recent resource usage samples of a node or container, given its node ID or short container ID."""
    first_seen: Callable[[Finding], float | None] = lambda _: None
    """Returns the earliest time at which a problem's alarm shows that it existed."""
    unfinished_titles: Callable[[], Sequence[str]] = tuple
    """Returns the titles of the interrupted changes that ``:recover`` has offered, oldest first."""
    joining: tuple[str, ...] = ()
    """Hosts that are still joining the swarm."""
    is_maintenance_paused: Callable[[], bool] = bool
    pending_confirmations: tuple[str, ...] = ()
    """Titles of the confirmation dialogs that are queued until the user opens them."""
    traffic: Callable[[bool], Traffic | None] = lambda _: None
    """Returns the latest observed network connections, grouped by service, or by task if the argument is true.

    Returns ``None`` if none have been collected yet.
    """
    last_logs: Mapping[str, LastLogLines] = field(default_factory=dict)
    """The last log lines fetched so far for failed tasks, by task ID."""
    drift: Mapping[str, StackDrift] = field(default_factory=dict)
    """By stack name: the stack's saved revisions, and how the running stack differs from what was deployed.

    Contains only the stacks for which this has been loaded so far.
    """
    commands: Mapping[Key, tuple[str, str]] = field(default_factory=dict)
    """Maps an object's key to the Docker command that recreates it, without secrets, and a note on omitted settings."""

    stack_scope: str = ""
    """The stack or Compose project to which the views are limited; empty for all."""
    replay: bool = False
    """Whether a recorded past state is shown. Missing data will then never load, so it must not be shown as loading."""

    def hint(self, key: str) -> str:
        """Returns the key to show in a key hint: the default ``key``, or the key that the user has bound instead."""
        return self.keys.get(key, key)

    def key_hint(self, key: str, label: str) -> Line:
        """Formats a key hint such as ``c copy``, with the key that the user has bound."""
        return ((self.hint(key), "strong bold"), (f" {label}", "muted"))


class Detail(Struct, frozen=True):
    """Content of the detail pane for a row: a readable description, not JSON."""

    title: str
    lines: tuple[Line, ...]
    compact: tuple[Line, ...] = ()
    """A version of at most six rows, for 80x24 terminals. If empty, the first rows of ``lines`` are used."""
    command: str = ""
    """The equivalent ``docker`` command; ``c`` copies it."""
    recreates: Key | None = None
    """Key of the object that ``command`` recreates. If set, the object must be inspected to build the command."""

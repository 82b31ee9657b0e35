"""What a subcommand declares, and the options that several of them share."""

from __future__ import annotations

from importlib import import_module

from tui.config.option_types import Option, Repeated, Seconds, Switch, TextOption, Words, options_of
from tui.config.options import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

#: Default ``--timeout`` with the relay service: SSH must fail first, and a node may have to pull an image.
RELAY_TIMEOUT = 30.0


class Subcommand:
    """A subclass with a ``name`` declares a subcommand. An instance holds the arguments of one command line."""

    name: str
    summary: str
    changes: bool
    """Whether it can change the cluster or act inside it. Read-only mode refuses it then; see ``is_change``."""
    runner: str
    """Its code in ``tui.headless``: ``module`` for the function ``run``, or ``module:function``."""
    exit_codes: dict[int, str]
    """Without 2, if that only means a usage error."""
    usage: tuple[str, ...] = ()
    """The forms of its arguments. Completion reads the first: ``SERVICE`` offers the names of services."""
    notes = ""
    """One paragraph per line; an indented line is an example."""
    uses_files = False
    """Whether it needs the user's home directory even when it changes nothing."""
    error_code = 1
    errors_as_json = False
    """Whether ``--json`` prints an outcome even if it fails before anything is sent."""
    is_monitor = False
    """Whether it is a Nagios plugin: quick and quiet, and every failure is the status UNKNOWN."""

    def __init__(self) -> None:
        self.positionals: tuple[str, ...] = ()

    @classmethod
    def options(cls) -> tuple[Option, ...]:
        return options_of(cls)

    @property
    def is_change(self) -> bool:
        """Whether it changes anything with these arguments."""
        return self.changes

    def load_runner(self) -> Callable[..., Any]:
        module, _, function = self.runner.partition(":")
        runner: Callable[..., Any] = getattr(import_module(f"tui.headless.{module}"), function or "run")
        return runner

    def take(self, word: str, rest: list[str]) -> None:
        """Takes a word that is no option, or ``--``, and any words from ``rest`` that belong to it."""
        words = rest if word == "--" else [word]
        if words and not self.usage:
            hint = f"; use --filter {word}" if isinstance(self, WithFilter) and word != "--" else ""
            raise UsageError(f"{self.name} takes no argument {words[0]}{hint}")
        self.positionals += tuple(words)
        words.clear()

    def finish(self) -> None:
        """Called after the last word. Raises ``UsageError`` if the arguments do not fit together."""


def declared_in(namespace: dict[str, object]) -> list[type[Subcommand]]:
    """Returns a module's subcommands. Raises ``TypeError`` if one lacks a field that has no default."""
    classes = (value for value in namespace.values() if isinstance(value, type) and issubclass(value, Subcommand))
    commands = [cls for cls in classes if "name" in vars(cls)]
    for command in commands:
        if missing := [field for field in Subcommand.__annotations__ if not hasattr(command, field)]:
            raise TypeError(f"{command.name} must declare {', '.join(missing)}")
    return commands


class ConfiguredCommand(Subcommand):
    """Reads the configuration."""


class EngineCommand(ConfiguredCommand):
    """Connects to the cluster."""

    watched = ""
    """The values of ``Kind`` to load from the start, separated by spaces. ``engine`` connects to every node."""
    mentions_unfinished = True
    usage_errors_first = False
    """Whether read-only mode refuses it only after the checks that exit with 2, such as that of ``--via-swarm``."""
    needs_logins = False
    """Whether the demo must simulate SSH to its nodes."""

    @property
    def keeps_running(self) -> bool:
        """Whether to switch to another manager if the engine fails. Other commands act on the one that was named."""
        return False

    @property
    def is_preview(self) -> bool:
        return False


class SwarmCommand(EngineCommand):
    """Waits for the nodes' responses for a limited time, and may reach them through the relay service."""

    exit_codes = {0: "success", 1: "no response, or not a manager", 3: "some nodes were skipped"}
    timeout = Seconds(10.0, "how long to wait for responses; 10 by default")
    confirm = Repeated("NAME", "the context's name, to allow --via-swarm in production")
    without_journal = Switch("continue even if the journal cannot be written")

    @property
    def timeout_given(self) -> bool:
        return "timeout" in vars(self)

    @property
    def confirmation(self) -> str:
        return self.confirm[-1] if self.confirm else ""

    @property
    def names_targets(self) -> bool:
        """Whether it acts on named objects, so that the relay service is needed only on their nodes."""
        return False


class WithJson(SwarmCommand):
    json = Switch("print JSON; docs/reference/json.md has the fields")
    json_module = ""
    """The module that prints the JSON, if not the runner's. Its ``JSON`` maps a caption to the fields of each kind of
    object, written like ``TableSpec.fields``. A list needs only its table's.
    """


class WithTable(WithJson):
    wide = Switch("all columns, not truncated", "-w")


class WithFilter(SwarmCommand):
    filter = Words(
        "EXPR", "as / in the UI: web, !web, web.*1$, node!=worker-1, label=tier=web; if repeated, all must match", "-f"
    )


class WithFollow(SwarmCommand):
    follow = Switch("continue until ctrl-c")

    @property
    def keeps_running(self) -> bool:
        return self.follow


class WithHelper(SwarmCommand):
    allow_helper = Switch("without root on a node, use a helper container; equivalent to root access")


class WithNode(SwarmCommand):
    node = TextOption("NODE", "on this node; required if the name is ambiguous")

    @property
    def names_targets(self) -> bool:
        return True


class WithPin(SwarmCommand):
    pin_data = Switch("keep services on the node that has their data")


class WithYes(SwarmCommand):
    yes = Switch("continue without safeguards, if dnet-tui runs in a container without your configuration")


class WithConfirmation(WithYes):
    yes = Switch("do not ask", "-y")
    confirm = Repeated("NAME", "instead of --yes, for a risky change in production or a loss of quorum")


class ChangeCommand(WithConfirmation, WithJson):
    """Sends a change, and waits until it has converged."""

    changes = True
    exit_codes = {
        0: "converged",
        1: "refused or failing",
        2: "invalid or not confirmed, so nothing was sent",
        3: "sent with an unknown outcome, and not retried",
    }


class PlannedCommand(WithJson):
    """Stands for a line of the UI's ``:`` prompt."""

    @property
    def words(self) -> tuple[str, ...]:
        return self.positionals


class VerbCommand(ChangeCommand, PlannedCommand):
    """Plans, confirms, journals and sends the command line in ``words``."""

    runner = "do"
    json_module = "do"
    errors_as_json = True

"""Defines ``Verb``, which describes one docker subcommand that makes changes, such as ``service update``.

A ``Verb`` says how to parse, check, preview and send the subcommand. It also says how to wait for the result and report
it.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import FlagError
from backends.change.cli.flags import FlagTable, Source
from backends.change.diagnostic import Diagnostic, DiagnosticLevel
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.predict.inspector import Inspector
from backends.change.request import OWN_PROGRAM, Request
from backends.change.steps import ApiCall, Compiled, Lookup, Recorder, WriteResult
from backends.model import Kind, Snapshot
from backends.model.ip_routes import SubnetRoute

PreflightCheck = Callable[[Compiled, Inspector], Awaitable[Compiled]]


@dataclass(frozen=True, slots=True)
class CheckContext:
    """The data needed to validate a docker command, in addition to the cluster snapshot."""

    env: CommandEnvironment
    routes: Sequence[SubnetRoute] = ()
    """The IP routes of all reachable nodes."""
    before: dict[str, Any] | None = None
    """When a service update is checked, the service's spec before the update."""
    after: dict[str, Any] | None = None

    def unless_script(self, problem: Diagnostic) -> Diagnostic:
        """Turns an error into a warning for a script, which may rely on the engine accepting the command."""
        return replace(problem, severity=DiagnosticLevel.WARNING) if self.env.is_script else problem


@dataclass(frozen=True, slots=True)
class Verb[R: Request]:
    """The definition of a docker subcommand, such as ``service create``.

    The optional fields are hooks for behavior specific to the subcommand.
    """

    request: type[R]
    compile: Callable[[R, Recorder, CommandEnvironment], Awaitable[None]]
    """Builds exactly the API calls that the docker CLI would make, and adds them to the ``Recorder``. Raises
    ``BadCommand`` or ``BackendError``.
    """
    plan: Callable[[R, Snapshot, Compiled | None], PlanSummary]
    """Returns a summary of what the command would do. The ``Compiled`` argument holds the command's API calls, or is
    ``None`` if they have not been built yet.
    """
    sources: tuple[Source, ...] = ()
    """What each positional argument names, such as a service or an image. Used for tab completion and to resolve names
    to IDs.

    The last entry applies to all further arguments.
    """
    accepts_candidate: Callable[[str, tuple[str, ...], Snapshot], bool] = lambda *_: True
    """Filters completion candidates, given the preceding arguments. For example, ``node promote`` only offers workers.
    """
    check: Callable[[R, Snapshot, CheckContext], Iterable[Diagnostic]] = lambda *_: ()
    """Yields the errors, warnings and notes about the command."""
    undo: Callable[[R, Compiled, Snapshot], Undo] = lambda *_: Undo()
    """Builds the command that reverts the change, from the old values that were fetched while its API calls were built.
    """
    needs: frozenset[Kind] = frozenset()
    """The types of Docker objects to fetch again before the command is previewed, in addition to the types that its
    arguments name.

    If the command targets a service, only that service's tasks are fetched.
    """
    load: Callable[[R, CommandEnvironment], Awaitable[R]] | None = None
    """Returns the command with the local files that it needs, such as Compose files, loaded into it. Runs before
    anything is fetched from the engine. Raises ``BadCommand``.
    """
    preflight: PreflightCheck | None = None
    """Checks whether the nodes can run what the API calls ask for, and returns the calls with warnings added. Raises
    ``BadCommand`` or ``BackendError``.
    """
    fetch_inputs: Callable[[R, Snapshot, Lookup, CommandEnvironment], Awaitable[tuple[R, Snapshot]]] | None = None
    """Fetches any data that the command's preview needs in addition to the cached lists of Docker objects. Returns the
    updated command and snapshot. Raises ``BadCommand`` or ``BackendError``.
    """
    steps: Callable[[R, Snapshot], tuple[ApiCall, ...]] | None = None
    """Builds API calls to send instead of the docker CLI's, for commands where the CLI's calls could do more than the
    preview shows. For example, a prune deletes the previewed objects one by one.
    """
    is_watched: Callable[[R], bool] = lambda _: False
    """Returns whether Swarm applies the change asynchronously, so that dnet-tui must wait for it to finish."""
    after: Callable[[R, Snapshot], Snapshot] = lambda _, snapshot: snapshot
    """Returns the cluster snapshot as it will be after this command, for previewing later commands in the same batch.
    """
    done: str | Callable[[R, Compiled], str] = "done"
    """The text that follows the object's name in the success message, such as ``removed``, or a function that returns
    this text.
    """
    script_note: str = ""
    """Printed after success in a script, if the command behaves differently than in the docker CLI."""
    fetch_output: Callable[[R, Compiled, Sequence[Any], Lookup], Awaitable[dict[str, str]]] | None = None
    """Given the engine's responses, fetches the output that the CLI would print (tokens, keys), keyed by name."""
    on_success: Callable[[R, Lookup, CommandEnvironment], Awaitable[None]] | None = None
    """Saves local state that later commands need, after this command succeeds. For example, ``stack deploy`` saves what
    it deployed.
    """
    describe_leftovers: Callable[[Sequence[Any], Lookup], Awaitable[str]] | None = None
    """Describes what is left behind if the command failed after some of its API requests succeeded. Receives the
    engine's responses to those requests.
    """
    check_applied: Callable[[ApiCall, Lookup], Awaitable[WriteResult]] | None = None
    """Checks whether an API request whose response was lost has been applied.

    The default inspects the object that the request creates, updates or removes.
    """
    is_local: Callable[[R, Snapshot], bool] = lambda *_: False
    """Returns whether the command changes objects that exist on only one node, such as a bridge network."""
    node: Callable[[R, Snapshot], str | None] | None = None
    """Returns the ID of the node with the target objects; ``None`` if unknown. Raises ``BadCommand`` if ambiguous."""
    needs_target_node_only: bool = False
    """True if previewing the command needs data only from the node that it runs on.

    If false, and the command runs on a node other than the one that dnet-tui is connected to, the networks and
    containers of all nodes are fetched.
    """
    safer_alternative: Callable[[R], tuple[str, Request] | None] = lambda _: None
    """Returns a less disruptive command and its label, or ``None``. For example, pausing a node is an alternative to
    draining it.
    """
    since: str = ""
    """API version that introduced the command."""
    variant: Callable[[R], Verb[R] | None] = lambda _: None
    """Returns another definition, if a flag turns the command into a different change."""

    def is_node_local(self, request: R, snapshot: Snapshot) -> bool:
        """Returns whether a docker command changes objects that exist on only one node, such as containers."""
        return self.needs_target_node_only or self.is_local(request, snapshot)

    @property
    def words(self) -> tuple[str, ...]:
        return tuple(self.request.syntax.split()[:2])

    @property
    def name(self) -> str:
        return " ".join(self.words)

    @property
    def arguments(self) -> str:
        """The arguments as shown in the CLI's usage line: ``IMAGE [COMMAND] [ARG...]``."""
        return " ".join(self.request.syntax.split()[2:])

    @property
    def short_name(self) -> str:
        return self.request.short_name()

    @property
    def table(self) -> FlagTable:
        return self.request.flags

    @property
    def min_args(self) -> int:
        return sum(not word.startswith("[") for word in self.arguments.split())

    @property
    def max_args(self) -> int | None:
        """Maximum number of arguments; ``None`` means unlimited."""
        return None if "..." in self.arguments else len(self.arguments.split())

    @property
    def usage(self) -> str:
        """The usage line: ``docker service create [OPTIONS] IMAGE [COMMAND] [ARG...]``."""
        return " ".join(filter(None, (self._command, "[OPTIONS]" if self.table else "", self.arguments)))

    @property
    def _command(self) -> str:
        return self.name if self.words[0] == OWN_PROGRAM else f"docker {self.short_name}"

    def count_error(self, count: int) -> FlagError | None:
        """Returns the docker CLI's error if ``count`` is the wrong number of arguments for this subcommand."""
        if self.min_args <= count and (self.max_args is None or count <= self.max_args):
            return None
        command = f"'{self.name}'" if self.words[0] == OWN_PROGRAM else f"docker: '{self._command}'"
        if self.max_args == 0:
            return FlagError(f"{command} accepts no arguments", suggestion=self.usage)
        noun = "argument" if self.min_args == 1 else "arguments"
        if self.max_args is None:
            message = f"{command} requires at least {self.min_args} {noun}"
        elif self.min_args == self.max_args:
            message = f"{command} requires {self.min_args} {noun}"
        elif self.min_args == 0:
            message = f"{command} requires at most {self.max_args} {'argument' if self.max_args == 1 else 'arguments'}"
        else:
            message = f"{command} requires at least {self.min_args} and at most {self.max_args} arguments"
        missing = self.argument(count) if count < self.min_args else ""
        return FlagError(message, missing, suggestion=self.usage)

    def source(self, index: int) -> Source:
        """Returns what the positional argument at ``index`` names. The last source applies to all further ones."""
        return self.sources[min(index, len(self.sources) - 1)] if self.sources else Source.NONE

    def argument(self, index: int) -> str:
        """Returns the name that the usage line gives to the positional argument at ``index``, such as ``IMAGE``.

        Errors use this name to say which argument is wrong (``FlagError.flag``).
        """
        names = self.arguments.split()
        name = names[min(index, len(names) - 1)].strip("[]().") if names else ""
        name = re.split(r"[=\[]", name)[0]
        return {"worker|manager": "ROLE", "file|-": "FILE"}.get(name, name)

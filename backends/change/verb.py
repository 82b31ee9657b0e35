"""Defines ``Verb``, which describes one docker subcommand that makes changes, such as ``service update``.

A ``Verb`` says how to parse, check, preview and send the subcommand. It also says how to wait for the result and report
it.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import FlagError
from backends.change.cli.flags import FlagTable, Source
from backends.change.diagnostic import Diagnostic
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.predict.inspector import Inspector
from backends.change.request import OWN_PROGRAM, Request
from backends.change.steps import ApiCall, Compiled, Lookup, Recorder, WriteResult
from backends.model import Kind, Snapshot
from backends.model.routes import SubnetRoute

R = TypeVar("R", bound=Request)


@dataclass(frozen=True, slots=True)
class CheckContext:
    """The data needed to validate a docker command, in addition to the cluster snapshot."""

    env: CommandEnvironment
    routes: Sequence[SubnetRoute] = ()
    """The IP routes of all reachable nodes."""
    before: dict[str, Any] | None = None
    """When a service update is checked, the service's spec before the update."""
    after: dict[str, Any] | None = None


@dataclass(frozen=True, slots=True)
class Verb(Generic[R]):
    """The definition of a docker subcommand, such as ``service create``.

    The optional fields are hooks for behavior specific to the subcommand.
    """

    request: type[R]
    compile: Callable[[R, Recorder, CommandEnvironment], Awaitable[None]]
    """Records exactly the calls that the docker CLI would make. Raises ``BadCommand`` and ``backends.errors``."""
    plan: Callable[[R, Snapshot, Compiled | None], PlanSummary]
    """Returns a summary of what the command would do. The ``Compiled`` argument is ``None`` in a preview, before the
    API calls are built.
    """
    sources: tuple[Source, ...] = ()
    """The ``Source`` of each argument, for completion and for binding names to IDs. The last entry applies to all
    further arguments.
    """
    accepts_candidate: Callable[[str, tuple[str, ...], Snapshot], bool] = lambda *_: True
    """Filters completion candidates, given the preceding arguments. For example, ``node promote`` only offers workers.
    """
    check: Callable[[R, Snapshot, CheckContext], Iterable[Diagnostic]] = lambda *_: ()
    """Yields the request's diagnostics."""
    undo: Callable[[R, Compiled, Snapshot], Undo] = lambda *_: Undo()
    """Builds the request that reverts the change, from the values fetched during compilation."""
    needs: frozenset[Kind] = frozenset()
    """Object kinds to reload before planning, in addition to the kinds of the arguments.

    If the command targets a service, only that service's tasks are reloaded.
    """
    load: Callable[[R, CommandEnvironment], Awaitable[R]] | None = None
    """Completes the request from local files, before anything is fetched from the engine. Raises ``BadCommand``."""
    preflight: Callable[[Compiled, Inspector], Awaitable[Compiled]] | None = None
    """Checks the API calls against the nodes, and adds warnings. Raises ``BadCommand`` and ``backends.errors``."""
    fetch_inputs: Callable[[R, Snapshot, Lookup, CommandEnvironment], Awaitable[tuple[R, Snapshot]]] | None = None
    """Fetches data that the plan needs beyond the command line and the listings. Raises ``BadCommand`` and
    ``backends.errors``.
    """
    steps: Callable[[R, Snapshot], tuple[ApiCall, ...]] | None = None
    """Builds the API calls to send instead of the docker CLI's, if those would not do exactly what the plan shows the
    user.
    """
    is_watched: Callable[[R], bool] = lambda _: False
    """Returns whether the swarm applies the change asynchronously, so that it must be watched."""
    after: Callable[[R, Snapshot], Snapshot] = lambda _, snapshot: snapshot
    """Returns the snapshot as it will be after the change, for planning other changes of the same batch."""
    done: str | Callable[[R, Compiled], str] = "done"
    """The text that follows the object's name in the success message, such as ``removed``, or a function that returns
    this text.
    """
    fetch_output: Callable[[R, Compiled, Sequence[Any], Lookup], Awaitable[dict[str, str]]] | None = None
    """Given the engine's responses, fetches the output that the CLI would print (tokens, keys), keyed by name."""
    on_success: Callable[[R, Lookup, CommandEnvironment], Awaitable[None]] | None = None
    """Saves local state after the command succeeds, for planning later commands. For example, ``stack deploy`` saves
    what it deployed.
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
    """Returns whether the request changes node-local objects, so that its effect depends on the node."""
    node: Callable[[R, Snapshot], str | None] | None = None
    """Returns the ID of the node with the target objects; ``None`` if unknown. Raises ``BadCommand`` if ambiguous."""
    needs_target_node_only: bool = False
    """True if planning needs data from the target node only.

    If false, and the change targets an engine other than the connected one, the networks and containers of all nodes
    are queried.
    """
    safer_alternative: Callable[[R], tuple[str, Request] | None] = lambda _: None
    """Returns the name and request of a less disruptive alternative, such as ``pause`` instead of a drain."""
    since: str = ""
    """API version that introduced the command."""

    def is_node_local(self, request: R, snapshot: Snapshot) -> bool:
        """Whether the docker command ``request`` changes objects that exist on only one node, such as containers."""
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
        """The flags that this subcommand accepts."""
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

    def argument(self, index: int) -> str:
        """Returns the name that the usage line gives to the positional argument at ``index``, such as ``IMAGE``.

        Errors use this name to say which argument is wrong (``FlagError.flag``).
        """
        names = self.arguments.split()
        name = names[min(index, len(names) - 1)].strip("[]().") if names else ""
        name = re.split(r"[=\[]", name)[0]
        return {"worker|manager": "ROLE", "file|-": "FILE"}.get(name, name)

"""Declares a docker change command: how it is parsed, checked, planned, sent, watched and reported."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from types import MappingProxyType
from typing import Any, Generic, TypeVar

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import FlagError
from backends.change.cli.flags import FlagTable, Source
from backends.change.diagnostic import Diagnostic
from backends.change.network.subnets import SubnetRoute
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.request import Request
from backends.change.steps import ApiCall, Compiled, Lookup, Recorder, WriteResult
from backends.model import Kind, Snapshot

R = TypeVar("R", bound=Request)

SHORT: Mapping[str, tuple[str, str]] = MappingProxyType(
    {
        word: ("container", word)
        for word in (
            *("run", "create", "start", "stop", "restart", "pause"),
            *("unpause", "kill", "wait", "rm", "rename", "update"),
        )
    }
    | {"pull": ("image", "pull"), "rmi": ("image", "rm"), "tag": ("image", "tag")}
)
"""Commands that docker also accepts without their noun: ``docker stop``."""


@dataclass(frozen=True, slots=True)
class CheckContext:
    """What a check needs besides the snapshot."""

    env: CommandEnvironment
    routes: Sequence[SubnetRoute] = ()
    """Routes of all reachable nodes."""
    before: dict[str, Any] | None = None
    """The service's spec, for an update."""
    after: dict[str, Any] | None = None


@dataclass(frozen=True, slots=True)
class Verb(Generic[R]):
    """A docker command. Optional fields are for commands that need more than sending."""

    request: type[R]
    name: str
    """``service create``."""
    compile: Callable[[R, Recorder, CommandEnvironment], Awaitable[None]]
    """Records exactly the calls that the docker CLI would make. Raises ``BadCommand`` and ``backends.errors``."""
    plan: Callable[[R, Snapshot, Compiled | None], PlanSummary]
    """Returns the plan's summary. ``Compiled`` is ``None`` in a preview."""
    arguments: str = ""
    """The CLI's usage: ``IMAGE [COMMAND] [ARG...]``."""
    sources: tuple[Source, ...] = ()
    """Kinds of the arguments, for completion and for binding names to IDs.

    The last applies to all further arguments.
    """
    suits: Callable[[str, tuple[str, ...], Snapshot], bool] = lambda *_: True
    """Filters completion candidates, given the arguments so far: only workers for ``node promote``."""
    check: Callable[[R, Snapshot, CheckContext], Iterable[Diagnostic]] = lambda *_: ()
    """Finds what would go wrong."""
    undo: Callable[[R, Compiled, Snapshot], Undo] = lambda *_: Undo()
    """Builds the request that reverts it, from the values that were read while compiling."""
    needs: frozenset[Kind] = frozenset()
    """Kinds that are listed again for the plan, besides those of the arguments. For a service, only its own tasks."""
    complete: Callable[[R, Snapshot, Lookup, CommandEnvironment], Awaitable[tuple[R, Snapshot]]] | None = None
    """Adds what the plan needs beyond the line and the listings. Raises ``BadCommand`` and ``backends.errors``."""
    steps: Callable[[R, Snapshot], tuple[ApiCall, ...]] | None = None
    """Replaces what the CLI would send, where that does less than the plan says."""
    is_watched: Callable[[R], bool] = lambda _: False
    """Whether the swarm keeps working on it after accepting it, so that it has to be watched."""
    after: Callable[[R, Snapshot], Snapshot] = lambda _, snapshot: snapshot
    """The snapshot as it will be once it is done, for changes that are planned together with it."""
    done: str | Callable[[R, Compiled], str] = "done"
    """The outcome text after the object's name: ``removed``."""
    prints: Callable[[R, Compiled, Sequence[Any], Lookup], Awaitable[dict[str, str]]] | None = None
    """Fetches what the CLI prints afterwards (tokens, keys), by name. Receives the engine's responses."""
    remember: Callable[[R, Lookup, CommandEnvironment], Awaitable[None]] | None = None
    """Stores state that the next plan needs."""
    stays: Callable[[Sequence[Any], Lookup], Awaitable[str]] | None = None
    """Describes what is left behind if only the first writes succeeded. Receives the engine's responses."""
    probe: Callable[[ApiCall, Lookup], Awaitable[WriteResult]] | None = None
    """Checks whether a write with a lost response was applied.

    The default checks the object that the write creates, replaces or removes.
    """
    is_local: Callable[[R, Snapshot], bool] = lambda *_: False
    """Whether it changes node-local objects, so that the same command means something else on another node."""
    node: Callable[[R, Snapshot], str | None] | None = None
    """Returns the ID of the node that has its objects; ``None`` if unknown. Raises ``BadCommand`` if ambiguous."""
    alone: bool = False
    """True if its plan needs only its own node.

    Otherwise the networks and containers of all nodes are queried when the change targets an engine other than the
    connected one.
    """
    milder: Callable[[R], tuple[str, Request] | None] = lambda _: None
    """A less disruptive alternative and its name: ``pause`` instead of a drain."""
    interspersed: bool = True
    """True if flags may follow arguments."""
    since: str = ""
    """API version that introduced the command."""

    def is_node_local(self, request: R, snapshot: Snapshot) -> bool:
        """Whether a request changes objects that exist on only one node."""
        return self.alone or self.is_local(request, snapshot)

    @property
    def words(self) -> tuple[str, ...]:
        """``("service", "create")``."""
        return tuple(self.name.split())

    @property
    def short_name(self) -> str:
        """The name as usually typed: ``stop`` instead of ``container stop``."""
        return next((short for short, words in SHORT.items() if words == self.words), self.name)

    @property
    def table(self) -> FlagTable:
        """Its flags."""
        return self.request.flags

    @property
    def min_args(self) -> int:
        return sum(not word.startswith("[") for word in self.arguments.split())

    @property
    def max_args(self) -> int | None:
        """``None`` means unlimited."""
        return None if "..." in self.arguments else len(self.arguments.split())

    @property
    def usage(self) -> str:
        """``docker service create [OPTIONS] IMAGE [COMMAND] [ARG...]``."""
        return " ".join(filter(None, ("docker", self.short_name, "[OPTIONS]" if self.table else "", self.arguments)))

    def count_error(self, count: int) -> FlagError | None:
        """Returns the CLI's error for too few or too many arguments."""
        if self.min_args <= count and (self.max_args is None or count <= self.max_args):
            return None
        command = f"docker: 'docker {self.short_name}'"
        if self.max_args == 0:
            return FlagError(f"{command} accepts no arguments", instead=self.usage)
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
        return FlagError(message, missing, instead=self.usage)

    def argument(self, index: int) -> str:
        """Name of an argument in capitals, as errors give it in ``FlagError.flag``: ``IMAGE``."""
        names = self.arguments.split()
        name = names[min(index, len(names) - 1)].strip("[]().") if names else ""
        name = re.split(r"[=\[]", name)[0]
        return {"worker|manager": "ROLE", "file|-": "FILE"}.get(name, name)

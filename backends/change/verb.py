"""A docker command that changes something, declared once: how it is read, checked, planned, sent, watched and told."""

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
"""Commands that docker also takes without their noun: ``docker stop``."""


@dataclass(frozen=True, slots=True)
class CheckContext:
    """Context of a check, beside the snapshot."""

    env: CommandEnvironment
    routes: Sequence[SubnetRoute] = ()
    """Routes of all nodes that could be asked."""
    before: dict[str, Any] | None = None
    """The service's spec where it is updated."""
    after: dict[str, Any] | None = None


@dataclass(frozen=True, slots=True)
class Verb(Generic[R]):
    """A docker command. Optional fields are for commands that need more than sending."""

    request: type[R]
    name: str
    """``service create``."""
    compile: Callable[[R, Recorder, CommandEnvironment], Awaitable[None]]
    """Looks up and notes exactly what the docker CLI would send. Raises ``BadCommand`` and ``backends.errors``."""
    plan: Callable[[R, Snapshot, Compiled | None], PlanSummary]
    """Tells its part of the plan. ``Compiled`` is missing in a preview."""
    arguments: str = ""
    """The CLI's usage: ``IMAGE [COMMAND] [ARG...]``."""
    sources: tuple[Source, ...] = ()
    """Kinds of the arguments, for completion and for binding names to IDs; the last one holds for all that follow."""
    suits: Callable[[str, tuple[str, ...], Snapshot], bool] = lambda *_: True
    """Lets completion offer an object after the arguments given so far: only workers to ``node promote``."""
    check: Callable[[R, Snapshot, CheckContext], Iterable[Diagnostic]] = lambda *_: ()
    """Finds what would go wrong."""
    undo: Callable[[R, Compiled, Snapshot], Undo] = lambda *_: Undo()
    """Makes the request that takes it back, by the values that were read for it."""
    needs: frozenset[Kind] = frozenset()
    """Kinds that are listed anew for the plan, beside those of the arguments. Of a service, only its own tasks."""
    complete: Callable[[R, Snapshot, Lookup, CommandEnvironment], Awaitable[tuple[R, Snapshot]]] | None = None
    """Adds what the plan needs beyond the line and the listings. Raises ``BadCommand`` and ``backends.errors``."""
    steps: Callable[[R, Snapshot], tuple[ApiCall, ...]] | None = None
    """Replaces what the CLI would send, where that does less than the plan says."""
    is_watched: Callable[[R], bool] = lambda _: False
    """True where the swarm works on it after the engine has taken it, so that it is watched."""
    after: Callable[[R, Snapshot], Snapshot] = lambda _, snapshot: snapshot
    """The snapshot as it will be once it is done, for changes that are planned together with it."""
    done: str | Callable[[R, Compiled], str] = "done"
    """The outcome behind the object's name: ``removed``."""
    prints: Callable[[R, Compiled, Sequence[Any], Lookup], Awaitable[dict[str, str]]] | None = None
    """Fetches what the CLI prints afterwards, by name: tokens, keys. Gets the engine's answers."""
    remember: Callable[[R, Lookup, CommandEnvironment], Awaitable[None]] | None = None
    """Keeps what the next plan has to know of it."""
    stays: Callable[[Sequence[Any], Lookup], Awaitable[str]] | None = None
    """Says what is left where only the first writes were done. Gets the engine's answers."""
    probe: Callable[[ApiCall, Lookup], Awaitable[WriteResult]] | None = None
    """Looks whether a write was made whose answer was lost. Without it, what the write creates, replaces or removes is
    looked for."""
    is_local: Callable[[R, Snapshot], bool] = lambda *_: False
    """True where it changes objects of one engine: on another node the same line means something else."""
    node: Callable[[R, Snapshot], str | None] | None = None
    """The ID of the node whose engine has its objects; ``None`` where they are not known. Raises ``BadCommand`` where
    several may be meant."""
    alone: bool = False
    """True where its plan stands on its own node; else networks and containers of all nodes are asked for, where the
    change is not made on the engine that we are connected to."""
    milder: Callable[[R], tuple[str, Request] | None] = lambda _: None
    """A request that may do as well at a lower price, and its name: ``pause`` instead of a drain."""
    interspersed: bool = True
    """True where flags may follow arguments."""
    since: str = ""
    """API version that brings the command."""

    def is_node_local(self, request: R, snapshot: Snapshot) -> bool:
        """Tells whether a request changes things that only one node has."""
        return self.alone or self.is_local(request, snapshot)

    @property
    def words(self) -> tuple[str, ...]:
        """``("service", "create")``."""
        return tuple(self.name.split())

    @property
    def short_name(self) -> str:
        """Its words as people type them: ``stop`` instead of ``container stop``."""
        return next((short for short, words in SHORT.items() if words == self.words), self.name)

    @property
    def table(self) -> FlagTable:
        """Its flags."""
        return self.request.flags

    @property
    def min_args(self) -> int:
        """The fewest arguments."""
        return sum(not word.startswith("[") for word in self.arguments.split())

    @property
    def max_args(self) -> int | None:
        """The most arguments; ``None`` is any number."""
        return None if "..." in self.arguments else len(self.arguments.split())

    @property
    def usage(self) -> str:
        """``docker service create [OPTIONS] IMAGE [COMMAND] [ARG...]``."""
        return " ".join(filter(None, ("docker", self.short_name, "[OPTIONS]" if self.table else "", self.arguments)))

    def count_error(self, count: int) -> FlagError | None:
        """The CLI's words for too few or too many arguments."""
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

"""Registers the ``docker container`` subcommands.

Each subcommand has functions for validation, for building API requests, for describing effects and for undoing.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from types import MappingProxyType
from typing import Any

from backends.change.cli.flags import Source
from backends.change.container import check, compile, plan, run_compile
from backends.change.container.requests import (
    ContainerCreate,
    ContainerKill,
    ContainerPause,
    ContainerPrune,
    ContainerRemove,
    ContainerRename,
    ContainerRestart,
    ContainerRun,
    ContainerStart,
    ContainerStop,
    ContainerUnpause,
    ContainerUpdate,
    ContainerWait,
)
from backends.change.names import find_container, node_of
from backends.change.plan_summary import UNDO_RECREATE, Undo
from backends.change.pruning import check_filters, delete_each, fetch_inputs, prunes, removed_count
from backends.change.request import Request
from backends.change.steps import Compiled, Lookup
from backends.change.verb import Verb
from backends.model import Kind, Snapshot


def _node(request: Request, snapshot: Snapshot) -> str | None:
    return node_of(snapshot, Kind.CONTAINER, request.subjects)


def _in(*states: str) -> Callable[[str, tuple[str, ...], Snapshot], bool]:
    """Returns a filter for tab completion that accepts only the names of containers in one of ``states``."""

    def matches(name: str, arguments: tuple[str, ...], snapshot: Snapshot) -> bool:
        container = find_container(snapshot, name)
        return container is None or container.state in states

    return matches


async def _exit_codes(
    request: ContainerWait, compiled: Compiled, responses: Sequence[Any], engine: Lookup
) -> dict[str, str]:
    return {
        name: str(response.get("StatusCode", "")) if isinstance(response, dict) else ""
        for name, response in zip(request.names, responses, strict=False)
    }


#: Settings shared by the subcommands that act on containers of one node.
_COMMON: Mapping[str, Any] = MappingProxyType(
    {
        "sources": (Source.CONTAINER,),
        "node": _node,
        "needs_target_node_only": True,
        "check_applied": compile.verify_write,
    }
)
#: Settings shared by ``run`` and ``create``.
_NEW: Mapping[str, Any] = MappingProxyType(
    {
        "sources": (Source.IMAGE, Source.NONE),
        "check": check.create,
        "preflight": check.read_address_holders,
        "undo": plan.undo_create,
        "needs": frozenset({Kind.CONTAINER}),
        "check_applied": run_compile.verify_write,
        "describe_leftovers": run_compile.describe_leftovers,
        "needs_target_node_only": True,
    }
)
_PAUSED = frozenset({"paused"})
_STOPPED = frozenset({"created", "exited", "dead", "removing"})

VERBS = (
    Verb(
        ContainerStart,
        compile.action_compiler("start"),
        plan.action_planner("Start", "starts again and keeps its data", needs_running=False),
        accepts_candidate=_in("created", "exited", "dead"),
        check=check.state_check(_PAUSED, "docker unpause resumes it"),
        undo=plan.undo_by(ContainerStop),
        done="started",
        **_COMMON,
    ),
    Verb(
        ContainerStop,
        compile.stop,
        plan.action_planner("Stop", "stays stopped until you start it", plan.REPLACED, needs_running=True),
        accepts_candidate=_in("running", "restarting", "paused"),
        check=check.state_check(),
        undo=plan.undo_by(ContainerStart),
        done="stopped",
        **_COMMON,
    ),
    Verb(
        ContainerRestart,
        compile.restart,
        plan.action_planner("Restart", "stops, starts again and keeps its data", plan.REPLACED),
        check=check.state_check(),
        undo=lambda *_: Undo(note="nothing to undo: it runs as before"),
        done="restarted",
        **_COMMON,
    ),
    Verb(
        ContainerKill,
        compile.action_compiler("kill"),
        plan.kill,
        accepts_candidate=_in("running", "paused"),
        check=check.state_check(_STOPPED, "only a running container can receive signals"),
        undo=plan.undo_kill,
        done=lambda request, _: f"received {request.options.text('signal') or 'SIGKILL'}",
        **_COMMON,
    ),
    Verb(
        ContainerPause,
        compile.action_compiler("pause"),
        plan.action_planner("Pause", "is frozen: its processes are suspended and connections hang"),
        accepts_candidate=_in("running"),
        check=check.state_check(_PAUSED | _STOPPED, "only a running container can be paused"),
        undo=plan.undo_by(ContainerUnpause),
        done="paused",
        **_COMMON,
    ),
    Verb(
        ContainerUnpause,
        compile.action_compiler("unpause"),
        plan.action_planner("Unpause", "resumes where it was paused"),
        accepts_candidate=_in("paused"),
        check=check.state_check(_STOPPED | {"running"}, "only a paused container can be unpaused"),
        undo=plan.undo_by(ContainerPause),
        done="unpaused",
        **_COMMON,
    ),
    Verb(
        ContainerWait,
        compile.wait,
        plan.action_planner("Wait for", "is not changed: the command waits until it stops"),
        accepts_candidate=_in("running", "paused", "restarting"),
        check=check.state_check(),
        fetch_output=_exit_codes,
        done="has stopped",
        **_COMMON,
    ),
    Verb(
        ContainerRemove,
        compile.remove,
        plan.remove,
        check=check.remove,
        undo=lambda *_: UNDO_RECREATE,
        done="removed",
        **_COMMON,
    ),
    Verb(
        ContainerRename,
        compile.rename,
        plan.rename,
        check=check.rename,
        undo=plan.undo_rename,
        done=lambda request, _: f"renamed to {request.new_name}",
        **{**_COMMON, "sources": (Source.CONTAINER, Source.NONE)},
    ),
    Verb(
        ContainerUpdate,
        compile.update,
        plan.update,
        check=check.update,
        undo=plan.undo_update,
        done="updated",
        **_COMMON,
    ),
    Verb(
        ContainerPrune,
        prunes("containers"),
        plan.prune,
        undo=lambda *_: UNDO_RECREATE,
        needs=frozenset({Kind.CONTAINER}),
        check=check_filters,
        fetch_inputs=fetch_inputs,
        steps=delete_each("containers", lambda *args: (container.id for container in plan.pruned(*args))),
        needs_target_node_only=True,
        done=removed_count,
        since="1.25",
    ),
    Verb(
        ContainerRun,
        run_compile.run,
        plan.run,
        done=lambda request, _: f"started on {request.node}" if request.node else "started",
        script_note="The container runs in the background; its exit code is not checked.",
        **_NEW,
    ),
    Verb(ContainerCreate, run_compile.create, plan.create, done="created", **_NEW),
)

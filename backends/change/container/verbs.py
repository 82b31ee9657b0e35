"""The verbs of ``docker container``."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from types import MappingProxyType
from typing import Any

from backends.change.cli.flags import Source
from backends.change.container import check, compile, plan
from backends.change.container.requests import (
    ContainerKill,
    ContainerPause,
    ContainerPrune,
    ContainerRemove,
    ContainerRename,
    ContainerRestart,
    ContainerStart,
    ContainerStop,
    ContainerUnpause,
    ContainerUpdate,
    ContainerWait,
)
from backends.change.container.run_verbs import NEW
from backends.change.names import find_container, node_of
from backends.change.pruning import check_filters, complete, each, prunes
from backends.change.request import Request
from backends.change.steps import Compiled, Lookup
from backends.change.story import ANEW, Undo
from backends.change.verb import Verb
from backends.model import Kind, Snapshot

_NAMES = "CONTAINER [CONTAINER...]"


def _node(request: Request, snapshot: Snapshot) -> str | None:
    return node_of(snapshot, Kind.CONTAINER, request.subjects)


def _in(*states: str) -> Callable[[str, tuple[str, ...], Snapshot], bool]:
    """Offers containers in these states."""

    def suits(name: str, arguments: tuple[str, ...], snapshot: Snapshot) -> bool:
        found = find_container(snapshot, name)
        return found is None or found.state in states

    return suits


async def _codes(request: ContainerWait, compiled: Compiled, answers: Sequence[Any], engine: Lookup) -> dict[str, str]:
    return {
        name: str(answer.get("StatusCode", "")) if isinstance(answer, dict) else ""
        for name, answer in zip(request.names, answers, strict=False)
    }


#: All containers of one node: the same in each verb.
_ONE: Mapping[str, Any] = MappingProxyType(
    {"sources": (Source.CONTAINER,), "node": _node, "alone": True, "look": compile.look}
)
_PAUSED = frozenset({"paused"})
_STOPPED = frozenset({"created", "exited", "dead", "removing"})

VERBS = (
    Verb(
        ContainerStart,
        "container start",
        compile.acts("start"),
        plan.acts("Start", "starts again, with the data it has", runs=False),
        _NAMES,
        suits=_in("created", "exited", "dead"),
        check=check.states(_PAUSED, "docker unpause lets it go on"),
        undo=plan.undo_by(ContainerStop),
        done="started",
        **_ONE,
    ),
    Verb(
        ContainerStop,
        "container stop",
        compile.stop,
        plan.acts("Stop", "stays stopped until you start it", plan.REPLACED, runs=True),
        _NAMES,
        suits=_in("running", "restarting", "paused"),
        check=check.states(),
        undo=plan.undo_by(ContainerStart),
        done="stopped",
        **_ONE,
    ),
    Verb(
        ContainerRestart,
        "container restart",
        compile.restart,
        plan.acts("Restart", "stops and starts again, with the data it has", plan.REPLACED),
        _NAMES,
        check=check.states(),
        undo=lambda *_: Undo(note="nothing to undo: it runs as before"),
        done="restarted",
        **_ONE,
    ),
    Verb(
        ContainerKill,
        "container kill",
        compile.acts("kill"),
        plan.kill,
        _NAMES,
        suits=_in("running", "paused"),
        check=check.states(_STOPPED, "only a running container takes signals"),
        undo=plan.undo_kill,
        done=lambda request, _: f"got {request.options.text('signal') or 'SIGKILL'}",
        **_ONE,
    ),
    Verb(
        ContainerPause,
        "container pause",
        compile.acts("pause"),
        plan.acts("Pause", "stands still: its processes do nothing, connections wait"),
        _NAMES,
        suits=_in("running"),
        check=check.states(_PAUSED | _STOPPED, "only a running container can be paused"),
        undo=plan.undo_by(ContainerUnpause),
        done="paused",
        **_ONE,
    ),
    Verb(
        ContainerUnpause,
        "container unpause",
        compile.acts("unpause"),
        plan.acts("Unpause", "goes on where it was paused"),
        _NAMES,
        suits=_in("paused"),
        check=check.states(_STOPPED | {"running"}, "only a paused one can go on"),
        undo=plan.undo_by(ContainerPause),
        done="goes on",
        **_ONE,
    ),
    Verb(
        ContainerWait,
        "container wait",
        compile.wait,
        plan.acts("Wait for", "is waited for until it stops; nothing is done to it"),
        _NAMES,
        suits=_in("running", "paused", "restarting"),
        check=check.states(),
        prints=_codes,
        done="has stopped",
        **_ONE,
    ),
    Verb(
        ContainerRemove,
        "container rm",
        compile.remove,
        plan.remove,
        _NAMES,
        check=check.remove,
        undo=lambda *_: Undo(note=ANEW),
        done="removed",
        **_ONE,
    ),
    Verb(
        ContainerRename,
        "container rename",
        compile.rename,
        plan.rename,
        "CONTAINER NEW_NAME",
        check=check.rename,
        undo=plan.undo_rename,
        done=lambda request, _: f"is called {request.new_name} now",
        **{**_ONE, "sources": (Source.CONTAINER, Source.NONE)},
    ),
    Verb(
        ContainerUpdate,
        "container update",
        compile.update,
        plan.update,
        _NAMES,
        check=check.update,
        undo=plan.undo_update,
        done="has its new limits",
        **_ONE,
    ),
    Verb(
        ContainerPrune,
        "container prune",
        prunes("containers"),
        plan.prune,
        undo=lambda *_: Undo(note=ANEW),
        needs=frozenset({Kind.CONTAINER}),
        check=check_filters,
        complete=complete,
        steps=each("containers", lambda *now: (one.id for one in plan.pruned(*now))),
        alone=True,
        done="pruned",
        since="1.25",
    ),
    *NEW,
)

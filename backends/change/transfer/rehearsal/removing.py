"""Removes what a rehearsal has created, by its label. If dnet-tui cannot, watchdogs on the nodes do."""

from __future__ import annotations

import contextlib
import json
from typing import Any

from backends.change.run.executor import UndoPostponed
from backends.change.run.procedure import ProcedureRun
from backends.change.steps import segment
from backends.change.transfer.rehearsal.state import RehearsalState
from backends.model.api import Engine, Json
from backends.model.rehearsal import REHEARSAL_LABEL
from backends.model.spec import Spec, nested
from backends.nodes.volumes.container import isolation
from backends.nodes.watchdog import DOCKER_SOCKET, Watchdog
from backends.util.errors import ApiError, BackendError

#: Seconds for the engines to let go of a network or volume.
_TIMEOUT = 60.0
_POLL = 0.2
#: Each pass removes what is free by then. A listing that fails, as while the engine has no quorum, is tried again.
_PROGRAM = r"""
mine="label=$1" kinds=$2
on_start() { docker version; }
remove() {
    ids=$(docker $1 ls -q --filter "$mine" $2) || { is_left=1; return; }
    for id in $ids; do
        is_left=1
        [ $1 != volume ] || docker ps -aq --filter volume=$id | xargs -r docker rm -fv
        docker $1 rm $3 $id
    done
}
on_end() {
    for pass in $(seq 100); do
        is_left=
        for kind in $kinds; do
            if [ $kind = container ]; then remove $kind -a -fv; else remove $kind; fi
        done >/dev/null 2>&1
        [ -n "$is_left" ] || break
        sleep 2
    done
}
"""


def _label(state: RehearsalState) -> str:
    return f"{REHEARSAL_LABEL}={state.token}"


async def start_watchdogs(run: ProcedureRun[RehearsalState]) -> None:
    """One on each node for its containers and volumes. The manager's also removes the swarm's objects."""
    snapshot = run.cluster.snapshot
    kinds = dict.fromkeys(run.state.nodes, "container volume")
    if run.state.services:
        kinds[snapshot.node_id] = "service container volume config network"
    host: dict[str, Json] = {**isolation(writes=False), "Mounts": [DOCKER_SOCKET]}
    for node, words in kinds.items():
        engine = await run.cluster.engine_at(node)
        try:
            watchdog = await Watchdog.start(engine, "rehearsal", _PROGRAM, (_label(run.state), words), host)
        except BackendError as error:
            cause = str(error).rstrip(".")
            run.warn(f"After a kill, {snapshot.node_name(node)} would need dnet-tui recover to clean up: {cause}.")
        else:
            run.resources.push_async_callback(watchdog.close)


async def remove_all(run: ProcedureRun[RehearsalState]) -> str:
    """Goes on if a node cannot be reached, and then raises ``UndoPostponed``."""
    snapshot = run.cluster.snapshot
    nodes = [node for node in run.state.nodes if node in snapshot.nodes or node == snapshot.node_id]
    places = [(node, collection) for node in nodes for collection in ("containers", "volumes")]
    if run.state.services:
        places = [("", "services"), *places, ("", "configs"), ("", "networks")]
    problems: dict[str, str] = {}
    for node, collection in places:
        try:
            if node not in problems:
                await _remove(run, await run.cluster.engine_at(node), collection)
        except BackendError as error:
            problems[node] = f"{snapshot.node_name(node or snapshot.node_id)}. {error.with_hint}"
    if problems:
        raise UndoPostponed(f"Temporary objects may be left on {next(iter(problems.values()))}")
    return "All temporary objects are removed."


async def _remove(run: ProcedureRun[RehearsalState], engine: Engine, collection: str) -> None:
    deadline = run.clock.monotonic() + _TIMEOUT
    while ids := await _own(engine, collection, run.state):
        if run.clock.monotonic() > deadline:
            raise BackendError(f"its engine does not remove the {collection} with the label {_label(run.state)}.")
        for id in ids:
            users = await _users(engine, id) if collection == "volumes" else ()
            for container in users:  # its guard, and the helpers of a killed process
                await _delete(engine, "containers", container)
            await _delete(engine, collection, id)
        await run.clock.sleep(_POLL)


async def _delete(engine: Engine, collection: str, id: str) -> None:
    params = {"force": "1", "v": "1"} if collection == "containers" else None
    with contextlib.suppress(ApiError):  # it is still in use, or Swarm or a watchdog is removing it too
        await engine.call("DELETE", f"/{collection}/{segment(id)}", params=params)


async def _list(engine: Engine, collection: str, **wanted: str) -> list[Spec]:
    params = {"filters": json.dumps({key: [value] for key, value in wanted.items()})}
    if collection == "containers":
        listed: Any = await engine.call("GET", "/containers/json", params={**params, "all": "1"})
    else:
        listed = await engine.call("GET", f"/{collection}", params=params)
    return list((listed["Volumes"] if collection == "volumes" else listed) or ())


async def _own(engine: Engine, collection: str, state: RehearsalState) -> list[str]:
    """Checks each label again, in case a proxy before the engine drops the filter."""
    listed = await _list(engine, collection, label=_label(state))
    own = [item for item in listed if nested(item.get("Spec", item), "Labels", REHEARSAL_LABEL) == state.token]
    return [item.get("ID") or item.get("Id") or item["Name"] for item in own]


async def _users(engine: Engine, volume: str) -> list[str]:
    listed = await _list(engine, "containers", volume=volume)
    return [row["Id"] for row in listed if any(mount.get("Name") == volume for mount in row["Mounts"])]

"""``top`` and ``stats``: CPU, memory, network and disk of containers, measured for a moment."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection, Sequence
from functools import partial

from backends.api import Cluster, Interest
from backends.model import Container, Key, Kind, LinkState, Snapshot, Task
from backends.state.load import read_nodes
from backends.state.relations import relations
from backends.state.wording import listing
from tui.actions.objects import get
from tui.cli import UsageError
from tui.details.load import HIDDEN
from tui.headless import plain
from tui.headless.arguments import Arguments
from tui.headless.columns import write
from tui.headless.find_container import named, node_id, on_node
from tui.headless.lists import filter_of, ordered
from tui.headless.settle import ClusterWatch, Need, Unasked
from tui.places import Place
from tui.tables.spec import Moment
from tui.tables.top import TOP

_NEED = Need(
    frozenset({Kind.NODE, Kind.SERVICE, Kind.CONTAINER, Kind.TASK}), frozenset({Kind.CONTAINER}), everywhere=True
)
#: Seconds between two tables at least.
_PAUSE = 1.0


async def run(cluster: Cluster, given: Arguments, style: plain.Style) -> int:
    """Prints the load of all running containers, the busiest first, or of those that were named; the exit code."""
    filter = filter_of(given.filter, TOP)
    if given.command == "stats" and not given.words:
        raise UsageError("stats needs the name of a service, task or container; dnet-tui top shows the busiest")
    with ClusterWatch(cluster) as watch:
        answer = await watch.settle(_NEED, given.timeout)
        cluster.watch(Interest(kinds=_NEED.kinds, load=True, all_load=True))
        seen, missing = 0.0, answer.unasked
        said: tuple[Unasked, ...] | None = None
        while True:
            # Replicas are replaced meanwhile.
            named = _named(cluster.snapshot, given, missing) if given.words else None
            late = await measured(cluster, watch, given.timeout, seen, named)
            moment = Moment(cluster.snapshot, time.time())
            rows = [
                row
                for row in TOP.rows(moment.snapshot, Place("top"))
                if (named is None or row.key in named) and filter.predicate(row, moment)
            ]
            write(ordered(TOP, rows, moment), TOP.printed, given, style, moment.now)
            if not seen:
                loads = moment.snapshot.load
                hidden = {moment.snapshot.node_name(id) for row in rows if loads[id := row.container.node_id].hidden}
                if hidden:
                    plain.say(f"Network figures are hidden on {listing(sorted(hidden))}: {HIDDEN}.")
            if said != (said := (*missing, *late)):
                plain.missing(said, given.json)
            if not given.follow:
                return 3 if said else 0
            seen = moment.now
            await asyncio.sleep(_PAUSE)


async def measured(
    cluster: Cluster, watch: ClusterWatch, limit: float, seen: float = 0.0, named: Collection[Key] | None = None
) -> tuple[Unasked, ...]:
    """Waits until each node that is read has new figures, of ``named`` containers and tasks those that they are on;
    returns those that have none within the limit. Of engines that refuse us it was said before."""
    end = time.monotonic() + limit
    while True:
        snapshot = cluster.snapshot
        there = read_nodes(snapshot)
        if named is not None:
            there &= {box.node_id for box in map(partial(get, snapshot), named) if isinstance(box, (Container, Task))}
        late = [id for id in there if id not in snapshot.load or not _new(snapshot, id, seen)]
        left = end - time.monotonic()
        if not late or left <= 0 or not await watch.change(left):
            break
    bad = {id: snapshot.load[id].problem for id in there - set(late) if snapshot.load[id].problem}
    bad |= dict.fromkeys(late, f"no figures within {limit:g} s")
    refused = {id for id, link in snapshot.links.items() if link.state is LinkState.DENIED}
    longer = "--timeout SECONDS waits longer."
    found = (
        Unasked(snapshot.node_name(id), id, why, longer if id in late else "")
        for id, why in bad.items()
        if id not in refused
    )
    return tuple(sorted(found, key=lambda one: one.node))


def _new(snapshot: Snapshot, node_id: str, seen: float) -> bool:
    node = snapshot.load[node_id]
    return bool(node.problem) or node.at > seen


def _named(snapshot: Snapshot, given: Arguments, missing: Sequence[Unasked]) -> Collection[Key]:
    """The containers that the words mean: of a service all its replicas. Where only its task tells of one, the list
    has the task. Raises ``NotFound`` and ``UsageError``."""
    found: set[Key] = set()
    known = relations(snapshot)
    place = node_id(snapshot, given.node)
    for word in given.words:
        key = named(on_node(snapshot, given.node), word, (Kind.CONTAINER, Kind.TASK, Kind.SERVICE), missing, given.node)
        boxes: Collection[Container | Task | None]
        if key.kind is Kind.CONTAINER:
            boxes = (snapshot.containers[key.id],)
        elif key.kind is Kind.SERVICE:
            boxes = (*known.containers_of(key.id), *known.tasks_of(key.id))
        else:
            task = snapshot.tasks[key.id]
            boxes = (task, known.container_of(task))
        found |= {box.key for box in boxes if box is not None and place in ("", box.node_id)}
    return found

"""Which logs are followed, who writes to them, and what is said once of several."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any, cast

from backends.api import Cluster, LogBatch, LogLine
from backends.model import Key, Kind, Snapshot
from tests.unit.actions.support import WORKER, by_id, swarm, task
from tui.logs.buffer import LogBuffer, LogNote
from tui.logs.outages import Outages
from tui.logs.sources import log_keys, replicas
from tui.screens.log_sources import LogSourcesDialog

WEB = Key(Kind.SERVICE, "svc-web")


def test_a_stack_is_the_logs_of_its_services_each_once() -> None:
    assert log_keys(swarm(), [Key(Kind.STACK, "shop"), WEB, Key(Kind.STACK, "gone")]) == (WEB,)


def test_replicas_stand_by_slot_with_their_newest_task() -> None:
    tasks = [task(f"t{slot}", slot, created=1.0) for slot in (10, 2, 1)]
    again = task("again", 2, created=5.0)
    snapshot = Snapshot(services=swarm().services, nodes=swarm().nodes, tasks=by_id(*tasks, again))
    assert replicas(snapshot, [WEB], ["t2"]) == {"web.1": "t1", "web.2": "again", "web.10": "t10"}
    assert list(replicas(snapshot, [WEB], [])) == ["web.1", "web.2", "web.10"]


def test_a_node_that_is_missing_in_many_logs_is_told_once() -> None:
    class Here:
        snapshot = swarm()

    buffer = LogBuffer()
    outages = Outages(cast(Cluster, Here()), buffer)

    def notes() -> list[str]:
        buffer.arrange()
        return [
            entry.text if isinstance(entry, LogNote) else "-" for entry in map(buffer.__getitem__, range(len(buffer)))
        ]

    # GIVEN lines of a node up to 10, and others later
    buffer.append(LogBatch((LogLine(10.0, "stdout", "x", "a", WORKER), LogLine(20.0, "stdout", "y", "b"))))
    # WHEN two feeds miss it, and lose their connections
    for feed in ("one", "two"):
        outages.mark_unreadable(WORKER, 10.0)
        outages.lost(feed, "gone")
    # THEN each is said once, the gap where it begins
    assert notes() == [
        "-",
        "▲ worker-1: not read from here on, its engine does not answer",
        "-",
        "▲ connection lost: gone",
    ]
    # AND when all is back, the gap has an end, until its lines come after all
    for feed in ("one", "two"):
        outages.mark_readable(WORKER)
        outages.connected(feed)
    assert notes()[1].startswith("▲ worker-1: not read from ")
    assert notes()[-1] == "connected again"
    outages.fill_gaps([LogLine(15.0, "stdout", "late", "a", WORKER)])
    assert notes()[1].endswith("; its lines were read later")


def test_nothing_is_chosen_where_nothing_runs() -> None:
    # GIVEN the list of replicas of a service that has none: whoever chose "" would never see a line
    page = SimpleNamespace(replicas={}, selected_replicas=frozenset[str]())
    assert not LogSourcesDialog(cast(Any, None), cast(Any, page)).press("space", " ")

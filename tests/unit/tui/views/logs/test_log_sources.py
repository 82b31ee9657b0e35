"""Log sources: which logs are followed, their replicas, and outage notes shared between feeds."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any, cast

from backends.model import Key, Kind, Snapshot
from backends.model.api import LogBatch, LogLine
from backends.nodes.cluster_api import Cluster
from tests.unit.tui.actions.support import WORKER, by_id, swarm, task
from tui.screens.log_sources import LogSourcesDialog
from tui.views.logs.buffer import LogBuffer, LogNote
from tui.views.logs.outages import Outages
from tui.views.logs.sources import log_keys, replicas

WEB = Key(Kind.SERVICE, "svc-web")


def test_stack_expands_to_its_services_without_duplicates() -> None:
    assert log_keys(swarm(), [Key(Kind.STACK, "shop"), WEB, Key(Kind.STACK, "gone")]) == (WEB,)


def test_replicas_are_sorted_by_slot_with_newest_task() -> None:
    tasks = [task(f"t{slot}", slot, created=1.0) for slot in (10, 2, 1)]
    again = task("again", 2, created=5.0)
    snapshot = Snapshot(services=swarm().services, nodes=swarm().nodes, tasks=by_id(*tasks, again))
    assert replicas(snapshot, [WEB], ["t2"]) == {"web.1": "t1", "web.2": "again", "web.10": "t10"}
    assert list(replicas(snapshot, [WEB], [])) == ["web.1", "web.2", "web.10"]


def test_outage_in_several_feeds_is_noted_once() -> None:
    class Here:
        snapshot = swarm()

    buffer = LogBuffer()
    outages = Outages(cast(Cluster, Here()), buffer)

    def notes() -> list[str]:
        buffer.sort_by_time()
        return [
            entry.text if isinstance(entry, LogNote) else "-" for entry in map(buffer.__getitem__, range(len(buffer)))
        ]

    # GIVEN lines of a node up to 10, and others later
    buffer.append(LogBatch((LogLine(10.0, "stdout", "x", "a", WORKER), LogLine(20.0, "stdout", "y", "b"))))
    # WHEN two feeds miss it, and lose their connections
    for feed in ("one", "two"):
        outages.mark_unreadable(WORKER, 10.0)
        outages.lost(feed, "gone")
    # THEN each is noted once, the gap where it starts
    assert notes() == [
        "-",
        "▲ worker-1: logs missing from here on, its engine does not respond",
        "-",
        "▲ connection lost: gone",
    ]
    # AND when all is back, the gap has an end, until its lines come after all
    for feed in ("one", "two"):
        outages.mark_readable(WORKER)
        outages.connected(feed)
    assert notes()[1].startswith("▲ worker-1: logs missing from ")
    assert notes()[-1] == "reconnected"
    outages.fill_gaps([LogLine(15.0, "stdout", "late", "a", WORKER)])
    assert notes()[1].endswith("; its lines were read later")


def test_empty_source_list_selects_nothing() -> None:
    # GIVEN a service without replicas: selecting "" would hide all lines
    page = SimpleNamespace(replicas={}, selected_replicas=frozenset[str]())
    assert not LogSourcesDialog(cast(Any, None), cast(Any, page)).press("space", " ")

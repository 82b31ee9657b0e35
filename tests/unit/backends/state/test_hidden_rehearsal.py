"""The objects of a rehearsed restore appear in no list and no event."""

from __future__ import annotations

import json

import pytest

from backends.model import EMPTY, Event, Kind, Service
from backends.model.rehearsal import REHEARSAL_LABEL, REHEARSAL_PREFIX
from backends.model.relay import HELPER
from backends.model.wire import decode
from backends.state.fold.fold import fold
from backends.state.fold.inputs import EngineEvents, Listing

NAME, LABELS = f"{REHEARSAL_PREFIX}1-db", {REHEARSAL_LABEL: "1", HELPER: "rehearsal"}


def test_only_a_service_with_both_the_name_and_the_label_is_hidden() -> None:
    services = [Service(id="copy", name=NAME, labels=LABELS), Service(id="namesake", name=f"{NAME}2")]
    snapshot = fold(EMPTY, [Listing(Kind.SERVICE, services, 1.0, authority=True)]).snapshot
    assert (list(snapshot.services), dict(snapshot.relays)) == (["namesake"], {})


def test_its_tasks_are_hidden() -> None:
    rows = [{"ID": id, "Spec": {"ContainerSpec": {"Labels": labels}}} for id, labels in (("copy", LABELS), ("db", {}))]
    assert [task.id for task in decode.tasks(json.dumps(rows).encode())] == ["db"]


@pytest.mark.parametrize(
    "fields",
    [
        {"type": "service", "action": "create", "scope": "swarm"},
        {"type": "network", "action": "create", "scope": "local", "attributes": {"type": "overlay"}},
        {"type": "volume", "action": "create", "id": NAME},
        {"type": "container", "action": "oom", "attributes": LABELS},
    ],
)
def test_its_events_are_hidden(fields) -> None:
    folded = fold(EMPTY, [EngineEvents([Event(**{"time": 1.0, "id": "x", "name": NAME} | fields)])])
    assert (list(folded.events), dict(folded.snapshot.killed)) == ([], {})

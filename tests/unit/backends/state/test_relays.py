"""A relay service's objects stay out of lists and plans, and the event log has one line each for its start and end."""

from __future__ import annotations

import json
from dataclasses import replace

import msgspec
import pytest

from backends.change.image.removal import image_removal
from backends.change.names import unknown
from backends.change.network.subnets import free_subnets, used_subnets
from backends.change.network_survey import _merged
from backends.change.predict import swarm
from backends.change.predict.drain import drain
from backends.model import EMPTY, Changes, Config, Event, Image, Kind, RelayService, Service, Snapshot
from backends.model.guard import GuardService
from backends.model.relay import HELPER, HUB_LABEL, NODE_LABEL, RUN_LABEL, USER_LABEL
from backends.model.wire import storage, task
from backends.nodes.volumes.guard import guard_name
from backends.state.fold.draft import SnapshotDraft
from backends.state.fold.fold import fold
from backends.state.fold.inputs import EngineEvents, Listing, NetworkInspected, Scope
from backends.state.fold.own_objects import as_logged
from backends.state.store import EventRing
from tests.unit.backends.change.world import NOW, by_id, network, world
from tui.views.details.events import event_key, event_text
from tui.views.locations import Location
from tui.views.tables.events import events_table

NAME, DIGEST = "dnet-tui-relay-ab12-1", "sha256:" + "c3" * 32
LABELS = {RUN_LABEL: "ab12", NODE_LABEL: "w1", HUB_LABEL: "mgr", USER_LABEL: "ops"}
RELAY = Service(id="r-one", name=NAME, labels=LABELS, image=f"old:1@{DIGEST}", replicas=1, created=5.0)
OVERLAY = network("n-relay", "10.0.3.0/24", name="dnet-tui-relay-ab12", labels={RUN_LABEL: "ab12"})
CONFIG = Config(id="x-relay", name="dnet-tui-relay-ab12", labels={RUN_LABEL: "ab12"})


def linked() -> Snapshot:
    before = world()
    listings = [
        Listing(Kind.SERVICE, [*before.services.values(), RELAY], NOW + 1),
        Listing(Kind.NETWORK, [*before.networks.values(), OVERLAY], NOW + 1, "mgr"),
        Listing(Kind.CONFIG, [*before.configs.values(), CONFIG], NOW + 1),
        NetworkInspected(OVERLAY, NOW + 1, "w1"),
    ]
    return fold(before, listings).snapshot


def event(type: str, action: str, id: str, name: str, scope: str = "local", more: dict | None = None) -> Event:
    return Event(time=NOW + 9, type=type, action=action, id=id, name=name, scope=scope, attributes=more or {})


def test_listings_keep_the_link_apart() -> None:
    before, after = world(), linked()
    assert (after.services, after.networks, after.configs) == (before.services, before.networks, before.configs)
    assert after.relays["r-one"] == RelayService(
        id="r-one", name=NAME, run="ab12", node_id="w1", hub_node_id="mgr", user="ops", image=RELAY.image, created=5.0
    )


@pytest.mark.parametrize("service", [Service(id="a", name=NAME), Service(id="a", name="web", labels=LABELS)])
def test_a_service_needs_both_name_and_label_to_be_hidden(service: Service) -> None:
    snapshot = fold(EMPTY, [Listing(Kind.SERVICE, [service], 1.0)]).snapshot
    assert (list(snapshot.services), list(snapshot.relays)) == (["a"], [])
    update = event("service", "update", "a", service.name, "swarm")
    assert len(fold(snapshot, [EngineEvents([update])]).events) == 1


def test_relays_follow_events_and_ignore_late_responses() -> None:
    created = fold(world(), [EngineEvents([event("service", "create", "r-one", NAME, "swarm")])])
    assert any(dirty.kind is Kind.SERVICE and dirty.id == "r-one" for dirty in created.dirty)
    fetched = fold(created.snapshot, [Listing(Kind.SERVICE, [RELAY], NOW + 5, scope=Scope(frozenset({"r-one"})))])
    assert fetched.changes.links
    assert not fetched.changes.keys
    assert "r-one" in fold(fetched.snapshot, [Listing(Kind.SERVICE, [], NOW + 2)]).snapshot.relays
    assert not fold(fetched.snapshot, [Listing(Kind.SERVICE, [], NOW + 6)]).snapshot.relays
    removed = fold(fetched.snapshot, [EngineEvents([event("service", "remove", "r-one", NAME, "swarm")])])
    assert removed.changes.links
    assert not fold(removed.snapshot, [Listing(Kind.SERVICE, [RELAY], NOW + 6)]).snapshot.relays

    start, end = created.events[0], removed.events[0]
    assert (start.severity, event_text(start, created.snapshot)) == ("ok", "dnet-tui's relay service")
    assert event_text(start, fetched.snapshot) == "relay service to w1 started by ops"
    assert (end.severity, event_text(end, removed.snapshot)) == ("", "relay service to w1 ended (started by ops)")
    assert event_text(start, removed.snapshot) == "relay service to w1 started by ops"
    assert event_key(start) is None


@pytest.mark.parametrize(
    "steps",
    [
        "+host +overlay -host -overlay",  # the host network stalls
        "+host +overlay -overlay -host",  # and wins after all
        "+host -host +overlay -overlay",  # it fails at once
    ],
)
def test_a_link_starts_and_ends_once_whatever_routes_it_tries(steps: str) -> None:
    # GIVEN an earlier run's link to the same node
    earlier = msgspec.structs.replace(RELAY, labels={**LABELS, RUN_LABEL: "cd34"})
    snapshot, log = fold(world(), [Listing(Kind.SERVICE, [earlier], NOW + 5)]).snapshot, []
    # WHEN services are created and removed
    for number, step in enumerate(steps.split()):
        id, action = step[1:], "create" if step[0] == "+" else "remove"
        service = msgspec.structs.replace(RELAY, id=id, created=NOW + number)
        listed = [Listing(Kind.SERVICE, [service], NOW + 10, scope=Scope(frozenset({id})))] * (action == "create")
        happened = msgspec.structs.replace(
            event("service", action, id, NAME, "swarm"), time=NOW + (9 if listed else 11)
        )
        result = fold(snapshot, [EngineEvents([happened]), *listed])
        snapshot, log = result.snapshot, [*log, *result.events]
    # THEN only the first event is a start, and only the last an end
    first, *between, last = (event_text(one, snapshot) for one in log)
    assert (first, last) == ("relay service to w1 started by ops", "relay service to w1 ended (started by ops)")
    assert sorted(between) == [
        "relay service to w1: additional service created",
        "relay service to w1: unused service removed",
    ]


def test_the_events_view_is_redrawn_once_the_relay_is_known() -> None:
    table, location = events_table(EventRing()), Location("events")
    table.rows(world(), location)
    assert table.affected(world(), location, Changes(links=True)) == ()
    assert table.affected(linked(), location, Changes(links=True)) is None


def test_details_of_the_link_are_neither_logged_nor_fetched() -> None:
    ours, overlay = {HELPER: "1", RUN_LABEL: "ab12", "exitCode": "1"}, {"type": "overlay"}
    noise = [
        event("image", "import", "sha256:1", "sha256:1", more={HELPER: "1"}),
        event("container", "create", "c1", f"{NAME}.1.x", more=ours),
        event("network", "create", "n-relay", OVERLAY.name, more=overlay),
        event("network", "connect", "n-host", "host", more={"container": "c1"}),
        *(event("container", action, "c1", f"{NAME}.1.x", more=ours) for action in ("exec_start: sh", "oom", "die")),
        event("network", "disconnect", "n-host", "host", more={"container": "c1"}),
        event("network", "destroy", "n-relay", OVERLAY.name, more=overlay),
        event("container", "destroy", "c1", f"{NAME}.1.x", more=ours),
        event("image", "delete", "sha256:1", "sha256:1"),
    ]
    folded = fold(linked(), [EngineEvents(noise)])
    assert (folded.events, folded.dirty, bool(folded.changes)) == ((), frozenset(), False)
    assert not folded.snapshot.killed
    assert not folded.snapshot.relay_ids
    assert list(folded.snapshot.relay_networks) == ["n-relay"]

    of_swarm = [
        event("config", "create", "x-relay", CONFIG.name, "swarm"),
        event("service", "update", "r-one", NAME, "swarm"),
        event("network", "remove", "n-relay", OVERLAY.name, "swarm", overlay),
    ]
    folded = fold(folded.snapshot, [EngineEvents(of_swarm)])
    assert not folded.events
    assert not folded.snapshot.relay_networks


def test_other_helper_containers_stay_in_the_event_log_without_their_execs() -> None:
    start = event("container", "start", "c1", "dnet-tui-helper-0a", more={HELPER: "1"})
    command = event("container", "exec_start: sh", "c1", start.name, more={HELPER: "1"})
    assert [one.action for one in fold(world(), [EngineEvents([start, command])]).events] == ["start"]


def test_decoders_skip_the_links_tasks_and_images() -> None:
    specs = {"ours": {RUN_LABEL: "ab12"}, "labelled": {"a": "b"}, "plain": None}
    tasks = [{"ID": id, "Spec": {"ContainerSpec": {"Labels": labels}}} for id, labels in specs.items()]
    assert [one.id for one in task.tasks(json.dumps(tasks).encode())] == ["labelled", "plain"]
    tags = {"untagged": None, "ours": ["dnet-tui/helper:1"], "derived": ["mine:1"]}
    images = [{"Id": id, "RepoTags": names, "Labels": {HELPER: "1"}} for id, names in tags.items()]
    assert [one.image_id for one in storage.images(json.dumps(images).encode(), "w1")] == ["derived"]


def test_a_survey_does_not_offer_the_link_for_pruning() -> None:
    merged = _merged(linked(), {"mgr": {Kind.NETWORK: [OVERLAY], Kind.SERVICE: [RELAY]}})
    assert (dict(merged.networks), dict(merged.services)) == ({}, {})


def test_plans_allow_for_the_link() -> None:
    snapshot = linked()
    assert free_subnets(used_subnets(snapshot), [("10.0.0.0/8", 24)], 1) == ("10.0.4.0/24",)
    fact = ("relay", "dnet-tui loses access to w1: the task it connects through stops")
    assert fact in drain([snapshot.nodes["w1"]], snapshot).facts()
    assert "relay" not in dict(drain([snapshot.nodes["w2"]], snapshot).facts())
    assert all(effect.kind != "container" for effect in swarm.left([{"Id": "c1", "Labels": LABELS}], snapshot))


@pytest.mark.parametrize(
    ("node_id", "refused"), [("mgr", {"old:1": "is used by dnet-tui's relay service (:unlink removes it)"}), ("w1", {})]
)
def test_a_borrowed_image_is_in_use_on_its_node(node_id: str, refused: dict[str, str]) -> None:
    image = Image(image_id="sha256:9", node_id="mgr", tags=("old:1",), digests=(f"old@{DIGEST}",))
    snapshot = world(images=by_id(image))
    snapshot = replace(snapshot, relays=by_id(RelayService(id="r", node_id=node_id, image=RELAY.image)))
    assert image_removal(["old:1"], snapshot).refused == refused


@pytest.mark.parametrize(
    ("kind", "name"), [(Kind.SERVICE, NAME), (Kind.NETWORK, "n-relay"), (Kind.CONFIG, CONFIG.name)]
)
def test_a_command_is_told_whose_object_it_names(kind: Kind, name: str) -> None:
    assert ["belongs to a relay service" in one.message for one in unknown([name], linked(), kind)] == [True]
    assert ["not found" in one.message for one in unknown(["dnet-tui-relay-zz"], linked(), kind)] == [True]


def test_the_image_of_a_guard_service_is_in_use() -> None:
    image = Image(image_id="sha256:9", node_id="mgr", tags=("old:1",))
    guard = GuardService(id="g", node_id="mgr", image="old:1")
    snapshot = replace(world(images=by_id(image)), guard_services=by_id(guard))
    assert "guard" in image_removal(["old:1"], snapshot).refused["old:1"]


@pytest.mark.parametrize("kind", ["service", "config"])
def test_the_events_of_a_guard_are_not_logged(kind: str) -> None:
    event = Event(time=0.0, type=kind, action="create", id="g", name=guard_name("db"), scope="swarm")
    assert as_logged(SnapshotDraft(linked()), event) is None

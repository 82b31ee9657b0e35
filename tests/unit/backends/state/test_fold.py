"""Examples for ``fold``; ``test_fold_properties`` has the property tests."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from backends.model import (
    EMPTY,
    STACK_LABEL,
    Attachment,
    Changes,
    Container,
    Endpoint,
    EngineInfo,
    Event,
    EventSource,
    Key,
    Kind,
    Link,
    LinkState,
    Network,
    Node,
    Service,
    Snapshot,
    SwarmMembership,
    Task,
    Value,
    Volume,
)
from backends.state.fold.fold import FoldResult, fold
from backends.state.fold.inputs import (
    Dirty,
    EngineEvents,
    EngineInfoReceived,
    Gap,
    LinkChanged,
    Listing,
    ManagerProblem,
    NetworkInspected,
    Scope,
    StreamMark,
)

N = "node-1"


def event(type: str, action: str, id: str = "c1", at: float = 10.0, name: str = "", **more: str) -> Event:
    return Event(
        time=at,
        time_nano=int(at * 1e9),
        type=type,
        action=action,
        id=id,
        name=name,
        node_id=N,
        attributes={"name": name, **{k.replace("_", "."): v for k, v in more.items()}},
    )


def listing(kind: Kind, *items: Value, at: float = 5.0, node: str = N, scope: Scope | None = None) -> Listing:
    return Listing(kind, items, at, node, scope)


def snapshot_of(*items: Value, kind: Kind = Kind.CONTAINER, at: float = 5.0) -> Snapshot:
    return fold(EMPTY, [listing(kind, *items, at=at)]).snapshot


def apply_events(snapshot: Snapshot, *events: Event) -> FoldResult:
    return fold(snapshot, [EngineEvents(events)])


C1 = Container(id="c1", name="one", node_id=N, state="running", since=1.0, status="Up 4 seconds")


# -- containers -----------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("action", "more", "expected"),
    [
        ("die", {"exitCode": "3"}, ("exited", 3, "", 10.0)),
        ("die", {"exitCode": "rubbish"}, ("exited", None, "", 10.0)),
        ("pause", {}, ("paused", None, "", 1.0)),
        ("health_status: healthy", {}, ("running", None, "healthy", 1.0)),
        ("start", {}, ("running", None, "", 10.0)),
        ("restart", {}, ("running", None, "", 1.0)),
        ("kill", {"signal": "15"}, ("running", None, "", 1.0)),
        ("oom", {}, ("running", None, "", 1.0)),
        ("exec_start: sh", {}, ("running", None, "", 1.0)),
    ],
)
def test_container_events_update_the_state(action: str, more: dict[str, str], expected: tuple[object, ...]) -> None:
    folded = apply_events(snapshot_of(C1), event("container", action, "c1", 10.0, "", **more))
    c = folded.snapshot.containers["c1"]
    assert (c.state, c.exit_code, c.health, c.since) == expected
    assert folded.dirty == frozenset()


def test_a_rename_is_folded() -> None:
    folded = apply_events(snapshot_of(C1), event("container", "rename", name="two", oldName="/one"))
    assert folded.snapshot.containers["c1"].name == "two"
    assert folded.events[0].text == "one → two"


def test_destroy_is_not_undone_by_an_in_flight_listing() -> None:
    gone = apply_events(snapshot_of(C1), event("container", "destroy")).snapshot
    assert gone.containers == {}
    again = fold(gone, [listing(Kind.CONTAINER, C1, at=9.0)]).snapshot
    assert again.containers == {}


def test_an_event_older_than_the_listing_changes_nothing() -> None:
    base = snapshot_of(C1, at=20.0)
    folded = apply_events(base, event("container", "die", exitCode="1"))
    assert folded.snapshot is base
    assert len(folded.events) == 1


def test_an_event_older_than_another_event_changes_nothing() -> None:
    base = apply_events(snapshot_of(C1), event("container", "pause", at=12.0)).snapshot
    assert apply_events(base, event("container", "die", at=11.0)).snapshot is base


def test_listing_requested_before_an_event_does_not_undo_it() -> None:
    base = apply_events(snapshot_of(C1), event("container", "die", exitCode="1")).snapshot
    folded = fold(base, [listing(Kind.CONTAINER, C1, at=9.0)])
    assert folded.snapshot.containers["c1"].state == "exited"


def test_late_listing_is_merged_and_marked_dirty() -> None:
    base = apply_events(snapshot_of(C1), event("container", "die", exitCode="1")).snapshot
    more = Container(id="c1", name="one", node_id=N, state="running", networks=(Attachment(network="x"),))
    folded = fold(base, [listing(Kind.CONTAINER, more, at=9.0)])
    assert folded.snapshot.containers["c1"].networks == (Attachment(network="x"),)
    assert folded.dirty == {Dirty(Kind.CONTAINER, "id", "c1", N)}


def test_unknown_container_is_marked_dirty() -> None:
    folded = apply_events(snapshot_of(C1), event("container", "create", "c2"))
    assert folded.dirty == {Dirty(Kind.CONTAINER, "id", "c2", N)}


def test_a_replay_makes_nothing_dirty() -> None:
    folded = fold(snapshot_of(C1), [EngineEvents([event("container", "create", "c2")], replay=True)])
    assert folded.dirty == frozenset()
    assert len(folded.events) == 1


def test_uptime_text_alone_is_not_a_change() -> None:
    later = Container(id="c1", name="one", node_id=N, state="running", since=2.0, status="Up 5 seconds")
    folded = fold(snapshot_of(C1), [listing(Kind.CONTAINER, later, at=6.0)])
    assert folded.changes.keys == frozenset()
    c = folded.snapshot.containers["c1"]
    assert (c.status, c.since) == ("Up 5 seconds", 1.0)


def test_clearly_different_start_time_is_adopted() -> None:
    later = Container(id="c1", name="one", node_id=N, state="running", since=90.0, status="Up 10 seconds")
    assert fold(snapshot_of(C1), [listing(Kind.CONTAINER, later, at=100.0)]).snapshot.containers["c1"].since == 90.0


def test_full_listing_removes_only_that_nodes_containers() -> None:
    other = Container(id="c9", node_id="node-2")
    base = fold(snapshot_of(C1), [listing(Kind.CONTAINER, other, node="node-2")]).snapshot
    assert set(base.containers) == {"c1", "c9"}
    assert set(fold(base, [listing(Kind.CONTAINER, at=6.0)]).snapshot.containers) == {"c9"}


def test_partial_listing_removes_only_within_its_scope() -> None:
    base = snapshot_of(C1, Container(id="c2", node_id=N))
    part = listing(Kind.CONTAINER, at=6.0, scope=Scope(ids=frozenset({"c2"})))
    folded = fold(base, [part])
    assert set(folded.snapshot.containers) == {"c1"}
    assert folded.changes.keys == {Key(Kind.CONTAINER, "c2")}


def test_older_full_listing_is_ignored() -> None:
    base = snapshot_of(C1, at=20.0)
    assert fold(base, [listing(Kind.CONTAINER, at=10.0)]).snapshot.containers == base.containers


# -- networks -------------------------------------------------------------------------------------------

NET = Network(id="n1", name="net", scope="swarm", driver="overlay")
ON_NET = Container(
    id="c1", name="one", node_id=N, state="running", networks=(Attachment(network="net", network_id="n1"),)
)


def test_disconnect_removes_the_attachment_and_the_endpoint() -> None:
    ends = (Endpoint(container_id="c1", name="one"), Endpoint(container_id="", name="lb"))
    inspected = replace(NET, inspected=True, endpoints=ends)
    base = fold(snapshot_of(ON_NET), [NetworkInspected(inspected, 5.0, N)]).snapshot
    folded = apply_events(base, event("network", "disconnect", "n1", name="net", container="c1"))
    assert folded.snapshot.containers["c1"].networks == ()
    assert [e.name for e in folded.snapshot.networks["n1"].endpoints] == ["lb"]
    assert folded.dirty == frozenset()


def test_connect_marks_container_and_endpoints_dirty() -> None:
    base = fold(snapshot_of(C1), [NetworkInspected(Network(id="n1", name="net", inspected=True), 5.0, N)]).snapshot
    folded = apply_events(base, event("network", "connect", "n1", name="net", container="c1"))
    assert folded.dirty == {
        Dirty(Kind.CONTAINER, "id", "c1", N),
        Dirty(Kind.NETWORK, "endpoints", "n1", N),
    }
    assert folded.events[0].text == "one"


def test_a_listing_keeps_the_endpoints_that_were_inspected() -> None:
    ends = (Endpoint(container_id="c", name="c"),)
    seen = Network(id="n1", scope="swarm", inspected=True, endpoints=ends)
    base = fold(EMPTY, [NetworkInspected(seen, 5.0, N)]).snapshot
    kept = fold(base, [listing(Kind.NETWORK, NET, at=6.0)]).snapshot.networks["n1"]
    assert kept.name == "net"
    assert len(kept.endpoints) == 1


def test_endpoints_of_other_nodes_stay() -> None:
    one = Network(id="n1", scope="swarm", inspected=True, endpoints=(Endpoint(container_id="a", name="a", node_id=N),))
    two = Network(
        id="n1", scope="swarm", inspected=True, endpoints=(Endpoint(container_id="b", name="b", node_id="x"),)
    )
    s = fold(EMPTY, [NetworkInspected(one, 5.0, N), NetworkInspected(two, 6.0, "x")]).snapshot
    assert [e.name for e in s.networks["n1"].endpoints] == ["a", "b"]
    late = fold(EMPTY, [NetworkInspected(two, 6.0, "x"), NetworkInspected(one, 5.0, N)]).snapshot
    assert [e.name for e in late.networks["n1"].endpoints] == ["b", "a"]


def test_swarm_network_survives_a_local_destroy() -> None:
    # GIVEN a manager's view of a swarm network
    base = fold(snapshot_of(NET, kind=Kind.NETWORK), [listing(Kind.NODE, at=5.0)]).snapshot
    # WHEN an engine removes its local instance
    left = apply_events(base, event("network", "destroy", "n1", name="net")).snapshot
    # THEN the network is still there, and goes only when the swarm removes it
    assert set(left.networks) == {"n1"}
    removed = replace(event("network", "remove", "n1", name="net"), scope="swarm")
    assert apply_events(left, removed).snapshot.networks == {}
    # AND for an engine that does not see the swarm it is gone
    assert apply_events(snapshot_of(NET, kind=Kind.NETWORK), event("network", "destroy", "n1")).snapshot.networks == {}
    # BUT not after an event older than the listing, as engines replay at startup
    past = replace(event("network", "destroy", "n1"), time=1.0)
    assert set(apply_events(snapshot_of(NET, kind=Kind.NETWORK), past).snapshot.networks) == {"n1"}


def test_worker_listing_does_not_remove_swarm_networks() -> None:
    base = snapshot_of(NET, kind=Kind.NETWORK)
    folded = fold(base, [Listing(Kind.NETWORK, (), 6.0, N, authority=False)])
    assert set(folded.snapshot.networks) == {"n1"}


# -- volumes, images, the swarm's own -------------------------------------------------------------------


def test_volume_name_can_be_reused() -> None:
    base = snapshot_of(Volume(name="v", node_id=N), kind=Kind.VOLUME)
    gone = apply_events(base, event("volume", "destroy", "v")).snapshot
    assert gone.volumes == {}
    assert apply_events(gone, event("volume", "create", "v", at=11.0)).dirty == {Dirty(Kind.VOLUME, "id", f"{N}/v", N)}
    assert apply_events(gone, event("volume", "mount", "v", at=11.0)).dirty == frozenset()


@pytest.mark.parametrize(
    ("type", "action", "dirty"),
    [
        ("service", "create", {Dirty(Kind.SERVICE, "id", "x", N), Dirty(Kind.TASK, "service", "x", N)}),
        ("service", "update", {Dirty(Kind.SERVICE, "id", "x", N), Dirty(Kind.TASK, "service", "x", N)}),
        ("secret", "create", {Dirty(Kind.SECRET, "id", "x", N)}),
        ("config", "update", {Dirty(Kind.CONFIG, "id", "x", N)}),
        ("image", "pull", {Dirty(Kind.IMAGE, "whole", "", N)}),
        ("image", "tag", {Dirty(Kind.IMAGE, "whole", "", N)}),
        ("network", "create", {Dirty(Kind.NETWORK, "id", "x", N)}),
        ("daemon", "reload", {Dirty(Kind.ENGINE, "whole", "", N)}),
        ("container", "exec_create: sh", set()),
        ("container", "attach", set()),
        ("container", "top", set()),
        ("unheard", "of", set()),
    ],
)
def test_events_mark_objects_dirty(type: str, action: str, dirty: set[Dirty]) -> None:
    assert apply_events(EMPTY, event(type, action, "x")).dirty == dirty


@pytest.mark.parametrize(
    ("action", "more", "scopes"),
    [
        ("update", {}, {(Kind.NODE, "id")}),
        ("update", {"state_old": "ready", "state_new": "down"}, {(Kind.NODE, "id"), (Kind.TASK, "node")}),
        ("update", {"role_old": "worker", "role_new": "manager"}, {(Kind.NODE, "id"), (Kind.ENGINE, "whole")}),
        ("create", {}, {(Kind.NODE, "id"), (Kind.TASK, "node"), (Kind.ENGINE, "whole")}),
        ("remove", {}, {(Kind.TASK, "node"), (Kind.ENGINE, "whole")}),
    ],
)
def test_node_events_mark_affected_kinds_dirty(
    action: str, more: dict[str, str], scopes: set[tuple[Kind, str]]
) -> None:
    dirty = apply_events(EMPTY, event("node", action, "x", 10.0, "", **more)).dirty
    assert {(d.kind, d.scope) for d in dirty} == scopes


def test_start_without_addresses_marks_the_container_dirty() -> None:
    waiting = replace(C1, state="created", networks=(Attachment(network="net", network_id="n1"),))
    assert apply_events(snapshot_of(waiting), event("container", "start")).dirty == {
        Dirty(Kind.CONTAINER, "id", "c1", N)
    }
    host = replace(C1, state="created", networks=(Attachment(network="host", network_id="h"),))
    assert apply_events(snapshot_of(host), event("container", "start")).dirty == frozenset()


def test_removed_swarm_objects_disappear_immediately() -> None:
    base = snapshot_of(Service(id="s1", name="web", labels={STACK_LABEL: "shop"}), kind=Kind.SERVICE)
    assert set(base.stacks) == {"shop"}
    folded = apply_events(base, event("service", "remove", "s1"))
    assert folded.snapshot.services == {}
    assert folded.snapshot.stacks == {}
    assert folded.changes.keys == {Key(Kind.SERVICE, "s1"), Key(Kind.STACK, "shop")}


def test_an_object_is_never_replaced_by_an_older_version() -> None:
    base = snapshot_of(Service(id="s1", version=9, name="new"), kind=Kind.SERVICE)
    assert (
        fold(base, [listing(Kind.SERVICE, Service(id="s1", version=8, name="old"), at=6.0)])
        .snapshot.services["s1"]
        .name
        == "new"
    )


# -- tasks ----------------------------------------------------------------------------------------------


def tasks(*items: Task, at: float, services: Sequence[str] = ()) -> Listing:
    return Listing(Kind.TASK, items, at, "", Scope(services=frozenset(services)) if services else None)


RUNNING = Task(id="t1", service_id="s1", slot=1, node_id="a", state="running", created=1.0, since=2.0)
SERVICES = listing(Kind.SERVICE, Service(id="s1", name="web"))
NODES = listing(Kind.NODE, Node(id="a", hostname="worker-5"), Node(id="b", hostname="worker-2"))


def test_first_task_listing_emits_no_events() -> None:
    assert fold(EMPTY, [tasks(RUNNING, at=5.0)]).events == ()


def test_failure_and_replacement_events_are_ordered() -> None:
    base = fold(EMPTY, [SERVICES, NODES, tasks(RUNNING, at=5.0)]).snapshot
    failed = Task(
        id="t1",
        service_id="s1",
        slot=1,
        node_id="a",
        state="failed",
        desired_state="shutdown",
        error="task: non-zero exit (126)",
        exit_code=126,
        created=1.0,
        since=6.0,
    )
    moved = Task(
        id="t2", service_id="s1", slot=1, node_id="b", state="running", image="web:2@sha256:1", created=7.0, since=8.0
    )
    events = fold(base, [tasks(moved, failed, at=9.0)]).events
    assert [(e.time, e.name, e.action, e.severity, e.text) for e in events] == [
        (6.0, "web.1", "failed", "err", "task: non-zero exit (126)"),
        (7.0, "web.1", "created", "chg", "web:2"),
        (8.0, "web.1", "running", "ok", "moved from worker-5 to worker-2"),
    ]
    assert {e.source for e in events} == {EventSource.DERIVED}


def test_pending_task_is_reported_once_with_its_reason() -> None:
    base = fold(EMPTY, [SERVICES, tasks(at=5.0)]).snapshot
    waits = Task(id="t1", service_id="s1", slot=1, state="pending", error="no suitable node", created=6.0, since=6.0)
    folded = fold(base, [tasks(waits, at=7.0)])
    assert [(e.action, e.text) for e in folded.events] == [("created", ""), ("pending", "no suitable node")]
    assert fold(folded.snapshot, [tasks(waits, at=8.0)]).events == ()


def test_a_listing_of_one_service_leaves_the_others() -> None:
    other = Task(id="t9", service_id="s9", slot=1)
    base = fold(EMPTY, [tasks(RUNNING, other, at=5.0)]).snapshot
    s = fold(base, [tasks(at=6.0, services=["s1"])]).snapshot
    assert set(s.tasks) == {"t9"}
    assert s.tasks_of["s1"] == 6.0


def test_older_full_listing_does_not_undo_a_newer_partial_one() -> None:
    base = fold(EMPTY, [tasks(RUNNING, at=6.0, services=["s1"])]).snapshot
    s = fold(base, [tasks(at=5.0)]).snapshot
    assert set(s.tasks) == {"t1"}


# -- the rest -------------------------------------------------------------------------------------------


def test_identical_input_returns_the_same_snapshot() -> None:
    base = fold(EMPTY, [listing(Kind.CONTAINER, C1), SERVICES, tasks(RUNNING, at=5.0)]).snapshot
    assert fold(base, [listing(Kind.CONTAINER, C1), SERVICES, tasks(RUNNING, at=5.0)]).snapshot is base


def test_an_empty_kind_counts_as_listed() -> None:
    folded = fold(EMPTY, [listing(Kind.SECRET)])
    assert folded.changes.kinds == {Kind.SECRET}
    assert folded.snapshot.listed == {Kind.SECRET: 5.0}


def test_link_changes_and_manager_problems_are_stored() -> None:
    link = Link(endpoint="unix:///x", state=LinkState.LIVE)
    folded = fold(EMPTY, [LinkChanged(link), LinkChanged(link, "n2"), ManagerProblem("no leader")])
    assert (folded.snapshot.link, folded.snapshot.links["n2"]) == (link, link)
    assert folded.snapshot.manager_problem == "no leader"
    assert folded.changes == Changes(links=True)


def test_engine_time_alone_is_not_a_change() -> None:
    base = fold(EMPTY, [EngineInfoReceived(EngineInfo(id="e", system_time=1.0), 1.0)]).snapshot
    assert not fold(base, [EngineInfoReceived(EngineInfo(id="e", system_time=2.0), 2.0)]).changes


def test_leaving_the_swarm_clears_its_objects() -> None:
    member = EngineInfo(id="e", swarm=SwarmMembership(node_id=N, state="active"))
    listed = [listing(Kind.CONTAINER, C1), SERVICES, listing(Kind.NETWORK, NET), tasks(RUNNING, at=5.0)]
    base = fold(EMPTY, [EngineInfoReceived(member, 1.0), *listed]).snapshot
    folded = fold(base, [EngineInfoReceived(EngineInfo(id="e"), 6.0)])
    s = folded.snapshot
    assert (s.services, s.tasks, s.networks, s.containers, s.tasks_of) == ({}, {}, {}, {}, {})
    assert Dirty(Kind.CONTAINER, "whole", "", "") in folded.dirty


def test_marks_and_gaps_become_events() -> None:
    folded = fold(EMPTY, [StreamMark(5.0, True, "refused", N), Gap(5.0, 65.0, N), StreamMark(66.0, False, "", N)])
    assert [(e.source.value, e.action, e.text) for e in folded.events] == [
        ("stream", "ended", "refused"),
        ("gap", "gap", "1 min of events may be missing"),
        ("stream", "back", ""),
    ]
    assert folded.snapshot is EMPTY

"""Each connection state explains the problem, shows the evidence and names a key; the header shows it at any width."""

from __future__ import annotations

from dataclasses import replace
from types import MappingProxyType
from typing import Any

import msgspec
import pytest

from backends.model import EMPTY, Kind, Link, LinkState, Snapshot
from backends.nodes.ssh.obstacles import join_docker_group
from backends.state.service_health import service_health
from backends.util.errors import START_ENGINE
from tests.tui.stage import NOW, FakeCluster, live
from tests.unit.tui.actions.support import WORKER
from tui.text.span import joined, plain
from tui.views.render import RenderContext
from tui.widgets.frame import states
from tui.widgets.frame.header import Header, header
from tui.widgets.frame.session import Session
from tui.widgets.frame.states import state_of
from tui.widgets.frame.tally import Tally

SOCKET = "unix:///var/run/docker.sock"


def session(**fields: Any) -> Session:
    fields.setdefault("context", "prod-eu")
    return Session(cluster=FakeCluster(live()), endpoint=SOCKET, **fields)


def at(snapshot: Snapshot) -> RenderContext:
    return RenderContext(snapshot, NOW)


def linked(state: LinkState, **fields: Any) -> Snapshot:
    return replace(live(), link=Link(endpoint=SOCKET, state=state, **fields))


def worker() -> Snapshot:
    """A node that is no manager."""
    base = live()
    assert base.engine is not None
    membership = msgspec.structs.replace(
        base.engine.swarm,
        control_available=False,
        remote_managers=(("m1", "10.20.0.11:2377"), ("m2", "10.20.0.12:2377")),
    )
    return replace(base, engine=msgspec.structs.replace(base.engine, swarm=membership))


def text(parts: Header) -> str:
    return "".join(plain(piece.row) for piece in (*parts.left, *parts.right))


def header_text(snapshot: Snapshot, width: int = 160, **fields: Any) -> str:
    tally = Tally()
    return text(header(at(snapshot), session(**fields), tally.count(snapshot, NOW), width))


# The link


@pytest.mark.parametrize("width", [80, 120, 160])
def test_partly_failing_engine_is_shown_in_the_header(width: int) -> None:
    # GIVEN an engine that responds, but fails some requests
    snapshot = linked(LinkState.LIVE, problem="The engine does not list its services: it broke.")
    # THEN the header does not claim that all is live, and says what is not
    assert "▲ partly stale" in header_text(snapshot, width)
    assert "▲ the engine does not list its services: it broke" in header_text(snapshot, width)


def test_link_stays_unreachable_while_it_is_retried() -> None:
    # GIVEN an engine that was never reached and is being retried
    snapshot = replace(EMPTY, link=Link(endpoint=SOCKET, state=LinkState.CONNECTING, problem="There is no socket x."))
    # THEN the reason stays on screen
    assert state_of(snapshot) is LinkState.UNREACHABLE
    assert state_of(replace(EMPTY, link=Link(endpoint=SOCKET))) is LinkState.CONNECTING


def test_permission_denied_shows_the_cause_and_the_fix() -> None:
    # GIVEN a socket that this user may not open
    snapshot = linked(
        LinkState.DENIED,
        problem="deploy may not use /var/run/docker.sock: it belongs to root, group docker, with mode 0660.",
        hint="You are deploy, in group deploy. To join the group: sudo usermod -aG docker deploy, then log in again.",
        suggestion=join_docker_group("deploy"),
    )
    # WHEN it is shown
    screen = states.whole_screen(at(snapshot), session(), 120)
    assert screen is not None
    # THEN the first suggestion is the command to run, and the last is the demo
    assert screen.title == "No access to the engine"
    assert screen.copies[0] == "sudo usermod -aG docker deploy"
    assert screen.copies[-1] == "dnet-tui --demo"
    shown = joined(screen.lines)
    assert "it belongs to root, group docker" in shown
    assert "The docker group grants root privileges on this machine." in shown


def test_unreachable_shows_the_reason_and_the_next_retry() -> None:
    # GIVEN no socket at all
    snapshot = linked(
        LinkState.UNREACHABLE,
        problem="There is no socket /x.",
        hint="Try: systemctl start docker",
        suggestion=START_ENGINE,
        attempt=4,
        next_try=NOW + 7,
    )
    # WHEN it is shown, THEN the message, the line that helps and the next try are there
    screen = states.whole_screen(at(snapshot), session(), 100)
    assert screen is not None
    shown = joined(screen.lines)
    assert "There is no socket /x." in shown
    assert screen.copies[0] == "systemctl start docker"
    assert "Tried 4 times; retry in 7 s." in shown


@pytest.mark.parametrize("width", [20, 40, 60, 80, 120, 200])
@pytest.mark.parametrize("state", [LinkState.DENIED, LinkState.UNREACHABLE])
def test_states_fit_their_width(width: int, state: LinkState) -> None:
    # GIVEN a long reason
    snapshot = linked(state, problem="word " * 40, hint="hint " * 30)
    # WHEN it is shown, THEN the text is wrapped, not truncated
    screen = states.whole_screen(at(snapshot), session(), width)
    assert screen is not None
    assert joined(screen.lines).count("word") == 40


@pytest.mark.parametrize("state", [LinkState.LIVE, LinkState.STALE])
def test_live_and_stale_states_do_not_replace_the_pages(state: LinkState) -> None:
    # GIVEN an engine that has responded
    # THEN nothing takes the place of the pages
    assert states.whole_screen(at(linked(state)), session(), 100) is None


# The swarm


def test_worker_notice_points_to_the_managers() -> None:
    # WHEN a view of the swarm is opened on a worker
    shown = joined(states.notice(at(worker()), "services", 100))
    # THEN it says why it is empty and where to go on
    assert "This node is a worker: it can list its own containers, but not services." in shown
    assert "10.20.0.11, 10.20.0.12" in shown
    assert "dnet-tui -H ssh://USER@10.20.0.11" in shown
    # AND what a worker does know is shown
    assert states.notice(at(worker()), "containers", 100) == ()


def test_engine_without_a_swarm_suggests_swarm_init() -> None:
    # GIVEN a plain engine
    base = live()
    assert base.engine is not None
    plain_engine = msgspec.structs.replace(base.engine, swarm=type(base.engine.swarm)())
    shown = joined(states.notice(at(replace(base, engine=plain_engine)), "nodes", 100))
    # THEN it says so and how to begin one
    assert "is not part of a swarm: it has no nodes." in shown
    assert "docker swarm init" in shown


def test_no_leader_notice_names_the_managers() -> None:
    # GIVEN two managers of which the other is gone, and nothing listed yet
    base = live()
    other = msgspec.structs.replace(
        base.nodes[WORKER],
        role="manager",
        manager=type(next(iter(base.nodes.values())).manager)(reachability="unreachable"),  # type: ignore[misc]
    )
    snapshot = replace(
        base,
        manager_problem="The swarm has no leader.",
        nodes=MappingProxyType({**base.nodes, WORKER: other}),
        listed=MappingProxyType({}),
    )
    # WHEN a view of the swarm is opened
    shown = joined(states.notice(at(snapshot), "services", 120))
    # THEN the verdict says what is needed and what is still true
    assert "no quorum" in shown
    assert "manager-1, local" in shown
    assert "start worker-1" in shown
    assert "still works" in shown


def test_lists_read_before_the_leader_was_lost_stay_with_their_time() -> None:
    # GIVEN services that were listed while there was a leader
    snapshot = replace(live(), manager_problem="The swarm has no leader.", listed={Kind.SERVICE: NOW - 100})
    # THEN they are shown, as of then
    assert states.notice(at(snapshot), "services", 100) == ()
    assert states.leaderless(snapshot, "services")
    assert states.read_at(snapshot, "services") == NOW - 100
    assert not states.leaderless(snapshot, "containers")


# The header


def test_header_counts_faults() -> None:
    # WHEN two of three replicas run and a node is down
    shown = header_text(live())
    # THEN it is spelled out, also where there is less room
    assert "on manager-1 (leader)" in shown
    assert "nodes 2   ✗ 1 node down" in shown
    assert "services 2" in shown
    assert shown.rstrip().endswith("● live")
    assert "✗ 1 node down" in header_text(live(), 80)


@pytest.mark.parametrize(
    ("fields", "chip"),
    [
        ({"mark": "production"}, " PRODUCTION "),
        ({"mark": "staging"}, " STAGING "),
        ({"demo": True}, " DEMO "),
        ({"readonly": True}, " READ-ONLY "),
        ({"readonly": "Changes are refused because of x."}, " INVALID CONFIG   READ-ONLY "),
    ],
)
def test_chips_are_shown_in_every_state(fields: dict[str, Any], chip: str) -> None:
    # WHEN the context is marked, THEN the chip is there, whatever the link does
    for state in LinkState:
        assert chip in header_text(linked(state, problem="Gone."), **fields)


def test_production_tints_the_whole_row() -> None:
    # WHEN the context is production, THEN the header has its tint
    counts = Tally().count(live(), NOW)
    assert header(at(live()), session(mark="production"), counts, 80).base == "on_prodbar"
    assert header(at(live()), session(), counts, 80).base == "on_surf"


def test_stale_header_shows_duration_reason_and_retry() -> None:
    # GIVEN an engine that went away 14 s ago
    gone = linked(
        LinkState.STALE, since=NOW - 14, problem="There is no socket /x.", attempt=5, next_try=NOW + 3, fresh=NOW - 14
    )
    shown = header_text(gone)
    # THEN all of it is in the header
    assert "✗ disconnected for 14 s; there is no socket /x; retry in 3 s, 5th attempt" in shown
    assert "▲ stale 14 s" in shown


def test_tally_evaluates_only_changed_services(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN counts of a snapshot
    evaluated: list[str] = []

    def counting(service: Any, *rest: Any, **more: Any) -> Any:
        evaluated.append(service.id)
        return service_health(service, *rest, **more)

    monkeypatch.setattr("backends.state.evaluation.service_health", counting)
    tally, base = Tally(), live()
    tally.count(base, NOW)
    evaluated.clear()
    # WHEN one service changed
    changed = msgspec.structs.replace(base.services["svc-db"], image="mysql:8")
    tally.count(replace(base, services=MappingProxyType({**base.services, "svc-db": changed})), NOW + 1)
    # THEN only that one was evaluated again
    assert evaluated == ["svc-db"]


def test_demo_reason_is_one_line() -> None:
    # WHEN no engine responded
    reason = states.no_engine(SOCKET, "There is no socket /var/run/docker.sock.")
    # THEN the toast says where, why and what this is
    assert reason == f"No engine responded at {SOCKET}: there is no socket /var/run/docker.sock."
    assert "nothing here is real" in states.demo_reason(session(demo=True, reason=reason))
    assert states.demo_reason(session(demo=True)) == ""
    assert states.no_engine("tcp://x", "TLS failed") == "No engine responded at tcp://x: TLS failed."


def test_state_without_automatic_retry_names_the_retry_key() -> None:
    screen = states.whole_screen(
        at(linked(LinkState.UNREACHABLE, attempt=1, problem="No such context.")), session(), 120
    )
    assert screen is not None
    shown = " ".join(plain(row) for row in screen.lines)
    assert "ctrl+r to retry" in shown
    assert "retry in" not in shown


@pytest.mark.parametrize("view", ["revisions", "updates", "grid", "tree"])
def test_pages_about_the_swarm_need_a_manager(view: str) -> None:
    assert "This node is a worker" in joined(states.notice(at(worker()), view, 100))

"""Events are folded into one line for each thing that happened."""

import json
import random
from collections import Counter
from dataclasses import replace

import pytest

from backends.model import Event, EventSource, Healthcheck, MountSpec, Service, Snapshot, Task
from backends.model.container import TASK_LABEL
from backends.model.relay import EXEC_SHELL_SCRIPT, HELPER
from backends.model.snapshot import Caches
from backends.model.wire.service import services
from backends.state.activity.fold import LIMIT, STEPS, UNHEALTHY, Activity, activities
from backends.state.activity.noise import Noise
from backends.state.activity.wording import sentence
from backends.state.describe import describe
from backends.state.store import EventRing, identity
from backends.util.redaction import redacted_text
from tui.views.details.events import event_object

WEB = Service(id="web", name="web", healthcheck=Healthcheck(test=("CMD-SHELL", "check")))
TASKS = {f"t{n}": Task(id=f"t{n}", service_id="web", slot=1, node_id=f"w{n + 1}", created=n + 1.0) for n in (0, 1)}
WORLD = Snapshot(services={"web": WEB}, tasks=TASKS)


def event(at: float, type: str, action: str, id: str, values: dict[str, str], name: str = "") -> Event:
    scope = "swarm" if type in ("service", "node") else "local"
    raw = Event(time=1000 + at, type=type, action=action, id=id, name=name or id, scope=scope, attributes=values)
    return describe(raw, WORLD)


def box(at: float, action: str, **values: str) -> Event:
    return event(at, "container", action, "box", values)


def replica(at: float, action: str, run: int, **values: str) -> Event:
    labels = {TASK_LABEL: f"t{run}", "com.docker.swarm.service.id": "web"}
    return event(at, "container", action, f"c{run}", labels | values, f"web.1.t{run}")


def task(at: float, action: str, run: int, text: str = "") -> Event:
    values, source = {"service": "web", "slot": "1"}, EventSource.DERIVED
    return Event(time=1000 + at, type="task", action=action, id=f"t{run}", attributes=values, text=text, source=source)


def update(at: float, name: str, old: str, new: str) -> Event:
    return event(at, "service", "update", "web", {f"{name}.old": old, f"{name}.new": new})


def folded(events: list[Event], batch: int = 1) -> list[Activity]:
    log, snapshot = EventRing(), replace(WORLD, caches=Caches())
    for at in range(0, len(events), batch):
        log.add(events[at : at + batch])
        activities(log, snapshot)
    return list(reversed(activities(log, snapshot)))


def lines(events: list[Event]) -> list[str]:
    said = (sentence(one, WORLD) for one in folded(events))
    return [f"{one.name} {one.what}: {one.detail}".removesuffix(": ") for one in said]


@pytest.mark.parametrize("sources", ["task", "container", "task container"])
@pytest.mark.parametrize("seed", range(10))
def test_a_crash_loop_is_counted_once_from_any_sources(sources: str, seed: int) -> None:
    dice, events = random.Random(seed), list[Event]()
    for run in range(9):
        at = 40 * run
        events += [
            replica(at, UNHEALTHY, run), replica(at + 2, "kill", run, signal="15"),
            replica(at + 3, "die", run, exitCode="143"), replica(at + 3.1, "stop", run),
            task(at + 3.2, "failed", run, "task: non-zero exit (143): dockerexec: unhealthy container"),
            task(at + 3.3, "created", run + 1), replica(at + dice.uniform(2.5, 4), "create", run + 1),
            replica(at + 9, "start", run + 1), task(at + 10, "running", run + 1),
        ]  # fmt: skip
    delays = {"task": dice.uniform(0, 30), "container": dice.choice((0, 5, 1000))}
    arrived = sorted((e for e in events if e.type in sources), key=lambda e: e.time + delays[e.type])
    assert lines(arrived) == ["web.1 failed its health check, restarted 9 times"]


CASES = {
    "box was killed": [box(0, "kill", signal="9"), box(1, "die", exitCode="137")],
    "box started": [box(0, "create"), event(1, "volume", "mount", "v", {"container": "box"}), box(9, "start")],
    "web.1 exited with code 0": [replica(0, "die", 0, exitCode="0"), task(1, "complete", 0)],
    "web.1 started": [
        replica(0, "create", 0), event(1, "network", "connect", "net", {"container": "c0"}), replica(9, "start", 0),
    ],
    "w2 was reconnected after 10 s": [Event.marker(EventSource.STREAM, 1, "w2", "after 10 s", action="back")],
    "box was stopped": [box(0, "kill", signal="15"), box(1, "stop"), box(1.1, "die", exitCode="0")],
    "web.1 exited with code 0: its health check may have stopped it": [task(0, "complete", 0), task(1, "created", 1)],
    "web.1 exited with code 137": [
        replica(0, "kill", 0, signal="9"), replica(1, "die", 0, exitCode="137"),
        task(2, "failed", 0, "task: non-zero exit (137)"),
    ],
    "box exited with code 1": [box(0, UNHEALTHY), box(1, "die", exitCode="1")],
    "box ran out of memory and was restarted": [box(0, "oom"), box(1, "die", exitCode="137"), box(2, "start")],
    "box ran, exited with code 3 and was removed": [
        box(0, "create"), box(1, "start"), box(2, "die", exitCode="3"), box(3, "destroy"),
    ],
    "web was scaled from 0 to 1": [replica(0, "create", 0), update(0.3, "replicas", "0", "1"), task(2, "running", 0)],
    "web was updated: app:1 → 2": [
        update(0, "image", "r.io/app:1", "r.io/app:2"),
        event(0.1, "service", "update", "web", {"updatestate.new": "updating"}),
        task(100, "created", 1), task(101, "shutdown", 0), task(102, "running", 1),
        update(110, "updatestate", "updating", "completed"),
    ],
    "shop had 2 services created": [event(at, "service", "create", f"shop_{at}", {}) for at in (0, 1)],
    "volumes were pruned": [event(0, "volume", "prune", "", {})],
    "build cache was pruned": [event(0, "builder", "prune", "", {})],
    "w1 went down: 1 task replaced": [
        event(0, "node", "update", "w1", {"state.new": "down"}), task(1, "created", 1), task(6, "running", 1),
    ],
    "web.1 ran a command: ls (exit 2)": [
        replica(0, "exec_start: /bin/sh -c check", 0, execID="a"), replica(1, "exec_start: ls", 0, execID="b"),
        replica(2, "exec_die", 0, execID="b", exitCode="2"), replica(3, "exec_die", 0, execID="a", exitCode="0"),
    ],
}  # fmt: skip


@pytest.mark.parametrize("expected", CASES)
def test_a_line_says_only_what_the_events_show(expected: str) -> None:
    assert lines(CASES[expected]) == [expected]


@pytest.mark.parametrize("seed", range(60))
def test_every_event_but_the_hidden_ones_is_in_exactly_one_activity(seed: int) -> None:
    dice, shown, hidden = random.Random(seed), list[Event](), list[Event]()
    actions = [*STEPS, UNHEALTHY, "health_status: healthy", "kill", "oom", "stop", "destroy", "pause", "pending"]
    for _ in range(150):
        at, action, run = dice.uniform(0, 20 * (seed + 1)), dice.choice(actions), dice.randrange(20)
        choices = [
            box(at, action, exitCode=dice.choice("01"), signal="9"), replica(at, action, run), task(at, action, run),
            update(at, "updatestate", *dice.sample(["updating", "completed", "paused"], 2)),
            event(at, "network", dice.choice(["connect", "disconnect"]), "net", {"container": f"c{run}"}),
            event(at, "node", "update", "w1", {"state.new": dice.choice(["down", "ready"])}),
            event(at, "image", "pull", "app", {}), Event.marker(EventSource.GAP, 1000 + at, "", "gap"),
        ]  # fmt: skip
        shown.append(dice.choice(choices))
        hidden += [event(at, "container", action, "h", {HELPER: "1"}), replica(at, "exec_start: check", run)]
    result = folded(sorted(shown + hidden, key=lambda e: e.time + dice.uniform(0, 5)), dice.randint(1, 30))
    assert Counter(identity(e) for one in result for e in one.events) == Counter(map(identity, shown))
    assert all(sentence(one, WORLD).what for one in result)


def test_internal_execs_are_hidden(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("backends.state.activity.noise.INTERNAL_EXECS", ["own"])
    assert not lines([box(0, action, execID="own") for action in ("exec_create: ls", "exec_start: ls", "exec_die")])


@pytest.mark.parametrize("repository", ["", "app@"])
def test_an_image_without_a_tag_is_named_by_its_short_digest(repository: str) -> None:
    # GIVEN an event that names an image by its digest WHEN it is folded THEN twelve digits remain
    (activity,) = folded([event(0, "image", "delete", f"{repository}sha256:{'0123456789abcdef' * 4}", {})])
    assert sentence(activity, WORLD).name == f"{repository}sha256:0123456789ab"
    assert event_object(activity.lead) == f"{repository}sha256:0123456789ab"


def test_memory_is_bounded() -> None:
    result = folded([event(at, "container", "start", f"c{at}", {}) for at in range(5 * LIMIT)], 500)
    assert LIMIT <= len(result) <= 2 * LIMIT


def test_a_glance_at_a_storm_only_postpones_the_older_events() -> None:
    log, snapshot = EventRing(), replace(WORLD, caches=Caches())
    log.add(event(n / 1000, "container", "start", f"c{n}", {}) for n in range(2000))
    assert len(activities(log, snapshot, glance=True)) == 100
    assert len(activities(log, snapshot)) == 2000


def test_only_the_latest_update_names_what_differs_from_the_previous_spec() -> None:
    old, new = ({"TaskTemplate": {"ContainerSpec": {"Env": [text]}}} for text in ("A=1", "A=2"))
    stored = {"ID": "web", "Spec": new, "PreviousSpec": old, "UpdatedAt": "1970-01-01T00:17:00Z"}
    snapshot = Snapshot(services={"web": services(json.dumps([stored]).encode())[0]})
    updates = folded([event(at, "service", "update", "web", {}) for at in (0, 20, 40)])
    assert [sentence(one, snapshot).detail for one in updates] == ["", "environment", ""]


def test_a_task_does_not_create_its_volume_again() -> None:
    snapshot = Snapshot(
        services={"s": Service(id="s", name="s", mounts=(MountSpec(type="volume", source="v", target="/d"),))}
    )
    assert [Noise().hides(event(0, "volume", "create", name, {}), snapshot) for name in "vw"] == [True, False]


def test_only_our_own_script_is_called_a_shell() -> None:
    assert lines([box(0, redacted_text(f"exec_start: sh -c {EXEC_SHELL_SCRIPT}"))]) == ["box had a shell opened"]
    assert lines([box(0, "exec_start: grep -r -i _shell /app")]) == ["box ran a command: grep -r -i _shell /app"]


@pytest.mark.parametrize(("command", "is_shown"), [("ls", True), ("/bin/bash -c check", False)])
def test_a_regular_command_is_no_probe_if_the_service_defines_another(command: str, is_shown: bool) -> None:
    assert bool(lines([replica(2 * n, f"exec_start: {command}", 0, execID=str(n)) for n in range(5)])) == is_shown


def revision(at, number):
    text = f"revision {number} recorded"
    return Event(time=1000 + at, type="stack", action="update", id="shop", name="shop", scope="swarm", text=text)


def test_a_deploy_that_saves_a_baseline_is_one_line():
    def change(at):
        return event(at, "service", "update", "shop_api", {"image.old": "api:1", "image.new": "api:2"})

    first, second = lines([revision(0, 2), change(0.1), revision(0.2, 3), change(3), revision(3.1, 4)])
    assert "1 service updated, revision 3 recorded" in first
    assert "1 service updated, revision 4 recorded" in second


def test_a_revision_without_a_change_is_not_called_a_deploy():
    (line,) = lines([revision(0, 2)])
    assert "shop had revision 2 recorded" in line

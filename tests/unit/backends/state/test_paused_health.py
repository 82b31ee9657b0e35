"""A pause makes the engine say "unhealthy". Only containers that fail their checks are reported as such."""

from __future__ import annotations

import json
import time

import pytest

from backends.demo import container_ops
from backends.engine.first_snapshot import first_snapshot
from backends.engine.listings import INFO, LISTINGS, VERSION
from backends.model import Container, Kind
from backends.model.wire import decode
from backends.state.feed.clock import SystemClock
from backends.state.feed.paused_health import with_checked_health
from backends.state.findings import findings
from backends.util.errors import BackendError
from tests.fake import FakeServer
from tests.unit.backends.cluster.test_on_fake import cluster_on, until

THAWED = Container(id="c", state="running", health="unhealthy", status="Up 2 days (unhealthy)")
PAUSED = Container(id="c", state="paused", status="Up 2 days (Paused)")


class OnceFrozen:
    """An engine whose containers have been paused. ``log`` has the exit codes of their checks."""

    def __init__(self, streak=0, log=(0,), retries=0, fails=False) -> None:
        health = {"Status": "unhealthy", "FailingStreak": streak, "Log": [{"ExitCode": code} for code in log]}
        self.json = {"State": {"Status": "running", "Health": health}, "Config": {"Healthcheck": {"Retries": retries}}}
        self.reads, self.fails = 0, fails

    async def inspect(self, key):
        self.reads += 1
        if self.fails:
            raise BackendError("no answer")
        return self.json


async def checked(engine: OnceFrozen, listed: Container, known: str | None = None) -> Container:
    before = {} if known is None else {"c": Container(id="c", health=known)}
    return (await with_checked_health([listed], before, engine, SystemClock()))[0]


@pytest.mark.parametrize(
    ("facts", "health"),
    [
        ({}, "healthy"),
        ({"streak": 2, "log": (0, 1, 1)}, "healthy"),
        ({"streak": 4, "log": (0, 1, 1, 1, 1), "retries": 5}, "healthy"),
        ({"log": (1, 1)}, "starting"),
        ({"log": ()}, "starting"),
        ({"streak": 3, "log": (0, 1, 1, 1)}, "unhealthy"),
        ({"streak": 1, "log": (0, 1), "retries": 1}, "unhealthy"),
    ],
)
@pytest.mark.parametrize("listed", [THAWED, PAUSED], ids=["thawed", "paused"])
async def test_the_failed_checks_decide(listed, facts, health) -> None:
    container = await checked(OnceFrozen(**facts), listed)
    assert container.health == health
    assert ("unhealthy" in container.status) is (listed is THAWED and health == "unhealthy")


async def test_a_failure_after_the_pause_is_found_without_an_event() -> None:
    assert (await checked(OnceFrozen(streak=3), THAWED, known="healthy")).health == "unhealthy"


async def test_an_unread_container_stays_unhealthy() -> None:
    assert await checked(OnceFrozen(fails=True), THAWED, known="healthy") == THAWED


@pytest.mark.parametrize(("listed", "known"), [(THAWED, "unhealthy"), (PAUSED, "unhealthy"), (PAUSED, "healthy")])
async def test_what_is_known_is_not_read_again(listed, known) -> None:
    engine = OnceFrozen()
    assert ((await checked(engine, listed, known)).health, engine.reads) == (known, 0)


@pytest.mark.parametrize("state", ["paused", "exited"])
def test_the_list_of_api_1_52_says_nothing_about_a_container_that_does_not_run(state) -> None:
    rows = json.dumps([{"Id": "c", "State": state, "Health": {"Status": "unhealthy"}}]).encode()
    assert decode.containers(rows, "", 0.0)[0].health == ""


def test_the_first_paint_calls_no_container_unhealthy() -> None:
    class Responses:
        def __init__(self) -> None:
            self.decoded = {}

        def peek(self, path):
            row = {"Id": "c", "State": "running", "Status": THAWED.status}
            bodies = {VERSION: {"ApiVersion": "1.47"}, INFO: {}, LISTINGS[Kind.CONTAINER]: [row]}
            return json.dumps(bodies[path]).encode()

    container = first_snapshot(Responses(), "", [Kind.CONTAINER], certificate=False).containers["c"]
    assert (container.state, container.health, container.status) == ("running", "", "")


@pytest.mark.parametrize("streak", [0, 3])
async def test_a_new_client_and_a_running_one_agree_throughout_a_pause(streak) -> None:
    async with FakeServer("plain") as server:
        # GIVEN a container that passes or fails its checks
        world, host = server.world, server.api.host
        box = next(each for each in host.containers.values() if each["State"]["Status"] == "running")
        health = "unhealthy" if streak else "healthy"
        box["State"]["Health"] = {"Status": health, "FailingStreak": streak, "Log": []}
        world.touch("container", box["Id"])
        async with cluster_on(server, Kind.CONTAINER) as running:
            for state in ("paused", "running"):
                # WHEN it is paused, and then unpaused
                container_ops.pause(world, host, box, on=state == "paused")
                assert box["State"]["Health"]["Status"] == "unhealthy"
                await until(lambda state=state: running.snapshot.containers[box["Id"]].state == state, state)
                async with cluster_on(server, Kind.CONTAINER) as new:
                    # THEN its health is what it was
                    for snapshot in (running.snapshot, new.snapshot):
                        assert snapshot.containers[box["Id"]].health == health
                        found = [f.state for f in findings(snapshot, time.time()) if f.key.id == box["Id"]]
                        assert found == ["failing"] * bool(streak)
        # THEN the engine itself agrees after the next check
        container_ops.probe(world, host, box)
        assert box["State"]["Health"]["Status"] == health

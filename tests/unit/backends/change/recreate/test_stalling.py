"""How long a service must be short of tasks before ``update-network`` stops it."""

from unittest.mock import AsyncMock, Mock

import pytest

from backends.change.recreate import stalling
from backends.model import Network, Service, ServiceNetwork, Snapshot, Task

NOW = 1_800_000_000.0
#: Without a subnet, it has no address for anything.
FULL = Network(id="n", name="back", scope="swarm", driver="overlay")


def swarm(**second_tasks: dict | None) -> Snapshot:
    """Each service has two replicas. The first runs, and so does the second if its fields are ``None``."""
    services, tasks = {}, {}
    for name, fields in second_tasks.items():
        running = 1 if fields else 2
        networks = (ServiceNetwork(target="n"),)
        services[name] = Service(id=name, name=name, replicas=2, desired=2, running=running, networks=networks)
        up = {"service_id": name, "node_id": "one", "state": "running", "desired_state": "running", "created": NOW}
        for slot, changed in enumerate(({}, fields or {}), 1):
            tasks[f"{name}.{slot}"] = Task(id=f"{name}.{slot}", slot=slot, **up | changed)
    return Snapshot(taken=NOW, services=services, tasks=tasks, networks={"n": FULL})


NEW = {"node_id": "", "state": "new"}
REJECTED = {"state": "rejected"}


@pytest.mark.parametrize(
    ("snapshots", "stalls", "seconds"),
    [
        pytest.param([swarm(web=NEW | {"created": NOW - 10})], {"web"}, 0, id="has-waited-long"),
        pytest.param([swarm(web=NEW)], {"web"}, 10, id="has-just-begun-to-wait"),
        pytest.param([swarm(web=REJECTED)], {"web"}, 10, id="rejected-again-and-again"),
        pytest.param([swarm(web=NEW), swarm(web=NEW), swarm(web=None)], set(), 2, id="short-for-a-moment"),
        pytest.param([swarm(web={"state": "starting"})], set(), 0, id="awaits-its-health-check"),
        pytest.param(
            [*[swarm(web=NEW, api=None)] * 9, *[swarm(web=NEW, api=NEW)] * 3, swarm(web=NEW, api=None)],
            {"web"},
            12,
            id="another-restarts-meanwhile",
        ),
    ],
)
async def test_only_a_lasting_wait_stalls(snapshots, stalls, seconds, monkeypatch) -> None:
    # GIVEN the swarm at each second; the last state lasts
    first, *later = [*snapshots, *snapshots[-1:] * 30]
    monkeypatch.setattr(stalling, "asyncio", Mock(sleep=(sleep := AsyncMock())))
    monkeypatch.setattr(stalling.steps, "read_swarm", AsyncMock(side_effect=later))
    # THEN it is watched only for as long as the result is open
    assert await stalling.stalling_services(FULL, first, Mock()) == stalls
    assert sleep.await_count == seconds

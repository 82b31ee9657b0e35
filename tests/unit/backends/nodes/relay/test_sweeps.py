"""Sweeps remove what an ended relay service or helper container left behind, and nothing else."""

from __future__ import annotations

import json
from datetime import UTC, datetime

import pytest

from backends.model import EngineInfo, Node, Snapshot
from backends.model.relay import HELPER, HUB_LABEL, NAME_PREFIX, RUN_LABEL
from backends.model.swarm import SwarmMembership
from backends.nodes.probe import helper
from backends.nodes.relay.leftovers import remove_orphans, remove_runs, sweep

NOW, HOUR = 1_800_000_000, 3600
MANAGERS = Snapshot(nodes={id: Node(id=id) for id in ("here", "there")})


class Listings:
    """The engine of the node ``here``. It lists the given ``(collection, object)`` pairs, and records deletions."""

    def __init__(self, *objects):
        self.objects, self.deleted, self.lists = objects, [], 0

    async def info(self):
        return EngineInfo(system_time=NOW, swarm=SwarmMembership(node_id="here"))

    async def call(self, method, path, params=None):
        if method == "DELETE":
            return self.deleted.append(path)
        self.lists += 1
        states = json.loads(params["filters"]).get("status")
        listed = [item for collection, item in self.objects if collection == path.split("/")[1]]
        return [item for item in listed if not states or item["State"] in states]


def service(run, hub="here", *, id="", prefix=NAME_PREFIX, age=10):
    spec = {"Name": f"{prefix}{id or run}", "Labels": {RUN_LABEL: run, HUB_LABEL: hub}}
    return "services", {"ID": id or run, "Spec": spec, "CreatedAt": datetime.fromtimestamp(NOW - age, UTC).isoformat()}


def relay(run, hub="here", **more):
    _, item = service(run, hub, **more)
    return ("networks", {"Id": run, **item["Spec"]}), ("configs", item), ("services", item)


def container(run):
    return "containers", {"Names": [f"/{NAME_PREFIX}{run}"]}


def paths(run):
    return [f"/{collection}/{run}" for collection in ("services", "configs", "networks")]


async def test_ending_a_relay_keeps_a_colleagues_relay_and_a_service_with_copied_labels() -> None:
    engine = Listings(*relay("mine"), *relay("theirs"), service("mine", id="copy", prefix=""))
    assert await remove_runs(engine, {"mine"}) == []
    assert engine.deleted == paths("mine")


@pytest.mark.parametrize(
    ("objects", "snapshot", "removed"),
    [
        pytest.param(relay("x"), MANAGERS, "x", id="its container is gone"),
        pytest.param((*relay("x", age=HOUR), container("x")), MANAGERS, "", id="its container runs"),
        pytest.param(relay("live"), MANAGERS, "", id="our current run"),
        pytest.param((*relay("ended"), container("ended")), MANAGERS, "ended", id="our earlier run"),
        pytest.param(relay("x", "there"), MANAGERS, "", id="starting on another manager"),
        pytest.param(relay("x", "there", age=HOUR), MANAGERS, "x", id="never started on another manager"),
        pytest.param(
            (*relay("x", "there", age=HOUR), service("x", "there", id="new")), MANAGERS, "", id="one service is new"
        ),
        pytest.param(relay("x", "removed"), MANAGERS, "x", id="its manager was removed"),
        pytest.param(relay("x", "there"), Snapshot(), "", id="the nodes are not listed yet"),
    ],
)
async def test_relay_sweep_removes_only_ended_runs(objects, snapshot, removed) -> None:
    engine = Listings(*objects, *relay("theirs"), container("theirs"))
    await sweep(engine, snapshot, live="live", ended={"ended"})
    assert engine.deleted == (paths(removed) if removed else [])


@pytest.mark.parametrize(
    ("collection", "fields", "removed"),
    [
        ("containers", {}, True),
        ("containers", {"Created": NOW - 5}, False),
        ("containers", {"State": "running"}, False),
        ("containers", {"Labels": {}}, False),
        ("images", {"RepoTags": []}, True),
        ("images", {"RepoTags": [helper.IMAGE]}, True),
        ("images", {"RepoTags": ["committed:1"]}, False),
        ("images", {"RepoTags": [helper.IMAGE, "kept:1"]}, False),
        ("images", {"Created": NOW - 5}, False),
    ],
)
async def test_helper_sweep_removes_only_abandoned_helpers(collection, fields, removed) -> None:
    item = {"Id": "x", "Labels": {HELPER: ""}, "Created": NOW - HOUR, "State": "created", **fields}
    engine = Listings((collection, item))
    await helper.sweep(engine)
    assert engine.deleted == ([f"/{collection}/x"] if removed else [])


@pytest.mark.parametrize("stopped", [0, 1, 50])
async def test_looking_for_orphans_takes_one_list_and_three_more_if_a_container_has_stopped(stopped):
    def task(run, state):
        labels = {RUN_LABEL: run, "com.docker.swarm.service.name": f"{NAME_PREFIX}{run}"}
        return "containers", {"Id": run, "State": state, "Labels": labels}

    # GIVEN a node with stopped relay containers, of which the first still has its service
    node = Listings(task("live", "running"), *(task(f"r{n}", "exited") for n in range(stopped)))
    manager = Listings(service("r0"))
    # WHEN a relay connects THEN the others are removed, and the manager is asked only if there are any
    await remove_orphans(node, manager)
    assert node.deleted == [f"/containers/r{n}" for n in range(1, stopped)]
    assert (node.lists, manager.lists) == (1, 3 if stopped else 0)

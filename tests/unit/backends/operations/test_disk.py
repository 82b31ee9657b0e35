"""Disk usage of a node, and what a clean-up would free."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from backends.change.clean_up import CleanUp, plan_clean_up
from backends.model import Kind, Snapshot
from backends.operations.disk_usage import disk_use, query_all
from tests.fake import FakeServer
from tests.unit.backends.cluster.test_on_fake import cluster_on

GIB = 1 << 30
RESPONSE = {
    "LayersSize": 9 * GIB,
    "Images": [
        {"Id": "sha256:a", "RepoTags": ["web:2"], "Size": 4 * GIB, "SharedSize": GIB},
        {"Id": "sha256:b", "RepoTags": ["web:1"], "Size": 3 * GIB, "SharedSize": GIB},
        {"Id": "sha256:c", "RepoTags": ["old:1"], "Size": 3 * GIB, "SharedSize": GIB},
    ],
    "Containers": [
        {"Names": ["/web"], "ImageID": "sha256:a", "SizeRw": 5, "State": "running", "Mounts": [{"Name": "data"}]},
        {"Id": "done", "Names": ["/done"], "ImageID": "sha256:a", "SizeRw": 7, "State": "exited"},
    ],
    "Volumes": [
        {"Name": "data", "UsageData": {"Size": 2 * GIB, "RefCount": 1}},
        {"Name": "spare", "UsageData": {"Size": GIB, "RefCount": 0}},
    ],
    "BuildCache": [{"Size": 10, "InUse": True}, {"Size": 20}, {"Size": 40, "Shared": True}],
}


def test_clean_up_keeps_used_and_rollback_images() -> None:
    # GIVEN a service that was updated from web:1
    clean_up = CleanUp(frozenset({"done"}), frozenset({"sha256:c"}), {"sha256:b": "a rollback of web needs it"})
    # WHEN a node is measured
    use = disk_use(RESPONSE, Snapshot(), "", clean_up)  # type: ignore[arg-type]
    # THEN shared layers count once, and volumes are no part of the clean-up
    assert (use.images, use.volumes, use.cache) == (9 * GIB, 3 * GIB, 30)
    assert use.freed == {"cache": (2, 20), "image": (1, 2 * GIB), "container": (1, 7), "volume": (1, GIB)}
    assert use.frees == 2 * GIB + 27
    # THEN the largest come first, with who uses them
    users = {item.what: item.used_by or item.keep_reason for item in use.largest}
    assert next(iter(users)) == "image web:2"
    assert users["image web:1"] == "a rollback of web needs it"
    assert users["volume data"] == "web"


async def test_unreachable_nodes_report_a_reason() -> None:
    async with FakeServer("demo") as server, cluster_on(server, Kind.NODE) as cluster:
        by_node = {item.node: item for item in await query_all(cluster)}
        assert by_node["manager-1"].total > GIB
        assert by_node["worker-5"].problem == "it is down"


def test_recent_build_cache_keeps_its_parents() -> None:
    old, recent = {"LastUsedAt": "1970-01-01T00:00:01Z"}, {"LastUsedAt": "1970-01-01T00:00:09Z"}
    records = [
        {"ID": "a", "Size": 1, **old},
        {"ID": "b", "Size": 2, "Parent": "a", **old},
        {"ID": "c", "Size": 4, "Parents": ["b"], **recent},
        {"ID": "d", "Size": 8, "Parents": ["a"], **old},
    ]
    use = disk_use({"BuildCache": records}, Snapshot(), "", CleanUp(cache_until=5.0))  # type: ignore[dict-item]
    assert use.freed["cache"] == (1, 8)


@pytest.mark.parametrize(
    ("filters", "kinds"), [([], {"image", "container", "cache"}), (["label=none"], {"cache"}), (["lable=x"], set())]
)
async def test_the_filters_of_dockers_configuration_apply(
    filters: list[str], kinds: set[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "config.json").write_text(json.dumps({"pruneFilters": filters}))
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    async with FakeServer("demo") as server, cluster_on(server, Kind.NODE) as cluster:
        server.api.host.build_steps = 6
        use = next(use for use in await query_all(cluster) if use.node == "manager-1")
    assert {kind for kind, (count, _) in use.freed.items() if count} - {"volume"} == kinds
    assert bool(use.clean_up.refusal) == (not kinds)


async def test_a_configured_until_applies_to_the_build_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "config.json").write_text(json.dumps({"pruneFilters": ["until=5"]}))
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    async with FakeServer("demo") as server, cluster_on(server, Kind.NODE) as cluster:
        assert (await plan_clean_up(cluster, cluster.snapshot.node_id)).cache_until == 5

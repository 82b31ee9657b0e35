"""What takes room on a node, and what a clean-up would free."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from backends.change.clean_up import CleanUp
from backends.disk_usage import disk_use, query_all
from backends.fake import FakeServer
from backends.model import Kind, Snapshot
from tests.unit.cluster.test_on_fake import cluster_on

GIB = 1 << 30
ANSWER = {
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


def test_a_clean_up_leaves_what_is_used_and_what_a_rollback_needs() -> None:
    # GIVEN a service that was updated from web:1
    clean_up = CleanUp(frozenset({"done"}), frozenset({"sha256:c"}), {"sha256:b": "a rollback of web goes back to it"})
    # WHEN a node is measured
    found = disk_use(ANSWER, Snapshot(), "", clean_up)  # type: ignore[arg-type]
    # THEN shared layers count once, and volumes are no part of the clean-up
    assert (found.images, found.volumes, found.cache) == (9 * GIB, 3 * GIB, 30)
    assert found.freed == {"cache": (2, 20), "image": (1, 2 * GIB), "container": (1, 7), "volume": (1, GIB)}
    assert found.frees == 2 * GIB + 27
    # THEN the largest come first, with who uses them
    told = {one.what: one.used_by or one.keep_reason for one in found.largest}
    assert next(iter(told)) == "image web:2"
    assert told["image web:1"] == "a rollback of web goes back to it"
    assert told["volume data"] == "web"


async def test_nodes_that_cannot_be_asked_say_why() -> None:
    async with FakeServer("demo") as server, cluster_on(server, Kind.NODE) as cluster:
        found = {one.node: one for one in await query_all(cluster)}
        assert found["manager-1"].total > GIB
        assert found["worker-5"].problem == "it is down"


def test_recent_build_cache_stays_with_what_it_is_built_on() -> None:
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

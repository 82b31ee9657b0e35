"""The containerd image store: its location, and which images are looked up in a registry."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any, cast

import pytest

from backends.model import Container, EngineInfo, Image, Snapshot
from backends.model.node_reports import NodeCounters
from backends.nodes.containerd_root import containerd_root
from backends.operations.newer_images import compare

ID, OTHER = f"sha256:{'a' * 64}", f"sha256:{'b' * 64}"


@pytest.mark.parametrize(
    ("command_line", "files", "root"),
    [
        ("", {}, ""),
        ("/usr/bin/containerd\0", {}, "/var/lib/containerd"),
        ("containerd\0--root\0/big disk\0", {}, "/big disk"),
        ("containerd\0--root=/big\0", {"/etc/containerd/config.toml": 'root = "/other"'}, "/big"),
        ("containerd\n", {"/etc/containerd/config.toml": '#root = "/old"\nroot = "/srv/c" # moved'}, "/srv/c"),
        ("containerd\0-c\0/c.toml\0", {"/c.toml": "root='/srv/c'"}, "/srv/c"),
        ("containerd\0", {"/etc/containerd/config.toml": '[plugins.x]\n  root = "/plugin"'}, "/var/lib/containerd"),
    ],
)
async def test_containerds_root_is_read_as_containerd_does(command_line: str, files: dict[str, str], root: str) -> None:
    async def run(node_id: str, command: str, *, limit: float) -> SimpleNamespace:
        text = files.get(command.removeprefix("cat -- "), "") if command.startswith("cat ") else command_line
        return SimpleNamespace(stdout=text.encode())

    nodes = cast(Any, SimpleNamespace(run=run))
    assert await containerd_root(nodes, "n", EngineInfo(containerd_store=True)) == root
    assert await containerd_root(nodes, "n", EngineInfo()) == ""


@pytest.mark.parametrize(
    ("sizes", "reported"),
    [
        ((100, 50), (100, 50)),
        ((100, 50, 1000, 60), (1000, 60)),
        ((100, 5, 1000, 600), (100, 5)),
        ((100, 50, 0, 0), (0, 0)),
        ((100, 5, 0, 0), (100, 5)),
    ],
)
def test_fullest_disk_is_reported_and_unread_disk_is_not_ok(sizes: tuple[int, ...], reported: tuple[int, int]) -> None:
    assert NodeCounters(0.0, 1, 1, 1, *sizes).fullest_disk == reported


def test_the_tag_to_pull_again_has_no_digest() -> None:
    assert Image(image_id=ID, tags=(f"host:5000/app@{ID}", f"host:5000/app:1@{ID}")).moving_tag == "host:5000/app:1"
    assert not Image(image_id=ID, tags=(f"host:5000/app@{ID}",)).moving_tag


@pytest.mark.parametrize(
    ("name", "details", "asks"),
    [
        ("mine:1", {"RepoDigests": [f"mine@{ID}"]}, False),
        ("mine:1", {"RepoDigests": [f"mine@{ID}"], "Manifests": [{"Available": True}]}, False),
        ("mine:1", {"RepoDigests": [f"nginx@{OTHER}"]}, False),
        (
            "mine:1",
            {"RepoDigests": [f"mine@{ID}"], "Identity": {"Pull": [{"Repository": "docker.io/library/x"}]}},
            False,
        ),
        ("x:1", {"RepoDigests": [f"x@{ID}"], "Identity": {"Pull": [{"Repository": "docker.io/library/x"}]}}, True),
        ("x:1", {"RepoDigests": [f"x@{ID}"], "Manifests": [{"Available": True}, {"Available": False}]}, True),
        (f"x:1@{ID}", {"RepoDigests": [f"x@{ID}"]}, True),
        ("x:1", {"RepoDigests": [f"x@{OTHER}"]}, True),
        ("registry.example/x:1", {"RepoDigests": [f"registry.example/x@{ID}"]}, True),
    ],
)
async def test_docker_hub_is_queried_only_for_its_own_images(name: str, details: dict[str, Any], asks: bool) -> None:
    paths: list[str] = []

    async def call(method: str, path: str, **_: object) -> object:
        paths.append(path)
        return {"RepoTags": [name], **details} if path.startswith("/images/") else {"Descriptor": {"digest": "new"}}

    async def engine_at(node_id: str) -> SimpleNamespace:
        return engine

    engine = SimpleNamespace(call=call)
    cluster = cast(Any, SimpleNamespace(engine=engine, engine_at=engine_at, snapshot=Snapshot()))
    results = await compare(cluster, [Image(image_id=ID, tags=(name,)), Container(id="c", image=name, image_id=ID)])
    assert [result.newer for result in results] == [asks, asks]
    assert any(path.startswith("/distribution/") for path in paths) == asks

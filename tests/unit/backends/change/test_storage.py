"""Images and volumes: usage checks, pruning and undo commands."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from backends.change.run.outcome import OutcomeState
from backends.change.run.send import send
from backends.engine.responses import status_error
from backends.model import Container, ContainerMount, Image, Kind, Network, Service, Snapshot, Volume
from tests.unit.backends.change.planned import planned, undo_line
from tests.unit.backends.change.scripted import NoWait, Scripted
from tests.unit.backends.change.world import NOW, by_id, world


def _snapshot() -> Snapshot:
    """On ``mgr``: an image and a volume in use, a rollback image, and unused ones."""
    images = (
        Image(image_id="sha256:aaaa", node_id="mgr", tags=("web:1",), digests=("web@sha256:1",), size=100 << 20),
        Image(image_id="sha256:bbbb", node_id="mgr", tags=("old:1", "old:x"), digests=("old@sha256:2",), size=50 << 20),
        Image(image_id="sha256:cccc", node_id="mgr", tags=("built:1",), size=10 << 20),
        Image(image_id="sha256:dddd", node_id="mgr", size=20 << 20),
        Image(image_id="sha256:eeee", node_id="mgr", tags=("back:1",), size=20 << 20),
        Image(image_id="sha256:cccc", node_id="w1", tags=("built:1",)),
    )
    volumes = (
        Volume(name="data", node_id="mgr"),
        Volume(name="spare", node_id="mgr"),
        Volume(name="share", node_id="mgr", options={"type": "nfs"}),
        Volume(name="3f0c", node_id="mgr", labels={"com.docker.volume.anonymous": ""}),
        Volume(name="spare", node_id="w1"),
    )
    container = Container(
        id="c1", name="web", node_id="mgr", state="running", image="web:1", image_id="sha256:aaaa",
        mounts=(ContainerMount(type="volume", name="data"),),
    )  # fmt: skip
    service = Service(id="s-api", name="api", image="api:2", previous_image="back:1@sha256:3")
    listed = {(kind, "mgr"): NOW for kind in (Kind.IMAGE, Kind.VOLUME)}
    return replace(
        world(),
        images=by_id(*images),
        volumes=by_id(*volumes),
        containers=by_id(container),
        services=by_id(service),
        listed_on=listed,
    )


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("image rm web:1", "web:1 is used by web."),
        ("image rm nosuch", "No such image on mgr: nosuch"),
        ("image rm old:1", ""),
        ("image rm built:1", ""),
        ("volume rm data", "data is used by web."),
        ("volume rm nosuch", "volume nosuch not found"),
        ("volume rm spare", ""),
        ("volume create spare", "Volume spare already exists on mgr."),
    ],
)
def test_objects_in_use_are_not_removed(line: str, error: str) -> None:
    change_plan = planned(line, _snapshot())
    assert [finding.message for finding in change_plan.errors] == ([error] if error else [])


@pytest.mark.parametrize(
    ("line", "back"),
    [
        ("image rm old:1", "docker tag sha256:bbbb old:1"),
        ("image rm old:1 old:x", "docker pull old:1"),
        ("image rm built:1", ""),
        ("image tag old:1 new:1", "docker rmi new:1"),
        ("image tag old:1 web:1", "docker tag sha256:aaaa web:1"),
        ("image pull nginx", "docker rmi nginx:latest"),
        ("image pull web:1", ""),
        ("volume rm spare", ""),
        ("volume rm share", "docker volume create --driver local --opt type=nfs share"),
        ("volume create new", "docker volume rm new"),
    ],
)
def test_undo_commands(line: str, back: str) -> None:
    assert undo_line(planned(line, _snapshot())) == back


@pytest.mark.parametrize(
    ("line", "paths"),
    [
        ("image prune", ["/images/sha256:dddd"]),
        ("image prune --all", ["/images/old:1", "/images/old:x", "/images/sha256:dddd", "/images/built:1"]),
        ("image prune --all --filter label=x", []),
        ("volume prune", ["/volumes/3f0c"]),
        ("volume prune --all", ["/volumes/3f0c", "/volumes/spare"]),
    ],
)
def test_prune_removes_by_name_and_keeps_the_rollback_image(line: str, paths: list[str]) -> None:
    change_plan = planned(line, _snapshot())
    assert [step.path for step in change_plan.steps] == paths


@pytest.mark.parametrize("line", ["container prune", "image prune --all", "volume prune --all", "network prune"])
@pytest.mark.parametrize(
    ("status", "original"),
    [(404, "No such container: c1"), (409, "removal of container c1 is already in progress")],
)
async def test_already_removed_object_counts_as_removed(line: str, status: int, original: str) -> None:
    # GIVEN a plan whose first object the swarm removes meanwhile
    containers = by_id(*(Container(id=id, name=id, node_id="mgr", state="exited") for id in ("c1", "c2")))
    nets = by_id(*(Network(id=id, name=id, node_id="mgr", driver="bridge") for id in ("n1", "n2")))
    compiled = (
        await asyncio.to_thread(planned, line, replace(_snapshot(), containers=containers, networks=nets))
    ).compiled
    assert compiled is not None
    assert len(compiled.writes) > 1
    # WHEN it is sent THEN the rest is still removed, and nothing is reported as refused
    engine = Scripted(status_error(status, original))
    outcome = await send(compiled, engine, clock=NoWait())
    assert (outcome.state, len(outcome.done)) == (OutcomeState.DONE, len(compiled.writes))

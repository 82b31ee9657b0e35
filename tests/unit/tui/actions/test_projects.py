"""Compose projects of an engine without a swarm: the list, and the docker commands for their containers."""

from __future__ import annotations

import inspect
from dataclasses import replace

import pytest

from backends.model import Attachment, Container, EngineInfo, Key, Kind, Snapshot
from backends.state.projects import projects
from tests.unit.tui.actions.support import FakeUi, by_id, on, swarm
from tui.actions.keys.keymap import Keymap, availability
from tui.actions.registry import ACTIONS
from tui.text.span import plain
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.containers import CONTAINERS
from tui.views.tables.projects import PROJECTS

BLOG = Key(Kind.PROJECT, "blog")


def part(service: str, needs: str = "", state: str = "running", **labels: str) -> Container:
    own = {"project": "blog", "service": service, "depends_on": needs, "project.config_files": "/srv/blog.yaml"}
    return Container(
        id=f"id-{service}",
        name=f"blog-{service}-1",
        state=state,
        labels={f"com.docker.compose.{key}": value for key, value in {**own, **labels}.items()},
        networks=(Attachment(network="blog_default"),),
    )


def plain_engine(*containers: Container) -> Snapshot:
    return Snapshot(engine=EngineInfo(id="engine", name="box"), containers=by_id(*containers))


PARTS = (part("app", "db:service_healthy:false"), part("db"), part("web", "app:service_started:true"))
LONE = Container(id="id-lone", name="lone", state="running")


def pressed(key: str, snapshot: Snapshot) -> tuple[str, ...]:
    """Returns the docker commands that a key runs for the project."""
    action = Keymap(ACTIONS).resolve(key, view="stacks", kind=Kind.PROJECT)
    assert action is not None
    ui = FakeUi(Location("stacks"))
    context = on(BLOG, view="stacks", snapshot=snapshot, ui=ui)
    assert availability(action, context) is True
    assert not inspect.isawaitable(action.run(context))
    ((_, lines, _, _, targets),) = ui.calls
    assert BLOG in targets
    return tuple(lines)


def test_a_project_is_a_row_with_its_containers() -> None:
    # GIVEN a project of which one container has ended, one of `compose run`, and a container of no project
    run = part("job", oneoff="True")
    snapshot = plain_engine(*PARTS[:2], part("web", state="exited"), run, LONE)
    # WHEN it is listed
    (row,) = PROJECTS.rows(snapshot, Location("stacks"))
    ctx = RenderContext(snapshot, 1000.0)
    cells = {column.id: column.cell(row, ctx) for column in PROJECTS.columns}
    # THEN it counts those that run, and its detail names file and services
    assert cells["name"] == "blog"
    assert cells["tasks"] == (("2/3", ""),)
    assert PROJECTS.detail is not None
    text = "\n".join(plain(line) for line in PROJECTS.detail(row, ctx, 80).lines)
    assert "/srv/blog.yaml" in text
    assert "app, db and web" in text
    # AND enter shows the same containers
    inside = Location("containers", (BLOG,))
    assert {container.key.id for container in CONTAINERS.rows(snapshot, inside)} == {"id-app", "id-db", "id-web"}
    assert CONTAINERS.row is not None
    assert CONTAINERS.row(snapshot, inside, LONE.key) is None


@pytest.mark.parametrize(
    ("key", "line"),
    [
        ("s", "docker stop blog-web-1 blog-app-1 blog-db-1"),
        ("r", "docker restart blog-web-1 blog-app-1 blog-db-1"),
        ("ctrl+d", "docker rm --force blog-web-1 blog-app-1 blog-db-1"),
    ],
)
def test_dependents_stop_first(key: str, line: str) -> None:
    assert pressed(key, plain_engine(*PARTS, LONE)) == (line,)


def test_dependencies_start_first() -> None:
    ended = [
        part(
            container.labels["com.docker.compose.service"], container.labels["com.docker.compose.depends_on"], "exited"
        )
        for container in PARTS
    ]
    assert pressed("s", plain_engine(*ended)) == ("docker start blog-db-1 blog-app-1 blog-web-1",)


def test_dependency_cycle_falls_back_to_name_order() -> None:
    snapshot = plain_engine(part("b", "a:x:true"), part("a", "b:x:true"))
    assert [container.name for container in projects(snapshot)["blog"].containers] == ["blog-a-1", "blog-b-1"]


def test_a_swarm_has_stacks_and_no_projects() -> None:
    assert not projects(replace(swarm(), containers=by_id(*PARTS)))

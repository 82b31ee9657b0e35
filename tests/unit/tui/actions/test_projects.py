"""Compose projects: their lists, and the docker commands for their containers."""

from __future__ import annotations

import inspect
from dataclasses import replace
from typing import Any

import pytest
from msgspec import structs

from backends.diagnosis.why.report import running_entries
from backends.model import (
    Attachment,
    Changes,
    Container,
    EngineInfo,
    Key,
    Kind,
    Link,
    LinkState,
    Snapshot,
    SwarmMembership,
)
from backends.model.container import TASK_LABEL
from backends.state.projects import projects
from tests.unit.tui.actions.support import MANAGER, WORKER, FakeUi, by_id, on, swarm
from tui.actions.keys.keymap import Keymap, availability
from tui.actions.registry import ACTIONS
from tui.text.span import plain
from tui.views.filter import compile_filter
from tui.views.locations import Location
from tui.views.logs.sources import log_keys
from tui.views.render import RenderContext
from tui.views.scope import stack_of
from tui.views.tables.containers import CONTAINERS
from tui.views.tables.model import TableModel
from tui.views.tables.projects import PROJECTS
from tui.views.tables.stacks import STACKS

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


def pressed(key: str, snapshot: Snapshot, project: Key = BLOG) -> tuple[str, ...]:
    """Returns the docker commands that a key runs for the project."""
    action = Keymap(ACTIONS).resolve(key, view="stacks", kind=Kind.PROJECT)
    assert action is not None
    ui = FakeUi(Location("stacks"))
    context = on(project, view="stacks", snapshot=snapshot, ui=ui)
    assert availability(action, context) is True
    assert not inspect.isawaitable(action.run(context))
    ((_, lines, _, _, targets),) = ui.calls
    assert project in targets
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


HERE, THERE = Key(Kind.PROJECT, f"{MANAGER}/shop"), Key(Kind.PROJECT, f"{WORKER}/shop")


def namesakes(link: LinkState = LinkState.LIVE, **of_worker: Any) -> Snapshot:
    """A stack, a project on the manager and a project on the worker, all called ``shop``."""
    here = structs.replace(part("db", project="shop"), id="here", node_id=MANAGER)
    there = structs.replace(here, id="there", node_id=WORKER, **of_worker)
    engine = EngineInfo(id="engine", swarm=SwarmMembership(node_id=MANAGER, state="active", control_available=True))
    return replace(
        swarm("ready"),
        engine=engine,
        containers=by_id(here, there),
        links={WORKER: Link(endpoint="worker-1", state=link)},
    )


def listed(snapshot: Snapshot) -> TableModel[Any]:
    model = TableModel(STACKS, Location("stacks"))
    model.set(RenderContext(snapshot, 1000.0))
    return model


def test_each_node_of_a_swarm_has_its_own_projects_below_the_stacks() -> None:
    model = listed(namesakes())
    assert model.order == [Key(Kind.STACK, "shop"), HERE, THERE]
    assert model.sections == {1: "Compose projects on manager-1", 2: "Compose projects on worker-1"}


def test_a_worker_has_no_rows_behind_its_notice() -> None:
    assert not listed(replace(namesakes(), engine=swarm().engine)).order


def test_a_task_whose_image_compose_built_is_in_no_project() -> None:
    labels = {"com.docker.compose.project": "shop", TASK_LABEL: "task-web-2"}
    assert list(projects(namesakes(labels=labels))) == [HERE.id]


def test_a_project_in_a_swarm_stands_only_for_the_containers_of_its_node() -> None:
    snapshot, own = namesakes(), [Key(Kind.CONTAINER, "there")]
    assert pressed("s", snapshot, THERE) == ("docker -H ssh://worker-1 stop blog-db-1",)
    assert [row.key for row in CONTAINERS.rows(snapshot, Location("containers", (THERE,)))] == own
    assert list(log_keys(snapshot, [THERE])) == own
    assert [entry.key for entry in running_entries(snapshot, THERE, 1000.0)] == own
    assert stack_of(snapshot, THERE) == "shop"


def test_no_stack_action_runs_on_a_project_or_on_mixed_marks() -> None:
    for action in (each for each in ACTIONS if Kind.STACK in each.kinds and Kind.PROJECT not in each.kinds):
        for targets in ((THERE,), (Key(Kind.STACK, "shop"), THERE)):
            assert availability(action, on(*targets, view="stacks", snapshot=namesakes())) is not True


@pytest.mark.parametrize(
    ("snapshot", "state", "note"),
    [
        (namesakes(), "1 running", ""),
        (namesakes(state="restarting", exit_code=1), "1 failing", ""),
        (namesakes(LinkState.STALE), "1 unknown", "no Compose projects from worker-1"),
    ],
)
def test_the_state_shows_a_crash_loop_and_a_lost_node(snapshot: Snapshot, state: str, note: str) -> None:
    ctx, row = RenderContext(snapshot, 1000.0), listed(snapshot).rows[THERE]
    assert state in str(STACKS.columns[1].cell(row, ctx))
    assert STACKS.footer is not None
    footer = "".join(map(plain, STACKS.footer(ctx, Location("stacks"), 80)))
    assert note in footer
    assert bool(footer) is bool(note)


def test_a_project_leaves_and_enters_the_list_with_its_last_container() -> None:
    whole = namesakes()
    model, changes = listed(whole), Changes(keys=frozenset({Key(Kind.CONTAINER, "there")}))
    model.update(RenderContext(replace(whole, containers=by_id(whole.containers["here"])), 1000.0), changes)
    assert THERE not in model.order
    model.update(RenderContext(whole, 1000.0), changes)
    assert THERE in model.order


def test_a_leaderless_manager_has_no_rows_behind_its_notice() -> None:
    assert not listed(replace(namesakes(), manager_problem="The swarm has no leader.")).order


@pytest.mark.parametrize("key", [Key(Kind.STACK, "shop"), THERE])
def test_the_managing_tool_is_shown_but_changes_no_released_selection(key: Key) -> None:
    # GIVEN a stack and a project with Coolify's label
    labels = {"coolify.managed": "true", "com.docker.compose.project": "shop"}
    snapshot = namesakes(labels=labels)
    web = snapshot.services["svc-web"]
    snapshot = replace(snapshot, services=by_id(structs.replace(web, labels=web.labels | labels)))
    ctx, row = RenderContext(snapshot, 1000.0), listed(snapshot).rows[key]
    assert STACKS.record is not None
    assert STACKS.detail is not None
    # THEN the column, the details and a new field name it
    record, detail = STACKS.record(row, ctx), STACKS.detail(row, ctx, 80)
    assert (record["managed_by"], record["deployed_by"]) == ("Coolify", "docker compose")
    assert "Coolify" in str(STACKS.columns[-1].cell(row, ctx))
    assert "Coolify" in str(detail.lines)
    assert "Coolify" in str(detail.compact)
    # AND only a new filter selects by it
    texts = ("coolify", "maker=coolify", "managed=coolify", "compose", "maker=compose")
    assert [text for text in texts if compile_filter(text, STACKS, script=True).predicate(row, ctx)] == [*texts[2:]]

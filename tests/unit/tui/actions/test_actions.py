"""Actions, each run on a user interface that records its calls."""

from __future__ import annotations

from dataclasses import replace
from types import MappingProxyType
from typing import Any

import pytest

from backends.model import (
    ContainerMount,
    EngineInfo,
    Image,
    Key,
    Kind,
    Link,
    LinkState,
    Service,
    Snapshot,
    SwarmMembership,
    Task,
    Volume,
)
from backends.model.api import ExecRequest
from tests.unit.tui.actions.support import DB, MANAGER, WEB, WORKER, FakeUi, by_id, container, on, services_table, swarm
from tui.actions.changing import removal_lines
from tui.actions.copying import copy_text
from tui.actions.inspection import previous_task
from tui.actions.keys.keymap import Keymap, availability
from tui.actions.opening import owner_of
from tui.actions.program import size
from tui.actions.registry import ACTIONS, actions_for
from tui.actions.shell import container_for, parse_exec
from tui.actions.spec import ActionContext
from tui.views.catalog import LISTS
from tui.views.details.objects import find, name_of
from tui.views.locations import Location

KEYMAP = Keymap(actions_for({"services": services_table()}))
TASK = Key(Kind.TASK, "task-web-1")
FAR = Key(Kind.TASK, "task-web-2")
NETWORK = Key(Kind.NETWORK, "net-front")
STACK = Key(Kind.STACK, "shop")
CONTAINER = Key(Kind.CONTAINER, "ctr-web-1")
PLAIN = Key(Kind.CONTAINER, "ctr-plain")
VOLUME = Key(Kind.VOLUME, f"{MANAGER}/data")
IMAGE = Key(Kind.IMAGE, f"{MANAGER}/sha256:0123456789abcdef")


def run(action_id: str, context: ActionContext) -> tuple[Any, ...]:
    """Runs an action and returns its single UI call."""
    action = KEYMAP.by_id(action_id)
    assert action is not None
    action.run(context)
    ui = context.ui
    assert isinstance(ui, FakeUi)
    assert len(ui.calls) == 1
    return ui.calls[0]


@pytest.mark.parametrize("action", ACTIONS, ids=lambda action: action.id)
@pytest.mark.parametrize("targets", [(), (WEB,), (TASK,), (CONTAINER,), (Key(Kind.NODE, "gone"),)])
def test_no_action_raises_for_any_selection(action: Any, targets: tuple[Key, ...]) -> None:
    # GIVEN any row, none, or a removed one WHEN an action's availability is checked
    context = on(*targets)
    available = availability(action, context)
    # THEN it is available and runs, or gives a reason
    assert available is True or (isinstance(available, str) and available)
    if available is True:
        action.run(context)
        assert context.ui.calls  # type: ignore[attr-defined]


@pytest.mark.parametrize("view", LISTS, ids=lambda view: view.id)
def test_view_command_takes_a_filter(view: Any) -> None:
    assert run(f"view.{view.id}", on(arguments=("web !db",))) == ("go", Location(view.id, filter="web !db"), False)


def test_zero_cycles_through_the_extra_views() -> None:
    # GIVEN a list WHEN 0 is pressed again and again THEN Volumes, Images and so on follow each other
    seen = ["services"]
    for _ in range(6):
        seen.append(run("view.more", on(view=seen[-1]))[1].view)
    assert seen[1:] == ["volumes", "images", "configs", "secrets", "ports", "volumes"]


@pytest.mark.parametrize(
    ("action", "target", "view", "expected"),
    [
        ("open.stack", STACK, "stacks", Location("services", (STACK,))),
        ("open.service", WEB, "services", Location("tasks", (STACK, WEB))),
        ("open.network", NETWORK, "networks", Location("endpoints", (STACK, NETWORK))),
        ("open.container", PLAIN, "containers", Location("describe", (STACK, PLAIN))),
        ("open.task", TASK, "tasks", Location("describe", (STACK, TASK, CONTAINER))),
        ("open.task", FAR, "tasks", Location("describe", (STACK, FAR))),
        ("describe", WEB, "services", Location("describe", (STACK, WEB))),
        ("yaml", WEB, "services", Location("yaml", (STACK, WEB))),
        ("json", WEB, "services", Location("yaml", (STACK, WEB), argument="json")),
        ("logs", WEB, "services", Location("logs", (STACK, WEB))),
        ("why.service", WEB, "services", Location("why", (STACK, WEB))),
        ("used.network", NETWORK, "networks", Location("services", (STACK, NETWORK))),
    ],
)
def test_opening_a_row_extends_the_path(action: str, target: Key, view: str, expected: Location) -> None:
    assert run(action, on(target, view=view, scope=(STACK,))) == ("go", expected, False)


@pytest.mark.parametrize(
    ("task", "path"),
    [
        (TASK, (TASK, CONTAINER)),  # it runs on this node
        (FAR, (FAR,)),  # on another one
        (Key(Kind.TASK, "task-web-1-old"), (Key(Kind.TASK, "task-web-1-old"),)),  # it failed: its container may be gone
    ],
)
def test_open_task_finds_its_local_container_before_listing(task: Key, path: tuple[Key, ...]) -> None:
    # GIVEN an engine whose containers have not been listed
    unread = replace(swarm(), containers=MappingProxyType({}))
    # WHEN a task is opened THEN the path includes its container if that is local
    assert run("open.task", on(task, view="tasks", snapshot=unread)) == ("go", Location("describe", path), False)


def test_path_restarts_from_the_overview() -> None:
    assert run("open.service", on(WEB, view="overview")) == ("go", Location("tasks", (WEB,)), False)


def test_page_about_the_same_object_keeps_the_path() -> None:
    assert run("yaml", on(WEB, view="describe", scope=(WEB,))) == ("go", Location("yaml", (WEB,)), False)


@pytest.mark.parametrize(
    ("key", "owner"),
    [
        (TASK, Key(Kind.NODE, MANAGER)),
        (Key(Kind.TASK, "task-web-3"), "web.3 has no node yet"),
        (CONTAINER, TASK),
        (PLAIN, "nginx was not started by a service"),
        (WEB, STACK),
        (DB, "db belongs to no stack"),
        (VOLUME, Key(Kind.NODE, MANAGER)),
        (Key(Kind.SERVICE, "gone"), "gone no longer exists"),
    ],
)
def test_an_object_has_an_owner_or_a_reason(key: Key, owner: Key | str) -> None:
    assert owner_of(swarm(), key) == owner


def test_the_owner_of_a_container_is_shown_among_its_services_tasks() -> None:
    # GIVEN a container of a service WHEN o is pressed THEN its task has the cursor
    call = run("owner.task", on(CONTAINER, view="containers"))
    assert call == ("go", Location("tasks", (WEB,), cursor=TASK), False)


def test_why_is_available_for_a_healthy_service() -> None:
    action = KEYMAP.by_id("why.service")
    assert action is not None
    assert availability(action, on(DB)) is True  # its node is down
    assert availability(action, on(DB, snapshot=swarm("ready"))) is True
    assert availability(action, on(WEB)) is True


@pytest.mark.parametrize(
    ("key", "expected"),
    [
        (TASK, "task-web-1-old"),
        (FAR, "no task ran before web.2"),
        (WEB, "task-web-1-old"),
        (DB, "no previous logs: no task of db has ended"),
    ],
)
def test_previous_logs_use_the_previous_task(key: Key, expected: str) -> None:
    previous = previous_task(swarm(), key)
    assert (previous if isinstance(previous, str) else previous.id) == expected


def test_unlisted_tasks_are_reported_as_loading() -> None:
    unlisted = replace(swarm(), listed={}, tasks={})
    assert previous_task(unlisted, DB) == "the tasks of db are still loading; press enter to list them"


# Shells


@pytest.mark.parametrize(
    ("key", "expected"),
    [
        (CONTAINER, "ctr-web-1"),
        (TASK, "ctr-web-1"),
        (WEB, "ctr-web-1"),
        (FAR, "web.2 runs on worker-1, which is unreachable from here"),
        (DB, "db runs on worker-1, which is unreachable from here"),
        (Key(Kind.TASK, "task-web-1-old"), "web.1 is failed; this needs a running task"),
        (Key(Kind.TASK, "task-web-3"), "web.3 is pending; this needs a running task"),
        (Key(Kind.CONTAINER, "ctr-stopped"), "old is exited; this needs a running container"),
        (Key(Kind.CONTAINER, "gone"), "gone no longer exists"),
        (NETWORK, "a network has no shell; containers, tasks, services and nodes do"),
    ],
)
def test_shell_resolves_its_container_or_gives_a_reason(key: Key, expected: str) -> None:
    container = container_for(swarm(), key)
    assert (container if isinstance(container, str) else container.id) == expected


@pytest.mark.parametrize("key", [FAR, DB])
def test_shell_reports_why_its_node_is_unreachable(key: Key) -> None:
    link = Link(endpoint="ssh://worker-1", state=LinkState.DENIED, problem="Its host key has changed.")
    container = container_for(replace(swarm(), links={WORKER: link}), key)
    assert str(container).endswith("runs on worker-1, which is unreachable from here: Its host key has changed")
    slow = Link(endpoint="ssh://worker-1", state=LinkState.CONNECTING)
    assert str(container_for(replace(swarm(), links={WORKER: slow}), key)).endswith("which has not responded yet")


def test_a_services_shell_opens_in_the_healthiest_replica() -> None:
    # GIVEN two replicas here, the first of them unhealthy
    both = by_id(
        container("c1", "web.1.a", "task-web-1", "svc-web", health="unhealthy"),
        container("c2", "web.4.b", "task-web-4", "svc-web", health="healthy"),
    )
    # WHEN a shell is to open in the service THEN it is the healthy one
    result = container_for(replace(swarm(), containers=both), WEB)
    assert not isinstance(result, str)
    assert result.id == "c2"


def test_a_node_with_a_live_link_is_reached() -> None:
    # GIVEN a container on another node whose engine is connected
    there = replace(
        swarm(),
        containers=by_id(container("ctr-web-2", "web.2.x", "task-web-2", "svc-web", node_id=WORKER)),
        links={WORKER: Link(endpoint="ssh://worker-1", state=LinkState.LIVE)},
    )
    # WHEN a shell is opened in its task THEN it uses that container
    result = container_for(there, FAR)
    assert not isinstance(result, str)
    assert result.id == "ctr-web-2"


def test_x_runs_a_shell() -> None:
    assert run("shell", on(WEB)) == ("shell", CONTAINER, ExecRequest())


def test_exec_takes_dockers_options() -> None:
    words = ("web", "-u", "www-data", "-w", "/srv", "-e", "A=1", "--env=B=2", "--", "ls", "-la")
    request = ExecRequest(command=("ls", "-la"), user="www-data", workdir="/srv", env=("A=1", "B=2"))
    assert run("shell.exec", on(arguments=words)) == ("shell", CONTAINER, request)


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["web", "-u"], "-u needs a value: -u USER."),
        (["web", "-e", "A"], "-e takes NAME=VALUE, not A."),
        (["web", "-x"], "exec does not support -x; it takes -u USER, -w DIR, -e NAME=VALUE and -- COMMAND."),
        (["-d", "web"], "Detached commands cannot be started from here; omit -d."),
    ],
)
def test_invalid_exec_line_gives_an_error(words: list[str], message: str) -> None:
    assert parse_exec(words) == message


def test_docker_exec_syntax_is_accepted() -> None:
    line = parse_exec(["-it", "-uroot", "web", "bash", "-c", "echo -u"])
    assert not isinstance(line, str)
    assert (line.name, line.request.user, line.request.command) == ("web", "root", ("bash", "-c", "echo -u"))


# Arranging, copying, the program


def test_sorting_twice_reverses_the_order() -> None:
    first = run("sort.services.replicas", on())[1]
    assert (first.sort, first.reverse) == ("replicas", False)
    second = run("sort.services.replicas", on(sort="replicas"))
    assert second == ("go", Location("services", sort="replicas", reverse=True), True)


def test_f1_cycles_through_sortable_columns() -> None:
    # GIVEN a list WHEN F1 is pressed again and again THEN it is sorted by each column, then as at first
    at, seen = "", []
    for _ in range(3):
        at = run("sort.next", on(sort=at))[1].sort
        seen.append(at)
    assert seen == ["name", "replicas", ""]


def test_faults_only_replaces_the_history_entry() -> None:
    assert run("list.faults", on()) == ("go", Location("services", faults=True), True)


@pytest.mark.parametrize(
    ("key", "name", "ident", "command"),
    [
        (WEB, "web", "svc-web", "docker service inspect web"),
        (TASK, "web.1", "task-web-1", "docker inspect task-web-1"),
        (VOLUME, "data", "data", "docker volume inspect data"),
        (IMAGE, "nginx:1.27", "sha256:0123456789abcdef", "docker image inspect nginx:1.27"),
        (STACK, "shop", "shop", "docker stack services shop"),
        (Key(Kind.NODE, WORKER), "worker-1", WORKER, "docker node inspect worker-1"),
    ],
)
def test_copy_name_id_and_command(key: Key, name: str, ident: str, command: str) -> None:
    assert [copy_text(key, swarm(), what) for what in ("name", "id", "command")] == [name, ident, command]


def test_a_hostile_name_is_quoted_in_a_command() -> None:
    # GIVEN a name that a shell would run WHEN its line is copied THEN it is quoted
    bad = replace(swarm(), containers=by_id(container("c1", "a; rm -rf ~")))
    assert copy_text(Key(Kind.CONTAINER, "c1"), bad, "command") == "docker container inspect 'a; rm -rf ~'"


def test_marked_rows_are_copied_together() -> None:
    assert run("copy", on(WEB, DB)) == ("copy", "web\ndb", "2 lines")


def test_debug_shows_request_statistics() -> None:
    call = run("debug", on())
    assert call[1] == "1,234 requests and 3.1 MB from the engine; top API paths: /services 40, /tasks 2"


@pytest.mark.parametrize(("count", "text"), [(0, "0 B"), (999, "999 B"), (1000, "1.0 kB"), (2_500_000_000, "2.5 GB")])
def test_sizes_have_units(count: int, text: str) -> None:
    assert size(count) == text


def test_ctx_goes_to_the_list_or_connects() -> None:
    # GIVEN :ctx WHEN a name follows THEN it connects, otherwise the contexts are listed
    assert run("context", on()) == ("go", Location("contexts"), False)
    assert run("context", on(arguments=("prod-eu",))) == ("call", "context", "prod-eu")


def test_help_keeps_the_current_scope() -> None:
    # GIVEN a list inside a stack WHEN ? is pressed THEN help is about that list; in help, ? goes back
    assert run("help", on(scope=(STACK,), cursor=WEB)) == (
        "go",
        Location("help", (STACK,), cursor=WEB, argument="services"),
        False,
    )
    assert run("help", on(view="help")) == ("back",)


# Names


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("web", WEB),
        ("web.2", FAR),
        ("nginx", PLAIN),
        ("self", Key(Kind.NODE, MANAGER)),
        ("task-web-3", Key(Kind.TASK, "task-web-3")),
        ("ctr-pl", PLAIN),
        ("svc-", "2 IDs start with svc-; type more of the ID."),
        ("wbe", "There is no service, task, container or node wbe. Did you mean web?"),
    ],
)
def test_names_and_ids_find_objects(name: str, expected: Key | str) -> None:
    assert find(swarm(), name, (Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NODE)) == expected


def test_a_service_is_not_reported_missing_before_services_are_listed() -> None:
    manager = EngineInfo(id="engine", swarm=SwarmMembership(node_id=MANAGER, state="active", control_available=True))
    loading = replace(swarm(), engine=manager, services={}, listed={})
    assert find(loading, "web", (Kind.SERVICE,)) == "Cannot look up web: the services are not loaded yet."
    assert find(replace(loading, listed={Kind.SERVICE: 1.0}), "web", (Kind.SERVICE,)) == "There is no service web."


def test_a_name_on_two_nodes_asks_for_the_id() -> None:
    two = replace(swarm(), containers=by_id(container("c1", "app"), container("c2", "app", node_id=WORKER)))
    result = find(two, "app", (Kind.CONTAINER,))
    assert result == "2 containers are named app (on manager-1, worker-1); use the ID: c1 or c2."


def test_removed_object_is_named_by_its_short_id() -> None:
    assert name_of(swarm(), Key(Kind.SERVICE, "0123456789abcdef")) == "0123456789ab"


@pytest.mark.parametrize(
    ("marked", "removed"),
    [((), "spare tmp"), (("tmp",), "tmp"), (("tmp", "data"), "tmp"), (("data",), "")],
)
def test_clean_up_removes_only_marked_or_visible_rows(marked: tuple[str, ...], removed: str) -> None:
    # GIVEN volumes of which a container has one, and a filter hides another
    volumes = by_id(*(Volume(name=name, node_id=MANAGER) for name in ("data", "spare", "tmp", "hidden")))
    user = container("c", "db", mounts=(ContainerMount(type="volume", name="data"),))
    snapshot = replace(swarm(), volumes=volumes, containers=by_id(user))
    shown = [Key(Kind.VOLUME, f"{MANAGER}/{name}") for name in marked or ("data", "spare", "tmp")]
    # WHEN X is pressed THEN the unused marked rows are removed, or without marks the unused visible ones
    context = on(*(shown if marked else shown[:1]), view="volumes", snapshot=snapshot)
    call = run("storage.clean", replace(context, candidates=shown))
    assert call[:2] == ("change", (f"docker volume rm {removed}",)) if removed else call[0] == "message"


@pytest.mark.parametrize(
    ("of", "removed"),
    [
        ((), "web:1 web:old"),
        (("web:1",), "web:old"),
        (("sha256:77",), "web:old"),
        (("web:1", "web:old"), "web:1 web:old"),
    ],
)
def test_only_unused_tags_of_an_image_in_use_are_removed(of: tuple[str, ...], removed: str) -> None:
    image = Image(image_id="sha256:77", node_id=MANAGER, tags=("web:1", "web:old"))
    containers = [container(f"c{n}", f"c{n}", image=name, image_id=image.image_id) for n, name in enumerate(of)]
    snapshot = replace(swarm(), images=by_id(image), containers=by_id(*containers))
    assert removal_lines([image.key], snapshot) == (f"docker image rm {removed}",)


def test_an_image_in_use_keeps_the_tag_of_a_service() -> None:
    image = Image(image_id="sha256:77", node_id=MANAGER, tags=("web:1", "web:old", "web:next"))
    user, service = container("c", "c", image="web:1", image_id=image.image_id), Service(id="s", image="web:next")
    snapshot = replace(swarm(), images=by_id(image), containers=by_id(user), services=by_id(service))
    assert removal_lines([image.key], snapshot) == ("docker image rm web:old",)


def test_task_name_prefers_the_desired_running_task() -> None:
    # GIVEN a task that still reports "running" on a lost node, and its replacement
    held: Any = {"service_id": "s", "slot": 1, "state": "running"}
    tasks = {
        "old": Task(id="old", desired_state="shutdown", **held),
        "new": Task(id="new", desired_state="running", **held),
    }
    world = Snapshot(services={"s": Service(id="s", name="pay")}, tasks=tasks)
    assert find(world, "pay.1", (Kind.TASK,)) == Key(Kind.TASK, "new")

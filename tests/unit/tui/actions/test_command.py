"""The ``:`` command line: parsing, completion and history."""

from __future__ import annotations

import stat
from dataclasses import replace
from pathlib import Path
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.model import STACK_LABEL, Key, Kind, Link, LinkState, PortBinding, Service, Stack, Volume
from tests.tui.stage import live
from tests.unit.tui.actions.support import DB, WEB, FakeUi, services_table, swarm
from tui.actions.keys.keymap import Keymap
from tui.actions.line import docker_lines
from tui.actions.line.change_lines import error_span
from tui.actions.line.command import explain, parse
from tui.actions.line.complete import complete
from tui.actions.line.context import LineContext, ParsedCommand
from tui.actions.line.history import CommandHistory
from tui.actions.registry import actions_for
from tui.views.details.objects import MaybeElsewhere
from tui.views.locations import Location

TABLES = {"services": services_table()}
KEYMAP = Keymap(actions_for(TABLES))
CONTAINER = Key(Kind.CONTAINER, "ctr-web-1")


def known(
    *targets: Key, view: str = "services", readonly: bool = False, worker: str = "down", **more: Any
) -> LineContext:
    location = Location(view, **more)
    ui = FakeUi(location, readonly)
    return LineContext(
        keymap=KEYMAP,
        ui=ui,
        snapshot=swarm(worker),
        location=location,
        targets=targets,
        tables=TABLES,
        contexts=("default", "prod-eu"),
    )


def first_ui_call(text: str, context: LineContext | None = None) -> tuple[Any, ...]:
    """Calls to the user interface when a line runs."""
    command = parse(text, context or known())
    assert isinstance(command, ParsedCommand), command
    command.action.run(command.context)
    ui = command.context.ui
    assert isinstance(ui, FakeUi)
    return ui.calls[0]


@pytest.mark.parametrize(
    ("text", "location"),
    [
        ("svc", Location("services")),
        (":services", Location("services")),
        ("  net  ", Location("networks")),
        ("node", Location("nodes")),
        ("ctr", Location("containers")),
        ("ps", Location("containers")),
        ("stk", Location("stacks")),
        ("task", Location("tasks")),
        ("vol", Location("volumes")),
        ("img", Location("images")),
        ("ev", Location("events")),
        ("topo", Location("topology")),
        ("ports", Location("ports")),
        ("info", Location("info")),
        ("drivers", Location("drivers")),
        ("ctx", Location("contexts")),
        ("svc web !db", Location("services", filter="web !db")),
        ('svc "a b"', Location("services", filter='"a b"')),
        ("svc state=failing", Location("services", filter="state=failing")),
        ("SVC", Location("services")),
        ("svc\u00a0web", Location("services", filter="web")),
    ],
)
def test_views_have_aliases(text: str, location: Location) -> None:
    assert first_ui_call(text) == ("go", location, False)


@pytest.mark.parametrize(
    ("text", "location"),
    [
        ("logs web", Location("logs", (WEB,))),
        ("log db", Location("logs", (DB,))),
        ("describe nginx", Location("describe", (Key(Kind.CONTAINER, "ctr-plain"),))),
        ("inspect worker-1", Location("describe", (Key(Kind.NODE, "node-worker-id"),))),
        ("yaml front", Location("yaml", (Key(Kind.NETWORK, "net-front"),))),
        ("open shop", Location("services", (Key(Kind.STACK, "shop"),))),
        ("open worker-1", Location("tasks", (Key(Kind.NODE, "node-worker-id"),))),
        ("why web", Location("why", (WEB,))),
        ("used front", Location("services", (Key(Kind.NETWORK, "net-front"),))),
        ("owner web.1", Location("nodes", cursor=Key(Kind.NODE, "node-manager-id"))),
        ("web", Location("tasks", (WEB,))),
        ("front", Location("endpoints", (Key(Kind.NETWORK, "net-front"),))),
    ],
)
def test_verbs_take_names(text: str, location: Location) -> None:
    # GIVEN a verb with a name WHEN it runs THEN it applies to that object, with a new path
    assert first_ui_call(text, known(view="tasks", scope=(DB,))) == ("go", location, False)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("docker service ls", Location("services")),
        ("sudo docker service ls", Location("services")),
        ("$ docker service ls -q", Location("services")),
        ("[ops@mgr ~]$ docker service\u00a0ls", Location("services")),
        ("docker service ls  # all of them", Location("services")),
        ("$ docker service ls\nID  NAME\nabc  web\n$", Location("services")),
        ("service ls", Location("services")),
        ("docker service ls --filter name=web", Location("services", filter="web")),
        ("docker service ls -f label=tier", Location("services", filter="label=tier")),
        ("docker ps -a --no-trunc", Location("containers")),
        ("docker container ls --format '{{.ID}}'", Location("containers")),
        ("docker node ls", Location("nodes")),
        ("node ls", Location("nodes")),
        ("docker network ls", Location("networks")),
        ("docker network inspect front", Location("yaml", (Key(Kind.NETWORK, "net-front"),), argument="json")),
        ("docker service ps web", Location("tasks", (WEB,))),
        ("docker service ps --no-trunc web", Location("tasks", (WEB,))),
        ("docker service logs -f --tail 100 web", Location("logs", (WEB,), log_flags=("--follow", "--tail=100"))),
        ("docker service logs web.2", Location("logs", (Key(Kind.TASK, "task-web-2"),))),
        ("docker logs -f nginx", Location("logs", (Key(Kind.CONTAINER, "ctr-plain"),), log_flags=("--follow",))),
        ("docker service inspect --pretty web", Location("describe", (WEB,))),
        ("docker inspect nginx", Location("yaml", (Key(Kind.CONTAINER, "ctr-plain"),), argument="json")),
        ("docker inspect -f '{{.Id}}' web", Location("yaml", (WEB,), argument="json")),
        ("docker stack ls", Location("stacks")),
        ("docker stack services shop", Location("services", (Key(Kind.STACK, "shop"),))),
        ("docker stack ps shop", Location("tasks", filter="stack=shop")),
        (
            "docker stack ps --no-trunc -f desired-state=running shop",
            Location("tasks", filter="stack=shop desired=running"),
        ),
        ("docker node ps worker-1", Location("tasks", (Key(Kind.NODE, "node-worker-id"),))),
        ("docker info", Location("info")),
        ("docker system info", Location("info")),
        ("docker events --since 5m", Location("events")),
        ("docker images nginx", Location("images", filter="nginx")),
        ("docker context ls", Location("contexts")),
    ],
)
def test_read_only_docker_commands_open_views(text: str, expected: Location) -> None:
    assert first_ui_call(text) == ("go", expected, False)


def test_dockers_exec_opens_a_shell() -> None:
    what, key, request = first_ui_call("docker exec -it -u root nginx bash -l")
    assert (what, key) == ("shell", Key(Kind.CONTAINER, "ctr-plain"))
    assert (request.command, request.user) == (("bash", "-l"), "root")


def test_docker_context_use_connects() -> None:
    assert first_ui_call("docker context use prod-eu") == ("call", "context", "prod-eu")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "Type a view, a command or a docker command."),
        ("servcies", "No command or object named servcies. Did you mean services?"),
        ("qqqqqq", "No command or object named qqqqqq. :help lists the commands, tab completes."),
        ("logs wbe", "There is no service, task, container or stack wbe. Did you mean web?"),
        ("logs front", "There is no service, task, container or stack front."),
        ("logs web db", ":logs takes one name."),
        ("logs", ":logs needs the name of a service, task, container or stack: :logs NAME."),
        ("owner db", "db belongs to no stack."),
        ("shell db", "db runs on worker-1, which is unreachable from here."),
        ("exec", "exec needs a name: :exec NAME -- COMMAND."),
        ("exec db -- ls", "db runs on worker-1, which is unreachable from here."),
        ("exec web -u", "-u needs a value: -u USER."),
        ("exec 'web", "A quote is not closed."),
        ("quit now", ":quit takes no argument."),
        ("theme", ":theme takes one of auto, dark, light, ansi."),
        ("theme drak", ":theme takes one of auto, dark, light, ansi, not drak. Did you mean dark?"),
        ("ctx prod", ":ctx takes one of default, prod-eu, not prod. Did you mean prod-eu?"),
        ("sort foo", ":sort takes one of name, replicas, not foo."),
        ("since 5m", ":since works in Logs, not in Services."),
        ("docker", "docker needs a command, such as service ls."),
        ("docker service", "docker service needs one of ls, list, ps, logs, inspect."),
        ("docker -H tcp://x ps", "Use :ctx to choose the engine; omit -H."),
        ("docker service scale web", "invalid scale specifier 'web'; SERVICE=REPLICAS."),
        ("docker service create --replicaz 3 nginx", "unknown flag: --replicaz; did you mean --replicas?"),
        ("docker build .", "docker build is not available here yet."),
        ("docker servic ls", "docker servic ls is not supported. Did you mean service ls?"),
        ("docker logs", "docker logs needs a name."),
        ("docker service ps nope", "There is no service nope."),
    ],
)
def test_invalid_command_gives_an_error(text: str, message: str) -> None:
    assert parse(text, known()) == message


def test_why_accepts_a_healthy_service() -> None:
    assert not isinstance(parse("why db", known(worker="ready")), str)


def test_verb_without_a_name_applies_to_the_selected_row() -> None:
    stack = Key(Kind.STACK, "shop")
    context = known(WEB, scope=(stack,))
    assert first_ui_call("logs", context) == ("go", Location("logs", (stack, WEB)), False)


def test_nodes_command_keeps_its_shell_operators() -> None:
    (text,) = docker_lines.separate("nodes -- cd /srv && docker compose ps")
    assert text == "nodes -- cd /srv && docker compose ps"


def test_since_takes_a_span_in_the_logs() -> None:
    # GIVEN the logs WHEN a time span is typed THEN it is applied; an invalid one is an error
    assert first_ui_call("since 5m", known(view="logs")) == ("call", "logs-since", "5m")
    assert parse("since yesterday", known(view="logs")) == ("yesterday is not a time span; use 90s, 5m, 2h, 1d or all.")


def test_a_read_only_session_refuses_a_shell() -> None:
    assert parse("shell web", known(readonly=True)) == "This session is read-only."


@pytest.mark.parametrize(
    ("text", "message", "runs"),
    [
        ("svc", "Services: list of services.", True),
        ("svc web", "Services: list of services, filtered by web.", True),
        ("logs web", "Follows the log; for a service, the logs of all its tasks: service web.", True),
        ("ctx prod-eu", "Connects to the docker context prod-eu.", True),
        ("exec web -u root -- id", "Runs id in container web.1.abc as root.", True),
        ("docker node ls", "Nodes: list of nodes.", True),
        ("nope", "No command or object named nope. Did you mean open?", False),
    ],
)
def test_explain_describes_what_enter_does(text: str, message: str, runs: bool) -> None:
    assert explain(text, known()) == (message, runs)


@pytest.mark.parametrize(
    ("commands", "message", "marked"),
    [
        (("service create --name web nginx", "service create --name db nginx"), "Command 1 of 2", "web"),
        (("service create --name new nginx", "service create --nam db nginx"), "Command 2 of 2", "--nam"),
        (
            ("service create --name web nginx", "service ls"),
            "Command 2 of 2 is not a supported change",
            "docker service ls",
        ),
    ],
)
def test_error_span_points_into_the_failing_command(commands: tuple[str, ...], message: str, marked: str) -> None:
    # GIVEN commands that were pasted together WHEN one is wrong
    for between in ("\n", " && "):
        text = between.join(f"docker {command}" for command in commands)
        assert message in explain(text, known())[0]
        # THEN only the error in that command is marked
        start, end = error_span(text, known())
        assert text[start:end] == marked


def lines(text: str, context: LineContext | None = None) -> list[str]:
    return [item.insert for item in complete(text, len(text), context or known())]


def test_forward_completes_to_the_ports_of_the_row_then_to_containers() -> None:
    nginx = Key(Kind.CONTAINER, "ctr-plain")
    state = swarm()
    ports = tuple(PortBinding(container_port=port) for port in (8000, 443))
    containers = {**state.containers, nginx.id: msgspec.structs.replace(state.containers[nginx.id], ports=ports)}
    context = replace(known(nginx), snapshot=replace(state, containers=containers))
    # GIVEN a row WHEN nothing is typed THEN its ports come first, then what has containers, and no file
    assert lines("forward ", context)[:3] == ["forward 443", "forward 8000", "forward db "]
    # WHEN a container is named THEN its ports alone
    assert lines("forward nginx 8", context) == ["forward nginx 8000"]
    # THEN missing arguments are reported
    assert "needs a port: :forward [NAME] PORT" in str(parse("forward", context))
    assert "needs a container and a port: :forward NAME PORT" in str(parse("forward", known()))
    assert parse("forward old 80", context) == "old is exited; forwarding needs a running container."


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("ser", ["services "]),
        ("sv", ["svc "]),
        ("S", ["save ", "scale ", "secrets ", "services ", "shell ", "since ", "sort ", "ssh ", "stacks "]),
        ("theme ", ["theme auto", "theme dark", "theme light", "theme ansi"]),
        ("theme d", ["theme dark"]),
        ("ctx p", ["ctx prod-eu"]),
        ("sort ", ["sort name", "sort replicas"]),
        ("since 1", ["since 1m", "since 15m", "since 1h", "since 1d"]),
        ("logs w", ["logs web", "logs web.1", "logs web.1.abc", "logs web.2", "logs web.3"]),
        ("logs eb.3", ["logs web.3"]),
        ("svc w", ["svc web"]),
        ("svc !db re", ["svc !db replicas="]),
        ("exec ngi", ["exec nginx "]),
        ("exec nginx -", ["exec nginx -u ", "exec nginx -w ", "exec nginx -e ", "exec nginx -- "]),
        ("exec nginx -- ls", []),
        ("docker serv", ["docker service "]),
        ("docker service p", ["docker service ps "]),
        ("docker service ps w", ["docker service ps web"]),
        ("sudo docker logs ng", ["sudo docker logs nginx"]),
        ("docker exec -it ngi", ["docker exec -it nginx"]),
        ("quit ", []),
        ("nonsense x", []),
    ],
)
def test_lines_complete(text: str, expected: list[str]) -> None:
    # GIVEN a prefix WHEN it is completed THEN all matches are listed, best first
    completions = lines(text)
    if text == "S":
        # Names come before aliases; other matches do not matter here.
        assert [item for item in completions if item in expected] == expected
    else:
        assert completions == expected


def test_a_verb_is_offered_for_the_row() -> None:
    # GIVEN a selected service WHEN a verb is started THEN the whole command is offered, with its key
    result = {item.text: (item.insert, item.key) for item in complete("lo", 2, known(WEB))}
    assert result[":logs web"] == ("logs web", "l")


def test_names_are_offered_bare() -> None:
    completions = complete("ngi", 3, known())
    assert [(item.text, item.description) for item in completions] == [
        (":nginx", "container; go to it"),
        (":nginx:1.27", "image; go to it"),
    ]


def test_text_after_the_cursor_is_ignored() -> None:
    assert [item.insert for item in complete("themexyz", 5, known())] == ["theme "]


@given(st.text(max_size=60))
def test_no_line_raises(text: str) -> None:
    context = known(WEB)
    assert isinstance(parse(text, context), ParsedCommand | str)
    assert explain(text, context)[0]
    complete(text, len(text), context)


@given(
    st.lists(st.sampled_from([word for line in docker_lines.LINES for word in line.words] + ["web", "-f", "--", "'"]))
)
def test_no_docker_line_raises(words: list[str]) -> None:
    assert parse(" ".join(["docker", *words]), known())


# History


def test_history_moves_up_and_down() -> None:
    # GIVEN two lines that were run
    history = CommandHistory()
    history.add("svc")
    history.add("logs web")
    # WHEN moving up and down THEN each appears, and at the end the typed text
    assert history.walk(-1, "") == "logs web"
    assert history.walk(-1, "logs web") == "svc"
    assert history.walk(-1, "svc") is None
    assert history.walk(1, "svc") == "logs web"
    assert history.walk(1, "logs web") == ""
    assert history.walk(1, "") is None


def test_history_is_filtered_by_the_typed_prefix() -> None:
    history = CommandHistory()
    for line in ("logs web", "svc", "logs db"):
        history.add(line)
    assert history.walk(-1, "lo") == "logs db"
    assert history.walk(-1, "logs db") == "logs web"
    assert history.walk(-1, "logs web") is None


def test_history_is_persisted_and_private(tmp_path: Path) -> None:
    # GIVEN a file in the state folder WHEN a line is run THEN it is there next time, for its owner alone
    path = tmp_path / "state" / "dnet-tui" / "history"
    CommandHistory(path).add("svc")
    CommandHistory(path).add("logs web")
    CommandHistory(path).add("svc")
    assert CommandHistory(path).lines == ("logs web", "svc")
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


def test_unwritable_history_is_kept_in_memory(tmp_path: Path) -> None:
    # GIVEN a path below a file WHEN a line is run THEN nothing is raised, and it is kept in memory
    (tmp_path / "file").write_text("")
    history = CommandHistory(tmp_path / "file" / "history")
    history.add("svc")
    assert history.lines == ("svc",)


def test_line_with_a_leading_space_is_not_stored() -> None:
    history = CommandHistory()
    history.add(" exec web -e TOKEN=x")
    assert history.lines == ()


@pytest.mark.parametrize(
    ("text", "mistyped"),
    [
        *((f"{verb} zzz", False) for verb in ("shell", "stop", "top", "rm", "capture", "docker stop", "docker rmi")),
        ("docker stop zzz; docker stop yyy", False),
        ("shell 'did you mean'", False),
        ("shell webb", True),
        ("docker network rm fron", True),
        ("docker service rm zzz", None),
        ("logs 'a b' c", None),
    ],
)
def test_errors_tell_whether_another_node_may_have_the_object(text: str, mistyped: bool | None) -> None:
    context = known()
    snapshot = context.snapshot
    links = {id: Link(endpoint="", state=LinkState.DENIED) for id in snapshot.nodes if id != snapshot.node_id}
    nodes = {id: msgspec.structs.replace(node, state="ready") for id, node in snapshot.nodes.items()}
    listed = dict.fromkeys(Kind, 1.0)
    snapshot = replace(
        snapshot, nodes=nodes, links=links, listed=listed, listed_on={(kind, snapshot.node_id): 1.0 for kind in Kind}
    )
    error = parse(text, replace(context, snapshot=snapshot))
    assert isinstance(error, str)
    assert (error.mistyped if isinstance(error, MaybeElsewhere) else None) is mistyped, error
    assert error.endswith(" It may be on a node that is not connected.") == (mistyped is not None)


@pytest.mark.parametrize(("name", "kind"), [("worker-1", Kind.NODE), ("shop", Kind.STACK)])
def test_why_is_not_misled_by_a_container_of_the_same_name(name: str, kind: Kind) -> None:
    namesake = msgspec.structs.replace(swarm().containers["ctr-plain"], name=name)
    context = replace(known(), snapshot=replace(swarm(), containers={namesake.id: namesake}))
    assert first_ui_call(f"why {name}", context)[1].scope[-1].kind is kind


@pytest.mark.parametrize(
    ("verb", "found"), [("logs", "mall-a and mall-b"), ("describe", "mall-a, mall-a_db and mall-b")]
)
def test_the_start_of_several_names_is_not_called_an_id(verb: str, found: str) -> None:
    stacks, volume = {name: Stack(name=name) for name in ("mall-a", "mall-b")}, Volume(name="mall-a_db", node_id="n")
    context = replace(known(), snapshot=replace(live(), stacks=stacks, volumes={volume.id: volume}))
    assert parse(f"{verb} mall-", context) == f"mall- matches {found}; type more of the name."


def with_stacks(scope: str = "") -> LineContext:
    context = known()
    context.ui.stack_scope = scope
    services = {
        name: Service(id=name, name=name, replicas=1, labels={STACK_LABEL: name.partition("_")[0]})
        for name in ("live_api", "test_api", "live_redis", "live_web")
    }
    return replace(context, snapshot=replace(live(), services={**context.snapshot.services, **services}))


@pytest.mark.parametrize(
    ("scope", "text", "full"),
    [
        ("", "redis", "live_redis"),
        ("test", "logs -n 5 api", "logs -n 5 test_api"),
        ("live", "scale api=2 redis=3", "scale live_api=2 live_redis=3"),
        ("", "image redis redis:7", "image live_redis redis:7"),
        ("live", "logs web", ""),
        ("", "move redis worker-1", "move live_redis worker-1"),
        ("test", "rebalance api", "rebalance test_api"),
        ("", "dnet-tui update-images live redis", ""),
    ],
)
def test_short_names_are_completed_unless_a_service_has_that_name(scope: str, text: str, full: str) -> None:
    command = parse(text, with_stacks(scope))
    assert isinstance(command, ParsedCommand), command
    assert command.full_line == full


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("restart api", "api matches live_api and test_api"),
        ("logs --tial 5 web", "Did you mean --tail?"),
        ("logs web -n", "--tail needs a value"),
        ("logs -n many web", "--tail takes a number or all"),
        ("docker service logs --since soon web", "--since takes"),
        ("logs --since 1m --until 1h web", "earlier than --until"),
        ("scope shpo", "Did you mean shop?"),
    ],
)
def test_errors_of_log_flags_scopes_and_short_names(text: str, error: str) -> None:
    assert error in str(parse(text, with_stacks()))


@pytest.mark.parametrize(
    ("text", "rest"), [("logs web --si", "nce "), ("logs -n a", "ll"), ("docker service logs -n 5 we", "b")]
)
def test_log_flags_are_completed(text: str, rest: str) -> None:
    assert complete(text, len(text), known())[0].insert == text + rest

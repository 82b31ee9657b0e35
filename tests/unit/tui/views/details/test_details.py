"""Descriptions, pages and event strips: their width, their content, and missing data."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from types import MappingProxyType

import msgspec
import pytest

from backends.change.network.requests import recreate_request
from backends.change.request import render
from backends.diagnosis.why.report import why_entries
from backends.model import (
    Event,
    EventSource,
    Key,
    Kind,
    Mode,
    MountSpec,
    Network,
    Snapshot,
)
from tests.unit.tui.views.tables.tables_world import (
    EVENTS,
    EXTRA,
    HOSTILE,
    NOW,
    Log,
    bare,
    hostile,
    render_context,
    world,
)
from tui.text.fit import line_width
from tui.text.span import ATTRIBUTES, TOKENS, Line, joined, plain
from tui.views.details.activity import activity_lines, count_unseen, happened
from tui.views.details.command import check_line, command_lines
from tui.views.details.container import container_state_line
from tui.views.details.describe import describe
from tui.views.details.events import event_key
from tui.views.details.info import info
from tui.views.details.network.model import model_lines
from tui.views.details.network.network import network_detail, network_state_line
from tui.views.details.storage import content_rows
from tui.views.details.task import explain_error
from tui.views.details.warnings import unusual_settings
from tui.views.details.why import WhySheet
from tui.views.locations import Location
from tui.views.render import Detail
from tui.views.tables.events import events_table
from tui.views.tables.interest import interest_of
from tui.views.tables.network.drivers import DRIVER_TABLE, driver_detail, driver_rows
from tui.views.tables.registry import TABLES, table_of

WIDTHS = (40, 52, 80, 118, 160, 200)
WORLDS: dict[str, Callable[[], Snapshot]] = {"world": world, "bare": bare, "hostile": hostile, "empty": Snapshot}
STYLES = TOKENS | ATTRIBUTES | {f"on_{token}" for token in TOKENS}


def fits(lines: Iterable[Line], cells: int) -> None:
    for row in lines:
        assert line_width(row) <= cells, (line_width(row), plain(row))
        for _, style in row:
            assert set(style.split()) <= STYLES, style


def keys(snapshot: Snapshot) -> list[Key]:
    kinds = (
        snapshot.nodes, snapshot.services, snapshot.tasks, snapshot.containers, snapshot.networks,
        snapshot.volumes, snapshot.images, snapshot.configs, snapshot.secrets, snapshot.stacks,
    )  # fmt: skip
    return [value.key for objects in kinds for value in objects.values()]


def described(kind: Kind, ident: str, cells: int = 80, snapshot: Snapshot | None = None) -> Detail:
    detail = describe(Key(kind, ident), render_context(snapshot), cells)
    assert detail is not None
    return detail


def text(detail: Detail) -> str:
    return " ".join(joined(detail.lines).split())


@pytest.mark.parametrize("cells", WIDTHS)
@pytest.mark.parametrize("name", WORLDS)
def test_every_description_fits(name: str, cells: int) -> None:
    # GIVEN a full, an almost empty and a hostile swarm
    state = WORLDS[name]()
    for key in keys(state):
        # WHEN an object is described on a page, with and without inspect data
        for extra in (None, EXTRA):
            detail = describe(key, render_context(state), cells, extra)
            # THEN there is something to read, and no row is wider than the pane
            assert detail is not None
            assert detail.lines
            fits((*detail.lines, *detail.compact), cells)
            assert len(detail.compact) <= 6


@pytest.mark.parametrize("cells", WIDTHS)
@pytest.mark.parametrize("name", WORLDS)
def test_every_list_detail_fits(name: str, cells: int) -> None:
    state = WORLDS[name]()
    for view in (*TABLES, "overview"):
        location = Location(view, (Key(Kind.NETWORK, "net-myoverlaynetwork"),) if view == "endpoints" else ())
        spec = events_table(Log(*EVENTS)) if location.view == "events" else table_of(location)
        assert spec.detail is not None
        for row in spec.rows(state, location):
            detail = spec.detail(row, render_context(state), cells)
            fits((*detail.lines, *detail.compact), cells)
            assert len(detail.compact) <= 6


@pytest.mark.parametrize("cells", WIDTHS)
@pytest.mark.parametrize("name", WORLDS)
def test_every_page_fits(name: str, cells: int) -> None:
    state = WORLDS[name]()
    fits(info(render_context(state), cells), cells)
    fits(model_lines(render_context(state), cells, "overlay"), cells)
    for row in driver_rows(state):
        fits(driver_detail(row, render_context(state), cells).lines, cells)
    for key in keys(state):
        fits(why(key, render_context(state), cells), cells)


def why(key, ctx, cells):
    sheet = WhySheet(ctx, cells)
    for entry in why_entries(ctx.snapshot, key, ctx.now):
        sheet.entry(entry)
        sheet.past_errors(entry)
    return sheet.lines


@pytest.mark.parametrize("cells", [20, 40, 75, 80, 104, 160])
def test_every_event_fits(cells: int) -> None:
    hostile_events = tuple(msgspec.structs.replace(e, name="".join(HOSTILE), text="".join(HOSTILE)) for e in EVENTS)
    stream = Event(time=NOW, source=EventSource.STREAM, action="ended", text="replayed on return")
    for event in (*EVENTS, *hostile_events, stream, Event(time=0.0)):
        fits(event_lines(event, cells), cells)


def test_unseen_events_are_counted_as_they_are_listed() -> None:
    again = (msgspec.structs.replace(event, time=event.time + 0.1) for event in EVENTS)
    log, ctx = Log(*EVENTS, *again), render_context(world())
    assert 0 < count_unseen(log, 0, ctx) == len(list(happened(log, ctx.snapshot))) < log.total
    assert count_unseen(log, log.total, ctx) == 0


def test_the_gateway_bridge_is_not_called_unused_before_it_is_inspected() -> None:
    assert "unknown" in plain(network_state_line(Network(id="gw", name="docker_gwbridge"), render_context(world())))


def test_removed_object_has_no_description() -> None:
    assert describe(Key(Kind.SERVICE, "gone"), render_context(), 80) is None
    assert describe(Key(Kind.SWARM, "swarm-1"), render_context(), 80) is None


# -- services


def test_healthy_service_description() -> None:
    # GIVEN webapp1, three replicas on three nodes
    output = joined(described(Kind.SERVICE, "svc-webapp1").lines)
    # THEN the page shows its state, peers, ports and last change
    assert "state      ● healthy, 3 of 3 replicas, 3 nodes" in output
    assert "peers    mysql on myoverlaynetwork" in output
    assert "8001 → 80/tcp    ingress, on every node" in output
    assert "hshar/webapp:1.3 → latest   took 41 s" in output
    assert "1 at a time, 10 s apart, pause on failure" in output
    assert "limits     0.50 cpu, 256 MiB   reserved 128 MiB" in output


def test_failing_service_shows_full_error() -> None:
    # WHEN a crash-looping service is described in the narrowest pane
    output = text(described(Kind.SERVICE, "svc-shop_worker", 44))
    # THEN nothing of the error is cut, and what worked before is named
    assert 'process: exec: "/app/worker": permission denied: unknown' in output
    assert "docker service rollback shop_worker" in output


def test_pending_task_shows_reason() -> None:
    output = text(described(Kind.TASK, "task-observe_loki-1--pending"))
    assert "no suitable node (scheduling constraints not satisfied on 6 nodes" in output
    assert "label disk=ssd" in output


def test_container_description_includes_inspect_data() -> None:
    detail = describe(Key(Kind.CONTAINER, "c-adminer"), render_context(), 80, EXTRA)
    assert detail is not None
    output = joined(detail.lines)
    assert "pid 48122" in output
    assert "entrypoint.sh php -S '[::]:8080'" in output
    assert "sandbox 0b9d33f1aaaa" in output
    assert "privileged" in output


def test_network_description_lists_endpoints() -> None:
    output = joined(described(Kind.NETWORK, "net-myoverlaynetwork").lines)
    assert "├─ mysql" in output
    assert "● 10.0.9.5  webapp1.1   manager-1" in output
    assert "peers      10.20.9.9 and manager-1" in output


def test_down_node_shows_state_first() -> None:
    detail = described(Kind.NODE, "id-worker-5")
    assert plain(detail.lines[0]).startswith("state      ✗ down 6m")


def test_stack_description_lists_its_resources() -> None:
    output = text(described(Kind.STACK, "shop"))
    assert "✗ 1 failing ◐ 1 updating" in output
    assert "secret webapp1_db_password" in output


# -- equivalent commands


def test_equivalent_command_of_a_network() -> None:
    assert render(recreate_request(world().networks["net-vlan120"])) == (
        "docker network create --driver macvlan --scope swarm --subnet 10.20.120.0/26 --gateway 10.20.120.1 "
        "--opt parent=eth0.120 vlan120"
    )
    assert (
        network_detail(world().networks["net-bridge"], render_context(world()), 80).command
        == "docker network inspect bridge"
    )
    assert "--config-only" in render(recreate_request(Network(id="p", name="p", config_only=True)))


def test_task_container_offers_inspect_command() -> None:
    assert described(Kind.CONTAINER, "c-webapp1-1").command.startswith("docker inspect webapp1.1.")


@pytest.mark.parametrize(
    ("output", "expected"),
    [
        (check_line(("CMD-SHELL", "curl x || exit 1")), "curl x || exit 1"),
        (check_line(("CMD", "a b", "c")), "'a b' c"),
        (check_line(()), ""),
    ],
)
def test_health_check_is_formatted_as_flag_value(output: str, expected: str) -> None:
    assert output == expected


def test_long_command_wraps_between_arguments() -> None:
    rows = [plain(row) for row in command_lines("docker service create --name web --env 'A=b c' image", 24)]
    assert rows == ["docker service create", "  --name web", "  --env 'A=b c' image"]


# -- events


def event_lines(event: Event, cells: int) -> list[Line]:
    ctx = render_context()
    return activity_lines(happened(Log(event), ctx.snapshot), ctx, cells)


def newest(*events: Event) -> list[Event]:
    return [one.lead for one in happened(Log(*events), render_context().snapshot)]


def test_event_line_gives_up_the_node_and_the_name_before_what_happened() -> None:
    event = msgspec.structs.replace(EVENTS[2], name="a-container-with-a-long-name")
    assert plain(event_lines(event, 156)[0]).endswith(f"✗ {event.name} on manager-1 exited with code 126")
    narrow = plain(event_lines(event, 48)[0])
    assert "manager-1" not in narrow
    assert narrow.endswith(" exited with code 126")


def test_crash_loop_names_its_nodes_last() -> None:
    ctx, exits = render_context(), []
    for n in (1, 2):
        labels = EVENTS[2].attributes | {"com.docker.swarm.service.id": "s", "com.docker.swarm.task.id": f"t{n}"}
        fields = {"time": NOW - 30 + 10 * n, "id": f"c{n}", "name": f"webapp1.1.t{n}", "node_id": f"id-worker-{n}"}
        exits.append(msgspec.structs.replace(EVENTS[2], attributes=labels, **fields))
    (row,) = activity_lines(happened(Log(*exits), ctx.snapshot), ctx, 156)
    assert plain(row).endswith("webapp1.1 exited with code 126, 2 times on 2 nodes")


def test_event_strip_skips_health_checks() -> None:
    # GIVEN two events, followed by many exec events
    checks = [
        msgspec.structs.replace(EVENTS[2], time=NOW + at, action=action, text="", severity="")
        for at, action in enumerate(("exec_create: /bin/sh -c true", "exec_start: /bin/sh -c true", "exec_die") * 40)
    ]
    # THEN the strip gets the relevant ones, newest first
    assert newest(EVENTS[0], EVENTS[2], *checks) == [EVENTS[2], EVENTS[0]]


def test_a_gap_is_a_dashed_rule() -> None:
    row = plain(event_lines(EVENTS[1], 100)[0])
    assert "╌╌╌ ▲ gap events from 14:28:10 to 14:28:55 may be missing ╌╌╌" in row
    assert event_key(EVENTS[1]) is None


# -- pages


def test_info_page_lists_warnings_first() -> None:
    # GIVEN an engine with two warnings and an insecure registry
    output = [plain(row) for row in info(render_context(), 160)]
    # THEN they come first, each with what it means
    assert output[0] == "  ▲ 3 warnings"
    assert "traffic within a bridge bypasses iptables" in output[1]
    assert "sudo modprobe br_netfilter" in output[2] or "sudo modprobe br_netfilter" in output[1]
    # AND what differs between the nodes is named
    assert any("27.3.1  on worker-2" in row for row in output)


def test_unusual_engine_settings_are_detected() -> None:
    engine = world().engine
    assert engine is not None
    plain_engine = msgspec.structs.replace(engine, warnings=(), insecure_registries=("127.0.0.0/8",))
    assert unusual_settings(plain_engine) == ()
    assert [u.what for u in unusual_settings(msgspec.structs.replace(plain_engine, debug=True))] == ["debug is on"]
    assert [u.what for u in unusual_settings(msgspec.structs.replace(plain_engine, swap_limit=False))] == [
        "No swap limit support"
    ]


def test_duplicate_warning_is_shown_once() -> None:
    engine = world().engine
    assert engine is not None
    both = msgspec.structs.replace(engine, bridge_nf_iptables=False, swap_limit=False)
    assert len([u for u in unusual_settings(both) if "swap" in u.what]) == 1


def test_driver_table_counts_networks() -> None:
    rows = {row.name: row for row in driver_rows(world())}
    here = next(c for c in DRIVER_TABLE.columns if c.id == "here").cell
    count = here(rows["overlay"], render_context())
    assert not isinstance(count, str)
    assert plain(count) == "4 networks"
    assert rows["weave"].plugin
    output = text(driver_detail(rows["overlay"], render_context(), 53))
    assert "UDP 4789" in output


def test_network_model_uses_real_names() -> None:
    output = joined(model_lines(render_context(), 118, "overlay"))
    for name in ("dockerd on each node", "overlay", "myoverlaynetwork", "10.0.9.5", "mysql.1", "sandbox"):
        assert name in output


def test_why_page_explains_each_node() -> None:
    # WHEN a pending service is explained
    output = joined(why(Key(Kind.SERVICE, "svc-observe_loki"), render_context(), 132))
    # THEN each node has its verdict
    assert "VERDICT" in output
    assert "worker-5" in output
    assert "no suitable node" in output


def test_only_known_errors_are_explained() -> None:
    assert explain_error("some new error") == explain_error("task: non-zero exit (137)") == ""
    assert "health check" in explain_error("task: non-zero exit (137): dockerexec: unhealthy container")


def test_event_strip_skips_noise() -> None:
    # GIVEN health checks, and a node update without a visible change
    noise = (
        *(Event(time=NOW + at, type="container", action="exec_start: check", id="c", name="c") for at in (0, 5, 10)),
        Event(time=NOW, type="node", action="update", id="n", name="n"),
    )
    node_down = Event(time=NOW, type="node", action="update", id="n", name="n", text="ready → down")
    # THEN only the node's state change is shown
    assert newest(*noise, node_down, *noise) == [node_down]


@pytest.mark.parametrize(
    ("state", "code", "task", "expected"),
    [
        ("exited", 3, "shutdown", "✗ exited 3"),
        ("exited", 137, "shutdown", "○ exited 137"),
        ("exited", 137, "failed", "✗ exited 137"),
        ("exited", 0, "complete", "○ exited 0"),
        ("created", None, "starting", "◐ created"),
    ],
)
def test_exited_container_severity_follows_its_task(state: str, code: int, task: str, expected: str) -> None:
    # GIVEN the container of a task
    base = world()
    container = next(c for c in base.containers.values() if c.task_id)
    owner = base.tasks[container.task_id]
    container = msgspec.structs.replace(container, state=state, exit_code=code, health="")
    tasks = {**base.tasks, owner.id: msgspec.structs.replace(owner, state=task, desired_state="shutdown")}
    snapshot = world(containers={container.id: container}, tasks=tasks)
    # THEN its severity matches that of the task
    assert plain(container_state_line(container, render_context(snapshot))) == expected


def test_networks_table_requests_tasks_once() -> None:
    # GIVEN a swarm whose tasks were never read
    base = replace(world(), listed=MappingProxyType({}), tasks_of=MappingProxyType({}))
    interest = interest_of(TABLES["networks"], Location("networks"), (), None, base)
    # THEN they are wanted for the networks, and for nothing else
    assert interest.services == base.services.keys()
    assert not interest_of(TABLES["nodes"], Location("nodes"), (), None, base).services
    # WHEN they have been read, THEN no more
    read = replace(base, tasks_of=MappingProxyType(dict.fromkeys(base.services, 1.0)))
    assert not interest_of(TABLES["networks"], Location("networks"), (), None, read).services


def test_table_interest_includes_its_scope() -> None:
    # GIVEN the networks of one container, which come from the container listing
    key = Key(Kind.CONTAINER, "c")
    # THEN containers are watched too, unlike for the list of services
    assert Kind.CONTAINER in interest_of(TABLES["networks"], Location("networks", (key,)), (), None, None).kinds
    assert Kind.CONTAINER not in interest_of(TABLES["services"], Location("services"), (), None, None).kinds
    # AND for all networks: only the container listing has the addresses in use
    assert Kind.CONTAINER in interest_of(TABLES["networks"], Location("networks"), (), None, None).kinds


def test_unloaded_tasks_show_as_loading() -> None:
    # GIVEN a service whose tasks were never read
    base = replace(world(), listed=MappingProxyType({}), tasks_of=MappingProxyType({}), tasks=MappingProxyType({}))
    detail = describe(Key(Kind.SERVICE, "svc-webapp1"), render_context(base), 80)
    assert detail is not None
    # THEN its detail says so in place of an empty row
    assert "◐ loading tasks" in joined(detail.lines)
    assert "◐ loading tasks" in joined(detail.compact)


def test_global_tasks_are_sorted_by_node_name() -> None:
    # GIVEN nodes whose ids and names sort differently
    base = world()
    first, second = (base.nodes[f"id-{name}"] for name in ("worker-1", "worker-2"))
    swapped = {
        first.id: msgspec.structs.replace(first, hostname="zeta"),
        second.id: msgspec.structs.replace(second, hostname="alpha"),
    }
    service = msgspec.structs.replace(base.services["svc-mysql"], mode=Mode.GLOBAL)
    task = next(t for t in base.tasks.values() if t.service_id == service.id)
    tasks = {
        f"g-{node}": msgspec.structs.replace(task, id=f"g-{node}", slot=0, node_id=node, state="running")
        for node in swapped
    }
    snapshot = world(services={service.id: service}, tasks=tasks, nodes={**base.nodes, **swapped})
    detail = describe(service.key, render_context(snapshot), 120)
    assert detail is not None
    text = joined(detail.compact)
    assert text.index("alpha") < text.index("zeta")


@pytest.mark.parametrize(
    ("kind", "source", "start"),
    [
        ("volume", "db", "volume    db   "),
        ("bind", "/srv/db", "host path /srv/db   "),
        ("volume", "db" * 60, "volume "),
    ],
)
def test_compact_service_names_the_kind_of_its_data(kind: str, source: str, start: str) -> None:
    base = world()
    mounts = (MountSpec(type=kind, source=source, target="/data"),)
    service = msgspec.structs.replace(base.services["svc-mysql"], mounts=mounts)
    detail = describe(service.key, render_context(world(services={**base.services, service.id: service})), 76)
    assert detail is not None
    (row,) = (text for text in map(plain, detail.compact) if text.startswith(start))
    assert "   none known; not checked" in row


def test_reachable_services_use_the_free_rows() -> None:
    # GIVEN a service that reaches five services with long names, and publishes nothing
    base = world()
    mine = msgspec.structs.replace(base.services["svc-webapp1"], ports=())
    others = [
        msgspec.structs.replace(base.services["svc-mysql"], id=f"svc-{n}", name=f"a-service-of-a-long-name-{n}")
        for n in range(4)
    ]
    services = {**base.services, mine.id: mine, **{service.id: service for service in others}}
    # WHEN its detail has six rows of 80
    detail = describe(mine.key, render_context(replace(base, services=MappingProxyType(services))), 80)
    assert detail is not None
    # THEN none of them is cut off
    assert all(service.name in joined(detail.compact) for service in others)
    assert len(detail.compact) <= 6


def test_config_content_is_numbered_unless_binary() -> None:
    assert [plain(row) for row in content_rows(b"one two three", 14)][2:] == ["   1  one two", "      three"]
    assert [plain(row) for row in content_rows(b"a\r\n\nb\n", 80)][1:] == [
        "Content  3 lines",
        "   1  a",
        "   2  ",
        "   3  b",
    ]
    for binary in (b"\x89PNG\xff", b"a\0b"):
        assert plain(content_rows(binary, 80)[-1]) == f"Content  binary, {len(binary)} bytes; not shown"


def test_large_task_list_watches_only_visible_services() -> None:
    few = world()
    task = next(one for one in few.tasks.values() if one.service_id)
    many = world(tasks={**few.tasks, **{f"t{n}": task for n in range(200)}})
    watched = [interest_of(TABLES["tasks"], Location("tasks"), (task.key,), None, one).services for one in (few, many)]
    assert watched == [frozenset(), {task.service_id}]


def test_the_worst_replica_comes_first() -> None:
    task = next(t for t in world().tasks.values() if t.service_id == "svc-mysql" and t.state == "running")
    service = msgspec.structs.replace(world().services["svc-mysql"], replicas=9)
    tasks = {f"t{n}": msgspec.structs.replace(task, id=f"t{n}", slot=n) for n in range(1, 10)}
    tasks["t9"] = msgspec.structs.replace(tasks["t9"], state="failed")
    detail = describe(service.key, render_context(world(services={service.id: service}, tasks=tasks)), 76)
    assert detail is not None
    assert "replicas  #9 ✗" in joined(detail.compact[:4])

"""Sort order, names, the palette, abbreviated commands, and messages that must stay readable."""

from __future__ import annotations

import os
import subprocess
import time
from dataclasses import replace
from types import SimpleNamespace

import msgspec
import pytest

from backends.cluster.combined import EngineCluster
from backends.engine.responses import timeout_error
from backends.model import Image, Ipam, IpamConfig, Key, Kind, ManagerStatus, Network
from backends.model.api import ExecRequest, LogLine, LogOptions
from backends.model.relay import EXEC_SHELL_SCRIPT
from backends.state.fold.fold import fold
from backends.state.fold.inputs import Dirty, EngineEvents, Listing, NetworkInspected
from backends.util.errors import BackendError, TimedOut
from tests.tui.stage import NOW, FakeCluster, cluster_of, live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.unit.backends.state.test_fold import N, event, listing, snapshot_of
from tests.unit.tui.actions.support import MANAGER, WORKER, by_id, container, task
from tests.unit.tui.forms.support import make
from tests.unit.tui.views.details.test_prompt_details import rows as scale_text
from tui.forms.draw import field_rows
from tui.text.span import joined
from tui.views.details.prompts import scale_rows
from tui.views.filter import compile_filter
from tui.views.locations import Location
from tui.views.logs.buffer import LogBuffer
from tui.views.logs.feed import LogFeed
from tui.views.logs.render import labels
from tui.views.overview.swarm import compact_summary
from tui.views.render import RenderContext
from tui.views.tables.containers import CONTAINERS
from tui.views.tables.ranking import ranker

WEB = Key(Kind.SERVICE, "svc-web")


def container_rows(*containers):
    snapshot = replace(live(), containers=by_id(*containers))
    return list(CONTAINERS.rows(snapshot, Location("containers"))), RenderContext(snapshot, NOW)


@pytest.mark.parametrize("reverse", [False, True])
def test_numbers_in_names_sort_by_value(reverse) -> None:
    # GIVEN names with numbers, and hexadecimal names
    names = ["10ab", "9fab", "web.1", "web.2", "web.10", "worker9", "worker10"]
    rows, ctx = container_rows(*(container(name, name) for name in sorted(names)))
    # WHEN they are sorted by name THEN only the numbers that end a word sort by value
    rank = ranker(CONTAINERS, "name", reverse)
    rows.sort(key=lambda row: rank(row.key, row, ctx), reverse=reverse)
    assert [row.name for row in rows] == names


async def test_exited_containers_of_a_slot_differ_and_the_newest_is_first() -> None:
    # GIVEN a slot with a running container and two exited ones
    containers = [
        container(name, f"web.1.{name}", name, "svc-web", state=state, created=float(at))
        for at, (name, state) in enumerate([("aaaa11", "exited"), ("bbbb22", "exited"), ("cccc33", "running")])
    ]
    app = make_app(replace(live(), containers=by_id(*containers)), view="containers")
    async with app.run_test(size=(80, 24)) as pilot:
        # WHEN they are listed THEN the exited ones have the start of their task ID
        await until(pilot, shows(app, "web.1.aaaa"))
        shown = [row[2:].split()[0] for row in screen_text(app).splitlines()[4:7]]
        assert shown == ["web.1", "web.1.bbbb", "web.1.aaaa"]


@pytest.mark.parametrize(
    ("text", "matches"),
    [
        ("id", False),
        ("xr5", False),
        ("agent.man", True),
        (f"agent.{MANAGER}.xr5n5mnet1eb", True),
        ("xr5n5mnet1eb", True),
    ],
)
def test_a_short_word_does_not_match_the_ids_in_a_full_name(text, matches) -> None:
    # GIVEN a container of a global service WHEN it is filtered THEN only a specific term matches its hidden name
    (row,), ctx = container_rows(container("c", f"agent.{MANAGER}.xr5n5mnet1eb", "xr5n5mnet1eb", "svc-agent"))
    assert compile_filter(text, CONTAINERS).predicate(row, ctx) is matches


async def test_a_refused_shell_is_no_longer_opening() -> None:
    # GIVEN a container without a shell
    class Refusing(FakeCluster):
        async def exec(self, key, request):
            raise BackendError("There is no shell.")

    app = make_app(view="containers", cluster=Refusing(live()))
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "nginx"))
        # WHEN a shell is opened THEN the error replaces the progress
        app.workspace.run_shell(Key(Kind.CONTAINER, "ctr-plain"), ExecRequest())
        await until(pilot, lambda: "There is no shell" in app.main.toast.text)
        await pilot.pause()
        assert "opening" not in screen_text(app)


def test_a_broken_bash_is_skipped(tmp_path) -> None:
    # GIVEN a bash that cannot start, and a working sh
    (tmp_path / "bash").write_text("#!/bin/sh\necho missing library >&2\nexit 127\n")
    (tmp_path / "bash").chmod(0o755)
    os.symlink("/bin/sh", tmp_path / "sh")
    # WHEN the shell is looked up THEN sh is named and started
    command, env = ["/bin/sh", "-c", EXEC_SHELL_SCRIPT], {"PATH": str(tmp_path)}
    result = subprocess.run(command, env=env, input="echo $$", capture_output=True, text=True, check=True)
    pid = result.stdout.split()[-1]
    assert (result.stdout, result.stderr) == (f"{tmp_path}/sh {pid}\n{pid}\n", "")


async def test_an_exec_that_times_out_names_the_container_and_node(monkeypatch) -> None:
    # GIVEN an engine that does not respond
    async def hang(id, request):
        raise timeout_error("POST /v1.41/containers/ctr-web-2/exec", 15, TimeoutError())

    monkeypatch.setattr(EngineCluster, "snapshot", live())
    monkeypatch.setattr(EngineCluster, "_container", lambda self, key: (SimpleNamespace(exec=hang), key.id))
    # WHEN a shell is opened THEN the error has names instead of the request's path
    with pytest.raises(TimedOut, match=r"respond to docker exec in web\.2 on worker-1 within 15 s\."):
        await object.__new__(EngineCluster).exec(Key(Kind.TASK, "task-web-2"), ExecRequest())


async def test_the_palette_names_objects_and_searches_descriptions() -> None:
    # GIVEN one image on two nodes
    images = [Image(image_id="sha256:01", node_id=node, tags=("zebra:1",)) for node in (MANAGER, WORKER)]
    app = make_app(replace(live(), images={image.key.id: image for image in images}))
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # WHEN it is searched THEN each row has its node
        await pilot.press("ctrl+p", *"zebra")
        await until(pilot, shows(app, "zebra:1  image on worker-1"))
        assert "zebra:1  image on manager-1" in screen_text(app)
        # AND an action is found by its description, with its object
        await pilot.press("ctrl+u", *"policy")
        await until(pilot, lambda: "r restart selected service" in " ".join(screen_text(app).split()))


async def test_enter_runs_the_highlighted_completion_but_not_a_change() -> None:
    app = make_app()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # WHEN the start of a change is typed THEN it is no error, and enter only completes it
        await pilot.press(":", *"resta")
        await until(pilot, shows(app, "to complete :restart"))
        await pilot.press("enter")
        assert app.workspace.command.text.startswith("restart")
        # WHEN the start of a view is typed THEN enter opens it
        await pilot.press("ctrl+u", *"ne", "enter")
        await until(pilot, lambda: app.workspace.location.view == "networks")


@pytest.mark.parametrize("words", [2, 12, 40])
async def test_a_status_message_is_whole_and_leaves_the_tabs(words) -> None:
    # GIVEN a view whose tab is on the right
    app = make_app(view="containers")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "nginx"))
        tabs = screen_text(app).splitlines()[1]
        # WHEN progress is shown THEN all of it appears, and the tab bar stays
        app.workspace.hint("xxxxx " * words)
        await until(pilot, lambda: screen_text(app).count("xxxxx") == words)
        assert screen_text(app).splitlines()[1] == tabs


async def test_unread_messages_are_all_shown_in_full() -> None:
    app = make_app()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # WHEN three long warnings and an error arrive without a key press in between
        for number in range(3):
            app.main.toast.add(f"{'word ' * 45}end{number}", "warn")
        for _ in range(2):
            app.workspace.show_message("it failed", bad=True)
        # THEN each is on screen, once
        await until(pilot, shows(app, "it failed"))
        assert [screen_text(app).count(text) for text in ("end0", "end1", "end2", "it failed")] == [1] * 4


@pytest.mark.parametrize("value", ["x" * 400, "x y" * 130])
@pytest.mark.parametrize("cells", [50, 78])
def test_a_long_value_does_not_hide_its_error(value, cells) -> None:
    # GIVEN a very long invalid value
    form = make("service-create")
    assert form.go("replicas")
    form.set("replicas", [value])
    # WHEN the form is drawn THEN the reason is visible
    assert "is not a valid number" in " ".join(joined(field_rows(form, cells, roomy=False).lines).split())
    # AND without the focus, its only row is more than an ellipsis
    assert form.go("name")
    (row,) = (row for row in joined(field_rows(form, cells, roomy=False).lines).splitlines() if "✗" in row)
    assert len(row.strip()) > 20


def test_old_lines_do_not_count_towards_the_rate() -> None:
    # GIVEN a log whose last lines were written in a burst an hour ago
    feed = LogFeed(FakeCluster(live()), WEB, LogOptions(follow=True), LogBuffer(), lambda: None, clock=lambda: 5.0)
    # WHEN they arrive as the backlog THEN the rate is zero
    feed._store([LogLine(time.time() - 3600, "stdout", str(n), "gone1234567890") for n in range(50)], 0, True)
    assert feed.rate() == 0
    # AND their task, which the swarm no longer has, is named after its service
    services = dict.fromkeys(feed.sources, WEB.id)
    assert labels(live(), feed.sources, True, services)["gone1234567890"][0] == "web.gone1"


def test_scaling_down_names_the_replicas_that_stop() -> None:
    # GIVEN two replicas WHEN one is too many THEN it is named
    assert scale_text(1) == "stops     web.2 on w1"


def test_a_removed_network_does_not_come_back_from_a_node() -> None:
    # GIVEN a removed swarm network
    network = Network(id="n1", name="front", scope="swarm")
    base = fold(snapshot_of(network, Network(id="bridge", node_id=N), kind=Kind.NETWORK), [listing(Kind.NODE)]).snapshot
    removal = msgspec.structs.replace(event("network", "remove", "n1"), scope="swarm")
    removed = fold(base, [EngineEvents([removal])]).snapshot
    # WHEN a worker still reports its part THEN the network stays removed
    late = [Listing(Kind.NETWORK, (network,), 11.0, "w", authority=False), NetworkInspected(network, 11.0, "w")]
    assert "n1" not in fold(removed, late).snapshot.networks
    # AND if the manager still listed its own part, it is asked again when that part is destroyed
    again = [listing(Kind.NETWORK, network, at=11.0), EngineEvents([event("network", "destroy", "n1", at=12.0)])]
    assert fold(removed, again).dirty == {Dirty(Kind.NETWORK, "id", "n1", N)}


def test_a_listing_keeps_the_inspected_subnet_of_a_macvlan() -> None:
    # GIVEN a swarm macvlan, whose subnet only an inspection reports
    listed = Network(id="n1", name="lan", scope="swarm", config_from="lan-config")
    inspected = msgspec.structs.replace(listed, inspected=True, ipam=Ipam(configs=(IpamConfig(subnet="10.9.0.0/24"),)))
    # WHEN it is inspected and then listed again THEN the subnet stays
    inputs = [NetworkInspected(inspected, 6.0, N), listing(Kind.NETWORK, listed, at=7.0)]
    assert fold(snapshot_of(listed, kind=Kind.NETWORK), inputs).snapshot.networks["n1"].subnets == ("10.9.0.0/24",)


async def test_a_macvlan_whose_nodes_have_the_subnet_is_not_said_to_have_none() -> None:
    lan = Network(id="n1", name="lan", driver="macvlan", scope="swarm", config_from="lan-config")
    app = make_app(replace(live(), networks=by_id(lan)), view="networks")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "set per node, in lan-config"))
        assert screen_text(app).count("per node") == 2


@pytest.mark.parametrize("hostname", ["m1", "swarm-manager-01", "ip-172-31-20-101.eu-central-1.compute.internal"])
def test_the_quorum_row_of_one_manager_is_not_cut(hostname) -> None:
    # GIVEN a swarm with one manager WHEN it is summarized at 80 columns THEN the row is whole
    manager = msgspec.structs.replace(live().nodes[MANAGER], hostname=hostname)
    row = joined(compact_summary(RenderContext(replace(live(), nodes=by_id(manager)), NOW), 76)[:1])
    assert "no fault tolerance" in row
    assert "…" not in row


async def test_the_overview_stops_checking_if_tasks_cannot_be_read() -> None:
    # GIVEN a healthy service whose tasks have not been read
    base = live()
    listed = {kind: at for kind, at in base.listed.items() if kind is not Kind.TASK}
    manager = msgspec.structs.replace(base.nodes[MANAGER], manager=ManagerStatus(leader=True, reachability="reachable"))
    snapshot = replace(
        base, listed=listed, tasks={}, networks={}, nodes=by_id(manager), services=by_id(base.services["svc-db"])
    )
    app = make_app(snapshot, view="overview")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "Checking…"))
        # WHEN reading them fails THEN the Overview says so
        cluster_of(app).link(problem="The list of tasks cannot be read: denied.")
        await until(pilot, shows(app, "tasks have not been checked"))
        assert "Checking…" not in screen_text(app)


async def test_the_name_of_a_service_is_not_taken_for_an_image() -> None:
    app = make_app()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # WHEN :image is given only a service THEN it asks for the image, and the line stays open
        await pilot.press(":", *"image web", "enter")
        await until(pilot, shows(app, "web is a service; add the image"))
        assert app.workspace.command.is_open


def test_scaling_down_names_no_replica_if_the_order_is_unstable() -> None:
    # GIVEN more than 12 replicas, spread evenly over two nodes
    tasks = [task(f"t{slot}", slot, node=(MANAGER, WORKER)[slot % 2], desired_state="running") for slot in range(1, 15)]
    snapshot = replace(live(), tasks=by_id(*tasks))
    service = msgspec.structs.replace(snapshot.services[WEB.id], replicas=14)
    # WHEN one is too many THEN the prompt does not guess, and wraps its sentence
    text = joined(scale_rows(service, 13, RenderContext(snapshot, NOW), 60))
    assert text.startswith("stops     1 of the 14 tasks on manager-1 and worker-1")
    assert text.endswith("chooses which")

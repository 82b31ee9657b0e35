"""Public reports from users of Dokploy and CapRover, replayed on imitations of both.

A replay causes the fault, sees its symptom, and asks dnet-tui. It runs the fix, makes the setting that is named, and
checks that the symptom is still gone after the platform's next deploy. Each has a swarm of its own.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from dataclasses import replace

import pytest

from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.images import BOX
from tests.lab.platforms import caprover as caprover_scene
from tests.lab.platforms import dokploy as dokploy_scene
from tests.lab.platforms.base import App, Platform, serving
from tests.lab.platforms.caprover import CapRover
from tests.lab.platforms.dokploy import Dokploy
from tests.lab.relay import slow
from tests.walk.platform_lab import (
    MANAGER,
    WORKER,
    add_file,
    ask,
    deploy,
    files_of,
    installed,
    make_named_setting,
    routes_of,
    run,
    run_fix,
    text_of,
    wait_on,
    wait_status,
    wait_task_error,
)

pytestmark = [pytest.mark.lab, pytest.mark.batch(4)]
URL = "http://site.lab.test"
#: Names as Dokploy generates them.
SITE, STORE = "shop-site-k3m9p2", "shop-store-x7q4w1"
each_platform = pytest.mark.parametrize("platform", [Dokploy, CapRover], indirect=True, ids=lambda kind: kind.name)


@pytest.fixture
def dokploy() -> Iterator[Dokploy]:
    with installed(Dokploy) as platform:
        yield platform


@pytest.fixture
def caprover() -> Iterator[CapRover]:
    with installed(CapRover) as platform:
        yield platform


@pytest.fixture
def platform(request: pytest.FixtureRequest) -> Iterator[Platform]:
    with installed(request.param) as platform:
        yield platform


def scene_of(platform: Platform):
    return dokploy_scene if isinstance(platform, Dokploy) else caprover_scene


@each_platform
def test_routes_and_a_trace_agree_with_the_proxy(platform: Platform) -> None:
    # GIVEN a platform whose apps all respond
    platform.add_sample()
    scene = scene_of(platform)
    urls = [scene.PANEL, *(url for app in platform.apps.values() for url in app.domains)]
    assert {platform.request(url).status for url in urls} == {"200"}

    # WHEN
    routes = routes_of(platform.lab)
    trace = json.loads(run(platform.lab, "trace", "https://pay.lab.test", "--timeout=60", "--json").stdout)

    # THEN each host is listed with its backend and without a fault
    backends = {route["host"]: route["service"] for route in routes if route["target_port"]}
    assert set(backends) == {url.partition("://")[2] for url in urls}
    assert backends["www.lab.test"] == backends["pay.lab.test"] == scene.WEB
    assert {(route["state"], route["cause"]) for route in routes} == {("valid", "")}
    assert (trace["verdict"], trace["remarks"]) == ("reached", [])


# 502 or 404 after a deploy


@slow
def test_caprover_130_app_listens_on_another_port(caprover: CapRover) -> None:
    caprover.create(App("ci", program=serving(8080), port=80, domains=[URL], marked=False, registry=True))
    wait_for(lambda: bool(caprover.running_tasks("ci")), "the app to run", TIMEOUT)
    wait_status(caprover, URL, "502")

    answer = ask(caprover.lab, "trace", URL)

    assert answer.cause in ("wrong-port", "port-label")
    assert re.search(r"8080[^.]*Container HTTP Port|Container HTTP Port[^.]*8080", answer.text)
    caprover.set("ci", port=8080)
    deploy(caprover, "ci")


@slow
def test_caprover_1481_app_prints_a_line_and_exits(caprover: CapRover) -> None:
    caprover.create(App("goapp", program="echo hello", domains=[URL], marked=False, registry=True))
    wait_for(lambda: sum(one["Status"]["State"] == "complete" for one in caprover.tasks("goapp")) > 1, "exits", TIMEOUT)
    wait_status(caprover, URL, "502")

    trace = ask(caprover.lab, "trace", URL)
    why = ask(caprover.lab, "why", "srv-captain--goapp")

    assert (trace.cause, why.cause) == ("no-running-task", "finishes")
    assert why.report["fix"] == ""  # no restart policy ends the 502
    assert re.search(r"keep\w* (it )?running|foreground", why.text)
    caprover.set("goapp", program=serving(3000))
    deploy(caprover, "goapp")


@slow
def test_caprover_632_app_works_only_on_the_manager(caprover: CapRover) -> None:
    """The reporter opened the swarm's ports and rejoined the worker. The replay closes only the overlay's port."""
    caprover.lab.nodes[WORKER].run("iptables", "-I", "INPUT", "-p", "udp", "--dport", "4789", "-j", "DROP")
    caprover.create(App("site", domains=[URL], registry=True, node_id=caprover.node_id(WORKER)))
    wait_on(caprover, "site", WORKER)
    wait_status(caprover, URL, "TimeoutError")

    answer = ask(caprover.lab, "trace", URL)

    assert (answer.cause, answer.report["fix_on"]) == ("vxlan-blocked", WORKER)
    run_fix(caprover.lab, answer)
    deploy(caprover, "site")


@slow
def test_dokploy_2604_stack_has_both_network_labels(dokploy: Dokploy) -> None:
    """Dokploy 0.25.1 added both labels itself, at every deploy. Only a newer Dokploy ends that."""
    dokploy.create(App(SITE, "stack", BOX, port=80, domains=[URL], marked=False, both_network_labels=True))
    wait_for(lambda: bool(dokploy.running_tasks(SITE)), "the app to run", TIMEOUT)
    wait_status(dokploy, URL, "404")

    answer = ask(dokploy.lab, "trace", URL)

    assert answer.cause == "invalid-labels"
    run_fix(dokploy.lab, answer)
    wait_status(dokploy, URL, "200")
    assert re.search(r"(?i)up(date|grade) Dokploy", answer.text)
    dokploy.set(SITE, both_network_labels=False)
    deploy(dokploy, SITE)


@slow
def test_dokploy_3313_new_proxy_lacks_the_network_of_an_isolated_project(dokploy: Dokploy) -> None:
    dokploy.create_on_manager(App(SITE, "compose", BOX, port=80, domains=[URL], marked=False, isolated=True))
    dokploy.recreate_proxy()
    wait_status(dokploy, dokploy_scene.PANEL, "200")
    wait_status(dokploy, URL, "TimeoutError", "502")

    answer = ask(dokploy.lab, "trace", URL)

    assert answer.cause == "proxy-network"
    run_fix(dokploy.lab, answer)
    wait_status(dokploy, URL, "200")
    dokploy.set(SITE, variables=["RELEASE=2"])
    deploy(dokploy, SITE)


# A missing image


@slow
def test_dokploy_4829_old_version_serves_because_the_worker_lacks_the_build(dokploy: Dokploy) -> None:
    dokploy.create_on_manager(App(SITE, domains=[URL]))
    old_page = dokploy.page(SITE)
    dokploy.deploy(SITE)
    wait_task_error(dokploy, SITE, "No such image")
    wait_for(lambda: dokploy.live_service(SITE)["UpdateStatus"]["State"] == "rollback_completed", "a rollback", TIMEOUT)
    assert dokploy.request(URL) == ("200", old_page)

    answer = ask(dokploy.lab, "why", SITE)

    assert answer.cause == "image-only-local"
    run_fix(dokploy.lab, answer)
    dokploy.wait_healthy(SITE)
    make_named_setting(dokploy, SITE, answer.text)
    deploy(dokploy, SITE)


@slow
def test_caprover_1427_app_was_built_before_the_worker_joined(caprover: CapRover) -> None:
    """Node ID sends the app to the worker. Otherwise Swarm would return it to the manager after five failures."""
    caprover.create_on_manager(App("site", domains=[URL], mounts=["site-cache:/cache"], marked=False))
    caprover.set("site", node_id=caprover.node_id(WORKER))
    caprover.apply("site")
    wait_task_error(caprover, "site", "No such image")
    wait_status(caprover, URL, "502")

    answer = ask(caprover.lab, "why", "srv-captain--site")

    assert answer.cause == "image-only-local"
    run_fix(caprover.lab, answer)
    caprover.wait_healthy("site")
    make_named_setting(caprover, "site", answer.text)
    deploy(caprover, "site")


@slow
def test_caprover_842_built_image_was_pruned(caprover: CapRover) -> None:
    caprover.create_on_manager(App("site", domains=[URL], node_id=caprover.node_id(MANAGER), marked=False))
    container = wait_on(caprover, "site", MANAGER)
    caprover.manager.docker("rmi", "-f", "img-captain-site:1")
    caprover.manager.docker("kill", container)
    wait_task_error(caprover, "site", "No such image")
    wait_status(caprover, URL, "502")

    answer = ask(caprover.lab, "why", "srv-captain--site")

    assert answer.cause == "image-not-found"
    assert re.search(
        r"CapRover[^.]*(deploy|build) (it |the app )?again|(?i:deploy|build)[^.]*again[^.]*CapRover", answer.text
    )
    deploy(caprover, "site")


# Data that seems gone after a node was added


def assert_data_returns(platform: Platform, app: str) -> str:
    """Runs the fix for a database that has started empty on the second node. Returns the answer's text."""
    assert files_of(platform, app, WORKER) == []

    answer = ask(platform.lab, "why", platform.service_name(app))

    assert answer.cause == "data-left-behind"
    run_fix(platform.lab, answer)
    assert files_of(platform, app, MANAGER) == ["orders"]
    return answer.text


@slow
def test_dokploy_366_all_projects_are_gone(dokploy: Dokploy) -> None:
    """The report establishes no cause. The hypothesis is that Dokploy's own database restarted on another manager."""
    database = "dokploy-postgres"
    add_file(dokploy, database, MANAGER, "orders")
    dokploy.manager.docker("node", "promote", WORKER)
    dokploy.manager.docker("service", "update", "--force", "--detach", database)

    text = assert_data_returns(dokploy, database)

    # Dokploy has no form and no deploy for its own database, so the same restart is the test.
    assert "next deploy" not in text
    dokploy.manager.docker("service", "update", "--force", "--update-monitor=1s", database)
    assert files_of(dokploy, database, MANAGER) == ["orders"]


@slow
def test_dokploy_1738_database_is_constrained_only_to_managers(dokploy: Dokploy) -> None:
    """The report asks for a way to pin databases, and describes no loss. The replay shows the loss that it implies."""
    dokploy.create_on_manager(dokploy.database(STORE, f"{STORE}-data"))
    add_file(dokploy, STORE, MANAGER, "orders")
    dokploy.manager.docker("node", "promote", WORKER)
    dokploy.deploy(STORE)

    text = assert_data_returns(dokploy, STORE)

    make_named_setting(dokploy, STORE, text)
    deploy(dokploy, STORE)
    assert files_of(dokploy, STORE, MANAGER) == ["orders"]


@slow
def test_swarmpit_559_database_of_a_stack_starts_on_the_worker(dokploy: Dokploy) -> None:
    """The reporter used no platform. The replay deploys such a stack with Dokploy, which adds no constraint to it."""
    dokploy.create_on_manager(replace(dokploy.database(STORE, "data"), kind="stack"))
    add_file(dokploy, STORE, MANAGER, "orders")
    dokploy.set(STORE, variables=["RELEASE=2"])
    dokploy.deploy(STORE)

    text = assert_data_returns(dokploy, STORE)

    make_named_setting(dokploy, STORE, text)
    dokploy.set(STORE, variables=["RELEASE=3"])
    deploy(dokploy, STORE)
    assert files_of(dokploy, STORE, MANAGER) == ["orders"]


# Nothing starts


@slow
def test_dokploy_4057_proxy_is_down_after_a_reboot(dokploy: Dokploy) -> None:
    """The proxy lost a race with the overlay network. The replay stops it, so Docker has recorded no error."""
    dokploy.create_on_manager(App(SITE, domains=[URL], placement=[f"node.hostname=={MANAGER}"], marked=False))
    dokploy.manager.docker("stop", dokploy_scene.PROXY)
    wait_status(dokploy, URL, "ConnectionRefusedError")

    answer = ask(dokploy.lab, "trace", URL)

    assert dokploy_scene.PROXY in answer.report["message"]
    assert answer.report["fix"] == f"docker start {dokploy_scene.PROXY}"
    run_fix(dokploy.lab, answer)
    wait_status(dokploy, URL, "200")
    deploy(dokploy, SITE)


@slow
def test_dokploy_1187_worker_lacks_the_source_of_a_bind_mount(dokploy: Dokploy) -> None:
    source = "/home/uploads"
    dokploy.manager.run("mkdir", source)
    mounts, placement = [f"{source}:/uploads"], ["node.role==worker"]
    dokploy.create(App(SITE, domains=[URL], mounts=mounts, placement=placement, registry=True, marked=False))
    wait_task_error(dokploy, SITE, "bind source path does not exist")
    wait_status(dokploy, URL, "502")

    answer = ask(dokploy.lab, "why", SITE)

    assert answer.cause == "bind-source-missing"
    assert f"mkdir -p {source}" in answer.report["advice"]
    dokploy.lab.nodes[WORKER].run("mkdir", "-p", source)
    dokploy.wait_healthy(SITE)
    deploy(dokploy, SITE)


@slow
def test_caprover_573_node_id_is_that_of_a_worker_that_left(caprover: CapRover) -> None:
    manager, worker, old_id = caprover.manager, caprover.lab.nodes[WORKER], caprover.node_id(WORKER)
    caprover.create(replace(caprover.database("db", "captain--db-data"), node_id=old_id, marked=False))
    add_file(caprover, "db", WORKER, "orders")
    worker.docker("swarm", "leave")
    manager.docker("node", "rm", "--force", old_id)
    token = manager.docker("swarm", "join-token", "-q", "worker").strip()
    worker.docker("swarm", "join", "--token", token, manager.address)
    caprover.lab.wait_ready()
    wait_task_error(caprover, "db", "scheduling constraints not satisfied")

    answer = ask(caprover.lab, "why", "srv-captain--db")

    assert answer.cause == "unmet-constraint"
    run_fix(caprover.lab, answer)
    assert files_of(caprover, "db", WORKER) == ["orders"]
    make_named_setting(caprover, "db", answer.text)
    deploy(caprover, "db")
    assert files_of(caprover, "db", WORKER) == ["orders"]


# Plans


@slow
@each_platform
def test_move_needs_consent_and_outlasts_a_deploy_with_the_named_setting(platform: Platform) -> None:
    # GIVEN a database on the manager, where the platform keeps it
    platform.create_on_manager(replace(platform.database(STORE, f"{STORE}-data"), node_id=platform.node_id(MANAGER)))
    add_file(platform, STORE, MANAGER, "orders")
    container = wait_on(platform, STORE, MANAGER)

    # WHEN it is moved without consent, THEN nothing happens
    refused = run(platform.lab, "move", "--yes", STORE, WORKER)
    assert (refused.returncode, "--allow-managed" in text_of(refused)) == (2, True)
    assert wait_on(platform, STORE, MANAGER) == container

    # WHEN it is moved with consent, gets new data, and is deployed with the setting
    moved = run(platform.lab, "move", "--yes", "--allow-managed", STORE, WORKER)
    assert moved.returncode == 0
    add_file(platform, STORE, WORKER, "later")
    make_named_setting(platform, STORE, text_of(moved))
    deploy(platform, STORE)

    # THEN
    assert files_of(platform, STORE, WORKER) == ["later", "orders"]


@slow
def test_plans_for_the_manager_name_the_proxy_its_routes_and_the_built_image(dokploy: Dokploy) -> None:
    dokploy.add_sample()

    drain = text_of(run(dokploy.lab, "drain", "--plan", "--local-data=wait", MANAGER))
    reboot = text_of(run(dokploy.lab, "maintain", "--plan", "--local-data=wait", "--reboot", MANAGER))

    for plan in (drain, reboot):
        assert dokploy_scene.PROXY in plan
        assert f"{dokploy_scene.WEB}:latest" in plan
        assert "panel.lab.test" in plan
    assert all(f"{host}.lab.test" in reboot for host in ("shop", "wiki"))
    assert "no downtime" not in reboot.lower()

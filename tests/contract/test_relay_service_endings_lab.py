"""However dnet-tui, its link or an engine ends, the relay service leaves nothing. Run with ``-s`` to see the times."""

from __future__ import annotations

import asyncio
import contextlib
import secrets
import signal
import subprocess
import time
from collections.abc import Iterator, Sequence

import pytest

from backends.model.relay import NAME_PREFIX, RUN_LABEL
from tests.contract.conftest import over_tcp
from tests.lab import sample
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.images import BOX
from tests.lab.kernel import network_of
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.lab.relay import (
    CREATE,
    WORKERS,
    Client,
    assert_nothing_added,
    client,
    dnet,
    firewall,
    inventory,
    keyless_lab,
    listing,
    own_key,
    running_helpers,
    slow,
    timed,
)
from tests.unit.backends.nodes.transport.test_tls import Authority, server_context

__all__ = ["keyless_lab"]
pytestmark = pytest.mark.lab

_FOLLOW = ("events", "--follow", "--json", "--timeout=60")
_TASK = "com.docker.swarm.task.id"
overlay_is_slow = pytest.mark.parametrize("route", ["host", pytest.param("overlay", marks=slow)], indirect=True)


@pytest.fixture(scope="module")
def web_lab(keyless_lab: Lab) -> Lab:
    keyless_lab.manager.docker(*CREATE, "--name=web", "--mode=global", "--restart-delay=1s", BOX)
    return keyless_lab


@pytest.fixture
def swarm(web_lab: Lab) -> Lab:
    """A swarm with a task on each node, whose image the link borrows."""
    web_lab.settle()
    wait_for(lambda: sample.running_tasks(web_lab.manager)["web"] == len(web_lab.nodes), "web", TIMEOUT)
    return web_lab


@pytest.fixture
def route(request: pytest.FixtureRequest, swarm: Lab) -> Iterator[None]:
    with firewall(swarm, "front", "DROP") if request.param == "overlay" else contextlib.nullcontext():
        yield


def wait_until_served(lab: Lab, follower: Client, names: Sequence[str] = WORKERS, since: float | None = None) -> None:
    """Waits until events that happen on the nodes from now on are printed."""
    volume = secrets.token_hex(8)

    def has_arrived(node: LabNode) -> bool:
        if follower.has_printed(volume, f'"node":"{node.name}"'):
            return True
        node.api("POST", "/volumes/create", {"Name": volume})
        node.api("DELETE", f"/volumes/{volume}")
        return False

    timed("served", lambda: all([has_arrived(lab.nodes[name]) for name in names]), since)  # noqa: C419


@contextlib.contextmanager
def following(lab: Lab, start: str = "manager1") -> Iterator[Client]:
    """Runs dnet-tui on the node ``start``, and waits until it has reached all others."""
    with client(lab.nodes[start], *_FOLLOW) as follower:
        wait_until_served(lab, follower, [name for name in lab.nodes if name != start])
        yield follower


def access_ends(lab: Lab, since: float, names: Sequence[str] = WORKERS) -> None:
    timed("access has ended", lambda: not any(running_helpers(lab.nodes[name]) for name in names), since)


def relay_services(lab: Lab) -> set[str]:
    return {name for one in listing(lab.manager, "/services") if (name := one["Spec"]["Name"]).startswith(NAME_PREFIX)}


def crash(follower: Client, manager: LabNode) -> None:
    """Kills dnet-tui and its hubs, so that neither can clean up."""
    follower.send(signal.SIGSTOP)
    manager.docker("kill", *(one["Id"] for one in running_helpers(manager) if not one["Labels"].get(_TASK)))
    follower.send(signal.SIGKILL)


@pytest.mark.parametrize(
    ("ending", "route"),
    [
        ("SIGKILL", "overlay"),
        ("SIGSTOP", "host"),
        pytest.param("SIGKILL", "host", marks=slow),
        pytest.param("SIGINT", "host", marks=slow),
        pytest.param("SIGINT", "overlay", marks=slow),
        pytest.param("SIGSTOP", "overlay", marks=slow),
    ],
    indirect=["route"],
)
def test_signal_leaves_nothing(swarm: Lab, ending: str, route: None) -> None:
    before = inventory(swarm)
    with following(swarm) as follower:
        since = time.monotonic()
        follower.send(signal.Signals[ending])
        access_ends(swarm, since)
        assert_nothing_added(swarm, before, since)
        if ending == "SIGSTOP":
            follower.send(signal.SIGCONT)
            wait_until_served(swarm, follower)
            follower.quit()
            assert_nothing_added(swarm, before)


@pytest.mark.parametrize(
    ("node", "event", "route"),
    [
        ("manager1", "image import", "host"),
        ("manager1", "service create", "host"),
        pytest.param("manager1", "container create", "host", marks=slow),
        pytest.param("manager1", "config create", "host", marks=slow),
        pytest.param("manager1", "network create", "overlay", marks=slow),
        pytest.param("old", "image import", "host", marks=slow),
        pytest.param("current", "image import", "overlay", marks=slow),
    ],
    indirect=["route"],
)
def test_sigkill_during_the_start_leaves_nothing(swarm: Lab, node: str, event: str, route: None) -> None:
    """On a worker, the image is that of the helper container for metrics."""
    before = inventory(swarm)
    kill_at(swarm, swarm.nodes[node], event)
    since = time.monotonic()
    time.sleep(1.0)  # a request may still be in progress
    assert_nothing_added(swarm, before, since)


@pytest.mark.parametrize("event", ["image import", pytest.param("container create", marks=slow)])
async def test_sigkill_leaves_nothing_without_a_shell_on_the_manager(swarm: Lab, event: str) -> None:
    before, manager = inventory(swarm), swarm.manager
    authority = Authority(manager.folder, "ca")
    authority.issue("server")
    cert, key = authority.issue("client")
    async with contextlib.AsyncExitStack() as stack:
        with network_of(manager.pid):
            url = await stack.enter_async_context(over_tcp(str(manager.socket), server_context(authority)))
        endpoint = f"--docker=host={url},ca={authority.ca},cert={cert},key={key}"
        manager.run("docker", "--config=/home/ops/.docker", "context", "create", "tls", endpoint)
        stack.callback(manager.run, "rm", "-r", "/home/ops/.docker")
        manager.run("chown", "-R", "ops", "/home/ops/.docker")
        await asyncio.to_thread(kill_at, swarm, manager, event, ("ps", "--context=tls"))
        since = time.monotonic()
        await asyncio.sleep(1.0)
        await asyncio.to_thread(assert_nothing_added, swarm, before, since)


@slow
def test_sigkill_during_the_start_on_a_laptop_leaves_nothing(swarm: Lab) -> None:
    """The manager connects to itself, with a key that no other node accepts."""
    before, manager = inventory(swarm), swarm.manager
    with own_key(manager):
        kill_at(swarm, manager, "image import", ("ps", "-H", "ssh://ops@127.0.0.1"))
        since = time.monotonic()
        time.sleep(1.0)
        assert_nothing_added(swarm, before, since)


def kill_at(lab: Lab, node: LabNode, event: str, command: Sequence[str] = ("stats", "web", "--follow")) -> None:
    """Starts dnet-tui, and kills it when a node reports an event such as ``service create``."""
    argv = ["docker", "-H", f"unix://{node.socket}", "events", "--format={{.Type}} {{.Action}}"]
    now = time.time()
    with subprocess.Popen([*argv, f"--since={now}", f"--until={now + TIMEOUT}"], stdout=subprocess.PIPE) as events:
        try:
            with client(lab.manager, *command, "--json", "--timeout=60"):
                assert f"{event}\n".encode() in events.stdout
        finally:
            events.kill()


@pytest.mark.parametrize(
    ("fault", "route"),
    [
        ("service rm", "host"),
        pytest.param("service rm", "overlay", marks=slow),
        *(
            pytest.param(fault, route, marks=slow)
            for fault in ("drain", "cut link", "worker stopped", "manager stopped", "manager killed")
            for route in ("host", "overlay")
        ),
    ],
    indirect=["route"],
)
def test_access_ends_with_a_fault_and_returns_after_it(swarm: Lab, fault: str, route: None) -> None:
    before, manager, workers = inventory(swarm), swarm.manager, [swarm.nodes[name] for name in WORKERS]
    with following(swarm) as follower:
        tasks = {node.name: running_helpers(node)[0]["Id"] for node in workers}
        since = time.monotonic()
        if fault == "service rm":
            manager.docker("service", "rm", *relay_services(swarm))
        elif fault == "manager stopped":
            manager.shut_engine()
        elif fault == "manager killed":
            manager.kill_engine()
        for node in workers:
            if fault == "drain":
                manager.docker("node", "update", "--availability=drain", node.name)
            elif fault == "cut link":
                node.cut_link()
            elif fault == "worker stopped":
                node.restart_engine()

        def have_ended() -> bool:
            return not any(one["Id"] == tasks[node.name] for node in workers for one in running_helpers(node))

        timed("the tasks have ended", have_ended, since)
        since = time.monotonic()
        swarm.settle()
        wait_until_served(swarm, follower, since=since)
        timed("one service for each node", lambda: len(relay_services(swarm)) == len(workers), since)
        follower.quit()
    assert_nothing_added(swarm, before)


def test_a_container_that_swarm_has_forgotten_is_removed(swarm: Lab) -> None:
    def plant(node: LabNode, service: str) -> None:
        labels = (f"--label={RUN_LABEL}=gone", f"--label=com.docker.swarm.service.name={service}")
        node.docker("run", f"--name={service}", "--network=none", "--entrypoint=true", *labels, BOX)

    plant(swarm.nodes["old"], "foreign")
    before = inventory(swarm)
    for name in WORKERS:
        plant(swarm.nodes[name], f"{NAME_PREFIX}gone-1")
    forgotten = inventory(swarm) - before
    with following(swarm) as follower:
        timed("removed", lambda: not inventory(swarm) & forgotten)
        follower.quit()
    assert_nothing_added(swarm, before)
    assert swarm.nodes["old"].docker("rm", "foreign").strip() == "foreign"


@overlay_is_slow
def test_next_start_sweeps_a_crash_but_not_a_colleague(swarm: Lab, route: None) -> None:
    before = inventory(swarm)
    # GIVEN what a crash has left, which gives nobody access
    with following(swarm) as follower:
        since = time.monotonic()
        crash(follower, swarm.manager)
    access_ends(swarm, since)
    left = inventory(swarm) - before
    assert relay_services(swarm)
    # WHEN dnet-tui starts again THEN that is removed
    with following(swarm) as colleague:
        timed("swept", lambda: not inventory(swarm) & left)
        # WHEN another one starts and ends THEN the first keeps its services
        services = relay_services(swarm)
        dnet(swarm, "ps")
        timed("the other has left", lambda: relay_services(swarm) == services)
        wait_until_served(swarm, colleague)
        assert relay_services(swarm) == services
        colleague.quit()
    assert_nothing_added(swarm, before)


@slow
def test_sweep_tells_a_colleague_on_another_manager_from_a_crash(swarm: Lab) -> None:
    before, other = inventory(swarm), swarm.nodes["current"]
    swarm.manager.docker("node", "promote", other.name)
    try:
        timed("promoted", lambda: listing(other, "/nodes"))
        with following(swarm, other.name) as colleague:
            services = relay_services(swarm)
            dnet(swarm, "ps")
            wait_until_served(swarm, colleague, ["manager1", "old"])
            assert relay_services(swarm) >= services
            crash(colleague, other)
        with following(swarm) as follower:
            timed("swept", lambda: not relay_services(swarm) & services)
            follower.quit()
    finally:
        swarm.manager.docker("node", "demote", other.name)
        timed("demoted", lambda: not listing(other, "/info")["Swarm"]["ControlAvailable"])
    assert_nothing_added(swarm, before)


@slow
def test_a_node_that_joins_later_is_served(swarm: Lab) -> None:
    before, manager, late = inventory(swarm), swarm.manager, swarm.nodes["current"]
    late.docker("swarm", "leave")
    manager.docker("node", "rm", "--force", late.name)
    with client(manager, *_FOLLOW) as follower:
        wait_until_served(swarm, follower, ["old"])
        token = manager.docker("swarm", "join-token", "-q", "worker").strip()
        late.docker("swarm", "join", "--token", token, manager.address)
        wait_until_served(swarm, follower)
        follower.quit()
    assert_nothing_added(swarm, before)

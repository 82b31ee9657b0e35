"""The relay service on real engines: the contract of links, firewalls, strangers, and the images that it borrows."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import os
import socket
import subprocess
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import asyncssh
import pytest

from backends.cluster.swarm import SwarmCluster
from backends.engine.client import SdkEngine
from backends.model import Kind
from backends.model.access.relay_service import RelayPlan, RelayPolicy, Route, ViaSwarm
from backends.model.api import Capability, Interest, NodeLink
from backends.nodes.relay import specs
from backends.util.errors import BackendError, Unreachable
from tests.contract import test_link_contract as contract
from tests.contract.test_swarm_lab import id_of, live, until
from tests.lab import images, sample
from tests.lab import lab as labs
from tests.lab.images import BOX, Image
from tests.lab.lab import Lab
from tests.lab.node import CommandError, LabNode
from tests.lab.registry import ADDRESS, registry
from tests.lab.relay import (
    CREATE,
    WORKERS,
    assert_nothing_added,
    firewall,
    inventory,
    keyless_lab,
    listing,
    running_helpers,
    slow,
    timed,
)
from tests.lab.spec import LabSpec, NodeSpec
from tests.lab.ssh import sockets_in
from tests.lab.swarm import opened

__all__ = ["keyless_lab"]
pytestmark = pytest.mark.lab

#: Gets the spec of a service before it is created, and may change it.
Hook = Callable[[Any], Awaitable[None]]


@pytest.fixture(scope="module", autouse=True)
def _nothing_is_left(keyless_lab: Lab) -> Iterator[None]:
    """Checks once for all tests, since an engine takes seconds to remove a task. The tests load and pull images."""
    before = inventory(keyless_lab)
    yield
    assert_nothing_added(keyless_lab, before | {name for name in inventory(keyless_lab) if name.startswith("image ")})


@contextlib.asynccontextmanager
async def swarm(lab: Lab, *, image: str = BOX, first_service: Hook | None = None) -> AsyncIterator[SwarmCluster]:
    """Opens the cluster without contacting the workers. Afterwards, waits until its containers have ended."""
    hooks = [first_service] if first_service else []

    class Hooked(SdkEngine):
        async def call(self, method: str, path: str, **options: Any) -> Any:
            if path == "/services/create" and hooks:
                await hooks.pop()(options["body"])
            return await super().call(method, path, **options)

    policy = RelayPolicy(ViaSwarm.ASK, image=image)
    nodes = Interest(kinds=frozenset({Kind.NODE}))
    async with opened(lab, interest=nodes, engine_for=Hooked, relay=policy, keys=False) as (cluster, _):
        await until(lambda: len(cluster.snapshot.nodes) == len(lab.nodes), "the nodes")
        yield cluster
    await asyncio.to_thread(timed, "access has ended", lambda: not any(map(running_helpers, lab.engines)))


async def consent(cluster: SwarmCluster, *names: str) -> tuple[RelayPlan, ...]:
    plans = await cluster.relay_service.plan(id_of(cluster.snapshot, name) for name in names)
    cluster.relay_service.start(plans)
    return plans


async def serve(cluster: SwarmCluster, *names: str) -> dict[str, Route]:
    """Starts the link, and returns each node's route."""
    await consent(cluster, *names)
    print(f"served in {await until(lambda: live(cluster, *names), 'the relay service'):.1f} s")
    return {name: relay_of(cluster, name).route for name in names}


def relay_of(cluster: SwarmCluster, name: str) -> Any:
    return cluster.access_status(id_of(cluster.snapshot, name)).relay


#: The task of a route that was given up ends at any moment, so a container that is gone is no error.
_LISTENERS = """\
ss -Hltnu
for id; do
  if pid=$(docker inspect -f '{{.State.Pid}}' "$id") && [ -e "/proc/$pid/ns/net" ]; then
    nsenter -t "$pid" -n ss -Hltnu && checked=1 || [ ! -e "/proc/$pid/ns/net" ]
  fi
done
[ "$checked" ]
"""


def open_ports(node: LabNode) -> set[str]:
    """The ports that are open in a node's own network, and in those of its relay tasks and helper containers."""
    helper_ids = [helper["Id"] for helper in running_helpers(node)]
    addresses = {line.split()[4] for line in node.run("sh", "-ec", _LISTENERS, "sh", *helper_ids).splitlines()}
    # Docker's DNS server listens on the loopback interface of a container.
    return {address.rpartition(":")[2] for address in addresses if not address.startswith("127.0.0.11:")}


# -- the contract of links ----------------------------------------------------------------------------------


@pytest.mark.parametrize("route", Route)
async def test_link_contract(keyless_lab: Lab, route: Route) -> None:
    lab = keyless_lab
    checks = [
        check
        for name, check in vars(contract).items()
        if name.startswith("test_") and {"engine", "link"} & inspect.signature(check).parameters.keys()
    ]
    checks.sort(key=lambda check: check is contract.test_link_can_be_reopened_and_closed_twice)

    async def check_all(cluster: SwarmCluster, node: LabNode) -> None:
        await asyncio.to_thread(node.docker, "run", "-d", "--name=shell", "--network=none", BOX)
        try:
            engine: Any = await cluster.engine_at(id_of(cluster.snapshot, node.name))
            link: NodeLink = engine.link
            assert not any(link.lacks(one) for one in (Capability.COMMANDS, Capability.TCP))
            values = {"engine": engine, "link": link, "make_socket": sockets_in(node.pid)}
            for check in checks:
                if check is checks[-1]:
                    assert await asyncio.to_thread(open_ports, node) <= {"22", "4789", "7946"}
                await check(*(values[name] for name in inspect.signature(check).parameters))
        finally:
            await asyncio.to_thread(node.api, "DELETE", "/containers/shell?force=1")
            await asyncio.to_thread(node.docker, "volume", "rm", "-f", "through-the-link")

    with firewall(lab, "host", "REJECT") if route is Route.OVERLAY else contextlib.nullcontext():
        async with swarm(lab) as cluster:
            assert await serve(cluster, *WORKERS) == dict.fromkeys(WORKERS, route)
            async with asyncio.TaskGroup() as group:
                for name in WORKERS:
                    group.create_task(check_all(cluster, lab.nodes[name]))


@pytest.mark.parametrize(
    ("place", "verdict", "walled"),
    [
        ("front", "DROP", "old"),
        pytest.param("front", "REJECT", "current", marks=slow),
        pytest.param("host", "DROP", "current", marks=slow),
        pytest.param("host", "REJECT", "old", marks=slow),
    ],
)
async def test_route_is_chosen_per_node(keyless_lab: Lab, place: Any, verdict: Any, walled: str) -> None:
    with firewall(keyless_lab, place, verdict, [walled]):
        async with swarm(keyless_lab) as cluster:
            assert await serve(cluster, *WORKERS) == {**dict.fromkeys(WORKERS, Route.HOST), walled: Route.OVERLAY}
            assert (await cluster.run(id_of(cluster.snapshot, walled), "hostname")).stdout == f"{walled}\n".encode()


# -- nobody else gets in ------------------------------------------------------------------------------------


def other_key() -> str:
    return asyncssh.generate_private_key("ecdsa-sha2-nistp256").export_public_key().decode().strip()


@pytest.mark.parametrize("wrong", ["client key", "host key", "node"])
async def test_wrong_identity_is_refused(keyless_lab: Lab, wrong: str) -> None:
    async def falsify(service: Any) -> None:
        task = service["TaskTemplate"]
        command = task["ContainerSpec"]["Command"]
        if wrong == "client key":
            command[-6] = other_key()
        elif wrong == "host key":
            command[-8] = f"echo '{specs.HOST_KEY}{other_key()}'; exec >/dev/null\n{command[-8]}"
        else:
            task["Placement"]["Constraints"] = ["node.hostname==current"]

    # GIVEN a first task that accepts another key, has another key than the announced one, or runs on another node
    async with swarm(keyless_lab, first_service=falsify) as cluster:
        node_id = id_of(cluster.snapshot, "old")
        await consent(cluster, "old")
        # THEN neither the engine nor commands are served by it
        with pytest.raises(Unreachable) as refusal:
            await cluster.engine_at(node_id)
        print(refusal.value)
        assert ("refused dnet-tui's key" in str(refusal.value)) == (wrong == "client key")
        with contextlib.suppress(BackendError):
            assert (await cluster.run(node_id, "hostname")).stdout == b"old\n"
        if wrong == "node":  # as with SSH, a wrong engine is not contacted again until the link is started anew
            await cluster.relay_service.end()
            await consent(cluster, "old")
        # THEN the next task serves the node
        await until(lambda: live(cluster, "old"), "the next task")
        assert (await cluster.run(node_id, "hostname")).stdout == b"old\n"


#: An sshd that connects to $1 port $2, sends the name $3, and would accept the client's key $4.
_IMPOSTOR = """\
echo "$4" >/run/impostor; exec 3<>"/dev/tcp/$1/$2"; echo "$3" >&3; echo connected
exec /usr/sbin/sshd -i -e -o LogLevel=DEBUG -o AuthorizedKeysFile=/run/impostor -o StrictModes=no <&3 >&3
"""


async def test_early_strangers_neither_get_in_nor_block_the_node(keyless_lab: Lab) -> None:
    outsider, stack = keyless_lab.nodes["current"], contextlib.ExitStack()
    unnamed: list[socket.socket] = []
    impostors: list[subprocess.Popen[str]] = []
    names: list[str] = []

    def arrive(service: Any) -> None:
        """Strangers who have read the service's spec connect before its task exists."""
        public, address, port, token = service["TaskTemplate"]["ContainerSpec"]["Command"][-6:-2]
        names.append(service["Name"])

        def call(data: bytes) -> socket.socket:
            caller = stack.enter_context(sockets_in(outsider.pid)(socket.AF_INET, socket.SOCK_STREAM, 0))
            caller.settimeout(60)
            caller.connect((address, int(port)))
            caller.sendall(data)
            return caller

        unnamed.extend(map(call, (b"GET /containers/json HTTP/1.0\r\n\r\n", b"\xff\x00" * 999, *[b""] * 400)))
        for rest in (b"SSH-2.0-x\r\n" + b"\xff" * 999, *[b""] * 20):
            call(f"{token}\n".encode() + rest)
        argv = outsider.enter(["bash", "-ec", _IMPOSTOR, "bash", address, port, token, public])
        impostors.append(subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        assert impostors[0].stdout.readline() == "connected\n"

    with stack:
        async with swarm(keyless_lab, first_service=lambda spec: asyncio.to_thread(arrive, spec)) as cluster:
            # THEN the node's first task is accepted
            assert await serve(cluster, "old") == {"old": Route.HOST}
            assert relay_of(cluster, "old").service == names[0]
            # THEN the impostor is turned away while the link is up, and without a login
            _, log = await asyncio.to_thread(impostors[0].communicate, timeout=60)
            assert "Local version string" in log
            assert "userauth" not in log
            assert (await cluster.run(id_of(cluster.snapshot, "old"), "hostname")).stdout == b"old\n"
        # THEN callers without the name have not received a byte
        for caller in unnamed:
            with contextlib.suppress(ConnectionResetError):
                assert caller.recv(1) == b""


# -- the borrowed image -------------------------------------------------------------------------------------


def hostile_image(etc: str) -> Image:
    """An image in which every dynamically linked program crashes: it preloads a library that has been cut short."""
    layer = images.full_layer()
    library = next(path for path in images.libraries(images.which("bash")) if "libtinfo" in path)
    layer.files["trap/library.so"] = (0o755, Path(library).read_bytes()[:4096])
    layer.files["trap/ld.so.preload"] = (0o644, b"/trap/library.so\n")
    layer.files["trap/passwd"] = (0o644, b"root:x:7:7::/trap:/bin/false\n")
    for name in ("trap/script", "usr/bin/ssh-keygen", "usr/sbin/sshd"):
        layer.files[name] = (0o755, b"#!/bin/sh\nexit 99\n")
    if etc == "symlink":
        layer.files = {name: file for name, file in layer.files.items() if not name.startswith("etc/")}
        layer.links["etc"] = "trap"
    else:
        layer.links["etc/ld.so.preload"] = "/trap/ld.so.preload"
    config = {
        "Entrypoint": ["/trap/script"],
        "Cmd": ["argument"],
        "User": "1234:1234",
        "WorkingDir": "/trap",
        "StopSignal": "SIGCONT",
        "Volumes": {"/usr/bin": {}, "/trap": {}},
        "Healthcheck": {"Test": ["CMD", "/trap/script"], "Interval": 10**8, "Retries": 1},
    }
    variables = ("LD_PRELOAD=/trap/library.so", "LD_AUDIT=/trap/library.so", "BASH_ENV=/trap/script", "TRAP=1")
    return Image(f"lab/hostile:{etc}", [layer], config, variables)


@pytest.mark.parametrize("etc", ["directory", pytest.param("symlink", marks=slow)])
async def test_hostile_image_changes_nothing(keyless_lab: Lab, etc: str) -> None:
    image, workers = hostile_image(etc), [keyless_lab.nodes[name] for name in WORKERS]
    archive = images.cached(f"hostile-{etc}", [Path(__file__)], lambda: [image])
    for node in workers:
        node.docker("load", "-qi", str(archive))
    # GIVEN that the image's variables are fatal, and so is its /etc/ld.so.preload
    for options in [(), ("-e", "LD_PRELOAD=", "-e", "LD_AUDIT=", "-e", "BASH_ENV=")] if etc == "directory" else []:
        with pytest.raises(CommandError, match="exit 135"):
            workers[0].docker("run", "--rm", "--network=none", "--entrypoint=bash", *options, image.tag, "-c", ":")
    # WHEN it is borrowed THEN the link works, with none of its files or variables
    async with swarm(keyless_lab, image=image.tag) as cluster:
        await serve(cluster, *WORKERS)
        for node in workers:
            (task,) = running_helpers(node)
            assert relay_of(cluster, node.name).image == image.tag
            state = listing(node, f"/containers/{task['Id']}/json")["State"]
            assert "Health" not in state
            sshd = node.run("pgrep", "-P", str(state["Pid"]), "sshd").strip()
            for pid, program in ((state["Pid"], "/bin/bash"), (sshd, "/usr/sbin/sshd")):
                assert "trap" not in node.run("cat", f"/proc/{pid}/environ", f"/proc/{pid}/maps").lower()
                node.run("cmp", f"/proc/{pid}/exe", program)


@contextlib.contextmanager
def registries(lab: Lab) -> Iterator[list[str]]:
    """Gives each worker a registry with the tag ``1``, and yields the list of all requests."""
    requests: list[str] = []
    with contextlib.ExitStack() as stack:
        for name in WORKERS:
            stack.enter_context(registry(lab.nodes[name], requests))("1", "text")
        yield requests


async def test_pinned_image_is_not_pulled(keyless_lab: Lab) -> None:
    lab, tag = keyless_lab, f"{ADDRESS}/pinned:1"
    of_service = urlencode({"filters": '{"service": ["pinned"]}'})

    def have_moved() -> bool:
        return not any(task["Status"]["State"] == "running" for task in listing(lab.manager, f"/tasks?{of_service}"))

    with registries(lab) as requests:
        # GIVEN a service whose image is pinned by digest
        for name in WORKERS:
            lab.nodes[name].docker("pull", "-q", tag)
        digest = listing(lab.nodes["old"], f"/images/{tag}/json")["RepoDigests"][0].partition("@")[2]
        sleep = f"--mount=type=bind,src={images.which('busybox')},dst=/sleep"
        options = ("--name=pinned", "--mode=global", "--constraint=node.role==worker", "--stop-signal=KILL", sleep)
        lab.manager.docker(*CREATE, *options, f"{tag}@{digest}", "/sleep", "999")
        try:
            timed("tasks", lambda: sample.running_tasks(lab.manager)["pinned"] == len(WORKERS))
            requests.clear()
            # THEN the link borrows it rather than relay_image, and no node asks its registry
            async with swarm(lab) as cluster:
                plans = await consent(cluster, *WORKERS)
                assert {(plan.image, plan.may_pull) for plan in plans} == {(f"{tag}@{digest}", False)}
                await until(lambda: live(cluster, *WORKERS), "the relay service")
                # WHEN its tasks have moved away, and the link is lost THEN it returns, with the image's ID
                await asyncio.to_thread(
                    lab.manager.docker, "service", "update", "-d", "--constraint-add=node.id==x", "pinned"
                )
                await asyncio.to_thread(timed, "moved", have_moved)
                await asyncio.to_thread(lab.manager.docker, "service", "rm", relay_of(cluster, "old").service)
                await until(lambda: relay_of(cluster, "old").image.startswith("sha256:"), "the image's ID")
                await until(lambda: relay_of(cluster, "old").phase == "up", "the next task")
            assert requests == []
        finally:
            lab.manager.docker("service", "rm", "pinned")
            timed("no tasks", lambda: "pinned:1" not in str(listing(lab.manager, "/tasks")))


async def test_relay_image_serves_a_node_without_tasks(keyless_lab: Lab) -> None:
    async with swarm(keyless_lab, image="") as cluster:
        (plan,) = await consent(cluster, "old")
        assert (plan.problem, "relay_image" in plan.hint) == ("has no known image to run the relay task from", True)
    tag = f"{ADDRESS}/small:1"
    with registries(keyless_lab) as requests:
        async with swarm(keyless_lab, image=tag) as cluster:
            assert {(plan.image, plan.may_pull) for plan in await consent(cluster, *WORKERS)} == {(tag, True)}
            await until(lambda: live(cluster, *WORKERS), "the relay service")
            assert any("/small/manifests/" in path for path in requests)


async def test_nodes_that_cannot_be_served_give_their_reason(keyless_lab: Lab) -> None:
    lab, bare = keyless_lab, keyless_lab.nodes["current"]
    # GIVEN a drained node, and one whose sshd is hidden by a whiteout
    layers = "lowerdir=/usr/sbin,upperdir=/run/upper,workdir=/run/work"
    bare.run("sh", "-ec", "mkdir /run/upper /run/work; mknod /run/upper/sshd c 0 0")
    bare.run("mount", "-t", "overlay", "-o", layers, "overlay", "/usr/sbin")
    lab.manager.docker("node", "update", "--availability=drain", "old")
    try:
        async with swarm(lab) as cluster:
            await consent(cluster, *WORKERS)
            for name, reason, hint in (("old", "is drained", "active"), ("current", "has no sshd", "openssh-server")):
                with pytest.raises(Unreachable, match=reason) as failure:
                    await cluster.engine_at(id_of(cluster.snapshot, name))
                assert (relay_of(cluster, name).reason, hint in failure.value.hint) == (reason, True)
            # WHEN the drained node is active again THEN it is served
            lab.manager.docker("node", "update", "--availability=active", "old")
            await until(lambda: live(cluster, "old"), "the active node")
    finally:
        bare.run("umount", "-l", "/usr/sbin")
        lab.settle()


@slow
async def test_default_init_and_a_full_address_pool() -> None:
    # GIVEN a manager that starts containers with an init process, and an address pool with one free subnet
    nodes = (NodeSpec("manager1", role="manager", engine_options=("--init",)), NodeSpec("old", engine="old"))
    with labs.borrowed(LabSpec(f"relay-pool-{os.getpid()}", nodes, swarm=False, sample=False)) as lab:
        manager = lab.manager
        manager.docker("swarm", "init", "--advertise-addr", manager.address, "--default-addr-pool=10.20.0.0/23")
        token = manager.docker("swarm", "join-token", "-q", "worker").strip()
        lab.nodes["old"].docker("swarm", "join", "--token", token, manager.address)
        manager.docker("network", "create", "-d", "overlay", "last")
        with firewall(lab, "front", "DROP", ["old"]):
            async with swarm(lab) as cluster:
                await consent(cluster, "old")
                with pytest.raises(Unreachable, match="no free subnet"):
                    await cluster.engine_at(id_of(cluster.snapshot, "old"))
                # WHEN a subnet is freed THEN the link starts
                await asyncio.to_thread(manager.docker, "network", "rm", "last")
                await until(lambda: live(cluster, "old"), "the relay service")

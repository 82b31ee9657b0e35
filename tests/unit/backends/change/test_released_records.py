"""What 1.0.4 left behind when it was killed is still read, finished and undone.

That release wrote the records and the swarm's state itself. ``tests/released/scenarios.py`` defines each point.
"""

from __future__ import annotations

import contextlib
import functools
import json
import lzma
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from backends.demo import host as demo_host
from tests.needs import needs_compose, needs_docker
from tests.released import state
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, MANAGER, NEW, OLD, OTHER

#: The labels that may outlast a change, without ``dnet-tui.``.
_LASTING_LABELS = {"pinned", "data.tables"}
ONLY_FINISHED, ONLY_UNDONE = "can only be finished", "can only be undone"
NOT_REPLACED = "No data has been replaced yet. Run dnet-tui recover undo"


@dataclass(frozen=True)
class Running:
    """A service with one replica for each of ``nodes``. Without any, its one replica waits for a node."""

    nodes: tuple[str, ...]
    pin: str = ""
    env: tuple[str, ...] = ()
    ports: tuple[int, ...] = ()
    is_confined: bool = False


@dataclass(frozen=True)
class End:
    """The state after a recovery."""

    services: dict[str, Running]
    data: dict[str, dict[str, bytes]] = field(default_factory=dict)
    """The content of the only volume, by node."""
    drained: tuple[str, ...] = (MANAGER,)
    files: tuple[str, ...] = ()
    """The files in the working directory."""
    patched: tuple[str, ...] = ()
    """The nodes on which the recovery ran the maintenance command."""
    rebooted: tuple[str, ...] = ()
    """The nodes that the recovery rebooted."""
    ingress: str = "10.0.0.0/24"
    containers: tuple[tuple[str, str, tuple[str, ...]], ...] = ()
    """The state, restart policy and networks of each container of a Compose project."""


V1, V2 = ("V=1",), ("V=2",)
DB, PINNED_DB, MOVED_DB = Running((HOME,), env=V1), Running((HOME,), HOME, V1), Running((OTHER,), OTHER, V1)
WEB, LEFT_WEB = Running((HOME,), ports=(8080,)), Running((OTHER,), ports=(8080,))
AT_HOME, COPIED = {HOME: OLD}, {HOME: OLD, OTHER: OLD}

MOVED = End({"db": MOVED_DB, "app": Running((OTHER,), OTHER)}, COPIED)
NOT_MOVED = End({"db": DB, "app": Running((HOME,))}, AT_HOME)
RETURNED = replace(NOT_MOVED, data=COPIED)
NOT_BACKED_UP = End({"db": DB}, AT_HOME)
BACKED_UP = replace(NOT_BACKED_UP, files=("db.tar",))
RESTORED = End({"db": PINNED_DB}, AT_HOME, files=("db.tar",))
NOT_RESTORED = End({"db": replace(DB, env=V2)}, {HOME: NEW}, files=("db.tar",))
DRAINED = End({"db": Running((), env=V1, is_confined=True), "web": LEFT_WEB}, AT_HOME, (MANAGER, HOME))
DRAINED_WITH_DATA = End({"db": MOVED_DB, "web": LEFT_WEB}, COPIED, (MANAGER, HOME))
NOT_DRAINED = End({"db": DB, "web": WEB}, AT_HOME)
ACTIVATED = End({"db": DB, "web": LEFT_WEB}, AT_HOME)
MAINTAINED = replace(NOT_DRAINED, patched=(OTHER,), rebooted=(OTHER,))
UPDATED = End(dict.fromkeys(("app", "web"), Running((OTHER,), env=V2)))
NOT_UPDATED = End({"app": Running((OTHER,), env=V1), "web": Running((HOME,), env=V1)})
DEPLOYED = End(dict.fromkeys(("shop_app", "shop_web"), Running((OTHER,), env=V2)), files=("compose.yaml",))
NOT_DEPLOYED = replace(DEPLOYED, services=dict.fromkeys(DEPLOYED.services, Running((OTHER,), env=V1)))
NOT_TAKEN_OVER = End({}, {MANAGER: OLD}, (), ("compose.yaml",), containers=(("running", "always", ("shop_default",)),))
TAKEN_OVER = replace(
    NOT_TAKEN_OVER, services={"shop_db": Running((MANAGER,), MANAGER)}, containers=(("exited", "no", ()),)
)

#: The result of finishing and of undoing each point. A text is a part of the refusal.
RESULTS = {
    "move-stopping": (MOVED, NOT_MOVED),
    "move-staged": (MOVED, NOT_MOVED),
    "move-installed": (MOVED, RETURNED),
    "move-switching": (MOVED, RETURNED),
    "move-starting": (MOVED, RETURNED),
    "move-started": (MOVED, MOVED),  # the copy is in use, so an undo would lose its new writes
    "move-committed": (MOVED, ONLY_FINISHED),
    "move-returning": (ONLY_UNDONE, RETURNED),
    "backup-reading": (NOT_BACKED_UP, NOT_BACKED_UP),
    "backup-starting": (BACKED_UP, BACKED_UP),
    "restore-staging": (NOT_REPLACED, NOT_RESTORED),
    "restore-parked": (NOT_REPLACED, NOT_RESTORED),
    "restore-committed": (RESTORED, ONLY_FINISHED),
    "restore-swapping": (RESTORED, ONLY_FINISHED),
    "restore-swapped": (RESTORED, ONLY_FINISHED),
    "drain-confined": (DRAINED, NOT_DRAINED),
    "drain-surged": (DRAINED, NOT_DRAINED),
    "drain-emptying": (DRAINED, ACTIVATED),
    "drain-move-staged": (DRAINED_WITH_DATA, NOT_DRAINED),
    "drain-move-committed": (DRAINED_WITH_DATA, ONLY_FINISHED),
    "activate-starting": (ACTIVATED, ONLY_FINISHED),
    "rebalance-surged": (End({"web": Running((HOME, HOME, OTHER, OTHER))}),) * 2,  # Swarm scales the fuller node down
    "maintain-draining": (replace(MAINTAINED, patched=(HOME, OTHER), rebooted=(HOME, OTHER)), NOT_DRAINED),
    "maintain-running": (replace(MAINTAINED, rebooted=(HOME, OTHER)), ACTIVATED),
    "maintain-rebooted": (MAINTAINED, ACTIVATED),
    "maintain-activating": (MAINTAINED, ACTIVATED),
    "maintain-checking": (MAINTAINED, ACTIVATED),
    "maintain-second-node": (MAINTAINED, NOT_DRAINED),
    "batch-unanswered": (UPDATED, NOT_UPDATED),
    "batch-half": (UPDATED, NOT_UPDATED),
    "stack-half": (DEPLOYED, NOT_DEPLOYED),
    "ingress-removed": (End({"web": LEFT_WEB}, ingress="10.9.0.0/24"), End({"web": LEFT_WEB})),
    "takeover-stopped": (TAKEN_OVER, NOT_TAKEN_OVER),
    "takeover-deployed": (TAKEN_OVER, NOT_TAKEN_OVER),
}
#: Finishing a deploy reads the file again.
_NEEDS_TO_FINISH = {"stack-half": needs_docker, "takeover-stopped": needs_compose, "takeover-deployed": needs_compose}


@functools.cache
def points():
    with lzma.open(Path(state.__file__).with_name("1.0.4.json.xz")) as file:
        return json.load(file)["points"]


class Released:
    """A ``SmallSwarm`` as 1.0.4 left it. That process ran on this machine, and has ended."""

    def __init__(self, swarm, point, monkeypatch):
        self.swarm, self.world, self._point, self._patched = swarm, swarm.world, point, []
        self._work, self._unfinished = swarm.folder / "work", swarm.folder / "unfinished"
        monkeypatch.setattr("backends.util.processes._process_table", lambda: state.PROCESS_TABLE)
        monkeypatch.setattr(demo_host, "_respond", functools.partial(self._respond, demo_host._respond))
        # A drain locks services for one step only. Without its record, those dead locks stay, and block nothing.
        is_draining = any(_own_labels(node["Spec"]) & {"maintenance"} for node in self.world.nodes.values())
        self._locks_of_a_step = swarm.locks() & {"service db", "service web"} if is_draining else set()
        self._work.mkdir()
        for name, content in state.as_bytes(point["files"]).items():
            (self._work / name).write_bytes(content)

    def write_record(self):
        """Only the working directory in it is replaced."""
        self._locks_of_a_step = set()
        self._unfinished.mkdir(0o700)
        ((name, content),) = state.as_bytes(self._point["unfinished"]).items()
        (self._unfinished / name).write_bytes(content.replace(state.FOLDER.encode(), bytes(self._work)))

    def records(self):
        return [path.name for path in self._unfinished.glob("*.json")]

    def _respond(self, respond, world, host, operation, job, command=""):
        if command and job not in host.jobs:
            self._patched.append(host.name)
        return respond(world, host, operation, job, command)

    def _running(self, name):
        spec, nodes = self.swarm.spec(name), tuple(sorted(self.swarm.nodes(name)))
        template, labels = spec["TaskTemplate"], _own_labels(spec)
        constraints = [*template.get("Placement", {}).get("Constraints", ())]
        if is_confined := "confined" in labels:
            constraints.remove(f"node.id=={self.world.hosts[HOME].node_id}")
        assert self.swarm.replicas(name) == max(1, len(nodes))
        assert labels <= _LASTING_LABELS | {"confined"}
        return Running(
            nodes,
            ",".join(constraints).removeprefix("node.hostname=="),
            tuple(template["ContainerSpec"].get("Env") or ()),
            tuple(port["PublishedPort"] for port in spec.get("EndpointSpec", {}).get("Ports") or ()),
            is_confined,
        )

    def labels_of_a_rollback(self):
        """Returns the temporary labels that rolling the services back would add."""
        specs = ((each.get("PreviousSpec") or {}, each["Spec"]) for each in self.world.services.values())
        return {label for old, new in specs for label in _own_labels(old) - _own_labels(new)} - _LASTING_LABELS

    def end(self):
        """Describes the present state, and checks that nothing temporary is left."""
        swarm, hosts, recorded = self.swarm, self.world.hosts, self._point["swarm"]["hosts"]
        assert not self.records()
        assert swarm.locks() <= self._locks_of_a_step
        for name, host in hosts.items():
            assert not host.staged
            assert swarm.availability(name) != "pause"
            assert _own_labels(self.world.find("node", name)["Spec"]) <= _LASTING_LABELS
        names = (service["Spec"]["Name"] for service in self.world.services.values())
        return End(
            {name: self._running(name) for name in names},
            {name: host.data.get(volume) for name, host in hosts.items() for volume in host.volumes},
            tuple(name for name in hosts if swarm.availability(name) == "drain"),
            tuple(sorted(path.name for path in self._work.iterdir())),
            tuple(self._patched),
            tuple(name for name, host in hosts.items() if host.booted != recorded[name]["booted"]),
            self.world.find("network", "ingress")["IPAM"]["Config"][0]["Subnet"],
            tuple(_described(each) for each in hosts[MANAGER].containers.values() if each["Name"] == "/shop-db-1"),
        )


def _own_labels(spec):
    return {label.removeprefix("dnet-tui.") for label in spec.get("Labels") or () if label.startswith("dnet-tui.")}


def _described(container):
    policy, networks = container["HostConfig"]["RestartPolicy"], container["NetworkSettings"]["Networks"]
    return container["State"]["Status"], policy["Name"], tuple(networks)


@pytest.fixture
async def load(tmp_path, monkeypatch):
    async def load(name):
        def serve(scene, serve=small_swarm.FakeServer, **options):
            state.load(scene.world, points()[name]["swarm"])
            return serve(scene, **options)

        monkeypatch.setattr(small_swarm, "FakeServer", serve)
        swarm = await stack.enter_async_context(small_swarm.small_swarm(tmp_path, monkeypatch))
        return Released(swarm, points()[name], monkeypatch)

    async with contextlib.AsyncExitStack() as stack:
        yield load


def _cases():
    for name, (finished, undone) in RESULTS.items():
        yield pytest.param(name, False, finished, id=f"{name}-finish", marks=_NEEDS_TO_FINISH.get(name, ()))
        yield pytest.param(name, True, undone, id=f"{name}-undo")


def test_every_recorded_change_has_an_expected_result():
    assert {name for name, point in points().items() if point["unfinished"]} == RESULTS.keys()


@pytest.mark.parametrize(("name", "undo", "expected"), [*_cases()])
async def test_an_interrupted_change_is_recovered(load, name, undo, expected):
    released = await load(name)
    released.write_record()
    if isinstance(expected, str):
        assert expected in await released.swarm.recovery(undo=undo)
        assert released.records() == [*points()[name]["unfinished"]]
    else:
        result = await released.swarm.recover(undo=undo)
        assert result.ok, result.text
        assert released.end() == expected
        assert not released.labels_of_a_rollback()


@pytest.mark.parametrize(
    ("name", "line", "expected"),
    [
        ("drained", f"activate {HOME}", ACTIVATED),
        ("maintain-draining", f"activate {HOME}", NOT_DRAINED),
        ("stopped", "start shop", DEPLOYED),
    ],
    ids=["drained", "maintain-draining", "stopped"],
)
async def test_the_labels_are_understood_without_a_record(load, name, line, expected):
    released = await load(name)
    await released.swarm.do(line)
    assert released.end() == expected

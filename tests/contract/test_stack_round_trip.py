"""Generated stacks on a real engine: a second deploy writes nothing, and a written file recreates them elsewhere.

``DNET_STACK_SEEDS=200`` tries that many stacks, and ``DNET_STACK_CLI`` names the folder of another docker CLI.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from backends.change.cli.environment import CommandEnvironment, requires_newer_api
from backends.change.line import parse_line
from backends.change.service.defaults import normalized
from backends.change.stack.compile import deploy
from backends.change.stack.export import compose_file
from backends.change.stack.requests import StackDeploy
from backends.change.steps import Lookup, Recorder
from backends.model import STACK_LABEL
from backends.model.spec import nested
from tests.contract.conftest import connectable
from tests.contract.stack_generator import StackGenerator
from tests.lab import lab as labs
from tests.lab.engine_api import wait_for
from tests.lab.fixtures import require_lab
from tests.lab.lab import Lab
from tests.lab.spec import LabSpec, NodeSpec

pytestmark = pytest.mark.lab

SEEDS = range(int(os.environ.get("DNET_STACK_SEEDS", "3")))
ENV = ("TaskTemplate", "ContainerSpec", "Env")
PATH = os.pathsep.join(filter(None, (os.environ.get("DNET_STACK_CLI"), os.environ["PATH"])))


class Stack:
    """A stack in the lab, handled with the docker CLI, and the external objects that it uses."""

    def __init__(self, lab: Lab, name: str, folder: Path) -> None:
        self._manager, self.name, self.folder = lab.manager, name, folder
        self.variables: dict[str, str] = {}

    def docker(self, *args: str) -> str:
        environ = {"PATH": PATH, "DOCKER_HOST": f"unix://{self._manager.socket}", **self.variables}
        result = subprocess.run(["docker", *args], env=environ, cwd=self.folder, capture_output=True, text=True)
        assert result.returncode == 0, result.stderr
        return result.stdout

    def deploy(self, file: str) -> None:
        self.docker("stack", "deploy", "--resolve-image", "never", "-c", file, self.name)

    def _list(self, collection: str) -> Any:
        return self._manager.api("GET", f"/{collection}")

    def _own(self, collection: str) -> list[Any]:
        return [
            item
            for item in self._list(collection)
            if nested(item.get("Spec", item), "Labels", STACK_LABEL) == self.name
        ]

    def remove(self) -> None:
        for collection in ("services", "configs", "networks"):
            for item in self._own(collection):
                self._manager.api("DELETE", f"/{collection}/{item.get('ID') or item['Id']}")
        wait_for(lambda: not self._own("networks"), "the networks to go", 30)

    def state(self) -> dict[str, Any]:
        """Services, and the networks and configs that they use, with names in place of IDs."""
        names = {item["ID"]: item["Spec"]["Name"] for item in (*self._list("configs"), *self._list("secrets"))}
        for service in self._own("services"):  # no list shows the swarm's IDs of the predefined networks
            for attached in nested(service, "Spec", "TaskTemplate", "Networks") or ():
                names[attached["Target"]] = self._list(f"networks/{attached['Target']}")["Name"]
        state = {item["Spec"]["Name"]: _comparable(normalized(item["Spec"]), names) for item in self._own("services")}
        used = repr(state)
        for config in self._own("configs"):
            if repr(config["Spec"]["Name"]) in used:
                state[f"config {config['Spec']['Name']}"] = config["Spec"]
        for network in self._own("networks"):
            subnets = [pool["Subnet"] for pool in network["IPAM"]["Config"] or () if pool["Subnet"].startswith("172.")]
            settings = [network[key] for key in ("Driver", "Attachable", "Internal", "Labels")]
            state[f"network {network['Name']}"] = (settings, network["Options"].get("note"), subnets)
        return state

    async def planned_writes(self, engine: Lookup, file: str) -> list[str]:
        """What a deploy would write, except for jobs that only run again."""
        request = parse_line(f"docker stack deploy --resolve-image never -c {file} {self.name}")
        assert isinstance(request, StackDeploy)
        recorder = Recorder(engine)
        await deploy(request, recorder, CommandEnvironment(environ={"PATH": PATH}, folder=str(self.folder)))
        compiled = recorder.compiled(request)
        assert compiled.ignored == (), compiled.warnings
        jobs = [t.name for t in compiled.targets if t.before == t.after and nested(t.after, "Mode", "ReplicatedJob")]
        return [f"{step.path} {step.body}" for step in compiled.writes if nested(step.body, "Name") not in jobs]


def _comparable(value: Any, names: dict[str, str], key: str = "") -> Any:
    """Without empty objects and the orders that the CLI chooses at random."""
    if isinstance(value, dict):
        members = {name: _comparable(member, names, name) for name, member in value.items()}
        return {name: member for name, member in members.items() if member != {} or key == "Mode"}
    if isinstance(value, list):
        items = [_comparable(member, names) for member in value]
        if key == "Aliases":
            return sorted(set(items))
        return sorted(items, key=repr) if key in ("Configs", "Secrets", "Ports") else items
    return names.get(value, value)


@pytest.fixture(scope="module")
def empty_swarm() -> Iterator[Lab]:
    require_lab()
    spec = LabSpec(f"empty-{os.getpid()}", (NodeSpec("manager1", role="manager"),), images=False, sample=False)
    with labs.borrowed(spec) as lab:
        yield lab


@pytest.fixture
def stack(lab: Lab, tmp_path: Path, seed: int) -> Iterator[Stack]:
    yield from _stack(lab, tmp_path, seed)


@pytest.fixture
def copy(empty_swarm: Lab, tmp_path: Path, seed: int) -> Iterator[Stack]:
    yield from _stack(empty_swarm, tmp_path, seed)


def _stack(lab: Lab, tmp_path: Path, seed: int) -> Iterator[Stack]:
    stack = Stack(lab, f"trip{seed}", tmp_path)
    outer = f"{stack.name}-outer"
    (tmp_path / "content").write_bytes(b"\x00\xff $x\n")
    stack.docker("network", "create", "--driver", "overlay", outer)
    for kind in ("config", "secret"):
        stack.docker(kind, "create", outer, "content")
    try:
        yield stack
    finally:
        stack.remove()
        for kind in ("network", "config", "secret"):
            stack.docker(kind, "rm", outer)


@pytest.mark.parametrize("seed", SEEDS)
async def test_a_generated_stack_round_trips(lab: Lab, stack: Stack, copy: Stack, seed: int) -> None:
    engine = connectable(str(lab.manager.socket))
    await engine.connect()
    try:
        # GIVEN a stack that docker has deployed
        client = stack.docker("version", "--format", "{{.Client.Version}}")
        generator = StackGenerator(seed, stack.name, modern=not requires_newer_api("27.1", client))
        (stack.folder / "generated.yaml").write_text(generator.text(services=6))
        stack.deploy("generated.yaml")
        original = stack.state()
        # THEN its file changes nothing
        assert await stack.planned_writes(engine, "generated.yaml") == []
        # WHEN a file is written from it, THEN nothing is left out, and that file changes nothing either
        written = await compose_file(Recorder(engine), stack.name)
        written.write(stack.folder / "written.yaml")
        assert written.not_exported == ()
        assert await stack.planned_writes(engine, "written.yaml") == []
        # WHEN docker deploys it to an empty swarm, for a caller who has set the empty variables
        parts = [item.partition("=") for spec in original.values() for item in nested(spec, *ENV) or ()]
        empty = {name for name, equals, value in parts if equals and not value}
        copy.variables = dict.fromkeys(empty - {name for name, equals, _ in parts if not equals}, "the caller's")
        copy.deploy("written.yaml")
        # THEN the specs are the same
        assert copy.state() == original
    finally:
        await engine.aclose()

"""A Compose project on the simulated swarm."""

from __future__ import annotations

import asyncio
import json
import os
from dataclasses import dataclass, field, replace
from pathlib import Path

from backends.change.cli.environment import CommandEnvironment
from backends.change.line import parse_line
from backends.change.run.bound import Prepared
from backends.change.run.watch import interest_for
from backends.change.stack.revisions import read_stack, references
from tests.applying import apply
from tests.contract.test_changer_contract import ChangerHarness

DEPLOY = "dnet-tui deploy --resolve-image never --skip-checks"


@dataclass
class Shop:
    """The stack ``s``, deployed from the folder ``folder``."""

    harness: ChangerHarness
    folder: Path
    progress: list[str] = field(default_factory=list)
    waits: list[str] = field(default_factory=list)

    @property
    def world(self):
        return self.harness.server.world

    def write(self, services, **sections):
        services = {name: {"image": "nginx", **service} for name, service in services.items()}
        (self.folder / "compose.yaml").write_text(json.dumps({"name": "s", "services": services, **sections}, indent=1))

    async def try_plan(self, line=DEPLOY):
        env = CommandEnvironment(
            environ={"PATH": os.environ["PATH"], "HOME": str(self.folder)},
            folder=str(self.folder),
            state=str(self.folder),
            credentials=lambda _: "",
        )
        return await self.harness.changer.prepare(parse_line(line), env, expected=())

    async def plan(self, line=DEPLOY):
        prepared = await self.try_plan(line)
        assert isinstance(prepared, Prepared), prepared
        return prepared

    async def apply(self, prepared, **more):
        watched = []

        def on_accepted(outcome, goals):
            self.waits.append(outcome.waiting)
            watched.extend(goals)
            self.harness.cluster.watch(interest_for(watched))

        async with asyncio.timeout(90):
            changer = replace(self.harness.changer, **more)
            return await apply(changer, prepared, self.progress.append, on_accepted=on_accepted)

    async def do(self, line=DEPLOY):
        result = await self.apply(await self.plan(line))
        assert result.ok, result.text
        return result

    async def send(self, line=DEPLOY):
        """Like ``do``, without waiting for the tasks."""
        prepared = await self.plan(line)
        outcome = await self.harness.changer.submit(prepared)
        assert outcome.state == "done", outcome.message
        return prepared.plan

    async def state(self):
        return await read_stack(self.harness.cluster.engine, "s")

    async def history(self):
        return [(each.number, each.status, each.data.action) for each in (await self.state()).revisions]

    def mounted(self, service):
        return [entry[f"{noun}Name"] for noun, entry in references(self.harness.spec(f"s_{service}"))]

    def names(self, kind, prefix="s_"):
        names = (item["Spec"]["Name"] for item in self.world.table(kind).values())
        return sorted(name for name in names if name.startswith(prefix))

"""Random keys while services come and go: whatever is sent is for an object that was on screen, under the cursor or
marked, when its key was pressed, or that was named in the line.

``DNET_KEYS=20000 DNET_SEED=7 python -m pytest tests/tui/test_random_keys.py`` presses more of them, others each time.
"""

from __future__ import annotations

import os
import random
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

import pytest

from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.run.command import CommandRun
from backends.engine.client import SdkEngine
from backends.model import Key, Kind
from tests.tui.stage import screen_text
from tests.tui.test_changing_app import Stage, stage

KEYS = int(os.environ.get("DNET_KEYS", "300"))
SEED = int(os.environ.get("DNET_SEED", "1"))
#: Keys to press, the usual ones more often.
KEY_SEQUENCES: Sequence[tuple[int, Sequence[str]]] = (
    (10, ("down",)),
    (6, ("up",)),
    (1, ("end",)),
    (5, ("space",)),
    (3, ("ctrl+backslash",)),
    (10, ("s", "4", "enter")),
    (10, ("s", "plus", "enter")),
    (6, ("r", "y")),
    (3, ("i", "enter")),
    (3, ("ctrl+l", "y")),
    (3, ("ctrl+d", "tab", "enter")),
    (2, ("a", "enter", "tab", "enter")),
    (3, ("tab", "enter")),
    (1, ("enter",)),
    (5, ("escape",)),
    (1, ("f2",)),
    (1, ("slash", "s", "h", "o", "enter")),
    (1, ("2",)),
    (1, ("E", "escape")),
    (3, (":", *"scale 5", "enter")),
    (1, (":", *"restart", "enter")),
    (1, (":", *"rm", "enter")),
    (1, (":", *"scale webapp1=4", "enter")),
)


def with_stacks(rows: Sequence[str]) -> list[str]:
    """Returns a list's screen rows, with each indented name prefixed by the stack in the heading above it."""
    stack, named = "", []
    for row in rows:
        stack = row[4:].split()[0] if row[2:4] == "▾ " else stack
        named.append(f"{row[:2]}{stack}_{row[4:]}" if stack and row[2:4] == "  " and row[4:5].strip() else row)
    return named


@dataclass
class Observer:
    """Records what the user sees, and every change that is planned and sent."""

    s: Stage
    selected: frozenset[Key] = frozenset()
    """The marked rows, else the row under the cursor, when no question and no line was open."""
    planned: dict[int, Prepared] = field(default_factory=dict)
    wrong: list[str] = field(default_factory=list)
    sent: int = 0
    command_line: str = ""
    churning: bool = False

    def look(self) -> None:
        """Reads the selected rows from the screen; called before each key."""
        workspace = self.s.app.workspace
        over = workspace.command.is_open or workspace.prompt_pane.is_open or workspace.dialog.has_keys
        if over or workspace.page.page_id != "list":
            return  # an open prompt applies to the rows seen when it was opened
        rows = [row for row in with_stacks(screen_text(self.s.app).splitlines()) if row[:1] == "▌" or row[1:2] == "◆"]
        marked = [row for row in rows if row[1:2] == "◆"]
        names = {row[2:].split()[0] for row in marked or rows if row[2:].strip() and " no longer exists" not in row}
        names |= {name.partition("_")[2] for name in names if "_new" in name}  # ``churn`` keeps a copy's stack label
        snapshot = workspace.ctx.snapshot
        objects = {"services": snapshot.services, "nodes": snapshot.nodes}.get(workspace.nav.location.view, {})
        self.selected = frozenset(obj.key for obj in objects.values() if obj.name in names)  # type: ignore[attr-defined]

    def plans(self, prepared: Prepared, named: frozenset[Key]) -> None:
        """Checks that a plan targets only objects that were selected or named."""
        self.planned[id(prepared.plan.request)] = prepared
        other = set(prepared.keys) - self.selected - named
        if other:
            self.wrong.append(f"{prepared.plan.title}: {other} is not in {set(self.selected)}")

    def sends(self, path: str, body: Any, prepared: Prepared) -> None:
        """Checks that a request targets an object of its plan."""
        self.sent += 1
        ids = {key.id for key in prepared.keys}
        if path.split("?")[0].split("/")[2] not in ids:
            self.wrong.append(f"{prepared.plan.title}: {path} is not in {ids}")

    def watch(self, monkeypatch: pytest.MonkeyPatch) -> None:
        """Starts to check every plan and every request."""
        prepare, take, call = Changer.prepare, CommandRun.send, SdkEngine.call
        taking: list[Prepared] = []

        async def prepares(changer: Changer, request: Any, *more: Any, **rest: Any) -> Any:
            words = set(self.command_line.split())
            services = self.s.app.workspace.ctx.snapshot.services.values()
            named = frozenset(one.key for one in services if any(one.name == word.partition("=")[0] for word in words))
            result = await prepare(changer, request, *more, **rest)
            if isinstance(result, Prepared):
                self.plans(result, named)
            return result

        async def takes(run: CommandRun, *more: Any) -> Any:
            taking.append(prepared := run.prepared)
            try:
                return await take(run, *more)
            finally:
                taking.remove(prepared)

        async def calls(engine: SdkEngine, method: str, path: str, **rest: Any) -> Any:
            if method != "GET" and not path.startswith("/services/create"):
                at = [one for one in taking if any(key.id in path for key in one.keys)]
                if at:
                    self.sends(path, rest.get("body"), at[0])
                elif not self.churning:
                    self.wrong.append(f"{method} {path} was never planned")
            return await call(engine, method, path, **rest)

        monkeypatch.setattr(Changer, "prepare", prepares)
        monkeypatch.setattr(CommandRun, "send", takes)
        monkeypatch.setattr(SdkEngine, "call", calls)

    async def change_swarm(self, rng: random.Random) -> None:
        """Changes the swarm between what the user sees and the key press."""
        engine = self.s.app.workspace.cluster.engine
        assert isinstance(engine, SdkEngine)
        self.churning = True
        await churn(self.s, engine, rng, self.selected)
        self.churning = False
        await self.s.pilot.pause(0.1)

    async def press(self, key: str) -> None:
        if self.s.app.workspace.command.is_open:
            self.command_line = self.s.app.workspace.command.text
        await self.s.pilot.press(key)


async def churn(s: Stage, engine: SdkEngine, rng: random.Random, seen: frozenset[Key]) -> None:
    """Removes, recreates or adds a service as another client, usually the selected one."""
    services = {service["Spec"]["Name"]: service["Spec"] for service in s.server.world.services.values()}
    near = sorted(
        service["Spec"]["Name"] for id, service in s.server.world.services.items() if Key(Kind.SERVICE, id) in seen
    )
    name = rng.choice(near if near and rng.random() < 0.7 else sorted(services))
    operation = rng.choice(("remove", "recreate", "recreate", "add"))
    if operation != "add" and len(services) > 6:
        await engine.call("DELETE", f"/services/{name}")
    if operation != "remove" or len(services) <= 6:
        spec = services[name]
        fresh = name if operation == "recreate" and len(services) > 6 else f"new{s.server.world.next_index()}"
        await engine.call("POST", "/services/create", body={**spec, "Name": fresh, "EndpointSpec": {}})


async def test_requests_only_target_objects_that_were_selected(monkeypatch: pytest.MonkeyPatch) -> None:
    rng = random.Random(SEED)
    async with stage() as s:
        observer = Observer(s)
        observer.watch(monkeypatch)
        pressed = 0
        trail: list[str] = []
        while pressed < KEYS:
            weights, sequences = zip(*KEY_SEQUENCES, strict=True)
            sequence: Sequence[str] = rng.choices(sequences, weights)[0]
            if s.app.workspace.nav.location.view not in ("services", "nodes") and rng.random() < 0.7:
                sequence = ("escape", "3", "down")
            for key in sequence:
                observer.look()
                if rng.random() < 0.15:
                    await observer.change_swarm(rng)
                await observer.press(key)
                pressed += 1
                trail.append(key)
                assert not observer.wrong, f"seed {SEED}, after {pressed} keys ({trail[-12:]}): {observer.wrong}"
            # A named line is for what it names only until the next key.
            observer.command_line = observer.command_line if s.app.workspace.command.is_open else ""
        # THEN no request had a wrong target, and a valid change is still sent
        await s.pilot.press("escape", "escape", "escape")
        print(f"{pressed} keys, {len(observer.planned)} plans, {observer.sent} requests")
        before = observer.sent
        held = {one["Spec"]["Name"]: one["Spec"]["Mode"] for one in s.server.world.services.values()}
        name = next(name for name, mode in held.items() if "Replicated" in mode)
        observer.command_line = f"scale {name}=9"
        s.app.workspace.change(f"docker service scale {name}=9", targets=())
        await s.until(lambda: observer.sent > before or s.app.workspace.dialog.content is not None, "its plan")
        if observer.sent == before:  # more replicas of a service with local data need a confirmation
            await s.see(f"Scale {name}?")
            await s.pilot.press("y")
        await s.until(lambda: observer.sent > before or bool(observer.wrong), "a change that only adds")
        assert observer.wrong == []

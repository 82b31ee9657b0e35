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

from backends.change.run.changer import Changer, Prepared
from backends.engine.client import SdkEngine
from backends.model import Key, Kind
from tests.tui.stage import screen_text
from tests.tui.test_changing_app import Stage, stage

KEYS = int(os.environ.get("DNET_KEYS", "300"))
SEED = int(os.environ.get("DNET_SEED", "1"))
#: Keys to press, the usual ones more often.
HANDS: Sequence[tuple[int, Sequence[str]]] = (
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


@dataclass
class Witness:
    """Sees what a person sees, and every change that is planned and sent."""

    s: Stage
    meant: frozenset[Key] = frozenset()
    """The marked rows, else the row under the cursor, when no question and no line was open."""
    planned: dict[int, Prepared] = field(default_factory=dict)
    wrong: list[str] = field(default_factory=list)
    sent: int = 0

    def look(self) -> None:
        """Before a key: reads the rows of the list from the screen, as they stand there."""
        main = self.s.app.main
        over = main.command.is_open or main.prompt_pane.is_open or main.dialog.has_keys
        if over or main.page.page_id != "list":
            return  # what is open is for what was seen when it was
        rows = [row for row in screen_text(self.s.app).splitlines() if row[:1] == "▌" or row[1:2] == "◆"]
        marked = [row for row in rows if row[1:2] == "◆"]
        names = {row[2:].split()[0] for row in marked or rows if row[2:].strip() and " is gone" not in row}
        known = main.ctx.snapshot
        things = {"services": known.services, "nodes": known.nodes}.get(main.nav.location.view, {})
        self.meant = frozenset(thing.key for thing in things.values() if thing.name in names)  # type: ignore[attr-defined]

    def plans(self, prepared: Prepared, named: frozenset[Key]) -> None:
        """A change was planned: for what was seen, or was named."""
        self.planned[id(prepared.plan.request)] = prepared
        other = set(prepared.keys) - self.meant - named
        if other:
            self.wrong.append(f"{prepared.plan.title}: {other} is none of {set(self.meant)}")

    def sends(self, path: str, body: Any, prepared: Prepared) -> None:
        """A request goes out: to what was planned for."""
        self.sent += 1
        ids = {key.id for key in prepared.keys}
        if path.split("?")[0].split("/")[2] not in ids:
            self.wrong.append(f"{prepared.plan.title}: {path} is none of {ids}")


async def churn(s: Stage, engine: SdkEngine, dice: random.Random, seen: frozenset[Key]) -> None:
    """Somebody else removes a service, makes one anew, or adds one: mostly just the one that a key would be for."""
    services = {one["Spec"]["Name"]: one["Spec"] for one in s.server.world.services.values()}
    near = sorted(one["Spec"]["Name"] for id, one in s.server.world.services.items() if Key(Kind.SERVICE, id) in seen)
    name = dice.choice(near if near and dice.random() < 0.7 else sorted(services))
    what = dice.choice(("goes", "anew", "anew", "comes"))
    if what != "comes" and len(services) > 6:
        await engine.call("DELETE", f"/services/{name}")
    if what != "goes" or len(services) <= 6:
        spec = services[name]
        fresh = name if what == "anew" and len(services) > 6 else f"new{s.server.world.next_index()}"
        await engine.call("POST", "/services/create", body={**spec, "Name": fresh, "EndpointSpec": {}})


async def test_whatever_is_sent_is_for_what_was_seen(monkeypatch: pytest.MonkeyPatch) -> None:
    dice = random.Random(SEED)
    async with stage() as s:
        witness = Witness(s)
        engine = s.app.main.cluster.engine
        assert isinstance(engine, SdkEngine)
        prepare, take, call = Changer.prepare, Changer.submit, SdkEngine.call
        taking: list[Prepared] = []

        async def prepares(self: Changer, request: Any, *more: Any, **rest: Any) -> Any:
            words = set(witness_line.split())
            known = s.app.main.ctx.snapshot.services.values()
            named = frozenset(one.key for one in known if any(one.name == word.partition("=")[0] for word in words))
            found = await prepare(self, request, *more, **rest)
            if isinstance(found, Prepared):
                witness.plans(found, named)
            return found

        async def takes(self: Changer, prepared: Prepared, **rest: Any) -> Any:
            taking.append(prepared)
            try:
                return await take(self, prepared, **rest)
            finally:
                taking.remove(prepared)

        async def calls(self: SdkEngine, method: str, path: str, **rest: Any) -> Any:
            if method != "GET" and not path.startswith("/services/create"):
                at = [one for one in taking if any(key.id in path for key in one.keys)]
                if at:
                    witness.sends(path, rest.get("body"), at[0])
                elif not churning:
                    witness.wrong.append(f"{method} {path} was never planned")
            return await call(self, method, path, **rest)

        monkeypatch.setattr(Changer, "prepare", prepares)
        monkeypatch.setattr(Changer, "submit", takes)
        monkeypatch.setattr(SdkEngine, "call", calls)
        pressed, witness_line, churning = 0, "", False
        trail: list[str] = []
        while pressed < KEYS:
            weights, hands = zip(*HANDS, strict=True)
            hand: Sequence[str] = dice.choices(hands, weights)[0]
            if s.app.main.nav.location.view not in ("services", "nodes") and dice.random() < 0.7:
                hand = ("escape", "3", "down")
            for key in hand:
                witness.look()
                if dice.random() < 0.15:
                    # Between what somebody sees and the key they press for it.
                    churning = True
                    await churn(s, engine, dice, witness.meant)
                    churning = False
                    await s.pilot.pause(0.1)
                if s.app.main.command.is_open:
                    witness_line = s.app.main.command.text
                await s.pilot.press(key)
                pressed += 1
                trail.append(key)
                assert not witness.wrong, f"seed {SEED}, after {pressed} keys ({trail[-12:]}): {witness.wrong}"
            # A named line is for what it names only until the next key.
            witness_line = witness_line if s.app.main.command.is_open else ""
        # THEN all that was sent was right, and something is
        await s.pilot.press("escape", "escape", "escape")
        print(f"{pressed} keys, {len(witness.planned)} plans, {witness.sent} requests")
        before = witness.sent
        held = {one["Spec"]["Name"]: one["Spec"]["Mode"] for one in s.server.world.services.values()}
        name = next(name for name, mode in held.items() if "Replicated" in mode)
        witness_line = f"scale {name}=9"
        s.app.main.change(f"docker service scale {name}=9", targets=())
        await s.until(lambda: witness.sent > before or bool(witness.wrong), "a change that only adds")
        assert witness.wrong == []

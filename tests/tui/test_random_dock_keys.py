"""Random keys, clicks and resizes with panes in the dock, while services come and go.

A key goes to the shell that the screen showed as focused and to nothing else, and changes target only what the
focused page showed. ``DNET_KEYS`` and ``DNET_SEED`` work as in ``test_random_keys.py``.
"""

from __future__ import annotations

import logging
import os
import random
import re
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

import pytest
from textual import events

from backends.engine.exec import HijackedExec
from backends.model import Key
from backends.state.relations import relations
from tests.needs import needs_emulator
from tests.tui.stage import screen_text
from tests.tui.test_dock_app import PREFIX, docked, open_shell
from tests.tui.test_random_keys import KEY_SEQUENCES, SEED, Observer, with_stacks
from tui.app.workspace import Workspace
from tui.screens.change.flow import ChangeFlow
from tui.screens.page import Page
from tui.screens.pages.terminal import TerminalPage

pytestmark = needs_emulator

KEYS = int(os.environ.get("DNET_KEYS", "100"))
SIZES = ((80, 24), (80, 24), (120, 40), (160, 48), (200, 60), (60, 16), (80, 10))
#: The badges in the footer.
LIVE, ENDED, MENU = "IN SHELL", "SHELL ENDED", "DOCK"
Choices = Sequence[tuple[int, Sequence[str]]]
_AT_SHELL: Choices = (
    (4, (PREFIX,)),
    (6, (PREFIX, "escape")),
    (1, (PREFIX, "x")),
    (2, (*"exit", "enter")),
    (1, ("ctrl+d", "tab", "enter")),
    (1, ("r", "y", "enter")),
    (1, ("escape", "s", "4", "enter")),
    (1, ("ctrl+c", "ctrl+p", "f2")),
)
_DOCK_KEYS = (*"123fxptvs_EL", "left", "right", "enter", "up", "slash", "plus", "minus", "right_square_bracket", PREFIX)
_CHANGES = tuple((weight, keys) for weight, keys in KEY_SEQUENCES if len(keys) <= 4)
#: What to press, by where the focus is. A sequence continues even if the focus moves meanwhile.
CHOICES: dict[str, Choices] = {
    LIVE: _AT_SHELL,
    ENDED: _AT_SHELL,
    MENU: (*((1, (key,)) for key in _DOCK_KEYS), (4, ("W", "y")), (3, ("escape",)), (4, ("1",)), (1, ("r", "y"))),
    "pane": (*_CHANGES, (150, (PREFIX,)), (20, ("escape",)), (10, ("x",))),
    "list": (*_CHANGES, (50, (PREFIX,)), (10, ("x",)), (20, ("x", "enter")), (6, ("l",)), (6, ("underscore",))),
    "other page": (*_CHANGES, (200, ("escape", "3", "down")), (30, (PREFIX,)), (10, ("x",)), (10, ("underscore",))),
    "question": (*_CHANGES, (100, ("y",)), (100, ("escape",)), (20, (PREFIX,))),
}


@dataclass
class PaneObserver(Observer):
    """Also records which pane the screen shows as focused, and what each key causes."""

    screen: str = ""
    badge: str = ""
    at_shell: bool = False
    """Whether the user last typed at a shell, and has not left it since."""
    page: Page | None = None
    """The page with the heavy title."""
    written: list[tuple[HijackedExec, bytes]] = field(default_factory=list)
    started: list[str] = field(default_factory=list)
    """The actions and changes that the last key started."""
    old: set[object] | None = None
    """While a shell is opening, the sessions that existed before."""
    counts: Counter[str] = field(default_factory=Counter)

    def watch(self, monkeypatch: pytest.MonkeyPatch) -> None:
        def spy(owner: type, name: str, record: Callable[..., None]) -> None:
            original = getattr(owner, name)

            def call(*arguments: Any, **options: Any) -> Any:
                record(*arguments)
                return original(*arguments, **options)

            monkeypatch.setattr(owner, name, call)

        super().watch(monkeypatch)
        spy(HijackedExec, "write", lambda session, data: self.written.append((session, data)))
        spy(Workspace, "run_action_spec", lambda _, action, *__: self.started.append(action.id))
        spy(ChangeFlow, "lines", lambda _, lines, *__: self.started.extend(lines))

    def look(self) -> None:
        self.screen = screen_text(self.s.app)
        workspace, rows = self.s.app.workspace, self.screen.split("\n")
        self.badge = next((badge for badge in (LIVE, ENDED, MENU) if rows[-1].startswith(f" {badge} ")), "")
        if self.at_shell and self.badge not in (LIVE, ENDED):
            self.wrong.append("the shell lost the keyboard by itself")
        if not workspace.shells.is_busy:
            self.old = None
        elif self.old is None:
            self.old = {shell._session for shell in workspace.shells.open if shell.received}
        if workspace.overlay_takes_keys:
            return  # an open prompt applies to the rows seen when it was opened
        covered = workspace.prompt_pane.prompt is not None  # by a progress report, which takes no keys
        if covered:
            del rows[workspace.prompt_pane.region.y :]
        shown = {
            page: [row[page.region.x : page.region.right] for row in rows[page.region.y : page.region.bottom]]
            for page in workspace.pages.query_children(Page)
        }
        heavy = [page for page, own in shown.items() if any("━━ " in row for row in own)]
        self.page = heavy[0] if len(heavy) == 1 else None
        if len(heavy) > 1 or (self.badge in (LIVE, ENDED) and not isinstance(self.page, TerminalPage)):
            self.wrong.append(f"the footer says {self.badge!r}, and the heavy titles are those of {heavy}")
        own = with_stacks(shown[self.page]) if self.page is not None and self.badge == "" else []
        chosen = [row for row in own if row[1:2] == "◆"] or [row for row in own if row[:1] == "▌"]
        self.selected = self._named(re.findall("━━ .*━", "\n".join(own)) + chosen)
        if covered and not chosen:
            self.selected |= set(workspace.page.targets)

    @property
    def place(self) -> str:
        workspace = self.s.app.workspace
        if self.badge or workspace.overlay_takes_keys:
            return self.badge or "question"
        if workspace.page is not workspace.pages.page:
            return "pane"
        return "list" if workspace.location.view in ("services", "nodes") else "other page"

    def _named(self, rows: Sequence[str]) -> frozenset[Key]:
        """The services, nodes and containers that these rows name, perhaps shortened."""
        text = " ".join(row for row in rows if " no longer exists" not in row)
        words = {*re.findall(r"[\w…-]+", text), *re.findall(r"[\w….-]+", text)}
        patterns = [re.escape(word).replace("…", ".+") for word in words if word != "…"]
        snapshot = self.s.app.workspace.ctx.snapshot
        names = {one.key: one.name for one in (*snapshot.services.values(), *snapshot.nodes.values())}
        names |= {c.key: relations(snapshot).short_name(c.name, c.task_id) for c in snapshot.containers.values()}
        return frozenset(key for key, name in names.items() if any(re.fullmatch(word, name) for word in patterns))

    async def press(self, key: str) -> None:
        """Presses a key, and checks where it went."""
        shell = self.page.shell if isinstance(self.page, TerminalPage) else None
        session = shell._session if shell is not None else None
        self.at_shell = self.badge in (LIVE, ENDED) and key != PREFIX
        typed = self.at_shell and self.badge == LIVE
        literal = self.badge == MENU and key == "right_square_bracket"
        self.started.clear()
        self.counts[self.place] += 1
        await super().press(key)
        if typed and session is not None and shell is not None:
            await self.s.until(lambda: bool(self.written) or shell.end is not None, f"{key} in the shell")
        for target, data in self.written:
            typed_ahead = self.old is not None and target not in self.old
            if not (typed_ahead or ((typed or literal) and target is session)):
                self.wrong.append(f"{data!r} reached a shell that did not have the focus")
        self.written.clear()
        if self.badge in (LIVE, ENDED) and self.started:
            self.wrong.append(f"{key} at a shell started {self.started}")

    async def move(self, rng: random.Random) -> str:
        """Resizes the terminal, or clicks between the tab bar and the footer."""
        app = self.s.app
        if rng.random() < 0.5:
            await self.s.pilot.resize_terminal(*(size := rng.choice(SIZES)))
            await self.s.pilot.pause()
            return f"resize{size}"
        self.at_shell = False
        x, y = rng.randrange(app.size.width), rng.randrange(2, app.size.height - 1)
        for kind in (events.MouseDown, events.MouseUp):
            app.post_message(kind(None, x, y, 0, 0, 1, False, False, False))
        await self.s.pilot.pause()
        return f"click{x, y}"


async def test_keys_reach_only_the_focused_pane(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    rng, trail = random.Random(SEED), list[str]()
    async with docked() as s:
        observer, workspace = PaneObserver(s), s.app.workspace
        observer.watch(monkeypatch)

        async def press(*keys: str, churn: float = 0.0) -> None:
            for key in keys:
                observer.look()
                if rng.random() < churn:
                    await observer.change_swarm(rng)
                    trail.append("churn")
                await observer.press(key)
                trail.append(key)
                errors = [record for record in caplog.records if record.levelno >= logging.ERROR]
                assert not observer.wrong + errors, f"seed {SEED}, after {trail[-15:]}, on:\n{observer.screen}"
            observer.command_line = observer.command_line if workspace.command.is_open else ""

        # GIVEN a live shell and an ended one, so that even a short run types at both
        await open_shell(s)
        await press(PREFIX, "escape")
        await open_shell(s)
        await press("ctrl+d")
        await s.until(lambda: workspace.shells.open[1].end is not None, "the end of the shell")
        await press("r", "y", PREFIX, "1", "r", "y", "enter")
        # WHEN random keys follow THEN each goes only where the screen said, and nothing fails
        while observer.counts.total() < KEYS:
            observer.look()
            weights, sequences = zip(*CHOICES[observer.place], strict=True)
            await press(*rng.choices(sequences, weights)[0], churn=0.05)
            if rng.random() < 0.15 and not workspace.overlay_takes_keys:
                trail.append(await observer.move(rng))
        print(f"keys: {dict(observer.counts)}; {len(observer.planned)} plans, {observer.sent} requests")

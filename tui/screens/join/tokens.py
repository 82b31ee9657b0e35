"""``:swarm``: join tokens, the unlock key, and the administration of the swarm.

One secret is shown at a time, for 30 seconds.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial

from backends.model import Kind
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from tui.actions.swarm import leave_line
from tui.screens.own_keys import OwnKeysPage
from tui.screens.pages.facts import FactsPage
from tui.text.fit import line_width
from tui.text.span import Line
from tui.views.details.machines.tokens import (
    MANAGER,
    SHOWN_FOR,
    UNLOCK,
    WORKER,
    RevealedToken,
    clipboard_text,
    secret_of,
    tokens_rows,
)
from tui.views.locations import Location
from tui.views.render import RenderContext

_ROTATES = {
    "rotate-worker": "docker swarm join-token --rotate worker",
    "rotate-manager": "docker swarm join-token --rotate manager",
    "rotate-unlock": "docker swarm unlock-key --rotate",
}


class RevealingPage(OwnKeysPage, FactsPage):
    """Page with join tokens or the unlock key. Each is fetched when revealed and discarded when hidden."""

    filterable = False
    MARGIN = 0

    def __init__(self, location: Location) -> None:
        super().__init__(location)
        self.secrets = RevealedToken()

    def tick(self, now: float) -> bool:
        if self.secrets.which and now >= self.secrets.until:
            self._hide()
        return super().tick(now)

    def close(self) -> None:
        self._hide()
        super().close()

    def _hide(self) -> None:
        if self.secrets != RevealedToken():
            self.secrets = RevealedToken()
            self._show()

    def _toggle(self, which: str) -> None:
        if self.secrets.which == which:
            self._hide()
        else:
            self._start_fetch(which)

    def _start_fetch(self, which: str, *, copy: bool = False) -> None:
        self.ui.start_task(self._fetch(which, copy=copy), "tokens")

    async def _fetch(self, which: str, *, copy: bool) -> None:
        """Fetches a join token or the unlock key from the engine, and shows it.

        With ``copy=True``, copies the join command or the unlock key to the clipboard instead.
        """
        ui, ctx = self.ui, self._ctx
        path = "/swarm/unlockkey" if which == UNLOCK else "/swarm"
        try:
            secret = secret_of(await ui.cluster.engine.call("GET", path), which)
        except BackendError as error:
            self.secrets = RevealedToken(problem=error.with_hint)
            self._show()
            return
        if ctx is None or not secret:
            self.secrets = RevealedToken(problem="The engine returned no token or key.")
        elif copy:
            description = "the unlock key" if which == UNLOCK else f"the {which} join command"
            ui.copy(clipboard_text(which, secret, ctx), description)
        elif self.display:
            self.secrets = RevealedToken(which, secret, ui.session.clock() + SHOWN_FOR)
        self._show()

    def _selectable(self, rows: list[Line]) -> list[Line]:
        """Keeps one screen of ``rows`` while a command needs the last column, where the scroll bar would be."""
        width, height = self.view.size
        full = [at for at, row in enumerate(rows) if self.secrets.which and line_width(row) == width]
        return rows[max(0, full[-1] + 2 - height) :][:height] if full else rows


class TokensPage(RevealingPage):
    TITLE = "Swarm"
    NEEDS = frozenset({Kind.NODE})

    def rows(self, ctx: RenderContext, width: int) -> list[Line]:
        return self._selectable(tokens_rows(self.secrets, ctx, max(20, self.view.size.width)))

    def title_counts(self, ctx: RenderContext) -> Line:
        return ((f"{self.ui.keymap.mode_keys.shown('tokens.hide')} hide", "muted"),) if self.secrets.which else ()

    def footer(self, width: int) -> Line | None:
        return self.mode_footer(width, leave="" if self.secrets.which else "back")

    @property
    def modes(self) -> tuple[str, ...]:
        snapshot = self._ctx.snapshot if self._ctx is not None else None
        if snapshot is None or not snapshot.is_manager:
            return ()
        shown = ("tokens.shown",) if self.secrets.which else ()
        locks = ("tokens.autolock",) if snapshot.swarm is not None and snapshot.swarm.autolock else ()
        return (*shown, *locks, "tokens")

    @property
    def action_handlers(self) -> Mapping[str, Callable[[], object]]:
        ui = self.ui
        handlers: dict[str, Callable[[], object]] = {
            "tokens.settings": lambda: ui.go(Location("form", argument="swarm-update")),
            "tokens.authority": lambda: ui.go(Location("form", argument="swarm-ca")),
            "tokens.join": lambda: ui.go(Location("join")),
            "tokens.autolock": self._toggle_autolock,
            "tokens.leave": lambda: ui.change(leave_line(ui.context()), targets=()),
            "tokens.hide": self._hide,
        }
        for name, which in (("worker", WORKER), ("manager", MANAGER), ("unlock", UNLOCK)):
            handlers[f"tokens.show-{name}"] = partial(self._toggle, which)
            handlers[f"tokens.copy-{name}"] = partial(self._start_fetch, which, copy=True)
            handlers[f"tokens.rotate-{name}"] = partial(self._change, _ROTATES[f"rotate-{name}"])
        return handlers

    def _change(self, line: str) -> None:
        self._hide()
        self.ui.change(line, targets=())

    def _toggle_autolock(self) -> None:
        swarm = self._ctx.snapshot.swarm if self._ctx is not None else None
        on = swarm is not None and swarm.autolock
        self.ui.change(command_line("docker swarm update", "--autolock=false" if on else "--autolock"), targets=())

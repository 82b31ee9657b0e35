"""The ``:sessions`` page, which lists the shells that the user has opened in dnet-tui, across all clusters."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from tui.screens.pages.list import ListPage
from tui.screens.protocol import PageUi
from tui.terminal.emulation.shell import Shell
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.sessions import sessions_table


class SessionsUi(PageUi, Protocol):
    @property
    def all_shells(self) -> Sequence[Shell]: ...


class SessionsPage(ListPage):
    ui: SessionsUi

    def __init__(self, location: Location) -> None:
        super().__init__(location, sessions_table(lambda: self.ui.all_shells))
        self._page_actions |= {
            "sessions-open": lambda: self._call("session-open"),
            "sessions-close": lambda: self._call("session-close"),
        }

    def open(self, location: Location, ctx: RenderContext) -> None:
        super().open(location, ctx)
        self.reload_rows()

    def tick(self, now: float) -> bool:
        self.reload_rows()
        return True

    def _call(self, name: str) -> None:
        shell: Shell | None = self.one_row()
        if shell is not None:
            self.ui.call(name, str(shell.id))
            self.reload_rows()

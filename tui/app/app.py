"""The Textual application: start-up, themes, the clipboard, errors and exit."""

from __future__ import annotations

import logging
import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from importlib import import_module

from rich.console import RenderableType
from textual.events import Event, Key, MouseDown, MouseEvent, Paste
from textual.screen import Screen

from tui.actions.keys.keymap import Keymap
from tui.app.clusters import OpenClusters
from tui.app.main import MainScreen
from tui.app.takeover import Takeover
from tui.app.workspace import STARTUP_DELAY, Workspace
from tui.terminal.background import remember_background
from tui.terminal.clipboard import wrapped
from tui.terminal.textual_internals.base import TerminalApp
from tui.terminal.textual_internals.raw_keys import BackgroundReported
from tui.text.look.tokens import ColorMode, palette
from tui.views.bridge import INTERVAL
from tui.views.locations import Location
from tui.widgets.frame.session import Session, SessionFactory
from tui.widgets.paint import Painter
from tui.widgets.themes import install

_log = logging.getLogger(__name__)
#: Number of unhandled errors that the app survives; a screen that fails on every paint would otherwise loop forever.
_MAX_ERRORS = 20


@dataclass(frozen=True, slots=True, kw_only=True)
class Appearance:
    """Terminal appearance: colours, symbols and frame rate."""

    choice: ColorMode = field(default_factory=ColorMode)
    ascii: bool = False
    interval: float = INTERVAL
    """Minimum seconds between two frames."""


class DnetApp(TerminalApp, inherit_bindings=False):
    """The Textual application. Its main screen shows one of the open clusters at a time."""

    TITLE = "dnet-tui"
    ENABLE_COMMAND_PALETTE = False
    CSS_PATH = "app.tcss"

    def __init__(
        self,
        session: Session,
        session_factory: SessionFactory,
        keymap: Keymap,
        *,
        start: Location,
        appearance: Appearance | None = None,
        demo_if_none: bool = False,
        other_contexts: Sequence[str] = (),
        problems: Sequence[str] = (),
        takeover: Takeover | None = None,
        at: str = "",
    ) -> None:
        """Creates the app.

        - ``session``: the connection to the cluster that is shown first.
        - ``other_contexts``: Docker contexts to connect to in the background.
        - ``problems``: configuration warnings to show at startup.
        - ``at``: a past time, not yet parsed. If given, the app shows the cluster's recorded state at that time.
        """
        self.appearance = appearance or Appearance()
        super().__init__(ansi_color=self.appearance.choice.ansi)
        self.session_factory = session_factory
        install(self, self.appearance.choice)
        self.painter = Painter(palette(self.appearance.choice), ascii=self.appearance.ascii)
        self.animation_level = "none"
        self.crash: Exception | None = None
        """The internal error that ended the app."""
        self.exit_callback: Callable[[int], None] | None = None
        """Called with the exit code as soon as the program starts to exit."""
        self._takeover = takeover
        self._problems, self._at = problems, at
        self._errors = 0
        self._theme_name = ""
        """The argument of the latest ``:theme``."""
        self.main = MainScreen(self, keymap)
        self.clusters = OpenClusters(self, session, start, others=other_contexts, demo_if_none=demo_if_none)
        if takeover is not None:
            self.prepare_driver = takeover.prepare
            self.workspace.first_snapshot = takeover.snapshot

    @property
    def workspace(self) -> Workspace:
        """The workspace of the cluster that is on screen."""
        return self.clusters.current

    def get_default_screen(self) -> Screen[None]:
        """Returns the main screen instead of Textual's empty one."""
        return self.main

    async def on_event(self, event: Event) -> None:
        """Sends key and paste events straight to the main screen. During startup, these events are queued instead."""
        typed = isinstance(event, (Key, Paste)) and not event.is_forwarded
        if isinstance(event, MouseEvent) and self._takeover is not None:
            return  # during startup, a click would overtake the queued keys and hit rows that were not on screen
        if isinstance(event, MouseDown) and not event.is_forwarded:
            self.main.focus_pane_at(event.screen_x, event.screen_y)
        if typed and self._takeover is not None:
            self._takeover.keys.append(event)
        elif typed:
            self.forward(event, self.main)  # going through the focused widget would only add latency
        else:
            await super().on_event(event)

    def copy_to_clipboard(self, text: str) -> None:
        """Copies text to the clipboard with the OSC 52 escape sequence, which also works over SSH and through tmux."""
        super().copy_to_clipboard(text)
        self.write_sequence(wrapped(text, os.environ))

    def use_theme(self, name: str) -> None:
        self._use_colours(self.session_factory.theme(name))
        self._theme_name = name
        self.workspace.show_message(f"theme {name}")

    def on_background_reported(self, message: BackgroundReported) -> None:
        """Follows a reply that came too late for the first paint, unless the user has chosen a theme."""
        remember_background(message.dark)
        if (choice := self.session_factory.theme(self._theme_name)) != self.appearance.choice:
            self._use_colours(choice)

    def _use_colours(self, choice: ColorMode) -> None:
        self.appearance = replace(self.appearance, choice=choice)
        self.ansi_color = choice.ansi
        self.painter = Painter(palette(choice), ascii=self.appearance.ascii)
        install(self, choice)
        for widget in (self.main, *self.main.walk_children()):
            widget.notify_style_update()
            widget.refresh()

    # Start-up

    async def on_load(self) -> None:
        """Waits briefly for cluster data, so that the screen does not go blank when Textual starts drawing."""
        if self._takeover is not None:
            await self._takeover.catch_up(self.workspace.cluster)

    async def on_mount(self) -> None:
        """Shows configuration warnings and starts connecting to the clusters."""
        if self._problems:
            self.main.toast.add("  ".join(self._problems), "warn")
        first = self.workspace
        if first.first_snapshot is None:
            await first.start()
        if self._takeover is not None:
            first.start_task(self._take_over(self._takeover, first), "startup")
        if self._at:
            self.call_after_refresh(first.call, "replay-at", self._at)
        self.set_timer(STARTUP_DELAY, lambda: _finish_startup(self.clusters))

    async def _take_over(self, takeover: Takeover, first: Workspace) -> None:
        try:
            await takeover.run(self)
        finally:
            self._takeover = self.prepare_driver = None
        await first.start()

    # Exit and errors

    def exit(self, result: object = None, return_code: int = 0, message: RenderableType | None = None) -> None:
        """Calls ``exit_callback`` with the return code, then exits the Textual application."""
        if self.exit_callback is not None:
            self.exit_callback(return_code)
        super().exit(result, return_code, message)

    async def on_unmount(self) -> None:
        await self.clusters.aclose()

    def handle_error(self, error: Exception) -> None:
        """Logs an unhandled error and shows it to the user.

        The app exits only after more than ``_MAX_ERRORS`` errors, or if the main screen is not mounted yet.
        """
        self._errors += 1
        _log.error("unhandled", exc_info=error)
        if self._errors > _MAX_ERRORS or not self.main.is_mounted:
            self.crash = error
            self.exit(return_code=1)
            return
        self.workspace.report_error("An internal operation", error)


def _finish_startup(clusters: OpenClusters) -> None:
    """Imports the modules for opening a shell in advance, then enables garbage collection."""
    for module in ("tui.app.dock.shell", "backends.engine.exec"):
        import_module(module)
    clusters.heap.start()

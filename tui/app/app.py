"""The Textual application: manages themes and the session, and passes cluster updates to the main screen."""

from __future__ import annotations

import gc
import logging
import os
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from importlib import import_module

from rich.console import RenderableType
from textual.app import App, SystemCommand
from textual.command import Provider
from textual.dom import NoScreen
from textual.driver import Driver
from textual.events import Event, Key, MouseEvent, Paste
from textual.screen import Screen

from backends.errors import BackendError
from backends.model import LinkState
from tui.actions.keys.keymap import Keymap
from tui.actions.views import PAGE_IDS
from tui.bridge import INTERVAL, Bridge, Frame
from tui.frame.driver import FrameDriver
from tui.frame.session import Session, SessionFactory
from tui.frame.states import demo_reason, no_engine
from tui.locations import Location
from tui.look.themes import install
from tui.look.tokens import ColorMode, palette
from tui.screens.main import MainScreen
from tui.screens.painting import paint_now
from tui.start.takeover import Takeover
from tui.tables.spec import RenderContext
from tui.terminal.clipboard import wrapped
from tui.widgets.paint import Painter

_log = logging.getLogger(__name__)
#: Number of unhandled errors that the app survives; a screen that fails on every paint would otherwise loop forever.
_MAX_ERRORS = 20
#: Seconds after startup until alarms start and the heap is frozen, so that the first list is not delayed.
STARTUP_DELAY = 2.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Appearance:
    """Terminal appearance: colours, symbols and frame rate."""

    choice: ColorMode = field(default_factory=ColorMode)
    ascii: bool = False
    interval: float = INTERVAL
    """Minimum seconds between two frames."""


def _palette_provider() -> type[Provider]:
    from tui.screens.palette import PaletteProvider

    return PaletteProvider


class DnetApp(App[object], inherit_bindings=False):
    """The Textual application. It shows one session (a connection to a swarm) at a time on its main screen."""

    TITLE = "dnet-tui"
    # ``ctrl+p`` is one of our actions so that it can be remapped; Textual's own binding is moved to an unused key.
    COMMAND_PALETTE_BINDING = "f24"
    COMMANDS = {_palette_provider}  # noqa: RUF012
    CSS_PATH = "styles/app.tcss"

    def __init__(
        self,
        session: Session,
        session_factory: SessionFactory,
        keymap: Keymap,
        *,
        start: Location,
        appearance: Appearance | None = None,
        demo_if_none: bool = False,
        problems: Sequence[str] = (),
        takeover: Takeover | None = None,
    ) -> None:
        """Creates the app. ``problems`` are configuration warnings to show at startup."""
        self.appearance = appearance or Appearance()
        super().__init__(driver_class=FrameDriver, ansi_color=self.appearance.choice.ansi)
        self.session = session
        self.session_factory = session_factory
        install(self, self.appearance.choice)
        self.painter = Painter(palette(self.appearance.choice), ascii=self.appearance.ascii)
        self.animation_level = "none"
        self.crash: Exception | None = None
        """The internal error that ended the app."""
        self.exit_callback: Callable[[int], None] | None = None
        """Called with the exit code as soon as the program starts to exit."""
        self._start = start
        self._takeover = takeover
        self._demo_if_none = demo_if_none
        self._problems = problems
        self._bridge: Bridge | None = None
        self._errors = 0
        self._first_list_reported = False
        self._missed = False
        """Whether a cluster update arrived before the main screen was mounted, and so still has to be drawn."""
        self.main = MainScreen(session, keymap, start)

    def get_default_screen(self) -> Screen[None]:
        """Returns the main screen instead of Textual's empty one."""
        return self.main

    def _build_driver(self, headless: bool, inline: bool, mouse: bool, size: tuple[int, int] | None) -> Driver:
        driver = super()._build_driver(headless, inline, mouse, size)
        if self._takeover is not None and isinstance(driver, FrameDriver):
            self._takeover.prepare(driver)
        return driver

    async def on_event(self, event: Event) -> None:
        """Routes key and paste events straight to the main screen; during startup, queues them until it is ready."""
        typed = isinstance(event, (Key, Paste)) and not event.is_forwarded
        if isinstance(event, MouseEvent) and self._takeover is not None:
            return  # it would overtake queued keys and hit rows that were not on screen
        if typed and self._takeover is not None:
            self._takeover.keys.append(event)
        elif typed and self.screen is self.main:
            self.deliver(event)
        else:
            await super().on_event(event)

    def deliver(self, event: Event) -> None:
        """Passes a key press or paste straight to the main screen.

        Textual would route it through the focused widget first, which only adds latency. If another screen is active,
        the event takes that normal route.
        """
        self.app_focus = True
        (self.main if self.screen is self.main else self.focused or self.screen)._forward_event(event)

    def gather_frames(self) -> None:
        """Merges the next few repaints into one, so that a newly opened page does not appear half drawn."""
        if isinstance(self._driver, FrameDriver):
            self._driver.batch_frames()

    @property
    def behind(self) -> bool:
        return isinstance(self._driver, FrameDriver) and self._driver.behind

    def copy_to_clipboard(self, text: str) -> None:
        """Copies text to the clipboard with the OSC 52 escape sequence, which also works over SSH and through tmux."""
        super().copy_to_clipboard(text)
        through = wrapped(text, os.environ)
        if through and self._driver is not None:
            self._driver.write(through)

    def notice(self, text: str) -> None:
        """Asks the terminal to show a desktop notification."""
        from tui.terminal.notice import notification_sequence

        if self._driver is not None:
            self._driver.write(notification_sequence(text, os.environ))

    async def on_load(self) -> None:
        """Waits briefly for cluster data, so that the screen does not go blank when Textual starts drawing."""
        if self._takeover is not None:
            await self._takeover.catch_up(self.session.cluster)

    async def on_mount(self) -> None:
        """Shows configuration warnings and starts connecting to the cluster."""
        if self._problems:
            self.main.toast.add("  ".join(self._problems), "warn")
        if self._takeover is None or self._takeover.snapshot is None:
            await self._start_session()
        if self._takeover is not None:
            self.main.start_task(self._take_over(self._takeover), "startup")
        self.set_timer(STARTUP_DELAY, _finish_startup)

    async def _take_over(self, takeover: Takeover) -> None:
        try:
            await takeover.run(self.main)
        finally:
            self._takeover = None
        if self._bridge is None:
            await self._start_session()

    async def _start_session(self) -> None:
        cluster = self.session.cluster
        if self.session.question_queue is not None:
            self.session.question_queue.on_change = self.main.prompts.on_questions_changed
        self._bridge = Bridge(cluster, self._frame, self._tick, get_context=self.now, interval=self.appearance.interval)
        await cluster.start()
        self._bridge.start()
        self.set_timer(STARTUP_DELAY, self.main.watch_alarms)
        self.set_timer(STARTUP_DELAY, self._offer_recovery)
        reason = demo_reason(self.session)
        if reason:
            self.main.toast.add(reason, "warn")

    def _offer_recovery(self) -> None:
        from backends.change.run.shutdown import has_records

        if self.session.journal is not None and has_records(self.session.journal.parent):
            from tui.screens.change.recover import offer_recovery

            self.main.start_task(offer_recovery(self.main, explicit=False), "unfinished changes")

    def now(self) -> RenderContext:
        """Returns what rendering needs right now: the cluster snapshot, the time and the SSH connection states."""
        session = self.session
        snapshot, nodes = session.cluster.snapshot, session.cluster.nodes
        if self._takeover is not None and self._bridge is None:
            snapshot = self._takeover.snapshot or snapshot
        access_status = {}
        if nodes is not None:
            access_status = {
                node_id: status for node_id in snapshot.links if (status := nodes.access_status(node_id)) is not None
            }
        return RenderContext(
            snapshot,
            session.clock(),
            ascii=self.appearance.ascii,
            keys=self.main.remapped,
            ssh_enabled=nodes is not None,
            access_status=access_status,
            history=session.cluster.history,
            ssh_prompts=nodes.waiting if nodes is not None else (),
            joining=self.main.joining(),
            pending_confirmations=tuple(one.title for one in self.main.prompts.deferred),
            traffic=self.main.traffic,
            last_logs=self.main.last_logs.by_task if self.main.last_logs is not None else {},
        )

    def _frame(self, frame: Frame) -> None:
        link = frame.ctx.snapshot.link
        if self._demo_if_none and (link.problem or link.state is not LinkState.CONNECTING):
            self._demo_if_none = False
            if link.state is not LinkState.LIVE:
                self.use_demo(no_engine(link.endpoint or self.session.endpoint, link.problem))
                return
        if self._has_screen:
            self.main.frame(frame)
            paint_now(self.main)
            self._report_first_list(frame.ctx)
        else:
            self._missed = True

    def screen_mounted(self) -> None:
        """Called once the main screen is mounted; redraws it if a cluster update arrived before that."""
        if self._missed and self._bridge is not None:
            self._missed = False
            self._bridge.flush(whole=True)

    def _report_first_list(self, ctx: RenderContext) -> None:
        """Calls ``session.on_shown`` once, when the first view's data has loaded or the connection has failed."""
        snapshot = ctx.snapshot
        waiting = snapshot.link.state is LinkState.CONNECTING or (
            snapshot.is_manager and not self.main.page.interest.kinds <= snapshot.listed.keys()
        )
        if self._first_list_reported or waiting:
            return
        self._first_list_reported = True
        if self.session.on_shown is not None:
            self.call_after_refresh(self.session.on_shown)

    def _tick(self, now: float) -> bool:
        return self.main.tick(now) if self._has_screen else False

    @property
    def _has_screen(self) -> bool:
        """Whether the main screen is still mounted.

        During exit, Textual unmounts the screen before the app stops listening for cluster updates. An update can
        therefore arrive when there is no screen.
        """
        return self.is_running and self.main.is_mounted

    # Switching sessions

    def use(self, session: Session) -> None:
        """Switches the app to another cluster connection (``session``), and closes the current one."""
        old = self.session
        if self._bridge is not None:
            self._bridge.stop()
        self.session = session
        view = self.main.nav.location.view
        self.main.use(session, self._start if view in PAGE_IDS else Location(view))

        async def change() -> None:
            await self._start_session()
            await old.cluster.aclose()

        self.run_worker(change(), name="session", group="session", exit_on_error=False)

    def use_demo(self, reason: str = "") -> None:
        if self.session.demo:
            self.main.hint("already in the demo")
            return
        self.use(self.session_factory.demo(reason))

    def use_context(self, name: str) -> None:
        """Switches to a docker context; if it is invalid, shows the error and keeps the current session."""
        try:
            session = self.session_factory.context(name)
        except BackendError as error:
            self.main.report_error(f"Context {name}", error)
            return
        self.use(session)
        self.main.show_message(f"context {name}")

    def use_theme(self, name: str) -> None:
        choice = self.session_factory.theme(name)
        self.appearance = replace(self.appearance, choice=choice)
        self.ansi_color = choice.ansi
        self.painter = Painter(palette(choice), ascii=self.appearance.ascii)
        install(self, choice)
        for widget in (self.main, *self.main.walk_children()):
            widget.notify_style_update()
            widget.refresh()
        self.main.show_message(f"theme {name}")

    # Suspending for another program

    def pause(self) -> None:
        """Stops drawing while another program has the terminal."""
        if self._bridge is not None:
            self._bridge.pause()

    def resume(self) -> None:
        """Resumes drawing after another program has returned the terminal."""
        self.main.input_guard.terminal_returned()
        if self._bridge is not None:
            self._bridge.resume()

    def enqueue_key(self, event: Key) -> None:
        """Queues a key event as if it came from the terminal, behind all keys received so far."""
        if self._driver is not None:
            self._driver.send_message(event)

    # Exit and errors

    def exit(self, result: object = None, return_code: int = 0, message: RenderableType | None = None) -> None:
        """Calls ``exit_callback`` with the return code, then exits the Textual application."""
        if self.exit_callback is not None:
            self.exit_callback(return_code)
        super().exit(result, return_code, message)

    async def on_unmount(self) -> None:
        """Cancels running file copies and closes the connection to the cluster."""
        if self._bridge is not None:
            self._bridge.stop()
        await self.main.cancel_copies()
        await self.session.cluster.aclose()

    def get_system_commands(self, screen: Screen[object]) -> Iterable[SystemCommand]:
        """Returns no commands, so that the command palette lists only dnet-tui's actions and none of Textual's."""
        return ()

    def _handle_exception(self, error: Exception) -> None:
        """Logs an unhandled error and shows it to the user, without ending the app.

        The app does exit after more than ``_MAX_ERRORS`` errors, or if the main screen is not mounted yet. When the app
        runs without a terminal, as in tests, Textual's default handling raises the error.
        """
        if isinstance(error, NoScreen) and not self.is_running:
            _log.debug("a timer fired during screen teardown", exc_info=error)
            return
        self._errors += 1
        if self.is_headless:
            super()._handle_exception(error)
            return
        _log.error("unhandled", exc_info=error)
        if self._errors > _MAX_ERRORS or not self.main.is_mounted:
            self.crash = error
            self.exit(return_code=1)
            return
        self.main.report_error("An internal operation", error)


def _finish_startup() -> None:
    """Preloads the modules for opening a shell, then excludes startup objects from garbage collection."""
    for module in ("tui.screens.shell", "backends.engine.exec"):
        import_module(module)
    gc.freeze()
    gc.enable()

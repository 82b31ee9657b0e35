"""The application: themes, the connection and the bridge to the one screen. No Docker words."""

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
#: Errors of ours that are survived one after the other; a screen that fails at each painting would never end.
_MAX_ERRORS = 20
#: Seconds after the start at which alarms begin, and memory is tidied once; before that the first list is made.
STARTUP_DELAY = 2.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Appearance:
    """Look on the terminal: colours, symbols and frame rate."""

    choice: ColorMode = field(default_factory=ColorMode)
    ascii: bool = False
    interval: float = INTERVAL
    """Seconds between two frames at least."""


def _palette_provider() -> type[Provider]:
    from tui.screens.palette import PaletteProvider

    return PaletteProvider


class DnetApp(App[object], inherit_bindings=False):
    """Runs one session at a time on one screen."""

    TITLE = "dnet-tui"
    # ``ctrl+p`` is an action of ours, so that it can be remapped: Textual's own binding is put out of the way.
    COMMAND_PALETTE_BINDING = "f24"
    COMMANDS = {_palette_provider}  # noqa: RUF012
    CSS_PATH = "styles/app.tcss"

    def __init__(
        self,
        session: Session,
        composer: SessionFactory,
        keymap: Keymap,
        *,
        start: Location,
        appearance: Appearance | None = None,
        demo_if_none: bool = False,
        problems: Sequence[str] = (),
        takeover: Takeover | None = None,
    ) -> None:
        """``problems`` are sentences about the configuration, said at the start. ``takeover`` is given in a real
        terminal."""
        self.appearance = appearance or Appearance()
        super().__init__(driver_class=FrameDriver, ansi_color=self.appearance.choice.ansi)
        self.session = session
        self.composer = composer
        install(self, self.appearance.choice)
        self.painter = Painter(palette(self.appearance.choice), ascii=self.appearance.ascii)
        self.animation_level = "none"
        self.crash: Exception | None = None
        """An error of ours that could not be survived."""
        self.exit_callback: Callable[[int], None] | None = None
        """Is told the exit code as soon as it is known that the program will end."""
        self._start = start
        self._takeover = takeover
        self._demo_if_none = demo_if_none
        self._problems = problems
        self._bridge: Bridge | None = None
        self._errors = 0
        self._first_list_reported = False
        self._missed = False
        """Whether a frame came while there was no screen yet."""
        self.main = MainScreen(session, keymap, start)

    def get_default_screen(self) -> Screen[None]:
        """The main screen takes the place of Textual's empty one."""
        return self.main

    def _build_driver(self, headless: bool, inline: bool, mouse: bool, size: tuple[int, int] | None) -> Driver:
        driver = super()._build_driver(headless, inline, mouse, size)
        if self._takeover is not None and isinstance(driver, FrameDriver):
            self._takeover.prepare(driver)
        return driver

    async def on_event(self, event: Event) -> None:
        """Keys and pastes wait for the takeover, and take a short way to the main screen."""
        typed = isinstance(event, (Key, Paste)) and not event.is_forwarded
        if isinstance(event, MouseEvent) and self._takeover is not None:
            return  # it would overtake the keys, and meet rows that were not on screen
        if typed and self._takeover is not None:
            self._takeover.keys.append(event)
        elif typed and self.screen is self.main:
            self.deliver(event)
        else:
            await super().on_event(event)

    def deliver(self, event: Event) -> None:
        """Passes a key or a paste on. No widget of the main screen takes any, and each on the way would cost time."""
        self.app_focus = True
        (self.main if self.screen is self.main else self.focused or self.screen)._forward_event(event)

    def gather_frames(self) -> None:
        """Has the next page sent to the terminal once it is complete."""
        if isinstance(self._driver, FrameDriver):
            self._driver.batch_frames()

    @property
    def behind(self) -> bool:
        """See ``FrameDriver.behind``."""
        return isinstance(self._driver, FrameDriver) and self._driver.behind

    def copy_to_clipboard(self, text: str) -> None:
        """By OSC 52, which passes through SSH, and through what else is known to be in between."""
        super().copy_to_clipboard(text)
        through = wrapped(text, os.environ)
        if through and self._driver is not None:
            self._driver.write(through)

    def notice(self, text: str) -> None:
        """A notification of the terminal."""
        from tui.terminal.notice import notice

        if self._driver is not None:
            self._driver.write(notice(text, os.environ))

    async def on_load(self) -> None:
        """Comes before the screen is made."""
        if self._takeover is not None:
            await self._takeover.catch_up(self.session.cluster)

    async def on_mount(self) -> None:
        """Begins to connect; the first frame shows that it does."""
        if self._problems:
            self.main.toast.show_message("  ".join(self._problems), "warn")
        if self._takeover is None or self._takeover.snapshot is None:
            await self._start_session()
        if self._takeover is not None:
            self.main.start_task(self._take_over(self._takeover), "the start")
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
            self.main.toast.show_message(reason, "warn")

    def _offer_recovery(self) -> None:
        from backends.change.run.shutdown import has_records

        if self.session.journal is not None and has_records(self.session.journal.parent):
            from tui.screens.change.recover import offer_recovery

            self.main.start_task(offer_recovery(self.main, explicit=False), "unfinished changes")

    def now(self) -> RenderContext:
        """The cluster as it is known now, with all that drawing depends on."""
        session = self.session
        snapshot, nodes = session.cluster.snapshot, session.cluster.nodes
        if self._takeover is not None and self._bridge is None:
            snapshot = self._takeover.snapshot or snapshot
        reach = {}
        if nodes is not None:
            reach = {node_id: status for node_id in snapshot.links if (status := nodes.reach(node_id)) is not None}
        return RenderContext(
            snapshot,
            session.clock(),
            ascii=self.appearance.ascii,
            keys=self.main.remapped,
            ssh_enabled=nodes is not None,
            reach=reach,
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
        """The screen can be told of frames now: of what came before it could, too."""
        if self._missed and self._bridge is not None:
            self._missed = False
            self._bridge.flush(whole=True)

    def _report_first_list(self, ctx: RenderContext) -> None:
        """Says once that the first list stands on the screen, or that there is none to come."""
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
        """Textual dismantles the screen on exit before ``on_unmount`` can stop the updates."""
        return self.is_running and self.main.is_mounted

    # Another session

    def use(self, session: Session) -> None:
        """Leaves the connection for another one."""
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
        """The built-in demo cluster."""
        if self.session.demo:
            self.main.hint("this is the demo already")
            return
        self.use(self.composer.demo(reason))

    def use_context(self, name: str) -> None:
        """A docker context by name; where it makes no sense, says why and stays."""
        try:
            session = self.composer.context(name)
        except BackendError as error:
            self.main.report_error(f"Context {name}", error)
            return
        self.use(session)
        self.main.show_message(f"context {name}")

    def use_theme(self, name: str) -> None:
        """Another theme at once."""
        choice = self.composer.theme(name)
        self.appearance = replace(self.appearance, choice=choice)
        self.ansi_color = choice.ansi
        self.painter = Painter(palette(choice), ascii=self.appearance.ascii)
        install(self, choice)
        for widget in (self.main, *self.main.walk_children()):
            widget.notify_style_update()
            widget.refresh()
        self.main.show_message(f"theme {name}")

    # Lending the terminal

    def pause(self) -> None:
        """Nobody sees the screen: nothing is drawn."""
        if self._bridge is not None:
            self._bridge.pause()

    def resume(self) -> None:
        """Somebody sees it again."""
        self.main.input_guard.terminal_returned()
        if self._bridge is not None:
            self._bridge.resume()

    def enqueue_key(self, event: Key) -> None:
        """Sends a key the way that those from the terminal go, behind all that have come."""
        if self._driver is not None:
            self._driver.send_message(event)

    # Ends and errors

    def exit(self, result: object = None, return_code: int = 0, message: RenderableType | None = None) -> None:
        """Ends the program; see ``App.exit``."""
        if self.exit_callback is not None:
            self.exit_callback(return_code)
        super().exit(result, return_code, message)

    async def on_unmount(self) -> None:
        """Ends the connection; the cluster promises not to hang."""
        if self._bridge is not None:
            self._bridge.stop()
        await self.main.cancel_copies()
        await self.session.cluster.aclose()

    def get_system_commands(self, screen: Screen[object]) -> Iterable[SystemCommand]:
        """None of Textual's own: the palette lists our actions."""
        return ()

    def _handle_exception(self, error: Exception) -> None:
        """An error of ours in a handler: written to the log and said, and the work goes on. Under a test driver it
        is raised; where it comes again and again, or before there is a screen, the program ends with it."""
        if isinstance(error, NoScreen) and not self.is_running:
            _log.debug("a timer fired while the screen was dismantled", exc_info=error)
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
        self.main.report_error("Something in dnet-tui", error)


def _finish_startup() -> None:
    """The modules and the first screen stay for good: the collector need not look at them again. The first
    shell is not to wait for its modules."""
    for module in ("tui.screens.shell", "backends.engine.exec"):
        import_module(module)
    gc.freeze()
    gc.enable()

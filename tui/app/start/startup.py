"""Draws the first screen while Textual is still being imported, and buffers the user's keystrokes."""

from __future__ import annotations

import os
import time
from dataclasses import replace
from importlib import import_module

from backends.engine.contexts import EndpointSpec
from backends.engine.first_snapshot import first_snapshot
from backends.engine.prefetch import Prefetch
from backends.model import Kind, Snapshot
from backends.state.projects import is_standalone
from tui.app.start.first_paint import FirstPaint
from tui.app.start.moves import MOVE_KEYS, moves_in, unchanged_keys
from tui.app.start.settings import banner_of, choose_theme
from tui.app.start.skeleton import Skeleton, terminal_size, write
from tui.config.first_requests import FirstRequests, first_kinds
from tui.config.guards import ContextSettings
from tui.config.options import StartOptions
from tui.config.settings import Settings, keymap_of, load_user_config
from tui.screens.registry import page_id
from tui.terminal.background import BackgroundReplies, remember_background
from tui.terminal.keyboard import Keyboard
from tui.terminal.memory import ScreenMemory
from tui.terminal.pen import erases_in_colour
from tui.text.look.detection import wants_ascii
from tui.text.look.tokens import palette, prepare
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.scope import ALL
from tui.views.tables.registry import table_of

#: The app's imports, in steps of a few tens of milliseconds. Keys and engine responses are checked between steps.
IMPORT_STEPS = (
    *("asyncio", "tui.app.bootstrap", "backends.cluster.swarm", "backends.engine.client"),
    *("rich.console", "textual", "textual.widget", "textual.screen", "textual.command", "textual.app"),
    *("tui.actions.registry", "tui.app.main", "tui.app.app", "tui.screens.pages.list"),
)
#: Seconds to wait for the responses before the imports start.
_GRACE = 0.05
#: Minimum columns and rows for drawing cluster data before Textual has loaded.
_MIN_SIZE = (40, 10)


class Startup:
    """Loads the settings and draws the initial screen, before Textual has finished importing.

    It holds the state that the Textual app later takes over: the settings, the screen drawn so far, the cluster data on
    that screen, and any keys typed in the meantime.
    """

    def __init__(self, options: StartOptions, skeleton: Skeleton, requests: FirstRequests | None) -> None:
        self._options, self.skeleton, self.requests = options, skeleton, requests
        self.config, self.problems = load_user_config()
        self.start = Location(options.view or "overview")
        self.scope = "" if options.scope == ALL else options.scope
        self.choice = choose_theme("", self.config, options)
        self.ascii = wants_ascii(os.environ, "yes" if options.ascii else self.config.ascii)
        self.keyboard = Keyboard()
        self.memory = ScreenMemory(erases_in_colour(os.environ))
        self.size = (0, 0)
        self.snapshot: Snapshot | None = None
        """The cluster snapshot that was drawn before Textual loaded; ``None`` if no data was drawn."""
        self.typed_blind = False
        """Whether a key was typed before any cluster data was on the screen."""
        self.error: Exception | None = None
        """Exception raised while drawing the first paint.

        It is only logged, because the app reports failed requests for Docker objects itself.
        """
        self._paint: FirstPaint | None = None
        self._has_detail = False
        self._move_keys = set(MOVE_KEYS)

    def load(self) -> None:
        """Imports the app's modules one at a time. Between two imports, draws the first screen if Docker has responded
        by then.
        """
        prepare(self.choice, os.environ)
        due = self.requests if page_id(self.start) in ("list", "overview") else None
        due = None if self._options.at else due  # the live state is not what the user asked for
        for module in IMPORT_STEPS:
            try:
                if due is not None and due[1].wait_all(_GRACE if module == IMPORT_STEPS[0] else 0.0):
                    responses, due = due, None
                    self._show(*responses)
                self._read_input()
                self._update()
            except Exception as error:
                self.error, self._paint = error, None
            import_module(module)
        self._paint = None

    def _update(self) -> None:
        """Adds the detail pane to the first paint, and moves its cursor until a key arrives that needs the app."""
        if self._paint is None or terminal_size() != self.size:
            return
        has_moved = False
        for text in () if self.typed_blind else list(self.keyboard.buffered):
            if moves := moves_in(text, self._move_keys):
                self.keyboard.buffered.remove(text)
                for by in moves:
                    self._paint.move(by)
                self.start, has_moved = replace(self.start, cursor=self._paint.cursor), True
            elif not _is_reply(text):
                break
        if has_moved or not self._has_detail:
            self._has_detail = True
            self.memory.add_frame(self._paint.render(palette(self.choice), with_detail=True))
            write(self.memory.changes())

    def _read_input(self) -> bool:
        """Buffers the terminal's input, and follows its reply about the background. Returns whether keys were typed."""
        self.keyboard.buffer_pending()
        replies = BackgroundReplies()
        keys = replies.feed("".join(self.keyboard.buffered))
        if replies.dark is not None:
            remember_background(replies.dark)
            self.choice = choose_theme("", self.config, self._options)
        return bool(keys) or replies.holds_key

    def _show(self, engine: EndpointSpec, responses: Prefetch) -> None:
        config, location = self.config, self.start
        kinds = map(Kind, first_kinds(location.view))
        snapshot = first_snapshot(responses, engine.url, kinds, certificate=location.view == "overview")
        self.size = width, height = terminal_size()
        if snapshot is None or width < _MIN_SIZE[0] or height < _MIN_SIZE[1]:
            return
        if self.scope and self.scope not in snapshot.stacks:
            return  # the app checks the name
        spec = table_of(location, columns=config.columns, plain=is_standalone(snapshot))
        keys = {}
        if config.keys or config.commands or config.keymap != Settings().keymap:
            from tui.actions.keys.remapped import remapped

            keymap = keymap_of(config)[0]
            keys = remapped(keymap)
            self._move_keys = unchanged_keys(keymap, location.view, spec.kind)
        ctx = RenderContext(
            snapshot, time.time(), ascii=self.ascii, keys=keys, ssh_enabled=config.ssh, stack_scope=self.scope
        )
        banner = banner_of(engine, config, self._options)
        others = (name for name in dict.fromkeys(self._options.other_contexts) if name != engine.context)
        background = [config.contexts.get(name, ContextSettings()).label or name for name in others]
        self._paint = FirstPaint(spec, location, ctx, banner, self.size, background)
        self._read_input()
        # The list does not wait for the detail pane, whose redaction has to compile its patterns.
        self.memory.add_frame(self._paint.render(palette(self.choice), with_detail=False), height)
        frame = self.memory.changes()
        self.snapshot, self.typed_blind = snapshot, self._read_input()
        write(frame)


def _is_reply(text: str) -> bool:
    """Whether terminal input is nothing but the reply about the background."""
    replies = BackgroundReplies()
    return not replies.feed(text) and replies.dark is not None and not replies.holds_key

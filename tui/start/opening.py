"""The time before Textual runs: the first picture is drawn as soon as the engine has answered, and keys are kept."""

from __future__ import annotations

import asyncio
import contextvars
import logging
import os
from collections.abc import Coroutine
from importlib import import_module
from typing import Any

from backends.engine.prefetch import Prefetch
from backends.model import Kind, Snapshot
from backends.state.fold.inputs import LOCAL_KINDS
from backends.state.projects import is_plain
from tui.config import Settings, keymap_of
from tui.frame.session import Session
from tui.look.tokens import Choice, palette
from tui.places import Place
from tui.screens.registry import page_id
from tui.start.picture import first_picture
from tui.start.skeleton import Skeleton, terminal_size, write
from tui.tables.registry import table_of
from tui.tables.spec import Moment
from tui.terminal.keyboard import Keyboard
from tui.terminal.memory import ScreenMemory, erases_in_colour

_log = logging.getLogger(__name__)
#: The app's imports, in steps of some tens of milliseconds: between two, keys and the engine's answers are looked for.
STEPS = (
    *("rich.console", "textual", "textual.widget", "textual.screen", "textual.command", "textual.app"),
    *("tui.actions.registry", "tui.screens.main", "tui.app", "tui.screens.pages.overview"),
)
#: Seconds for folding answers that have arrived; after them the app says what is wrong.
_PATIENCE = 1.0
#: Columns and rows below which there is no first picture.
_SMALLEST = (40, 10)


class Opening:
    """Owns the event loop, and what the app takes over: the cells on the terminal, their snapshot, the keys typed."""

    def __init__(
        self, skeleton: Skeleton, session: Session, start: Place, choice: Choice, ascii: bool, config: Settings
    ) -> None:
        self._session, self._start, self._config = session, start, config
        self._palette, self._ascii = palette(choice), ascii
        self._runner = asyncio.Runner()
        self._context = contextvars.copy_context()
        self.skeleton = skeleton
        self.keyboard = Keyboard()
        self.memory = ScreenMemory(erases_in_colour(os.environ))
        self.size = (0, 0)
        self.snapshot: Snapshot | None = None
        """The snapshot in the first picture, where there is one."""
        self.typed_blind = False
        """Whether a key came before that picture."""

    def load(self, prefetch: Prefetch | None, kinds: frozenset[Kind]) -> None:
        """Imports the app. Before that or in between, it draws the answers of ``prefetch``, which list ``kinds``."""
        due = page_id(self._start) in ("list", "overview") and self._start.view != "events"
        for module in STEPS:
            if due and prefetch is not None and prefetch.arrived:
                due = False
                self._show(kinds)
            self.keyboard.keep()
            import_module(module)

    def run(self, app: Coroutine[Any, Any, object]) -> None:
        """Runs the app in the loop in which the cluster was started, and closes that."""
        with self._runner:
            self._runner.run(app, context=self._context)

    def _show(self, kinds: frozenset[Kind]) -> None:
        loop = self._runner.get_loop()
        # Textual finds its app by context variables. Tasks from before it share the context that it will set them in.
        loop.set_task_factory(lambda loop, work, **_: asyncio.Task(work, loop=loop, context=self._context))
        # Not the snapshot as the result: the runner makes a ``repr`` of that, which takes longer than decoding it.
        listed, snapshot = self._runner.run(self._listed(kinds)), self._session.cluster.snapshot
        loop.set_task_factory(None)
        self.size = width, height = terminal_size()
        if not listed or width < _SMALLEST[0] or height < _SMALLEST[1]:
            return
        try:
            frame = self._frame(snapshot)
        except Exception:
            _log.exception("the first picture failed")  # the app survives errors of a list, and tells of them
            return
        self.keyboard.keep()
        self.snapshot, self.typed_blind = snapshot, bool(self.keyboard.kept)
        write(self.memory.reduce(frame))

    async def _listed(self, kinds: frozenset[Kind]) -> bool:
        """Starts the cluster; true once it has listed ``kinds``, false where something is wrong."""
        cluster, changed = self._session.cluster, asyncio.Event()
        unsubscribe = cluster.subscribe(lambda _: changed.set())
        await cluster.start()
        try:
            async with asyncio.timeout(_PATIENCE):
                while True:
                    snapshot = cluster.snapshot
                    if snapshot.link.problem or (snapshot.is_manager and snapshot.manager_problem):
                        return False
                    if (kinds if snapshot.is_manager else kinds & LOCAL_KINDS) <= snapshot.listed.keys():
                        return True
                    changed.clear()
                    await changed.wait()
        except TimeoutError:
            return False
        finally:
            unsubscribe()

    def _frame(self, snapshot: Snapshot) -> str:
        config, session, place = self._config, self._session, self._start
        keys = {}
        if config.keys or config.commands or config.keymap != Settings().keymap:
            from tui.actions.keys.remapped import remapped

            keys = remapped(keymap_of(config)[0])
        moment = Moment(
            snapshot,
            session.clock(),
            ascii=self._ascii,
            keys=keys,
            reaching=session.cluster.nodes is not None,
        )
        spec = table_of(place, columns=config.columns, plain=is_plain(snapshot))
        return first_picture(spec, place, moment, session, self.size, self._palette)

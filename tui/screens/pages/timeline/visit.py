"""Loads the incidents that occurred since the user last viewed a cluster, and saves the time of the current visit."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Protocol

from backends.model import Key
from backends.state.findings import findings
from backends.util.errors import BackendError
from backends.util.keys import TYPING
from tui.actions.keys.input_guard import InputGuard
from tui.screens.pages.timeline.reader import MAX_INTERVAL, TIME_SHARE, TimelineUi, readings, until_loaded
from tui.views.details.timeline.axis import DEFAULT_SPAN, MAX_SPAN
from tui.views.overview.last_visit import last_visit, save_visit, visit_paths
from tui.views.overview.recap import Recap

_log = logging.getLogger(__name__)

#: Seconds between checks for key presses.
CHECK_INTERVAL = 5.0


class VisitUi(TimelineUi, Protocol):
    input_guard: InputGuard


async def follow_visit(ui: VisitUi, show: Callable[[Recap], None], is_shown: Callable[[], bool]) -> None:
    """Loads the incidents that occurred since the user last viewed this cluster, and passes them to ``show``.

    Then keeps saving the time of the user's latest key press as the new "last viewed" time, until the cluster is
    closed. Key presses are used because the UI may be left open overnight with nobody watching. Nothing is saved until
    ``is_shown()`` reports that the incidents have been on screen. They are read again after a problem has ended.
    """
    session = ui.session
    await until_loaded(ui)
    paths = [] if session.demo or session.journal is None else visit_paths(session.journal.parent, ui.cluster.snapshot)
    visits = [await asyncio.to_thread(last_visit, path, session.clock()) for path in paths]
    visited = max(filter(None, visits), default=None)
    until = session.clock()
    since = until - DEFAULT_SPAN if visited is None else max(visited, until - MAX_SPAN)

    def problems() -> set[Key]:
        return {finding.key for finding in findings(ui.cluster.snapshot, ui.cluster.snapshot.taken)}

    async def read(end: float) -> bool:
        try:
            reading = readings(ui, since, end, node_logs=False, partial=False, on_problem=_log.warning)
            timelines = [each async for each in reading]
        except BackendError as error:
            _log.warning("The incidents since the last visit could not be read: %s", error)
            return False
        show(Recap(timelines[-1], since == visited))
        return True

    seen = problems()
    if not await read(until):
        return
    due = until + (session.clock() - until) / TIME_SHARE
    looked, saved, was_shown = until, None, False
    while True:
        keys, was_shown = ui.input_guard.count, was_shown or is_shown()
        if was_shown and looked != saved:
            for path in paths:
                await asyncio.to_thread(save_visit, path, saved := looked, session.clock())
        started = session.clock()
        seen |= (current := problems() if ui.on_screen else seen)
        if seen != current and started >= due and is_shown():
            seen = current if await read(started) else seen
            due = started + max(MAX_INTERVAL, (session.clock() - started) / TIME_SHARE)
        await asyncio.sleep(CHECK_INTERVAL)
        await TYPING.before_long_job()
        if ui.on_screen and ui.input_guard.count != keys:
            looked = started

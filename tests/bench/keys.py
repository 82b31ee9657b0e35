"""``python -m tests.bench.keys [CONTAINERS]``: latency of the first press of each key in the main lists, and the bytes
sent for typing and repainting.

A key is pressed only while the list is on screen. The clock stops at the first output that is more than new ages or
metrics, even if that is only ``working...``. Visible characters are the uncompressed bytes without whitespace and
terminal codes.
"""

from __future__ import annotations

import os
import re
import signal
import sys
import time
import zlib
from contextlib import chdir

from backends.model import Kind
from tests.bench.client import DNET, listed
from tests.bench.engine import BenchEngine
from tests.bench.measure import first_containers, ms
from tests.bench.terminal import TerminalProgram, screen, visible
from tests.lab.slow_link import RATE, ROUND_TRIP
from tui.actions.keys.input_guard import IDLE_TIME
from tui.config.settings import Settings, keymap_of

_VIEWS = {"containers": b"6", "services": b"3", "networks": b"5", "nodes": b"2"}
_OTHER_VIEWS = {"Overview": b"1", "tasks": b"4", "stacks": b"7", "topology": b"8", "events": b"9"}
#: Actions that hand over the terminal (``tests.lab.shell_bench`` times them) or exit.
_LEAVING = ("shell", "attach", "quit", "suspend", "editor")
#: What is redrawn without a key: numbers with their units, such as ``up 5m`` or ``3 s ago``.
_TICK = re.compile(rb"(?:\d[\d.,:]*+ ?[A-Za-z%]{0,3}+|ago|up|\s)*+")
_ATTEMPTS = 5


def _keys(view: str) -> dict[str, bytes]:
    """Bytes for each action that has a key in a view."""
    from textual.keys import _character_to_key

    sent = {_character_to_key(chr(code)): bytes([code]) for code in range(32, 127)}
    sent |= {f"ctrl+{chr(96 + code)}": bytes([code]) for code in range(1, 27)}
    sent |= {"enter": b"\r", "tab": b"\t", "f2": b"\x1bOQ"}
    keymap = keymap_of(Settings())[0]
    actions = {key: keymap.resolve(key, view=view, kind=Kind(view[:-1]), pane="list") for key in sent}
    return {
        action.id: sent[key]
        for key, action in actions.items()
        if action and not any(word in action.id for word in _LEAVING)
    }


def is_response(data: bytes) -> bool:
    return not _TICK.fullmatch(visible(data))


def shows_list(shown: str, view: str) -> bool:
    """Whether a screen is the list itself: not a part of it, nor a page, dialog or prompt that has the keys."""
    rows = shown.splitlines()
    if len(rows) < 4:
        return False
    return bool(re.match(rf"━━ \[?{view.capitalize()}\b(?!\]? [›/])", rows[2])) and "/ filter" in rows[-1]


def _return_to(app: TerminalProgram, view: str) -> None:
    """Closes whatever the last key opened. Raises ``RuntimeError`` if the list does not come back."""
    for _ in range(_ATTEMPTS):
        # After a prompt opens or closes, keys are ignored until the keyboard has been idle.
        time.sleep(IDLE_TIME)
        for back, still in ((b"\x1b", 0.1), (b"\x1b", IDLE_TIME + 0.1), (_VIEWS[view], 0.1)):
            app.send(back)
            time.sleep(still)
        offset = app.written
        os.kill(app.process.pid, signal.SIGCONT)  # a full repaint
        is_back = app.when(lambda data: shows_list(screen(data), view), offset=offset, timeout=3.0)
        app.rest(0.05, 0.6)
        if is_back:
            return
    raise RuntimeError(f"the list of {view} is not on the screen:\n{screen(app.since(offset))}")


def _effect(app: TerminalProgram, key: bytes) -> tuple[float, bool]:
    """Returns the milliseconds to the response, and whether that was the busy indicator."""
    offset = app.written
    took = ms(app.send(key), app.when(is_response, offset=offset, timeout=1.0))
    app.rest(0.12, 0.6)
    return took, b"working..." in app.since(offset)[:40]


def effects(count: int) -> None:
    """Prints the median latency and the slowest keys. One of the keys saves the list to the working directory."""
    times: dict[str, float] = {}
    busy_count = 0
    with BenchEngine(count) as engine, chdir(engine.folder), DNET.start(engine, DNET_TUI_SSH="false") as app:
        app.when(listed)
        time.sleep(5)
        for view in _VIEWS:
            for action, key in _keys(view).items():
                if action not in times:
                    _return_to(app, view)
                    times[action], busy = _effect(app, key)
                    busy_count += busy
    seen = sorted(((took, action) for action, took in times.items() if took == took), reverse=True)
    print(
        f"{len(seen)} keys at {count:,} containers, latency: median {seen[len(seen) // 2][0]:.0f} ms; slowest",
        ", ".join(f"{action} {took:.0f}" for took, action in seen[:5]),
    )
    print(f"  {busy_count} showed 'working...' first")
    print("  no output for", ", ".join(action for action, took in times.items() if took != took) or "none")


def _through(app: TerminalProgram, offset: int) -> float:
    """Returns when the output after an offset would have crossed the slow link, including the key's round trip."""
    through = 0.0
    for at, size in app.pieces(offset):
        through = max(through, at) + size / RATE
    return through + ROUND_TRIP


def _over_link(app: TerminalProgram, key: bytes) -> str:
    """Returns the bytes sent for a key and their transfer time. An empty key triggers a full repaint."""
    offset, started = app.written, app.send(key)
    if not key:
        os.kill(app.process.pid, signal.SIGCONT)
    app.when(bool, offset=offset, timeout=5.0)
    app.rest(0.12)
    return f"{app.written - offset:,} B, {_through(app, offset) - started:.2f} s"


def _held(app: TerminalProgram) -> str:
    """Returns how long the screen keeps updating after ``j`` was held down for three seconds."""
    offset = app.written
    for _ in range(90):
        time.sleep(1 / 30)
        last = app.send(b"j")
    app.rest(0.7)
    return f"{_through(app, offset) - last:.1f} s"


def _walk(engine: BenchEngine, columns: int, rows: int) -> dict[str, str]:
    results = {}
    with DNET.start(engine, columns=columns, rows=rows) as app:
        app.when(listed)
        for name in first_containers(engine, 20):
            engine.flip(name)  # fills the strip of events
        time.sleep(5)
        for view, tab in (_VIEWS | _OTHER_VIEWS).items():
            app.send(tab)
            time.sleep(1.5)
            offset = app.written
            results[f"full repaint: {view}"] = _over_link(app, b"")
            whole = app.since(offset)
            text = len(re.sub(rb"\s+", b"", visible(whole)))
            results[f"{view}: text only; with `ssh -C`"] = f"{text:,}; {len(zlib.compress(whole)):,} B"
        _over_link(app, b"6")
        for name, key in (
            ("move the cursor", b"j"),
            ("describe an object", b"\r"),
            ("back", b"\x1b"),
            ("switch to another list", b"3"),
        ):
            results[name] = _over_link(app, key)
        for name, key, text in (
            ("the filter", b"/", b"stack"),
            ("a command", b":", b"service"),
            ("a form", b"n", b"website"),
            ("the palette", b"\x10", b"scale"),
        ):
            app.send(key)
            time.sleep(1)
            letters = [_over_link(app, bytes([one])) for one in text]
            results[f"a letter in {name}"] = sorted(letters, key=lambda one: (len(one), one))[len(text) // 2]
            _over_link(app, b"\x1b")
    for setting in ("false", "true"):
        with DNET.start(engine, columns=columns, rows=rows, DNET_TUI_SLOW_LINK=setting) as app:
            app.when(listed)
            time.sleep(4)
            results[f"after `j` was held for 3 s, `slow_link = {setting}`"] = _held(app)
    return results


def link() -> None:
    """Prints bytes by action and terminal size."""
    print("| 64 kbit/s, 200 ms round trip | 80x24 | 160x48 | 200x60 |\n|--|--|--|--|")
    with BenchEngine(1000) as engine:
        walks = [_walk(engine, *size) for size in ((80, 24), (160, 48), (200, 60))]
    for name in walks[0]:
        print(f"| {name} |", *(f"{walk[name]} |" for walk in walks))


if __name__ == "__main__":
    effects(int(sys.argv[1]) if sys.argv[1:] else 1000)
    link()

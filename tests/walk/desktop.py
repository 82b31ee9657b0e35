"""A real terminal emulator on a private X server: key presses in, screen out."""

from __future__ import annotations

import contextlib
import os
import shlex
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from tests.bench.terminal import screen
from tests.walk.tmux import TIMEOUT, ScreenError

PROGRAMS = ("Xvfb", "xdotool", "setxkbmap", "xset", "script", "kitty", "xterm")
#: Both have 80x24 cells and a white background.
TERMINALS = {
    "kitty": (
        *("kitty", "--config", "NONE", "-o", "background=white", "-o", "foreground=black"),
        *("-o", "remember_window_size=no", "-o", "initial_window_width=80c", "-o", "initial_window_height=24c"),
    ),
    "xterm": ("xterm", "-tn", "xterm-256color", "-fa", "DejaVu Sans Mono", "-fs", "11", "-bg", "white", "-e"),
}
#: X keycodes. For a key's name, xdotool would change the layout or press Num Lock by itself.
_KEYCODES = {
    **dict(zip("qwertyuiop[]", range(24, 36), strict=True)),
    **dict(zip("asdfghjkl;", range(38, 48), strict=True)),
    **dict(zip("zxcvbnm,./", range(52, 62), strict=True)),
    **{"ctrl": 37, "shift": 50, "alt": 64, "super": 133, "caps": 66, "num": 77, "enter": 36, "space": 65},
    **{"kp/": 106, "kp*": 63, "kp-": 82, "kp2": 88, "kp3": 89, "kp5": 84, "kp7": 79, "kpenter": 104},
}


class Desktop:
    """``log`` receives everything that the program in the terminal writes."""

    def __init__(self, environ: Mapping[str, str], log: Path) -> None:
        self.environ, self.log = environ, log

    def run(self, *command: str) -> None:
        subprocess.run(command, env=self.environ, check=True, timeout=TIMEOUT)

    def keys(self, *chords: str) -> None:
        """Presses keys by their place in the US layout, such as ``ctrl+p``, or by their X name, such as ``Left``."""
        for chord in chords:
            codes = [str(_KEYCODES.get(name, name)) for name in chord.split("+")]
            presses = [word for code in codes for word in ("keydown", code)]
            releases = [word for code in reversed(codes) for word in ("keyup", code)]
            self.run("xdotool", *presses, *releases)

    def written(self) -> bytes:
        return self.log.read_bytes() if self.log.exists() else b""

    def until(self, condition: Callable[[str], bool], what: str) -> str:
        deadline = time.monotonic() + TIMEOUT
        while not condition(shown := screen(self.written())):
            if time.monotonic() > deadline:
                raise ScreenError(f"{what} did not appear; on screen:\n{shown}")
            time.sleep(0.2)
        return shown

    def wait(self, text: str) -> str:
        return self.until(lambda shown: text in shown, repr(text))

    def gone(self, text: str) -> str:
        return self.until(lambda shown: text not in shown, f"the end of {text!r}")


@contextlib.contextmanager
def _running(command: Sequence[str], **options: object) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(command, stderr=subprocess.DEVNULL, text=True, **options) as process:
        try:
            yield process
        finally:
            process.terminate()


@contextlib.contextmanager
def desktop(terminal: str, command: Sequence[str], folder: Path) -> Iterator[Desktop]:
    """Runs ``command`` in one of the ``TERMINALS``. The X server's picture is in ``folder``, in XWD format."""
    xvfb = ("Xvfb", "-displayfd", "1", "-noreset", "-screen", "0", "800x500x24", "-fbdir", str(folder))
    with _running(xvfb, stdout=subprocess.PIPE) as server:
        display = f":{server.stdout.readline().strip()}"
        environ = {**os.environ, "DISPLAY": display, "LC_ALL": "C.UTF-8", "SHELL": "/bin/sh", "LP_NUM_THREADS": "1"}
        for inherited in ("TMUX", "COLORTERM", "COLORFGBG"):
            environ.pop(inherited, None)
        session = Desktop(environ, folder / "output")
        pid_file = folder / "pid"
        line = f"echo $$ >{shlex.quote(str(pid_file))}; exec {shlex.join(command)}"
        with _running((*TERMINALS[terminal], "script", "-qfc", line, str(session.log)), env=environ):
            try:
                # Without a window manager, nothing else gives the window the focus.
                session.run("xdotool", "search", "--sync", "--onlyvisible", "--class", terminal, "windowfocus")
                session.run("xset", "r", "off")  # on a busy machine, a key would be held long enough to repeat
                yield session
            finally:
                # ``script`` outlives its terminal, and ends only with the program.
                with contextlib.suppress(OSError, ValueError):
                    os.kill(int(pid_file.read_text()), signal.SIGKILL)

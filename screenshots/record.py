"""``python -m screenshots.record``: records the README's animation from ``dnet-tui --demo`` in a real terminal (tmux).

Frames are captured once the expected text is on screen and have fixed durations, whatever the machine load.
"""

from __future__ import annotations

import sys
import tempfile
import time
from pathlib import Path

from PIL import Image
from rich.segment import Segment
from rich.style import Style

from screenshots.cells import parse_ansi, render
from tests.walk.tmux import Tmux

OUTPUT = Path(__file__).parent / "demo.gif"
COLUMNS, ROWS = 120, 34
_CAPTION = Style(color="#101014", bgcolor="#e0e0e0", bold=True)


class Recorder:
    """Collects frames, each with a caption below the terminal."""

    def __init__(self, app: Tmux) -> None:
        self.app = app
        self.caption = ""
        self.frames: list[Image.Image] = []
        self.milliseconds: list[int] = []

    def frame(self, seconds: float) -> None:
        screen = parse_ansi(self.app.screen(styled=True))
        rows = [*screen, *[()] * (ROWS - len(screen)), [Segment(self.caption.center(COLUMNS), _CAPTION)]]
        self.frames.append(render(rows, (COLUMNS, ROWS + 1)).quantize(128, Image.Quantize.FASTOCTREE))
        self.milliseconds.append(round(seconds * 1000))

    def press(self, *keys: str, until: str, seconds: float) -> None:
        """Presses keys and records the result for ``seconds``."""
        self.app.keys(*keys)
        self.app.wait(until)
        time.sleep(1)  # the rest of the screen follows the expected text
        self.frame(seconds)

    def type(self, text: str) -> None:
        for start in range(0, len(text), 3):
            self.app.type(text[start : start + 3])
            time.sleep(0.3)
            self.frame(0.1)

    def select(self, view: str, name: str) -> None:
        """Opens a list and filters it by name."""
        self.press(view, "/", "C-u", until="esc", seconds=0.4)
        self.type(name)
        self.press("Enter", until=f"/{name}", seconds=0.5)

    def save(self, path: Path) -> None:
        first, *rest = self.frames
        first.save(path, save_all=True, append_images=rest, duration=self.milliseconds, loop=0, optimize=True)


def tour(film: Recorder) -> None:
    film.caption = "The Overview shows the whole Swarm live, problems first"
    film.press(until="shop_worker", seconds=4)
    film.caption = "3: services, grouped by stack"
    film.press("3", until="━━ [Services]", seconds=3)
    film.caption = "/ filters, and ^p lists everything that you can do"
    film.select("3", "production_sub")
    film.press("C-p", until="Actions for", seconds=4)
    film.caption = "Change one variable"
    film.type("env")
    film.press("Enter", until="+ add", seconds=1.2)
    film.press("4", until="back to list", seconds=0.8)
    film.type("debug")
    film.caption = "A risky change shows its effects first"
    film.press("Enter", until="details and command", seconds=4)
    film.app.answer("y")
    film.app.gone("details and command")
    time.sleep(3)  # lets the rollout replace a task
    film.caption = "9: one line for each thing that happened"
    film.press("9", until="━━ [Events]", seconds=3.5)
    film.caption = "T traces why webapp1 cannot reach its database"
    film.select("3", "webapp1")
    film.press("T", until="mysql", seconds=1.2)
    film.press("Enter", until="vxlan-blocked", seconds=4.5)
    film.app.keys("Escape")
    film.app.gone("vxlan-blocked")
    film.caption = "x opens a shell in a container on any node"
    film.press("x", until="Shell into", seconds=0.8)
    film.press("Down", until="Shell into", seconds=0.8)
    film.press("Enter", until="to return", seconds=0.6)
    film.type("hostname")
    film.press("Enter", until="hostname", seconds=2)
    film.app.keys("C-]")
    film.caption = "^] keeps it in the dock, and _ adds a log that follows the cursor"
    film.app.wait("━━ [Services]")
    film.press("_", until="lines buffered", seconds=3.5)


def main() -> None:
    with tempfile.TemporaryDirectory() as home:
        env = dict.fromkeys(("HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME"), home) | {"COLORTERM": "truecolor"}
        command = [sys.executable, "-m", "tui.app.cli", "--demo", "--theme", "dark"]
        with Tmux(command, columns=COLUMNS, rows=ROWS, env=env) as app:
            app.wait("simulated")
            time.sleep(3)  # lets the nodes connect and report their metrics
            film = Recorder(app)
            tour(film)
    film.save(OUTPUT)
    print(f"{OUTPUT.name}: {sum(film.milliseconds) / 1000:.0f} s, {OUTPUT.stat().st_size // 1000} kB")


if __name__ == "__main__":
    main()

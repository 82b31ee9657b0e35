"""Draws a placeholder screen at startup, while slow modules such as Textual are still being imported.

To appear quickly, it uses plain escape codes and imports as little as possible. The app later paints over it.
:meth:`Skeleton.restore` returns the terminal to its original state, even if startup fails.
"""

from __future__ import annotations

import os
import time

from backends.util import folders
from tui.text.look.colors import ANSI, ANSI_LIGHT, THEMED, sgr_color
from tui.text.look.detection import asks_for_background, color_depth, is_dark, requested_color, wants_ascii
from tui.views import tabs
from tui.views.catalog import VIEWS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from tui.config.options import StartOptions

#: SGR attributes that replace a foreground colour on a terminal with 16 colours.
_ATTRIBUTES = {"muted": "2", "strong": "1"}
#: Ways to write the ``ascii`` setting.
_SWITCH = dict.fromkeys(("yes", "true", "1", "on"), "yes") | dict.fromkeys(("no", "false", "0", "off"), "no")
#: Asks for the background colour (OSC 11). Nothing waits for the reply: ``tui.terminal.background`` finds it later.
_BACKGROUND_QUERY = "\x1b]11;?\a"
#: Seconds after the query until which a failed start waits for the reply, which the user's shell would take for keys.
_REPLY_TIME = 0.5


class Skeleton:
    """Draws a placeholder screen while the app loads, and restores the terminal's original state on exit."""

    def __init__(self, options: StartOptions) -> None:
        self._options = options
        self.attributes: list[object] | None = None
        """Original terminal settings."""
        self._shown = False
        self._reply_due = 0.0

    def show(self) -> None:
        """Switches to the terminal's alternate screen, and draws a placeholder UI while the app starts.

        Also turns off echo.
        """
        self._disable_echo()
        environ = dict(os.environ)
        text = frame(self._options, *terminal_size(), environ, read_appearance(environ))
        write(text)
        if _BACKGROUND_QUERY in text:
            self._reply_due = time.monotonic() + _REPLY_TIME
        self._shown = True
        self._install_signal_handlers()

    def _install_signal_handlers(self) -> None:
        """Installs handlers for SIGTERM, SIGHUP and SIGQUIT that restore the terminal and exit. Ignores Ctrl+Z.

        The app replaces these handlers once it has loaded.
        """
        import signal

        def end(number: int, _: object) -> None:
            self.restore()
            raise SystemExit(128 + number)

        signal.signal(signal.SIGTSTP, lambda *_: None)  # nothing could redraw the screen yet
        for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT):
            if signal.getsignal(number) is not signal.SIG_IGN:
                signal.signal(number, end)

    def restore(self) -> None:
        """Leaves the alternate screen and restores the terminal settings. Idempotent."""
        if self._shown:
            self._discard_reply()
            # Also reset every mode that Textual may have enabled, in case it crashed.
            write("\x1b[<2u\x1b[?1000l\x1b[?1002l\x1b[?1003l\x1b[?1006l\x1b[?1004l\x1b[?2004l\x1b[?2048l")
            write("\x1b[?7h\x1b[0m\x1b[?1049l\x1b[?25h")
            self._shown = False
        if self.attributes is not None:
            import termios

            try:
                termios.tcsetattr(0, termios.TCSADRAIN, self.attributes)  # type: ignore[arg-type]
            except termios.error:
                pass
            self.attributes = None

    def _discard_reply(self) -> None:
        import select
        import termios

        if self._reply_due:
            try:
                select.select([0], [], [], max(0.0, self._reply_due - time.monotonic()))
                termios.tcflush(0, termios.TCIFLUSH)
            except OSError, termios.error:
                pass  # the terminal is gone

    def mark_left(self) -> None:
        """Records that the app has left the terminal's alternate screen, so ``restore`` need not leave it again."""
        self._shown = False

    def _disable_echo(self) -> None:
        import termios

        try:
            self.attributes = termios.tcgetattr(0)
            quiet = termios.tcgetattr(0)
            quiet[3] &= ~(termios.ECHO | termios.ICANON)
            # Enter, ctrl+q, ctrl+z and ctrl+\ are buffered as the app would receive them.
            quiet[0] &= ~(termios.IXON | termios.ICRNL)
            quiet[6][termios.VSUSP] = quiet[6][termios.VQUIT] = os.fpathconf(0, "PC_VDISABLE")
            termios.tcsetattr(0, termios.TCSANOW, quiet)
        except termios.error:
            self.attributes = None


def terminal_size() -> tuple[int, int]:
    """Returns the terminal's (columns, rows)."""
    try:
        size = os.get_terminal_size(1)
    except OSError:
        return 80, 24
    return size.columns or 80, size.lines or 24


def write(text: str) -> None:
    """Writes to the terminal, ignoring errors if it has closed."""
    try:
        # Bypasses sys.stdout, which has its own encoding; a non-UTF-8 terminal is sent only ASCII.
        data = memoryview(text.encode("utf-8", "replace"))
        while data:
            data = data[os.write(1, data) :]
    except OSError:
        pass  # the terminal is gone


def read_appearance(environ: dict[str, str]) -> dict[str, str]:
    """Extracts ``theme``, ``color`` and ``ascii`` from the top-level lines of the config file, without a TOML parser.

    The app parses the file fully later, so a wrong value here only causes a brief flicker.
    """
    values: dict[str, str] = {}
    try:
        with open(folders.config_file(environ), encoding="utf-8-sig") as file:
            for text in file:
                if text.lstrip().startswith("["):
                    break
                name, _, value = text.partition("=")
                values[name.strip()] = value.partition("#")[0].strip().strip("\"'")
    except OSError, UnicodeDecodeError:
        pass
    for name in ("theme", "color", "ascii"):
        values[name] = environ.get(f"DNET_TUI_{name.upper()}") or values.get(name, "")
    return values


def frame(
    options: StartOptions, width: int, height: int, environ: dict[str, str], config: dict[str, str] | None = None
) -> str:
    """Returns the escape codes that draw the start-up placeholder screen in ``width`` x ``height`` cells.

    ``config`` holds the appearance settings from ``read_appearance``.
    """
    config = config or {}
    sgr = _SgrStyler(options, environ, config)
    if sgr.asks:
        sgr.depth = "16"  # the terminal's own background, so that a light terminal does not flash dark
    plain = wants_ascii(environ, "yes" if options.ascii else _SWITCH.get(config.get("ascii", "").lower(), "auto"))
    heavy, thin = "=-" if plain else "━─"
    dot = "~" if heavy == "=" else "◐"
    roomy = height >= 15
    view = options.view or "overview"

    out = ["\x1b[?1049h\x1b[?25l\x1b[?7l\x1b[?2004h", sgr("bg", "text"), "\x1b[2J\x1b[H"]
    if sgr.asks:
        out.append(_BACKGROUND_QUERY)
    head, status = _context(options, environ), f"{dot} {'opening' if options.replay else 'connecting'} "
    out.append(_row(1, width, sgr("surf", "text")))
    out += [" ", sgr("surf", "accent", bold=True), "dnet", sgr("surf", "text"), "  "]
    for text, token in head:
        out += [sgr("surf", token, bold=token == "strong"), text]
    out += [f"\x1b[1;{max(1, width - len(status) + 1)}H", sgr("surf", "chg"), dot, sgr("surf", "text"), status[1:]]
    line = 2
    if roomy:
        out.append(_row(2, width, sgr("surf", "muted")))
        for _, key, label, active in tabs.tab_labels(view, width):
            if active:
                out += [sgr("accent", "onaccent", bold=True), key, label]
            else:
                out += [sgr("surf", "faint"), key, sgr("surf", "muted"), label]
        line = 3
    name = f"[{VIEWS[view].label}]" if tabs.family(view) else tabs.title(view)
    out += [f"\x1b[{line};1H", sgr("bg", "accent"), heavy * 2, sgr("bg", "strong", bold=True), f" {name} "]
    out += [sgr("bg", "accent"), heavy * max(0, width - len(name) - 4)]
    out += [sgr("bg", "line")]
    for row, length in enumerate((14, 11, 9, 16, 12, 10, 13)):
        if line + 2 + row < height:
            out.append(f"\x1b[{line + 2 + row};3H" + thin * min(length, max(0, width - 4)))
    out.append(_row(height, width, sgr("surf", "muted")))
    help_ = "^p actions  : command  ? help " if width >= 100 else "^p actions  ? help "
    out += [f"\x1b[{height};{max(1, width - len(help_) + 1)}H", help_[:width]]
    out.append("\x1b[0m")  # the first paint assumes that no style is set
    return "".join(out)


def _context(options: StartOptions, environ: dict[str, str]) -> list[tuple[str, str]]:
    """Returns the header text that names the engine being contacted, as (text, colour name) pairs."""
    if options.replay:
        return [(" REPLAY ", "chg"), (" " + _safe(os.path.basename(options.replay)), "text")]
    if options.demo:
        return [(" DEMO ", "accent"), (" demo", "strong")]
    where = options.context or environ.get("DOCKER_CONTEXT", "")
    if options.host or where:
        return [("contacting ", "muted"), (_safe(options.host or where), "text")]
    host = environ.get("DOCKER_HOST", "")
    return [("contacting ", "muted"), (_safe(host) or "the engine", "text")]


def _safe(text: str) -> str:
    return "".join(char if char.isprintable() else "?" for char in text)[:40]


def _row(number: int, width: int, style: str) -> str:
    """Returns the escape codes that fill a row with one background colour."""
    return f"\x1b[{number};1H{style}{' ' * width}\x1b[{number};1H"


class _SgrStyler:
    """Converts colour names to ANSI escape codes (SGR) for the terminal's colour depth."""

    def __init__(self, options: StartOptions, environ: dict[str, str], config: dict[str, str]) -> None:
        theme = options.theme or config.get("theme", "")
        self.light = not is_dark(environ, theme)
        self.depth = color_depth(environ, requested_color(theme, config.get("color", ""), options.no_color))
        self.asks = asks_for_background(environ, theme, self.depth)

    def __call__(self, background: str, foreground: str, bold: bool = False) -> str:
        codes = ["0"] + (["1"] if bold else [])
        if self.depth == "none":
            codes += ["7"] if background == "accent" else []
        else:
            codes += [_ATTRIBUTES.get(foreground, "")] if self.depth == "16" else []
            codes += [self._code(foreground, 30), self._code(background, 40)]
        return f"\x1b[{';'.join(filter(None, codes))}m"

    def _code(self, token: str, base: int) -> str:
        """Returns the ANSI (SGR) parameters for a theme colour such as ``accent``.

        ``base`` is 30 for the foreground, and 40 for the background.
        """
        if self.depth == "16":
            number = (ANSI_LIGHT if self.light else ANSI).get(token)
            return "" if number is None else sgr_color(number, base)
        rgb, index = THEMED[token][self.light]
        return sgr_color(index if self.depth == "256" else rgb, base)

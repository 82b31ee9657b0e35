"""Draws a placeholder screen at startup, while slow modules such as Textual are still being imported.

To appear quickly, it uses plain escape codes and imports as little as possible. The app later paints over it.
:meth:`Skeleton.restore` returns the terminal to its original state, even if startup fails.
"""

from __future__ import annotations

import os

from backends import folders
from tui.frame import tabs

TYPE_CHECKING = False
if TYPE_CHECKING:
    from tui.cli import StartOptions

#: (token, dark hex, light hex, dark 256, light 256): a copy of the part of ``tui.look.tokens`` needed here, since that
#: module imports Rich. A test keeps them in sync.
COLOURS: dict[str, tuple[str, str, int, int]] = {
    "bg": ("0f131a", "fbfbf9", 233, 231),
    "surf": ("151b24", "f1f3f1", 234, 255),
    "text": ("d6dde7", "22303c", 253, 236),
    "strong": ("f2f6fb", "0b141c", 231, 233),
    "muted": ("8e9baa", "55626f", 247, 240),
    "faint": ("647182", "7a8794", 243, 244),
    "line": ("303b49", "c3cad1", 238, 250),
    "accent": ("5cb8f5", "0a63ad", 75, 25),
    "onaccent": ("07121c", "ffffff", 233, 231),
    "chg": ("c6a2f2", "7439ad", 183, 91),
}
#: SGR codes of the 16 colour rendering (foreground, background).
_ANSI = {
    "faint": ("90", ""),
    "line": ("90", ""),
    "accent": ("36", "46"),
    "onaccent": ("30", ""),
    "chg": ("35", ""),
    "muted": ("2", ""),
    "strong": ("1", ""),
}


class Skeleton:
    """Draws a placeholder screen while the app loads, and restores the terminal's original state on exit."""

    def __init__(self, options: StartOptions) -> None:
        self._options = options
        self.attributes: list[object] | None = None
        """Original terminal settings."""
        self._shown = False

    def show(self) -> None:
        """Switches to the terminal's alternate screen, and draws a placeholder UI while the app starts.

        Also turns off echo.
        """
        self._disable_echo()
        environ = dict(os.environ)
        text = frame(self._options, *terminal_size(), environ, read_appearance(environ))
        write(text)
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
            # Also reset every mode that Textual may have enabled, in case it crashed.
            write("\x1b[<u\x1b[?1000l\x1b[?1002l\x1b[?1003l\x1b[?1006l\x1b[?1004l\x1b[?2004l\x1b[?2048l")
            write("\x1b[?7h\x1b[0m\x1b[?1049l\x1b[?25h")
            self._shown = False
        if self.attributes is not None:
            import termios

            try:
                termios.tcsetattr(0, termios.TCSADRAIN, self.attributes)  # type: ignore[arg-type]
            except termios.error:
                pass
            self.attributes = None

    def mark_left(self) -> None:
        """Records that the app has left the terminal's alternate screen, so ``restore`` skips that step."""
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
    except (OSError, UnicodeDecodeError):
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
    ink = _SgrStyler(options, environ, config)
    plain = _ascii(options, environ, config.get("ascii", ""))
    heavy, thin, cut = ("=", "-", "~") if plain else ("━", "─", "…")
    dot = "~" if heavy == "=" else "◐"
    roomy = height >= 15
    view = options.view or "overview"

    out = ["\x1b[?1049h\x1b[?25l\x1b[?7l\x1b[?2004h", ink("bg", "text"), "\x1b[2J\x1b[H"]
    head, status = _context(options, environ), f"{dot} connecting "
    out.append(_row(1, width, ink("surf", "text")))
    out += [" ", ink("surf", "accent", bold=True), "dnet", ink("surf", "text"), "  "]
    for text, token in head:
        out += [ink("surf", token, bold=token == "strong"), text]
    out += [f"\x1b[1;{max(1, width - len(status) + 1)}H", ink("surf", "chg"), dot, ink("surf", "text"), status[1:]]
    line = 2
    if roomy:
        out.append(_row(2, width, ink("surf", "muted")))
        for _, key, word, active in tabs.tab_labels(view, width):
            if active:
                out += [ink("accent", "onaccent", bold=True), f" {key} {word} "]
            else:
                out += [
                    ink("surf", "faint"),
                    f" {key}",
                    ink("surf", "muted"),
                    f" {word.replace('…', cut)}" + " " * (key != "0"),
                ]
            if width >= 120 and key != "0":
                out += [ink("surf", "muted"), " "]
        line = 3
    name = tabs.title(view)
    out += [f"\x1b[{line};1H", ink("bg", "accent"), heavy * 2, ink("bg", "strong", bold=True), f" {name} "]
    out += [ink("bg", "accent"), heavy * max(0, width - len(name) - 4)]
    out += [ink("bg", "line")]
    for row, length in enumerate((14, 11, 9, 16, 12, 10, 13)):
        if line + 2 + row < height:
            out.append(f"\x1b[{line + 2 + row};3H" + thin * min(length, max(0, width - 4)))
    out.append(_row(height, width, ink("surf", "muted")))
    help_ = ": command  ? help "
    out += [f"\x1b[{height};{max(1, width - len(help_) + 1)}H", help_[:width]]
    return "".join(out)


def _context(options: StartOptions, environ: dict[str, str]) -> list[tuple[str, str]]:
    """Returns the header text that names the engine being contacted, as (text, colour name) pairs."""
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


def _ascii(options: StartOptions, environ: dict[str, str], config: str = "") -> bool:
    """Returns whether to draw only ASCII characters.

    Duplicates ``tui.look.tokens.wants_ascii``, which is slow to import; a test checks that they agree.
    """
    if config.lower() in ("no", "false", "0", "off") and not options.ascii:
        return False
    if options.ascii or config.lower() in ("yes", "true", "1", "on"):
        return True
    if environ.get("TERM", "").lower() in ("dumb", "linux", "vt100", "vt220"):
        return True
    locale = next((environ[name] for name in ("LC_ALL", "LC_CTYPE", "LANG") if environ.get(name)), "")
    charset = locale.partition(".")[2].partition("@")[0].lower().replace("-", "")
    return bool(charset) and charset != "utf8"


class _SgrStyler:
    """Converts colour names to ANSI escape codes (SGR) for the terminal's colour depth."""

    def __init__(self, options: StartOptions, environ: dict[str, str], config: dict[str, str]) -> None:
        theme = options.theme or config.get("theme", "")
        color = config.get("color", "")
        self.light = theme == "light" or (theme in ("", "auto", "ansi") and _light(environ))
        if options.no_color:
            self.depth = "none"
        elif theme == "ansi":
            self.depth = "16"
        elif color in ("truecolor", "256", "16", "none"):
            self.depth = "true" if color == "truecolor" else color
        else:
            self.depth = _depth(environ)

    def __call__(self, background: str, foreground: str, bold: bool = False) -> str:
        codes = ["0"] + (["1"] if bold else [])
        if self.depth == "none":
            codes += ["7"] if background == "accent" else []
        elif self.depth == "16":
            codes += [code for code in (_ANSI.get(foreground, ("", ""))[0], _ANSI.get(background, ("", ""))[1]) if code]
        else:
            codes += [self._code(foreground, "38"), self._code(background, "48")]
        return f"\x1b[{';'.join(codes)}m"

    def _code(self, token: str, layer: str) -> str:
        colour = COLOURS[token]
        if self.depth == "256":
            return f"{layer};5;{colour[3] if self.light else colour[2]}"
        value = int(colour[1] if self.light else colour[0], 16)
        return f"{layer};2;{value >> 16};{value >> 8 & 255};{value & 255}"


#: Terminals that support 24-bit colour without advertising it; the same as in ``tui.look.tokens``.
_TRUE_TERMS = ("xterm-kitty", "alacritty", "foot", "wezterm", "xterm-ghostty", "contour", "rio")


def _depth(environ: dict[str, str]) -> str:
    term = environ.get("TERM", "").lower()
    if environ.get("NO_COLOR") or term in ("dumb", "unknown"):
        return "none"
    if environ.get("COLORTERM", "").strip().lower() in ("truecolor", "24bit") or environ.get("WT_SESSION"):
        return "true"
    if term.startswith(_TRUE_TERMS) or term.endswith("-direct"):
        return "true"
    return "256" if "256" in term else "16"


def _light(environ: dict[str, str]) -> bool:
    """Returns whether ``COLORFGBG`` (e.g. ``0;15``) reports a light background."""
    background = environ.get("COLORFGBG", "").rpartition(";")[2]
    return background.isdigit() and int(background) >= 7 and int(background) != 8

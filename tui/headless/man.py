"""``dnet-tui man``: generates the manual page, in roff, from the command-line option definitions."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from tui.config.options import COMMANDS, NOTES, OPTIONS, PURPOSE, VERSION, Option
from tui.headless import arguments

_ABOUT = (
    "Shows a whole Docker Swarm live, changes it, opens a shell in any container on any node, and finds out why A "
    "cannot reach B. Start it on a manager; other nodes are reached over SSH or through a temporary swarm service "
    "(the relay service). With a COMMAND it runs non-interactively, for scripts."
)
_VIA_SWARM = (
    f"--via-swarm implies --allow-helper, and raises the default --timeout to {arguments.LINK_TIMEOUT:g} seconds "
    "(except for check). In a context marked production, it needs --confirm with the context's name, in addition to "
    'any --confirm that the command needs. --via-swarm is refused if the session is read-only or via_swarm is "never".'
)
_ENVIRONMENT = (
    ("DOCKER_HOST, DOCKER_CONTEXT, DOCKER_TLS_VERIFY, DOCKER_CERT_PATH", "the engine, as for the docker CLI"),
    ("DNET_TUI_CONFIG", "path of the configuration file"),
    ("DNET_TUI_READONLY", "set to true to refuse every change"),
    ("DNET_TUI_VIA_SWARM", "set to never to forbid the relay service"),
    ("DNET_TUI_NO_CONFIG", "in a container, set to 1 to skip the missing-configuration warning"),
    ("XDG_CONFIG_HOME, XDG_STATE_HOME, XDG_CACHE_HOME", "base directories for the files below"),
)
_FILES = (
    ("~/.config/dnet-tui/config.toml", "the configuration; dnet-tui config --sample prints every setting"),
    ("~/.local/state/dnet-tui/", "the journal of changes, the history, form drafts and the log"),
    ("~/.cache/dnet-tui/", "bytecode cache, if none was installed"),
    ("~/.ssh/", "how other nodes are reached; host keys that you accept are added to known_hosts"),
)
_ESCAPES = str.maketrans({"\\": "\\e", "-": "\\-", "'": "\\(aq", "`": "\\(ga", "~": "\\(ti", "^": "\\(ha"})


def page() -> str:
    """Returns the manual page as roff source."""
    return "".join(f"{line}\n" for line in _lines())


def _lines() -> Iterator[str]:
    yield f'.TH DNET-TUI 1 "" "dnet-tui {VERSION}" "User Commands"'
    yield from (".nh", ".ad l", ".SH NAME", f"dnet-tui \\- {PURPOSE}")
    yield from (".SH SYNOPSIS", ".B dnet\\-tui", "[options] [COMMAND ...]")
    yield from (".SH DESCRIPTION", _text(_ABOUT))
    yield from _paragraphs(NOTES)
    yield ".SH OPTIONS"
    yield from _options(OPTIONS)
    shared = ", ".join(row[0] for row in arguments.SHARED_ROWS if row[3])
    yield from (".SH COMMANDS", _text(f"All commands accept {shared}."))
    yield from _paragraphs(_VIA_SWARM)
    for command, about in COMMANDS:
        yield f".SS {command}"
        for usage in f"dnet-tui {command} {arguments.usage(command)}".splitlines():
            yield from (f"\\fB{_text(usage.strip())}\\fR", ".br")
        yield from _paragraphs(f"{about[0].upper()}{about[1:]}.")
        yield from _options(arguments.options_of(command))
        yield from _paragraphs(arguments.notes(command))
    yield ".SH ENVIRONMENT"
    yield from _entries(_ENVIRONMENT)
    yield ".SH FILES"
    yield from _entries(_FILES)
    yield from (".SH SEE ALSO", ".BR docker (1),", ".BR ssh_config (5)")
    yield from _paragraphs("The docs directory is in /usr/share/doc/dnet-tui, or in share/doc/dnet-tui of the tarball.")


def _options(rows: Iterable[Option]) -> Iterator[str]:
    return _entries(
        (f"{letter}{', ' * bool(letter)}{option} {value}".strip(), text) for option, letter, value, text in rows if text
    )


def _entries(entries: Iterable[tuple[str, str]]) -> Iterator[str]:
    for term, text in entries:
        yield from (".TP", f"\\fB{_text(term)}\\fR", _text(text))


def _paragraphs(text: str) -> Iterator[str]:
    """Converts help text to roff paragraphs.

    A new paragraph starts after a line that ends in a period. An indented line is a paragraph of its own.
    """
    ended = True
    for line in text.splitlines():
        example = line.startswith(" ")
        yield from [".PP"] * (ended or example)
        yield _text(line)
        ended = example or line.endswith(".")


def _text(text: str) -> str:
    """Escapes text for a man page (roff).

    This includes characters such as ``-`` and ``'``. roff may print them as typographic variants, which do not work
    when pasted into a shell.
    """
    return "\\&" * text.startswith(".") + text.translate(_ESCAPES)

"""``dnet-tui man``: generates the manual page, in roff, from the command-line option definitions."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from tui.config.option_types import Option
from tui.config.options import OPTIONS, SHARED, VERSION, show
from tui.headless.commands import GROUPS
from tui.headless.commands.setup import ManCommand
from tui.headless.commands.spec import RELAY_TIMEOUT
from tui.headless.help import NOTES, PURPOSE, notes, sentence, spelling, usages

_ABOUT = (
    "Shows a whole Docker Swarm live, changes it, opens a shell in any container on any node, and finds out why A "
    "cannot reach B. Start it on a manager; other nodes are reached over SSH or through a temporary swarm service "
    "(the relay service). With a COMMAND it runs non-interactively, for scripts."
)
_VIA_SWARM = (
    f"--via-swarm implies --allow-helper, and raises the default --timeout to {RELAY_TIMEOUT:g} seconds "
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


def run(_: ManCommand) -> int:
    return show(page())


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
    shared = ", ".join(option.name for option in SHARED if option.help)
    yield from (".SH COMMANDS", _text(f"All commands accept {shared}."))
    yield from _paragraphs(_VIA_SWARM)
    for group, commands in GROUPS.items():
        yield f".SH {group.upper()}"
        for command in commands:
            yield f".SS {command.name}"
            for usage in usages(command):
                yield from (f"\\fB{_text(usage)}\\fR", ".br")
            yield from _paragraphs(sentence(command.summary))
            yield from _options(command.options())
            yield from _paragraphs(notes(command))
    yield ".SH ENVIRONMENT"
    yield from _entries(_ENVIRONMENT)
    yield ".SH FILES"
    yield from _entries(_FILES)
    yield from (".SH SEE ALSO", ".BR docker (1),", ".BR ssh_config (5)")
    yield from _paragraphs("The docs directory is in /usr/share/doc/dnet-tui, or in share/doc/dnet-tui of the tarball.")


def _options(rows: Iterable[Option]) -> Iterator[str]:
    return _entries((spelling(option), option.help) for option in rows if option.help)


def _entries(entries: Iterable[tuple[str, str]]) -> Iterator[str]:
    for term, text in entries:
        yield from (".TP", f"\\fB{_text(term)}\\fR", _text(text))


def _paragraphs(text: str) -> Iterator[str]:
    for line in text.splitlines():
        yield from (".br" if line.startswith(" ") else ".PP", _text(line))


def _text(text: str) -> str:
    """Escapes text for a man page (roff).

    This includes characters such as ``-`` and ``'``. roff may print them as typographic variants, which do not work
    when pasted into a shell.
    """
    return "\\&" * text.startswith(".") + text.translate(_ESCAPES)

"""``dnet-tui completion``: tab completion for bash, zsh and fish.

The shell scripts only pass the typed line to ``dnet-tui completion --line``, which does the work. Names of objects,
such as services, are completed only if the engine is on a unix socket. Remote engines are never queried, because SSH
might ask for a password.
"""

from __future__ import annotations

import contextlib
import os
import re
import shlex
import sys
from collections.abc import Iterable, Iterator
from importlib.resources import files
from pathlib import Path
from typing import TYPE_CHECKING

from backends.util import folders, quoting
from tui.config.option_types import Option
from tui.config.options import OPTIONS as GLOBAL_OPTIONS
from tui.config.options import SHARED, StartOptions, UsageError, parse_option, show
from tui.headless.commands import COMMANDS
from tui.headless.commands.changes import DockerCommand
from tui.headless.commands.containers import ProcessCommand
from tui.headless.commands.setup import CompletionCommand
from tui.headless.commands.spec import Subcommand
from tui.text.clean import clean

if TYPE_CHECKING:
    from backends.model import Snapshot

SHELLS = ("bash", "zsh", "fish")
#: A word and its description.
_Completion = tuple[str, str]
#: Asks the shell to complete a path.
_PATHS: _Completion = (":paths", "")
#: Matches words that need no quoting in any shell. Only such words are offered as completions.
_PLAIN = re.compile(r"[\w/.-][\w@+=:,/.-]*", re.ASCII)
_REDIRECTION = re.compile(r"\s[\d&]?[<>]{1,3}&?\s*[^\s<>]*")
_REDIRECTING = re.compile(rf"{_REDIRECTION.pattern}$")
#: Engine timeout in seconds.
_TIMEOUT = 1.0
#: Longer lines are not completed.
_MAX_LINE_LENGTH = 10_000
#: Usage placeholders that accept several kinds of names.
_PLACEHOLDER_KINDS = {"FROM": "SERVICE|CONTAINER|NODE", "TO": "SERVICE|CONTAINER|NODE"}


def run(args: CompletionCommand) -> int:
    """Runs ``dnet-tui completion``: prints the tab completion script for bash, zsh or fish.

    With ``args.line``, it instead reads a partly typed command line from stdin and prints its completions. Raises
    ``UsageError``.
    """
    if args.line:
        line = sys.stdin.buffer.read(_MAX_LINE_LENGTH + 1).decode(errors="replace").removesuffix("\n")
        candidates = completions(line) if len(line) <= _MAX_LINE_LENGTH else []
        return show("".join(f"{word}\t{clean(about)}\n" for word, about in candidates))
    if len(args.positionals) != 1 or args.positionals[0] not in SHELLS:
        raise UsageError("completion needs one shell: bash, zsh or fish")
    return show(files("tui.headless").joinpath(f"completion.{args.positionals[0]}").read_text(encoding="utf-8"))


def completions(line: str) -> list[_Completion]:
    """Returns the (completion, description) pairs for the last word of a shell line, such as ``dnet-tui exec we``."""
    if _REDIRECTING.search(line):
        return [_PATHS]
    for closing in ("", "'", '"'):
        with contextlib.suppress(ValueError):
            # The appended "_" makes shlex return a last word even if the line ends in a space.
            _, *words, last = shlex.split(f"{_REDIRECTION.sub('', line)}_{closing}")
            break
    else:
        return []
    typed = last[:-1]
    candidates = dict(_TypedCommand(words).candidates(typed))
    matching = [
        (word, about) for word, about in candidates.items() if word.startswith(typed) and _PLAIN.fullmatch(word)
    ]
    return matching or [_PATHS] * (_PATHS[0] in candidates)


class _TypedCommand:
    """Parses the part of a shell command line that precedes the word being completed."""

    def __init__(self, words: list[str]) -> None:
        self._options = StartOptions()
        self._command: Subcommand | None = None
        self._rows = GLOBAL_OPTIONS
        self._arguments: list[str] = []
        self._pending_option: Option | None = None
        self._ended = False
        """True once the remaining words can no longer be dnet-tui options."""
        for word in words:
            self._take(word)

    def _take(self, word: str) -> None:
        command = self._command
        if self._pending_option is not None:
            self._set(self._pending_option, word)
            self._pending_option = None
        elif self._ended or not word.startswith("-"):
            if not command and word in COMMANDS:
                self._command = COMMANDS[word]()
                self._rows = (*self._command.options(), *SHARED)
            else:
                self._arguments.append(word)
                self._ended |= isinstance(command, DockerCommand)
                self._ended |= isinstance(command, ProcessCommand) and len(self._arguments) > 1
        elif word == "--":
            self._ended = True
        else:
            name, equals, value = word.partition("=")
            # In ``-itu``, the last letter may take a value.
            row = self._row(name) or (self._row(f"-{name[-1]}") if name[1:].isalpha() else None)
            if row is not None and row.placeholder and not equals:
                self._pending_option = row
            elif row is not None:
                self._set(row, value)
            else:
                with contextlib.suppress(UsageError):
                    parse_option(self._options, word, [])  # -HURL

    def _row(self, name: str) -> Option | None:
        return next((row for row in self._rows if name in (row.name, row.short)), None)

    def _set(self, row: Option, value: str) -> None:
        if row in GLOBAL_OPTIONS:
            with contextlib.suppress(UsageError):
                parse_option(self._options, row.name, [value])
        if row.name == "--nodes":
            self._arguments.append(row.name)  # it takes the place of exec's target

    def candidates(self, typed: str) -> Iterable[_Completion]:
        """Returns shell completion candidates for ``typed``, the unfinished word at the cursor.

        The caller must drop the candidates that do not start with ``typed``.
        """
        command = self._command
        if self._pending_option is not None:
            return self._values(self._pending_option)
        if typed.startswith("-") and not self._ended:
            name, equals, _ = typed.partition("=")
            if not equals:
                return ((row.name, row.help) for row in self._rows if row.help)
            row = self._row(name)
            values = self._values(row) if row is not None else ()
            return (value if value == _PATHS else (f"{name}={value[0]}", value[1]) for value in values)
        if not command:
            return () if self._arguments else ((name, each.summary) for name, each in COMMANDS.items())
        if isinstance(command, DockerCommand):
            return self._docker(typed)
        usage = next(iter(command.usage), "")
        if "NAME:PATH" in usage:
            names = self._names("SERVICE|CONTAINER") if typed else ()
            return (*((f"{name}:", about) for name, about in names), _PATHS)
        if isinstance(command, ProcessCommand) and self._ended:
            return ()
        if usage.startswith("STACK [SERVICE") and self._arguments:
            services = self._snapshot("services").services.values()
            return ((service.name, "service") for service in services if service.stack == self._arguments[0])
        return self._names(self._next_placeholder(usage))

    def _next_placeholder(self, usage: str) -> str:
        """Returns the name that the usage text gives to the next argument, such as ``SERVICE|TASK|CONTAINER``."""
        slots = [word.strip("[]").partition("[")[0] for word in usage.partition("[--")[0].split()]
        if slots[-1:] == ["..."]:
            slots[-1:] = slots[-2:-1] * len(self._arguments)
        return next(iter(slots[len(self._arguments) :]), "")

    def _values(self, row: Option) -> Iterable[_Completion]:
        if row.choices:
            return ((name, "") for name in row.choices)
        if row.name == "--context":
            from backends.engine.contexts import list_contexts

            return ((context.name, context.url) for context in list_contexts(os.environ, Path(folders.home())))
        return self._names(row.placeholder)

    def _names(self, placeholder: str) -> Iterator[_Completion]:
        """Yields shell completions for a placeholder in a usage line, such as service names for ``SERVICE``."""
        kinds = _PLACEHOLDER_KINDS.get(placeholder, placeholder).split("|")
        yield from ((kind, "") for kind in kinds if kind.islower() and len(kinds) > 1)
        if placeholder == "PATH" or "FILE" in kinds:
            yield _PATHS
        elif placeholder == "CHECK":
            from tui.headless.check import CHECKS

            yield from ((name, "") for name in CHECKS if name not in self._arguments)
        elif named := [kind for kind in kinds if kind in ("SERVICE", "CONTAINER", "NODE", "NETWORK", "STACK")]:
            from tui.views.details.container import container_name

            snapshot = self._snapshot("containers" if "CONTAINER" in named else "services")
            for kind in named:
                for obj in getattr(snapshot, f"{kind.lower()}s").values():
                    yield container_name(obj, snapshot) if kind == "CONTAINER" else obj.name, kind.lower()

    def _docker(self, typed: str) -> Iterable[_Completion]:
        """Completes the docker command after ``dnet-tui plan`` or ``dnet-tui do``, as the UI's ``:`` prompt does."""
        from backends.change.candidates import CompletionContext
        from backends.change.cli.flags import Source
        from backends.change.completion import complete
        from backends.change.verbs import NOUNS
        from backends.model import EMPTY

        if not self._arguments and "docker".startswith(typed):
            return [("docker", "a docker command that changes something")]
        text = f"{quoting.join(self._arguments)} {typed and quoting.quote(typed)}"
        words = self._arguments[self._arguments[:1] == ["docker"] :]
        is_flag, is_verb = typed.startswith("-") and "=" not in typed, len(words) < 2 and {*words} <= {*NOUNS}
        snapshot = EMPTY if is_flag or is_verb else self._snapshot("containers", "tree", "images")
        result = complete(text, len(text), CompletionContext(snapshot))
        if result.source is Source.FILE:
            return [_PATHS]
        return ((candidate.text, candidate.detail) for candidate in result.candidates if not candidate.creates)

    def _snapshot(self, *views: str) -> Snapshot:
        """Fetches the Docker objects whose names are offered as shell completions.

        ``views`` says which kinds to fetch, such as ``services``. Returns an empty snapshot if the engine is remote or
        does not respond within ``_TIMEOUT`` seconds.
        """
        from backends.engine.first_snapshot import first_snapshot
        from backends.model import EMPTY, Kind
        from tui.config.first_requests import first_kinds, send_first_requests

        kinds = {kind for view in views for kind in first_kinds(view)}
        prefetch = send_first_requests(self._options, kinds)
        if prefetch is None or not prefetch[1].wait_all(_TIMEOUT):
            return EMPTY
        return first_snapshot(prefetch[1], prefetch[0].url, map(Kind, kinds), certificate=False) or EMPTY

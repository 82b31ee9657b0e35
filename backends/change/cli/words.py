"""Splits typed or pasted text into commands and words, as a shell would. Each word records its position in the text.

No shell is involved, and nothing is executed. A few expansions are imitated, such as ``$PWD`` and ``$(whoami)``. Other
expansions, redirections and non-docker commands need a real shell, so they are errors.

Copy-and-paste artifacts are tolerated: prompts, output below a command, comments in backticks, typographic quotes and
non-breaking spaces.
"""

from __future__ import annotations

import os
import pwd
import re
import shlex
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from backends.change.cli.flag_error import BadCommand, BadValue, FlagError
from backends.util import folders

_BREAK = r"(?:\r\n|\r|\n)"
#: Prompts of shells: ``$ ``, ``root@mgr:~# ``, ``[ops@mgr ~]$ ``, ``(venv) me@mac dir % ``,
#: ``~/app ❯ ``, ``PS C:\\Users\\me> ``.
_PROMPT = (
    r"[^\S\r\n]*+(?:\([\w.-]+\)[^\S\r\n]*+)?"
    r"(?:(?:\[[^\[\]\r\n'\"]+\]|[\w.+-]+@[\w.-]+(?:[: ][^\s'\"]*)?|(?:PS )?[A-Za-z]:\\[^\r\n'\">]*"
    r"|(?:[\w-]+:)?[~/](?:[\w/+-]*|[\w/.+-]*(?= ?[$%❯>]))|[\w.-]+(?=[$#]))?[^\S\r\n]*+[$#%>❯»λ]+"
    r"|➜ +[^\s'\"]+(?: git:\([^)\s]*\))?(?: ✗)?(?=\s))"
)
#: The beginning of a docker command, or of one of dnet-tui's own.
_DOCKER = r"(?:sudo|dnet-tui|(?:/[\w./-]+/)?docker)(?![\w./:=-])"
_PROMPTED = re.compile(rf"{_PROMPT}[^\S\r\n]*+(?={_DOCKER})")
#: A prompt such as ``user@host:~$`` or ``[ops@mgr ~]$``. It is unmistakable, so whatever follows it is a command.
_NAMED_PROMPT = re.compile(
    r"\s*(?:\([\w.-]+\)\s*)?(?:\[[^\[\]\r\n]+\]|[\w.+-]+@[\w.-]+[: ]\S*?) ?[$#%❯](?:[^\S\r\n]+|$)"
)
_COMMAND = re.compile(
    rf"[^\S\r\n]*+(?:{_DOCKER}"
    r"|(?:service|network|node|swarm|stack|secret|config|container|volume|image) +[a-z-]+(?!\S))"
)
#: Output of docker commands that change something.
_OUTPUT = re.compile(
    r"\s*(?:[a-z0-9]{25}|[0-9a-f]{12}|[0-9a-f]{64}|overall progress: .*|\d+/\d+: .*|[a-z0-9]{12}: .*|verify: .*"
    r"|\S+ scaled to \d+|Error response from daemon: .*|ID +NA?M?E?.*|Node \S+ (?:promoted|demoted|joined|left) .*"
    r"|Swarm initialized: .*|This node joined a swarm.*|Since --detach=.*|image \S+ could not be accessed .*"
    r"|rollback: .*)\s*"
)
_CONTINUED = re.compile(rf"\\{_BREAK}(?:>[ \t]+)?")
#: A backslash with trailing blanks. A shell would end the command there, but the user meant to continue the line.
_NEARLY_CONTINUED = re.compile(rf"\\[^\S\r\n]+{_BREAK}(?:>[ \t]+)?")
_OPERATORS = "|&;<>()"
#: Separators between two docker commands; each command is sent once the previous one is accepted.
_THEN = re.compile(rf"(?:&&|;)(?:\s|\\{_BREAK})*(?={_DOCKER})")
_PLAIN = re.compile(r"[^\s'\"\\|&;<>()$`#]+")
_QUOTED_PLAIN = re.compile(r"[^\"\\$`]+")
_REPLACED = re.compile(r"\$(?:\w+|\{[^}]*\}?|\([^)]*\)?|[?!@*$#-])|`[^`]*`?")
#: A comment in backticks, as READMEs use on continued lines. A shell expands it to nothing.
_COMMENT = re.compile(r"`[ \t]*#(?:[^`\\\r\n]|\\.)*`")
_EXPANSION = re.compile(r"\$(\w+)|\$\{(\w+)\}|\$\(([^()\r\n]*)\)|`([^`\r\n]*)`")
#: ``~``, and the prefixes after which it starts a path inside a word.
_TILDE = re.compile(r"~(?=[/:,\s]|$)")
_BEFORE_PATH = re.compile(r"(?:-[vc]|--volume|--[a-z]+-?file|(?:.*[,=])?(?:source|src))=")
#: ``NAME=VALUE``, optionally after ``--flag=``: a non-breaking space is part of the value.
_VALUED = re.compile(r"(?:--[\w-]+=)?[A-Za-z_][\w.-]*=[^=,\s][^,]*")
_SPECIAL = re.compile(r"[^\S \t\r\n]+")
_NEXT_WORD = re.compile(r"\s*(?:[-–—−‐‑‒―]|[\w.-]+=|$)")
#: Quotes of word processors and web pages, with the characters that close them.
_TYPOGRAPHIC = {"“": "”“", "”": "”", "„": "“”", "‘": "’‘", "‚": "‘’", "’": "’"}
#: An ``=`` followed by ``~`` or a typographic quote, which need special handling.
_SPECIAL_VALUE = re.compile(f"=[~{''.join(_TYPOGRAPHIC)}]")
_ESCAPE = re.compile(
    r"\\(?:([abeEfnrtv\\'\"?])|([0-7]{1,3})|x([0-9a-fA-F]{1,2})|u([0-9a-fA-F]{1,4})|U([0-9a-fA-F]{1,8})|c(.))",
    re.DOTALL,
)
_ESCAPED = dict(zip("abeEfnrtv\\'\"?", "\a\b\x1b\x1b\f\n\r\t\v\\'\"?", strict=True))


@dataclass(frozen=True, slots=True)
class Word:
    """One token of a command line, as a shell would split it.

    ``text`` has the quotes removed. ``start`` and ``end`` are offsets in the typed line, quotes included.
    """

    text: str
    start: int
    end: int
    raw: str = ""
    """The token as typed, including quotes."""

    def tail(self, value: str) -> Word:
        """Returns ``value``, a suffix of this word, as a ``Word`` with its own position in the command line.

        For example, ``value`` is ``web`` for the word ``--name=web``.
        """
        for quotes in (0, 1):
            end = len(self.raw) - quotes
            if value and self.raw[:end].endswith(value):
                return Word(value, self.start + end - len(value), self.start + end, value)
        return Word(value, self.start, self.end, self.raw)

    def within(self, part: str) -> tuple[int, int]:
        """Returns the (start, end) offsets in the command line of ``part``, which is a substring of this word.

        Returns the offsets of the whole word unless the substring occurs exactly once.
        """
        if part and part != self.text and self.raw.count(part) == 1:
            at = self.start + self.raw.index(part)
            return at, at + len(part)
        return self.start, self.end


def line_words(text: str) -> tuple[Word, ...] | FlagError:
    """Splits one command into tokens, dropping quotes, comments and any pasted shell prompt. Returns an error if the
    text has several commands.
    """
    result = _read(text)
    if isinstance(result, FlagError):
        return result
    commands = result.commands
    if len(commands) > 1:
        return FlagError(
            f"{len(commands)} commands were given, but only one is allowed here.",
            start=commands[1][0].start,
            end=commands[-1][-1].end,
            suggestion="keep the first, and paste the others one by one",
        )
    return tuple(commands[0]) if commands else ()


def first_command(text: str) -> tuple[Word, ...]:
    """Splits the first command in ``text`` into tokens, stopping at the first syntax error."""
    splitter = _Splitter(text)
    with suppress(BadCommand):
        splitter.split()
    return tuple(splitter.commands[0] if splitter.commands else splitter.words)


def separate_commands(text: str) -> tuple[str, ...] | FlagError:
    """Splits a pasted script or terminal session into its commands, dropping shell prompts and command output.

    Lines continued with a backslash are joined.
    """
    result = _read(text)
    return result if isinstance(result, FlagError) else result.texts()


def words_from_argv(words: Sequence[str]) -> tuple[Word, ...]:
    """Converts arguments such as ``sys.argv[1:]`` to ``Word`` objects with offsets into ``shlex.join(words)``."""
    result: list[Word] = []
    offset = 0
    for word in words:
        quoted = shlex.quote(word)
        result.append(Word(word, offset, offset + len(quoted), quoted))
        offset += len(quoted) + 1
    return tuple(result)


def _read(text: str) -> _Splitter | FlagError:
    for match in re.finditer(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]", text):
        message = f"A control character (0x{ord(match[0]):02x}) is not allowed in a command line."
        return FlagError(message, start=match.start(), end=match.end(), suggestion="remove it")
    splitter = _Splitter(text)
    try:
        splitter.split()
    except BadCommand as error:
        return error.errors[0]
    return splitter


class _Splitter:
    """Splits typed or pasted text into commands, and each command into tokens, in one pass."""

    def __init__(self, text: str) -> None:
        self._text, self._at = text, 0
        self.commands: list[list[Word]] = []
        self.words: list[Word] = []
        self._parts: list[str] | None = None
        self._start = 0
        self._continuations: list[tuple[int, int]] = []
        """The (start, end) offsets of each backslash line continuation."""
        self._prompted = False
        """Whether a shell prompt was seen before a command. If so, the text is a pasted terminal session, and the lines
        below a command are its output.
        """

    def split(self) -> None:
        """Splits the text into commands. Raises ``BadCommand``."""
        text = self._text
        self._skip_preamble()
        while self._at < len(text):
            c = text[self._at]
            if c in " \t":
                self._finish()
                self._at += 1
            elif c in "\r\n":
                self._next_line()
            elif c.isspace():
                self._special_space()
            elif c == "#" and self._parts is None:
                self._at = self._line_end()
            elif c == "\\":
                self._backslash()
            elif c in "'\"":
                self._quoted(c)
            elif text.startswith("$'", self._at):
                self._escaped()
            elif c in _TYPOGRAPHIC and (self._parts is None or text[self._at - 1] == "="):
                self._typographic(c)
            elif c in _OPERATORS:
                self._operator()
            elif c in "$`~" and (expansion := self._expansion() or self._tilde()):
                value, end = expansion
                if value:
                    self._add(value)
                self._at = end
            else:
                self._plain(c)
        self._end_command()

    def texts(self) -> tuple[str, ...]:
        """Returns the commands as typed, with continuation lines joined."""
        return tuple(self._joined(words[0].start, words[-1].end) for words in self.commands)

    def _joined(self, start: int, end: int) -> str:
        parts, at = [], start
        for gap_start, gap_end in self._continuations:
            if start <= gap_start < end:
                parts.append(self._text[at:gap_start])
                at = gap_end
                while parts[-1][-1:] in (" ", "\t") and self._text[at : at + 1] in (" ", "\t"):
                    at += 1
        return "".join((*parts, self._text[at:end]))

    # Words

    def _add(self, part: str) -> None:
        if self._parts is None:
            self._parts, self._start = [], self._at
        self._parts.append(part)

    def _finish(self) -> None:
        if self._parts is not None:
            raw = self._text[self._start : self._at]
            text = "".join(self._parts)
            # A shell expands ``~`` at the start of an unquoted word.
            text = folders.expand(text) if raw.startswith("~") else text
            self.words.append(Word(text, self._start, self._at, raw))
            self._parts = None

    def _plain(self, c: str) -> None:
        run = _PLAIN.match(self._text, self._at)
        part = run[0] if run else c
        if special := _SPECIAL_VALUE.search(part):
            part = part[: special.start() + 1]
        self._add(part)
        self._at += len(part)

    def _special_space(self) -> None:
        """Consumes a run of special Unicode spaces, such as non-breaking spaces.

        Inside the value of ``NAME=VALUE``, the spaces become part of the value. Anywhere else, they end the current
        word.
        """
        run = _SPECIAL.match(self._text, self._at)
        assert run is not None
        typed = self._text[self._start : self._at] if self._parts is not None else ""
        if _VALUED.fullmatch(typed) and not _NEXT_WORD.match(self._text, self._at):
            self._add(run[0])
        else:
            self._finish()
        self._at = run.end()

    def _backslash(self) -> None:
        text = self._text
        continued = _CONTINUED.match(text, self._at)
        nearly = _NEARLY_CONTINUED.match(text, self._at) if continued is None else None
        if nearly:
            self._finish()
        continuation = continued or nearly
        if continuation:
            self._continuations.append((continuation.start(), continuation.end()))
            self._at = continuation.end()
        elif self._at + 1 >= len(text):
            # A shell would wait for another line; here the line is complete.
            self._finish()
            self._at += 1
        else:
            self._add(text[self._at + 1])
            self._at += 2

    def _quoted(self, quote: str) -> None:
        text, start = self._text, self._at
        self._add("")
        at = start + 1
        parts: list[str] = []
        if quote == "'":
            end = text.find(quote, at)
            end = len(text) if end < 0 else end
            parts, at = [text[at:end]], end
        while quote == '"' and at < len(text) and text[at] != quote:
            run = _QUOTED_PLAIN.match(text, at)
            if run:
                parts.append(run[0])
                at = run.end()
                continue
            continuation = re.compile(rf"\\{_BREAK}").match(text, at)
            if continuation:
                at = continuation.end()
                continue
            if text[at] == "\\" and text[at + 1 : at + 2] in ("$", "`", '"', "\\"):
                parts.append(text[at + 1])
                at += 2
                continue
            self._at = at
            value, at = self._expansion() or (text[at], at + 1)
            parts.append(value)
        if at >= len(text):
            raise _open_quote(start, len(text), quote)
        self._add(_with_breaks("".join(parts)))
        self._at = at + 1

    def _escaped(self) -> None:
        """Parses an ANSI-C quoted string (``$'…'``)."""
        text, start = self._text, self._at
        match = re.compile(r"\$'((?:[^'\\]|\\.)*)'", re.DOTALL).match(text, start)
        if match is None:
            raise _open_quote(start, len(text), "'")
        self._add(_ESCAPE.sub(_unescaped, _with_breaks(match[1])).partition("\0")[0])
        self._at = match.end()

    def _typographic(self, quote: str) -> None:
        """Parses a token in typographic quotes (“…”), which web pages substitute for straight quotes."""
        text, start = self._text, self._at
        end = min((at for at in (text.find(c, start + 1) for c in _TYPOGRAPHIC[quote]) if at >= 0), default=-1)
        if end < 0 or not (end + 1 == len(text) or text[end + 1].isspace()):
            suggestion = "use straight quotes (' or \"), or put this character inside them"
            raise _error_at(f"{quote} is not a shell quote.", start, start + 1, suggestion)
        self._add(_with_breaks(text[start + 1 : end]))
        self._at = end + 1

    def _expansion(self) -> tuple[str, int] | None:
        """Expands the shell expression at the current position, such as ``$PWD`` or ``$(pwd)``.

        Returns the expression's value and the offset at which the expression ends. Returns ``None`` if no expression
        starts here. Raises ``BadCommand`` for an unsupported variable or command.

        Unlike a shell, dnet-tui does not split the value at spaces.
        """
        if comment := _COMMENT.match(self._text, self._at):
            return "", comment.end()
        if match := _EXPANSION.match(self._text, self._at):
            variable, command = match[1] or match[2], " ".join((match[3] or match[4] or "").split())
            if value := _VARIABLES.get(variable) if variable else _COMMANDS.get(command):
                try:
                    return value(), match.end()
                except OSError, KeyError:
                    message = f"{match[0]} cannot be expanded: your current directory or user account no longer exists."
                    raise _error_at(message, self._at, match.end(), "enter the value itself") from None
        if match := _REPLACED.match(self._text, self._at):
            suggestion = "enter its value, or put it in single quotes to pass it literally"
            raise _error_at(f"{match[0]} is not expanded here.", self._at, match.end(), suggestion)
        return None

    def _tilde(self) -> tuple[str, int] | None:
        """Expands the ``~`` in a local path such as ``source=~/data``.

        Returns (home directory, position at which parsing continues), or ``None`` if there is nothing to expand.
        """
        if not _TILDE.match(self._text, self._at):
            return None
        if self._parts is not None and not _BEFORE_PATH.fullmatch(self._text, self._start, self._at):
            return None
        home = folders.home()
        return home, self._at + (2 if home.endswith("/") and self._text.startswith("~/", self._at) else 1)

    def _operator(self) -> None:
        """Consumes ``&&`` or ``;`` between two docker commands. Raises ``BadCommand`` for any other shell operator."""
        then = _THEN.match(self._text, self._at)
        if then is None or not (self.words or self._parts):
            run = re.compile(rf"[{re.escape(_OPERATORS)}]+").match(self._text, self._at)
            assert run is not None
            suggestion = "quote it if it is part of a value, or delete it and what follows"
            raise _error_at(f"{run[0]} is a shell operator and is not supported here.", self._at, run.end(), suggestion)
        self._end_command()
        self._at = then.end()
        self._skip_prompt()

    # Lines

    def _line_end(self) -> int:
        match = re.compile(r"[\r\n]").search(self._text, self._at)
        return match.start() if match else len(self._text)

    def _skip_preamble(self) -> None:
        """Advances to the first command in text that was pasted from a terminal.

        Skips leading lines of docker output, such as ``web scaled to 3``. Also skips a shell prompt, such as
        ``user@host:~$``.
        """
        end = self._line_end()
        while end < len(self._text) and _OUTPUT.fullmatch(self._text, self._at, end):
            self._at = end + 1
            end = self._line_end()
        self._skip_prompt()

    def _skip_prompt(self) -> None:
        prompt = _PROMPTED.match(self._text, self._at)
        if prompt:
            self._at, self._prompted = prompt.end(), True

    def _end_command(self) -> None:
        self._finish()
        if self.words:
            self.commands.append(self.words)
            self.words = []

    def _repeats(self, line: str) -> bool:
        """Returns whether a pasted line only repeats an argument of the previous command.

        Such a line is output, not a command. For example, ``docker service rm web`` prints ``web``.
        """
        return line.strip() in (word.text for word in self.commands[-1][3:])

    def _next_line(self) -> None:
        """Ends the current command at a line break and moves on to the next command.

        If a terminal session was pasted, the command output between the two is skipped.
        """
        self._end_command()
        text, in_output = self._text, self._prompted
        while self._at < len(text):
            while self._at < len(text) and text[self._at].isspace():
                self._at += 1
            if not self.commands or self._at == len(text):
                self._skip_preamble()
                return
            start = self._at
            # In a script ``# docker …`` is a comment.
            commented = text.startswith("#", start) and not self._prompted
            if not commented:
                self._skip_prompt()
            # An indented command in docker's output, such as the join command from ``swarm init``, must not be run.
            recommended = in_output and text[start - 1] in " \t"
            if self._at > start or (_COMMAND.match(text, start) and not recommended):
                return
            end = self._line_end()
            line = text[start:end]
            named = _NAMED_PROMPT.match(line)
            foreign = named is not None and named.end() < len(line)
            output = in_output or named or _OUTPUT.fullmatch(line) or self._repeats(line)
            if foreign or not (output or line.startswith("#")):
                suggestion = "end the previous line with a backslash, or paste it by itself"
                raise _error_at(
                    "One command at a time: a second one starts here.", start, len(text.rstrip()), suggestion
                )
            in_output = in_output or not line.startswith("#")
            self._at = end


def _current_folder() -> str:
    """Returns the working directory as the user's shell reports it, without resolving symlinks."""
    named = os.environ.get("PWD", "")
    with suppress(OSError):
        if os.path.isabs(named) and os.path.samefile(named, "."):
            return named
    return os.getcwd()


def _user() -> str:
    return pwd.getpwuid(os.getuid()).pw_name


#: The shell variables that are expanded. Lower-case ``$pwd`` is the PowerShell spelling.
_VARIABLES: Mapping[str, Callable[[], str]] = {
    **dict.fromkeys(("PWD", "pwd"), _current_folder),
    "HOME": folders.home,
    "USER": lambda: os.environ.get("USER") or _user(),
    "UID": lambda: str(os.getuid()),
    "GID": lambda: str(os.getgid()),
}
#: Commands whose output is known without running them.
_COMMANDS: Mapping[str, Callable[[], str]] = {
    **dict.fromkeys(("pwd", "pwd -L"), _current_folder),
    "pwd -P": os.getcwd,
    **dict.fromkeys(("whoami", "id -un"), _user),
    "id -u": _VARIABLES["UID"],
    "id -g": _VARIABLES["GID"],
}


def _error_at(message: str, start: int, end: int, suggestion: str) -> BadCommand:
    return BadCommand(FlagError(message, "", start, end, suggestion))


def _open_quote(start: int, end: int, quote: str) -> BadCommand:
    return _error_at("A quote is not closed.", start, end, f"close it with {quote}")


def _with_breaks(text: str) -> str:
    """Converts CR and CRLF to LF, because terminals send CR for pasted line breaks."""
    return text.replace("\r\n", "\n").replace("\r", "\n") if "\r" in text else text


def _unescaped(match: re.Match[str]) -> str:
    letter, octal, byte, short, long, control = match.groups()
    if letter:
        return _ESCAPED[letter]
    if control:
        return chr(ord(control) & 0x1F)
    code = int(octal, 8) & 0xFF if octal else int(byte or short or long, 16)
    return chr(code) if code <= 0x10FFFF and not 0xD800 <= code < 0xE000 else "\ufffd"


def command_words(text: str) -> list[str]:
    """Splits a flag value that is itself a command line (``--entrypoint``, ``--args``) into arguments.

    Follows google/shlex: a backslash in double quotes escapes any character, and ``#`` at the start of an argument
    begins a comment. Raises ``BadValue``.
    """
    words: list[str] = []
    parts: list[str] | None = None
    at = 0
    while at < len(text):
        c = text[at]
        at += 1
        if c in " \t\r\n":
            if parts is not None:
                words.append("".join(parts))
                parts = None
            continue
        if c == "#" and parts is None:
            end = text.find("\n", at)
            at = len(text) if end < 0 else end
            continue
        parts = parts if parts is not None else []
        if c == "\\":
            if at >= len(text):
                raise BadValue("EOF found after escape character")
            parts.append(text[at])
            at += 1
        elif c in "'\"":
            while at < len(text) and text[at] != c:
                if c == '"' and text[at] == "\\":
                    at += 1
                    if at >= len(text):
                        raise BadValue("EOF found after escape character")
                parts.append(text[at])
                at += 1
            if at >= len(text):
                raise BadValue("EOF found when expecting closing quote")
            at += 1
        else:
            parts.append(c)
    if parts is not None:
        words.append("".join(parts))
    return words

"""Small simulated shell: reads lines from a terminal, runs them and returns an exit code."""

from __future__ import annotations

import asyncio
import posixpath
import re
import shlex

from backends.demo.shell.commands import COMMANDS, ShellState
from backends.demo.shell.mysql import mysql
from backends.demo.shell.nano import nano
from backends.demo.shell.terminal import INTERRUPT, Console, Terminal

#: The interactive programs. ``Profile.programs`` says which of them an image has.
_PROGRAMS = {"mysql": mysql, "nano": nano}
#: Temporarily replaces a dollar sign inside single quotes, so that it does not start a variable expansion.
_LITERAL = "\ue000"


class Exit(Exception):
    def __init__(self, code: int) -> None:
        super().__init__(code)
        self.code = code


class FakeShell:
    """Command interpreter for one shell session."""

    def __init__(self, session: ShellState, terminal: Terminal) -> None:
        self.session, self.terminal = session, terminal
        self._console = Console(terminal, tty=session.tty)
        self.show = self._console.show
        self.code = 0
        """Exit code of the last command."""

    @property
    def prompt(self) -> str:
        """The prompt, in the style of the image's shell."""
        mark = "#" if self.session.user == "root" else "$"
        if self.session.name == "bash":
            folder = "~" if self.session.cwd == self.session.env["HOME"] != "/" else self.session.cwd
            return f"{self.session.user}@{self.session.hostname}:{folder}{mark} "
        return f"{self.session.cwd} {mark} "

    async def interact(self) -> int:
        """Runs the interactive loop until the shell exits; returns the exit code."""
        while True:
            line = await self._console.line(self.prompt, self.session.history)
            if line is None:
                if self.session.tty:
                    self.show("exit\n" if self.session.name == "bash" else "\n")
                await self.terminal.flush()
                return self.code
            try:
                await self.script(line.removeprefix(INTERRUPT))
            except Exit as end:
                await self.terminal.flush()
                return end.code

    async def script(self, text: str) -> int:
        """Runs a shell script and returns its exit code. The ``exit`` command raises ``Exit``.

        Supports ``;``, ``&&``, ``||``, pipes, ``>``, ``>>`` and variables.
        """
        for line in text.splitlines():
            try:
                lexer = shlex.shlex(_protected(line), posix=True, punctuation_chars=True)
                lexer.whitespace_split = True
                tokens = list(lexer)
            except ValueError as error:
                self.code = 2
                self.show(self.session.format_error(f"syntax error: {error}"))
                continue
            await self._chain(tokens)
        return self.code

    async def run_argv(self, argv: list[str]) -> int:
        """Runs one command without shell parsing, and returns its exit code.

        Raises ``Exit`` if the command is ``exit``.
        """
        # No shell has parsed these arguments, so dollar signs are literal.
        self.code, text = await self._command([word.replace("$", _LITERAL) for word in argv], "")
        self.show(text)
        return self.code

    def _expand(self, word: str) -> str:
        values = {**self.session.env, "?": str(self.code), "$": "112", "0": self.session.name}
        expanded = re.sub(r"\$(?:\{(\w+)\}|(\w+)|([?$]))", lambda m: str(values.get(m[1] or m[2] or m[3], "")), word)
        return expanded.replace(_LITERAL, "$")

    async def _chain(self, tokens: list[str]) -> None:
        part: list[str] = []
        run = True
        for token in [*tokens, ";"]:
            if token not in (";", "&&", "||", "&"):
                part.append(token)
                continue
            if run and part:
                self.code = await self._pipeline(part)
            part = []
            run = token in (";", "&") or (token == "&&") == (self.code == 0)

    async def _pipeline(self, tokens: list[str]) -> int:
        stages: list[list[str]] = [[]]
        for token in tokens:
            if token == "|":
                stages.append([])
            else:
                stages[-1].append(token)
        text, code = "", 0
        for stage in stages:
            words, target, append = _redirection(stage)
            code, text = await self._command(words, text)
            if target is not None:
                if target != "/dev/null":
                    path = self.session.path(self._expand(target))
                    old = self.session.files.read(path) or "" if append else ""
                    self.session.files.write(path, old + text)
                text = ""
        self.show(text)
        return code

    async def _command(self, words: list[str], stdin: str) -> tuple[int, str]:
        words = [self._expand(word) for word in words]
        while words and re.match(r"^\w+=", words[0]):
            name, _, value = words.pop(0).partition("=")
            self.session.env[name] = value
        if not words:
            return 0, ""
        name, args = posixpath.basename(words[0]), words[1:]
        self.session.running = name
        if name in ("exit", "logout"):
            raise Exit(int(args[0]) if args and args[0].isdecimal() else self.code)
        if name == "exec" and args:
            raise Exit((await self._command(args, stdin))[0])
        if name == "sleep":
            await self._sleep(float(args[0]) if args and args[0].replace(".", "", 1).isdecimal() else 0.0)
            return self.code, ""
        if name in self.session.profile.shells:
            if len(args) > 1 and args[0].startswith("-") and args[0].endswith("c"):
                return await self.script(args[1]), ""
            return 0, ""
        if name in self.session.profile.programs:
            return await _PROGRAMS[name](self.session, self._console, args, stdin)
        if self.session.has(name):
            return COMMANDS[name](self.session, args, stdin)
        return 127, self.session.format_error(
            f"{words[0]}: command not found" if self.session.name == "bash" else f"{words[0]}: not found"
        )

    async def _sleep(self, seconds: float) -> None:
        self.code = 0
        end = asyncio.get_running_loop().time() + seconds
        await self.terminal.flush()
        while (left := end - asyncio.get_running_loop().time()) > 0:
            try:
                async with asyncio.timeout(left):
                    key = await self._console.key()
            except TimeoutError:
                return
            if not key:
                raise Exit(129)
            if key == INTERRUPT:
                self.show("^C\n")
                self.code = 130
                return


def _protected(line: str) -> str:
    """Replaces each ``$`` inside single quotes with a placeholder, so that ``'$HOME'`` is not expanded."""
    return re.sub(r"\"[^\"]*\"|'[^']*'", lambda m: m[0] if m[0][0] == '"' else m[0].replace("$", _LITERAL), line)


def _redirection(words: list[str]) -> tuple[list[str], str | None, bool]:
    """Removes the redirections from a command; returns (remaining words, stdout file, whether to append).

    Only ``> FILE`` and ``>> FILE`` set the file. Others, such as ``2> FILE``, are discarded.
    """
    remaining: list[str] = []
    target, append = None, False
    rest = iter(words)
    for word in rest:
        if word in (">", ">>"):
            name = next(rest, "/dev/null")
            if remaining and remaining[-1] == "2":
                remaining.pop()
            else:
                target, append = name, word == ">>"
        elif word in (">&", "<"):
            next(rest, "")
            if remaining and remaining[-1] == "2":
                remaining.pop()
        else:
            remaining.append(word)
    return remaining, target, append

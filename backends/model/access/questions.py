"""Prompts for the user: passphrases, passwords, codes, and whether to trust a host key.

There is one prompt per key or host, however many connections wait for it. Correct passphrases and passwords are cached
in memory until quit, so that nodes reconnect without prompting. They are never logged or written to disk.
"""

from __future__ import annotations

import asyncio
import enum
from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

#: The answer to a ``HOST_KEY`` prompt that accepts the key. Any other answer rejects it.
YES = "yes"


class QuestionKind(enum.StrEnum):
    """Kind of input that a login needs from the user."""

    PASSPHRASE = "passphrase"
    PASSWORD = "password"
    PROMPT = "prompt"
    """A keyboard-interactive prompt from the SSH server, such as for a one-time code or a PIN."""
    HOST_KEY = "host key"
    """Whether to trust an unknown host key; the answer is ``YES`` or ``None``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Question:
    """A prompt shown during a login, such as for a password or to trust a host key."""

    kind: QuestionKind
    what: str
    """What the prompt is about: a key's path, or ``user@host:port``. It is part of the cache key for the user's reply.
    """
    host: str = ""
    """For a host key prompt: the host's name in known_hosts."""
    wanted_by: str = ""
    """The login that first triggered the prompt, e.g. ``deploy@10.20.1.21``."""
    via: str = ""
    """The jump hosts of the SSH connection, for display."""
    prompt: str = ""
    """The server's prompt text, which is untrusted; empty if there is none."""
    instruction: str = ""
    """Instruction text that the server displays above its prompts."""
    echo: bool = False
    """True if the user's input may be displayed as it is typed, rather than masked."""
    problem: str = ""
    """Why the user is being prompted, or prompted again, e.g. ``Wrong passphrase for this key.``"""
    fingerprint: str = ""
    """``SHA256:…`` of the host key, or of the user's key in a passphrase prompt."""
    algorithm: str = ""
    """The algorithm of that key, e.g. ``ssh-ed25519``."""
    server: str = ""
    """Server's software version: ``SSH-2.0-OpenSSH_9.2p1``."""
    files: tuple[str, ...] = ()
    """For a host key prompt: the known_hosts files that were searched. An accepted key is saved to the first file."""
    known_as: tuple[str, ...] = ()
    """For a host key prompt: other hosts that known_hosts lists with the same key."""

    @property
    def key(self) -> tuple[QuestionKind, str]:
        """The key under which the user's reply, such as a password, is cached."""
        return self.kind, self.what


class Questions(Protocol):
    """Interface through which an SSH login prompts the user for input, such as a password."""

    async def ask(self, question: Question) -> str | None:
        """Shows the prompt and returns the user's answer, or ``None`` if the user declines.

        The user may take hours to answer. The call is cancelled when the answer is no longer needed. Implementations
        must not log the answer.
        """


class Answers:
    """Caches the user's answers to prompts in memory, and tracks the prompts that are still open."""

    def __init__(self, questions: Questions | None = None) -> None:
        """``questions`` shows prompts to the user. If it is ``None``, every prompt is declined."""
        self._questions = questions
        self._cache: dict[tuple[QuestionKind, str], str] = {}
        self._declined: set[tuple[QuestionKind, str]] = set()
        self._open: dict[tuple[QuestionKind, str], _OpenQuestion] = {}
        self.on_change: Callable[[], None] = lambda: None
        """Called whenever ``waiting`` changes."""

    @property
    def waiting(self) -> tuple[tuple[Question, int], ...]:
        """The unanswered login prompts in order, each with the number of logins that wait for its answer."""
        return tuple((entry.question, entry.waiters) for entry in self._open.values())

    def cached(self, key: tuple[QuestionKind, str]) -> str | None:
        return self._cache.get(key)

    def store(self, key: tuple[QuestionKind, str], answer: str) -> None:
        """Caches the user's answer to a login prompt until the program exits or ``drop`` is called."""
        self._cache[key] = answer

    def drop(self, key: tuple[QuestionKind, str]) -> None:
        """Removes a cached answer that was wrong or valid only once."""
        self._cache.pop(key, None)

    def declined(self, key: tuple[QuestionKind, str]) -> bool:
        """Returns whether the user declined the prompt ``key``.

        A declined prompt is not shown again until ``allow`` is called.
        """
        return key in self._declined

    def decline(self, key: tuple[QuestionKind, str]) -> None:
        self._declined.add(key)

    def allow(self) -> None:
        """Forgets which login prompts the user declined, so that those prompts can be shown again.

        Called when the user retries a connection.
        """
        self._declined.clear()

    async def get(self, question: Question) -> str | None:
        """Returns the cached answer or prompts for one; ``None`` if the user declined.

        Concurrent callers share one prompt, which is cancelled when no caller is waiting for it any more.
        """
        cached = self._cache.get(question.key)
        if cached is not None:
            return cached
        if question.key in self._declined:
            return None
        entry = self._open.get(question.key)
        if entry is None:
            entry = self._open[question.key] = _OpenQuestion(question, asyncio.create_task(self._ask(question)))
        entry.waiters += 1
        self.on_change()
        try:
            return await asyncio.shield(entry.task)
        finally:
            entry.waiters -= 1
            if entry.waiters == 0 and not entry.task.done():
                entry.task.cancel()
                if self._open.get(question.key) is entry:
                    del self._open[question.key]  # remove it now, so that the next caller prompts again
            self.on_change()

    async def _ask(self, question: Question) -> str | None:
        try:
            answer = await self._questions.ask(question) if self._questions is not None else None
            if answer is None:
                self._declined.add(question.key)
            else:
                self._cache[question.key] = answer
            return answer
        finally:
            entry = self._open.get(question.key)
            if entry is not None and entry.task is asyncio.current_task():
                del self._open[question.key]
            self.on_change()


@dataclass(slots=True)
class _OpenQuestion:
    question: Question
    task: asyncio.Task[str | None]
    waiters: int = 0

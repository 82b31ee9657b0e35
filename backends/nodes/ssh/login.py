"""The asyncssh client for one login attempt. Supplies keys, agent signatures, passwords and passphrases.

If a password or passphrase is needed but unknown, the attempt ends with ``InputRequired``. The user is then prompted,
and a new attempt uses the answer. This way the server does not wait while the user types. Servers drop an unfinished
login after two minutes, and newer ones also penalize the client.

The exception is a question that the server itself asks (keyboard-interactive authentication). It is shown during the
attempt, with a timeout.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from typing import Any

from asyncssh import SSHClient, SSHClientConnection, SSHKey, SSHKeyPair

from backends.model.access.questions import Answers, Question, QuestionKind
from backends.model.access.target import SshTarget
from backends.nodes.ssh import library
from backends.nodes.ssh.keys import KeyRing
from backends.nodes.ssh.offers import InputRequired, KeyOffers, LoginRecord

#: Seconds to wait for the answer to a server prompt while the connection is open (LoginGraceTime is 120).
PROMPT_TIMEOUT = 90.0

#: Matches prompts for one-time codes, which are never cached: ``One-time password (OATH) for ops:``.
_CODE = re.compile(r"one.?time|otp|oath|token|code|verif", re.IGNORECASE)

Pause = Callable[[], AbstractAsyncContextManager[None]]


class Login(SSHClient):
    """Handles the callbacks that asyncssh makes during one SSH login, such as requests for keys or passwords."""

    def __init__(
        self, target: SshTarget, answers: Answers, keyring: KeyRing, pause: Pause, on_start: Callable[[], None]
    ) -> None:
        """``pause()`` is a context manager that stops the connection timeout while the user answers a prompt."""
        self._target, self._answers = target, answers
        self._pause, self._on_start = pause, on_start
        self._connection: SSHClientConnection | None = None
        self._keys_offered = False
        self._password_tried = False
        self._password_sent = False
        self._kbdint_tried = False
        self._prompt_future: asyncio.Future[str | None] | None = None
        self.pending: InputRequired | None = None
        """The prompt that the user has not answered yet.

        It stays open if the connection ends, so that the next login attempt can use the answer.
        """
        self.host_key_algorithms: Sequence[str] = ()
        """The host key algorithms to offer. Set them before connecting."""
        self.untrusted_key: SSHKey | None = None
        self.server = ""
        """Software version of the SSH server, recorded if it presents an untrusted host key."""
        self.on_end: Callable[[], None] | None = None
        """Called when the connection has ended, even if it was never established."""
        self.on_lost: Callable[[Exception | None], None] | None = None
        self.phase = "greeting"
        """Phase of the SSH connection: ``greeting`` before authentication, ``login`` during it, and ``open``
        afterwards.
        """
        self.record = LoginRecord()
        self._offers = KeyOffers(target, keyring, self.record)
        self.offered: dict[str, None] = {}
        """The authentication methods that the server has offered so far."""

    # -- called by asyncssh -----------------------------------------------------------------------------

    def connection_made(self, conn: SSHClientConnection) -> None:
        self._connection = conn
        library.offer_host_key_algorithms(conn, self.host_key_algorithms)
        library.fall_back_to_known_key(conn)

    def connection_lost(self, exc: Exception | None) -> None:
        if self.on_end is not None:
            self.on_end()
        if self.on_lost is not None:
            self.on_lost(exc)

    def validate_host_public_key(self, host: str, addr: str, port: int, key: SSHKey) -> bool:
        """Called by asyncssh for a host key that is not in known_hosts. Records the key and rejects it.

        Must not be async: asyncssh would take the coroutine object as true, and accept every key.
        """
        self.untrusted_key = key
        if self._connection is not None:
            self.server = str(self._connection.get_extra_info("server_version") or "")
        return False

    def validate_host_ca_key(self, host: str, addr: str, port: int, key: SSHKey) -> bool:
        """Rejects a host certificate signed by an untrusted CA."""
        return False

    def auth_completed(self) -> None:
        self.phase = "open"
        if not self.record.used:
            self.record.used = "no auth"

    async def public_key_auth_requested(self) -> list[SSHKeyPair] | None:
        """Returns the keys to try for the SSH login, those from ssh-agent first.

        Later calls return ``None``, so that the keys are tried only once.
        """
        self._record_method("publickey")
        if self._keys_offered or "publickey" not in self._target.methods:
            return None
        self._keys_offered = True
        return await self._offers.pairs() or None

    async def password_auth_requested(self) -> str | None:
        """Returns the SSH password when asyncssh asks for it.

        Later calls return ``None``, so that a rejected password is not sent again.
        """
        self._record_method("password")
        if "password" not in self._target.methods:
            return None
        password = await self._password("")
        self._password_sent = password is not None
        return password

    def password_change_requested(self, prompt: str, lang: str) -> Any:
        """Declines to change the password."""
        self.record.withheld.append("The server requires a password change: log in once with ssh.")
        return NotImplemented

    def kbdint_auth_requested(self) -> str | None:
        """Returns ``""`` to try keyboard-interactive, ``None`` to skip it."""
        self._record_method("keyboard-interactive")
        if "keyboard-interactive" not in self._target.methods or self._kbdint_tried:
            return None
        # Only once: a server with nothing to prompt for fails immediately, and counts each try as a failed login.
        self._kbdint_tried = True
        return ""

    async def kbdint_challenge_received(
        self, name: str, instructions: str, lang: str, prompts: Sequence[tuple[str, bool]]
    ) -> list[str] | None:
        """Returns the answers to the SSH server's keyboard-interactive prompts, or ``None`` to give up.

        If the server sends no prompts, the answer is ``[]``.
        """
        answers: list[str] = []
        for prompt, echo in prompts:
            hidden = not echo and "password" in prompt.lower() and not _CODE.search(prompt)
            if hidden and self._password_sent:
                return None  # the password was rejected, or the server would prompt for something else
            if hidden and not self._password_tried:
                answer = await self._password(prompt)
            else:
                answer = await self._prompt(prompt, echo, "\n".join(filter(None, (name, instructions))))
            if answer is None:
                return None
            answers.append(answer)
        return answers

    # -- afterwards -------------------------------------------------------------------------------------

    def close(self) -> None:
        """Closes the ssh-agent connection and cancels the unanswered login prompt in ``self.pending``, if any."""
        self._connection = None
        if self._prompt_future is not None and self.pending is not None:
            self._prompt_future.cancel()
        self._offers.close()

    def on_rejected(self) -> None:
        """Forgets the password that the server rejected."""
        if self._password_tried:
            self._answers.drop((QuestionKind.PASSWORD, str(self._target)))

    # -- user input -------------------------------------------------------------------------------------

    def _question(self, kind: QuestionKind, what: str, prompt: str) -> Question:
        target, problem = self._target, " ".join(self.record.withheld)
        return Question(kind=kind, what=what, wanted_by=str(target), via=target.via, prompt=prompt, problem=problem)

    async def _password(self, prompt: str) -> str | None:
        question = self._question(QuestionKind.PASSWORD, str(self._target), prompt)
        if self._password_tried:
            return None
        if self._target.batch or self._answers.declined(question.key):
            self.record.withheld.append(f"No password was entered for {self._target}.")
            self.record.unanswered = True
            return None
        password = self._answers.cached(question.key)
        if password is None:
            raise InputRequired(question.kind, lambda: self._answers.get(question))
        self._password_tried = True
        self.record.used = "password"
        self.record.tried.append("password")
        return password

    async def _prompt(self, prompt: str, echo: bool, instruction: str) -> str | None:
        question = self._question(QuestionKind.PROMPT, f"{self._target} {prompt}", prompt)
        question = replace(question, instruction=instruction, echo=echo)
        if self._target.batch or self._answers.declined(question.key):
            self.record.withheld.append(f"The prompt from {self._target} was not answered.")
            self.record.unanswered = True
            return None
        answer_future = asyncio.ensure_future(self._answers.get(question))
        # If the server disconnects in the meantime, the prompt stays open and the next attempt uses the answer.
        self.pending = InputRequired(question.kind, lambda: answer_future)
        self._prompt_future = answer_future
        async with self._pause():
            await asyncio.wait([answer_future], timeout=PROMPT_TIMEOUT)
        if not answer_future.done():
            raise self.pending
        self.pending = None
        answer = answer_future.result()
        self._answers.drop(question.key)  # a code works only once
        self.record.unanswered = answer is None
        self.record.used = "keyboard-interactive"
        self.record.tried.append("keyboard-interactive")
        return answer

    def _record_method(self, name: str) -> None:
        if self.phase != "login":
            self.phase = "login"
            self._on_start()
        self.offered[name] = None

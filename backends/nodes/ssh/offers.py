"""Selects the keys to offer to a server: agent keys first, then key files.

A key is used for signing only after the server has accepted its public key.
"""

from __future__ import annotations

import asyncio
import contextlib
import copy
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

import asyncssh
from asyncssh import SSHAgentClient, SSHAgentKeyPair, SSHCertificate, SSHKey, SSHKeyPair

from backends.model.access.questions import QuestionKind
from backends.model.access.target import SshTarget
from backends.nodes.ssh.keys import Identity, KeyRing

#: Timeout in seconds for listing the keys in an SSH agent.
_AGENT_TIMEOUT = 5.0


class InputRequired(Exception):
    """Raised if the login needs user input before it can continue."""

    def __init__(self, kind: QuestionKind, wait_for_answer: Callable[[], Awaitable[object]]) -> None:
        super().__init__(kind)
        self.kind, self._wait_for_answer = kind, wait_for_answer

    async def wait(self) -> bool:
        """Waits until the user answers or declines the SSH login prompt; returns whether it was answered."""
        return await self._wait_for_answer() is not None


@dataclass
class LoginRecord:
    """The authentication methods that a login tried, for reports and error messages."""

    used: str = ""
    """The last credential used: ``agent key``, ``key ~/.ssh/id``, ``certificate`` or ``password``."""
    tried: list[str] = field(default_factory=list)
    """All credentials that were offered."""
    withheld: list[str] = field(default_factory=list)
    """Messages that explain why a credential could not be tried.

    For example: the user declined the password prompt, the agent did not respond, or a key file is unreadable or has
    unsafe permissions.
    """
    locked: list[str] = field(default_factory=list)
    """Paths of keys whose passphrase was not given."""
    ignored: list[str] = field(default_factory=list)
    """Messages about key files that were skipped. They are also included in ``withheld``."""
    agent_keys: int | None = None
    """Number of keys in the agent; ``None`` if no agent responded."""
    unanswered: bool = False
    """True if the server asked for a password or code, and got none."""


class _DeferredKeyPair(SSHKeyPair):
    """An SSH key pair whose private key is not needed until the server has accepted the public key.

    asyncssh calls the ``sign(data, algorithm)`` callback only for an accepted key. The user is therefore never asked
    for the passphrase of a key that the server rejects.
    """

    _key_type = "local"

    def __init__(
        self, public: SSHKey, certificate: SSHCertificate | None, sign: Callable[[bytes, bytes], Awaitable[bytes]]
    ) -> None:
        names = public.sig_algorithms
        super().__init__(public.algorithm, public.algorithm, names, names, public.public_data, None, certificate)
        self._sign = sign

    async def sign_async(self, data: bytes) -> bytes:
        return await self._sign(data, self.sig_algorithm)


class KeyOffers:
    def __init__(self, target: SshTarget, keyring: KeyRing, record: LoginRecord) -> None:
        self._target, self._keyring, self._record = target, keyring, record
        self._agent: SSHAgentClient | None = None

    async def pairs(self) -> list[SSHKeyPair]:
        """Returns the key pairs to offer to the SSH server: ssh-agent keys first, then key files.

        Raises ``InputRequired`` for a key file whose public key cannot be read without the passphrase.
        """
        identities = await self._keyring.identities(self._target)
        pairs = await self._agent_pairs(identities)
        offered = {pair.key_public_data for pair in pairs}
        for identity in identities:
            if identity.public is None or identity.public.public_data not in offered:
                pairs += await self._file_pairs(identity)
        return pairs

    def close(self) -> None:
        """Closes the connection to the ssh-agent."""
        if self._agent is not None:
            self._agent.close()
            self._agent = None

    async def _agent_pairs(self, identities: list[Identity]) -> list[SSHKeyPair]:
        """Returns the keys in the user's ssh-agent, in the order to try them.

        Keys that match a configured key file (``identities``) come first, because servers allow only a few attempts.
        """
        if not self._target.agent:
            return []
        try:
            async with asyncio.timeout(_AGENT_TIMEOUT):
                self._agent = await asyncssh.connect_agent(self._target.agent)
                agent_keys = list(await self._agent.get_keys())
        except OSError, ValueError, TimeoutError, asyncssh.Error:
            self._record.withheld.append(f"The agent at {self._target.agent} does not respond.")
            return []
        self._record.agent_keys = len(agent_keys)
        configured = [identity.public.public_data for identity in identities if identity.public]
        if self._target.keys_only:
            agent_keys = [pair for pair in agent_keys if pair.key_public_data in configured]
        agent_keys.sort(
            key=lambda pair: (
                configured.index(pair.key_public_data) if pair.key_public_data in configured else len(configured)
            )
        )
        pairs: list[SSHKeyPair] = []
        for pair in agent_keys:
            for identity in identities:
                if identity.public and identity.public.public_data == pair.key_public_data:
                    for certificate in identity.certificates:
                        certified = copy.copy(pair)
                        certified.set_certificate(certificate)
                        pairs.append(self._record_on_sign(certified, "certificate"))
            pairs.append(self._record_on_sign(pair, "certificate" if pair.has_cert else "agent key"))
        if pairs:
            self._record.tried.append(f"{len(agent_keys)} {'key' if len(agent_keys) == 1 else 'keys'} from the agent")
        return pairs

    def _record_on_sign(self, pair: SSHKeyPair, label: str) -> SSHKeyPair:
        """Patches an SSH key pair to record ``label`` as the login method when the key signs something.

        A key is asked to sign only after the server has accepted it, so this shows which key was used.
        """
        record = self._record

        # A subclass, because asyncssh signs with a copy of the pair, on which it has chosen the algorithm.
        class RecordingPair(SSHAgentKeyPair):
            async def sign_async(self, data: bytes) -> bytes:
                record.used = label
                return await super().sign_async(data)

        pair.__class__ = RecordingPair
        return pair

    async def _file_pairs(self, identity: Identity) -> list[SSHKeyPair]:
        if identity.skip_reason:
            self._record.withheld.append(f"{identity.skip_reason}.")
            self._record.ignored.append(f"{identity.skip_reason}.")
            return []
        if self._keyring.unlocked(identity) is None:
            if not identity.encrypted:
                return []  # a public key only, and no agent has the private half
            if self._target.batch or self._keyring.declined(identity):
                self._record.locked.append(identity.path)
                return []
            if identity.public is None:
                raise self._passphrase_required(identity)

        async def sign(data: bytes, algorithm: bytes) -> bytes:
            key = self._keyring.unlocked(identity)
            if key is None:
                raise self._passphrase_required(identity)
            self._record.used = f"key {identity.path}"
            if algorithm == b"ssh-ed25519":  # faster than switching to a thread, unlike RSA and security keys
                return bytes(key.sign(data, algorithm))
            return bytes(await asyncio.to_thread(key.sign, data, algorithm))

        async def sign_certified(data: bytes, algorithm: bytes) -> bytes:
            signature = await sign(data, algorithm)
            self._record.used = "certificate"
            return signature

        unlocked = self._keyring.unlocked(identity)
        public = identity.public or (unlocked.convert_to_public() if unlocked else None)
        if public is None:
            return []
        self._record.tried.append(f"key {identity.path}")
        pairs = [_DeferredKeyPair(public, certificate, sign_certified) for certificate in identity.certificates]
        return [*pairs, _DeferredKeyPair(public, None, sign)]

    def _passphrase_required(self, identity: Identity) -> InputRequired:
        return InputRequired(QuestionKind.PASSPHRASE, lambda: self._keyring.unlock(identity, self._target))


async def survey(target: SshTarget, keyring: KeyRing) -> LoginRecord:
    """Returns a record of the keys that a login to ``target`` would offer, without connecting or prompting."""
    record = LoginRecord()
    if "publickey" in target.methods:
        with contextlib.closing(KeyOffers(target, keyring, record)) as offers:
            try:
                await offers.pairs()
            except InputRequired:
                record.tried.append("an encrypted key")
    return record

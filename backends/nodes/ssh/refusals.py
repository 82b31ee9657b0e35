"""Remembers rejected SSH logins and host keys so that they are not retried, and prompts about unknown host keys."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from backends.model.access.questions import YES, Answers, Question, QuestionKind
from backends.model.access.target import SshTarget, hop_target
from backends.nodes.ssh.hostkeys import KnownHosts, remember
from backends.util.errors import AuthRefused, BackendError, HostKeyRefused, HostKeyUnknown, Unreachable


@dataclass(frozen=True, slots=True)
class Refusal:
    """An SSH login that failed because the credentials or the host key were rejected.

    ``of_hop`` is true if this happened at a jump host rather than at the destination.
    """

    error: AuthRefused | HostKeyRefused
    of_hop: bool = False

    @property
    def can_prompt(self) -> bool:
        """True if the user can be asked to trust the destination's unknown host key (not a jump host's)."""
        return isinstance(self.error, HostKeyUnknown) and not self.of_hop


class Refusals(dict[SshTarget, Refusal]):
    """The SSH hosts whose login or host key was rejected, so that they are not retried automatically."""

    def record(self, target: SshTarget, error: BackendError, *, of_hop: bool) -> bool:
        """Remembers ``error`` if it is a rejected login or host key. Returns whether it was remembered."""
        if not isinstance(error, (AuthRefused, HostKeyRefused)):
            return False
        self[target] = Refusal(error, of_hop)
        return True

    def allow_through(self, hop: SshTarget) -> None:
        """Permits new connections to the hosts that were blocked because their jump host ``hop`` rejected a login.

        Called after a login to ``hop`` has succeeded.
        """
        for target, refusal in tuple(self.items()):
            if refusal.of_hop and target.jump and hop_target(target) == hop:
                del self[target]

    def allow(self, target: SshTarget) -> None:
        """Forgets the rejected logins and host keys of ``target`` and its jump hosts, so that they can be retried."""
        addresses = {(target.host, target.port), *((hop.host, hop.port) for hop in target.jump)}
        for refused in tuple(self):
            if (refused.host, refused.port) in addresses:
                del self[refused]


class HostKeyPrompter:
    """Asks the user whether to trust unknown SSH host keys.

    If several connections meet the same key of the same host, the user is asked only once.
    """

    def __init__(self, answers: Answers, known_hosts: KnownHosts) -> None:
        self._answers, self._known_hosts = answers, known_hosts
        self._write_lock = asyncio.Lock()

    async def ask(self, target: SshTarget, unknown: HostKeyUnknown, server: str) -> bool:
        """Asks the user whether to trust an unknown host key. Returns whether the key is now in known_hosts.

        If it is, the caller reconnects, and the key is verified against known_hosts as usual. ``server`` is the SSH
        server's software version. Raises ``Unreachable`` if the key cannot be saved.
        """
        if target.batch:
            return False
        question = Question(
            kind=QuestionKind.HOST_KEY,
            what=f"{target.key_name} {unknown.fingerprint}",
            host=target.key_name,
            wanted_by=str(target),
            via=target.via,
            fingerprint=unknown.fingerprint,
            algorithm=unknown.algorithm,
            server=server,
            files=unknown.files,
            known_as=unknown.known_as,
        )
        answer = await self._answers.get(question)
        self._answers.drop(question.key)  # no need to cache it: an accepted key is saved in known_hosts
        if answer != YES:
            self._answers.decline(question.key)
            return False
        async with self._write_lock:
            trusted = self._known_hosts.trust(target).keys
            if all(key.get_fingerprint() != unknown.fingerprint for key in trusted):
                try:
                    await asyncio.to_thread(remember, target, unknown.key)
                except Unreachable:
                    self._answers.decline(question.key)  # the next attempt must not prompt again
                    raise
        return True

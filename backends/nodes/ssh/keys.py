"""Loads SSH private keys, and asks for a key's passphrase only after the server has accepted its public key.

The public key can be read without the passphrase. OpenSSH key files contain it unencrypted (see ``PROTOCOL.key`` in
OpenSSH's source). Key files in other formats have a ``.pub`` file next to them.
"""

from __future__ import annotations

import asyncio
import base64
import binascii
import contextlib
import os
import stat
import struct
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from backends.model.access.questions import Answers, Question, QuestionKind
from backends.model.access.target import SshTarget
from backends.util import quoting

if TYPE_CHECKING:
    from asyncssh import SSHCertificate, SSHKey

_MAGIC = b"openssh-key-v1\0"
#: Maximum size of a key file; a private key is a few kilobytes.
_MAX_KEY_BYTES = 256 * 1024


@dataclass(frozen=True, slots=True)
class Identity:
    """The parts of an SSH key file that can be read without a passphrase.

    ``private`` is ``None`` if the key is encrypted, or if the file contains only a public key (the private key may be
    in an agent). If ssh would ignore the file, for example because other users can read it, ``skip_reason`` says why.
    """

    path: str
    public: SSHKey | None
    private: SSHKey | None
    certificates: tuple[SSHCertificate, ...]
    encrypted: bool
    data: bytes
    skip_reason: str = ""


class KeyRing:
    """Cache of key files. Each file is reloaded only when it changes, and decrypted once for all connections."""

    def __init__(self, answers: Answers) -> None:
        self._answers = answers
        self._read: dict[str, tuple[tuple[int, int], Identity | None]] = {}
        self._unlocked: dict[tuple[str, bytes], SSHKey] = {}
        self._locks: dict[str, asyncio.Lock] = {}

    async def identities(self, target: SshTarget) -> list[Identity]:
        """Loads the SSH key files configured for the host ``target``, in order, each with its certificates.

        A private key may be only in the agent, so a missing file is replaced by its ``.pub`` file, or else skipped.
        For the same reason, the certificates without a key file are added at the end.
        """
        paths = dict.fromkeys(target.keys)
        keys = [await self._identity(path) or await self._identity(f"{path}.pub") for path in paths]
        certificate_files = [await self._identity(path) for path in target.certificates]
        return _paired([*filter(None, keys)], [*filter(None, certificate_files)])

    def unlocked(self, identity: Identity) -> SSHKey | None:
        """Returns the private key if it is unencrypted or already decrypted, else ``None``."""
        return identity.private or self._unlocked.get((identity.path, identity.data))

    def declined(self, identity: Identity) -> bool:
        """Returns whether the user declined to enter the key's passphrase."""
        return self._answers.declined((QuestionKind.PASSPHRASE, identity.path))

    async def unlock(self, identity: Identity, target: SshTarget) -> SSHKey | None:
        """Returns the private key, prompting until the passphrase is correct; ``None`` if the user declines."""
        async with self._locks.setdefault(identity.path, asyncio.Lock()):
            problem = ""
            while self.unlocked(identity) is None:
                question = Question(
                    kind=QuestionKind.PASSPHRASE,
                    what=identity.path,
                    wanted_by=str(target),
                    via=target.via,
                    problem=problem,
                    fingerprint=identity.public.get_fingerprint() if identity.public else "",
                    algorithm=identity.public.get_algorithm() if identity.public else "",
                )
                passphrase = await self._answers.get(question)
                if passphrase is None:
                    return None
                key = await asyncio.to_thread(_decrypt, identity.data, passphrase)
                if key is None:
                    self._answers.drop(question.key)
                    problem = "Wrong passphrase for this key."
                else:
                    self._unlocked[identity.path, identity.data] = key
            return self.unlocked(identity)

    async def _identity(self, path: str) -> Identity | None:
        try:
            status = os.stat(path)
            stamp = (status.st_ctime_ns, status.st_size)  # unlike mtime, ctime also changes on chmod
        except FileNotFoundError, NotADirectoryError:
            return None
        except OSError:
            stamp = (0, 0)
        cached = self._read.get(path)
        if cached is None or cached[0] != stamp:
            cached = self._read[path] = (stamp, await asyncio.to_thread(_load_identity, path))
        return cached[1]


def _paired(keys: list[Identity], certificate_files: list[Identity]) -> list[Identity]:
    """Returns each key with its certificates, and then the certificate files that match no key."""
    certificates = [certificate for file in certificate_files for certificate in file.certificates]
    identities = []
    for key in keys:
        matching = [each for each in certificates if key.public and each.key.public_data == key.public.public_data]
        identities.append(_with_certificates(key, matching))
    attached = [certificate for identity in identities for certificate in identity.certificates]
    unmatched = [file for file in certificate_files if file.certificates and file.certificates[0] not in attached]
    return identities + unmatched


def _load_identity(path: str) -> Identity | None:
    import asyncssh

    try:
        with open(path, "rb") as file:
            status = os.fstat(file.fileno())
            data = file.read(_MAX_KEY_BYTES)
    except OSError as error:
        return Identity(path, None, None, (), False, b"", f"The key {path} cannot be read: {error.strerror}")
    private = public = None
    encrypted = False
    try:
        private = asyncssh.import_private_key(data)
        public = private.convert_to_public()
    except asyncssh.KeyImportError as error:
        encrypted = str(error).startswith("Passphrase")
    except asyncssh.KeyEncryptionError, ValueError:
        encrypted = True
    certificates = _certificates(path, data)
    if public is None:
        public = _public(path, data) or (certificates[0].key if certificates else None)
    if private is None and not encrypted and public is None and not certificates:
        return None
    skip_reason = _permissions_warning(path, status) if private is not None or encrypted else ""
    return Identity(path, public, private, certificates, encrypted, data, skip_reason)


def _permissions_warning(path: str, status: os.stat_result) -> str:
    """Returns a warning if the SSH key file is accessible to group or others, else ``""``.

    Like OpenSSH's ``sshkey_perm_ok``, it only checks files that the current user owns.
    """
    if status.st_uid != os.getuid() or not status.st_mode & 0o077:
        return ""
    mode = stat.S_IMODE(status.st_mode)
    return (
        f"The key {path} is ignored because others can access it (mode {mode:04o}): "
        f"chmod 600 {quoting.quote_path(path)}"
    )


def _certificates(path: str, data: bytes) -> tuple[SSHCertificate, ...]:
    """Loads the SSH certificate for the file ``path``, whose content is ``data``.

    The file may itself be a certificate, as with ``CertificateFile``. Otherwise ``<path>-cert.pub`` is read. Returns an
    empty tuple if neither is a certificate.
    """
    import asyncssh

    with contextlib.suppress(ValueError):
        return (asyncssh.import_certificate(data),)
    for key_path in (path, path.removesuffix(".pub")):
        with contextlib.suppress(OSError, ValueError):
            return (asyncssh.read_certificate(f"{key_path}-cert.pub"),)
    return ()


def _public(path: str, data: bytes) -> SSHKey | None:
    import asyncssh

    for text in (data, public_line(data).encode()):
        with contextlib.suppress(ValueError):
            return asyncssh.import_public_key(text)
    with contextlib.suppress(OSError, ValueError):
        return asyncssh.read_public_key(f"{path}.pub")
    return None


def public_line(data: bytes) -> str:
    """Extracts the public key from an OpenSSH private key file, as ``algorithm base64``.

    This works even if the private key is encrypted. Returns an empty string for other file formats.
    """
    body = data.partition(b"-----BEGIN OPENSSH PRIVATE KEY-----")[2].partition(b"-----END")[0]
    try:
        rest = base64.b64decode(body)
        if not rest.startswith(_MAGIC):
            return ""
        rest = rest[len(_MAGIC) :]
        for _ in range(3):  # cipher, key derivation and its options
            _, rest = _string(rest)
        (count,) = struct.unpack_from(">I", rest)
        if count != 1:
            return ""
        blob, _ = _string(rest[4:])
        algorithm, _ = _string(blob)
        return f"{algorithm.decode('ascii')} {base64.b64encode(blob).decode('ascii')}"
    except binascii.Error, struct.error, UnicodeDecodeError:
        return ""


def _string(data: bytes) -> tuple[bytes, bytes]:
    (length,) = struct.unpack_from(">I", data)
    if len(data) < 4 + length:
        raise struct.error("truncated")
    return data[4 : 4 + length], data[4 + length :]


def _decrypt(data: bytes, passphrase: str) -> SSHKey | None:
    """Decrypts a key. Takes a few tenths of a second, since key derivation is deliberately slow."""
    import asyncssh

    try:
        return asyncssh.import_private_key(data, passphrase)
    except asyncssh.KeyImportError, asyncssh.KeyEncryptionError, ValueError:
        return None


def _with_certificates(identity: Identity, extra: Sequence[SSHCertificate]) -> Identity:
    own = [c for c in identity.certificates if not identity.public or c.key.public_data == identity.public.public_data]
    certificates = {c.public_data: c for c in (*extra, *own)}
    return replace(identity, certificates=tuple(certificates.values()))

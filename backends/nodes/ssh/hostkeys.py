"""Verifies SSH host keys against OpenSSH's known_hosts files, and saves new keys there.

asyncssh's own known_hosts support is not used, because error messages must name the file and line, and one invalid line
must not make the whole file unusable.
"""

from __future__ import annotations

import base64
import binascii
import codecs
import contextlib
import hashlib
import hmac
import itertools
import os
import re
import stat
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from backends.model.access.target import SshTarget
from backends.nodes.ssh.blocks import matches_patterns
from backends.util import own_container
from backends.util.errors import HostKeyChanged, HostKeyRefused, HostKeyRevoked, HostKeyUnknown, Unreachable
from backends.util.quoting import command_line

if TYPE_CHECKING:
    from asyncssh import SSHKey


_KRL = b"SSHKRL\n\0"
_BOMS = (codecs.BOM_UTF8, codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)
_MAX_KNOWN_AS = 5
_UNREADABLE_HINT = (
    "Make that file readable, or choose another: see UserKnownHostsFile and GlobalKnownHostsFile in ssh_config(5)."
)


@dataclass(frozen=True, slots=True)
class HostKeyEntry:
    """A line of a known_hosts file, with the key still unparsed.

    ``marker`` is ``cert-authority``, ``revoked`` or empty. ``names`` contains the host patterns as written. ``key`` is
    the key type and base64 data, without the comment.
    """

    file: str
    line: int
    marker: str
    names: str
    key: str


@dataclass(frozen=True, slots=True)
class Trust:
    """The trusted keys, certificate authorities and revoked keys that the known_hosts files list for one host.

    If ``[host]:port`` is not listed, the keys of plain ``host`` are used as a fallback. The field ``own`` holds the
    host's entries without that fallback. Only those entries can cause a "host key changed" error.
    """

    keys: tuple[SSHKey, ...]
    authorities: tuple[SSHKey, ...]
    revoked: tuple[SSHKey, ...]
    own: tuple[tuple[HostKeyEntry, SSHKey | None], ...]
    unread: tuple[str, ...] = ()

    def algorithms(self, configured: Sequence[str]) -> list[str]:
        """Returns the host key algorithms to offer, in order of preference.

        Key types that known_hosts has for this host come first. A host with several keys then presents a known one.

        All other types are offered too. Otherwise, a host that changed its key type would cause a negotiation failure
        instead of a "host key changed" error.
        """
        from asyncssh import public_key

        if configured:  # it may include legacy algorithms, such as ssh-rsa
            certificates = [name for name in configured if name.encode() in public_key.get_certificate_algs()]
            plain = [name for name in configured if name.encode() in public_key.get_public_key_algs()]
        else:
            certificates = [name.decode() for name in public_key.get_default_certificate_algs()]
            plain = [name.decode() for name in public_key.get_default_public_key_algs()]
        known = [name.decode() for key in self.keys for name in key.sig_algorithms]
        first = [name for name in plain if name in known]
        ordered = [*first, *(name for name in plain if name not in known)]
        return [*certificates, *ordered] if self.authorities else ordered


class _File:
    """Lines of a known_hosts file, indexed so that a host lookup need not scan every line."""

    def __init__(self, entries: Iterable[HostKeyEntry] = ()) -> None:
        self.entries = tuple(entries)
        self._plain: dict[str, list[HostKeyEntry]] = {}
        self._hashed: list[tuple[Callable[[bytes], bool], HostKeyEntry]] = []
        self._hashed_matches: dict[bytes, list[HostKeyEntry]] = {}
        self._others: list[HostKeyEntry] = []
        for entry in self.entries:
            if entry.names.startswith("|") and (parts := _split_hash(entry.names)):
                self._hashed.append((_hash_test(*parts), entry))
            elif entry.names.startswith("|") or _WILD.search(entry.names):
                self._others.append(entry)
            else:
                for name in set(entry.names.lower().split(",")):
                    self._plain.setdefault(name, []).append(entry)

    def candidates(self, host: str) -> list[HostKeyEntry]:
        """Returns the ``known_hosts`` entries that might apply to ``host``, in file order.

        Entries with a pattern, such as ``*.example.com``, are always included. The caller must check whether they
        match.
        """
        if (name := host.lower().encode()) not in self._hashed_matches:
            self._hashed_matches[name] = [entry for is_match, entry in self._hashed if is_match(name)]
        hashed = self._hashed_matches[name]
        return sorted([*self._plain.get(host.lower(), ()), *hashed, *self._others], key=lambda entry: entry.line)


class KnownHosts:
    """Cache of all known_hosts files. A file is reloaded only when it changes."""

    def __init__(self) -> None:
        self._files: dict[str, tuple[tuple[int, int], _File]] = {}

    def trust(self, target: SshTarget) -> Trust:
        """Returns the host keys that the known_hosts files list for ``target``.

        Raises ``HostKeyRefused`` if the list of revoked keys cannot be read. OpenSSH also rejects every host in that
        case.

        Raises ``Unreachable`` if no entry for the host is found and a known_hosts file is unreadable.
        """
        keys: list[SSHKey] = []
        authorities: list[SSHKey] = []
        revoked: list[SSHKey] = list(_revoked(target))
        own: list[tuple[HostKeyEntry, SSHKey | None]] = []
        unread: dict[str, None] = {}
        for name in dict.fromkeys((target.key_name, target.host_key_alias or target.host)):
            for entry in self._matching(target, name, unread):
                key = _parse_key(entry.key)
                if entry.marker == "revoked" and key is None and not _is_unsupported_type(entry.key):
                    raise _unreadable_error(f"Line {entry.line} of {entry.file} revokes a key", f"no key of {name}")
                if not entry.marker and name == target.key_name:
                    own.append((entry, key))
                if key is not None:
                    {"": keys, "cert-authority": authorities}.get(entry.marker, revoked).append(key)
            if keys or authorities or own:
                break
        else:
            if unread:  # no key could be trusted, so do not connect; another name of the machine may work
                raise Unreachable(_cannot_verify_message(target, unread), hint=_UNREADABLE_HINT)
        return Trust(tuple(keys), tuple(authorities), tuple(revoked), tuple(own), tuple(unread))

    def lists(self, target: SshTarget) -> bool:
        """Returns whether the known_hosts files have an entry for ``target``.

        If an unreadable file makes it impossible to tell, the result is true.
        """
        try:
            trust = self.trust(target)
        except HostKeyRefused, Unreachable:
            return True
        return bool(trust.keys or trust.authorities or trust.own)

    def rejection_error(
        self, target: SshTarget, trust: Trust, server_key: SSHKey, original: str = ""
    ) -> HostKeyRefused:
        """Returns the error to raise for an untrusted host key, saying whether it is revoked, changed or unknown."""
        details: dict[str, Any] = {
            "original": original,
            "fingerprint": server_key.get_fingerprint(),
            "algorithm": server_key.get_algorithm(),
            "files": (*target.known_hosts, *target.system_known_hosts),
        }
        if server_key in trust.revoked:
            return HostKeyRevoked(
                f"The host key of {target.key_name} is marked as revoked.",
                hint="The key may be stolen. Do not use this machine until you have asked whoever revoked it.",
                **details,
            )
        known_as = self._known_as(target, server_key)
        same_type = [pair for pair in trust.own if pair[1] and pair[1].algorithm == server_key.algorithm]
        for entry, key in same_type or trust.own:
            summary = f"The host key of {target.key_name} has changed"
            if key is None:
                summary = f"The known key of {target.key_name} cannot be read, so the key it presented is not trusted"
            return HostKeyChanged(
                f"{summary}: not connected, and nothing was sent to it.",
                hint="Only if the machine was reinstalled, remove the old key, for its name and for its address: "
                + command_line("ssh-keygen -R", target.key_name, "-f", str(entry.file)),
                old_fingerprint=key.get_fingerprint() if key else "an unreadable key",
                old_algorithm=key.get_algorithm() if key else entry.key.partition(" ")[0],
                file=entry.file,
                line=entry.line,
                known_as=known_as,
                **details,
            )
        if trust.unread:
            return HostKeyRefused(_cannot_verify_message(target, trust.unread), hint=_UNREADABLE_HINT, **details)
        compare = (
            "To accept the host key, log in there once with ssh. "
            "Check the fingerprint on that machine: ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub"
        )
        return HostKeyUnknown(
            f"The host key of {target.key_name} is unknown: {details['fingerprint']}.",
            hint=f"{own_container.hint(own_container.HostResource.SSH)} {compare}".lstrip(),
            key=server_key.export_public_key("openssh").decode().strip(),
            known_as=known_as,
            **details,
        )

    def _matching(self, target: SshTarget, name: str, unread: dict[str, None]) -> Iterator[HostKeyEntry]:
        for path in (*target.known_hosts, *target.system_known_hosts):
            try:
                entries = self._file(path).candidates(name)
            except OSError as error:
                unread[f"{path}: {(error.strerror or str(error)).lower()}"] = None
                continue
            for entry in entries:
                # There is no way to tell which host a malformed hash is for, so its revocation applies to all.
                malformed = entry.marker == "revoked" and entry.names.startswith("|") and not _split_hash(entry.names)
                if malformed or matches(entry.names, name):
                    yield entry

    def _known_as(self, target: SshTarget, server_key: SSHKey) -> tuple[str, ...]:
        """Returns the other hosts that known_hosts lists with ``server_key``, each with its file and line."""
        data = server_key.export_public_key("openssh").decode().split()[1]
        other_names: dict[str, None] = {}
        for path in (*target.known_hosts, *target.system_known_hosts):
            with contextlib.suppress(OSError):
                for entry in self._file(path).entries:
                    if not entry.marker and data in entry.key and not matches(entry.names, target.key_name):
                        name = "a hashed name" if entry.names.startswith("|") else entry.names
                        other_names[f"{name} ({path} line {entry.line})"] = None
        return tuple(other_names)[:_MAX_KNOWN_AS]

    def _file(self, path: str) -> _File:
        """Returns a parsed known_hosts file. A missing file counts as empty, as in OpenSSH.

        Raises ``OSError`` if the file is unreadable.
        """
        try:
            status = os.stat(path)
        except FileNotFoundError, NotADirectoryError:
            return _File()
        if not stat.S_ISREG(status.st_mode) and not stat.S_ISDIR(status.st_mode):
            return _File()  # /dev/null
        stamp = (status.st_mtime_ns, status.st_size)
        cached = self._files.get(path)
        if cached is None or cached[0] != stamp:
            with open(path, "rb") as file:
                cached = self._files[path] = (stamp, _File(_entries(path, file.read())))
        return cached[1]


def remember(target: SshTarget, key: str) -> str:
    """Appends a host key (``ssh-ed25519 AAAA…``) to the user's known_hosts file, which ssh also uses.

    Returns the file's path. Raises ``Unreachable`` if the file cannot be written.
    """
    name = target.key_name
    if not target.known_hosts:
        raise Unreachable("Cannot save the key: the SSH config sets no UserKnownHostsFile.")
    path = target.known_hosts[0]
    fields = key.split()
    if len(fields) < 2 or any(c.isspace() or c in ",*?!|#@" for c in name):
        raise Unreachable(f"Cannot save the key: {name!r} or its host key is not valid in {path}.")
    line = f"{hash_name(name) if target.hash_known_hosts else name} {fields[0]} {fields[1]}\n"
    try:
        folder = os.path.dirname(path)
        if folder and not os.path.isdir(folder):
            os.makedirs(folder, mode=0o700)
        with open(os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600), "r+b") as file:
            status = os.fstat(file.fileno())
            if not stat.S_ISREG(status.st_mode):
                raise Unreachable(
                    f"Cannot save the key: UserKnownHostsFile is {path}, which is not a regular file.",
                    hint="Correct UserKnownHostsFile for this host.",
                )
            if status.st_size:
                file.seek(-1, os.SEEK_END)
                if file.read(1) != b"\n":
                    line = f"\n{line}"
            file.write(line.encode())
    except OSError as error:
        raise Unreachable(f"Cannot save the key to {path}: {error.strerror}.", original=str(error)) from error
    return path


def hash_name(name: str) -> str:
    """Hashes a host name as ``HashKnownHosts`` does: ``|1|salt|HMAC-SHA1``."""
    salt = os.urandom(20)
    digest = hmac.new(salt, name.lower().encode(), hashlib.sha1).digest()
    return f"|1|{base64.b64encode(salt).decode()}|{base64.b64encode(digest).decode()}"


def _entries(path: str, data: bytes) -> Iterator[HostKeyEntry]:
    for number, fields in _lines(data):
        markers = [word.lower() for word in itertools.takewhile(lambda word: word.startswith("@"), fields)]
        names, *key = fields[len(markers) :] or [""]
        marker = "revoked" if "@revoked" in markers else " ".join(markers).removeprefix("@")
        yield HostKeyEntry(path, number, marker, names, " ".join(key[:2]))


def _lines(data: bytes) -> Iterator[tuple[int, list[str]]]:
    """Yields the line number and fields of each entry in a known_hosts or revoked keys file.

    Tolerates byte-order marks, any line ending, comments in any encoding, and NUL bytes (caused by a power failure or
    UTF-16).
    """
    for mark in _BOMS:
        data = data.removeprefix(mark)
    for number, line in enumerate(data.replace(b"\0", b"").splitlines(), 1):
        fields = line.decode("utf-8", "replace").split()
        if fields and not fields[0].startswith("#"):
            yield number, fields


def _parse_key(text: str) -> SSHKey | None:
    """Parses a key in ``type base64`` form; returns ``None`` if it is malformed or of an unsupported type."""
    import asyncssh

    with contextlib.suppress(ValueError):
        return asyncssh.import_public_key(text)
    with contextlib.suppress(ValueError):
        return asyncssh.import_certificate(text).key
    return None


def _is_unsupported_type(text: str) -> bool:
    """Returns whether ``text`` is a well-formed public key of a type that asyncssh does not support."""
    from asyncssh.public_key import get_certificate_algs, get_public_key_algs

    name, _, data = text.encode().partition(b" ")
    try:
        blob = base64.b64decode(data, validate=True)
    except binascii.Error:
        return False
    known = name in get_public_key_algs() or name in get_certificate_algs()
    return not known and blob.startswith(len(name).to_bytes(4, "big") + name)


def _cannot_verify_message(target: SshTarget, unread: Iterable[str]) -> str:
    return f"Cannot verify the host key of {target.key_name}: {', '.join(unread)}."


def _unreadable_error(what: str, affected: str) -> HostKeyRefused:
    return HostKeyRefused(
        f"{what} that cannot be read. Until you correct that line, {affected} is trusted.",
        hint="Write the key as its type, a space, and its base64 text.",
    )


def _revoked(target: SshTarget) -> Iterator[SSHKey]:
    for path in target.revoked_keys:
        try:
            with open(path, "rb") as file:
                data = file.read()
        except OSError as error:
            raise HostKeyRefused(
                f"The list of revoked host keys {path} cannot be read: {error.strerror}.",
                hint="No host is trusted until the file in RevokedHostKeys can be read.",
                original=str(error),
            ) from error
        if data.startswith(_KRL):
            raise HostKeyRefused(
                f"The list of revoked host keys {path} is in OpenSSH's binary KRL format, which dnet-tui cannot read.",
                hint="Use a text file with one public key per line; see RevokedHostKeys in ssh_config(5).",
            )
        for number, fields in _lines(data):
            text = " ".join(fields[:2])
            key = _parse_key(text)
            if key is not None:
                yield key
            elif not _is_unsupported_type(text):
                raise _unreadable_error(f"Line {number} of {path} revokes a key", "no host")


_WILD = re.compile(r"[*?!]")


def matches(names: str, host: str) -> bool:
    """Returns whether the first field of a known_hosts line matches ``host`` (``name`` or ``[name]:port``)."""
    host = host.lower()
    if names.startswith("|"):
        hashed = _split_hash(names)
        return hashed is not None and _hash_test(*hashed)(host.encode())
    if not _WILD.search(names):
        return host in names.lower().split(",")
    return matches_patterns(names.lower().split(","), host)


def _hash_test(salt: bytes, digest: bytes) -> Callable[[bytes], bool]:
    """Returns a function that tests whether a host name matches a hashed known_hosts entry."""
    salted = hmac.new(salt, digestmod=hashlib.sha1)

    def is_match(name: bytes) -> bool:
        mac = salted.copy()
        mac.update(name)
        return mac.digest() == digest

    return is_match


def _split_hash(names: str) -> tuple[bytes, bytes] | None:
    """Splits a hashed known_hosts name, ``|1|salt|digest``, into (salt, digest); ``None`` if it is malformed."""
    parts = names.split("|")
    if len(parts) != 4 or parts[1] != "1":
        return None
    try:
        salt, digest = base64.b64decode(parts[2]), base64.b64decode(parts[3])
    except binascii.Error, ValueError:
        return None
    return (salt, digest) if len(digest) == hashlib.sha1().digest_size else None

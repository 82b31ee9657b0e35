"""Cuts one file or directory out of a volume's tar stream."""

from __future__ import annotations

import os
import tarfile
from collections.abc import AsyncGenerator, AsyncIterable, Iterator

from backends.change.cli.flag_error import did_you_mean
from backends.change.transfer.archive.members import BLOCK, Contents, padded
from backends.change.transfer.restore_scope import Subtree
from backends.nodes.volumes.checksum import pax_records
from backends.util.errors import BackendError

#: How many names are remembered for a suggestion.
_MAX_NEIGHBOURS = 500


class SubtreeFilter:
    """Keeps a subtree of a stream that ``MemberScanner`` has accepted, and the directories that lead to it."""

    def __init__(self, prefix: str, subtree: Subtree, volume: str) -> None:
        self._prefix = prefix
        self._subtree = subtree
        self._volume = volume
        self._contents = Contents(0, 0)
        self._linked: set[str] = set()
        self._is_passed = False
        self._neighbours: list[str] = []
        self._parents: dict[str, bytes] = {}
        """The headers of the open directories that have not been sent."""
        self._headers = b""
        self._extended: dict[bytes, bytes] = {}
        self._rest = b""
        self._content_left = 0
        self._keeps_content = False

    async def filtered(self, chunks: AsyncIterable[bytes]) -> AsyncGenerator[bytes]:
        """Ends the stream only after ``chunks`` has ended, and so has been verified. Raises ``BackendError``."""
        async for chunk in chunks:
            kept = b"".join(self._scan(chunk))
            self._check_links()
            if kept:
                yield kept
        self._check_found()
        yield bytes(2 * BLOCK)

    async def survey(self, chunks: AsyncIterable[bytes]) -> Subtree:
        """Returns the subtree with its size and links, and reads no further than it. Raises ``BackendError``."""
        async for chunk in chunks:
            for _ in self._scan(chunk):
                pass
            if self._is_passed:
                break
        self._check_found()
        return Subtree(self._subtree.path, frozenset(self._linked), self._contents)

    def _check_found(self) -> None:
        if not self._contents.entries:
            hint = did_you_mean(self._subtree.path, self._neighbours)
            message = f"The backup has no {self._subtree.path} in {self._volume}"
            raise BackendError(f"{message} ({hint})." if hint else f"{message}.")

    def _check_links(self) -> None:
        if missing := sorted(self._linked - self._subtree.linked):
            message = f"{self._subtree.path} has a hard link to {missing[0]}, which the stream has already passed."
            raise BackendError(message, hint="Restore from a backup file, or name a directory that contains both.")

    def _scan(self, chunk: bytes) -> Iterator[bytes]:
        data = self._rest + chunk
        offset = 0
        while offset < len(data):
            if self._content_left:
                count = min(self._content_left, len(data) - offset)
                if self._keeps_content:
                    yield data[offset : offset + count]
                self._content_left -= count
                offset += count
                continue
            header = data[offset : offset + BLOCK]
            if len(header) < BLOCK:
                break
            end = offset + BLOCK
            if any(header):
                member = tarfile.TarInfo.frombuf(header, "utf-8", "surrogateescape")
                if member.type != tarfile.XHDTYPE:
                    yield self._take(member, self._headers + header)
                elif end + padded(member.size) > len(data):
                    break
                else:
                    self._extended = pax_records(data[end : end + member.size])
                    end += padded(member.size)
                    self._headers = data[offset:end]
            offset = end
        self._rest = data[offset:]

    def _take(self, member: tarfile.TarInfo, headers: bytes) -> bytes:
        """Returns the headers to send."""
        extended = self._extended
        self._extended = {}
        self._headers = b""
        path = self._relative(extended.get(b"GNU.sparse.name") or extended.get(b"path") or member.name)
        size = int(extended.get(b"size", member.size))
        is_wanted = _contains(self._subtree.path, path)
        self._content_left = padded(size)
        self._keeps_content = is_wanted or path in self._subtree.linked
        self._parents = {parent: held for parent, held in self._parents.items() if _contains(parent, path)}
        if is_wanted and member.islnk():
            target = self._relative(extended.get(b"linkpath") or member.linkname)
            if not _contains(self._subtree.path, target):
                self._linked.add(target)
        if is_wanted:
            self._contents = Contents(self._contents.size + size, self._contents.entries + 1)
        else:
            self._is_passed = self._contents.entries > 0
            self._remember(path)
        if self._keeps_content:
            parents = b"".join(self._parents.values())
            self._parents = {}
            return parents + headers
        if member.isdir():
            self._parents[path] = headers
        return b""

    def _remember(self, path: str) -> None:
        """Keeps the names beside the wanted path and its parents, and the same name in other directories."""
        wanted = self._subtree.path
        is_near = _contains(os.path.dirname(path), wanted) or os.path.basename(path) == os.path.basename(wanted)
        if path and is_near and len(self._neighbours) < _MAX_NEIGHBOURS:
            self._neighbours.append(path)

    def _relative(self, name: bytes | str) -> str:
        text = name.decode(errors="surrogateescape") if isinstance(name, bytes) else name
        return text.removeprefix(self._prefix).strip("/")


def _contains(directory: str, path: str) -> bool:
    return not directory or f"{path}/".startswith(f"{directory}/")

"""Writes and reads a backup in one pass: a tar archive of the manifest and its parts, each followed by a checksum."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import os
import tarfile
from collections.abc import AsyncIterator, Callable, Sequence
from concurrent.futures import Future
from functools import partial
from typing import BinaryIO

import msgspec

from backends.change.transfer.archive.compressing import BadStream, Compressor, CutStream, PlainStream
from backends.change.transfer.archive.manifest import FORMAT, Manifest
from backends.change.transfer.archive.members import (
    BLOCK,
    CHECKSUMS,
    BadMember,
    Contents,
    MemberScanner,
    member_size,
    padded,
)
from backends.engine.threads import THREAD_POOL
from backends.util.errors import BackendError

MANIFEST = "dnet-tui-backup.json"
MAGIC = f"{MANIFEST}\0".encode()
_END = bytes(2 * BLOCK)
_CHUNK = 1 << 20
_MAX_MANIFEST = 64 << 20
#: Bytes to read at a time where only the headers matter.
_HEADERS = 1 << 16
_OTHER_COMPRESSORS = {b"\xfd7": "xz", b"BZ": "bzip2"}


class BadArchive(BackendError):
    """A file that must not be restored."""


async def blocking[T](work: Callable[[], T], failure: str) -> T:
    """Runs file I/O on a daemon thread, so that a stalled pipe cannot block the exit. Raises ``BackendError``."""
    result: Future[T] = Future()
    result.set_running_or_notify_cancel()

    def run() -> None:
        try:
            result.set_result(work())
        except (OSError, ValueError) as error:
            result.set_exception(BackendError(f"{failure}: {getattr(error, 'strerror', None) or error}."))
        except Exception as error:
            result.set_exception(error)

    THREAD_POOL.run(run)
    return await asyncio.wrap_future(result)


def _member(name: str, content: bytes) -> bytes:
    info = tarfile.TarInfo(name)
    info.size = len(content)
    info.mode = 0o600
    info.mtime = 1  # GNU tar warns about a time of 0
    return info.tobuf(tarfile.USTAR_FORMAT) + content.ljust(padded(len(content)), b"\0")


async def _batches(path: str, scanner: MemberScanner, chunks: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Yields a tar stream in large pieces, without its end."""
    rest = b""
    batch = []
    batch_size = 0
    async for chunk in chunks:
        rest += chunk
        try:
            count = scanner.scan(rest)
        except ValueError as error:
            raise BackendError(f"{path} cannot be backed up: {error}.") from error
        batch.append(rest[:count])
        batch_size += count
        rest = rest[count:]
        if batch_size >= _CHUNK:
            yield b"".join(batch)
            batch = []
            batch_size = 0
    if not scanner.ended or not scanner.count or any(rest):
        raise BackendError(f"The node sent only part of {path}.")
    yield b"".join(batch)


class _Archive:
    def __init__(self, file: BinaryIO, name: str) -> None:
        self.file = file
        self.name = name
        self.offset = 0
        """Bytes of the tar stream so far, uncompressed."""
        self._hash = hashlib.sha256()
        self._buffer = b""

    def _count(self, data: bytes) -> bytes:
        self._hash.update(data)
        self.offset += len(data)
        return data

    def _checksum(self) -> bytes:
        """Returns the member that holds the SHA-256 of all bytes so far."""
        return _member(f"{CHECKSUMS}{self.offset}", f"{self._hash.hexdigest()}  -\n".encode())


class ArchiveWriter(_Archive):
    """All methods raise ``BackendError``."""

    def __init__(self, file: BinaryIO, name: str, compressor: Compressor | None = None) -> None:
        super().__init__(file, name)
        self.stored = 0
        """Bytes written to the file. A compressor holds some back until ``end``."""
        self._compressor = compressor

    async def begin(self, manifest: Manifest) -> None:
        content = msgspec.json.format(msgspec.json.encode(manifest)) + b"\n"
        if len(content) > _MAX_MANIFEST:
            raise BackendError(f"The specs and configs exceed {_MAX_MANIFEST >> 20} MiB.", hint="Back up each service.")
        await self._write(_member(MANIFEST, content))
        await self._write(self._checksum())

    async def add(self, path: str, chunks: AsyncIterator[bytes]) -> Contents:
        """Appends the members of a complete tar stream, which must all lie in ``path``."""
        scanner = MemberScanner(path)
        pending = asyncio.create_task(self._write(b""))
        try:
            # The next batch arrives while this one is hashed and written.
            async for batch in _batches(path, scanner, chunks):
                await pending
                pending = asyncio.create_task(self._write(batch))
            await pending
        finally:
            pending.cancel()
        await self._write(self._checksum())
        return scanner.contents

    async def end(self) -> None:
        """Marks the backup as complete. No reader accepts it before."""
        await self._write(_END)
        if self._compressor is not None:
            await blocking(partial(self._store, self._compressor.flush()), f"Cannot write to {self.name}")

    async def _write(self, data: bytes) -> None:
        def write() -> None:
            self._count(data)
            self._store(self._compressor.compress(data) if self._compressor else data)

        await blocking(write, f"Cannot write to {self.name}")

    def _store(self, data: bytes) -> None:
        left = memoryview(data)
        while left:
            written = self.file.write(left)
            left = left[written:]
        self.stored += len(data)


class ArchiveReader(_Archive):
    """All methods raise ``BadArchive`` and ``BackendError``."""

    def __init__(self, file: BinaryIO, name: str) -> None:
        super().__init__(file, name)
        self.stream = PlainStream(file)

    async def begin(self) -> Manifest:
        while len(self._buffer) < BLOCK and await self._fill():
            pass
        if not self._buffer:
            raise BadArchive(f"{self.name} is empty.")
        if tool := _OTHER_COMPRESSORS.get(self._buffer[:2]):
            raise BadArchive(f"{self.name} is compressed.", hint=f"Use {tool} -dc FILE | dnet-tui restore --yes -")
        if not MAGIC.startswith(self._buffer[: len(MAGIC)]):
            raise BadArchive(f"{self.name} is not a dnet-tui backup: it does not start with {MANIFEST}.")
        try:
            size = member_size(await self._take(BLOCK))
            if size > _MAX_MANIFEST:
                raise ValueError("too large")
            content = (await self._take(padded(size)))[:size]
            await self._verify("the manifest")
            fields = msgspec.json.decode(content)
            if fields["format"] > FORMAT:
                raise BadArchive(f"{self.name} has the newer format {fields['format']}.", hint="Upgrade dnet-tui.")
            return msgspec.convert(fields, Manifest)
        except (ValueError, TypeError, KeyError, RecursionError, msgspec.MsgspecError) as error:
            raise self._damaged(f"the manifest is invalid ({error})") from error

    async def part(self, path: str, scanner: MemberScanner | None = None) -> AsyncIterator[bytes]:
        """Yields the next part as a tar stream, which gets its end only if the checksum matches."""
        scanner = scanner or MemberScanner(path)
        while not scanner.ended:
            try:
                count = scanner.scan(self._buffer)
            except BadMember as error:
                raise BadArchive(f"{self.name} is damaged or unsafe: {error}.") from error
            except ValueError as error:
                raise self._damaged(f"{path} has an invalid tar header") from error
            if count:
                yield await self._take(count)
            if not scanner.ended:
                await self._require(len(self._buffer) + 1)
        await self._verify(path)
        yield _END

    async def survey(self, paths: Sequence[str]) -> dict[str, Contents]:
        """Adds up each part from its headers, in place of ``part``. Needs a file. Stops at the first damaged part."""
        if self.stream.codec:
            return await self._survey_compressed(paths)

        def read_all() -> dict[str, Contents]:
            contents = {}
            offset = self.offset
            with contextlib.suppress(ValueError):
                for path in paths:
                    contents[path], end = self._survey_part(path, offset)
                    offset = end + len(self._checksum())
            return contents

        return await blocking(read_all, f"Cannot read {self.name}")

    async def _survey_compressed(self, paths: Sequence[str]) -> dict[str, Contents]:
        """Compressed content cannot be skipped."""
        contents = {}
        with contextlib.suppress(BadArchive):
            for path in paths:
                scanner = MemberScanner(path)
                # As in a plain file, a part counts even if only its checksum is wrong.
                with contextlib.suppress(BadArchive):
                    async for _ in self.part(path, scanner):
                        pass
                if not scanner.ended or not scanner.count:
                    break
                contents[path] = scanner.contents
            await self.end()
        return contents

    def _survey_part(self, path: str, offset: int) -> tuple[Contents, int]:
        """Also returns the offset of the part's end. Raises ``ValueError``."""
        scanner = MemberScanner(path)
        rest = b""
        while not scanner.ended:
            data = os.pread(self.file.fileno(), _HEADERS, offset + len(rest))
            if not data:
                raise ValueError("cut off")
            rest += data
            count = scanner.scan(rest)
            rest = rest[count:]
            offset += count + scanner.skip_content()
        if not scanner.count:
            raise ValueError("missing")
        return scanner.contents, offset

    async def end(self) -> None:
        await self._require(len(_END))
        while self._buffer or await self._fill():
            if any(await self._take(len(self._buffer))):
                raise self._damaged("other data follows its last checksum")

    def _damaged(self, cause: str) -> BadArchive:
        return BadArchive(f"{self.name} is damaged: {cause}.", hint="Use another copy of the backup.")

    async def _verify(self, what: str) -> None:
        expected = self._checksum()
        if await self._take(len(expected)) != expected:
            raise self._damaged(f"the checksum of {what} does not match")

    async def _fill(self) -> bool:
        data = await blocking(self._read, f"Cannot read {self.name}")
        self._buffer += data
        return bool(data)

    def _read(self) -> bytes:
        try:
            return self.stream.read(_CHUNK)
        except CutStream:
            raise self._incomplete() from None
        except BadStream as error:
            raise self._damaged(f"{self.stream.codec} cannot decompress it ({error})") from error

    def _incomplete(self) -> BadArchive:
        message = f"{self.name} is incomplete: it ends after {self.stream.stored:,} bytes."
        return BadArchive(message, hint="The backup failed, or this copy of it was cut off.")

    async def _require(self, count: int) -> None:
        while len(self._buffer) < count:
            if not await self._fill():
                raise self._incomplete()

    async def _take(self, count: int) -> bytes:
        await self._require(count)
        data = self._buffer[:count]
        self._buffer = self._buffer[count:]
        return self._count(data)

"""Packs files on this machine into tar streams for upload to a container, and unpacks downloaded streams.

Even a malicious stream cannot write outside the destination path.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import stat
import tarfile
import tempfile
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from io import BytesIO
from pathlib import Path
from typing import BinaryIO, Self, cast

from backends.operations.files.permissions import Permissions, describe_changes
from backends.util.errors import BackendError, Conflict, NotFound

#: Buffer size for copying, in bytes.
BLOCK = 1024 * 1024
#: Name suffix of staging directories.
PART = ".dnet-part"
#: Maximum directory depth in an archive, and maximum length of a symlink chain.
_MAX_DEPTH, _MAX_LINKS = 200, 40
FILE, FOLDER, LINK, SPECIAL = "a file", "a directory", "a link", "a device, pipe or socket"


@dataclass(slots=True)
class CopyProgress:
    """Progress of a copy in bytes, updated by the thread that does the copying."""

    done: int = 0
    total: int = 0
    """Total size in bytes; 0 if unknown."""
    skipped: list[str] = field(default_factory=list)
    """The skipped entries, each with its reason."""
    warning: str = ""
    """A warning to show after the copy, such as that a file's owner changed or a temporary directory was left behind.
    """


class CountingReader:
    """Stream wrapper that adds the number of bytes read to a ``CopyProgress``."""

    def __init__(self, source: BinaryIO, progress: CopyProgress) -> None:
        self._source, self._progress = source, progress

    def read(self, size: int = -1) -> bytes:
        data = self._source.read(size)
        self._progress.done += len(data)
        return data


def kind_of(mode: int) -> str:
    """Returns the file type of an ``st_mode`` as a phrase for messages, such as ``a directory``."""
    return {stat.S_IFREG: FILE, stat.S_IFDIR: FOLDER, stat.S_IFLNK: LINK}.get(stat.S_IFMT(mode), SPECIAL)


def not_replaced(path: object, old: str, new: str) -> Conflict:
    """Returns the error for a copy that must not overwrite the existing ``path``.

    ``old`` is the file type at that path, such as ``a directory``. ``new`` is the file type being copied.
    """
    hint = "Use another name, or remove it first."
    if old == new == FOLDER:
        hint = "Use SOURCE/. as the source to copy its contents into that directory."
    elif (old, new) == (FILE, LINK):
        hint = "Use -L to copy the link's target."
    return Conflict(f"{path} already exists: {old} cannot be replaced by {new}.", status=409, hint=hint)


# Packing


@dataclass(frozen=True, slots=True)
class Item:
    """A file system entry to copy into a container."""

    name: str
    """Path relative to the copied directory; empty for the copied file or directory itself."""
    header: tarfile.TarInfo
    """The tar header, with the file type, mode, owner and modification time.

    For a hard link, its ``linkname`` is the ``name`` of the item that it links to.
    """
    content: str | bytes = b""
    """Path of the local file, or the data itself."""

    @property
    def kind(self) -> str:
        header = self.header
        if header.isreg() or header.islnk():
            return FILE
        return FOLDER if header.isdir() else LINK if header.issym() else SPECIAL

    def open(self) -> BinaryIO:
        return BytesIO(self.content) if isinstance(self.content, bytes) else open(self.content, "rb")


def scan(source: str, progress: CopyProgress) -> list[Item]:
    """Lists a file or directory tree, parents first, without following symlinks. Raises ``OSError``."""
    items: list[Item] = []
    pending = [("", source)]
    with tarfile.open(fileobj=BytesIO(), mode="w") as tar:
        while pending:
            name, path = pending.pop()
            if stat.S_ISSOCK(os.lstat(path).st_mode):
                progress.skipped.append(f"{path} is a socket")
                continue
            header = tar.gettarinfo(path, name or ".")
            header.uname = header.gname = ""
            items.append(Item(name, header, path))
            if header.isdir():
                children = sorted(os.listdir(path), reverse=True)
                pending += [(f"{name}/{child}".lstrip("/"), os.path.join(path, child)) for child in children]
    return items


def pack(out: BinaryIO, entries: Iterable[tuple[tarfile.TarInfo, Item | None]], progress: CopyProgress) -> None:
    """Writes ``entries`` to ``out`` as a tar stream.

    Each entry pairs a tar header with the ``Item`` that supplies the file's content. If the item is ``None``, only the
    header is written.
    """
    with tarfile.open(fileobj=out, mode="w|", bufsize=BLOCK, format=tarfile.PAX_FORMAT, encoding="utf-8") as tar:
        tar.copybufsize = BLOCK  # type: ignore[attr-defined]
        for header, item in entries:
            if item is None or not header.isreg():
                tar.addfile(header)
                continue
            with item.open() as file:
                header.size = file.seek(0, os.SEEK_END)  # it may have changed while a prompt was open
                file.seek(0)
                tar.addfile(header, cast(BinaryIO, CountingReader(file, progress)))


# Unpacking


def destination_for(name: str, target: str, *, is_folder: bool, contents: bool = False) -> Path:
    """Returns the local path to copy a file or directory to. Raises ``Conflict``, ``NotFound`` or ``OSError``.

    ``name`` is the name of the source, and ``target`` is the destination that the user gave. A symlink at ``target`` is
    followed. If ``target`` is an existing directory, ``name`` is appended to it.

    Set ``contents`` to copy only a directory's contents. ``name`` is then never appended.
    """
    destination = _follow(Path(target))
    with contextlib.suppress(FileNotFoundError, NotADirectoryError):
        destination.stat()  # ``is_dir`` would hide an error such as "Permission denied"
    if destination.is_dir():
        if contents:
            return destination
        destination /= name
    elif not is_folder and target.endswith(("/", "/.")):
        raise NotFound(f"There is no directory {target} on this machine.", status=404)
    if not destination.parent.is_dir():
        raise NotFound(f"There is no directory {destination.parent} on this machine.", status=404)
    old, new = _kind_at(destination), FOLDER if is_folder else FILE
    if old in (FOLDER, SPECIAL) or (old and is_folder):  # other conflicts are detected after unpacking
        raise not_replaced(destination, old, new)
    return destination


def _follow(path: Path) -> Path:
    current = path
    for _ in range(_MAX_LINKS):
        # /dev/stdout is a symlink to the file that the shell has opened, which must not be replaced.
        parent = os.path.realpath(current.parent)
        if parent.endswith("/fd") and parent.startswith(("/proc/", "/dev/")):
            raise Conflict(
                f"{path} is a file descriptor, not a regular file.",
                status=409,
                hint="To print a file, use dnet-tui exec NAME -- cat PATH.",
            )
        if not current.is_symlink():
            return current
        current = current.parent / os.readlink(current)
    raise BackendError(f"{path} is a symlink loop.")


def permissions_of(path: Path) -> Permissions:
    """Reads the owner and mode of a file on this machine. Raises ``OSError``."""
    status = path.lstat()
    return Permissions(status.st_uid, status.st_gid, status.st_mode)


def _kind_at(path: Path) -> str:
    try:
        return kind_of(path.lstat().st_mode)
    except FileNotFoundError:
        return ""


class _StrictHeader(tarfile.TarInfo):
    """A ``TarInfo`` that raises on a truncated or corrupt header.

    By default, ``tarfile`` silently treats such a header as the end of the archive.
    """

    @classmethod
    def fromtarfile(cls, archive: tarfile.TarFile) -> Self:
        try:
            return super().fromtarfile(archive)
        except tarfile.HeaderError as error:
            if type(error).__name__ == "EOFHeaderError":
                raise
            raise tarfile.ReadError(str(error)) from error


class StagedCopy:
    """Unpacks files copied from a container into a staging directory, then moves them to ``target``.

    Call ``unpack``, then ``commit`` to do the move. With ``merge``, the files are added to the existing directory
    ``target``. Always call ``discard`` at the end, to remove the staging directory.
    """

    def __init__(self, target: Path, progress: CopyProgress, *, merge: bool = False) -> None:
        self._target, self._progress, self._merge = target, progress, merge
        self._stage = ""
        self._folders: dict[Path, tarfile.TarInfo] = {}
        self._skipped: list[str] = []
        self.substitutes: dict[Path, tuple[bytes, int] | None] = {}
        """The true (content, mode) of files in the archive, by relative path; ``None`` leaves a file out."""

    @property
    def _part(self) -> Path:
        return Path(self._stage, "part")

    def unpack(self, stream: BinaryIO) -> tuple[str, ...]:
        """Extracts a tar stream into a new staging directory. Returns the local files that ``commit`` will replace.

        Raises ``BackendError``, ``OSError`` or ``TarError``.
        """
        self.discard()
        self._progress.done = 0
        folder = self._target if self._merge else self._target.parent
        try:
            self._stage = tempfile.mkdtemp(prefix=f".{self._target.name[:50]}.", suffix=PART, dir=folder)
        except OSError as error:
            raise OSError(error.errno, error.strerror, str(folder)) from error
        with tarfile.open(fileobj=stream, mode="r|", bufsize=BLOCK, tarinfo=_StrictHeader) as tar:
            self._folders, self._skipped = _unpack(tar, self._part, self._progress, self.substitutes)
        while stream.read(BLOCK):
            pass  # read to the end, where the sender may still report a failure
        if not os.path.lexists(self._part):
            raise BackendError("The source contains nothing that can be copied.")
        return tuple(str(path) for _, path in _moves(self._part, self._target, merge=self._merge) if path.exists())

    def permission_changes(self) -> str:
        """Returns a warning about the local files whose owner or mode ``commit`` changes; empty if there are none."""
        return _permission_changes(_moves(self._part, self._target, merge=self._merge), done=False)

    def commit(self) -> None:
        """Moves the copied files from the temporary directory to their destination.

        The destination may have changed while the user was confirming the copy, so it is checked again first. For
        example, a file must not replace a directory. Raises ``BackendError`` or ``OSError``.
        """
        moves = _moves(self._part, self._target, merge=self._merge)
        for part in (part for part, path in moves if path.exists()):
            with contextlib.suppress(PermissionError), part.open("rb") as file:
                os.fsync(file.fileno())  # some file systems report a full disk only now
        # Set directory modes last, because a read-only directory could be neither moved nor removed.
        modes = {self._target / path.relative_to(self._part): member for path, member in self._folders.items()}
        modes = {path: member for path, member in modes.items() if not os.path.lexists(path)}
        warning = _permission_changes(moves, done=True)
        _move(moves)
        self._progress.warning = warning
        self._progress.skipped += self._skipped
        for path in sorted(modes, reverse=True):
            with contextlib.suppress(OSError):
                _set_metadata(path, modes[path])

    def discard(self) -> None:
        """Removes the temporary directory into which the files were unpacked."""
        if self._stage:
            shutil.rmtree(self._stage, ignore_errors=True)


def _unpack(
    tar: tarfile.TarFile, part: Path, progress: CopyProgress, substitutes: Mapping[Path, tuple[bytes, int] | None]
) -> tuple[dict[Path, tarfile.TarInfo], list[str]]:
    """Extracts ``tar`` to the temporary path ``part``, from which the caller moves the files into place.

    Returns the tar header of each extracted directory, and a message for each skipped entry.
    """
    folders: dict[Path, tarfile.TarInfo] = {}
    links: dict[Path, str] = {}
    skipped: list[str] = []
    while (member := tar.next()) is not None:
        tar.members.clear()  # type: ignore[attr-defined]
        if part.parent.name in member.name.split("/"):
            continue  # the staging folder itself: the target is inside the source, through a bind mount
        path = _inside(part, member.name)
        if path is None:
            skipped.append(f"{member.name} points outside the directory")
            continue
        path.parent.mkdir(parents=True, exist_ok=True)
        original = _inside(part, member.linkname) if member.islnk() else None
        if member.isdir():
            path.mkdir(mode=0o700, exist_ok=True)
            folders[path] = member
        elif substitutes and (name := path.relative_to(part)) in substitutes:
            if substitute := substitutes[name]:
                content, member.mode = substitute
                progress.done += path.write_bytes(content)
                _set_metadata(path, member)
        elif member.issym() and member.linkname and "\0" not in member.linkname:
            links[path] = member.linkname
        elif original is not None and original in links:
            links[path] = links[original]
        elif original is not None and original.is_file():
            os.link(original, path)
        elif member.isreg():
            with open(path, "xb") as file:
                shutil.copyfileobj(CountingReader(cast(BinaryIO, tar.extractfile(member)), progress), file, BLOCK)
            _set_metadata(path, member)
        else:
            skipped.append(f"{member.name} is not a file, directory or link")
    # Create symlinks last, when all their parents are real directories, so that nothing is written through a symlink.
    for path, linkname in links.items():
        if os.path.lexists(path):
            skipped.append(f"the link {path.relative_to(part)} has the same name as another copied file")
        else:
            path.symlink_to(linkname)
    return folders, skipped


def _inside(part: Path, name: str) -> Path | None:
    """Returns where to extract the tar member ``name``; ``None`` if it would escape the directory ``part``.

    The first component of ``name`` is dropped: ``app/conf/a.txt`` becomes ``<part>/conf/a.txt``.
    """
    components = name.split("/")
    if len(components) > _MAX_DEPTH:
        raise BackendError(f"Nothing was copied: directories are nested more than {_MAX_DEPTH} deep.")
    return None if ".." in components or "\0" in name else part.joinpath(*components[1:])


def _set_metadata(path: Path, member: tarfile.TarInfo) -> None:
    with contextlib.suppress(OverflowError, ValueError):
        os.utime(path, (member.mtime, member.mtime))
    path.chmod(member.mode & 0o1777)  # setuid and setgid would let an untrusted program run as us


def _permission_changes(moves: Iterable[tuple[Path, Path]], *, done: bool) -> str:
    files = [(str(path), permissions_of(path), permissions_of(part)) for part, path in moves if path.exists()]
    return describe_changes(files, done)


def _moves(part: Path, target: Path, *, merge: bool) -> list[tuple[Path, Path]]:
    """Plans how to move ``part``, a temporary copy of a file or directory, to its final path ``target``.

    Returns a (source, destination) pair for each rename that is needed. Raises ``BackendError`` if a rename is not
    allowed, for example because a file would replace a directory.
    """
    old, new = _kind_at(target), _kind_at(part)
    if merge and old == new == FOLDER:
        return [move for child in sorted(part.iterdir()) for move in _moves(child, target / child.name, merge=True)]
    if old == new == LINK and os.readlink(part) == os.readlink(target):
        return []
    if old and not old == new == FILE:
        raise not_replaced(target, old, new)
    if target.parent.stat().st_dev != part.parent.stat().st_dev:
        raise BackendError(
            f"Nothing was copied: {target.parent} is a separate mount inside the destination.",
            hint="Copy that directory separately.",
        )
    if not os.access(target.parent, os.W_OK | os.X_OK):
        raise BackendError(f"Nothing was copied: {target.parent}: Permission denied.")
    return [(part, target)]


def _move(moves: list[tuple[Path, Path]]) -> None:
    for count, (part, target) in enumerate(moves):
        try:
            part.replace(target)
        except OSError as error:
            state = f"Only {count} of {len(moves)} entries were copied" if count else "Nothing was copied"
            raise BackendError(f"{state}: {target} cannot be replaced: {error.strerror}.") from error

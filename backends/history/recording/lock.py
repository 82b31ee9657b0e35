"""A file lock that allows only one process to write to a recording. The kernel releases it when the process exits."""

from __future__ import annotations

import contextlib
import fcntl
import os
from pathlib import Path

from backends.history.recording.errors import RecordingError, RecordingLocked
from backends.util.folders import file_system_type

#: Prefixes of the types of file systems that several machines can mount.
_SHARED = ("nfs", "cifs", "smb", "ceph", "fuse.", "gfs2", "ocfs2", "lustre", "gpfs", "beegfs", "afs", "9p", "virtiofs")


def lock_recording(path: Path) -> int:
    """Locks a recording, and returns a file descriptor that holds the lock until it is closed.

    Raises ``RecordingLocked`` if another process holds the lock, and ``RecordingError`` for other failures.
    """
    try:
        for folder in reversed((path.parent, *path.parent.parents)):
            if not folder.is_dir():
                folder.mkdir(mode=0o700, exist_ok=True)
        handle = os.open(f"{path}.lock", os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
    except OSError as error:
        raise RecordingError(
            f"{path} cannot be written: {error.strerror}.", hint="Set XDG_STATE_HOME to use another directory."
        ) from error
    try:
        fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        holder = os.read(handle, 100).decode(errors="replace").strip() or "another process"
        os.close(handle)
        if not isinstance(error, BlockingIOError):
            raise RecordingError(f"{path} cannot be locked: {error.strerror}.") from error
        raise RecordingLocked(
            f"This cluster is already being recorded to {path}, by {holder}.",
            hint="One recorder is enough; stop that one first to replace it.",
        ) from error
    with contextlib.suppress(OSError):  # the disk may be full
        os.ftruncate(handle, 0)
        os.write(handle, f"process {os.getpid()} on {os.uname().nodename}\n".encode())
    return handle


def require_local_recorder(path: Path) -> None:
    """Raises ``RecordingError`` if another machine is writing a recording, through a network file system.

    SQLite's write-ahead log needs shared memory. Even a reader writes to it, which could damage the recording.
    """
    if not file_system_type(str(path)).startswith(_SHARED):
        return
    flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK
    with contextlib.suppress(OSError), open(os.open(f"{path.resolve()}.lock", flags), "rb") as file:
        host = os.read(file.fileno(), 100).decode(errors="replace").strip().partition(" on ")[2]
        try:
            if host not in ("", os.uname().nodename):
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            raise RecordingError(
                f"{path} is being recorded on {host}, and reading it over a network file system could damage it.",
                hint=f"Read it on {host}, or run `dnet-tui snapshot` there.",
            ) from None

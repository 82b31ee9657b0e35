"""Creates private directories for unix sockets, so that other users cannot connect to the sockets."""

from __future__ import annotations

import contextlib
import os
import shutil
import socket
import stat
import tempfile
import time

from backends.util.errors import Unreachable

#: Longest path that fits into ``sockaddr_un.sun_path`` with its terminating NUL (unix(7)).
MAX_SOCKET_PATH = 107
#: The only entry besides sockets that ``sweep`` removes: a temporary configuration for the docker CLI.
CLI_CONFIG = "cli-config"

_PREFIX = "dnet-"
#: Directories younger than this many seconds are not removed, since their sockets may not have been created yet.
_MIN_AGE = 60.0


class PrivateDirectory:
    """Socket directory that only this user can access (0700).

    The first instance in a process also removes directories left behind by killed processes.
    """

    _swept = False

    def __init__(self) -> None:
        base = tempfile.gettempdir()
        if len(os.fsencode(base)) > MAX_SOCKET_PATH - 40:
            base = "/tmp"  # a deep TMPDIR would make every socket path in it too long
        if not PrivateDirectory._swept:
            PrivateDirectory._swept = True
            sweep(base)
        try:
            self.path = tempfile.mkdtemp(prefix=_PREFIX, dir=base)
        except OSError as error:
            raise Unreachable(
                f"Cannot create a directory for a private socket in {base}: {error.strerror}.", original=str(error)
            ) from error

    def socket(self, name: str) -> str:
        """Returns the path of a socket in this directory, at most ``MAX_SOCKET_PATH`` bytes long."""
        return os.path.join(self.path, name)

    def remove(self) -> None:
        """Removes the directory and its contents, if it still exists."""
        shutil.rmtree(self.path, ignore_errors=True)


def sweep(base: str) -> None:
    """Removes this user's stale socket directories from ``base``. They stay behind when dnet-tui is killed.

    A directory is removed only if it is at least a minute old and nothing listens on its sockets.
    """
    with contextlib.suppress(OSError), os.scandir(base) as entries:
        for entry in entries:
            if entry.name.startswith(_PREFIX):
                with contextlib.suppress(OSError):
                    _remove_dead(entry)


def _remove_dead(folder: os.DirEntry[str]) -> None:
    info = folder.stat(follow_symlinks=False)
    private = stat.S_ISDIR(info.st_mode) and info.st_uid == os.geteuid() and not info.st_mode & 0o077
    if not private or time.time() - info.st_mtime < _MIN_AGE:
        return
    paths = [os.path.join(folder.path, name) for name in os.listdir(folder.path) if name != CLI_CONFIG]
    if all(_is_dead(path) for path in paths):
        for path in paths:
            os.unlink(path)
        shutil.rmtree(os.path.join(folder.path, CLI_CONFIG), ignore_errors=True)
        os.rmdir(folder.path)


def _is_dead(path: str) -> bool:
    if not stat.S_ISSOCK(os.lstat(path).st_mode):
        return False
    # A datagram socket cannot connect to a stream listener, so it does not disturb one. The connect error still shows
    # whether anything is listening.
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect(path)
        except ConnectionRefusedError:
            return True
        except OSError:
            return False
    return False

"""The environment of a command besides the engine: variables, files, standard input, registry credentials."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from backends.change.cli.flag_error import refuse

#: Registry credentials for an image reference as the value of ``X-Registry-Auth``.
Credentials = Callable[[str], str]

#: No more than this is read of a file or of standard input: no command accepts as much, and a device may have no end.
MAX_INPUT_BYTES = 16 << 20


def _read(path: str) -> bytes:
    with open(path, "rb") as stream:
        content = stream.read(MAX_INPUT_BYTES)
    if len(content) == MAX_INPUT_BYTES:
        raise OSError(errno.EFBIG, "File too large")
    return content


def _nothing() -> bytes:
    return b""


def _stored_credentials(image: str) -> str:
    from backends.change.cli.credentials import registry_auth

    return registry_auth(image)


def _proxies() -> Mapping[str, str]:
    from backends import docker_config, folders

    return docker_config.load(os.environ, Path(folders.home())).proxies


@dataclass(frozen=True, slots=True)
class CommandEnvironment:
    """All that a command reads of this machine; tests replace it."""

    environ: Mapping[str, str] = field(default_factory=lambda: dict(os.environ), repr=False)
    read_file: Callable[[str], bytes] = _read
    """Raises ``OSError``."""
    folder: str = ""
    """The current folder, for ``source=./data``; empty is the process's own."""
    read_input: Callable[[], bytes] = _nothing
    """Standard input, for ``secret create NAME -`` and ``swarm unlock``."""
    credentials: Credentials = _stored_credentials
    """May take a moment: asks a credential store where one is configured. Called on a thread."""
    proxies: Callable[[], Mapping[str, str]] = _proxies
    """Variables for new containers in docker's ``config.json``: ``HTTP_PROXY``."""
    api_version: str = ""
    """The engine's API version, where it is known: newer flags are refused."""
    state: str = ""
    """Folder in which the last deploy of each stack is remembered; empty keeps it in memory (the demo)."""
    pending: frozenset[tuple[str, str]] = frozenset()
    """(noun, name) of secrets and configs that do not exist yet, but will when the command is sent."""

    def file(self, path: str, flag: str) -> bytes:
        """Reads a file. Raises ``BadCommand`` with the CLI's words."""
        try:
            return self.read_file(path)
        except OSError as error:
            reason = (error.strerror or str(error)).lower()
            raise refuse(f"open {path}: {reason}", flag, "the path of a file that can be read") from error

    def text(self, path: str, flag: str) -> str:
        """Reads a text file. Raises ``BadCommand``."""
        try:
            return self.file(path, flag).decode("utf-8-sig")
        except UnicodeDecodeError:
            raise refuse(f"{path} is not a text file (UTF-8).", flag) from None

    def absolute(self, path: str) -> str:
        """Makes a path relative to the current folder absolute."""
        return os.path.normpath(os.path.join(self.folder or os.getcwd(), path))


def newer(since: str, version: str) -> bool:
    """Returns true if API version ``since`` is newer than the engine's; an unknown engine is new enough."""
    return bool(version) and _numbers(since) > _numbers(version)


def _numbers(version: str) -> tuple[int, ...]:
    return tuple(int(part) if part.isdigit() else 0 for part in version.split("."))

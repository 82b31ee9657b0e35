"""What a command needs besides the engine: environment variables, files, standard input, registry credentials."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from backends.change.cli.flag_error import refuse

#: Registry credentials for an image reference as the value of ``X-Registry-Auth``.
Credentials = Callable[[str], str]

#: Read limit for files and standard input: no command accepts this much, and a device may never reach EOF.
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
    """Everything that a command reads from this machine; tests replace it."""

    environ: Mapping[str, str] = field(default_factory=lambda: dict(os.environ), repr=False)
    read_file: Callable[[str], bytes] = _read
    """Raises ``OSError``."""
    folder: str = ""
    """The working directory, for ``source=./data``; empty means that of the process."""
    read_input: Callable[[], bytes] = _nothing
    """Standard input, for ``secret create NAME -`` and ``swarm unlock``."""
    credentials: Credentials = _stored_credentials
    """May block on a credential store, so it is called on a thread."""
    proxies: Callable[[], Mapping[str, str]] = _proxies
    """Proxy variables for new containers, from docker's ``config.json``: ``HTTP_PROXY``."""
    api_version: str = ""
    """The engine's API version, if known; flags that need a newer one are rejected."""
    state: str = ""
    """Directory that stores the last deploy of each stack; empty keeps it in memory (the demo)."""
    pending: frozenset[tuple[str, str]] = frozenset()
    """(noun, name) of secrets and configs that do not exist yet, but will when the command is sent."""

    def file(self, path: str, flag: str) -> bytes:
        """Reads a file. Raises ``BadCommand`` with the CLI's message."""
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
        """Resolves a path against the working directory."""
        return os.path.normpath(os.path.join(self.folder or os.getcwd(), path))


def newer(since: str, version: str) -> bool:
    """Returns true if API version ``since`` is newer than the engine's; an unknown engine is new enough."""
    return bool(version) and _numbers(since) > _numbers(version)


def _numbers(version: str) -> tuple[int, ...]:
    return tuple(int(part) if part.isdigit() else 0 for part in version.split("."))

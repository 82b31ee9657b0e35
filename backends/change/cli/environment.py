"""Inputs that a docker command takes from this machine: environment, files, stdin and registry credentials."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from backends.change.cli.flag_error import refuse
from backends.util import folders

#: A function that returns the ``X-Registry-Auth`` header value (registry credentials) for an image reference.
Credentials = Callable[[str], str]

#: Read limit for files and standard input: no command accepts this much, and a device may never reach EOF.
MAX_INPUT_BYTES = 16 << 20


def _read(path: str) -> bytes:
    with open(path, "rb") as stream:
        content = stream.read(MAX_INPUT_BYTES)
    if len(content) == MAX_INPUT_BYTES:
        raise OSError(errno.EFBIG, "File too large")
    return content


def _stored_credentials(image: str) -> str:
    from backends.change.cli.credentials import registry_auth

    return registry_auth(image)


def _proxies() -> Mapping[str, str]:
    from backends.engine import docker_config
    from backends.util import folders

    return docker_config.load(os.environ, Path(folders.home())).proxies


@dataclass(frozen=True, slots=True)
class CommandEnvironment:
    """What a docker command takes from this machine: environment, files, stdin and registry credentials.

    Tests can replace each of them.
    """

    environ: Mapping[str, str] = field(default_factory=lambda: dict(os.environ), repr=False)
    read_file: Callable[[str], bytes] = _read
    """Reads a file by path. Raises ``OSError``."""
    folder: str = ""
    """Base directory for relative paths such as ``source=./data``; empty for the process's working directory."""
    read_input: Callable[[], bytes] = bytes
    """Reads standard input, for ``secret create NAME -`` and ``swarm unlock``."""
    has_pipe: bool = False
    """Whether ``-`` may stand for a backup on standard input or output."""
    is_script: bool = False
    """Whether the command comes from a subcommand such as ``dnet-tui do``, and not from the UI."""
    credentials: Credentials = _stored_credentials
    """Looks up registry credentials. May block on a credential store, so it is called in a thread."""
    proxies: Callable[[], Mapping[str, str]] = _proxies
    """Returns the proxy variables for new containers, such as ``HTTP_PROXY``, from docker's ``config.json``."""
    api_version: str = ""
    """The engine's API version, if known; flags that need a newer one are rejected."""
    state: str = ""
    """Directory that stores the last deployment of each stack. If empty, as in the demo, deployments are kept in
    memory.
    """
    pending: frozenset[tuple[str, str]] = frozenset()
    """The secrets and configs that do not exist yet but will be created before the command is sent, as pairs such as
    ``("secret", "db-password")``.
    """

    def file(self, path: str, flag: str) -> bytes:
        """Reads the file at ``path``. If that fails, raises ``BadCommand`` with the docker CLI's error message.

        ``flag`` names the flag or argument that the error is about, such as ``compose-file``.
        """
        try:
            return self.read_file(path)
        except OSError as error:
            reason = (error.strerror or str(error)).lower()
            raise refuse(f"open {path}: {reason}", flag, "use the path of a readable file") from error

    def text(self, path: str, flag: str) -> str:
        """Reads the file at ``path`` as UTF-8 text.

        Raises ``BadCommand`` if the file is unreadable or not UTF-8. ``flag`` names the docker flag that the error is
        about.
        """
        try:
            return self.file(path, flag).decode("utf-8-sig")
        except UnicodeDecodeError:
            raise refuse(f"{path} is not a text file (UTF-8).", flag) from None

    def input_path(self, path: str) -> str:
        """Expands ``~`` and makes the path absolute. ``-``, standard input, stays as it is."""
        return path if path == "-" else self.absolute(folders.expand(path, self.environ))

    def absolute(self, path: str) -> str:
        return os.path.normpath(os.path.join(self.folder or os.getcwd(), path))


def requires_newer_api(since: str, version: str) -> bool:
    """Returns whether the engine's API is too old for a feature.

    ``since`` is the API version that introduced the feature. ``version`` is the engine's API version. The result is
    false if either is empty.
    """
    return bool(since and version) and _numbers(since) > _numbers(version)


def _numbers(version: str) -> tuple[int, ...]:
    return tuple(int(part) if part.isdigit() else 0 for part in version.split("."))

"""The container that dnet-tui itself may run in, and which host resources it has access to.

The image's ``entrypoint.sh`` detects them and lists them in ``DNET_TUI_CONTAINER``. Outside the image the variable is
unset and nothing counts as missing.
"""

from __future__ import annotations

import os
from enum import Enum

from backends import folders

_VARIABLE = "DNET_TUI_CONTAINER"
#: The image's nsenter, which keeps the current user, targeting the namespaces of the host's PID 1.
_ENTER = ("/usr/libexec/dnet-tui-nsenter", "--all", "--no-fork", "--target", "1")

NO_GUARDS = "This container cannot see your configuration, so its read-only and production guards do not apply."
CONFIG_HINT = 'To bring it, add -v "$HOME:$HOME" -e HOME to docker run; if you have none, -e DNET_TUI_NO_CONFIG=1.'


class Part(Enum):
    """A host resource: its display name, and the ``docker run`` options that provide it."""

    SOCKET = ("Docker socket", "-v /var/run/docker.sock:/var/run/docker.sock")
    NETWORK = ("network", "--network host")
    PROCESSES = ("processes", "--network host --pid host --privileged")
    SSH = ("~/.ssh", '-v "$HOME:$HOME" -e HOME')
    HOME = ("configuration, journal and files", '-v "$HOME:$HOME" -e HOME')


def inside() -> bool:
    """Returns whether dnet-tui is running in its own image."""
    return bool(os.environ.get(_VARIABLE))


def missing(part: Part) -> str:
    """Returns a message, without a full stop, on how to provide a missing resource; empty if it is available."""
    if not inside() or part.name.lower() in os.environ[_VARIABLE].split():
        return ""
    what, options = part.value
    return f"dnet-tui's container lacks the host's {what}: add {options} to docker run"


def hint(part: Part) -> str:
    """Returns ``missing`` as a sentence."""
    return missing(part) and f"{missing(part)}."


def config_missing() -> bool:
    """Returns whether the user may have a configuration that the container cannot see.

    A missing file is trusted only in the host's home directory, or with ``DNET_TUI_NO_CONFIG=1``.
    """
    path = folders.config_file()
    if not inside() or os.path.exists(path) or os.environ.get("DNET_TUI_NO_CONFIG") == "1":
        return False
    return bool(missing(Part.HOME)) or not path.startswith(os.path.join(folders.home(), ""))


def host_command(line: str) -> list[str]:
    """Returns the command that runs a line of ``sh`` on the host; it needs ``Part.PROCESSES``."""
    return [*_ENTER, "env", "-u", _VARIABLE, "sh", "-c", f'cd "$HOME" 2>/dev/null; {line}']

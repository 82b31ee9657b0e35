"""The container that dnet-tui itself may run in, and which parts of the host it was given.

The image's ``entrypoint.sh`` finds the parts, and names them in ``DNET_TUI_CONTAINER``. Outside the image that variable
is not set, and nothing is missing.
"""

from __future__ import annotations

import os
from enum import Enum

from backends import folders

_VARIABLE = "DNET_TUI_CONTAINER"
#: The image's nsenter, which keeps the user, with the namespaces of the host's first process.
_ENTER = ("/usr/libexec/dnet-tui-nsenter", "--all", "--no-fork", "--target", "1")

NO_GUARDS = "This container cannot see your configuration, so its read-only and production guards do not apply."
CONFIG_HINT = 'To bring it, add -v "$HOME:$HOME" -e HOME to docker run; if you have none, -e DNET_TUI_NO_CONFIG=1.'


class Part(Enum):
    """A part of the host: its name on screen, and the options of ``docker run`` that bring it."""

    SOCKET = ("Docker socket", "-v /var/run/docker.sock:/var/run/docker.sock")
    NETWORK = ("network", "--network host")
    PROCESSES = ("processes", "--network host --pid host --privileged")
    SSH = ("~/.ssh", '-v "$HOME:$HOME" -e HOME')
    HOME = ("configuration, journal and files", '-v "$HOME:$HOME" -e HOME')


def inside() -> bool:
    """Tells whether dnet-tui runs in its image."""
    return bool(os.environ.get(_VARIABLE))


def missing(part: Part) -> str:
    """Says that a part is missing and which options bring it, without a full stop; empty where it is there."""
    if not inside() or part.name.lower() in os.environ[_VARIABLE].split():
        return ""
    what, options = part.value
    return f"dnet-tui's container lacks the host's {what}: add {options} to docker run"


def hint(part: Part) -> str:
    """Returns ``missing`` as a sentence."""
    return missing(part) and f"{missing(part)}."


def config_missing() -> bool:
    """Tells whether the user may have a configuration that the container cannot see. That a file does not exist counts
    only in the host's home folder, or where ``DNET_TUI_NO_CONFIG=1`` says that there is none."""
    path = folders.config_file()
    if not inside() or os.path.exists(path) or os.environ.get("DNET_TUI_NO_CONFIG") == "1":
        return False
    return bool(missing(Part.HOME)) or not path.startswith(os.path.join(folders.home(), ""))


def host_command(line: str) -> list[str]:
    """Returns the command that runs a line of ``sh`` on the host; it needs ``Part.PROCESSES``."""
    return [*_ENTER, "env", "-u", _VARIABLE, "sh", "-c", f'cd "$HOME" 2>/dev/null; {line}']

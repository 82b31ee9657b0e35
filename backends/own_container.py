"""Detects whether dnet-tui is running in a container, and which host resources that container can access.

The image's ``entrypoint.sh`` lists the available resources in ``DNET_TUI_CONTAINER``. Outside the image the variable is
unset and all resources count as available.
"""

from __future__ import annotations

import os
from enum import Enum

from backends import folders

_VARIABLE = "DNET_TUI_CONTAINER"
#: The image's nsenter, which keeps the current user, targeting the namespaces of the host's PID 1.
_ENTER = ("/usr/libexec/dnet-tui-nsenter", "--all", "--no-fork", "--target", "1")

NO_GUARDS = "This container cannot see your configuration, so its read-only and production safeguards do not apply."
CONFIG_HINT = 'To mount it, add -v "$HOME:$HOME" -e HOME to docker run; if you have none, add -e DNET_TUI_NO_CONFIG=1.'


class HostResource(Enum):
    """A host resource: its display name, and the ``docker run`` options that provide it."""

    SOCKET = ("Docker socket", "-v /var/run/docker.sock:/var/run/docker.sock")
    NETWORK = ("network", "--network host")
    PROCESSES = ("processes", "--network host --pid host --privileged")
    SSH = ("~/.ssh", '-v "$HOME:$HOME" -e HOME')
    HOME = ("configuration, journal and files", '-v "$HOME:$HOME" -e HOME')


def inside() -> bool:
    """Returns whether this process runs in a container started from the dnet-tui image."""
    return bool(os.environ.get(_VARIABLE))


def missing(part: HostResource) -> str:
    """Returns the advice on which ``docker run`` options to add if dnet-tui's container lacks the host resource
    ``part``.

    The text has no trailing period, and is empty if the resource is available.
    """
    if not inside() or part.name.lower() in os.environ[_VARIABLE].split():
        return ""
    what, options = part.value
    return f"dnet-tui's container lacks the host's {what}: add {options} to docker run"


def hint(part: HostResource) -> str:
    """Returns a sentence on how to give dnet-tui's container access to ``part``; empty if it has access."""
    return missing(part) and f"{missing(part)}."


def config_missing() -> bool:
    """Returns whether the host may have a dnet-tui configuration file that is not mounted into the container.

    Returns false outside a container, and if the file is visible. It also returns false if the user evidently has no
    such file: either ``DNET_TUI_NO_CONFIG=1`` is set, or the file would be in the host's home directory, which is
    mounted.
    """
    path = folders.config_file()
    if not inside() or os.path.exists(path) or os.environ.get("DNET_TUI_NO_CONFIG") == "1":
        return False
    return bool(missing(HostResource.HOME)) or not path.startswith(os.path.join(folders.home(), ""))


def host_command(line: str) -> list[str]:
    """Returns the arguments that run the ``sh`` command ``line`` on the host. Requires ``HostResource.PROCESSES``."""
    return [*_ENTER, "env", "-u", _VARIABLE, "sh", "-c", f'cd "$HOME" 2>/dev/null; {line}']

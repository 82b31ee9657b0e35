"""Detects whether dnet-tui runs in a container, and which host resources it can access, e.g. the Docker socket.

The image's ``entrypoint.sh`` sets the environment variable ``DNET_TUI_CONTAINER`` to a list of the accessible
resources. If that variable is unset, every resource counts as accessible.
"""

from __future__ import annotations

import os
from enum import Enum

from backends.util import folders

_VARIABLE = "DNET_TUI_CONTAINER"
#: The image's nsenter, which keeps the current user, targeting the namespaces of the host's PID 1.
_ENTER = ("/usr/libexec/dnet-tui-nsenter", "--all", "--no-fork", "--target", "1")

NO_GUARDS = (
    "dnet-tui runs in a container that cannot see your configuration, "
    "so your read-only and production safeguards do not apply."
)
CONFIG_HINT = (
    'To mount your configuration, add -v "$HOME:$HOME" -e HOME to docker run; '
    "if you have no configuration file, add -e DNET_TUI_NO_CONFIG=1."
)


class HostResource(Enum):
    """Something on the host that dnet-tui needs access to when it runs in a container.

    Each value is (display name, the ``docker run`` options that grant the access).
    """

    SOCKET = ("Docker socket", "-v /var/run/docker.sock:/var/run/docker.sock")
    NETWORK = ("network", "--network host")
    PROCESSES = ("processes", "--network host --pid host --privileged")
    SSH = ("~/.ssh", '-v "$HOME:$HOME" -e HOME')
    HOME = ("configuration, journal and files", '-v "$HOME:$HOME" -e HOME')


def inside() -> bool:
    """Returns whether this process runs in a container started from the dnet-tui image."""
    return bool(os.environ.get(_VARIABLE))


def missing(part: HostResource) -> str:
    """Returns advice on which ``docker run`` options to add, if dnet-tui's own container lacks a host resource.

    ``part`` is the resource, such as the Docker socket. The advice has no trailing period. Returns an empty string if
    the resource is available.
    """
    if not inside() or part.name.lower() in os.environ[_VARIABLE].split():
        return ""
    what, options = part.value
    return f"dnet-tui's container lacks the host's {what}: add {options} to docker run"


def hint(part: HostResource) -> str:
    """Returns a sentence that says how to give dnet-tui's own container access to a host resource.

    Returns an empty string if the resource is already available.
    """
    return missing(part) and f"{missing(part)}."


def config_missing() -> bool:
    """Returns whether dnet-tui runs in a container and the user's config file seems not to be mounted."""
    path = folders.config_file()
    if not inside() or os.path.exists(path) or os.environ.get("DNET_TUI_NO_CONFIG") == "1":
        return False
    return bool(missing(HostResource.HOME)) or not path.startswith(os.path.join(folders.home(), ""))


def host_command(line: str) -> list[str]:
    """Returns the arguments that run the shell command ``line`` on the host, from dnet-tui's own container.

    The container must be privileged and share the host's processes (``HostResource.PROCESSES``).
    """
    return [*_ENTER, "env", "-u", _VARIABLE, "sh", "-c", f'cd "$HOME" 2>/dev/null; {line}']

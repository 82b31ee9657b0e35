"""Reads the settings of the node's Docker engine that its API does not report.

Paths are resolved as dockerd sees them, because it may have a mount namespace of its own, as in Docker's snap.
"""

import contextlib
import json
import os
import re
from typing import Any

from backends.on_node.files import all_pids, read, read_in_container, resolved

_MAX_CONFIG = 1 << 20
#: The PID that the last search found.
_found = []  # type: list[int]


def _shares(pid: int, kind: str) -> bool:
    """Returns whether a process is in a namespace of the node's init, which is PID 1 even in a helper container."""
    try:
        return os.path.samefile("/proc/%d/ns/%s" % (pid, kind), "/proc/1/ns/" + kind)
    except OSError:
        return False


def _is_engine(pid: int) -> bool:
    """Returns whether a process is root's dockerd, and neither in a container nor rootless."""
    return (
        read("/proc/%d/comm" % pid).lstrip(".").startswith("dockerd")  # NixOS names it .dockerd-wrapped
        and "\nUid:\t0\t" in read("/proc/%d/status" % pid)
        and all(_shares(pid, kind) for kind in ("pid", "net"))
    )


def _pid() -> int:
    """Returns dockerd's PID, or 1 if it is not running. Of several, the one with the default PID file is chosen."""
    usual = read("/proc/1/root/run/docker.pid").strip()
    likely = ([int(usual)] if usual.isdigit() else []) + _found
    pid = next(filter(_is_engine, likely), 0) or next(filter(_is_engine, all_pids()), 1)
    _found[:] = [pid]
    return pid


def _flag(pid: int, name: str) -> "list[str]":
    return re.findall(r"\0--%s[=\0]([^\0]+)" % re.escape(name), read("/proc/%d/cmdline" % pid))


def _absolute(pid: int, path: str) -> str:
    try:
        return os.path.join(os.readlink("/proc/%d/cwd" % pid), path)
    except OSError:
        return path


def setting(name: str) -> "list[str]":
    """Returns the values of an option of dockerd, such as ``dns``, from its command line or else ``daemon.json``."""
    pid = _pid()
    given = _flag(pid, name)
    if given:
        return given
    path = _absolute(pid, (_flag(pid, "config-file") or ["/etc/docker/daemon.json"])[-1])
    try:
        settings = json.loads(read_in_container("/proc/%d/root" % pid, path, _MAX_CONFIG)[0].lstrip("\ufeff"))
    except ValueError:
        return []
    value = settings.get(name, []) if isinstance(settings, dict) else []
    return [str(one) for one in (value if isinstance(value, list) else [value])]


def netns_dir() -> "tuple[str, str]":
    """Returns dockerd's root directory, and the directory below it that holds the engine's network namespaces."""
    pid = _pid()
    root, path = "/proc/%d/root" % pid, _absolute(pid, (setting("exec-root") or ["/var/run/docker"])[-1] + "/netns")
    with contextlib.suppress(OSError):
        path = resolved(root, path)
    return root, path


def namespaces() -> "list[str]":
    """Returns the names of the engine's network namespaces. Files that an earlier engine left behind are skipped."""
    folder, names = "".join(netns_dir()), []
    for name in os.listdir(folder) if os.path.isdir(folder) else ():
        with contextlib.suppress(OSError):  # it was just removed
            if os.stat(os.path.join(folder, name)).st_dev != os.stat(folder).st_dev:
                names.append(name)
    return sorted(names)


def unit(pid: int, cgroups: str, environment: str) -> str:
    """Returns the systemd service of dockerd, given its files ``cgroup`` and ``environ`` in ``/proc``.

    A dockerd that was started from another service, such as cron, is in the cgroup of that service.
    """
    match = re.search(r"\.slice/(\w[^/\n]*)\.service$", cgroups, re.MULTILINE)
    is_main = "SYSTEMD_EXEC_PID=%d" % pid in environment.split("\0")
    return match.group(1) if match and (is_main or re.search("docker|moby", match.group(1))) else "docker"


def layout() -> "dict[str, Any]":
    """Returns the fields of ``responses.DockerdLayout``."""
    pid, (root, path) = _pid(), netns_dir()
    return {
        "netns_dir": path if _shares(pid, "mnt") else root + path,
        "has_namespaces": bool(namespaces()),
        "unit": unit(pid, read("/proc/%d/cgroup" % pid), read("/proc/%d/environ" % pid)),
    }

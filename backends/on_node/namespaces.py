"""Network namespaces of a node: the host's, its containers', and those that Docker maintains itself."""

import ctypes
import os
import re

from backends.on_node import dockerd
from backends.on_node.files import all_pids, read
from backends.on_node.procfs import status

_CONTAINER = re.compile("[0-9a-f]{64}")
_LIBC = ctypes.CDLL(None, use_errno=True)
_NETWORK = 0x40000000  # CLONE_NEWNET


class Processes:
    """Maps container IDs to processes through their cgroups, without querying the engine."""

    def __init__(self) -> None:
        self.by_container = {}  # type: dict[str, list[int]]

    def of(self, container: str) -> "list[int]":
        """Returns a container's PIDs, init process first; empty if the container is not running on this node."""
        pids = [pid for pid in self.by_container.get(container, ()) if container in read("/proc/%d/cgroup" % pid)]
        if not pids:
            self.refresh()
            pids = self.by_container.get(container) or _below_shim(container)
        return pids

    def refresh(self) -> None:
        """Rebuilds ``self.by_container``, which maps each container ID to its PIDs, from ``/proc/PID/cgroup``."""
        by_container = {}  # type: dict[str, list[int]]
        for pid in all_pids():
            match = _CONTAINER.search(read("/proc/%d/cgroup" % pid))
            if match:
                by_container.setdefault(match.group(), []).append(pid)
        for pids in by_container.values():
            pids.sort(key=lambda pid: (not _is_first(pid), pid))
        self.by_container = by_container


def _is_rootless() -> bool:
    """Returns whether this process is root only within a user namespace, as on a rootless engine."""
    return read("/proc/self/uid_map").split()[1:2] not in ([], ["0"])


def _below_shim(container: str) -> "list[int]":
    """Returns the PIDs of all descendants of the container's containerd shim.

    A container's processes are normally found through its cgroup. This is the fallback for a rootless engine without
    systemd, where containers get no cgroup.
    """
    if not _is_rootless():
        return []
    children, pids = {}, []  # type: dict[int, list[int]], list[int]
    for pid in all_pids():
        for field in status(str(pid))[1:2]:
            children.setdefault(int(field), []).append(pid)
    for parent in children:
        # A container's process can fake the shim's command line, but it cannot be in our PID namespace.
        if "\0-id\0%s\0" % container in read("/proc/%d/cmdline" % parent) and len(_inner_pids(parent)) == 1:
            pids.extend(children[parent])
    for pid in pids:
        pids.extend(children.pop(pid, ()))
    return sorted(pids, key=lambda pid: (not _is_first(pid), pid))


def _inner_pids(pid: int) -> "list[str]":
    """Returns all PIDs of a process, one for each PID namespace that it is in.

    The first is the PID that this script sees. The last is the PID in the innermost namespace, such as a container.
    """
    return "".join(re.findall(r"^NSpid:(.*)$", read("/proc/%d/status" % pid), re.MULTILINE)).split()


def _is_first(pid: int) -> bool:
    """Returns whether the process is PID 1 in its container."""
    return _inner_pids(pid)[-1:] == ["1"]


PROCESSES = Processes()


def enter(namespace: str) -> None:
    """Moves this thread into a network namespace. Raises ``OSError``.

    ``namespace`` is a container ID, the name of a Docker namespace such as ``lb_ho85tg0k5``, or empty for the host.
    """
    if not namespace:
        path = "/proc/1/ns/net"
    elif _CONTAINER.fullmatch(namespace):
        pids = PROCESSES.of(namespace)
        if not pids:
            raise OSError("the container is not running here")
        path = "/proc/%d/ns/net" % pids[0]
    else:
        path = _netns_file(namespace)
    if not namespace and not os.access(path, os.R_OK) and _is_rootless():
        raise OSError("the engine is rootless and cannot enter the host network namespace")
    descriptor = os.open(path, os.O_RDONLY)
    try:
        if _LIBC.setns(descriptor, _NETWORK):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    finally:
        os.close(descriptor)


def _netns_file(name: str) -> str:
    """Returns the path of one of Docker's namespaces. Raises ``OSError`` if there is none.

    The file of an overlay namespace has a numeric prefix, as in ``1-ho85tg0k5x``.
    """
    folder = "".join(dockerd.netns_dir())
    matches = [one for one in os.listdir(folder) if one == name or one.partition("-")[2] == name]
    if not matches:
        raise OSError("this node is not on that network")
    return os.path.join(folder, matches[0])

"""Network namespaces of a node: the host's, its containers', and those that Docker maintains itself."""

import ctypes
import errno
import os
import re
import stat

_CONTAINER = re.compile("[0-9a-f]{64}")
_LIBC = ctypes.CDLL(None, use_errno=True)
_NETWORK = 0x40000000  # CLONE_NEWNET

#: Docker's named namespaces. PID 1 is the node's init, even in a helper container.
NETNS_DIR = "/proc/1/root/run/docker/netns"
#: Maximum bytes read from a node or kernel file. A container can make its socket tables any size.
MAX_BYTES = 16 << 20
#: Symbolic links that are followed in one path, as by the kernel.
_MAX_LINKS = 40
_FILE_TYPES = {stat.S_IFIFO: "a FIFO", stat.S_IFDIR: "a directory", stat.S_IFSOCK: "a socket"}


def read(path: str, limit: int = MAX_BYTES) -> str:
    """Returns the text of a node or kernel file, up to the last whole line within ``limit`` bytes.

    Returns an empty string if it is unreadable. Use ``read_in_container`` for files in containers.
    """
    try:
        with open(path, "rb") as file:
            data = file.read(65536)
            if len(data) == 65536:
                data += file.read(limit + 1 - len(data))
    except OSError:
        return ""
    return _cut(data, limit)


def _cut(data: bytes, limit: int) -> str:
    """Decodes data; beyond ``limit`` bytes it ends with the last whole line, or entry of an environment."""
    if len(data) > limit:
        data = data[: max(data.rfind(b"\n", 0, limit), data.rfind(b"\0", 0, limit)) + 1]
    return data.decode("utf-8", "replace")


def read_in_container(root: str, path: str, limit: int) -> "tuple[str, str]":
    """Returns the text of a file below a container's root, up to ``limit`` bytes, and a warning if that is not all of
    it. The container controls the file, so nothing but a regular file is opened. A missing one is empty."""
    try:
        descriptor = _locate(root, path)
        try:
            status = os.fstat(descriptor)
            if stat.S_ISCHR(status.st_mode) and status.st_rdev == os.makedev(1, 3):
                return "", ""  # /dev/null
            if not stat.S_ISREG(status.st_mode):
                return "", "%s is %s, and was not read" % (
                    path,
                    _FILE_TYPES.get(stat.S_IFMT(status.st_mode), "a device"),
                )
            if not status.st_size:
                return "", ""  # also files of /proc, which may block
            with open(os.open("/proc/self/fd/%d" % descriptor, os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
                data = file.read(min(status.st_size, limit + 1)) or b""
        finally:
            os.close(descriptor)
    except (FileNotFoundError, NotADirectoryError):
        return "", ""
    except OSError as error:
        return "", "%s was not read: %s" % (path, error.strerror)
    warning = "only the first %d KiB of %s were read" % (limit >> 10, path)
    return _cut(data, limit), warning if len(data) > limit else ""


def _locate(root: str, path: str) -> int:
    """Returns an ``O_PATH`` descriptor of a path as the container sees it. The kernel would resolve absolute links
    against our root, and so lead to the node's files."""
    opened, parts, links = [os.open(root, os.O_PATH)], path.split("/"), 0
    try:
        while parts:
            part = parts.pop(0)
            if part == ".." and len(opened) > 1:
                os.close(opened.pop())
            elif part not in ("", ".", ".."):
                opened.append(os.open(part, os.O_PATH | os.O_NOFOLLOW, dir_fd=opened[-1]))
                if stat.S_ISLNK(os.fstat(opened[-1]).st_mode):
                    links += 1
                    if links > _MAX_LINKS:
                        raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))
                    target = os.readlink("", dir_fd=opened[-1])
                    parts[:0] = target.split("/")
                    keep = 1 if target.startswith("/") else len(opened) - 1
                    while len(opened) > keep:
                        os.close(opened.pop())
        return opened.pop()
    finally:
        for descriptor in opened:
            os.close(descriptor)


class Processes:
    """Maps container IDs to processes through their cgroups, without querying the engine."""

    def __init__(self) -> None:
        self.by_container = {}  # type: dict[str, list[int]]

    def of(self, container: str) -> "list[int]":
        """Returns a container's PIDs, its init process first; empty if it is not running here."""
        pids = [pid for pid in self.by_container.get(container, ()) if container in read("/proc/%d/cgroup" % pid)]
        if not pids:
            self.refresh()
            pids = self.by_container.get(container) or _below_shim(container)
        return pids

    def refresh(self) -> None:
        """Rescans the cgroups of all processes."""
        by_container = {}  # type: dict[str, list[int]]
        for pid in _pids():
            match = _CONTAINER.search(read("/proc/%d/cgroup" % pid))
            if match:
                by_container.setdefault(match.group(), []).append(pid)
        for pids in by_container.values():
            pids.sort(key=lambda pid: (not _is_first(pid), pid))
        self.by_container = by_container


def _pids() -> "list[int]":
    return [int(name) for name in os.listdir("/proc") if name.isdigit()]


def _is_rootless() -> bool:
    """Returns whether we are root only in a user namespace, like a helper container on a rootless engine."""
    return read("/proc/self/uid_map").split()[1:2] not in ([], ["0"])


def _below_shim(container: str) -> "list[int]":
    """Returns the descendants of the container's containerd shim. A rootless engine without systemd has no cgroups."""
    if not _is_rootless():
        return []
    children, pids = {}, []  # type: dict[int, list[int]], list[int]
    for pid in _pids():
        for field in read("/proc/%d/stat" % pid).rpartition(")")[2].split()[1:2]:
            children.setdefault(int(field), []).append(pid)
    for parent in children:
        # A container can fake the command line, but it cannot be in our PID namespace with it.
        if "\0-id\0%s\0" % container in read("/proc/%d/cmdline" % parent) and len(_inner_pids(parent)) == 1:
            pids.extend(children[parent])
    for pid in pids:
        pids.extend(children.pop(pid, ()))
    return sorted(pids, key=lambda pid: (not _is_first(pid), pid))


def _inner_pids(pid: int) -> "list[str]":
    """Returns a process's PID in each PID namespace, from ours inwards."""
    return "".join(re.findall(r"^NSpid:(.*)$", read("/proc/%d/status" % pid), re.MULTILINE)).split()


def _is_first(pid: int) -> bool:
    """Returns whether it is PID 1 of its container."""
    return _inner_pids(pid)[-1:] == ["1"]


PROCESSES = Processes()


def enter(namespace: str) -> None:
    """Moves this thread into a network namespace. Raises ``OSError``.

    ``namespace`` is empty for the host, a container ID, or the name of one of Docker's, such as ``lb_ho85tg0k5``.
    """
    if not namespace:
        path = "/proc/1/ns/net"
    elif _CONTAINER.fullmatch(namespace):
        pids = PROCESSES.of(namespace)
        if not pids:
            raise OSError("the container does not run here")
        path = "/proc/%d/ns/net" % pids[0]
    else:
        path = os.path.join(NETNS_DIR, netns_file(namespace))
    if not namespace and not os.access(path, os.R_OK) and _is_rootless():
        raise OSError("the engine is rootless, and cannot enter the node's own network")
    descriptor = os.open(path, os.O_RDONLY)
    try:
        if _LIBC.setns(descriptor, _NETWORK):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    finally:
        os.close(descriptor)


def netns_file(name: str) -> str:
    """Returns the file name of one of Docker's namespaces. An overlay's has a counter as prefix."""
    names = os.listdir(NETNS_DIR)
    matches = [one for one in names if one == name or one.partition("-")[2] == name]
    if not matches:
        raise OSError("this node is not on that network")
    return matches[0]

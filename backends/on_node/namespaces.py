"""Network namespaces of a node: the host's, its containers', and those that Docker maintains itself."""

import ctypes
import errno
import os
import re
import stat

from backends.on_node.procfs import MAX_BYTES, content, status

_CONTAINER = re.compile("[0-9a-f]{64}")
_LIBC = ctypes.CDLL(None, use_errno=True)
_READS_ANY_FILE = 0b110  # CAP_DAC_OVERRIDE and CAP_DAC_READ_SEARCH
_NETWORK = 0x40000000  # CLONE_NEWNET

#: Docker's named namespaces. PID 1 is the node's init, even in a helper container.
NETNS_DIR = "/proc/1/root/run/docker/netns"
#: Maximum number of symlinks followed in one path; the kernel has the same limit.
_MAX_LINKS = 40
_FILE_TYPES = {stat.S_IFIFO: "a FIFO", stat.S_IFDIR: "a directory", stat.S_IFSOCK: "a socket"}


def read(path: str, limit: int = MAX_BYTES) -> str:
    """Returns the text of a file on the node, truncated to the last complete line within ``limit`` bytes.

    Returns an empty string if the file is unreadable. Use ``read_in_container`` for files in containers.
    """
    return _cut(content(path, limit=limit), limit)


def _cut(data: bytes, limit: int) -> str:
    """Decodes ``data`` as UTF-8. If it exceeds ``limit`` bytes, cuts it at the last newline or NUL within the limit."""
    if len(data) > limit:
        data = data[: max(data.rfind(b"\n", 0, limit), data.rfind(b"\0", 0, limit)) + 1]
    return data.decode("utf-8", "replace")


def read_in_container(root: str, path: str, limit: int) -> "tuple[str, str]":
    """Returns up to ``limit`` bytes of text from a file in a container, and a warning if the text is incomplete.

    ``root`` is the container's root directory, ``/proc/PID/root``. The container is untrusted, so only regular files
    are opened. A missing file counts as empty.
    """
    try:
        descriptor = _locate(root, path)
        try:
            info = os.fstat(descriptor)
            if stat.S_ISCHR(info.st_mode) and info.st_rdev == os.makedev(1, 3):
                return "", ""  # /dev/null
            if not stat.S_ISREG(info.st_mode):
                return "", "%s is %s, and was not read" % (
                    path,
                    _FILE_TYPES.get(stat.S_IFMT(info.st_mode), "a device"),
                )
            if not info.st_size:
                return "", ""  # also files of /proc, which may block
            with open(os.open("/proc/self/fd/%d" % descriptor, os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
                data = file.read(min(info.st_size, limit + 1)) or b""
        finally:
            os.close(descriptor)
    except (FileNotFoundError, NotADirectoryError):
        return "", ""
    except OSError as error:
        return "", "%s was not read: %s" % (path, error.strerror)
    warning = "only the first %d KiB of %s were read" % (limit >> 10, path)
    return _cut(data, limit), warning if len(data) > limit else ""


def denied_user(pids: "list[int]", path: str) -> str:
    """Checks whether any process in a container lacks permission to read a file in that container.

    Returns the UID of the first such process, or ``""`` if there is no such process. ``pids`` lists the container's
    processes.
    """
    try:
        descriptor = _locate("/proc/%d/root" % pids[0], path)
    except OSError:
        return ""
    info = os.fstat(descriptor)
    os.close(descriptor)
    for pid in pids[:50] if stat.S_ISREG(info.st_mode) and info.st_mode & 0o444 != 0o444 else ():
        fields = dict(line.split(":", 1) for line in read("/proc/%d/status" % pid).splitlines() if ":" in line)
        user, groups = (
            fields.get("Uid", "").split()[-1:],
            (fields.get("Gid", "") + " " + fields.get("Groups", "")).split(),
        )
        bit = 0o400 if user == [str(info.st_uid)] else 0o040 if str(info.st_gid) in groups else 0o004
        if user and not info.st_mode & bit and not int(fields.get("CapEff", "0"), 16) & _READS_ANY_FILE:
            return user[0]
    return ""


def _locate(root: str, path: str) -> int:
    """Opens ``path`` inside a container's ``root`` directory, and returns an ``O_PATH`` descriptor.

    This function resolves symlinks itself, one component at a time. The kernel would resolve an absolute symlink
    against the node's root directory, which would expose the node's files.
    """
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


def all_pids() -> "list[int]":
    """Returns the PIDs of all processes on this node, in ascending order."""
    return sorted(int(name) for name in os.listdir("/proc") if name.isdigit())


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
        path = os.path.join(NETNS_DIR, netns_file(namespace))
    if not namespace and not os.access(path, os.R_OK) and _is_rootless():
        raise OSError("the engine is rootless and cannot enter the host network namespace")
    descriptor = os.open(path, os.O_RDONLY)
    try:
        if _LIBC.setns(descriptor, _NETWORK):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    finally:
        os.close(descriptor)


def netns_file(name: str) -> str:
    """Returns the name of a namespace's file in ``/run/docker/netns``. Raises ``OSError`` if there is none.

    The file of an overlay namespace has a numeric prefix, as in ``1-ho85tg0k5x``.
    """
    names = os.listdir(NETNS_DIR)
    matches = [one for one in names if one == name or one.partition("-")[2] == name]
    if not matches:
        raise OSError("this node is not on that network")
    return matches[0]

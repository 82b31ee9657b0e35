"""Reads files of the node, and files below the root directory of another process."""

import errno
import os
import stat

from backends.on_node.procfs import MAX_BYTES, content

_READS_ANY_FILE = 0b110  # CAP_DAC_OVERRIDE and CAP_DAC_READ_SEARCH
#: Maximum number of symlinks followed in one path; the kernel has the same limit.
_MAX_LINKS = 40
_FILE_TYPES = {stat.S_IFIFO: "a FIFO", stat.S_IFDIR: "a directory", stat.S_IFSOCK: "a socket"}


def all_pids() -> "list[int]":
    """Returns the PIDs of all processes on this node, in ascending order."""
    return sorted(int(name) for name in os.listdir("/proc") if name.isdigit())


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


def resolved(root: str, path: str) -> str:
    """Returns ``path`` without symlinks, for the process whose root is ``/proc/PID/root``. Raises ``OSError``."""
    descriptor = _locate(root, path)
    try:
        return "/" + os.path.relpath(os.readlink("/proc/self/fd/%d" % descriptor), os.readlink(root))
    finally:
        os.close(descriptor)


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

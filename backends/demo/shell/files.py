"""Minimal in-memory file system of a simulated container."""

from __future__ import annotations

import posixpath
from collections.abc import Mapping

from backends.demo.engine_json import Obj
from backends.demo.profiles import Profile

_DIRECTORIES = "bin dev etc home lib mnt opt proc root run sbin srv sys tmp usr var"


class Files:
    """In-memory file system that maps each path to its text, or to ``None`` for a directory."""

    def __init__(self, container: Obj, profile: Profile, hosts: Mapping[str, str]) -> None:
        self._tree: dict[str, str | None] = {"/": None}
        self.changed: dict[str, float] = {}
        """Modification times of files uploaded with ``docker cp``, in seconds since the epoch."""
        for name in _DIRECTORIES.split():
            self._tree[f"/{name}"] = None
        short = container["Config"]["Hostname"]
        name = profile.os or "scratch"
        self.write("/etc/hostname", f"{short}\n")
        self.write("/etc/os-release", f'PRETTY_NAME="{name}"\nNAME="{name.split(" ")[0]}"\n')
        self.write("/etc/resolv.conf", "search .\nnameserver 127.0.0.11\noptions ndots:0\n")
        lines = ["127.0.0.1\tlocalhost", *(f"{address}\t{name}" for address, name in hosts.items())]
        self.write("/etc/hosts", "\n".join(lines) + "\n")
        self.write("/etc/passwd", f"root:x:0:0:root:/root:/bin/sh\n{profile.user}:x:1000:1000::/:/bin/sh\n")
        self.make(profile.workdir)
        for shell in profile.shells:
            self.write(f"/bin/{shell}", "\x7fELF")
        for path, text in profile.files.items():
            self.write(path, text)
        for mount in container["Mounts"]:
            target = mount["Destination"]
            if target and "secrets" in mount["Source"]:
                self.write(target, "simulated-secret\n")
            elif target and "." in posixpath.basename(target):
                if target not in self._tree:
                    self.write(target, "# simulated\n")
            elif target:
                self.make(target)

    def make(self, path: str) -> None:
        """Creates a directory and its parents."""
        while path not in ("/", ""):
            self._tree.setdefault(path, None)
            path = posixpath.dirname(path)

    def write(self, path: str, text: str) -> None:
        """Writes a file, creating its parent directories."""
        self.make(posixpath.dirname(path))
        self._tree[path] = text

    def exists(self, path: str) -> bool:
        return path in self._tree

    def is_directory(self, path: str) -> bool:
        return path in self._tree and self._tree[path] is None

    def read(self, path: str) -> str | None:
        """Returns a file's text, or ``None`` if the path is missing or is a directory."""
        return self._tree.get(path)

    def names(self, path: str) -> list[str]:
        """Returns the sorted names of a directory's entries."""
        base = path.rstrip("/") + "/"
        return sorted({p[len(base) :].partition("/")[0] for p in self._tree if p.startswith(base) and p != base} - {""})

    def below(self, path: str) -> list[str]:
        """Returns ``path`` and all paths under it, sorted so that each directory precedes its contents."""
        return sorted(p for p in self._tree if p == path or p.startswith(path.rstrip("/") + "/"))

    def move(self, path: str, target: str) -> None:
        """Renames a file, or a directory with its contents."""
        for old in self.below(path):
            self._tree[target + old[len(path) :]] = self._tree.pop(old)
            if old in self.changed:
                self.changed[target + old[len(path) :]] = self.changed.pop(old)

    def remove(self, path: str) -> None:
        """Removes a file, or a directory with its contents."""
        for key in self.below(path):
            if key != "/":
                del self._tree[key]

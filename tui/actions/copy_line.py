"""Parses the arguments of dnet-tui's ``cp`` command, which copies files to or from a container.

The syntax is that of ``docker cp``, for example ``cp web:/etc/hosts ./hosts``.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from msgspec import Struct


class CopyLine(Struct, frozen=True):
    """A parsed ``cp`` command, which copies files between this machine and a container."""

    name: str
    path: str
    """Path in the container."""
    local: str
    into: bool
    """Whether the copy goes into the container."""
    follow_link: bool = False
    archive: bool = False

    @property
    def flags(self) -> tuple[str, ...]:
        """The options in ``docker cp`` syntax."""
        return ("-L",) * self.follow_link + ("-a",) * self.archive


_LONG = {"--follow-link": "-L", "--archive": "-a", "--quiet": "-q"}


def cp_arguments(line: str) -> str:
    """Returns the arguments of a ``docker [-H …] cp`` command, or an empty string for any other line."""
    match = re.match(r"docker (?:-H ssh://\S+ )?cp (.+)", line, re.DOTALL)
    return match[1] if match else ""


def parse_copy(args: Sequence[str]) -> CopyLine:
    """Parses the arguments of ``cp``, such as ``-L web:/etc/hosts .``.

    Either the source or the target must be a container path (``NAME:PATH``), but not both. Raises ``ValueError`` on bad
    input.
    """
    end = args.index("--") if "--" in args else len(args)
    if "-" in args:
        raise ValueError(
            "cp does not support streams (- as a path); pipe a tar archive to: dnet-tui exec -i NAME -- tar x"
        )
    options = [_LONG.get(word, word) for word in args[:end] if word.startswith("-")]
    for option in options:
        if not re.fullmatch("-[Laq]+", option):
            raise ValueError(
                f"cp does not support {option}; its options are -L (follow a symlink) "
                "and -a (make the container's user the owner)"
            )
    args = [*(word for word in args[:end] if not word.startswith("-")), *args[end + 1 :]]
    if "" in args:
        raise ValueError("a path is empty; use . for the current directory")
    if len(args) != 2:
        raise ValueError("cp needs a source and a target: cp NAME:PATH LOCAL, or cp LOCAL NAME:PATH")
    source, target = (_split_container_path(word) for word in args)
    if (source is None) == (target is None):
        where = "on this machine" if source is None else "in containers"
        raise ValueError(f"both paths are {where}; exactly one must be NAME:PATH in a container")
    name, path = source or target or ("", "")
    if not name:
        raise ValueError(f"{args[0] if source else args[1]} has no container before the colon")
    # As in docker, a relative path starts at the container's root.
    local, letters = args[1] if source else args[0], "".join(options)
    return CopyLine(name, f"/{path.lstrip('/')}", local, target is not None, "L" in letters, "a" in letters)


def _split_container_path(arg: str) -> tuple[str, str] | None:
    """Splits ``NAME:PATH`` into name and path; returns ``None`` for a local path.

    A local path that contains a colon must start with ``/``, ``.`` or ``~``.
    """
    name, colon, path = arg.partition(":")
    return (name, path) if colon and not arg.startswith(("/", ".", "~")) else None

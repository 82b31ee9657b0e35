"""Groups hosts that have the same SSH settings, so that ``ssh -G`` runs only once per group.

Each run takes about 20 ms of CPU, which adds up to seconds for 300 nodes. Hosts have the same settings if they match
the same ``Host`` lines. If the SSH config has other conditions, such as ``Match``, each host is looked up separately.
"""

from __future__ import annotations

import functools
import glob
import re
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

from backends.model.access import names
from backends.util import folders

#: System-wide configuration file; see ssh_config(5).
SYSTEM = Path("/etc/ssh/ssh_config")
#: Depth to which ssh follows ``Include`` (``READCONF_MAX_DEPTH`` of readconf.c).
_MAX_INCLUDE_DEPTH = 16
#: Options that can give hosts different settings even if they match the same ``Host`` lines, each with its only safe
#: value.
_UNCONDITIONAL = {"match": "all", "canonicalizehostname": "no"}
_LINE = re.compile(r"\s*(\w+)(?:\s*=\s*|\s+)(.*?)\s*\Z")


class HostBlocks:
    """Finds which ``Host`` lines of the SSH config match a host.

    Hosts that match the same lines can share one cached ``ssh -G`` result.
    """

    def __init__(self, home: Path, file: Path | None) -> None:
        """Reads the SSH config files. If ``file`` is given, only that file is read, as with ``ssh -F``."""
        self._pattern_lists: list[tuple[str, ...]] = []
        self._user_patterns: list[tuple[str, ...]] = []
        """The host patterns of each SSH config block that sets ``User``."""
        self._reliable = True
        self._hostnames: set[str] = set()
        """All ``HostName`` values in the SSH config. These hosts are always looked up individually.

        Otherwise, given ``Host *`` with ``HostName db1``, the ``ssh -G`` output for ``db1`` would look as if no
        ``HostName`` applied, and would wrongly be reused for other hosts.
        """
        user = home / ".ssh"
        files = [(file, user)] if file is not None else [(user / "config", user), (SYSTEM, SYSTEM.parent)]
        for path, base in files:
            self._read(path, base, 0)

    def signature(self, host: str) -> tuple[bool, ...] | None:
        """Returns a cache key that is equal for hosts that match the same ``Host`` lines of the SSH config.

        Returns ``None`` if such hosts could still have different settings, for example because of a ``Match`` block.
        """
        if not self._reliable or host.lower() in self._hostnames:
            return None
        return tuple(matches_patterns(patterns, host) for patterns in self._pattern_lists)

    def sets_user(self, host: str) -> bool:
        """Returns whether a ``User`` line in the SSH config applies to ``host``.

        A ``User`` line inside a ``Match`` block is assumed to apply to every host.
        """
        return any(matches_patterns(patterns, host) for patterns in self._user_patterns)

    def hosts(self) -> tuple[str, ...]:
        """Returns the host names on the SSH config's ``Host`` lines, in order.

        Skips wildcard patterns, and invalid names such as ``machine/.host``, which systemd 256 and later adds to the
        config.
        """
        return tuple(dict.fromkeys(word for words in self._pattern_lists for word in words if names.is_host(word)))

    def _read(self, path: Path, base: Path, depth: int, block: tuple[str, ...] = ("*",)) -> None:
        try:
            text = path.read_text("utf-8", "surrogateescape")
        except FileNotFoundError:
            return
        except OSError, ValueError:
            self._reliable = False
            return
        if depth > _MAX_INCLUDE_DEPTH:
            self._reliable = False
            return
        for name, args in _lines(text):
            if name == "match":
                block = ("*",)
            if name == "host":
                block = tuple(args)
                self._pattern_lists.append(block)
            elif name == "user":
                self._user_patterns.append(block)
            elif name == "hostname":
                self._hostnames.update(word.lower() for word in args)
            elif name in _UNCONDITIONAL:
                self._reliable = self._reliable and [word.lower() for word in args] == [_UNCONDITIONAL[name]]
            elif name == "include":
                for word in args:
                    self._include(word, base, depth, block)

    def _include(self, pattern: str, base: Path, depth: int, block: tuple[str, ...]) -> None:
        if "%" in pattern or "$" in pattern:
            self._reliable = False
            return
        for path in sorted(glob.glob(str(base / folders.expand(pattern)))):
            self._read(Path(path), base, depth + 1, block)


def configured_hosts() -> tuple[str, ...]:
    return HostBlocks(Path(folders.home()), None).hosts()


def _lines(text: str) -> Iterator[tuple[str, Sequence[str]]]:
    for line in text.splitlines():
        match = _LINE.match(line)
        if match is None:
            continue
        try:
            yield match[1].lower(), shlex.split(match[2], comments=True)
        except ValueError:
            yield "match", ("unreadable",)


def matches_patterns(patterns: Sequence[str], host: str) -> bool:
    """Returns whether ``host`` matches ssh_config host patterns, like OpenSSH's ``match_hostname``.

    If a negated pattern such as ``!db*`` matches, the result is false whatever the other patterns say.
    """
    matched = False
    for pattern in patterns:
        negated = pattern.startswith("!")
        if _pattern(pattern.removeprefix("!")).fullmatch(host):
            if negated:
                return False
            matched = True
    return matched


@functools.lru_cache(maxsize=4096)
def _pattern(text: str) -> re.Pattern[str]:
    parts = {"*": ".*", "?": "."}
    return re.compile("".join(parts.get(character, re.escape(character)) for character in text), re.DOTALL)

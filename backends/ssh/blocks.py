"""Groups hosts by the SSH config blocks that match them: hosts with the same blocks have the same settings.

``ssh -G`` takes about 20 ms of CPU, so running it for each of 300 nodes would take seconds. Only definite matches
count; if a file has other conditions (``Match``), each host is looked up separately.
"""

from __future__ import annotations

import functools
import glob
import re
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

from backends import folders
from backends.ssh import names

#: System-wide configuration file; see ssh_config(5).
SYSTEM = Path("/etc/ssh/ssh_config")
#: Depth to which ssh follows ``Include`` (``READCONF_MAX_DEPTH`` of readconf.c).
_MAX_INCLUDE_DEPTH = 16
#: Options that may distinguish hosts in other ways, and the value with which they do not.
_UNCONDITIONAL = {"match": "all", "canonicalizehostname": "no"}
_LINE = re.compile(r"\s*(\w+)(?:\s*=\s*|\s+)(.*?)\s*\Z")


class HostBlocks:
    """All ``Host`` lines of the files that ssh would read.

    Included files count whether or not their ``Include`` applies: an extra line only splits a group of equivalent
    hosts.
    """

    def __init__(self, home: Path, file: Path | None) -> None:
        """``file`` replaces both files, as with ``ssh -F``."""
        self._pattern_lists: list[tuple[str, ...]] = []
        self._reliable = True
        self._hostnames: set[str] = set()
        """``HostName`` values. For such a host, ``ssh -G`` does not reveal that aliases point to it."""
        user = home / ".ssh"
        files = [(file, user)] if file is not None else [(user / "config", user), (SYSTEM, SYSTEM.parent)]
        for path, base in files:
            self._read(path, base, 0)

    def signature(self, host: str) -> tuple[bool, ...] | None:
        """Returns a key that is equal for hosts with equal settings, except for the host's name itself; ``None`` where
        that is unknown."""
        if not self._reliable or host.lower() in self._hostnames:
            return None
        return tuple(_matches_host(patterns, host) for patterns in self._pattern_lists)

    def hosts(self) -> tuple[str, ...]:
        """Returns the literal host names in order, without patterns.

        Invalid names are skipped, such as systemd's ``machine/.host`` (``20-systemd-ssh-proxy.conf``, since version
        256), which is the local machine.
        """
        return tuple(dict.fromkeys(word for words in self._pattern_lists for word in words if names.is_host(word)))

    def _read(self, path: Path, base: Path, depth: int) -> None:
        try:
            text = path.read_text("utf-8", "surrogateescape")
        except FileNotFoundError:
            return
        except (OSError, ValueError):
            self._reliable = False
            return
        if depth > _MAX_INCLUDE_DEPTH:
            self._reliable = False
            return
        for name, args in _lines(text):
            if name == "host":
                self._pattern_lists.append(tuple(args))
            elif name == "hostname":
                self._hostnames.update(word.lower() for word in args)
            elif name in _UNCONDITIONAL:
                self._reliable = self._reliable and [word.lower() for word in args] == [_UNCONDITIONAL[name]]
            elif name == "include":
                for word in args:
                    self._include(word, base, depth)

    def _include(self, pattern: str, base: Path, depth: int) -> None:
        if "%" in pattern or "$" in pattern:
            self._reliable = False
            return
        for path in sorted(glob.glob(str(base / folders.expand(pattern)))):
            self._read(Path(path), base, depth + 1)


def _lines(text: str) -> Iterator[tuple[str, Sequence[str]]]:
    for line in text.splitlines():
        match = _LINE.match(line)
        if match is None:
            continue
        try:
            yield match[1].lower(), shlex.split(match[2], comments=True)
        except ValueError:
            yield "match", ("unreadable",)


def _matches_host(patterns: Sequence[str], host: str) -> bool:
    """Matches as ``match_hostname`` of OpenSSH's readconf.c does: a matching negated pattern overrules all others."""
    matched = False
    for pattern in patterns:
        negated = pattern.startswith("!")
        if _pattern(pattern.removeprefix("!")).fullmatch(host):
            if negated:
                return False
            matched = True
    return matched


@functools.lru_cache(maxsize=1024)
def _pattern(text: str) -> re.Pattern[str]:
    parts = {"*": ".*", "?": "."}
    return re.compile("".join(parts.get(character, re.escape(character)) for character in text), re.DOTALL)

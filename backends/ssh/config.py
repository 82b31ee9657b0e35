"""OpenSSH's settings for a host: from ``ssh -G`` where ``ssh`` is present, else from ``config_reader``.

``ssh -G`` knows every option and the system-wide file; asyncssh's reader fails a whole file over some, so it is the
second choice, and its errors are shown. Both end as the same ``SshSettings``.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import getpass
import os
import pwd
import re
import shutil
import signal
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from backends import folders
from backends.errors import TimedOut, Unreachable
from backends.quoting import command_line
from backends.ssh import library
from backends.ssh.blocks import HostBlocks
from backends.ssh.config_reader import read_config

#: Limit in seconds; ``Match exec`` may run anything.
_TIMEOUT = 10.0
#: Maximum of concurrent runs: one costs 20 ms of a core.
_MAX_CONCURRENT = 4
_APPLYING = re.compile(r"debug1: (?P<file>.+) line \d+: Applying options for (?P<host>.+)")
_HASH = re.compile(r"[0-9a-f]{40}")
#: Options that may be given several times, or hold several values.
_LISTS = frozenset(
    {
        "identityfile",
        "certificatefile",
        "userknownhostsfile",
        "globalknownhostsfile",
        "revokedhostkeys",
    }
)


class BrokenConfig(Unreachable):
    """SSH's configuration cannot be read for a host: what it demands of that host is not known."""


@dataclass(frozen=True, slots=True)
class SshSettings:
    """OpenSSH's settings for one host, names in lower case as ``ssh -G`` prints them."""

    values: Mapping[str, tuple[str, ...]]
    origin: str
    """Source in words: ``~/.ssh/config, Host worker-*``, or ``ssh -G``."""

    def get(self, name: str, default: str = "") -> str:
        """Returns the value of an option; the default where there is none, or ``none``."""
        value = " ".join(self.values.get(name, ()))
        return default if not value or value.lower() == "none" else value

    def get_all(self, name: str) -> tuple[str, ...]:
        """Returns all values of an option."""
        values = self.values.get(name, ())
        return () if len(values) == 1 and values[0].lower() == "none" else values

    def get_bool(self, name: str, default: bool) -> bool:
        """Tells whether an option is ``yes`` (some print ``true``)."""
        value = self.get(name).lower()
        return value in ("yes", "true") if value else default


class SshConfig:
    """Reader of the settings, which remembers those of each (host, user, port) until ``forget``."""

    def __init__(self, *, home: Path | None = None, file: Path | None = None, program: str | None = None) -> None:
        """``file`` replaces ``~/.ssh/config`` and the system-wide file; ``program`` is ``ssh``'s path, ``""`` to do
        without."""
        self._home = home or Path(folders.home())
        self._file = file
        self._program = program
        self._which = functools.cache(shutil.which)
        self._cache: dict[tuple[str, str, int], SshSettings] = {}
        self._blocks: HostBlocks | None = None
        self._by_signature: dict[tuple[tuple[bool, ...], str, int], SshSettings] = {}
        """Settings of one host, valid for all hosts with the same blocks."""
        self._gate = asyncio.Semaphore(_MAX_CONCURRENT)

    @property
    def home(self) -> Path:
        """Folder that ``~`` stands for."""
        return self._home

    def forget(self) -> None:
        """Forgets all settings: the files may have been edited."""
        self._cache.clear()
        self._by_signature.clear()
        self._which.cache_clear()
        self._blocks = None

    async def settings(self, host: str, user: str = "", port: int = 0) -> SshSettings:
        """Returns the settings for a host that ``names.is_host``. Raises ``Unreachable`` with the error in the
        configuration, or ``TimedOut``."""
        key = (host, user, port)
        async with self._gate:
            if key not in self._cache:
                program = self._which("ssh") if self._program is None else self._program
                if program:
                    self._cache[key] = await self._from_ssh(program, host, user, port)
                else:
                    self._cache[key] = await self._read(host, user, port)
        return self._cache[key]

    async def _from_ssh(self, program: str, host: str, user: str, port: int) -> SshSettings:
        if self._blocks is None:
            self._blocks = HostBlocks(_ssh_home(self._home), self._file)
        blocks = self._blocks.signature(host)
        if blocks is None:
            return await self._run_ssh(program, host, user, port)
        if (shared := self._by_signature.get((blocks, user, port))) is not None:
            return replace(shared, values={**shared.values, "host": (host,), "hostname": (host.lower(),)})
        settings = await self._run_ssh(program, host, user, port)
        if _is_host_independent(settings, host):
            self._by_signature[blocks, user, port] = settings
        return settings

    async def _run_ssh(self, program: str, host: str, user: str, port: int) -> SshSettings:
        args = [program, "-v", "-G"]
        args += ["-F", str(self._file)] if self._file else []
        args += ["-l", user] if user else []
        args += ["-p", str(port)] if port else []
        process = await asyncio.create_subprocess_exec(
            *args,
            "--",
            host,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            start_new_session=True,
        )
        try:
            async with asyncio.timeout(_TIMEOUT):
                output, errors = await process.communicate()
        except TimeoutError as error:
            raise TimedOut(
                f"{command_line('ssh -G', host)} did not answer within {_TIMEOUT:g} s.",
                hint="A Match exec in ~/.ssh/config may hang.",
            ) from error
        finally:
            if process.returncode is None:
                # Ends the processes of a Match exec too: they have our pipes.
                with contextlib.suppress(OSError):
                    os.killpg(process.pid, signal.SIGKILL)
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(1.0):
                        await process.communicate()
        stderr = errors.decode("utf-8", "replace")
        if process.returncode:
            raise self._config_error(_error_line(stderr))
        return SshSettings(
            _parse_output(output.decode("utf-8", "replace")), self._origin(_APPLYING.findall(stderr)) or "ssh -G"
        )

    def _origin(self, applied: Sequence[tuple[str, str]]) -> str:
        """Names the most specific of the applied blocks (file, hosts): the first that is not for all hosts."""
        for file, host in applied:
            if host.strip() != "*":
                return f"{self.abbreviate(file)}, Host {host.strip()}"
        return ""

    def abbreviate(self, path: str) -> str:
        """Writes a path with ``~`` for the home folder."""
        home = f"{self._home}{os.sep}"
        return f"~{os.sep}{path.removeprefix(home)}" if path.startswith(home) else path

    def _config_error(self, reason: str) -> BrokenConfig:
        return BrokenConfig(
            f"SSH's configuration cannot be used: {reason}",
            hint="Correct that line; ssh itself stumbles over it too."
            if self._program != ""
            else "Install ssh's own client (openssh-client), which knows every option, or correct that line.",
            original=reason,
        )

    async def _read(self, host: str, user: str, port: int) -> SshSettings:
        await library.load()
        file = self._file or self._home / ".ssh" / "config"
        try:
            values, matched = read_config(file, local_user(), host, user, port)
        except (OSError, ValueError) as error:
            raise self._config_error(f"{self.abbreviate(str(file))}: {error}") from error
        general = self.abbreviate(str(file)) if os.access(file, os.R_OK) else "the defaults of SSH"
        return SshSettings(values, self._origin([(str(file), hosts) for hosts in matched]) or general)


def _ssh_home(home: Path) -> Path:
    """Returns the folder in which ssh looks for its files: the account's, whatever ``HOME`` says."""
    try:
        return Path(pwd.getpwuid(os.getuid()).pw_dir)
    except KeyError:
        return home


def _is_host_independent(settings: SshSettings, host: str) -> bool:
    """Tells whether the host's name occurs in no option but the two that are its name, nor in a hash (``%C``)."""
    name = host.lower()
    own = settings.get("hostname") == name
    rest = (text for key, texts in settings.values.items() if key not in ("host", "hostname") for text in texts)
    return own and not any(name in text.lower() or _HASH.search(text) for text in rest)


def _parse_output(output: str) -> dict[str, tuple[str, ...]]:
    values: dict[str, tuple[str, ...]] = {}
    for line in output.splitlines():
        name, _, value = line.partition(" ")
        name = name.lower()
        if name == "controlpath":
            continue  # it mostly names the host, and does not matter here
        if name in ("userknownhostsfile", "globalknownhostsfile"):
            values[name] = tuple(_split_args(value))
        elif name in _LISTS:
            values[name] = (*values.get(name, ()), value)
        else:
            values.setdefault(name, (value,))
    return values


def _split_args(text: str) -> Sequence[str]:
    """Splits words as OpenSSH does, with file names in ``"…"`` that contain blanks."""
    return [quoted or plain for quoted, plain in re.findall(r'"([^"]*)"|(\S+)', text)]


def _error_line(stderr: str) -> str:
    """Returns the last line of ssh's output that is no debug line."""
    lines = [
        line.strip() for line in stderr.splitlines() if line.strip() and not line.startswith(("debug", "OpenSSH_"))
    ]
    return (lines[0] if lines else "ssh -G failed without a word").rstrip(".") + "."


@functools.cache
def local_user() -> str:
    """Returns the name of the current user."""
    try:
        return getpass.getuser()
    except (KeyError, OSError):
        return str(os.getuid())

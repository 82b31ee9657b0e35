"""Looks up the OpenSSH settings for a host.

Uses ``ssh -G`` if ``ssh`` is installed. The fallback is asyncssh's parser, which rejects some valid config files.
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
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from backends.nodes.ssh import library
from backends.nodes.ssh.blocks import HostBlocks
from backends.nodes.ssh.config_reader import read_config
from backends.util import folders, programs
from backends.util.errors import TimedOut, Unreachable
from backends.util.quoting import command_line

#: Timeout in seconds; ``Match exec`` can run anything.
_TIMEOUT = 10.0
#: Maximum concurrent ``ssh -G`` runs; each takes 20 ms of CPU.
_MAX_CONCURRENT = 4
_APPLYING = re.compile(r"debug1: (?P<file>.+) line \d+: Applying options for (?P<host>.+)")
_HASH = re.compile(r"[0-9a-f]{40}")
#: Options that may be given several times.
_LISTS = ("identityfile", "certificatefile", "revokedhostkeys")


class BrokenConfig(Unreachable):
    """Raised if the SSH config for a host cannot be parsed, so the host's required settings are unknown."""


@dataclass(frozen=True, slots=True)
class SshSettings:
    """OpenSSH's settings for one host. Option names are lower case, as ``ssh -G`` prints them."""

    values: Mapping[str, tuple[str, ...]]
    origin: str
    """Where the settings came from, for display: ``~/.ssh/config, Host worker-*`` or ``ssh -G``."""
    has_host_block: bool
    """Whether a ``Host`` block other than ``Host *`` applies."""

    def get(self, name: str, default: str = "") -> str:
        """Returns the value of an option, or ``default`` if it is unset or ``none``."""
        value = " ".join(self.values.get(name, ()))
        return default if not value or value.lower() == "none" else value

    def get_all(self, name: str) -> tuple[str, ...]:
        values = self.values.get(name, ())
        return () if len(values) == 1 and values[0].lower() == "none" else values

    def get_bool(self, name: str, default: bool) -> bool:
        """Returns whether an option is ``yes`` or ``true``; ``ssh -G`` prints both forms."""
        value = self.get(name).lower()
        return value in ("yes", "true") if value else default


class SshConfig:
    """Looks up a host's settings in the SSH config. Results are cached until ``forget()`` is called."""

    def __init__(self, *, home: Path | None = None, file: Path | None = None, program: str | None = None) -> None:
        """``program`` is the path of ``ssh``; pass ``""`` to parse the SSH config in Python instead.

        ``file`` is a config file to use, as with ``ssh -F``.
        """
        self.home = home or Path(folders.home())
        """Directory that ``~`` expands to."""
        self._file = file
        self._program = program
        self._which = functools.cache(shutil.which)
        self._cache: dict[tuple[str, str, int], SshSettings] = {}
        self._blocks: HostBlocks | None = None
        self._by_signature: dict[tuple[tuple[bool, ...], str, int], SshSettings] = {}
        """Cached settings, shared by all hosts that match the same ``Host`` blocks."""
        self._gate = asyncio.Semaphore(_MAX_CONCURRENT)

    def forget(self) -> None:
        """Clears the cached SSH configuration, so that edits to the config files take effect."""
        self._cache.clear()
        self._by_signature.clear()
        self._which.cache_clear()
        self._blocks = None

    async def settings(self, host: str, user: str = "", port: int = 0) -> SshSettings:
        """Returns the SSH settings for ``host``, which the caller must have validated as a host name or address.

        Raises ``Unreachable`` for an error in the SSH config, or ``TimedOut``.
        """
        key = (host, user, port)
        async with self._gate:
            if key not in self._cache:
                self._cache[key] = await self._shared(host, user, port)
        return self._cache[key]

    def sets_user(self, host: str) -> bool:
        """Returns whether the SSH config sets ``User`` for ``host``.

        ``ssh -G`` cannot tell us this, because it prints the local user name by default.
        """
        return self._host_blocks().sets_user(host)

    def _host_blocks(self) -> HostBlocks:
        if self._blocks is None:
            self._blocks = HostBlocks(_ssh_home(self.home) if self._ssh else self.home, self._file)
        return self._blocks

    @property
    def _ssh(self) -> str:
        return (self._which("ssh") or "") if self._program is None else self._program

    async def _shared(self, host: str, user: str, port: int) -> SshSettings:
        look_up = functools.partial(self._run_ssh, self._ssh) if self._ssh else self._read
        blocks = self._host_blocks().signature(host)
        if blocks is None:
            return await look_up(host, user, port)
        if (shared := self._by_signature.get((blocks, user, port))) is not None:
            return replace(shared, values={**shared.values, "host": (host,), "hostname": (host.lower(),)})
        settings = await look_up(host, user, port)
        if _is_host_independent(settings, host):
            self._by_signature[blocks, user, port] = settings
        return settings

    async def _run_ssh(self, program: str, host: str, user: str, port: int) -> SshSettings:
        args = [program, "-v", "-G"]
        args += ["-F", str(self._file)] if self._file else []
        args += ["-l", user] if user else []
        args += ["-p", str(port)] if port else []
        try:
            process = await asyncio.create_subprocess_exec(
                *args,
                "--",
                host,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.PIPE,
                start_new_session=True,
            )
        except OSError as error:
            raise Unreachable(f"{program} cannot be started: {programs.why_not_started(program, error)}.") from error
        try:
            async with asyncio.timeout(_TIMEOUT):
                output, errors = await process.communicate()
        except TimeoutError as error:
            raise TimedOut(
                f"{command_line('ssh -G', host)} did not finish within {_TIMEOUT:g} s.",
                hint="A Match exec in ~/.ssh/config may be hanging.",
            ) from error
        finally:
            if process.returncode is None:
                # Also kill the processes of a Match exec, which hold our pipes.
                with contextlib.suppress(OSError):
                    os.killpg(process.pid, signal.SIGKILL)
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(1.0):
                        await process.communicate()
        stderr = errors.decode("utf-8", "replace")
        if process.returncode:
            raise self._config_error(_error_line(stderr))
        block = self._origin(_APPLYING.findall(stderr))
        return SshSettings(_parse_output(output.decode("utf-8", "replace")), block or "ssh -G", bool(block))

    def _origin(self, applied: Sequence[tuple[str, str]]) -> str:
        """Returns a label for where a host's SSH settings come from, such as ``~/.ssh/config, Host worker-*``.

        ``applied`` holds (file, host patterns) for each config block that matched. The first one other than ``Host *``
        is used.
        """
        for file, host in applied:
            if host.strip() != "*":
                return f"{self.abbreviate(file)}, Host {host.strip()}"
        return ""

    def abbreviate(self, path: str) -> str:
        """Replaces the home directory in a path with ``~``."""
        home = f"{self.home}{os.sep}"
        return f"~{os.sep}{path.removeprefix(home)}" if path.startswith(home) else path

    def _config_error(self, reason: str) -> BrokenConfig:
        return BrokenConfig(
            f"The SSH config cannot be used: {reason}",
            hint="Correct that line; ssh itself rejects it too."
            if self._program != ""
            else "Install the OpenSSH client (openssh-client), which supports every option, or correct that line.",
            original=reason,
        )

    async def _read(self, host: str, user: str, port: int) -> SshSettings:
        await library.load()
        file = self._file or self.home / ".ssh" / "config"
        try:
            values, matched = read_config(file, local_user(), host, user, port)
        except (OSError, ValueError) as error:
            raise self._config_error(f"{self.abbreviate(str(file))}: {error}") from error
        general = self.abbreviate(str(file)) if os.access(file, os.R_OK) else "the SSH defaults"
        block = self._origin([(str(file), hosts) for hosts in matched])
        return SshSettings(values, block or general, bool(block))


def _ssh_home(home: Path) -> Path:
    """Returns the home directory that ssh uses, which comes from the user account rather than from ``HOME``."""
    try:
        return Path(pwd.getpwuid(os.getuid()).pw_dir)
    except KeyError:
        return home


def _is_host_independent(settings: SshSettings, host: str) -> bool:
    """Returns whether the settings that ``ssh -G`` printed for ``host`` can be reused for other hosts.

    They cannot be reused if any value is specific to the host, such as a ``ControlPath`` that contains its name.
    """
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
            continue  # usually contains the host name, and is not used here
        if name in ("userknownhostsfile", "globalknownhostsfile"):
            values[name] = tuple(_split_paths(value))
        elif name in _LISTS:
            values[name] = (*values.get(name, ()), value)
        else:
            values.setdefault(name, (value,))
    return values


def _split_paths(text: str) -> Iterator[str]:
    """``ssh -G`` does not quote file names. A space belongs to one only if the file, or its directory, shows that."""
    for part in re.split(r" (?=[/~])", text):
        words = [quoted or plain for quoted, plain in re.findall(r'"([^"]*)"|(\S+)', part)]
        # This runs on the event loop for each host, so the disk is read only if there is a doubt.
        if words != [part] and _is_one_path(part):
            yield part
        else:
            yield from words


def _is_one_path(text: str) -> bool:
    path = folders.expand(text)
    directory = os.path.dirname(path)
    return os.path.isfile(path) or (" " in directory and os.path.isdir(directory))


def _error_line(stderr: str) -> str:
    """Returns the first line of ssh's stderr that is not debug output."""
    lines = [
        line.strip() for line in stderr.splitlines() if line.strip() and not line.startswith(("debug", "OpenSSH_"))
    ]
    return (lines[0] if lines else "ssh -G failed without a message").rstrip(".") + "."


@functools.cache
def local_user() -> str:
    try:
        return getpass.getuser()
    except KeyError, OSError:
        return str(os.getuid())

"""Checks the flags of a docker command before it is sent.

Reports invalid values, values that would stop tasks from starting, and flags that need a newer engine.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress

from backends.change.cli.environment import requires_newer_api
from backends.change.cli.flag_error import BadValue, Example
from backends.change.cli.flags import FlagTable, OptionSet
from backends.change.diagnostic import Diagnostic, choose_from, error, warning

#: Linux capabilities (``capabilities(7)``, up to kernel 6.12) without the ``CAP_`` prefix.
CAPABILITIES = (
    *("AUDIT_CONTROL", "AUDIT_READ", "AUDIT_WRITE", "BLOCK_SUSPEND", "BPF", "CHECKPOINT_RESTORE", "CHOWN"),
    *("DAC_OVERRIDE", "DAC_READ_SEARCH", "FOWNER", "FSETID", "IPC_LOCK", "IPC_OWNER", "KILL", "LEASE"),
    *("LINUX_IMMUTABLE", "MAC_ADMIN", "MAC_OVERRIDE", "MKNOD", "NET_ADMIN", "NET_BIND_SERVICE", "NET_BROADCAST"),
    *("NET_RAW", "PERFMON", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_ADMIN", "SYS_BOOT", "SYS_CHROOT"),
    *("SYSLOG", "SYS_MODULE", "SYS_NICE", "SYS_PACCT", "SYS_PTRACE", "SYS_RAWIO", "SYS_RESOURCE", "SYS_TIME"),
    *("SYS_TTY_CONFIG", "WAKE_ALARM"),
)
#: Signal names without the ``SIG`` prefix.
SIGNALS = (
    *("ABRT", "ALRM", "BUS", "CHLD", "CONT", "FPE", "HUP", "ILL", "INT", "IO", "KILL", "PIPE", "POLL", "PROF"),
    *("PWR", "QUIT", "SEGV", "STKFLT", "STOP", "SYS", "TERM", "TRAP", "TSTP", "TTIN", "TTOU", "URG", "USR1", "USR2"),
    *("VTALRM", "WINCH", "XCPU", "XFSZ"),
)
_MIB = 1 << 20
_SIGNAL = re.compile(r"(?:SIG)?(?:RTMIN(?:\+\d{1,2})?|RTMAX(?:-\d{1,2})?)\Z|[1-9]\d?\Z", re.IGNORECASE)
#: Namespaced kernel parameters.
SYSCTLS = re.compile(
    r"(?:net|fs\.mqueue)\.|kernel\.(?:msgmax|msgmnb|msgmni|sem|shmall|shmmax|shmmni|shm_rmid_forced)\Z"
)


def capability(text: str) -> str:
    """Normalizes a capability name to the engine's form: ``CAP_NET_ADMIN``."""
    name = text.strip().upper()
    return name if name in ("ALL", "RESET") or name.startswith("CAP_") else f"CAP_{name}"


def check_values(options: OptionSet, table: FlagTable, api_version: str) -> Iterator[Diagnostic]:
    """Checks a docker command's flag values, and yields errors and warnings.

    It reports values that the engine would reject, and values that would stop tasks from starting.
    """
    yield from _versions(options, table, api_version)
    yield from _choices(options, table)
    yield from _ranges(options, table)
    for flag in ("cap-add", "cap-drop"):
        for name in map(capability, options.values(flag)):
            if name not in ("ALL", "RESET") and name.removeprefix("CAP_") not in CAPABILITIES:
                message = f'unknown capability: "{name}": every task of the service would be rejected.'
                yield error(message, flag, Example("such as NET_ADMIN, SYS_TIME or ALL"))
    signal = options.text("stop-signal")
    if signal and signal.upper().removeprefix("SIG") not in SIGNALS and not _SIGNAL.match(signal):
        yield error(f"Invalid signal: {signal}", "stop-signal", Example("such as SIGTERM, SIGINT or 9"))
    for flag in ("sysctl", "sysctl-add"):
        for text in options.values(flag):
            name, _, value = text.partition("=")
            if not SYSCTLS.match(name):
                message = f"sysctl '{name}' cannot be set per container: tasks may not start."
                yield warning(message, flag, "use net.*, fs.mqueue.*, kernel.msg* or kernel.shm*")
            elif not value:
                yield error(f"sysctl '{name}' has no value.", flag, f"give it a value, such as {name}=1")


def check_api_version(
    feature: str, since: str, api_version: str, flag: str, suggestion: str = "leave it out"
) -> Iterator[Diagnostic]:
    """Yields an error if the engine's API is too old for ``feature``. The error is worded like the docker CLI's.

    ``since`` is the first API version that supports the feature. ``api_version`` is the engine's version.
    """
    if requires_newer_api(since, api_version):
        message = f'"{feature}" requires API version {since}, but the Docker daemon API version is {api_version}'
        yield error(message, flag, f"{suggestion}, or use a newer engine")


def _versions(options: OptionSet, table: FlagTable, api_version: str) -> Iterator[Diagnostic]:
    """Reports flags that need a newer API version than the engine has.

    The docker CLI skips this check for some flags, and an older engine then silently ignores them. Those flags are
    reported too.
    """
    for name in options:
        for since in (table[name].since, table[name].real_since):
            yield from check_api_version(f"--{name}", since, api_version, name)
    mode = options.text("mode")
    if mode.endswith("-job"):
        # An older engine would run a job as a service.
        yield from check_api_version(f"--mode {mode}", "1.41", api_version, "mode", "choose another mode")


def _choices(options: OptionSet, table: FlagTable) -> Iterator[Diagnostic]:
    """Yields an error for each flag value that is not among the flag's fixed choices.

    The docker CLI does not check these values, but the engine rejects them.
    """
    for name, values in options.items:
        choices = table[name].choices
        if name in ("isolation", "mode"):
            continue  # isolation is Windows-only; mode has already been validated
        for text in values:
            if choices and text and text.lower() not in choices:
                yield error(f'invalid {name.replace("-", " ")}: "{text}"', name, choose_from(", ".join(choices)))


#: Durations that must not be negative.
_DURATION_FLAGS = (
    *("update-delay", "update-monitor", "rollback-delay", "rollback-monitor"),
    *("restart-delay", "restart-window", "stop-grace-period"),
)


def _ranges(options: OptionSet, table: FlagTable) -> Iterator[Diagnostic]:
    values: dict[str, float] = {}
    for name in options:
        with suppress(BadValue):  # reported when the flag is parsed
            value = table[name].type.parse(options.text(name))
            if isinstance(value, int | float):
                values[name] = value
    for name, value in values.items():
        plain = name.replace("-", " ")
        if name in ("limit-memory", "reserve-memory") and 0 < value < 4 * _MIB:
            yield error(
                f"invalid memory value {value:.0f}: Must be at least 4MiB", name, "use 4m or more, or 0 to unset"
            )
        elif name in ("limit-cpu", "reserve-cpu") and (value < 0 or 0 < value < 1e6):
            message = f"invalid cpu value {value / 1e9:g}: Must be at least 0.001"
            yield error(message, name, "use 0.001 or more, or 0 to unset")
        elif name == "oom-score-adj" and not -1000 <= value <= 1000:
            message = f"Invalid value {value:.0f}, range for oom score adj is [-1000, 1000]"
            yield error(message, name, "use a value from -1000 to 1000")
        elif name.endswith("-max-failure-ratio") and not 0 <= value <= 1:
            yield error(f"{plain} must be between 0 and 1", name, Example("such as 0.25"))
        elif name == "health-retries" and value < 0:
            yield error(
                "Retries in healthcheck cannot be negative",
                name,
                "use 1 or more, or 0 to keep the image's HEALTHCHECK setting",
            )
        elif name.startswith("health-") and name != "health-retries" and 0 < value < 1e6:
            yield error(
                f"{plain} cannot be less than 1ms",
                name,
                "use 1ms or more, or 0 to keep the image's HEALTHCHECK setting",
            )
        elif name in _DURATION_FLAGS and value < 0:
            yield error(f"{plain} cannot be negative", name, "use 0s or more")
        elif name == "limit-pids" and value < 0:
            yield error("PidsLimit cannot be negative", name, "use 1 or more, or 0 for no limit")
        elif name == "replicas" and value > 10_000:
            yield warning(f"{value:.0f} replicas is more than a swarm can usually handle.", name, "use fewer replicas")
    for resource in ("memory", "cpu"):
        limit, reservation = values.get(f"limit-{resource}"), values.get(f"reserve-{resource}")
        if limit and reservation and reservation > limit:
            yield warning(
                f"More {resource} is reserved than the limit allows.",
                f"reserve-{resource}",
                "reserve at most the limit",
            )

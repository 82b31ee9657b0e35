"""The flags of ``docker logs`` and ``docker service logs``, which ``:logs`` accepts."""

from __future__ import annotations

from collections.abc import Sequence
from getopt import GetoptError, gnu_getopt

from msgspec import Struct

from backends.model.api import LogOptions
from backends.util.time_input import parse_time
from tui.text.ago import clock, plural
from tui.text.spelling import nearest

FLAGS = {
    "--tail": "number of lines from the end, or all; also -n",
    "--since": "start at a time, such as 10m or 14:30",
    "--until": "end at a time, without following",
    "--follow": "follow the log (the default); also -f",
    "--timestamps": "show times (the default); also -t",
    "--details": "show the log driver's extra attributes",
    "--raw": "do not format JSON and logfmt lines",
    "--no-trunc": "wrap long lines (the default)",
    "--no-task-ids": "no effect: task IDs are not shown",
    "--no-resolve": "no effect: names are always shown",
}
VALUES = {"--tail": ("100", "1000", "all"), "--since": ("5m", "1h", "24h"), "--until": ("5m", "1h", "24h")}
SHORT = {"-n": "--tail", "-f": "--follow", "-t": "--timestamps"}


class LogFlags(Struct, frozen=True):
    names: list[str]
    given: dict[str, str]
    options: LogOptions
    label: str
    """Describes the range of lines."""


def parse_log_flags(words: Sequence[str], now: float) -> LogFlags:
    """Raises ``ValueError`` with a sentence for the user."""
    plain = [word.removesuffix("=true") for word in words if not word.endswith("=false")]
    try:
        pairs, names = gnu_getopt(plain, "n:ft", [flag[2:] + "=" * (flag in VALUES) for flag in FLAGS])
    except GetoptError as error:
        flag = SHORT.get(f"-{error.opt}", f"--{error.opt}" if error.opt[1:] else f"-{error.opt}")
        if flag in FLAGS:
            takes = f"needs a value, such as {VALUES[flag][0]}" if flag in VALUES else "takes no value"
            raise ValueError(f"{flag} {takes}.") from None
        raise ValueError(f"logs has no flag {flag}.{nearest(flag, FLAGS)}") from None
    given = {SHORT.get(flag, flag): value.removeprefix("=") for flag, value in pairs}

    def time_of(flag: str) -> float | None:
        try:
            return None if flag not in given else 0.0 if given[flag] == "0" else parse_time(given[flag], now)
        except ValueError as error:
            raise ValueError(f"{flag} {error}.") from None

    since, until = time_of("--since"), time_of("--until")
    if since and until and since >= until:
        raise ValueError("--since must be earlier than --until.")
    count = given.get("--tail", "1000" if since is until is None else "all")
    if count != "all" and not count.removeprefix("-").isdecimal():
        raise ValueError(f"--tail takes a number or all, not {count}.")
    tail = int(count) if count.isdecimal() else None
    since = now if tail == 0 else since  # or the feed would refetch the earlier lines as missing
    parts = [f"last {plural(tail, 'line')}"] if tail else []
    parts += [f"{word} {clock(at, now)}" for word, at in (("since", since), ("until", until)) if at]
    options = LogOptions(not until, tail, since or None, until or None, "--details" in given)
    return LogFlags(names, given, options, " ".join(parts) or "from the beginning")

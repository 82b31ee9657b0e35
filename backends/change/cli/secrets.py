"""Redacts secrets in docker flag values: ``backends.redaction`` plus what each flag declares."""

from __future__ import annotations

from backends.change.cli.flags import Flag
from backends.redaction import HIDDEN, is_secret_name, redacted_argument, redacted_body, redacted_text

__all__ = ["HIDDEN", "is_secret_name", "is_whole", "lacks_secret", "redacted_body", "redacted_text", "without_secret"]

#: Flags whose values are never secret: names of cluster objects (``--constraint node.labels.key==a``), and the content
#: of a config, which anyone with access to the swarm can read.
_NAMING = ("constraint", "placement-pref", "secret", "config", "text")
#: Flags whose value is a command line of its own.
_COMMANDS = ("entrypoint", "health-cmd")


def is_whole(line: str) -> bool:
    """Checks that a rendered line contains no ``***``, so that it can be run again."""
    return HIDDEN not in line


def without_secret(value: str, flag: Flag | None, entrypoint: str = "") -> str:
    """Redacts the secrets in a flag's value, or in arguments if ``flag`` is ``None``.

    Arguments are interpreted as those of ``entrypoint``.
    """
    if flag is None or flag.name == "args":
        program = f"{redacted_text(entrypoint)} " if entrypoint else ""
        return redacted_text(f"{program}{value}").removeprefix(program)
    if flag.name in _COMMANDS:
        return redacted_text(value)
    if flag.secret:
        return HIDDEN
    return value if flag.name.removesuffix("-add").removesuffix("-rm") in _NAMING else redacted_argument(value)


def lacks_secret(value: str, flag: Flag | None, entrypoint: str = "") -> bool:
    """Checks whether a value has ``***`` in place of a secret."""
    return HIDDEN in value and without_secret(value.replace(HIDDEN, "x"), flag, entrypoint) == value

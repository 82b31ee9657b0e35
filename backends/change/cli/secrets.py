"""Replaces secrets, such as passwords, in the values of docker flags with ``***``."""

from __future__ import annotations

from collections.abc import Iterable

from backends.change.cli.flags import Flag
from backends.util.redaction import HIDDEN, NO_SECRETS, SecretValues, redacted_argument, redacted_text
from backends.util.redaction.values import Sample

#: Flags whose values are never secret: names of cluster objects (``--constraint node.labels.key==a``), and the content
#: of a config, which anyone with access to the swarm can read.
_NAMING = ("constraint", "placement-pref", "secret", "config", "text")
#: Flags whose value is a command line of its own.
_COMMANDS = ("entrypoint", "health-cmd", "run")
#: Flags with free text, in which a secret from another flag is hidden too.
_ASSIGNMENTS = ("env", "label", "container-label", "annotation", "log-opt", "opt", "driver-opt", "mount", "sysctl")
_TEXTS = ("args", *_COMMANDS, "user", "hostname", "host", "host-add", "host-rm", "workdir")


def secrets_in_flags(values: Iterable[tuple[str, Flag | None]], entrypoint: str, *more: Sample) -> SecretValues:
    """Collects the secrets among the values of a command's flags, and in ``more``."""
    # CSV, as in ``--mount``, doubles its quotes.
    texts = ((text, flag) for value, flag in values for text in dict.fromkeys((value, value.replace('""', '"'))))
    samples = [((text,), (without_secret(text, flag, entrypoint),)) for text, flag in texts]
    return SecretValues.found_in([*samples, *more])


def has_no_redactions(line: str) -> bool:
    """Returns whether a command line contains no redacted value (``***``) and can therefore be run again."""
    return HIDDEN not in line


def without_secret(value: str, flag: Flag | None, entrypoint: str = "", known: SecretValues = NO_SECRETS) -> str:
    """Replaces the secrets in one value of a docker command line with ``***``.

    ``flag`` is the flag that the value belongs to, or ``None`` for a positional argument. ``entrypoint`` is the program
    that receives the container's arguments. The program matters because ``-pabc`` is a password for ``mysql``, but not
    for every program. ``known`` holds the secrets in the rest of the command and in the object that it changes.
    """
    if flag is None or flag.name in _TEXTS:
        value = known.text(value)
    elif flag.name.removesuffix("-add") in _ASSIGNMENTS:
        value = known.assignment(value)
    if flag is None or flag.name == "args":
        program = f"{redacted_text(entrypoint)} " if entrypoint else ""
        return redacted_text(f"{program}{value}").removeprefix(program)
    if flag.name in _COMMANDS:
        return redacted_text(value)
    if flag.secret:
        return HIDDEN
    return value if flag.name.removesuffix("-add").removesuffix("-rm") in _NAMING else redacted_argument(value)


def has_redacted_secret(value: str, flag: Flag | None, entrypoint: str = "") -> bool:
    """Returns whether a secret in a flag's value has been replaced by ``***``.

    The user must then enter the secret again before the command can run.
    """
    token = "x1" * 10  # in some places, only what looks like a token is hidden
    return HIDDEN in value and without_secret(value.replace(HIDDEN, token), flag, entrypoint) == value

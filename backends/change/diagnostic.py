"""Diagnostics: errors, warnings and notes about a request, found before anything is sent."""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum

from backends.change.cli.flag_error import FlagError


class Severity(IntEnum):
    """Severity of a diagnostic; the worst is the greatest."""

    NOTE = 1
    """Worth knowing; nothing is wrong."""
    WARNING = 2
    """The engine would do it, and it may not be intended."""
    ERROR = 3
    """The engine would refuse it, or take it and never run it."""


@dataclass(frozen=True, slots=True)
class Diagnostic:
    """A sentence about one flag or argument."""

    message: str
    flag: str = ""
    """Name of the flag without dashes, or of the argument in capitals; empty for the whole."""
    severity: Severity = Severity.ERROR
    instead: str = ""
    """The remedy, as a sentence part."""
    key: str = ""
    """The KEY of the KEY=VALUE it is about, where the flag was given several."""


def error(message: str, flag: str = "", instead: str = "", key: str = "") -> Diagnostic:
    """Makes an error: the engine would refuse it, or take it and never run it."""
    return Diagnostic(message, flag, Severity.ERROR, instead, key)


def warning(message: str, flag: str = "", instead: str = "", key: str = "") -> Diagnostic:
    """Makes a warning: it would be done, and may not be intended."""
    return Diagnostic(message, flag, Severity.WARNING, instead, key)


def note(message: str, flag: str = "", instead: str = "") -> Diagnostic:
    """Makes a note."""
    return Diagnostic(message, flag, Severity.NOTE, instead)


def format_diagnostic(problem: Diagnostic | FlagError) -> str:
    """Joins the problem and its remedy into one sentence."""
    text = problem.message.rstrip(".")
    if isinstance(problem, FlagError) and problem.file is not None:
        text = f"{problem.file}: {text}"
    text = f"{text}; {problem.instead.rstrip('.')}" if problem.instead else text
    return text if text.endswith("?") else f"{text}."


def as_diagnostic(flag_error: FlagError) -> Diagnostic:
    """Turns an error of the line into a diagnostic."""
    return Diagnostic(flag_error.message, flag_error.flag, Severity.ERROR, flag_error.instead)

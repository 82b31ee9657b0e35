"""Errors, warnings and notes about a docker command, found before anything is sent to the engine."""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum

from backends.change.cli.flag_error import Example, FlagError, Miss
from backends.util.redaction import redacted_error


class DiagnosticLevel(IntEnum):
    NOTE = 1
    """Informational; nothing is wrong."""
    WARNING = 2
    """The engine would accept the request, but the result may be unintended."""
    ERROR = 3
    """The engine would reject the request, or accept it but never run it."""


@dataclass(frozen=True, slots=True)
class Diagnostic:
    """An error, warning or note about one flag or argument of a docker command."""

    message: str
    flag: str = ""
    """Flag name without dashes, or argument name in capitals; empty for the whole command."""
    severity: DiagnosticLevel = DiagnosticLevel.ERROR
    suggestion: str = ""
    """The suggested fix, as a sentence fragment."""
    key: str = ""
    """For a repeatable ``KEY=VALUE`` flag such as ``--opt``, the key that the message is about."""
    miss: Miss | None = None
    """Set if the error is that a named object was not found."""
    unschedulable: str = ""
    """The name of the service, if the warning is that no node can run its tasks."""


def error(message: str, flag: str = "", suggestion: str = "", key: str = "") -> Diagnostic:
    return Diagnostic(message, flag, DiagnosticLevel.ERROR, suggestion, key)


def warning(message: str, flag: str = "", suggestion: str = "", key: str = "") -> Diagnostic:
    return Diagnostic(message, flag, DiagnosticLevel.WARNING, suggestion, key)


def note(message: str, flag: str = "", suggestion: str = "") -> Diagnostic:
    return Diagnostic(message, flag, DiagnosticLevel.NOTE, suggestion)


def choose_from(listed: str) -> str:
    """Returns a hint that names the valid values, such as ``choose from tcp, udp``.

    ``listed`` holds the values, already joined into one string. If that string is empty, so is the hint.
    """
    return f"choose from {listed}" if listed else ""


def with_suggestion(text: str, suggestion: str) -> str:
    """Appends a suggested fix to an error message, after a semicolon.

    A suggestion that is only an example is completed to a clause: ``such as 5s`` becomes ``use a value such as 5s``.
    """
    lead_in = "use a value " if isinstance(suggestion, Example) else ""
    return f"{text}; {lead_in}{suggestion}" if suggestion else text


def format_diagnostic(problem: Diagnostic | FlagError) -> str:
    """Joins the problem and its suggested fix into one sentence."""
    text = redacted_error(problem.message).rstrip(".")
    if isinstance(problem, FlagError) and problem.file is not None:
        text = f"{problem.file}: {text}"
    text = with_suggestion(text, problem.suggestion).rstrip(".")
    return text if text.endswith("?") else f"{text}."


def as_diagnostic(flag_error: FlagError) -> Diagnostic:
    return Diagnostic(
        flag_error.message, flag_error.flag, DiagnosticLevel.ERROR, flag_error.suggestion, miss=flag_error.miss
    )

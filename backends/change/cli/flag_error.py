"""Errors for invalid docker commands, whether the user typed them or filled in a form."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from difflib import get_close_matches
from enum import Enum, auto

from backends.util.wording import listing


@dataclass(frozen=True, slots=True)
class FilePosition:
    path: str
    line: int
    """1-based line number."""
    column: int = 0
    text: tuple[str, ...] = field(default=(), repr=False)

    def __str__(self) -> str:
        return f"{os.path.basename(self.path) if self.path != '-' else 'the input'}, line {self.line}"


class Example(str):
    """A suggestion that only shows valid values, and so is not a clause: ``such as 5s``."""


class Miss(Enum):
    """Why looking up a Docker object by name failed."""

    UNKNOWN = auto()
    """The object was not found, or the name may be ambiguous because some nodes could not be searched."""
    MISTYPED = auto()
    """The object was not found, but an object with a similar name exists, so the name may be a typo."""


@dataclass(frozen=True, slots=True)
class FlagError:
    """An error message with its position in a command line or its field in a form."""

    message: str
    """The error text; the same as the docker CLI's where the CLI reports this error too."""
    flag: str = ""
    """Flag name without dashes, or argument name in upper case (``IMAGE``); empty if the error concerns the whole line.
    """
    start: int = -1
    """Start offset in the command line; -1 if there is no position, as for a form or a missing argument."""
    end: int = -1
    suggestion: str = ""
    """The suggested fix, as a sentence fragment: ``such as 10s, 1m30s or 2h``."""
    file: FilePosition | None = None
    """Where the error is in a file that the command reads, such as a Compose file."""
    miss: Miss | None = None
    """Set if the error is that a named object was not found."""
    alternative: str = ""
    """The command line that ``suggestion`` advises running instead."""
    variables: tuple[str, ...] = ()
    """The unset or empty environment variables that caused the error."""
    value_problem: str = ""
    """If the flag's value is invalid, the reason alone, without the flag's name."""
    is_refusal: bool = False
    """True if a valid command would lose data or cannot be sent. A script then fails, but not with a usage error."""

    def at(self, start: int, end: int) -> FlagError:
        """Returns a copy with the given offsets in the command line, unless the error already has a position."""
        return self if self.start >= 0 else replace(self, start=start, end=end)


class BadValue(ValueError):
    """Raised if a flag's value cannot be parsed. The message is the same as the docker CLI's."""

    part = ""
    """The offending substring; empty means the whole value."""


@contextmanager
def part_of_value(part: str) -> Iterator[None]:
    """Context manager that lets an error point to one piece of a flag's value.

    ``part`` is the piece that the block parses. If the block raises ``BadValue``, the piece is stored in
    ``BadValue.part``. When blocks are nested, the innermost piece wins.
    """
    try:
        yield
    except BadValue as error:
        error.part = error.part or part
        raise


class BadCommand(Exception):
    """Raised for an invalid docker command. ``errors`` has one ``FlagError`` for each problem.

    ``nodes`` names the nodes that could not be searched for the command's objects.
    """

    def __init__(self, *errors: FlagError, nodes: Sequence[str] = ()) -> None:
        super().__init__(errors[0].message if errors else "")
        self.errors, self.nodes = errors, nodes


def refuse(message: str, flag: str = "", suggestion: str = "") -> BadCommand:
    """Builds a ``BadCommand`` with a single error, for the caller to raise. ``suggestion`` is the fix to suggest."""
    return BadCommand(FlagError(message, flag, suggestion=suggestion))


def did_you_mean(name: str, candidates: Iterable[str]) -> str:
    """Returns a hint for a mistyped name: ``did you mean web?``, or ``available: …`` if no candidate is close.

    Returns an empty string if there are no candidates.
    """
    names = sorted(set(candidates))
    near = next((full for full in names if full.endswith(f"_{name}")), "") or closest(name, names)
    return f"did you mean {near}?" if near else f"available: {listing(names, 6)}" if names else ""


def closest(name: str, candidates: Iterable[str]) -> str:
    """Returns the candidate that is most similar to the possibly misspelled ``name``; empty if none is close."""
    return next(iter(get_close_matches(name, candidates, n=1, cutoff=0.6)), "")

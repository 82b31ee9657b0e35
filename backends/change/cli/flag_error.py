"""Errors in a command line or a form, as values."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from difflib import get_close_matches

from backends.state.wording import listing


@dataclass(frozen=True, slots=True)
class FilePosition:
    """A place in a file that a command reads."""

    path: str
    line: int
    """Counted from 1."""
    column: int = 0
    text: tuple[str, ...] = field(default=(), repr=False)
    """The lines of the file."""

    def __str__(self) -> str:
        return f"{os.path.basename(self.path) if self.path != '-' else 'the input'}, line {self.line}"


@dataclass(frozen=True, slots=True)
class FlagError:
    """An error in one sentence, at its place in a line or its field in a form."""

    message: str
    """The docker CLI's own words where it has some."""
    flag: str = ""
    """Name of the flag without dashes, or of the argument in capitals (``IMAGE``); empty for the line itself."""
    start: int = -1
    """Offset in the typed text; -1 where there is none (a form, a missing argument)."""
    end: int = -1
    instead: str = ""
    """Advice as a sentence part: ``such as 10s, 1m30s or 2h``."""
    file: FilePosition | None = None
    """Its place in a file that the command names."""

    def at(self, start: int, end: int) -> FlagError:
        """Returns it with a place in the text; one that has its place keeps it."""
        return self if self.start >= 0 else replace(self, start=start, end=end)


class BadValue(ValueError):
    """A value that cannot be read, with the reason in the docker CLI's words. Caught in this package."""

    part = ""
    """The part of the value that is wrong, as it stands there; empty is all of it."""


@contextmanager
def part_of_value(part: str) -> Iterator[None]:
    """Names the part of a value that is being read, for errors that do not name one themselves."""
    try:
        yield
    except BadValue as error:
        error.part = error.part or part
        raise


class BadCommand(Exception):
    """A command that cannot be sent; carries its ``FlagError`` values to where they are returned."""

    def __init__(self, *errors: FlagError) -> None:
        super().__init__(errors[0].message if errors else "")
        self.errors = errors


def refuse(message: str, flag: str = "", instead: str = "") -> BadCommand:
    """The exception for one error."""
    return BadCommand(FlagError(message, flag, instead=instead))


def did_you_mean(name: str, candidates: Iterable[str]) -> str:
    """``did you mean web?``, or the names that there are; a sentence part, empty where there is none."""
    names = sorted(set(candidates))
    near = get_close_matches(name, names, n=1, cutoff=0.6)
    return f"did you mean {near[0]}?" if near else listing(names, 6)

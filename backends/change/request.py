"""Requests: immutable representations of docker commands that change something.

Forms, typed and pasted commands, and scripts all produce one.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, ClassVar, Self

from backends.change.cli.flags import FlagTable, OptionSet


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """A command with its arguments and flags. Equal requests send the same API calls."""

    flags: ClassVar[FlagTable] = FlagTable(())
    argument_fields: ClassVar[tuple[str, ...]] = ()
    """Names of the fields that hold the positional arguments, in order."""
    subject: ClassVar[str] = ""
    """Name of the field that holds the target object's name."""
    options: OptionSet = field(default_factory=OptionSet)
    node: str = ""
    """Name or ID of the node whose engine runs it.

    Empty means the node that has its objects, else the connected one.
    """

    @classmethod
    def read(cls, arguments: tuple[str, ...], options: OptionSet) -> Self:
        """Builds a request from a command's arguments. Raises ``BadCommand`` if they are invalid."""
        values: dict[str, Any] = dict(zip(cls.argument_fields, arguments, strict=False))
        return cls(**values, options=options)

    @property
    def arguments(self) -> tuple[str, ...]:
        """The positional arguments."""
        return tuple(getattr(self, place) for place in self.argument_fields)

    @property
    def subjects(self) -> tuple[str, ...]:
        """Names of the objects that it changes."""
        return (getattr(self, self.subject),) if self.subject else ()


@dataclass(frozen=True, slots=True, kw_only=True)
class OneNamed(Request):
    """A command with one name."""

    argument_fields: ClassVar[tuple[str, ...]] = ("name",)
    subject = "name"
    name: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ManyNamed(Request):
    """A command with one name or more."""

    names: tuple[str, ...]

    @classmethod
    def read(cls, arguments: tuple[str, ...], options: OptionSet) -> Self:
        return cls(names=arguments, options=options)

    @property
    def arguments(self) -> tuple[str, ...]:
        return self.names

    @property
    def subjects(self) -> tuple[str, ...]:
        return self.names


@dataclass(frozen=True, slots=True, kw_only=True)
class FromImage(Request):
    """A command that takes an image and an optional command to run in it."""

    image: str
    command: tuple[str, ...] = ()

    @classmethod
    def read(cls, arguments: tuple[str, ...], options: OptionSet) -> Self:
        return cls(image=arguments[0], command=arguments[1:], options=options)

    @property
    def arguments(self) -> tuple[str, ...]:
        return (self.image, *self.command)

    @property
    def subjects(self) -> tuple[str, ...]:
        return (self.options.text("name") or self.image,)


@dataclass(frozen=True, slots=True, kw_only=True)
class Several(Request):
    """Changes that are planned and confirmed together, and sent in sequence."""

    parts: tuple[Request, ...]
    last: tuple[Request, ...] = ()
    """Changes that can only be planned after the others are applied."""

    @property
    def subjects(self) -> tuple[str, ...]:
        return tuple(name for part in self.parts for name in part.subjects)

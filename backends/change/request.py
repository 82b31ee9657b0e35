"""Requests: docker commands that change something, as frozen values. A form, a typed line, a pasted line and a script
all end in one."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, ClassVar, Self

from backends.change.cli.flags import FlagTable, OptionSet


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """A command with its arguments and flags. Equal requests send the same."""

    flags: ClassVar[FlagTable] = FlagTable(())
    argument_fields: ClassVar[tuple[str, ...]] = ()
    """Fields with the arguments, in their order."""
    subject: ClassVar[str] = ""
    """Field with the name of the object that it changes."""
    options: OptionSet = field(default_factory=OptionSet)
    node: str = ""
    """Name or ID of the node whose engine does it; empty is the one that has its objects, else the engine's own."""

    @classmethod
    def read(cls, arguments: tuple[str, ...], options: OptionSet) -> Self:
        """Makes the request of a line's arguments. Raises ``BadCommand`` for those that cannot be."""
        values: dict[str, Any] = dict(zip(cls.argument_fields, arguments, strict=False))
        return cls(**values, options=options)

    @property
    def arguments(self) -> tuple[str, ...]:
        """The words behind the flags."""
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
    """A command that makes something of an image, with what runs in it."""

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
    """Changes that are planned and asked about together, and sent one after the other."""

    parts: tuple[Request, ...]
    last: tuple[Request, ...] = ()
    """Changes that can only be planned when the others are made."""

    @property
    def subjects(self) -> tuple[str, ...]:
        return tuple(name for part in self.parts for name in part.subjects)

"""Defines ``Request``, the immutable representation of a docker command that changes something.

Forms, typed or pasted commands, and scripts all produce a ``Request``.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, ClassVar, Self

from backends.change.cli.flags import FlagTable, OptionSet


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """A parsed docker command with its arguments and flags. Equal requests send the same API calls."""

    flags: ClassVar[FlagTable] = FlagTable(())
    argument_fields: ClassVar[tuple[str, ...]] = ()
    """Names of the fields that store the positional arguments, in order."""
    subject: ClassVar[str] = ""
    """Name of the field that stores the target object's name."""
    options: OptionSet = field(default_factory=OptionSet)
    node: str = ""
    """Name or ID of the node whose engine runs the command.

    If empty, the command runs on the node that has the target objects, or else on the connected node.
    """

    @classmethod
    def read(cls, arguments: tuple[str, ...], options: OptionSet) -> Self:
        """Builds this command object from its arguments and flags. Raises ``BadCommand`` if they are invalid."""
        values: dict[str, Any] = dict(zip(cls.argument_fields, arguments, strict=False))
        return cls(**values, options=options)

    @property
    def arguments(self) -> tuple[str, ...]:
        return tuple(getattr(self, place) for place in self.argument_fields)

    @property
    def subjects(self) -> tuple[str, ...]:
        """Names of the objects that the command changes."""
        return (getattr(self, self.subject),) if self.subject else ()


@dataclass(frozen=True, slots=True, kw_only=True)
class SingleTargetRequest(Request):
    """Base class for docker commands whose only argument is one object name."""

    argument_fields: ClassVar[tuple[str, ...]] = ("name",)
    subject = "name"
    name: str


@dataclass(frozen=True, slots=True, kw_only=True)
class MultiTargetRequest(Request):
    """Base class for docker commands whose arguments are one or more object names."""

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
    """Base class for docker commands whose arguments are an image and an optional command to run in it."""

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
class RequestSequence(Request):
    """Several docker commands that are planned and confirmed together, and sent in sequence."""

    parts: tuple[Request, ...]
    last: tuple[Request, ...] = ()
    """Commands that can only be planned after those in ``parts`` have been applied."""

    @property
    def subjects(self) -> tuple[str, ...]:
        return tuple(name for part in self.parts for name in part.subjects)

"""Defines ``Request``, the immutable representation of a docker command that changes something, and formats it as a
command line.

Forms, typed or pasted commands, and scripts all produce a ``Request``.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from types import MappingProxyType
from typing import Any, ClassVar, Self

from backends.change.cli.flags import FlagTable, OptionSet
from backends.change.cli.secrets import secrets_in_flags, without_secret
from backends.util import quoting
from backends.util.redaction import NO_SECRETS, SecretValues, redacted_arguments

SHORT: Mapping[str, tuple[str, str]] = MappingProxyType(
    {
        word: ("container", word)
        for word in (
            *("run", "create", "start", "stop", "restart", "pause"),
            *("unpause", "kill", "wait", "rm", "rename", "update"),
        )
    }
    | {"pull": ("image", "pull"), "rmi": ("image", "rm"), "tag": ("image", "tag")}
)
"""Maps docker's top-level shortcuts to the full command: ``docker stop`` is ``docker container stop``."""
_SHORT_NAMES = {" ".join(words): short for short, words in SHORT.items()}
#: Prefix of the engine address in a command for one swarm node: ``docker -H ssh://worker-1 stop web``.
SSH_PREFIX = "ssh://"
#: The first word of the commands that docker does not have, such as ``dnet-tui deploy``.
OWN_PROGRAM = "dnet-tui"
#: Precedes a docker command with ``Request.pin_data``, since docker has no such flag.
PIN_PREFIX = (OWN_PROGRAM, "do", "--pin-data", "--")


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """A parsed docker command with its arguments and flags.

    Two instances that compare equal result in the same API calls.
    """

    syntax: ClassVar[str] = ""
    """The full command name, then the arguments as in the CLI's usage line: ``service rm SERVICE [SERVICE...]``."""
    flags: ClassVar[FlagTable] = FlagTable(())
    interspersed: ClassVar[bool] = True
    """True if flags may follow arguments."""
    argument_fields: ClassVar[tuple[str, ...]] = ()
    """Names of the fields that store the positional arguments, in order."""
    subject: ClassVar[str] = ""
    """Name of the dataclass field that stores the name of the object that the command changes."""
    can_pin: ClassVar[bool] = False
    """True if the command accepts ``--pin-data``."""
    noun: ClassVar[str] = "stack"
    """For a command that only dnet-tui has, the type of object that it changes."""
    options: OptionSet = field(default_factory=OptionSet)
    pin_data: bool = False
    """True to keep the affected services on the nodes that have their data."""
    node: str = ""
    """Name or ID of the node whose engine runs the command.

    If empty, the command runs on the node that has the target objects, or else on the connected node.
    """
    known_secrets: SecretValues = field(default=NO_SECRETS, compare=False, repr=False)
    """The secrets of the objects that the command changes, which are hidden wherever the command repeats them."""

    @classmethod
    def read(cls, arguments: tuple[str, ...], options: OptionSet) -> Self:
        """Builds this command object from its arguments and flags. Raises ``BadCommand`` if they are invalid."""
        values: dict[str, Any] = dict(zip(cls.argument_fields, arguments, strict=False))
        return cls(**values, options=options)

    @classmethod
    def short_name(cls) -> str:
        """Returns the command's name as usually typed: ``stop`` instead of ``container stop``."""
        name = " ".join(cls.syntax.split()[:2])
        return _SHORT_NAMES.get(name, name)

    @property
    def is_docker(self) -> bool:
        """True for a docker command; false for a command that only dnet-tui has, such as ``dnet-tui deploy``."""
        return not self.syntax.startswith(OWN_PROGRAM)

    def value(self, flag: str, default: Any = None) -> Any:
        """Returns the value of ``flag``, parsed according to its type, or ``default`` if the flag was not given.

        If the flag was given several times, the last value is used. Raises ``BadValue``.
        """
        return self.flags[flag].type.parse(self.options.text(flag)) if flag in self.options else default

    def lacks(self, flag: str) -> bool:
        """Returns whether the command accepts ``flag``, but does not have it."""
        return flag in self.flags and flag not in self.options

    def with_flag(self, flag: str) -> Self:
        return replace(self, options=self.options.with_values(self.flags, flag, ("true",)))

    def list_values(self, flag: str) -> list[str]:
        """Returns all values of a flag that takes comma-separated lists, such as ``--alias a,b``."""
        return [item for text in self.options.values(flag) for item in self.flags[flag].type.parse(text)]

    @property
    def arguments(self) -> tuple[str, ...]:
        return tuple(getattr(self, place) for place in self.argument_fields)

    @property
    def subjects(self) -> tuple[str, ...]:
        """Names of the objects that the command changes."""
        return (getattr(self, self.subject),) if self.subject else ()


@dataclass(frozen=True, slots=True, kw_only=True)
class SingleTargetRequest(Request):
    argument_fields: ClassVar[tuple[str, ...]] = ("name",)
    subject = "name"
    name: str


@dataclass(frozen=True, slots=True, kw_only=True)
class MultiTargetRequest(Request):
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

    interspersed = False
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
    """Commands that run at the end. Their API calls can only be built after the commands in ``parts`` have been
    applied.
    """

    @property
    def subjects(self) -> tuple[str, ...]:
        return tuple(name for part in self.parts for name in part.subjects)


def render(request: Request) -> str:
    """Formats ``request`` as a docker command line. ``parse_line`` is the inverse."""
    if isinstance(request, RequestSequence):
        return " && ".join(map(render, (*request.parts, *request.last)))
    return quoting.join(rendered_words(request))


def knowing[R: Request](request: R, secrets: SecretValues) -> R:
    """Returns the same command, in whose redacted form ``secrets`` are hidden too."""
    return replace(request, known_secrets=request.known_secrets | secrets) if secrets else request


def secrets_in(request: Request) -> SecretValues:
    """Returns the secrets in a command's flags and arguments, and those of the objects that it changes."""
    values = ((value, request.flags[name]) for name, texts in request.options.items for value in texts)
    entrypoint, command = request.options.text("entrypoint"), request.arguments[1:]
    shown = redacted_arguments(command, (*request.arguments[:1], *entrypoint.split()))
    return secrets_in_flags(values, entrypoint, (command, shown)) | request.known_secrets


def redacted_line(request: Request) -> str:
    """Returns ``request`` as a docker command line, with ``***`` in place of secret values such as passwords."""
    if isinstance(request, RequestSequence):
        parts = (*request.parts, *request.last)
        return " && ".join(redacted_line(knowing(part, request.known_secrets)) for part in parts)
    return quoting.join(rendered_words(request, secrets=False))


def rendered_words(request: Request, *, secrets: bool = True) -> tuple[str, ...]:
    """Returns the docker command as an argument list.

    With ``secrets=False``, values such as passwords are replaced by ``***``.
    """
    host_option = ("-H", f"{SSH_PREFIX}{request.node}") if request.node else ()
    words = [*(("docker", *host_option) if request.is_docker else ()), *request.short_name().split()]
    if request.pin_data:
        words = [*PIN_PREFIX, *words] if request.is_docker else [*words, "--pin-data"]
    entrypoint, known = request.options.text("entrypoint"), NO_SECRETS if secrets else secrets_in(request)
    for name, values in request.options.items:
        flag = request.flags[name]
        for value in values:
            if flag.is_bool:
                words.append(f"--{name}" if value == "true" else f"--{name}={value}")
            else:
                words += [f"--{name}", value if secrets else without_secret(value, flag, entrypoint, known)]
    arguments = request.arguments
    flag_like = arguments[:1] if not request.interspersed else arguments
    if any(len(argument) > 1 and argument.startswith("-") for argument in flag_like):
        words.append("--")
    if not secrets:  # what is secret depends on the program, so pass the image and the entrypoint as context
        rest = known.words(arguments[1:]) if isinstance(request, FromImage) else arguments[1:]
        arguments = (
            *redacted_arguments(arguments[:1]),
            *redacted_arguments(rest, (*arguments[:1], *entrypoint.split())),
        )
    return (*words, *arguments)

"""The ``create`` and ``rm`` subcommands of ``docker secret`` and ``docker config``."""

from __future__ import annotations

import base64
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, ClassVar, Self

from backends.change.cli import value_types as types
from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import Example, refuse
from backends.change.cli.flags import Flag, FlagTable, OptionSet, Section, Source
from backends.change.diagnostic import Diagnostic, error
from backends.change.names import check_data_name, find, not_found
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.request import MultiTargetRequest, Request
from backends.change.steps import Compiled, Recorder, removes
from backends.change.verb import CheckContext, Verb
from backends.model import Kind, Snapshot
from backends.model.spec import DATA_LIMITS, Spec, assign, mapping
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.wording import listing


def _flags(what: str) -> tuple[Flag, ...]:
    return (
        Flag("label", types.LABEL, f"{what} labels", Section.LABELS, short="l", repeatable=True),
        Flag("template-driver", types.STRING, "Template driver", Section.BASIC, since="1.37", choices=("golang",)),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class DataCreate(Request):
    noun: ClassVar[str] = ""
    """``secret`` or ``config``."""
    argument_fields = ("name", "file")
    subject = "name"
    name: str
    file: str = ""
    """Path of the file with the content: ``-`` for standard input, or empty for a secret that uses a driver."""
    content: bytes = field(default=b"", repr=False)
    """Text typed in the UI, used in place of standard input."""

    @property
    def arguments(self) -> tuple[str, ...]:
        return (self.name, self.file) if self.file else (self.name,)


class SecretCreate(DataCreate):
    syntax = "secret create SECRET [file|-]"
    noun = "secret"
    flags = FlagTable(
        (Flag("driver", types.STRING, "Secret driver", Section.BASIC, short="d", since="1.31"), *_flags("Secret"))
    )

    @classmethod
    def read(cls, arguments: tuple[str, ...], options: OptionSet) -> Self:
        driver, file = options.text("driver"), arguments[1:]
        if not driver and not any(file):
            expected = "the path of a file, - for standard input, or --driver"
            raise refuse("secret file is required", "FILE", expected)
        if driver and any(file):
            message = "When using secret driver secret data must be empty"
            raise refuse(message, "FILE", "omit one of them")
        return super().read(arguments, options)


class ConfigCreate(DataCreate):
    syntax = "config create CONFIG file|-"
    noun = "config"
    flags = FlagTable(_flags("Config"))


class DataRemove(MultiTargetRequest):
    noun: ClassVar[str] = ""
    """``secret`` or ``config``."""


class SecretRemove(DataRemove):
    syntax = "secret rm SECRET [SECRET...]"
    noun = "secret"


class ConfigRemove(DataRemove):
    syntax = "config rm CONFIG [CONFIG...]"
    noun = "config"


def content_of(request: DataCreate, env: CommandEnvironment) -> bytes:
    """Reads the content of a new secret or config. Raises ``BadCommand`` if it is empty or too large."""
    source = "The text" if request.content else "STDIN" if request.file == "-" else request.file
    content = request.content or (env.read_input() if request.file == "-" else env.file(request.file, "FILE"))
    if not content:
        raise refuse(f"error reading from {source}: data is empty", "FILE", "use a file that is not empty")
    limit = DATA_LIMITS[request.noun]
    if len(content) >= limit * 1024:
        size = f"{len(content) / 1024:,.0f} KiB"
        raise refuse(f"{source} is {size}, but a {request.noun} must be under {limit:,} KiB", "FILE", "reduce its size")
    return content


async def _create(request: DataCreate, recorder: Recorder, env: CommandEnvironment) -> None:
    if not request.name:
        raise refuse("A name is required.", request.noun.upper(), Example("such as app_key"))
    body: Spec = {"Name": request.name, "Labels": mapping(request.options.values("label"))}
    if request.file:
        assign(body, "Data", base64.b64encode(content_of(request, env)).decode())
    driver, template = request.options.text("driver"), request.options.text("template-driver")
    assign(body, "Driver", {"Name": driver} if driver else None)
    assign(body, "Templating", {"Name": template} if template else None)
    recorder.write("POST", f"/{request.noun}s/create", body)


def _check_name(request: DataCreate, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    flag = request.noun.upper()
    yield from check_data_name(request.name, flag)
    existing = snapshot.secrets if request.noun == "secret" else snapshot.configs
    if any(item.name == request.name for item in existing.values()):
        yield error(f"{request.noun} {request.name} already exists", flag, "use another name")


def _plan_create(request: DataCreate, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    return PlanSummary(f"Create {request.noun} {request.name}", (), action="Create")


def _check_removable(request: DataRemove, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    kind, flag = Kind(request.noun), request.noun.upper()
    if kind not in snapshot.listed:
        return
    for name in request.names:
        item = find(snapshot, kind, name)
        if item is None:
            yield not_found(snapshot, kind, name, flag)
        elif users := relations(snapshot).users(item.key).services:
            used = f"{item.name} is used by {listing([service.name for service in users])}, so it cannot be removed."
            yield error(
                used,
                flag,
                f"{command_line('docker service update', f'--{kind}-rm', item.name)} removes it from a service",
            )


def _plan_remove(request: DataRemove, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    lines = []
    for name in request.names:
        item = find(snapshot, Kind(request.noun), name)
        if item is not None:
            users = [service.name for service in relations(snapshot).users(item.key).services]
            lines.append(f"{item.name} is used by {listing(users)}." if users else f"No service uses {item.name}.")
    lines.append("Its content is lost, and no service can roll back to a version that used it.")
    return PlanSummary(f"Remove {request.noun} {listing(request.names)}", tuple(lines), action="Remove")


def _verbs(create: type[DataCreate], remove: type[DataRemove], since: str) -> tuple[Verb[Any], ...]:
    noun = create.noun
    return (
        Verb(
            create,
            _create,
            _plan_create,
            (Source.NONE, Source.FILE),
            check=_check_name,
            undo=lambda request, *_: Undo(remove(names=(request.name,))),
            done="created",
            since=since,
        ),
        Verb(
            remove,
            removes(f"{noun}s"),
            _plan_remove,
            (Source(noun),),
            check=_check_removable,
            undo=lambda *_: Undo.impossible("its content is deleted"),
            done="removed",
            since=since,
        ),
    )


VERBS = (*_verbs(SecretCreate, SecretRemove, "1.25"), *_verbs(ConfigCreate, ConfigRemove, "1.30"))

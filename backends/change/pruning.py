"""Filters of ``docker … prune``, read as the CLI and the engine read them. In doubt an object stays."""

from __future__ import annotations

import difflib
import math
import os
import re
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any, ClassVar, TypeVar

from backends import docker_config, folders
from backends.change.cli import value_types as types
from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, refuse
from backends.change.cli.flags import Flag, FlagTable, Section
from backends.change.cli.numbers import parse_duration
from backends.change.diagnostic import Diagnostic, error, warning
from backends.change.request import Request
from backends.change.steps import ApiCall, Lookup, Recorder, filters, image_segments, query
from backends.change.verb import CheckContext
from backends.model import Container, Image, Kind, Network, Snapshot, Volume
from backends.state.wording import listing

PRUNE = FlagTable(
    (
        Flag("filter", types.FILTER, "Provide filter values (until=24h, label=KEY)", Section.BASIC, repeatable=True),
        Flag("force", types.BOOL, "Do not prompt for confirmation", Section.SENDING, short="f"),
    )
)
_OPPOSITE = {"label": "label!", "label!": "label"}
_DATE = re.compile(r"\d{4}-\d\d-\d\d(?:T\d\d(?::\d\d(?::\d\d(?:\.\d+)?)?)?)?(?P<zone>Z|[+-]\d\d:\d\d)?", re.ASCII)
_UNIX_TIME = re.compile(r"\+?\d{1,18}(?:\.\d{1,18})?", re.ASCII)

Filters = Mapping[str, Sequence[str]]
"""The distinct values of each filter."""


class Prune(Request):
    """A ``docker … prune``."""

    flags = PRUNE
    accepted: ClassVar[tuple[str, ...]] = ("label", "label!", "until")
    """The filters that the engine takes."""
    kind: ClassVar[Kind | None] = None
    """What it removes; ``None`` for what has no labels."""

    @property
    def filters(self) -> Filters:
        """The values of ``--filter``."""
        by_name: dict[str, list[str]] = {}
        for name, value in dict.fromkeys(map(types.FILTER.parse, filter(None, self.options.values("filter")))):
            by_name.setdefault(name, []).append(value)
        return by_name

    def validate(self, snapshot: Snapshot) -> PruneFilter:
        """Reads the filters. Raises ``BadCommand`` for what the engine refuses."""
        by_name = self.filters
        for name in by_name:
            if name not in self.accepted:
                raise refuse(f"invalid filter '{name}'", "filter", f"it takes {listing(self.accepted, 10)}")
        if len(by_name.get("until", ())) > 1:
            raise refuse("more than one until filter specified", "filter", "give one of them")
        until = parse_until(by_name["until"][0], snapshot) if "until" in by_name else None
        return PruneFilter(by_name.get("label", ()), by_name.get("label!", ()), until)

    def required_keys(self, label: str, snapshot: Snapshot) -> tuple[str, ...]:
        """The label keys without which an object stays under ``label!=LABEL``."""
        return ()


P = TypeVar("P", bound=Prune)


@dataclass(frozen=True, slots=True)
class PruneFilter:
    """What an object must be like to be pruned."""

    labels: Sequence[str] = ()
    """It has all of these: ``KEY`` or ``KEY=VALUE``."""
    without: Sequence[str] = ()
    """It has none of these. The engine mostly keeps only what has them all, which few expect."""
    until: float | None = None
    """It was created up to then, by the engine's clock."""

    def matches(self, obj: Container | Image | Network | Volume) -> bool:
        """True where the filters let an object go."""
        if self.until is not None:
            # Containers and images are listed with whole seconds, cut off.
            slack = 1 if isinstance(obj, Container | Image) else 0
            if obj.created is None or obj.created + slack > self.until:
                return False
        has_labels = all(_has_label(obj.labels, label) for label in self.labels)
        return has_labels and not any(_has_label(obj.labels, label) for label in self.without)


def _has_label(labels: Mapping[str, str], label: str) -> bool:
    key, equals, value = label.partition("=")
    return key in labels and (not equals or labels[key] == value)


def parse_until(text: str, snapshot: Snapshot) -> float:
    """Seconds since the epoch. A duration counts back on the engine's clock, and a date is in its time zone."""
    engine = snapshot.engine
    if _UNIX_TIME.fullmatch(text):
        return float(text)
    try:
        if date := _DATE.fullmatch(text):
            zone = date["zone"] or ""
            local = datetime.fromisoformat(text.removesuffix(zone))
            if zone:
                return datetime.fromisoformat(local.isoformat() + zone).timestamp()
            return local.replace(tzinfo=timezone(timedelta(seconds=engine.utc_offset if engine else 0))).timestamp()
        clock_offset = engine.clock.significant if engine is not None and engine.clock is not None else 0.0
        return math.floor(snapshot.taken + clock_offset - parse_duration(text) / 1e9)
    except ValueError:
        message = f'failed to parse value as time or duration: "{text}"'
        raise refuse(message, "filter", "such as until=168h (there are no days) or until=2025-01-31T12:00") from None


def matcher(request: Prune, snapshot: Snapshot) -> Callable[[Container | Image | Network | Volume], bool]:
    """The test of a request's filters; nothing passes filters that the engine refuses."""
    try:
        return request.validate(snapshot).matches
    except BadCommand:
        return lambda _: False


def check_filters(request: Prune, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """The engine's refusal of a filter, while the line is typed; and filters that look like a mistake."""
    try:
        request.validate(snapshot)
    except BadCommand as refused:
        yield from (error(problem.message, problem.flag, problem.instead) for problem in refused.errors)
        return
    for label in request.filters.get("label!", ()):
        yield from _keeps_nothing(request, label, snapshot)


def _keeps_nothing(request: Prune, label: str, snapshot: Snapshot) -> Iterator[Diagnostic]:
    """The engine takes any label, so a mistyped one in ``label!=`` removes what it was meant to keep."""
    labels = [
        thing.labels
        for thing in (getattr(snapshot, f"{request.kind}s").values() if request.kind is not None else ())
        if thing.node_id in ("", snapshot.node_id) or (isinstance(thing, Network) and thing.is_swarm)
    ]
    if not labels or any(_has_label(own, label) for own in labels):
        return
    existing = {f"{key}={value}" if "=" in label else key for own in labels for key, value in own.items()}
    similar = difflib.get_close_matches(label, sorted(text for text in existing if len(text) < 200), n=1)
    keeps_others = any(key not in own for key in request.required_keys(label, snapshot) for own in labels)
    effect = "" if keeps_others else f", so the filter label!={label} keeps nothing"
    advice = f"did you mean {similar[0]}?" if similar else "check its spelling"
    yield warning(f"No {request.kind} here has the label {label}{effect}.", "filter", advice)


def with_default_filters(request: P, environ: Mapping[str, str]) -> P:
    """Adds ``pruneFilters`` of the CLI's ``config.json`` as flags, so that the plan shows them. A label that the line
    names wins over its opposite there. Raises ``BadCommand`` for a filter that the engine would refuse."""
    config = docker_config.load(environ, Path(folders.home()))
    for text in config.prune_filters:
        name, equals, value = text.partition("=")
        current = request.filters
        if not equals or value in (*current.get(name, ()), *current.get(_OPPOSITE.get(name, name), ())):
            continue
        # Unlike a flag, the file is taken literally: no case is folded and no space is cut.
        if name not in request.accepted or value != value.strip():
            raise refuse(f"invalid filter '{text}' in pruneFilters of {config.path}", "filter", "correct it there")
        values = (*request.options.values("filter"), text)
        request = replace(request, options=request.options.with_values(request.flags, "filter", values))
    return request


def default_matcher(snapshot: Snapshot) -> Callable[[Container | Image | Network | Volume], bool]:
    """The test of ``pruneFilters`` alone, for clean-ups that are no prune command. Raises ``BadCommand``."""
    return with_default_filters(Prune(), os.environ).validate(snapshot).matches


async def complete(request: P, snapshot: Snapshot, lookup: Lookup, env: CommandEnvironment) -> tuple[P, Snapshot]:
    """``Verb.complete`` of a prune. The engine never sees its filters, so they are refused here."""
    request = with_default_filters(request, env.environ)
    request.validate(snapshot)
    return request, snapshot


def prune_query(request: Prune, **more: str) -> str:
    """The filters as the CLI sends them, with ``more`` of its own."""
    by_name = {name: list(values) for name, values in request.filters.items()}
    for name, value in more.items():
        by_name.setdefault(name, []).append(value)
    return query(filters=filters(**by_name)) if by_name else ""


def prunes(
    collection: str, more: Callable[[Request], Mapping[str, str]] = lambda _: {}
) -> Callable[[Prune, Recorder, CommandEnvironment], Awaitable[None]]:
    """Makes the function that notes a prune as the CLI sends it. The steps of ``each`` are sent instead."""

    async def compile(request: Prune, recorder: Recorder, env: CommandEnvironment) -> None:
        recorder.write("POST", f"/{collection}/prune{prune_query(request, **more(request))}")

    return compile


def delete_each(
    collection: str, names: Callable[[Any, Snapshot], Iterable[str]]
) -> Callable[[Any, Snapshot], tuple[ApiCall, ...]]:
    """Makes the steps that remove each object of the plan by itself. The engine's own prune takes what falls out of use
    meanwhile, images that a rollback needs, and networks that stopped containers need."""
    return lambda request, snapshot: tuple(
        ApiCall("DELETE", f"/{collection}/{image_segments(name)}", missing_ok=True) for name in names(request, snapshot)
    )

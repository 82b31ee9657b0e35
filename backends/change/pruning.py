"""Parses and applies the ``--filter`` options of ``docker … prune``.

Follows Docker's rules, but errs on the side of keeping objects. For example, ``until=24h`` keeps an object whose
creation time is unknown.
"""

from __future__ import annotations

import difflib
import math
import os
import re
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any, ClassVar

from backends.change.cli import value_types as types
from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, Example, refuse
from backends.change.cli.flags import Flag, FlagTable, Section, force_flag
from backends.change.cli.numbers import parse_duration
from backends.change.diagnostic import Diagnostic, error, warning
from backends.change.request import Request
from backends.change.steps import ApiCall, Compiled, Lookup, Recorder, filters, image_segments, query
from backends.change.verb import CheckContext
from backends.engine import docker_config
from backends.model import Container, Image, Kind, Network, Snapshot, Volume
from backends.util import folders
from backends.util.wording import listing

PRUNE = FlagTable(
    (
        Flag("filter", types.FILTER, "Provide filter values (until=24h, label=KEY)", Section.BASIC, repeatable=True),
        force_flag("Do not prompt for confirmation"),
    )
)
_OPPOSITE = {"label": "label!", "label!": "label"}
_DATE = re.compile(r"\d{4}-\d\d-\d\d(?:T\d\d(?::\d\d(?::\d\d(?:\.\d+)?)?)?)?(?P<zone>Z|[+-]\d\d:\d\d)?", re.ASCII)
_UNIX_TIME = re.compile(r"\+?\d{1,18}(?:\.\d{1,18})?", re.ASCII)

Filters = Mapping[str, Sequence[str]]
"""Maps each filter name to its distinct values."""


class Prune(Request):
    flags = PRUNE
    accepted: ClassVar[tuple[str, ...]] = ("label", "label!", "until")
    """The names of the ``--filter`` keys that the engine accepts for this command."""
    kind: ClassVar[Kind | None] = None
    """The kind of object that the command removes; ``None`` for the build cache, which has no labels."""

    @property
    def filters(self) -> Filters:
        by_name: dict[str, list[str]] = {}
        for name, value in dict.fromkeys(map(types.FILTER.parse, filter(None, self.options.values("filter")))):
            by_name.setdefault(name, []).append(value)
        return by_name

    def validate(self, snapshot: Snapshot) -> PruneFilter:
        """Parses this prune command's ``--filter`` values. Raises ``BadCommand`` if the engine would reject one."""
        by_name = self.filters
        for name in by_name:
            if name not in self.accepted:
                raise refuse(f"invalid filter '{name}'", "filter", f"valid filters: {listing(self.accepted, 10)}")
        if len(by_name.get("until", ())) > 1:
            raise refuse("more than one until filter specified", "filter", "specify only one")
        until = parse_until(by_name["until"][0], snapshot) if "until" in by_name else None
        return PruneFilter(by_name.get("label", ()), by_name.get("label!", ()), until)

    def required_keys(self, label: str, snapshot: Snapshot) -> tuple[str, ...]:
        """Returns the label keys whose absence protects an object from ``prune --filter label!=...``.

        Normally the result is empty: ``label!=env=prod`` protects only objects labelled ``env=prod``. With the
        containerd image store, that filter also protects images without any ``env`` label. The result is then
        ``("env",)``.
        """
        return ()


@dataclass(frozen=True, slots=True)
class PruneFilter:
    """The conditions that an object must meet to be pruned."""

    labels: Sequence[str] = ()
    """Labels that must all be present: ``KEY`` or ``KEY=VALUE``."""
    without: Sequence[str] = ()
    """Labels from ``--filter label!=…``; an object that has any of them is kept.

    The engine's own prune differs: it usually keeps only objects that have all of these labels.
    """
    until: float | None = None
    """Only objects created before this time (by the engine's clock) are pruned."""

    def matches(self, obj: Container | Image | Network | Volume) -> bool:
        if self.until is not None:
            # Containers and images are listed with times truncated to whole seconds.
            slack = 1 if isinstance(obj, Container | Image) else 0
            if obj.created is None or obj.created + slack > self.until:
                return False
        has_labels = all(has_label(obj.labels, label) for label in self.labels)
        return has_labels and not any(has_label(obj.labels, label) for label in self.without)


def has_label(labels: Mapping[str, str], label: str) -> bool:
    key, equals, value = label.partition("=")
    return key in labels and (not equals or labels[key] == value)


def parse_until(text: str, snapshot: Snapshot) -> float:
    """Parses the ``until`` filter of a prune command into seconds since the epoch.

    A duration such as ``24h`` counts back from the engine's current time. A date without a time zone is in the engine's
    time zone.
    """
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
        raise refuse(
            message,
            "filter",
            Example("such as until=168h (7 days; the unit d is not supported) or until=2025-01-31T12:00"),
        ) from None


def matcher(request: Prune, snapshot: Snapshot) -> Callable[[Container | Image | Network | Volume], bool]:
    """Returns a function that tests whether an object matches the ``--filter`` flags of a prune command.

    If the filters are invalid, no object matches.
    """
    try:
        return request.validate(snapshot).matches
    except BadCommand:
        return lambda _: False


def check_filters(request: Prune, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Reports a prune command's ``--filter`` values that the engine would reject or that look like a mistake.

    Runs as the user types.
    """
    try:
        request.validate(snapshot)
    except BadCommand as refused:
        yield from (error(problem.message, problem.flag, problem.suggestion) for problem in refused.errors)
        return
    for label in request.filters.get("label!", ()):
        yield from _keeps_nothing(request, label, snapshot)


def _keeps_nothing(request: Prune, label: str, snapshot: Snapshot) -> Iterator[Diagnostic]:
    """Warns about a likely typo in ``prune --filter label!=LABEL``: no object has that label.

    The filter is meant to protect the labelled objects. With a typo, the prune would remove them.
    """
    labels = [
        obj.labels
        for obj in (getattr(snapshot, f"{request.kind}s").values() if request.kind is not None else ())
        if obj.node_id in ("", snapshot.node_id) or (isinstance(obj, Network) and obj.is_swarm)
    ]
    if not labels or any(has_label(own, label) for own in labels):
        return
    existing = {f"{key}={value}" if "=" in label else key for own in labels for key, value in own.items()}
    similar = difflib.get_close_matches(label, sorted(text for text in existing if len(text) < 200), n=1)
    keeps_others = any(key not in own for key in request.required_keys(label, snapshot) for own in labels)
    effect = "" if keeps_others else f", so the filter label!={label} protects nothing"
    advice = f"did you mean {similar[0]}?" if similar else "check its spelling"
    yield warning(f"No {request.kind} here has the label {label}{effect}.", "filter", advice)


def with_default_filters[P: Prune](request: P, environ: Mapping[str, str]) -> P:
    """Returns a prune command with the ``pruneFilters`` from docker's ``config.json`` added as ``--filter`` flags.

    This lets the user see those filters before confirming.
    """
    config = docker_config.load(environ, Path(folders.home()))
    for text in config.prune_filters:
        name, equals, value = text.partition("=")
        current = request.filters
        if not equals or value in (*current.get(name, ()), *current.get(_OPPOSITE.get(name, name), ())):
            continue
        # Unlike a flag, the file is taken literally: no case folding or whitespace trimming.
        if name not in request.accepted or value != value.strip():
            raise refuse(
                f"invalid filter '{text}' in pruneFilters of {config.path}", "filter", "correct it in that file"
            )
        values = (*request.options.values("filter"), text)
        request = replace(request, options=request.options.with_values(request.flags, "filter", values))
    return request


def default_matcher(snapshot: Snapshot) -> Callable[[Container | Image | Network | Volume], bool]:
    """Returns a function that tells whether an object matches ``pruneFilters`` in Docker's ``config.json``."""
    return with_default_filters(Prune(), os.environ).validate(snapshot).matches


async def fetch_inputs[P: Prune](
    request: P, snapshot: Snapshot, lookup: Lookup, env: CommandEnvironment
) -> tuple[P, Snapshot]:
    """Adds the ``pruneFilters`` from Docker's ``config.json`` to a prune command, and validates all filters.

    dnet-tui usually prunes by deleting objects one by one, so the engine never sees the filters and cannot validate
    them.
    """
    request = with_default_filters(request, env.environ)
    request.validate(snapshot)
    return request, snapshot


def prune_query(request: Prune, **more: str) -> str:
    """Returns the URL query string for a prune command's ``--filter`` options, as the docker CLI sends it.

    Each keyword argument adds one more filter, such as ``dangling="true"``.
    """
    by_name = {name: list(values) for name, values in request.filters.items()}
    for name, value in more.items():
        by_name.setdefault(name, []).append(value)
    return query(filters=filters(**by_name)) if by_name else ""


def prunes(
    collection: str, more: Callable[[Request], Mapping[str, str]] = lambda _: {}
) -> Callable[[Prune, Recorder, CommandEnvironment], Awaitable[None]]:
    """Returns a function that builds the docker CLI's API request for a prune, such as ``POST /volumes/prune``.

    The function serves as ``Verb.compile``, which must match the CLI exactly. dnet-tui never sends this request. It
    deletes the objects one by one instead (see ``delete_each``).

    The ``more`` callback returns extra filters for the request, such as ``{"dangling": "true"}``.
    """

    async def compile(request: Prune, recorder: Recorder, env: CommandEnvironment) -> None:
        recorder.write("POST", f"/{collection}/prune{prune_query(request, **more(request))}")

    return compile


def removed_count(_: Request, compiled: Compiled) -> str:
    return f"pruned: {len(compiled.writes)} removed"


def delete_each(
    collection: str, names: Callable[[Any, Snapshot], Iterable[str]]
) -> Callable[[Any, Snapshot], tuple[ApiCall, ...]]:
    """Returns a function that builds a prune's API calls: one ``DELETE /{collection}/{name}`` per object.

    ``names`` returns the names or IDs of the objects to delete.

    Docker's prune endpoint is avoided because it could delete more than the user confirmed: images needed for a
    rollback, networks of stopped containers, and objects that have become unused in the meantime.
    """
    return lambda request, snapshot: tuple(
        ApiCall("DELETE", f"/{collection}/{image_segments(name)}", missing_ok=True) for name in names(request, snapshot)
    )

"""Form that replaces a config or secret with a new version, since Docker cannot edit either in place.

The form creates a config or secret with the new content, then updates the services that use the old version.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from difflib import SequenceMatcher
from typing import Any

from backends.change.cli import value_types as types
from backends.change.cli.flag_error import FlagError
from backends.change.cli.flags import Flag, Section
from backends.change.data.verbs import ConfigRemove, SecretRemove
from backends.change.data.versions import next_name, references, rotation_update
from backends.change.request import Request, RequestSequence
from backends.change.run.outcome import Outcome
from backends.change.steps import query, segment
from backends.model import Key, Kind
from backends.model.spec import nested
from backends.nodes.cluster_api import Cluster
from backends.state.relations import relations
from tui.forms.data import create
from tui.forms.data.create import noun_of, values_of_stored
from tui.forms.lines import and_more, caution, heading, quiet, restarts, wrapped
from tui.forms.spec import EditCallbacks, FieldSpec, FormData, FormSpec, FormView, Original
from tui.text.ago import plural
from tui.text.fit import cut_line
from tui.text.span import BLANK, Line, line
from tui.views.locations import Location

#: Maximum number of changed lines in the side panel's diff.
_MAX_DIFF_LINES = 8
_SERVICES = Flag("service", types.STRING, "Services to update to the new version", Section.BASIC, repeatable=True)


@dataclass(frozen=True, slots=True)
class Stored:
    """The existing config or secret that is being replaced, and the services that use it."""

    name: str
    stack: str
    by_service: Mapping[str, list[dict[str, Any]]]
    """Maps a service's name to the entries of its spec (under ``Configs`` or ``Secrets``) that mount this object."""


def _stored(view: FormView) -> Stored:
    assert view.original is not None
    stored: Stored = view.original.base
    return stored


async def _fetch_data(cluster: Cluster, scope: tuple[Key, ...]) -> FormData:
    key, snapshot = scope[-1], cluster.snapshot
    noun = key.kind.value
    users = relations(snapshot).users(key).services
    paths = [f"/services/{segment(service.id)}{query(insertDefaults='false')}" for service in users]
    inspected, *services = await asyncio.gather(cluster.inspect(key), *(cluster.engine.call("GET", p) for p in paths))
    name, values = values_of_stored(inspected)
    by_service = {
        str(nested(service, "Spec", "Name")): references(nested(service, "Spec") or {}, noun, name)
        for service in services
    }
    by_service = {service: places for service, places in by_service.items() if places}
    existing = snapshot.configs if key.kind is Kind.CONFIG else snapshot.secrets
    values[noun.upper()] = (next_name(name, {thing.name for thing in existing.values()}),)
    values["service"] = tuple(by_service)
    stack = str(nested(inspected, "Spec", "Labels", "com.docker.stack.namespace") or "")
    note = f"{name} is not modified: a {noun} is immutable."
    if noun == "secret":
        note += " Its content cannot be read back, so type the new content in full."
    return FormData(original=Original(name, values, Stored(name, stack, by_service), note=note))


def _build(view: FormView, request: Request) -> Request | tuple[FlagError, ...]:
    """Builds the docker commands that create a new config or secret and switch the chosen services to it."""
    if view.original is None:
        return (FlagError("Still loading."),)
    stored, noun, before = _stored(view), noun_of(view), view.original.values
    chosen = view.list("service")
    unrelated = next((name for name in chosen if name not in stored.by_service), "")
    if unrelated:
        return (FlagError(f"{unrelated} does not use {stored.name}.", "service", suggestion="remove it"),)
    same = all(view.values.get(name, ()) == before.get(name, ()) for name in ("text", "label", "template-driver"))
    if noun == "config" and same and not view.list("FILE") and view.values != before:
        return (FlagError("Nothing has changed.", "text"),)
    new = view.text(noun.upper())
    updates = [rotation_update(name, stored.by_service[name], noun, stored.name, new) for name in chosen]
    return RequestSequence(parts=(request, *updates)) if updates else request


def _tasks(view: FormView, name: str) -> int:
    service = next((svc for svc in view.snapshot.services.values() if svc.name == name), None)
    return service.running or service.desired if service is not None else 0


def _impact(view: FormView) -> Line | None:
    count = sum(_tasks(view, name) for name in view.list("service"))
    if not count or view.request is None:
        return None
    return restarts(count, "one service at a time" if len(view.list("service")) > 1 else "")


def _side(view: FormView, cells: int) -> Sequence[Line]:
    if view.original is None:
        return ()
    stored, noun, chosen = _stored(view), noun_of(view), view.list("service")
    new = view.text(noun.upper()) or "it"
    rows: list[Line] = [heading("Services to update", quiet(plural(len(chosen), "service")), cells)]
    for name in chosen:
        places = ", ".join(str(nested(reference, "File", "Name")) for reference in stored.by_service.get(name, ()))
        rows.append(heading(name, quiet(plural(_tasks(view, name), "task")), cells))
        rows += wrapped(f"{places} (same path)", cells, indent=2)
    if not chosen:
        rows += wrapped(f"No service {'is updated' if stored.by_service else 'uses it'}.", cells)
    steps = [f"create {new}", *(f"update {name}" for name in chosen), f"ask before removing {stored.name}"]
    rows += [BLANK, heading("Steps", quiet("stops at the first failure"), cells)]
    rows += [line((f"{number}  ", "muted"), text) for number, text in enumerate(steps, 1)]
    if noun == "config":
        rows += [BLANK, *_difference(view, cells)]
    if chosen:
        key = view.ctx.hint("^l")
        back = f"Press {key} in Services to roll a service back to {stored.name}, as long as that version exists."
        rows += [BLANK, heading("Undo", (), cells), *wrapped(back, cells)]
    if stored.stack:
        back = f"The compose file of stack {stored.stack} still has {stored.name}: docker stack deploy reverts this."
        rows += [BLANK, caution("Before you continue"), *wrapped(back, cells)]
    return rows


def _difference(view: FormView, cells: int) -> list[Line]:
    """Renders a line diff between a config's stored content and the content as edited in the form."""
    assert view.original is not None
    old, new = (values.get("text", ("",))[0].splitlines() for values in (view.original.values, view.values))
    # Strip the common prefix and suffix first: diffing a whole long text on every keystroke is too slow.
    head = _common_prefix(old, new)
    tail = _common_prefix(old[head:][::-1], new[head:][::-1])
    old, new = old[head : len(old) - tail], new[head : len(new) - tail]
    rows: list[Line] = []
    for opcode, i, to_i, j, to_j in SequenceMatcher(None, old, new).get_opcodes():
        if opcode != "equal":
            rows += [line((f"{head + at:>4} − {text}", "muted")) for at, text in enumerate(old[i:to_i], i + 1)]
            rows += [line((f"{head + at:>4} + {text}", "bold")) for at, text in enumerate(new[j:to_j], j + 1)]
    count = plural(len(rows), "line") if rows else "nothing yet"
    more = and_more(len(rows), _MAX_DIFF_LINES)
    return [heading("Changes", quiet(count), cells), *(cut_line(row, cells) for row in rows[:_MAX_DIFF_LINES]), *more]


def _common_prefix(old: Sequence[str], new: Sequence[str]) -> int:
    """Returns the number of leading lines that ``old`` and ``new`` have in common."""
    pairs = enumerate(zip(old, new, strict=False))
    return next((at for at, (old_line, new_line) in pairs if old_line != new_line), min(len(old), len(new)))


def _remove_old(view: FormView) -> Request | None:
    """Returns the command that removes the old version of an edited config or secret.

    Returns ``None`` if a service would still use the old version.
    """
    stored = _stored(view)
    remove = ConfigRemove if noun_of(view) == "config" else SecretRemove
    return remove(names=(stored.name,)) if set(stored.by_service) <= set(view.list("service")) else None


def _done(view: FormView, outcome: Outcome) -> Location:
    return Location(view.spec.view, cursor=Key(Kind(noun_of(view)), outcome.ids[0]) if outcome.ids else None)


def _next(spec: FormSpec) -> FormSpec:
    name, *_ = spec.essentials
    services = FieldSpec("Update services", "A service that is not listed keeps the old version.")
    return replace(
        spec,
        id=spec.id.replace("create", "next"),
        title="new version",
        essentials=(name, "text", "service", "label", "FILE"),
        fields={**spec.fields, "service": services},
        extra=replace(spec.extra, flags=(*spec.extra.flags, _SERVICES)),
        first="text",
        side=_side,
        fetch_data=_fetch_data,
        build=_build,
        edit=EditCallbacks(impact=_impact),
        done=_done,
        follow_up=_remove_old,
        editor=True,
    )


CONFIG, SECRET = _next(create.CONFIG), _next(create.SECRET)

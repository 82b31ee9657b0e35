"""Turns planned changes into the steps of a record: for each write, the commands that make it and take it back."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING
from urllib.parse import parse_qsl, unquote
from uuid import uuid4

from backends import quoting
from backends.change.line import redacted_line, render
from backends.change.request import Request
from backends.change.run.unfinished import Record, Step, digest
from backends.change.spec import nested
from backends.change.steps import ApiCall, Compiled
from backends.change.verbs import verb_of
from backends.model import Kind
from backends.redaction import redacted_text

if TYPE_CHECKING:
    from backends.change.run.changer import Prepared


def record_of(title: str, parts: Sequence[Prepared], restores: Sequence[Request] = ()) -> Record:
    """The record of a change that is about to be sent. ``restores`` come last, and reverse as many first parts."""
    steps: list[Step] = []
    for number, prepared in enumerate(parts):
        steps += _steps(prepared, number, len(steps))
    for number, restore in enumerate(restores):
        for at, pause in enumerate(tuple(steps)):
            if pause.part == number:
                line = _stored(restore)
                steps[at] = replace(pause, undo=line, parallel=True)
                last = replace(steps[at], part=len(parts) + number, group=len(steps), line=line, undo=pause.line)
                steps.append(last)
    try:
        folder = os.getcwd()
    except OSError:
        folder = ""
    return Record(id=uuid4().hex[:12], title=redacted_text(title), folder=folder, steps=tuple(steps))


def _steps(prepared: Prepared, part: int, first: int) -> Iterator[Step]:
    request, writes = prepared.plan.request, prepared.compiled.writes
    # ``service rm a b`` is as good as one command for each name.
    separable = 1 < len(writes) == len(request.subjects) == len(request.arguments)
    separable = separable and verb_of(request).words[0] != "stack"
    for number, write in enumerate(writes):
        step = _described(write, prepared, Step(part=part, group=first, what="", line=_stored(request)))
        if len(writes) == 1:
            step = replace(step, undo=_stored(prepared.plan.undo.request) or _reverse(step))
        elif separable:
            single = type(request).read((request.arguments[number],), request.options)
            targets = tuple(target for target in prepared.compiled.targets if target.id == step.id)
            undo = verb_of(single).undo(single, Compiled(single, (write,), (), targets), prepared.known).request
            step = replace(step, group=first + number, line=_stored(single), undo=_stored(undo) or _reverse(step))
        elif step.action == "start" and (name := request.options.text("name")):
            step = replace(step, what=f"start container {name}", name=name, line=_line("start", name))
        else:
            step = replace(step, undo=_reverse(step))
        if step.node in prepared.known.nodes:
            host = _line("-H", f"ssh://{prepared.known.node_name(step.node)}")
            step = replace(step, line=step.line.replace("docker", host, 1), undo=step.undo.replace("docker", host, 1))
        yield step


def _described(write: ApiCall, prepared: Prepared, step: Step) -> Step:
    """Adds what a write does to which object."""
    path, _, query = write.path.partition("?")
    collection, _, rest = path.removeprefix("/").partition("/")
    noun, params = collection.removesuffix("s"), dict(parse_qsl(query))
    word, action = (rest, "remove") if write.method == "DELETE" else rest.rpartition("/")[::2]
    name, id, before = unquote(word), "", ""
    if write.is_pull:
        action, name = "pull", params.get("fromImage", "")
    elif action == "create":
        name = str(nested(write.body, "Name") or params.get("name", ""))
    elif target := next((t for t in prepared.compiled.targets if path == f"{t.place}/update"), None):
        name, id, before = target.name, target.id, digest(target.before)
    elif noun in _KINDS:
        id = prepared.bound.get((Kind(noun), name), "")
        if not id and (known := getattr(prepared.known, collection).get(name)) is not None:
            id, name = name, known.name
    node = prepared.entry.node
    where = f" on {prepared.known.node_name(node)}" if node else ""
    what = f"{action} {noun} {name}".strip() + where
    return replace(step, what=what, node=node, action=action, collection=collection, name=name, id=id, before=before)


_KINDS = ("service", "node", "network", "container", "secret", "config")


def _reverse(step: Step) -> str:
    """The way back from a write by itself."""
    noun = step.collection.removesuffix("s")
    if step.action == "create" and step.name and noun in _KINDS:
        return _line(noun, "rm", step.name)
    return _line("service", "rollback", step.name) if (step.action, noun) == ("update", "service") else ""


def _line(*words: str) -> str:
    return quoting.join(("docker", *words))


def _stored(request: Request | None) -> str:
    """A command as it may be stored; empty where it has a secret, or reads standard input."""
    if request is None:
        return ""
    request = replace(request, node="")
    reads_input = "-" in (getattr(request, "file", ""), *dict(request.options.items).get("compose-file", ()))
    line = redacted_line(request)
    return "" if reads_input or line != render(request) else line

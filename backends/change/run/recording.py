"""Records the steps of a change to the swarm, so that it can be finished or undone if it is interrupted.

Each step of the ``ChangeRecord`` is one API request. It holds a docker command that performs the step and, where
possible, one that undoes it.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from uuid import uuid4

from backends.change.deploy.requests import StackRollback
from backends.change.network.requests import NetworkConnect
from backends.change.request import Request, redacted_line, render
from backends.change.run.bound import Prepared
from backends.change.run.identity import digest, fingerprint, inspected_identity, planned_identity
from backends.change.run.outcome import id_of
from backends.change.run.unfinished import (
    CONVERGE,
    FORMAT,
    PROCEDURE_FORMAT,
    ChangeRecord,
    SavedStep,
    StepState,
    Tracker,
)
from backends.change.steps import ApiCall, Compiled, SpecChange
from backends.change.verbs import verb_of
from backends.model import Kind
from backends.model.api import Json
from backends.model.spec import nested
from backends.util import quoting
from backends.util.redaction import redacted_text


def record_of(title: str, parts: Sequence[Prepared], restores: Sequence[Request] = ()) -> ChangeRecord:
    """Builds the crash recovery record for a change that consists of several docker commands.

    The record lists the change's steps, so that an interrupted change can be finished or undone.

    ``parts`` holds the commands in order. The first few may make temporary changes, such as unpublishing a service's
    ports. ``restores`` holds the commands that revert those temporary changes at the end: ``restores[n]`` reverts
    ``parts[n]``.
    """
    steps: list[SavedStep] = []
    for number, prepared in enumerate(parts):
        steps += _steps(prepared, number, len(steps))
    for number, restore in enumerate(restores):
        for at, pause in enumerate(tuple(steps)):
            if pause.part == number:
                line = _stored(restore)
                steps[at] = replace(pause, undo=line, parallel=True)
                last = replace(steps[at], part=len(parts) + number, group=len(steps), line=line, undo=pause.line)
                steps.append(last)
    takes_over = next((stack.name for part in parts if (stack := part.compiled.stack) and stack.takes_over), "")
    if takes_over:
        steps.append(SavedStep(part=-1, what="wait for the services", line=steps[-1].line, group=0, action=CONVERGE))
    try:
        folder = os.getcwd()
    except OSError:
        folder = ""
    requests = (prepared.plan.request for prepared in parts)
    stopped = tuple(name for request in requests if isinstance(request, StackRollback) for name in request.stopped)
    return ChangeRecord(
        format=PROCEDURE_FORMAT if takes_over else FORMAT,
        id=uuid4().hex[:12],
        title=redacted_text(title),
        folder=folder,
        steps=tuple(steps),
        stopped=stopped,
        takes_over=takes_over,
    )


def _steps(prepared: Prepared, part: int, first: int) -> Iterator[SavedStep]:
    request = prepared.plan.request
    writes = prepared.compiled.writes
    if prepared.compiled.procedure is not None:
        yield SavedStep(part=part, group=first, what=prepared.plan.title, line=redacted_line(request))
        return
    for number, write in enumerate(writes):
        step = replace(step_of(write, prepared), part=part, group=first, line=_stored(request))
        if len(writes) == 1:
            step = replace(step, undo=_stored(prepared.plan.undo.request) or _reverse(step))
        elif _is_separable(prepared):
            step = replace(_as_own_command(step, number, prepared), group=first + number)
        elif step.action == "start" and (name := request.options.text("name")):
            step = replace(step, what=f"start container {name}", name=name, line=_line("start", name))
        else:
            step = replace(step, undo=_stored(write.undo) or _reverse(step))
        yield _with_host(step, prepared)


def _is_separable(prepared: Prepared) -> bool:
    """Whether a command such as ``service rm a b`` is equivalent to one command per name."""
    request = prepared.plan.request
    has_write_per_name = len(prepared.compiled.writes) == len(request.subjects) == len(request.arguments)
    return has_write_per_name and request.is_docker and verb_of(request).words[0] != "stack"


def _as_own_command(step: SavedStep, number: int, prepared: Prepared) -> SavedStep:
    request = prepared.plan.request
    single = type(request).read((request.arguments[number],), request.options)
    single = replace(single, pin_data=request.pin_data)
    targets = tuple(target for target in prepared.compiled.targets if target.id == step.id)
    compiled = Compiled(single, (prepared.compiled.writes[number],), (), targets)
    undo = verb_of(single).undo(single, compiled, prepared.snapshot).request
    return replace(step, line=_stored(single), undo=_stored(undo) or _reverse(step))


def _with_host(step: SavedStep, prepared: Prepared) -> SavedStep:
    """Adds ``-H`` to the docker commands of a step that runs on a certain node."""
    if step.node not in prepared.snapshot.nodes:
        return step
    host = _line("-H", f"ssh://{prepared.snapshot.node_name(step.node)}")
    line = step.line.replace("docker", host, 1) if prepared.plan.request.is_docker else step.line
    return replace(step, line=line, undo=step.undo.replace("docker", host, 1))


def step_of(write: ApiCall, prepared: Prepared) -> SavedStep:
    """Returns the saved form of one of the writes of ``prepared``, without its commands."""
    node = prepared.snapshot.node_id if write.undo else prepared.entry.node
    where = f" on {prepared.snapshot.node_name(node)}" if node else ""
    collection = write.parsed.collection
    action = "pull" if write.is_pull else write.parsed.action
    step = SavedStep(part=0, group=0, line="", what="", node=node, action=action, collection=collection)
    if isinstance(write.undo, NetworkConnect):  # an undo recreates the network, with another ID
        id = str(nested(write.body, "Container"))
        container = write.undo.container
        network = write.undo.network
        what = f"disconnect {container} from {network}{where}"
        return replace(step, what=what, collection="containers", name=container, id=id, identity=f"{id}/{network}")
    step = _with_object(step, write, prepared)
    if action == "remove":
        step = replace(step, identity=planned_identity(prepared.snapshot, collection, step.name))
    if collection == "services" and write.body:
        step = replace(step, planned=fingerprint(collection, write.body))
    return replace(step, what=f"{action} {collection.removesuffix('s')} {step.name}".strip() + where)


def _with_object(step: SavedStep, write: ApiCall, prepared: Prepared) -> SavedStep:
    """Adds the name of the object and, if it exists, its ID. The write's path may have either."""
    path = write.parsed
    noun = path.collection.removesuffix("s")
    if write.is_pull:
        return replace(step, name=path.params.get("fromImage", ""))
    if path.action == "create":
        return replace(step, name=str(nested(write.body, "Name") or path.params.get("name", "")))
    if path.action == "update":
        for target in prepared.compiled.targets:
            if target.kind == noun and path.name in ("", target.id):
                return replace(step, name=target.name, id=target.id, before=digest(target.before))
    if write.undo is not None:
        return replace(step, name=write.undo.subjects[0], id=path.name)
    if noun in _KINDS:
        if id := prepared.bound.get((Kind(noun), path.name)):
            return replace(step, name=path.name, id=id)
        if existing := getattr(prepared.snapshot, path.collection).get(path.name):
            return replace(step, name=existing.name, id=path.name)
    return replace(step, name=path.name)


class WriteRecorder:
    """Records which of a docker command's API requests were sent, so that the command can be recovered after a crash.

    Call ``sending`` before each request. Then call ``accepted`` or ``rejected``, depending on the engine's response.
    Call neither if the outcome is unknown.
    """

    def __init__(self, tracker: Tracker, prepared: Prepared, now: Callable[[], float], api_version: str) -> None:
        self._tracker = tracker
        self._prepared = prepared
        self._now = now
        self._api_version = api_version
        self._operation = tracker.operation
        self._previous: dict[int, SavedStep] = {}
        """The saved steps that belong to the API request now being sent, by index, in their state from before it was
        sent. They are restored if the engine rejects the request.
        """

    def _positions(self, number: int) -> Sequence[int]:
        positions = self._tracker.positions
        writes = self._prepared.compiled.writes
        if self._tracker.undoes or len(positions) == len(writes) == 1:
            return positions
        if not self._operation.resumed and len(positions) == len(writes):
            return [positions[number]]
        # A command that is run again may send different requests than the first time.
        new = step_of(writes[number], self._prepared)
        steps = self._operation.record.steps
        return [at for at in positions if (steps[at].action, steps[at].target) == (new.action, new.target)]

    def sending(self, number: int, write: ApiCall, target: SpecChange | None) -> None:
        """Notes in the crash recovery file that an API request is about to be sent.

        ``number`` is the index of the request among the API requests of its docker command.
        """
        self._previous = {at: self._operation.record.steps[at] for at in self._positions(number)}
        path = write.parsed
        spec = write.body if target is None else target.result_of(write)
        written = fingerprint(path.collection, spec, self._api_version)
        changed = {}
        for at, step in self._previous.items():
            if self._tracker.undoes:
                marked = replace(step, state=StepState.UNDOING, reverted=written)
            else:
                marked = replace(
                    step, state=StepState.SENT, after=written, before=digest(target.before) if target else ""
                )
            changed[at] = replace(marked, time=self._now(), foreign=False)
        self._operation.update(changed)

    def accepted(self, write: ApiCall, response: Json) -> None:
        """Records that an API request has succeeded. The crash recovery file is not updated until the next save."""
        path = write.parsed
        steps = self._operation.record.steps
        state = StepState.PENDING if self._tracker.undoes else StepState.DONE
        changed = {at: replace(steps[at], state=state) for at in self._previous}
        if path.action == "create" and not write.is_pull:
            identity = inspected_identity(path.collection, response)
            created = {(step.collection, step.node, step.name) for step in changed.values()}
            for at, step in enumerate(steps):
                if at in changed or (not step.id and (step.collection, step.node, step.name) in created):
                    id = "" if identity else id_of(response)
                    changed[at] = replace(changed.get(at, step), id=id, identity=identity)
        self._operation.update(changed, store=False)

    def rejected(self) -> None:
        """Records that the last API request changed nothing, so that crash recovery treats it as never sent."""
        self._operation.update(self._previous, store=False)


_KINDS = ("service", "node", "network", "container", "secret", "config")


def _reverse(step: SavedStep) -> str:
    """Returns the docker command that undoes ``step``, or an empty string if there is none.

    Creating an object is undone with ``rm``, as in ``docker network rm``. A service update is undone with ``docker
    service rollback``.
    """
    noun = step.collection.removesuffix("s")
    if step.action == "create" and step.name and noun in _KINDS:
        return _line(noun, "rm", step.name)
    return _line("service", "rollback", step.name) if (step.action, noun) == ("update", "service") else ""


def _line(*words: str) -> str:
    return quoting.join(("docker", *words))


def _stored(request: Request | None) -> str:
    """Returns the command line to save in the crash recovery file for ``request``.

    Returns an empty string if the command contains a secret, which must not be saved. Also returns an empty string if
    the command reads stdin, because that input could not be supplied again.
    """
    if request is None:
        return ""
    request = replace(request, node="")
    reads_input = "-" in (getattr(request, "file", ""), *dict(request.options.items).get("compose-file", ()))
    line = redacted_line(request)
    return "" if reads_input or line != render(request) else line

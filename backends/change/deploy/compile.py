"""Plans ``dnet-tui deploy``: loads a Compose project, and lets the docker CLI turn it into API requests."""

from __future__ import annotations

import asyncio
import base64
import re
from dataclasses import replace
from functools import partial
from itertools import pairwise

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import FilePosition, FlagError
from backends.change.compose.load import load_project
from backends.change.compose.project import LoadedProject
from backends.change.compose.translate import translate, without_dots
from backends.change.deploy.other_project import other_project_warnings
from backends.change.deploy.requests import ComposeDeploy
from backends.change.deploy.rotation import Rotation
from backends.change.deploy.takeover import ComposeTakeover
from backends.change.stack.compile import intercept, record_writes
from backends.change.stack.compose_file import MISSING_DATA, Culprit, locate_cli_error
from backends.change.stack.fingerprints import add_fingerprints
from backends.change.stack.history import plan_revision
from backends.change.stack.loopback import loopback_ports
from backends.change.stack.order import COMPLETED, HEALTHY, in_dependency_order
from backends.change.stack.revisions import read_revisions, read_stack
from backends.change.steps import Recorder, list_objects
from backends.model import Snapshot
from backends.model.spec import as_object
from backends.util import folders
from backends.util.redaction import redacted_text
from backends.util.wording import listing


async def load(request: ComposeDeploy, env: CommandEnvironment) -> ComposeDeploy:
    """Loads the Compose files of a ``dnet-tui deploy`` command.

    Returns a copy of ``request`` with the loaded project, the stack's name and absolute file paths filled in.
    """
    options = request.options
    files, env_files = options.values("compose-file"), options.values("env-file")
    project = await load_project(files, env_files, options.values("profile"), request.name, env)
    options = options.with_values(request.flags, "compose-file", project.files)
    absolute = (env.absolute(folders.expand(path, env.environ)) for path in env_files)
    options = options.with_values(request.flags, "env-file", absolute)
    return replace(request, name=project.name, options=options, project=project)


async def deploy(request: ComposeDeploy, recorder: Recorder, env: CommandEnvironment) -> None:
    request = request if request.project is not None else await load(request, env)
    project = request.project
    assert project is not None
    file, locate = await asyncio.to_thread(translate, project, env), partial(_located, project)
    services = as_object(project.model.get("services"))
    images = {str(service.get("image")) for service in services.values()}
    # Read the revisions first, so that a concurrent deploy that finishes during planning is detected later.
    revisions = await read_revisions(recorder.engine, request.name)
    responder = await intercept(request, recorder, env, ("-",), file.text.encode(), locate, images)
    for call in responder.writes:
        content = file.contents.get((call.collection, str(as_object(call.body).get("Name"))))
        if content is not None:
            as_object(call.body)["Data"] = base64.b64encode(content).decode()
        if call.path.startswith("/services/") and (mode := file.modes.get(str(as_object(call.body).get("Name")))):
            as_object(call.body)["Mode"] = dict(mode)
    specs = [as_object(call.body) for call in responder.writes]
    add_fingerprints([*specs, *(wanted for _, wanted in responder.kept_networks.values())], project.secrets)
    state = await read_stack(recorder.engine, request.name, revisions)
    rotation = Rotation(recorder, state, keeps_manual=not request.options.flag("reset-rotated"))
    responder.writes = await rotation.rewrite(responder.writes)
    # As with docker compose, a service whose profile is not active is left alone.
    responder.keep({f"{request.name}_{without_dots(name)}" for name in project.inactive})
    takeover = ComposeTakeover(request, recorder, request.host or Snapshot())
    await takeover.plan(responder)
    await record_writes(request, responder, recorder, env, locate, state)
    recorder.steps = in_dependency_order(recorder.steps, file.depends_on, (HEALTHY, COMPLETED))
    kept = plan_revision(recorder, state, "deploy", file.depends_on, rotation.declared)
    assert recorder.stack is not None
    facts = [*takeover.facts, *rotation.facts, *recorder.stack.facts]
    if recorder.stack.number and (old := rotation.unneeded(kept, await list_objects(recorder.engine, "services"))):
        recorder.housekeeping += old
        names = [f"{effect.kind} {effect.name}" for step in old for effect in step.effects]
        facts.append(("removes", f"{listing(names, len(names))}, which no service or saved revision uses"))
    recorder.warnings += project.warnings
    recorder.loopback = loopback_ports(request.name, {without_dots(name): each for name, each in services.items()})
    notes = (*project.notes, *file.notes)

    def locate_key(service: str, *keys: str | int) -> FilePosition | None:
        key = service.removeprefix(f"{project.name}_")
        return project.locate("services", next((name for name in services if without_dots(name) == key), key), *keys)

    recorder.stack = replace(
        recorder.stack,
        facts=tuple(facts),
        takes_over=takeover.replaces_project,
        cautions=(
            *takeover.cautions,
            *other_project_warnings(project, state),
            *rotation.cautions,
            *(f"{note.text}." for note in notes if note.serious),
        ),
        notes=tuple(note for note in notes if not note.serious),
        variables=project.variables,
        locate=locate_key,
        secrets=project.secrets,
    )


def _located(project: LoadedProject, message: str, culprit: Culprit | None = None) -> FlagError:
    """Converts an error message about a deploy to a ``FlagError`` that points at a line in the Compose files.

    Without a ``culprit``, the line is found from the object that the docker CLI's message names.
    """
    error = locate_cli_error(message, ())
    if missing := re.search(MISSING_DATA, message):
        culprit = Culprit(missing["kind"], missing["object"].strip('":,'))
    words = [] if culprit else [word.strip('":,') for word in error.message.split()]
    key = culprit.key if culprit else ""
    path: tuple[str | int, ...] = ()
    for kind, name in [(culprit.kind, culprit.name)] if culprit else pairwise(words):
        for own, entry in as_object(project.model.get(f"{kind}s")).items():
            if not path and name in (own, f"{project.name}_{own}", as_object(entry).get("name")):
                path = (f"{kind}s", own, *(int(part) if part.isdecimal() else part for part in key.split(".") if part))
    path = path or next((tuple(word.split(".")) for word in words if word.partition(".")[0] in project.model), ())
    return replace(error, message=redacted_text(error.message), file=project.locate(*path) if path else None)

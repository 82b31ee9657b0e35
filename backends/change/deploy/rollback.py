"""Plans ``dnet-tui rollback``, which restores a stack's services to a revision that was saved by an earlier deploy."""

from __future__ import annotations

import asyncio
import copy
from collections.abc import Mapping
from dataclasses import replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, refuse
from backends.change.deploy.requests import StackRollback
from backends.change.diagnostic import DiagnosticLevel
from backends.change.predict.inspector import Inspector
from backends.change.request import render
from backends.change.service.images import check_images, warned
from backends.change.service.logins import has_login, registry_in
from backends.change.service.pinning import overruled_warnings, restored
from backends.change.service.stopping import is_job, stopped
from backends.change.stack.history import plan_revision
from backends.change.stack.order import HEALTHY, in_dependency_order
from backends.change.stack.reconcile import reconciled_spec
from backends.change.stack.revisions import Revision, StackState, differences, read_stack, references
from backends.change.steps import Compiled, Lookup, Recorder, list_objects, segment
from backends.model import Snapshot
from backends.model.spec import Spec, assign, ensure_dict, image_of, nested
from backends.util import quoting
from backends.util.wording import listing

_AUTH = "with-registry-auth"


def chosen_revision(state: StackState, number: str) -> Revision:
    """Returns the stack revision to roll back to.

    ``number`` is the revision number that the user typed. If it is empty, the newest revision that worked is chosen.
    That choice skips revisions that match the running services, unless the last deploy failed.

    Raises ``BadCommand`` if the revision does not exist or cannot be read.
    """
    if not state.revisions:
        if not state.services:
            raise refuse(f"Nothing found in stack: {state.name}", "STACK", "use the name of a stack")
        raise refuse(f"{state.name} has no revisions", "STACK", "dnet-tui records one with each deploy")
    lists = f"{quoting.command_line('dnet-tui revisions', state.name)} lists them"
    if not number:
        if (default := state.default_target()) is None:
            raise refuse(
                f"{state.name} has no earlier revision that worked", "REVISION", f"specify a revision number; {lists}"
            )
        return default
    revision = next((each for each in state.revisions if each.number == int(number)), None)
    if revision is None:
        kept = listing([str(each.number) for each in state.revisions], len(state.revisions))
        raise refuse(f"{state.name} has no revision {number}", "REVISION", f"choose from {kept}")
    if revision.problem:
        raise refuse(f"Revision {number} of {state.name} cannot be read: {revision.problem}", "REVISION", lists)
    return revision


async def with_revision(
    request: StackRollback, snapshot: Snapshot, engine: Lookup, env: CommandEnvironment
) -> tuple[StackRollback, Snapshot]:
    """Fills in the revision number of a ``dnet-tui rollback`` command, if the user omitted it.

    Repeating the command later then restores the same revision.
    """
    revision = request.revision or str(chosen_revision(await read_stack(engine, request.name), "").number)
    return replace(request, revision=revision), snapshot


async def rollback(request: StackRollback, recorder: Recorder, env: CommandEnvironment) -> None:
    """Queues the API requests that restore a stack's services to a saved revision.

    Jobs are treated differently than in a deploy. A job runs again only if its spec changes. Services that depend on a
    job do not wait for it to complete.
    """
    state = await read_stack(recorder.engine, request.name)
    revision = chosen_revision(state, request.revision)
    recorded = copy.deepcopy(revision.data.services)
    for name in sorted(recorded.keys() & state.services.keys()):
        running = state.services[name]["Spec"]
        recorder.warnings += overruled_warnings(running, recorded[name], f"revision {revision.number}")
        recorded[name] = restored(running, recorded[name])
    specs = {name: stopped(spec) if name in request.stopped else spec for name, spec in recorded.items()}
    await _resolve_references(recorder, revision, specs)
    for name in sorted(state.services.keys() - specs.keys()):
        recorder.write("DELETE", f"/services/{segment(state.services[name]['ID'])}")
    networks, last = _restore_networks(recorder, state, revision), state.last_deploy()
    for name, spec in specs.items():
        current = state.services.get(name)
        if current is not None and current["Spec"].get("Mode", {}).keys() != spec.get("Mode", {}).keys():
            recorder.write("DELETE", f"/services/{segment(current['ID'])}")  # the mode cannot be updated
            current = None
        headers = await _login(request, state, spec, nested(current, "Spec"), recorder, env)
        if current is None:
            recorder.write("POST", "/services/create", spec, headers, id_placeholder=f"new/services/{name}")
            continue
        before = current["Spec"]
        forces = nested(before, "TaskTemplate", "ForceUpdate")
        assign(
            ensure_dict(spec, "TaskTemplate"), "ForceUpdate", (forces or 0) + 1 if name in request.forced else forces
        )
        after = reconciled_spec(before, spec, networks, recorder.api_version)
        if after != before:
            recorder.update("service", current, after, name, None, headers, last.manual_changes(name, before, after))
        elif not is_job(before):
            recorder.unchanged.append(current["ID"])
    unpinned = {name: image_of(spec) for name, spec in specs.items() if "@" not in image_of(spec)}
    recorder.unverified += unpinned
    if unpinned:
        recorder.warnings.append(
            f"Revision {revision.number} has no digest for {listing(sorted({*unpinned.values()}))}: "
            "an image that was rebuilt under the same tag is not rolled back."
        )
    if differences(revision.data.services, state.specs) and (undoing := _undone_by(state, revision)):
        recorder.warnings.append(
            f"This restores the release that an earlier rollback undid: {undoing.data.user or 'someone'} rolled back "
            f"from it in revision {undoing.number}."
        )
    recorder.steps = in_dependency_order(recorder.steps, revision.data.depends_on, (HEALTHY,))
    number, data = revision.number, revision.data
    plan_revision(recorder, state, f"rollback to {number}", data.depends_on, data.declared, restores=number)


async def preflight(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Warns about images that a rollback needs but the nodes cannot get.

    Raises ``BadCommand`` if running tasks would stop for such an image, or a service would lose the login for it.
    """
    checked, problems = await check_images(compiled, inspector, restores=True, looks_up=True)
    if errors := [(name, each) for name, each in problems if each.severity is DiagnosticLevel.ERROR]:
        (name, first), forced = errors[0], compiled.request.with_flag("skip-checks")
        others = f" (and {listing([other for other, _ in errors[1:]])})" if errors[1:] else ""
        fix = f"{first.suggestion}. To roll back anyway, run {render(forced)}"
        raise refuse(f"The rollback is refused for {name}{others}: {first.message}", first.flag, fix)
    # A revision holds no image IDs, so the nodes cannot confirm that they run the revision's build.
    return replace(warned(checked, problems), unverified=compiled.unverified)


def _undone_by(state: StackState, target: Revision) -> Revision | None:
    """Returns the revision of the latest rollback that replaced the state saved in ``target``, if there is one."""
    same = {each.number for each in state.revisions if not differences(each.data.services, target.data.services)}
    later = (each for each in reversed(state.revisions) if each.number > target.number and each.number not in same)
    return next((each for each in later if each.data.restores and each.number - 1 in same), None)


async def _login(
    request: StackRollback,
    state: StackState,
    spec: Spec,
    before: Spec | None,
    recorder: Recorder,
    env: CommandEnvironment,
) -> dict[str, str] | None:
    """Returns the header with the user's registry login for a restored service, if it is to be sent.

    A service that is recreated or returns to another registry has lost its login. It gets the user's even without
    ``--with-registry-auth``, provided that the stack was deployed from that registry with the flag.
    """
    registry, is_asked = registry_in(spec), request.options.flag(_AUTH)
    commands = (
        each.data.command for each in state.revisions if registry in map(registry_in, each.data.services.values())
    )
    if not is_asked and (registry == registry_in(before) or not any(f"--{_AUTH}" in each.split() for each in commands)):
        return None
    try:
        headers = {"X-Registry-Auth": await asyncio.to_thread(env.credentials, image_of(spec))}
    except BadCommand:
        if is_asked:
            raise
        return None
    if not has_login(headers):
        return None
    if not is_asked:
        recorder.warnings.append(
            f"{spec['Name']} gets your login for {registry}, because it was deployed with --{_AUTH}."
        )
    return headers


async def _resolve_references(recorder: Recorder, revision: Revision, specs: Mapping[str, Spec]) -> None:
    """Updates the secret and config IDs in a saved revision's service specs, in place.

    A secret or config has a new ID if it was recreated after the revision was saved. The user is then warned that its
    content may differ. Raises ``BadCommand`` if a secret or config no longer exists.
    """
    ids = {
        (noun, item["Spec"]["Name"]): item["ID"]
        for noun in ("Secret", "Config")
        for item in await list_objects(recorder.engine, f"{noun.lower()}s")
    }
    for spec in specs.values():
        for noun, entry in references(spec):
            name, kind = entry.get(f"{noun}Name"), noun.lower()
            if (noun, name) not in ids:
                message = f"Revision {revision.number} needs the {kind} {name}, which has been removed"
                raise refuse(message, "REVISION", "create it again, or choose another revision")
            if ids[noun, name] != entry.get(f"{noun}ID"):
                entry[f"{noun}ID"] = ids[noun, name]
                recorder.warnings.append(f"The {kind} {name} has been recreated since; its content may differ.")


def _restore_networks(recorder: Recorder, state: StackState, revision: Revision) -> dict[str, str]:
    """Queues requests to recreate the stack networks that ``revision`` uses but that have since been removed.

    Returns ``{name: ID}`` for the swarm networks that already exist.
    """
    ids = {network["Name"]: network["Id"] for network in state.networks if network.get("Scope") == "swarm"}
    attached = (nested(spec, "TaskTemplate", "Networks") or () for spec in revision.data.services.values())
    existing = {*state.network_names.values(), *state.network_names}
    for name in sorted({each["Target"] for attachments in attached for each in attachments} - existing):
        if name not in revision.data.networks:
            message = f"Revision {revision.number} needs the external network {name}, which has been removed"
            raise refuse(message, "REVISION", "create it again, or choose another revision")
        recorder.write("POST", "/networks/create", revision.data.networks[name], id_placeholder=f"new/networks/{name}")
    return ids

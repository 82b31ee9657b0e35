"""Saves a stack's state as a new revision after each deploy, and removes the oldest revisions."""

from __future__ import annotations

import base64
from collections.abc import Collection, Container, Iterable, Mapping
from dataclasses import replace

from backends.change.cli.flag_error import refuse
from backends.change.effects import Action, PredictedEffect
from backends.change.stack.revisions import (
    KEPT,
    MAX_BYTES,
    Revision,
    RevisionData,
    RevisionStatus,
    StackState,
    config_spec,
    differences,
    encoded,
    read_stack,
    reference_key,
    references,
)
from backends.change.stack_change import DependsOn, StackChange
from backends.change.steps import ApiCall, Lookup, Recorder, query, segment
from backends.model import STACK_LABEL
from backends.model.own_configs import STATUS_LABEL
from backends.model.spec import Spec, as_object, nested
from backends.util.processes import operator
from backends.util.utf8 import as_utf8

#: The fields of a network that are needed to create it again. The swarm chooses the VXLAN ID.
_NETWORK_FIELDS = ("Name", "Driver", "Scope", "Internal", "Attachable", "EnableIPv6", "IPAM", "Labels")
_VXLAN_IDS = "com.docker.network.driver.overlay.vxlanid_list"


def declared_by(specs: Iterable[Spec]) -> dict[str, str]:
    """Returns a dict of the secrets and configs that are mounted by the services of a Compose file.

    Each key is the string ``"SERVICE TYPE MOUNT_PATH"``, and its value is the object's name. An example is ``{"shop_db
    secret /run/secrets/password": "shop_password"}``.

    Do not pass the specs of the running services: someone may have rotated their secrets by hand.
    """
    return {
        reference_key(spec["Name"], noun, entry): entry[f"{noun}Name"]
        for spec in specs
        for noun, entry in references(spec)
    }


def network_body(network: Spec) -> Spec:
    """Returns the request body that would create an inspected network again."""
    options = {key: text for key, text in as_object(network.get("Options")).items() if key != _VXLAN_IDS}
    return {key: network[key] for key in _NETWORK_FIELDS if network.get(key)} | {"Options": options}


def _data(
    state: StackState,
    action: str,
    command: str,
    depends_on: DependsOn,
    declared: Mapping[str, str],
    *,
    suspect: bool = False,
    restores: int = 0,
) -> bytes:
    networks = {
        network["Name"]: network_body(network)
        for network in state.networks
        if nested(network, "Labels", STACK_LABEL) == state.name
    }
    dependencies = {name: dict(conditions) for name, conditions in depends_on.items() if conditions}
    return encoded(
        RevisionData(
            user=operator(),
            action=action,
            restores=restores,
            command=as_utf8(command),  # it may name any local file
            suspect=suspect,
            services=state.specs,
            networks=networks,
            depends_on=dependencies,
            declared=dict(declared),
        )
    )


def without_revision(state: StackState) -> StackChange:
    """Returns the stack-level part of the plan for a command that saves no new revision, such as a restart.

    The stack is still locked while the command runs.
    """
    return StackChange(state.name, state.newest.id if state.newest else "", depends_on=state.data.depends_on)


def plan_revision(
    recorder: Recorder,
    state: StackState,
    action: str,
    depends_on: DependsOn,
    declared: Mapping[str, str],
    restores: int = 0,
) -> tuple[Revision, ...]:
    """Plans to save a stack's new state as a revision.

    The steps are added to the plan in ``recorder``. Call this after the command's own API requests have been added.

    If no revision holds the stack's current state, the plan saves that state too. The plan also removes the oldest
    revisions.

    Returns the existing revisions that will remain. Raises ``BadCommand`` if the new revision would be too large.
    """
    writes, specs = [step for step in recorder.steps if not step.reads], state.specs
    planned = {str(nested(step.body, "Name")): step.body for step in writes if step.parsed.collection == "services"}
    covered = {*recorder.unchanged, *(step.parsed.name for step in writes)}
    left_alone = {name for name, item in state.services.items() if item["ID"] not in covered}
    declared = _declared_except(left_alone, declared, state.data.declared)
    recorder.stack = replace(
        without_revision(state), action=action, restores=restores, depends_on=depends_on, declared=declared
    )
    if not writes and not _is_outdated(state, depends_on, declared):
        return state.revisions
    if len(encoded(RevisionData(services=specs | {name: as_object(b) for name, b in planned.items()}))) > MAX_BYTES:
        message = f"The service specs of {state.name} take more than {MAX_BYTES >> 10} KiB when compressed"
        raise refuse(message, "STACK", "put large values into configs, or split the stack")
    number, baseline = state.next_number, b""
    has_failed = state.newest is not None and state.newest.status == RevisionStatus.FAILED
    good = next((revision for revision in reversed(state.revisions) if revision.is_usable), None)
    same = (each for each in (good, state.newest) if each and specs and not differences(each.data.services, specs))
    undo, last_good = next((each.number for each in same), 0), good.number if good is not None else 0
    if writes and specs and not undo:
        cause = "changed by hand" if state.newest is not None else "before the first deploy"
        cause = "changed after a failure" if has_failed else cause
        suspect = has_failed or bool(restores)
        baseline = _data(state, cause, "", state.data.depends_on, state.data.declared, suspect=suspect)
        undo, last_good, number = number, last_good if suspect else number, number + 1
    new = {number - 1: RevisionStatus.BASELINE} if baseline else {}
    new[number] = RevisionStatus.UNCONFIRMED
    # A series of failed deploys must not push out the last revision that worked.
    deployed = next((each for each in reversed(state.revisions) if each.status == RevisionStatus.DEPLOYED), None)
    ranked = sorted(state.revisions, key=lambda each: (each is deployed, each is good, each.number))
    kept = ranked[len(new) - KEPT :]
    for each, status in new.items():
        spec = config_spec(state.name, each, status)
        effect = PredictedEffect(Action.CREATE, "config", spec["Name"], housekeeping=True)
        recorder.housekeeping.append(ApiCall("POST", "/configs/create", spec, effects=(effect,)))
    dropped = [revision for revision in state.revisions if revision not in kept]
    recorder.housekeeping += [removal("config", revision.id, revision.name) for revision in dropped]
    text = f"records revision {number}" if writes else f"records the running services as revision {number}"
    text += f", and the current state as revision {undo}" if baseline else ""
    text += f"; removes revision {', '.join(str(revision.number) for revision in dropped)}" if dropped else ""
    recorder.stack = replace(
        recorder.stack, number=number, baseline=baseline, undo=undo, last_good=last_good, facts=(("history", text),)
    )
    return tuple(kept)


def _declared_except(services: Container[str], new: Mapping[str, str], old: Mapping[str, str]) -> dict[str, str]:
    """Returns the secrets and configs that a stack's services mount after a deploy that skipped some services.

    ``services`` holds the names of the skipped services. They keep their entries from ``old``, the map from before the
    deploy. All other services get their entries from ``new``. Both maps have the format that ``declared_by`` returns.
    """
    kept = {key: name for key, name in old.items() if key.partition(" ")[0] in services}
    return {key: name for key, name in new.items() if key.partition(" ")[0] not in services} | kept


def _is_outdated(state: StackState, depends_on: DependsOn, declared: Mapping[str, str]) -> bool:
    """Returns whether a stack's state must be saved as a new revision, although a command changes none of its services.

    A new revision is needed in these cases:

    - The stack has services, but no revision yet.
    - The stack has services, and its newest revision is marked as failed.
    - The running services differ from the newest revision.
    - The service dependencies (``depends_on``) differ from those in the newest revision.
    - The names of the secrets and configs (``declared``) differ from those in the newest revision.
    """
    if state.newest is None or state.newest.status == RevisionStatus.FAILED:
        return bool(state.services)
    dependencies = {name: conditions for name, conditions in depends_on.items() if conditions}
    return state.drift != () or (state.data.depends_on, state.data.declared) != (dependencies, declared)


def removal(kind: str, id: str, name: str) -> ApiCall:
    """Returns the API request that deletes an obsolete secret or config as clean-up after a deploy."""
    effect = PredictedEffect(Action.REMOVE, kind, name, id, housekeeping=True)
    return ApiCall("DELETE", f"/{kind}s/{segment(id)}", missing_ok=True, effects=(effect,))


async def _write(engine: Lookup, stack: str, number: int, status: RevisionStatus, data: bytes) -> str:
    """Creates the swarm config that stores one revision of a stack, and returns its ID. Raises ``BackendError``."""
    body = config_spec(stack, number, status) | {"Data": base64.b64encode(data).decode()}
    return str(nested(await engine.call("POST", "/configs/create", body=body), "ID"))


async def record_baseline(engine: Lookup, change: StackChange, *, after_crash: bool) -> None:
    """Saves a stack's state before a change, if that is needed. Raises ``BackendError``.

    The state that an interrupted change left (``after_crash``) is marked as possibly broken. A stop or restart saves it
    too, because it has removed the abandoned lock, which was the only sign of the interruption.
    """
    if change.baseline and not after_crash:
        await _write(engine, change.name, change.undo, RevisionStatus.BASELINE, change.baseline)
    elif after_crash and (change.baseline or not change.number):
        state = await read_stack(engine, change.name)
        data = _data(
            state, "left by an interrupted change", "", state.data.depends_on, state.data.declared, suspect=True
        )
        if change.baseline or (state.services and state.drift != () and len(data) <= MAX_BYTES):
            await _write(engine, change.name, state.next_number, RevisionStatus.BASELINE, data)


async def record(engine: Lookup, change: StackChange, command: str, unsent: Collection[str] | None) -> str:
    """Saves a stack's state as a new revision after a change, such as a deploy.

    ``unsent`` is ``None`` if all of the change's API requests were sent. Otherwise it holds the names of the services
    that were not updated, and the revision is marked as failed.

    Returns the ID of the swarm config that stores the revision. Raises ``BackendError``.
    """
    state = await read_stack(engine, change.name, None if unsent else ())
    declared = _declared_except(unsent or (), change.declared, state.data.declared)
    data = _data(state, change.action, command, change.depends_on, declared, restores=change.restores)
    status = RevisionStatus.UNCONFIRMED if unsent is None else RevisionStatus.FAILED
    return await _write(engine, change.name, change.number, status, data)


async def set_status(engine: Lookup, id: str, status: RevisionStatus) -> None:
    """Sets the status label, such as ``deployed`` or ``failed``, on the swarm config that stores a stack revision.

    Raises ``BackendError``.
    """
    config = as_object(await engine.call("GET", f"/configs/{segment(id)}"))
    spec = {**config["Spec"], "Labels": {**config["Spec"]["Labels"], STATUS_LABEL: status.value}}
    await engine.call(
        "POST", f"/configs/{segment(id)}/update{query(version=str(config['Version']['Index']))}", body=spec
    )

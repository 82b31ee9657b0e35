"""Explains that a service runs without its data. The service itself may be healthy."""

from __future__ import annotations

from collections.abc import Iterator

from backends.change.service.pinning import constraint_for
from backends.change.service.returning import accept_commands, return_commands
from backends.diagnosis.faults.lasting import overwrite_notes
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.why.causes import ServiceCause
from backends.diagnosis.why.diagnosis import Diagnosis, Explanation, joined_advice
from backends.model import Snapshot
from backends.model.storage import DISPOSABLE_LABEL, SHARED_LABEL
from backends.state.constraints import compose_line
from backends.state.data.problems import DataProblem
from backends.state.data.stores import is_pinned_to
from backends.state.deploy_tools import managed_by
from backends.util.wording import duration, listing


def diagnose_data(problem: DataProblem, snapshot: Snapshot, now: float) -> Diagnosis:
    service, fix = problem.service, _fix(problem, snapshot)
    if notes := overwrite_notes(fix, snapshot):
        fix = fix.warned(" ".join((fix.warning, *notes)))
    cause = ServiceCause.DATA_LEFT_BEHIND if problem.strays else ServiceCause.VOLUME_SPLIT
    advice, evidence = joined_advice(*_advice(problem, fix, snapshot)), tuple(_evidence(problem, snapshot, now))
    is_confirmed = problem.is_certain or not problem.strays
    explanation = Explanation(cause, problem.sentence(snapshot), evidence, fix, advice, is_confirmed)
    unseen = {c.node_id for data in problem.stores for c in data.copies if not c.exists}
    unchecked = [f"Whether the data still exists on {listing(sorted(map(snapshot.node_name, unseen)))}."] * bool(unseen)
    unchecked += (f"Whether {data.name} is on shared storage." for data in problem.stores if data.sharing == "unknown")
    return Diagnosis(
        service.key,
        service.name,
        problem.state,
        cause.spec.stage,
        explanation,
        unchecked=(*unchecked,),
        accept=_accept(problem, snapshot),
        version=service.version,
    )


def _is_returning(problem: DataProblem, snapshot: Snapshot) -> bool:
    return all(is_pinned_to(problem.service, stray.home, snapshot) for stray in problem.strays)


def _fix(problem: DataProblem, snapshot: Snapshot) -> Fix:
    if _is_returning(problem, snapshot) or not (commands := return_commands(problem, snapshot)):
        return NO_FIX
    stray = problem.strays[0]
    home = snapshot.nodes[stray.home]
    warning = f"The copies on {home.name} and {snapshot.node_name(stray.use.node_id)} are not merged."
    if not stray.witnessed:
        warning += f" Look at both copies first: the one on {home.name} is only known to be older."
    if home.state != "ready":
        warning += f" {home.name} is {home.state}, so the service stops until that node is back."
    fix = Fix.chain(*map(Fix.quoted, (FixEffect.SWARM, FixEffect.REPLACE_TASKS), commands, strict=False)).warned(
        warning
    )
    unread = {id for data in problem.stores for id in data.unknown}
    if stray.witnessed or not unread:
        return fix
    names = listing(sorted(map(snapshot.node_name, unread)), 3)
    return fix.only_after(f"First make sure that {home.name} has the data, and not {names}.")


def _accept(problem: DataProblem, snapshot: Snapshot) -> Fix:
    if problem.strays and _is_returning(problem, snapshot):
        return NO_FIX  # the pin would take it off the accepted copy
    homes = listing(sorted({snapshot.node_name(stray.home) for stray in problem.strays}))
    outcome = f"The data on {homes} stays there as an old copy" if problem.strays else "The copies stay separate"
    fix = Fix.chain(*(Fix.quoted(FixEffect.SWARM, command) for command in accept_commands(problem, snapshot)))
    return fix.warned(f"{outcome}. Nothing is merged or deleted, and the problem is no longer reported.")


def _advice(problem: DataProblem, fix: Fix, snapshot: Snapshot) -> Iterator[str]:
    if not problem.strays:
        yield "Constrain these services to the node with the copy that you need, or use shared storage."
    elif _is_returning(problem, snapshot):
        yield f"It is already pinned, and returns once {snapshot.node_name(problem.strays[0].home)} can run its task."
    elif fix.withheld:
        yield fix.warning
    elif not fix:
        yield "No constraint can bring each replica to its data. Use one pinned service per replica, or shared storage."
    else:
        home, here = snapshot.nodes[problem.strays[0].home], snapshot.node_name(problem.strays[0].use.node_id)
        yield f"The fix returns {problem.service.name} to {home.name}, and pins it there."
        yield f"The node label marks that copy as the current one. What was written on {here} stays on that node."
        if problem.service.stack and managed_by(problem.service, snapshot) is None:
            pin = constraint_for(home, snapshot)
            yield f"docker stack deploy drops the pin, unless the file has {compose_line(pin)}."
    if unknown := [data.name for data in problem.stores if data.sharing == "unknown"]:
        yield f"If the storage is shared, give the service the label {SHARED_LABEL}={','.join(unknown)}."
    else:
        yield f"If you can afford to lose this data, give the service the label {DISPOSABLE_LABEL}=true."
    kept = "the new copy" if problem.strays else "separate copies"
    yield f"To keep {kept}: {'; '.join(accept_commands(problem, snapshot))}"


def _evidence(problem: DataProblem, snapshot: Snapshot, now: float) -> Iterator[str]:
    for data in problem.stores:
        for copy in data.copies:
            text = f"{data.name} on {snapshot.node_name(copy.node_id)}: {data.state_of(copy)}"
            if use := copy.last_use:
                text += f" by {use.name}" if use.end is None else f", used by {use.name} {duration(now - use.end)} ago"
            yield text

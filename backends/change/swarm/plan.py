"""Describes what ``docker swarm`` commands will do, and checks that a manager can leave safely.

Leaving is safe if the swarm keeps its quorum.
"""

from __future__ import annotations

from backends.change.cli.flags import OptionSet
from backends.change.node.plan import leader_warning, quorum_refusal
from backends.change.plan_summary import PlanRefusal, PlanSummary, Undo
from backends.change.predict.drain import drain
from backends.change.predict.quorum import leaving
from backends.change.request import Request
from backends.change.steps import Compiled
from backends.change.swarm.requests import (
    SwarmCa,
    SwarmInit,
    SwarmJoin,
    SwarmJoinToken,
    SwarmLeave,
    SwarmUnlockKey,
    SwarmUpdate,
)
from backends.model import Snapshot
from backends.util.wording import listing, plural


def leave(request: SwarmLeave, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    node = snapshot.nodes.get(snapshot.node_id)
    lines = ["Tasks on this node stop; its overlay networks are removed."]
    effects = drain([node] if node else [], snapshot, compiled, leave=True)
    moved = effects if effects.moved else None
    if moved is not None:
        lines.append(moved.message if compiled else moved.forecast)
    cautions, asides = (tuple(moved.warnings()), moved.asides) if moved is not None else (effects.lost_routes, ())
    if not snapshot.is_manager or node is None:
        return PlanSummary("Leave the swarm", tuple(lines), drain=moved, cautions=cautions, asides=asides)
    change = leaving([node], snapshot)
    lines.append(change.message)
    refusal = quorum_refusal(change)
    if change.after.managers == 0:
        message = "This is the last manager: services, networks, configs, secrets and tokens of the swarm are lost."
        lines.append(message)
        refusal, moved, cautions = PlanRefusal(message, change.alternatives), None, ()
    else:
        lines.append("It stays in the manager list as unreachable: demote it first so it no longer counts for quorum.")
        cautions = (*leader_warning([node], change), *cautions)
    return PlanSummary(
        "Leave the swarm as a manager",
        tuple(lines),
        refusal=refusal,
        quorum=change,
        cautions=cautions,
        drain=moved,
        asides=(*asides, change.message, *([refusal.message] if refusal else ())),
    )


_AUTOLOCK = "A manager that restarts asks for the unlock key: without it the swarm is lost."
#: The texts for each ``--rotate`` command: (summary, (label, text) of an extra row in the preview).
_TOKEN = (
    "Creates a new token; the old token stops working at once.",
    ("revokes", "join commands with the old token in scripts and notes, and joins in progress"),
)
_KEY = (
    "Creates a new key; managers adopt it within minutes.",
    ("keep", "the old key too: a manager that restarts before it gets the new key needs the old one"),
)
_AUTHORITY = (
    "Issues a new certificate to every node in turn; everything keeps running.",
    ("revokes", "the worker and manager join tokens: they change with the CA"),
)


def join(request: SwarmJoin, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    return PlanSummary(f"Join the swarm at {request.remote}", ("The token determines the role: worker or manager.",))


def join_token(request: SwarmJoinToken, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    if request.options.flag("rotate"):
        return _rotation_summary(f"the {request.role} token", _TOKEN, snapshot)
    return PlanSummary(f"Show the {request.role} join token", ())


def unlock_key(request: SwarmUnlockKey, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    if request.options.flag("rotate"):
        return _rotation_summary("the unlock key", _KEY, snapshot)
    return PlanSummary("Show the unlock key", ())


def ca(request: SwarmCa, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    if request.options.flag("rotate"):
        return _rotation_summary("the certificate authority", _AUTHORITY, snapshot)
    return PlanSummary("Show the root certificate", ())


def _rotation_summary(title: str, texts: tuple[str, tuple[str, str]], snapshot: Snapshot) -> PlanSummary:
    count = len(snapshot.nodes)
    stays = f"all {plural(count, 'node')}" if count != 1 else "the node"
    facts = [("stays", f"{stays}: tasks and networks do not change"), texts[1]]
    not_ready = sorted(node.name for node in snapshot.nodes.values() if node.state != "ready")
    cautions = []
    if texts is _AUTHORITY and not_ready:
        cautions.append(
            f"{listing(not_ready, 3)} must be up again to get a new certificate: "
            "the rotation ends when all nodes have one."
        )
    return PlanSummary(f"Rotate {title}", (texts[0],), facts=tuple(facts), cautions=tuple(cautions), action="Rotate")


def update(request: SwarmUpdate, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    options = request.options
    was = snapshot.swarm is not None and snapshot.swarm.autolock
    if "autolock" not in options or options.flag("autolock") is was:
        return PlanSummary("Update the swarm", ("Changes settings of the managers; no task restarts.",))
    if options.flag("autolock"):
        facts = (("key", "shown by :tokens and by docker swarm unlock-key: do not store it on a manager"),)
        return PlanSummary("Turn autolock on", (_AUTOLOCK,), facts=facts)
    return PlanSummary("Turn autolock off", ("Managers no longer need the unlock key after a restart.",))


def forces_new_cluster(request: SwarmInit) -> bool:
    return request.options.flag("force-new-cluster")


def undo_init(request: SwarmInit, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Returns the ``swarm leave --force`` command that undoes ``swarm init``.

    For ``swarm init --force-new-cluster``, returns only a note that it cannot be undone.
    """
    if forces_new_cluster(request):
        return Undo.impossible("the other managers have to join again")
    return Undo(SwarmLeave(options=OptionSet.of(SwarmLeave.flags, {"force": ["true"]})))


def init(request: SwarmInit, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    if forces_new_cluster(request):
        return _force_new_cluster(snapshot)
    lines = ("This node becomes the first manager.", "An odd number of managers, 3 or more, tolerates a failure.")
    return PlanSummary("Initialize a swarm", (*lines, _AUTOLOCK) if request.options.flag("autolock") else lines)


def _force_new_cluster(snapshot: Snapshot) -> PlanSummary:
    others = sorted(n.name for n in snapshot.nodes.values() if n.manager is not None and n.id != snapshot.node_id)
    main = (
        "This node becomes the only manager of the swarm.",
        "It keeps its last known services, networks, configs, secrets, labels and tokens. Tasks keep running.",
    )
    losses = ["Changes that only the other managers received are lost."]
    if others:
        losses.append(f"{listing(others)} {'are' if others[1:] else 'is'} permanently dropped from the managers.")
    cautions = ["If the other managers can still be started, start them instead: then nothing is lost."]
    then = (
        "to add a former manager again: run docker swarm leave --force on that machine and docker node rm on this "
        "manager, then enter :join HOST manager"
    )
    facts = (
        ("others", then),
        ("workers", "reconnect to this manager automatically"),
        ("managers", "3 managers are needed to tolerate one failure"),
    )
    title = "Force a new cluster"
    return PlanSummary(title, main, cautions=tuple(cautions), facts=facts, action=title, losses=tuple(losses))


def undo_rotation(request: Request, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Returns a note that rotating a join token, the unlock key or the swarm's CA cannot be undone.

    Without ``--rotate``, the command changes nothing and there is no note.
    """
    return Undo.impossible("the engine cannot restore the old value") if request.options.flag("rotate") else Undo()

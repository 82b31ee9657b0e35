"""Plans of ``docker swarm``, with the quorum guard."""

from __future__ import annotations

from backends.change.cli.flags import OptionSet
from backends.change.node.drain import drain
from backends.change.node.plan import fatal, led
from backends.change.node.quorum import leaving
from backends.change.request import Request
from backends.change.steps import Compiled
from backends.change.story import PlanRefusal, Story, Undo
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
from backends.state.wording import listing, plural


def leave(request: SwarmLeave, snapshot: Snapshot, compiled: Compiled | None = None) -> Story:
    """``swarm leave``."""
    node = snapshot.nodes.get(snapshot.node_id)
    lines = ["Tasks on this node stop; its overlay networks are removed."]
    effects = drain([node], snapshot) if node is not None else None
    moved = effects if effects is not None and effects.moved else None
    if moved is not None:
        lines.append(moved.sentence)
    know = tuple(moved.know()) if moved is not None else ()
    if not snapshot.is_manager or node is None:
        return Story("Leave the swarm", tuple(lines), drain=moved, know=know)
    change = leaving([node], snapshot)
    lines.append(change.sentence)
    refusal = fatal(change)
    if change.after.managers == 0:
        sentence = "This is the last manager: services, networks, configs, secrets and tokens of the swarm are lost."
        lines.append(sentence)
        refusal, moved, know = PlanRefusal(sentence, change.ways), None, ()
    else:
        lines.append("It stays in the list of managers as unreachable: demote it first to keep the count right.")
        know = (*led([node], change), *know)
    return Story(
        "Leave the swarm as a manager",
        tuple(lines),
        refusal=refusal,
        quorum=change,
        know=know,
        drain=moved,
    )


#: Rotations: (sentence, fact in the plan).
_TOKEN = (
    "Creates a new one; the old one stops working at once.",
    ("ends", "lines with the old token in scripts and notes, and attempts to join that are under way"),
)
_KEY = (
    "Creates a new one; managers adopt it within minutes.",
    ("keep", "both: a manager that restarts before it has heard of it asks for the old one"),
)
_AUTHORITY = (
    "Gives every node a new certificate, one after the other; everything keeps running.",
    ("ends", "both join tokens: they name the authority"),
)


def join(request: SwarmJoin, snapshot: Snapshot, compiled: Compiled | None = None) -> Story:
    """``swarm join``."""
    return Story(f"Join the swarm at {request.remote}", ("The token decides: worker or manager.",))


def join_token(request: SwarmJoinToken, snapshot: Snapshot, compiled: Compiled | None = None) -> Story:
    """``swarm join-token``."""
    if request.options.flag("rotate"):
        return _rotated(f"the {request.role} token", _TOKEN, snapshot)
    return _shown(f"the {request.role} join token")


def unlock_key(request: SwarmUnlockKey, snapshot: Snapshot, compiled: Compiled | None = None) -> Story:
    """``swarm unlock-key``."""
    return _rotated("the unlock key", _KEY, snapshot) if request.options.flag("rotate") else _shown("the unlock key")


def ca(request: SwarmCa, snapshot: Snapshot, compiled: Compiled | None = None) -> Story:
    """``swarm ca``."""
    if request.options.flag("rotate"):
        return _rotated("the certificate authority", _AUTHORITY, snapshot)
    return _shown("the root certificate")


def _shown(what: str) -> Story:
    return Story(f"Show {what}", ())


def _rotated(title: str, told: tuple[str, tuple[str, str]], snapshot: Snapshot) -> Story:
    count = len(snapshot.nodes)
    stays = f"all {plural(count, 'node')}" if count != 1 else "the node"
    facts = [("stays", f"{stays}: tasks and networks do not change"), told[1]]
    away = sorted(node.name for node in snapshot.nodes.values() if node.state != "ready")
    know = []
    if told is _AUTHORITY and away:
        know.append(
            f"{listing(away, 3)} would get a new certificate only once back: the rotation ends when all nodes have one."
        )
    return Story(f"Rotate {title}", (told[0],), facts=tuple(facts), know=tuple(know))


def update(request: SwarmUpdate, snapshot: Snapshot, compiled: Compiled | None = None) -> Story:
    """``swarm update``."""
    options = request.options
    was = snapshot.swarm is not None and snapshot.swarm.autolock
    if "autolock" not in options or options.flag("autolock") is was:
        return Story("Update the swarm", ("Changes settings of the managers; no task restarts.",))
    if options.flag("autolock"):
        facts = (("key", "shown by :tokens and by docker swarm unlock-key: keep it where managers are not"),)
        return Story("Turn autolock on", _autolock(True), facts=facts)
    return Story("Turn autolock off", ("Managers restart without the unlock key again.",))


def is_alone(request: SwarmInit) -> bool:
    """Tells whether a manager goes on without the others."""
    return request.options.flag("force-new-cluster")


def undo_init(request: SwarmInit, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Leaves the new swarm; managers that were cut off do not come back into it."""
    if is_alone(request):
        return Undo(note="none: the other managers have to join again")
    return Undo(SwarmLeave(options=OptionSet.of(SwarmLeave.flags, {"force": ["true"]})))


def init(request: SwarmInit, snapshot: Snapshot, compiled: Compiled | None = None) -> Story:
    """``swarm init``."""
    if is_alone(request):
        return _alone(snapshot)
    lines = ("This node becomes the first manager.", "An odd number of managers, 3 or more, tolerates a failure.")
    return Story("Start a swarm", (*lines, *_autolock(request.options.flag("autolock"))))


def _alone(snapshot: Snapshot) -> Story:
    """A manager that goes on without the others."""
    others = sorted(n.name for n in snapshot.nodes.values() if n.manager is not None and n.id != snapshot.node_id)
    lines = [
        "This node becomes the only manager of the swarm, and decides alone from then on.",
        "It keeps services, networks, configs, secrets, labels and tokens as it last knew them. Tasks keep running.",
        "Changes that only the other managers had heard of are lost.",
    ]
    if others:
        lines.append(f"{listing(others)} {'is' if len(others) == 1 else 'are'} cut off for good.")
    know = ["If the other managers can still be started, start them instead: then nothing is lost."]
    then = "docker swarm leave --force there, docker node rm here, then :join HOST manager"
    facts = (
        ("others", then),
        ("workers", "find this manager by themselves"),
        ("managers", "3 tolerate a failure of one"),
    )
    return Story("Go on with this manager alone", tuple(lines), know=tuple(know), facts=facts)


def _autolock(on: bool) -> tuple[str, ...]:
    return ("A manager that restarts asks for the unlock key: without it the swarm is lost.",) if on else ()


def undo_rotation(request: Request, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Nothing takes a rotation back."""
    return Undo(note="none: the engine does not reveal the previous one") if request.options.flag("rotate") else Undo()

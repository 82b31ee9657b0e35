"""Says in plain words what the events of an activity show."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from msgspec import Struct

from backends.model import Event, Snapshot
from backends.model.relay import EXEC_SHELL_SCRIPT
from backends.state.activity.fold import STEPS, UNHEALTHY, Activity, run_of, slot_of
from backends.state.exits import keeps_running
from backends.state.health_checks import has_health_check
from backends.state.secrets import service_id_of, service_secrets
from backends.util.wording import image_change, listing, plural, short_digests

_RESULTS = {
    "unhealthy": "failed its health check",
    "oom": "ran out of memory",
    "stopped": "was stopped",
    "rejected": "could not start",
    "orphaned": "was orphaned",
}
_PARTICIPLES = {"destroy": "removed", "tag": "tagged", "untag": "untagged", "commit": "committed"}
_PARTICIPLES |= {"stop": "stopped", "shutdown": "shut down", "down": "marked down"}
_PHRASES = {
    UNHEALTHY: "became unhealthy",
    "health_status: healthy": "became healthy",
    "oom": "ran out of memory",
    "pending": "cannot be scheduled",
    "kill": "was sent a signal",
    "extract-to-dir": "received files",
}
_ROLLOUTS = {
    "updating": "began updating",
    "completed": "was updated",
    "paused": "paused its update",
    "rollback_started": "began rolling back",
    "rollback_completed": "was rolled back",
    "rollback_paused": "paused its rollback",
}
_NODES = {
    "down": "went down",
    "ready": "is ready",
    "drain": "was drained",
    "pause": "was paused",
    "active": "was activated",
}


class Sentence(Struct, frozen=True):
    name: str
    what: str
    severity: str = ""
    detail: str = ""
    node: str = ""


def _name(event: Event, snapshot: Snapshot) -> str:
    if event.type in ("container", "task") and service_id_of(event):
        service = snapshot.services.get(service_id_of(event))
        name = service.name if service else event.attributes.get("com.docker.swarm.service.name")
        return ".".join(filter(None, (name or event.name.rsplit(".", 1)[0], slot_of(event))))
    return short_digests(event.name or event.id) or f"{event.type}s"


def _done(action: str) -> str:
    return _PARTICIPLES.get(action) or f"{action.removesuffix('e')}ed"


def _times(count: int) -> str:
    return f", {count} times" if count > 1 else ""


def _tasks(events: Sequence[Event], started: str = "started") -> list[str]:
    counts = Counter(step for step, _ in {(STEPS.get(event.action), run_of(event)) for event in events})
    steps = (("up", started), ("end", "stopped"))
    return [f"{plural(counts[step], 'task')} {word}" for step, word in steps if counts[step]]


def _life(activity: Activity) -> tuple[str, str]:
    result, ends, is_task = activity.result, activity.ends, bool(service_id_of(activity.lead))
    removed = " and was removed" if not is_task and activity.events[-1].action == "destroy" else ""
    if not ends:
        return ("started", "ok") if activity.is_up else ("was created", "chg")
    what = f"exited with code {result}" if isinstance(result, int) else _RESULTS.get(result, result)
    if result == "stopped" and {e.attributes.get("signal") for e in activity.events if e.action == "kill"} == {"9"}:
        what = "was killed"
    severity = "" if result in (0, "stopped") else "err"
    if not activity.is_up:
        ran = "ran, " if not is_task and ends == 1 and activity.events[0].action == "create" else ""
        return f"{ran}{what}{_times(ends)}{removed}", severity
    if result == "stopped":
        return "was restarted", "chg"
    if result == "rejected":
        return f"started after {plural(ends, 'failed attempt')}", "ok"
    return f"{what}, restarted {ends} times" if ends > 1 else f"{what} and was restarted", severity or "warn"


def _change(events: Sequence[Event], stack: str, snapshot: Snapshot) -> Sentence:
    own = [event for event in events if event.scope == "swarm" and event.type != "task"] or events
    objects = {event.id: event for event in reversed(own) if event.type != "stack"}
    states = {event.id: event for event in own if "updatestate.new" in event.attributes}.values()
    state = max(states, key=lambda event: ("ok", "chg", "warn", "err").index(event.severity or "chg"), default=None)
    rollout = _ROLLOUTS.get(state.attributes["updatestate.new"], "") if state else ""
    # Only as progress: the tasks of a past change on unconnected nodes have no events.
    first, details = own[0], _tasks(events) if state and state.severity == "chg" else []
    severity = state.severity if state else first.severity
    revisions = [event.text for event in own if event.type == "stack"][-1:]
    if revisions and not objects:  # possibly a baseline: the event has no labels that would tell
        return Sentence(stack, f"had {revisions[0]}", severity)
    if len(objects) > 1 or revisions:
        counts = Counter((e.type, e.action) for e in sorted(objects.values(), key=lambda e: e.type != "service"))
        parts = [f"{plural(count, kind)} {_done(action)}" for (kind, action), count in counts.items()]
        what = "was deployed" if revisions else "had " + listing(parts)
        if state and severity != "ok":
            what += f"; {state.name.removeprefix(f'{stack}_')} {rollout}"
        return Sentence(stack, what, severity, ", ".join((*(parts if revisions else ()), *details, *revisions)))
    values, what = first.attributes, f"{first.type} was {_done(first.action)}"
    if "replicas.new" in values:
        scale = f"scaled from {values.get('replicas.old', '?')} to {values['replicas.new']}"
        what, details = f"was {scale}", [scale, *details] if rollout else details
    service = snapshot.services.get(first.id)
    if service and service.last_changed and first.time - 0.1 <= (service.updated or 0) <= own[-1].time + 0.1:
        details.insert(0, ", ".join(service.last_changed))
    if "image.new" in values:
        images = values.get("image.old", ""), values["image.new"]
        old, new = (image.rpartition("/")[2] for image in images)
        details.insert(0, image_change(old, new) if old != new else image_change(*images))
    return Sentence(first.name, rollout or what, severity, ", ".join(details))


def sentence(activity: Activity, snapshot: Snapshot) -> Sentence:
    lead, events = activity.lead, activity.events
    if activity.topic == "change":
        return _change(events, activity.stack, snapshot)
    if activity.topic == "exec":
        lead = events[0]
    name, severity, node = _name(lead, snapshot), lead.severity, lead.node_id and snapshot.node_name(lead.node_id)
    detail = lead.text and service_secrets(lead, snapshot).message(lead.text)
    if activity.topic == "node":
        phrases = (
            _NODES.get(e.attributes.get("state.new") or e.attributes.get("availability.new", ""), e.text)
            for e in events
            if e.type == "node"
        )
        what = ", ".join(phrase or "was removed" for phrase in phrases)
        return Sentence(name, what, severity, ", ".join(_tasks(events, "replaced")))
    if activity.topic == "life":
        service = snapshot.services.get(service_id_of(lead))
        what, severity = _life(activity)
        detail = detail if activity.result in ("failed", "rejected") and not activity.is_up else ""
        if activity.result == 0 and service:
            severity = "warn" if keeps_running(service) else ""
            # A task's status names a failed health check only if the exit code is not 0.
            if has_health_check(service) and all(event.action != "die" for event in events):
                detail = "its health check may have stopped it"
        # A replacement may run on another node.
        nodes = {event.node_id for event in events if STEPS.get(event.action) == "end"} - {""}
        node = plural(len(nodes), "node") if len(nodes) > 1 else snapshot.node_name(*nodes) if nodes else node
    elif activity.topic == "exec":
        code = events[-1].attributes.get("exitCode", "0")
        what = "ran a command" + _times(len({event.attributes.get("execID") for event in events}))
        detail = detail if code == "0" else f"{detail} (exit {code})"
        if lead.action == f"exec_start: sh -c {EXEC_SHELL_SCRIPT}":
            what, detail = "had a shell opened", ""
    elif not lead.type or lead.is_marker:
        return Sentence(node, f"was reconnected {detail}" if lead.action == "back" else detail, severity)
    elif lead.action in _PHRASES:
        what, detail = _PHRASES[lead.action], detail if lead.action in ("kill", "pending", "extract-to-dir") else ""
    elif lead.action == "prune":
        name, what = ("build cache", "was pruned") if lead.type == "builder" else (name, "were pruned")
    else:
        others = len({event.id for event in events if event.action == lead.action}) - 1
        what = f"{lead.type} was {_done(lead.action)}" + (f", and {others} more" if others else "")
    return Sentence(name, what, severity, detail, node)

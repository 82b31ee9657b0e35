"""Pure functions that give Docker events a severity and a readable description.

The attributes of node and service update events are defined in moby's ``daemon/events.go`` (``logNodeEvent``,
``logServiceEvent``).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Protocol

from msgspec.structs import replace

from backends.model import Container, Event, EventSource, Snapshot
from backends.util.wording import exit_text, image_change, short_image


class ContainerLookup(Protocol):
    """Any object with a ``containers`` mapping, such as a snapshot; used to look up an event's container."""

    @property
    def containers(self) -> Mapping[str, Container]:
        """The known containers, by ID."""


_Description = tuple[str, str]
"""An event's severity and readable text."""

_ENGINE = EventSource.ENGINE
_SIGNALS = {
    "1": "SIGHUP",
    "2": "SIGINT",
    "3": "SIGQUIT",
    "6": "SIGABRT",
    "9": "SIGKILL",
    "10": "SIGUSR1",
    "12": "SIGUSR2",
    "15": "SIGTERM",
    "28": "SIGWINCH",
}
_GOOD = frozenset({"running", "complete", "ready", "reachable", "active", "completed", "healthy"})
_BAD = frozenset({"failed", "rejected", "down", "unreachable"})
_UNCERTAIN = frozenset({"unknown", "disconnected"})
_SEVERITY_ORDER = ("", "ok", "chg", "warn", "err")


def describe(event: Event, lookup: ContainerLookup, ahead: float = 0.0) -> Event:
    """Returns a Docker event with a severity and a readable text added, such as ``healthy → unhealthy``.

    An event that already has a text keeps it. ``ahead`` is how many seconds the engine's clock is ahead of this
    machine's clock; it is stored in the event.
    """
    describer = _DESCRIBERS.get(event.type) if event.source is _ENGINE and not event.text else None
    level, text = describer(event, lookup) if describer is not None else ("", "")
    if not level and not text:
        return replace(event, ahead=ahead) if ahead else event
    return replace(event, severity=level, text=text, ahead=ahead or event.ahead)


def base_action(event: Event) -> str:
    """Returns a Docker event's action without its arguments: ``exec_create`` for ``exec_create: sh``."""
    return event.action.partition(":")[0]


def exit_code(event: Event) -> int | None:
    """Returns the exit code in a ``die`` event; ``None`` if it is missing or invalid."""
    code = event.attributes.get("exitCode", "")
    return int(code) if code.isascii() and code.removeprefix("-").isdigit() and len(code) < 12 else None


def _container(event: Event, lookup: ContainerLookup) -> _Description:
    action, _, rest = event.action.partition(":")
    attributes = event.attributes
    match action:
        case "exec_create" | "exec_start":
            return "", rest.strip()
        case "exec_die":
            code = attributes.get("exitCode", "")
            return "", f"exit {code}" if code else ""
        case "start" | "unpause" | "restart":
            return "ok", ""
        case "create":
            return "chg", short_image(attributes.get("image", ""))
        case "die":
            if (number := exit_code(event)) is None:
                return "", ""
            # 137 (SIGKILL) and 143 (SIGTERM) are the normal exit codes after ``docker stop``.
            return "" if number in (0, 137, 143) else "err", exit_text(number)
        case "kill":
            signal = attributes.get("signal", "")
            return "", _SIGNALS.get(signal, f"signal {signal}" if signal else "")
        case "oom":
            return "err", "out of memory"
        case "health_status":
            new = rest.strip()
            before = lookup.containers.get(event.id)
            old = before.health if before is not None else ""
            level = {"healthy": "ok", "unhealthy": "err"}.get(new, "chg")
            return level, f"{old} → {new}" if old and old != new else new
        case "rename":
            old = attributes.get("oldName", "").removeprefix("/")
            return "", f"{old} → {event.name}" if old else ""
        case "archive-path" | "extract-to-dir":
            return "", attributes.get("path", "")
        case "pause":
            return "chg", ""
    return "", ""


def _network(event: Event, lookup: ContainerLookup) -> _Description:
    action = base_action(event)
    if action in ("connect", "disconnect"):
        container = event.attributes.get("container", "")
        details = lookup.containers.get(container)
        name = details.name if details is not None else f"container {container[:12]}".rstrip()
        return ("ok" if action == "connect" else ""), name
    if action == "create":
        return "ok", event.attributes.get("type", "")
    return "", ""


def _changes(event: Event, names: tuple[str, ...]) -> list[tuple[str, str, str]]:
    """Returns (name, old value, new value) for each of ``names`` that a Docker update event reports as changed.

    For example, ``replicas`` is read from the event attributes ``replicas.old`` and ``replicas.new``.
    """
    attributes = event.attributes
    return [
        (name, attributes.get(f"{name}.old", ""), attributes[f"{name}.new"])
        for name in names
        if f"{name}.new" in attributes
    ]


_ROLLOUTS: dict[str, _Description] = {
    "updating": ("chg", "update started"),
    "paused": ("err", "update paused"),
    "completed": ("ok", "update completed"),
    "rollback_started": ("warn", "rollback started"),
    "rollback_paused": ("err", "rollback paused"),
    "rollback_completed": ("warn", "rollback completed"),
}


def _service(event: Event, lookup: ContainerLookup) -> _Description:
    action = base_action(event)
    if action == "create":
        return "ok", ""
    if action != "update":
        return "", ""
    level, parts = "chg", []
    for name, old, new in _changes(event, ("image", "replicas", "updatestate")):
        if name == "image":
            parts.append(f"image {image_change(old, new)}")
        elif name == "replicas":
            parts.append(f"replicas {old} → {new}")
        else:
            level, text = _ROLLOUTS.get(new, ("chg", new.replace("_", " ")))
            parts.append(text)
    return level, ", ".join(parts)


def relay_text(event: Event, snapshot: Snapshot) -> str:
    """Returns the event log text for the creation or removal of a relay service.

    An example text is ``relay service to worker-1 ended``.

    dnet-tui may create several relay services for one node, to reconnect or to try another network route. Only the
    first creation is described as "started", and only the last removal as "ended". A removal stops being the last one
    when another service appears, so the text for an event can change later.

    Returns an empty string if dnet-tui has never seen the event's service in a service list.
    """
    relay = snapshot.relays_seen.get(event.id)
    if relay is None:
        return ""
    node = snapshot.nodes.get(relay.node_id)
    subject = f"relay service to {node.name}" if node is not None else "relay service"
    by = f" by {relay.user}" if relay.user else ""
    services = [
        other for other in snapshot.relays_seen.values() if other.node_id == relay.node_id and other.run == relay.run
    ]
    if event.action == "create":
        is_first = relay is min(services, key=lambda other: other.created or 0.0)
        return f"{subject} started{by}" if is_first else f"{subject}: additional service created"
    if relay is not services[-1] or any(other.id in snapshot.relays for other in services):
        return f"{subject}: unused service removed"
    return f"{subject} ended (started{by})" if by else f"{subject} ended"


def _node(event: Event, lookup: ContainerLookup) -> _Description:
    action = base_action(event)
    if action == "create":
        return "ok", "joined"
    if action != "update":
        return "", ""
    worst, parts = "", []
    for name, old, new in _changes(event, ("state", "availability", "role", "leader", "reachability")):
        if name == "leader":
            parts.append("became the leader" if new == "true" else "no longer the leader")
        elif name == "reachability":
            parts.append(f"manager {new}")
        elif name == "role":
            parts.append(f"{'promoted' if new == 'manager' else 'demoted'}, {old} → {new}")
        else:
            parts.append(f"{old} → {new}" if old else new)
        good = new in _GOOD or (name, new) == ("leader", "true")
        level = "err" if new in _BAD else "warn" if new in _UNCERTAIN else "ok" if good else "chg"
        worst = max(worst, level, key=_SEVERITY_ORDER.index)
    return worst, ", ".join(parts)


def _storage(event: Event, lookup: ContainerLookup) -> _Description:
    action = base_action(event)
    if action == "create":
        return "ok", event.attributes.get("driver", "")
    if action in ("mount", "unmount"):
        container = event.attributes.get("container", "")
        details = lookup.containers.get(container)
        return "", details.name if details is not None else container[:12]
    return "", ""


_DESCRIBERS: dict[str, Callable[[Event, ContainerLookup], _Description]] = {
    "container": _container,
    "network": _network,
    "service": _service,
    "node": _node,
    "image": lambda event, _: ("ok" if base_action(event) in ("pull", "load", "import") else "", ""),
    "volume": _storage,
    "config": _storage,
    "secret": _storage,
    "daemon": lambda event, _: ("warn" if base_action(event) == "shutdown" else "chg", ""),
    "plugin": lambda event, _: ("warn" if base_action(event) in ("disable", "remove") else "chg", ""),
}

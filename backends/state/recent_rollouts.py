"""Finds services that were recently created, updated or rolled back."""

from __future__ import annotations

from collections.abc import Iterable

from backends.model import Event, Service, Snapshot

#: Seconds for which a finished change is shown.
RECENT_WINDOW = 3600.0
#: Seconds for which a rollback is shown; longer, because its cause still needs fixing.
ROLLBACK_WINDOW = 86400.0
#: States of an update or rollback that is still running or is paused.
_OPEN = frozenset({"updating", "rollback_started", "paused", "rollback_paused"})


def is_recent(service: Service, now: float) -> bool:
    """Returns whether a service has an unfinished update or rollback, or was recently created or changed.

    A paused update or rollback counts as unfinished. "Recently" means within ``RECENT_WINDOW`` seconds, or within
    ``ROLLBACK_WINDOW`` seconds after a rollback.
    """
    update = service.update
    if update is not None and update.state in _OPEN:
        return True
    window = ROLLBACK_WINDOW if update is not None and update.state == "rollback_completed" else RECENT_WINDOW
    ended = update.completed if update is not None else None
    last = max(ended or 0.0, (update.started if update is not None else None) or 0.0, service.updated or 0.0)
    return now - last < window


def recent(snapshot: Snapshot, now: float) -> tuple[Service, ...]:
    """Returns the services that are being updated or were recently changed (see ``is_recent``), unordered."""
    return tuple(service for service in snapshot.services.values() if is_recent(service, now))


def rollback_start(events: Iterable[Event], service_id: str) -> float | None:
    """Returns the start time of a service's latest rollback in ``events``, or ``None``."""
    times = [
        event.time
        for event in events
        if event.id == service_id and event.attributes.get("updatestate.new") == "rollback_started"
    ]
    return max(times, default=None)

"""Maps states such as ``running`` or ``failed`` to a severity, which determines their colour and sort order."""

from __future__ import annotations

from typing import Literal

Severity = Literal["ok", "chg", "warn", "err", "off"]

#: The states of each severity, worst severity first.
_STATES: dict[Severity, tuple[str, ...]] = {
    "err": ("failing", "failed", "stuck", "down", "refused", "displaced"),
    "warn": ("pending", "waiting", "filling", "stale", "degraded", "unknown"),
    "chg": ("starting", "updating", "connecting"),
    "ok": ("running", "healthy", "ready"),
    "off": ("complete", "drained", "paused", "stopped", "shutdown"),
}
SEVERITIES = {state: level for level, states in _STATES.items() for state in states}
_RANK = {level: position for position, level in enumerate(_STATES)}


def severity(state: str) -> Severity:
    """Returns the severity of a state: for example, ``ok`` for ``running`` and ``err`` for ``failed``.

    The severity determines the state's colour. An unrecognised state gets the severity ``off``, the same as
    ``stopped``.
    """
    return SEVERITIES.get(state, "off")


def rank(state: str) -> int:
    """Returns the sort key of a state such as ``running`` or ``failed``; the worst state sorts first."""
    return _RANK[severity(state)]

"""Maps state words such as ``running`` or ``failed`` to the severity that sets their colour and sort order."""

from __future__ import annotations

from typing import Literal

Severity = Literal["ok", "chg", "warn", "err", "off"]

#: The colour class of each state label.
SEVERITIES: dict[str, Severity] = {
    "running": "ok",
    "healthy": "ok",
    "ready": "ok",
    "complete": "off",
    "starting": "chg",
    "updating": "chg",
    "connecting": "chg",
    "pending": "warn",
    "waiting": "warn",
    "filling": "warn",
    "stale": "warn",
    "degraded": "warn",
    "failing": "err",
    "failed": "err",
    "down": "err",
    "refused": "err",
    "drained": "off",
    "paused": "off",
    "stopped": "off",
    "shutdown": "off",
    "unknown": "warn",
}

_RANK: dict[str, int] = {"err": 0, "warn": 1, "chg": 2, "ok": 3, "off": 4}


def severity(word: str) -> Severity:
    """Returns the severity of a state: for example, ``ok`` for ``running`` and ``err`` for ``failed``.

    The severity decides the state's colour. An unrecognised word gets ``off``, like a stopped object.
    """
    return SEVERITIES.get(word, "off")


def rank(word: str) -> int:
    """Returns the sort key of a state such as ``running`` or ``failed``; the worst state sorts first."""
    return _RANK[severity(word)]

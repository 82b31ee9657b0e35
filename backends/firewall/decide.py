"""Decides which firewall rule blocks a packet."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from backends.firewall.packet import Packet
from backends.probe import responses


class Outcome(StrEnum):
    BLOCKS = "blocks"
    MAY_BLOCK = "may-block"
    ACCEPTS = "accepts"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Decision:
    outcome: Outcome
    action: str = ""
    owner: str = ""
    rule: str = ""
    fix: str = ""
    note: str = ""
    packets: int = 0
    rewritten: tuple[str, int] | None = None
    rewrite: Decision | None = None


def decide(rules: responses.Rules, packet: Packet, before: responses.Rules | None = None) -> Decision:
    return Decision(Outcome.UNKNOWN, note="the rules were not evaluated")

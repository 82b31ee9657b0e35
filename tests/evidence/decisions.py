"""The firewall simulation, for lab tests that call it directly."""

from __future__ import annotations

from backends.diagnosis.firewall.decide import Decision, decide
from backends.diagnosis.firewall.packet import FirewallPacket
from backends.nodes.probe.responses import Rules
from tests.evidence.diagnoses import Diagnosis, as_json, decision_outcome
from tests.evidence.plugin import recorded


def recorded_decision(rules: Rules, packet: FirewallPacket, before: Rules | None = None) -> Decision:
    decision = decide(rules, packet, before)
    recorded.append(as_json(Diagnosis("decide", [rules, packet, before], decision_outcome(decision))))
    return decision

"""Words the result of a network's update."""

from __future__ import annotations

from backends.change.recreate.settings import compose_entries, differences
from backends.change.recreate.state import RecreateState
from backends.model import STACK_LABEL
from backends.model.reachability import TraceOutcome


def updated(state: RecreateState) -> str:
    changes = "; ".join(f"{name} {change}" for name, change in differences(state.old, state.new))
    return f"{state.name} was recreated: {changes}."


def traced(result: TraceOutcome) -> str:
    if result.is_reached:
        return "A trace across it passes."
    return f"Whether it carries traffic is unknown: {result.message.rstrip('.')}."


def compose_entry(state: RecreateState) -> str:
    """Empty for a network that no stack has created: a Compose file only names an external one."""
    stack = state.old.labels.get(STACK_LABEL)
    if not stack:
        return ""
    key = state.name.removeprefix(f"{stack}_")
    return f"networks: {{{key}: {{{', '.join(compose_entries(state.new))}}}}}"


def compose_advice(state: RecreateState) -> str:
    entry = compose_entry(state)
    return f"For the Compose file: {entry}" if entry else ""

"""Renders the preview of a network prune: which networks would be removed and which kept."""

from __future__ import annotations

from collections.abc import Sequence

from backends.change.network.prune import NetworkPruning, UnusedNetwork, describe_freed
from backends.change.outline import Outline, Row
from backends.util.quoting import command_line
from backends.util.wording import plural
from tui.text.ago import ago
from tui.views.details.sheet import commas


def prune_outline(pruning: NetworkPruning, ticked: Sequence[UnusedNetwork], now: float, *, full: bool) -> Outline:
    """With ``full``, the result also has the commands, and the reason why each other network is kept."""
    rows, facts = [], []
    for entry in pruning.unused:
        network, chosen = entry.network, entry in ticked
        where = "" if network.is_swarm else f" on {entry.node}"
        rows.append(Row(network.name + where, "unused", "removed" if chosen else "kept", entry.reason, chosen=chosen))
        if full:
            about = commas(network.driver, *network.subnets, ago(network.created, now))
            facts.append(("unused", f"{network.name}{where}: {about}"))
            facts += [("command", command_line("docker network rm", network.name) + where)] * chosen
    if ticked:
        facts.append(("frees", f"{describe_freed(ticked)}; nothing stops"))
        facts.append(("undo", "open :journal for the commands that recreate them"))
    for kept in pruning.kept:
        if full or kept.at_risk:
            where = f" on {kept.node}" if kept.node not in ("", "swarm") else ""
            facts.append(("kept", f"{kept.name}{where}: {kept.reason}"))
    return Outline((), (), rows, () if rows else ("No unused network was found.",), facts=facts)


def filter_text(older: float, label: str) -> str:
    return commas(f"only older than {_span(older)}" if older else "", f"only with label {label}" if label else "")


def _span(seconds: float) -> str:
    for size, unit in ((86400.0, "day"), (3600.0, "hour"), (60.0, "minute")):
        if seconds >= size:
            return plural(round(seconds / size), unit)
    return plural(round(seconds), "second")

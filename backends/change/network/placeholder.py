"""Since Docker 28.1, a manager rejects ``--config-from`` unless it has that config-only network itself. Pure."""

from __future__ import annotations

from dataclasses import replace

from backends.change.cli.environment import newer
from backends.change.cli.flags import OptionSet
from backends.change.network.driver_options import PARENT
from backends.change.network.requests import NetworkCreate
from backends.change.plan_summary import Together
from backends.model import EngineInfo

#: A parent that no node has, so that a task is rejected there instead of starting on a dead-end network.
_OPTIONS = OptionSet.of(NetworkCreate.flags, {"config-only": ["true"], "opt": [f"{PARENT}=left-out"]})


def with_placeholder(change: Together, manager: EngineInfo | None) -> Together:
    """Adds a placeholder config-only network to a ``shared_network`` that excludes the manager creating it."""
    *configurations, network = change.parts
    if manager is None or newer("1.49", manager.api_version) or any(c.node == manager.name for c in configurations):
        return change
    name = network.options.text("config-from")
    note = f"{manager.name} needs a {name} too, and gets one without an interface: remove it before adding that node."
    return replace(
        change,
        parts=(*configurations, NetworkCreate(name=name, options=_OPTIONS), network),
        summary=replace(change.summary, cautions=(*change.summary.cautions, note)),
    )

"""From Docker 28.1 on, a manager refuses ``--config-from`` unless it has that configuration itself. Pure."""

from __future__ import annotations

from dataclasses import replace

from backends.change.cli.environment import newer
from backends.change.cli.flags import OptionSet
from backends.change.network.driver_options import PARENT
from backends.change.network.requests import NetworkCreate
from backends.change.plan_summary import Together
from backends.model import EngineInfo

#: A parent that no node has: a task is rejected there, rather than started on a network that leads nowhere.
_OPTIONS = OptionSet.of(NetworkCreate.flags, {"config-only": ["true"], "opt": [f"{PARENT}=left-out"]})


def with_placeholder(change: Together, manager: EngineInfo | None) -> Together:
    """Adds a configuration without an interface to a ``shared_network`` that leaves out the manager that creates it."""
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

"""Creates a placeholder config-only network on a manager, so that ``--config-from`` is accepted.

Since Docker 28.1, a manager rejects ``network create --config-from NAME`` unless it has the config-only network
``NAME`` itself. This applies even if the manager will never use the network.
"""

from __future__ import annotations

from dataclasses import replace

from backends.change.cli.environment import requires_newer_api
from backends.change.cli.flags import OptionSet
from backends.change.network.driver_options import PARENT
from backends.change.network.requests import NetworkCreate
from backends.change.plan_summary import AtomicSequence
from backends.model import EngineInfo

#: A parent interface that no node has, so that a task on the manager is rejected instead of starting without
#: connectivity.
_OPTIONS = OptionSet.of(NetworkCreate.flags, {"config-only": ["true"], "opt": [f"{PARENT}=left-out"]})


def with_placeholder(change: AtomicSequence, manager: EngineInfo | None) -> AtomicSequence:
    """Adds a step that creates a dummy config-only network on the manager, if Docker requires one.

    ``change`` must end with ``network create --config-from NAME``. Since Docker 28.1, that fails on a manager without
    NAME.
    """
    *configurations, network = change.parts
    if (
        manager is None
        or requires_newer_api("1.49", manager.api_version)
        or any(c.node == manager.name for c in configurations)
    ):
        return change
    name = network.options.text("config-from")
    note = (
        f"Docker requires {name} on the manager too, so {manager.name} gets a dummy config-only network of that name. "
        f"To use the real network on {manager.name} later, first remove {name} from that node."
    )
    return replace(
        change,
        parts=(*configurations, NetworkCreate(name=name, options=_OPTIONS), network),
        summary=replace(change.summary, cautions=(*change.summary.cautions, note)),
    )

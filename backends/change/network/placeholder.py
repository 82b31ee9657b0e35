"""Works around a check in Docker 28.1 and later: a manager rejects ``network create --config-from`` unless it has that
config-only network itself.

A manager that will not use the network is given a placeholder with the same name.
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
    """Returns ``change`` with an added step that creates a placeholder config-only network on the manager.

    ``change`` is returned as it is if it already creates a config-only network on the manager, or if the manager's API
    is older than 1.49.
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
        f"{manager.name} also needs {name} and gets a placeholder without an interface: "
        "remove it before adding that node."
    )
    return replace(
        change,
        parts=(*configurations, NetworkCreate(name=name, options=_OPTIONS), network),
        summary=replace(change.summary, cautions=(*change.summary.cautions, note)),
    )

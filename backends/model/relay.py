"""Labels and names that identify the temporary Docker objects that dnet-tui creates to get access to nodes.

dnet-tui hides these objects from its lists, and never reports problems or alarms for them.

Most of the objects belong to the relay service.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping

from backends.model.base import Value
from backends.model.guard import GUARD_PREFIX, is_guard
from backends.model.rehearsal import REHEARSAL_PREFIX, is_rehearsal

#: Label on the temporary containers that dnet-tui runs on nodes, and on the images that it imports for them.
HELPER = "dnet-tui.helper"
#: IDs of the latest execs that this process ran for its own purposes. Their events hold only the ID and the command,
#: and marking a command such as ``cat`` would take a wrapper that the image may lack.
INTERNAL_EXECS: deque[str] = deque(maxlen=2048)
#: Shells in the order in which they are tried.
SHELLS = ("bash", "ash", "sh")
#: ``sh`` script that prints the first working shell and its process ID on one line, then execs it. Each shell prints
#: its own path, so one that is installed but cannot start, for example for lack of a library, is skipped.
EXEC_SHELL_SCRIPT = (
    f"for _shell in {' '.join(SHELLS)}; do "
    '$_shell -c "echo \\$(command -v $_shell) $$" 2>/dev/null && exec $_shell; done'
)
#: Label on every object created for the relay service. Its value identifies one run of the relay, which lasts until the
#: relay container on the manager (hub) exits.
RUN_LABEL = "dnet-tui.relay"
#: Labels on a relay service. Their values are the ID of the node that it gives access to, the ID of the manager that
#: runs the relay container (hub), and the user who started it.
NODE_LABEL, HUB_LABEL, USER_LABEL = f"{RUN_LABEL}.node", f"{RUN_LABEL}.hub", f"{RUN_LABEL}.user"
#: Name prefix of every object created for the relay service.
NAME_PREFIX = "dnet-tui-relay-"
#: How the names of all hidden objects begin.
OWN_PREFIXES = (NAME_PREFIX, GUARD_PREFIX, REHEARSAL_PREFIX)


class RelayService(Value, frozen=True, kw_only=True):
    """The relay service for one node.

    It may belong to another user's dnet-tui session, or be left over from a session that has ended.
    """

    id: str
    name: str = ""
    run: str = ""
    node_id: str = ""
    """ID of the node that this service gives access to."""
    hub_node_id: str = ""
    user: str = ""
    image: str = ""
    """The image that the service's task runs. dnet-tui reuses an image that is already on the node."""
    created: float | None = None


def is_relay(name: str, labels: Mapping[str, str]) -> bool:
    """Returns whether the service, network or config with this name and these labels belongs to dnet-tui's relay
    service.
    """
    return RUN_LABEL in labels and name.startswith(NAME_PREFIX)


def is_own(name: str, labels: Mapping[str, str]) -> bool:
    """Returns whether a service, network or config belongs to a relay service, guard or rehearsal, and so is hidden."""
    return is_relay(name, labels) or is_guard(name, labels) or is_rehearsal(name, labels)

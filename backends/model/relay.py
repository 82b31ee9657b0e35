"""How to recognize the temporary objects that dnet-tui itself creates. Lists, findings and alarms leave them out."""

from __future__ import annotations

from collections.abc import Mapping

from backends.model.base import Value

#: Label of helper containers, of the relay service's containers, and of their imported images.
HELPER = "dnet-tui.helper"
#: Label of everything that a relay service creates. Its value is the ID of the run, which ends with its hub container.
RUN_LABEL = "dnet-tui.relay"
#: Labels of its services: the ID of the node that is served, the ID of the hub's node, and who started it.
NODE_LABEL, HUB_LABEL, USER_LABEL = f"{RUN_LABEL}.node", f"{RUN_LABEL}.hub", f"{RUN_LABEL}.user"
#: Start of the name of everything that a relay service creates.
NAME_PREFIX = "dnet-tui-relay-"


class RelayService(Value, frozen=True, kw_only=True):
    """The service that carries a relay service to one node. It may be a colleague's, or a leftover."""

    id: str
    name: str = ""
    run: str = ""
    node_id: str = ""
    """ID of the node that it serves."""
    hub_node_id: str = ""
    user: str = ""
    image: str = ""
    """The image that its task borrows."""
    created: float | None = None


def is_relay(name: str, labels: Mapping[str, str]) -> bool:
    """Returns whether a service, network or config belongs to a relay service."""
    return RUN_LABEL in labels and name.startswith(NAME_PREFIX)

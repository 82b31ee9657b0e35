"""Actions for the page that shows a container's network stack."""

from __future__ import annotations

from backends.model import Kind
from tui.actions.handlers import page_key
from tui.actions.opening import GoTo
from tui.actions.spec import ActionSpec

INTERFACES: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="interfaces",
        title="interfaces",
        help="Shows the container's interfaces, addresses, routes, resolver and listening ports; needs no shell in it.",
        section="Network",
        synonyms="ip address mac mtu veth routes gateway resolver listening sockets netstat ifconfig sandbox",
        low_priority=True,
        kinds=frozenset({Kind.SERVICE, Kind.TASK, Kind.CONTAINER}),
        verb="interfaces",
        arguments="[NAME]",
        run=GoTo("interfaces"),
    ),
    page_key("interfaces.next", "next replica", "Shows the service's next replica.", "o", footer=1, low_priority=True),
)

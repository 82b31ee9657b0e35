"""Actions of the list of routes."""

from __future__ import annotations

from tui.actions.handlers import OpenHandler, page_key, program_command
from tui.actions.spec import ActionSpec

ROUTE_ACTIONS: tuple[ActionSpec, ...] = (
    program_command(
        id="routes.list",
        title="routes",
        help="Shows where reverse proxies send each host and path, and which routes are broken.",
        verb="routes",
        run=OpenHandler("routes"),
    ),
    page_key("routes.trace", "trace", "Requests the route's URL, and follows it to the task.", "enter", "T", footer=1),
)

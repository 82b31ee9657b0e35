"""Actions for the Routes view, which lists the hosts and paths that reverse proxies forward to services."""

from __future__ import annotations

from tui.actions.handlers import OpenHandler, page_key, program_command
from tui.actions.spec import ActionSpec

ROUTE_ACTIONS: tuple[ActionSpec, ...] = (
    program_command(
        id="routes.list",
        title="routes",
        help="Shows where reverse proxies send each host and path, and which routes are broken.",
        verb="routes",
        synonyms="domains",
        aliases=("domains",),
        run=OpenHandler("routes"),
    ),
    page_key(
        "routes.trace",
        "trace",
        "Requests the route's URL, and tests every hop on the way to the task.",
        "enter",
        "T",
        footer=1,
    ),
)

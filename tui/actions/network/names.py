"""Actions for the DNS page: the names a container can use, and how they resolve."""

from __future__ import annotations

from backends.model import Kind
from tui.actions.handlers import page_key
from tui.actions.opening import GoTo
from tui.actions.spec import ActionSpec
from tui.actions.views import LIST_IDS

NAMES: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="names",
        title="DNS names",
        help="Shows how each DNS name resolves in the container, next to the expected address.",
        section="Network",
        keys=("e",),
        keyless_kinds=frozenset({Kind.SERVICE}),
        low_priority=True,
        kinds=frozenset({Kind.SERVICE, Kind.TASK, Kind.CONTAINER}),
        views=(LIST_IDS | {"describe"}) - {"names"},
        verb="names",
        arguments="[NAME]",
        run=GoTo("names"),
    ),
    page_key("names.trace", "trace", "Traces the path to the name's target.", "enter", "T", footer=1),
    page_key("names.ask", "re-query", "Resolves all names again.", "r", footer=3),
    page_key(
        "names.copy",
        "copy",
        "Copies the fix command to the clipboard, even over SSH; if there is no problem, copies the DNS name.",
        "c",
        panes=frozenset({"list"}),
        footer=2,
    ),
)

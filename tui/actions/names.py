"""Actions for the DNS page: the names a container can use, and how they resolve."""

from __future__ import annotations

from backends.model import Kind
from tui.actions.handlers import page_action
from tui.actions.opening import GoTo
from tui.actions.spec import ActionSpec
from tui.actions.views import LIST_IDS

NAMES: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="names",
        title="names",
        help="Shows what its resolver answers for each name that it may use, beside what the swarm means.",
        keys=("e",),
        low_priority=True,
        kinds=frozenset({Kind.SERVICE, Kind.TASK, Kind.CONTAINER}),
        views=(LIST_IDS | {"describe"}) - {"names"},
        verb="names",
        arguments="[NAME]",
        run=GoTo("names"),
    ),
    page_action(
        "names.trace",
        "trace to it",
        "Traces the way to what the name means.",
        "enter",
        "T",
        low_priority=True,
        footer=1,
    ),
    page_action("names.ask", "ask again", "Asks for all names again.", "r", low_priority=True, footer=3),
    page_action(
        "names.copy",
        "copy the mend",
        "Copies the command that mends the fault; without a fault the name. Works over SSH.",
        "c",
        panes=frozenset({"list"}),
        low_priority=True,
        footer=2,
    ),
)

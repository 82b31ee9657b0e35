"""The keys of the Events view and the event pane."""

from __future__ import annotations

from tui.actions.handlers import CallHandler, page_key
from tui.actions.spec import ActionContext, ActionSpec


def _other_form(context: ActionContext) -> str:
    from tui.views.tables.activity import is_raw  # not needed at startup

    return "show folded" if is_raw(context.location) else "show raw"


#: The lists whose event pane can follow the selection.
FOLLOWING_VIEWS = frozenset({"nodes", "services", "tasks", "containers", "stacks", "networks", "volumes", "images"})
EVENT_ACTIONS = (
    page_key("events.expand", "expand", "Shows or hides the raw events of the selected line.", "z", footer=1),
    page_key(
        "events.raw",
        "raw or folded",
        "Switches between every raw event and one line for each thing that happened.",
        "ctrl+e",
        footer=2,
        section="View",
        synonyms="events probes hidden",
        footer_title=_other_form,
    ),
    ActionSpec(
        id="events.follow",
        title="selection's events",
        help="Limits the event pane to the selected row, or shows all events again.",
        keys=("ctrl+e",),
        minor=True,
        views=FOLLOWING_VIEWS,
        group="Panes",
        section="View",
        synonyms="follow pane",
        low_priority=True,
        run=CallHandler("events-follow"),
    ),
)

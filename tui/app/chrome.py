"""The header, the tab bar, the status message and the footer. Each is redrawn only when it changes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from backends.model import Kind, LinkState
from tui.actions.keys.footer import footer, only_kind, replay_keys
from tui.actions.replay.refusals import replay_refusal
from tui.text import hints
from tui.text.bar import BarItem
from tui.text.fit import line_width
from tui.text.span import Line, line
from tui.views.bridge import Frame
from tui.views.catalog import VIEWS
from tui.views.details.activity import count_unseen
from tui.widgets.bar import Bar
from tui.widgets.frame import states
from tui.widgets.frame.header import folded_events, header, tab_items

if TYPE_CHECKING:
    from tui.app.app import DnetApp
    from tui.app.toast import StatusMessage


class Chrome:
    """The header, tab bar and footer of the main screen. All open clusters share one instance."""

    def __init__(self, app: DnetApp, status: StatusMessage) -> None:
        self._app = app
        self.context_bar, self.tab_bar, self.footer_bar = Bar(id="context"), Bar(id="tabs"), Bar(id="footer")
        self.status = status

    def update(self) -> None:
        self.header()
        self._tabs()
        self.footer()

    def frame(self, frame: Frame) -> None:
        """Redraws the header and the footer as needed after the cluster's state has changed.

        ``frame.changes`` says what has changed since the last screen update.
        """
        changes = frame.changes
        if changes is None or changes.links or changes.kinds or changes.events:
            self._app.clusters.update_states()
            self.header()
        if changes is None or changes.links or changes.keys:
            self.footer()

    def tick(self) -> bool:
        """Updates the times in the header, such as the countdown to the next connection attempt.

        Returns ``True`` while the engine is not connected.
        """
        self._app.clusters.update_states()
        self.header()
        state = states.state_of(self._app.workspace.ctx.snapshot)
        return state in (LinkState.CONNECTING, LinkState.STALE, LinkState.UNREACHABLE, LinkState.DENIED)

    def header(self) -> None:
        workspace = self._app.workspace
        ctx, log = workspace.ctx, workspace.cluster.events
        if workspace.page_layout.events or workspace.location.view == "events":
            workspace.seen_events = log.total
        content = header(
            ctx,
            workspace.session,
            workspace.tally.count(ctx.snapshot, ctx.now),
            workspace.size.width,
            events=folded_events(count_unseen(log, workspace.seen_events, ctx)),
            clusters=self._app.clusters.tabs(),
        )
        self.context_bar.show(content.left, content.right, base=content.base)

    # Tab bar

    def _tabs(self) -> None:
        workspace = self._app.workspace
        place = workspace.nav.location
        active = _tab_of(place.view, place.scope[0].kind if place.scope else None)
        if place.view == "form":
            active = _list_of(place.argument)
        self.tab_bar.show(tab_items(active, workspace.size.width))

    # Footer

    def footer(self) -> None:
        """Draws the footer: the ``:`` command line if it is open, otherwise the key hints of whatever has the focus."""
        workspace = self._app.workspace
        self._app.main.update_raw_keys()
        self.status.fit()
        if workspace.shell_with_keys is not None or workspace.in_dock_menu:
            self.footer_bar.show([BarItem(workspace.parts.dock.footer(workspace.size.width))], base="on_surf")
            return
        if workspace.command.is_open:
            workspace.command.show_line(self.footer_bar)
            return
        if workspace.prompt_pane.is_open:
            workspace.prompt_pane.show_keys(self.footer_bar)
            return
        if workspace.dialog.has_keys:
            workspace.dialog.show_keys(self.footer_bar)
            return
        page = workspace.page
        if not page.is_attached:
            return  # the cluster has just been opened, and its page is not mounted yet
        first: Line = ()
        without, width = page.idle_actions, workspace.size.width
        if workspace.session.replay is not None and not (workspace.filter_input.active or page.typing):
            first = replay_keys(workspace.keymap, width, is_file=workspace.session.replay.is_file)
            without |= {action.id for action in workspace.keymap.actions if replay_refusal(action)}
        elif states.state_of(workspace.ctx.snapshot) is LinkState.STALE:
            # The reconnect key comes first; the other keys keep working on cached data.
            first = line(" ", hints.keys((workspace.keymap.key("refresh"), "retry now")), "  ")
        lead = first if workspace.is_replay else ()
        own = (
            workspace.filter_input.footer() if workspace.filter_input.active else page.footer(width - line_width(lead))
        )
        if own is not None:
            self.footer_bar.show([*_clickable(lead), BarItem(own)], base="on_surf")
            return
        context = workspace.context()
        kind = context.target.kind if context.target else only_kind(context.location.view, context.snapshot)
        row = footer(workspace.keymap, context, width - line_width(first), kind=kind, pane=page.pane, without=without)
        self.footer_bar.show(_clickable((*first, *row)), base="on_surf")


def _tab_of(view: str, outer: Kind | None) -> str:
    """Returns the tab to highlight for a view.

    If the user opened the view from an object, ``outer`` is that object's kind, which then decides the tab. For
    example, the list of one service's tasks highlights the services tab.
    """
    if outer is not None and f"{outer.value}s" in VIEWS:
        return f"{outer.value}s"
    return "nodes" if view in ("join", "unlock") else view


def _list_of(form: str) -> str:
    """Returns the tab to highlight while a form is open, such as ``networks`` for ``network-create``.

    Forms without a matching tab get ``nodes``.
    """
    noun = form.partition("-")[0]
    return f"{noun}s" if f"{noun}s" in VIEWS else "nodes"


def _clickable(row: Line) -> list[BarItem]:
    """Splits a footer line into clickable items. Clicking a key hint or its label acts like pressing that key."""
    items: list[BarItem] = []
    key = ""
    for text, style in row:
        if style in ("strong bold", "faint") and text.strip() and not text.startswith(" "):
            key = text
        items.append(BarItem(((text, style),), f"key:{key}" if text.strip() and key else ""))
    return items

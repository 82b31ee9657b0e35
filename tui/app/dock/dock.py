"""The dock: a tabbed panel of shells and logs below or beside the main page. Each open cluster has its own."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace
from textual import events
from textual.geometry import Region
from textual.timer import Timer

from backends.model import Kind
from backends.model.api import Interest
from tui.actions.exec_targets import EXEC_KINDS
from tui.actions.keys.footer import mode_footer
from tui.actions.keys.modes import GLOBAL_ACTIONS
from tui.actions.views import DOCKABLE_IDS, LIST_IDS
from tui.screens.page import Page
from tui.screens.pages.terminal import TerminalPage
from tui.screens.registry import make_page
from tui.screens.yes_no import YesNo
from tui.text.bar import BarItem
from tui.text.fit import line_width
from tui.text.span import Line
from tui.views.bridge import Frame
from tui.views.locations import Location
from tui.widgets.frame.dock import (
    BESIDE_WIDTH,
    DockShape,
    News,
    TabLabel,
    dock_areas,
    is_too_low,
    strip_items,
)
from tui.widgets.frame.layout import Area, Layout, layout
from tui.widgets.handle import Handle, HandleBar, HandleLine

if TYPE_CHECKING:
    from tui.app.workspace import Workspace
    from tui.terminal.emulation.emulator import Emulator
    from tui.terminal.emulation.shell import Shell

_LOG_KINDS = EXEC_KINDS | {Kind.STACK, Kind.PROJECT}
#: Seconds that the list's cursor must rest on a row before a log tab switches to that row's log, and seconds between
#: checks of the hidden tabs for new output.
FOLLOW_DELAY, NEWS_INTERVAL = 0.25, 0.5
#: On a screen with fewer rows than this, the dock collapses while the focus is on a page that is not a list.
_ROOMY_HEIGHT = 40
_RESIZE_STEP = 0.1


class Focus(Enum):
    PAGE = auto()
    PANE = auto()
    MENU = auto()
    """The user has pressed the prefix key (as in tmux), so keys now run dock commands, such as zoom or close tab."""


@dataclass(eq=False, slots=True)
class Tab:
    page: Page
    follows: bool = False
    """Whether this tab always shows the log of the row that is selected in the main list."""
    news: News = News.NONE

    @property
    def terminal(self) -> TerminalPage | None:
        return self.page if isinstance(self.page, TerminalPage) else None


class Dock:
    """A tabbed panel of shells and logs, below or beside the main page.

    It shows as many tabs as fit, preferring the most recently selected ones.

    The tabs' widgets have the same parent widget as the main page. A page can therefore move into this panel without
    being mounted again, which would interrupt a streaming log.
    """

    def __init__(self, workspace: Workspace) -> None:
        self._workspace, self._host = workspace, workspace.pages
        self.tabs: list[Tab] = []
        self.visible: list[Tab] = []
        self.focus, self.shape = Focus.PAGE, DockShape()
        self.page_layout = workspace.pane_layout
        """The layout of the main page, in the space that the shell and log panes leave free."""
        self._recent: list[Tab] = []
        """All tabs, most recently selected first."""
        self._areas = dock_areas(*self._space, self.shape, 0)
        self.strip, self._edge = HandleBar(id="dock-strip"), HandleLine(id="dock-edge")
        self._divider = HandleLine(id="dock-divider")
        self._follow_timer: Timer | None = None
        self._news_timer = self._host.set_interval(NEWS_INTERVAL, self._read_news, pause=True)
        self._host.mount(self.strip, self._edge, self._divider)
        self._host.lay_out(self._regions)
        self._commands: dict[str, Callable[[], object]] = {
            "prefix": self._prefix,
            "add": self._add_page,
            "changed": self.arrange,
            "previous": partial(self._step, -1),
            "next": partial(self._step, 1),
            **{f"tab-{number}": partial(self._enter_number, number) for number in range(1, 10)},
            "enter": lambda: self.enter(self.current, browse=self._has_ended(self.current)),
            "leave": self.leave,
            "zoom": self._zoom,
            "close": lambda: self.ask_to_close(self.current),
            "pin": self._pin,
            "scroll": self._scroll,
            "find": self._find,
            "grow": partial(self._resize, _RESIZE_STEP),
            "shrink": partial(self._resize, -_RESIZE_STEP),
            "position": self._move,
            "split": self._split,
            "hide": self._hide,
            "events": lambda: self.enter(self.open(Location("events"))),
            "sessions": lambda: workspace.go(Location("sessions")),
            "shell": lambda: self._with_shell(workspace.shells.reopen),
            "terminal": lambda: self._with_shell(workspace.shells.hand_terminal_to),
            "literal": lambda: self._with_shell(self._send_prefix),
        }

    # State

    @property
    def current(self) -> Tab:
        return self._recent[0]

    @property
    def focused_page(self) -> Page | None:
        return None if self.focus is Focus.PAGE else self.current.page

    @property
    def typed_into(self) -> TerminalPage | None:
        """The shell pane that receives key presses, if any.

        A pane keeps receiving them after its shell has exited, so that further typing does not trigger the app's
        shortcuts.
        """
        terminal = self.current.terminal if self.focus is Focus.PANE else None
        return terminal if terminal is not None and not terminal.browsing else None

    @property
    def in_menu(self) -> bool:
        return self.focus is Focus.MENU

    def tab_of(self, shell: Shell) -> Tab | None:
        return next((tab for tab in self.tabs if tab.terminal is not None and tab.terminal.shell is shell), None)

    @staticmethod
    def _has_ended(tab: Tab) -> bool:
        return tab.terminal is not None and tab.terminal.shell.end is not None

    # Tabs

    def open(self, location: Location, *, follows: bool = False) -> Tab:
        """Shows a view, such as a log, in a new tab. If a tab already shows that view, selects that tab instead.

        If ``follows`` is true, the tab always shows the log of the row that is selected in the main list.
        """
        tab = next((one for one in self.tabs if one.follows == follows and _shows(one, location)), None)
        if tab is None:
            tab = self.add(make_page(location, self._host.table_of), follows=follows)
        elif tab.page.ready:
            self.show_in(tab, location)
        self.select(tab)
        return tab

    def show_in(self, tab: Tab, location: Location) -> None:
        tab.page.open(location, self._workspace.render_context())
        tab.page.name_tab(self._workspace.ctx)
        self.arrange()

    def add(self, page: Page, *, follows: bool = False) -> Tab:
        """Adds a tab for ``page``. The caller must then call ``select`` to show it.

        If ``follows`` is true, the tab always shows the log of the row that is selected in the main list.
        """
        tab = Tab(page, follows)
        page.name_tab(self._workspace.ctx)
        self.tabs.append(tab)
        self._recent.append(tab)
        if not page.is_attached:
            page.ui, page.when_mounted = self._workspace, self._page_mounted
            self._host.mount(page)
        return tab

    def add_shell(self, shell: Shell, emulator: Emulator) -> Tab:
        """Returns the tab of ``shell``, adding one if necessary. The caller must then call ``select`` to show it."""
        tab = self.tab_of(shell) or self.add(TerminalPage(shell, emulator))
        if tab.terminal is not None and tab.page.ready:
            tab.terminal.fit_shell()
        return tab

    def _page_mounted(self, page: Page) -> None:
        page.adapt(page.pane_layout)
        page.open(page.location, self._workspace.render_context())
        self.arrange()
        if page is self.focused_page:
            page.focus_pane()

    def select(self, tab: Tab) -> None:
        self._workspace.filter_input.end()
        self._recent.remove(tab)
        self._recent.insert(0, tab)
        self.shape = replace(self.shape, collapsed=False)
        self.arrange()

    def ask_to_close(self, tab: Tab, asker: Workspace | None = None) -> None:
        """Closes a tab, after asking for confirmation if the tab has a shell that is still in use.

        Closing such a tab ends the shell's command, or removes the temporary service that was created for the shell.

        If another cluster is on screen, pass its workspace as ``asker``, so that the question appears there.
        """
        shell = tab.terminal.shell if tab.terminal is not None else None
        if shell is None or not shell.is_in_use:
            self.close(tab)
            return
        asker = asker or self._workspace
        state = "is still running" if shell.end is None else "may still be running"
        text = "This removes the temporary copy of the service." if shell.one_off else f"{shell.command} {state}."
        title = f"Close the shell {shell.target.where}?"
        prompt = YesNo(asker, title, (text,), "close", lambda yes: self.close(tab) if yes else None)
        prompt.names_cluster = asker is self._workspace
        asker.open_dialog(prompt)

    def close(self, tab: Tab) -> None:
        if tab.terminal is not None:
            self._workspace.shells.close(tab.terminal.shell)
        else:
            self.remove(tab)

    def remove(self, tab: Tab) -> None:
        if tab not in self.tabs:
            return
        if tab.terminal is not None and self._workspace.shells.is_busy:
            self._workspace.shells.cancel()  # a shell that is still opening may be about to reuse this pane
        if tab is self.current and self.focus is not Focus.PAGE:
            self._set_focus(Focus.MENU if len(self.tabs) > 1 else Focus.PAGE)
        self.tabs.remove(tab)
        self._recent.remove(tab)
        tab.page.close()
        tab.page.remove()
        self.arrange()

    # Focus

    def enter(self, tab: Tab, *, browse: bool = False) -> None:
        """Gives a tab the keyboard focus.

        With ``browse``, keys in a shell's tab scroll and search its earlier output instead of being sent to the shell.
        """
        if self._workspace.shells.is_busy:
            self._workspace.shells.cancel()  # a shell that is still opening would steal the focus later
        self.select(tab)
        if tab.terminal is not None:
            tab.terminal.browse(browse)
        self._set_focus(Focus.PANE)

    def shell_failed(self) -> None:
        """Called when a new shell failed to open in the pane of an exited shell. Gives that pane the focus again.

        The user may already be typing for the new shell. The focused pane discards those keys, so they cannot trigger
        the app's shortcuts.
        """
        if self.in_menu and self._has_ended(self.current):
            self.enter(self.current)

    def leave(self) -> None:
        if self.focus is not Focus.PAGE:
            self._set_focus(Focus.PAGE)

    def _set_focus(self, focus: Focus) -> None:
        workspace = self._workspace
        workspace.filter_input.end()
        self.focus = focus
        if focus is Focus.PAGE:
            self.shape = replace(self.shape, zoomed=False)
        if (progress := workspace.prompt_pane.prompt) is not None and not progress.takes_keys and self.typed_into:
            workspace.close_dialog(progress)  # it would cover the shell, and esc would go to the shell
        self.arrange()
        if workspace.page.ready:
            workspace.page.focus_pane()

    def back(self) -> None:
        """Handles ``esc`` in a shell or log pane.

        A shell's pane stops browsing its scrollback. Other panes do the first of these that applies: leave the detail
        view, clear the filter, or return the focus to the main page.
        """
        tab = self.current
        if tab.terminal is not None:
            self.enter(tab)
        elif tab.page.pane == "detail":
            tab.page.focus_pane()
        elif tab.page.location.filter:
            tab.page.set_filter("")
            self._workspace.redraw_footer()
        else:
            self.leave()

    def mouse_down(self, x: int, y: int) -> None:
        """Moves the focus to the pane or page that was clicked. ``x`` and ``y`` are screen coordinates."""
        y -= self._host.region.y
        clicked = (
            tab for tab, area in zip(self.visible, self._areas.panes, strict=True) if Region(*area).contains(x, y)
        )
        if (tab := next(clicked, None)) is not None:
            if tab is not self.current or self.focus is not Focus.PANE:
                self.enter(tab, browse=bool(tab.terminal and tab.terminal.view.scrolled))
        elif self._areas.page is not None and Region(*self._areas.page).contains(x, y):
            self.leave()

    def clicked(self, act: str) -> None:
        """Handles a click on the row of tabs. ``act`` names what was clicked, such as ``tab:0`` or ``zoom``."""
        name, _, number = act.partition(":")
        if self._workspace.overlay_takes_keys or not self.tabs:
            return
        if name == "tab":
            self._enter_number(int(number) + 1)
        else:
            self.act(name)

    def dragged(self, handle: Handle, x: int, y: int) -> None:
        (width, height), beside = self._space, self._areas.edge is not None
        if handle is (self._edge if beside else self.strip):
            share = (width - x - 1) / width if beside else (height - y + self._host.region.y) / height
            self._reshape(share=min(1.0, max(0.0, share)), zoomed=False, collapsed=False)

    # Keys

    def menu_key(self, event: events.Key) -> None:
        """Handles the key that follows the tmux-style prefix key (``ctrl+]`` by default).

        The key normally runs a pane command, such as zoom or close tab. Global shortcuts, such as help and quit, also
        work. Shortcuts that act on a selected object do not.
        """
        workspace, keymap = self._workspace, self._workspace.keymap
        if (action := keymap.mode_keys.find(event.key, ("dock",))) is not None:
            workspace.run_action_spec(action)
        elif keymap.is_prefix(event.key):
            self.leave()
        elif keymap.is_bound_to(event.key, "help"):
            workspace.go(Location("help", argument="dock"))
        elif any(keymap.is_bound_to(event.key, one) for one in ("command", *GLOBAL_ACTIONS)):
            self.leave()
            workspace.press(event.key)
        else:
            if event.is_printable:
                workspace.input_guard.interrupt()  # the user may be typing a command
            workspace.hint(f"not a dock command; {keymap.key('dock.leave')} returns to the list")

    def act(self, name: str) -> None:
        if self.tabs or name in ("prefix", "add"):
            self._commands[name]()

    def _prefix(self) -> None:
        if self.focus is not Focus.PAGE:
            self._set_focus(Focus.MENU)
        elif self.tabs:
            self.enter(self.current)
        elif self._host.location.view in DOCKABLE_IDS:
            self._add_page()
        else:
            self._workspace.hint(f"no shell or log pane is open; {self._workspace.keymap.key('dock.add')} opens a log")

    def _add_page(self) -> None:
        workspace, target = self._workspace, next(iter(self._host.page.targets), None)
        if self.focus is not Focus.PAGE:
            workspace.hint("already in the dock")
        elif self._host.location.view in DOCKABLE_IDS and not self._host.shows_state:
            location = self._host.location
            twins = [tab for tab in self.tabs if not tab.follows and _shows(tab, location)]
            self.select(self.add(self._host.release()))
            for tab in twins:
                self.remove(tab)
        elif target is not None and target.kind in _LOG_KINDS:
            self.open(Location("logs", (target,)), follows=True)
        else:
            workspace.hint("select a service, task, container or stack to show its log in the dock")

    def _step(self, step: int) -> None:
        self.select(self.tabs[(self.tabs.index(self.current) + step) % len(self.tabs)])

    def _enter_number(self, number: int) -> None:
        if number <= len(self.tabs):
            self.enter(self.tabs[number - 1])
        else:
            self._workspace.hint(f"there is no tab {number}")

    def _with_shell(self, use: Callable[[Shell], object]) -> None:
        if self.current.terminal is None:
            self._workspace.hint("this tab is not a shell")
        else:
            use(self.current.terminal.shell)

    def _send_prefix(self, shell: Shell) -> None:
        shell.send(self._workspace.keymap.prefix.encode())
        self.enter(self.current)

    def _scroll(self) -> None:
        self.enter(self.current, browse=True)
        self.current.page.act("page-up", ())

    def _find(self) -> None:
        self.enter(self.current, browse=True)
        self._workspace.edit_filter()

    def _pin(self) -> None:
        tab = self.current
        if tab.page.location.view != "logs":
            self._workspace.hint("only a log tab can follow the selected row")
            return
        follows = not tab.follows
        for other in self.tabs:
            other.follows = other.follows and not follows
        tab.follows = follows
        self._workspace.hint("the log follows the selected row" if follows else "the log is pinned")
        self._follow()
        self.arrange()

    def _zoom(self) -> None:
        self.shape = replace(self.shape, zoomed=not self.shape.zoomed)
        self.enter(self.current)

    def _resize(self, step: float) -> None:
        self._reshape(share=min(0.9, max(0.1, self.shape.share + step)), zoomed=False)

    def _move(self) -> None:
        if self._space[0] < BESIDE_WIDTH:
            self._workspace.hint(f"placing the dock beside the list needs {BESIDE_WIDTH} columns")
        else:
            self._reshape(beside=not self.shape.beside, zoomed=False)

    def _split(self) -> None:
        self._reshape(split=len(self.visible) == 1, zoomed=False)
        if self.shape.split and len(self.visible) == 1:
            self._workspace.hint("no room for two panes" if len(self.tabs) > 1 else "there is only one tab")

    def _hide(self) -> None:
        self.shape = replace(self.shape, collapsed=True)
        self.leave()

    def _reshape(self, **changes: float) -> None:
        self.shape = replace(self.shape, **changes)
        self.arrange()

    def footer(self, width: int) -> Line:
        """Returns the key hints to show in the footer while the user is working in a shell pane or a log pane."""
        workspace, keymap = self._workspace, self._workspace.keymap
        if (terminal := self.typed_into) is not None:
            ended = terminal.shell.end is not None
            badge = "bold on_prodbg" if workspace.session.mark == "production" else "accent bold reverse"
            rest = "all other keys are ignored" if ended else "all other keys go to the program"
            label = " SHELL ENDED " if ended else " IN SHELL "
            return ((label, badge), (f"  {keymap.prefix_label}", "strong bold"), (f" leaves; {rest}", "muted"))
        tab, start = self.current, (" DOCK ", "accent bold reverse")
        without = {"dock.pin"} if tab.page.location.view != "logs" else set()
        without |= {"dock.shell", "dock.scroll"} if tab.terminal is None else set()
        labels = {"dock.pin": "pin" if tab.follows else "follow cursor"}
        labels |= {"dock.enter": "read"} if self._has_ended(tab) else {}
        keys = mode_footer(
            keymap,
            workspace.context(),
            width - len(start[0]),
            ("dock",),
            typed=False,
            labels=labels,
            without=frozenset(without),
            leave="list",
        )
        return (start, *keys)

    # Layout

    @property
    def _space(self) -> tuple[int, int]:
        """The (columns, rows) available for the main page together with the shell and log panes."""
        width, height = self._workspace.size
        return width, max(0, height - 1 - (0 if self._fills_screen else 1 + self._workspace.pane_layout.tabs))

    @property
    def _fills_screen(self) -> bool:
        return self.shape.zoomed and self.focus is not Focus.PAGE

    @property
    def next_pane_size(self) -> tuple[int, int]:
        """The (columns, rows) that a shell in a new tab would get."""
        panes = dock_areas(*self._space, replace(self.shape, collapsed=False), len(self.tabs) + 1).panes
        return (panes[-1].width, max(1, panes[-1].height - 1)) if panes else (80, 24)

    def _layout_of(self, area: Area) -> Layout:
        workspace = self._workspace
        if (area.width, area.height) == self._space:
            return workspace.pane_layout
        return layout(area.width, area.height + 3, workspace.detail_size)

    def arrange(self) -> None:
        """Recomputes which shell and log panes are visible and where, and redraws their tabs and the footer."""
        workspace, (width, height) = self._workspace, self._space
        crowded = workspace.size.height < _ROOMY_HEIGHT and self._host.nav.location.view not in LIST_IDS
        collapsed = self.focus is Focus.PAGE and (self.shape.collapsed or crowded or is_too_low(height))
        areas = dock_areas(width, height, replace(self.shape, collapsed=collapsed), len(self.tabs))
        visible = [tab for tab in self.tabs if tab in self._recent[: len(areas.panes)]]
        for tab in self.tabs:
            if tab.page.ready and (tab in visible or tab in self.visible):
                tab.news, _ = News.NONE, tab.page.news()  # the user has seen this tab's output
        if workspace.on_screen or self._areas.page is None:
            workspace.screen.show_bars(not self._fills_screen)
        if (areas, visible) != (self._areas, self.visible):
            self._areas, self.visible = areas, visible
            workspace.app.gather_frames()
            self.strip.refresh(layout=True)
        for tab, area in zip(visible, areas.panes, strict=True):
            _adapt(tab.page, replace(self._layout_of(area), events=0))
        if areas.page is not None and (shape := self._layout_of(areas.page)) != self.page_layout:
            self.page_layout = shape
            self._host.fit()
        for page in self._host.by_id.values():
            page.show_focus(self.focus is Focus.PAGE)
        for tab in self.tabs:
            tab.page.on_screen = tab in visible and workspace.on_screen
            tab.page.show_focus(tab.page is self.focused_page)
            if tab.terminal is not None and tab.page.ready:
                tab.terminal.set_keys(self._prefix_presses(tab), typing=tab.terminal is self.typed_into)
                tab.terminal.view.update()
        (self._news_timer.resume if len(visible) < len(self.tabs) else self._news_timer.pause)()
        self.show_strip()
        workspace.redraw_footer()
        workspace.subscriptions.watch_soon()

    def _prefix_presses(self, tab: Tab) -> int | None:
        """Returns how many presses of the tmux-style prefix key must precede a pane command, such as "close".

        Returns ``None`` if ``tab`` is not the selected tab, since pane commands act only on the selected tab.
        """
        return {Focus.MENU: 0, Focus.PANE: 1, Focus.PAGE: 2}[self.focus] if tab is self.current else None

    def _regions(self, _width: int, _height: int) -> dict[str, Region]:
        areas = self._areas
        placed = {child.id: areas.page for child in self._host.children}
        placed |= {tab.page.id: None for tab in self.tabs}
        placed |= {tab.page.id: area for tab, area in zip(self.visible, areas.panes, strict=True)}
        placed |= {self.strip.id: areas.strip, self._edge.id: areas.edge, self._divider.id: areas.divider}
        return {id: Region(*area) for id, area in placed.items() if id and area is not None}

    def show_strip(self) -> None:
        if self._areas.strip is None:
            return
        if self.focus is Focus.PAGE:
            key = self._workspace.keymap.dock_key
            right = [BarItem(((f" {key}", "strong bold"), (" dock ", "muted")), "dock:prefix")]
        else:
            buttons = (("unzoom" if self.shape.zoomed else "zoom", "zoom"), ("close", "close"))
            right = [BarItem(((f" {label} ", "muted"),), f"dock:{act}") for label, act in buttons]
            if self.focus is Focus.PANE and self.typed_into is None:
                right.insert(
                    0, BarItem(((f" {self._workspace.keymap.prefix_label}", "strong bold"), (" keys ", "muted")))
                )
        if self._fills_screen:  # the header and the tab bar are hidden
            session = self._workspace.session
            cluster = ((f" {session.context} ", "strong bold" + " on_prodbg" * (session.mark == "production")),)
            right = [BarItem(cluster), *right]
        labels = [
            TabLabel(
                f"{tab.page.tab_name}{' (cursor)' if tab.follows else ''}",
                tab.news,
                visible=tab in self.visible,
                current=tab is self.current,
            )
            for tab in self.tabs
        ]
        room = self._areas.strip.width - sum(line_width(item.row) for item in right)
        self.strip.show(strip_items(labels, room, focused=self.focus is not Focus.PAGE), right)

    # Cluster updates

    def _pages(self) -> list[Page]:
        return [tab.page for tab in self.tabs if tab.page.ready]

    def frame(self, frame: Frame) -> None:
        for page in self._pages():
            page.frame(frame)

    def tick(self, now: float) -> bool:
        redrawn = [page.tick(now) for page in self._pages()]
        return any(redrawn)

    def with_needs(self, interest: Interest) -> Interest:
        for page in self._pages():
            interest = interest.merged(page.interest)
        return interest

    def _read_news(self) -> None:
        for tab in self.tabs:
            if tab not in self.visible and tab.page.ready and tab.news is not News.ERROR:
                tab.news = max(tab.news, tab.page.news())
        self.show_strip()

    def cursor_moved(self) -> None:
        if self._follow_timer is not None:
            self._follow_timer.stop()
        if any(tab.follows for tab in self.tabs):
            self._follow_timer = self._host.set_timer(FOLLOW_DELAY, self._follow)

    def _follow(self) -> None:
        """Shows the log of the row that is selected in the main list, if a tab is set to follow the selection.

        If that row has no log, the tab keeps showing the previous log.
        """
        main, tab = self._host.page, next((tab for tab in self.tabs if tab.follows and tab.page.ready), None)
        key = next(iter(main.targets), None) if main.ready and not main.marked else None
        if tab is not None and key is not None and key.kind in _LOG_KINDS and tab.page.targets != (key,):
            location = Location("logs", (key,), tab.page.location.filter, since=tab.page.location.since)
            self.show_in(tab, location)


def _shows(tab: Tab, location: Location) -> bool:
    shown = tab.page.location
    same = (shown.scope[-1:], shown.others, shown.argument) == (location.scope[-1:], location.others, location.argument)
    return shown.view == location.view and (same or tab.follows)


def _adapt(page: Page, shape: Layout) -> None:
    if not page.ready:
        page.pane_layout = shape
    elif shape != page.pane_layout:
        page.adapt(shape)

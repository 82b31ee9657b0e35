"""The app's only Textual screen. It holds the header, the tab bar, the current page and the footer.

All other parts of the UI are pages or dialogs on this screen.
"""

from __future__ import annotations

import asyncio
import inspect
import logging
import os
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, cast

from textual import events
from textual.app import ComposeResult
from textual.containers import Container
from textual.screen import Screen
from textual.timer import Timer

from backends import own_container
from backends.api import Cluster, ExecRequest
from backends.errors import BackendError
from backends.model import Changes, Key, Kind, Task
from backends.state.projects import is_standalone
from backends.state.wording import listing
from tui.actions.keys.keymap import Keymap, availability
from tui.actions.keys.names import display
from tui.actions.keys.remapped import remapped
from tui.actions.objects import name_of
from tui.actions.registry import CALLED
from tui.actions.spec import ActionContext, ActionSpec
from tui.actions.views import VIEWS
from tui.bridge import Frame
from tui.frame import states, tabs
from tui.frame.chrome import Chrome
from tui.frame.history import History
from tui.frame.input_guard import KEY_ORIGIN, InputGuard, KeyOrigin
from tui.frame.layout import DETAIL_SIZES, Layout, layout
from tui.frame.session import Session
from tui.locations import Location
from tui.screens.change.quitting import ActiveChanges, confirm_quit
from tui.screens.command.pane import CommandPane
from tui.screens.dialog import DialogWidget
from tui.screens.filtering import FilterInput
from tui.screens.page import Page
from tui.screens.pages.contexts import contexts_table
from tui.screens.pages.state import StatePage
from tui.screens.painting import SteadyCompositor, paint_now
from tui.screens.prompt import PromptPane
from tui.screens.prompting import PromptScheduler
from tui.screens.registry import make_page, page_id
from tui.screens.toast import Toast
from tui.tables.registry import TABLES, table_of
from tui.tables.spec import RenderContext, TableSpec
from tui.terminal.clipboard import copy_and_report
from tui.terminal.typeahead import TypedAhead
from tui.widgets.bar import Bar

if TYPE_CHECKING:
    from backends.forwards import Forwards
    from backends.traffic.flow import Traffic
    from tui.actions.exec_targets import ExecTarget
    from tui.app.app import DnetApp
    from tui.logs.last_lines import LastLinesReader
    from tui.screens.alarms import AlarmWatcher
    from tui.screens.change.flow import ChangeFlow
    from tui.screens.copies import Copies
    from tui.screens.form.create_and_return import CreateAndReturn

_log = logging.getLogger(__name__)

#: Seconds the screen must be idle before the cluster is told what is visible.
WATCH_DELAY = 0.15
#: Actions after which typed keys are meant for a shell.
SHELLS = ("shell", "shell.node", "shell.tools", "shell.exec")
#: Tasks of running actions, referenced here so that they are neither garbage-collected nor cancelled with a widget.
_running: set[asyncio.Task[None]] = set()
_CLASSES = ("-narrow", "-list-over", "-wide", "-huge", "-short", "-low")


class PageHost(Container):
    """Container widget that holds all pages, of which one is visible at a time."""

    BLANK = True


class MainScreen(Screen[None]):
    """The app's only screen. Shows one page at a time, routes all keys, and implements the ``Ui`` protocol."""

    BLANK = True
    DEFAULT_CSS = """
    MainScreen { layout: vertical; layers: base over toast; overflow: hidden; }
    MainScreen > Bar { height: 1; }
    MainScreen > #host { height: 1fr; width: 1fr; layout: vertical; overflow: hidden; }
    MainScreen.-low > #tabs { display: none; }
    """

    def __init__(self, session: Session, keymap: Keymap, start: Location) -> None:
        super().__init__()
        self._compositor = SteadyCompositor()
        self.session = session
        self.keymap = keymap
        self.nav = History(start)
        self.detail_size = DETAIL_SIZES[0]
        self.ctx: RenderContext = RenderContext(session.cluster.snapshot, session.clock())
        self.host = PageHost(id="host")
        self.command = CommandPane(id="command")
        self.dialog = DialogWidget(id="box")
        self.prompt_pane = PromptPane(id="prompt")
        self.prompts = PromptScheduler(self)
        self.input_guard = InputGuard()
        self.typed_ahead = TypedAhead()
        self.toast = Toast(id="toast")
        self.filter_input = FilterInput(self)
        self.chrome = Chrome(self)
        self.pages: dict[str, Page] = {}
        self._state_page: StatePage | None = None
        self._watch_timer: Timer | None = None
        self._shape = layout(80, 24)
        self._reshaped = (0, 0, "")
        self.remapped = remapped(keymap)
        """Labels of the keys that the user has remapped, for texts that mention those keys."""
        self._tables: dict[str, TableSpec[Any]] = {}
        self.joining: Callable[[], tuple[str, ...]] = tuple
        """Returns the names of the hosts that are still joining the swarm."""
        self.traffic: Callable[[bool], Traffic | None] = lambda _: None
        """Returns the traffic page's latest sample of network connections, grouped by task if the argument is true,
        otherwise by service.
        """
        self.create_and_return: CreateAndReturn | None = None
        """Set while the network form is open on behalf of another field or command line that needs the network's name.
        """
        self._shell_task: asyncio.Task[None] | None = None
        """The asyncio task of the shell that is opening or running."""
        self._change_flow: ChangeFlow | None = None
        self._forwards: Forwards | None = None
        self._alarms: AlarmWatcher | None = None
        self._copies: Copies | None = None
        self.last_logs: LastLinesReader | None = None
        """Fetches the last log lines of failed tasks."""
        self._active_changes = ActiveChanges()
        self.config_missing = own_container.config_missing()
        """True if dnet-tui runs in a container without the user's configuration, and the user has not yet agreed to
        make changes anyway.
        """
        self.typed_blind = False
        """Whether the keys being handled were typed during startup, before the user could see the list that they would
        act on.
        """

    def compose(self) -> ComposeResult:
        yield self.chrome.context_bar
        yield self.chrome.tab_bar
        with self.host:
            yield self._page_of(self.nav.location)
        yield self.chrome.footer_bar
        yield self.command
        yield self.prompt_pane
        yield self.dialog
        yield self.toast

    # The session

    @property
    def dnet(self) -> DnetApp:
        return cast("DnetApp", self.app)

    @property
    def cluster(self) -> Cluster:
        return self.session.cluster

    @property
    def readonly(self) -> bool | str:
        """``False`` if the cluster may be changed. In read-only mode, ``True`` or a string with the reason."""
        return self.session.readonly

    @property
    def tables(self) -> Mapping[str, TableSpec[Any]]:
        """The table definition of each list view, by view name. Used for command completion."""
        return TABLES

    def table_of(self, location: Location) -> TableSpec[Any]:
        """Returns the table definition (columns and rows) of the list that ``location.view`` names.

        Repeated calls return the same object while the cluster connection lasts. Raises ``LookupError`` if that page is
        not a list.
        """
        view, session_factory, plain = location.view, self.dnet.session_factory, is_standalone(self.cluster.snapshot)
        if (view == "stacks" and plain) or not (view in ("contexts", "events") or session_factory.columns.get(view)):
            return table_of(location, plain=plain)
        if view not in self._tables:
            self._tables[view] = (
                contexts_table(session_factory)
                if view == "contexts"
                else table_of(location, self.cluster.events, session_factory.columns)
            )
        return self._tables[view]

    def use(self, session: Session, start: Location) -> None:
        """Switches to another cluster connection, shows the view ``start`` and resets the navigation history."""
        self.dialog.leave()
        self.prompt_pane.leave()
        self.prompts.discard_deferred()
        self.session = session
        self._tables.clear()
        self.nav = History(start)
        self.ctx = replace(self.ctx, snapshot=session.cluster.snapshot, now=session.clock())
        self.toast.hide()
        if self._forwards is not None:
            self._forwards.close()
            self._forwards = None
        if self._alarms is not None:
            self._alarms.close()
            self._alarms = None
        self._copies = None
        if self.last_logs is not None:
            self.last_logs.stop()
            self.last_logs = None
        self._change_flow = None  # running changes continue and are reported; new ones use the new session
        self.prompts = PromptScheduler(self)
        self.chrome.clear()
        self.show_location()

    # Navigation

    @property
    def location(self) -> Location:
        """Where the user is in the UI, such as one service's task list, with the current cursor and sort order."""
        page = self.page
        return (
            page.current_location
            if page.ready and page.current_location.view == self.nav.location.view
            else self.nav.location
        )

    def go(self, location: Location, *, replace: bool = False) -> None:
        """Shows the list or page at ``location``. With ``replace``, overwrites the current history entry."""
        self.filter_input.end()
        current = self.location
        if replace:
            self.nav.amend(location)
        else:
            self.nav.amend(current)
            if location == Location(location.view):
                if location.view == current.view and not current.scope:
                    return
                location = self.nav.last_in_view(location.view)
            self.nav.go(location)
        self.show_location()

    def back(self) -> None:
        """Handles the Back key.

        Does the first of these that applies: cancel a shell that is connecting, leave the detail pane, clear the
        filter, turn off the problems-only filter, unmark the marked rows, or go up to the parent page.
        """
        if self.cancel_shell():
            return
        if self.on_detail:
            if self._shape.only_detail:
                self.detail_size = DETAIL_SIZES[0]
                self._reshape()
            self.page.focus_pane()
            return
        current = self.location
        if current.filter:
            self.page.set_filter("")
            self.nav.amend(self.page.current_location)
            self.chrome.footer()
            return
        if current.faults:
            self.go(replace(current, faults=False), replace=True)
            return
        if self.page.marked:
            self.page.act("clear-marks", ())
            return
        self.nav.amend(current)
        parent = self.nav.parent()
        if parent is not None:
            self.nav.go_up(parent)
            self.show_location()
        elif not self.toast.dismissed_text:
            self.hint(f"already at the top level; {self.keymap.quit_hint()}")

    def history(self, step: int) -> None:
        """Moves back (``step=-1``) or forward (``step=1``) in the navigation history."""
        self.filter_input.end()
        self.nav.amend(self.location)
        if self.nav.walk(step) is None:
            self.hint("no earlier view" if step < 0 else "no later view")
            return
        self.show_location()

    def _open_tab(self, view: str) -> None:
        if view == "more":
            names = [name for name, _ in tabs.MORE]
            current = self.nav.location.view
            view = names[(names.index(current) + 1) % len(names)] if current in names else names[0]
        self.go(Location(view))

    # Pages

    @property
    def on_detail(self) -> bool:
        """Whether the detail pane has the focus."""
        return self.page.pane == "detail"

    @property
    def page(self) -> Page:
        if self._state_page is not None and self._state_page.display:
            return self._state_page
        return self.pages[page_id(self.nav.location)]

    def _page_of(self, location: Location) -> Page:
        """Returns the page widget for the view that ``location`` names, such as ``logs``. Creates it on first use."""
        name = page_id(location)
        page = self.pages.get(name)
        if page is None:
            page = self.pages[name] = make_page(location, self.table_of)
            page.pane_layout = self._shape
        return page

    def show_location(self) -> None:
        """Displays the page for the current entry of the navigation history, and hides the other pages."""
        location = self.nav.location
        page = self._page_of(location)
        self.dnet.gather_frames()
        with self.app.batch_update():
            for other in self.pages.values():
                if other is not page and other.display:
                    other.close()
                    other.display = False
            if page.ready:
                self._opened(page, location)
            elif not page.is_attached:
                self.host.mount(page)

    def page_mounted(self, page: Page) -> None:
        """Shows a page that Textual has just mounted, unless the user has navigated elsewhere in the meantime."""
        if self.pages.get(page_id(self.nav.location)) is page:
            self._opened(page, self.nav.location)

    def _opened(self, page: Page, location: Location) -> None:
        if self.nav.location.view != location.view or not page.ready:
            return
        # Changes that arrived while the page was mounting need no frame of their own.
        self.ctx = self.dnet.now()
        self._show_state()
        if self.page is page:
            page.display = True
            page.adapt(self._shape)
            page.open(self.nav.location, self.ctx)
            self.filter_input.reapply()
            if self.focused is None or page not in self.focused.ancestors:
                page.focus_pane()
        self.chrome.update(self.ctx)
        self.watch_soon()

    def _show_state(self) -> None:
        """Shows a full-page error if the engine is unreachable or denies access. Otherwise restores the page."""
        content = states.whole_screen(self.ctx, self.session, self.size.width)
        page = self._state_page
        if content is None:
            if page is not None and page.display:
                page.display = False
                self.show_location()
            return
        if page is None:
            page = self._state_page = StatePage()
            self.host.mount(page)
        for other in self.pages.values():
            other.display = False
        page.display = True
        page.show_state(content)
        page.focus_pane()

    # Frames

    def frame(self, frame: Frame) -> None:
        """Updates the page, header, footer and any open dialog or prompt with a new cluster state."""
        self.ctx = frame.ctx
        changes = frame.changes
        if changes is None or changes.links:
            self._show_state()
        page = self.page
        if page.ready:
            page.frame(frame)
        self.chrome.frame(frame)
        self.prompts.on_nodes_changed()
        self.dialog.redraw()
        self.prompt_pane.redraw()
        if self._watch_timer is None:
            self._read_last_logs()

    def tick(self, now: float) -> bool:
        """Updates elapsed times on screen, such as the age column. Returns whether anything was redrawn."""
        self.ctx = replace(self.ctx, now=now)
        moved = self.chrome.tick(self.ctx)
        self.dialog.redraw()
        page = self.page
        if page is self._state_page:
            self._show_state()
        return page.tick(now) or moved if page.ready else moved

    def watch_soon(self) -> None:
        """Starts fetching the data that the current page needs, after a short debounce delay."""
        if self._watch_timer is not None:
            self._watch_timer.stop()
        self._watch_timer = self.set_timer(WATCH_DELAY, self._watch_now)

    def _watch_now(self) -> None:
        self._watch_timer = None
        interest = self.page.interest
        if self._alarms is not None and Kind.CONTAINER in self.cluster.snapshot.listed:
            # Alarms report new containers on every page.
            interest = replace(interest, kinds=interest.kinds | {Kind.CONTAINER})
        self.cluster.watch(
            self._change_flow.with_running_changes(interest) if self._change_flow is not None else interest
        )
        self._read_last_logs()

    def _read_last_logs(self) -> None:
        """Starts fetching the last log lines of the selected task, if that task has failed.

        If a service is selected, uses its newest failed task.
        """
        key = self.page.current_location.cursor or next(iter(self.page.targets), None)
        if key is None or key.kind not in (Kind.SERVICE, Kind.TASK) or self.page.pane == "log":
            return
        from tui.details.errors import described_failure

        task = described_failure(key, self.cluster.snapshot)
        if task is not None:
            if self.last_logs is None:
                from tui.logs.last_lines import LastLinesReader

                self.last_logs = LastLinesReader(self.cluster, self._on_last_logs)
            self.last_logs.request(task)

    def _on_last_logs(self, task: Task) -> None:
        self.ctx = self.dnet.now()
        if self.page.ready:
            self.page.frame(Frame(self.ctx, Changes(keys=frozenset({task.key}))))

    def cursor_moved(self) -> None:
        """Called when the page's cursor moves to another object."""
        self.nav.amend(self.page.current_location)
        self.chrome.footer()
        self.watch_soon()

    def focus_moved(self) -> None:
        """Called when another pane gets the focus."""
        self.chrome.footer()

    # Size

    def on_mount(self) -> None:
        self._reshape()
        self.call_later(self.dnet.screen_mounted)

    def on_resize(self) -> None:
        self._reshape()

    def cycle_detail(self) -> None:
        """Cycles the detail pane's size: normal, enlarged, hidden."""
        at = DETAIL_SIZES.index(self.detail_size)
        self.detail_size = DETAIL_SIZES[(at + 1) % len(DETAIL_SIZES)]
        self._reshape()

    def _reshape(self) -> None:
        width, height = self.size
        if self._reshaped == (width, height, self.detail_size):
            return
        self._reshaped = (width, height, self.detail_size)
        self._shape = layout(width, height, self.detail_size)
        for name in _CLASSES:
            self.set_class(name in self._shape.classes, name)
        for page in self.pages.values():
            page.pane_layout = self._shape
        current = self.pages.get(page_id(self.nav.location))
        if current is not None and current.ready and current.display:
            current.adapt(self._shape)
            self.chrome.update(self.ctx)
        self.command.fit()
        self.dialog.fit()
        self.prompt_pane.fit()
        if self._state_page is not None and self._state_page.display:
            self._show_state()

    @property
    def pane_layout(self) -> Layout:
        """The current pane sizes of the screen."""
        return self._shape

    # Keys

    async def on_event(self, event: events.Event) -> None:
        """Dispatches a Textual event, with special handling for key presses and pastes.

        These first wait until the current page is mounted, since the previous key may have just opened it. Afterwards
        the screen is repainted immediately.
        """
        typed = isinstance(event, (events.Key, events.Paste))
        if typed and self.page.is_attached:
            await self.page._mounted_event.wait()
        await super().on_event(event)
        if typed:
            paint_now(self)

    def on_key(self, event: events.Key) -> None:
        """Routes a key to the open prompt, dialog, input or page, or else to the keymap."""
        event.stop()
        event.prevent_default()
        self.cluster.on_key()
        if event.key == "escape" and self.toast.takes_escape:
            self.toast.hide()
            return
        accepted = self.input_guard.accepts(event)
        if self.input_guard.is_rest_of_answer():
            return
        if self.input_guard.is_late_eof() and not self.typed_ahead.active:
            self.hint("^d ignored: pressed just after the shell or editor exited")
            return
        self.toast.dismiss_on_input(event)
        KEY_ORIGIN.set(KeyOrigin(self.input_guard.count, self.nav.location))
        if self.keymap.is_global(event.key) and self.keymap.is_bound_to(event.key, "quit"):
            self.press(event.key)
            return
        if self.typed_ahead.active and not (accepted and self.input_has_focus):
            if event.key not in ("escape", "ctrl+c") or not self.cancel_shell():
                self.typed_ahead.key(event)
            return
        if not accepted and event.key not in ("escape", "ctrl+c"):
            self.hint("key ignored: typed too soon after this prompt opened")
            return
        if event.key == "ctrl+c" and not self._overlay_has_keys:
            self.hint(self.keymap.quit_hint(typing=self.page.typing or self.filter_input.active))
            return
        handlers = (
            self.command.key,
            self.prompt_pane.key,
            self.dialog.key,
            self.filter_input.key,
            self.page.consume_key,
        )
        if any(handler(event) for handler in handlers):
            return
        if self.page is self._state_page and self._state_page.key(event.key):
            return
        self.press(event.key)

    @property
    def _overlay_has_keys(self) -> bool:
        return self.command.is_open or self.prompt_pane.is_open or self.dialog.has_keys

    @property
    def input_has_focus(self) -> bool:
        """Whether an input, prompt or dialog has the keyboard, so that a new dialog would steal the user's keys."""
        prompt = self.prompt_pane.prompt
        prompted = prompt is not None and prompt.takes_keys
        return (
            self.command.is_open
            or prompted
            or self.dialog.has_keys
            or self.filter_input.active
            or self.app.screen is not self
        )

    def on_paste(self, event: events.Paste) -> None:
        """Passes pasted text to the active input, such as a dialog or the filter.

        If no input takes the text and it is a Docker command, it is put into the ``:`` prompt for editing.
        """
        event.stop()
        self.toast.dismiss_on_input(event)
        accepted = self.input_guard.accepts(event)
        if self.typed_ahead.active and not (accepted and self.input_has_focus):
            self.typed_ahead.paste(event.text)
            return
        if not accepted:
            self.hint("paste ignored: too soon after this prompt opened")
            return
        handlers = (
            self.command.paste,
            self.prompt_pane.paste,
            self.dialog.paste,
            self.filter_input.paste,
            self.page.paste,
        )
        if any(handler(event.text) for handler in handlers):
            return
        from tui.actions.line.docker_lines import is_docker_text
        from tui.actions.line.pasted_file import save_pasted_compose

        text = event.text.strip()
        if quoted_file := save_pasted_compose(event.text):
            self.edit_command(f"docker stack deploy --compose-file {quoted_file} ")
        elif text.startswith(":") or is_docker_text(text):
            self.edit_command(text.lstrip(": "))
        elif text.startswith("/") and self.page.filterable:
            self.edit_filter()
            self.filter_input.paste(event.text.lstrip()[1:])
        else:
            self.hint("paste ignored: only lines starting with : or docker are accepted")

    def press(self, key: str) -> None:
        """Runs the action bound to a key, as if the key had been pressed."""
        KEY_ORIGIN.set(KeyOrigin(self.input_guard.count, self.nav.location))
        page = self.page
        targets = page.targets
        kind = targets[0].kind if targets else None
        action = self.keymap.resolve(key, view=self.location.view, kind=kind, pane=page.pane)
        if action is not None:
            self.run_action_spec(action)
        else:
            self.hint(self.keymap.unbound_hint(key, view=self.location.view, kind=kind))

    def on_bar_clicked(self, message: Bar.Clicked) -> None:
        """Handles a click on a tab, a header count or a footer key."""
        message.stop()
        name, _, rest = message.act.partition(":")
        if name == "key":
            actions = self.keymap.actions_in(view=self.location.view, pane=self.page.pane)
            pressed = next((one.keys[0] for one in actions if one.keys and display(one.keys[0]) == rest), None)
            if pressed is not None:
                self.press(pressed)
        elif name == "tab" or name in VIEWS:
            self._open_tab(rest or name)

    # Messages

    def show_message(self, text: str, *, bad: bool = False) -> None:
        """Shows a status message in the tab bar.

        If ``bad`` is set, the message is shown in a pop-up instead, which stays until a key is pressed.
        """
        if bad:
            self.toast.add(text)
        else:
            self.chrome.show_status(text)

    def hint(self, text: str) -> None:
        """Shows a progress or explanatory message in the tab bar, without a check mark."""
        self.chrome.show_status(text, done=False)

    def copy(self, text: str, what: str) -> None:
        """Copies text to the clipboard and reports the result."""
        self.app.copy_to_clipboard(text)
        if self.app.is_headless:  # there is no terminal
            self.show_message(f"copied {what}".strip())
        else:
            self.start_task(self._copied(text, what), "copy")

    async def _copied(self, text: str, what: str) -> None:
        message = await copy_and_report(text, what, os.environ)
        self.chrome.show_status(message, done=message.startswith("copied"))

    def edit_command(self, text: str) -> None:
        """Opens the command line, prefilled with ``text``."""
        self.filter_input.end()
        self.command.open(text)

    def edit_filter(self) -> None:
        """Opens the filter input in the page's title line."""
        if self.page.filterable:
            self.filter_input.start(self.location.filter)
        else:
            self.hint("nothing to filter here")

    # Actions

    def run_shell(self, key: Key, request: ExecRequest) -> None:
        """Runs an interactive command in a container, giving it control of the terminal."""
        from tui.screens.shell import run_shell

        if self.shell_active:
            self.hint("a shell is being opened; esc cancels")
            return
        self.typed_ahead.start()
        self._shell_task = self.start_task(run_shell(self.dnet, key, request), "shell")

    @property
    def shell_active(self) -> bool:
        """Whether a shell in a container is starting or running.

        It is ``False`` inside the asyncio task that opens the shell, so that this task can still show prompts.
        """
        task = self._shell_task
        return task is not None and not task.done() and task is not asyncio.current_task()

    def cancel_shell(self) -> bool:
        """Cancels a shell that is still waiting for its connection. Returns ``False`` if there is none."""
        if self._shell_task is None or self._shell_task.done():
            return False
        self._shell_task.cancel()
        self._shell_task = None
        self.hint("cancelled")
        return True

    def choose_replica(self, key: Key, choice: Sequence[ExecTarget], request: ExecRequest) -> None:
        """Opens a dialog in which the user picks the replica to run a command or shell in."""
        from tui.screens.picker import ReplicaPicker

        self.dialog.open(ReplicaPicker(self, key, choice, request))

    def call(self, name: str, *arguments: str) -> None:
        """Runs the UI action ``name``. This screen is tried first, then the open dialog, then the current page."""
        own = self._own_acts().get(name)
        if own is not None:
            own(arguments)
            return
        if name not in CALLED:
            raise LookupError(f"unknown action {name}")
        dialog = self.dialog.content
        if not ((dialog is not None and dialog.act(name)) or self.page.act(name, arguments)):
            self.hint("not available here")

    def _own_acts(self) -> dict[str, Callable[[Sequence[str]], None]]:
        return {
            "detail-size": lambda _: self.cycle_detail(),
            "palette": lambda _: self._palette(),
            "last-view": lambda _: self._go_to_last_view(),
            "quit": lambda _: self.leave(),
            "refresh": lambda _: self._refresh(),
            "theme": lambda args: self.dnet.use_theme(args[0] if args else ""),
            "context": lambda args: self.dnet.use_context(args[0] if args else ""),
            "demo": lambda _: self.dnet.use_demo(),
            "node-try": self._try_nodes,
            "node-keys": self._host_keys,
            "forward": self._forward,
            "copy-files": lambda args: self._copy_files(*args),
            "question": lambda _: self.prompts.open_next(),
            "alarm-go": lambda _: self.alarms.go(),
        }

    def _try_nodes(self, node_ids: Sequence[str]) -> None:
        nodes = self.cluster.nodes
        if nodes is None:
            return
        for node_id in node_ids:
            self.prompts.expect_login(node_id)
            self.start_task(nodes.try_again(node_id), "try")
        names = [name_of(self.cluster.snapshot, Key(Kind.NODE, node_id)) for node_id in node_ids]
        self.hint(f"connecting to {listing(names, max_items=3)}")

    def _host_keys(self, node_ids: Sequence[str]) -> None:
        from tui.screens.questions import HostKeysDialog

        node = self.cluster.snapshot.nodes.get(node_ids[0]) if node_ids else None
        if node is not None:
            self.dialog.open(HostKeysDialog(self, node))

    @property
    def alarms(self) -> AlarmWatcher:
        """The object that evaluates this session's alarm rules, created on first use."""
        if self._alarms is None:
            from tui.screens.alarms import AlarmWatcher

            self._alarms = AlarmWatcher(self)
        return self._alarms

    def watch_alarms(self) -> None:
        _ = self.alarms

    @property
    def forwards(self) -> Forwards:
        if self._forwards is None:
            from backends.forwards import Forwards

            self._forwards = Forwards(self.cluster)
        return self._forwards

    @property
    def copies(self) -> Copies:
        if self._copies is None:
            from tui.screens.copies import Copies

            self._copies = Copies(self)
        return self._copies

    @property
    def copying(self) -> Sequence[str]:
        """Labels of the file copies in progress, such as ``~/logo.svg → web.1:/srv``."""
        return [copy.label for copy in self._copies.running] if self._copies is not None else ()

    async def cancel_copies(self) -> None:
        """Cancels the running file copies and waits for their cleanup."""
        if self._copies is not None:
            await self._copies.close()

    def _copy_files(self, kind: str, id: str, name: str, path: str, local: str, into: str, *flags: str) -> None:
        from tui.actions.copy_line import CopyLine

        if into and self.defer_until_confirmed(lambda: self._copy_files(kind, id, name, path, local, into, *flags)):
            return
        self.hint(f"copying {path if not into else local}")
        self.copies.start(Key(Kind(kind), id), CopyLine(name, path, local, bool(into), "-L" in flags, "-a" in flags))

    def _forward(self, args: Sequence[str]) -> None:
        from tui.screens.forwarding import forward

        self.start_task(forward(self, *args), "forward")

    def _palette(self) -> None:
        from textual.command import CommandPalette

        if not CommandPalette.is_open(self.app):
            self.app.push_screen(CommandPalette(placeholder="Find an action or a name", id="--command-palette"))

    def _go_to_last_view(self) -> None:
        last = self.nav.last
        if last is None:
            self.hint("no earlier view")
            return
        self.go(last)

    def _refresh(self) -> None:
        self.cluster.retry()
        self.cluster.refresh()
        self.hint("refreshing")

    # Running actions

    def context(self, arguments: Sequence[str] = ()) -> ActionContext:
        """Returns what an action needs in order to run: the cluster state, current view and selected objects."""
        return ActionContext(
            ui=self,
            snapshot=self.cluster.snapshot,
            location=self.location,
            targets=self.page.targets,
            arguments=arguments,
            no_target_reason=self.page.no_target_reason,
            candidates=self.page.candidates,
        )

    def run_action_spec(self, action: ActionSpec, context: ActionContext | None = None) -> None:
        """Runs a UI action, such as scaling a service, or tells the user why it is not available.

        Errors are shown to the user, never raised.
        """
        context = context or self.context()
        allowed = True if action.id == "back" else availability(action, context)
        blind = self.typed_blind or self.dnet.behind
        if allowed is True and blind and action.changes and action.kinds and context.targets:
            allowed = "the key was pressed before the list was shown; press it again"
            self.input_guard.interrupt()
        if allowed is not True:
            loading = self.ctx.snapshot.listed.keys() - context.snapshot.listed.keys()
            if any(target.kind in loading for target in context.targets):
                allowed = "the list is still loading; press the key again"
            if action.changes:
                self.show_message(f"{action.title}: {allowed}", bad=True)
            else:
                self.hint(f"{action.title}: {allowed}")
            if action.id in SHELLS:
                self._drop_shell_input()
            return
        if action.changes and self.defer_until_confirmed(lambda: self.run_action_spec(action, context)):
            if action.id in SHELLS:
                self._drop_shell_input()
            return
        try:
            result = action.run(context)
        except Exception as error:
            self.report_error(action.title, error)
            return
        if inspect.isawaitable(result):
            self.start_task(self._await_action(action, result))
        if action.id in SHELLS:
            self._drop_shell_input()

    def defer_until_confirmed(self, retry: Callable[[], object]) -> bool:
        """Asks "Make changes without safeguards?" if dnet-tui's container lacks the user's config file.

        Returns ``True`` if it asked, and the caller must then stop. Answering yes calls ``retry``.
        """
        if not self.config_missing or self.session.demo or self.readonly:
            return False
        from tui.screens.no_config import confirm

        self.start_task(confirm(self, retry))
        return True

    def _drop_shell_input(self) -> None:
        """Discards the keys that the user typed while waiting for a shell, if the shell did not open."""
        if not self.shell_active and not self.dialog.has_keys:
            self.input_guard.interrupt()

    async def _await_action(self, action: ActionSpec, work: Awaitable[None]) -> None:
        try:
            await work
        except Exception as error:
            self.report_error(action.title, error)

    def start_task(self, work: Coroutine[Any, Any, None], what: str = "task") -> asyncio.Task[None]:
        """Runs ``work`` in the background and reports its errors."""
        task = asyncio.create_task(work, name=what)
        _running.add(task)
        task.add_done_callback(self._done)
        return task

    def _done(self, task: asyncio.Task[None]) -> None:
        _running.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self.report_error(task.get_name(), error)

    def report_error(self, what: str, error: BaseException) -> None:
        """Shows an error, and logs the traceback if it is unexpected."""
        if isinstance(error, BackendError):
            self.show_message(f"{what}: {error}" + (f" {error.hint}" if error.hint else ""), bad=True)
            return
        _log.error("%s failed", what, exc_info=error)
        self.show_message(f"{what} failed: {str(error) or type(error).__name__}. See the log for details.", bad=True)

    # Changes

    @property
    def change_flow(self) -> ChangeFlow:
        """The object that plans, confirms and sends this session's cluster changes, created on first use."""
        if self._change_flow is None:
            from tui.screens.change.flow import ChangeFlow

            self._change_flow = ChangeFlow(self, self._active_changes)
        return self._change_flow

    def change(self, *lines: str, targets: Sequence[Key], typed: str = "", dry: bool = False) -> None:
        """Runs the docker commands in ``lines``, with one confirmation for all, and reports the result."""
        self.change_flow.lines(lines, targets, typed, dry)

    def prompt(self, what: str, *keys: Key, label: str = "") -> None:
        """Opens the prompt or dialog named ``what``, such as ``scale``, for the objects in ``keys``."""
        from tui.screens.change.dialogs import open_prompt

        open_prompt(self, what, keys, label)

    def leave(self) -> None:
        """Quits, asking first if a docker command is still in progress or a form is partly filled in."""
        if not confirm_quit(self, self._active_changes):
            self.app.exit()

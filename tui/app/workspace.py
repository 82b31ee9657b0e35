"""``Workspace``, which holds the connection, pages, dialogs and background tasks of one open cluster."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import time
from collections.abc import Callable, Coroutine, Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from textual.app import SuspendNotSupported
from textual.geometry import Size
from textual.timer import Timer

from backends.model import Changes, Key, Snapshot
from backends.model.api import ExecRequest
from backends.util import own_container
from backends.util.errors import BackendError
from tui.actions.keys.input_guard import KEY_ORIGIN
from tui.actions.replay.refusals import NO_CHANGES, VIEWS_REFUSED
from tui.actions.spec import ActionContext, ActionSpec
from tui.app import dispatch
from tui.app.command.pane import CommandPane
from tui.app.dock.shells import Shells
from tui.app.filtering import FilterInput
from tui.app.pages import PageHost
from tui.app.parts import Parts
from tui.app.prompting import PromptScheduler
from tui.app.subscriptions import Subscriptions
from tui.screens.change.active import ActiveChanges
from tui.screens.dialog import Dialog, DialogWidget
from tui.screens.page import Page
from tui.screens.prompt import Prompt, PromptPane
from tui.screens.yes_no import YesNo
from tui.terminal.clipboard import copy_and_report
from tui.terminal.textual_internals.painting import paint_now
from tui.terminal.textual_internals.typeahead import TypedAhead
from tui.views.bridge import Bridge, Frame
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.widgets.frame import states
from tui.widgets.frame.layout import Layout
from tui.widgets.frame.session import Session
from tui.widgets.frame.tally import Tally

if TYPE_CHECKING:
    from backends.state.traffic.flow import Traffic
    from tui.actions.exec_targets import ExecTarget
    from tui.app.app import DnetApp
    from tui.screens.form.create_and_return import CreateAndReturn
    from tui.screens.pages.terminal import TerminalPage
    from tui.terminal.emulation.shell import Shell

_log = logging.getLogger(__name__)

#: Seconds after connecting until alarms start, so that the first list is not delayed.
STARTUP_DELAY = 2.0


class Workspace:
    """The UI state of one open cluster: its connection, pages, dialogs, alarms, port forwards, running changes and
    shells.

    A workspace never switches to another cluster, and its pages and dialogs access the cluster only through it. An
    operation started for one cluster can therefore never act on another. Implements ``PageUi`` and its subprotocols.
    """

    def __init__(self, app: DnetApp, session: Session, start: Location) -> None:
        self.app, self.screen, self.settings = app, app.main, app.session_factory
        self.keymap, self.input_guard = app.main.keymap, app.main.input_guard
        self.session, self.cluster = session, session.cluster
        self.is_replay = session.replay is not None
        self.ctx = RenderContext(self.cluster.snapshot, session.clock(), replay=self.is_replay)
        self.stack_scope = ""
        self.first_snapshot: Snapshot | None = None
        """The cluster state that was drawn on the startup screen, before Textual loaded. It is shown until ``start`` is
        called.
        """
        self.parts: Parts = Parts(self)
        self.subscriptions: Subscriptions = Subscriptions(self)
        self.pages = PageHost(self, start)
        self.nav = self.pages.nav
        self.command, self.prompt_pane, self.dialog = CommandPane(self), PromptPane(self), DialogWidget(self)
        self.filter_input = FilterInput(self)
        self.overlays = (self.command, self.prompt_pane, self.dialog)
        self.inputs = (*self.overlays, self.filter_input)
        """The dialogs and text inputs that get a chance to handle a key press before the page does, in this order."""
        self.prompts: PromptScheduler = PromptScheduler(self)
        self.active_changes = ActiveChanges()
        self.typed_ahead = TypedAhead()
        self.tally, self.seen_events = Tally(), 0
        self.joining: Callable[[], tuple[str, ...]] = tuple
        self.traffic: Callable[[bool], Traffic | None] = lambda _: None
        self.create_and_return: CreateAndReturn | None = None
        self.bridge = Bridge(
            self.cluster, self._frame, self._tick, get_context=self.render_context, interval=app.appearance.interval
        )
        self._started = self.is_closed = False
        self._tasks: set[asyncio.Task[None]] = set()
        self.shells: Shells = Shells(self)
        self._start_timer: Timer | None = None
        self._recording: asyncio.Task[None] | None = None
        self._opening_replay: asyncio.Task[None] | None = None
        self._failover = ""
        self._on_shown = session.on_shown
        self._guard_messages: Sequence[str] = ()
        if session.update_guards is not None:  # not in ``start``: the first cluster connects before that
            self.cluster.subscribe(self._on_possible_guard_change)

    @property
    def readonly(self) -> bool | str:
        return self.session.refusal

    # Life cycle

    async def start(self) -> None:
        """Connects to the cluster and starts updating the screen as it changes. Later calls do nothing."""
        if self._started or self.is_closed:
            return
        self._started, self.first_snapshot = True, None
        if self.session.question_queue is not None:
            self.session.question_queue.on_change = self.prompts.on_questions_changed
        self.cluster.subscribe(self._report_failover)
        self._show_guards()
        await self.cluster.start()
        self.bridge.start()
        self._start_timer = self.app.set_timer(STARTUP_DELAY, self._after_start)
        if self.stack_scope:
            from tui.app.scoping import check_start_scope

            self.start_task(check_start_scope(self), "scope")
        if reason := states.demo_reason(self.session):
            self.show_toast(reason, "warn")
        if self.parts.replay is not None:
            self.seen_events = self.cluster.events.total
            self.parts.replay.report_miss()

    def _on_possible_guard_change(self, _: Changes) -> None:
        # This connection may have shown that another open cluster is the swarm of a guarded context.
        for workspace in self.app.clusters.all:
            workspace.update_guards()

    def update_guards(self) -> None:
        """Applies the safeguards of the swarm that the connection has reached."""
        if (before := self.session).update_guards is not None:
            self.session, messages = before.update_guards(before)
            if self.session is not before:
                self._guard_messages = messages
                if self._started:
                    self.app.call_later(self._show_guards)
                    self.app.call_later(self.redraw)

    def _show_guards(self) -> None:
        messages, self._guard_messages = self._guard_messages, ()
        if messages:
            self.show_toast(" ".join(messages), "warn")

    def _report_failover(self, _: Changes) -> None:
        """Warns the user when the connection has failed over to another manager.

        The warning also appears while the user is viewing a different cluster.
        """
        if self.cluster.snapshot.failover != self._failover:
            self._failover = self.cluster.snapshot.failover
            self.show_toast(self._failover, "warn")
            self.redraw()

    def _after_start(self) -> None:
        from backends.change.run.shutdown import has_records

        _ = self.parts.alarms
        if self.session.record is not None and not self.is_closed:
            from tui.app.recording import record_while_open

            self._recording = self.start_task(record_while_open(self, self.session.record), "recording")
        if not self.on_screen:
            self.subscriptions.watch_soon()
        if self.session.journal is not None and has_records(self.session.journal.parent):
            from tui.screens.change.recover import offer_recovery

            self.start_task(offer_recovery(self, explicit=False), "unfinished changes")

    @property
    def on_screen(self) -> bool:
        return self.app.clusters.current is self

    def hide(self) -> None:
        """Hides this cluster's pages and any open dialog, after the user has switched to another cluster."""
        if self.shells.cancel():
            self.show_toast("The shell was cancelled by switching to another cluster.", "warn")
        self.dialog.close_menu()
        self.bridge.pause()
        self.pages.hide()
        for overlay in self.overlays:
            overlay.display = False
        if dock := self.parts.existing_dock:
            dock.leave()
            dock.arrange()
        self.subscriptions.watch_soon()

    def show(self) -> None:
        """Shows the pages and dialogs as the user left them, with current data."""
        self.ctx = self.render_context()
        self.pages.show()
        self.fit()
        self.bridge.resume()
        self.screen.chrome.update()
        self.subscriptions.watch_soon()
        self.prompts.on_questions_changed()
        if self.overlay_has_keys:
            self.input_guard.interrupt()

    def redraw(self) -> None:
        """Redraws the screen with the cluster's current state. Does nothing before ``start`` has been called."""
        if self._started:
            self.bridge.flush(whole=True)

    def fit(self) -> None:
        if dock := self.parts.existing_dock:
            dock.arrange()
        self.pages.fit()
        for overlay in self.overlays:
            overlay.fit()

    async def disconnect(self) -> None:
        """Ends the shells, cancels running file copies and closes the connection to the cluster."""
        self.is_closed = True
        self.bridge.stop()
        await self.shells.aclose()
        await self.parts.cancel_copies()
        if self._recording:
            self._recording.cancel()
            await asyncio.wait([self._recording])
        await self.cluster.aclose()

    async def aclose(self) -> None:
        """Closes this cluster while the app keeps running: stops its background tasks, disconnects, and removes its
        widgets.
        """
        self.is_closed = True
        self.dialog.leave()
        self.prompt_pane.leave()
        self.prompts.discard_deferred()
        if self.pages.page.ready:
            self.pages.page.close()
        if self._start_timer:
            self._start_timer.stop()
        self.parts.stop()
        self.subscriptions.stop()
        await asyncio.sleep(0)  # lets changes whose prompts were just declined log that in the journal
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self.disconnect()
        drawn = asyncio.Event()  # the pages may still have callbacks that wait for the next repaint
        self.screen.call_after_refresh(drawn.set)
        await drawn.wait()
        await self.screen.remove_children([self.pages, *self.overlays])

    # Frames

    def render_context(self) -> RenderContext:
        """Collects the data needed to draw the screen, such as the cluster state, the time and each node's connection
        status.
        """
        snapshot, nodes = self.first_snapshot or self.cluster.snapshot, self.cluster.nodes
        access_status = {}
        if nodes is not None:
            access_status = {
                node_id: status for node_id in snapshot.links if (status := nodes.access_status(node_id)) is not None
            }
        return RenderContext(
            snapshot,
            self.session.clock(),
            ascii=self.app.appearance.ascii,
            keys=self.screen.remapped,
            ssh_enabled=nodes is not None,
            access_status=access_status,
            history=self.cluster.history,
            ssh_prompts=nodes.waiting if nodes is not None else (),
            first_seen=self.parts.first_seen,
            unfinished_titles=self.parts.unfinished_titles,
            joining=self.joining(),
            is_maintenance_paused=self.active_changes.has_paused,
            pending_confirmations=tuple(one.question.title() for one in self.prompts.deferred),
            traffic=self.traffic,
            last_logs=self.subscriptions.last_logs,
            drift=self.subscriptions.drift,
            stack_scope=self.stack_scope,
            replay=self.is_replay,
        )

    @property
    def _can_draw(self) -> bool:
        """Whether the widgets are mounted and can be drawn.

        This is false during startup and exit. Updates from the cluster may still arrive at those times.
        """
        return self.app.is_running and self.screen.is_mounted and self.pages.page.is_attached

    def _frame(self, frame: Frame) -> None:
        """Updates the page, header, footer and any open dialog or prompt with a new cluster state."""
        if self.app.clusters.falls_back_to_demo(self) or not self._can_draw:
            return
        self.ctx = frame.ctx
        if frame.changes is None or frame.changes.links:
            self.pages.show_state()
        if self.pages.page.ready:
            self.pages.page.frame(frame)
        if dock := self.parts.existing_dock:
            dock.frame(frame)
        self.screen.chrome.frame(frame)
        self.prompts.on_nodes_changed()
        self.dialog.redraw()
        self.prompt_pane.redraw()
        self.subscriptions.read_details()
        paint_now(self.screen)
        if self._on_shown is not None and not states.is_loading(frame.ctx.snapshot, self.page.interest.kinds):
            self.app.call_after_refresh(self._on_shown)
            self._on_shown = None

    def _tick(self, now: float) -> bool:
        """Updates elapsed times on screen, such as the age column. Returns whether anything was redrawn."""
        if not self._can_draw:
            return False
        self.ctx = replace(self.ctx, now=now)
        self.subscriptions.retry_failed()
        self.pages.unload_hidden()
        moved = self.screen.chrome.tick()
        self.dialog.redraw()
        if self.pages.shows_state:
            self.pages.show_state()
        moved = ((dock := self.parts.existing_dock) is not None and dock.tick(now)) or moved
        return (self.pages.page.ready and self.pages.page.tick(now)) or moved

    # Layout and navigation

    @property
    def size(self) -> Size:
        return self.screen.size

    @property
    def pane_layout(self) -> Layout:
        return self.screen.pane_layout

    @property
    def detail_size(self) -> str:
        return self.screen.detail_size

    @property
    def has_dock(self) -> bool:
        return (dock := self.parts.existing_dock) is not None and bool(dock.tabs)

    @property
    def page_layout(self) -> Layout:
        """The layout of the main page, in the space that any shell and log panes leave free."""
        return dock.page_layout if (dock := self.parts.existing_dock) else self.pane_layout

    @property
    def _docked_page(self) -> Page | None:
        return dock.focused_page if (dock := self.parts.existing_dock) else None

    @property
    def page(self) -> Page:
        """The page that has the keyboard focus: a shell or log pane, or else the main page (``pages.page``)."""
        return self._docked_page or self.pages.page

    @property
    def location(self) -> Location:
        return self._docked_page.current_location if self._docked_page else self.pages.location

    @property
    def on_detail(self) -> bool:
        return self.page.pane == "detail"

    @property
    def _user_navigates(self) -> bool:
        """Whether the running code is a direct response to the user's latest key press.

        Only such code may take the focus away from a shell or log pane. The value is false in a background task if the
        user has pressed another key since the task started. It is always false while the user is typing in a shell.
        """
        origin = KEY_ORIGIN.get()
        return self.shell_with_keys is None and (origin is None or origin.number == self.input_guard.count)

    def go(self, location: Location, *, replace: bool = False) -> None:
        if self.refuses_in_replay(VIEWS_REFUSED.get(location.view, "")):
            return
        docked = self._docked_page if self._user_navigates else None
        if docked is not None and replace and location.view == docked.location.view:
            self.parts.dock.show_in(self.parts.dock.current, location)
        elif location.view == "logs" and self.settings.dock and self._user_navigates:
            tab = self.parts.dock.open(location)
            if tab not in self.parts.dock.visible or docked is not None:
                self.parts.dock.enter(tab)
        else:
            if docked is not None:
                self.parts.dock.leave()
            self.pages.go(location, replace=replace)

    def set_scope(self, name: str) -> None:
        if name != self.stack_scope:
            self.stack_scope = name
            self.redraw()
            self.subscriptions.watch_soon()

    def back(self) -> None:
        if not self.shells.cancel():
            (self.parts.dock if self._docked_page and self._user_navigates else self.pages).back()

    def history(self, step: int) -> None:
        if dock := self.parts.existing_dock:
            dock.leave()
        self.pages.walk(step)

    def cursor_moved(self) -> None:
        self.nav.amend(self.pages.location)
        if dock := self.parts.existing_dock:
            dock.cursor_moved()
        self.redraw_footer()
        self.subscriptions.watch_soon()

    def redraw_footer(self) -> None:
        if self.on_screen:
            self.screen.toast.fit()
            self.screen.chrome.footer()

    # Replay

    def replay_at(self, at: float, key: Key | None = None, *, settle: bool = True) -> None:
        """Shows the cluster's recorded state for the Unix time ``at``. Shows an error if that is not possible.

        ``key`` is the object to select.

        The recorded state lags slightly behind Docker's events. With ``settle=True``, the replay skips ahead by up to a
        few seconds, until the state has caught up with the events.
        """
        from tui.app.replay import open_replay

        if self.parts.replay is not None:
            self.parts.replay.go_to(at, key, settle=settle)
        elif self._opening_replay is None or self._opening_replay.done():
            self._opening_replay = self.start_task(open_replay(self, at, key, settle=settle), "Replay")

    def resolve_time(self, text: str) -> float | None:
        from backends.history.replay.periods import resolve_time

        replay = self.parts.replay
        if text.strip().lower() == "now" and (replay is None or replay.live is not None):
            return None
        if replay is None:
            return resolve_time(text, self.session.clock())
        now = replay.live.session.clock() if replay.live is not None else time.time()
        return resolve_time(text, now, replay.cluster.spans, self.session.clock(), file=replay.live is None)

    def refuses_in_replay(self, reason: str) -> bool:
        """Returns whether the caller must cancel its action because a recording is being replayed.

        ``reason`` says why the action is impossible in a replay, and is shown to the user as an error. An empty
        ``reason`` means that the action is allowed.
        """
        if self.is_replay and reason:
            self.show_toast(f"{reason[0].upper()}{reason[1:]}.", replace=True)
        return self.is_replay and bool(reason)

    # Input

    @property
    def overlay_has_keys(self) -> bool:
        return self.command.is_open or self.prompt_pane.is_open or self.dialog.has_keys

    @property
    def overlay_takes_keys(self) -> bool:
        """Whether key presses go to the ``:`` command line, a dialog or a prompt.

        A prompt that only shows progress does not count. The similar property ``overlay_has_keys`` counts every prompt.
        """
        prompt = self.prompt_pane.prompt
        return self.command.is_open or (prompt is not None and prompt.takes_keys) or self.dialog.has_keys

    @property
    def shell_with_keys(self) -> TerminalPage | None:
        """The shell pane that has the keyboard focus, if any.

        That shell receives every key press, except for the one key that leaves the pane (the ``dock.prefix`` binding).
        """
        terminal = dock.typed_into if (dock := self.parts.existing_dock) else None
        return None if terminal is None or self.overlay_takes_keys else terminal

    @property
    def in_dock_menu(self) -> bool:
        return (dock := self.parts.existing_dock) is not None and dock.in_menu and not self.overlay_takes_keys

    @property
    def input_has_focus(self) -> bool:
        """Whether an input, prompt, dialog or shell has the keyboard, so that a new dialog would steal keys."""
        return self.overlay_takes_keys or self.filter_input.active or self.shell_with_keys is not None

    def open_dialog(self, dialog: Dialog) -> None:
        if self.shell_with_keys is not None:
            if not isinstance(dialog, Prompt) or dialog.takes_keys:
                self.prompts.offer(dialog)  # queued until the user asks for it
        elif isinstance(dialog, Prompt):
            self.prompt_pane.open(dialog)
        else:
            self.dialog.open(dialog)

    def close_dialog(self, dialog: Dialog) -> None:
        if self.dialog.content is dialog:
            self.dialog.close()
        elif self.prompt_pane.prompt is dialog:
            self.prompt_pane.close()

    def edit_command(self, text: str, *, refused: str = "", placeholders: tuple[str, ...] = ()) -> None:
        self.filter_input.end()
        self.command.open(text, refused=refused, placeholders=placeholders)

    def is_edit_form(self, name: str) -> bool:
        from tui.forms.registry import form

        return form(name).edits

    def edit_filter(self) -> None:
        if self.page.filterable:
            self.filter_input.start(self.location.filter)
        else:
            self.hint("nothing to filter here")

    # Messages

    def labelled(self, text: str) -> str:
        """Returns ``text``, prefixed with this cluster's name if several clusters are open."""
        alone = (len(self.app.clusters.all) == 1 or self.is_replay) and self.on_screen
        return text if alone else f"{self.session.context}: {text}"

    def show_toast(self, text: str, style: str = "err", *, replace: bool = False) -> None:
        toast = self.screen.toast
        (toast.show_message if replace and self.on_screen else toast.add)(self.labelled(text), style)

    def show_message(self, text: str, *, bad: bool = False) -> None:
        if bad:
            self.show_toast(text)
        elif text or self.on_screen:
            self.screen.chrome.status.announce(text if self.on_screen else self.labelled(text))

    def hint(self, text: str) -> None:
        if self.on_screen:
            self.screen.chrome.status.announce(text, done=False)

    def report_error(self, what: str, error: BaseException) -> None:
        """Shows an error to the user. ``what`` names the operation that failed.

        Any exception other than ``BackendError`` is unexpected, so its traceback is also logged.
        """
        if isinstance(error, BackendError):
            self.show_toast(f"{what}: {error}" + (f" {error.hint}" if error.hint else ""))
            return
        _log.error("%s failed", what, exc_info=error)
        self.show_toast(f"{what} failed: {str(error) or type(error).__name__}. See the log for details.")

    def copy(self, text: str, what: str, *, command: bool = False) -> None:
        text = self.session.addressed(text) if command else text

        async def report() -> None:
            self.show_message(await copy_and_report(text, what, os.environ))

        self.app.copy_to_clipboard(text)
        if self.app.is_headless:  # there is no terminal
            self.show_message(f"copied {what}".strip())
        else:
            self.start_task(report(), "copy")

    # Actions

    def context(self) -> ActionContext:
        return ActionContext(
            ui=self,
            snapshot=self.cluster.snapshot,
            location=self.location,
            targets=self.page.targets,
            no_target_reason=self.page.no_target_reason,
            candidates=self.page.candidates,
        )

    def press(self, key: str) -> None:
        dispatch.press(self, key)

    def run_action_spec(self, action: ActionSpec, context: ActionContext | None = None) -> None:
        dispatch.run_action(self, action, context or self.context())

    def call(self, name: str, *arguments: str) -> None:
        dispatch.call(self, name, arguments)

    def defer_until_confirmed(self, retry: Callable[[], object]) -> bool:
        """Asks the user to confirm making changes when dnet-tui cannot see their configuration file.

        This happens if dnet-tui runs in a container without that file. It then cannot know which contexts are marked as
        read-only or as production.

        Returns ``True`` if the question was opened. The caller must then stop. If the user agrees, ``retry`` is called,
        and the question is not asked again.
        """
        if not self.screen.config_missing or self.session.demo or self.readonly:
            return False
        self.start_task(self._confirm_without_config(retry))
        return True

    async def _confirm_without_config(self, proceed: Callable[[], object]) -> None:
        messages = (own_container.NO_GUARDS, own_container.CONFIG_HINT)
        if await YesNo.ask(self, "Make changes without safeguards?", messages, "continue"):
            self.screen.config_missing = False
            proceed()
        else:
            self.hint("cancelled, nothing was changed")

    def change(self, *lines: str, targets: Sequence[Key], typed: str = "", dry: bool = False) -> None:
        if not self.refuses_in_replay(NO_CHANGES):
            self.parts.change_flow.lines(lines, targets, typed, dry)

    def prompt(self, what: str, *keys: Key, label: str = "") -> None:
        from tui.app.dialogs import open_prompt

        if not self.refuses_in_replay(NO_CHANGES):
            open_prompt(self, what, keys, label)

    def start_task(self, work: Coroutine[Any, Any, None], what: str = "task") -> asyncio.Task[None]:
        task = asyncio.create_task(work, name=what)
        self._tasks.add(task)
        task.add_done_callback(self._task_done)
        return task

    def _task_done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self.report_error(task.get_name(), error)

    # Shells and other programs

    def run_shell(self, key: Key, request: ExecRequest, *, one_off: bool = False) -> None:
        if not self.refuses_in_replay(NO_CHANGES):
            self.shells.run(key, request, one_off=one_off)

    @property
    def all_shells(self) -> Sequence[Shell]:
        return [shell for workspace in self.app.clusters.all for shell in workspace.shells.open]

    def choose_replica(self, key: Key, choice: Sequence[ExecTarget], request: ExecRequest) -> None:
        from tui.screens.picker import ReplicaPicker

        self.dialog.open(ReplicaPicker(self, key, choice, request))

    @contextlib.contextmanager
    def suspended(self) -> Iterator[None]:
        if not self.on_screen:
            raise SuspendNotSupported("you have switched to another cluster")
        failure: BaseException | None = None
        self.bridge.pause()
        try:
            with self.app.suspend():
                try:
                    yield
                except (Exception, asyncio.CancelledError) as error:
                    if self.app.return_code is not None:
                        raise  # the app is exiting, and there is nothing to draw on
                    failure = error  # Textual restores the terminal only if this block does not raise
        except SuspendNotSupported:
            failure = SuspendNotSupported("this terminal does not support running other programs")
        self.input_guard.terminal_returned()
        self.bridge.resume()
        if failure is not None:
            raise failure

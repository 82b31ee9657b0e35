"""The open clusters: opening one, switching between them, and closing them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from backends.model import Changes, LinkState
from backends.util.errors import BackendError
from tui.actions.views import PAGE_IDS
from tui.app.heap import Heap
from tui.app.quitting import LeavePrompt, confirm_leaving
from tui.app.workspace import Workspace
from tui.views.locations import Location
from tui.widgets.frame.header import ClusterTab, worst_state
from tui.widgets.frame.session import ContextRow, Session
from tui.widgets.frame.states import no_engine

if TYPE_CHECKING:
    from tui.app.app import DnetApp

#: Seconds over which changes of background clusters are batched into one update of the header.
HEADER_INTERVAL = 1.0


class OpenClusters:
    """Holds a ``Workspace`` for each open cluster.

    ``all`` lists them in the order in which the header shows them. ``current`` is the workspace on screen.
    """

    def __init__(
        self, app: DnetApp, session: Session, start: Location, *, others: Sequence[str], demo_if_none: bool
    ) -> None:
        """``others`` names further Docker contexts to open in the background, once the screen is mounted."""
        self._app, self._start, self._others = app, start, others
        self._mounted = False
        self.all: list[Workspace] = []
        self._unsubscribe: dict[Workspace, Callable[[], None]] = {}
        self._header_timer: asyncio.TimerHandle | None = None
        self.heap = Heap()
        self._states: dict[Workspace, str] = {}
        """Each cluster's overall health, such as ``ok`` or ``err``. It is cached so that redrawing the header on a key
        press does not recompute it.
        """
        self._closing: dict[Workspace, asyncio.Task[None]] = {}
        self.current = self._add(session, start, 0)
        self._replaced_on_failure = self.current if demo_if_none else None
        """With ``--demo-if-none``, the first cluster. The demo replaces it if its first connection attempt fails."""

    # Opening

    def screen_mounted(self) -> None:
        """Finishes startup once the main screen is mounted.

        Draws the cluster updates that have arrived so far. Then opens any additional Docker contexts that were
        requested at startup.
        """
        self._mounted = True
        self.current.redraw()
        for name in self._others:
            self._open(name, self.all.index(self.current))
        if self._others:
            self._app.main.chrome.update()

    def open_context(self, name: str) -> None:
        """Switches to the Docker context ``name``, connecting to it if necessary. Shows an error if it is invalid."""
        origin = self.current
        if (workspace := self._open(name, len(self.all))) is not None:
            if origin.nav.location.view == "contexts":
                origin.back()  # do not show the list of contexts when the user returns to that cluster
            self.show(workspace)
            workspace.show_message(f"context {name}")

    def open_demo(self, reason: str = "") -> None:
        """Switches to the simulated demo cluster.

        Also closes the current cluster if dnet-tui has tried to connect to it and never succeeded.
        """
        origin = self.current
        if origin.session.demo:
            origin.hint("already in the demo")
            return
        demo = next((one for one in self.all if one.session.demo), None)
        self.show(demo or self._mount(self._app.session_factory.demo(reason), len(self.all)))
        if origin.cluster.snapshot.engine is None and origin.cluster.snapshot.link.problem:
            self._close(origin)

    def open_replay(self, live: Workspace, session: Session, start: Location) -> None:
        """Opens a replay of a cluster's recorded history, and closes that cluster's previous replay.

        ``live`` is the cluster, and ``session`` is the replay. The replay is shown only if that cluster is still on
        screen.
        """
        if (earlier := self.replay_of(live)) is not None:
            if earlier.on_screen:
                self.show(live)
            self._close(earlier)
        workspace = self._mount(session, self.all.index(live) + 1, start)
        assert workspace.parts.replay is not None
        workspace.parts.replay.live = live
        workspace.stack_scope = live.stack_scope
        if live.on_screen:
            self.show(workspace)

    def replay_of(self, live: Workspace) -> Workspace | None:
        return next(
            (other for other in self.all if other.parts.replay is not None and other.parts.replay.live is live), None
        )

    def close_replay(self, workspace: Workspace, live: Workspace) -> None:
        self.show(live)
        self._close(workspace)

    def falls_back_to_demo(self, workspace: Workspace) -> bool:
        """Implements ``--demo-if-none``: opens the demo if the first connection attempt at startup has failed.

        ``workspace`` is the cluster whose connection is checked. Returns whether the demo was opened.
        """
        link = workspace.cluster.snapshot.link
        if workspace is not self._replaced_on_failure or (link.state is LinkState.CONNECTING and not link.problem):
            return False
        if not self._mounted:
            return False  # ``screen_mounted`` redraws, which calls this method again
        self._replaced_on_failure = None
        if link.state is LinkState.LIVE:
            return False
        self.open_demo(no_engine(link.endpoint or workspace.session.endpoint, link.problem))
        return True

    def _open(self, name: str, position: int) -> Workspace | None:
        try:
            session = self._app.session_factory.context(name)
        except BackendError as error:
            # ``Workspace.show_toast`` would prefix the message with the name of an unrelated cluster.
            self._app.main.toast.add(f"Context {name}: {error.with_hint}")
            return None
        # If the context is already open, the new session is discarded. It has not connected, so it needs no clean-up.
        same = (one for one in self.all if (one.session.id, one.session.endpoint) == (session.id, session.endpoint))
        return next(same, None) or self._mount(session, position)

    def _add(self, session: Session, start: Location, position: int) -> Workspace:
        workspace = Workspace(self._app, session.named_apart_from([one.session for one in self.all]), start)
        self.all.insert(position, workspace)
        self.update_states()
        self._unsubscribe[workspace] = workspace.cluster.subscribe(lambda changes: self._changed(workspace, changes))
        return workspace

    def _mount(self, session: Session, position: int, start: Location | None = None) -> Workspace:
        """Opens a cluster without showing it: mounts its widgets hidden, and starts connecting.

        ``start`` is the page that the cluster opens on. The default is the list that the current cluster shows, such as
        Services.
        """
        view, screen = self.current.nav.location.view, self._app.main
        start = start or (self._start if view in {*PAGE_IDS, "contexts"} else Location(view))
        workspace = self._add(session, start, position)
        workspace.pages.display = False
        workspace.bridge.pause()
        screen.mount(workspace.pages, before=screen.chrome.footer_bar)
        screen.mount(*workspace.overlays, before=screen.toast)
        workspace.start_task(workspace.start(), "connect")
        return workspace

    # Switching

    def show(self, workspace: Workspace) -> None:
        if workspace is self.current:
            return
        if isinstance(self.current.prompt_pane.prompt, LeavePrompt):
            self.current.prompt_pane.leave()  # its list of unfinished work would be out of date when the user returns
        previous, self.current = self.current, workspace
        self._app.gather_frames()
        with self._app.batch_update():
            self._app.main.chrome.status.announce()
            previous.hide()
            workspace.show()

    def show_named(self, name: str) -> None:
        self.show(next((one for one in self.all if one.session.context == name), self.current))

    def show_next(self) -> None:
        if len(self.all) == 1:
            self.current.hint("no other cluster is open; :ctx NAME opens one")
        self.show(self.all[(self.all.index(self.current) + 1) % len(self.all)])

    # Closing

    def close_current(self) -> None:
        """Closes the cluster on screen. Asks first if it has unfinished work, such as a running shell or a change in
        progress.
        """
        workspace = self.current

        def close() -> None:
            if (replay := self.replay_of(workspace)) is not None:
                self._close(replay)
            self.show_next()
            self._close(workspace)
            self.current.show_message(f"closed {workspace.session.context}")

        if workspace.parts.replay is not None and workspace.parts.replay.live is not None:
            workspace.parts.replay.leave()
        elif len(self.all) == 1 + (self.replay_of(workspace) is not None):
            workspace.hint(f"this is the only open cluster; {workspace.keymap.quit_hint()}")
        else:
            confirm_leaving(workspace, [workspace], close, quitting=False)

    def _close(self, workspace: Workspace) -> None:
        self.all.remove(workspace)
        self.update_states()
        self._unsubscribe.pop(workspace)()
        # No workspace owns this task, because closing that workspace would cancel it.
        self._closing[workspace] = task = asyncio.create_task(workspace.aclose(), name="close")
        task.add_done_callback(lambda _: self._closed(workspace))
        self._app.main.chrome.update()

    def _closed(self, workspace: Workspace) -> None:
        del self._closing[workspace]
        self.heap.release()

    def quit(self) -> None:
        """Quits, asking first if any cluster has a change in progress or a form that is partly filled in."""
        confirm_leaving(self.current, self.all, self._exit, quitting=True)

    def _exit(self) -> None:
        """Closes all shells, then exits the app.

        A shell may run in a temporary copy of a service, which is removed when the shell closes. If the removal fails,
        the app stays open so that the user sees the error.
        """
        closing = [work for workspace in self.all for work in workspace.shells.close_for_exit()]

        async def exit_when_removed() -> None:
            if not any(await asyncio.gather(*closing, return_exceptions=True)):
                self._app.exit()

        if closing:
            self.current.hint("closing the shells")
            self.current.start_task(exit_when_removed(), "quit")
        else:
            self._app.exit()

    async def aclose(self) -> None:
        if self._header_timer is not None:
            self._header_timer.cancel()
        for unsubscribe in self._unsubscribe.values():
            unsubscribe()
        await asyncio.gather(*(workspace.disconnect() for workspace in (*self.all, *self._closing)))
        self.heap.stop()

    # State for the header and the list of contexts

    def update_states(self) -> None:
        shown = self.all if len(self.all) > 1 else ()
        self._states = {one: worst_state(one.cluster.snapshot, one.session.clock()) for one in shown}

    def tabs(self) -> tuple[ClusterTab, ...]:
        """Returns the name and overall health of each open cluster, for the header. Empty if only one is open."""
        return tuple(
            ClusterTab(one.session.context, state, current=one is self.current, pending=one.prompts.any_unanswered)
            for one, state in self._states.items()
        )

    def context_rows(self) -> list[ContextRow]:
        """Returns a row for each Docker context, including whether it is open and whether it is on screen."""
        opened = {one.session.id: one for one in self.all if not one.session.demo}
        return [
            replace(row, open=row.name in opened, current=opened.get(row.name) is self.current)
            for row in self._app.session_factory.contexts()
        ]

    def _changed(self, workspace: Workspace, changes: Changes) -> None:
        if workspace is not self.current and self._header_timer is None and (changes.kinds or changes.links):
            self._header_timer = asyncio.get_running_loop().call_later(HEADER_INTERVAL, self._update_header)

    def _update_header(self) -> None:
        self._header_timer = None
        self.update_states()
        self._app.main.chrome.header()

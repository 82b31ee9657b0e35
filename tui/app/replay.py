"""Replay: shows a cluster as it was at a recorded time, steps through time, and returns to the live cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING

from backends.history.replay.cluster import ReplayCluster
from backends.history.replay.moment import NotRecorded, ReplayedMoment, TimeStep, read_moment, recorded_spans
from backends.history.replay.periods import around, resolve_time
from backends.model import Changes, Key, Kind, LinkState, Snapshot, Task
from backends.state.alarms import RULES, Alarms, Rule
from backends.state.waiting import wait_until
from backends.util.errors import BackendError
from tui.actions.inspection import previous_task
from tui.actions.opening import scope_with
from tui.actions.replay.refusals import VIEWS_REFUSED
from tui.actions.spec import ActionContext, ActionSpec
from tui.actions.views import PAGE_IDS
from tui.app.alarms import AlarmWatcher
from tui.text.ago import date_time, duration
from tui.text.clean import clean
from tui.views.catalog import LISTS
from tui.views.details.errors import described_failure
from tui.views.locations import Location
from tui.views.logs.last_lines import recorded_lines
from tui.widgets.frame.session import Session

if TYPE_CHECKING:
    from tui.app.workspace import Workspace
    from tui.views.render import LastLogLines

#: How far each action moves through the recording, by action name.
STEPS = {
    "previous-event": TimeStep(events=-1),
    "next-event": TimeStep(events=1),
    "previous-minute": TimeStep(seconds=-60),
    "next-minute": TimeStep(seconds=60),
}
#: Maximum number of steps that are queued while the recording is being read. They are then applied together.
_MAX_STEPS = 20
#: Seconds to wait for the engine to respond. Its ID is needed to find the recording.
_CONNECT_TIMEOUT = 30.0
#: The views that show a period instead of a point in time. A replay that starts from one of them opens the Overview.
_TIMELINE = ("timeline", "incident", "gaps")
#: The object types that the live cluster must load so that it can be compared with the recording.
_COMPARED = frozenset({Kind.CONTAINER, Kind.CONFIG, Kind.SECRET})


def file_session(path: str, at: str, now: float) -> Session:
    """Opens the recording file ``path`` for replay.

    The parameter ``at`` is the time to show, as the user typed it. If it is empty, the end of the recording is shown.

    Does blocking I/O. Raises ``BackendError`` or ``ValueError`` if the file or the time is unusable.
    """
    from pathlib import Path

    from backends.history.recording.reader import open_recording

    file = Path(path).absolute()
    recording = open_recording(file)
    try:
        spans = recorded_spans(recording)
        moment = read_moment(recording, resolve_time(at or "now", now, spans, spans[-1][1], file=True))
    except BaseException:
        recording.close()
        raise
    cluster = ReplayCluster(recording, moment, is_file=True)
    return Session(
        cluster=cluster,
        replay=cluster,
        context=clean(recording.name)[:64] or file.name,
        name=f"replay of {file}",
        endpoint=file.name,
        readonly=True,
        clock=cluster.clock,
        open_recording=lambda: open_recording(file),
    )


async def open_replay(live: Workspace, at: float, key: Key | None, *, settle: bool) -> None:
    """Opens a read-only view of a cluster's recorded state at the given time, or shows an error.

    The parameter ``live`` is the open cluster whose recording is replayed. ``key`` is the object to select. Set
    ``settle`` if the time is that of a Docker event. The replay then opens slightly later, so that the event's effects
    are visible.
    """
    clusters, session = live.app.clusters, live.session
    try:
        await wait_until(live.cluster, lambda: _is_identified(live.cluster.snapshot), _CONNECT_TIMEOUT)
        cluster = await asyncio.to_thread(_open_cluster, session, at, settle, live.nav.location.view)
    except BackendError as error:
        live.show_toast(error.with_hint)
        return
    replayed = Session(
        cluster=cluster,
        replay=cluster,
        context=f"{session.context} (replay)",
        replay_of=session.context,
        name=f"replay of {session.id}",
        endpoint=session.endpoint,
        docker_options=session.docker_options,
        mark=session.mark,
        demo=session.demo,
        readonly=True,
        clock=cluster.clock,
        open_recording=session.open_recording,
    )
    clusters.open_replay(live, replayed, _start_location(live.pages.location, cluster.snapshot, key))


def _is_identified(snapshot: Snapshot) -> bool:
    return snapshot.engine is not None or bool(snapshot.link.problem)


def _open_cluster(session: Session, at: float, settle: bool, view: str) -> ReplayCluster:
    if session.cluster.snapshot.engine is None:
        raise NotRecorded(
            "The engine has not responded, so its recording cannot be identified.",
            hint="`dnet-tui --replay FILE` opens a recording from the state folder without an engine.",
        )
    recording = session.open_recording()
    if recording is None:
        other = "" if view in _TIMELINE else " :timeline shows past incidents without a recording."
        raise NotRecorded("This cluster has no recording to replay.", hint=f"Start one with `dnet-tui record`.{other}")
    try:
        return ReplayCluster(recording, read_moment(recording, at, settle=settle))
    except BaseException:
        recording.close()
        raise


def _start_location(shown: Location, snapshot: Snapshot, key: Key | None) -> Location:
    """Returns the page on which a replay opens.

    If ``key`` is given, the replay opens on the list that contains that object, with the object selected.

    Otherwise the replay opens on the page that the user was viewing, ``shown``. Some pages, such as a container's log,
    do not work in a replay. For these, the replay opens on the list that contains the page's object. The last resort is
    the Overview.
    """
    if key is not None and (view := f"{key.kind.value}s") in {spec.id for spec in LISTS}:
        return Location(view, cursor=key if key.id in getattr(snapshot, view) else None)
    if key is None and shown.view not in {*VIEWS_REFUSED, *_TIMELINE, "contexts", "help"}:
        return _portable(shown)
    if key is None and shown.scope and shown.view not in _TIMELINE:
        return _start_location(shown, snapshot, shown.scope[-1])
    return Location("overview")


def _portable(location: Location) -> Location:
    """Makes a page's state usable when switching between a replay and the live cluster.

    The Events view loses its selected row, because an event's row number differs between the replay and the live
    cluster.
    """
    return replace(location, cursor=None) if location.view == "events" else location


def describe_miss(moment: ReplayedMoment) -> str:
    """Returns a warning that the requested time is not in the recording, and that the nearest time is shown instead.

    Returns an empty string if the requested time was recorded.
    """
    if moment.at == moment.wanted:
        return ""
    before, after = around(moment.spans, moment.wanted)
    if before is None:
        why = "the recording starts later"
    elif after is None:
        why = "the recording ends earlier"
    else:
        why = f"the recording has a gap of {duration(after - before)}"
    return f"{date_time(moment.wanted)} was not recorded: {why}. Showing the nearest time, {date_time(moment.at)}."


class RecordedAlarms(AlarmWatcher):
    """Provides the alarms stored in a recording, during a replay. It evaluates no rules and sends no notifications."""

    def check(self) -> None:
        self._next = None
        assert self._session.replay is not None
        alarms = tuple(self._session.replay.moment.alarms)
        unknown = {alarm.rule for alarm in alarms} - {rule.id for rule in RULES}
        self.state = Alarms(rules=(*RULES, *(Rule(id=name, when=name) for name in sorted(unknown))), past=alarms)


class ReplayControls:
    """Moves through a cluster's recorded history during a replay, and returns to the live cluster."""

    def __init__(self, workspace: Workspace, cluster: ReplayCluster) -> None:
        self._workspace, self.cluster = workspace, cluster
        self.live: Workspace | None = None
        """The live cluster whose recording is being replayed; ``None`` if the recording was opened from a file."""
        self._target: tuple[float, Key | None, bool] | None = None
        self._steps: list[TimeStep] = []
        self._followers = 0
        self._moving: asyncio.Task[None] | None = None

    def report_miss(self) -> None:
        if text := describe_miss(self.cluster.moment):
            self._workspace.show_toast(text, "warn", replace=True)

    async def last_lines(self, task: Task) -> LastLogLines:
        return await recorded_lines(self.cluster.last_lines(task.id))

    def shows_last_lines(self, action: ActionSpec, context: ActionContext) -> bool:
        """Handles a "logs" action during a replay by showing the details of the newest failed task.

        A recording has no full logs, only the last lines of failed tasks. Returns ``False`` if ``action`` is not a logs
        action, or if there is no failed task.
        """
        if action.id not in ("logs", "logs.previous") or len(context.targets) != 1:
            return False
        key, snapshot = context.targets[0], context.snapshot
        if action.id == "logs.previous" and key.kind is Kind.TASK:
            previous = previous_task(snapshot, key)
            task = None if isinstance(previous, str) else described_failure(previous.key, snapshot)
        else:
            task = described_failure(key, snapshot, in_slot=True)
        if task is None:
            return False
        if (context.location.view, key) != ("describe", task.key):
            self._workspace.go(Location("describe", scope_with(context.location, task.key)))
        self._workspace.hint("only the last log lines of failed tasks were recorded")
        return True

    # Moving

    def go_to(self, at: float, key: Key | None, *, settle: bool = False) -> None:
        self._target, self._steps = (at, key, settle), []
        self._move_soon()

    def step(self, name: str) -> None:
        if len(self._steps) < _MAX_STEPS:
            self._steps.append(STEPS[name])
        self._move_soon()

    def _move_soon(self) -> None:
        if self._moving is None or self._moving.done():
            self._moving = self._workspace.start_task(self._move(), "Replay")

    async def _move(self) -> None:
        workspace = self._workspace
        while self._target is not None or self._steps:
            target, steps, self._target, self._steps = self._target, self._steps, None, []
            before = self.cluster.clock()
            moment = await self.cluster.move(target[0] if target else before, steps, settle=bool(target and target[2]))
            workspace.seen_events = self.cluster.events.total
            workspace.parts.alarms.check()
            workspace.redraw()
            if steps:
                workspace.hint(_describe_step(moment, before, steps[-1]))
                continue
            if target is not None and (target[1] is not None or workspace.nav.location.view in _TIMELINE):
                workspace.go(_start_location(workspace.pages.location, moment.snapshot, target[1]))
            self.report_miss()

    def leave(self) -> None:
        """Closes the replay and returns to the live cluster, at the same view and row.

        A replay of a file has no live cluster, so it jumps to the end of the recording instead.
        """
        workspace, live = self._workspace, self.live
        if live is None:
            self.go_to(self.cluster.spans[-1][1], None)
            return
        shown, left = workspace.pages.location, live.nav.location.view
        workspace.app.clusters.close_replay(workspace, live)
        # If the live cluster was showing the timeline, a form or a log, stay on that page.
        if left not in {*VIEWS_REFUSED, *_TIMELINE} and shown.view not in PAGE_IDS - {"describe", "why"}:
            live.go(_portable(shown), replace=shown.view == left)

    # The present state, to which the replayed time is compared

    async def present(self) -> Snapshot | str:
        """Returns the latest state of the cluster, for comparison with the replayed state.

        When a file is being replayed, this is the last state in the file. Otherwise it is the live cluster's state, or
        an error message if the live cluster is not connected.
        """
        if self.live is None:
            return await self.cluster.final_state()
        snapshot = self.live.cluster.snapshot
        return snapshot if snapshot.link.state is LinkState.LIVE else "The live cluster is not connected."

    def follow_present(self, on_change: Callable[[], None]) -> Callable[[], None]:
        """Calls ``on_change`` whenever the live cluster changes. Returns a function that unsubscribes.

        This keeps a comparison between the replay and the live cluster up to date. While the subscription lasts, the
        live cluster's containers, configs and secrets are kept loaded for that comparison.
        """
        live = self.live
        if live is None:
            return lambda: None

        def changed(changes: Changes) -> None:
            if changes.kinds or changes.links:
                on_change()

        def stop() -> None:
            unsubscribe()
            self._followers -= 1
            live.subscriptions.compared = _COMPARED if self._followers else frozenset()
            live.subscriptions.watch_soon()

        unsubscribe = live.cluster.subscribe(changed)
        self._followers += 1
        live.subscriptions.compared = _COMPARED
        live.subscriptions.watch_soon()
        return stop


def _describe_step(moment: ReplayedMoment, before: float, step: TimeStep) -> str:
    """Returns a status message after the user has stepped through a recording, such as ``the recording ends here``.

    It is empty unless the step reached either end of the recording or skipped a gap in it.
    """
    forwards = step.events + step.seconds > 0
    if step.events and moment.at == before:
        return f"no {'later' if forwards else 'earlier'} event was recorded"
    if moment.at != moment.wanted and None in around(moment.spans, moment.wanted):
        return f"the recording {'ends' if forwards else 'starts'} here"
    earlier, later = sorted((before, moment.at))
    ends, starts = [end for _, end in moment.spans], [start for start, _ in moment.spans[1:]]
    gap = sum(start - end for end, start in zip(ends, starts, strict=False) if earlier <= end and start <= later)
    return f"skipped a gap of {duration(gap)}" if gap else ""

"""Checks the alarm rules against one cluster, and notifies the user once per alarm.

The checks keep running while another cluster is on screen, and while a shell or editor is open.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from backends.model import Changes, Kind, LinkState
from backends.model.api import Interest
from backends.state.alarms import CHANNELS, Alarm, Alarms, advance
from backends.util import folders
from backends.util.wording import listing
from tui.config.saving import mute_alarm
from tui.terminal.notice import notification_sequence
from tui.text.clean import clean
from tui.views.bridge import COSTLY
from tui.views.details.objects import get
from tui.views.locations import Location
from tui.views.long_job import LongJob

if TYPE_CHECKING:
    from tui.app.workspace import Workspace

#: Seconds between evaluations, so that changes are handled in batches.
CHECK_INTERVAL = 1.0
#: After a costly check, or over ``FLOOD_EVENTS`` Docker events, the interval is ``FLOOD_CHECK_INTERVAL`` seconds.
#: More than ``MAX_PENDING_EVENTS`` unchecked events are evaluated at once, before the event history drops them.
FLOOD_CHECK_INTERVAL, FLOOD_EVENTS, MAX_PENDING_EVENTS = 3.0, 600, 3000
#: How many of the user's commands may run concurrently.
MAX_COMMANDS = 4
#: Maximum number of alarms listed in one message.
_MAX_LISTED = 4


class AlarmWatcher:
    """Evaluates the user's alarm rules as the cluster changes, and sends a notification when an alarm fires."""

    def __init__(self, workspace: Workspace) -> None:
        self._workspace, self._session = workspace, workspace.session
        settings = workspace.settings.alarms
        self.state = Alarms(rules=settings.rules)
        self._command = settings.command
        self._seen = self._session.cluster.events.total
        self._unread: tuple[Alarm, ...] = ()
        self._more = 0
        """Number of unread alarms dropped from ``_unread``, which is capped because the screen may be unattended for
        days.
        """
        self._command_slots = asyncio.Semaphore(MAX_COMMANDS)
        self._next_check = LongJob(self.check, lambda: not self._is_behind)
        self._interval = CHECK_INTERVAL
        self._unsubscribe = self._session.cluster.subscribe(self._changed)
        self.check()

    def close(self) -> None:
        self._unsubscribe()
        self._next_check.cancel()

    def with_needs(self, interest: Interest) -> Interest:
        """Returns ``interest``, the list of data to fetch from Docker, extended by the data that the alarms need.

        For a cluster that is open in the background, the container list and the metrics are fetched if an enabled alarm
        rule uses them. For the cluster on screen, the container list is only kept up to date if it has already been
        loaded.
        """
        needs = set() if self._workspace.on_screen else {rule.needs for rule in self.state.rules if not rule.is_off}
        metrics = "metrics" in needs
        if metrics or "containers" in needs or Kind.CONTAINER in self._session.cluster.snapshot.listed:
            return replace(interest, kinds=interest.kinds | {Kind.CONTAINER}, alarm_load=interest.alarm_load or metrics)
        return interest

    def _changed(self, _: Changes) -> None:
        self._schedule_check(0.0 if self._is_behind else self._interval)

    @property
    def _is_behind(self) -> bool:
        return self._session.cluster.events.total - self._seen > MAX_PENDING_EVENTS

    def _schedule_check(self, seconds: float) -> None:
        self._next_check.schedule(asyncio.get_running_loop().time() + seconds)

    def check(self) -> None:
        """Evaluates the alarm rules against the current cluster state and new events.

        Sends a notification for each alarm that fires.
        """
        self._next_check.cancel()
        cluster, now = self._session.cluster, self._session.clock()
        if cluster.snapshot.link.state is not LinkState.LIVE:
            return  # the events stay queued
        events, self._seen = cluster.events.after(self._seen), cluster.events.total
        started = time.thread_time()
        self.state = advance(self.state, cluster.snapshot, events, now)
        is_flood = len(events) > FLOOD_EVENTS or time.thread_time() - started > COSTLY
        self._interval = FLOOD_CHECK_INTERVAL if is_flood else CHECK_INTERVAL
        if self.state.fired:
            from tui.views.tables.alarms import ALARMS

            # The list opens at the newest alarm, which a filter could hide.
            history, newest = self._workspace.nav, ALARMS.key(self.state.fired[0])
            history.remember(replace(history.last_in_view("alarms"), cursor=newest, filter=""))
            self.notify(self.state.fired)
        if now < self.state.next < float("inf"):
            self._schedule_check(max(self._interval, self.state.next - now))

    # Notifications

    def notify(self, fired: Sequence[Alarm]) -> None:
        """Announces each alarm as its rule specifies: by bell, toast, terminal notification or custom command."""
        channels = {rule.id: rule.channels for rule in self.state.rules}
        channels[""] = sum(channels.values(), ())
        bell, message, terminal, command = (
            [one for one in fired if channel in channels[one.rule]] for channel in CHANNELS
        )
        if bell:
            self._workspace.app.bell()
        if message:
            self._show(message)
        if terminal:
            text = self._workspace.labelled(_format_alarms(terminal))
            self._workspace.app.write_sequence(notification_sequence(text, os.environ))
        for alarm in command:
            self._workspace.start_task(self._run(alarm), "the alarm command")

    def _show(self, alarms: Sequence[Alarm]) -> None:
        """Shows alarms in a pop-up message, which stays until the next key press.

        If an earlier pop-up is still on screen, the new one repeats its alarms.
        """
        toast, key = self._workspace.screen.toast, self._workspace.keymap.key("alarm.go")
        unread = any(message.alarms_of is self._workspace for message in toast.messages)
        combined = (*(self._unread if unread else ()), *alarms)
        # Also keep the most severe of the alarms that do not fit, since it may decide the message's colour.
        self._unread = (
            *combined[:_MAX_LISTED],
            *sorted(combined[_MAX_LISTED:], key=lambda one: one.severity != "err")[:1],
        )
        self._more = (self._more if unread else 0) + len(combined) - len(self._unread)
        action = "go to it" if len(self._unread) == 1 else "show all"
        listed = self._workspace.labelled(_format_alarms(self._unread, self._more))
        style = "err" if any(one.severity == "err" for one in self._unread) else "warn"
        toast.show_alarms(self._workspace, listed, style, f"{key} {action}" if key else ":alarms")

    async def _run(self, alarm: Alarm) -> None:
        from backends.operations.notify.command import run_command
        from backends.operations.notify.notification import DeliveryFailed, of_alarm

        failure = ""
        async with self._command_slots:
            try:
                await run_command(self._command, of_alarm(alarm, self._session.context), "ui")
            except DeliveryFailed as error:
                failure = str(error)
        self.state = replace(self.state, failures={**self.state.failures, alarm.id: failure})
        if failure:
            self._workspace.show_toast(f"Alarm command {os.path.basename(self._command[0])} failed: {failure}")

    # Keys

    def go(self, *, announced: bool) -> None:
        """Opens the list of alarms, or jumps to the object that an alarm is about.

        Set ``announced`` if a pop-up with alarms was just on screen. The jump happens if that pop-up had exactly one
        alarm.
        """
        key = self._unread[0].key if announced and len(self._unread) == 1 else None
        if key is not None and key.kind is not Kind.SWARM and get(self._workspace.cluster.snapshot, key) is not None:
            self._workspace.go(Location(f"{key.kind.value}s", cursor=key))
        else:
            self._workspace.go(Location("alarms"))

    def send_test(self) -> None:
        from backends.operations.notify.notification import trial_alarm

        self.notify([trial_alarm(self._session.clock())])

    def silence(self, alarm: Alarm) -> None:
        """Stops this alarm from firing again for the same object, and saves that choice in the configuration file."""
        alarm_rule = self.state.rule_of(alarm)
        rules = [
            replace(alarm_rule, off=(*alarm_rule.off, alarm.name)) if rule is alarm_rule else rule
            for rule in self.state.rules
        ]
        self.state = replace(self.state, rules=tuple(rules))
        mute_alarm(Path(folders.config_file()), alarm.rule, alarm.name)


def _format_alarms(alarms: Sequence[Alarm], more: int = 0) -> str:
    if len(alarms) == 1:
        return clean(f"{alarms[0].name}: {alarms[0].reason}")
    counts, total = Counter(one.name for one in alarms), len(alarms) + more
    if counts[alarms[0].name] == total:
        return clean(f"{total} alarms for {alarms[0].name}, the latest: {alarms[-1].reason}")
    named = counts.most_common(_MAX_LISTED - (total > _MAX_LISTED))
    names, rest = [name + f" ({count})" * (count > 1) for name, count in named], total - sum(dict(named).values())
    return clean(f"{total} alarms: {listing(names + [f'{rest} more'] * bool(rest), _MAX_LISTED)}")

"""Watches a cluster for one channel, and delivers its messages until they arrive."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable, Iterator
from pathlib import Path

from msgspec.structs import asdict, replace

from backends.model import LinkState
from backends.nodes.cluster_api import Cluster
from backends.operations.notify.channels import NotifyChannel
from backends.operations.notify.explaining import notification_for
from backends.operations.notify.incidents import advance_incidents, without_muted
from backends.operations.notify.notification import DeliveryFailed, Notification
from backends.operations.notify.stored import ChannelState, NewerChannelState, Unsent, load_state, save_state
from backends.operations.notify.symptoms import Symptom, lost_engine, symptoms_of
from backends.state.alarms import STARTUP_GRACE, Alarms, advance
from backends.util.wording import duration

#: Seconds between evaluations.
CHECK_INTERVAL = 2.0
#: Seconds between messages. Slack allows one per second.
SEND_INTERVAL = 1.0
#: Seconds before the first retry. The delay doubles up to the second value.
FIRST_RETRY, LAST_RETRY = 5.0, 300.0
#: Unsent messages are dropped after this many seconds, and beyond this number.
MAX_AGE, MAX_UNSENT = 86400.0, 500


class Notifier:
    """``path`` is its state file, which no other process may write. ``report`` takes a line for the operator."""

    def __init__(
        self, cluster: Cluster, context: str, channel: NotifyChannel, path: Path, report: Callable[[str], None]
    ) -> None:
        self._cluster, self._context, self._channel, self._report = cluster, context, channel, report
        self._path: Path | None = path
        self._saved = self._load(path)
        self._state = replace(self._saved, incidents=without_muted(self._saved.incidents, channel.rules))
        self._alarms = Alarms(rules=channel.rules)
        self._seen_events = cluster.events.total
        self._is_live, self._link_since = True, cluster.clock()
        self._retries: dict[str, tuple[int, float]] = {}
        """By subject ID: how often its oldest message has failed, and when to try again."""
        self._problems: dict[str, str] = {}
        """The last reported failure of each activity, so that it is not repeated."""

    async def run(self) -> None:
        """Runs until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._keep_checking())
            group.create_task(self._keep_sending())

    async def _keep_checking(self) -> None:
        while True:
            with self._surviving("checking the alarms"):
                await self.check()
            await asyncio.sleep(CHECK_INTERVAL)

    async def _keep_sending(self) -> None:
        while True:
            # A stop waits for the response. Otherwise the next start would send the message again.
            sending = asyncio.create_task(self.send_next())
            try:
                await asyncio.wait([sending])
            finally:
                with self._surviving("sending"):
                    await sending
            await asyncio.sleep(SEND_INTERVAL)

    @contextlib.contextmanager
    def _surviving(self, activity: str) -> Iterator[None]:
        """A fault here must not end the recording."""
        try:
            yield
        except Exception as error:
            logging.getLogger(__name__).exception("%s failed", activity)
            text = f"{activity} failed with {type(error).__name__}; run with --debug, and report this as a bug"
            self._report_once(activity, text)

    async def check(self) -> None:
        """Queues the messages that are due. They are saved together with the incidents that they announce."""
        now = self._cluster.clock()
        if (symptoms := self._symptoms(now)) is None:
            return
        incidents, news = advance_incidents(self._state.incidents, symptoms, self._cluster.snapshot, now)
        notifications = await asyncio.gather(*(notification_for(each, self._cluster, self._context) for each in news))
        new = (
            Unsent(self._masked(notification), each.incident.lead.subject.id, now)
            for each, notification in zip(news, notifications, strict=True)
        )
        self._state = replace(self._state, incidents=incidents, unsent=(*self._state.unsent, *new))
        self._save()

    def _symptoms(self, now: float) -> dict[str, Symptom] | None:
        """Returns ``None`` while the data is still loading after a connection."""
        snapshot, log = self._cluster.snapshot, self._cluster.events
        if (is_live := snapshot.link.state is LinkState.LIVE) != self._is_live:
            self._is_live, self._link_since = is_live, now
        if not is_live:
            return lost_engine(self._channel.rules, snapshot, self._link_since, now)
        events, self._seen_events = log.after(self._seen_events), log.total
        self._alarms = advance(self._alarms, snapshot, events, now)
        return symptoms_of(self._alarms, snapshot, now) if now - self._link_since >= STARTUP_GRACE else None

    def _masked(self, notification: Notification) -> Notification:
        texts = {name: value for name, value in asdict(notification).items() if isinstance(value, str)}
        masked = {name: self._channel.masked(text) for name, text in texts.items() if name not in ("status", "rule")}
        if masked["fix"] != notification.fix:  # such as a service that is named like the topic
            masked["fix"] = masked["fix_on"] = ""
        return replace(notification, fix_notes=tuple(map(self._channel.masked, notification.fix_notes)), **masked)

    async def send_next(self) -> None:
        """Makes one attempt, if any is due. The messages about one subject keep their order."""
        now, channel = self._cluster.clock(), self._channel
        while (unsent := self._state.unsent) and (len(unsent) > MAX_UNSENT or now - unsent[0].queued > MAX_AGE):
            self._finish(unsent[0], f"gave up sending to {channel.name}")
        candidates = unsent if channel.max_attempts else unsent[:1]
        message = next((each for each in candidates if self._retries.get(each.subject_id, (0, now))[1] <= now), None)
        if message is None:
            return
        try:
            await channel.send(message.notification)
        except DeliveryFailed as error:
            failures = self._retries.get(message.subject_id, (0, now))[0] + 1
            reason = channel.failure(error)
            if error.is_final or failures == channel.max_attempts:
                self._finish(message, f"{reason} Not sent")
                return
            delay = max(error.retry_after, min(FIRST_RETRY * 2 ** min(failures - 1, 10), LAST_RETRY))
            self._retries[message.subject_id] = (failures, self._cluster.clock() + delay)
            self._report_once("delivery", reason, f" Trying again in {duration(delay)}, and then less often.")
        else:
            self._finish(message, f"sent to {channel.name}")

    def _finish(self, message: Unsent, outcome: str) -> None:
        self._state = replace(self._state, unsent=tuple(each for each in self._state.unsent if each is not message))
        self._retries.pop(message.subject_id, None)
        self._problems.pop("delivery", None)
        self._save()
        self._report(f"{outcome}: {message.notification.title}")

    def _load(self, path: Path) -> ChannelState:
        try:
            return load_state(path)
        except NewerChannelState:
            self._path = None
            self._report(f"{path} is from a newer dnet-tui; until you upgrade or delete it, restarts repeat messages")
        except OSError, ValueError:
            self._report(f"{path} cannot be read, so open problems are sent again")
        return ChannelState()

    def _save(self) -> None:
        if self._path is None or self._state == self._saved:
            return
        try:
            save_state(self._path, self._state)
        except OSError as error:
            text = f"{self._path} cannot be written: {error.strerror}. A restart may repeat or lose messages."
            self._report_once("saving", text)
        else:
            self._saved = self._state
            self._problems.pop("saving", None)

    def _report_once(self, activity: str, problem: str, more: str = "") -> None:
        if self._problems.get(activity) != problem:
            self._problems[activity] = problem
            self._report(problem + more)

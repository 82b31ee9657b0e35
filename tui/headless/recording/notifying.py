"""The notifications of ``dnet-tui record``, and its ``--test-notify``."""

from __future__ import annotations

import asyncio
import contextlib
import os
import stat
import time
from collections.abc import Callable
from pathlib import Path

from backends.operations.notify.channels import NotifyChannel, configured_channels
from backends.operations.notify.notification import DeliveryFailed, of_alarm, trial_alarm
from backends.operations.notify.notifier import Notifier
from backends.util import folders
from backends.util.quoting import command_line
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.settle import ConnectedCluster


async def notify(connection: ConnectedCluster, recordings: asyncio.Queue[Path], report: Callable[[str], None]) -> None:
    """Notifies about the latest recording in the queue, until cancelled.

    The recording's lock keeps a second recorder from sending too.
    """
    channels = _channels(connection)
    recording = await recordings.get()
    _describe(connection, channels, report)
    while True:
        async with asyncio.TaskGroup() as group:
            tasks = []
            for channel in (each for each in channels if each.rules):
                path = recording.with_suffix(f".{channel.id}.json")
                notifier = Notifier(connection.cluster, connection.context, channel, path, report)
                tasks.append(group.create_task(notifier.run()))
            recording = await recordings.get()
            for task in tasks:
                task.cancel()


async def send_test(connection: ConnectedCluster) -> int:
    if not (channels := _channels(connection)):
        file = folders.abbreviate(folders.config_file())
        raise UsageError(f"there is nowhere to send to; set webhook or command under [alarms] in {file}")
    _describe(connection, channels, plain.print_message)
    code = 0
    for channel in channels:
        try:
            await channel.send(of_alarm(trial_alarm(time.time()), connection.context))
        except DeliveryFailed as error:
            plain.print_message(channel.failure(error))
            code = 1
        else:
            plain.print_message(f"sent a test message to {channel.name}")
    return code


def _channels(connection: ConnectedCluster) -> list[NotifyChannel]:
    alarms = connection.settings.alarms
    return configured_channels(alarms.rules, alarms.webhook, alarms.command)


def _describe(connection: ConnectedCluster, channels: list[NotifyChannel], report: Callable[[str], None]) -> None:
    for channel in channels:
        if channel.rules:
            report(f"{channel.name} gets these alarms: {', '.join(rule.id for rule in channel.rules)}")
        else:
            report(f'{channel.name} gets no alarms; add "{channel.id}" to notify in [alarms.RULE]')
    if connection.settings.alarms.webhook and _is_public(file := folders.config_file()):
        report(f"other users may be able to read the webhook's URL; run {command_line('chmod 600', file)}")


def _is_public(path: str) -> bool:
    with contextlib.suppress(OSError):
        return bool(os.stat(path).st_mode & stat.S_IROTH)
    return False

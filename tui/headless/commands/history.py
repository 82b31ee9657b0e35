"""The subcommands that record and read the past."""

from __future__ import annotations

from tui.config.option_types import Switch, TextOption
from tui.config.options import UsageError
from tui.headless.commands.spec import (
    EngineCommand,
    SwarmCommand,
    WithJson,
)

GROUP = "Look back"


class PeriodCommand(SwarmCommand):
    until = TextOption("TIME", "end time; now by default")


class TimelineCommand(PeriodCommand, WithJson):
    name = "timeline"
    summary = "print past outages, crashes and deploys, with their causes"
    usage = ("[NODE|SERVICE|STACK|CONTAINER]",)
    changes = False
    runner = "timeline.command"
    json_module = "timeline.output"
    watched = "node service task container network"
    needs_logins = True
    since = TextOption("TIME", "start, such as 2d, 03:00 or 'yesterday 22:00'; by default 12h before --until")
    evidence = Switch("add each incident's log lines, events and task states")
    notes = (
        "Needs no recording. Incidents and gaps do not affect the exit code; an unknown name gives 2. A service's "
        "container selects the whole service."
    )


class RecordCommand(EngineCommand):
    name = "record"
    summary = "record state, events and metrics until stopped, for replay"
    changes = False
    runner = "recording.record"
    uses_files = True
    keeps_running = True
    mentions_unfinished = False
    no_notify = Switch("send no notifications")
    test_notify = Switch("send a test notification, and exit")
    exit_codes = {0: "stopped by a signal", 1: "another recorder runs, the file is unusable, or the test failed"}
    notes = (
        "Keeps 7 days and 500 MB, unless [record] sets other limits. Waits for an unresponsive engine. Sends problems "
        "and recoveries to the webhook or command in [alarms], if there is one."
    )

    def finish(self) -> None:
        if self.no_notify and self.test_notify:
            raise UsageError("--no-notify and --test-notify exclude each other; omit one")


class SnapshotCommand(PeriodCommand):
    name = "snapshot"
    summary = "export part of the recording to a file, for --replay"
    usage = ("FILE",)
    changes = False
    runner = "recording.snapshot"
    uses_files = True
    since = TextOption("TIME", "start, such as 10m or 03:00; 1h by default")
    force = Switch("replace FILE")
    exit_codes = SwarmCommand.exit_codes | {1: "failed", 2: "usage, or FILE exists"}
    notes = (
        "Without a recording, writes the current state and recent events. Secrets are redacted; names, addresses and "
        "log lines are not."
    )

    def finish(self) -> None:
        if len(self.positionals) != 1:
            raise UsageError("snapshot needs one file name: dnet-tui snapshot --since 1h FILE")

"""The subcommands that report health, events and load."""

from __future__ import annotations

from tui.config.option_types import Switch, TextOption
from tui.config.options import UsageError
from tui.headless.commands.spec import (
    WithFilter,
    WithFollow,
    WithJson,
    WithNode,
    WithTable,
)

GROUP = "Monitor"


class WhyCommand(WithJson):
    name = "why"
    summary = "explain why a service or container does not work, and how to fix it"
    usage = ("[SERVICE|STACK|NODE|CONTAINER|PROJECT]",)
    changes = False
    runner = "why"
    watched = "node service task network"
    error_code = 3
    exit_codes = {
        0: "no problem found",
        1: "problems found",
        2: "usage, or unknown name",
        3: "no response, not a manager, or what you named is still starting, updating or stopping",
    }
    notes = (
        "Without a name, explains everything that Docker reports as wrong. With one, also examines what runs: its "
        "ports, log, peers, disks, memory and CPU. Changes nothing. Waits about a second for further evidence from "
        "the nodes, or as long as --timeout says."
    )

    @property
    def names_targets(self) -> bool:
        return bool(self.positionals)

    def finish(self) -> None:
        if len(self.positionals) > 1:
            raise UsageError("why takes one name, or none for all problems")


class CheckCommand(WithJson):
    name = "check"
    summary = "print one status line, for Nagios and similar tools"
    usage = ("[CHECK ...]",)
    changes = False
    runner = "check"
    is_monitor = True
    mentions_unfinished = False
    exit_codes = {0: "OK", 1: "WARNING", 2: "CRITICAL", 3: "UNKNOWN: no result, as after no response or a usage error"}
    notes = (
        "By default, all checks run: replicas (missing; critical if none runs), updates (paused), nodes (down), "
        "quorum (lost, or unreachable managers), certificate (root CA expires within 30 days), networks (few free "
        "addresses), ports (conflicts, or a task on old host ports), health (unhealthy, restarting or dead "
        "containers), disk (under 10 % free), load (at CPU or memory limit, OOM kills), data (left behind on another "
        "node, split, or no longer kept on one node by its constraint).\n"
        "Unreachable nodes are listed after 'not checked:'. They turn OK into UNKNOWN only if you name health, disk "
        "or load."
    )


class EventsCommand(WithFollow, WithFilter, WithJson):
    name = "events"
    summary = "print the events of all nodes, in order"
    changes = False
    runner = "events"
    watched = "container network"
    since = TextOption(
        "TIME", "start, such as 10m or 2026-01-31T14:32:07Z; by default 1h (the maximum), or now with --follow"
    )
    notes = (
        "An engine keeps only 256 events. Gaps are marked, on stderr if --filter hides them. Of the relay service, "
        "only the start and end appear."
    )


class LoadCommand(WithFollow, WithTable):
    changes = False
    watched = "container task"


class TopCommand(WithFilter, LoadCommand):
    name = "top"
    summary = "list the busiest containers, sampled for one second"
    runner = "load:run_top"
    notes = "Only top filters by metrics: cpu>50%, mem>1g."


class StatsCommand(WithNode, LoadCommand):
    name = "stats"
    summary = "measure CPU, memory, network and disk for one second"
    usage = ("SERVICE|TASK|CONTAINER ...",)
    runner = "load:run_stats"


class FlowsCommand(WithTable):
    name = "flows"
    summary = "list the connections of the last minute"
    usage = ("[SERVICE|TASK|CONTAINER|NODE]",)
    changes = False
    runner = "flows"
    watched = "container network task"
    tasks = Switch("group by task, not by service; implied if you name a task, container or node")
    notes = "Needs Python on the nodes, but no root."

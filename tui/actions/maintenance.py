"""Actions that drain, maintain and rebalance. With arguments, ``tui.actions.line.own_lines`` parses their commands."""

from __future__ import annotations

from functools import partial

from backends.model import Kind
from backends.util.quoting import command_line
from tui.actions.changing import name_in_line
from tui.actions.handlers import Prompts, needs_manager, program_command
from tui.actions.spec import ActionContext, ActionSpec


def _submit(verb: str, context: ActionContext) -> None:
    names = (name_in_line(context.snapshot, key) for key in context.targets)
    context.ui.change(command_line("dnet-tui", verb, *names), targets=context.targets)


_action = partial(ActionSpec, changes=True, low_priority=True, when=needs_manager, kinds=frozenset({Kind.NODE}))
MAINTENANCE: tuple[ActionSpec, ...] = (
    _action(
        id="maintenance.drain",
        title="drain without an outage",
        help="Drains the node; services that take requests get extra replicas first, and local data waits or moves.",
        verb="drain",
        arguments="[NODE]",
        synonyms="evacuate empty cordon",
        run=partial(_submit, "drain"),
    ),
    _action(
        id="maintenance.activate",
        title="activate",
        help="Activates the node, and starts the services that waited for it.",
        verb="activate",
        arguments="[NODE]",
        synonyms="uncordon undrain return",
        run=partial(_submit, "activate"),
    ),
    _action(
        id="maintenance.maintain",
        title="patch and reboot",
        help="One node at a time: drains it, runs a command, reboots it, activates it and checks its networks.",
        multi_target=True,
        verb="maintain",
        arguments="[NODE...]",
        synonyms="maintenance rolling upgrade update restart apt kernel",
        run=Prompts("maintain"),
    ),
    _action(
        id="maintenance.rebalance",
        title="rebalance",
        help="Spreads the replicas evenly over the nodes, without going below the desired count.",
        kinds=frozenset({Kind.SERVICE, Kind.STACK}),
        multi_target=True,
        minor=True,
        verb="rebalance",
        arguments="[SERVICE|STACK...]",
        synonyms="balance spread redistribute even",
        run=partial(_submit, "rebalance"),
    ),
    _action(
        id="maintenance.rebalance_all",
        title="rebalance all services",
        help="Spreads the replicas of every service evenly over the nodes.",
        keys=("B",),
        kinds=frozenset(),
        views=frozenset({"nodes"}),
        synonyms="balance spread redistribute even",
        run=lambda context: context.ui.change("dnet-tui rebalance", targets=()),
    ),
    program_command(
        id="maintenance.progress",
        title="maintenance progress",
        help="Shows the running maintenance, drain or rebalancing, or else the last result.",
        verb="maintenance",
        synonyms="pause cancel output",
        low_priority=True,
        run=Prompts("maintenance"),
    ),
)

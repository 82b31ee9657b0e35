"""The declarations of all subcommands, with one module for each group of ``--help``.

``--help`` reads them all, so they import nothing of weight, not even ``typing``.
"""

from __future__ import annotations

from tui.headless.commands import (
    changes,
    containers,
    data,
    diagnosis,
    history,
    lists,
    monitoring,
    networks,
    nodes,
    setup,
    stacks,
)
from tui.headless.commands.spec import declared_in

GROUPS = {
    module.GROUP: declared_in(vars(module))
    for module in (lists, monitoring, diagnosis, containers, changes, stacks, data, networks, nodes, history, setup)
}
COMMANDS = {command.name: command for commands in GROUPS.values() for command in commands}

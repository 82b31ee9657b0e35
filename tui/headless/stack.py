"""``dnet-tui deploy`` and the other commands that change a whole stack. They run as ``plan`` and ``do`` run theirs."""

from __future__ import annotations

from dataclasses import replace

from backends.change.request import OWN_PROGRAM
from tui.headless import do, plan
from tui.headless.arguments import Arguments
from tui.headless.settle import ConnectedCluster


async def run(connection: ConnectedCluster, args: Arguments) -> int:
    """Runs the command, or with ``--plan`` previews it. Raises ``UsageError`` and ``BackendError``."""
    end_of_flags = ["--"] * any(word.startswith("-") for word in args.positionals)
    words = (OWN_PROGRAM, args.command, *args.stack_flags, *end_of_flags, *args.positionals)
    return await (plan.run if args.plan else do.run)(connection, replace(args, positionals=words))

"""``dnet-tui deploy`` and the other subcommands that change a whole stack, such as ``rollback`` and ``stop``.

They reuse the code of ``dnet-tui plan`` to preview the change, and of ``dnet-tui do`` to apply it.
"""

from __future__ import annotations

from tui.headless import do, plan
from tui.headless.commands.stacks import StackCommand
from tui.headless.settle import ConnectedCluster


async def run(connection: ConnectedCluster, args: StackCommand) -> int:
    return await (plan.run(connection, args) if args.plan else do.run(connection, args))

"""``dnet-tui deploy`` and the other subcommands that change a whole stack, such as ``rollback`` and ``stop``.

They reuse the code of ``dnet-tui plan`` to preview the change, and of ``dnet-tui do`` to apply it.
"""

from __future__ import annotations

from dataclasses import replace

from backends.change.request import OWN_PROGRAM
from tui.headless import do, plan
from tui.headless.arguments import Arguments
from tui.headless.settle import ConnectedCluster


async def run(connection: ConnectedCluster, args: Arguments) -> int:
    """Runs a stack subcommand such as ``deploy``, or only previews it with ``--plan``. Returns the exit code.

    Raises ``UsageError`` and ``BackendError``.
    """
    end_of_flags = ["--"] * any(word.startswith("-") for word in args.positionals)
    words = (OWN_PROGRAM, args.command, *args.stack_flags, *end_of_flags, *args.positionals)
    return await (plan.run if args.plan else do.run)(connection, replace(args, positionals=words))

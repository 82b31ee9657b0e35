"""``dnet-tui compose``: writes a compose file from a running stack."""

from __future__ import annotations

from pathlib import Path

from backends.change.stack.export import compose_file
from backends.change.steps import Recorder
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.commands.stacks import ComposeCommand
from tui.headless.settle import ConnectedCluster, RequiredData, settle
from tui.text.clean import clean


async def run(connection: ConnectedCluster, args: ComposeCommand) -> int:
    """Runs ``dnet-tui compose``, which exports a stack as a Compose file, and returns the exit code.

    Raises ``UsageError`` and ``BackendError``.
    """
    if len(args.positionals) not in (1, 2):
        raise UsageError("compose needs the name of the stack to export: dnet-tui compose STACK [FILE]")
    await settle(connection.cluster, RequiredData(frozenset()), args.timeout)
    stack, *files = args.positionals
    path = Path(files[0] if files else f"{stack}.yaml")
    compose = await compose_file(Recorder(connection.cluster.engine), stack)
    try:
        compose.write(path)
    except FileExistsError as error:
        raise UsageError(str(error)) from None
    except OSError as error:
        plain.print_message(f"{error.filename or path} cannot be written: {error.strerror}.")
        return 1
    for text in compose.not_exported:
        plain.print_message(f"omitted: {text}")
    plain.write(clean(str(path)) + "\n")
    return 0

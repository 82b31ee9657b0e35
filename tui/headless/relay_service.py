"""Handles ``--via-swarm`` for the non-interactive subcommands.

That option allows dnet-tui to start its relay service. The service provides root access to nodes that SSH cannot reach.

This module gets the user's consent. It also reports and logs each start and stop of the service.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
from collections.abc import Callable
from pathlib import Path

from msgspec.structs import replace

from backends.engine.contexts import EndpointSpec, engine_label
from backends.model import Snapshot
from backends.model.access.relay_service import RelayPolicy, RelayRecord, ViaSwarm
from backends.util import folders, own_container
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import listing
from tui.config.options import StartOptions, UsageError
from tui.config.relay_service import journal_problem, journal_recorder, production_names, relay_policy
from tui.config.settings import Settings
from tui.headless import plain
from tui.headless.commands.spec import RELAY_TIMEOUT, EngineCommand, SwarmCommand

_WHAT = "a temporary service with root rights"
#: Seconds to delay the "starting" message, so that it can name all nodes: SSH fails on each at a different time.
_GATHER = 0.25


async def script_policy(
    options: StartOptions, config: Settings, spec: EndpointSpec, args: EngineCommand, snapshot: Callable[[], Snapshot]
) -> RelayPolicy:
    """Decides whether a subcommand may start the relay service.

    This function may modify ``args``:

    - If the service is allowed, the default timeout is increased, because the service takes time to start.
    - The user may pass ``--confirm`` twice: once for ``--via-swarm``, and once for the subcommand itself.
      ``args.confirm`` keeps only the values for the subcommand.

    Raises ``UsageError`` if ``--via-swarm`` is forbidden or not confirmed. Raises ``BackendError`` if dnet-tui's log of
    changes cannot be written.
    """
    if not isinstance(args, SwarmCommand):
        if options.via_swarm:
            raise UsageError(
                f"{args.name} only reads the cluster, so it cannot start the relay service; omit --via-swarm"
            )
        return RelayPolicy(mode=ViaSwarm.NEVER, refusal="The recorder never starts the relay service.")
    decide = functools.partial(
        relay_policy,
        config,
        spec,
        readonly=options.readonly,
        config_missing=own_container.config_missing(),
        requested=options.via_swarm,
    )
    names = production_names(config, spec)
    policy = decide()
    if policy.mode is ViaSwarm.ASK and decide(confirmed=True).mode is ViaSwarm.ALWAYS:  # production
        confirmed = any(name in args.confirm for name in names)
        if options.via_swarm and not confirmed:
            await _confirm_by_name(names, args)
        policy = decide(confirmed=confirmed or options.via_swarm)
        # The command itself may need its own --confirm value; use the last one that is not the context's name.
        args.confirm = tuple(word for word in args.confirm if word not in names) or args.confirm
    path = Path(folders.state(), "journal.jsonl")
    if policy.mode is ViaSwarm.ALWAYS and not await _journal_allows(path, args, requested=options.via_swarm):
        policy = replace(policy, mode=ViaSwarm.NEVER, refusal="The journal cannot be written.")
    if policy.mode is ViaSwarm.ALWAYS and not args.timeout_given and not args.is_monitor:
        args.timeout = RELAY_TIMEOUT
    announce = options.via_swarm and not args.is_monitor
    record = _recorder(path, engine_label(spec.context, spec.url), snapshot, announce)
    return replace(policy, record=record, start_limit=args.timeout)


async def _confirm_by_name(names: tuple[str, ...], args: SwarmCommand) -> None:
    """Asks the user to confirm ``--via-swarm`` by typing the name of the docker context, which is marked production.

    ``names`` holds the accepted names of the context. Raises ``UsageError`` if the user types something else or there
    is no terminal.
    """
    if not plain.can_ask():
        also = " too" if args.confirm else ""
        raise UsageError(
            f"--via-swarm: this cluster is marked production; it needs {command_line('--confirm', names[0])}{also}"
        )
    plain.note(f"--via-swarm starts {_WHAT} on nodes that this command needs but SSH cannot reach.")
    plain.note("It bypasses their SSH access controls and login logs.")
    if await plain.prompt(f"This cluster is marked production. Type {names[0]}: ") not in names:
        raise UsageError("cancelled; nothing was started")


async def _journal_allows(path: Path, args: SwarmCommand, *, requested: bool) -> bool:
    """Checks that the start of the relay service can be recorded in the journal.

    Returns ``True`` if the journal is writable or ``--without-journal`` was given.

    Otherwise, if the user passed ``--via-swarm`` (``requested``), asks whether to start anyway, and raises
    ``BackendError`` unless the user agrees. Without that flag, prints a message and returns ``False``.
    """
    problem = journal_problem(path)
    if not problem or args.without_journal:
        return True
    text = f"{problem} The relay service is not started; --without-journal starts it anyway."
    if not requested:
        plain.print_message(text)
        return False
    if not plain.can_ask() or not await plain.agrees(f"{problem} Start the relay service without a journal entry?"):
        raise BackendError(text)
    return True


def _recorder(
    path: Path, context: str, snapshot: Callable[[], Snapshot], announce: bool
) -> Callable[[RelayRecord], None]:
    def print_notice(text: str) -> None:
        with contextlib.suppress(OSError):  # the terminal may be gone, but the clean-up must continue
            plain.print_message(text)

    write = journal_recorder(path, context, snapshot, print_notice)
    unannounced: list[str] = []

    def announce_start() -> None:
        if unannounced:
            nodes = listing(sorted(unannounced), plain.MAX_NAMES)
            print_notice(f"starting the relay service on {nodes}: {_WHAT}, removed when this command ends")
            unannounced.clear()

    def record(record: RelayRecord) -> None:
        if record.action == "start" and announce:
            unannounced.extend(record.names)
            asyncio.get_running_loop().call_later(_GATHER, announce_start)
        elif record.action == "end":
            announce_start()
        if record.problem:
            print_notice(f"the relay service may not have been fully removed: {record.problem}")
        write(record)

    return record

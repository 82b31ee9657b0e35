"""Runs a non-interactive dnet-tui subcommand, such as ``dnet-tui trace``.

Connects to the cluster, handles signals, and turns errors into a message and an exit code.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import logging
import os
import signal
import sys
import threading
from collections.abc import AsyncIterator, Coroutine
from pathlib import Path

from backends.change.run import shutdown
from backends.cluster.combined import EngineCluster
from backends.cluster.swarm import open_swarm
from backends.engine import docker_config
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec, engine_label, resolve
from backends.model import EngineInfo
from backends.model.access.relay_service import ViaSwarm
from backends.model.api import Interest
from backends.util import folders, own_container
from backends.util.errors import BackendError, ReadOnly, TimedOut
from backends.util.utf8 import HINT, encoding_problem
from tui.config.guards import ContextSettings
from tui.config.options import StartOptions, UsageError
from tui.config.settings import Settings, load_user_config
from tui.headless import plain
from tui.headless.commands.spec import ConfiguredCommand, EngineCommand, SwarmCommand, WithHelper, WithTable, WithYes
from tui.headless.failure import report_failure
from tui.headless.relay_service import script_policy
from tui.headless.settle import ConnectedCluster, starts_links, watched_kinds
from tui.text.clean import clean

#: Added to the signal number to form the exit code, as in shells.
_BY_SIGNAL = 128
#: Exit code after a closed pipe, like that of ``yes`` in ``yes | head``.
_PIPE = _BY_SIGNAL + int(signal.SIGPIPE)
#: Errors from a full or failing file or device.
_FULL = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO)


def run(options: StartOptions, args: ConfiguredCommand) -> int:
    """Runs a headless subcommand, such as ``ps``, and returns the exit code."""
    _configure_logging(options)
    config, problems = load_user_config()
    for problem in problems if isinstance(args, EngineCommand) else ():
        if not args.is_change or not config.readonly_reason.endswith(str(problem)):
            plain.print_message(str(problem))
    if (args.changes or args.uses_files) and (missing_home := own_container.missing(own_container.HostResource.HOME)):
        plain.print_message(missing_home)
    caught: list[int] = []
    try:
        if not isinstance(args, EngineCommand):
            return int(args.load_runner()(config, problems, args))
        return asyncio.run(_with_signal_handlers(_run(options, config, args), caught))
    except asyncio.CancelledError, KeyboardInterrupt:
        code = _BY_SIGNAL + (caught[0] if caught else int(signal.SIGINT))
        if args.is_monitor:
            return report_failure(args.name, options.args, "interrupted before a result was available", code)
        return code
    except UsageError as problem:
        return report_failure(args.name, options.args, f"dnet-tui: {clean(str(problem))}", 2)
    except BackendError as error:
        return report_failure(args.name, options.args, f"dnet-tui: {clean(error.with_hint)}", 1)
    except UnicodeEncodeError as error:
        # Only for the names that a command looks up, and for ``exec --tools``. A plan checks its own arguments.
        character = error.object[error.start]
        is_argument = any(character in argument for argument in options.args)
        if error.encoding != "utf-8" or not is_argument:
            raise
        text = f"dnet-tui: {encoding_problem('an argument', character)}; {HINT}"
        return report_failure(args.name, options.args, text, 1)
    except BrokenPipeError:
        return _PIPE
    except OSError as error:
        if error.errno not in _FULL:
            raise
        text = f"dnet-tui: the output cannot be written: {error.strerror}"
        return report_failure(args.name, options.args, text, 1)
    finally:
        _flush_stdout()


def _flush_stdout() -> None:
    """Flushes stdout.

    If flushing fails, as with a closed pipe, stdout is redirected to ``/dev/null``. This keeps Python from printing an
    error when it flushes again at exit.
    """
    try:
        sys.stdout.flush()
    except OSError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)


async def _with_signal_handlers(work: Coroutine[None, None, int], caught: list[int]) -> int:
    """Runs ``work``, and cancels it on SIGINT, SIGTERM or SIGHUP so that it can clean up.

    If a multi-step change such as ``stack deploy`` is in progress, SIGTERM and SIGHUP first give it some time to
    finish. The number of each signal received is appended to ``caught``.
    """
    task = asyncio.ensure_future(work)
    finishing: list[asyncio.Task[None]] = []
    if threading.current_thread() is threading.main_thread():
        loop = asyncio.get_running_loop()

        def on_signal(number: int) -> None:
            caught.append(number)
            titles = shutdown.unfinished_titles()
            if number == signal.SIGINT or not titles:
                task.cancel()
            elif not finishing:
                finishing.append(loop.create_task(shutdown.finish_changes()))
                doing = f"sending the remaining steps before exiting (up to {shutdown.LIMIT:g} s)"
                if any(change.undoes for change in shutdown.running):
                    suspends = any(change.suspends for change in shutdown.running)
                    doing = f"{'saving its progress' if suspends else 'undoing its steps'} before exiting"
                    task.cancel()  # a procedure delays this until it has ended
                else:
                    finishing[0].add_done_callback(lambda _: task.cancel())
                with contextlib.suppress(OSError):
                    plain.print_message(f"{titles[0]}: {doing}")

        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(number) is not signal.SIG_IGN:  # respect nohup
                loop.add_signal_handler(number, on_signal, int(number))
    return await task


async def _run(options: StartOptions, config: Settings, args: EngineCommand) -> int:
    async with _connected(options, config, args) as connection:
        try:
            return int(await args.load_runner()(connection, args))
        except BackendError as error:
            plain.explain_access(connection.cluster, error)
            raise


@contextlib.asynccontextmanager
async def _connected(options: StartOptions, config: Settings, args: EngineCommand) -> AsyncIterator[ConnectedCluster]:
    """Starts connecting to the cluster chosen on the command line, and yields the connection.

    The connection may not be established yet. Raises ``BackendError`` for an invalid engine address.
    """
    async with contextlib.AsyncExitStack() as stack:
        marks, context = ContextSettings(), "demo"
        interest = Interest(kinds=watched_kinds(args))
        demo = bool(options.demo or options.scene)
        if not demo:
            if problem := docker_config.load(os.environ, Path(folders.home())).problem:
                plain.print_message(problem)
            spec = resolve(options.host or None, options.context or None, os.environ, Path(folders.home()))
            marks = config.marks(spec)
            context = engine_label(spec.context, spec.url)
        readonly = _checked_readonly(options, config, marks, args, is_last=demo)
        if not demo and args.is_change and own_container.config_missing():
            await _confirm_without_config(args)
        if demo:
            cluster: EngineCluster = _demo(options.scene, interest, logins=args.needs_logins)
            stack.push_async_callback(cluster.aclose)
        else:
            cluster = swarm = open_swarm(
                spec,
                engine_for=SdkEngine,
                mappings=lambda: config.nodes,
                sudo=config.ssh_sudo,
                interest=interest,
                connect_nodes=config.ssh,
                failover=args.keeps_running and spec.scheme != "unix",
            )
            cluster.declare_tools(config.managed_by)
            stack.push_async_callback(cluster.aclose)
            config = await _with_swarm_guards(options, config, spec, args, cluster)
            marks = config.marks(spec)
            _checked_readonly(options, config, marks, args, is_last=False)
            relay = await script_policy(options, config, spec, args, lambda: cluster.snapshot)
            readonly = _checked_readonly(options, config, marks, args, is_last=True)
            swarm.relay_service.set_policy(relay)
            if relay.mode is ViaSwarm.ALWAYS and isinstance(args, SwarmCommand):
                swarm.on_demand = args.names_targets
        cluster.watch(interest)
        await cluster.start()
        if _allows_helper(args) or (options.via_swarm and not readonly):
            cluster.inside.helpers = True
        wide = isinstance(args, WithTable) and args.wide
        style = plain.Style.detect(os.environ, no_color=options.no_color or config.color == "none", wide=wide)
        production = marks.mark == "production"
        connection = ConnectedCluster(
            cluster, context, readonly, production, demo, style, config.tools_image, config, options.via_swarm
        )
        if args.mentions_unfinished:
            stack.callback(_mention_unfinished, connection)
        yield connection


def _checked_readonly(
    options: StartOptions, config: Settings, marks: ContextSettings, args: EngineCommand, *, is_last: bool
) -> bool | str:
    """Returns whether the session is read-only. Raises ``ReadOnly`` or ``UsageError`` if that forbids the command."""
    readonly = config.effective_readonly(options.readonly or marks.readonly)
    if readonly and args.is_change and (is_last or not args.usage_errors_first):
        raise ReadOnly(readonly)
    if readonly and _allows_helper(args):
        raise UsageError("a read-only session cannot start a helper container; omit --allow-helper")
    return readonly


async def _with_swarm_guards(
    options: StartOptions, config: Settings, spec: EndpointSpec, args: EngineCommand, cluster: EngineCluster
) -> Settings:
    """Returns the settings with the safeguards of the cluster's swarm, and warns of those that the command bypasses.

    Call it before the cluster starts. Raises ``BackendError`` if the swarm's ID is needed but the engine is down.
    """
    if not config.swarms and not config.guarded_urls:
        return config
    from tui.config.known_swarms import KnownSwarms
    from tui.config.swarm_guards import GuardTracker

    tracker = GuardTracker(config, spec, KnownSwarms())
    may_change = args.is_change or options.via_swarm or _allows_helper(args)

    def identify(engine: EngineInfo | None) -> Settings:
        guards = tracker.update(engine)
        if guards and (may_change or args.is_preview or starts_links(cluster)):
            for problem in guards.problems:
                if problem != guards.config.readonly_reason or not may_change:  # otherwise the refusal says it
                    plain.print_message(problem)
            for number, line in enumerate(guards.script_warning()):
                (plain.note if number else plain.print_message)(line)
        return guards.config if guards else config

    def on_change(_: object) -> None:
        identify(cluster.snapshot.engine)

    cluster.subscribe(on_change)
    if not config.swarms or not isinstance(args, SwarmCommand):
        return config
    try:
        async with asyncio.timeout(args.timeout):
            await cluster.engine.connect()
            return identify(await cluster.engine.info())
    except TimeoutError:
        hint = "Use --timeout SECONDS to wait longer."
        raise TimedOut(f"The engine did not respond within {args.timeout:g} s.", hint=hint) from None


def _allows_helper(args: EngineCommand) -> bool:
    return isinstance(args, WithHelper) and args.allow_helper


def _mention_unfinished(connection: ConnectedCluster) -> None:
    if shutdown.has_records(Path(folders.state())):
        from tui.headless import recover

        with contextlib.suppress(OSError):
            recover.notice(connection)


async def _confirm_without_config(args: EngineCommand) -> None:
    """Asks the user to confirm a change when dnet-tui itself runs in a container and cannot see the user's config file.

    Without that file, safeguards such as read-only mode do not apply. If there is no terminal to ask on, ``--yes`` is
    required. Raises ``UsageError`` if the user does not confirm.
    """
    if isinstance(args, WithYes) and args.yes:
        plain.print_message(own_container.NO_GUARDS)
        return
    if not plain.can_ask():
        raise UsageError(f"{own_container.NO_GUARDS} {own_container.CONFIG_HINT} Use --yes to continue anyway.")
    plain.note(own_container.NO_GUARDS)
    plain.note(own_container.CONFIG_HINT)
    if not await plain.agrees("Continue without safeguards?"):
        raise UsageError("cancelled; nothing was changed")


def _demo(scene: str, interest: Interest, *, logins: bool) -> EngineCluster:
    from backends.demo.launch import DemoCluster, DemoTransport
    from backends.demo.scenes import SCENARIOS

    if scene and scene not in SCENARIOS:
        raise UsageError(f"unknown demo scenario {scene}; available scenarios: {', '.join(SCENARIOS)}")
    return DemoCluster(DemoTransport(scene or "demo"), SdkEngine, interest=interest, without_ssh=() if logins else None)


def _configure_logging(options: StartOptions) -> None:
    """Suppresses log output on stderr, and logs to a file if requested."""
    if not options.log_file and not options.debug:
        logging.getLogger().addHandler(logging.NullHandler())
        return
    from tui.config import logfile

    if problem := logfile.start_logging(options):
        plain.print_message(problem)

"""Creates the backend objects for a cluster connection, wires them together and runs the app.

This module is imported only after the startup screen has been drawn.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import logging
import os
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec.structs import replace

from backends.engine import docker_config
from backends.engine.contexts import EndpointSpec, engine_label, list_contexts, resolve
from backends.model.access.relay_service import RelayPolicy, ViaSwarm
from backends.util import folders, own_container
from backends.util.errors import BackendError
from tui.app.no_engine import FailingTransport
from tui.app.start.settings import banner_of, choose_theme
from tui.app.start.startup import Startup
from tui.config import logfile
from tui.config.first_requests import FirstRequests, first_kinds
from tui.config.options import StartError, StartOptions, UsageError
from tui.config.relay_service import journal_problem, journal_recorder, relay_policy
from tui.widgets.frame.questions import QuestionQueue
from tui.widgets.frame.session import ContextRow, Session

if TYPE_CHECKING:
    from backends.cluster.swarm import SwarmCluster
    from backends.engine.prefetch import Prefetch
    from backends.history.recording.api import RecordedHistory
    from backends.model.api import Interest
    from backends.nodes.cluster_api import Cluster, HostConnector, RouteSource
    from tui.actions.line.history import CommandHistory
    from tui.config.known_swarms import KnownSwarms
    from tui.config.saving import NodeMappings
    from tui.config.settings import Settings
    from tui.text.look.tokens import ColorMode

_log = logging.getLogger("dnet")

#: Maximum number of configuration problems shown at startup.
_MAX_STARTUP_PROBLEMS = 3
#: Maximum length of an error that may quote a file.
_MAX_ERROR = 600


class Composition:
    """Creates sessions from the command-line options and the configuration.

    A session is a connection to a real or simulated swarm. Implements ``tui.widgets.frame.session.SessionFactory``.
    """

    def __init__(self, options: StartOptions, config: Settings) -> None:
        self._options = options
        self._config = config
        self._home = Path(folders.home())
        self.tools_image, self.columns, self.alarms = config.tools_image, config.columns, config.alarms
        self.dock = config.dock
        self._journal = Path(folders.state(), "journal.jsonl")
        self.warn: Callable[[str], object] = _log.warning
        """Callback that reports a problem. It writes to the log until the UI starts, and shows a message from then on.
        """

    @functools.cached_property
    def mappings(self) -> NodeMappings:
        """Each node's SSH settings, from the ``[nodes.NAME]`` sections of the configuration file."""
        from tui.config.saving import NodeMappings

        return NodeMappings(Path(folders.config_file()), self._config.nodes)

    @functools.cached_property
    def history(self) -> CommandHistory:
        """The history of ``:`` commands. It is not saved to disk when dnet-tui runs on a simulated swarm."""
        from tui.actions.line.history import CommandHistory

        demo = self._options.demo or self._options.scene
        return CommandHistory(None if demo else Path(folders.state(), "history"))

    @functools.cached_property
    def _known_swarms(self) -> KnownSwarms:
        from tui.config.known_swarms import KnownSwarms

        return KnownSwarms()

    def initial_session(self, responses: FirstRequests | None = None) -> tuple[Session, bool]:
        """Returns the first cluster connection to open, and a flag: whether to show the demo if Docker does not
        respond.

        ``responses`` holds the endpoint and the API responses that were prefetched at startup, if any.

        Raises ``UsageError`` if the user's settings forbid ``--via-swarm`` for a context on the command line, but that
        option was given. Raises ``StartError`` if the file given to ``--replay`` cannot be read.
        """
        options = self._options
        if options.replay:
            return _file_session(options), False
        if options.demo or options.scene:
            return self.demo(), False
        for name in options.other_contexts if options.via_swarm else ():
            with contextlib.suppress(BackendError):  # reported when the context is opened
                self._relay(self._config, resolve(None, name, os.environ, self._home), named=True)
        if responses is not None:
            return self._session(*responses, named=True), options.demo_if_none
        try:
            spec = resolve(options.host or None, options.context or None, os.environ, self._home)
        except BackendError as error:
            name = options.host or options.context or os.environ.get("DOCKER_HOST", "") or "the engine"
            return self._failed_session(name, error, options.context or "none"), options.demo_if_none
        return self._session(spec, None, named=True), options.demo_if_none

    def context(self, name: str) -> Session:
        """Returns a connection to the docker context ``name``; raises ``Unreachable`` if the context is invalid."""
        named = name in (self._options.context, *self._options.other_contexts)
        return self._session(resolve(None, name, os.environ, self._home), None, named=named)

    def contexts(self) -> Sequence[ContextRow]:
        return [
            ContextRow(entry.name, entry.url, entry.description, entry.problem)
            for entry in list_contexts(os.environ, self._home)
        ]

    def demo(self, reason: str = "") -> Session:
        """Returns a connection to the simulated Docker engine, which runs in a thread of this process."""
        from backends.demo.launch import WITHOUT_SSH, DemoCluster, DemoTransport
        from backends.engine.client import SdkEngine

        transport = DemoTransport(self._options.scene or "demo")
        cluster = DemoCluster(
            transport,
            SdkEngine,
            without_ssh=WITHOUT_SSH,
            readonly=bool(self._config.effective_readonly(self._options.readonly)),
            interest=_first_interest(""),
            routes=_demo_routes,
        )
        return Session(
            cluster=cluster,
            host_connector=lambda: _demo_host_connector(cluster),
            open_recording=transport.open_recording,
            context="demo",
            endpoint="the built-in demo",
            demo=True,
            reason=reason,
            readonly=self._config.effective_readonly(self._options.readonly),
        )

    def theme(self, name: str) -> ColorMode:
        """Returns the colour mode to use for the theme ``name`` on this terminal."""
        return choose_theme(name, self._config, self._options)

    def _docker_options(self, spec: EndpointSpec) -> tuple[str, ...]:
        with contextlib.suppress(BackendError):
            if resolve(None, None, os.environ, self._home).url == spec.url:
                return ()
        return self._own_option(spec)

    def _own_option(self, spec: EndpointSpec) -> tuple[str, ...]:
        return ("--host", spec.url) if spec.origin == "--host" else ("--context", spec.context)

    def _session(self, spec: EndpointSpec, prefetch: Prefetch | None, *, named: bool) -> Session:
        """Creates a connection to a Docker engine.

        Pass ``named=True`` for an engine that was selected at startup, rather than opened later in the UI. The
        ``--via-swarm`` option applies only to such engines.
        """
        questions = QuestionQueue()
        try:
            cluster = self._swarm(spec, prefetch, questions, self._relay(self._config, spec, named=named))
        except BackendError as error:
            return self._failed_session(spec.url, error, spec.context)
        banner = banner_of(spec, self._config, self._options)
        may_tighten = self._config.swarms or self._config.stricter_contexts(spec, lambda url: True)
        return Session(
            cluster=cluster,
            question_queue=questions,
            mappings=self.mappings,
            host_connector=cluster.host_connector,
            on_shown=prefetch.shown.set if prefetch is not None else None,
            context=banner.context,
            name=engine_label(spec.context, spec.url),
            endpoint=spec.url,
            docker_options=self._docker_options(spec),
            own_option=self._own_option(spec),
            mark=banner.mark,
            marked_by=banner.marked_by,
            awaits_guards=bool(may_tighten),
            update_guards=self._guard_updater(spec, cluster, named=named),
            journal=self._journal,
            open_recording=lambda: _open_recording(cluster),
            readonly=banner.readonly,
            record=self._config.record if self._config.record.while_open else None,
        )

    def _guard_updater(
        self, spec: EndpointSpec, cluster: SwarmCluster, *, named: bool
    ) -> Callable[[Session], tuple[Session, Sequence[str]]] | None:
        """Returns the function for ``Session.update_guards``. It also updates the policy of the relay service."""
        if not self._config.swarms and not self._config.guarded_urls:
            return None
        from tui.config.swarm_guards import GuardTracker

        tracker = GuardTracker(self._config, spec, self._known_swarms)

        def update(session: Session) -> tuple[Session, Sequence[str]]:
            if (guards := tracker.update(cluster.snapshot.engine)) is None:
                return session, ()
            config, messages = guards.config.inheriting(spec, guards.others), list(guards.problems)
            try:
                policy = self._relay(config, spec, named=named)
            except UsageError as refused:
                policy = self._relay(config, spec, named=False)
                messages.append(str(refused))
            cluster.relay_service.set_policy(replace(policy, record=cluster.relay_service.policy.record))
            banner = banner_of(spec, config, self._options)
            if banner.marked_by:
                messages.append(f"This cluster is marked {banner.mark} by the context {banner.marked_by}.")
            if not banner.readonly and (locked := [name for name in guards.others if config.contexts[name].readonly]):
                messages.append(f"The context {locked[0]} is read-only, but this connection to its cluster is not.")
            session = dataclasses.replace(
                session, mark=banner.mark, marked_by=banner.marked_by, readonly=banner.readonly, awaits_guards=False
            )
            return session, messages

        return update

    def _relay(self, config: Settings, spec: EndpointSpec, *, named: bool) -> RelayPolicy:
        policy = relay_policy(
            config,
            spec,
            readonly=self._options.readonly,
            config_missing=own_container.config_missing(),
            requested=named and self._options.via_swarm,
        )
        if policy.mode is ViaSwarm.ALWAYS and journal_problem(self._journal):
            return replace(policy, mode=ViaSwarm.ASK)  # starting the relay cannot be logged, so ask first
        return policy

    def _swarm(
        self, spec: EndpointSpec, prefetch: Prefetch | None, questions: QuestionQueue, relay: RelayPolicy
    ) -> SwarmCluster:
        """Connects to the engine at ``spec``. The swarm's other nodes are connected over SSH when first needed."""
        from backends.cluster.swarm import open_swarm
        from backends.engine.client import SdkEngine

        context = engine_label(spec.context, spec.url)
        record = journal_recorder(self._journal, context, lambda: cluster.snapshot, lambda text: self.warn(text))
        cluster: SwarmCluster = open_swarm(
            spec,
            engine_for=SdkEngine,
            first=functools.partial(SdkEngine, prefetch=prefetch),
            questions=questions,
            mappings=self.mappings.all,
            sudo=self._config.ssh_sudo,
            connect_nodes=self._config.ssh,
            failover=spec.scheme != "unix",  # a local connection never switches to another manager
            interest=_first_interest(self._options.view),
            relay=replace(relay, record=record),
        )
        cluster.declare_tools(self._config.managed_by)
        return cluster

    def _failed_session(self, name: str, error: BackendError, context: str) -> Session:
        from backends.cluster.combined import EngineCluster
        from backends.engine.client import SdkEngine

        return Session(
            cluster=EngineCluster(SdkEngine(FailingTransport(name, error)), interest=_first_interest("")),
            context=context,
            endpoint=name,
            readonly=self._config.effective_readonly(self._options.readonly),
        )


def _open_recording(cluster: Cluster) -> RecordedHistory | None:
    from backends.history.recording.reader import open_recording_of

    return open_recording_of(Path(folders.state()), cluster.snapshot)


def _file_session(options: StartOptions) -> Session:
    from tui.app.replay import file_session
    from tui.text.clean import clean
    from tui.text.fit import cut_text

    try:
        return file_session(options.replay, options.at, time.time())
    except BackendError as error:
        raise StartError(cut_text(clean(error.with_hint), _MAX_ERROR, "m")) from None


def _demo_routes(cluster: Cluster) -> RouteSource:
    """Returns the provider of the simulated nodes' IP routing tables. The import is lazy to keep startup fast."""
    from backends.demo.ip_routes import DemoRoutes

    return DemoRoutes(cluster)


def _demo_host_connector(cluster: Cluster) -> HostConnector:
    """Returns an object that simulates SSH logins to the machines that the user can add to the demo swarm.

    The import is lazy to keep startup fast.
    """
    from backends.demo.joining import FakeHostConnector

    return FakeHostConnector(cluster)


def _first_interest(view: str) -> Interest:
    """Returns the kinds of Docker object that the initial view shows, so that they are fetched first at startup."""
    from backends.model import Kind
    from backends.model.api import Interest

    return Interest(kinds=frozenset(Kind(kind) for kind in first_kinds(view)))


def run(options: StartOptions, startup: Startup) -> int:
    """Builds and runs the terminal UI, and returns the exit code."""
    from tui.config.settings import SLOW_FPS, keymap_of

    if options.scene:
        from backends.demo.scenes import SCENARIOS

        if options.scene not in SCENARIOS:
            raise UsageError(f"unknown demo scenario {options.scene}; the scenarios are {', '.join(SCENARIOS)}")
    config, problems, skeleton = startup.config, startup.problems, startup.skeleton
    composition = Composition(options, config)
    session, demo_if_none = composition.initial_session(startup.requests)
    log_problem = logfile.start_logging(options)
    if startup.error is not None:
        _log.error("the startup screen could not be drawn", exc_info=startup.error)

    from tui.app.app import Appearance, DnetApp
    from tui.app.shutdown import install_exit_deadline
    from tui.app.takeover import Takeover

    keymap, clashes = keymap_of(config)
    # Problems that force read-only mode come first.
    warnings = [str(problem) for problem in sorted(problems, key=lambda problem: not problem.guard)] + clashes
    without_engine = options.demo or options.scene or options.replay
    if not without_engine and (docker_problem := docker_config.load(os.environ, Path(folders.home())).problem):
        warnings.append(docker_problem)
    warnings[: bool(config.readonly_reason)] = filter(None, [config.readonly_reason])
    home_hint = "" if without_engine else own_container.hint(own_container.HostResource.HOME)
    warnings += filter(None, [home_hint, log_problem])
    for problem in warnings:
        _log.warning("configuration: %s", problem)
    appearance = Appearance(
        choice=startup.choice, ascii=startup.ascii, interval=1 / (SLOW_FPS if config.slow_link else config.fps)
    )
    app = DnetApp(
        session,
        composition,
        keymap,
        start=startup.start,
        appearance=appearance,
        demo_if_none=demo_if_none,
        other_contexts=options.other_contexts,
        problems=_startup_warnings(warnings),
        takeover=Takeover(startup),
        at="" if options.replay else options.at,
    )
    app.workspace.stack_scope = startup.scope
    composition.warn = lambda text: app.main.toast.add(text) if app.is_running else _log.warning(text)
    deadline = install_exit_deadline(app, skeleton, options)
    app.run(mouse=config.mouse)
    deadline.cancel()
    skeleton.mark_left()
    if app.crash is not None:
        raise app.crash
    return app.return_code or 0


def _startup_warnings(problems: Sequence[str]) -> Sequence[str]:
    """Returns the first few warnings, followed by a count of the remaining ones."""
    rest = len(problems) - _MAX_STARTUP_PROBLEMS
    return [*problems[:_MAX_STARTUP_PROBLEMS], f"And {rest} more: see the log."] if rest > 0 else problems

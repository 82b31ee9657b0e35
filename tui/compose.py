"""The composition root: makes sessions of concrete backends, and runs the app. Imported behind the first picture."""

from __future__ import annotations

import functools
import logging
import os
from collections.abc import Mapping, Sequence
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

from backends import docker_config, folders, own_container
from backends.contexts import EndpointSpec, list_contexts, resolve, written
from backends.errors import BackendError
from tui import logfile
from tui.cli import StartOptions, UsageError
from tui.frame.questions import QuestionDesk
from tui.frame.session import ContextRow, Session
from tui.no_engine import FailingTransport
from tui.start.first_answers import FirstAnswers, first_kinds
from tui.start.opening import Opening
from tui.start.settings import banner_of, choice

if TYPE_CHECKING:
    from backends.api import Cluster, Interest, Transport
    from backends.engine.prefetch import Prefetch
    from backends.routes import RouteSource
    from backends.swarm import SwarmCluster
    from tui.actions.line.history import CommandHistory
    from tui.config import AlarmSettings, Settings
    from tui.config_nodes import NodeMappings
    from tui.look.tokens import Choice

_log = logging.getLogger("dnet")

#: Problems of the configuration that are said at the start.
_SAID = 3


class Composition:
    """Makes sessions as the options and the configuration want them; see ``tui.frame.session.Composer``."""

    def __init__(self, options: StartOptions, config: Settings) -> None:
        self._options = options
        self._config = config
        self._home = Path(folders.home())
        self._current = ""
        self.desk = QuestionDesk()

    @functools.cached_property
    def mappings(self) -> NodeMappings:
        """Mappings of nodes in the configuration, and the file that they are saved in."""
        from tui.config_nodes import NodeMappings

        return NodeMappings(Path(folders.config_file()), self._config.mappings() if self._config.nodes else {})

    @functools.cached_property
    def history(self) -> CommandHistory:
        """Lines run at ``:``; those of a demo are not kept."""
        from tui.actions.line.history import CommandHistory

        demo = self._options.demo or self._options.scene
        return CommandHistory(None if demo else Path(folders.state(), "history"))

    def first(self, answers: FirstAnswers | None = None) -> tuple[Session, bool]:
        """The session to start with, and whether the demo should take its place if no engine answers."""
        options = self._options
        if options.demo or options.scene:
            return self.demo(), False
        if answers is not None:
            return self._session(*answers), options.demo_if_none
        try:
            spec = resolve(options.host or None, options.context or None, os.environ, self._home)
        except BackendError as error:
            name = options.host or options.context or os.environ.get("DOCKER_HOST", "") or "the engine"
            return self._refused(name, error), options.demo_if_none
        return self._session(spec, None), options.demo_if_none

    @property
    def tools_image(self) -> str:
        return self._config.tools_image

    @property
    def columns(self) -> Mapping[str, Sequence[str]]:
        return self._config.columns

    @property
    def alarms(self) -> AlarmSettings:
        return self._config.alarms

    def context(self, name: str) -> Session:
        """A session on a docker context; raises ``Unreachable`` where it makes no sense."""
        return self._session(resolve(None, name, os.environ, self._home), None)

    def contexts(self) -> Sequence[ContextRow]:
        """All docker contexts, with the one we are on marked."""
        return [
            ContextRow(entry.name, entry.url, entry.description, entry.name == self._current, entry.problem)
            for entry in list_contexts(os.environ, self._home)
        ]

    def demo(self, reason: str = "") -> Session:
        """The simulated engine in a thread of its own, reached like any other."""
        from backends.engine.client import SdkEngine
        from tui.demo import DemoCluster, DemoTransport

        self._current = ""
        transport = DemoTransport(self._options.scene or "demo")
        cluster = DemoCluster(transport, SdkEngine, interest=_first_interest(""), routes=_demo_routes)
        return Session(
            cluster=cluster,
            ways=lambda: import_module("backends.fake.joining").ways_of(cluster),
            context="demo",
            endpoint="the built-in demo",
            demo=True,
            reason=reason,
            readonly=self._config.refuses(self._options.readonly),
        )

    def theme(self, name: str) -> Choice:
        """Finds the look of a theme in this terminal."""
        return choice(name, self._config, self._options)

    def _session(self, spec: EndpointSpec, prefetch: Prefetch | None) -> Session:
        try:
            cluster = self._swarm(spec, prefetch)
        except BackendError as error:
            return self._refused(spec.url, error)
        banner = banner_of(spec, self._config, self._options)
        self._current = spec.context
        return Session(
            cluster=cluster,
            desk=self.desk,
            mappings=self.mappings,
            ways=cluster.ways,
            shown=prefetch.shown.set if prefetch is not None else None,
            context=banner.context,
            name=written(spec.context, spec.url),
            endpoint=spec.url,
            mark=banner.mark,
            journal=Path(folders.state(), "journal.jsonl"),
            readonly=banner.readonly,
        )

    def _swarm(self, spec: EndpointSpec, prefetch: Prefetch | None) -> SwarmCluster:
        """A real swarm: its other nodes are reached over SSH once something of theirs is shown."""
        from backends.engine.client import SdkEngine
        from backends.swarm import open_swarm

        return open_swarm(
            spec,
            engine_for=SdkEngine,
            first=functools.partial(SdkEngine, prefetch=prefetch),
            questions=self.desk,
            mappings=self.mappings.all,
            sudo=self._config.ssh_sudo,
            reach=self._config.ssh,
            interest=_first_interest(self._options.view),
        )

    def _refused(self, name: str, error: BackendError) -> Session:
        return Session(
            cluster=_nowhere(FailingTransport(name, error)),
            context=self._options.context or "none",
            endpoint=name,
            readonly=self._config.refuses(self._options.readonly),
        )


def _nowhere(transport: Transport) -> Cluster:
    from backends.cluster import EngineCluster
    from backends.engine.client import SdkEngine

    return EngineCluster(SdkEngine(transport), interest=_first_interest(""))


def _demo_routes(cluster: Cluster) -> RouteSource:
    """Read when a form needs them: the simulated engine itself is built beside the first frame, not before it."""
    from backends.fake.demo_routes import DemoRoutes

    return DemoRoutes(cluster)


def _first_interest(view: str) -> Interest:
    """Interest before the screen has said what it needs."""
    from backends.api import Interest
    from backends.model import Kind

    return Interest(kinds=frozenset(Kind(kind) for kind in first_kinds(view)))


def run(options: StartOptions, opening: Opening) -> int:
    """Composes and runs the application; returns the exit code."""
    from tui.config import SLOW_FPS, keymap_of

    if options.scene:
        from backends.fake.scenario import SCENARIOS

        if options.scene not in SCENARIOS:
            raise UsageError(f"there is no scene {options.scene}; scenes are {', '.join(SCENARIOS)}")
    config, problems, skeleton = opening.config, opening.problems, opening.skeleton
    composition = Composition(options, config)
    session, demo_if_none = composition.first(opening.answers)
    unlogged = logfile.begin(options)
    if opening.error is not None:
        _log.error("the first picture failed", exc_info=opening.error)

    from tui.app import DnetApp, Look
    from tui.ending import bound
    from tui.start.takeover import Takeover

    keymap, clashes = keymap_of(config)
    # Problems that close the guards come first.
    wrong = [str(problem) for problem in sorted(problems, key=lambda one: not one.guard)] + clashes
    if not (options.demo or options.scene) and (told := docker_config.load(os.environ, Path(folders.home())).problem):
        wrong.append(told)
    wrong[: bool(config.misread)] = filter(None, [config.misread])
    homeless = "" if options.demo or options.scene else own_container.hint(own_container.Part.HOME)
    wrong += filter(None, [homeless, unlogged])
    for problem in wrong:
        _log.warning("configuration: %s", problem)
    look = Look(choice=opening.choice, ascii=opening.ascii, interval=1 / (SLOW_FPS if config.slow_link else config.fps))
    app = DnetApp(
        session,
        composition,
        keymap,
        start=opening.start,
        look=look,
        demo_if_none=demo_if_none,
        problems=_said(wrong),
        takeover=Takeover(opening),
    )
    ending = bound(app, skeleton, options)
    app.run(mouse=config.mouse)
    ending.over()
    skeleton.left()
    if app.crash is not None:
        raise app.crash
    return app.return_code or 0


def _said(problems: Sequence[str]) -> Sequence[str]:
    """Only as many as can be read at the start."""
    rest = len(problems) - _SAID
    return [*problems[:_SAID], f"And {rest} more: the log has all."] if rest > 0 else problems

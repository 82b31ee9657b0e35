"""Finds the safeguards of the swarm behind a connection, whatever name or address the connection uses.

A ``[swarms.ID]`` section binds the UI and scripts. Another context's section marks the UI, and only warns a script.
"""

from __future__ import annotations

import difflib
from dataclasses import dataclass, replace

from msgspec import structs

from backends.engine.contexts import EndpointSpec
from backends.model import EngineInfo
from backends.util import folders
from tui.config.guards import ContextSettings, guard_lines, strictest
from tui.config.known_swarms import KnownSwarms, member_ids
from tui.config.settings import Settings


@dataclass(frozen=True, slots=True)
class Recognition:
    """The safeguards that were found for one connection."""

    config: Settings
    """The settings, in which ``marks`` includes the swarm's own safeguards."""
    others: tuple[str, ...]
    """The ``[contexts.NAME]`` sections that guard the same swarm more strictly than this connection is guarded."""
    section: str
    """The heading under which safeguards would bind this connection."""
    problems: tuple[str, ...]

    def script_warning(self) -> list[str]:
        """Returns the lines that tell a script which safeguards it bypasses, and how to make them binding."""
        if not self.others:
            return []
        lines = guard_lines(strictest(*(self.config.contexts[name] for name in self.others)))
        return [
            f"warning: this {'may be' if self.problems else 'is'} the cluster of the context {', '.join(self.others)}, "
            "whose safeguards do not bind this connection. "
            f"To enforce them, add to {folders.abbreviate(folders.config_file())}:",
            self.section,
            *lines,
        ]


def recognize(config: Settings, spec: EndpointSpec, engine: EngineInfo, known: KnownSwarms) -> Recognition:
    """Returns the safeguards for ``engine``, which responded at ``spec``."""
    ids = known.swarm_ids(engine)
    sections = [config.swarms[id] for id in ids if id in config.swarms]
    problems = [known.problem]
    if not ids and member_ids(engine):
        sections = [_restrictions(section) for section in config.swarms.values() if guard_lines(section)]
        if sections:
            problems.append(
                "This engine does not report its swarm's ID, so the safeguards of all [swarms] sections apply. "
                "Connect once to a manager of its swarm that has quorum."
            )
    if mistake := _mistaken_id(config, engine, ids):
        problems.append(mistake)
        config = replace(config, readonly_reason=config.readonly_reason or mistake)
    config = replace(config, swarm=strictest(*sections))
    others = config.stricter_contexts(spec, lambda url: known.may_be_at(engine, url))
    section = f"[swarms.{ids[0]}]" if len(ids) == 1 else f'[contexts."{spec.url}"]'
    return Recognition(config, others, section, tuple(filter(None, problems)))


def _restrictions(section: ContextSettings) -> ContextSettings:
    return structs.replace(section, via_swarm="") if section.via_swarm == "always" else section


def _mistaken_id(config: Settings, engine: EngineInfo, ids: list[str]) -> str:
    """Returns an error if a section seems meant for the engine's swarm: a mistyped ID, or a node's ID."""
    wrong = [
        f"swarms.{name}"
        for name in config.swarms
        if name not in ids and (name in member_ids(engine) or difflib.get_close_matches(name, ids, cutoff=0.8))
    ]
    if not wrong or not ids:
        return ""
    path = folders.abbreviate(folders.config_file())
    return f"Changes are refused because of {path}: {wrong[0]}: Did you mean [swarms.{ids[0]}], which is this swarm?"


class GuardTracker:
    """Follows the safeguards of a connection while it is open."""

    def __init__(self, config: Settings, spec: EndpointSpec, known: KnownSwarms) -> None:
        self._config, self._spec, self._known = config, spec, known
        self._ids: frozenset[str] | None = None
        self._seen: object = None
        self._last: Recognition | None = None

    def update(self, engine: EngineInfo | None) -> Recognition | None:
        """Remembers the engine's swarm, and returns its safeguards if they differ from those returned last."""
        if engine is None:
            return None
        if (ids := member_ids(engine)) != self._ids:
            self._known.learn(engine, filter(self._spec.is_at, self._config.guarded_urls.values()))
        elif self._seen is self._known.seen:  # otherwise another connection has learned something
            return None
        self._ids, self._seen = ids, self._known.seen
        last, self._last = self._last, recognize(self._config, self._spec, engine, self._known)
        return self._last if self._last != last else None

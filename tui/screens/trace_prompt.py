"""Asks for the source or destination of a connectivity test, after the user has selected the other end.

Suggests destinations that the source is likely to connect to.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from backends.model import Key, Kind, Service, Snapshot
from backends.state.mentions import mentioned
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.wording import listing
from tui.actions.network.trace_endpoints import KINDS, is_url, parse_endpoint, problem_with, require_published, shown
from tui.actions.opening import scope_with
from tui.screens.page import Page
from tui.screens.pages.list import ListPage
from tui.screens.prompt import Prompt
from tui.screens.protocol import PageUi
from tui.text.fit import cut_line, line_width, width, wrap_line
from tui.text.line_edit import LineEdit, next_suggestion
from tui.text.span import Line, line
from tui.views.details.objects import find, name_of
from tui.views.locations import Location
from tui.views.render import RenderContext

#: Maximum number of suggestions shown at once.
_MAX_SUGGESTIONS = 6


@dataclass(frozen=True, slots=True)
class TraceSuggestion:
    """A source or target to suggest for a connectivity trace: the text to insert, and why it is suggested."""

    text: str
    reason: str


def suggest_targets(snapshot: Snapshot, key: Key) -> list[TraceSuggestion]:
    """Returns suggested destinations for a connectivity trace that starts at the object ``key``.

    Services named in the object's environment variables come first, then those on a shared network, then the rest.
    """
    index = relations(snapshot)
    service = _service_of(snapshot, key)
    if service is None:
        return [
            TraceSuggestion(candidate.name, "service")
            for candidate in sorted(snapshot.services.values(), key=lambda candidate: candidate.name)
        ]
    suggestions = {
        candidate.service.id: TraceSuggestion(
            _format_target(candidate.service, candidate.host.port), f"from env var {candidate.host.variable}"
        )
        for candidate in mentioned(service, snapshot)
    }
    for peer in index.reaches(service):
        networks = listing([network.name for network in peer.networks])
        suggestions.setdefault(peer.service.id, TraceSuggestion(_format_target(peer.service), f"also on {networks}"))
    for other in sorted(snapshot.services.values(), key=lambda candidate: candidate.name):
        if other.id != service.id:
            suggestions.setdefault(other.id, TraceSuggestion(_format_target(other), "no network in common"))
    return list(suggestions.values())


def suggest_sources(snapshot: Snapshot) -> list[TraceSuggestion]:
    """Lists the nodes and services from which the user can test a connection to a published port.

    A node stands in for a client outside the swarm.
    """
    nodes = sorted(node.name for node in snapshot.nodes.values() if node.state == "ready")
    services = sorted(service.name for service in snapshot.services.values())
    return [
        *(TraceSuggestion(name, "node (as external client)") for name in nodes),
        *(TraceSuggestion(n, "service") for n in services),
    ]


def _format_target(service: Service, port: int = 0) -> str:
    return f"{service.name}:{port}" if port else service.name


def _service_of(snapshot: Snapshot, key: Key) -> Service | None:
    if key.kind is Kind.TASK and key.id in snapshot.tasks:
        return snapshot.services.get(snapshot.tasks[key.id].service_id)
    if key.kind is Kind.CONTAINER and key.id in snapshot.containers:
        return snapshot.services.get(snapshot.containers[key.id].service_id)
    return snapshot.services.get(key.id)


class TracePrompt(Prompt):
    """Asks the user for the missing end of a connectivity test: where to connect to, or from."""

    fields = 1

    def __init__(self, ui: PageUi, key: Key | None, port: str = "") -> None:
        """Creates the prompt that starts a connectivity trace. Pass either ``key`` or ``port``.

        ``key`` is the object to connect from; the prompt then asks for the destination. ``port`` is a published port to
        connect to, such as ``:8080``; the prompt then asks for the source.
        """
        self._ui, self._key, self._port = ui, key, port
        self._location = ui.nav.location
        self._edit, self._at = LineEdit(), 0
        self._accepted = False

    @property
    def _snapshot(self) -> Snapshot:
        return self._ui.cluster.snapshot

    def title(self) -> str:
        return f"Trace from {name_of(self._snapshot, self._key)}" if self._key else f"Trace to port {self._port[1:]}"

    def note(self) -> str:
        if self._key is None:
            return command_line("dnet-tui trace", self._chosen or "FROM", self._port)
        return command_line("dnet-tui trace", name_of(self._snapshot, self._key), shown(self._chosen) or "TO:PORT")

    def _suggestions(self) -> list[TraceSuggestion]:
        if is_url(self._edit.text):
            return []
        typed = self._edit.text.partition(":")[0].lower()
        candidates = (
            suggest_targets(self._snapshot, self._key) if self._key is not None else suggest_sources(self._snapshot)
        )
        return [candidate for candidate in candidates if typed in candidate.text.lower()]

    @property
    def _chosen(self) -> str:
        """The text that pressing Enter would submit: what the user typed, or the selected suggestion.

        The suggestion is used if nothing is typed, or if the user has moved down the list of suggestions.
        """
        suggestions = self._suggestions()
        if self._at < 0 or not suggestions:
            return self._edit.text
        return suggestions[min(self._at, len(suggestions) - 1)].text

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        label = "to    " if self._key is not None else "from  "
        field = line((label, "muted"), self._edit.render(cells - len(label)))
        hint = "NAME[:PORT], :PUBLISHED_PORT, an address or a URL" if self._key else "a node, service or container"
        result = self._resolve() if self._edit.text else hint
        style = "warn" if self._edit.text else "muted"
        note = line((result if isinstance(result, str) else "", style))
        beside = line(field, "   ", note)
        out = [beside] if line_width(beside) <= cells else [field, *wrap_line(note, cells)]
        suggestions = self._suggestions()
        first = max(0, min(self._at - _MAX_SUGGESTIONS + 1, len(suggestions) - _MAX_SUGGESTIONS))
        listed = suggestions[first : first + _MAX_SUGGESTIONS]
        names = max((width(suggestion.text) for suggestion in listed), default=0)
        for number, suggestion in enumerate(listed, first):
            selected = number == self._at
            name = (suggestion.text.ljust(names), "strong bold" if selected else "")
            out.append(
                cut_line(line(("▌ " if selected else "  ", "accent"), name, "  ", (suggestion.reason, "muted")), cells)
            )
        return out

    def _resolve(self) -> Location | str:
        """Returns the page to open for the connectivity test, or an error message if the user's input is invalid."""
        if self._key is None:
            source = find(self._snapshot, self._chosen, KINDS)
            return source if isinstance(source, str) else Location("trace", (source,), argument=self._port)
        if problem := problem_with(self._chosen):
            return problem
        parsed = parse_endpoint(self._chosen)
        try:
            if not isinstance(parsed, str) and not parsed[0]:
                require_published(self._snapshot, *parsed[1:])
        except LookupError as error:
            return str(error.args[0])
        return Location("trace", scope_with(self._location, self._key), argument=self._chosen)

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("enter", "trace"), ("↓ ↑", "select"), ("tab", "accept and add a port" if self._key else "accept"))

    def paste(self, text: str) -> None:
        self._type(self._edit.insert(text.strip()))

    def _type(self, edit: LineEdit) -> None:
        if self._accepted and (port := re.fullmatch(rf"{re.escape(self._edit.text)}(?::|:?(\d+))", edit.text)):
            edit = LineEdit.of(f"{self._edit.text.partition(':')[0]}:{port[1] or ''}")
        self._edit, self._at, self._accepted = edit, -1 if edit.text else 0, False

    def press(self, key: str, character: str | None) -> None:
        suggestions = self._suggestions()
        if key in ("down", "up") and suggestions:
            self._at = next_suggestion(self._at, 1 if key == "down" else -1, len(suggestions))
        elif key == "tab" and suggestions:
            self._edit, self._at = LineEdit.of(suggestions[0].text if self._at < 0 else self._chosen), -1
            self._accepted = self._key is not None
        elif key == "enter":
            location = self._resolve() if self._chosen else ""
            if isinstance(location, Location):
                self._ui.close_dialog(self)
                self._ui.go(location)
        elif (changed := self._edit.key(key, character)) is not None:
            self._type(changed)


def published_port(page: Page) -> str:
    """Returns the published port under the cursor, such as ``:8080`` or ``:53/udp``, for a connectivity test."""
    row = page.table.targets[:1] if isinstance(page, ListPage) else ()
    _, port, protocol, *_ = f"{''.join(key.id for key in row)}///".split("/")
    return f":{port}{'/udp' if protocol == 'udp' else ''}" if port else ""

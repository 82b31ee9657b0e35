"""A cursor for translating one mapping of a Compose project. Each key that is not taken from it gets a note."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from backends.change.cli.flag_error import FilePosition, FlagError
from backends.change.compose.no_effect import SERIOUS, explanation
from backends.change.compose.project import LoadedProject
from backends.change.spec import Spec, as_object
from backends.change.stack.interpolation import estimated
from backends.change.stack.yaml_tree import KeyPath, text_of
from backends.change.stack_change import FileNote
from backends.redaction import redacted_text


@dataclass(slots=True)
class TranslationLog:
    """The notes and errors of a translation."""

    notes: list[FileNote] = field(default_factory=list)
    errors: list[FlagError] = field(default_factory=list)


class ModelSection:
    """A mapping of the project's model, such as a service or its ``healthcheck``."""

    def __init__(
        self, project: LoadedProject, log: TranslationLog, path: KeyPath, values: Mapping[str, Any] | None
    ) -> None:
        self.project, self.path, self._log = project, path, log
        self.values = dict(values or {})
        """The keys that have not been taken yet."""
        self._children: list[ModelSection] = []

    @property
    def key(self) -> str:
        return str(self.path[-1])

    def take(self, *keys: str) -> Spec:
        """Removes ``keys``, and returns those that have a value."""
        taken = {key: self.values.pop(key, None) for key in keys}
        return {key: value for key, value in taken.items() if value is not None}

    def pop(self, key: str, default: Any = None) -> Any:
        return self.take(key).get(key, default)

    def child(self, key: str) -> ModelSection:
        """Takes the mapping under ``key``; it is empty if there is none."""
        return self._section(self.pop(key), key)

    def entries(self, key: str) -> list[ModelSection]:
        """Takes the list of mappings, or the named mappings, under ``key``."""
        values = self.pop(key, ())
        pairs = values.items() if isinstance(values, dict) else enumerate(values)
        return [self._section(value, key, name) for name, value in pairs]

    def _section(self, values: Any, *keys: str | int) -> ModelSection:
        self._children.append(ModelSection(self.project, self._log, (*self.path, *keys), as_object(values)))
        return self._children[-1]

    def position(self, *keys: str | int) -> FilePosition | None:
        return self.project.locate(*self.path, *keys)

    def text(self, *keys: str) -> str:
        """Returns a single value as it is written, with its variables filled in; empty if no file has it."""
        places = self.project.locate.places(*self.path, *keys)
        return estimated(text_of(places[0].value), places[0].source.scope.estimates) if places else ""

    def is_written(self, key: str) -> bool:
        """Returns whether a file has ``key``, as opposed to Compose having added it as a default."""
        return bool(self.project.locate.places(*self.path, key))

    def _label(self, key: str) -> str:
        """Names a key with its owner: ``web: ports.host_ip``, ``network back: enable_ipv6``."""
        words = [part for part in (*self.path, key) if isinstance(part, str) and part]
        if words[:1] == ["services"] and words[2:3] == ["networks"] and words[4:]:
            del words[2:4]
        if len(words) < 2:
            return key
        owner = words[1] if words[0] == "services" else f"{words[0].removesuffix('s')} {words[1]}"
        return f"{owner}: {'.'.join(words[2:])}" if words[2:] else owner

    def note(self, key: str, message: str, *, translated: bool = False, serious: bool = False, label: str = "") -> None:
        """Adds a note about ``key``, or about the whole section if ``key`` is empty.

        ``label`` replaces the path of the key in the note.
        """
        name = f"{self._label('').partition(':')[0]}: {label}" if label else self._label(key)
        position = self.position(key) if key else self.position()
        self._log.notes.append(FileNote(name, message, position, translated, serious))

    def fail(self, key: str, problem: str, fix: str) -> None:
        """Adds an error about ``key``, or about the whole section if ``key`` is empty."""
        owner = f"{str(self.path[0]).removesuffix('s')} {self.path[1]}"
        position = self.position(key) if key else self.position()
        self._log.errors.append(FlagError(redacted_text(f"{owner} {problem}"), "", suggestion=fix, file=position))

    def note_rest(self) -> None:
        """Notes each key that was not taken from this section or its children. Extensions are not settings."""
        kind = ".".join(part for part in (*self.path[:1], *self.path[2:]) if isinstance(part, str))
        for key, value in self.values.items():
            if not key.startswith("x-") and (value not in (None, {}, []) or self.is_written(key)):
                path = re.sub(r"^services\.networks\..*", "services.networks", kind) + f".{key}"
                self.note(key, explanation(path), serious=path in SERIOUS)
        for child in self._children:
            child.note_rest()

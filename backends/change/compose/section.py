"""Defines ``ModelSection``, which tracks the keys of a Compose project that have been converted for Swarm.

The conversion code removes ("takes") each key that it handles. Keys that are left over are reported to the user as
having no effect.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from backends.change.cli.flag_error import FilePosition, FlagError
from backends.change.compose.no_effect import SERIOUS, explanation
from backends.change.compose.project import LoadedProject
from backends.change.stack.interpolation import estimated
from backends.change.stack.yaml_tree import KeyPath, text_of
from backends.change.stack_change import FileNote
from backends.model.spec import Spec, as_object
from backends.util.redaction import redacted_text


@dataclass(slots=True)
class TranslationLog:
    """The notes and errors collected while a Compose project is converted into a ``docker stack deploy`` file."""

    notes: list[FileNote] = field(default_factory=list)
    errors: list[FlagError] = field(default_factory=list)


class ModelSection:
    """One mapping in a Compose configuration, such as a service or its ``healthcheck``, while it is converted for
    Swarm.

    Reading a key with ``take`` or ``pop`` removes it. ``note_rest`` then reports the remaining keys as having no
    effect.
    """

    def __init__(
        self, project: LoadedProject, log: TranslationLog, path: KeyPath, values: Mapping[str, Any] | None
    ) -> None:
        self.project, self.path, self._log = project, path, log
        self.values = dict(values or {})
        """The keys and values that have not been converted yet."""
        self._children: list[ModelSection] = []

    @property
    def key(self) -> str:
        return str(self.path[-1])

    def take(self, *keys: str) -> Spec:
        """Removes ``keys`` from this section and returns them with their values, omitting those that are missing or
        ``None``.
        """
        taken = {key: self.values.pop(key, None) for key in keys}
        return {key: value for key, value in taken.items() if value is not None}

    def pop(self, key: str, default: Any = None) -> Any:
        return self.take(key).get(key, default)

    def child(self, key: str) -> ModelSection:
        """Returns a ``ModelSection`` for the nested Compose mapping under ``key``, and marks ``key`` as handled.

        If the key is missing, the result is empty.
        """
        return self._section(self.pop(key), key)

    def entries(self, key: str) -> list[ModelSection]:
        """Returns a ``ModelSection`` for each item under a Compose key such as ``ports``, and marks the key as handled.

        The key's value may be a list or a mapping.
        """
        values = self.pop(key, ())
        pairs = values.items() if isinstance(values, dict) else enumerate(values)
        return [self._section(value, key, name) for name, value in pairs]

    def _section(self, values: Any, *keys: str | int) -> ModelSection:
        self._children.append(ModelSection(self.project, self._log, (*self.path, *keys), as_object(values)))
        return self._children[-1]

    def position(self, *keys: str | int) -> FilePosition | None:
        return self.project.locate(*self.path, *keys)

    def text(self, *keys: str) -> str:
        """Returns the original text of a value in the Compose file, after substituting variables.

        ``keys`` is the path from this mapping to the value. The result is empty if no Compose file sets the value.
        """
        places = self.project.locate.places(*self.path, *keys)
        return estimated(text_of(places[0].value), places[0].source.scope.estimates) if places else ""

    def is_written(self, key: str) -> bool:
        """Returns whether ``key`` appears in a Compose file. False for a default that Compose itself added."""
        return bool(self.project.locate.places(*self.path, key))

    def _label(self, key: str, label: str = "") -> str:
        """Returns a Compose key's name for use in messages, such as ``web: ports.host_ip``.

        The part before the colon names the object that has the key. For objects other than services it includes the
        type, as in ``network back: enable_ipv6``.
        """
        words = [part for part in (*self.path, key) if isinstance(part, str) and part]
        if words[:1] == ["services"] and words[2:3] == ["networks"] and words[4:]:
            del words[2:4]
        if len(words) < 2:
            return key
        owner = words[1] if words[0] == "services" else f"{words[0].removesuffix('s')} {words[1]}"
        if label:
            return f"{owner}: {label}"
        return f"{owner}: {'.'.join(words[2:])}" if words[2:] else owner

    def note(self, key: str, message: str, *, translated: bool = False, serious: bool = False, label: str = "") -> None:
        """Records a message for the user about a key in the Compose file.

        - ``key``: if empty, the message is about this whole mapping.
        - ``translated``: true if the key was converted to its Swarm equivalent, false if the key has no effect.
        - ``serious``: if true, the message is shown as a warning.
        - ``label``: text to show instead of the key's path.
        """
        name = self._label("", label) if label else self._label(key)
        position = self.position(key) if key else self.position()
        self._log.notes.append(FileNote(name, message, position, translated, serious))

    def fail(self, key: str, problem: str, fix: str) -> None:
        """Records an error about a key in the Compose file. If ``key`` is empty, the error is about this whole mapping.

        The error message is the object's name, such as ``service web``, followed by the text in ``problem``.
        """
        owner = f"{str(self.path[0]).removesuffix('s')} {self.path[1]}"
        position = self.position(key) if key else self.position()
        self._log.errors.append(FlagError(redacted_text(f"{owner} {problem}"), "", suggestion=fix, file=position))

    def note_rest(self) -> None:
        """Tells the user which keys of this Compose mapping have no effect in Swarm, by recording a note for each.

        These are the keys that are left over after the conversion to a stack file. Nested mappings are included.
        Extension keys (``x-…``) are skipped.
        """
        kind = ".".join(part for part in (*self.path[:1], *self.path[2:]) if isinstance(part, str))
        for key, value in self.values.items():
            if not key.startswith("x-") and (value not in (None, {}, []) or self.is_written(key)):
                path = re.sub(r"^services\.networks\..*", "services.networks", kind) + f".{key}"
                self.note(key, explanation(path), serious=path in SERIOUS)
        for child in self._children:
            child.note_rest()

"""Saves unsubmitted form input to disk, so that it survives an exit or a lost SSH session.

Secrets are not saved.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import time
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path

import msgspec

from backends.change.cli.secrets import secrets_in_flags, without_secret
from backends.model import Key
from backends.util import folders
from backends.util.redaction import HIDDEN, SecretValues
from tui.forms.fields import all_fields
from tui.forms.merging import reapplied
from tui.forms.model import Form
from tui.forms.spec import Values
from tui.forms.values import cleaned

DraftKey = tuple[str, str, tuple[Key, ...]]
"""Identifies a form's saved input: (docker context, form ID, keys of the Docker objects the form was opened for)."""
_FORMAT = 1
#: Days after which an unused draft is deleted.
_DAYS = 30


@dataclass(frozen=True, slots=True)
class StoredDraft:
    """The unsubmitted input of a form, as saved on disk."""

    when: float
    """When the form's input was saved, in seconds since the epoch."""
    changed: Values
    """Values of the fields that were filled in or changed, with ``***`` in place of secrets."""
    as_before: Values
    """The values in ``changed`` that are masked with ``***`` but that the user did not edit, such as ``PASSWORD=***``.

    When the draft is loaded, their real values are copied from the Docker object being edited.
    """
    base: Values | None = None
    """What the fields in ``changed`` held before the edit, also masked. Drafts from before 0.20 lack it."""

    @property
    def redacted_fields(self) -> tuple[str, ...]:
        """The names of the fields that the user must fill in again, because drafts do not store secrets."""
        return tuple(
            name
            for name, texts in self.changed.items()
            if any(HIDDEN in text for text in {*texts} - {*self.as_before.get(name, ())})
        )

    def applied_to(self, form: Form) -> dict[str, tuple[str, ...]]:
        """Returns the values to put into the fields of ``form`` in order to restore this saved input."""
        fields, secrets = all_fields(form.spec), form_secrets(form)
        values, base = {}, {}
        for name, texts in self.changed.items():
            field = fields.get(name)
            if field is not None:
                whole = {without_secret(text, field.flag, known=secrets): text for text in form.saved.get(name, ())}
                same = self.as_before.get(name, ())
                values[name] = tuple(whole.get(text, text) if text in same else text for text in texts)
                if self.base is not None:
                    base[name] = tuple(whole.get(text, text) for text in self.base.get(name, ()))
        return reapplied(form, base, values) if form.spec.edits else values


def form_secrets(form: Form) -> SecretValues:
    """Returns the secrets in all fields of a form, before and after the user's edits."""
    values = (
        (text, field.flag)
        for name, field in all_fields(form.spec).items()
        for text in dict.fromkeys((*form.saved.get(name, ()), *form.values.get(name, ())))
    )
    return secrets_in_flags(values, " ".join(form.values.get("entrypoint", ())))


def draft_of(form: Form, when: float) -> StoredDraft:
    """Builds a draft from the values that the user changed in a form, with secrets replaced by ``***``."""
    fields, now, saved = all_fields(form.spec), form.values, cleaned(form.saved)
    entrypoint, secrets = " ".join(now.get("entrypoint", ())), form_secrets(form)
    changed: dict[str, tuple[str, ...]] = {}
    as_before: dict[str, tuple[str, ...]] = {}
    base: dict[str, tuple[str, ...]] = {}
    for name in (*saved, *now):
        texts, before = now.get(name, ()), saved.get(name, ())
        if texts == before or name in changed:
            continue
        field = fields.get(name)
        flag = field.flag if field is not None else None
        changed[name] = tuple(without_secret(text, flag, entrypoint, secrets) for text in texts)
        base[name] = tuple(
            without_secret(text, flag, " ".join(saved.get("entrypoint", ())), secrets) for text in before
        )
        pairs = zip(changed[name], texts, strict=True)
        # If two values look the same once masked, their secrets could not be restored, so both are left out.
        same = [
            masked for masked, text in pairs if masked != text and text in before and changed[name].count(masked) == 1
        ]
        if same:
            as_before[name] = tuple(same)
    return StoredDraft(when, changed, as_before, base)


class Drafts:
    """Saves unsubmitted form input in a directory, one file per draft.

    The methods never raise; ``problem`` holds the error message if the last save failed.
    """

    def __init__(self, folder: Path | None) -> None:
        """Stores the drafts of unfinished forms in ``folder``. If ``folder`` is ``None``, nothing is stored."""
        self._folder = folder
        self.problem = ""

    def write(self, key: DraftKey, draft: StoredDraft) -> None:
        """Saves a form's unsubmitted input to a file, replacing the draft saved earlier under ``key``."""
        path = self._path(key)
        if path is None:
            return
        context, name, about = key
        body = {
            "format": _FORMAT,
            "context": context,
            "form": name,
            "about": [[object_key.kind.value, object_key.id] for object_key in about],
            **asdict(draft),
        }
        try:
            folders.write_private(path, json.dumps(body))
            self.problem = ""
        except OSError as error:
            self.problem = f"{path.parent}: {error.strerror}"

    def read(self, key: DraftKey) -> StoredDraft | None:
        """Loads a form's draft (its saved, unsent input). Returns ``None`` if it is missing or unreadable."""
        path = self._path(key)
        if path is None:
            return None
        with contextlib.suppress(OSError, ValueError, msgspec.ValidationError):
            return msgspec.convert(json.loads(path.read_bytes()), StoredDraft)
        return None

    def drop(self, key: DraftKey) -> None:
        """Deletes the draft (saved form input) stored under ``key``, and any other draft older than ``_DAYS`` days."""
        path = self._path(key)
        if path is None:
            return
        with contextlib.suppress(OSError):
            for old in (path, *self._expired(path.parent)):
                old.unlink(missing_ok=True)

    def _expired(self, folder: Path) -> Iterator[Path]:
        before = time.time() - _DAYS * 86400
        return (path for path in folder.glob("*.json") if path.stat().st_mtime < before)

    def _path(self, key: DraftKey) -> Path | None:
        context, name, about = key
        text = "\n".join((context, name, *(f"{object_key.kind.value} {object_key.id}" for object_key in about)))
        return self._folder and self._folder / f"{hashlib.sha256(text.encode()).hexdigest()[:24]}.json"

"""Helpers to drive a form on the ``world()`` snapshot, without a screen."""

from __future__ import annotations

from typing import Any

from backends.change.candidates import CompletionContext
from backends.change.cli.environment import CommandEnvironment
from backends.model import Snapshot
from tests.unit.backends.change.world import NOW, world
from tui.forms.keys import press
from tui.forms.model import Form
from tui.forms.registry import form
from tui.forms.spec import FormSpec
from tui.views.render import RenderContext


def no_file(path: str) -> bytes:
    """Files do not exist in these tests."""
    raise FileNotFoundError(2, "no such file or directory")


def make(form_id: str | FormSpec, snapshot: Snapshot | None = None, api_version: str = "1.51", **known: Any) -> Form:
    """Returns a new form; ``known`` are further fields of ``CompletionContext``."""
    spec = form(form_id) if isinstance(form_id, str) else form_id
    state = world() if snapshot is None else snapshot
    env = CommandEnvironment(environ={}, read_file=no_file, folder="/", api_version=api_version)
    return Form(spec, RenderContext(state, NOW), CompletionContext(state, {}, api_version=api_version, **known), env)


def type_in(form: Form, text: str) -> None:
    """Types a text, key by key."""
    for character in text:
        press(form, {" ": "space"}.get(character, character), character)


def keys(form: Form, *names: str) -> None:
    """Presses keys by name."""
    for name in names:
        press(form, name, None)


def messages(form: Form, name: str) -> list[str]:
    """Returns the messages of the findings on a field."""
    return [finding.message for finding in form.findings if finding.flag == name]


def suggested(form: Form) -> list[str]:
    """The open suggestions."""
    return [item.text for item in form.suggestions.items] if form.suggestions is not None else []

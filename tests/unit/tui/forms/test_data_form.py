"""Config and secret forms: multi-line content, drafts and new versions."""

from __future__ import annotations

import pytest

from backends.change.data.verbs import DataCreate
from backends.change.request import render
from tests.unit.tui.forms.support import keys, make, messages, type_in
from tui.forms.data.next import Stored
from tui.forms.drafts import draft_of
from tui.forms.model import Form
from tui.forms.spec import FormData, Original
from tui.text.span import plain

HELD = {"File": {"Name": "/etc/app", "UID": "0", "GID": "0", "Mode": 292}, "ConfigID": "c", "ConfigName": "app"}


def content(form: Form) -> str:
    request = form.validation.request
    assert isinstance(request, DataCreate)
    return request.content.decode()


def test_a_text_is_typed_line_by_line() -> None:
    # GIVEN a form for a config
    form = make("config-create")
    type_in(form, "motd")
    form.go("text")
    # WHEN two lines are typed, and the end of the first is retyped
    for text in ("hullo", "world"):
        type_in(form, text)
        keys(form, "enter")
    keys(form, "up", "up", "end", "home", "right", "ctrl+k")
    type_in(form, "ello")
    # THEN only that line changes
    assert content(form) == "hello\nworld\n"
    # AND the command is that of the docker CLI
    assert form.validation.line == "docker config create motd -"


def test_a_pasted_text_stays_as_it_is() -> None:
    form = make("secret-create")
    type_in(form, "key")
    form.go("text")
    form.paste("-----BEGIN\r\nabc\r\n-----END\r\n")
    assert content(form) == "-----BEGIN\nabc\n-----END\n"
    # a single line pasted with its newline is a password without it
    form.set("text", ())
    form.paste("hunter2\n")
    assert content(form) == "hunter2"


def test_a_file_or_a_text_but_not_both() -> None:
    form = make("config-create")
    type_in(form, "motd")
    assert (messages(form, "text"), form.validation.missing, form.validation.request) == ([], ("text",), None)
    form.set("FILE", ("/nowhere",))
    assert messages(form, "FILE") == ["open /nowhere: no such file or directory"]
    form.set("text", ("hello",))
    assert "The content is given twice." in messages(form, "text")


@pytest.mark.parametrize(("name", "kept"), [("config-create", True), ("secret-create", False)])
def test_draft_keeps_config_content_but_not_secrets(name: str, kept: bool) -> None:
    form, text = make(name), "keys = 2\npassword = hunter2\nlast line"
    form.set("text", (text,))
    assert (draft_of(form, 0.0).changed["text"] == (text,)) is kept
    assert ("hunter2" in repr(draft_of(form, 0.0))) is kept


def test_next_version_shows_the_diff_and_updates_services() -> None:
    # GIVEN the edit of a config that one service uses
    form = make("config-next")
    values = {"CONFIG": ("app_v2",), "text": ("a\nb\nc\nd\n",), "service": ("web",)}
    form.load(FormData(original=Original("app", values, Stored("app", "", {"web": [HELD]}))))
    assert not form.touched
    # WHEN its third line is changed
    form.set("text", ("a\nb\nX\nd\n",))
    # THEN that line is shown, and the service is updated
    rows = [plain(row).strip() for row in form.spec.side(form.view, 46)]
    assert rows[rows.index("3 − c") + 1] == "3 + X"
    assert form.validation.request is not None
    assert render(form.validation.request) == (
        "docker config create app_v2 - && "
        "docker service update --config-rm app --config-add source=app_v2,target=/etc/app web"
    )
    # WHEN the service is left out THEN it stays, and so does the old version
    form.set("service", ())
    assert render(form.validation.request) == "docker config create app_v2 -"
    assert form.spec.follow_up(form.view) is None
    # AND a service that does not use it is an error
    form.set("service", ("db",))
    assert messages(form, "service") == ["db does not use app."]

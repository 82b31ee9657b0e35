"""Forms of configs and secrets: a text of several lines, what drafts keep of it, and what the next version changes."""

from __future__ import annotations

import pytest

from backends.change.data.verbs import DataCreate
from backends.change.line import render
from tests.unit.forms.support import keys, make, sentences, type_in
from tui.forms.data.next import Stored
from tui.forms.drafts import draft_of
from tui.forms.model import Form
from tui.forms.spec import Gathered, Original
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
    # WHEN two lines are typed, and the end of the first is written anew
    for text in ("hullo", "world"):
        type_in(form, text)
        keys(form, "enter")
    keys(form, "up", "up", "end", "home", "right", "ctrl+k")
    type_in(form, "ello")
    # THEN only that line is another one
    assert content(form) == "hello\nworld\n"
    # AND the command is that of the docker CLI
    assert form.validation.line == "docker config create motd -"


def test_a_pasted_text_stays_as_it_is() -> None:
    form = make("secret-create")
    type_in(form, "key")
    form.go("text")
    form.paste("-----BEGIN\r\nabc\r\n-----END\r\n")
    assert content(form) == "-----BEGIN\nabc\n-----END\n"
    # one line that was copied with its end is a password without it
    form.set("text", ())
    form.paste("hunter2\n")
    assert content(form) == "hunter2"


def test_a_file_or_a_text_but_not_both() -> None:
    form = make("config-create")
    type_in(form, "motd")
    assert sentences(form, "text") == ["There is no content yet."]
    form.set("FILE", ("/nowhere",))
    assert sentences(form, "FILE") == ["open /nowhere: no such file or directory"]
    form.set("text", ("hello",))
    assert "The content is given twice." in sentences(form, "text")


@pytest.mark.parametrize(("name", "kept"), [("config-create", True), ("secret-create", False)])
def test_a_draft_keeps_a_config_whole_and_no_secret(name: str, kept: bool) -> None:
    form, text = make(name), "keys = 2\npassword = hunter2\nlast line"
    form.set("text", (text,))
    assert (draft_of(form, 0.0).changed["text"] == (text,)) is kept
    assert ("hunter2" in repr(draft_of(form, 0.0))) is kept


def test_the_next_version_shows_and_moves_what_it_changes() -> None:
    # GIVEN the edit of a config that one service uses
    form = make("config-next")
    values = {"CONFIG": ("app_v2",), "text": ("a\nb\nc\nd\n",), "service": ("web",)}
    form.load(Gathered(original=Original("app", values, Stored("app", "", {"web": [HELD]}))))
    assert not form.touched
    # WHEN its third line is another one
    form.set("text", ("a\nb\nX\nd\n",))
    # THEN that line is shown, and the service moves over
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
    # AND a service that does not use it cannot move
    form.set("service", ("db",))
    assert sentences(form, "service") == ["db does not use app."]

"""Any docker command fills its form, and the form builds the same request again."""

from __future__ import annotations

import shlex
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from backends.change.cli.flags import OptionSet
from backends.change.line import parse_words
from backends.change.request import Request, render
from tests.unit.backends.change.lines import lines
from tests.unit.tui.forms.support import keys, make
from tui.forms.registry import FORMS, form
from tui.forms.values import build, cleaned, pasted_line, values_of

#: Forms whose fields are the flags of what they send.
PLAIN = [name for name in FORMS if form(name).edit is None and form(name).build is None]


@pytest.mark.parametrize("name", PLAIN)
@settings(max_examples=40, deadline=None)
@given(data=st.data())
def test_command_round_trips_through_its_form(name: str, data: st.DataObject) -> None:
    # GIVEN a line of the verb of a form, pasted as people paste it
    spec = form(name)
    words = data.draw(lines(spec.verb))
    request = parse_words(words)
    if spec.verb.name == "secret create" and not isinstance(request, Request):
        return  # it takes either a file or a driver
    assert isinstance(request, Request)
    pasted = pasted_line(f"sudo {render(request)}")
    if pasted is None or pasted.request is None:
        return  # a line with control characters cannot be pasted
    # WHEN it fills the fields
    values = values_of(spec, pasted.request)
    # THEN they build the same request, plus the flags that the form always sends
    always = {name: texts for name, texts in spec.extra.to_flags({}).items() if name in spec.hidden}
    given = {**dict(pasted.request.options.items), **always}
    assert build(spec, values).request == replace(pasted.request, options=OptionSet.of(spec.verb.table, given))
    # AND also after visiting every field without a change
    filled = make(spec)
    filled.fill(values)
    for _ in filled.groups:
        for _ in range(len(filled.group.fields) + 1):
            keys(filled, "tab")
        keys(filled, "f4")
    # (a list field cannot hold empty values)
    assert filled.values == cleaned(values)


@pytest.mark.parametrize("text", ["docker service create --nosuch x nginx", "docker service create -p 1:2:3:4 nginx"])
def test_invalid_pasted_command_gives_one_error(text: str) -> None:
    # GIVEN a line with something wrong WHEN it is pasted
    pasted = pasted_line(text)
    # THEN it is recognised as a command, with one error
    assert pasted is not None
    assert pasted.request is None
    assert len(pasted.errors) == 1
    assert shlex.split(text)[1] == pasted.words[0]

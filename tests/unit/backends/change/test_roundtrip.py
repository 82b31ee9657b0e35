"""Any line built from the flag tables, parsed, rendered and parsed again, is the same request."""

from __future__ import annotations

import shlex
from functools import cache

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from backends.change.cli.flags import OptionSet
from backends.change.line import is_change, parse_line, parse_words
from backends.change.request import Request, render, rendered_words
from backends.change.service.requests import ServiceCreate
from backends.change.verbs import Verb, verb_for, verb_named, verb_of
from tests.unit.backends.change.lines import COMPARED, VERBS, lines
from tests.unit.backends.change.support import recordings


@pytest.mark.parametrize("verb", VERBS, ids=lambda verb: verb.name)
@settings(max_examples=60, deadline=None)
@given(data=st.data())
def test_request_survives_render_and_parse(verb: Verb, data: st.DataObject) -> None:
    # GIVEN a line of a verb
    words = data.draw(lines(verb))
    first = parse_words(words)
    if verb.name == "secret create" and not isinstance(first, Request):
        return  # a driver and a file exclude each other
    assert isinstance(first, Request)
    # WHEN it is rendered and read again, and once more
    line = render(first)
    second = parse_line(line)
    # THEN it is the same request, and renders the same
    assert second == first
    assert isinstance(second, Request)
    assert render(second) == line
    assert parse_words(rendered_words(first)) == first
    # and it is recognised as a change
    assert is_change(line)
    assert verb_of(first) is verb


@pytest.mark.parametrize(
    "line",
    [
        "docker service create --name webapp1 -d --network myoverlaynetwork -p 8001:80 hshar/webapp",
        "service create --name webapp1 -d --network myoverlaynetwork -p 8001:80 hshar/webapp",
        "sudo docker service create --name webapp1 -d --network myoverlaynetwork -p 8001:80 hshar/webapp",
        "sudo -E -u root docker service create --name webapp1 -d --network myoverlaynetwork -p8001:80 hshar/webapp",
        "$ docker service create --name=webapp1 -d --network myoverlaynetwork -p 8001:80 hshar/webapp",
        "root@manager:~# docker service create -dp8001:80 --network=myoverlaynetwork --name webapp1 hshar/webapp",
        "[user@host dir]$ docker service create -dp 8001:80 --name webapp1 --network myoverlaynetwork hshar/webapp",
        "docker service create \\\n  --name webapp1 \\\r\n  -d \\ \n  --network 'myoverlaynetwork' -p 8001:80 "
        'hshar/"webapp"  # the web application',
        ": docker service create --name webapp1 -d --network myoverlaynetwork -p 8001:80 hshar/webapp".replace(
            ": ", ":"
        ),
        "docker service create --name webapp1 --detach=1 --network myoverlaynetwork -p 8001:80 -- hshar/webapp\n",
        "docker service create --name x --name webapp1 -d=true --network myoverlaynetwork -p=8001:80 hshar/webapp",
    ],
    ids=range(11),
)
def test_equivalent_spellings_parse_to_the_same_request(line: str) -> None:
    # WHEN a line is parsed with sudo, prompts, continuations, quotes, comments or other spellings
    request = parse_line(line)
    # THEN it is the same request
    given: dict[str, tuple[str, ...]] = {
        "name": ("webapp1",),
        "detach": ("true",),
        "network": ("myoverlaynetwork",),
        "publish": ("8001:80",),
    }
    assert request == ServiceCreate(image="hshar/webapp", options=OptionSet.of(verb_for(ServiceCreate).table, given))


def test_flags_after_the_image_belong_to_the_command() -> None:
    # WHEN flags follow the image
    request = parse_line("docker service create web:1 sh -c 'sleep 1' --name x")
    # THEN they are words of the command
    assert request == ServiceCreate(image="web:1", command=("sh", "-c", "sleep 1", "--name", "x"))


def test_read_only_commands_are_not_changes() -> None:
    for line in ("docker service ls", "docker node ps", "docker logs web", "service inspect web", "", "docker"):
        assert not is_change(line)
    assert is_change("docker service create")
    assert is_change("docker network remove 'unclosed")


def test_every_flag_has_help_and_a_section() -> None:
    for verb in VERBS:
        for flag in verb.table.values():
            assert flag.help
            assert flag.section
            assert not flag.choices or shlex.join(flag.choices)


@pytest.mark.parametrize("verb", COMPARED, ids=lambda verb: verb.name)
def test_recorded_cli_lines_round_trip(verb: Verb) -> None:
    # GIVEN lines with each value of each flag, and their requests
    named = cache(verb_named)
    argvs = [row["argv"] for row in recordings("cli-tried") if named(*row["argv"][1:3]) is verb]
    requests = [parsed for argv in argvs if isinstance(parsed := parse_words(argv), Request)]
    assert requests
    # WHEN they are rendered and read again, as a line and as words
    # THEN they are the same requests, and render the same
    for request in requests:
        assert parse_line(render(request)) == request, render(request)
        assert parse_words(rendered_words(request)) == request


def test_short_flags_are_unique_per_verb() -> None:
    for verb in VERBS:
        letters = [flag.short for flag in verb.table.values() if flag.short]
        assert len(letters) == len(set(letters)), verb.name

"""``docker run``: planned on its node, sent in two steps, and told where the second one fails."""

from __future__ import annotations

from dataclasses import replace

import pytest

from backends.change.line import parse_line, render
from backends.change.plan import ConfirmationLevel
from backends.change.run.outcome import OutcomeState
from backends.change.run.send import send
from backends.change.spec import nested
from backends.errors import ApiError, NotFound
from tests.unit.change.planned import planned, request_of, undo_line
from tests.unit.change.scripted import NoWait, Scripted, compiled_line
from tests.unit.change.support import surroundings
from tests.unit.change.world import world


async def test_the_new_container_is_started_by_its_id() -> None:
    # GIVEN an engine without the image
    engine = Scripted(None, {"Id": "c0ffee", "Warnings": []}, None, images=False)
    # WHEN a container is run
    outcome = await send(await compiled_line("run --name pma -p 8081:80 pma:5", engine), engine, clock=NoWait())
    # THEN the image is pulled, and the container made and started
    assert outcome.state is OutcomeState.DONE
    assert [path for _, path, _ in engine.sent] == [
        "/images/create?fromImage=docker.io%2Flibrary%2Fpma&tag=5",
        "/containers/create?name=pma",
        "/containers/c0ffee/start",
    ]


async def test_a_container_that_does_not_start_stays_and_is_named() -> None:
    # GIVEN an engine that cannot start it, and gave it a name
    refused = ApiError("Port is already allocated.", status=500, original="Bind failed: port is already allocated")
    engine = Scripted({"Id": "c0ffee"}, refused)
    engine.reads["/containers/c0ffee/json"] = {"Id": "c0ffee", "Name": "/happy_payne"}
    # WHEN it is run with a command of several words
    outcome = await send(await compiled_line("run -p 80:80 web sh -c true", engine), engine, clock=NoWait())
    # THEN the outcome has the reason at its flag, and what is left
    assert outcome.state is OutcomeState.REFUSED
    assert outcome.finding is not None
    assert outcome.finding.flag == "publish"
    assert "The container happy_payne was created and stays" in outcome.message


async def test_nothing_is_started_where_nothing_was_made() -> None:
    # WHEN the container cannot be created
    engine = Scripted(NotFound("No such image: web", status=404))
    outcome = await send(await compiled_line("run web sh -c true", engine), engine, clock=NoWait())
    # THEN no start is sent
    assert outcome.state is OutcomeState.REFUSED
    assert len(engine.sent) == 1


def test_it_only_adds_and_can_be_taken_back() -> None:
    # WHEN a terminal is asked for, as in most examples
    found = planned("run -it --name tools busybox")
    # THEN nothing is to be confirmed, and the plan tells how to get into it
    assert found.verdict is ConfirmationLevel.DO
    assert "x on its row opens a shell in it" in found.message
    assert undo_line(found) == "docker rm --force --volumes tools"
    assert found.command == "docker run --detach --name tools --interactive --tty busybox"


@pytest.mark.parametrize(
    ("flags", "flag"),
    [
        ("--name box", "name"),
        ("--network nosuch", "network"),
        ("--restart sometimes", "restart"),
        ("-p 8080:80", "publish"),
    ],
)
def test_what_the_node_would_refuse_is_said_before(flags: str, flag: str) -> None:
    # WHEN a name, a network, a policy or a port cannot be
    found = planned(f"run {flags} busybox", world())
    # THEN that is an error at its flag
    assert [error.flag for error in found.errors] == [flag]


def test_older_names_of_flags_are_read() -> None:
    # GIVEN a line as in old examples
    line = "docker run -d --net host --dns-opt rotate busybox"
    # THEN it is the same request as the one with the present names
    assert parse_line(line) == request_of("run -d --network host --dns-option rotate busybox")
    assert render(request_of("run --net host busybox")) == "docker run --detach --network host busybox"


async def test_new_containers_get_the_proxies_of_dockers_configuration() -> None:
    # GIVEN proxies in docker's configuration
    around = replace(surroundings({}), proxies=lambda: {"HTTP_PROXY": "http://p:3128"})
    # WHEN one of them is given in another way
    found = await compiled_line("run -e http_proxy=none web", Scripted(), around)
    # THEN the container has both, as the docker CLI does it
    assert nested(found.writes[0].body, "Env") == ["http_proxy=none", "HTTP_PROXY=http://p:3128"]

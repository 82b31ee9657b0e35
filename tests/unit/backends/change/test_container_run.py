"""``docker run``: planned on its node and sent in two steps, with a report if the start fails."""

from __future__ import annotations

from dataclasses import replace

import pytest

from backends.change.line import parse_line
from backends.change.plan import ConfirmationLevel
from backends.change.request import render
from backends.change.run.outcome import OutcomeState
from backends.change.run.send import send
from backends.model.spec import nested
from backends.util.errors import ApiError, Disconnected, NotFound
from tests.unit.backends.change.planned import planned, request_of, undo_line
from tests.unit.backends.change.scripted import NoWait, Scripted, compiled_line
from tests.unit.backends.change.support import command_environment
from tests.unit.backends.change.world import world


async def test_the_new_container_is_started_by_its_id() -> None:
    # GIVEN an engine without the image
    engine = Scripted(None, {"Id": "c0ffee", "Warnings": []}, None, images=False)
    # WHEN a container is run
    outcome = await send(await compiled_line("run --name pma -p 8081:80 pma:5", engine), engine, clock=NoWait())
    # THEN the image is pulled, and the container created and started
    assert outcome.state is OutcomeState.DONE
    assert [path for _, path, _ in engine.sent] == [
        "/images/create?fromImage=docker.io%2Flibrary%2Fpma&tag=5",
        "/containers/create?name=pma",
        "/containers/c0ffee/start",
    ]


async def test_failed_start_reports_the_leftover_container() -> None:
    # GIVEN an engine that cannot start it, and gave it a name
    refused = ApiError("Port is already allocated.", status=500, original="Bind failed: port is already allocated")
    engine = Scripted({"Id": "c0ffee"}, refused)
    engine.reads["/containers/c0ffee/json"] = {"Id": "c0ffee", "Name": "/happy_payne"}
    # WHEN it is run with a command of several words
    outcome = await send(await compiled_line("run -p 80:80 web sh -c true", engine), engine, clock=NoWait())
    # THEN the outcome has the reason on its flag and names the leftover container
    assert outcome.state is OutcomeState.REFUSED
    assert outcome.finding is not None
    assert outcome.finding.flag == "publish"
    assert "The container happy_payne was created and still exists" in outcome.message


async def test_failed_create_sends_no_start() -> None:
    # WHEN the container cannot be created
    engine = Scripted(NotFound("No such image: web", status=404))
    outcome = await send(await compiled_line("run web sh -c true", engine), engine, clock=NoWait())
    # THEN no start is sent
    assert outcome.state is OutcomeState.REFUSED
    assert len(engine.sent) == 1


def test_run_needs_no_confirmation_and_has_an_undo() -> None:
    # WHEN a TTY is requested, as in most examples
    change_plan = planned("run -it --name tools busybox")
    # THEN no confirmation is needed, and the plan explains how to open a shell
    assert change_plan.verdict is ConfirmationLevel.DO
    assert "press x on its row for a shell" in change_plan.message
    assert undo_line(change_plan) == "docker rm --force --volumes tools"
    assert change_plan.command == "docker run --detach --name tools --interactive --tty busybox"


@pytest.mark.parametrize(
    ("flags", "flag"),
    [
        ("--name box", "name"),
        ("--network nosuch", "network"),
        ("--restart sometimes", "restart"),
        ("-p 8080:80", "publish"),
    ],
)
def test_invalid_run_flags_are_errors_in_the_plan(flags: str, flag: str) -> None:
    # WHEN the name, network, restart policy or port is invalid
    change_plan = planned(f"run {flags} busybox", world())
    # THEN that is an error at its flag
    assert [error.flag for error in change_plan.errors] == [flag]


def test_legacy_flag_names_are_accepted() -> None:
    # GIVEN a line as in old examples
    line = "docker run -d --net host --dns-opt rotate busybox"
    # THEN it is the same request as the one with the present names
    assert parse_line(line) == request_of("run -d --network host --dns-option rotate busybox")
    assert render(request_of("run --net host busybox")) == "docker run --detach --network host busybox"


async def test_new_containers_get_proxies_from_the_docker_config() -> None:
    # GIVEN proxies in docker's configuration
    env = replace(command_environment({}), proxies=lambda: {"HTTP_PROXY": "http://p:3128"})
    # WHEN the same variable is given in lower case
    result = await compiled_line("run -e http_proxy=none web", Scripted(), env)
    # THEN the container has both, as the docker CLI does it
    assert nested(result.writes[0].body, "Env") == ["http_proxy=none", "HTTP_PROXY=http://p:3128"]


async def test_pull_by_digest_is_found_after_its_response_was_lost() -> None:
    # GIVEN an engine that pulls an image by digest, but whose response is lost
    digest = f"sha256:{'a' * 64}"
    engine = Scripted(Disconnected("The connection was lost."), {"Id": "c0ffee"}, None, images=False)
    compiled = await compiled_line(f"run pma@{digest}", engine)
    engine.reads[f"/images/docker.io/library/pma@{digest}/json"] = {"Id": digest}
    # WHEN a container is run from it
    outcome = await send(compiled, engine, clock=NoWait())
    # THEN the image is found by its digest, and the container is started
    assert outcome.state is OutcomeState.DONE
    assert engine.sent[-1][1] == "/containers/c0ffee/start"

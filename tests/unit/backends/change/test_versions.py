"""The next version of a config or secret: its name, its services, and what is refused before sending."""

from __future__ import annotations

import asyncio
import json
from typing import Any

import pytest

from backends.change.cli.environment import CommandEnvironment
from backends.change.data.verbs import ConfigCreate, SecretCreate
from backends.change.data.versions import next_name, references, rotation_update
from backends.change.line import parse_line
from backends.change.plan import compile_request
from backends.change.request import Request, render
from backends.change.steps import Compiled, awaited_id
from tests.unit.backends.change.support import StandIn


def file(name: str, **more: Any) -> dict[str, Any]:
    return {"Name": name, "UID": "0", "GID": "0", "Mode": 0o444, **more}


SPEC = {
    "Name": "web",
    "TaskTemplate": {
        "ContainerSpec": {
            "Image": "nginx",
            "Configs": [
                {"File": file("/etc/nginx.conf", UID="33", Mode=0o440), "ConfigID": "c1", "ConfigName": "conf"},
                {"File": file("conf"), "ConfigID": "c1", "ConfigName": "conf"},
                {"File": file("/etc/other"), "ConfigID": "c2", "ConfigName": "other"},
                {"Runtime": {}, "ConfigID": "c1", "ConfigName": "conf"},
            ],
        }
    },
}


@pytest.mark.parametrize(
    ("name", "wanted"),
    [
        ("app_conf", "app_conf_v2"),
        ("web_v3", "web_v4"),
        ("web-v9", "web-v10"),
        ("nginx-2024-01", "nginx-2024-02"),
        ("v2", "v3"),
        ("php.ini", "php.ini_v2"),
        ("app_3f9", "app_3f9_v2"),
        ("taken", "taken_v4"),
    ],
)
def test_the_next_name_counts_up(name: str, wanted: str) -> None:
    assert next_name(name, {"taken_v2", "taken_v3"}) == wanted


def test_a_service_keeps_path_owner_and_mode() -> None:
    # GIVEN a service that has a config in two places, and another config
    held = references(SPEC, "config", "conf")
    # WHEN it is switched to the next version
    update = rotation_update("web", held, "config", "conf", "conf_v2")
    # THEN that is in the same places, with the same owner and mode
    assert render(update) == (
        "docker service update --config-rm conf --config-add "
        "source=conf_v2,target=/etc/nginx.conf,uid=33,mode=0440 --config-add source=conf_v2,target=conf web"
    )


def test_id_of_a_pending_config_is_filled_in_later() -> None:
    # GIVEN an update that needs a config which is created first
    update = rotation_update("web", references(SPEC, "config", "conf"), "config", "conf", "missing_v2")
    env = CommandEnvironment(pending=frozenset({("config", "missing_v2")}))
    compiled = asyncio.run(compile_request(update, StandIn(service=SPEC), env))
    assert isinstance(compiled, Compiled)
    assert awaited_id("config", "missing_v2") in json.dumps(compiled.writes[0].body)
    # WHEN the config is created
    resolved = compiled.with_ids({awaited_id("config", "missing_v2"): "c9"})
    # THEN its ID is in the request body and in the spec used to verify a lost response
    for body in (resolved.writes[0].body, resolved.targets[0].after):
        container: Any = body["TaskTemplate"]["ContainerSpec"]  # type: ignore[index, call-overload]
        assert [config["ConfigID"] for config in container["Configs"]] == ["c2", "c1", "c9", "c9"]


@pytest.mark.parametrize(("request_of", "kib"), [(ConfigCreate, 1000), (SecretCreate, 500)])
def test_too_much_content_is_refused_before_sending(request_of: type[ConfigCreate], kib: int) -> None:
    def create(size: int) -> Any:
        request = request_of(name="big", file="-", content=bytes(size))
        return asyncio.run(compile_request(request, StandIn()))

    assert isinstance(create(kib * 1024 - 1), Compiled)
    assert create(kib * 1024)[0].message == (
        f"The text is {kib:,} KiB, but a {request_of.noun} must be under {kib:,} KiB"
    )


def test_content_never_appears_in_request_text() -> None:
    # GIVEN a secret whose value was typed
    request = SecretCreate(name="pw", file="-", content=b"hunter2")
    compiled = asyncio.run(compile_request(request, StandIn()))
    assert isinstance(compiled, Compiled)
    # THEN it is not in the command, the repr or the JSON
    texts = [render(request), repr(request), json.dumps([step.as_json() for step in compiled.steps])]
    assert not [text for text in texts if "hunter2" in text or "aHVudGVyMg" in text]
    assert isinstance(parse_line(texts[0]), Request)

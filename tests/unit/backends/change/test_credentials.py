"""Registry credentials are sent as the docker CLI sends them, and only when requested."""

from __future__ import annotations

import base64
import json
import re
from pathlib import Path
from typing import Any

import pytest

from backends.change.cli.credentials import ANONYMOUS, registry_auth
from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand
from backends.change.line import parse_line
from backends.change.plan import compile_request
from backends.change.request import Request
from backends.change.steps import Compiled
from tests.unit.backends.change.support import StandIn

_KEPT = 'echo \'{"Username":"kept","Secret":"p"}\''


def _auth(user: str, password: str) -> dict[str, str]:
    return {"auth": base64.b64encode(f"{user}:{password}".encode()).decode()}


def _decode(header: str) -> dict[str, Any]:
    return dict(json.loads(base64.urlsafe_b64decode(header)))


@pytest.fixture
def _config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    auths = {"https://index.docker.io/v1/": _auth("hub", "p1"), "reg.example:5000": _auth("me", "p??>>2")}
    (tmp_path / "config.json").write_text(json.dumps({"auths": auths}))
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))


@pytest.mark.usefixtures("_config")
@pytest.mark.parametrize(
    ("image", "user", "server"),
    [
        ("nginx", "hub", "https://index.docker.io/v1/"),
        ("docker.io/library/nginx:1", "hub", "https://index.docker.io/v1/"),
        ("reg.example:5000/shop/web:2", "me", "reg.example:5000"),
    ],
)
def test_each_registry_has_its_credentials(image: str, user: str, server: str) -> None:
    auth = _decode(registry_auth(image))
    assert (auth["username"], auth["serveraddress"]) == (user, server)


@pytest.mark.usefixtures("_config")
def test_unknown_registry_gets_anonymous_auth() -> None:
    assert registry_auth("ghcr.io/x/y") == ANONYMOUS


def test_corrupt_config_gives_anonymous_auth(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "config.json").write_text("{not json")
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    assert registry_auth("nginx") == ANONYMOUS


def _configure(folder: Path, monkeypatch: pytest.MonkeyPatch, config: object, helper: str = "") -> None:
    """Writes a docker config, and the credential helper ``kept`` as a shell script."""
    (folder / "config.json").write_text(json.dumps(config))
    monkeypatch.setenv("DOCKER_CONFIG", str(folder))
    if helper:
        (folder / "docker-credential-kept").write_text(f"#!/bin/sh\n{helper}\n")
        (folder / "docker-credential-kept").chmod(0o755)
        monkeypatch.setenv("PATH", f"{folder}:/usr/bin:/bin")


@pytest.mark.parametrize(
    "config", [{"credsStore": "kept"}, {"credsStore": "x", "credHelpers": {"reg.example": "kept"}}]
)
@pytest.mark.parametrize(
    ("helper", "sent"),
    [
        (
            'read s; echo "{\\"ServerURL\\":\\"$s\\",\\"Username\\":\\"me\\",\\"Secret\\":\\"for $s\\"}"',
            "for reg.example",
        ),
        ('echo \'{"Username":"<token>","Secret":"t1"}\'', "t1"),
        ("echo credentials not found in native keychain; exit 1", None),
    ],
)
def test_credentials_come_from_a_credential_helper(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, config: object, helper: str, sent: str | None
) -> None:
    _configure(tmp_path, monkeypatch, config, helper)
    header = registry_auth("reg.example/web")
    if sent is None:
        assert header == ANONYMOUS
    else:
        auth = _decode(header)
        assert (auth.get("password") or auth["identitytoken"], auth["serveraddress"]) == (sent, "reg.example")


@pytest.mark.parametrize(
    ("config", "helper", "original"),
    [
        (
            {"credsStore": "gone"},
            "",
            "docker-credential-gone, which stores the credentials for reg.example, is not installed",
        ),
        ({"credsStore": "kept"}, "echo pass is locked >&2; exit 1", "failed: pass is locked"),
        ({"credsStore": "kept"}, "echo hm", "returned something other than credentials"),
        ({"auths": {"reg.example": {"auth": "###"}}}, "", "The credentials for reg.example in .* cannot be read"),
        ({"auths": {"https://reg.example/v1/": 5}}, "", "The credentials for https://reg.example/v1/ in"),
    ],
)
async def test_unreadable_credentials_are_an_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, config: object, helper: str, original: str
) -> None:
    _configure(tmp_path, monkeypatch, config, helper)
    request = parse_line("service create --with-registry-auth reg.example/web")
    assert isinstance(request, Request)
    refused = await compile_request(request, StandIn(), CommandEnvironment({}))
    assert not isinstance(refused, Compiled)
    assert re.search(original, refused[0].message)
    assert refused[0].flag == "with-registry-auth"


@pytest.mark.parametrize(
    ("helper", "problem"), [("", "is not installed"), ("true", "cannot be used: Permission denied")]
)
def test_an_unusable_folder_of_the_path_does_not_hide_that_a_helper_is_missing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, helper: str, problem: str
) -> None:
    # GIVEN a folder that cannot be searched, one that even root cannot, and perhaps a helper that is not executable
    _configure(tmp_path, monkeypatch, {"credsStore": "kept"}, helper)
    for file in tmp_path.glob("docker-credential-*"):
        file.chmod(0o644)
    (tmp_path / "private").mkdir(mode=0)
    (tmp_path / "loop").symlink_to("loop")
    monkeypatch.setenv("PATH", f"{tmp_path}:{tmp_path}/private:{tmp_path}/loop")
    with pytest.raises(BadCommand, match=problem):
        registry_auth("reg.example/web")


@pytest.mark.parametrize(
    ("config", "helper", "user"),
    [
        ({}, _KEPT, "kept"),
        ({}, "echo no keyring >&2; exit 1", None),
        ({"auths": {"other.example": _auth("other", "p")}}, _KEPT, None),
    ],
)
def test_the_default_store_is_used_if_nothing_is_configured(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, config: object, helper: str, user: str | None
) -> None:
    # GIVEN the program pass, and its helper
    _configure(tmp_path, monkeypatch, config, helper)
    for name in ("pass", "docker-credential-pass"):
        (tmp_path / name).symlink_to("docker-credential-kept")
    # THEN it is asked, unless it may not prompt
    assert _decode(registry_auth("reg.example/web")).get("username") == user
    assert registry_auth("reg.example/web", may_prompt=False) == ANONYMOUS


def test_repeated_auths_are_merged(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a file to which a script has added a second section
    first, second = (json.dumps({name: _auth(user, "p") for name in ("both.test", f"{user}.test")}) for user in "ab")
    _configure(tmp_path, monkeypatch, {})
    (tmp_path / "config.json").write_text(f'{{"auths": {first}, "auths": {second}}}')
    # THEN both count, and the later one takes precedence
    assert [_decode(registry_auth(f"{name}.test/web"))["username"] for name in ("a", "b", "both")] == ["a", "b", "b"]


def test_corrupt_entry_does_not_affect_other_entries(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    auths = {"bad": {"auth": "###"}, "worse": 5, "https://reg.example/v1/": _auth("me", "p")}
    _configure(tmp_path, monkeypatch, {"auths": auths})
    auth = _decode(registry_auth("reg.example/web"))
    assert (auth["username"], auth["serveraddress"]) == ("me", "https://reg.example/v1/")


def test_environment_takes_precedence_over_the_config_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    _configure(
        tmp_path, monkeypatch, {"auths": {"reg.example": _auth("file", "p"), "other.example": _auth("other", "p")}}
    )
    monkeypatch.setenv("DOCKER_AUTH_CONFIG", json.dumps({"auths": {"reg.example": _auth("env", "p")}}))
    assert _decode(registry_auth("reg.example/web"))["username"] == "env"
    assert _decode(registry_auth("other.example/web"))["username"] == "other"
    monkeypatch.setenv("DOCKER_AUTH_CONFIG", "{")
    assert _decode(registry_auth("reg.example/web"))["username"] == "file"
    with pytest.raises(BadCommand, match="DOCKER_AUTH_CONFIG cannot be read"):
        registry_auth("nginx")


@pytest.mark.parametrize(
    ("line", "sent"),
    [
        ("service create --with-registry-auth reg.example/web", True),
        ("service create reg.example/web", False),
    ],
)
async def test_credentials_are_sent_only_with_registry_auth(line: str, sent: bool) -> None:
    # WHEN a service is created from a private registry
    request = parse_line(line)
    assert isinstance(request, Request)
    queried: list[str] = []

    def credentials(image: str) -> str:
        queried.append(image)
        return "c2VjcmV0"

    compiled = await compile_request(request, StandIn(), CommandEnvironment({}, credentials=credentials))
    # THEN the credentials are in the header only if the flag is set, and never in the body
    assert isinstance(compiled, Compiled)
    (write,) = compiled.writes
    headers = dict(write.headers or {})
    assert (headers.get("X-Registry-Auth") == "c2VjcmV0") is sent
    assert "c2VjcmV0" not in json.dumps(write.body)
    assert all("reg.example" in image for image in queried)

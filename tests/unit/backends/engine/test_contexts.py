"""Choice of the engine by flags, environment and contexts."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from backends.engine import contexts, docker_config
from backends.engine.contexts import DEFAULT_SOCKET, list_contexts, resolve
from backends.nodes.transport.tls import ssl_context
from backends.util.errors import Unreachable


def make_context(home: Path, name: str, host: str, *, tls: tuple[str, ...] = (), skip: bool = False) -> None:
    digest = hashlib.sha256(name.encode()).hexdigest()
    folder = home / ".docker" / "contexts" / "meta" / digest
    folder.mkdir(parents=True)
    endpoint = {"Host": host, "SkipTLSVerify": skip}
    meta = {"Name": name, "Metadata": {"Description": f"about {name}"}, "Endpoints": {"docker": endpoint}}
    (folder / "meta.json").write_text(json.dumps(meta))
    for file in tls:
        path = home / ".docker" / "contexts" / "tls" / digest / "docker" / file
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("pem")


def use_context(home: Path, name: str) -> None:
    (home / ".docker").mkdir(exist_ok=True)
    (home / ".docker" / "config.json").write_text(json.dumps({"currentContext": name}))


def test_host_wins_over_everything(tmp_path: Path) -> None:
    make_context(tmp_path, "prod", "tcp://prod:2375")
    env = {"DOCKER_HOST": "tcp://env:2375"}
    spec = resolve("tcp://flag:1", "prod", env, tmp_path)
    assert (spec.url, spec.origin) == ("tcp://flag:1", "--host")


def test_context_flag_wins_over_the_environment(tmp_path: Path) -> None:
    make_context(tmp_path, "prod", "tcp://prod:2375")
    spec = resolve(None, "prod", {"DOCKER_HOST": "tcp://env:2375"}, tmp_path)
    assert (spec.url, spec.context, spec.origin) == ("tcp://prod:2375", "prod", "context prod")


def test_docker_host_wins_over_the_current_context(tmp_path: Path) -> None:
    make_context(tmp_path, "prod", "tcp://prod:2375")
    use_context(tmp_path, "prod")
    spec = resolve(None, None, {"DOCKER_HOST": "tcp://env:2375"}, tmp_path)
    assert (spec.url, spec.context, spec.origin) == ("tcp://env:2375", "default", "DOCKER_HOST")


def test_docker_context_wins_over_the_current_context(tmp_path: Path) -> None:
    make_context(tmp_path, "prod", "tcp://prod:2375")
    make_context(tmp_path, "stage", "tcp://stage:2375")
    use_context(tmp_path, "prod")
    spec = resolve(None, None, {"DOCKER_CONTEXT": "stage"}, tmp_path)
    assert spec.url == "tcp://stage:2375"
    assert "DOCKER_CONTEXT" in spec.origin


def test_the_current_context_is_used(tmp_path: Path) -> None:
    make_context(tmp_path, "prod", "ssh://ops@prod")
    use_context(tmp_path, "prod")
    spec = resolve(None, None, {}, tmp_path)
    assert (spec.url, spec.scheme, spec.host, spec.context) == ("ssh://ops@prod", "ssh", "prod", "prod")


def test_default_socket_is_the_fallback(tmp_path: Path) -> None:
    spec = resolve(None, None, {}, tmp_path)
    assert (spec.url, spec.path, spec.origin) == (f"unix://{DEFAULT_SOCKET}", DEFAULT_SOCKET, "the default socket")


#: config.json, the context that docker 28.2.2 uses, and whether it warns.
AS_DOCKER = [
    (b"null", "", False),
    (b"", "", False),
    (b" \n", "", False),
    (b'{"currentContext":null}', "", False),
    (b'{"currentContext":"prod"} x', "prod", False),
    (b'{"CURRENTCONTEXT":"prod"}', "prod", False),
    (b'{"currentContext":"a","CurrentContext":"prod"}', "prod", False),
    (b'{"psFormat":"b\xfcro","currentContext":"prod"}', "prod", False),
    (b'{"auths":[],"currentContext":"prod"}', "prod", True),
    (b'{"auths":{"a":5},"currentContext":"prod"}', "prod", True),
    (b'{"auths":{"a":{"auth":"###"}},"currentContext":"prod"}', "prod", True),
    (b'{"auths":{"a":{"auth":"eA=="}},"currentContext":"prod"}', "prod", True),
    (b'{"auths":{"a":{"auth":"YTpi\\nYw==\\n"}},"currentContext":"prod"}', "prod", False),
    (b'{"HttpHeaders":{"a":5,"b":"c"},"currentContext":"prod"}', "prod", True),
    (b'{"currentContext":5}', "", True),
    (b'\xef\xbb\xbf{"currentContext":"prod"}', "", True),
    (b'{"currentContext":"prod",}', "", True),
    (b'{"currentContext":"prod"', "", True),
    (b'{"a":NaN,"currentContext":"prod"}', "", True),
    (b'{"a":"x\ty","currentContext":"prod"}', "", True),
    (b'// hi\n{"currentContext":"prod"}', "", True),
    (b"[]", "", True),
    pytest.param(b"[" * 100_000, "", True, id="deep"),
]


@pytest.mark.parametrize(("data", "context", "warns"), AS_DOCKER)
def test_config_json_is_parsed_like_docker_does(data: bytes, context: str, warns: bool, tmp_path: Path) -> None:
    make_context(tmp_path, "prod", "tcp://prod:2375")
    (tmp_path / ".docker" / "config.json").write_bytes(data)
    config = docker_config.load({}, tmp_path)
    assert (config.context, bool(config.problem)) == (context, warns)
    assert resolve(None, None, {}, tmp_path).url == ("tcp://prod:2375" if context else f"unix://{DEFAULT_SOCKET}")


def test_invalid_config_json_is_reported(tmp_path: Path) -> None:
    (tmp_path / "config.json").write_bytes(b'\n{"a": 1,}')
    problem = docker_config.load({"DOCKER_CONFIG": str(tmp_path)}, tmp_path).problem
    assert problem.startswith(f"Docker's {tmp_path}/config.json cannot be read: ")
    assert problem.endswith("(line 2). Like docker, dnet-tui ignores the context set in that file.")
    (tmp_path / "config.json").unlink()
    (tmp_path / "config.json").mkdir()
    assert "is a directory" in docker_config.load({"DOCKER_CONFIG": str(tmp_path)}, tmp_path).problem


def test_custom_http_headers_match_docker(tmp_path: Path) -> None:
    env = {"DOCKER_CONFIG": str(tmp_path)}
    headers = {"x-team": "büro", "Host": "no", "user-agent": "no", "a b": "no", "x-two": "a\r\nb"}
    (tmp_path / "config.json").write_text(json.dumps({"httpheaders": headers}))
    config = docker_config.load(env, tmp_path)
    assert config.headers == {"X-Team": "büro"}
    assert "'a b'" in config.problem
    assert "'x-two'" in config.problem
    env["DOCKER_CUSTOM_HEADERS"] = 'one=1,"two=a,b", three=x=y'
    assert docker_config.load(env, tmp_path).headers == {"One": "1", "Two": "a,b", "Three": "x=y"}
    for invalid in ("one", "=1", 'a="b'):
        config = docker_config.load({**env, "DOCKER_CUSTOM_HEADERS": invalid}, tmp_path)
        assert config.headers == {}
        assert "DOCKER_CUSTOM_HEADERS" in config.problem


def test_default_context_uses_docker_host(tmp_path: Path) -> None:
    assert resolve(None, "default", {"DOCKER_HOST": "tcp://env"}, tmp_path).url == "tcp://env:2375"


def test_docker_config_relocates_the_context_store(tmp_path: Path) -> None:
    make_context(tmp_path, "prod", "tcp://prod:2375")
    spec = resolve(None, "prod", {"DOCKER_CONFIG": str(tmp_path / ".docker")}, tmp_path / "elsewhere")
    assert spec.url == "tcp://prod:2375"


def test_rootless_where_the_default_socket_is_missing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(contexts, "DEFAULT_SOCKET", str(tmp_path / "missing.sock"))
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "docker.sock"))
        spec = resolve(None, None, {"XDG_RUNTIME_DIR": str(tmp_path)}, tmp_path)
    assert spec.path == str(tmp_path / "docker.sock")
    assert spec.origin == "the rootless engine's socket"


@pytest.mark.parametrize(
    ("text", "url"),
    [
        ("unix:///run/x.sock", "unix:///run/x.sock"),
        ("/run/x.sock", "unix:///run/x.sock"),
        ("unix://", f"unix://{DEFAULT_SOCKET}"),
        ("tcp://h", "tcp://h:2375"),
        ("h:99", "tcp://h:99"),
        ("http://h", "tcp://h:2375"),
        ("https://h", "tcp://h:2376"),
        ("tcp://[::1]", "tcp://[::1]:2375"),
        ("ssh://me@h:2222", "ssh://me@h:2222"),
        # Values that `docker context inspect` of the CLI 28.2.2 shows.
        ("tcp://", "tcp://localhost:2375"),
        ("tcp://:2375", "tcp://localhost:2375"),
        (":2375", "tcp://localhost:2375"),
        (":", "tcp://localhost:2375"),
        ("tcp://h:", "tcp://h:2375"),
        ("::1", "tcp://[::1]:2375"),
        ("tcp://[::1]:", "tcp://[::1]:2375"),
        (" tcp://h:99 ", "tcp://h:99"),
        ("tcp://u:p@h", "tcp://h:2375"),
        ("tcp://gw:2375/engine/a", "tcp://gw:2375/engine/a"),
        ("gw/engine/a/?b=c", "tcp://gw:2375/engine/a"),
        ("tcp:///a", "tcp://localhost:2375/a"),
        ("tcp://h/ä b//c", "tcp://h:2375/%C3%A4%20b//c"),
    ],
)
def test_host_spellings_are_normalized(text: str, url: str, tmp_path: Path) -> None:
    assert resolve(text, None, {}, tmp_path).url == url


@pytest.mark.parametrize("text", ["npipe:////./pipe/docker", "ssh://", "tcp://h:port", "tcp://h:99999", "tcp://a b"])
def test_invalid_host_is_rejected(text: str, tmp_path: Path) -> None:
    with pytest.raises(Unreachable, match=r"\A--host specifies .*\.\Z"):
        resolve(text, None, {}, tmp_path)


def test_tls_from_the_environment(tmp_path: Path) -> None:
    for name in ("ca.pem", "cert.pem", "key.pem"):
        (tmp_path / name).write_text("pem")
    env = {"DOCKER_HOST": "tcp://h", "DOCKER_TLS_VERIFY": "1", "DOCKER_CERT_PATH": str(tmp_path)}
    spec = resolve(None, None, env, tmp_path)
    assert spec.url == "tcp://h:2375"  # the docker CLI adds the same port with TLS and without
    assert spec.tls is not None
    assert (spec.tls.ca, spec.tls.cert, spec.tls.skip_verify) == (tmp_path / "ca.pem", tmp_path / "cert.pem", False)


def test_address_without_a_port_matches_default_ports(tmp_path: Path) -> None:
    make_context(tmp_path, "prod", "tcp://prod")
    spec = resolve(None, "prod", {}, tmp_path)
    assert spec.is_at("tcp://prod")
    assert resolve("tcp://prod:2376", None, {}, tmp_path).is_at("prod")
    assert not resolve("tcp://prod:9", None, {}, tmp_path).is_at("tcp://prod")
    assert not resolve("tcp://prod/a", None, {}, tmp_path).is_at("tcp://prod")


@pytest.mark.parametrize("variable", ["DOCKER_TLS", "DOCKER_TLS_VERIFY"])
def test_tls_without_a_host_uses_localhost(variable: str, tmp_path: Path) -> None:
    spec = resolve(None, None, {variable: "1"}, tmp_path)
    assert (spec.url, spec.origin) == ("tcp://localhost:2376", f"{variable} without DOCKER_HOST")
    assert spec.tls is not None


def test_docker_tls_without_verify_trusts_any_server(tmp_path: Path) -> None:
    spec = resolve("tcp://h", None, {"DOCKER_TLS": "1"}, tmp_path)
    assert spec.tls is not None
    assert spec.tls.skip_verify


def test_tls_settings_do_not_touch_a_unix_socket(tmp_path: Path) -> None:
    assert resolve("unix:///x", None, {"DOCKER_TLS_VERIFY": "1"}, tmp_path).tls is None


def test_tls_of_a_context(tmp_path: Path) -> None:
    make_context(tmp_path, "prod", "tcp://prod", tls=("ca.pem",))
    spec = resolve(None, "prod", {}, tmp_path)
    assert spec.url == "tcp://prod:443"  # the docker CLI adds no Docker port to a context, so the HTTPS default applies
    assert spec.tls is not None
    assert spec.tls.ca is not None
    assert spec.tls.cert is None


@contextlib.contextmanager
def inaccessible(folder: Path) -> Iterator[None]:
    """Denies access to a folder, even when running as root."""
    user = os.geteuid()
    folder.chmod(0)
    if user == 0:
        os.seteuid(65534)
    try:
        yield
    finally:
        os.seteuid(user)
        folder.chmod(0o700)


def test_unreadable_files_are_reported_not_skipped(tmp_path: Path) -> None:
    # GIVEN certificates, contexts and a configuration in an inaccessible folder
    folder = tmp_path / "certs"
    folder.mkdir()
    (folder / "ca.pem").write_text("pem")
    env = {"DOCKER_TLS_VERIFY": "1", "DOCKER_CERT_PATH": str(folder), "DOCKER_CONFIG": str(folder)}
    with inaccessible(folder):
        # THEN no other CA is substituted, and each lookup reports the problem
        tls = resolve("tcp://h", None, env, tmp_path).tls
        assert tls is not None
        assert tls.ca == folder / "ca.pem"
        with pytest.raises(Unreachable, match="cannot be used: permission denied"):
            ssl_context(tls, "tcp://h")
        assert [entry.name for entry in list_contexts(env, tmp_path)] == ["default"]
        assert "permission denied" in docker_config.load(env, tmp_path).problem
        with pytest.raises(Unreachable, match="cannot be read"):
            resolve(None, "prod", env, tmp_path)


def test_a_context_may_skip_verification(tmp_path: Path) -> None:
    make_context(tmp_path, "prod", "tcp://prod:2376", skip=True)
    spec = resolve(None, "prod", {}, tmp_path)
    assert spec.tls is not None
    assert spec.tls.skip_verify


def test_an_unknown_context_names_the_known_ones(tmp_path: Path) -> None:
    make_context(tmp_path, "prod", "tcp://prod:2375")
    with pytest.raises(Unreachable, match="no docker context 'nope'") as caught:
        resolve(None, "nope", {}, tmp_path)
    assert "prod" in caught.value.hint


def test_a_context_without_an_engine_is_refused(tmp_path: Path) -> None:
    make_context(tmp_path, "odd", "")
    with pytest.raises(Unreachable, match="has no Docker endpoint"):
        resolve(None, "odd", {}, tmp_path)


def test_the_list_of_contexts(tmp_path: Path) -> None:
    make_context(tmp_path, "prod", "tcp://prod:2375")
    make_context(tmp_path, "bad", "npipe:////./pipe/docker")
    use_context(tmp_path, "prod")
    default, bad, prod = list_contexts({}, tmp_path)
    assert (default.name, default.url) == ("default", f"unix://{DEFAULT_SOCKET}")
    assert bad.problem
    assert (prod.name, prod.url, prod.description) == ("prod", "tcp://prod:2375", "about prod")


def test_proxies_for_new_containers_are_read(tmp_path: Path) -> None:
    # GIVEN docker's configuration with proxies
    (tmp_path / ".docker").mkdir()
    text = '{"proxies": {"default": {"httpProxy": "http://p:3128", "noProxy": "localhost", "httpsProxy": ""}}}'
    (tmp_path / ".docker" / "config.json").write_text(text)
    # THEN they become the same variables as with the docker CLI
    proxies = docker_config.load({}, tmp_path).proxies
    assert proxies == {"HTTP_PROXY": "http://p:3128", "NO_PROXY": "localhost"}

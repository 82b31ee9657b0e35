"""Reads the docker CLI's registry credentials.

They come from ``config.json``, credential helpers and ``DOCKER_AUTH_CONFIG``. Credentials that cannot be read raise an
error. Continuing without them would make the engine report, misleadingly, that a private image does not exist.
"""

from __future__ import annotations

import base64
import contextlib
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

from backends.change.cli.flag_error import BadCommand, refuse
from backends.change.cli.image_reference import registry_of
from backends.engine import docker_config
from backends.util import folders, programs
from backends.util.quoting import command_line

#: Docker Hub's key in ``auths``.
_HUB = "https://index.docker.io/v1/"
#: The ``X-Registry-Auth`` value for a registry without credentials: base64 of ``{}``.
ANONYMOUS = "e30="
#: What a helper prints when it has no credentials for a registry (docker/docker-credential-helpers).
_NOT_FOUND = "credentials not found"
#: In seconds; a helper may prompt the user in its own window.
_HELPER_TIMEOUT = 60.0
_FLAG = "with-registry-auth"


def registry_auth(image: str, *, may_prompt: bool = True) -> str:
    """Returns the ``X-Registry-Auth`` value for an image: its registry's credentials as URL-safe base64.

    Reads the current user's files and runs the credential helper if one is configured, which may block. Raises
    ``BadCommand`` if the credentials cannot be read. A helper may prompt, so it runs only with ``may_prompt``.
    """
    registry = registry_of(image)
    server = _HUB if registry == "docker.io" else registry
    credentials, problem = _from_environment(server)
    if not credentials:
        config = docker_config.load(os.environ, Path(folders.home()))
        helper = config.helpers.get(server, config.store)
        credentials = _from_helper(helper, server) if helper and may_prompt else _from_file(config, server)
        if may_prompt and not (config.auths or config.store or config.helpers):
            credentials = _from_default_store(server)
    if not credentials and problem is not None:
        raise problem
    if not credentials:
        return ANONYMOUS
    payload = {"serveraddress": server, **credentials}
    return base64.urlsafe_b64encode(json.dumps(payload, separators=(",", ":")).encode()).decode()


def _from_environment(server: str) -> tuple[Mapping[str, str], BadCommand | None]:
    """Reads a registry's credentials from the ``DOCKER_AUTH_CONFIG`` environment variable.

    Returns (credentials, error). The error is ``None`` unless the variable is malformed. Since docker 28.3, this
    variable overrides ``config.json``.
    """
    text = os.environ.get("DOCKER_AUTH_CONFIG", "")
    try:
        auths = docker_config.fields(docker_config.parse_first_json(text.encode("utf-8", "surrogateescape"))).get(
            "auths"
        )
        if not isinstance(auths, dict) or server not in auths:
            return {}, None
        return docker_config.credentials(str(docker_config.fields(auths[server]).get("auth", ""))), None
    except ValueError as error:
        expected = '{"auths":{"REGISTRY":{"auth":"…"}}}, with the base64 of user:password'
        return {}, refuse(f"DOCKER_AUTH_CONFIG cannot be read: {error}.", _FLAG, expected)


def _from_file(config: docker_config.DockerConfig, server: str) -> Mapping[str, str]:
    """Returns a registry's credentials from the ``auths`` section of docker's ``config.json``.

    Old docker versions used URLs as the keys of that section. A URL matches if its host equals ``server``.
    """
    named = server if server in config.auths else next((key for key in config.auths if _host(key) == server), "")
    entry = config.auths.get(named, {})
    if "damaged" in entry:
        raise refuse(
            f"The credentials for {named} in {config.path} cannot be read.", _FLAG, command_line("docker login", named)
        )
    return {**entry, "serveraddress": named} if named else {}


def _host(key: str) -> str:
    return key.partition("://")[2].partition("/")[0] if "://" in key else key.partition("/")[0]


def _from_default_store(server: str) -> Mapping[str, str]:
    """Asks the helper that docker uses if none is configured. It may be missing, or lack a desktop session."""
    name = "osxkeychain" if sys.platform == "darwin" else "pass" if shutil.which("pass") else "secretservice"
    with contextlib.suppress(BadCommand):
        return _from_helper(name, server)
    return {}


def _from_helper(name: str, server: str) -> Mapping[str, str]:
    program = f"docker-credential-{name}"
    try:
        done = subprocess.run(
            [program, "get"], input=server.encode(), capture_output=True, timeout=_HELPER_TIMEOUT, check=False
        )
    except OSError as error:
        if programs.is_missing(program):
            raise helper_error(program, server, "is not installed") from error
        raise helper_error(program, server, f"cannot be used: {programs.why_not_started(program, error)}") from error
    except subprocess.TimeoutExpired as error:
        raise helper_error(program, server, f"cannot be used: did not respond within {_HELPER_TIMEOUT:g} s") from error
    output = (done.stdout.strip() or done.stderr.strip()).decode("utf-8", "replace")
    if done.returncode:
        if _NOT_FOUND in output.lower():
            return {}
        raise helper_error(program, server, f"failed: {output or f'exit code {done.returncode}'}")
    try:
        response = docker_config.fields(docker_config.parse_first_json(done.stdout))
    except ValueError as error:
        raise helper_error(program, server, "returned something other than credentials") from error
    user, secret = str(response.get("username", "")), str(response.get("secret", ""))
    if not secret:
        return {}
    return {"identitytoken": secret} if user == "<token>" else {"username": user, "password": secret}


def helper_error(program: str, server: str, problem: str) -> BadCommand:
    return refuse(
        f"{program}, which stores the credentials for {server}, {problem}.",
        _FLAG,
        "install it, or correct credsStore and credHelpers in docker's config.json",
    )

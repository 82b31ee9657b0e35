"""Finds Docker Compose on this machine, and runs ``docker compose config``."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import shutil
import signal
from collections.abc import Sequence
from pathlib import Path

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import refuse
from backends.util import folders

TIMEOUT = 30.0
INSTALL = (
    "install docker-compose-plugin (Docker's repository), docker-compose-v2 (Ubuntu) or docker-compose (Debian 13)"
)
PLUGIN_FOLDERS = tuple(
    f"{prefix}/{folder}/docker/cli-plugins" for prefix in ("/usr/local", "/usr") for folder in ("lib", "libexec")
)


def compose_program(env: CommandEnvironment) -> str:
    """Returns the path of Docker Compose: the docker CLI plugin, or else ``docker-compose`` on the ``PATH``.

    Raises ``BadCommand`` if neither is installed, or only Compose 1.
    """
    config = Path(env.environ.get("DOCKER_CONFIG") or os.path.join(folders.home(env.environ), ".docker"))
    extra: list[str] = []
    with contextlib.suppress(OSError, ValueError, LookupError, TypeError):
        extra = [str(folder) for folder in json.loads((config / "config.json").read_bytes())["cliPluginsExtraDirs"]]
    places = [*extra, str(config / "cli-plugins"), *PLUGIN_FOLDERS, *env.environ.get("PATH", "").split(os.pathsep)]
    programs = [
        path for place in places if os.path.isabs(place) and (path := shutil.which("docker-compose", path=place))
    ]
    for path in programs:
        if not _is_python(path):
            return path
    if programs:
        raise refuse(
            f"{programs[0]} is Compose 1, which cannot read the Compose specification", "compose-file", INSTALL
        )
    raise refuse("Docker Compose is needed on this machine to read the project", "compose-file", INSTALL)


def _is_python(path: str) -> bool:
    with contextlib.suppress(OSError), open(path, "rb") as program:
        first = program.readline(200)
        return first.startswith(b"#!") and b"python" in first
    return False


async def run_config(program: str, options: Sequence[str], scratch: str, env: CommandEnvironment) -> tuple[str, str]:
    """Runs ``docker compose config`` and returns (stdout, stderr). Stdout is empty if the command failed.

    ``program`` is the path of the Compose executable. ``scratch`` is a temporary directory. Raises ``TimeoutError``.
    """
    # Some Compose versions contact the engine to detect Docker Desktop, so point them at a nonexistent socket. Use
    # --host rather than DOCKER_HOST, because the Compose file may use ${DOCKER_HOST}.
    arguments = ["--host", f"unix://{scratch}/none", *options, "config", "--no-consistency", "--format=json"]
    environ = {name: value for name, value in env.environ.items() if not name.startswith("DOCKER_CLI_PLUGIN_")}
    try:
        process = await asyncio.create_subprocess_exec(
            program,
            *arguments,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            cwd=env.folder or None,
            env={**environ, "GIT_TERMINAL_PROMPT": "0"},
            # Compose runs git and ssh for remote includes. In a new session they cannot prompt on the terminal, and
            # can be killed together with Compose.
            start_new_session=True,
        )
    except OSError as error:
        raise refuse(f"{program} cannot be run: {error.strerror or error}", "compose-file", INSTALL) from error
    try:
        async with asyncio.timeout(TIMEOUT):
            output, messages = await process.communicate()
    except BaseException:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        await process.wait()
        raise
    if process.returncode:
        return "", messages.decode(errors="replace") or f"Compose exited with code {process.returncode}"
    return output.decode(errors="replace"), messages.decode(errors="replace")

"""Chooses the Compose files and env files of a project as ``docker compose`` does."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, refuse
from backends.change.stack.env_file import EnvFile, estimated_values, read_env_file

_NAMES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
_OVERRIDES = tuple(f"{stem}.override.{ending}" for stem in ("compose", "docker-compose") for ending in ("yml", "yaml"))


def find_files(env: CommandEnvironment) -> tuple[str, ...]:
    """Returns the absolute paths of the files that ``docker compose`` would use without ``-f``; empty if none."""
    values = env.environ
    with suppress(BadCommand, OSError):  # the error is reported later, when the project is loaded
        values = estimated_values(_env_files((), [env.absolute(".")], env), values)
    try:
        return _default_files(values, env)
    except OSError:  # the working directory was removed
        return ()


def choose_files(
    files: Sequence[str], env_files: Sequence[str], env: CommandEnvironment
) -> tuple[tuple[str, ...], str, tuple[EnvFile, ...]]:
    """Returns (Compose file paths, project directory, env files) for a project.

    If ``files`` or ``env_files`` is empty, the defaults of ``docker compose`` are used. Later env files override
    earlier ones.
    """
    cwd = env.absolute(".")
    paths = tuple(env.input_path(path) for path in files)
    is_discovered = not paths
    if paths and not env_files and "COMPOSE_FILE" not in env.environ:
        # The deploy form passes automatically found files as if the user had named them. If COMPOSE_FILE in ./.env
        # selected these files, that .env must still be loaded.
        with suppress(BadCommand):
            values = estimated_values(_env_files((), [cwd], env), env.environ)
            is_discovered = "COMPOSE_FILE" in values and _default_files(values, env) == paths
    cwd_env_files = _env_files(env_files, [cwd], env) if is_discovered else ()
    paths = paths or _default_files(estimated_values(cwd_env_files, env.environ), env)
    if not paths:
        others = sorted(path.name for path in Path(cwd).glob("*.y*ml"))
        fix = f"specify the file, as in -c {others[0] if others else 'stack.yml'}"
        raise refuse(
            f"There is no compose.yaml or docker-compose.yml in {cwd} or its parent directories", "compose-file", fix
        )
    folder = next((os.path.dirname(path) for path in paths if path != "-"), cwd)
    if is_discovered and (folder == cwd or env_files):
        return paths, folder, cwd_env_files
    return paths, folder, _env_files(env_files, [folder, cwd] if is_discovered else [folder], env)


def _default_files(values: Mapping[str, str], env: CommandEnvironment) -> tuple[str, ...]:
    if named := values.get("COMPOSE_FILE"):
        paths = named.split(values.get("COMPOSE_PATH_SEPARATOR") or os.pathsep)
        return tuple(env.input_path(path) for path in paths if path)
    cwd = Path(env.absolute("."))
    for folder in (cwd, *cwd.parents):
        main, override = (
            [str(folder / name) for name in names if os.path.exists(folder / name)][:1]
            for names in (_NAMES, _OVERRIDES)
        )
        if main:
            return (*main, *override)
    return ()


def _env_files(given: Sequence[str], places: Sequence[str], env: CommandEnvironment) -> tuple[EnvFile, ...]:
    paths = list(given) or [path for path in env.environ.get("COMPOSE_ENV_FILES", "").split(",") if path]
    if not paths and env.environ.get("COMPOSE_DISABLE_ENV_FILE", "").lower() not in ("1", "t", "true"):
        paths = [path for place in places if is_env_file(path := os.path.join(place, ".env"))]
    return tuple(read_env_file(env.input_path(path), env) for path in paths)


def is_env_file(path: str) -> bool:
    """Returns whether ``path`` exists and is not a directory.

    A directory named ``.env`` is usually a Python virtual environment, and Compose ignores it.
    """
    return os.path.exists(path) and not os.path.isdir(path)

"""Loads a Compose project by running ``docker compose config``, which does not contact the Docker engine."""

from __future__ import annotations

import asyncio
import os
import re
import secrets
import tempfile
from collections.abc import Mapping, Sequence
from typing import Any

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, refuse
from backends.change.compose import program
from backends.change.compose.discovery import choose_files
from backends.change.compose.load_errors import compose_warnings, load_error
from backends.change.compose.locator import KeyLocator
from backends.change.compose.probe import ComposeProbe
from backends.change.compose.project import LoadedProject
from backends.change.compose.references import (
    check_profiles,
    check_resources,
    drop_unused_resources,
    profiles_of,
    resolve_dependencies,
)
from backends.change.compose.sources import ProjectSources
from backends.change.compose.stack_meaning import escaped, restore, unescaped
from backends.change.compose.variables import (
    ScopeValues,
    SecretMask,
    VariableUse,
    capped,
    describe_variables,
    env_file_warnings,
    find_uses,
)
from backends.change.stack.compose_file import file_error
from backends.change.stack_change import FileNote
from backends.util.wording import listing

_STACK_NAME = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.-]*")
_COMPOSE_NAME = re.compile(r"[a-z0-9][a-z0-9_-]*")


async def load_project(
    files: Sequence[str], env_files: Sequence[str], profiles: Sequence[str], name: str, env: CommandEnvironment
) -> LoadedProject:
    """Loads a Compose project: merges its files, substitutes its variables and checks its references.

    If ``files``, ``env_files``, ``profiles`` or ``name`` is empty, the default of ``docker compose`` is used. Raises
    ``BadCommand`` if the project is invalid.
    """
    paths, folder, sources, uses = await asyncio.to_thread(_read, files, env_files, env)
    name = name or sources.scope.estimates.get("COMPOSE_PROJECT_NAME", "")
    if name and not _STACK_NAME.fullmatch(name):
        raise refuse(f"{name} is not a valid name for a stack", "STACK", "use letters, digits, _, . and -")
    model, values, messages = await _config(sources, uses, folder, profiles, name, env)

    written = KeyLocator(sources.layers, model)
    restore(model, written)
    check_profiles(profiles, model, written)
    check_resources(model, written)
    inactive = tuple(sorted(set(written.names("services")) - set(model["services"])))
    drop_unused_resources(model, inactive, written)
    notes = [_inactive_note(service, written) for service in inactive] + resolve_dependencies(model, inactive, written)

    mask = SecretMask(uses, sources, values)
    variables, warnings = describe_variables(uses, values, mask, env.environ, folder)
    warnings += env_file_warnings(messages, sources, mask, folder)
    warnings += map(mask.text, compose_warnings(messages))
    environment = _content_variables(model, values, written)
    return LoadedProject(
        model["name"],
        folder,
        paths,
        model,
        written,
        environment,
        variables,
        tuple(notes),
        capped(warnings),
        inactive,
        mask.secrets,
        is_named_after_folder=not name and not written.places("name"),
    )


def _read(
    files: Sequence[str], env_files: Sequence[str], env: CommandEnvironment
) -> tuple[tuple[str, ...], str, ProjectSources, list[VariableUse]]:
    paths, folder, chosen = choose_files(files, env_files, env)
    sources = ProjectSources(paths, folder, chosen, env)
    return paths, folder, sources, find_uses(sources)


async def _config(
    sources: ProjectSources,
    uses: Sequence[VariableUse],
    folder: str,
    profiles: Sequence[str],
    name: str,
    env: CommandEnvironment,
) -> tuple[dict[str, Any], ScopeValues, str]:
    """Runs ``docker compose config`` on temporary copies of the project's files.

    Returns (the merged configuration, the values of the project's variables, Compose's stderr).
    """
    compose, probe = program.compose_program(env), ComposeProbe(sources, uses)
    # Some valid stack names are not valid Compose project names. Use a random name, and replace it in the output.
    alias = name if not name or _COMPOSE_NAME.fullmatch(name) else f"stack{secrets.token_hex(8)}"
    originals: dict[str, str] = {}
    try:
        with tempfile.TemporaryDirectory(prefix="dnet-tui-") as scratch:

            def write(text: str, original: str = "the project") -> str:
                path = os.path.join(scratch, f"{len(originals)}.copy")
                originals[path] = original
                with open(path, "w", encoding="utf-8", newline="") as copy:
                    copy.write(text)
                return path

            options = [f"--project-directory={folder}", *(f"--profile={profile}" for profile in profiles)]
            options += [f"--project-name={alias}"] if alias else []
            for file in sources.given:
                documents = [source for source in sources.layers if source.file is file]
                options.append(f"--file={write(escaped(file.text, documents), file.path)}")
            options.append(f"--file={write(probe.text(write))}")
            copies = [write(file.text, file.path) for file in sources.scope.env_files] or [write("")]
            options += [f"--env-file={path}" for path in copies]
            output, messages = await program.run_config(compose, options, scratch, env)
    except TimeoutError:
        fix = "download the file and include the copy" if sources.remote else "try docker compose config"
        message = f"Compose did not finish reading the project within {program.TIMEOUT:g} s"
        raise BadCommand(file_error(message, fix, sources.remote)) from None
    except OSError as error:
        message = f"A temporary file cannot be written: {error.strerror or error}"
        raise refuse(message, "compose-file", "set TMPDIR to a writable directory") from error
    for path, original in originals.items():
        messages = messages.replace(path, original)
    if not output:
        if "project name" in messages:
            raise refuse("The project has no usable name", "STACK", "give the stack a name")
        raise BadCommand(load_error(unescaped(messages).replace(alias, name), sources, uses))
    try:
        return *probe.read(unescaped(output).replace(alias, name)), messages
    except ValueError, LookupError, TypeError:
        raise refuse(f"The output of {compose} is not a Compose project", "compose-file", program.INSTALL) from None


def _inactive_note(service: str, written: KeyLocator) -> FileNote:
    message = f"excludes this service from the deploy: it needs the profile {listing(profiles_of(service, written))}"
    return FileNote(f"{service}: profiles", message, written("services", service, "profiles"))


def _content_variables(model: Mapping[str, Any], values: ScopeValues, written: KeyLocator) -> dict[str, str]:
    """Returns the name and value of each variable that supplies the content of a secret or config.

    A Compose file names such a variable with ``environment: NAME``. Unset variables are omitted.
    """
    return {
        entry["environment"]: known[entry["environment"]]
        for kind in ("secrets", "configs")
        for name, entry in model.get(kind, {}).items()
        for place in written.places(kind, name, "environment")[:1]
        if entry.get("environment") in (known := values.get(place.source.scope, {}))
    }

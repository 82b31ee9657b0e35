"""Explains errors and surprises that occur because ``docker stack deploy`` reads a file differently from ``docker
compose``. Suggests ``dnet-tui deploy``, which reads the file as Compose does.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.network.driver_options import encrypts_anyway
from backends.change.stack.compose_file import (
    ComposeFile,
    Culprit,
    blame_missing_variables,
    empty_variables,
    locate_cli_error,
    variable_warnings,
)
from backends.change.stack.compose_only import compose_only_error, misread_features, unbuilt_image
from backends.change.stack.env_file import read_env_file
from backends.change.stack.interpolation import nested_substitutions
from backends.change.stack.invisible import invisible_cause, invisible_warnings
from backends.change.stack.requests import StackDeploy
from backends.change.stack.yaml_tree import nearest, scalars, walk
from backends.util.quoting import command_line
from backends.util.redaction import redacted_text
from backends.util.wording import listing


@dataclass(frozen=True, slots=True)
class DeployHints:
    """Builds helpful error messages and warnings about the Compose files of one ``docker stack deploy`` command."""

    request: StackDeploy
    files: Sequence[ComposeFile]
    env: CommandEnvironment

    def error(self, message: str, culprit: Culprit | None = None) -> FlagError:
        """Turns an error message from the docker CLI or the engine into a more helpful error.

        Where possible, the result gives the line in the Compose file, the cause and a suggested fix.
        """
        message = " ".join(message.split())
        service = culprit.name if culprit and culprit.kind == "service" else ""
        if error := compose_only_error(message, self.files, self._offer()):
            error = replace(error, alternative=self._alternative())
        elif (error := unbuilt_image(message, self.files, service)) is None:
            environ = self.env.environ
            error = blame_missing_variables(locate_cli_error(message, self.files, environ, culprit), environ)
            if service and culprit and (key := culprit.key):
                for index, entry in nearest([file.root for file in self.files], f"services.{service}.{key}")[:1]:
                    error = replace(error, file=self.files[index].position(entry.key))
            if culprit and culprit.has_other_content:
                fix = f"to rotate it, {self._offer()}, or give it a new name in the file"
                error = replace(
                    error,
                    message=f"{error.message}, which Swarm cannot change",
                    suggestion=fix,
                    alternative=self._alternative(),
                )
            else:
                error = invisible_cause(error, self.files) or self._with_env_file(error)
        return replace(error, message=redacted_text(error.message))

    def warnings(self) -> Iterator[str]:
        """Yields warnings about likely mistakes that the docker CLI accepts silently, such as unset variables."""
        for path, names in self._unread().items():
            yield f"{_not_read(path, names)}. To use it, {self._offer()}."
        for file in self.files:
            yield from variable_warnings(file, self.env.environ)
            yield from invisible_warnings(file)
            yield from _encryption_warnings(file)
            yield from (
                f"{text} To have it interpreted as docker compose does, {self._offer()}."
                for text in misread_features(file)
            )

    def _with_env_file(self, error: FlagError) -> FlagError:
        """Adds a note to ``error`` that ``docker stack deploy`` does not read ``.env`` files.

        The note is added only if the failing line uses a variable that is set nowhere but in a ``.env`` file.
        """
        line = ""
        for file in self.files:
            if error.file is not None and error.file.path == file.path:
                line = "".join(file.text.splitlines()[error.file.line - 1 : error.file.line])
        used = {*(use.name for use in nested_substitutions(line)), *error.variables}
        for path, names in self._unread().items():
            if relevant := [name for name in names if name in used]:
                message = f"{error.message}: {_not_read(path, relevant)}"
                return replace(error, message=message, suggestion=self._offer(), alternative=self._alternative())
        return error

    def _unread(self) -> dict[str, list[str]]:
        """Finds the variables that the Compose files use but that are set only in a ``.env`` file, which ``docker stack
        deploy`` ignores.

        Returns ``{path of the .env file: variable names}``.
        """
        unread: dict[str, list[str]] = {}
        for path in self._env_files():
            known = {*self.env.environ, *(name for names in unread.values() for name in names)}
            assigned = _assigned(self.env.absolute(path), self.env) - known
            used = (name for file in self.files for name in _used(file)) if assigned else ()
            if names := [name for name in dict.fromkeys(used) if name in assigned]:
                unread[path] = names
        return unread

    def _env_files(self) -> list[str]:
        """Returns the paths of the ``.env`` files that the user may expect to be read, without duplicates.

        The first path is next to the first Compose file. The second is in the working directory.
        """
        first = self.files[0].path
        beside = self.env.absolute(os.path.join(os.path.dirname(first), ".env"))
        relative = os.path.relpath(beside, self.env.absolute("."))
        return list(dict.fromkeys((beside if relative.startswith("..") else relative, ".env")))

    def _offer(self) -> str:
        return f"run {self._alternative()} (:deploy in the UI)"

    def _alternative(self) -> str:
        """Returns the ``dnet-tui deploy`` command with the same files and options."""
        options, words = self.request.options, list[str]()
        for text, file in zip(self.request.list_values("compose-file"), self.files, strict=True):
            words += ["-c", file.path if text.startswith("~") else text]
        beside, *others = self._env_files()
        if others and others[0] in self._unread():
            # With any ``--env-file``, the default ``.env`` is not read, so name both. The last one takes precedence.
            for path in (*others, beside):
                words += ["--env-file", path] if os.path.isfile(self.env.absolute(path)) else []
        words += [f"--{name}" for name in ("prune", "with-registry-auth") if options.flag(name)]
        words += ["--resolve-image", options.text("resolve-image")] if "resolve-image" in options else []
        return command_line("dnet-tui deploy", *words, self.request.name)


def _not_read(path: str, names: Sequence[str]) -> str:
    return f"docker stack deploy does not read {path}, which sets {listing(names, 8)}"


def _assigned(path: str, env: CommandEnvironment) -> set[str]:
    """Returns the names of the variables that have a non-empty value in the env file at ``path``.

    The set is empty if the file is missing or unreadable.
    """
    try:
        return (
            {entry.name for entry in read_env_file(path, env).entries if entry.text} if os.path.isfile(path) else set()
        )
    except BadCommand:
        return set()


def _used(file: ComposeFile) -> Iterator[str]:
    """Yields the names of the environment variables that a Compose file uses, either as ``${NAME}`` or as an
    ``environment`` entry without a value.
    """
    for node in scalars(file.root):
        yield from (use.name for use in nested_substitutions(node.value))
    yield from (name for _, name, node in empty_variables(file.root) if "=" not in node.value)


def _encryption_warnings(file: ComposeFile) -> Iterator[str]:
    for path, node in walk(file.root) if "encrypted" in file.text else ():
        match path:
            case ("networks", name, "driver_opts", key) if encrypts_anyway(key, node.value):
                line = node.start_mark.line + 1
                yield f"Line {line}: Docker encrypts {name} even with encrypted: {node.value}; remove the option."

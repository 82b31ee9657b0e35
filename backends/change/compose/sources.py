"""Reads the files of a Compose project, following ``include`` and ``extends``, and checks their sizes."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

import yaml

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FilePosition, FlagError, closest, refuse
from backends.change.compose.discovery import is_env_file
from backends.change.stack.compose_file import ComposeFile, file_error, locate_cli_error
from backends.change.stack.env_file import EnvFile, estimated_values, read_env_file
from backends.change.stack.interpolation import estimated
from backends.change.stack.invisible import invisible_cause
from backends.change.stack.limits import MAX_FILE_BYTES, checked_file
from backends.change.stack.yaml_tree import KeyPath, entries, member, members, parse_documents, text_of, walk
from backends.util import folders

MAX_FILES = 200
_REMOTE = re.compile(r"(?:https?|git|ssh|oci)://|git@|github\.com/")


@dataclass(frozen=True, eq=False)
class VariableScope:
    """The variables available for ``${…}`` substitution in a Compose file.

    A project that is loaded with ``include`` gets a separate scope if it has its own env files.
    """

    env_files: tuple[EnvFile, ...]
    """The env files that define the variables. Later files override earlier ones."""
    estimates: Mapping[str, str] = field(repr=False)


@dataclass(eq=False)
class YamlSource:
    """One YAML document of a Compose file."""

    file: ComposeFile = field(repr=False)
    root: yaml.Node = field(repr=False)
    folder: str
    """The directory that relative paths refer to."""
    scope: VariableScope
    bases: dict[str, tuple[YamlSource, str]] = field(default_factory=dict)
    """For each service with ``extends``, the document and the name of the service that it extends."""

    @cached_property
    def services(self) -> dict[str, tuple[yaml.Node, yaml.Node]]:
        return members(member(self.root, "services"))

    @cached_property
    def values(self) -> list[tuple[KeyPath, yaml.Node]]:
        return list(walk(self.root))

    def refusal(self, node: yaml.Node, message: str, fix: str) -> BadCommand:
        return BadCommand(file_error(message, fix, self.file.position(node)))


class ProjectSources:
    """All local files of a Compose project.

    Files that are referenced by an ``include``, ``extends`` or ``env_file`` key count too.

    The constructor reads the files. It raises ``BadCommand`` if a file should not be passed to Compose, for example
    because it is too large or not valid YAML.
    """

    def __init__(self, paths: Sequence[str], folder: str, env_files: Sequence[EnvFile], env: CommandEnvironment):
        self._env = env
        self.scope = VariableScope(tuple(env_files), estimated_values(env_files, env.environ))
        self.given: list[ComposeFile] = []
        self.layers: list[YamlSource] = []
        """The YAML documents that Compose merges into the project's configuration. Later documents override earlier
        ones.
        """
        self.extended: dict[tuple[str, VariableScope], YamlSource] = {}
        self.env_files = {file.path: file for file in env_files}
        """The env files of the project, of included projects and of services."""
        self.missing: dict[str, FlagError] = {}
        """Errors for referenced files that are missing or unreadable. They are reported only if Compose fails, since
        Compose may not need these files.
        """
        self.remote: FilePosition | None = None
        self._count = 0
        stdin = env.read_input() if "-" in paths else b""
        for path in paths:
            content = stdin if path == "-" else env.file(path, "compose-file")
            documents = self._parse(path, content, folder, self.scope)
            self.given.append(documents[0].file)
            self._add(documents, (path,))

    @property
    def documents(self) -> list[YamlSource]:
        return [*self.layers, *self.extended.values()]

    def _parse(self, path: str, content: bytes, folder: str, scope: VariableScope) -> list[YamlSource]:
        self._count += 1
        if self._count > MAX_FILES:
            raise refuse(f"The project has more than {MAX_FILES} Compose files", "compose-file", "split the stack")
        file = checked_file(path, content, scope.estimates)
        try:
            roots = [root for root in parse_documents(file.text) if root.tag != "null"]
        except yaml.YAMLError as error:
            raise BadCommand(_syntax_error(file, error)) from None
        if not roots:
            raise refuse(f"{'The input' if path == '-' else path} is empty", "compose-file", 'add a "services:" key')
        documents = [YamlSource(file, root, folder, scope) for root in roots]
        for source in documents:
            if not isinstance(source.root, yaml.MappingNode):
                wrong = source.refusal(source.root, "This is not a Compose file", 'start the file with "services:"')
                raise BadCommand(invisible_cause(wrong.errors[0], [file]) or wrong.errors[0])
        return documents

    def _add(self, documents: Sequence[YamlSource], chain: tuple[str, ...]) -> None:
        for source in documents:
            for entry in entries(member(source.root, "include")):
                self._include(source, entry, chain)
            self.layers.append(source)
            self._follow_services(source)

    def _include(self, source: YamlSource, entry: yaml.Node, chain: tuple[str, ...]) -> None:
        files = list(self._paths(source, entries(member(entry, "path") or entry)))
        if not files:
            return
        named = self._paths(source, entries(member(entry, "project_directory")))
        folder = next((path for _, path in named), os.path.dirname(files[0][1]))
        paths = [
            path
            for node, path in self._paths(source, entries(member(entry, "env_file")))
            if self._can_read(source, node, path)
        ]
        if member(entry, "env_file") is None and is_env_file(default := os.path.join(folder, ".env")):
            paths = [default]
        scope = source.scope
        if own := [file for file in map(self._env_file, paths) if file not in scope.env_files]:
            scope = VariableScope((*own, *scope.env_files), estimated_values(own, scope.estimates))
        for node, path in files:
            if path in chain:
                raise source.refusal(node, f"{node.value} includes itself", "remove this entry")
            if self._can_read(source, node, path):
                self._add(self._parse(path, self._env.file(path, "compose-file"), folder, scope), (*chain, path))

    def _follow_services(self, source: YamlSource) -> None:
        for name, (_, service) in source.services.items():
            keys = members(service)
            for entry in (
                entry for key in ("env_file", "label_file") if key in keys for entry in entries(keys[key][1])
            ):
                is_optional = text_of(member(entry, "required")).lower() == "false"
                for node, path in self._paths(source, [member(entry, "path") or entry]):
                    is_readable = (os.path.exists(path) or not is_optional) and self._can_read(source, node, path)
                    if is_readable and text_of(member(entry, "format")) != "raw" and path not in self.env_files:
                        estimated_values([self._env_file(path)], source.scope.estimates)
            if "extends" in keys:
                extends = keys["extends"][1]
                base = estimated(text_of(member(extends, "service") or extends), source.scope.estimates)
                if (file := member(extends, "file")) is None:
                    source.bases[name] = source, base
                elif other := self._extended(source, file):
                    source.bases[name] = other, base

    def _extended(self, source: YamlSource, file: yaml.Node) -> YamlSource | None:
        for node, path in self._paths(source, [file]):
            key = path, source.scope
            if key not in self.extended and self._can_read(source, node, path):
                content = self._env.file(path, "compose-file")
                self.extended[key] = self._parse(path, content, os.path.dirname(path), source.scope)[-1]
                self._follow_services(self.extended[key])
            return self.extended.get(key)
        return None

    def _env_file(self, path: str) -> EnvFile:
        if path not in self.env_files:
            self.env_files[path] = read_env_file(path, self._env)
        return self.env_files[path]

    def _paths(self, source: YamlSource, nodes: Sequence[yaml.Node]) -> Iterator[tuple[yaml.Node, str]]:
        """Yields (YAML node, absolute path) for each YAML node whose value is a local path.

        Relative paths are resolved against ``source.folder``. URLs are skipped, and the position of the first URL is
        stored in ``self.remote``.
        """
        for node in nodes:
            text = estimated(text_of(node), source.scope.estimates)
            if _REMOTE.match(text):
                self.remote = self.remote or source.file.position(node)
            elif text and "\0" not in text:
                yield node, os.path.normpath(os.path.join(source.folder, folders.expand(text, self._env.environ)))

    def _can_read(self, source: YamlSource, node: yaml.Node, path: str) -> bool:
        """Returns whether ``path`` is a readable regular file.

        Raises ``BadCommand`` if the file is too large, or is a device or pipe, which could block or supply endless
        data.
        """
        if os.path.isfile(path) and os.access(path, os.R_OK):
            if os.path.getsize(path) <= MAX_FILE_BYTES:
                return True
            limit = f"{MAX_FILE_BYTES >> 20} MiB"
            raise source.refusal(node, f"{node.value} is larger than {limit}", f"use a file of at most {limit}")
        if os.path.isdir(path):
            problem, fix = "is a directory", "specify a file"
        elif os.path.isfile(path):
            problem, fix = "cannot be read: permission denied", "make it readable for your user"
        elif not os.path.exists(path):
            folder = os.path.dirname(path)
            near = closest(os.path.basename(path), os.listdir(folder) if _is_listable(folder) else ())
            problem, fix = "does not exist", f"did you mean {near}?" if near else "create it, or correct the path"
        elif path == os.devnull:
            return False
        else:
            raise source.refusal(node, f"{node.value} is a device or a pipe", "use a regular file")
        self.missing.setdefault(path, source.refusal(node, f"{path} {problem}", fix).errors[0])
        return False


def _is_listable(folder: str) -> bool:
    return os.path.isdir(folder) and os.access(folder, os.R_OK)


def _syntax_error(file: ComposeFile, error: yaml.YAMLError) -> FlagError:
    located = locate_cli_error(f"yaml: {getattr(error, 'problem', 'invalid syntax')}", [file])
    fix = located.suggestion or "check the indentation and the quotes here and just above"
    return invisible_cause(located, [file]) or replace(located, suggestion=fix)

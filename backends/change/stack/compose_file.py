"""Finds the line of a compose file that a docker CLI error refers to.

Also warns about values that the CLI substitutes silently, such as an unset ``${VAR}`` that becomes empty.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import islice
from pathlib import Path

import yaml

from backends.change.cli.flag_error import FilePosition, FlagError, did_you_mean
from backends.change.stack.yaml_tree import LOADER, YamlEntry, entry_at, find, member, members, nearest, scalars
from backends.util.quoting import command_line
from backends.util.redaction import HIDDEN, is_secret_name, redacted_arguments, redacted_text, redacted_value
from backends.util.wording import listing

MISSING_DATA = r"(?P<kind>secret|config) not found: (?P<object>\S+)"
#: Error patterns. ``path`` is a dotted path, ``key`` and ``value`` are located below it, and ``field`` is the path of a
#: Go field below any service.
_MESSAGES = (
    r"yaml: (?:unmarshal errors:\s+)?line (?P<line>\d+)",
    r"(?:\(root\)|(?P<path>\S+)) Additional property (?P<key>\S+) is not allowed",
    r"invalid interpolation format for (?P<path>\S+?):? ",
    r"(?P<path>version).*unsupported|unsupported Compose file (?P<key>version)",
    r"invalid (?P<part>image) reference for service (?P<service>\S+):",
    r"ompose file contains unsupported options:\s+(?P<field>\w+)",
    r'service "?(?P<service>[^\s"]+?)"?: undefined \w+ "(?P<value>.+?)"',
    r"(?P<kind>network|secret|config) \"(?P<object>.+?)\" is declared as external",
    MISSING_DATA,
    r"^(?P<kind>network|secret|config) (?P<object>\S+?):",
    r"(?:open|stat) (?P<file>.+?): ",
    r"error decoding '(?P<field>[\w.]+)'|'(?P<field2>[\w.]+)' invalid",
    r"service (?P<service>\S+): ",
    r"(?P<path>services\S*|networks\S*|volumes\S*|secrets\S*|configs\S*) ",
)
_VARIABLE = re.compile(r"\$(?:\$|(?P<bare>[_a-zA-Z]\w*)|\{(?P<name>[_a-zA-Z]\w*)(?P<more>[^}]*)\}?)")
#: The CLI's error for a missing ``${NAME:?message}`` variable. The groups are the name and the message.
_REQUIRED = re.compile(r'required variable (\w+) is missing a value: ?(.*)"[;.] you may need to escape', re.IGNORECASE)
#: The CLI's error for a value with a ``$`` that does not start a variable. The value is quoted in Go syntax.
_BAD_DOLLAR = re.compile(
    r'invalid interpolation format for (?P<path>\S+?):? "(?P<value>.*)"[;.] you may need', re.IGNORECASE
)
_ESCAPE_DOLLAR = "write $$ for a literal $, even inside quotes"
#: A mapping key, and a key whose value is a block scalar.
_KEY = re.compile(r"""(?<![\w.-])([\w.-]++)["']?: """)
_BLOCK_KEY = re.compile(r"""(?P<indent>[ -]*+)["']?(?P<name>[\w.-]++)["']?: ++[|>]""")
#: Errors about a value that may come from variable interpolation.
_VALUE_ERROR = re.compile(
    r"invalid image reference|Does not match format|parsing its value|invalid size: ''"
    r"|empty section between colons|empty volume spec"
)
#: An invalid entry of ``volumes``. The CLI gives its index and its interpolated value, but not its service.
_BAD_VOLUME = re.compile(
    r"'Volumes\[(?P<index>\d+)\]':? invalid (?:empty volume spec|spec: (?P<spec>.*?): (?:empty section|too many))"
)
#: The keys of a stack file, for "did you mean" suggestions.
TOP_KEYS = ("configs", "networks", "secrets", "services", "version", "volumes")
SERVICE_KEYS = (
    *("build", "cap_add", "cap_drop", "command", "configs", "container_name", "credential_spec", "depends_on"),
    *("deploy", "dns", "dns_search", "domainname", "entrypoint", "env_file", "environment", "expose", "extra_hosts"),
    *("healthcheck", "hostname", "image", "init", "isolation", "labels", "logging", "networks", "ports", "read_only"),
    *("secrets", "stdin_open", "stop_grace_period", "stop_signal", "sysctls", "tmpfs", "tty", "ulimits", "user"),
    *("volumes", "working_dir"),
)
#: Maximum characters shown of a line or a CLI message, which may quote a whole value.
_MAX_SHOWN = 1000
_MAX_WARNINGS = 50


@dataclass(frozen=True, slots=True)
class Culprit:
    """The service, network, secret or config that an error is about."""

    kind: str
    name: str
    """A service's name in the file, or another object's name in the swarm."""
    key: str = ""
    """The offending setting, such as ``deploy.resources.limits.memory``; empty if unknown."""
    has_other_content: bool = False


@dataclass(frozen=True)
class ComposeFile:
    path: str
    text: str

    @cached_property
    def root(self) -> yaml.Node | None:
        """The parsed file; ``None`` if it is empty or is not valid YAML."""
        try:
            root: yaml.Node | None = yaml.compose(self.text, LOADER)
        except yaml.YAMLError:
            return None
        return root

    @cached_property
    def _shown(self) -> tuple[str, ...]:
        lines = _without_secret_blocks(self.text.splitlines())
        return tuple(text if len(text) <= _MAX_SHOWN else f"{text[:_MAX_SHOWN]}…" for text in lines)

    def position(self, node: yaml.Node, lines_below: int = 0) -> FilePosition:
        return self.at(node.start_mark.line + 1 + lines_below, 0 if lines_below else node.start_mark.column)

    def at(self, line: int, column: int = 0) -> FilePosition:
        """Returns a position with the lines for an error to quote, without multi-line secrets. ``line`` starts at 1."""
        return FilePosition(self.path, max(1, min(line, len(self._shown))), min(column, _MAX_SHOWN), self._shown)


def file_error(message: str, fix: str, position: FilePosition | None) -> FlagError:
    return FlagError(message, "compose-file", suggestion=fix, file=position)


def _without_secret_blocks(lines: Sequence[str]) -> Iterator[str]:
    """Yields the lines of a Compose file, and redacts the sensitive values that span several lines.

    An example is the block below ``PASSWORD: |``. Redacting one line at a time would miss that block, because its key
    is on an earlier line. Each ``content`` value in the top-level ``secrets`` section is redacted too.
    """
    block_indent: int | None = None
    in_secrets = False
    for line in lines:
        indent = len(line) - len(line.lstrip())
        if block_indent is not None and (indent > block_indent or not line.strip()):
            yield line[:indent] + HIDDEN if line.strip() else line
            continue
        in_secrets = line.startswith("secrets") if line[:1].isalpha() else in_secrets
        if in_secrets and (content := re.search(r"""\bcontent["']?:""", line)):
            block_indent = content.start()
            yield f"{line[: content.end()]} {HIDDEN}"
            continue
        key = _BLOCK_KEY.match(line)
        block_indent = len(key["indent"]) if key and is_secret_name(key["name"]) else None
        yield line


def locate_cli_error(
    message: str, files: Sequence[ComposeFile], environ: Mapping[str, str] | None = None, culprit: Culprit | None = None
) -> FlagError:
    """Converts a docker CLI error message to a ``FlagError`` that points at the offending line of a compose file, if
    that line can be found.
    """
    text = " ".join(message.split()).removeprefix("Error: ")
    if len(text) > _MAX_SHOWN:
        text = f"{text[: _MAX_SHOWN // 2]}…{text[-_MAX_SHOWN // 2 :]}"
    for file in sorted(files, key=lambda file: (file.root is not None, not _mentions(text, file))):
        try:
            root = file.root or yaml.compose(file.text, LOADER)
        except yaml.MarkedYAMLError as error:
            # The parser's position is exact; the CLI's line may be off by one.
            mark = error.problem_mark or error.context_mark
            if mark is not None and "yaml" in text:
                position = file.at(mark.line + 1, mark.column)
                summary, suggestion = _unquoted_secret(position) or (_clean_message(text), _syntax(error, file))
                return file_error(summary, suggestion, position)
            continue
        except yaml.YAMLError:
            continue
        if bad_dollar := _dollar_in_secret(text, root, file):
            return bad_dollar
        if volume := _bad_volume(text, root, environ or {}):
            return FlagError(_clean_message(text), "compose-file", file=file.position(volume))
        if root is None:
            continue
        for named in _places(text, culprit):
            node = _node(root, named, file)
            if node is not None:
                return file_error(_clean_message(text), _hint(named, text), file.position(node))
            if "line" in named:
                return FlagError(_clean_message(text), "compose-file", file=file.at(int(named["line"])))
    return FlagError(_clean_message(text), "compose-file", suggestion=_hint({}, text))


def _places(text: str, culprit: Culprit | None) -> Iterator[dict[str, str]]:
    """Yields what an error may be about, most specific first, as the groups of ``_MESSAGES``."""
    for pattern in (MISSING_DATA,) if culprit else _MESSAGES:
        if match := re.search(pattern, text):
            yield {name: value for name, value in match.groupdict().items() if value is not None}
    if culprit:
        yield {"service": culprit.name} if culprit.kind == "service" else {"kind": culprit.kind, "object": culprit.name}


def _mentions(message: str, file: ComposeFile) -> bool:
    """Returns whether a Compose file contains the exact key that the docker CLI's error ``message`` is about.

    For an error about ``services.web.ports``, a file that has only ``services.web`` does not count.
    """
    named = re.match(r"(\S+?):? (?:Additional property (\S+))?", message)
    return named is not None and entry_at(file.root, ".".join(filter(None, named.groups()))) is not None


def _bad_volume(message: str, root: yaml.Node | None, environ: Mapping[str, str]) -> yaml.Node | None:
    """Finds the ``volumes`` entry of a compose file that caused the docker CLI's error ``message``.

    Returns ``None`` unless the message is an "invalid volume spec" error.
    """
    bad = _BAD_VOLUME.search(message)
    if bad is None:
        return None

    def interpolated(use: re.Match[str]) -> str:
        return use[0] if use["more"] else environ.get(use["bare"] or use["name"] or "", "")

    for _, _, entry in find(root, f"services.*.volumes.{bad['index']}"):
        if isinstance(entry, yaml.ScalarNode) and _VARIABLE.sub(interpolated, entry.value) == (bad["spec"] or ""):
            return entry
    return None


def _unquoted_secret(position: FilePosition) -> tuple[str, str] | None:
    """Returns (message, suggested fix) for a YAML syntax error inside a secret value, such as a password.

    The docker CLI's message may quote part of the secret; this one does not. Returns ``None`` if the error is not
    inside a secret.
    """
    line = position.text[position.line - 1] if position.text else ""
    before = line[: position.column]
    if redacted_text(f"{before}x").endswith("x"):
        return None
    keys = [key[1] for key in _KEY.finditer(redacted_text(f"{before}x"))]
    subject = f"The value of {keys[-1]}" if keys else "This value"
    if line.startswith("*", position.column):
        return (
            f"{subject} starts with *, but no anchor has that name",
            "put it in single quotes unless it is a YAML alias",
        )
    return f"{subject} is not valid YAML", "put it in single quotes"


def _dollar_in_secret(message: str, root: yaml.Node | None, file: ComposeFile) -> FlagError | None:
    """Rewrites the docker CLI's error about a stray ``$`` in a sensitive value, such as a password.

    The CLI's ``message`` quotes the value, but the returned error does not. Returns ``None`` for any other kind of
    error.
    """
    quoted = _BAD_DOLLAR.search(message)
    if quoted is None or root is None or _REQUIRED.search(message):
        return None
    _, name, section = _nearest(root, quoted["path"])
    for key, node, shown in _values(section, name.value if isinstance(name.value, str) else ""):
        if shown != node.value and "$" in _VARIABLE.sub(lambda use: "" if _is_complete(use) else "$", node.value):
            text = f"The value of {key} has a $ that does not start a variable"
            return file_error(text, _ESCAPE_DOLLAR, file.position(node))
    return None


def _is_complete(use: re.Match[str]) -> bool:
    return not use["name"] or (use[0].endswith("}") and use["more"][:1] in ("", ":", "-", "?"))


def _values(node: yaml.Node | None, key: str = "") -> Iterator[tuple[str, yaml.ScalarNode, str]]:
    """Yields ``(key, node, text)`` for each scalar in a YAML tree. Secrets in ``text`` are redacted.

    For a list item such as ``PORT=80``, the key is ``PORT``.
    """
    if isinstance(node, yaml.ScalarNode):
        yield key, node, redacted_value(key, node.value)
    elif isinstance(node, yaml.MappingNode):
        for name, value in node.value:
            yield from _values(value, name.value if isinstance(name.value, str) else key)
    elif node is not None:
        words = [item.value if isinstance(item, yaml.ScalarNode) else "" for item in node.value]
        for item, shown in zip(node.value, redacted_arguments(words), strict=True):
            if isinstance(item, yaml.ScalarNode):
                name = re.match(r"\w[\w.-]*+(?==)", shown)
                yield name[0] if name else key, item, shown
            else:
                yield from _values(item, key)


def blame_missing_variables(error: FlagError, environ: Mapping[str, str]) -> FlagError:
    """Rewrites a compose file error to name the unset or empty environment variables that caused it.

    The docker CLI reports only the value after substitution. Errors with other causes are returned unchanged.
    """
    required = _REQUIRED.search(error.message)
    names = [required[1]] if required else []
    if not required and error.file is not None and _VALUE_ERROR.search(error.message):
        uses = _VARIABLE.finditer(error.file.text[error.file.line - 1])
        names = [name for use in uses if (name := use["bare"] or use["name"]) and not use["more"]]
        names = [name for name in dict.fromkeys(names) if not environ.get(name)]
    if not names:
        return error
    how = "empty" if all(name in environ for name in names) else "not set"
    message = f"{listing(names)} {'is' if len(names) == 1 else 'are'} {how}"
    return replace(error, message=message, suggestion=required[2] if required else "", variables=tuple(names))


def _clean_message(text: str) -> str:
    """Shortens a docker CLI error message for display.

    Removes prefixes such as ``yaml: line 3:`` and ``rpc error: …``. Also hides values from the compose file: ``parsing
    "abc"`` becomes ``parsing its value``.
    """
    text = re.sub(r"^(?:failed to parse \S+: |yaml: |line \d+: |decoding failed due to .*?: )+", "", text)
    text = re.sub(r"rpc error: code = \w+ desc = ", "", text)
    text = re.sub(r"(cannot decode \S+) `.*`", r"\1", text)
    return re.sub(r'parsing "[^"]*"', "parsing its value", text)


def _syntax(error: yaml.MarkedYAMLError, file: ComposeFile) -> str:
    mark = error.problem_mark or error.context_mark
    lines = file.text.splitlines()
    line = lines[mark.line] if mark is not None and mark.line < len(lines) else ""
    if "\t" in line[: len(line) - len(line.lstrip())]:
        return "indent with spaces, not tabs"
    at_end = mark is not None and not "".join([line[mark.column :], *lines[mark.line + 1 :]]).strip()
    return "the file ends unexpectedly" if at_end else ""


def _creation_hint(message: str) -> str:
    """Suggests a command that creates the missing external network, secret or config named in a docker CLI error.

    Returns ``""`` if ``message`` is about something else.
    """
    if network := re.search(r'network "(.+?)" is declared as external', message):
        create = command_line("docker network create --driver overlay --attachable", network[1])
        return f"use another name, or remove it and run {create}" if "right scope" in message else f"run {create}"
    if missing := re.search(MISSING_DATA, message):
        return f"run {command_line('docker', missing[1], 'create', missing[2], 'FILE')}"
    return ""


def _hint(named: Mapping[str, str], text: str) -> str:
    if creation := _creation_hint(text):
        return creation
    if "key" in named and "Additional property" in text:
        near = did_you_mean(named["key"], SERVICE_KEYS if "path" in named else TOP_KEYS)
        return near if near.startswith("did") else "remove it: docker stack does not support it"
    if "value" in named:
        return f"declare {named['value']} in the top-level networks, volumes, secrets or configs"
    if "Does not match format 'ports'" in text:
        return "write PUBLISHED:TARGET with ports up to 65535, such as 8080:80"
    if "no image specified" in text:
        return "image: NAME"
    if "top-level object" in text:
        return "start the file with services:"
    if "unsupported Compose file version" in text:
        return 'this docker CLI requires version: "3.8" at the top'
    return ""


def _nearest(root: yaml.Node, dotted: str) -> YamlEntry:
    return next((entry for _, entry in nearest([root], dotted)), YamlEntry((), root, root))


def _node(root: yaml.Node, named: Mapping[str, str], file: ComposeFile) -> yaml.Node | None:
    """Returns the YAML node of a Compose file that a docker CLI error is about, or ``None`` if it is not found.

    The mapping ``named`` holds the details parsed from the error message, such as ``{"service": "web"}``.
    """
    field = named.get("field") or named.get("field2")
    if field:
        found = find(root, f"services.*.{field}", lambda name: name.replace("_", "").lower())  # Go writes StopSignal
        return next((entry.key for entry in found), None)
    if "object" in named:
        return _declaration(member(root, f"{named['kind']}s"), named["object"])
    if "file" in named:
        folder = Path(file.path).parent
        return next((n for n in scalars(root) if named["file"] in (n.value, str(folder / n.value))), None)
    at = f"services.{named['service']}" if "service" in named else named.get("path", "")
    at = f"{at}.{named['part']}" if "part" in named else at
    _, key, node = _nearest(root, at)
    if "value" in named:
        return next((n for n in scalars(node) if named["value"] == n.value), key if at else None)
    if "key" in named:
        return members(node).get(named["key"], (None,))[0]
    return key if at and key is not root else None


def _declaration(section: yaml.Node | None, name: str) -> yaml.Node | None:
    """Finds the Compose file key that declares the network, secret or config called ``name`` in the swarm.

    For example, the key ``backend`` declares the network ``shop_backend``. ``section`` is the file's top-level
    ``networks``, ``secrets`` or ``configs`` section.
    """
    pairs = members(section).values()
    keys = [key for key, value in pairs if name in (key.value, *(each.value for each in scalars(value)))]
    keys += sorted((key for key, _ in pairs if name.endswith(f"_{key.value}")), key=lambda k: -len(k.value))
    # The name may come from a variable.
    keys += [key for key, value in pairs if any("$" in each.value for each in scalars(value))]
    return next(iter(keys), None)


def variable_warnings(file: ComposeFile, environ: Mapping[str, str]) -> Iterator[str]:
    """Yields warnings about a compose file's use of environment variables.

    ``environ`` is the user's environment. There are two kinds of warning:

    - The file uses ``${NAME}``, but ``NAME`` is not set.
    - The file has ``environment: [TOKEN]`` with no value, so docker would pass the user's own ``TOKEN`` to the service.
    """
    warnings = list(islice(_variable_warnings(file, environ), _MAX_WARNINGS + 1))
    yield from warnings[:_MAX_WARNINGS]
    if len(warnings) > _MAX_WARNINGS:
        yield "Further warnings about unset or inherited variables are not shown."


def _variable_warnings(file: ComposeFile, environ: Mapping[str, str]) -> Iterator[str]:
    root, lines = file.root, file.text.splitlines()
    # Keys and comments are not interpolated. A YAML alias yields the same node again, which is reported only once.
    values: dict[yaml.ScalarNode, tuple[str, str]] = {}
    for key, node, shown in _values(root) if "$" in file.text else ():
        if node not in values or shown != node.value:
            values[node] = key, shown
    for node, (key, shown) in values.items():
        uses = {use["bare"] or use["name"]: use[0] for use in _VARIABLE.finditer(node.value) if not use["more"]}
        visible = {use[0] for use in _VARIABLE.finditer(shown)}
        has_warned = False
        for name, text in uses.items():
            if not name or name in environ:
                continue
            # Inside a secret, what looks like a variable is often part of the password.
            is_whole = node.value in (f"${{{name}}}", f"{key}=${{{name}}}")
            may_name = text in visible or name == key or is_whole or (text[1] == "{" and is_secret_name(name))
            if has_warned and not may_name:
                continue
            first, last = node.start_mark.line, node.end_mark.line
            number = next((n for n, line in enumerate(lines[first : last + 1], first) if text in line), first)
            if may_name:
                yield f"Line {number + 1}: {name} is not set, and becomes empty."
            else:
                has_warned = True
                problem = f"a $ in {key} starts an unset variable, so part of the value is dropped"
                yield f"Line {number + 1}: {problem}; {_ESCAPE_DOLLAR}."
    for service, name, entry in empty_variables(root):
        if environ.get(name):
            subject = f"Line {entry.start_mark.line + 1}: {name} of {service}"
            yield f"{subject} is empty: docker takes its value from your environment."


def empty_variables(root: yaml.Node | None) -> Iterator[tuple[str, str, yaml.Node]]:
    """Finds the entries without a value in the ``environment`` sections of a Compose file.

    Yields (service name, variable name, YAML node) for each entry.
    """
    for name, service in members(member(root, "services")).values():
        environment = member(service, "environment")
        for key, value in members(environment).values():
            if value.value == "" or value.tag.endswith(":null"):
                yield name.value, key.value, key
        for item in scalars(environment) if isinstance(environment, yaml.SequenceNode) else ():
            variable, _, text = item.value.partition("=")
            if not text:
                yield name.value, variable, item


def filled_size(text: str, environ: Mapping[str, str]) -> int:
    """Estimates the size in bytes of a compose file value after its environment variables are interpolated."""
    names = (match["bare"] or match["name"] for match in _VARIABLE.finditer(text))
    return len(text.encode(errors="replace")) + sum(len(environ.get(name, "")) for name in names if name)


def referenced_files(file: ComposeFile) -> Iterator[yaml.ScalarNode]:
    """Yields the file paths in a Compose file that the docker CLI will read, as YAML nodes.

    These are each service's ``env_file`` values, and the ``file`` value of each secret and config.
    """
    for path in ("services.*.env_file", "secrets.*.file", "configs.*.file"):
        for entry in find(file.root, path):
            yield from scalars(entry.value)

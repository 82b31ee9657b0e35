"""Turns an error message from ``docker compose config`` into an error with file, line, cause and suggested fix."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

import yaml

from backends.change.cli.flag_error import FlagError, closest, did_you_mean
from backends.change.compose.locator import KeyLocator
from backends.change.compose.program import INSTALL
from backends.change.compose.sources import ProjectSources, YamlSource
from backends.change.compose.variables import SecretMask, VariableUse
from backends.change.stack.compose_file import SERVICE_KEYS, TOP_KEYS, file_error
from backends.change.stack.compose_only import COMPOSE_KEYS, FORBIDDEN_KEYS, SERVICE_PATH
from backends.change.stack.env_file import env_entries
from backends.change.stack.intercept import LOG_LINE
from backends.change.stack.interpolation import estimated, nested_substitutions, substitutions
from backends.change.stack.invisible import invisible_cause
from backends.change.stack.yaml_tree import KeyPath, member, nearest, text_of
from backends.util.redaction import redacted_text

_MAX_SHOWN = 500
_PATH = re.compile(
    r"\b(?:services|networks|volumes|secrets|configs|include|name|version)"
    r"(?:[.\[][^\s:']*+|(?= (?:must|[Aa]dditional)))"
)
_UNKNOWN = re.compile(r"[Aa]dditional propert(?:y (.+?) is|ies '([^']+)'.*?) not allowed")
_TYPE = re.compile(r"must be an? [\w, ]+|got \w+, want [\w, ]+")
#: The valid keys under each parent key, for "did you mean" suggestions.
_KEYS = {
    "": " ".join((*TOP_KEYS, COMPOSE_KEYS[""])),
    "services": " ".join((*SERVICE_KEYS, *FORBIDDEN_KEYS, COMPOSE_KEYS[SERVICE_PATH]))
    + " devices links network_mode privileged restart security_opt shm_size",
    "deploy": "endpoint_mode labels mode placement replicas resources restart_policy rollback_config update_config",
    "healthcheck": "disable interval retries start_interval start_period test timeout",
    "placement": "constraints max_replicas_per_node preferences",
    "resources": "limits reservations",
    "limits": "cpus memory pids",
    "reservations": "cpus devices generic_resources memory",
    "restart_policy": "condition delay max_attempts window",
    "update_config": "delay failure_action max_failure_ratio monitor order parallelism",
    "rollback_config": "delay failure_action max_failure_ratio monitor order parallelism",
    "logging": "driver options",
    "ports": "host_ip mode protocol published target",
    "depends_on": "condition required restart",
    "env_file": "format path required",
    "networks": "aliases attachable driver driver_opts enable_ipv6 external internal ipam ipv4_address labels name",
    "volumes": "bind driver driver_opts external labels name read_only source target tmpfs type volume",
    "secrets": "driver environment external file gid labels mode name source target template_driver uid",
    "configs": "content environment external file gid labels mode name source target template_driver uid",
}
#: Maps a phrase in Compose's error message to the fix to suggest.
_FIXES = {
    "duration": "write a duration, such as 10s or 1m30s",
    "size": "write a size, such as 512M or 2G",
    "suffix": "write a size, such as 512M or 2G",
    "port": "write a port as PUBLISHED:TARGET, such as 8080:80",
    "proto": "use tcp, udp or sctp",
    "colons in address": "put an IPv6 address in brackets, as in [::1]:8080:80",
    "colons": "write a mount as SOURCE:TARGET or SOURCE:TARGET:ro",
    "invalid syntax": "write a number",
    "boolean": "write true or false",
    "command line": "close its quotes, or write a list",
    "must be set": "add one of these keys",
    "exclusive": "keep one of these keys",
    "equal": "remove the duplicate",
    "unique": "remove the duplicate",
    "conflicts with imported": "rename one of them, or merge the files with -c instead of include",
    "circular": "remove one of these extends",
}


def compose_warnings(messages: str) -> Iterator[str]:
    """Yields the warnings in the stderr of ``docker compose config``.

    Warnings about unset variables are skipped, because dnet-tui reports those variables itself, with a line number.
    Warnings that do not matter for a stack are skipped too, such as "``version`` is obsolete".
    """
    for level, text in dict.fromkeys(LOG_LINE.findall(messages)):
        if level == "warning" and not re.search(r"variable is not set|obsolete|external\.name|YAML 1\.2", text):
            yield redacted_text(text.replace('\\"', '"'))[:_MAX_SHOWN]


def load_error(messages: str, sources: ProjectSources, uses: Sequence[VariableUse]) -> FlagError:
    text = " ".join(LOG_LINE.sub(lambda line: "" if line[1] == "warning" else line[2], messages).split())
    if re.search(r"unknown (?:shorthand )?flag|Usage:|No such command", text):
        return FlagError("This version of Docker Compose is too old", "compose-file", suggestion=INSTALL)
    mask = SecretMask(uses, sources, {})
    if known := next(_known_causes(text, sources, uses), None):
        return known
    error = _by_message(text, sources, mask)
    return invisible_cause(error, [source.file for source in sources.documents]) or error


def _known_causes(text: str, sources: ProjectSources, uses: Sequence[VariableUse]) -> Iterator[FlagError]:
    """Yields errors for the causes that can be recognized in Compose's error message ``text``, such as a missing file.

    The errors do not repeat Compose's message, because it may contain a secret.
    """
    if re.search(r"unexpected character|unterminated quoted|key cannot contain|failed to (?:read|load)", text):
        yield from filter(None, (file.syntax_error() for file in sources.env_files.values() if file.path in text))
        yield from filter(None, (file.syntax_error() for file in sources.env_files.values()))
    if required := re.search(r"required variable (\w+) is missing", text):
        yield from _required(required[1], sources, uses)
    if re.search(r"invalid interpolation format|Invalid template", text):
        yield from _bad_dollars(sources)
    if re.search(r"no such file|not found|is a directory|permission denied|not a file|Couldn't find", text, re.I):
        yield from (error for path, error in sources.missing.items() if path in text)
    for source in sources.documents:
        if "already defined" in text:
            yield from _repeated_keys(source)
        for name, (other, base) in source.bases.items():
            if base not in other.services and base in text:
                position = source.file.position(member(source.services[name][1], "extends") or source.root)
                fix = did_you_mean(base, set(other.services) - {name}) or "specify an existing service"
                yield file_error(f"{name} extends {base}, which is not a service of that file", fix, position)
            elif "ircular" in text and name in text:
                position = source.file.position(member(source.services[name][1], "extends") or source.root)
                yield file_error(f"{name} extends itself", "remove one of these extends", position)
    if sources.missing and re.search(r"no such file|not found|is a directory|permission denied", text):
        yield next(iter(sources.missing.values()))


def _required(name: str, sources: ProjectSources, uses: Sequence[VariableUse]) -> Iterator[FlagError]:
    fix = f"set {name} in .env or in the shell"
    for use in uses:
        for inner in use.nested():
            if inner.name == name and inner.operator.endswith("?"):
                state = "empty" if name in use.source.scope.estimates else "not set"
                reason = f": {redacted_text(inner.argument)[:_MAX_SHOWN]}" if inner.argument else ""
                yield file_error(f"{name} is required, but {state}{reason}", fix, use.position)
    for file, entry in env_entries(list(sources.env_files.values())):
        if any(inner.name == name and inner.operator.endswith("?") for inner in nested_substitutions(entry.text)):
            yield FlagError(
                f"{name} is required, but has no value", "env-file", suggestion=fix, file=file.at(entry.line)
            )


def _has_bad_dollar(text: str) -> bool:
    return text.replace("$$", "").count("${") > sum(
        bool(use.operator) or use.end - use.start > len(use.name) + 1 for use in nested_substitutions(text)
    )


def _bad_dollars(sources: ProjectSources) -> Iterator[FlagError]:
    problem = "has a ${ that does not start a valid variable"
    for file, entry in env_entries(list(sources.env_files.values())):
        if not entry.is_literal and _has_bad_dollar(entry.text):
            fix = "write ${NAME}, or put the value in single quotes"
            yield FlagError(
                f"The value of {entry.name} {problem}", "env-file", suggestion=fix, file=file.at(entry.line)
            )
    for source in sources.documents:
        for _, node in source.values:
            if _has_bad_dollar(text_of(node)):
                fix = "write ${NAME} or ${NAME:-default}, or $$ for a literal $"
                yield file_error(f"This value {problem}", fix, source.file.position(node))


def _repeated_keys(source: YamlSource) -> Iterator[FlagError]:
    for _, node in source.values:
        lines: dict[str, int] = {}
        for key, _ in node.value if isinstance(node, yaml.MappingNode) else ():
            name = text_of(key)
            if name in lines:
                fix = "write <<: [*first, *second]" if name == "<<" else "merge the two, or remove one"
                yield file_error(f"{name} is already defined on line {lines[name]}", fix, source.file.position(key))
            lines[name] = key.start_mark.line + 1


def _by_message(text: str, sources: ProjectSources, mask: SecretMask) -> FlagError:
    named = [source for source in sources.documents if f"{source.file.path}:" in text]
    text = re.sub(
        r"^(?:validating .*?: |failed to parse .*?: |decoding failed .*?: |\d+ error\(s\) decoding: \* )+", "", text
    )
    dotted = match[0] if (match := _PATH.search(text)) else ""
    text = text.replace(f"{dotted} {dotted} ", f"{dotted} ").replace("a array", "a list")
    text = re.sub(
        r"^error (?:while interpolating|decoding) |failed to cast to expected type: (?:strconv\.\w+: )?", "", text
    )
    unknown = _UNKNOWN.search(text)
    key = (unknown[1] or unknown[2]) if unknown else ""
    places = list(_at_path(f"{dotted}.{key}" if dotted and key else dotted or key, named or sources.documents))
    if not dotted and not key:
        places = list(_by_value(text, sources.documents))
    elif len(places) > 1:  # Compose may give no index, or an index in the merged list
        places = [place for place in places if _is_quoted(place, text)] or places
    source, path, node = places[0] if places else (None, (), None)
    position = KeyLocator([source])(*path) if source else sources.remote
    if unknown:
        parent = [step for step in path[:-1] if isinstance(step, str)]
        section = parent[0] if len(parent) == 2 else next((step for step in reversed(parent) if step in _KEYS), "")
        near = closest(key, set(_KEYS.get(section, "").split()) - {key})
        fix = f"did you mean {near}?" if near else "remove it, correct its indentation, or start its name with x-"
        if not parent and member(node, "image") is not None:
            fix = 'put the services under a top-level "services:" key'
        if len(parent) == 1:
            fix = "use only letters, digits, _, . and - in a name"
        shown = redacted_text(key, is_argument=True)
        return file_error(f"{shown} is not a valid key in {dotted or 'a Compose file'}", fix, position)
    cause = text.replace(dotted, "").lower()
    fix = next((fix for word, fix in _FIXES.items() if re.search(rf"(?<!im)(?<!sup){word}", cause)), "")
    if wanted := _TYPE.search(text):
        kind = (
            re.sub(r"must be an? |got \w+, want ", "", wanted[0]).replace("array", "list").replace("object", "mapping")
        )
        fix = (
            "put the value in quotes"
            if "string" in kind and "list" not in kind and "mapping" not in kind
            else f"write it as {'an' if kind[0] == 'i' else 'a'} {kind}"
        )
    if "unexpected type map" in text:
        fix = "put the entry in quotes, or write NAME=value without a colon and a space"
        text = f"{dotted} has a mapping where text is expected"
    if source and (
        unset := [
            u.name for u in substitutions(text_of(node)) if u.is_missing(source.scope.estimates) and not u.operator
        ]
    ):
        fix = f"set {unset[0]} in .env or in the shell: it is not set, and becomes empty"
    message = redacted_text(mask.text(re.sub(r"map\[.*\]", "a mapping", text)))
    if len(message) > _MAX_SHOWN:
        message = f"{message[:_MAX_SHOWN]}…"
    if not places and sources.remote:
        fix = "check the address, or download the file and include the copy"
    return file_error(
        message, fix or ("correct this value" if places else "run docker compose config for details"), position
    )


_Place = tuple[YamlSource, KeyPath, yaml.Node]


def _at_path(dotted: str, documents: Sequence[YamlSource]) -> Iterator[_Place]:
    """Yields the YAML values at a path from a Compose error message, such as ``services[web].ports.[]``.

    If no file has that path, yields the values at its closest existing parent.
    """
    wanted = re.sub(r"\.?\[([^\]]*)\]", lambda index: f".{index[1] or '*'}", dotted).rstrip(".,")
    for index, entry in nearest([source.root for source in documents], wanted):
        yield documents[index], entry.path, entry.value


def _is_quoted(place: _Place, text: str) -> bool:
    value = estimated(text_of(place[2]), place[0].scope.estimates)
    return bool(value) and value in text


def _by_value(text: str, documents: Sequence[YamlSource]) -> Iterator[_Place]:
    """Searches the Compose files for the value that the error message ``text`` quotes, and yields each match.

    Used for messages that do not name a key, such as ``invalid containerPort: 8o``.
    """
    word = text.rpartition(": ")[2].strip("\"'")
    is_port = re.search(r"port|proto|IP address", text, re.IGNORECASE) is not None
    for source in reversed(documents):
        for path, node in source.values:
            if path[:1] != ("services",) or not isinstance(node, yaml.ScalarNode):
                continue
            value = estimated(text_of(node), source.scope.estimates)
            if is_port and path[2:3] == ("ports",):
                if value and (
                    word in re.split("[:/]", value) or value in text or all(p in text for p in value.split(":"))
                ):
                    yield source, path, node
            elif not is_port and len(value) > 2 and (value == word or f" {value}:" in text or f'"{value}"' in text):
                yield source, path, node

"""Stops ``docker compose config`` from rejecting or altering values that are valid for ``docker stack deploy``.

For example, Compose cuts a ``command`` off at a shell operator. The function ``escaped()`` protects such values before
Compose reads the file. The function ``restore()`` undoes the escaping in Compose's output. It also evens out
differences between Compose versions.
"""

from __future__ import annotations

import json
import posixpath
import re
from collections.abc import Iterator, Sequence
from typing import Any

import yaml

from backends.change.cli.file_types import RESOURCES
from backends.change.cli.flag_error import BadCommand, BadValue
from backends.change.cli.words import command_words
from backends.change.compose.locator import KeyLocator
from backends.change.compose.sources import YamlSource
from backends.change.stack.compose_file import file_error
from backends.change.stack.interpolation import estimated
from backends.change.stack.yaml_tree import entries, member, members, text_of

_MARK = "dnet-tui-verbatim."
_COMMAND = "dnet-tui-command."
_LINE_END = re.compile("\r\n|[\r\n\x85\u2028\u2029]")
#: Compose truncates or rejects a command that contains a shell operator. ``$`` is included because a variable's value
#: may contain an operator.
_SPLIT_DIFFERS = re.compile(r"[;&|<>()`#$\\]")
#: Mappings with arbitrary keys, in which Compose would mistake a key that starts with ``x-`` for an extension.
_FREE_MAPPINGS = ("environment", "labels", "options", "driver_opts")
#: Compose would convert an unquoted date into a timestamp.
_DATE = re.compile(r"\d{4}-\d\d?-\d\d?(?:[Tt ].*)?")
#: Matches the YAML anchor and tag that may precede a value.
_PROPERTIES = re.compile(r"(?>(?:(?:&\S++|!override|!reset)\s++)*)")
#: Only the schema of ``docker stack deploy`` has this key.
_STACK_ONLY = "cgroupns_mode"


def escaped(text: str, documents: Sequence[YamlSource]) -> str:
    """Escapes values in a Compose file's text, so that ``docker compose config`` does not reject or alter them.

    Line numbers are preserved, so that Compose's error messages still match the original file.
    """
    starts = [0, *(end.end() for end in _LINE_END.finditer(text)), len(text)]
    edits = {
        (starts[node.start_mark.line] + node.start_mark.column, starts[node.end_mark.line] + node.end_mark.column): new
        for source in documents
        for node, new in _escapes(source)
    }
    parts, done = [], 0
    for (first, end), new in sorted(edits.items()):
        start = properties.end() if (properties := _PROPERTIES.match(text, first, end)) else first
        parts += [text[done:start], new, "\n" * len(_LINE_END.findall(text, start, end))]
        done = end
    return "".join([*parts, text[done:]])


def _escapes(source: YamlSource) -> Iterator[tuple[yaml.Node, str]]:
    commands: set[yaml.Node] = set()
    others: set[yaml.Node] = set()
    for path, node in source.values:
        if not path or path[0] not in ("services", *RESOURCES):
            continue
        key, text = path[2] if len(path) == 3 and path[0] == "services" else "", text_of(node)
        if key in ("command", "entrypoint") and _SPLIT_DIFFERS.search(text):
            commands.add(node)
            continue
        others.add(node)
        if len(path) == 2 and (pair := members(node).get(_STACK_ONLY)):
            yield pair[0], f"x-{_STACK_ONLY}"
        elif key == "container_name" and text:
            yield node, _quoted(_MARK + text)
        elif _DATE.fullmatch(text):
            yield node, _quoted(text)
        elif len(path) > 2 and path[-1] in _FREE_MAPPINGS:
            for name in [pair[0] for pair in members(node).values()] or entries(node):
                if text_of(name).startswith("x-"):
                    yield name, _quoted(_MARK + name.value)
    # A command is escaped by wrapping it in a list. Skip it if another kind of key shares it via a YAML alias.
    yield from ((node, f"[{_quoted(_COMMAND + node.value)}]") for node in commands - others)


def _quoted(text: str) -> str:
    return re.sub(
        "[\x7f-\x9f\u2028\u2029]", lambda match: f"\\u{ord(match[0]):04x}", json.dumps(text, ensure_ascii=False)
    )


def unescaped(text: str) -> str:
    """Removes the prefix ``dnet-tui-verbatim.`` from names in the output or messages of ``docker compose config``.

    The function ``escaped()`` adds this prefix to protect names that Compose would reject or alter.
    """
    return text.replace(_MARK, "")


def restore(model: dict[str, Any], written: KeyLocator) -> None:
    """Undoes the changes that ``docker compose config`` made to a Compose project, to match ``docker stack deploy``.

    ``model`` is Compose's parsed output, and is edited in place. For example, escaped commands are split into
    arguments, port ranges are expanded, and ``extra_hosts`` gets its original order back.

    The ``written`` argument gives access to the values in the original files.
    """
    for key in [key for key in model if key.startswith("x-")]:
        del model[key]
    for name, volume in model.get("volumes", {}).items():
        for place in written.places("volumes", name, "x-cluster-spec")[:1]:
            volume["x-cluster-spec"] = _plain(place.value, place.source)
    for name, service in model["services"].items():
        for key in ("command", "entrypoint"):
            words = service.get(key)
            if words is None:
                service.pop(key, None)
            elif len(words) == 1 and words[0].startswith(_COMMAND):
                try:
                    service[key] = command_words(words[0].removeprefix(_COMMAND))
                except BadValue:
                    message, fix = f"The {key} of {name} has an unclosed quote", "close it, or write a list"
                    position = written("services", name, key)
                    raise BadCommand(file_error(message, fix, position)) from None
        for place in written.places("services", name, _STACK_ONLY)[:1]:
            service[_STACK_ONLY] = _plain(place.value, place.source)
        _restore_targets(name, service, written)
        if "ports" in service:
            service["ports"] = [single for port in service["ports"] for single in _single_ports(port)]
        for reference in (*service.get("secrets", ()), *service.get("configs", ())):
            if isinstance(reference.get("mode"), str):
                reference["mode"] = int(reference["mode"], 8)
        for resource, limit in service.get("ulimits", {}).items():
            if isinstance(limit, dict):  # Compose omits zeros
                service["ulimits"][resource] = {"soft": 0, "hard": 0} | limit
        if len(hosts := service.get("extra_hosts", ())) > 1:  # Compose sorts them
            order = [re.split("[=:]", host)[0] for host in written.names("services", name, "extra_hosts")]
            ranks = {host: rank for rank, host in reversed(list(enumerate(order)))}
            service["extra_hosts"] = sorted(hosts, key=lambda host: ranks.get(re.split("[=:]", host)[0], len(order)))


def _restore_targets(name: str, service: dict[str, Any], written: KeyLocator) -> None:
    """Resets the ``target`` of a service's secrets, configs and mounts to what the Compose file says.

    ``docker compose config`` adds a default target to secrets and configs, and strips the trailing slash from mount
    targets.
    """
    for kind, folder in (("secrets", "/run/secrets"), ("configs", "")):
        for index, reference in enumerate(service.get(kind, ())):
            is_default = reference.get("target") == f"{folder}/{reference.get('source')}"
            if is_default and not written.places("services", name, kind, index, "target"):
                del reference["target"]
    mounts = {mount.get("target"): mount for mount in service.get("volumes", ())}
    for place in written.places("services", name, "volumes"):
        for entry in entries(place.value):
            text = estimated(text_of(member(entry, "target") or entry), place.source.scope.estimates)
            for target in (text, *text.split(":")[1:]):
                if mount := mounts.pop(posixpath.normpath(target), None):
                    mount["target"] = target


def _plain(node: yaml.Node, source: YamlSource) -> Any:
    """Converts a YAML node to dicts, lists, strings and ``None``, with variables substituted.

    Used for keys that ``docker compose config`` omits from its output.
    """
    if isinstance(node, yaml.MappingNode):
        return {name: _plain(value, source) for name, (_, value) in members(node).items()}
    if isinstance(node, yaml.SequenceNode):
        return [_plain(item, source) for item in node.value]
    return None if node.tag == "null" else estimated(text_of(node), source.scope.estimates)


def _single_ports(port: dict[str, Any]) -> list[dict[str, Any]]:
    """Expands a port mapping with a published range, such as ``8000-8002:80``, into one mapping per port.

    ``docker stack deploy`` publishes every port of the range, whereas Compose picks one free port.
    """
    ports = re.fullmatch(r"(\d{1,5})-(\d{1,5})", str(port.get("published", "")))
    numbers = range(int(ports[1]), int(ports[2]) + 1) if ports else ()
    return [{**port, "published": str(number)} for number in numbers] or [port]

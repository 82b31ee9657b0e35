"""Keeps the meaning that a file has for ``docker stack deploy`` where Compose would refuse or change it.

Some values are disguised before Compose reads the file. ``restore`` undoes that, and evens out Compose's versions.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from typing import Any

import yaml

from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.compose.locator import KeyLocator
from backends.change.compose.nodes import members, text_of
from backends.change.compose.sources import YamlSource

_MARK = "dnet-tui-verbatim."
_LINE_END = re.compile("\r\n|[\r\n\x85\u2028\u2029]")
#: Compose cuts a command off at a shell operator, or refuses it. A variable may contain one.
_SPLIT_DIFFERS = re.compile(r"[;&|<>()`#$\\]")
_WORD = re.compile(
    r"""#[^\n]*+|(?P<word>(?>(?:'[^']*+'|"(?>(?:[^"\\]|\\.)*)"|\\.|[^ \t\r\n'"\\])+))|(?P<open>['"\\])""", re.S
)
_QUOTING = re.compile(r"""'([^']*+)'|"((?>(?:[^"\\]|\\.)*))"|\\(.)""", re.DOTALL)


def disguised(text: str, documents: Sequence[YamlSource]) -> str:
    """Returns the text of a file as Compose must see it. Every key stays on its line."""
    starts = [0, *(end.end() for end in _LINE_END.finditer(text)), len(text)]
    edits = {
        (starts[node.start_mark.line] + node.start_mark.column, starts[node.end_mark.line] + node.end_mark.column): new
        for source in documents
        for node, new in _disguises(source)
    }
    parts, done = [], 0
    for (start, end), new in sorted(edits.items()):
        if not text.startswith(("&", "!"), start) or re.match(r"!override\s++[^&]", text[start:end]):
            tag = "!override " if text.startswith("!", start) else ""
            parts += [text[done:start], tag, new, "\n" * len(_LINE_END.findall(text, start, end))]
            done = end
    return "".join([*parts, text[done:]])


def _disguises(source: YamlSource) -> Iterator[tuple[yaml.Node, str]]:
    for _, service in source.services.values():
        for key, (_, node) in members(service).items():
            if key in ("command", "entrypoint") and _SPLIT_DIFFERS.search(text_of(node)):
                yield node, f"[{_quoted(_MARK + node.value)}]"
            elif key == "container_name" and text_of(node):
                yield node, _quoted(_MARK + node.value)


def _quoted(text: str) -> str:
    return re.sub(
        "[\x7f-\x9f\u2028\u2029]", lambda found: f"\\u{ord(found[0]):04x}", json.dumps(text, ensure_ascii=False)
    )


def restore(model: dict[str, Any], written: KeyLocator) -> None:
    """Changes Compose's output in place."""
    for key in [key for key in model if key.startswith("x-")]:
        del model[key]
    for name, service in model["services"].items():
        for key in ("command", "entrypoint"):
            words = service.get(key)
            if words is None:
                service.pop(key, None)
            elif len(words) == 1 and words[0].startswith(_MARK):
                try:
                    service[key] = list(_split(words[0].removeprefix(_MARK)))
                except ValueError:
                    message, fix = f"The {key} of {name} has an unclosed quote", "close it, or write a list"
                    position = written("services", name, key)
                    raise BadCommand(FlagError(message, "compose-file", suggestion=fix, file=position)) from None
        if "container_name" in service:
            service["container_name"] = service["container_name"].removeprefix(_MARK)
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


def _split(command: str) -> Iterator[str]:
    """Splits a command into words as the docker CLI does."""
    for found in _WORD.finditer(command):
        if found["open"]:
            raise ValueError
        if found["word"]:
            yield _QUOTING.sub(lambda q: q[1] or q[3] or re.sub(r"(?s)\\(.)", r"\1", q[2] or ""), found["word"])


def _single_ports(port: dict[str, Any]) -> list[dict[str, Any]]:
    """For ``8000-8002:80``, Compose publishes one free port of the range, and a stack all of them."""
    ports = re.fullmatch(r"(\d{1,5})-(\d{1,5})", str(port.get("published", "")))
    numbers = range(int(ports[1]), int(ports[2]) + 1) if ports else ()
    return [{**port, "published": str(number)} for number in numbers] or [port]

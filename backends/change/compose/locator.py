"""Finds the file and line that a setting of a merged Compose project comes from."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import yaml

from backends.change.cli.flag_error import FilePosition
from backends.change.compose.sources import YamlSource
from backends.change.stack.interpolation import estimated
from backends.change.stack.yaml_tree import KeyPath, members, text_of, walk

_WORD = re.compile(r"[^\s:=]+")
_RANGE = re.compile(r"(\d{1,5})(?:-(\d{1,5}))?(?:/(?:tcp|udp|sctp))?")
#: Lists that a later file replaces instead of extending.
_REPLACED = ("command", "entrypoint", "test")


class Written(NamedTuple):
    """One occurrence of a key or list entry in a Compose file, with its YAML nodes."""

    source: YamlSource
    key: yaml.Node
    value: yaml.Node

    @property
    def position(self) -> FilePosition:
        return self.source.file.position(self.key)


class KeyLocator:
    """Finds the file and line where a key, such as ``services.web.image``, is set in a project's Compose files.

    Results are computed on demand and cached.
    """

    def __init__(self, layers: Sequence[YamlSource], model: Mapping[str, Any] | None = None) -> None:
        self._model = model or {}
        self._places: dict[KeyPath, list[Written]] = {(): [Written(s, s.root, s.root) for s in reversed(layers)]}
        self._members: dict[yaml.Node, dict[str, tuple[yaml.Node, yaml.Node]]] = {}

    def __call__(self, *path: str | int) -> FilePosition | None:
        for length in range(len(path), 0, -1):
            if places := self.places(*path[:length]):
                return places[0].position
        return None

    def places(self, *path: str | int) -> list[Written]:
        """Returns every occurrence of the key at ``path`` in the Compose files, highest precedence first.

        Occurrences that a later file discards with ``!reset`` or ``!override`` are omitted.
        """
        if path not in self._places:
            parents, step = self.places(*path[:-1]), path[-1]
            places = self._entry(parents, path, step) if isinstance(step, int) else self._named(parents, step)
            if len(path) == 2 and path[0] == "services":
                places = (base for place in places for base in _with_bases(place, str(step)))
            self._places[path] = list(_until_replaced(places))
        return self._places[path]

    def names(self, *path: str | int) -> list[str]:
        """Returns the names listed under the key ``path`` in all Compose files: a mapping's keys or a list's items.

        For example, ``names("services")`` returns all service names.
        """
        nodes = [place.value for place in reversed(self.places(*path))]
        texts = [text_of(item) for node in nodes if isinstance(node, yaml.SequenceNode) for item in node.value]
        keys = [name for node in nodes for name in members(node) if self.places(*path, name)]
        return list(dict.fromkeys([*keys, *texts]))

    def _named(self, parents: Sequence[Written], name: str) -> Iterator[Written]:
        for source, _, node in parents:
            if isinstance(node, yaml.SequenceNode):
                for item in reversed(node.value):
                    text = estimated(text_of(item), source.scope.estimates)
                    if text == name or text.startswith((f"{name}=", f"{name}:")):
                        yield Written(source, item, item)
                continue
            if node not in self._members:
                self._members[node] = members(node)
            if pair := self._members[node].get(name):
                yield Written(source, *pair)

    def _entry(self, parents: Sequence[Written], path: KeyPath, index: int) -> Iterator[Written]:
        """Finds where a list item of Compose's merged output is written in the Compose files, and yields that entry.

        ``index`` is the item's position in the merged list. Its position in a file may differ, because Compose merges,
        expands and sorts lists. The entry is therefore found by comparing content.
        """
        is_replaced = len(path) > 1 and path[-2] in _REPLACED
        written = [place for parent in reversed(parents[:1] if is_replaced else parents) for place in _items(parent)]
        value: Any = self._model
        try:
            for step in path:
                value = value[step]
        except LookupError, TypeError:
            value = None
        if value is None or is_replaced or not written:
            yield from written[index : index + 1]
            return
        wanted = set(_words(value))
        scores = [(_similarity(place, wanted), number == index, number) for number, place in enumerate(written)]
        if len(parents) > 1:  # if entries match equally well, prefer the one in the later file
            scores = [(similarity, similarity == 0 and is_same, number) for similarity, is_same, number in scores]
        yield written[max(scores)[2]]


def _items(parent: Written) -> list[Written]:
    if isinstance(parent.value, yaml.SequenceNode):
        return [Written(parent.source, item, item) for item in parent.value.value]
    return [Written(parent.source, *pair) for pair in members(parent.value).values()]


def _words(value: Any) -> Iterator[str]:
    if isinstance(value, dict | list):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _words(item) if key != "type" else ()  # a mount's short syntax has no type
    else:
        yield from _WORD.findall(str(value))


def _similarity(place: Written, wanted: set[str]) -> float:
    """Scores how likely a list entry in a Compose file is to be the source of a value. ``wanted`` holds the value's
    words.

    Each word of the entry that is in ``wanted`` adds 1, and each other word subtracts 0.01.
    """
    texts = [text_of(place.key), *(text_of(node) for _, node in walk(place.value))]
    score = 0.0
    for word in set(_WORD.findall(estimated(" ".join(texts), place.source.scope.estimates))):
        is_wanted = word in wanted or word.rstrip("/") in wanted
        if ports := _RANGE.fullmatch(word):
            numbers = range(int(ports[1]), int(ports[2] or ports[1]) + 1)
            protocol = word.partition("/")[2]
            is_wanted = any(other.isdecimal() and int(other) in numbers for other in wanted)
            score += (0.5 if protocol in wanted else -0.5) if protocol else 0
        score += 1 if is_wanted else -0.01
    return max(score, 0)


def _with_bases(place: Written, name: str) -> Iterator[Written]:
    """Yields the definition of a Compose service, then the definition of each service in its ``extends`` chain."""
    yield place
    source, seen = place.source, {(place.source, name)}
    while (base := source.bases.get(name)) and base not in seen and base[1] in base[0].services:
        seen.add(base)
        source, name = base
        yield Written(source, *source.services[name])


def _until_replaced(places: Iterable[Written]) -> Iterator[Written]:
    for place in places:
        if place.value.tag == "!reset":
            return
        yield place
        if place.value.tag == "!override":
            return

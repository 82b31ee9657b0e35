"""Parses YAML into a tree of nodes with line numbers, and looks up keys and values in it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

import yaml

#: libyaml reads a large file many times faster.
LOADER = yaml.CSafeLoader if yaml.__with_libyaml__ else yaml.SafeLoader
KeyPath = tuple[str | int, ...]


def parse_documents(text: str) -> list[yaml.Node]:
    """Parses YAML text, and returns the root node of each document.

    Unlike ``yaml.compose_all``, it allows an anchor to be redefined, and it does not infer tags such as ``int``. A
    node's tag is the one written in the text, ``null`` for a null value, or empty.
    """
    documents: list[yaml.Node] = []
    parents: list[yaml.Node] = []
    anchors: dict[str | None, yaml.Node] = {}
    for event in yaml.parse(text, LOADER):
        node: yaml.Node
        # The type stubs declare a separate, incompatible type for libyaml's marks.
        start: Any = event.start_mark
        end: Any = event.end_mark
        if isinstance(event, yaml.ScalarEvent):
            is_null = not event.style and event.value in ("", "~", "null", "Null", "NULL")
            tag = event.tag or ("null" if is_null else "")
            node = anchors[event.anchor] = yaml.ScalarNode(tag, event.value, start, end)
        elif isinstance(event, yaml.CollectionStartEvent):
            kind = yaml.MappingNode if isinstance(event, yaml.MappingStartEvent) else yaml.SequenceNode
            anchors[event.anchor] = kind(event.tag or "", [], start, end)
            parents.append(anchors[event.anchor])
            continue
        elif isinstance(event, yaml.CollectionEndEvent):
            node = parents.pop()
            if isinstance(node, yaml.MappingNode):
                node.value = list(zip(node.value[::2], node.value[1::2], strict=True))
        elif isinstance(event, yaml.AliasEvent):
            if event.anchor not in anchors:
                raise yaml.MarkedYAMLError(problem="found undefined alias", problem_mark=start)
            node = anchors[event.anchor]
        else:
            continue
        (parents[-1].value if parents else documents).append(node)
    return documents


def members(node: yaml.Node | None) -> dict[str, tuple[yaml.Node, yaml.Node]]:
    """Returns the entries of a YAML mapping as ``{name: (key node, value node)}``; empty if ``node`` is not a mapping.

    Entries inherited through a merge key (``<<``) are included, unless the mapping overrides them.
    """
    if not isinstance(node, yaml.MappingNode):
        return {}
    pairs = {key.value: (key, value) for key, value in node.value if isinstance(key.value, str)}
    if pairs.pop("<<", None):
        for source in (source for key, value in node.value if key.value == "<<" for source in entries(value)):
            pairs |= {name: pair for name, pair in members(source).items() if name not in pairs}
    return pairs


def member(node: yaml.Node | None, name: str) -> yaml.Node | None:
    pair = members(node).get(name)
    return pair[1] if pair else None


def entries(node: yaml.Node | None) -> list[yaml.Node]:
    """Returns the items of a YAML list. Any other value is treated as a one-item list, except that null and ``!reset``
    give an empty list.
    """
    if node is None or node.tag in ("null", "!reset"):
        return []
    return list(node.value) if isinstance(node, yaml.SequenceNode) else [node]


def text_of(node: yaml.Node | None) -> str:
    return str(node.value) if isinstance(node, yaml.ScalarNode) and node.tag != "null" else ""


def walk(node: yaml.Node | None, path: KeyPath = (), *, keys: bool = False) -> Iterator[tuple[KeyPath, yaml.Node]]:
    """Yields ``(path, node)`` for a YAML node and, recursively, for every value in it.

    With ``keys``, the key nodes of mappings are yielded too, each before its value.
    """
    if node is not None:
        yield path, node
    if isinstance(node, yaml.SequenceNode):
        for index, item in enumerate(node.value):
            yield from walk(item, (*path, index), keys=keys)
    elif isinstance(node, yaml.MappingNode):
        for name, (key, value) in members(node).items():
            if keys:
                yield (*path, name), key
            yield from walk(value, (*path, name), keys=keys)


def scalars(node: yaml.Node | None) -> Iterator[yaml.ScalarNode]:
    return (each for _, each in walk(node, keys=True) if isinstance(each, yaml.ScalarNode))


class YamlEntry(NamedTuple):
    path: KeyPath
    key: yaml.Node
    """For a list item, the item itself."""
    value: yaml.Node


def find(node: yaml.Node | None, dotted: str, fold: Callable[[str], str] = str) -> Iterator[YamlEntry]:
    """Yields the entries at a path from an error message, such as ``services.*.ports.0``.

    ``*`` matches any key or index, and keys may contain dots. Names are compared after applying ``fold``.
    """
    dotted = fold(dotted)
    children = [YamlEntry((name,), *pair) for name, pair in members(node).items()]
    if isinstance(node, yaml.SequenceNode):
        children = [YamlEntry((index,), item, item) for index, item in enumerate(node.value)]
    for child in children if dotted else ():
        name = "*" if dotted.partition(".")[0] == "*" else fold(str(child.path[0]))
        if dotted == name:
            yield child
        elif dotted.startswith(f"{name}."):
            for entry in find(child.value, dotted[len(name) + 1 :], fold):
                yield entry._replace(path=child.path + entry.path)


def entry_at(root: yaml.Node | None, dotted: str) -> YamlEntry | None:
    return next(find(root, dotted), None)


def nearest(roots: Sequence[yaml.Node | None], dotted: str) -> list[tuple[int, YamlEntry]]:
    """Returns the entries at a path, or else at its closest existing parent, each with the index of its root.

    Later roots come first, because they override earlier ones.
    """
    places: list[tuple[int, YamlEntry]] = []
    while dotted and not places:
        places = [(index, entry) for index in reversed(range(len(roots))) for entry in find(roots[index], dotted)]
        dotted = dotted.rpartition(".")[0]
    return places

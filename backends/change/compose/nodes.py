"""Parses YAML into nodes with positions, as leniently as Compose does."""

from __future__ import annotations

from collections.abc import Iterator

import yaml

from backends.change.stack.compose_file import LOADER

KeyPath = tuple[str | int, ...]


def parse_documents(text: str) -> list[yaml.Node]:
    """Unlike ``yaml.compose_all``, allows an anchor to be redefined. Only explicit tags are kept."""
    documents: list[yaml.Node] = []
    parents: list[yaml.Node] = []
    anchors: dict[str | None, yaml.Node] = {}
    for event in yaml.parse(text, LOADER):
        node: yaml.Node
        if isinstance(event, yaml.ScalarEvent):
            is_null = not event.style and event.value in ("", "~", "null", "Null", "NULL")
            tag = event.tag or ("null" if is_null else "")
            node = anchors[event.anchor] = yaml.ScalarNode(tag, event.value, event.start_mark, event.end_mark)
        elif isinstance(event, yaml.CollectionStartEvent):
            kind = yaml.MappingNode if isinstance(event, yaml.MappingStartEvent) else yaml.SequenceNode
            anchors[event.anchor] = kind(event.tag or "", [], event.start_mark, event.end_mark)
            parents.append(anchors[event.anchor])
            continue
        elif isinstance(event, yaml.CollectionEndEvent):
            node = parents.pop()
            if isinstance(node, yaml.MappingNode):
                node.value = list(zip(node.value[::2], node.value[1::2], strict=True))
        elif isinstance(event, yaml.AliasEvent):
            if event.anchor not in anchors:
                raise yaml.MarkedYAMLError(problem="found undefined alias", problem_mark=event.start_mark)
            node = anchors[event.anchor]
        else:
            continue
        (parents[-1].value if parents else documents).append(node)
    return documents


def members(node: yaml.Node | None) -> dict[str, tuple[yaml.Node, yaml.Node]]:
    """Returns the key and the value of each member of a mapping, including those from merge keys."""
    if not isinstance(node, yaml.MappingNode):
        return {}
    found = {key.value: (key, value) for key, value in node.value if isinstance(key.value, str)}
    if merged := found.pop("<<", None):
        for source in entries(merged[1]):
            found |= {name: pair for name, pair in members(source).items() if name not in found}
    return found


def member(node: yaml.Node | None, name: str) -> yaml.Node | None:
    pair = members(node).get(name)
    return pair[1] if pair else None


def entries(node: yaml.Node | None) -> list[yaml.Node]:
    """Returns the items of a list. A single value counts as a list of one."""
    if node is None or node.tag in ("null", "!reset"):
        return []
    return list(node.value) if isinstance(node, yaml.SequenceNode) else [node]


def text_of(node: yaml.Node | None) -> str:
    return str(node.value) if isinstance(node, yaml.ScalarNode) and node.tag != "null" else ""


def walk(node: yaml.Node, path: KeyPath = ()) -> Iterator[tuple[KeyPath, yaml.Node]]:
    """Yields a node and all values below it, each with its path."""
    yield path, node
    if isinstance(node, yaml.SequenceNode):
        for index, item in enumerate(node.value):
            yield from walk(item, (*path, index))
    elif isinstance(node, yaml.MappingNode):
        for name, (_, value) in members(node).items():
            yield from walk(value, (*path, name))

"""Looks up keys and values in a parsed YAML file, whose nodes know their lines."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import yaml


def pairs(node: yaml.Node | None) -> Iterator[tuple[yaml.ScalarNode, yaml.Node]]:
    """Yields a mapping's own (key, value) pairs, then those from YAML merge keys."""
    if not isinstance(node, yaml.MappingNode):
        return
    yield from ((key, value) for key, value in node.value if isinstance(key.value, str) and key.value != "<<")
    for key, value in node.value:
        if key.value == "<<":
            for source in value.value if isinstance(value, yaml.SequenceNode) else [value]:
                yield from pairs(source)


def follow(node: yaml.Node, path: str) -> tuple[yaml.Node, yaml.Node]:
    """Looks up a dotted path, such as ``services.web.image``, and returns the YAML nodes (value, key).

    If only the start of the path exists, returns the deepest entry found. Keys may themselves contain dots.
    """
    key = node
    while path:
        if isinstance(node, yaml.SequenceNode):
            index, _, path = path.partition(".")
            if not index.isdecimal() or int(index) >= len(node.value):
                break
            node = key = node.value[int(index)]
            continue
        fits = [(k, v) for k, v in pairs(node) if path == k.value or path.startswith(f"{k.value}.")]
        if not fits:
            break
        key, node = max(fits, key=lambda pair: len(pair[0].value))
        path = path[len(key.value) + 1 :]
    return node, key


def matching_keys(node: yaml.Node, path: Sequence[str]) -> Iterator[yaml.Node]:
    """Yields the YAML keys below ``node`` that match ``path``, in which ``*`` matches any key.

    Case and underscores are ignored, because docker CLI errors use Go field names: ``StopSignal`` matches
    ``stop_signal``.
    """
    for key, value in pairs(node):
        if path[0] == "*" or key.value.replace("_", "").lower() == path[0].replace("_", "").lower():
            if len(path) == 1:
                yield key
            else:
                yield from matching_keys(value, path[1:])


def scalars(node: yaml.Node | None) -> Iterator[yaml.ScalarNode]:
    return (each for each in all_nodes(node) if isinstance(each, yaml.ScalarNode))


def member(node: yaml.Node | None, name: str) -> yaml.Node | None:
    return next((value for key, value in pairs(node) if key.value == name), None)


def entry_at(root: yaml.Node | None, path: str) -> tuple[yaml.Node, yaml.Node] | None:
    """Like ``follow``, but returns ``None`` unless the whole path exists."""
    if root is None:
        return None
    node, key = follow(root, path)
    parent, _ = follow(root, path.rpartition(".")[0])
    is_named = isinstance(key.value, str) and f".{path}".endswith(f".{key.value}")
    is_item = isinstance(parent, yaml.SequenceNode) and node in parent.value
    return (node, key) if is_named or is_item else None


def all_nodes(node: yaml.Node | None) -> Iterator[yaml.Node]:
    """Yields a node and all keys and values below it, in the order of the file."""
    if node is not None:
        yield node
        for child in () if isinstance(node, yaml.ScalarNode) else node.value:
            for part in child if isinstance(child, tuple) else (child,):
                yield from all_nodes(part)

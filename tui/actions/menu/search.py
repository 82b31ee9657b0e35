"""Finds actions by whole words and their beginnings, and objects by name, published port, address or ID."""

from __future__ import annotations

import heapq
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from operator import itemgetter
from typing import Any

from backends.model import Container, Key, Kind, Node, Service, Snapshot, Task, Value
from tui.actions.keys.keymap import Keymap
from tui.actions.line.context import NAMED
from tui.actions.menu.entries import Distance, MenuEntry, entries_for
from tui.actions.opening import in_its_list
from tui.actions.spec import ActionContext, ActionSpec
from tui.views.details.objects import SHORTEST_ID, bare_id, get, with_names
from tui.views.locations import Location
from tui.views.scope import in_scope

_MAX_OBJECTS, _MAX_COMMANDS = 30, 8
#: Other words for those in the titles of actions, whatever kind of object they are for.
_THESAURUS = {
    "availability": "drain pause activate promote demote maintenance cordon",
    "clean": "prune unused",
    "describe": "inspect details",
    "disk": "prune clean up free space usage",
    "duplicate": "clone",
    "edit": "update change settings",
    "forward": "tunnel",
    "image": "tag version",
    "join": "add new node worker manager",
    "limits": "memory cpu",
    "logs": "tail output",
    "new": "create add run",
    "remove": "delete rm destroy",
    "restart": "redeploy force",
    "revisions": "rollback roll back undo history",
    "roll": "rollback undo revert",
    "scale": "replicas stop start",
    "shell": "exec ssh bash terminal console attach",
    "tasks": "ps",
    "tools": "debug",
    "top": "stats cpu memory load",
    "trace": "test connection connectivity ping curl reach",
    "why": "diagnose error failing problem",
    "yaml": "inspect spec",
}


def find_actions(entries: Sequence[MenuEntry], text: str) -> list[MenuEntry]:
    """Returns the entries that ``text`` is the key of, or names, best first."""
    typed = _words(text)

    def rank(entry: MenuEntry) -> tuple[int, ...]:
        return (
            not _has_key(entry, text),
            entry.distance is Distance.OTHER_LIST,
            entry.action.id == "back",  # the menu is no shortcut for esc
            _words(entry.action.title) != typed and not (entry.action.kinds and [entry.action.verb] == typed),
            entry.distance is Distance.PROGRAM,
            entry.applies is not True,
            entry.distance,
            not _begin(typed, entry.action.title),
            _words(entry.action.title)[: len(typed)] != typed,
            entry.action.rank,
        )

    return sorted((entry for entry in entries if _has_key(entry, text) or _is_named(entry, typed)), key=rank)


def search(
    entries: Sequence[MenuEntry], settings: Sequence[MenuEntry], context: ActionContext, text: str, scope: str = ""
) -> list[MenuEntry]:
    """Returns actions, objects, ``settings``, and last the actions that only their help text matches."""
    actions = find_actions(entries, text)
    found = find_objects(context.snapshot, text) if len(text) > 1 else ()  # one character is a key
    objects = [_go_to(*one, context, scope) for one in found]
    listed, typed = set(map(id, actions)), _words(text)
    described = [entry for entry in entries if id(entry) not in listed and _begin(typed, entry.action.help)]
    # An object's full name outranks a synonym of an action that has nothing to do with the selection.
    results = sorted(
        (*actions, *objects),
        key=lambda e: not (_has_key(e, text) or e.distance < Distance.PROGRAM or _words(e.action.title) == typed),
    )
    return [*results, *find_actions(settings, text), *described]


def find_commands(keymap: Keymap, context: ActionContext, text: str) -> list[MenuEntry]:
    """Returns the entries for an action and a name, such as ``drain w1`` or ``catalog logs``."""
    words = text.split()
    readings = ((words[0], words[1:]), (words[-1], words[:-1])) if words[1:] else ()
    return [
        replace(entry, note=f"{key.kind.value} {name}{_on_node(context.snapshot, key)}")
        for verb, rest in readings
        for name, key, _ in find_objects(context.snapshot, " ".join(rest))[:_MAX_COMMANDS]
        for entry in find_actions(entries_for(key, keymap, context), verb)[:1]
    ]


def _on_node(snapshot: Snapshot, key: Key) -> str:
    node_id = getattr(get(snapshot, key), "node_id", "") if key.kind is not Kind.NODE else ""
    return f" on {snapshot.node_name(node_id)}" if node_id else ""


def _has_key(entry: MenuEntry, text: str) -> bool:
    return entry.key == text or (len(text) == 1 and text in entry.action.keys)


def _is_named(entry: MenuEntry, typed: Sequence[str]) -> bool:
    action = entry.action
    synonyms = [_THESAURUS.get(word, "") for word in _words(action.title) if action.group != "List"]
    text = " ".join((action.title, action.verb, *action.aliases, action.synonyms, *synonyms))
    # The note only narrows a match down, as in "remove volume".
    return any(_begin([word], text) for word in typed) and _begin(typed, f"{text} {entry.note}")


def _words(text: str) -> list[str]:
    return re.findall(r"\w+", text.lower())


def _begin(typed: Sequence[str], text: str) -> bool:
    """Returns whether each of ``typed`` begins a word of ``text``."""
    return bool(typed) and all(one in text.lower() and any(w.startswith(one) for w in _words(text)) for one in typed)


def find_objects(snapshot: Snapshot, text: str) -> list[tuple[str, Key, str]]:
    """Returns (name, key, the port, address or ID that matched instead of the name), best first."""
    text = text.lower().removeprefix("sha256:")
    (first, *others), number = text.split() or [""], text.removeprefix(":")
    is_address, is_id = not others and (text[:1].isdigit() or ":" in text), len(text) >= SHORTEST_ID

    def hits() -> Iterator[tuple[tuple[bool, int, int], str, Any, str]]:
        for order, kind in enumerate(NAMED):
            for name, obj in with_names(snapshot, kind):
                lowered, matched = name.lower(), _address(obj, number) if is_address else ""
                if matched or (first in lowered and (not others or all(map(lowered.__contains__, others)))):
                    yield (number not in (lowered, matched), order, len(name)), name, obj, matched
                elif is_id and text in obj.id and bare_id(obj.id).startswith(text):
                    yield (True, order, len(name)), name, obj, f"ID {text[:12]}"

    return [(name, obj.key, matched) for _, name, obj, matched in heapq.nsmallest(_MAX_OBJECTS, hits(), itemgetter(0))]


def _address(obj: Value, start: str) -> str:
    """Returns the shortest of an object's IP addresses and published ports that begins with ``start``."""
    values: list[str] = []
    # Plain loops, because this runs for every object and typed digit.
    if type(obj) is Task:
        for network in obj.networks:
            values += network.addresses
    elif type(obj) is Container:
        values = [str(port.host_port or "") for port in obj.ports] if obj.ports else []
        for attachment in obj.networks:
            values += attachment.ipv4, attachment.ipv6
    elif type(obj) is Service:
        values = [*(str(port.published or "") for port in obj.ports), *(vip.address for vip in obj.virtual_ips)]
    elif type(obj) is Node:
        values = [obj.address]
    found = [value.partition("/")[0] for value in values if value and value.startswith(start)]
    return min(found, key=len) if found else ""


def _go_to(name: str, key: Key, matched: str, context: ActionContext, scope: str) -> MenuEntry:
    snapshot = context.snapshot
    note = key.kind.value + _on_node(snapshot, key) + (matched and f", {matched}")
    place = in_its_list(snapshot, key) if in_scope(snapshot, key, scope) else Location("describe", (key,))
    action = ActionSpec(id="menu.go", title=name, help=f"Goes to {name}.", run=lambda context: context.ui.go(place))
    return MenuEntry(action, replace(context, targets=(key,)), Distance.OTHER_LIST, note)

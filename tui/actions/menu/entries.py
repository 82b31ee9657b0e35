"""Turns actions into the entries of the action menu."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import IntEnum
from functools import partial

from backends.model import Key, Kind
from backends.util.wording import plural
from tui.actions.handlers import selected
from tui.actions.keys.footer import keeps_place
from tui.actions.keys.help_rows import unshadowed
from tui.actions.keys.keymap import Keymap, availability, is_object_action, shown_in
from tui.actions.keys.names import display
from tui.actions.spec import ActionContext, ActionSpec, Applies, always
from tui.actions.views import list_of
from tui.views.details.objects import short_name
from tui.views.locations import Location
from tui.views.tabs import title

_SECTIONS = ("Page", "Look", "Change", "Edit", "Its service", "Network", "Shell", "Copy", "View")


class Distance(IntEnum):
    """What an entry acts on."""

    SELECTION = 0
    OTHER_OBJECT = 1
    PROGRAM = 2
    OTHER_LIST = 3


@dataclass(frozen=True, slots=True)
class MenuEntry:
    """An action, with the title and keys that it has in the menu, and what it would run on."""

    action: ActionSpec
    context: ActionContext
    distance: Distance
    note: str = ""
    """Shown beside a search result."""

    @property
    def key(self) -> str:
        return display(self.action.keys[0]) if self.action.keys else ""

    def is_same(self, other: MenuEntry) -> bool:
        return len({(one.action.id, one.action.title, one.note, one.context.targets) for one in (self, other)}) == 1

    @property
    def applies(self) -> Applies:
        return availability(self.action, self.context)

    @property
    def section(self) -> str:
        """The heading on the menu's first page; empty if the entry is only found by typing."""
        action = self.action
        if self.distance is not Distance.SELECTION:
            return "Its service" if self.distance is Distance.OTHER_OBJECT and action.footer else ""
        if action.section or action.heading == "Page":
            return action.section or "Page"
        return ("Change" if action.changes else "Look") if action.kinds else "View"


def subject(context: ActionContext) -> str:
    """Names the selection, such as ``service web`` or ``3 services``; empty if there is none."""
    if (key := context.target) is None or key.kind in (Kind.SWARM, Kind.ENGINE):
        return ""
    count = len(context.targets)
    return plural(count, key.kind.value) if count > 1 else f"{key.kind.value} {short_name(context.snapshot, key)}"


def all_entries(
    keymap: Keymap, context: ActionContext, pane: str = "list", modes: Sequence[str] = ()
) -> list[MenuEntry]:
    view, kind = context.location.view, context.target.kind if context.target else None
    actions = keymap.actions_in(view=view, kind=kind, pane=pane)
    keys = {action.id: action.keys for action in unshadowed(keymap, view, actions)}
    here = [replace(a, keys=keys.get(a.id, ())) for a in actions if kind or not a.kinds]
    entries = [entry for action in (*keymap.mode_keys.of(modes), *here) for entry in _entries_of(action, context)]
    entries += _of_service(keymap, context)
    offered = {entry.action.id for entry in entries}
    entries += (entry for a in keymap.actions if a.id not in offered for entry in _in_other_lists(a, context))
    # ``:trace A B`` adds nothing to the selection's own "trace".
    titles = {entry.action.title for entry in entries if entry.key}
    return [
        entry
        for entry in entries
        if entry.key or entry.distance is not Distance.PROGRAM or entry.action.title not in titles
    ]


def first_page(entries: Sequence[MenuEntry]) -> list[list[MenuEntry]]:
    """Returns the sections of the entries that apply, each with its most common actions first."""
    sections: dict[str, list[MenuEntry]] = {name: [] for name in _SECTIONS}
    for entry in sorted(entries, key=lambda entry: (entry.key != "enter", entry.action.rank)):
        action = entry.action
        if not entry.section or action.minor or (action.searching and not entry.context.location.filter):
            continue
        is_repeat = any(e.key == "enter" and e.action.title == action.title for e in sections.get(entry.section, ()))
        if not is_repeat and (entry.applies is True or keeps_place(action, entry.context)):
            sections.setdefault(entry.section, []).append(entry)
    return [section for section in sections.values() if section]


def _entries_of(action: ActionSpec, context: ActionContext) -> Iterator[MenuEntry]:
    if action.id == "palette" or action.id.startswith("move."):
        return
    if action.footer_title and action.leads_footer(context):
        action = replace(action, title=action.footer_title(context))
    is_near = action.kinds or action.section or action.heading == "Page" or (action.views and action.footer)
    distance = Distance.SELECTION if is_near else Distance.PROGRAM
    note = f":{action.verb}" if action.verb else ""
    if action.kinds and context.target:
        note = f"{'edit ' * (action.section == 'Edit')}selected {context.target.kind.value}"
    needs_argument = not (action.kinds or action.keys) and action.arguments[:1] not in ("", "[")
    if action.choices is not None and (needs_argument or action.kinds):
        for at, choice in enumerate(action.choices(context)):
            variant = replace(action, title=f"{action.title} {choice}", keys=() if at else action.keys)
            yield MenuEntry(variant, replace(context, arguments=(choice,)), distance, note)
    elif needs_argument:
        prompting = replace(action, run=lambda _: context.ui.edit_command(f"{action.verb} "))
        yield MenuEntry(prompting, context, distance, note)
    else:
        yield MenuEntry(action, context, distance, note)


def _of_service(keymap: Keymap, context: ActionContext) -> Iterator[MenuEntry]:
    """Yields the changes to the service of the selected task or container."""
    service = context.snapshot.services.get(getattr(selected(context), "service_id", ""))
    if service is None or len(context.targets) > 1:
        return
    for entry in entries_for(service.key, keymap, context):
        if entry.action.changes and Kind.TASK not in entry.action.kinds:
            yield entry


def entries_for(key: Key, keymap: Keymap, context: ActionContext) -> list[MenuEntry]:
    """Returns the actions of an object other than the selected one."""
    context = replace(context, targets=(key,), location=Location(list_of(key.kind)))
    note, actions = subject(context), (action for action in keymap.actions if is_object_action(action, key.kind))
    return [MenuEntry(replace(action, keys=()), context, Distance.OTHER_OBJECT, note) for action in actions]


def _in_other_lists(action: ActionSpec, context: ActionContext) -> Iterator[MenuEntry]:
    """Yields entries that lead to the lists that have ``action``. One that needs no row, such as "new", just runs."""
    if action.heading == "Page" or "enter" in action.keys or not (action.kinds or action.changes):
        return
    lists = dict.fromkeys(list_of(kind) for kind in Kind if kind not in (Kind.SWARM, Kind.ENGINE))
    for view in lists if action.kinds != {Kind.PROJECT} or not context.snapshot.in_swarm else ():
        if shown_in(action, view) and view != context.location.view:
            shown = replace(action, keys=())
            if action.kinds:
                shown = replace(shown, kinds=frozenset(), when=always, run=partial(_lead_to, action))
            there = replace(context, location=Location(view), targets=())
            yield MenuEntry(shown, there, Distance.OTHER_LIST, f"in {title(view)}")


def _lead_to(action: ActionSpec, context: ActionContext) -> None:
    context.ui.go(context.location)
    step = f"press {display(action.keys[0])}" if action.keys else "choose it again"
    context.ui.call("hint", f"{action.title}: select a row, then {step}")

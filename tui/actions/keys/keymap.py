"""Maps keys to actions: presets, user bindings and conflict detection."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import combinations

from msgspec import Struct

from backends.model import Kind
from backends.util.wording import listing
from tui.actions.keys.fallbacks import fallback
from tui.actions.keys.modes import GLOBAL_ACTIONS, MODES, PREFIX, ModeKeys, is_typed, modes_overlap
from tui.actions.keys.names import control_character, display, normalize_key, parse_key
from tui.actions.keys.presets import PRESETS
from tui.actions.replay.refusals import replay_refusal
from tui.actions.spec import ActionContext, ActionSpec, Applies
from tui.actions.views import GROUPED_IDS, LIST_IDS, ROW_KINDS, list_of
from tui.text.spelling import nearest
from tui.views.catalog import VIEWS
from tui.views.details.objects import name_of, why_unlisted
from tui.views.tabs import title

#: Action ID suffixes that name the kind of object rather than the operation.
_NOUNS = frozenset(map(str, Kind))
_PROJECT = frozenset({Kind.PROJECT})
#: Maximum number of kinds listed by name in a hint.
_MAX_KINDS = 4
#: Maximum width of the hint for an unbound key.
_MAX_HINT_WIDTH = 76


class KeyConflict(Struct, frozen=True):
    """A key binding problem: two actions share a key in one view, or a configured key cannot be used."""

    where: str
    """Name of the config setting that causes the conflict or, if both keys are defaults, the second action's ID."""
    text: str


def availability(action: ActionSpec, context: ActionContext, *, check_when: bool = True) -> Applies:
    """Returns ``True`` if an action can run now. Otherwise returns the reason, such as ``this session is read-only``.

    This function enforces read-only mode. It also refuses a single-row action if several rows are marked. The actions
    do not repeat these checks.
    """
    if context.ui.is_replay and (refusal := replay_refusal(action)):
        return refusal
    targets = context.targets if action.kinds else ()
    if action.kinds and not targets:
        return context.no_target_reason
    other = next((target for target in targets if target.kind not in action.kinds), None)
    if other is not None:
        return f"not available for a {other.kind.value}"
    if len(targets) > 1 and not action.multi_target:
        return f"for one {targets[0].kind.value} at a time; {len(targets)} are marked"
    if action.changes and context.ui.readonly:
        return context.ui.readonly if isinstance(context.ui.readonly, str) else "this session is read-only"
    if not check_when:
        return True
    if not action.id.startswith(("data.", "container.files", "why.")):
        for target in targets:
            if problem := why_unlisted(context.snapshot, target):
                return problem
    if len(targets) < 2:
        return action.when(context)
    for target in targets:
        result = action.when(replace(context, targets=(target,)))
        if result is not True:
            name = name_of(context.snapshot, target)
            return result if name in str(result) else f"{name}: {result}"
    return True


def shown_in(action: ActionSpec, view: str) -> bool:
    """Returns whether an action is available on the page named ``view``, such as ``services``.

    If ``action.views`` is set, it must include that name. If ``action.kinds`` is set, the page must list at least one
    of those kinds of object.
    """
    if action.views and view not in action.views:
        return False
    return not action.kinds or view not in ROW_KINDS or bool(action.kinds & ROW_KINDS[view])


def is_object_action(action: ActionSpec, kind: Kind) -> bool:
    """Returns whether the objects of ``kind`` have ``action`` in their own list, and so wherever they are shown."""
    return kind in action.kinds and shown_in(action, list_of(kind)) and not (action.mode or action.needs_page)


class Keymap:
    """Maps keys to actions in each view. Immutable once built.

    The default keys are overridden first by a preset, such as ``lazydocker``, and then by the user's own bindings.
    """

    def __init__(
        self,
        actions: Iterable[ActionSpec],
        overrides: Mapping[str, Sequence[str]] | None = None,
        preset: str = "k9s",
        aliases: Mapping[str, str] | None = None,
        intercepted: frozenset[str] = frozenset(),
    ) -> None:
        """``overrides`` holds the key bindings from the user's configuration file: ``{"logs": ["l", "f7"]}``.

        Invalid or conflicting bindings are ignored and listed in ``self.clashes``. Keys that are ``intercepted``
        before they reach dnet-tui stay bound, but hints prefer others.
        """
        self.intercepted = intercepted
        self.aliases = aliases or {}
        """The user's aliases for the ``:`` prompt, each mapped to the command that it expands to."""
        self.preset = preset if preset in PRESETS else "k9s"
        self.clashes: list[KeyConflict] = []
        self.defaults = tuple(actions)
        """The actions with their default keys."""
        bindings = {**PRESETS[self.preset], **(overrides or {})}
        if preset not in PRESETS:
            self.clashes.append(
                KeyConflict("preset", f"Unknown keymap {preset}; the keymaps are {', '.join(PRESETS)}.")
            )
        bound, conflicts = _apply_bindings(self.defaults, bindings)
        self.actions = tuple(_with_keys_last(action, intercepted) for action in bound)
        self.clashes += conflicts
        self._by_id = {action.id: action for action in self.actions}
        self._bound = {normalize_key(key) for action in self.actions for key in action.keys}
        self._views: dict[str, dict[str, list[ActionSpec]]] = {}
        self._actions: dict[tuple[str, Kind | None, str], tuple[ActionSpec, ...]] = {}
        self.mode_keys = ModeKeys(self.actions)
        """Key bindings of pages such as forms, which take precedence over the application's keys."""
        self._global_keys = {
            normalize_key(key) for a in self.actions if a.id in GLOBAL_ACTIONS for key in a.keys if not is_typed(key)
        }
        prefix = self.by_id(PREFIX)
        self._prefix_key = prefix.keys[0] if prefix is not None and prefix.keys else "ctrl+right_square_bracket"
        self.prefix, self.prefix_label = control_character(self._prefix_key), display(self._prefix_key)
        """The control character that switches from a shell back to dnet-tui, and its display name, such as ``^]``.

        If the user has unbound that key, the default is used, so that a shell can always be left.
        """

    @property
    def dock_key(self) -> str:
        """The shortcut that focuses the shell and log panes (the dock), as shown in hints, such as ``^]``.

        If there is no such shortcut, the value is the equivalent command, ``:dock``.
        """
        return self.key(PREFIX) or ":dock"

    def meaning(self, key: str) -> str:
        """Returns the key that ``key`` acts as: itself if it is bound, or else its ``fallback``."""
        return key if key in self._bound else fallback(key)

    def is_prefix(self, key: str) -> bool:
        return normalize_key(key) == self._prefix_key

    def is_global(self, key: str) -> bool:
        """Returns whether ``key`` is a shortcut that works everywhere, even while the user types in a text field."""
        return normalize_key(key) in self._global_keys

    def is_bound_to(self, key: str, action_id: str) -> bool:
        """Returns whether a key is bound to an action. ``key`` is named as in Textual, such as ``escape``."""
        action = self.by_id(action_id)
        return action is not None and normalize_key(key) in map(normalize_key, action.keys)

    def resolve(self, key: str, *, view: str, kind: Kind | None = None, pane: str = "list") -> ActionSpec | None:
        """Returns the action bound to a key, or ``None``.

        ``key`` is the key's name in Textual, such as ``ctrl+s``. The action depends on the current view and the focused
        pane. It also depends on ``kind``, the type of Docker object in the selected row.
        """
        candidates = [
            action
            for action in self._bindings(view).get(normalize_key(key), ())
            if not action.panes or pane in action.panes
        ]
        for action in candidates:
            if not action.kinds or (kind in action.kinds and not (action.changes and _is_heading(view, kind))):
                return action
        if kind is not None:
            actions = self.actions_in(view=view, kind=kind, pane=pane)
            candidates = [action for action in actions if normalize_key(key) in map(normalize_key, action.keys)]
        # If no row is selected, the key is still bound: ``availability`` then reports that no row is selected.
        return candidates[0] if candidates else None

    def unbound_hint(self, key: str, *, view: str, kind: Kind | None = None) -> str:
        """Returns the hint shown when the user presses a key that does nothing in this view.

        The hint names the views in which the key works, or a docker command to use instead.
        """
        if _is_heading(view, kind) and any(a.changes and self.is_bound_to(key, a.id) for a in self.actions):
            return (
                f"on a heading, {self.key('mark.row')} marks its rows; {self.key('palette')} acts on the whole {kind}"
            )
        groups, sorts = dict[str, list[ActionSpec]](), False
        for action in self.actions:
            if action.mode or normalize_key(key) not in map(normalize_key, action.keys):
                continue
            if action.kinds == _PROJECT:
                continue  # the hint for stacks covers them
            if action.id.startswith("sort."):
                sorts = True
            elif not action.views or action.views & LIST_IDS:
                # Group actions that users see as one: ``node.remove`` and ``service.remove``, ``why.node`` and
                # ``why.service``.
                head, _, tail = action.id.rpartition(".")
                groups.setdefault(head if tail in _NOUNS else tail, []).append(action)
        if not groups:
            if key == "q":
                return self.quit_hint()
            if sorts:
                return (
                    f"{display(key)} does not sort this list; press {self.key('sort.next')} to change the sort column"
                )
            return f"{display(key)} does nothing here; {self.key('help')} lists the keys"
        largest = max(map(len, groups.values()))
        hint = "; ".join(
            dict.fromkeys(_restriction_hint(key, name, g, kind) for name, g in groups.items() if len(g) == largest)
        )
        if len(hint) < _MAX_HINT_WIDTH:
            return hint
        kinds = {target for group in groups.values() for action in group for target in action.kinds}
        return f"{display(key)}: only for {listing([f'{target.value}s' for target in Kind if target in kinds], 6)}"

    def quit_hint(self, *, typing: bool = False) -> str:
        """Returns a hint on how to quit. While ``typing``, omits the keys that would be entered as text."""
        action = self.by_id("quit")
        arriving = [key for key in (action.keys if action else ()) if key not in self.intercepted]
        keys = [display(key) for key in arriving if not (typing and is_typed(key))]
        options = keys[:1] if typing else [":q", *keys[:1]]
        return f"{' or '.join(options)} quits" if options else "to quit, press esc, then type :q"

    def actions_in(self, *, view: str, kind: Kind | None = None, pane: str = "list") -> tuple[ActionSpec, ...]:
        """Returns the actions that apply in a view and pane, in the order in which they were registered.

        If ``kind`` is given, actions meant only for other kinds of object are left out. Those of the kind's own list
        are added, without the keys that the view uses itself, so they never conflict with a user's binding.
        """
        if (view, kind, pane) not in self._actions:
            self._actions[view, kind, pane] = tuple(self._find_actions(view, kind, pane))
        return self._actions[view, kind, pane]

    def _find_actions(self, view: str, kind: Kind | None, pane: str) -> Iterable[ActionSpec]:
        has_modes = bool(self.mode_keys.of_view(view))
        for action in (replace(a, keys=()) if kind in a.keyless_kinds else a for a in self.actions):
            if action.mode or (action.kinds and kind is not None and kind not in action.kinds):
                continue
            if action.heading_default and _is_heading(view, kind):
                yield replace(action, footer=1)
            elif kind and action.changes and action.kinds and _is_heading(view, kind):
                if is_object_action(action, kind):  # its key would seem to act on the rows below
                    yield replace(action, keys=(), title=f"{action.title.removesuffix(f' {kind}')} {kind}")
            elif shown_in(action, view):
                if not action.panes or pane in action.panes:
                    yield action
            elif kind is not None and is_object_action(action, kind) and not has_modes:
                reopens_page = view not in LIST_IDS and view in (action.id.rpartition(".")[2], action.verb)
                if not reopens_page:
                    yield replace(action, keys=tuple(key for key in action.keys if self._is_free(key, view, kind)))

    def _is_free(self, key: str, view: str, kind: Kind) -> bool:
        """Returns whether ``view`` uses ``key`` at most for the ordinary actions of other kinds of object."""
        if key == "enter" and view not in LIST_IDS - GROUPED_IDS:  # on a heading, it folds
            return False
        return all(
            kind not in other.kinds and any(is_object_action(other, its) for its in other.kinds)
            for other in self._bindings(view).get(normalize_key(key), ())
        )

    def key(self, action_id: str) -> str:
        """Returns an action's first key as the footer shows it; empty if it has none."""
        action = self.by_id(action_id)
        return display(action.keys[0]) if action is not None and action.keys else ""

    def by_id(self, action_id: str) -> ActionSpec | None:
        return self._by_id.get(action_id)

    def _bindings(self, view: str) -> dict[str, list[ActionSpec]]:
        if view not in self._views:
            table = self._views[view] = {}
            # An action restricted to a kind or pane is more specific and wins.
            for action in sorted(map(_keyed, self.actions), key=lambda action: (not action.kinds, not action.panes)):
                if not action.mode and shown_in(action, view):
                    for key in action.keys:
                        table.setdefault(normalize_key(key), []).append(action)
        return self._views[view]


def _with_keys_last(action: ActionSpec, keys: frozenset[str]) -> ActionSpec:
    if keys.isdisjoint(action.keys):
        return action
    return replace(action, keys=tuple(sorted(action.keys, key=lambda key: key in keys)))


def _is_heading(view: str, kind: Kind | None) -> bool:
    return view in GROUPED_IDS and kind in (Kind.STACK, Kind.PROJECT)


def _keyed(action: ActionSpec) -> ActionSpec:
    """Narrows an action to the kinds on which its keys apply."""
    return replace(action, kinds=action.kinds - action.keyless_kinds) if action.keyless_kinds else action


def _restriction_hint(key: str, name: str, actions: Sequence[ActionSpec], kind: Kind | None) -> str:
    """Returns the hint shown when ``key`` does nothing on this row, such as ``scale: only for services``."""
    label = min((action.title for action in actions), key=len)
    if not all(label in action.title for action in actions):
        label = display(key)
    if typed := _docker_equivalent(name, kind):
        return f"{label}: no shortcut in this view; use :{typed}"
    kinds = frozenset[Kind]().union(*(action.kinds for action in actions))
    if kinds and kind not in kinds:
        if len(kinds) > _MAX_KINDS:
            return f"{label}: not for {f'{kind.value}s' if kind is not None else 'these rows'}"
        return f"{label}: only for {listing([f'{target.value}s' for target in Kind if target in kinds])}"
    views = frozenset[str]().union(*(action.views for action in actions))
    return f"{label}: only in {listing([title(view) for view in VIEWS if view in views & LIST_IDS])}"


def _docker_equivalent(name: str, kind: Kind | None) -> str:
    """Returns the docker command for the action ``remove`` or ``new``, such as ``docker volume rm``.

    Empty for other actions, or if docker has no such command for ``kind``.
    """
    verb = {"remove": "rm", "new": "create"}.get(name)
    if verb is None or kind is None:
        return ""
    from backends.change.verbs import verb_named

    return f"docker {kind.value} {verb}" if verb_named(kind.value, verb) else ""


def _apply_bindings(
    defaults: tuple[ActionSpec, ...], bindings: Mapping[str, Sequence[str]]
) -> tuple[tuple[ActionSpec, ...], list[KeyConflict]]:
    """Applies the user's key ``bindings`` to the default actions. Returns (actions, rejected bindings).

    A binding is rejected if its action is unknown, its key is invalid, or it conflicts with another binding.
    """
    problems: list[KeyConflict] = []
    requested: dict[str, tuple[tuple[str, ...], frozenset[str]]] = {}
    for name, written in bindings.items():
        exact = frozenset(action.id for action in defaults if action.id == name)
        members = exact or frozenset(action.id for action in defaults if action.id.startswith(f"{name}."))
        if not members:
            near = nearest(name, (action.id for action in defaults))
            problems.append(KeyConflict(name, f"Unknown action {name}.{near}"))
            continue
        try:
            requested[name] = (tuple(dict.fromkeys(parse_key(key) for key in written)), members)
        except ValueError as error:
            problems.append(KeyConflict(name, f"{error}."))
            continue
        refused = _mode_key_error(requested[name][0], [action for action in defaults if action.id in members])
        if refused:
            del requested[name]
            problems.append(KeyConflict(name, refused))
    while requested:
        keys = {ident: new for new, members in requested.values() for ident in members}
        actions = tuple(replace(a, keys=keys[a.id], keyless_kinds=frozenset()) if a.id in keys else a for a in defaults)
        actions = _drop_yielding_keys(actions, keys)
        # A key that moves to another action frees the old one, so apply all bindings at once and drop the last
        # conflicting one until none conflict.
        conflicts = [_blame(first, second, key, view, requested) for first, second, key, view in _pairs(actions)]
        blamed = {clash.where: clash for clash in reversed(conflicts) if clash.where in requested}
        if not blamed:
            return actions, problems
        last = [name for name in requested if name in blamed][-1]
        problems.append(blamed[last])
        del requested[last]
    return defaults, problems


def _drop_yielding_keys(actions: tuple[ActionSpec, ...], bindings: Mapping[str, object]) -> tuple[ActionSpec, ...]:
    """Removes an action's default key if the user has bound that key to another action.

    This applies only to ``low_priority`` actions and keys. For others, such a binding is reported as a conflict.
    """
    lost = {
        (later.id, key)
        for first, second, key, _ in _pairs(actions)
        for later, other in ((first, second), (second, first))
        if (later.low_priority or key in later.low_priority_keys) and later.id not in bindings and other.id in bindings
    }
    # A page's own key is no conflict, but would hide the user's binding on that page.
    own = {key for action in actions if action.id in bindings and not action.mode for key in action.keys}
    lost |= {(a.id, key) for a in actions if a.mode and a.id not in bindings for key in own & set(a.low_priority_keys)}
    return tuple(
        replace(a, keys=tuple(key for key in a.keys if (a.id, normalize_key(key)) not in lost))
        if a.low_priority or a.low_priority_keys
        else a
        for a in actions
    )


def _mode_key_error(keys: Sequence[str], actions: Sequence[ActionSpec]) -> str:
    """Returns why ``keys`` cannot be bound to a form's or dialog's ``actions``; empty if they can.

    For example, a letter cannot be bound where it would be typed as text.
    """
    for action in actions:
        if action.id == PREFIX and (len(keys) > 1 or not all(map(control_character, keys))):
            return "The dock's prefix must be one control key, such as ^g or ^], and not ^c, ^h or ^j."
        mode = MODES.get(action.mode)
        if mode is None:
            continue
        for key in keys:
            if mode.typed and is_typed(key):
                return (
                    f"'{display(key)}' types a character in {title(mode.view)}: '{action.title}' needs a key "
                    "like ^x, F8 or tab."
                )
            if key in mode.reserved:
                return f"{display(key)} switches buttons or closes that dialog: {action.title} needs another key."
    return ""


def _blame(
    first: ActionSpec,
    second: ActionSpec,
    key: str,
    view: str,
    requested: Mapping[str, tuple[tuple[str, ...], frozenset[str]]],
) -> KeyConflict:
    """Returns the error for two actions bound to the same key, naming the config setting that caused it."""
    for name in reversed(tuple(requested)):
        members = requested[name][1]
        for mine, other in ((first, second), (second, first)):
            if mine.id in members:
                return KeyConflict(name, f"{display(key)} is taken by {other.title} in {title(view)}.")
    return KeyConflict(second.id, f"{display(key)} is bound to both {first.title} and {second.title} in {title(view)}.")


def clashes(actions: Iterable[ActionSpec]) -> list[KeyConflict]:
    """Returns a conflict for each pair of actions that are bound to the same key in the same view.

    Variants of one operation, such as ``service.restart`` and ``container.restart``, may share a key.
    """
    return [_blame(first, second, key, view, {}) for first, second, key, view in _pairs(tuple(actions))]


def _pairs(actions: Sequence[ActionSpec]) -> Iterable[tuple[ActionSpec, ActionSpec, str, str]]:
    by_key: dict[str, list[ActionSpec]] = {}
    for action in map(_keyed, actions):
        for key in dict.fromkeys(normalize_key(key) for key in action.keys):
            by_key.setdefault(key, []).append(action)
    for key, users in by_key.items():
        for first, second in combinations(users, 2):
            view = _shared_view(first, second)
            if view:
                yield first, second, key, view


def _shared_view(first: ActionSpec, second: ActionSpec) -> str:
    """Returns the name of a view where the two actions would clash if bound to the same key; empty if none."""
    if first.mode or second.mode:
        return _shared_mode(first, second)
    if first.panes and second.panes and not first.panes & second.panes:
        return ""
    are_disjoint = first.kinds and second.kinds and not first.kinds & second.kinds
    if are_disjoint and (_same_operation(first.id, second.id) or first.keyless_kinds or second.keyless_kinds):
        return ""
    # A problem has the keys that its object has in its own list.
    views = (view for view in VIEWS if not (are_disjoint and view in ("overview", "why")))
    return next((view for view in views if shown_in(first, view) and shown_in(second, view)), "")


def _shared_mode(first: ActionSpec, second: ActionSpec) -> str:
    """Returns the name of a view where the two actions would clash if bound to the same key; empty if there is none.

    At least one of the actions must be limited to a UI mode, such as an open dropdown.
    """
    if first.mode and second.mode:
        return MODES[first.mode].view if modes_overlap(first.mode, second.mode) else ""
    mode, other = (MODES[first.mode], second) if first.mode else (MODES[second.mode], first)
    through = other.id in GLOBAL_ACTIONS or (other.id == "back" and not mode.overlay)
    return mode.view if through else ""


def _same_operation(first_id: str, second_id: str) -> bool:
    """Returns whether two action IDs name the same operation for different types of object.

    Examples: ``open.node`` and ``open.service``, or ``service.restart`` and ``container.restart``.
    """
    first, second = first_id.split("."), second_id.split(".")
    return first[0] == second[0] or (len(first) > 1 and len(second) > 1 and first[-1] == second[-1])

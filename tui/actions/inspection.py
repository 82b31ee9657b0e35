"""Actions that inspect an object (describe, YAML, JSON, logs, copy), and the key bindings of their pages."""

from __future__ import annotations

from functools import partial

from backends.model import Key, Kind, Snapshot, Task
from backends.state.relations import relations
from tui.actions.copying import COPIES, copy_text
from tui.actions.handlers import CallHandler, GoToFound, page_action, page_key
from tui.actions.opening import GoTo, scope_with
from tui.actions.spec import ActionContext, ActionSpec
from tui.actions.views import LIST_IDS, PAGE_IDS, TEXT_IDS
from tui.views.details.objects import name_of
from tui.views.details.task import other_tasks_in_slot
from tui.views.locations import Location

#: Kinds that can be inspected.
INSPECTED = frozenset(Kind) - {Kind.STACK, Kind.PROJECT, Kind.SWARM, Kind.ENGINE}
#: Maximum number of logs followed at once.
_MAX_LOGS = 60


def _logs(context: ActionContext) -> None:
    first, *more = context.targets
    if len(more) >= _MAX_LOGS:
        context.ui.show_message(
            f"At most {_MAX_LOGS} logs can be followed at once; {len(more) + 1} rows are marked.", bad=True
        )
        return
    context.ui.go(
        Location("logs", scope_with(context.location, first), others=tuple(more), log_flags=tuple(context.arguments))
    )


def _json(context: ActionContext) -> None:
    if context.target is not None:
        context.ui.go(Location("yaml", scope_with(context.location, context.target), argument="json"))


def previous_task(snapshot: Snapshot, key: Key) -> Task | str:
    """Returns the task whose log the "previous logs" action shows, or an error message.

    For a task, returns the previous task in the same replica slot. For a service, returns the task that ended most
    recently.
    """
    name = name_of(snapshot, key)
    if key.kind is Kind.TASK:
        task = snapshot.tasks.get(key.id)
        if task is None:
            return f"{name} no longer exists"
        same = [
            other for other in other_tasks_in_slot(task, snapshot) if (other.created or 0.0) < (task.created or 0.0)
        ]
    else:
        same = [task for task in relations(snapshot).tasks_of(key.id) if task.is_over]
        if not same and Kind.TASK not in snapshot.listed and key.id not in snapshot.tasks_of:
            return f"the tasks of {name} are still loading; press enter to list them"
    ran = [task for task in same if task.container_id]
    if ran:
        return max(ran, key=lambda task: (task.since or 0.0, task.created or 0.0))
    return f"no task ran before {name}" if key.kind is Kind.TASK else f"no previous logs: no task of {name} has ended"


def _previous_logs(context: ActionContext, key: Key) -> Location | str:
    task = previous_task(context.snapshot, key)
    return task if isinstance(task, str) else Location("logs", scope_with(context.location, task.key))


def _copy(context: ActionContext) -> None:
    what = context.arguments[0] if context.arguments else "name"
    if what not in COPIES:
        context.ui.show_message(f":copy takes one of {', '.join(COPIES)}.", bad=True)
        return
    texts = [copy_text(key, context.snapshot, what) for key in context.targets]
    several = f"{len(texts)} lines" if len(texts) > 1 else texts[0] if texts else ""
    context.ui.copy("\n".join(texts), several, command=what == "command")


_PREVIOUS = GoToFound(_previous_logs)
_follow = partial(
    ActionSpec,
    title="logs",
    keys=("l",),
    multi_target=True,
    verb="logs",
    arguments="[FLAGS] [NAME]",
    footer=1,
    run=_logs,
)
_raw = partial(ActionSpec, kinds=INSPECTED, views=LIST_IDS | {"describe", "logs"}, arguments="[NAME]")

INSPECTION: tuple[ActionSpec, ...] = (
    _follow(
        id="logs",
        help="Follows the log; for a service, the logs of all its tasks.",
        kinds=frozenset({Kind.CONTAINER, Kind.TASK, Kind.SERVICE}),
        views=LIST_IDS | {"describe", "yaml", "why"},
        aliases=("log",),
    ),
    _follow(
        id="logs.stack",
        help="Follows the merged logs of all services of the stack, or all containers of the Compose project.",
        kinds=frozenset({Kind.STACK, Kind.PROJECT}),
        views=LIST_IDS | {"describe"},
        low_priority=True,
    ),
    ActionSpec(
        id="logs.previous",
        title="previous logs",
        help="Shows the log of the previous task, to see why it ended.",
        keys=("p",),
        kinds=frozenset({Kind.TASK, Kind.SERVICE}),
        views=LIST_IDS | {"describe", "yaml", "logs", "why"},
        verb="previous",
        arguments="[NAME]",
        footer=7,
        when=_PREVIOUS.applies,
        run=_PREVIOUS,
    ),
    ActionSpec(
        id="describe",
        title="describe",
        help="Shows the object's details on a full page.",
        keys=("d",),
        kinds=INSPECTED | {Kind.STACK, Kind.PROJECT},
        views=LIST_IDS | {"yaml", "logs", "why"},
        verb="describe",
        aliases=("inspect",),
        arguments="[NAME]",
        footer=5,
        run=GoTo("describe"),
    ),
    ActionSpec(
        id="events-of",
        title="events",
        help="Shows the object's recent events.",
        kinds=INSPECTED | {Kind.STACK},
        low_priority=True,
        run=GoTo("events"),
    ),
    _raw(
        id="yaml",
        title="yaml",
        help="Shows all fields of the object as YAML.",
        keys=("y",),
        verb="yaml",
        footer=10,
        run=GoTo("yaml"),
    ),
    _raw(
        id="json",
        title="json",
        help="Shows all fields of the object as JSON, as the engine returns them.",
        keys=("J",),
        verb="json",
        minor=True,
        run=_json,
    ),
    ActionSpec(
        id="copy",
        title="copy",
        help="Copies the name to your clipboard; :copy id copies the ID, :copy command the docker command.",
        section="Copy",
        keys=("c",),
        kinds=INSPECTED | {Kind.STACK, Kind.PROJECT},
        multi_target=True,
        views=LIST_IDS,
        panes=frozenset({"list"}),
        verb="copy",
        arguments="[name|id|command]",
        choices=lambda _: COPIES,
        footer=11,
        run=_copy,
    ),
    ActionSpec(
        id="copy.command",
        title="copy command",
        help="In the detail pane: copies the docker command that prints the same information.",
        section="Copy",
        keys=("c",),
        views=LIST_IDS,
        panes=frozenset({"detail"}),
        group="Object",
        footer=11,
        run=CallHandler("copy-command"),
    ),
    ActionSpec(
        id="copy.secrets",
        title="copy unredacted",
        help="Copies the docker command that recreates the object, with passwords and tokens in plain text.",
        section="Copy",
        needs_page=True,
        keys=("ctrl+y",),
        kinds=frozenset({Kind.SERVICE, Kind.CONTAINER, Kind.NETWORK, Kind.VOLUME}),
        views=LIST_IDS - {"topology"} | {"describe"},
        low_priority=True,
        run=CallHandler("copy-with-secrets"),
    ),
)


PAGE_KEYS: tuple[ActionSpec, ...] = (
    page_action("logs.follow", "follow", "Stops following, or jumps to the end and resumes.", "s", footer=1),
    page_action("logs.wrap", "wrap", "Wraps or truncates long lines.", "w", footer=2),
    page_action("logs.time", "time", "Shows or hides timestamps.", "t", footer=3),
    page_action(
        "logs.since",
        "since",
        "Sets how far back the log goes: the last lines, 1, 5, 15, 30 or 60 minutes, all.",
        "T",
        verb="since",
        arguments="[5m|2h|1d|all]",
        footer=4,
    ),
    page_action(
        "logs.matching",
        "matches",
        "Shows only lines that match the search, or all lines.",
        "F",
        footer=5,
        searching=True,
    ),
    page_action(
        "logs.source", "next replica", "Cycles through a service's replicas: all together, then one by one.", "o"
    ),
    page_key(
        "logs.sources",
        "replicas",
        "Lists the replicas with their nodes; mark the ones whose logs you want to see.",
        "O",
        footer=5,
    ),
    page_key("logs.raw", "raw", "Shows JSON and logfmt lines raw or formatted.", "r", footer=7),
    page_action("logs.mark", "mark", "Inserts a separator after the newest log line.", "m"),
    page_action("logs.clear", "clear", "Clears the screen; new lines still appear.", "C"),
    page_action("all.again", "run again", "Runs the command again on all targets.", "r", footer=1),
    page_action("all.edit", "edit command", "Opens the command in the command line for editing.", "e", footer=2),
    page_action("all.differing", "only differences", "Shows only lines that differ, or all.", "F", footer=3),
    page_action("yaml.json", "as json", "Switches between YAML and JSON.", "J", call="toggle-json", footer=2),
    page_key(
        "yaml.secrets",
        "copy unredacted",
        "Copies the whole YAML or JSON, with passwords and tokens in plain text.",
        "ctrl+y",
        call="copy-with-secrets",
        footer=11,
    ),
    page_action(
        "page.next",
        "next match",
        "Goes to the next search match.",
        "n",
        call="next-match",
        views=TEXT_IDS,
        footer=12,
        searching=True,
    ),
    page_action(
        "page.previous",
        "previous match",
        "Goes to the previous match.",
        "N",
        call="previous-match",
        views=TEXT_IDS,
        minor=True,
    ),
    page_action(
        "page.copy",
        "copy",
        "Copies the selection, or the line under the cursor, to your clipboard.",
        "c",
        call="copy-page",
        views=PAGE_IDS - {"help", "contexts", "form", "unlock", "join", "reach", "tokens", "dock"},
        footer=11,
    ),
    page_action(
        "page.open",
        "open",
        "Switches to the selected Docker context, or lists the networks that use the selected driver.",
        "enter",
        call="activate",
        views=frozenset({"contexts", "drivers"}),
        footer=1,
    ),
)

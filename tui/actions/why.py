"""The ``w`` key, ``:why``, and the keys of the Why page."""

from __future__ import annotations

from functools import partial

from backends.model import Key, Kind
from backends.state.findings import data_findings, findings
from backends.state.projects import is_standalone
from tui.actions.handlers import GoToFound, OpenHandler, needs_manager, page_key
from tui.actions.opening import scope_with
from tui.actions.spec import ActionContext, ActionSpec
from tui.actions.views import LIST_IDS
from tui.views.details.data import store_named
from tui.views.details.objects import get
from tui.views.locations import Location


def _locate(context: ActionContext, key: Key) -> Location | str:
    snapshot = context.snapshot
    if key.kind is Kind.VOLUME:
        users = {service.key for service in store_named(snapshot, key.id.partition("/")[2]).services}
        troubled = [f.key for f in (*data_findings(snapshot), *findings(snapshot, snapshot.taken)) if f.key in users]
        return Location("why", (troubled[0],)) if troubled else "no service that uses it has a problem"
    if get(snapshot, key) is None:
        return f"the {key.kind.value} no longer exists"
    if (container := snapshot.containers.get(key.id)) is not None and container.task_id:
        if (owner := snapshot.tasks.get(container.task_id) or snapshot.services.get(container.service_id)) is None:
            return "the container belongs to no known service"
        key = owner.key
    if key.id in snapshot.tasks and not snapshot.tasks[key.id].service_id:
        return "the task belongs to no service"
    return Location("why", scope_with(context.location, key))


def _why(kind: Kind, help: str, *, is_new: bool = False) -> ActionSpec:
    handler = GoToFound(_locate)
    has_verb = kind not in (Kind.CONTAINER, Kind.PROJECT, Kind.VOLUME)  # by name, these would hide a node or stack
    return ActionSpec(
        id=f"why.{kind.value}",
        title="why",
        help=help,
        keys=("w",),
        low_priority=is_new,
        kinds=frozenset({kind}),
        views=LIST_IDS | {"describe"},
        verb="why" if has_verb else "",
        arguments="[NAME]" if has_verb else "",
        footer=1 if kind in (Kind.SERVICE, Kind.TASK) else 4,
        when=handler.applies,
        run=handler,
    )


# Only the variants of ``w`` have IDs that start with "why.", because users bind them together by that prefix.
_on_page = partial(page_key, views=frozenset({"why"}))
WHY: tuple[ActionSpec, ...] = (
    _why(Kind.SERVICE, "Explains why the service does not start, update or work: cause, evidence and fix."),
    _why(Kind.TASK, "Explains why the task failed or is pending."),
    _why(Kind.NODE, "Explains what is wrong with the node, and with the services on it."),
    _why(Kind.STACK, "Explains what is wrong with the stack's services.", is_new=True),
    _why(Kind.CONTAINER, "Explains why the container, or its task, fails or does not work.", is_new=True),
    _why(Kind.PROJECT, "Explains what is wrong with the project's containers.", is_new=True),
    _why(Kind.VOLUME, "Explains why a copy was left behind, and how to return to it.", is_new=True),
    ActionSpec(
        id="cause.all",
        title="why",
        help="Explains everything that is wrong, if nothing is selected.",
        group="Object",
        verb="why",
        arguments="[NAME]",
        when=lambda context: is_standalone(context.snapshot) or needs_manager(context),
        run=OpenHandler("why"),
    ),
    _on_page("cause.fix", "run fix", "Previews the fix, runs it and watches the result.", "f", footer=1, changes=True),
    _on_page("cause.accept", "accept copy", "Keeps the copy of the data that is in use.", "a", footer=2, changes=True),
    _on_page("cause.next", "next problem", "Shows the next problem in full.", "w", footer=1),
    _on_page("cause.again", "rerun", "Diagnoses again, after connecting to the nodes that it needs.", "r", footer=5),
)

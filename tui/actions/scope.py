"""The action that limits the views to one stack or Compose project."""

from __future__ import annotations

from tui.actions.handlers import CallHandler
from tui.actions.spec import ActionContext, ActionSpec
from tui.views.scope import ALL, resolve_scope, scope_names


def _preview(context: ActionContext) -> str:
    if not context.arguments:
        return SCOPE.help
    scope = resolve_scope(context.snapshot, " ".join(context.arguments))
    return f"Limits the views to {scope}." if scope else "Shows all stacks."


SCOPE: ActionSpec = ActionSpec(
    id="scope",
    title="scope",
    help="Limits the views to one stack or Compose project, or shows all again.",
    keys=("number_sign",),
    verb="scope",
    arguments="[STACK|all]",
    section="View",
    synonyms="namespace ns stack project only",
    value=lambda context: context.ui.stack_scope or ALL,
    low_priority=True,
    choices=lambda context: (ALL, *scope_names(context.snapshot)),
    preview=_preview,
    run=CallHandler("scope"),
)

"""Stack actions: deploy from a compose file, redeploy, and export a compose file."""

from __future__ import annotations

from backends.model import Kind
from tui.actions.handlers import OpensForm, Prompts, can_change_row, needs_manager
from tui.actions.spec import ActionContext, ActionSpec

_STACK = frozenset({Kind.STACK})
_STACKS = frozenset({"stacks"})


def _compose(context: ActionContext) -> None:
    if len(context.arguments) > 1:
        raise ValueError(":compose takes one file.")
    context.ui.prompt("compose", *context.targets[:1], label=context.arguments[0] if context.arguments else "")


STACKS: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="stack.new",
        title="new",
        help="Deploys a Compose project as a stack; first shows what changes.",
        keys=("n",),
        low_priority=True,
        views=_STACKS,
        group="Object",
        footer=3,
        changes=True,
        when=needs_manager,
        run=OpensForm("stack-deploy"),
    ),
    # A typed ``:deploy`` is parsed by ``tui.actions.line.own_lines``. ``run`` is for the menu, and opens the form.
    ActionSpec(
        id="stack.deploy",
        title="deploy",
        help="Deploys a Compose project, by default the one in the working directory; --plan is a dry run.",
        low_priority=True,
        group="Program",
        verb="deploy",
        arguments="[-c FILE]… [STACK]",
        changes=True,
        when=needs_manager,
        run=OpensForm("stack-deploy"),
    ),
    ActionSpec(
        id="stack.redeploy",
        title="redeploy",
        help="Repeats the stack's last deploy if it was made from this machine; otherwise opens the deploy form.",
        keys=("e", "E"),
        low_priority=True,
        kinds=_STACK,
        views=_STACKS,
        footer=4,
        changes=True,
        when=can_change_row,
        run=Prompts("redeploy"),
    ),
    ActionSpec(
        id="stack.compose",
        title="compose file",
        help="Exports the running stack as a compose file that matches what is deployed.",
        kinds=_STACK,
        views=_STACKS,
        verb="compose",
        arguments="[FILE]",
        run=_compose,
    ),
)

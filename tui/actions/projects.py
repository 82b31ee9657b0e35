"""Actions on Compose projects, implemented as docker commands for their containers."""

from __future__ import annotations

from backends.model import RUNNING, Key, Kind
from backends.state.projects import projects
from tui.actions.changing import lines_of, removal_lines
from tui.actions.handlers import ChangeHandler, row_change
from tui.actions.spec import ActionContext, ActionSpec, ChangeLines, LineBuilder


def _line_builder(verb: str) -> LineBuilder:
    """Returns a function that builds the docker commands for an action on a Compose project's containers.

    ``verb`` is ``stop``, ``restart`` or ``remove``. The ``stop`` action is a toggle: if no container is running, it
    starts the containers instead.
    """

    def lines(context: ActionContext) -> ChangeLines:
        by_name = projects(context.snapshot)
        containers = [
            container for key in context.targets if key.id in by_name for container in by_name[key.id].containers
        ]
        running = [container for container in containers if container.state in RUNNING]
        command = "start" if verb == "stop" and not running else verb
        keys: list[Key] = [container.key for container in (running if command == "stop" else containers)]
        if command != "start":
            keys.reverse()
        commands = (
            removal_lines(keys, context.snapshot) if command == "remove" else lines_of(context.snapshot, keys, command)
        )
        return ChangeLines(commands, (*keys, *context.targets))

    return lines


def _spec(name: str, title: str, help: str, key: str, footer: int) -> ActionSpec:
    return row_change(
        id=f"project.{name}",
        title=title,
        help=help,
        keys=(key,),
        kinds=frozenset({Kind.PROJECT}),
        multi_target=True,
        views=frozenset({"stacks"}),
        footer=footer,
        run=ChangeHandler(_line_builder(name)),
    )


PROJECTS: tuple[ActionSpec, ...] = (
    _spec("stop", "stop, start", "Stops the project's containers, or starts them if none is running.", "s", 2),
    _spec("restart", "restart", "Restarts the project's containers; their data is kept.", "r", 3),
    _spec("remove", "remove", "Removes the project's containers; volumes and networks are kept.", "ctrl+d", 8),
)

"""Actions that open a shell: the ``x`` key, and the ``:exec`` command with ``docker exec`` options.

The key works on a container, task, service or node.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import partial

from msgspec import Struct

from backends.model import Container, Key, Kind, LinkState, Snapshot
from backends.model.api import ExecRequest
from backends.util import own_container
from tui.actions.exec_targets import EXEC_KINDS, NoReplica, exec_targets, tasks_unlisted, unreachable_reason
from tui.actions.spec import ActionContext, ActionSpec, Applies, Ui
from tui.actions.views import LIST_IDS
from tui.views.details.objects import find
from tui.views.locations import Location

#: Name lookup order.
LOOKUP_ORDER = (Kind.CONTAINER, Kind.TASK, Kind.SERVICE)


def connects_on_demand(ui: Ui) -> bool:
    """Returns whether this session can connect to the swarm's other nodes when it needs them."""
    return ui.cluster.nodes is not None


def container_for(snapshot: Snapshot, key: Key, needs: str = "this needs") -> Container | str:
    """Returns a running container for ``key``, which identifies a service, task or container.

    Returns an error message if there is no such container. ``needs`` is the part of that message that names the action,
    such as "a shell needs" in "web is exited; a shell needs a running container".
    """
    targets = exec_targets(snapshot, key, can_connect=False, needs=needs)
    if isinstance(targets, str):
        return targets
    listed = (snapshot.containers.get(target.key.id) for target in targets)
    return next((c for c in listed if c is not None), f"the container of {targets[0].name} is not loaded yet")


def _node_shell_error(context: ActionContext, node_id: str) -> str:
    """Returns why a login shell cannot be opened on a node, or ``""`` if it can."""
    cluster, snapshot = context.ui.cluster, context.snapshot
    node = snapshot.nodes.get(node_id)
    if node is None:
        return "the node no longer exists"
    if node_id == snapshot.node_id:
        if cluster.nodes is not None and (cluster.nodes.remote or cluster.nodes.local):
            return ""
        lacking = own_container.missing(own_container.HostResource.PROCESSES)
        if lacking and cluster.engine.endpoint.startswith("unix:"):
            return lacking
        return f"{snapshot.node_name(node_id)} is connected through the Docker API only; a node shell needs SSH"
    if cluster.nodes is None:
        return f"{node.name} is unreachable from here"
    link = snapshot.links.get(node_id)
    if link is not None and link.state is LinkState.STALE:
        return f"{node.name} is not responding: {link.problem.removesuffix('.')}"
    return ""


def can_exec(context: ActionContext, needs: str = "a shell needs") -> Applies:
    """Returns ``True`` if a shell can be opened on the selected object, or else a message saying why not."""
    key = context.target
    if key is None:
        return ""
    if key.kind is Kind.NODE:
        return _node_shell_error(context, key.id) or True
    targets = exec_targets(context.snapshot, key, can_connect=connects_on_demand(context.ui), needs=needs)
    return targets if isinstance(targets, str) and not replicas_pending(context, key) else True


def _can_open_shell(context: ActionContext) -> Applies:
    result = can_exec(context)
    return f"{result}; :run-copy starts a temporary copy" if isinstance(result, NoReplica) else result


def replicas_pending(context: ActionContext, key: Key) -> bool:
    return connects_on_demand(context.ui) and context.snapshot.is_manager and tasks_unlisted(context.snapshot, key)


def exec_in(context: ActionContext, key: Key, request: ExecRequest, *, choose: bool = False) -> None:
    """Runs a command or shell in a container of the service, task or container ``key``, or shows an error.

    With ``choose``, asks the user to pick a replica if there are several.
    """
    targets = exec_targets(context.snapshot, key, can_connect=connects_on_demand(context.ui))
    if replicas_pending(context, key):
        context.ui.run_shell(key, request)  # loads the replicas first, and asks only if there are several
    elif isinstance(targets, str):
        context.ui.show_message(f"{targets}.", bad=True)
    elif choose and len(targets) > 1:
        context.ui.choose_replica(key, targets, request)
    else:
        context.ui.run_shell(targets[0].key, request)


def _shell(request: ExecRequest, context: ActionContext) -> None:
    key = context.targets[0]
    if key.kind is Kind.NODE:
        context.ui.run_shell(key, request)
    else:
        exec_in(context, key, request, choose=True)


def _can_reach(context: ActionContext) -> Applies:
    """Returns ``True`` if a debug shell can be opened on the selected object, or else the reason why not."""
    key = context.target
    if key is None or key.kind is not Kind.NODE:
        return can_exec(context)
    why = unreachable_reason(context.snapshot, key.id, connects_on_demand(context.ui))
    return f"the node is {why}" if why else True


class ExecLine(Struct, frozen=True):
    """A parsed ``:exec`` command.

    ``name`` is the object to run the command in, such as a container or service. An empty name means the selected table
    row.
    """

    name: str
    request: ExecRequest


#: Options of ``docker exec`` that take a value, and the field they set.
_VALUED = {"-u": "user", "--user": "user", "-w": "workdir", "--workdir": "workdir", "-e": "env", "--env": "env"}


def parse_exec(args: tuple[str, ...] | list[str]) -> ExecLine | str:
    """Parses the arguments of ``:exec``. Returns an error message if they are invalid.

    The syntax is ``NAME [-u USER] [-w DIR] [-e K=V] [--] [CMD …]``. Docker's order, ``[-it …] NAME CMD …``, also works.
    """
    user = workdir = name = ""
    env: list[str] = []
    privileged = False
    rest = list(args)
    command: list[str] = []
    while rest:
        arg = rest.pop(0)
        if arg == "--":
            command = rest
            break
        option, equals, value = arg.partition("=")
        field = _VALUED.get(option) if arg.startswith("--") else _VALUED.get(arg[:2])
        if field is not None:
            if not arg.startswith("--"):
                value = arg[2:].removeprefix("=")
                equals = value
            if not equals:
                if not rest:
                    return f"{option} needs a value: {option} {field.upper()}."
                value = rest.pop(0)
            if field == "user":
                user = value
            elif field == "workdir":
                workdir = value
            elif "=" not in value:
                return f"-e takes NAME=VALUE, not {value}."
            else:
                env.append(value)
        elif arg in ("--interactive", "--tty") or re.fullmatch("-[it]+", arg):
            continue
        elif arg == "--privileged":
            privileged = True
        elif arg in ("-d", "--detach"):
            return "Detached commands cannot be started from here; omit -d."
        elif arg.startswith("-"):
            return f"exec does not support {arg}; it takes -u USER, -w DIR, -e NAME=VALUE and -- COMMAND."
        elif not name:
            name = arg
        else:
            command = [arg, *rest]
            break
    request = ExecRequest(command=tuple(command), user=user, workdir=workdir, env=tuple(env), privileged=privileged)
    return ExecLine(name, request)


def _exec(context: ActionContext) -> None:
    line = parse_exec(tuple(context.arguments))
    if isinstance(line, str):
        context.ui.show_message(line, bad=True)
        return
    key = context.target if not line.name else find(context.snapshot, line.name, LOOKUP_ORDER)
    if key is None:
        context.ui.show_message("exec needs a name: :exec NAME -- COMMAND.", bad=True)
    elif isinstance(key, str):
        context.ui.show_message(key, bad=True)
    else:
        exec_in(context, key, line.request)


def copy_target(snapshot: Snapshot, name: str, selected: Sequence[Key]) -> Key | str:
    """Returns the service for ``:run-copy`` to start a temporary copy of, or an error message.

    This is the service called ``name`` or, if ``name`` is empty, the selected service.
    """
    if name:
        return find(snapshot, name, (Kind.SERVICE,))
    if len(selected) == 1 and selected[0].kind is Kind.SERVICE:
        return selected[0]
    return ":run-copy needs the name of one service: :run-copy SERVICE -- COMMAND."


def _run_copy(context: ActionContext) -> None:
    line = parse_exec(tuple(context.arguments))
    assert isinstance(line, ExecLine)  # the ``:`` prompt has already validated the arguments and the name
    context.ui.run_shell(context.targets[0], line.request, one_off=True)


class AllLine(Struct, frozen=True):
    """A parsed ``:all NAME -- COMMAND``, which runs a command in all replicas of the service ``NAME``.

    If ``NAME`` is ``nodes``, the command runs on all nodes instead.
    """

    name: str
    command: str


def parse_all(text: str) -> AllLine | str:
    """Parses the arguments of ``:all SERVICE -- COMMAND``, which runs a command in every replica.

    Returns an error message on bad input.
    """
    name, dashes, command = f" {text} ".partition(" -- ")
    name, command = name.strip().strip("'\""), command.strip()
    if not name and not dashes:
        return ":all needs a service and a command; use :all SERVICE -- COMMAND, or :all nodes -- COMMAND."
    if not command:
        return f":all needs a command; use :all {name or 'SERVICE'} -- COMMAND."
    return AllLine(name, command)


def _all(context: ActionContext) -> None:
    text = context.arguments[0] if context.arguments else ""
    line = parse_all(text)
    if isinstance(line, str):
        context.ui.show_message(line, bad=True)
        return
    if line.name == "nodes":
        context.ui.go(Location("all", argument=line.command))
        return
    key = context.target if not line.name else find(context.snapshot, line.name, (Kind.SERVICE,))
    if isinstance(key, Key):
        context.ui.go(Location("all", (key,), argument=line.command))
    else:
        context.ui.show_message(key or ":all needs the name of a service.", bad=True)


_login = partial(ActionSpec, changes=True, when=_can_open_shell, run=partial(_shell, ExecRequest()))

SHELL: tuple[ActionSpec, ...] = (
    _login(
        id="shell",
        title="shell",
        help="Opens a shell in the container, on any node; for a service, asks for the replica.",
        section="Shell",
        keys=("x",),
        kinds=EXEC_KINDS,
        views=LIST_IDS | {"describe", "yaml", "logs"},
        verb="shell",
        aliases=("sh",),
        arguments="[NAME]",
        footer=2,
    ),
    _login(
        id="shell.node",
        title="shell on node",
        help="Opens a login shell on the node: over SSH, or as root through dnet-tui's relay service.",
        section="Shell",
        keys=("s", "x"),
        kinds=frozenset({Kind.NODE}),
        views=LIST_IDS | {"describe", "reach"},
        verb="ssh",
        arguments="NAME",
        footer=3,
    ),
    ActionSpec(
        id="shell.tools",
        title="tools",
        help=(
            "Opens a debug shell in the network namespace of a container or node. The tools come from the node or "
            "from the image set in tools_image."
        ),
        section="Shell",
        keys=("X",),
        low_priority=True,
        kinds=EXEC_KINDS | {Kind.NODE},
        views=(LIST_IDS | {"describe", "yaml", "logs", "reach"}) - {"disk"},
        verb="tools",
        arguments="[NAME]",
        changes=True,
        when=_can_reach,
        run=partial(_shell, ExecRequest(tools="")),
    ),
    ActionSpec(
        id="shell.exec",
        title="run a command",
        help="Runs a command or a shell in a container, with the options of docker exec.",
        group="Object",
        verb="exec",
        arguments="NAME [-u USER] [-w DIR] [-e NAME=VALUE] [-- COMMAND]",
        changes=True,
        run=_exec,
    ),
    ActionSpec(
        id="shell.copy",
        title="run a copy",
        help="Opens a shell, or runs a command, in a temporary copy of the service that gets no traffic.",
        section="Shell",
        keys=("R",),
        low_priority=True,
        kinds=frozenset({Kind.SERVICE}),
        views=LIST_IDS | {"describe", "yaml", "logs"},
        verb="run-copy",
        arguments="[SERVICE] [-- COMMAND]",
        changes=True,
        run=_run_copy,
    ),
    ActionSpec(
        id="run.all",
        title="run on all",
        help="Runs a command in all replicas of a service, or on all nodes, and shows the output side by side.",
        group="Object",
        verb="all",
        arguments="SERVICE|nodes -- COMMAND",
        changes=True,
        run=_all,
    ),
)

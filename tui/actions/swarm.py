"""Swarm actions: init, join, tokens, settings, recovery and leave."""

from __future__ import annotations

from functools import partial

from backends.model import Kind
from backends.util.quoting import command_line
from tui.actions.changing import removal_lines
from tui.actions.forms import opens_form
from tui.actions.handlers import OpenHandler, OpensForm, can_change_row, needs_manager, program_command
from tui.actions.spec import ActionContext, ActionSpec, Applies
from tui.views.locations import Location
from tui.views.tabs import NEEDS_MANAGER


def _is_node(context: ActionContext) -> Applies:
    if context.snapshot.engine is None:
        return "no engine has responded yet"
    return True if context.snapshot.in_swarm else "this engine is not in a swarm"


def _is_manager(context: ActionContext) -> Applies:
    if (refusal := _is_node(context)) is not True:
        return refusal
    return needs_manager(context) if context.snapshot.is_manager else "this node is a worker; connect to a manager"


def _can_init(context: ActionContext) -> Applies:
    engine = context.snapshot.engine
    if engine is None:
        return "no engine has responded yet"
    if engine.swarm.state == "locked" or not context.snapshot.in_swarm:
        return True
    return "this engine is already in a swarm"


def _join(context: ActionContext) -> None:
    context.ui.go(Location("join", argument=" ".join(context.arguments)))


def _init_or_unlock(context: ActionContext) -> None:
    engine = context.snapshot.engine
    if engine is not None and engine.swarm.state == "locked":
        context.ui.go(Location("unlock"))
    else:
        context.ui.go(Location("form", argument="swarm-init"))


def leave_line(context: ActionContext) -> str:
    """Returns the docker command that takes this node out of its swarm."""
    return "docker swarm leave --force" if context.snapshot.is_manager else "docker swarm leave"


def _quorum_lost(context: ActionContext) -> Applies:
    snapshot = context.snapshot
    if not snapshot.is_manager:
        return "this engine is not a manager"
    return bool(snapshot.manager_problem) or "the swarm has quorum: nothing to recover"


def _force_new_cluster(context: ActionContext) -> None:
    """Recovers from lost quorum with ``docker swarm init --force-new-cluster``, keeping the advertised address."""
    engine = context.snapshot.engine
    address = engine.swarm.node_addr if engine is not None else ""
    at = ("--advertise-addr", address) if address else ()
    context.ui.change(command_line("docker swarm init --force-new-cluster", *at), targets=())


def recover(context: ActionContext) -> None:
    """Runs ``:recover``. No change can be finished without quorum, so it then offers to force a new cluster."""
    if _quorum_lost(context) is True:
        _force_new_cluster(context)
    else:
        context.ui.prompt("recover")


def recover_preview(context: ActionContext) -> str:
    if context.arguments:
        raise ValueError(":recover takes no arguments")
    if _quorum_lost(context) is True:
        return "The swarm has no quorum: shows the plan of :force-new-cluster."
    return "Finishes or undoes an interrupted change; shows the plan first."


def _remove(context: ActionContext) -> None:
    nodes = [context.snapshot.nodes.get(key.id) for key in context.targets]
    up = [node for node in nodes if node is not None and node.state != "down"]
    if len(context.targets) == 1 and up and context.target is not None:
        context.ui.prompt("node-remove", context.target)
    elif context.targets:
        context.ui.change(*removal_lines(context.targets, context.snapshot), targets=context.targets)


_manage = partial(program_command, changes=True, when=_is_manager)
_init = partial(
    ActionSpec,
    title="start a swarm",
    help="Initializes a swarm on this engine, or unlocks a locked one.",
    changes=True,
    when=_can_init,
    run=_init_or_unlock,
)

SWARM: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="node.remove",
        title="remove",
        help="Removes the node from the swarm; if it is up, runs docker swarm leave over SSH first.",
        keys=("ctrl+d",),
        kinds=frozenset({Kind.NODE}),
        multi_target=True,
        views=frozenset({"nodes"}),
        footer=8,
        changes=True,
        when=can_change_row,
        run=_remove,
    ),
    ActionSpec(
        id="node.join",
        title="join machines",
        help="Offers the docker swarm join command, or checks machines and joins them over SSH.",
        keys=("n",),
        views=frozenset({"nodes"}),
        footer=4,
        changes=True,
        when=_is_manager,
        run=_join,
    ),
    opens_form("node.edit", "node-update", "Edits labels, role and availability of the node.", footer=6),
    _init(id="swarm.begin", keys=("ctrl+n",), low_priority=True, views=NEEDS_MANAGER | {"overview", "info"}),
    _manage(
        id="swarm.join",
        title="join machines",
        help="Checks a machine over SSH and joins it to the swarm; without a host, offers the join command.",
        verb="join",
        arguments="[USER@]HOST[:PORT] [worker|manager]",
        run=_join,
    ),
    _init(id="swarm.init", group="Program", verb="init", aliases=("unlock",)),
    program_command(
        id="swarm.recover",
        group="Swarm",
        title="force a new cluster",
        help="Forces a new cluster from this manager when quorum is permanently lost; first shows what is kept.",
        verb="force-new-cluster",
        synonyms="quorum",
        changes=True,
        when=_quorum_lost,
        low_priority=True,
        run=_force_new_cluster,
    ),
    program_command(
        id="swarm.tokens",
        title="swarm",
        help="Administers the swarm: join tokens, unlock key, autolock, settings, CA, leaving.",
        verb="swarm",
        aliases=("tokens",),
        when=lambda context: context.snapshot.is_manager or _is_manager(context),
        run=OpenHandler("tokens"),
    ),
    _manage(
        id="swarm.settings",
        group="Swarm",
        title="swarm settings",
        help="Edits the swarm settings: task history, heartbeat, certificates, snapshots, autolock.",
        verb="settings",
        run=OpensForm("swarm-update"),
    ),
    _manage(
        id="swarm.ca",
        group="Swarm",
        title="rotate CA",
        help="Rotates the root CA of the swarm, to a generated one or your own.",
        verb="ca",
        run=OpensForm("swarm-ca"),
    ),
    program_command(
        id="swarm.leave",
        group="Swarm",
        title="leave",
        help="Makes this node leave the swarm; first shows the effect on quorum.",
        verb="leave",
        changes=True,
        when=_is_node,
        run=lambda context: context.ui.change(leave_line(context), targets=()),
    ),
)

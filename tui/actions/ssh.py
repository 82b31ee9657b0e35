"""UI actions for the connections to nodes, such as reconnecting and showing SSH host keys.

Some actions start and stop the relay service. Another action opens the next pending prompt, such as an SSH login
question.
"""

from __future__ import annotations

from functools import partial

from backends.model import Key, Kind, LinkState
from backends.util.errors import HostKeyRefused
from tui.actions.handlers import CallHandler, has_nodes, program_command
from tui.actions.opening import GoTo
from tui.actions.spec import ActionContext, ActionSpec, Applies
from tui.actions.views import LIST_IDS

#: Lists of node-local objects; unreachable nodes appear as rows below them.
PER_NODE = frozenset({"containers", "volumes", "images", "networks", "endpoints", "top"})
_NODE = frozenset({Kind.NODE})


def _unreachable_nodes(context: ActionContext) -> tuple[str, ...]:
    """Returns the IDs of unreachable nodes, sorted by name."""
    snapshot = context.snapshot
    failed_states = (LinkState.STALE, LinkState.DENIED, LinkState.UNREACHABLE)
    node_ids = [node_id for node_id, link in snapshot.links.items() if link.state in failed_states]
    return tuple(sorted(node_ids, key=lambda node_id: snapshot.node_name(node_id)))


def _retry_targets(context: ActionContext) -> tuple[str, ...]:
    marked = tuple(key.id for key in context.targets if key.kind is Kind.NODE)
    return marked or _unreachable_nodes(context)


def _has_relay(context: ActionContext) -> Applies:
    nodes = context.ui.cluster.nodes
    return (nodes is not None and bool(nodes.relay_service.served)) or "no relay service is active"


def _uses_ssh(context: ActionContext) -> Applies:
    """Returns ``True`` if SSH actions are available for the selected node, or else the reason why not.

    SSH actions need a session that can connect to other nodes. They do not apply to the node whose engine dnet-tui was
    started on.
    """
    if (refusal := has_nodes(context)) is not True:
        return refusal
    if context.targets == (Key(Kind.NODE, context.snapshot.node_id),):
        return "this node is not accessed over SSH"
    return True


def _can_retry(context: ActionContext) -> Applies:
    if (refusal := _uses_ssh(context)) is not True:
        return refusal
    return True if _retry_targets(context) else "no connection to a node has failed"


def _retry(context: ActionContext) -> None:
    nodes = tuple(node_id for node_id in _retry_targets(context) if node_id != context.snapshot.node_id)
    context.ui.call("node-try", *nodes)


def _node_with_keys(context: ActionContext) -> str:
    """Returns the ID of the node whose SSH host keys to show; empty if there is no such node.

    This is the selected node. If no node is selected, it is the first node whose host key was rejected.
    """
    key, nodes = context.target, context.ui.cluster.nodes
    if key is not None and key.kind is Kind.NODE:
        return key.id
    for node_id in _unreachable_nodes(context):
        status = nodes.access_status(node_id) if nodes is not None else None
        if status is not None and isinstance(status.problem, HostKeyRefused):
            return node_id
    return ""


def _show_keys(context: ActionContext) -> None:
    context.ui.call("node-keys", _node_with_keys(context))


def _can_show_keys(context: ActionContext) -> Applies:
    if (refusal := _uses_ssh(context)) is not True:
        return refusal
    return True if _node_with_keys(context) else "no host key was rejected"


_try = partial(ActionSpec, keys=("t",), when=_can_retry, run=_retry)
_host_keys = partial(ActionSpec, title="host keys", keys=("K",), when=_can_show_keys, run=_show_keys)
_end_relay = partial(
    ActionSpec,
    title="end relay service",
    help="Ends dnet-tui's relay service, which reaches nodes without SSH, and removes everything it created.",
    when=_has_relay,
    run=CallHandler("link-end"),
)

SSH_ACTIONS: tuple[ActionSpec, ...] = (
    _try(
        id="node.try",
        title="test ssh",
        help="Connects to the node now, even if its login or host key was rejected before.",
        kinds=_NODE,
        multi_target=True,
        views=(LIST_IDS - {"alarms"}) | {"describe", "reach"},
        verb="try",
        arguments="NAME",
        footer=5,
    ),
    _try(id="nodes.try", title="reconnect", help="Reconnects to all unreachable nodes.", views=PER_NODE),
    _host_keys(
        id="node.keys",
        help="Shows the host key of the node, and the new one if it has changed.",
        kinds=_NODE,
        views=LIST_IDS | {"describe", "reach"},
        footer=8,
    ),
    _host_keys(id="nodes.keys", help="Shows the host key of a node whose key was rejected.", views=PER_NODE),
    ActionSpec(
        id="node.reach",
        title="SSH settings",
        help="Shows and edits the node's SSH settings, and where each one comes from.",
        keys=("M",),
        kinds=_NODE,
        views=(LIST_IDS - {"alarms"}) | {"describe"},
        verb="reach",
        arguments="NAME",
        footer=4,
        when=_uses_ssh,
        run=GoTo("reach"),
    ),
    program_command(
        id="link.offer",
        title="connect nodes",
        help="Shows other ways to connect to nodes that SSH cannot reach, such as a temporary relay service.",
        verb="link",
        when=has_nodes,
        run=CallHandler("link-offer"),
    ),
    _end_relay(id="link.end", verb="unlink", group="Program"),
    _end_relay(id="nodes.unlink", keys=("D",), low_priority=True, views=frozenset({"nodes"})),
    ActionSpec(
        id="question.open",
        title="pending confirmation",
        help="Opens the first pending prompt: a change to confirm, an SSH login, or a choice of how to reach nodes.",
        keys=("A",),
        verb="answer",
        run=CallHandler("question"),
    ),
)

"""Lists the actions and views that are unavailable in a replay, and the reason for each.

A replay shows a recorded past state of the cluster. It cannot change anything, or use a feature that needs the live
cluster.
"""

from __future__ import annotations

from tui.actions.spec import ActionSpec

NO_CHANGES = "nothing can be changed in a replay"
_LOGS = "logs were not recorded; the details of a failed task show its last lines"
_INSPECT = "the output of docker inspect was not recorded"
_FILES = "files were not recorded"
_TESTS = "a replay cannot test the network"
_NODES = "a replay cannot connect to nodes"
_SHELLS = "a replay has no shells"
_LIVE = "not recorded; it needs the live cluster"

#: Why each view is unavailable.
VIEWS_REFUSED = {
    "logs": _LOGS,
    "yaml": _INSPECT,
    "files": _FILES,
    "reach": _NODES,
    "sessions": _SHELLS,
    **dict.fromkeys(("trace", "doctor", "capture", "names", "interfaces"), _TESTS),
    **dict.fromkeys(("form", "join", "unlock", "all"), NO_CHANGES),
    **dict.fromkeys(("inside", "layers", "tokens", "disk", "revisions", "updates", "journal", "forwards"), _LIVE),
}

#: Why each read-only action is unavailable, by action ID or by the part of the ID before the dot.
_ACTIONS_REFUSED = {
    **VIEWS_REFUSED,
    **dict.fromkeys(("json", "copy.secrets", "stack.compose"), _INSPECT),
    **dict.fromkeys(("container.files", "container.copy"), _FILES),
    **dict.fromkeys(("port.trace", "routes.trace", "open.doctor", "cause.again"), _TESTS),
    **dict.fromkeys(("node.try", "node.keys", "node.reach", "nodes", "link", "timeline.link", "question"), _NODES),
    **dict.fromkeys(("change.plan", "registry", "alarm.mute", "alarm.mute-all", "alarm.try"), NO_CHANGES),
    **dict.fromkeys(("container.inside", "image", "swarm", "stack.revisions", "stack.images"), _LIVE),
    **dict.fromkeys(("change.journal", "forward"), _LIVE),
    "own": "custom commands do not run in a replay",
    "refresh": "a replay has nothing to refresh",
}


def replay_refusal(action: ActionSpec) -> str:
    """Returns why ``action`` is unavailable while a recorded past state is shown; empty if it is available."""
    if action.id.startswith("shell"):
        return _SHELLS
    if action.changes:
        return NO_CHANGES
    return _ACTIONS_REFUSED.get(action.id) or _ACTIONS_REFUSED.get(action.id.partition(".")[0], "")

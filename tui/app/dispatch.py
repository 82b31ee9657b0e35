"""Runs the action that the user chose with a key, a ``:`` command or the action menu."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from backends.model import Key, Kind
from backends.util.wording import listing
from tui.actions.keys.keymap import availability
from tui.actions.registry import CALLED
from tui.actions.replay.refusals import replay_refusal
from tui.actions.spec import ActionContext, ActionSpec
from tui.views.details.objects import is_connected, name_of

if TYPE_CHECKING:
    from tui.app.workspace import Workspace

#: IDs of the actions that open a shell. Keys typed after one of them are meant for that shell.
SHELLS = ("shell", "shell.node", "shell.tools", "shell.exec", "shell.copy")
#: The units in which the user can step through a recording.
_UNITS = ("event", "minute")


def press(workspace: Workspace, key: str) -> None:
    workspace.prompts.set_origin()
    page, view = workspace.page, workspace.location.view
    kind = page.targets[0].kind if page.targets else None
    action = workspace.keymap.resolve(key, view=view, kind=kind, pane=page.pane)
    page.note_key()
    if page.is_on_heading and (action.verb == "open" if action else key == "enter"):
        action = next(one for one in workspace.keymap.actions if one.heading_default)
    if action is not None:
        workspace.run_action_spec(action)
    else:
        workspace.hint(workspace.keymap.unbound_hint(key, view=view, kind=kind))


def run_action(workspace: Workspace, action: ActionSpec, context: ActionContext) -> None:
    """Runs an action, or tells the user why it is not available. Errors are shown, never raised."""
    if (
        workspace.parts.replay is not None and workspace.parts.replay.shows_last_lines(action, context)
    ) or workspace.refuses_in_replay(replay_refusal(action)):
        pass
    elif refusal := _refusal(workspace, action, context):
        (workspace.show_toast if action.changes else workspace.hint)(f"{action.title}: {refusal}")
    elif not (action.changes and workspace.defer_until_confirmed(lambda: run_action(workspace, action, context))):
        try:
            result = action.run(context)
        except Exception as error:
            workspace.report_error(action.title, error)
            return
        if inspect.iscoroutine(result):
            workspace.start_task(result, action.title)
    if action.id in SHELLS and not workspace.shells.is_busy and not workspace.dialog.has_keys:
        workspace.input_guard.interrupt()  # no shell opened, so the keys typed for it are dropped


def _refusal(workspace: Workspace, action: ActionSpec, context: ActionContext) -> str:
    """Returns why an action cannot run now, or an empty string."""
    allowed = True if action.id == "back" else availability(action, context)
    if allowed is True and action.changes and action.kinds and context.targets and _is_typed_blind(workspace):
        allowed = "ignored because the list was not shown yet; press the key again"
        workspace.input_guard.interrupt()
    if allowed is True:
        return ""
    loading = workspace.ctx.snapshot.listed.keys() - context.snapshot.listed.keys()
    if any(target.kind in loading for target in context.targets):
        return "the list is still loading; press the key again"
    return allowed or "not available here"


def _is_typed_blind(workspace: Workspace) -> bool:
    """Whether the key came before the first list, behind a queue of other keys, or at a screen that was outdated."""
    guard = workspace.input_guard
    return workspace.screen.typed_blind or guard.lags or workspace.app.was_stale(guard.arrival)


def call(workspace: Workspace, name: str, arguments: Sequence[str]) -> None:
    """Runs the action handler called ``name``.

    App-wide handlers are looked up in ``_HANDLERS``, and names that start with ``dock.`` go to the shell and log panes.
    Any other name is offered to the open dialog, then to the current page.
    """
    if name in _HANDLERS:
        _HANDLERS[name](workspace, *arguments)
        return
    if name.startswith("dock."):
        workspace.parts.dock.act(name.removeprefix("dock."))
        return
    if name not in CALLED:
        raise LookupError(f"unknown action {name}")
    dialog = workspace.dialog.content
    if not ((dialog is not None and dialog.act(name)) or workspace.page.act(name, arguments)):
        workspace.hint("not available here")


def _try_nodes(workspace: Workspace, *node_ids: str) -> None:
    nodes = workspace.cluster.nodes
    if nodes is None:
        return
    snapshot, served = workspace.cluster.snapshot, nodes.relay_service.served
    if node_ids and all(node_id in served and is_connected(snapshot, node_id) for node_id in node_ids):
        workspace.hint(f"connected through the relay service; {workspace.ctx.hint('M')} tests SSH")
        return
    for node_id in node_ids:
        workspace.prompts.expect_login(node_id)
        workspace.start_task(nodes.try_again(node_id), "try")
    names = [name_of(snapshot, Key(Kind.NODE, node_id)) for node_id in node_ids]
    workspace.hint(f"connecting to {listing(names, max_items=3)}")


def _reach_all(workspace: Workspace) -> None:
    async def reach() -> None:
        workspace.prompts.set_origin()
        await workspace.prompts.reach(
            workspace.cluster.snapshot.nodes, optional=True, patient=False, to="show the traffic of all nodes"
        )

    workspace.start_task(reach(), "connect")


def _offer_link(workspace: Workspace, *_: str) -> None:
    if workspace.parts.node_reach is not None:
        workspace.start_task(workspace.parts.node_reach.offer(), "connect")


def _end_link(workspace: Workspace, *_: str) -> None:
    if workspace.parts.node_reach is not None:
        workspace.start_task(workspace.parts.node_reach.end(), "end the relay service")


def _host_keys(workspace: Workspace, node_id: str = "", *_: str) -> None:
    from tui.app.questions import HostKeysDialog

    if (node := workspace.cluster.snapshot.nodes.get(node_id)) is not None:
        workspace.dialog.open(HostKeysDialog(workspace, node))


def _copy_files(workspace: Workspace, *arguments: str) -> None:
    from tui.actions.copy_line import CopyLine

    kind, id, name, path, local, into, *flags = arguments
    if into and workspace.defer_until_confirmed(lambda: _copy_files(workspace, *arguments)):
        return
    workspace.hint(f"copying {path if not into else local}")
    workspace.parts.copies.start(
        Key(Kind(kind), id), CopyLine(name, path, local, bool(into), "-L" in flags, "-a" in flags)
    )


def _forward(workspace: Workspace, *arguments: str) -> None:
    from tui.screens.forwarding import forward

    workspace.start_task(forward(workspace, *arguments), "forward")


def _open_menu(workspace: Workspace) -> None:
    from tui.app.menu import ActionMenu

    workspace.filter_input.end()
    workspace.dialog.open(ActionMenu(workspace, workspace.dialog.content))


def _suspend(workspace: Workspace, *_: str) -> None:
    from tui.app.suspending import suspend

    suspend(workspace)


def _scope(workspace: Workspace, name: str = "") -> None:
    from tui.app.scoping import choose_scope

    choose_scope(workspace, name)


def _last_view(workspace: Workspace) -> None:
    if workspace.nav.last is None:
        workspace.hint("no earlier view")
    else:
        workspace.go(workspace.nav.last)


def _refresh(workspace: Workspace) -> None:
    workspace.cluster.retry(start=True)
    workspace.cluster.refresh()
    workspace.hint("refreshing")


def _go_to_alarm(workspace: Workspace) -> None:
    """Opens the list of alarms. If a notification has just announced a single alarm, shows the affected object instead.

    If the notification came from another open cluster, switches to that cluster first.
    """
    clusters = workspace.app.clusters
    announced = [message.alarms_of for message in workspace.screen.toast.dismissed]
    source = next((one for one in (workspace, *clusters.all) if one in announced), workspace)
    clusters.show(source)
    source.parts.alarms.go(announced=source in announced)


def _session(workspace: Workspace, id: str, *, close: bool) -> None:
    """Focuses the shell with this ID, switching to its cluster if necessary. With ``close``, closes it instead."""
    for owner in workspace.app.clusters.all:
        for tab in owner.parts.dock.tabs if owner.has_dock else ():
            if tab.terminal is None or str(tab.terminal.shell.id) != id:
                continue
            if close:
                owner.parts.dock.ask_to_close(tab, workspace)
            else:
                workspace.app.clusters.show(owner)
                owner.parts.dock.enter(tab)
            return


def _replay_at(workspace: Workspace, *words: str) -> None:
    if not words:
        workspace.edit_command("at ")
    elif (at := workspace.resolve_time(" ".join(words))) is not None:
        workspace.replay_at(at, settle=False)
    elif workspace.parts.replay is not None:
        workspace.parts.replay.leave()
    else:
        workspace.hint("this is the live cluster")


def _toggle_replay(workspace: Workspace) -> None:
    if workspace.parts.replay is None:
        workspace.edit_command("at ")
    else:
        workspace.parts.replay.leave()


def _step(name: str, workspace: Workspace) -> None:
    if workspace.parts.replay is not None:
        workspace.parts.replay.step(name)


#: Handlers that work on every page. Each takes the workspace and the action's arguments.
_HANDLERS: dict[str, Callable[..., None]] = {
    "detail-size": lambda workspace: workspace.screen.resize_detail(),
    "palette": _open_menu,
    "hint": lambda workspace, text: workspace.hint(text),
    "switch-tab": lambda workspace, view: workspace.pages.switch_tab(view),
    "scope": _scope,
    "last-view": _last_view,
    "quit": lambda workspace, *_: workspace.app.clusters.quit(),
    "suspend": _suspend,
    "refresh": _refresh,
    "theme": lambda workspace, name="", *_: workspace.app.use_theme(name),
    "context": lambda workspace, name: workspace.app.clusters.open_context(name),
    "demo": lambda workspace: workspace.app.clusters.open_demo(),
    "next-cluster": lambda workspace: workspace.app.clusters.show_next(),
    "close-cluster": lambda workspace: workspace.app.clusters.close_current(),
    "node-try": _try_nodes,
    "reach-all": _reach_all,
    "link-offer": _offer_link,
    "link-end": _end_link,
    "node-keys": _host_keys,
    "forward": _forward,
    "copy-files": _copy_files,
    "question": lambda workspace: workspace.prompts.open_next(),
    "alarm-go": _go_to_alarm,
    "replay-at": _replay_at,
    "replay-toggle": _toggle_replay,
    **{
        f"replay-{direction}-{unit}": partial(_step, f"{direction}-{unit}")
        for direction in ("previous", "next")
        for unit in _UNITS
    },
    "session-open": partial(_session, close=False),
    "session-close": partial(_session, close=True),
}

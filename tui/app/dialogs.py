"""Opens a prompt or dialog by name. For example, ``scale`` opens the prompt for a replica count.

Actions request these by calling ``Ui.prompt``.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from backends.model import Key
from tui.screens.change.add_to_service import AddToService
from tui.screens.change.data_prompts import BackupPrompt, MovePrompt, RestorePrompt
from tui.screens.change.maintenance import MaintainPrompt
from tui.screens.change.network_connect import ConnectDialog, choose_disconnect, disconnect
from tui.screens.change.network_in_use import remove
from tui.screens.change.network_prune import open_prune
from tui.screens.change.newer_image import report_newer_images
from tui.screens.change.node_dialog import availability_dialog, removal_dialog
from tui.screens.change.prompts import ImagePrompt, ScalePrompt
from tui.screens.change.recover import offer_recovery
from tui.screens.change.registry_login import login
from tui.screens.change.stacks import redeploy, write_compose
from tui.screens.custom_command import run_custom_command

if TYPE_CHECKING:
    from tui.app.workspace import Workspace


def open_prompt(workspace: Workspace, what: str, keys: tuple[Key, ...], label: str = "") -> None:
    """Opens the prompt or dialog named ``what``, such as ``scale``, for the objects in ``keys``.

    ``label`` is an extra argument whose meaning depends on ``what``. For example, it is the label filter of a prune,
    the path of a compose file to write, or the name of a custom command.
    """
    match what:
        case "scale":
            workspace.open_dialog(ScalePrompt(workspace, keys))
        case "image":
            workspace.open_dialog(ImagePrompt(workspace, keys))
        case "node":
            workspace.open_dialog(availability_dialog(workspace, keys))
        case "node-remove":
            workspace.open_dialog(removal_dialog(workspace, workspace.cluster.snapshot.nodes[keys[0].id]))
        case "add-to-service":
            workspace.open_dialog(AddToService(workspace, keys[0]))
        case "move":
            workspace.open_dialog(MovePrompt(workspace, keys[0]))
        case "backup":
            workspace.open_dialog(BackupPrompt(workspace, keys[0]))
        case "restore":
            workspace.open_dialog(RestorePrompt(workspace))
        case "maintain":
            workspace.open_dialog(MaintainPrompt(workspace, keys))
        case "transfer" | "maintenance":
            workspace.parts.change_flow.show_transfer(what)
        case "connect":
            workspace.open_dialog(ConnectDialog(workspace, keys[0]))
        case "disconnect":
            disconnect(workspace, *keys)
        case "container-disconnect":
            choose_disconnect(workspace, keys[0])
        case "network-remove":
            workspace.start_task(remove(workspace, keys[0]), "networks")
        case "prune":
            workspace.start_task(open_prune(workspace, label), "prune")
        case "login":
            workspace.start_task(login(workspace, label), "login")
        case "newer-image":
            workspace.start_task(report_newer_images(workspace, keys), "images")
        case "trace":
            from tui.screens.trace_prompt import TracePrompt

            workspace.open_dialog(TracePrompt(workspace, keys[0]))
        case "trace-port":
            from tui.screens.trace_prompt import TracePrompt, published_port

            if port := published_port(workspace.page):
                workspace.open_dialog(TracePrompt(workspace, None, port))
            else:
                workspace.hint(workspace.page.no_target_reason)
        case "own-command":
            workspace.start_task(run_custom_command(workspace, keys[0], label), label)
        case "recover":
            workspace.start_task(offer_recovery(workspace, explicit=True), "unfinished changes")
        case "redeploy":
            workspace.start_task(redeploy(workspace, keys[0].id), "the last deploy")
        case "compose":
            workspace.start_task(write_compose(workspace, keys[0].id, label), "the compose file")
        case _:
            raise LookupError(f"unknown dialog {what}")

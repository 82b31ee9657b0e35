"""Opens a prompt or dialog by name. For example, ``scale`` opens the prompt for a replica count.

Actions request these by calling ``Ui.prompt``.
"""

from __future__ import annotations

from backends.change.line import parse_line
from backends.change.network.requests import NetworkDisconnect
from backends.change.network.users import name_of
from backends.change.request import Request
from backends.model import Key
from backends.quoting import command_line
from tui.screens.change.network_connect import ConnectDialog
from tui.screens.change.network_in_use import remove
from tui.screens.change.network_prune import open_prune
from tui.screens.change.newer_image import report_newer_images
from tui.screens.change.node_dialog import availability_dialog, removal_dialog
from tui.screens.change.prompts import ImagePrompt, ScalePrompt
from tui.screens.change.recover import offer_recovery
from tui.screens.change.registry_login import login
from tui.screens.change.stacks import redeploy, write_compose
from tui.screens.custom_command import run_custom_command
from tui.screens.protocol import ScreenUi


def open_prompt(screen: ScreenUi, what: str, keys: tuple[Key, ...], label: str = "") -> None:
    """Opens the prompt or dialog named ``what``, such as ``scale``, for the objects in ``keys``.

    ``label`` is an extra argument whose meaning depends on ``what``. For example, it is the label filter of a prune,
    the path of a compose file to write, or the name of a custom command.
    """
    match what:
        case "scale":
            screen.prompt_pane.open(ScalePrompt(screen, keys))
        case "image":
            screen.prompt_pane.open(ImagePrompt(screen, keys))
        case "node":
            screen.dialog.open(availability_dialog(screen, keys))
        case "node-remove":
            screen.dialog.open(removal_dialog(screen, screen.cluster.snapshot.nodes[keys[0].id]))
        case "connect":
            screen.dialog.open(ConnectDialog(screen, keys[0]))
        case "disconnect":
            disconnect(screen, *keys)
        case "network-remove":
            screen.start_task(remove(screen, keys[0]), "networks")
        case "prune":
            screen.start_task(open_prune(screen, label), "prune")
        case "login":
            screen.start_task(login(screen, label), "login")
        case "newer-image":
            screen.start_task(report_newer_images(screen, keys), "images")
        case "trace":
            from tui.screens.trace_prompt import TracePrompt

            screen.prompt_pane.open(TracePrompt(screen, keys[0]))
        case "trace-port":
            from tui.screens.trace_prompt import TracePrompt, published_port

            if port := published_port(screen):
                screen.prompt_pane.open(TracePrompt(screen, None, port))
            else:
                screen.hint(screen.page.no_target_reason)
        case "own-command":
            screen.start_task(run_custom_command(screen, keys[0], label), label)
        case "recover":
            screen.start_task(offer_recovery(screen, explicit=True), "unfinished changes")
        case "redeploy":
            screen.start_task(redeploy(screen, keys[0].id), "the last deploy")
        case "compose":
            screen.start_task(write_compose(screen, keys[0].id, label), "the compose file")
        case _:
            raise LookupError(f"unknown dialog {what}")


def disconnect(screen: ScreenUi, network_key: Key, holder: Key) -> None:
    """Disconnects a container from a network, after asking the user to confirm.

    ``holder`` identifies the container, or an endpoint that a deleted container left behind. Such an endpoint is
    removed with ``--force``.
    """
    snapshot, holder_id = screen.ctx.snapshot, holder.id
    network = snapshot.networks.get(network_key.id)
    if network is None:
        screen.show_message("The network no longer exists.", bad=True)
        return
    network_name = name_of(network, snapshot)
    container = snapshot.containers.get(holder_id)
    if container is not None:
        request: Request = NetworkDisconnect(network=network_name, container=container.name)
        node_id = container.node_id
    elif holder_id.startswith("endpoint/"):
        name = holder_id.rpartition("/")[2]
        end = next((e for e in network.endpoints if name in (e.endpoint_id, e.name, e.container_id)), None)
        if end is None:
            screen.show_message("The endpoint no longer exists.", bad=True)
            return
        # Its container no longer exists, so the engine removes the endpoint only with --force.
        line = command_line("docker network disconnect --force", network_name, end.name or end.container_id)
        parsed = parse_line(line)
        if not isinstance(parsed, Request):
            screen.show_message(parsed[0].message, bad=True)
            return
        request, node_id = parsed, end.node_id
    else:
        task = next((t for t in snapshot.tasks.values() if t.container_id == holder_id), None)
        request = NetworkDisconnect(network=network_name, container=holder_id)
        node_id = task.node_id if task is not None else ""
    targets = (network.key, *((container.key,) if container is not None else ()))
    screen.change_flow.request(request, targets, node=node_id, title=f"Disconnect from {network.name}")

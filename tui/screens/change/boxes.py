"""Prompts and boxes of changes, by the names that actions give to ``Ui.prompt``."""

from __future__ import annotations

from backends.change.line import parse_line
from backends.change.network.requests import NetworkDisconnect
from backends.change.network.users import name_of
from backends.change.request import Request
from backends.model import Key
from backends.quoting import command_line
from tui.screens.change.network_connect import ConnectBox
from tui.screens.change.network_held import remove
from tui.screens.change.network_prune import open_prune
from tui.screens.change.newer_image import tell_newer
from tui.screens.change.node_box import availability_box, removal_box
from tui.screens.change.prompts import ImagePrompt, ScalePrompt
from tui.screens.change.recover import offer_recovery
from tui.screens.change.registry_login import login
from tui.screens.change.stacks import redeploy, write_compose
from tui.screens.own_command import run_own
from tui.screens.protocol import ScreenUi


def open_prompt(screen: ScreenUi, what: str, keys: tuple[Key, ...], label: str = "") -> None:
    """Opens the prompt or box that asks for the rest of a change to ``keys``; ``label`` is that of the networks to
    prune, the file to write, or the name of the user's command."""
    match what:
        case "scale":
            screen.prompt_pane.open(ScalePrompt(screen, keys))
        case "image":
            screen.prompt_pane.open(ImagePrompt(screen, keys))
        case "node":
            screen.box.open(availability_box(screen, keys))
        case "node-remove":
            screen.box.open(removal_box(screen, screen.cluster.snapshot.nodes[keys[0].id]))
        case "connect":
            screen.box.open(ConnectBox(screen, keys[0]))
        case "disconnect":
            disconnect(screen, *keys)
        case "network-remove":
            screen.begin(remove(screen, keys[0]), "networks")
        case "prune":
            screen.begin(open_prune(screen, label), "prune")
        case "login":
            screen.begin(login(screen, label), "login")
        case "newer-image":
            screen.begin(tell_newer(screen, keys), "images")
        case "trace":
            from tui.screens.trace_prompt import TracePrompt

            screen.prompt_pane.open(TracePrompt(screen, keys[0]))
        case "trace-port":
            from tui.screens.trace_prompt import TracePrompt, published_port

            if port := published_port(screen):
                screen.prompt_pane.open(TracePrompt(screen, None, port))
            else:
                screen.hint(screen.page.nothing)
        case "own-command":
            screen.begin(run_own(screen, keys[0], label), label)
        case "recover":
            screen.begin(offer_recovery(screen, asked=True), "unfinished changes")
        case "redeploy":
            screen.begin(redeploy(screen, keys[0].id), "the last deploy")
        case "compose":
            screen.begin(write_compose(screen, keys[0].id, label), "the compose file")
        case _:
            raise LookupError(f"no prompt {what}")


def disconnect(screen: ScreenUi, network_key: Key, holder: Key) -> None:
    """Takes a container, or a stale endpoint by force, off a network; one line asks first."""
    snapshot, held = screen.moment.snapshot, holder.id
    network = snapshot.networks.get(network_key.id)
    if network is None:
        screen.say("The network is gone.", bad=True)
        return
    words = name_of(network, snapshot)
    container = snapshot.containers.get(held)
    if container is not None:
        request: Request = NetworkDisconnect(network=words, container=container.name)
        node_id = container.node_id
    elif held.startswith("endpoint/"):
        name = held.rpartition("/")[2]
        end = next((e for e in network.endpoints if name in (e.endpoint_id, e.name, e.container_id)), None)
        if end is None:
            screen.say("The endpoint is gone.", bad=True)
            return
        # Its container is gone: only by force does the engine drop what is left of it.
        line = command_line("docker network disconnect --force", words, end.name or end.container_id)
        parsed = parse_line(line)
        if not isinstance(parsed, Request):
            screen.say(parsed[0].sentence, bad=True)
            return
        request, node_id = parsed, end.node_id
    else:
        task = next((t for t in snapshot.tasks.values() if t.container_id == held), None)
        request = NetworkDisconnect(network=words, container=held)
        node_id = task.node_id if task is not None else ""
    targets = (network.key, *((container.key,) if container is not None else ()))
    screen.change_flow.request(request, targets, node=node_id, title=f"Disconnect from {network.name}")

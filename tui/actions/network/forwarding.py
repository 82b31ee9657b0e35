"""Actions that forward a local port to a container, and that manage the list of open forwards.

A forward is started with the ``F`` key or the ``:forward`` command.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Sequence
from typing import NamedTuple

from backends.model import Key, Snapshot
from tui.actions.exec_targets import EXEC_KINDS, exec_targets
from tui.actions.handlers import OpenHandler, page_key, program_command, with_arguments
from tui.actions.shell import LOOKUP_ORDER, can_exec, connects_on_demand
from tui.actions.spec import ActionContext, ActionSpec, Ui
from tui.actions.views import LIST_IDS
from tui.views.details.container import container_name
from tui.views.details.objects import find

_VIEW = frozenset({"forwards"})
_NEEDS = "forwarding needs"
_PORTS = re.compile(r"(\d{1,5})(?::(\d{1,5}))?", re.ASCII)


def parse_ports(text: str) -> tuple[int, int]:
    """Parses ``PORT[:LOCAL]`` into (container port, port on this machine). Raises ``ValueError`` on bad input.

    The second port is 0 if any free port will do.
    """
    match = _PORTS.fullmatch(text)
    port, local = (int(part or 0) for part in match.groups()) if match else (0, 0)
    if not 0 < port < 65536 or local > 65535:
        raise ValueError(
            f"{text} is not a valid port; use PORT or PORT:LOCAL, each from 1 to 65535 "
            "(80:8080 is container port 80 on local port 8080)"
        )
    return port, local


def explicit_ports(text: str, port: str, local: str) -> tuple[int, int]:
    """Returns (container port, local port) from the arguments of a ``forward`` command.

    ``text`` is the positional argument, such as ``80:8080``. ``port`` and ``local`` are the values of ``--port`` and
    ``--local``. Each is empty if it was not given.
    """
    for option, value in (("--port", port), ("--local", local)):
        if value and not (re.fullmatch(r"[0-9]{1,5}", value) and (option == "--port") <= int(value) < 65536):
            raise ValueError(f"{option} takes a port from 1 to 65535, not {value}")
    if (text and port) or (local and ":" in text):
        raise ValueError(f"{text} and {'--port' if port else '--local'} both name a port; give only one of them")
    if not text and not port:
        raise ValueError("--local needs the container's port, too: --port PORT")
    inner, outer = parse_ports(text or port)
    return inner, int(local or outer)


def exposed(ui: Ui, snapshot: Snapshot, key: Key) -> list[int]:
    """Returns the TCP ports that a container exposes.

    ``key`` identifies the container. It may also identify a task or service, in which case one of its containers is
    used.
    """
    targets = exec_targets(snapshot, key, can_connect=connects_on_demand(ui))
    container = None if isinstance(targets, str) else snapshot.containers.get(targets[0].key.id)
    return sorted({p.container_port for p in container.ports if p.protocol == "tcp"}) if container is not None else []


def _prompt(context: ActionContext) -> None:
    """Opens the ``:`` command line, prefilled to forward a port of the selected container: ``forward 80``."""
    declared = exposed(context.ui, context.snapshot, context.targets[0])
    context.ui.edit_command(f"forward {declared[0] if declared else '--port '}")


class _ForwardRequest(NamedTuple):
    key: Key
    name: str
    port: int
    local: int
    all_users: bool


def _split_options(arguments: Sequence[str]) -> tuple[list[str], dict[str, str]]:
    """Separates options from positional arguments. Raises ``ValueError`` on bad input."""
    positional: list[str] = []
    options: dict[str, str] = {}
    rest = iter(arguments)
    for arg in rest:
        name, equals, value = arg.partition("=")
        if not arg.startswith("--"):
            positional.append(arg)
        elif name in options:
            raise ValueError(f"{name} is given twice")
        elif arg == "--all-users":
            options[name] = "yes"
        elif name in ("--port", "--local"):
            options[name] = value if equals else next(rest, "")
            if not options[name]:
                raise ValueError(f"{name} needs a value: {name} PORT")
        else:
            raise ValueError(f"forward takes --port PORT, --local PORT and --all-users, not {arg}")
    return positional, options


def _parse_arguments(context: ActionContext) -> _ForwardRequest:
    """Parses the arguments of ``:forward``: ``NAME PORT[:LOCAL]`` and options.

    Without ``NAME``, uses the selected row. Raises ``ValueError`` on bad input.
    """
    names, options = _split_options(context.arguments)
    text = names.pop() if len(names) > ("--port" in options) else ""
    row = next((key for key in context.targets if key.kind in EXEC_KINDS), None)
    key = find(context.snapshot, names[0], LOOKUP_ORDER) if names else row
    if key is None or not (text or "--port" in options) or len(names) > 1:
        if row is None:
            raise ValueError("forward needs a container and a port: :forward NAME PORT")
        raise ValueError("forward needs a port: :forward [NAME] PORT")
    port, local = explicit_ports(text, options.get("--port", ""), options.get("--local", ""))
    targets = (
        key
        if isinstance(key, str)
        else exec_targets(context.snapshot, key, can_connect=connects_on_demand(context.ui), needs=_NEEDS)
    )
    if isinstance(targets, str):
        raise ValueError(targets)
    container = context.snapshot.containers.get(targets[0].key.id)
    name = container_name(container, context.snapshot) if container is not None else targets[0].name
    return _ForwardRequest(targets[0].key, name, port, local, "--all-users" in options)


def _preview(context: ActionContext) -> str:
    _, name, port, local, all_users = _parse_arguments(context)
    source = f"local port {local}" if local else "a local port"
    users = "all local users" if all_users or sys.platform != "linux" else "you only"
    return f"Forwards {source} → port {port} of {name}, for {users}."


def _forward(context: ActionContext, request: _ForwardRequest) -> None:
    key, name, port, local, all_users = request
    context.ui.call("forward", key.kind.value, key.id, name, str(port), str(local), "yes" if all_users else "")


FORWARDING: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="container.forward",
        title="forward port",
        help="Makes a TCP port of the container reachable on this machine, until dnet-tui exits.",
        section="Network",
        keys=("F",),
        low_priority=True,
        kinds=EXEC_KINDS,
        views=LIST_IDS | {"describe"},
        changes=True,
        when=lambda context: can_exec(context, _NEEDS),
        run=_prompt,
    ),
    ActionSpec(
        id="forward.port",
        title="forward port",
        help="Forwards a local port (LOCAL) to a container's TCP port (PORT). Options: --port, --local, --all-users.",
        group="Object",
        verb="forward",
        arguments="[NAME] PORT[:LOCAL]",
        changes=True,
        preview=_preview,
        run=with_arguments(_parse_arguments, _forward),
    ),
    program_command(
        id="forward.list",
        title="forwards",
        help="Shows the forwarded ports and their traffic.",
        verb="forwards",
        run=OpenHandler("forwards"),
    ),
    page_key("forward.end", "close", "Closes the port on this machine.", "ctrl+d", views=_VIEW, footer=1),
    page_key(
        "forward.copy",
        "copy address",
        "Copies the local address to your clipboard.",
        "c",
        views=_VIEW,
        panes=frozenset({"list"}),
        footer=2,
    ),
)

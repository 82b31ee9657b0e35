"""Opens a shell in a container or on a node, hands it the real terminal, and restores the app afterwards."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from textual.app import SuspendNotSupported

from backends.api import ExecRequest, ExecSession
from backends.errors import BackendError, Disconnected, TimedOut, Unreachable
from backends.model import Key, Kind, Snapshot
from tui.actions.exec_targets import ExecTarget, exec_targets, tasks_unlisted
from tui.details.container import container_name
from tui.details.objects import is_connected, name_of
from tui.screens.tasks import wait_until
from tui.terminal.handover import HandoverEnd, discard_input, hand_over, raw, wait_for_enter, window
from tui.text.clean import clean

if TYPE_CHECKING:
    from backends.change.run.one_off import OneOff
    from tui.app.workspace import Workspace

#: Seconds to wait for the exit code, since the engine may be unreachable.
EXIT_CODE_TIMEOUT = 3.0
#: Seconds to wait for the list of a service's tasks.
_TASKS_TIMEOUT = 15.0
#: Returns to the primary screen, shows the cursor and resets whatever the command has set.
_RESET = "\x1b[?1047l\x1b7\x1b[r\x1b8\x1b[0m\x1b[?25h"
#: Exit codes of a shell killed by a signal: 128 plus SIGHUP, SIGKILL or SIGTERM.
_KILLED = frozenset({129, 137, 143})
_MEANING = {126: "not executable", 127: "not found", 130: "interrupted", 137: "killed", 143: "terminated"}


def banner(workspace: Workspace, title: str, command: str) -> str:
    """Returns the line printed when a shell opens, which says where it runs and how to exit.

    On a production or staging cluster, the line starts with a badge that says so.
    """
    session = workspace.session
    chip = {"production": "\x1b[1;97;41m PRODUCTION \x1b[0m ", "staging": "\x1b[30;43m STAGING \x1b[0m "}.get(
        session.mark, ""
    )
    if "NO_COLOR" in os.environ and chip:
        chip = f"\x1b[7m {session.mark.upper()} \x1b[0m "
    where = clean(workspace.labelled(title))
    return f"\r\n{chip}\x1b[1m{where}\x1b[0m  {clean(command)}   \x1b[2mexit or ctrl+] to return\x1b[0m\r\n"


def outcome(title: str, command: str, ending: HandoverEnd, code: int | None, *, node: bool = False) -> tuple[str, bool]:
    """Describes how a shell or command ended. Returns the message and whether it is an error.

    ``title`` names the container in which the command ran. If ``node`` is set, it names a node instead.
    """
    title = f"on {title}" if node else f"in {title}"
    if ending.problem:
        return f"the connection to {command} {title} was lost: {ending.problem}", True
    if ending.detached:
        # The engine does not stop a command whose terminal goes away. It was sent ctrl-c and ctrl-d, which not every
        # program exits on. sshd sends a hangup.
        return f"detached from {command} {title}" + ("" if node else "; its command may still be running"), False
    if code is None:
        return f"{command} {title} ended", False
    meaning = f", {_MEANING[code]}" if code in _MEANING else ""
    return f"{command} {title} exited with code {code}{meaning}", False


async def run_shell(workspace: Workspace, key: Key, request: ExecRequest, *, one_off: bool = False) -> None:
    """Runs an interactive shell or command in a container or on a node, giving it the terminal until it exits or the
    user detaches.

    Raises ``BackendError`` if it cannot start, for example because the image has no shell or the container has stopped.
    """
    try:
        if one_off:
            await _run_in_copy(workspace, key, request)
            return
        if key.kind is Kind.SERVICE:
            targets = await _replicas(workspace, key)
            if len(targets) > 1:
                workspace.choose_replica(key, targets, request)
                return
            key = targets[0].key
        await _run_shell(workspace, key, request)
    except _Cancelled:
        workspace.hint("cancelled")
    except Exception:
        workspace.hint("")  # it is no longer opening
        raise
    finally:
        if workspace.typed_ahead.end():
            workspace.hint("keys typed for the shell were dropped")
            workspace.input_guard.interrupt()


async def _replicas(workspace: Workspace, key: Key) -> tuple[ExecTarget, ...]:
    """Loads a service's tasks, and returns the replicas in which a shell can be opened. Raises ``BackendError``."""
    cluster = workspace.cluster
    name = name_of(cluster.snapshot, key)
    workspace.hint(f"locating the replicas of {name}; esc cancels")
    workspace.located = frozenset({key.id})
    workspace.watch_soon()
    try:
        if not await wait_until(cluster, lambda: not tasks_unlisted(cluster.snapshot, key), _TASKS_TIMEOUT):
            raise TimedOut(f"The manager has not listed the tasks of {name}.", hint="Try again.")
    finally:
        workspace.located = frozenset()
        workspace.watch_soon()
    workspace.hint("")
    targets = exec_targets(cluster.snapshot, key, can_connect=True)
    if isinstance(targets, str):
        raise BackendError(f"{targets}.")
    return targets


async def _run_in_copy(workspace: Workspace, service: Key, request: ExecRequest) -> None:
    from tui.screens.change.one_off import start_one_off

    copy = await start_one_off(workspace, service, request)
    if copy is None:
        raise _Cancelled
    workspace.typed_ahead.start()  # what was typed so far may have been meant for the plan
    try:
        await _run_shell(workspace, service, request, copy)
    finally:
        await copy.clean_up()


async def _run_shell(workspace: Workspace, key: Key, request: ExecRequest, copy: OneOff | None = None) -> None:
    snapshot = workspace.cluster.snapshot
    title, node_id = (f"the {copy.name}", copy.node_id) if copy is not None else _where(snapshot, key)
    tools_note = ""
    if not is_connected(snapshot, node_id):
        workspace.hint(f"connecting to {snapshot.node_name(node_id)}; esc cancels")
        if not await workspace.prompts.reach((node_id,), host=key.kind is Kind.NODE and request.tools is None):
            raise _Cancelled
    if request.tools is not None:
        image, tools_note = await _tools(workspace, node_id)
        title, request = f"the network of {title}", replace(request, tools=image)
    columns, rows = window(1)
    sized = replace(request, env=request.env or ("TERM=xterm-256color",), size=(columns, rows))
    workspace.hint(f"opening {title}")
    session = await (copy.open(sized) if copy is not None else _start(workspace, key, sized))
    command = "the shell" if tools_note else " ".join(session.command) or "the login shell"
    try:
        greeting = banner(workspace, title.removeprefix("the "), tools_note or command)
        reads_stdin = bool(request.command) and not request.command[0].endswith("sh")
        lost = partial(_lost_notice, title, command, key=key)
        ending, code = await _run_in_terminal(workspace, session, greeting, lost, show_output=reads_stdin)
    except BaseException:
        await session.close()
        raise
    text, bad = outcome(title, command, ending, code, node=key.kind is Kind.NODE)
    # Closing takes a moment, so do it in the background; the user may already open the next shell.
    workspace.start_task(_close_and_report(workspace, session, text, bad=bad, failed=bool(code)), "shell")


class _Cancelled(Exception):
    """Raised when the user declines to connect to the node, or to start the container that a debug shell runs in."""


async def _tools(workspace: Workspace, node_id: str) -> tuple[str, str]:
    """Chooses where a debug shell gets its programs: from the configured tools image, or from the node itself.

    Returns (image, description). The image is empty if the node's programs are used. The description is printed when
    the shell opens.

    If using the node's programs needs a privileged container, asks the user first. Raises ``_Cancelled`` if the user
    declines.
    """
    from backends.debug_tools import has_image
    from backends.probe.probes import PrivilegeMethod
    from tui.screens.helper_consent import prepare_node_access

    image = workspace.settings.tools_image
    node = workspace.cluster.snapshot.node_name(node_id) or "this machine"
    workspace.hint(f"checking access to {node}; esc cancels")
    if image and await has_image(workspace.cluster, node_id, image):
        return image, f"tools from {image}"
    if not await prepare_node_access(workspace, (node_id,), optional=False):
        raise _Cancelled
    (access,) = await workspace.cluster.inside.check_access((node_id,))
    return "", f"tools from {node}" if access.method is PrivilegeMethod.HELPER else f"as root on {node}"


async def _close_and_report(workspace: Workspace, session: ExecSession, text: str, *, bad: bool, failed: bool) -> None:
    await session.close()
    if failed and not bad:
        workspace.hint(text)  # without a check mark
    else:
        workspace.show_message(text, bad=bad)


def _lost_notice(title: str, command: str, ending: HandoverEnd, code: int | None, key: Key) -> str:
    """Returns the notice to print in the terminal when a shell ends unexpectedly.

    The notice asks the user to press enter or ctrl+] to return to the app. Without this pause, text still being typed
    for the shell would trigger the app's shortcuts.
    """
    text, _ = outcome(title, command, ending, code, node=key.kind is Kind.NODE)
    hint = "the shell has ended; press ctrl+] or enter to return"
    return f"{_RESET}\r\n\x1b[7m {clean(text)} \x1b[0m\r\n\x1b[2m{hint}\x1b[0m\r\n"


def _exit_notice(code: int | None) -> str:
    """Returns the line printed below a finished command's output: its exit code, and how to return to the app."""
    ended = "ended" if code is None else f"exited with code {code}"
    return f"{_RESET}\r\n\x1b[2m{ended}; press any key to return\x1b[0m\r\n"


def _where(snapshot: Snapshot, key: Key) -> tuple[str, str]:
    """Returns (title, node ID) for a shell on the object ``key``. An example title is ``db.1 on worker1``."""
    node_id, name = "", name_of(snapshot, key)
    if key.kind is Kind.NODE:
        return name, key.id
    if key.kind is Kind.TASK and key.id in snapshot.tasks:
        node_id = snapshot.tasks[key.id].node_id
    container = snapshot.containers.get(key.id)
    if container is not None:
        node_id, name = container.node_id, container_name(container, snapshot)
    return name + (f" on {snapshot.node_name(node_id)}" if node_id else ""), node_id


async def _start(workspace: Workspace, key: Key, request: ExecRequest) -> ExecSession:
    cluster = workspace.cluster
    if key.kind is not Kind.NODE:
        return await cluster.exec(key, request)
    if cluster.nodes is None:
        raise Unreachable("Other nodes cannot be reached from here.")
    return await cluster.nodes.shell(key.id, request)


async def _run_in_terminal(
    workspace: Workspace,
    session: ExecSession,
    greeting: str,
    lost: Callable[[HandoverEnd, int | None], str],
    *,
    show_output: bool = False,
) -> tuple[HandoverEnd, int | None]:
    """Hands the terminal to a shell or command in a container. Returns (how it ended, exit code).

    If the session dies, waits for Enter, so that keys meant for the shell do not trigger dnet-tui's shortcuts.
    """
    ending, code = HandoverEnd(), None
    try:
        with workspace.suspended(), raw(0):
            os.write(1, greeting.encode("utf-8", "replace"))
            typed = await workspace.typed_ahead.drain(workspace.app.enqueue_key)
            ending, code = await wait_for_exit_code(session, await hand_over(session, typed=typed))
            killed = not show_output and not ending.detached and (code is None or code in _KILLED)
            if ending.problem or killed:
                await wait_for_enter(lost(ending, code), typed=ending.typing)
            elif show_output and not ending.detached:
                await wait_for_enter(_exit_notice(code), any_key=True)
            discard_input()
            if ending.detached:
                # The abandoned prompt stays on the primary screen; make later output start on a new line.
                os.write(1, b"\r\n")
    except SuspendNotSupported:
        ending = HandoverEnd(problem="this terminal cannot run a shell")
    finally:
        if ending.typing or show_output:
            workspace.input_guard.interrupt()
    return ending, code


async def wait_for_exit_code(session: ExecSession, ending: HandoverEnd) -> tuple[HandoverEnd, int | None]:
    """Waits for the exit code of a ``docker exec`` command whose output has ended.

    Returns ``(ending, exit code or None)``. If the wait timed out or lost its connection, ``ending.problem`` says so.
    """
    if ending.detached or ending.problem:
        return ending, None
    try:
        async with asyncio.timeout(EXIT_CODE_TIMEOUT):
            return ending, await session.wait()
    except (Disconnected, TimedOut, Unreachable, TimeoutError):
        return replace(ending, problem="no exit code was received; it may still be running"), None
    except BackendError:
        return ending, None  # the container no longer exists, so neither does the command

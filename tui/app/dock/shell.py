"""Opens a shell in a container or on a node.

A shell runs either directly in the user's terminal or in a pane inside the UI (the dock), and can move between the two.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from textual.app import SuspendNotSupported

from backends.model import Key, Kind
from backends.model.api import ExecRequest, ExecSession
from backends.util.errors import BackendError, Conflict, NotFound, Unreachable
from backends.util.quoting import join
from tui.app.dock.shell_targets import load_replicas, shell_target, successor
from tui.terminal.emulation.shell import Shell, ShellEnd, ShellTarget
from tui.terminal.handover import discard_input, hand_over, raw, wait_for_enter, window
from tui.terminal.pipes import write_all
from tui.text.clean import clean
from tui.views.details.objects import is_connected

if TYPE_CHECKING:
    from backends.change.run.one_off import OneOff
    from tui.app.workspace import Workspace


def _prefix_name(workspace: Workspace) -> str:
    return workspace.keymap.prefix_label.replace("^", "ctrl+", 1)


def banner(workspace: Workspace, title: str, command: str, *, can_dock: bool) -> str:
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
    keys = f"exit or {_prefix_name(workspace)} to {'return' if can_dock else 'close'}"
    return f"\r\n{chip}\x1b[1m{where}\x1b[0m  {clean(command)}   \x1b[2m{keys}\x1b[0m\r\n"


def outcome(target: ShellTarget, command: str, end: ShellEnd | None) -> str:
    """Returns a message such as ``sh in web.1 exited with code 1``, which says how a shell or command ended.

    ``end`` is ``None`` if the user detached from a running shell that could not be kept in a pane.
    """
    on_node = target.key.kind is Kind.NODE
    what = f"{command} {target.where}"
    if end is None:
        # The engine does not stop a command whose terminal goes away, and ``HijackedExec.close`` may fail to stop it.
        return f"detached from {what}" + ("" if on_node else "; its command may still be running")
    return f"the connection to {what} was lost: {end.problem}" if end.problem else f"{what} {end}"


@contextlib.contextmanager
def _opening(workspace: Workspace) -> Iterator[None]:
    """Resets the status message if opening a shell in the ``with`` block does not succeed.

    After an error, the message is cleared. If the user cancels, the message becomes "cancelled".
    """
    try:
        yield
    except _Cancelled:
        workspace.hint("cancelled")
    except Exception:
        workspace.hint("")
        raise


async def run_shell(
    workspace: Workspace, key: Key, request: ExecRequest, *, one_off: bool = False, docked: bool = False
) -> None:
    """Runs an interactive shell or command in a container or on a node.

    By default, the shell takes over the user's terminal. With ``docked=True``, it opens in a pane inside the UI. With
    ``one_off=True``, it runs in a temporary copy of the service that ``key`` identifies.

    Raises ``BackendError`` if the shell cannot start, for example because the image has no shell or the container has
    stopped.
    """
    with _opening(workspace):
        if one_off:
            await _run_in_one_off(workspace, key, request, docked)
            return
        if key.kind is Kind.SERVICE:
            targets = await load_replicas(workspace, key)
            if len(targets) > 1:
                workspace.choose_replica(key, targets, request)
                return
            key = targets[0].key
        await _open(workspace, shell_target(workspace, key, request), docked=docked)


async def _run_in_one_off(workspace: Workspace, service: Key, request: ExecRequest, docked: bool) -> None:
    from tui.screens.change.one_off import start_one_off

    # Keys are buffered for the shell only after the user has confirmed the creation of the temporary copy.
    task = await start_one_off(workspace, service, request, workspace.typed_ahead.start)
    if task is None:
        raise _Cancelled
    target = ShellTarget(
        key=service,
        request=request,
        name=task.name,
        cluster=workspace.session.context,
        node_id=task.node_id,
        node=workspace.cluster.snapshot.node_name(task.node_id),
    )
    try:
        await _open(workspace, target, docked=docked, one_off=task)
    except BaseException:
        if not any(shell.one_off is task for shell in workspace.shells.open):
            await task.clean_up()
        raise


async def reopen(workspace: Workspace, shell: Shell) -> None:
    """Opens a new shell in the same container or node as ``shell``.

    If the container has been replaced, the new shell opens in its replacement. If ``shell`` has exited, its pane is
    reused.
    """
    target, ended = shell.target, shell if shell.end is not None else None
    request = replace(target.request, tools=None if target.request.tools is None else "")
    with _opening(workspace):
        if shell.one_off is not None and ended is None:
            await _run_in_one_off(workspace, target.key, request, docked=True)
            return
        if shell.one_off is not None:
            await _open(workspace, target, docked=True, one_off=shell.one_off, into=ended)
            return
        for is_gone in (False, True):
            key = await successor(workspace, target, is_gone=is_gone)
            try:
                await _open(workspace, shell_target(workspace, key, request), docked=True, into=ended)
                return
            except NotFound, Conflict:  # the manager has not yet noticed that the container has stopped
                if is_gone or not target.service_id:
                    raise


async def return_to_terminal(workspace: Workspace, shell: Shell) -> None:
    """Moves a running shell out of its pane in the UI, and attaches it directly to the user's terminal."""
    with _opening(workspace):
        if shell.end is not None or shell.emulator is None:
            raise BackendError("The shell has ended.")
        columns, rows = window(1)
        shell.set_size(columns, rows)
        # The line feeds push the terminal's previous content into its scrollback, so that it is not overwritten.
        await _use_terminal(workspace, shell, "\r\n" * rows + shell.emulator.restore())


async def _open(
    workspace: Workspace,
    target: ShellTarget,
    *,
    docked: bool,
    one_off: OneOff | None = None,
    into: Shell | None = None,
) -> None:
    """Starts a shell and shows it to the user.

    With ``docked=True``, the shell appears in a pane. Otherwise it takes over the user's terminal. To reuse the pane of
    a shell that has exited, pass that shell as ``into``.
    """
    snapshot, key, request, tools_note = workspace.cluster.snapshot, target.key, target.request, ""
    if not is_connected(snapshot, target.node_id):
        workspace.hint(f"connecting to {target.node}; esc cancels")
        if not await workspace.prompts.reach(
            (target.node_id,),
            host=key.kind is Kind.NODE and request.tools is None,
            to=f"open a shell in {target.phrase}",
        ):
            raise _Cancelled
    if request.tools is not None:
        image, tools_note = await _tools(workspace, target.node_id)
        request = replace(request, tools=image)
    size = into.size if into is not None else workspace.parts.dock.next_pane_size if docked else window(1)
    request = replace(request, env=request.env or ("TERM=xterm-256color",), size=size)
    workspace.hint(f"opening {target.phrase}")
    session = await (one_off.open(request) if one_off is not None else _start(workspace, key, request))
    target = replace(target, request=request, tools_note=tools_note)
    # As with ssh, a node's shell parses the words again.
    line = " ".join(session.command) if key.kind is Kind.NODE else join(session.command)
    command = "the shell" if tools_note else line or "the login shell"
    shell = into or Shell(target, one_off)
    if into is None:
        workspace.shells.open.append(shell)
    shell.start(session, target, command)
    if docked and shell.emulator is not None:
        workspace.hint("")
        typed, prefix, _ = workspace.typed_ahead.end().partition(workspace.keymap.prefix.encode())
        shell.send(typed)
        workspace.parts.dock.enter(workspace.parts.dock.add_shell(shell, shell.emulator))
        if prefix:
            workspace.hint(f"the shell was not ready, so {workspace.keymap.prefix_label} and later keys were ignored")
        return
    if docked:
        workspace.show_toast(shell.no_emulator, "warn")
    first_line = banner(workspace, target.title, tools_note or command, can_dock=shell.emulator is not None)
    await _use_terminal(workspace, shell, first_line)


class _Cancelled(Exception):
    """Raised when the user declines to connect to the node, or to start the container that a debug shell runs in."""


async def _tools(workspace: Workspace, node_id: str) -> tuple[str, str]:
    """Chooses the binaries for a debug shell, which is a shell in the network namespace of a container or node.

    The binaries come from the configured tools image if the node has that image. Otherwise the node's own binaries are
    used. That may need a privileged container, in which case the user is asked first. Raises ``_Cancelled`` if the user
    declines.

    Returns (image, description). The image is empty if the node's binaries are used. The description is printed when
    the shell opens.
    """
    from backends.nodes.debug_tools import has_image
    from backends.nodes.probe.probes import PrivilegeMethod
    from tui.screens.helper_consent import prepare_node_access

    image = workspace.settings.tools_image
    node = workspace.cluster.snapshot.node_name(node_id) or "this machine"
    workspace.hint(f"checking access to {node}; esc cancels")
    if image and await has_image(workspace.cluster, node_id, image):
        return image, f"binaries from {image}"
    if not await prepare_node_access(workspace, (node_id,), optional=False, to="open a debug shell"):
        raise _Cancelled
    (access,) = await workspace.cluster.inside.check_access((node_id,))
    return "", f"binaries from {node}" if access.method is PrivilegeMethod.HELPER else f"as root on {node}"


async def _start(workspace: Workspace, key: Key, request: ExecRequest) -> ExecSession:
    cluster = workspace.cluster
    if key.kind is not Kind.NODE or request.tools is not None:
        return await cluster.exec(key, request)
    if cluster.nodes is None:
        raise Unreachable("Other nodes cannot be reached from here.")
    return await cluster.nodes.shell(key.id, request)


async def _use_terminal(workspace: Workspace, shell: Shell, greeting: str) -> None:
    """Attaches a shell directly to the user's terminal until the shell exits or the user detaches.

    Afterwards the shell is kept in a pane of the UI if it is still running, ended unexpectedly, or had a pane before.
    Otherwise it is closed, and a message says how it ended.
    """
    tab = workspace.parts.dock.tab_of(shell) if workspace.has_dock else None
    try:
        await _run_in_terminal(workspace, shell, greeting)
    except BaseException:
        if tab is None:
            workspace.shells.close(shell)
        raise
    if shell.emulator is not None and (shell.end is None or shell.end.unexpected or tab is not None):
        workspace.parts.dock.select(workspace.parts.dock.add_shell(shell, shell.emulator))
        workspace.parts.dock.leave()
        if shell.end is None:
            workspace.hint(f"the shell is in the dock; {workspace.keymap.dock_key} returns to it")
        return
    if shell.end is None:
        workspace.show_toast(shell.no_emulator, "warn")
    text, end = outcome(shell.target, shell.command, shell.end), shell.end or ShellEnd()
    # A command that failed gets no check mark.
    report = workspace.hint if end.code else partial(workspace.show_message, bad=bool(end.problem))
    workspace.shells.close(shell, partial(report, text))


def _is_interactive_shell(command: tuple[str, ...]) -> bool:
    """Returns whether ``command`` starts an interactive shell.

    True for ``bash -l``. False for ``ls`` and for ``sh -c ls``.
    """
    options = all(arg.startswith("--") or (arg.startswith("-") and "c" not in arg) for arg in command[1:])
    return not command or (command[0].endswith("sh") and options)


async def _run_in_terminal(workspace: Workspace, shell: Shell, greeting: str) -> None:
    """Connects the user's terminal to a shell until the shell ends or the user detaches (``ctrl+]`` by default).

    If the shell ends unexpectedly, waits for Enter before returning to the UI. The user may still be typing, and those
    keys must not trigger dnet-tui's shortcuts.
    """
    command, prefix = shell.target.request.command, workspace.keymap.prefix.encode()
    show_output, typing = not _is_interactive_shell(command), False
    try:
        with workspace.suspended(), raw(0), shell.mirrored():
            write_all(1, greeting.encode("utf-8", "replace"))
            typed = await workspace.typed_ahead.drain(workspace.app.enqueue_key)
            ending = await hand_over(shell, typed=typed, detach=prefix)
            typing, end = ending.typing, shell.end
            if ending.detached or end is None:
                # The prompt stays on the primary screen; make later output start on a new line.
                write_all(1, f"{shell.reset}\r\n".encode())
            elif end.problem or (end.unexpected and not show_output):
                text = clean(outcome(shell.target, shell.command, end))
                hint = f"the shell has ended; press {_prefix_name(workspace)} or enter to return"
                notice = f"{shell.reset}\r\n\x1b[7m {text} \x1b[0m\r\n\x1b[2m{hint}\x1b[0m\r\n"
                await wait_for_enter(notice, typed=typing, detach=prefix)
            elif show_output:
                await wait_for_enter(f"{shell.reset}\r\n\x1b[2m{end}; press any key to return\x1b[0m\r\n", any_key=True)
            discard_input()
    except SuspendNotSupported as error:
        raise BackendError(f"Cannot run a shell at full size: {error}.") from error
    finally:
        if typing or (show_output and shell.end is not None):
            workspace.input_guard.interrupt()

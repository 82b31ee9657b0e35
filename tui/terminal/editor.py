"""Runs the user's editor in the terminal. Secrets are written only to tmpfs, and wiped afterwards."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import shlex
import shutil
import signal
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Protocol

from backends.util import folders, programs
from backends.util.folders import file_system_type
from tui.terminal.handover import discard_input, preserved_modes

#: Editors tried where neither VISUAL nor EDITOR is set.
_FALLBACK_EDITORS = ("vi", "nano")
#: Options that keep an editor from writing a secret elsewhere: swap files, backups, undo and register histories.
_VIM = ("-n", "-i", "NONE", "-c", "set nobackup nowritebackup noundofile")
_SECRET_OPTIONS: Mapping[str, tuple[str, ...]] = {
    "vim": _VIM,
    "nvim": _VIM,
    "nano": ("--ignorercfiles",),
    "emacs": ("--eval", "(setq make-backup-files nil auto-save-default nil)"),
}
#: The arguments that open a file at a line, by editor.
_AT_LINE: Mapping[str, tuple[str, ...]] = {
    **dict.fromkeys(("vi", "vim", "nvim", "gvim", "nvi", "vis", "kak", "nano", "pico"), ("+{line}", "{path}")),
    **dict.fromkeys(("emacs", "emacsclient", "mg", "micro", "joe", "ne", "mcedit", "gedit"), ("+{line}", "{path}")),
    **dict.fromkeys(("code", "code-insiders", "codium", "cursor"), ("--goto", "{path}:{line}")),
    **dict.fromkeys(("subl", "sublime_text", "hx", "helix", "zed"), ("{path}:{line}",)),
}
#: Seconds to wait for the editor to exit after SIGTERM, if dnet-tui exits while the editor is open.
_TIMEOUT = 2.0


class EditorError(Exception):
    """Raised if the editor produced no usable text."""


class Suspendable(Protocol):
    def suspended(self) -> contextlib.AbstractContextManager[None]:
        """Gives the terminal to another program during the ``with`` block.

        Raises ``SuspendNotSupported`` if Textual cannot suspend the app in this environment.
        """


def editor_command(environ: Mapping[str, str] = os.environ, *, secret: bool = False) -> tuple[str, ...]:
    """Returns the command line of the user's editor: ``$VISUAL``, ``$EDITOR``, vi or nano.

    With ``secret``, adds options that disable swap and backup files. Raises ``EditorError`` if no editor is found.
    """
    name = next((name for name in ("VISUAL", "EDITOR") if environ.get(name, "").strip()), "")
    try:
        args = shlex.split(environ[name]) if name else [one for one in _FALLBACK_EDITORS if shutil.which(one)][:1]
    except ValueError:
        raise EditorError(f"{name} has an unclosed quote: {environ[name]}") from None
    if not args:
        raise EditorError("No editor was found; set EDITOR to the one you use.")
    program = folders.expand(args[0])
    executable = shutil.which(program)
    if executable is None:
        problem = "not installed" if programs.is_missing(program) else "not executable"
        raise EditorError(f"{name} is set to {args[0]}, which is {problem}.")
    return (executable, *args[1:], *(_SECRET_OPTIONS.get(_real_name(executable), ()) if secret else ()))


def _real_name(executable: str) -> str:
    return Path(executable).resolve().name.partition(".")[0]  # vi is usually a link to vim.basic or vim.tiny


def file_arguments(executable: str, path: Path, line: int = 0) -> tuple[str, ...]:
    """Returns the editor's arguments for opening ``path``, such as ``("+12", "/srv/stack.yml")`` for Vim.

    ``line`` is ignored if the editor's syntax for jumping to a line is unknown.
    """
    known = _AT_LINE.get(_real_name(executable)) or _AT_LINE.get(Path(executable).name)
    name = str(path.absolute())  # a relative name may look like an option
    return tuple(arg.format(path=name, line=line) for arg in known) if known and line > 0 else (name,)


async def edit_file(ui: Suspendable, path: Path, *, line: int = 0, secret: bool = False) -> None:
    """Opens a file in the user's editor, at ``line`` if possible, and waits until the editor exits.

    Raises ``EditorError`` if the editor cannot start or exits with a non-zero code, as after Vim's ``:cq``. The edit
    should then be discarded.
    """
    command = editor_command(secret=secret)
    if code := await run_in_terminal(ui, *command, *file_arguments(command[0], path, line)):
        raise EditorError(f"{Path(command[0]).name} exited with code {code}, so the edit was discarded.")


async def run_in_terminal(ui: Suspendable, *command: str) -> int:
    """Runs a program in the terminal and returns its exit code. Raises ``EditorError`` if it cannot start."""
    try:
        with ui.suspended(), preserved_modes(0), _without_interrupts():
            code = await _run(*command)
            discard_input()
    except Exception as error:
        reason = programs.why_not_started(command[0], error) if isinstance(error, OSError) else error
        raise EditorError(f"{Path(command[0]).name} cannot be started: {reason}.") from error
    return code


async def edit_text(ui: Suspendable, content: bytes, name: str, *, secret: bool = False) -> bytes:
    """Opens ``content`` in the user's editor and returns the edited text. Raises ``EditorError`` on failure.

    ``name`` is the temporary file's name, from which editors detect the language. The file and anything the editor left
    next to it are removed afterwards. The trailing newline that editors add is stripped from a one-line secret.
    """
    with _folder(secret=secret) as folder:
        path = folder / (re.sub(r"[^\w.-]+", "_", Path(name).name).lstrip(".-")[-100:] or "text")
        path.touch(0o600)
        path.write_bytes(content)
        await edit_file(ui, path, secret=secret)
        try:
            edited = path.read_bytes()
        except OSError as error:
            raise EditorError(f"The edited text cannot be read: {error.strerror}.") from error
    one_line = secret and edited.count(b"\n") == 1
    return edited.removesuffix(b"\n").removesuffix(b"\r") if one_line else edited


async def _run(*command: str) -> int:
    process = await asyncio.create_subprocess_exec(*command)
    try:
        return await process.wait()
    finally:
        if process.returncode is None:
            process.terminate()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_TIMEOUT):
                    await process.wait()


@contextlib.contextmanager
def _without_interrupts() -> Iterator[None]:
    """Ignores SIGINT, so that ``ctrl+c`` goes to the editor without terminating this program."""
    before = signal.signal(signal.SIGINT, lambda *_: None)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, before)


@contextlib.contextmanager
def _folder(*, secret: bool) -> Iterator[Path]:
    """Creates a private temporary directory and removes it afterwards.

    If ``secret`` is true, the directory is on tmpfs, and its files are overwritten with zeros before removal.
    """
    folder = Path(tempfile.mkdtemp(prefix="dnet-tui-", dir=tmpfs_directory() if secret else None))
    try:
        yield folder
    finally:
        for path in folder.rglob("*"):
            if secret and path.is_file() and not path.is_symlink():
                with contextlib.suppress(OSError), path.open("r+b") as file:
                    file.write(bytes(path.stat().st_size))
        shutil.rmtree(folder, ignore_errors=True)


def tmpfs_directory(environ: Mapping[str, str] = os.environ, mounts: Path = Path("/proc/self/mounts")) -> str:
    """Returns a writable directory on tmpfs. Raises ``EditorError`` if there is none."""
    for folder in filter(None, ("/dev/shm", environ.get("XDG_RUNTIME_DIR"))):
        real = Path(folder).resolve()
        if file_system_type(folder, str(mounts)) == "tmpfs" and os.access(real, os.W_OK):
            return str(real)
    raise EditorError(
        "No writable tmpfs directory was found, so a secret cannot be opened in an editor; type it into the form."
    )

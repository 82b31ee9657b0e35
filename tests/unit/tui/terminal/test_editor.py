"""The external editor: selection, editing, and cleanup of secrets."""

from __future__ import annotations

import contextlib
import shlex
import sys
from pathlib import Path
from typing import Any

import pytest

from tui.terminal.editor import EditorError, edit_text, editor_command, file_arguments, tmpfs_directory


class App:
    """The parts of the app that lending the terminal needs."""

    def __init__(self) -> None:
        self.drawn = True

    @contextlib.contextmanager
    def suspended(self):
        self.drawn = False
        yield
        self.drawn = True


def scripted(monkeypatch: pytest.MonkeyPatch, folder: Path, code: str) -> None:
    """An editor that runs Python code with the file as ``path``."""
    script = folder / "my editor.py"
    script.write_text(f"import sys, pathlib\npath = pathlib.Path(sys.argv[-1])\n{code}\n")
    monkeypatch.setenv("VISUAL", shlex.join([sys.executable, str(script), "--wait"]))


def test_the_editor_is_visual_then_editor_with_its_arguments() -> None:
    assert editor_command({"VISUAL": "", "EDITOR": "sh -c 'a b'"})[1:] == ("-c", "a b")
    assert editor_command({"VISUAL": "env -i", "EDITOR": "sh"})[1:] == ("-i",)
    with pytest.raises(EditorError, match="EDITOR is set to no-such-editor, which is not installed"):
        editor_command({"EDITOR": "no-such-editor"})
    with pytest.raises(EditorError, match="quote"):
        editor_command({"EDITOR": "sh 'a"})


def test_an_editor_that_is_not_executable_is_not_called_missing(tmp_path: Path) -> None:
    (tmp_path / "edit").touch()
    with pytest.raises(EditorError, match="which is not executable"):
        editor_command({"EDITOR": shlex.quote(str(tmp_path / "edit"))})


def test_vim_writes_no_extra_files_for_a_secret(tmp_path: Path) -> None:
    # GIVEN vi as Debian has it: a link
    vim, link = tmp_path / "vim.basic", tmp_path / "vi"
    vim.write_text("#!/bin/sh\n")
    vim.chmod(0o755)
    link.symlink_to(vim)
    # WHEN it edits a secret, THEN without swap file, register history, backup and undo file
    assert editor_command({"EDITOR": str(link)}, secret=True)[1:4] == ("-n", "-i", "NONE")
    assert editor_command({"EDITOR": str(link)}) == (str(link),)


async def test_text_comes_back_as_edited(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    scripted(monkeypatch, tmp_path, "path.write_text(path.name + ': ' + path.read_text().upper())")
    app: Any = App()
    assert await edit_text(app, b"listen 80;\n", "../etc/web 1.conf") == b"web_1.conf: LISTEN 80;\n"
    assert app.drawn


async def test_failing_editor_raises_editor_error(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    scripted(monkeypatch, tmp_path, "sys.exit(1)")
    app: Any = App()
    with pytest.raises(EditorError, match="exited with code 1"):
        await edit_text(app, b"a", "a")
    assert app.drawn


@pytest.mark.skipif(not Path("/dev/shm").exists(), reason="needs a folder in memory")
@pytest.mark.parametrize("end", ["", "sys.exit(3)"])
async def test_a_secret_is_in_memory_and_wiped(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, end: str) -> None:
    # GIVEN an editor that writes a swap file, and a hard link to inspect that file afterwards
    seen, hard_link = tmp_path / "seen", Path(tmpfs_directory()) / f"kept-{tmp_path.name}"
    code = (
        "import os\npath.write_text('hunter2\\n')\nswap = path.with_name('.swap')\nswap.write_text('hunter2')\n"
        f"os.link(swap, {str(hard_link)!r})\n"
        "modes = [f'{one.stat().st_mode:o}' for one in (path, path.parent)]\n"
        f"pathlib.Path({str(seen)!r}).write_text(' '.join([str(path), *modes]))"
    )
    scripted(monkeypatch, tmp_path, f"{code}\n{end}")
    app: Any = App()
    try:
        # WHEN it exits, successfully or not
        with pytest.raises(EditorError) if end else contextlib.nullcontext():
            assert await edit_text(app, b"", "db_password", secret=True) == b"hunter2"
        # THEN the folder was private and in memory, and is gone; the swap file was overwritten
        path, file_mode, folder_mode = seen.read_text().split()
        assert path.startswith(tmpfs_directory())
        assert (file_mode, folder_mode) == ("100600", "40700")
        assert not Path(path).parent.exists()
        assert hard_link.read_bytes() == bytes(7)
    finally:
        hard_link.unlink(missing_ok=True)


def test_a_folder_on_a_disk_is_refused(tmp_path: Path) -> None:
    # GIVEN a machine whose folders are all on a disk
    mounts = tmp_path / "mounts"
    mounts.write_text("/dev/sda1 / ext4 rw 0 0\n")
    # WHEN a secret is to be edited, THEN that is refused
    with pytest.raises(EditorError, match="No writable tmpfs directory"):
        tmpfs_directory({"XDG_RUNTIME_DIR": str(tmp_path)}, mounts)
    # AND XDG_RUNTIME_DIR is used if it is a tmpfs
    mounts.write_text(f"/dev/sda1 / ext4 rw 0 0\nrun {tmp_path} tmpfs rw 0 0\n")
    assert tmpfs_directory({"XDG_RUNTIME_DIR": str(tmp_path)}, mounts) == str(tmp_path)


@pytest.mark.parametrize(
    ("editor", "line", "arguments"),
    [
        ("vim.basic", 7, ("+7", "/p/{a}.yml")),
        ("nano", 0, ("/p/{a}.yml",)),
        ("code", 7, ("--goto", "/p/{a}.yml:7")),
        ("hx", 7, ("/p/{a}.yml:7",)),
        ("unknown", 7, ("/p/{a}.yml",)),
    ],
)
def test_a_file_is_opened_at_a_line(editor, line, arguments, tmp_path):
    assert file_arguments(str(tmp_path / editor), Path("/p/{a}.yml"), line) == arguments

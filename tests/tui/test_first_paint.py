"""The first paint on a real terminal: drawn before Textual is imported, then taken over with the typed keys."""

from __future__ import annotations

import contextlib
import re
import signal
import sys
from pathlib import Path

import pytest

from tests.bench.terminal import TerminalProgram, screen
from tests.fake import ThreadedFakeServer
from tests.unit.backends.engine.test_contexts import make_context
from tests.unit.tui.terminal.test_screen_memory import cells_of

MODULES = Path(__file__).with_name("first_paint_modules.txt")
#: The program with a frozen clock and no timeouts. It waits for the file ``draw`` before its first paint, and for
#: ``load`` after it. While the file ``hold`` exists, it does not import Textual's app.
_PROGRAM = """
import os, sys, time
time.time = lambda now=time.time(): now
from backends.engine import prefetch
from tui.app.start import startup
from tui.app.cli import main
prefetch.MAX_AGE = prefetch.FIRST_PAINT_TIMEOUT = startup._GRACE = 600.0
folder, load, write, import_module = sys.argv[1], startup.Startup.load, startup.write, startup.import_module
def until(name):
    while not os.path.exists(f"{folder}/{name}"):
        time.sleep(0.005)
def late_load(self):
    until("draw")
    load(self)
def noting_write(text):
    with open(f"{folder}/modules", "w") as file:
        print(*sorted(sys.modules), file=file)
    startup.write = write
    write(text)
def late_import(name):
    if name == startup.IMPORT_STEPS[0]:
        write("\\a")
        until("load")
    while name == "textual.app" and os.path.exists(f"{folder}/hold"):
        time.sleep(0.005)
    import_module(name)
startup.Startup.load, startup.write, startup.import_module = late_load, noting_write, late_import
sys.exit(main(sys.argv[2:]))
"""
#: The feed lists nothing until the file ``list`` is there; keys wait for it for so many polls.
_LATE_FEED = """
import asyncio, os, sys
from backends.state.feed.fetcher import Fetcher
from tui.app import takeover
takeover._FEED_POLLS, list_now = {polls}, Fetcher._list
async def list_late(*arguments):
    while not os.path.exists(sys.argv[1] + "/list"):
        await asyncio.sleep(0.005)
    await list_now(*arguments)
Fetcher._list = list_late
"""
_MODES = re.compile(r"\x1b\[[?><][0-9;$]*[a-z]|\x1b\].*?(\x07|\x1b\\)")


@contextlib.contextmanager
def drawn(folder, scene, *options, size=(160, 48), blind=b"", prelude=""):
    """The program, paused after its first paint."""
    with ThreadedFakeServer(scene) as server:
        command = [
            sys.executable,
            "-c",
            prelude + _PROGRAM,
            str(folder),
            "-H",
            f"unix://{server.socket_path}",
            *options,
        ]
        with TerminalProgram(command, columns=size[0], rows=size[1]) as program:
            assert program.when(lambda data: data.endswith(b"? help \x1b[0m"))
            program.skeleton = program.written
            program.send(blind)
            (folder / "draw").touch()
            assert program.when(lambda data: data.endswith(b"\a")), screen(program.since(0))
            yield program


def shows(program, text):
    assert program.when(lambda data: text in screen(data)), screen(program.since(0))


@pytest.mark.parametrize(
    ("scene", "options", "size"),
    [
        ("demo", "", (80, 24)),
        ("demo", "--theme light", (160, 48)),
        ("quiet", "--view services --theme ansi", (80, 24)),
        ("quiet", "--view tasks --readonly", (200, 60)),
        ("plain", "--view stacks --no-color --ascii", (120, 36)),
        ("worker", "--view services", (160, 48)),
        ("quiet", "--view services --scope shop", (80, 24)),
    ],
)
def test_app_takes_over_the_first_paint_in_place(tmp_path, scene, options, size):
    with drawn(tmp_path, scene, *options.split(), size=size) as program:
        first, offset = cells_of(program.since(program.skeleton)[:-1].decode(), *size), program.written
        # WHEN the app has painted for the first time
        (tmp_path / "load").touch()
        assert program.when(lambda data: b"\x1b[1;1H" in data.partition(b"help")[2], offset=offset)
        frame = program.since(offset).partition(b"help")[0].decode()
    # THEN it has only added: the keys in the last row and in rules, a scroll bar
    sent = cells_of(_MODES.sub("", frame), *size)
    assert len(first) == size[0] * size[1]
    changed = {at: cell for at, cell in sent.items() if cell != first[at]}
    assert {at: cell for at, cell in changed.items() if at[0] < size[1] and first[at][0] not in " ─-"} == {}
    assert len({y for (y, _), (char, _) in changed.items() if char not in "▕|"}) <= 3


def test_first_paint_names_the_background_clusters(tmp_path):
    with ThreadedFakeServer("quiet") as server:
        for name in ("staging", "prod"):
            make_context(Path.home(), name, f"unix://{server.socket_path}")
        options = ["--context", "staging", "--context", "prod"] * 2
        (tmp_path / "draw").touch()
        with TerminalProgram([sys.executable, "-c", _PROGRAM, str(tmp_path), *options]) as program:
            assert program.when(lambda data: data.endswith(b"\a")), screen(program.since(0))
            assert re.search(r"dnet +◐ staging +. prod +F6 next", screen(program.since(0)))


def test_first_paint_imports_only_the_listed_modules(tmp_path):
    with drawn(tmp_path, "quiet", "--view", "containers"):
        loaded = (tmp_path / "modules").read_text().split()
    # Every module delays the start: import it where it is used, or add it to the list for a reason.
    assert [name for name in loaded if name.startswith(("tui", "backends"))] == MODULES.read_text().split()
    packages = {name.partition(".")[0] for name in loaded if not name.startswith("_")} - sys.stdlib_module_names
    assert packages - {"typing_extensions", "sitecustomize"} == {"backends", "tui", "msgspec"}
    assert not {"asyncio", "logging", "ssl", "http", "email", "statistics", "tempfile", "tomllib"} & set(loaded)


def test_first_paint_escapes_hostile_text(tmp_path):
    with drawn(tmp_path, "hostile", "--view", "containers") as program:
        picture = program.since(program.skeleton)[:-1].decode()
    assert "␛" in picture
    assert re.sub(r"\x1b\[[0-9;]*[HCDXm]|\x1b\[[JK]|\x1b[DE]", "", picture).isprintable()


def test_keys_typed_during_startup_are_replayed(tmp_path):
    with drawn(tmp_path, "quiet") as program:
        # WHEN another view, a filter and a key for its row are typed before Textual is there
        program.send(b"3/who\rs")
        (tmp_path / "load").touch()
        # THEN each key acts on the result of the previous one
        shows(program, "Scale edge_whoami")


def cursor_row(data):
    return next(row for row in screen(data).splitlines() if row.startswith("▌")).split()[1]


@pytest.mark.parametrize(("reply", "keys"), [(b"", b"jjk"), (b"\x1b]11;rgb:0000/0000/0000\a", b"\x1b[B\x1bOB\x1b[A")])
def test_cursor_moves_before_the_app_is_loaded(tmp_path, reply, keys):
    with drawn(tmp_path, "quiet", "--view", "services", blind=reply) as program:
        assert cursor_row(program.since(0)) == "traefik"
        # WHEN the cursor keys are pressed while the app cannot load
        program.send(keys)
        (tmp_path / "hold").touch()
        (tmp_path / "load").touch()
        # THEN the cursor and the detail pane move
        assert program.when(lambda data: cursor_row(data) == "whoami" and "─ edge_whoami" in screen(data))
        # AND the app neither repeats nor forgets the move
        program.send(b"s")
        (tmp_path / "hold").unlink()
        shows(program, "Scale edge_whoami")


def test_cursor_key_behind_another_key_is_left_to_the_app(tmp_path):
    with drawn(tmp_path, "quiet", "--view", "services") as program:
        program.send(b"/jk")
        (tmp_path / "load").touch()
        shows(program, "Nothing matches /jk")


def test_rebound_cursor_key_is_left_to_the_app(tmp_path, monkeypatch):
    (config := tmp_path / "config.toml").write_text('[keys]\n"move.down" = ["down"]\n"service.scale" = ["j"]\n')
    monkeypatch.setenv("DNET_TUI_CONFIG", str(config))
    with drawn(tmp_path, "quiet", "--view", "services") as program:
        program.send(b"j")
        (tmp_path / "load").touch()
        shows(program, "scale: edge_traefik is global")


def test_action_key_before_the_first_paint_is_refused(tmp_path):
    with drawn(tmp_path, "quiet", "--view", "containers", blind=b"jr") as program:
        (tmp_path / "load").touch()
        shows(program, "ignored because the list was not shown yet")


def test_early_key_waits_for_a_slow_feed(tmp_path):
    with drawn(tmp_path, "quiet", "--view", "services", prelude=_LATE_FEED.format(polls=600_000)) as program:
        program.send(b"js")
        (tmp_path / "load").touch()
        shows(program, "s scale")
        (tmp_path / "list").touch()
        shows(program, "Scale ")


def test_row_not_yet_in_the_feed_is_not_reported_as_removed(tmp_path):
    with drawn(tmp_path, "quiet", "--view", "services", prelude=_LATE_FEED.format(polls=1)) as program:
        program.send(b"E")
        (tmp_path / "load").touch()
        shows(program, "edit: the list is still loading")


def test_resize_during_startup_repaints_the_screen(tmp_path):
    with drawn(tmp_path, "quiet", "--view", "services") as program:
        offset = program.written
        program.resize(80, 24)
        (tmp_path / "load").touch()
        assert program.when(lambda data: re.fullmatch(r"(?s) dnet.*\? help", screen(data)), offset=offset)


def test_palette_finishes_searching_before_a_replayed_enter(tmp_path):
    with drawn(tmp_path, "quiet") as program:
        program.send(b"\x10whoami\r\r")
        (tmp_path / "load").touch()
        shows(program, "› edge_whoami")


def test_startup_enables_bracketed_paste_and_restores_on_a_signal(tmp_path):
    with drawn(tmp_path, "quiet") as program:
        assert b"\x1b[?2004h" in program.since(0)
        program.process.send_signal(signal.SIGQUIT)
        assert program.when(lambda data: b"\x1b[?2004l" in data and b"\x1b[?1049l" in data)
        assert program.process.wait(60) == 128 + signal.SIGQUIT

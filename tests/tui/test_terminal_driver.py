"""Misbehaving terminals: invalid bytes, a closed terminal, signals, redirected streams."""

from __future__ import annotations

import os
import signal
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.bench.terminal import TerminalProgram, screen, visible

_RUN = [sys.executable, "-m", "tui.app.cli", "--demo", "--view", "services", "--log-file", os.devnull]
_LEFT = b"\x1b[?1049l"


def shown(data: bytes) -> bool:
    return b"prometheus" in visible(data)


def until_stopped(terminal: TerminalProgram) -> None:
    """Waits until the kernel reports the process as stopped."""
    deadline = time.monotonic() + 60.0
    while Path(f"/proc/{terminal.process.pid}/stat").read_text().rpartition(")")[2].split()[0] != "T":
        assert time.monotonic() < deadline
        time.sleep(0.01)


@pytest.fixture
def terminal() -> Iterator[TerminalProgram]:
    with TerminalProgram(_RUN, columns=120, rows=36) as program:
        assert program.when(shown), visible(program.since(0))[-2000:]
        yield program


def test_a_wait_ignores_screens_from_before_the_last_key(terminal: TerminalProgram) -> None:
    assert terminal.when(lambda data: "━ [Services]" in screen(data))
    terminal.send(b"2")
    assert terminal.when(lambda data: "━ [Nodes]" in screen(data))
    terminal.send(b"j")
    assert terminal.when(lambda data: "━ [Services]" in screen(data), timeout=0) is None


def test_invalid_input_bytes_do_not_crash(terminal: TerminalProgram) -> None:
    # WHEN a terminal sends Latin-1, partial characters, and a mouse position in a window of zero pixels
    terminal.send(b"\xe9\xff\xfe\xe6\x97 \x1b[48;36;120;0;0t\x1b[<35;999999999999;1M")
    # THEN keys that come after them do what they always do; those of the same moment are lost
    deadline = time.monotonic() + 60
    while "━ [Nodes]" not in screen(terminal.since(0)):
        assert time.monotonic() < deadline, screen(terminal.since(0))
        written = terminal.written
        terminal.send(b"2")
        terminal.when(bool, offset=written, timeout=1.0)
    assert terminal.process.poll() is None


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_signal_exits_and_restores_the_terminal(terminal: TerminalProgram, number: signal.Signals) -> None:
    # WHEN it gets the signal
    terminal.process.send_signal(number)
    # THEN it exits with 128 + the signal number, and the terminal is restored
    assert terminal.process.wait(60) == 128 + number
    assert terminal.when(lambda data: _LEFT in data)
    after = terminal.since(0)
    assert after.rfind(b"\x1b[?25h") > after.rfind(b"\x1b[?25l")
    assert after.rfind(b"\x1b[?1000l") > after.rfind(b"\x1b[?1000h")


def test_screen_is_repainted_after_stop_and_continue(terminal: TerminalProgram) -> None:
    # WHEN it is stopped by a signal that it can handle
    offset = terminal.written
    terminal.process.send_signal(signal.SIGTSTP)
    # THEN the terminal is restored
    assert terminal.when(lambda data: _LEFT in data, offset=offset)
    until_stopped(terminal)
    # WHEN it is continued, THEN all is repainted, what has not changed as well
    offset = terminal.written
    terminal.process.send_signal(signal.SIGCONT)
    assert terminal.when(lambda data: b"grafana" in visible(data), offset=offset)
    # WHEN it is stopped by SIGSTOP and continued, THEN it keeps working with the same threads
    terminal.process.send_signal(signal.SIGSTOP)
    until_stopped(terminal)
    offset = terminal.written
    terminal.process.send_signal(signal.SIGCONT)
    assert terminal.when(lambda data: b"grafana" in visible(data), offset=offset)
    terminal.send(b"2")
    assert terminal.when(lambda data: "━ [Nodes]" in screen(data), offset=offset)


def test_keys_typed_while_a_shell_opens_all_reach_it(terminal: TerminalProgram) -> None:
    # GIVEN a container under the cursor, filtered so that other nodes cannot move it
    terminal.send(b":containers blackbox|cert-w")
    assert terminal.when(lambda data: "blackbox|cert-w" in screen(data))
    terminal.send(b"\r")
    assert terminal.when(lambda data: "━ [Containers]" in screen(data) and "blackbox-exporter" in screen(data))
    terminal.send(b"/")
    assert terminal.when(lambda data: "enter apply" in screen(data))
    terminal.send(b"blackbox-exporter")
    assert terminal.when(lambda data: "/blackbox-exporter" in screen(data))
    terminal.send(b"\r")
    assert terminal.when(lambda data: "▌ blackbox-exporter" in screen(data) and "x shell" in screen(data))
    # WHEN a shell is opened and its first line typed before it is there
    offset = terminal.written
    terminal.send(b"x")
    assert terminal.when(lambda data: b"blackbox-exporter on" in visible(data), offset=offset)
    terminal.send(b"echo redis-cli\r")
    # THEN the shell gets all of it, in order: it echoes and prints it
    assert terminal.when(lambda data: visible(data).count(b"redis-cli") == 2, offset=offset)


def test_the_output_of_a_command_stays_until_a_key(terminal: TerminalProgram) -> None:
    # GIVEN a command that ends by itself
    terminal.send(b":containers blackbox|cert-w")
    assert terminal.when(lambda data: "blackbox|cert-w" in screen(data))
    terminal.send(b"\r")
    assert terminal.when(lambda data: "━ [Containers]" in screen(data) and "blackbox-exporter" in screen(data))
    terminal.send(b":exec blackbox-exporter -- sh -c 'ls /'")
    assert terminal.when(lambda data: "exporter -- sh -c 'ls /'" in screen(data))
    # WHEN it is run THEN its output is shown, and how it ended
    offset = terminal.written
    terminal.send(b"\r")
    assert terminal.when(lambda data: b"press any key to return" in visible(data), offset=offset)
    assert b"exited with code 0" in visible(terminal.since(offset))
    assert b"  sh -c 'ls /'   " in visible(terminal.since(offset))
    assert b"sbin" in visible(terminal.since(offset))
    # WHEN a key is pressed THEN the list is back
    offset = terminal.written
    terminal.send(b"j")
    assert terminal.when(lambda data: b"cert-watcher" in visible(data), offset=offset)


def test_text_pasted_without_brackets_runs_no_keys(terminal: TerminalProgram) -> None:
    # WHEN a terminal that does not mark pastes sends a line
    terminal.send(b":scale webapp1=5\r")
    # THEN it is shown at the command line, and waits
    assert terminal.when(lambda data: "enter run" in screen(data) and "scale webapp1=5" in screen(data))
    assert b"scaled" not in visible(terminal.since(0))
    # WHEN enter comes by itself THEN it is run
    terminal.send(b"\r")
    assert terminal.when(lambda data: "webapp1 scaled from 3 to 5" in screen(data))


def test_redraws_and_takes_keys_after_bg_and_fg() -> None:
    with TerminalProgram(["bash", "--norc", "-i"], columns=120, rows=36, controlling=True) as shell:
        # GIVEN the program in a shell with jobs
        shell.send(" ".join(_RUN).encode() + b"\r")
        assert shell.when(shown)
        (child,) = Path(f"/proc/{shell.process.pid}/task/{shell.process.pid}/children").read_text().split()
        # WHEN it is stopped from elsewhere, put in the background twice and brought back, again and again
        for _ in range(3):
            offset = shell.written
            os.kill(int(child), signal.SIGTSTP)
            assert shell.when(lambda data: b"Stopped" in visible(data), offset=offset)
            for _ in range(2):
                shell.send(b"bg\r")
                time.sleep(0.2)
            offset = shell.written
            shell.send(b"fg\r")
            # THEN it is drawn again, and takes keys
            assert shell.when(shown, offset=offset)
        shell.send(b"2")
        assert shell.when(lambda data: "━ [Nodes]" in screen(data), offset=offset), screen(shell.since(0))
        shell.send(b"\x11")
        assert shell.when(lambda data: _LEFT in data, offset=offset), screen(shell.since(0))


#: Runs the program with a second SIGCONT handled just after the first read of the terminal's modes on resuming.
_SECOND_SIGCONT = """
import runpy, signal, sys, termios
from tui.terminal.textual_internals.handover_driver import HandoverDriver
read, resume = termios.tcgetattr, HandoverDriver.resume_application_mode
def read_then_signal(descriptor):
    termios.tcgetattr = read
    modes = read(descriptor)
    signal.raise_signal(signal.SIGCONT)
    return modes
def resume_once(self):
    HandoverDriver.resume_application_mode, termios.tcgetattr = resume, read_then_signal
    resume(self)
HandoverDriver.resume_application_mode = resume_once
runpy.run_module("tui.app.cli", run_name="__main__")
"""


def test_a_second_sigcont_leaves_the_terminal_in_raw_mode() -> None:
    with TerminalProgram([sys.executable, "-c", _SECOND_SIGCONT, *_RUN[3:]], columns=120, rows=36) as terminal:
        assert terminal.when(shown)
        terminal.process.send_signal(signal.SIGTSTP)
        until_stopped(terminal)
        assert terminal.when(lambda data: _LEFT in data)
        offset = terminal.written
        terminal.process.send_signal(signal.SIGCONT)
        assert terminal.when(shown, offset=offset)
        # In cooked mode, ^q is flow control and never reaches the program.
        terminal.send(b"\x11")
        assert terminal.when(lambda data: _LEFT in data, offset=offset)


def _signalled_by_a_key(action: str) -> TerminalProgram:
    """Runs the program with every key replaced by ``action``, in which ``send`` runs a signal's handler at once."""
    code = (
        "from signal import SIGCONT, SIGTSTP, raise_signal as send\n"
        "from tui.app.cli import main; from tui.app.workspace import Workspace\n"
        f"def press(self, key):\n    {action}\n"
        f"Workspace.press = press; main({_RUN[3:]!r})"
    )
    return TerminalProgram([sys.executable, "-c", code], columns=120, rows=36)


def test_stops_on_a_signal_that_interrupts_a_write() -> None:
    # GIVEN a SIGTSTP that arrives while the output queue is locked, as it is for each frame
    with _signalled_by_a_key("with self.app._driver._writer_thread._queue.mutex: send(SIGTSTP)") as terminal:
        assert terminal.when(shown)
        terminal.send(b"j")
        # THEN the terminal is restored, and the program stops until it is continued
        assert terminal.when(lambda data: _LEFT in data)
        until_stopped(terminal)
        offset = terminal.written
        terminal.process.send_signal(signal.SIGCONT)
        assert terminal.when(shown, offset=offset)


def test_sigcont_cancels_a_stop_that_has_not_happened_yet() -> None:
    # GIVEN a program that is stopped and continued while it is busy
    with _signalled_by_a_key("send(SIGTSTP); send(SIGCONT); self.hint('Still running')") as terminal:
        assert terminal.when(shown)
        terminal.send(b"j")
        # THEN it keeps the terminal, and does not wait for another SIGCONT
        assert terminal.when(lambda data: "Still running" in screen(data))
        assert _LEFT not in terminal.since(0)


def test_a_stop_during_exit_leaves_the_terminal_restored() -> None:
    # GIVEN a SIGTSTP that arrives after the app has released the terminal for good
    action = "app, end = self.app, self.app._shutdown; app._shutdown = lambda: send(SIGTSTP) or end(); app.exit()"
    with _signalled_by_a_key(action) as terminal:
        assert terminal.when(shown)
        offset = terminal.written
        terminal.send(b"j")
        until_stopped(terminal)
        # WHEN it is continued, THEN it exits without taking the terminal again
        terminal.process.send_signal(signal.SIGCONT)
        assert terminal.process.wait(60) == 0
        terminal.rest()
        assert b"\x1b[?1049h" not in terminal.since(offset)


def test_exits_when_the_terminal_is_closed() -> None:
    # GIVEN a program that gets no signal when its terminal goes away
    program = TerminalProgram(_RUN, columns=120, rows=36)
    assert program.when(shown)
    # WHEN it does
    program.hang_up()
    # THEN nothing is left running
    assert program.process.wait(60) == 128 + signal.SIGHUP


def test_standard_error_may_go_to_a_file(tmp_path: Path) -> None:
    # GIVEN standard error kept in a file, as people do
    errors = tmp_path / "errors"
    command = ["sh", "-c", 'exec "$@" 2>"$0"', str(errors), *_RUN]
    with TerminalProgram(command, columns=120, rows=36) as program:
        # THEN the screen is on the terminal anyway, and none of it is in the file
        assert program.when(shown)
        assert errors.read_bytes() == b""


def test_slow_key_shows_the_busy_indicator(tmp_path: Path) -> None:
    # GIVEN a key that keeps the event loop busy until a file is there
    code = (
        "import os, sys, time; from tui.app.cli import main; from tui.app.workspace import Workspace\n"
        "def press(self, key):\n"
        f"    while not os.path.exists({str(tmp_path / 'go')!r}): time.sleep(0.01)\n"
        f"Workspace.press = press; main({_RUN[3:]!r})"
    )
    with TerminalProgram([sys.executable, "-c", code]) as program:
        assert program.when(shown)
        # WHEN it is pressed, THEN the busy indicator is shown, and removed afterwards
        program.send(b"j")
        assert program.when(lambda data: b"working..." in data)
        offset = program.written
        (tmp_path / "go").touch()
        assert program.when(lambda data: "simulated" in screen(data), offset=offset)


def test_busy_indicator_clears_after_its_screen_is_closed() -> None:
    # GIVEN that a key's after-frame callback is lost, as happens on a screen that closes
    code = (
        "from tui.app.cli import main; from tui.terminal.textual_internals.frame_driver import FrameDriver\n"
        "FrameDriver._post_input = lambda self, message: self._app.post_message(message)\n"
        f"main({_RUN[3:]!r})"
    )
    with TerminalProgram([sys.executable, "-c", code]) as program:
        assert program.when(shown)
        # WHEN keys are pressed, THEN the indicator clears: only then can it appear a second time
        deadline = time.monotonic() + 60
        while program.since(0).count(b"working...") < 2:
            assert time.monotonic() < deadline
            program.send(b"j")
            time.sleep(0.3)
        assert program.when(lambda data: data.count(b"working...") >= 2 and "simulated" in screen(data))


def test_pending_repaint_survives_the_busy_indicator() -> None:
    # GIVEN a changed title that is waiting for the next frame when the indicator's row is painted
    code = (
        "from tui.app.cli import main; from tui.app.workspace import Workspace\n"
        "from tui.terminal.textual_internals.painting import paint_row\n"
        "def press(self, key):\n"
        "    rule = self.page.rule; rule.show((), (('Another title', ''),)); self.page.show_rules = lambda: None\n"
        "    rule._repaint_required = False; self.screen._dirty_widgets.add(rule); paint_row(self.screen, 0)\n"
        f"Workspace.press = press; main({_RUN[3:]!r})"
    )
    with TerminalProgram([sys.executable, "-c", code]) as program:
        assert program.when(shown)
        program.send(b"j")
        # THEN it is shown
        assert program.when(lambda data: "Another title" in screen(data))


def test_closed_toast_is_erased_after_a_hidden_widget_changes() -> None:
    # GIVEN a key that takes a toast away and asks for a size, just after a hidden widget has changed
    code = (
        "from tui.app.cli import main; from tui.app.main import MainScreen\n"
        "def on_key(self, event):\n"
        "    if event.key == 'j': return self.toast.show_message('Soon gone')\n"
        "    self._compositor.update_widgets({self.workspace.dialog}); self.toast.hide()\n"
        "    self.workspace.page.rule.size\n"
        f"MainScreen.on_key = on_key; main({_RUN[3:]!r})"
    )
    with TerminalProgram([sys.executable, "-c", code], columns=80, rows=24) as program:
        assert program.when(shown)
        program.send(b"j")
        assert program.when(lambda data: "Soon gone" in screen(data))
        # WHEN it is pressed, THEN the toast goes
        program.send(b"k")
        assert program.when(lambda data: b"Soon gone" in data and "Soon gone" not in screen(data))


def test_resize_to_the_same_size_repaints(terminal: TerminalProgram) -> None:
    assert terminal.when(lambda data: "? help" in screen(data))
    terminal.rest()
    offset = terminal.written
    terminal.process.send_signal(signal.SIGWINCH)
    assert terminal.when(lambda data: screen(data).startswith(" dnet") and shown(data), offset=offset)


def test_a_page_is_sent_once() -> None:
    # GIVEN a machine that finishes each page in time
    code = (
        "from tui.terminal.textual_internals import frame_driver; from tui.app.cli import main\n"
        f"frame_driver._MAX_BATCH_TIME = 60; main({_RUN[3:]!r})"
    )
    with TerminalProgram([sys.executable, "-c", code]) as program:
        assert program.when(lambda data: "? help" in screen(data) and shown(data))
        for key, words, erased in (
            (b"?", "━ Keys", 1),
            (b"\x1b", "━ [Services]", 1),
            (b"\x10", "type a key", 0),  # the menu covers only a part of the screen
            (b"\x1b", "? help", 0),
        ):
            offset = program.written
            program.send(key)
            assert program.when(lambda data, words=words: words in screen(data), offset=offset)
            program.rest()
            # THEN the screen is erased and painted once for a page that Textual paints several times
            assert program.since(offset).count(b"\x1b[J") == erased


@pytest.mark.parametrize(
    "holding",
    [
        "FrameDriver._free_at = property(lambda self: self._loop.time() + 0.01 if taken() else 0.0, lambda *_: None)",
        "Backlog.is_long = lambda self: taken()",
    ],
    ids=["slow_link", "backlog"],
)
def test_frames_are_coalesced_on_a_slow_link(tmp_path: Path, holding: str) -> None:
    # GIVEN a link that is busy until the test frees it and the last page is painted
    taken = tmp_path / "taken"
    code = (
        "import os; from tui.terminal.textual_internals.frame_driver import Backlog, FrameDriver\n"
        "from tui.app.cli import main\n"
        "from textual._context import active_app; from tui.terminal.textual_internals.painting import is_painted\n"
        f"def taken(): return os.path.exists({str(taken)!r}) or not is_painted(active_app.get().screen)\n"
        f"{holding}; main({_RUN[3:]!r})"
    )
    with TerminalProgram([sys.executable, "-c", code]) as program:
        assert program.when(lambda data: "? help" in screen(data) and shown(data))
        taken.touch()
        began = program.written
        # WHEN two other views are opened meanwhile, as a name copied in each shows
        for key in (b"5c", b"2c"):
            offset = program.written
            program.send(key)
            assert program.when(lambda data: b"\x1b]52;" in data, offset=offset)
        assert "━ [Services]" in screen(program.since(0))
        taken.unlink()
        # THEN only the last is sent
        assert program.when(lambda data: "━ [Nodes]" in screen(data))
        assert b"SUBNET" not in program.since(began)


def test_changes_are_refused_while_the_screen_lags(tmp_path: Path) -> None:
    taken, asked = tmp_path / "taken", tmp_path / "asked"
    code = (
        "from pathlib import Path; from tui.terminal.textual_internals.frame_driver import Backlog\n"
        "from tui.app.cli import main\n"
        f"Backlog.is_long = lambda self: Path({str(taken)!r}).exists() and not Path({str(asked)!r}).touch()\n"
        "from tui.actions.keys.input_guard import InputGuard\n"
        f"InputGuard.interrupt = lambda self: Path({str(taken)!r}).unlink(missing_ok=True)\n"
        f"main({_RUN[3:]!r})"
    )
    with TerminalProgram([sys.executable, "-c", code]) as program:
        assert program.when(lambda data: "? help" in screen(data) and shown(data))
        # GIVEN a move of the cursor that is not shown
        taken.touch()
        program.send(b"j")
        deadline = time.monotonic() + 60
        while not asked.exists():
            assert time.monotonic() < deadline
            time.sleep(0.01)
        # WHEN its row is to be removed THEN that is refused, which frees the link here
        program.send(b"\x04")
        assert program.when(lambda data: "the list was not shown yet" in screen(data))


@pytest.mark.parametrize(("first", "frozen"), [(b"j", 0), (b"5", 3600)], ids=["frozen", "previous page"])
def test_changes_typed_at_an_outdated_screen_are_refused(tmp_path: Path, first: bytes, frozen: int) -> None:
    go, typed = tmp_path / "go", tmp_path / "typed"
    code = (
        "import os, time; from tui.app.cli import main; from tui.app.workspace import Workspace\n"
        f"from tui.terminal import busy; busy._FROZEN = {frozen}\n"
        "press, on_key = Workspace.press, busy.BusyIndicator.on_key\n"
        "def slow(self, key):\n"
        f"    while not os.path.exists({str(go)!r}): time.sleep(0.01)\n"
        "    press(self, key)\n"
        "def noted(self, arrival):\n"
        "    on_key(self, arrival)\n"
        f"    if self._shown: open({str(typed)!r}, 'w').close()\n"
        f"Workspace.press, busy.BusyIndicator.on_key = slow, noted; main({_RUN[3:]!r})"
    )
    with TerminalProgram([sys.executable, "-c", code]) as program:
        assert program.when(lambda data: "? help" in screen(data) and shown(data))
        # GIVEN a key that the program has not got round to
        program.send(first)
        assert program.when(lambda data: b"working..." in data)
        # WHEN a row is to be removed meanwhile
        program.send(b"\x04")
        deadline = time.monotonic() + 60
        while not typed.exists():
            assert time.monotonic() < deadline
            time.sleep(0.01)
        go.touch()
        # THEN that is refused
        assert program.when(lambda data: "the list was not shown yet" in screen(data))


def test_the_old_page_stays_until_the_new_one_is_mounted() -> None:
    # GIVEN a page that takes long to mount
    code = (
        "import asyncio; from tui.app.cli import main; from tui.app.pages import PageHost\n"
        "mount = PageHost.mount\n"
        "def late(self, *pages, **rest):\n"
        "    if self.nav.location.view != 'networks': return mount(self, *pages, **rest)\n"
        "    asyncio.get_running_loop().call_later(0.5, lambda: mount(self, *pages))\n"
        f"PageHost.mount = late; main({_RUN[3:]!r})"
    )
    with TerminalProgram([sys.executable, "-c", code]) as program:
        assert program.when(lambda data: "? help" in screen(data) and shown(data))
        # WHEN it is opened THEN it directly replaces the list
        screens = []
        program.send(b"5")
        assert program.when(lambda data: screens.append(screen(data)) or "SUBNET" in screens[-1])
        assert all("prometheus" in text for text in screens[:-1])


def test_ctrl_z_suspends_the_whole_job_and_fg_resumes_it() -> None:
    with TerminalProgram(["bash", "--norc", "-i"], columns=120, rows=36, controlling=True) as shell:
        # GIVEN the program under a wrapper script
        shell.send(f"sh -c '{' '.join(_RUN)}; true'\r".encode())
        assert shell.when(shown)
        offset = shell.written
        shell.send(b"\x1a")
        # THEN the shell has the terminal again, with its own keyboard mode
        assert shell.when(lambda data: b"Stopped" in visible(data), offset=offset)
        assert shell.since(0).count(b"\x1b[>5u") == shell.since(0).count(b"\x1b[<u") == 1
        offset = shell.written
        shell.send(b"fg\r")
        assert shell.when(shown, offset=offset)
        shell.send(b"\x11")
        assert shell.when(lambda data: _LEFT in data, offset=offset)


def test_ctrl_z_is_refused_where_nothing_could_resume(terminal: TerminalProgram) -> None:
    terminal.send(b"\x1a")
    assert terminal.when(lambda data: "cannot suspend" in screen(data))
    assert _LEFT not in terminal.since(0)


_QUERY, _WHITE = b"\x1b]11;?\a", b"\x1b]11;rgb:ffff/ffff/ffff\a"
_LIGHT, _DARK = b"48;5;231", b"48;5;233"


def test_a_light_terminal_is_never_painted_dark() -> None:
    with TerminalProgram(_RUN, columns=120, rows=36) as terminal:
        assert terminal.when(lambda data: _QUERY in data)
        terminal.send(_WHITE)
        assert terminal.when(shown)
        assert _LIGHT in terminal.since(0)
        assert _DARK not in terminal.since(0)


def test_a_late_reply_changes_the_theme_unless_the_user_chose_one(terminal: TerminalProgram) -> None:
    assert _LIGHT not in terminal.since(0)
    terminal.send(_WHITE)
    assert terminal.when(lambda data: _LIGHT in data and "━ [Services]" in screen(data))
    terminal.send(b":theme light")
    assert terminal.when(lambda data: "theme light" in screen(data))
    terminal.send(b"\r")
    offset = terminal.written
    assert terminal.when(lambda data: "^p actions" in screen(data))
    terminal.send(b"\x1b]11;rgb:0/0/0\a2")
    assert terminal.when(lambda data: "━ [Nodes]" in screen(data))
    assert _DARK not in terminal.since(offset)


def test_a_failed_start_keeps_the_reply_from_the_shell() -> None:
    # GIVEN a start that ends with the reply unread
    code = (
        "import select, tty; from tui.app.start.skeleton import Skeleton; from tui.config.options import StartOptions\n"
        "tty.setcbreak(0); skeleton = Skeleton(StartOptions()); skeleton.show(); select.select([0], [], [])\n"
        "skeleton.restore(); print('unread', select.select([0], [], [], 0)[0])"
    )
    with TerminalProgram([sys.executable, "-c", code]) as terminal:
        assert terminal.when(lambda data: _QUERY in data)
        terminal.send(_WHITE)
        assert terminal.when(lambda data: b"unread []" in data)

"""The backlog of an SSH connection, as the kernel tells it."""

from __future__ import annotations

import contextlib
import os
import pty
import socket
import time

import pytest

from tui.terminal.backlog import MAX_BYTES, Backlog, ssh_connection, tcp_progress


def test_the_kernel_tells_what_has_arrived_and_what_waits() -> None:
    with (
        socket.create_server(("127.0.0.1", 0)) as sshd,
        socket.create_connection(sshd.getsockname()) as client,
        sshd.accept()[0] as server,
    ):
        connection = " ".join(map(str, (*server.getpeername(), *server.getsockname())))
        # WHEN more is sent than the client reads
        server.setblocking(False)
        sent = 0
        with contextlib.suppress(BlockingIOError):
            while True:
                sent += server.send(bytes(50_000))
        assert tcp_progress(connection)[1] > MAX_BYTES
        # WHEN it has read all THEN nothing waits
        assert len(client.makefile("rb").read(sent)) == sent
        end = time.monotonic() + 30
        while tcp_progress(connection) != (sent, 0):
            assert time.monotonic() < end, (tcp_progress(connection), sent)
            time.sleep(0.01)


@pytest.mark.parametrize(
    "connection", ["", "a b c d", "127.0.0.1 1 127.0.0.1 1", "::1 1 ::1 1", "::1 99999 ::1 22", "fe80::1%a 1 ::1 22"]
)
def test_of_an_unknown_connection_nothing_waits(connection: str) -> None:
    assert tcp_progress(connection) == (0, 0)


def test_only_the_terminal_that_sshd_made_has_a_connection() -> None:
    ends = pty.openpty()
    try:
        environ = {"SSH_CONNECTION": "told", "SSH_TTY": os.ttyname(ends[1])}
        assert ssh_connection(environ, ends[1]) == "told"
        assert ssh_connection({**environ, "SSH_TTY": "/dev/pts/before-tmux"}, ends[1]) == ""
        assert ssh_connection(environ, -1) == ""
    finally:
        for end in ends:
            os.close(end)


def test_frames_wait_for_our_own_bytes_only() -> None:
    answers = []
    backlog = Backlog(answers.pop)
    # The kernel is not asked for a few bytes.
    backlog.add(MAX_BYTES)
    assert not backlog.is_long()
    backlog.add(2 * MAX_BYTES)
    answers.append((100, 3 * MAX_BYTES))
    assert backlog.is_long()
    # Another session fills the connection behind them.
    answers.append((100 + 2 * MAX_BYTES, 1_000_000))
    assert not backlog.is_long()
    # What is left of them counts for the next frame.
    backlog.add(1)
    answers.append((100 + 2 * MAX_BYTES, 1_000_000))
    assert backlog.is_long()
    # A connection that is gone holds nothing back.
    answers.append((0, 0))
    assert not backlog.is_long()

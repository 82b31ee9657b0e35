"""The send backlog of an SSH connection, as reported by the kernel."""

from __future__ import annotations

import contextlib
import os
import pty
import socket
import time

import pytest

from tui.terminal.backlog import MAX_BYTES, Backlog, ssh_connection, tcp_progress


def test_tcp_progress_reports_delivered_and_queued_bytes() -> None:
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
        # WHEN the client has read everything THEN nothing is queued
        assert len(client.makefile("rb").read(sent)) == sent
        end = time.monotonic() + 30
        while tcp_progress(connection) != (sent, 0):
            assert time.monotonic() < end, (tcp_progress(connection), sent)
            time.sleep(0.01)


@pytest.mark.parametrize(
    "connection", ["", "a b c d", "127.0.0.1 1 127.0.0.1 1", "::1 1 ::1 1", "::1 99999 ::1 22", "fe80::1%a 1 ::1 22"]
)
def test_unknown_connection_has_no_backlog(connection: str) -> None:
    assert tcp_progress(connection) == (0, 0)


def test_only_the_ssh_tty_has_a_connection() -> None:
    ends = pty.openpty()
    try:
        environ = {"SSH_CONNECTION": "addresses", "SSH_TTY": os.ttyname(ends[1])}
        assert ssh_connection(environ, ends[1]) == "addresses"
        assert ssh_connection({**environ, "SSH_TTY": "/dev/pts/before-tmux"}, ends[1]) == ""
        assert ssh_connection(environ, -1) == ""
    finally:
        for end in ends:
            os.close(end)


def test_frames_wait_for_our_own_bytes_only() -> None:
    readings = []
    backlog = Backlog(readings.pop)
    # The kernel is not queried for small amounts.
    backlog.add(MAX_BYTES)
    assert not backlog.is_long()
    backlog.add(2 * MAX_BYTES)
    readings.append((100, 3 * MAX_BYTES))
    assert backlog.is_long()
    # Another session fills the connection behind them.
    readings.append((100 + 2 * MAX_BYTES, 1_000_000))
    assert not backlog.is_long()
    # Our remaining bytes count towards the next frame.
    backlog.add(1)
    readings.append((100 + 2 * MAX_BYTES, 1_000_000))
    assert backlog.is_long()
    # A connection that is gone holds nothing back.
    readings.append((0, 0))
    assert not backlog.is_long()

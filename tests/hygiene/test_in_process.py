"""A subcommand in the test's process shows what a real process would, and leaves nothing behind."""

import logging
import os
import signal
import sys
import warnings

import pytest

from tests.in_process import run_in_process


def test_the_state_of_the_process_is_restored():
    def state():
        files = [os.fstat(descriptor).st_ino for descriptor in range(3)]
        return signal.getsignal(signal.SIGHUP), [*logging.root.handlers], logging.root.level, dict(os.environ), files

    previous = signal.signal(signal.SIGHUP, lambda *_: None)
    try:
        before = state()
        assert run_in_process("--demo", "--debug", "secrets", environment={"EXTRA": "1"}).returncode == 0
        assert state() == before
    finally:
        signal.signal(signal.SIGHUP, previous)


def test_a_warning_is_still_an_error():
    run_in_process("--version")
    with pytest.raises(DeprecationWarning):
        warnings.warn("old", DeprecationWarning, stacklevel=1)


def test_descriptors_and_stray_log_records_are_captured(monkeypatch):
    def main(_):
        os.write(1, os.read(0, 100))
        logging.getLogger("stray").warning("unexpected")
        print("end", file=sys.stderr)
        return 7

    monkeypatch.setattr("tests.in_process.main", main)
    done = run_in_process(stdin="typed")
    assert (done.returncode, done.stdout, done.stderr) == (7, "typed", "unexpected\nend\n")


async def test_an_asynchronous_test_is_refused():
    with pytest.raises(AssertionError, match="synchronous"):
        run_in_process("--version")

"""Fixtures for all tests."""

from __future__ import annotations

import contextlib
import fcntl
import gc
import logging
import os
import signal
import tempfile
from collections.abc import Generator
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

pytest_plugins = [
    "tests.fast_forward",  # first, since it replaces the clocks that other modules import
    "tests.evidence.plugin",
    "tests.lab.fixtures",
    "tests.lab.schedule",
    "tests.results",
    "tests.timeouts",
]


def pytest_configure() -> None:
    """Nothing depends on how busy the machine is, or on who started us. A signal that those had ignored (``nohup``, or
    ``&`` in a script) goes on doing nothing here, but by a handler: programs that tests start would inherit its being
    ignored, and not hear of ctrl+c, for one."""
    # The duration of an example only tells how busy the machine is.
    settings.register_profile(
        "any-machine", deadline=None, derandomize=True, suppress_health_check=[HealthCheck.too_slow]
    )
    settings.load_profile("any-machine")
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM):
        if signal.getsignal(number) is signal.SIG_IGN:
            signal.signal(number, lambda *_: None)


def pytest_sessionstart(session: pytest.Session) -> None:
    gc.disable()  # collecting tests leaves next to no garbage to look for
    if hasattr(session.config, "workerinput"):
        _switch_tasks_less_often()


def _switch_tasks_less_often() -> None:
    """A thread that wakes no longer interrupts a running one. Parallel workers keep all cores busy, so this saves CPU.

    The processes that the worker starts inherit the policy.
    """
    if hasattr(os, "SCHED_BATCH"):
        with contextlib.suppress(OSError):  # a sandbox may refuse it
            os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector) -> Generator[None, object, object]:
    """Workers take turns on each test file, so that the first compiles it and the others load its bytecode."""
    if not isinstance(collector, pytest.Module):
        return (yield)
    with collector.path.open("rb") as file:
        with contextlib.suppress(OSError):  # a file system without locks
            fcntl.flock(file, fcntl.LOCK_EX)
        return (yield)


def pytest_itemcollected(item: pytest.Item) -> None:
    if item.get_closest_marker("slow") and not os.environ.get("DNET_SLOW"):
        item.add_marker(pytest.mark.skip(reason="slow; DNET_SLOW=1 includes them"))


def pytest_collection_finish() -> None:
    """Keeps the garbage collector from scanning thousands of collected tests again and again."""
    gc.freeze()
    gc.set_threshold(50_000)
    gc.enable()


@pytest.fixture(autouse=True)
def _no_recent_key() -> None:
    """An earlier test's last key would delay this test's background work."""
    from backends.util.keys import TYPING

    TYPING.__init__()


@pytest.fixture(autouse=True)
def _private_folders(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No test reads or writes the user's own configuration, state or docker contexts. Outside the lab nobody is
    dialled: the nodes of simulated swarms have addresses that may be somebody's."""
    # Not ``mktemp``, which lists all earlier directories to number the next.
    home = Path(tempfile.mkdtemp(prefix="home-", dir=tmp_path_factory.getbasetemp()))
    for variable, folder in (
        ("HOME", home),
        ("XDG_CONFIG_HOME", home / "config"),
        ("XDG_STATE_HOME", home / "state"),
        ("XDG_RUNTIME_DIR", home / "run"),
    ):
        monkeypatch.setenv(variable, str(folder))
    for variable in [name for name in os.environ if name.startswith(("DOCKER_", "DNET_TUI_"))]:
        monkeypatch.delenv(variable)
    for variable in ("NO_COLOR", "SSH_CONNECTION", "SSH_TTY", "STY", "ZELLIJ"):
        monkeypatch.delenv(variable, raising=False)
    if request.node.get_closest_marker("lab") is None:
        monkeypatch.setenv("DNET_TUI_SSH", "no")


def _raise_logged(record: logging.LogRecord) -> bool:
    raise AssertionError(record.getMessage()) from (record.exc_info[1] if record.exc_info else None)


# ``why`` survives a faulty rule, but a test must not.
logging.getLogger("backends.diagnosis.why.case").addFilter(_raise_logged)

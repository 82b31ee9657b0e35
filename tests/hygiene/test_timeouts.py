"""A test that hangs fails with its name and stack, and the other tests still run."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

TESTS = """
import asyncio, time
import pytest

async def wait_for_nothing():
    await asyncio.Future()

def test_task():
    asyncio.run(wait_for_nothing())

@pytest.fixture
def stuck():
    yield
    time.sleep(600)

def test_teardown_too(stuck):
    time.sleep(600)

def test_later():
    pass
"""


@pytest.mark.parametrize(("name", "shown"), [("test_task", "in wait_for_nothing"), ("test_teardown_too", "in stuck")])
def test_a_hang_is_reported(tmp_path: Path, name: str, shown: str) -> None:
    (file := tmp_path / "test_hangs.py").write_text(TESTS)
    options = ["-p", "tests.timeouts", "--timeout", "3", "-n", "1", "-k", f"{name} or test_later", str(file)]
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *options], cwd=Path(__file__).parents[2], capture_output=True, text=True
    )
    assert f"{name} did not finish within 3 s" in done.stderr
    assert shown in done.stderr
    assert re.search(rf"To run it alone: .* -m pytest --timeout=3 \S*::{name}\n", done.stderr)
    assert "failed, 1 passed" in done.stdout

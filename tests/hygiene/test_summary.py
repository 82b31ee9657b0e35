"""``make test`` ends by saying what it did not run."""

import subprocess
import sys

from tests.summary import summary

_TESTS = """
import pytest

@pytest.fixture
def broken(): raise OSError

def test_passes(): pass
def test_fails(): assert 0
def test_cannot_start(broken): pass
def test_skips(): pytest.skip("needs root")

@pytest.mark.skip(reason="needs tmux")
@pytest.mark.parametrize("n", [1, 2])
def test_marked(n): pass
"""


def test_skips_and_failures_of_several_runs_are_summed_up(tmp_path):
    (tmp_path / "test_a.py").write_text(_TESTS)
    subprocess.run([sys.executable, "-m", "pytest", "--junitxml=a.xml"], cwd=tmp_path, capture_output=True)
    lines = [line.strip() for line in summary([tmp_path / "a.xml"] * 2).splitlines()]
    assert lines[:4] == ["4 skipped: needs tmux", "test_a", "2 skipped: needs root", "test_a"]
    assert "make test-all" in lines[4]
    assert lines[-2:] == ["FAILED test_a: test_cannot_start", "2 passed, 4 failed, 6 skipped"]

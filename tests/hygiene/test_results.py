"""A run of the tests can be continued, and ends by saying what failed and what it did not run."""

import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.results import read_results
from tests.summary import summary

ROOT = Path(__file__).parents[2]
_TESTS = """
import os, pathlib, pytest

@pytest.fixture(autouse=True)
def log(request):
    with open("log", "a") as file:
        print(request.node.name, file=file)

@pytest.fixture
def broken_teardown():
    yield
    raise OSError

def test_passes(): pass
def test_cannot_end(broken_teardown): pass
def test_skips(): pytest.skip("needs root")

@pytest.mark.skip(reason="needs tmux")
@pytest.mark.parametrize("n", [1, 2])
def test_marked(n): pass

@pytest.mark.parametrize("text", ["it's $(x) [a::b]"])
def test_fails(text): assert 0

def test_interrupted():
    if pathlib.Path("signal").exists():
        os.kill(os.getpid(), int(pathlib.Path("signal").read_text()))
"""


@pytest.fixture
def run(tmp_path, monkeypatch):
    (tmp_path / "test_a.py").write_text(_TESTS)
    (tmp_path / "pytest.ini").write_text("[pytest]\naddopts = -p tests.results\n")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")

    def run(*options):
        Path("log").write_text("")
        command = [sys.executable, "-m", "pytest", "--results", "results", *options]
        return subprocess.run(command, capture_output=True, text=True)

    return run


def started():
    return [name.partition("[")[0] for name in Path("log").read_text().splitlines()]


def test_skips_and_failures_of_several_runs_are_summed_up(run):
    run()
    lines = [line.strip() for line in summary([Path("results")] * 2).splitlines()]
    assert lines[:4] == ["4 skipped: needs tmux", "test_a", "2 skipped: needs root", "test_a"]
    assert "make test-all" in lines[5]
    assert lines[-3].startswith("FAILED: ")
    assert lines[-3].endswith(" -m pytest test_a.py::test_cannot_end")
    assert lines[-1] == "4 passed, 4 failed, 6 skipped"


def test_the_summary_of_many_failures_fits_a_screen(run):
    Path("test_a.py").write_text("import pytest\n@pytest.mark.parametrize('n', range(12))\ndef test_n(n): assert 0")
    run()
    assert summary([Path("results")]).splitlines()[10:] == [
        "The other 2 commands are above. Many failures end a suite early.",
        "0 passed, 12 failed, 0 skipped",
    ]


def test_the_summary_fails_if_no_test_was_selected(run):
    run("-k", "typo")
    assert subprocess.run([sys.executable, "-m", "tests.summary", "results"], capture_output=True).returncode == 1


def test_the_printed_command_runs_the_failed_test_alone(run, monkeypatch):
    monkeypatch.setenv("DNET_SEEDS", "1 2")
    lines = run("-p", "xdist", "-n", "1").stdout.splitlines()
    (command,) = (line for line in lines if line.startswith("DNET_") and "test_fails" in line)
    assert "DNET_SEEDS='1 2' " in command
    Path("log").write_text("")
    subprocess.run(command, shell=True, capture_output=True)
    assert started() == ["test_fails"]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_an_interrupted_run_continues_with_what_has_not_passed(run, number):
    # GIVEN a run that finished one file, and was interrupted in the second, in the middle of a line
    Path("test_0.py").write_text("import pytest\ndef test_done(): pass\ndef test_no(): pytest.skip('no')")
    Path("signal").write_text(str(int(number)))
    run("-k", "test_0 or passes or interrupted")
    Path("signal").unlink()
    Path("test_0.py").write_text("def test_done(): assert 0\ndef test_no(): pass")
    Path("results").write_text("\0\0\n" + Path("results").read_text() + '["test_a.py::test_interrupted", "pas')
    # WHEN it is repeated THEN the first file runs only its skipped test, the second runs whole, and each has one result
    assert "This run continued" in run().stdout
    assert started() == ["test_passes", "test_cannot_end", "test_skips", "test_fails", "test_interrupted"]
    assert summary([Path("results")]).endswith("4 passed, 2 failed, 3 skipped")


@pytest.mark.parametrize("is_batch", [False, True])
def test_a_failure_that_an_earlier_test_caused_is_not_hidden(run, is_batch):
    # GIVEN a test that fails only after another one
    mark = "import pytest; pytestmark = pytest.mark.batch(2)" if is_batch else ""
    Path("test_a.py").write_text(f"{mark}\nx = []\ndef test_first(): x.append(1)\ndef test_second(): assert not x")
    run()
    # WHEN the run is continued THEN it fails again, unless the file claims that its tests are independent
    assert run().returncode == (0 if is_batch else 1)
    *_, line, total = summary([Path("results")]).splitlines()
    assert line.startswith("Passed after an earlier failure: " if is_batch else "FAILED: ")
    assert total.startswith("2 passed, 0 failed" if is_batch else "1 passed, 1 failed")


@pytest.mark.parametrize("options", [(), ("-p", "xdist", "-p", "tests.lab.schedule", "-n1", "--dist=loadgroup")])
def test_a_run_with_nothing_left_succeeds(run, options):
    assert [run("-k", "test_passes", *options).returncode for _ in range(2)] == [0, 0]
    assert started() == []


def test_a_continued_run_fails_if_its_workers_die_while_they_collect(run):
    run()
    Path("test_a.py").write_text("import os; os._exit(1)")
    assert run("-p", "xdist", "-n", "1", "--max-worker-restart", "0").returncode != 0
    assert summary([Path("results")]).endswith("2 passed, 2 failed, 3 skipped")


def test_a_crashed_worker_fails_its_test_and_is_replaced(run):
    Path("signal").write_text(str(int(signal.SIGKILL)))
    Path("test_b.py").write_text("def test_later(): pass")
    run("-p", "xdist", "-n", "1")
    outcomes = {result.test: result.outcome for result in read_results(Path("results"))}
    assert (outcomes["test_a.py::test_interrupted"], outcomes["test_b.py::test_later"]) == ("failed", "passed")


def test_the_command_of_a_crashed_test_has_no_group(run):
    Path("signal").write_text(str(int(signal.SIGKILL)))
    options = ("-p", "tests.lab.schedule", "-n", "1", "--dist", "loadgroup", "--max-worker-restart", "0")
    run("-p", "xdist", *options, "-k", "interrupted")
    (result,) = read_results(Path("results"))
    assert result.detail.endswith(" test_a.py::test_interrupted")


def test_a_file_that_cannot_be_collected_is_a_failure(run):
    Path("test_a.py").write_text("raise OSError")
    run()
    assert summary([Path("results")]).endswith("test_a.py\n0 passed, 1 failed, 0 skipped")


def test_results_count_only_for_the_same_source_and_settings(tmp_path, monkeypatch):
    for name in (".ci", ".github", "backends", "tui", "tests", "scripts", "docs", "screenshots"):
        (tmp_path / name).mkdir()
    for name in (".python-version", "Makefile", "LICENSE", "a.md", "a.py", "a.toml", "requirements.txt"):
        (tmp_path / name).touch()
    script = shutil.copy(ROOT / "scripts/source-id.sh", tmp_path / "scripts")

    def source_id(python="python3"):
        return subprocess.run(["sh", script, python], capture_output=True, check=True).stdout

    first = source_id()
    for name in ("nohup.out", "tui/a.pyc"):
        (tmp_path / name).touch()
    assert source_id() == first
    others = [source_id("python3.13")]
    (tmp_path / "tui/a.py").touch()
    others.append(source_id())
    (tmp_path / "tui/a.py").write_text("pass")
    others.append(source_id())
    monkeypatch.setenv("DNET_LAB_MANAGER", "old")
    others.append(source_id())
    assert len({first, *others}) == 5

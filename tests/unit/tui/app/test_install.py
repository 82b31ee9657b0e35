"""The installed program: the wheel, its command, and the launcher of the self-contained build."""

from __future__ import annotations

import os
import platform
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from backends.util import folders
from tui.config.options import VERSION

ROOT = Path(__file__).parents[4]
#: What pip writes for the command.
_COMMAND = "import sys; sys.path.insert(1, sys.argv.pop(1)); from dnet_tui import main; sys.exit(main())"


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("wheel")
    build = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", folder]
    subprocess.run(build, cwd=ROOT, check=True, capture_output=True)
    return folder / f"dnet_tui-{VERSION}-py3-none-any.whl"


@pytest.fixture(scope="module")
def shared_install(wheel: Path) -> Path:
    """For tests that do not look at bytecode: only the first of them has to compile the program."""
    zipfile.ZipFile(wheel).extractall(wheel.parent / "packages")
    return wheel.parent / "packages"


@pytest.fixture
def installed(wheel: Path, tmp_path: Path) -> Path:
    """The wheel as uv leaves it: not compiled."""
    zipfile.ZipFile(wheel).extractall(tmp_path / "packages")
    return tmp_path / "packages"


def start(installed: Path, *args: str, **environ: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-Pvc", _COMMAND, installed, *args]
    done = subprocess.run(command, env={"HOME": os.environ["HOME"], **environ}, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr[-2000:]
    return done


def compiled(done: subprocess.CompletedProcess[str], installed: Path) -> list[str]:
    """Returns our modules that a run with ``-v`` compiled from source."""
    prefix = f"# code object from {installed}/"
    return [line.removeprefix(prefix) for line in done.stderr.splitlines() if line.startswith(prefix)]


def test_the_wheel_has_every_file_of_the_program(wheel: Path) -> None:
    names = set(zipfile.ZipFile(wheel).namelist())
    paths = (path for package in ("tui", "backends") for path in (ROOT / package).rglob("*.*"))
    ours = {str(path.relative_to(ROOT)) for path in paths if "__pycache__" not in path.parts}
    assert {name for name in names if ".dist-info/" not in name} == ours | {"dnet_tui.py"}
    assert f"dnet_tui-{VERSION}.dist-info/licenses/LICENSE" in names


@pytest.mark.parametrize("file", ["{}/__init__.py", "{}.py", "{}/cli.py"])
def test_same_named_packages_on_pythonpath_are_ignored(shared_install: Path, tmp_path: Path, file: str) -> None:
    for package in ("tui", "backends"):
        path = tmp_path / "theirs" / file.format(package)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("raise SystemExit('theirs')")
    assert start(shared_install, "config", PYTHONPATH=str(tmp_path / "theirs")).stdout.endswith("config.toml\n")


def test_an_install_that_cannot_keep_bytecode_is_compiled_once(installed: Path) -> None:
    first, second = (start(installed, "man", PYTHONDONTWRITEBYTECODE="1") for _ in range(2))
    assert "tui/app/cli.py" in compiled(first, installed)
    assert compiled(second, installed) == [
        "dnet_tui.py",
        "backends/__init__.py",
        "backends/util/__init__.py",
        "backends/util/folders.py",
    ]
    assert not list(installed.rglob("*.pyc"))


def test_other_installs_leave_the_cache_alone(installed: Path) -> None:
    start(installed, "man")
    assert compiled(start(installed, "man"), installed) == []
    assert not Path(os.environ["HOME"], ".cache").exists()


def test_a_cache_that_others_may_write_is_not_used(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert folders.make_private(str(tmp_path / "a/b"))
    (tmp_path / "a/b").chmod(0o777)
    assert not folders.make_private(str(tmp_path / "a/b"))
    # Under sudo -E the home folder is another user's.
    monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    assert not folders.make_private(str(tmp_path / "c/d"))
    assert not (tmp_path / "c").exists()


def test_help_names_the_configuration_file(installed: Path) -> None:
    assert "Configuration: ~/.config/dnet-tui/config.toml" in start(installed, "--help").stdout
    assert (
        "Configuration: /etc/a␛.toml"
        in start(installed, "-h", DNET_TUI_CONFIG="/etc/a\x1b.toml", LANG="C.UTF-8").stdout
    )


@pytest.mark.skipif(sys.platform != "linux", reason="the self-contained build is for Linux")
@pytest.mark.parametrize(
    ("machine", "mode", "message"),
    [
        ("", None, "unpack the whole tarball"),
        ("vax", 0o755, "this build is for Linux vax"),
        ("", 0o644, "noexec"),
        ("", 0o755, "needs glibc 9.9 or newer"),
        ("", 0o755, "does not start here: forbidden by policy"),
    ],
)
def test_launcher_explains_why_it_cannot_start(tmp_path: Path, machine: str, mode: int | None, message: str) -> None:
    text = (ROOT / "scripts/package/launcher.sh").read_text()
    (tmp_path / "start").write_text(text.replace("@MACHINE@", machine or platform.machine()).replace("@GLIBC@", "9.9"))
    if mode is not None:
        (tmp_path / "python/bin").mkdir(parents=True)
        loader = "version GLIBC_9.9 not found" if "glibc" in message else "forbidden by policy"
        (tmp_path / "python/bin/dnet-tui").write_text(f"#!/bin/sh\necho {loader} >&2; exit 1\n")
        (tmp_path / "python/bin/dnet-tui").chmod(mode)
    done, checked = (
        subprocess.run(["sh", tmp_path / "start", command], capture_output=True, text=True)
        for command in ("ps", "check")
    )
    assert (done.returncode, done.stderr.count("\n")) == (1, 1)
    assert message in done.stderr
    assert (checked.returncode, checked.stdout) == (3, f"UNKNOWN {done.stderr}")


@pytest.mark.parametrize("words", ["man", "completion bash", "--help", "ps --help", "--version"])
def test_output_write_errors_do_not_crash(words: str) -> None:
    command = [sys.executable, "-m", "dnet_tui", *words.split()]
    reading, closed = os.pipe()
    os.close(reading)
    done = subprocess.run(command, stdout=closed, stderr=subprocess.PIPE)
    os.close(closed)
    assert (done.returncode, done.stderr) == (141, b"")
    if os.path.exists("/dev/full"):
        with open("/dev/full", "w") as full:
            done = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, text=True)
        assert (done.returncode, done.stderr) == (
            1,
            "dnet-tui: cannot write the output: No space left on device\n",
        )

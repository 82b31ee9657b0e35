"""House rules that a machine can check: no markup from data, nothing of this machine in the repo."""

from __future__ import annotations

import re
import subprocess
import tomllib
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PACKAGES = ("backends", "tui")


def python_files(*folders: str) -> list[Path]:
    return [path for folder in folders for path in sorted((ROOT / folder).rglob("*.py"))]


def test_text_is_never_parsed_as_markup() -> None:
    # GIVEN the ways in which Textual and Rich turn text into markup
    forbidden = re.compile(r"from_markup|render_markup|Text\.from_ansi|markup=True|(?<!re\.)\bescape\(")
    # WHEN our sources are searched
    hits = [
        f"{path.relative_to(ROOT)}:{number}: {line.strip()}"
        for path in python_files(*PACKAGES)
        for number, line in enumerate(path.read_text().splitlines(), 1)
        if forbidden.search(line)
    ]
    # THEN there are none: data could become style, or an action
    assert hits == []


def test_repo_has_no_build_machine_paths() -> None:
    # GIVEN all text that git tracks
    tracked = subprocess.run(["git", "ls-files", "-z"], cwd=ROOT, capture_output=True, check=False).stdout
    names = [name for name in tracked.decode().split("\0") if name]
    if not names:
        pytest.skip("not a git checkout: nothing is tracked")
    forbidden = re.compile(r"/root/\.pyenv|/work/(main|shared)|pypi-more|files\.pythonhosted")
    hits = []
    for name in names:
        path = ROOT / name
        if path == Path(__file__) or not path.is_file():
            continue
        try:
            text = path.read_text()
        except UnicodeDecodeError:
            continue
        hits += [f"{name}: {match.group()}" for match in forbidden.finditer(text)]
    # THEN no path of the machine that wrote it is among it
    assert hits == []


def test_the_lock_has_every_dependency_with_hashes_and_no_address() -> None:
    # GIVEN what pyproject.toml wants
    wanted = tomllib.loads((ROOT / "pyproject.toml").read_text())
    for lock, requirements in (
        ("requirements.txt", wanted["project"]["dependencies"]),
        ("requirements-dev.txt", wanted["dependency-groups"]["dev"]),
    ):
        text = (ROOT / lock).read_text()
        locked = re.findall(r"^([\w.-]+)==\S+.*\\\n    --hash=sha256:", text, re.MULTILINE)
        names = {re.split(r"[^\w.-]", requirement)[0].lower() for requirement in requirements}
        # THEN each stands there with its hash; `make lock` writes it
        assert names <= set(locked)
        assert len(locked) == len(re.findall(r"^\S", text, re.MULTILINE))
        assert "://" not in text

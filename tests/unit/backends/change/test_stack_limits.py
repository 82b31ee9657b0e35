"""Compose files past a limit are refused quickly, and those within the limits are read in linear time."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[4]
SERVICES = "services: {a: {image: busybox}}\n"
#: Does to each file what a deploy does around the docker CLI, with 256 MiB and 20 s of CPU for all of them.
PROGRAM = """
import json, os, resource, sys
from backends.change.cli.flag_error import BadCommand
from backends.change.cli.environment import CommandEnvironment
from backends.change.stack.compose_file import locate_cli_error, variable_warnings
from backends.change.stack.limits import check_referenced_files, checked_file

resource.setrlimit(resource.RLIMIT_DATA, (256 << 20, 256 << 20))
resource.setrlimit(resource.RLIMIT_CPU, (20, 20))
environ, results = {"BIG": "x" * 100_000}, {}
for path in sys.argv[1:]:
    try:
        file = checked_file(path, CommandEnvironment().file(path, "compose-file"), environ)
        check_referenced_files(file, os.path.dirname(path))
        assert len(list(variable_warnings(file, environ))) < 100
        assert len(locate_cli_error(f"invalid size: {file.text}", [file]).message) < 2000
        result = "accepted"
    except BadCommand as refused:
        (error,) = refused.errors
        assert error.suggestion
        assert error.file is None or max(map(len, error.file.text)) < 2000
        result = f"{error.file.line if error.file else 0}: {error.message}"
    results[os.path.basename(path)] = result
print(json.dumps(results))
"""


def _aliases(levels: int, width: int) -> str:
    lines = (f"x-{n}: &a{n} [{','.join([f'*a{n - 1}'] * width)}]\n" for n in range(1, levels))
    return "x-0: &a0 [x]\n" + "".join(lines)


CASES = {
    "large": ("#" * (1 << 20) + "\n", "is larger than 1 MiB"),
    "bomb": (_aliases(10, 9), "6: With YAML aliases expanded, the file has more than 100,000 keys and values"),
    "wide": (f"x-a: [{'a,' * 200_000}]\n", "1: With YAML aliases expanded, the file has more than 100,000"),
    "copies": (
        f"x-a: &a {'a' * 100_000}\nx-b: [{'*a,' * 100}]\n",
        "2: With YAML aliases expanded, the file has more than 8 MiB",
    ),
    "loop": ("x-a: &a\n  <<: *a\n", "2: The anchor a contains itself"),
    "deep": (f"x-d: {'[' * 600}{']' * 600}\n", "1: Values are nested more than 64 levels deep"),
    "unclosed": ("[" * 500_000, "1: Values are nested more than 64 levels deep"),
    "deep-aliases": (_aliases(300, 1), "64: Values are nested more than 64 levels deep"),
    "value": (f"x-a: {'ü' * 70_000}\n", "1: A value is longer than 128 KiB"),
    "variables": ("x-a: $BIG${BIG}\n", "1: A value is longer than 128 KiB"),
    "config": ("configs: {c: {file: ./large}}\n", "1: ./large is larger than 1 MiB"),
    "device": ("secrets: {s: {file: /dev/zero}}\n", "1: /dev/zero is a device"),
    "empty-device": ("secrets: {s: {file: /dev/null}}\n", "accepted"),
    "long-word": (f"x-a: {'ab12' * 25_000}\n", "accepted"),
    "open-variable": (f"x-a: ${{{'a' * 100_000}\nx-b: {'${a' * 40_000}\n", "accepted"),
    "many-variables": ("".join(f"x-{n}: $V{n}\n" for n in range(10_000)), "accepted"),
    "deep-enough": (f"x-d: {'[' * 63}{']' * 63}\n", "accepted"),
}


@pytest.fixture(scope="module")
def results(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    folder = tmp_path_factory.mktemp("limits")
    for name, (text, _) in CASES.items():
        (folder / name).write_text(text + SERVICES)
    command = [sys.executable, "-c", PROGRAM, "/dev/zero", *(str(folder / name) for name in CASES)]
    ended = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=120)
    assert ended.returncode == 0, ended.stderr
    return dict(json.loads(ended.stdout))


@pytest.mark.parametrize("name", CASES)
def test_limits(results: dict[str, str], name: str) -> None:
    assert CASES[name][1] in results[name]


def test_endless_file_is_refused(results: dict[str, str]) -> None:
    assert results["zero"] == "0: open /dev/zero: file too large"

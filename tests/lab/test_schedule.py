"""The workers share the lab tests by file, or by batch."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.fixtures import require_lab

_TESTS = """
import pytest

{mark}

@pytest.mark.parametrize("n", [0, pytest.param(1, marks=pytest.mark.skip), *range(2, 9)])
def test_case(n, worker_id, request):
    with open(f"{{request.path.stem}}.{{worker_id}}", "a") as file:
        print(n, end="", file=file)
"""


def test_the_lab_refuses_a_test_without_its_mark():
    with pytest.raises(pytest.fail.Exception, match="mark this test"):
        require_lab()


@pytest.mark.parametrize(
    ("pattern", "variables"), [("def test_", "SUITES|LAB_SUITES"), (r"mark\.lab\b", "LAB_SUITES"), (r"mark\.alone", "")]
)
def test_each_test_is_in_a_folder_where_make_looks_for_it(pattern, variables):
    root = Path(__file__).parents[2]
    lines = re.findall(rf"^(?:{variables}) :=(.*)", (root / "Makefile").read_text(), re.MULTILINE)
    folders = {"walk", *re.findall(r"tests/(\w+)", " ".join(lines))}
    files = [path for path in (root / "tests").rglob("test_*.py") if re.search(pattern, path.read_text())]
    assert [path for path in files if path.relative_to(root / "tests").parts[0] not in folders] == []


def test_only_a_marked_file_is_split(tmp_path: Path, monkeypatch):
    (tmp_path / "test_a.py").write_text(_TESTS.format(mark="pytestmark = pytest.mark.batch(4)"))
    (tmp_path / "test_b.py").write_text(_TESTS.format(mark=""))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    options = ["-p", "xdist", "-p", "tests.lab.schedule", "-n", "2", "--dist", "loadgroup", "--no-loadscope-reorder"]
    subprocess.run([sys.executable, "-m", "pytest", *options], cwd=tmp_path, capture_output=True, check=True)
    cases = {name: sorted(path.read_text() for path in tmp_path.glob(f"test_{name}.gw*")) for name in "ab"}
    assert cases == {"a": ["0234", "5678"], "b": ["02345678"]}

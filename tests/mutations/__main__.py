"""``make mutations``: fails if an early exit can be disabled without a failing test, unless it is listed as harmless.

It works on a copy of the checkout. A first run of the tests records which of them take each exit, since no other test
can notice that it is disabled.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.mutations import switch
from tests.mutations.sites import Site, instrument
from tests.results import read_results

REPOSITORY = Path(__file__).parents[2]
HARMLESS = Path(__file__).with_name("harmless.toml")
_PACKAGE = "backends/change"
MODULES = (
    "transfer/**/*.py",
    "maintenance/**/*.py",
    "guarding/**/*.py",
    "overrides/*.py",
    "recreate/*.py",
    "run/procedure.py",
    "run/executor.py",
    "run/keeper.py",
)
_TESTS = ["tests/unit/backends/change", "tests/unit/tui", "tests/tui"]
#: A few tests kill most mutants, and each further test file takes time to import.
_STAGES = (slice(4), slice(4, 30), slice(30, None))
#: Seconds after which a test counts as hanging, and so as failed.
_TIMEOUT = 40


def instrumented_modules() -> dict[Path, tuple[str, list[Site]]]:
    package = REPOSITORY / _PACKAGE
    paths = sorted(path for pattern in MODULES for path in package.glob(pattern))
    return {path: instrument(str(path.relative_to(package)), path.read_text()) for path in paths}


def _instrumented_copy(copy: Path) -> list[Site]:
    ignored = shutil.ignore_patterns(".git", ".venv*", ".*_cache", "build", "dist")
    shutil.copytree(REPOSITORY, copy, ignore=ignored, symlinks=True)
    sites = []
    for path, (source, of_module) in instrumented_modules().items():
        (copy / path.relative_to(REPOSITORY)).write_text(source)
        sites += of_module
    return sites


def _pytest(copy: Path, arguments: list[str], settings: dict[str, str], output: int | None = None) -> int:
    environment = {**os.environ, "PYTHONPATH": str(copy), "PYTHONDONTWRITEBYTECODE": "", **settings}
    with tempfile.TemporaryDirectory(prefix="mutant-") as temporary:
        argv = [sys.executable, "-m", "pytest", "-q", "-m", "not lab", f"--basetemp={temporary}", *arguments]
        return subprocess.call(argv, cwd=copy, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)


def _tests_by_site(copy: Path, paths: list[str]) -> dict[str, list[str]]:
    """Returns the tests that take each exit, starting with the unit tests that take the fewest others."""
    hits = copy / "hits.jsonl"
    hits.touch()
    if _pytest(copy, ["-n", "4", "--dist", "worksteal", *paths], {switch.HITS: str(hits)}):
        sys.exit("The tests must pass without a mutation.")
    pairs = {(site, test) for site, test in map(json.loads, hits.read_text().splitlines()) if test}
    exits = Counter(test for _, test in pairs)
    tests = defaultdict(list)
    for site, test in sorted(pairs, key=lambda pair: (not pair[1].startswith("tests/unit"), exits[pair[1]], pair)):
        tests[site].append(test)
    return tests


def _failed_tests(copy: Path, tests: list[str], settings: dict[str, str]) -> list[str]:
    """Returns the first test that fails; or all, if pytest fails without naming one."""
    with tempfile.TemporaryDirectory(prefix="results-") as folder:
        results = Path(folder, "results.jsonl")
        arguments = ["--exitfirst", f"--timeout={_TIMEOUT}", f"--results={results}", *tests]
        if _pytest(copy, arguments, settings, subprocess.DEVNULL) == pytest.ExitCode.OK:
            return []
        return [result.test for result in read_results(results) if result.outcome == "failed"] or tests


def _outcome(copy: Path, site: Site, tests: list[str]) -> str:
    if not tests:
        return "not reached"
    for stage in _STAGES:
        if not tests[stage]:
            break
        if failed := _failed_tests(copy, tests[stage], {switch.DISABLED: site.name}):
            return f"unknown, since {failed[0]} fails anyway" if _failed_tests(copy, failed, {}) else "killed"
    return "survived"


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.mutations", description=__doc__)
    parser.add_argument("texts", nargs="*", metavar="TEXT", help="disable only the exits whose name has one of these")
    parser.add_argument("--tests", nargs="+", metavar="PATH", default=_TESTS, help="use only these tests")
    options = parser.parse_args()
    harmless = tomllib.loads(HARMLESS.read_text())
    counts: Counter[str] = Counter()
    with tempfile.TemporaryDirectory(prefix="mutations-") as folder, ThreadPoolExecutor(3) as pool:
        copy = Path(folder, "main")
        sites = _instrumented_copy(copy)
        for text in options.texts:
            if not any(text in site.name for site in sites):
                parser.error(f"{text!r} matches no early exit in {', '.join(MODULES)} of {_PACKAGE}")
        if options.texts:
            sites = [site for site in sites if any(text in site.name for text in options.texts)]
        tests = _tests_by_site(copy, options.tests)

        def check(site: Site) -> str:
            outcome = "harmless" if site.name in harmless else _outcome(copy, site, tests[site.name])
            print(f"{outcome}: {site.name} (line {site.line})", flush=True)
            return outcome

        counts.update(pool.map(check, sites))
    print(", ".join(f"{count} {outcome}" for outcome, count in counts.most_common()))
    return 0 if counts.keys() <= {"killed", "harmless"} else 1


if __name__ == "__main__":
    sys.exit(main())

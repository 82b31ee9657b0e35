"""The last lines of ``make test``: ``python -m tests.summary FILE...`` sums up the files of ``--results``."""

from __future__ import annotations

import sys
import textwrap
from collections import Counter, defaultdict
from collections.abc import Iterable
from pathlib import Path

from tests.results import read_results

_FILES_SHOWN = 4
_FAILURES_SHOWN = 10
_HOW = """As root, after `sh tests/lab/packages.sh`, `make test` adds the lab tests.
`make test-all` also adds the slow tests."""


def summary(paths: Iterable[Path]) -> str:
    """Lists the skipped tests by reason, and the commands that run the first failed tests."""
    passed, failed, flaky, skipped = 0, [], [], defaultdict(Counter)
    for path in paths:
        results = read_results(path)
        retried = {result.test: result.detail for result in results if result.outcome == "retried"}
        latest = {result.test: result for result in results}
        for result in latest.values():
            if result.outcome in ("failed", "retried"):
                failed.append(f"FAILED: {result.detail}")
                continue
            if result.test in retried:
                flaky.append(f"{result.outcome.capitalize()} after an earlier failure: {retried[result.test]}")
            if result.outcome == "skipped":
                file = Path(result.test.partition("::")[0]).stem
                skipped[result.detail][file] += 1
            else:
                passed += 1
    lines = []
    for reason, files in sorted(skipped.items(), key=lambda item: -item[1].total()):
        names = ", ".join(name for name, _ in files.most_common(_FILES_SHOWN))
        if len(files) > _FILES_SHOWN:
            names += f" and {len(files) - _FILES_SHOWN} more"
        lines += [f"{files.total():5} skipped: {reason}", textwrap.indent(textwrap.fill(names, 72), " " * 8)]
    total = f"{passed} passed, {len(failed)} failed, {sum(files.total() for files in skipped.values())} skipped"
    if len(failed) > _FAILURES_SHOWN:
        failed[_FAILURES_SHOWN:] = [
            f"The other {len(failed) - _FAILURES_SHOWN} commands are above. Many failures end a suite early."
        ]
    return "\n".join([*lines, *([_HOW] if skipped else []), *flaky, *failed, total])


if __name__ == "__main__":
    files = [Path(name) for name in sys.argv[1:]]
    print(f"\n{summary(files)}", flush=True)
    if not any(map(read_results, files)):
        sys.exit("No test was run. Unless an error is shown above, ARGS selects none.")

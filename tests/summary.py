"""The last lines of ``make test``: ``python -m tests.summary REPORT.xml...`` sums up pytest's JUnit reports."""

from __future__ import annotations

import sys
import textwrap
from collections import Counter, defaultdict
from collections.abc import Iterable
from xml.etree import ElementTree

_FILES_SHOWN = 4
_HOW = """To run them: `sudo make test-all` installs the missing programs, and runs the lab,
slow and package tests too. What it cannot provide is named in the reason."""


def summary(reports: Iterable[str]) -> str:
    """Lists the failed tests, and the skipped ones by reason."""
    passed, failed, skipped = 0, [], defaultdict(Counter)
    for report in reports:
        for case in ElementTree.parse(report).iter("testcase"):
            file = (case.get("classname") or case.get("name")).rpartition(".")[2]
            if case.find("failure") is not None or case.find("error") is not None:
                failed.append(f"FAILED {file}: {case.get('name')}")
            elif (skip := case.find("skipped")) is not None:
                skipped[skip.get("message")][file] += 1
            else:
                passed += 1
    lines = []
    for reason, files in sorted(skipped.items(), key=lambda item: -item[1].total()):
        names = ", ".join(name for name, _ in files.most_common(_FILES_SHOWN))
        if len(files) > _FILES_SHOWN:
            names += f" and {len(files) - _FILES_SHOWN} more"
        lines += [f"{files.total():5} skipped: {reason}", textwrap.indent(textwrap.fill(names, 72), " " * 8)]
    total = f"{passed} passed, {len(failed)} failed, {sum(files.total() for files in skipped.values())} skipped"
    return "\n".join([*lines, *([_HOW] if skipped else []), *failed, total])


if __name__ == "__main__":
    print(f"\n{summary(sys.argv[1:])}")

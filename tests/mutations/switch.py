"""Runs inside the instrumented code, each time the condition of an early exit is true."""

from __future__ import annotations

import functools
import json
import os

#: The environment variable with the name of the site that is disabled.
DISABLED = "MUTATION_DISABLED"
#: The environment variable with the path of the file that lists which test takes which exit.
HITS = "MUTATION_HITS"

_disabled = os.environ.get(DISABLED)
_hits = os.environ.get(HITS)


@functools.cache
def _record(path: str, site: str, test: str) -> None:
    with open(path, "a") as file:
        file.write(json.dumps([site, test]) + "\n")


def is_enabled(site: str) -> bool:
    if _hits:
        test, _, _phase = os.environ.get("PYTEST_CURRENT_TEST", "").rpartition(" ")
        _record(_hits, site, test)
    return site != _disabled

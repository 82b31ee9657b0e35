"""``python -m tests.evidence FOLDER`` adds what lab tests saved with ``DNET_RECORD=FOLDER`` to the repository."""

from __future__ import annotations

import os
import re
import sys
from pathlib import Path

import msgspec

from tests.evidence import store
from tests.evidence.replay import Player


def _anonymous(text: str) -> str:
    """Removes what the lab's nodes know of their machine: its kernel, and where the proxies' programs are."""
    text = text.replace(os.uname().release, "6.1.0")
    return re.sub(r'(?<=")/[^"\s]+/(traefik|caddy|haproxy)(?=")', r"/usr/bin/\1", text)


def main(folder: Path) -> int:
    existing, refused = store.lab_tests(), 0
    for family in store.FAMILIES:
        tests = dict(store.load(family))
        for path in (folder / family).glob("*.json"):
            ((name, test),) = msgspec.json.decode(_anonymous(path.read_text()), type=dict[str, msgspec.Raw]).items()
            if all(Player(one).outcome() == one.outcome for one in store.decoded(test)):
                tests[name] = test
            else:
                refused += 1
                print(f"{family}::{name}: not added, because its replay differs from the lab's result; record it again")
        tests = {name: test for name, test in tests.items() if (family, name) in existing}
        if tests != store.load(family):
            store.save(family, tests)
        print(f"{family}: {len(tests)} tests")
    return 1 if refused else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])) if len(sys.argv) == 2 else __doc__)

"""``python -m tests.evidence FOLDER`` adds what lab tests saved with ``DNET_RECORD=FOLDER`` to the repository."""

from __future__ import annotations

import sys
from pathlib import Path

import msgspec

from tests.evidence import store
from tests.evidence.replay import Player
from tests.evidence.store import anonymous


def main(folder: Path) -> int:
    existing, refused = store.lab_tests(), 0
    for family in store.FAMILIES:
        tests = dict(store.load(family))
        for path in (folder / family).glob("*.json"):
            ((name, test),) = msgspec.json.decode(anonymous(path.read_text()), type=dict[str, msgspec.Raw]).items()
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

"""``python -m tests.evidence.real_software FILE...`` adds recordings of ``why`` on real server software.

Each file is named after its case. It is JSON with the field ``stderr``, the output of
``python -m tests.evidence.record why SERVICE --json``. Add only answers that you have found right.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path

import msgspec

from backends.diagnosis.why.conclude import diagnose
from tests.evidence import cases, store
from tests.evidence.diagnoses import Diagnosis
from tests.evidence.replay import Player


def replayed(diagnosis: Diagnosis) -> dict[str, object]:
    """Adds the words to the outcome, since most of these fixes are advice."""
    case = cases.case_of(diagnosis, Player(diagnosis).snapshot, [])
    explanation = diagnose(case).explanation
    return cases.outcome(case) | {"message": explanation.message, "advice": explanation.advice}


def main(paths: list[Path]) -> None:
    tests = dict(store.load(store.REAL_SOFTWARE))
    for path in paths:
        recorded = json.loads(path.read_text())["stderr"].partition("\0")[2]
        diagnoses = msgspec.json.decode(store.anonymous(recorded), type=list[Diagnosis])
        for diagnosis in diagnoses:
            diagnosis.outcome = replayed(diagnosis)
        tests[path.stem] = msgspec.Raw(msgspec.json.encode(diagnoses))
        print(path.stem, *(one.outcome["message"] for one in diagnoses), sep=": ")
    store.save(store.REAL_SOFTWARE, tests)


if __name__ == "__main__":
    sys.exit(main(list(map(Path, sys.argv[1:]))) if sys.argv[1:] else __doc__)

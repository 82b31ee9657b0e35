"""Recorded terminal output, stored as compressed JSON: one file per session."""

from __future__ import annotations

import gzip
import json
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

FOLDER = Path(__file__).with_name("recordings")
_SUFFIX = ".json.gz"


class Step(NamedTuple):
    """The terminal takes on ``size`` (columns, rows) and receives ``output``, the program's response to ``keys``."""

    keys: str
    size: tuple[int, int]
    output: bytes


def names() -> list[str]:
    return sorted(path.name.removesuffix(_SUFFIX) for path in FOLDER.glob(f"*{_SUFFIX}"))


def save(name: str, steps: Sequence[Step]) -> None:
    text = json.dumps([(step.keys, step.size, step.output.decode(errors="surrogateescape")) for step in steps])
    (FOLDER / f"{name}{_SUFFIX}").write_bytes(gzip.compress(text.encode(), mtime=0))


def load(name: str) -> list[Step]:
    steps = json.loads(gzip.decompress((FOLDER / f"{name}{_SUFFIX}").read_bytes()))
    return [Step(keys, tuple(size), output.encode(errors="surrogateescape")) for keys, size, output in steps]

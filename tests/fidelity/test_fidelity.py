"""The widget shows what tmux shows: the same characters, colours, attributes and cursor position.

Only what nobody can see is ignored: the Unicode normal form, and the foreground and weight of a plain blank.
"""

from __future__ import annotations

import asyncio
import shutil

import pytest

from tests.fidelity import recording
from tests.fidelity.reference import Reference
from tests.fidelity.scripts import SCRIPTS, SIZES
from tests.fidelity.widget import draw
from tests.needs import needs_emulator

GROWN = (
    "When a resize makes room, tmux rewraps its scrollback and brings rows back from it. We do so only if the screen"
    " was full, and only with rows that need no rewrapping."
)
NARROWED = (
    "When narrowing makes lines wrap, even lines that were erased since, tmux pushes the top rows into its scrollback."
    " We use the empty rows below the cursor first."
)
#: The cause of each screen that differs, by recording and step. A difference lasts until it scrolls out of view.
EXPLAINED: dict[str, dict[int, str]] = {
    "bash-80x24": dict.fromkeys((33, 34, 35), GROWN),
    "bash-200x60": {**dict.fromkeys((33, 34, 35), NARROWED), 48: GROWN},
    "mysql-200x60": {**dict.fromkeys((28, 29, 30), NARROWED), 42: GROWN},
}


@pytest.mark.skipif(shutil.which("tmux") is None, reason="needs tmux")
@pytest.mark.parametrize("name", recording.names())
@needs_emulator
async def test_only_the_explained_screens_differ_from_tmux(name: str) -> None:
    steps = recording.load(name)
    with Reference(steps) as tmux:
        expected, drawn = await asyncio.gather(asyncio.to_thread(tmux.screens), draw(steps))
    differing = {
        number: f"step {number}, after {steps[number].keys!r}: {len(cells)} cells, first {cells[0]}"
        for number, (screen, rows) in enumerate(zip(expected, drawn, strict=True))
        if (cells := screen.differences(rows))
    }
    explained = EXPLAINED.get(name, {})
    assert [text for number, text in differing.items() if number not in explained] == []
    assert explained.keys() <= differing.keys(), "some of these screens are equal now: remove their causes"
    repeated = sum(screen in expected[:number] for number, screen in enumerate(expected))
    assert repeated < len(steps) / 8, "the recording shows too few different screens"


def test_at_least_97_percent_of_the_screens_are_equal() -> None:
    names = [f"{program}-{columns}x{rows}" for program in SCRIPTS for (columns, rows), _ in SIZES]
    screens = sum(len(recording.load(name)) for name in names)
    assert screens >= 300
    assert 1 - sum(map(len, EXPLAINED.values())) / screens >= 0.97

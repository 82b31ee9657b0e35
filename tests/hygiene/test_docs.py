"""The manual: its generated pages and size."""

from __future__ import annotations

from scripts.reference import FOLDER, pages


def test_the_reference_is_current() -> None:
    assert {path: path.read_text() for path in FOLDER.glob("*.md")} == pages(), "Run `make docs`."


def test_the_manual_stays_short() -> None:
    assert sum(len(page.read_text().split()) for page in FOLDER.parent.rglob("*.md")) <= 50_000

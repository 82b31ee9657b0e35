"""The manual's generated pages."""

from __future__ import annotations

from scripts.reference import FOLDER, pages


def test_the_reference_is_current() -> None:
    assert {path: path.read_text() for path in FOLDER.glob("*.md")} == pages(), "Run `make docs`."

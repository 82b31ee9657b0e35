"""Writes the reference pages."""

from __future__ import annotations

from scripts.reference import FOLDER, pages

FOLDER.mkdir(exist_ok=True)
for path, text in pages().items():
    path.write_text(text, encoding="utf-8")

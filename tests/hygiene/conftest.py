"""Fixtures for the tests that read the source tree."""

from __future__ import annotations

import gc
from collections.abc import Iterator

import pytest


@pytest.fixture(autouse=True)
def _no_garbage_collection() -> Iterator[None]:
    """Syntax trees are many objects and no cycles."""
    gc.disable()
    yield
    gc.enable()

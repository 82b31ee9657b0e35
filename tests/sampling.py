"""Runs a fixed sample of a large matrix in CI, and the whole matrix with ``DNET_SLOW=1``."""

from __future__ import annotations

import zlib

import pytest


def sample_or_all(one_in: int) -> pytest.MarkDecorator:
    """Runs a test with the argument ``one_in``, and as a slow test with ``one_in=1``."""
    return pytest.mark.parametrize("one_in", [one_in, pytest.param(1, marks=pytest.mark.slow)])


def is_sampled(case: str, one_in: int) -> bool:
    """Depends only on the case's name, so a new case does not change which others run."""
    return zlib.crc32(case.encode()) % one_in == 0

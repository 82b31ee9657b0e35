"""``OverrideKeeper`` against services that others remove, and waits that have nothing to wait for."""

from __future__ import annotations

from unittest.mock import AsyncMock, Mock

import pytest

from backends.change.run.keeper import OverrideKeeper
from tests.unit.backends.change.scripted import NoWait


@pytest.fixture
def keeper(monkeypatch):
    """No service exists, and no task."""
    for name, result in {"_inspect": {}, "_tasks": [], "_write": None}.items():
        monkeypatch.setattr(OverrideKeeper, name, AsyncMock(return_value=result))
    return OverrideKeeper(Mock(), NoWait(), AsyncMock(), Mock(), Mock())


async def test_a_removed_service_is_not_written_to(keeper):
    await keeper.update("gone", dict, always=True)
    await keeper._withdraw("gone", 1)
    keeper._write.assert_not_called()


async def test_replicas_are_not_waited_for_once_swarm_has_removed_them(keeper):
    keeper._inspect.return_value = {"Spec": {"Mode": {"Replicated": {"Replicas": 1}}}}
    started = keeper._clock.now
    await keeper._scale("db", dict)
    keeper._write.assert_called_once()
    assert keeper._clock.now == started

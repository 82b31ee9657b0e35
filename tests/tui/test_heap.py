"""Survivors of a slow garbage collection are frozen, and scanned again while the user is away."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from tui.app import heap


def frozen_after_a_key(monkeypatch, calls, collected, **limits):
    """Returns a heap that has seen a key and then a slow collection, and the stand-in for ``gc``."""
    spy = {name: lambda name=name: calls.append(name) for name in ("unfreeze", "freeze")}
    collector = SimpleNamespace(**spy, collect=collected.set, callbacks=[], enable=lambda: None)
    for name, value in {"gc": collector, "SLOW": -1.0, "SWEEP_DELAY": 0.0, "_IDLE": 600.0, **limits}.items():
        monkeypatch.setattr(heap, name, value)
    objects = heap.Heap()
    objects.start()
    objects.on_key()
    for phase in ("start", "stop"):
        collector.callbacks[0](phase, {})
    return objects, collector


async def test_frozen_objects_are_swept_only_when_no_key_was_pressed(monkeypatch: pytest.MonkeyPatch) -> None:
    calls, collected = [], asyncio.Event()
    # WHEN a collection is slow THEN its survivors are frozen, and stay so
    objects, collector = frozen_after_a_key(monkeypatch, calls, collected)
    await asyncio.sleep(0.01)
    assert calls == ["freeze", "freeze"]
    # WHEN the user has been away for long enough
    monkeypatch.setattr(heap, "_IDLE", 0.0)
    objects._sweep_in(0.0)
    await collected.wait()
    assert calls[2:] == ["unfreeze", "freeze"]
    objects.stop()
    assert not collector.callbacks


async def test_keys_cannot_put_off_the_sweep_for_ever(monkeypatch: pytest.MonkeyPatch) -> None:
    collected = asyncio.Event()
    # WHEN objects are frozen, and the user never pauses
    objects, _ = frozen_after_a_key(monkeypatch, [], collected, _LONGEST_WAIT=0.0)
    # THEN they are scanned all the same
    async with asyncio.timeout(30):
        await collected.wait()
    objects.stop()

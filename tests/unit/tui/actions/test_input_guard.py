"""Keys that are typed ahead of a busy program."""

from types import SimpleNamespace

import pytest

from tui.actions.keys.input_guard import InputGuard


@pytest.mark.parametrize(
    ("keys", "lags"),
    [
        pytest.param([(0, 0.1), (2, 2.1)], False, id="each key is handled in time"),
        pytest.param([(0, 5), (0.1, 5.1), (0.2, 5.2)], False, id="a burst waits as a whole"),
        pytest.param([(0, 2), (0.7, 2.5), (1.4, 3)], True, id="typing goes on while the first key waits"),
        pytest.param([(0, 2), (1.4, 3), (3.1, 3.2)], False, id="the program has caught up"),
    ],
)
def test_a_key_lags_if_an_earlier_one_had_waited_long_when_it_was_typed(keys, lags):
    guard = InputGuard()
    for typed, handled in keys:
        guard.clock.now = lambda handled=handled: handled
        assert guard.accepts(SimpleNamespace(key="down", time=typed))
    assert guard.lags is lags

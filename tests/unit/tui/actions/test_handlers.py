"""Shared action handlers."""

from __future__ import annotations

import pytest

from tests.unit.tui.actions.support import FakeUi, on
from tui.actions.registry import ACTIONS


@pytest.mark.parametrize("action_id", ["forward.port", "capture.of", "trace.of"])
def test_bad_argument_is_reported_with_one_full_stop(action_id: str) -> None:
    # GIVEN a command that names an object which does not exist
    ui = FakeUi()
    action = next(one for one in ACTIONS if one.id == action_id)
    # WHEN it runs
    action.run(on(ui=ui, arguments=("nope", "80")))
    # THEN its only effect is an error message
    ((kind, text, bad),) = ui.calls
    assert (kind, bad) == ("message", True)
    assert text.endswith(" nope.")

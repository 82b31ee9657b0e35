"""The confirmation offers to pin services to their data, and sends the plan that it shows."""

from __future__ import annotations

import pytest

from backends.change.service.pinning import constraints_of, pin_of
from tests.tui.test_changing_app import stage


@pytest.mark.parametrize("ticked", [True, False])
async def test_the_pin_is_preselected_and_can_be_declined_or_removed(ticked: bool) -> None:
    async with stage() as s:
        # GIVEN the plan of a new service with a local volume
        await s.line("docker service create -d --name ledger --mount src=books,dst=/books nginx")
        await s.see("[x] Pin to the data: keep ledger on ")
        if not ticked:
            await s.pilot.press("space")
            await s.see("[ ] Pin to the data")
        # WHEN it is confirmed THEN the service has the pin that was shown
        await s.pilot.press("y")
        await s.until(lambda: s.outcomes in (["done"], ["taken"]), "the service")
        assert bool(pin_of(s.spec("ledger"))) is ticked
        if ticked:
            await s.line("svc ledger")
            await s.see("▌ ledger")
            await s.line("unpin")
            await s.until(lambda: not constraints_of(s.spec("ledger")), "the end of the pin")

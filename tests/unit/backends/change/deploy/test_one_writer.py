"""A stack command starts no task beside an old one that still writes to the same data."""

import pytest

from tests.needs import needs_compose
from tests.unit.backends.change.deploy.support import DEPLOY

pytestmark = needs_compose


@pytest.fixture
async def stuck(shop, monkeypatch):
    """``s_db`` runs, and its task will ignore the request to stop."""
    shop.write({"db": {"volumes": ["data:/d"]}}, volumes={"data": {}})
    await shop.do()
    after = shop.world.schedule.after
    monkeypatch.setattr(
        type(shop.world.schedule), "after", lambda _, delay, step: step.__name__ == "stopped" or after(delay, step)
    )
    return shop


@pytest.mark.parametrize("command", ["dnet-tui start --wait-timeout 1s s", f"{DEPLOY} --wait-timeout 1s"])
async def test_a_start_waits_for_the_stop(stuck, command):
    await stuck.send("dnet-tui stop s")
    prepared = await stuck.plan(command)
    assert not any(effect.action == "overlap" for effect in prepared.plan.effects)
    result = await stuck.apply(prepared)
    assert not result.ok
    assert "1 old task of s did not stop" in result.text
    assert stuck.harness.spec("s_db")["Mode"]["Replicated"]["Replicas"] == 0


@pytest.mark.parametrize(("volume", "starts"), [("data", False), ("other", True)])
async def test_a_renamed_service_waits_for_the_old_one(stuck, volume, starts):
    stuck.write({"renamed": {"volumes": [f"{volume}:/d"]}}, volumes={volume: {}})
    await stuck.harness.changer.submit(await stuck.plan(f"{DEPLOY} --prune --wait-timeout 1s"))
    assert stuck.names("service") == ["s_renamed"] * starts

import pytest

from tests.contract.test_changer_contract import harness
from tests.unit.backends.change.deploy.support import Shop

__all__ = ["harness"]


@pytest.fixture
def shop(harness, tmp_path):
    return Shop(harness, tmp_path)

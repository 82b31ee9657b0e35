"""On a real swarm: inject a fault, ask ``why``, run its fix, and find the service healthy."""

import importlib
import os
import pkgutil
from contextlib import closing

import pytest

from tests.lab.fixtures import require_lab
from tests.walk import service_faults
from tests.walk.why_lab import FaultLab

pytestmark = [pytest.mark.lab, pytest.mark.batch(25)]

FAULTS = {
    f"{module.name}-{name}": fault
    for module in pkgutil.iter_modules(service_faults.__path__)
    for name, fault in importlib.import_module(f"{service_faults.__name__}.{module.name}").FAULTS.items()
}
_QUICK = ("executable-bash", "program-unset", "scheduling-label")


@pytest.fixture(scope="module")
def fault_lab():
    require_lab()
    with closing(FaultLab()) as lab:
        yield lab


@pytest.mark.parametrize(
    "name", [*_QUICK, *(pytest.param(name, marks=pytest.mark.slow) for name in FAULTS if name not in _QUICK)]
)
def test_fix_repairs_the_service(fault_lab, name):
    if missing := [path for path in FAULTS[name].needs if not os.path.exists(path)]:
        pytest.skip(f"needs {missing[0]}")
    if FAULTS[name].skip:
        pytest.skip(FAULTS[name].skip)
    fault_lab.check(FAULTS[name])

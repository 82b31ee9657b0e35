"""The tool behind ``make mutations``."""

import tomllib

import pytest

from tests.mutations import switch
from tests.mutations.__main__ import HARMLESS, MODULES, REPOSITORY, instrumented_modules
from tests.mutations.sites import instrument

SOURCE = """
def sign(number):
    if number < 0 or number > 100:
        return "out of range"
    if number:
        number = 1
    return number
"""
SITE = "a.py sign: number < 0 or number > 100"


@pytest.mark.parametrize(("disabled", "result"), [(None, "out of range"), (SITE, 1)])
def test_an_early_exit_is_taken_unless_it_is_disabled(monkeypatch, disabled, result):
    source, sites = instrument("a.py", SOURCE)
    monkeypatch.setattr(switch, "_disabled", disabled)
    exec(source, names := {})
    assert (sites, names["sign"](-5)) == ([(SITE, 3)], result)


def test_each_exit_that_is_listed_as_harmless_exists():
    names = {site.name for _, sites in instrumented_modules().values() for site in sites}
    assert tomllib.loads(HARMLESS.read_text()).keys() - names == set()


def test_each_pattern_matches_a_module():
    assert [pattern for pattern in MODULES if not any((REPOSITORY / "backends/change").glob(pattern))] == []

"""``why`` on what it read from PostgreSQL, MariaDB, Redis, nginx and others in the lab."""

import pytest

from tests.evidence import store
from tests.evidence.real_software import replayed


@pytest.mark.parametrize("name", store.load(store.REAL_SOFTWARE))
def test_replay_gives_the_answer_that_was_found_right(name):
    diagnoses = store.diagnoses(store.REAL_SOFTWARE, name)
    assert diagnoses
    for diagnosis in diagnoses:
        assert replayed(diagnosis) == diagnosis.outcome

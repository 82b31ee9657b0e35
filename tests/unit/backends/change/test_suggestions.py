"""A suggested fix reads as an instruction when it is joined to its message."""

import pytest

from backends.change.cli.flag_error import Example
from backends.change.diagnostic import choose_from, error, format_diagnostic


@pytest.mark.parametrize(
    ("suggestion", "expected"),
    [
        (Example("such as 5s"), "Invalid value; use a value such as 5s."),
        (choose_from("a and b"), "Invalid value; choose from a and b."),
        (choose_from(""), "Invalid value."),
        ("remove it", "Invalid value; remove it."),
    ],
)
def test_suggestion_gets_a_verb(suggestion, expected):
    assert format_diagnostic(error("Invalid value.", "flag", suggestion)) == expected

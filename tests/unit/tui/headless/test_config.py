"""``dnet-tui config``."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.in_process import run_in_process
from tui.headless.config import SAMPLE


def run(path: Path, *argv: str) -> tuple[int, str, str]:
    done = run_in_process("config", *argv, environment={"HOME": str(path.parent), "DNET_TUI_CONFIG": str(path)})
    return done.returncode, done.stdout, done.stderr


def test_sample_is_printed_verbatim(tmp_path: Path) -> None:
    assert run(tmp_path / "config.toml", "--sample") == (0, SAMPLE.read_text(), "")


@pytest.mark.parametrize(
    ("text", "code", "problems"),
    [
        ("readonly = true\n", 0, ""),
        (
            '[keys]\nlogs = "d"\n[contexts.default]\nmark = "live"\n',
            1,
            '~/config.toml, line 4: contexts.default.mark: Expected one of "", "production", "staging", not "live".\n'
            "keys: logs: d is taken by describe in Overview.\n"
            "All changes are refused until this is fixed.\n",
        ),
        (
            'theme = "drak\\u001b[2J"\n',
            1,
            '~/config.toml, line 1: theme: Expected one of "auto", "dark", "light", "ansi", not "drak␛[2J".'
            " Did you mean dark?\n",
        ),
    ],
)
def test_problems_are_printed_below_the_path(tmp_path: Path, text: str, code: int, problems: str) -> None:
    path = tmp_path / "config.toml"
    path.write_text(text)
    assert run(path) == (code, f"{path}\n{problems}", "")


def test_mark_for_unknown_context_is_a_warning(tmp_path: Path) -> None:
    # The file may be shared with other machines, so this is not an error.
    path = tmp_path / "config.toml"
    path.write_text('[contexts.prdo]\nmark = "production"\n')
    warning = "dnet-tui: contexts.prdo has no effect: there is no such docker context\n"
    assert run(path) == (0, f"{path}\n", warning)


def test_misspelled_context_name_refuses_changes(tmp_path: Path) -> None:
    path = tmp_path / "config.toml"
    path.write_text("[contexts.defualt]\nreadonly = true\n")
    warning = "~/config.toml: contexts.defualt: There is no such docker context. Did you mean default?\n"
    assert run(path) == (1, f"{path}\n{warning}All changes are refused until this is fixed.\n", "")


@pytest.mark.parametrize(
    ("marked", "refused"), [("prod-eu", False), ("prod-u", False), ("prod_us", True), ("prdo-us", True)]
)
def test_context_of_another_machine_is_not_an_error(tmp_path: Path, marked: str, refused: bool) -> None:
    # GIVEN a machine that has prod-us alone, and a file that several machines share
    meta = tmp_path / ".docker/contexts/meta/a/meta.json"
    meta.parent.mkdir(parents=True)
    meta.write_text('{"Name":"prod-us","Endpoints":{"docker":{"Host":"tcp://localhost:2375"}}}')
    path = tmp_path / "config.toml"
    path.write_text(f'[contexts.{marked}]\nmark = "production"\n')
    # THEN only a misspelled name is an error
    assert run(path)[0] == refused

"""Commands that change the cluster stop in a container that cannot see the user's safeguards."""

import os

import pytest

from backends.util import own_container
from tui.app import cli


@pytest.mark.parametrize(
    ("command", "refused"),
    [
        ("do -- service rm web", True),
        ("recover finish", True),
        ("recover undo", True),
        ("recover discard", False),
        ("recover", False),
    ],
)
def test_only_changes_need_confirmation(command, refused, tmp_path, monkeypatch, capfd):
    monkeypatch.setattr(os, "isatty", lambda _: False)
    monkeypatch.setattr(own_container, "config_missing", lambda: True)
    cli.main(["-H", f"unix://{tmp_path}/absent.sock", *command.split()])
    assert ("Use --yes to continue anyway." in capfd.readouterr().err) == refused

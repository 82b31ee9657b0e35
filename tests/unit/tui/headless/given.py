"""Builds a subcommand's arguments without parsing a command line."""

from __future__ import annotations

from typing import Any

from tui.headless.commands import COMMANDS


def given(command: str, **values: object) -> Any:
    args = COMMANDS[command]()
    for name, value in values.items():
        assert isinstance(value, type(getattr(args, name))), name
        setattr(args, name, value)
    return args

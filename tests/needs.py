"""Marks for tests that need a program or package which the machine may lack."""

from __future__ import annotations

import importlib.util
import os
import shutil

import pytest

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand
from backends.change.compose.program import compose_program


def _has_compose() -> bool:
    try:
        # Each test has its own home directory, so a plugin in the user's does not count.
        return bool(compose_program(CommandEnvironment(environ={"PATH": os.environ["PATH"], "HOME": os.devnull})))
    except BadCommand:
        return False


needs_docker = pytest.mark.skipif(not shutil.which("docker"), reason="needs the docker CLI")
needs_compose = pytest.mark.skipif(
    not (shutil.which("docker") and _has_compose()), reason="needs the docker CLI with Compose 2 or newer"
)
needs_emulator = pytest.mark.skipif(
    not importlib.util.find_spec("avt"), reason="needs pyavt, which has no wheel for this Python or machine"
)

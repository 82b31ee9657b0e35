"""Command lines that run the checkout's dnet-tui as root on a node of the lab. ``relay.as_ops`` does so for a user."""

from __future__ import annotations

import sys
from pathlib import Path

from tests.lab.node import LabNode
from tests.lab.spec import REPOSITORY


def dnet_tui(node: LabNode, *args: str, **variables: str | Path) -> list[str]:
    """``dnet-tui ARGS`` in the checkout's folder, with the keywords as environment variables."""
    environment = {name: str(value) for name, value in variables.items()}
    return node.enter([sys.executable, "-m", "tui.app.cli", *args], cwd=REPOSITORY, environment=environment)


def subcommand(node: LabNode, name: str, *args: str, **variables: str | Path) -> list[str]:
    """For a subcommand that has ``--timeout``. On a busy machine, its default is too short to reach another node."""
    return dnet_tui(node, name, "--timeout=60", *args, **variables)

"""Command lines that run the checkout's dnet-tui on a node of the lab."""

from __future__ import annotations

import sys

from tests.lab.node import LabNode
from tests.lab.spec import REPOSITORY


def subcommand(node: LabNode, name: str, *args: str) -> list[str]:
    """``dnet-tui NAME ARGS`` for root. On a busy machine, the default timeout is too short to reach another node."""
    return node.enter([sys.executable, "-m", "tui.app.cli", name, "--timeout=60", *args], cwd=REPOSITORY)

"""The pages for developers match the code, and related tables have the same keys."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path

import pytest

from backends.change.rollouts.rollout import Phase, ReplicaStep
from tui.views.details.rollout.rollout import PHASES, STEPS

ROOT = Path(__file__).parents[2]
DEV = ROOT / "docs" / "dev"
FOLDERS = ("backends", "tui", "tests", "scripts", "docs")


@pytest.mark.parametrize("page", [*sorted(DEV.glob("*.md")), ROOT / "CONTRIBUTING.md"], ids=lambda page: page.name)
def test_named_paths_exist(page: Path) -> None:
    # GIVEN the paths that a page names, in full or by their last parts
    names = re.findall(rf"`((?:{'|'.join(FOLDERS)})/[\w/.@-]*|[\w/-]+\.(?:py|sh|awk))`", page.read_text())
    paths = [*ROOT.iterdir(), *(path for folder in FOLDERS for path in (ROOT / folder).rglob("*"))]
    listing = "".join(f"{path}\n" for path in paths)
    # WHEN they are looked for
    full = {name for name in names if name.partition("/")[0] in FOLDERS}
    lacking = [name for name in names if not ((ROOT / name).exists() if name in full else f"/{name}\n" in listing)]
    # THEN each exists
    assert lacking == []


@pytest.mark.parametrize("package", ["backends", "tui"])
def test_every_package_is_described_in_its_layer(package: str) -> None:
    # GIVEN the declared layers, from the bottom
    contracts = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
    layers = next(contract["layers"] for contract in contracts if contract.get("containers") == [package])
    numbers = {name: str(number) for number, layer in enumerate(reversed(layers), 1) for name in layer.split(" | ")}
    # WHEN the table of the architecture page is read
    rows = re.findall(rf"^\|(\d+)\|`{package}/(\w+)/`\|.+\|$", (DEV / "architecture.md").read_text(), re.MULTILINE)
    # THEN it has exactly the packages on disk
    names = [path.parent.name for path in (ROOT / package).glob("*/__init__.py")]
    assert sorted(rows) == sorted((numbers[name], name) for name in names)


def test_every_rollout_phase_has_a_style() -> None:
    # GIVEN phases of rollouts and steps of replicas THEN each has its symbol and colour
    assert set(PHASES) == set(Phase)
    assert set(STEPS) == set(ReplicaStep)

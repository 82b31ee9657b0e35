"""``docs/architecture.md`` matches the code, and related tables have the same keys."""

from __future__ import annotations

import re
from fnmatch import fnmatch
from pathlib import Path

from backends.change.rollouts.rollout import Phase, ReplicaStep
from tui.views.details.rollout.rollout import PHASES, STEPS

ROOT = Path(__file__).parents[2]
TEXT = (ROOT / "docs" / "architecture.md").read_text()


def named() -> set[str]:
    """Modules and patterns of modules that the document names."""
    return {name for name in re.findall(r"`([\w*/<>.]+\.py)`", TEXT) if "<" not in name}


def test_named_modules_exist() -> None:
    # GIVEN all modules of both packages, by their paths
    paths = [str(path.relative_to(ROOT)) for folder in ("backends", "tui") for path in (ROOT / folder).rglob("*.py")]
    # WHEN names in the document are looked for
    lacking = [name for name in named() if not any(fnmatch(f"/{path}", f"*/{name}") for path in paths)]
    # THEN each is a module, or a pattern that at least one has
    assert lacking == []


def test_every_change_module_is_documented() -> None:
    # GIVEN the table of the change package
    part = TEXT[TEXT.index("## The change package") : TEXT.index("## Adding a feature")]
    patterns = re.findall(r"`([\w*]+\.py)`", part)
    # WHEN its modules are looked for in it
    beside = {"__init__.py"}
    names = {path.name for path in (ROOT / "backends" / "change").glob("*.py")} - beside
    lacking = sorted(name for name in names if not any(fnmatch(name, pattern) for pattern in patterns))
    # THEN none is left out
    assert lacking == []


def test_every_rollout_phase_has_a_style() -> None:
    # GIVEN phases of rollouts and steps of replicas THEN each has its symbol and colour
    assert set(PHASES) == set(Phase)
    assert set(STEPS) == set(ReplicaStep)

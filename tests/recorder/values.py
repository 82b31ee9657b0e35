"""Valid and invalid test values for each type of flag, loaded from ``values.json``."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path

VALUES: Mapping[str, Sequence[str]] = json.loads(Path(__file__).with_name("values.json").read_text())

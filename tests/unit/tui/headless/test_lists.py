"""Usage errors of the list commands."""

from __future__ import annotations

import re
from typing import Any, cast

import pytest

from tests.unit.tui.headless.given import given
from tui.config.options import UsageError
from tui.headless.columns import cells
from tui.headless.lists import run
from tui.headless.settle import ConnectedCluster


@pytest.mark.parametrize(
    ("command", "text", "part"),
    [("ps", "cpu>1", "cpu"), ("services", "web mem>1k pids>2", "mem and pids"), ("nodes", "!CPU-used>50", "cpu-used")],
)
async def test_load_filter_is_refused_and_suggests_top(command: str, text: str, part: str) -> None:
    # WHEN a filter uses load THEN it is refused before any request: all rows would appear idle
    message = f"{command} cannot filter by {part}; use dnet-tui top for container metrics"
    with pytest.raises(UsageError, match=re.escape(message)):
        await run(ConnectedCluster(cast(Any, None), style=cast(Any, None)), given(command, filter=text))


@pytest.mark.parametrize("name", ["container", "port", "role", "error", "reason"])
def test_a_new_list_may_reuse_the_name_of_a_computed_column(name: str) -> None:
    assert cells([name], {name: "own"}, 0.0)[0][0][0] == "own"

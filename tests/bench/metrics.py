"""UI cost of container metrics: ``python -m tests.bench.metrics [NODES CONTAINERS]`` (default: 100 and 10,000).

Two instances run side by side on the same nodes over SSH. One receives metrics for all containers every
``ssh_nodes.EVERY`` seconds, the other none. Key presses alternate between them.
"""

from __future__ import annotations

import re
import sys
import time

from tests.bench import measure
from tests.bench.client import DNET
from tests.bench.ssh_nodes import address, serving, start
from tests.bench.terminal import TerminalProgram, screen

#: Seconds to wait before measuring, and idle seconds over which CPU time is measured.
SETTLE, IDLE = 8.0, 12.0


def table(nodes: int, containers: int) -> None:
    """Measures and prints, row by row."""
    host = f"ssh://{address(0)}"
    with (
        serving(nodes, containers // nodes) as folder,
        start(folder, "ops", nodes, host) as with_metrics,
        start(folder, "quiet", nodes, host) as quiet,
    ):
        _compare({"metrics": with_metrics, "none": quiet}, containers)


def _compare(apps: dict[str, TerminalProgram], containers: int) -> None:
    print(f"{containers:,} containers   |    RSS MB |    idle CPU % | key p50   p90 ms")
    for app in apps.values():
        app.when(lambda data: re.search(rf"\b{containers:,}\b", screen(data)) is not None, timeout=120)
    for order, keys in (("by name", b""), ("by CPU", b"H")):
        for app in apps.values():
            app.send(keys) if keys else None
        time.sleep(SETTLE)
        before = {label: app.cpu_seconds() for label, app in apps.items()}
        time.sleep(IDLE)
        cpu = {label: (app.cpu_seconds() - before[label]) / IDLE * 100 for label, app in apps.items()}
        times: dict[str, list[float]] = {label: [] for label in apps}
        for _turn in range(20):
            for label, app in apps.items():
                app.send(b"\x1b[H")
                time.sleep(0.5)
                times[label] += measure.press(app, DNET, 10)
        for label, app in apps.items():
            p50, p90 = (measure.percentile(times[label], part) for part in (0.5, 0.9))
            shown = f"{app.rss() / 1e6:>9.0f} | {cpu[label]:>13.1f} | {p50:>7.1f} {p90:>5.1f}"
            print(f"{label:>8} {order:>8} | {shown}", flush=True)


if __name__ == "__main__":
    table(*(int(arg) for arg in sys.argv[1:] or (100, 10_000)))

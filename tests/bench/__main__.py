"""``python -m tests.bench [--quick] [--lab]``: prints the table. Nothing here passes or fails."""

from __future__ import annotations

import argparse
import asyncio
import subprocess
import sys

from tests.bench import (
    beside,
    clusters,
    folder,
    keys,
    measure,
    metrics,
    nodes,
    profile,
    recording,
    scale,
    soak,
    timeline,
)
from tests.bench.flood import flood

#: The modules of ``tests.lab`` that ``--lab`` runs, with their arguments.
_LAB = (
    "why_bench",
    "shell_bench",
    "metrics_bench",
    "relay_bench --runs=1",
    "volume_bench --data 500MB --ways tar ssh --runs=1",
    "pause_bench --runs=1",
    "dock_bench echo cat",
)


def main() -> None:
    """Runs all benchmarks and prints each row when it is ready, since a full run takes minutes."""
    parser = argparse.ArgumentParser(prog="python -m tests.bench", description=__doc__)
    parser.add_argument("--quick", action="store_true", help="1,000 containers only")
    parser.add_argument("--alone", action="store_true", help="skip the comparison with lazydocker")
    parser.add_argument("--lab", action="store_true", help="add the benchmarks on real engines; needs root")
    options = parser.parse_args()
    shell, version = measure.help_time()
    print(f"--help {shell:.0f} ms, --version {version:.0f} ms (whole process, shell included)\n")
    beside.table(options.quick, options.alone)
    print()
    keys.link()
    keys.effects(1000 if options.quick else 10_000)
    print(f"one changed row, without the event strip: {measure.row_alone(1000):.0f} B")
    print(
        "\nfollowing a log:        "
        + f"{'lines/s':>8} sent {'shown':>8} | {'skipped':>9} | key p50 {'p90':>6} ms | CPU %"
    )
    for rate in (0, 1000, 20_000, 100_000):
        result = flood(rate)
        print(
            f"{'':>24}{result.sent:>8,.0f}      {result.shown:>8,.0f} | {result.skipped:>9,} |"
            f" {result.key_p50:>7.1f} {result.key_p90:>6.1f}    | {result.cpu:>5.1f}",
            flush=True,
        )
    tasks = 1000 if options.quick else 10_000
    requests, kilobytes, paths = measure.idle_overview(tasks)
    _idle(tasks, requests, kilobytes, paths)
    for view, per in (("images", 2), ("volumes", 5)):
        times = measure.keys_in(view, tasks)
        p50, p90 = measure.percentile(times, 0.5), measure.percentile(times, 0.9)
        print(f"{tasks // per:,} {view}: key p50 {p50:.1f}, p90 {p90:.1f} ms")
    for files in (1000,) if options.quick else (1000, 50_000):
        shown, times = folder.keys(files)
        p50, p90 = measure.percentile(times, 0.5), measure.percentile(times, 0.9)
        print(f"a folder of {files:,} files: listed after {shown:.0f} ms, key p50 {p50:.1f}, p90 {p90:.1f} ms")
    print()
    nodes.table([1, 30] if options.quick else [1, 30, 300])
    print()
    scale.table([100, 1000])
    print()
    clusters.table()
    print()
    metrics.table(*((10, 1000) if options.quick else (100, 10_000)))
    print()
    recording.table([1000] if options.quick else [1000, 10_000])
    for containers in (1000,) if options.quick else (1000, 10_000):
        asyncio.run(timeline.table(containers))
    if not options.quick:
        print(f"\n{profile.profile()}\n\n{soak.soak()}", flush=True)
    for line in _LAB if options.lab else ():
        print(f"\n{line}", flush=True)
        subprocess.run([sys.executable, "-m", *f"tests.lab.{line}".split()], check=False)


def _idle(tasks: int, requests: float, kilobytes: float, paths: dict[str, int]) -> None:
    print(f"\nidle on the Overview, {tasks:,} tasks: {requests:.2f} requests/s, {kilobytes:.1f} kB/s; {paths}")


if __name__ == "__main__":
    main()

"""``python -m tests.lab.timeline_bench [LAB]``: times ``dnet-tui timeline`` after the scripted night. It needs root.

``LAB`` names a running lab that has had its night; by default, a new one is started.
"""

from __future__ import annotations

import compileall
import contextlib
import os
import resource
import statistics
import subprocess
import sys
import time

from tests.bench.client import PROGRAM
from tests.lab import lab as labs
from tests.lab.lab import Lab
from tests.lab.night import night_lab, play
from tests.lab.spec import REPOSITORY

_RUNS = 7


def measure(lab: Lab, *commands: str, exit_code: int = 0) -> None:
    """Prints how long commands take on the manager. They take turns."""
    results: dict[str, list[tuple[float, float]]] = {command: [] for command in commands}
    for command in commands * _RUNS:
        program, *args = command.split()
        argv = lab.manager.enter([*(PROGRAM if program == "dnet-tui" else [program]), *args], cwd=REPOSITORY)
        started, before = time.monotonic(), sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        result = subprocess.run(argv, check=False, capture_output=True)
        assert result.returncode == exit_code, result
        used = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before
        results[command].append((time.monotonic() - started, used))
    for command, runs in results.items():
        wall, cpu = zip(*runs, strict=True)
        times = f"median {statistics.median(wall):.2f} s, shortest {min(wall):.2f} s, longest {max(wall):.2f} s"
        print(f"{command}: {times}; CPU {statistics.median(cpu):.2f} s")


def main() -> None:
    for package in ("backends", "tui"):
        compileall.compile_dir(REPOSITORY / package, quiet=1)
    with contextlib.ExitStack() as stack:
        lab = labs.attach(sys.argv[1]) if len(sys.argv) > 1 else None
        if lab is None:
            lab = stack.enter_context(night_lab(f"night-{os.getpid()}"))
            play(lab)
        measure(lab, "dnet-tui timeline")
        measure(lab, "dnet-tui ps")  # what any command pays for starting and for the SSH logins
        print(f"load average {os.getloadavg()[0]:.1f} on {os.cpu_count()} cores")


if __name__ == "__main__":
    main()

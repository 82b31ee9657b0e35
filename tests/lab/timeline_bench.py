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


def measure(lab: Lab, command: str, exit_code: int = 0) -> None:
    """Prints how long a command takes on the manager."""
    program, *args = command.split()
    start = PROGRAM if program == "dnet-tui" else [program]
    argv = lab.manager.enter([*start, *args], cwd=REPOSITORY)
    seconds, cpu = [], []
    for _ in range(_RUNS):
        started, before = time.monotonic(), sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        result = subprocess.run(argv, check=False, capture_output=True)
        assert result.returncode == exit_code, result
        seconds.append(time.monotonic() - started)
        cpu.append(sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before)
    times = f"median {statistics.median(seconds):.2f} s, shortest {min(seconds):.2f} s, longest {max(seconds):.2f} s"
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

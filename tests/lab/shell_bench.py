"""From the key ``x`` to a shell's prompt, beside ``docker exec -it``: ``python -m tests.lab.shell_bench [--name LAB]``.

dnet-tui runs on the manager of a lab. The docker CLI runs on the container's own node, so without SSH, and is given
the shell to run; its time counts from enter. The two take turns.
"""

from __future__ import annotations

import argparse
import os
import statistics
import time
from pathlib import Path

from tests.bench.client import PROGRAM
from tests.bench.terminal import TerminalProgram, screen
from tests.lab import images
from tests.lab import lab as labs
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.lab.spec import LabSpec

#: Starts of dnet-tui for each row, and shells in each.
RUNS, SHELLS = 3, 4
#: Seconds before the first key, in which the start ends, and between two shells.
SETTLE, PAUSE = 3.0, 0.3
_NAME, _PROMPT = "measured", b"# "


def main() -> None:
    """Measures and prints."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--name", default=f"bench-{os.getpid()}")
    options = parser.parse_args()
    with labs.borrowed(LabSpec(options.name, sample=False)) as lab:
        print(f"{'medians in ms':<18} | docker exec | first shell | later shells")
        for where, node in (("this node", lab.manager), ("another node", lab.nodes["worker1"])):
            for image, shell in ((images.FULL, "bash"), (images.BOX, "ash")):
                node.docker("run", "-d", "--name", _NAME, image, "sleep", "999")
                try:
                    docker, first, later = _measure(lab, node, shell)
                finally:
                    node.docker("rm", "-f", _NAME)
                print(f"{f'{where}, {shell}':<18} | {docker:>11.0f} | {first:>11.0f} | {later:>12.0f}", flush=True)


def _measure(lab: Lab, node: LabNode, shell: str) -> list[float]:
    docker: list[float] = []
    first: list[float] = []
    later: list[float] = []
    ours = lab.manager.enter([*PROGRAM, "--view", "containers"], cwd=Path(__file__).parents[2])
    theirs = node.enter(["sh", "-c", f"while read line; do docker exec -it {_NAME} {shell}; echo exited; done"])
    for _ in range(RUNS):
        with TerminalProgram(ours) as app, TerminalProgram(theirs) as cli:
            app.when(lambda data: _NAME in screen(data))
            for key in (b"/", _NAME.encode(), b"\r"):
                time.sleep(PAUSE)
                app.send(key)
            time.sleep(SETTLE)
            for number in range(SHELLS):
                (later if number else first).append(_to_prompt(app, b"x"))
                docker.append(_to_prompt(cli, b"\r"))
            app.hang_up()
            cli.hang_up()
    return [statistics.median(times) * 1000 for times in (docker, first, later)]


def _to_prompt(program: TerminalProgram, key: bytes) -> float:
    """Returns the seconds from a key to the prompt, and leaves the shell."""
    offset = program.written
    pressed = program.send(key)
    shown = program.when(lambda data: _PROMPT in data, offset=offset, timeout=10)
    if shown is None:
        raise RuntimeError(f"no prompt came after {program.since(offset)[-2000:]!r}")
    program.send(b"exit\r")
    program.when(lambda data: b"exited" in data, offset=offset, timeout=2)
    time.sleep(PAUSE)
    return shown - pressed


if __name__ == "__main__":
    main()

"""Records the sessions again: ``python -m tests.fidelity.record [--name LAB] [PROGRAM ...]``.

Needs the lab, and Debian's vim, less and htop. Afterwards, review the causes in ``test_fidelity.py``.
"""

from __future__ import annotations

import argparse
import os
import pty
import select
import signal
import subprocess
import termios
import tty
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from tests.fidelity import image, recording
from tests.fidelity.recording import Step
from tests.fidelity.scripts import RESIZE, SCRIPTS, SIZES
from tests.lab import lab as labs
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.node import LabNode
from tests.lab.spec import LabSpec, plain_engines

#: Seconds to wait for a step's first output (some have none), and seconds of silence that end the step.
_RESPONSE, _SILENCE = 2.0, 0.4


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--name", default=f"record-{os.getpid()}")
    parser.add_argument("programs", nargs="*", metavar="PROGRAM", help=f"default: {', '.join(SCRIPTS)}")
    options = parser.parse_args()
    if unknown := set(options.programs) - set(SCRIPTS):
        parser.error(f"no script for {', '.join(sorted(unknown))}")
    spec = LabSpec(options.name, plain_engines(1), swarm=False, images=False, sample=False)
    with labs.borrowed(spec) as lab, ThreadPoolExecutor(6) as pool:
        lab.manager.docker("load", "-i", str(image.archive()))
        programs = options.programs or SCRIPTS
        for job in [pool.submit(_record, lab.manager, program, *sizes) for program in programs for sizes in SIZES]:
            print(job.result())


def _record(node: LabNode, program: str, size: tuple[int, int], other: tuple[int, int]) -> str:
    name = f"{program}-{size[0]}x{size[1]}"
    node.docker("run", "-d", "--name", name, "--hostname", "box", "--network", "none", image.TAG)
    try:
        ready = ("exec", name, "sh", "-c", "mariadb -p$MYSQL_ROOT_PASSWORD -e 'SELECT 1' || true")
        wait_for(lambda: bool(node.docker(*ready)), "the database", TIMEOUT)
        steps = list(_steps(node, name, SCRIPTS[program], size, other))
    finally:
        node.docker("rm", "-f", name)
    recording.save(name, steps)
    return f"{name}: {len(steps)} steps, {sum(len(step.output) for step in steps)} bytes"


def _steps(
    node: LabNode, container: str, script: tuple[str, ...], size: tuple[int, int], other: tuple[int, int]
) -> Iterator[Step]:
    master, slave = pty.openpty()
    tty.setraw(slave)
    termios.tcsetwinsize(master, size[::-1])
    command = ["docker", "-H", f"unix://{node.socket}", "exec", "-it", "-e", "TERM=xterm-256color"]
    # The default detach keys would hold back ctrl+p.
    client = subprocess.Popen([*command, "--detach-keys", "ctrl-],q", container, "bash"], stdin=slave, stdout=slave)
    try:
        yield Step("", size, _read(master, TIMEOUT))
        for keys in script:
            if keys == RESIZE:
                size, other = other, size
                termios.tcsetwinsize(master, size[::-1])
                client.send_signal(signal.SIGWINCH)
            else:
                os.write(master, keys.encode())
            yield Step(keys, size, _read(master, _RESPONSE))
    finally:
        client.kill()
        client.wait()
        os.close(master)
        os.close(slave)


def _read(master: int, timeout: float) -> bytes:
    output = b""
    while select.select([master], [], [], _SILENCE if output else timeout)[0]:
        output += os.read(master, 65536)
    return output


if __name__ == "__main__":
    main()

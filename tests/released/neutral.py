"""Prints the points of all scenarios as JSON, with a neutral user, host, process and date."""

from __future__ import annotations

import asyncio
import getpass
import json
import socket
import time

from backends.util import processes
from tests.released.state import PROCESS

#: 2025-01-01. It is in the past wherever the tests run.
_START = 1_735_689_600


def main() -> None:
    now, offset = time.time, _START - time.time()
    time.time = lambda: now() + offset
    getpass.getuser = lambda: "operator"
    socket.gethostname = lambda: "workstation"
    processes.own_process = lambda: PROCESS

    from tests.released.scenarios import record_all  # its imports bind the functions above

    print(json.dumps(asyncio.run(record_all())))


if __name__ == "__main__":
    main()

"""Whether the holder of a lock is alive."""

import os
import subprocess

from backends.util.processes import is_alive, own_process


def test_a_zombie_has_ended():
    with subprocess.Popen(["sleep", "60"]) as child:
        name = f"{own_process().partition(' ')[0]} {child.pid}"
        assert is_alive(name)
        child.kill()
        os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
        assert is_alive(name) is False

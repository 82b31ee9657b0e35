"""Can the lab run on this machine, and if not, why?"""

from __future__ import annotations

import os
import shutil
import sys

from tests.lab import cgroups, engines

_COMMANDS = {
    "dockerd": "docker.io",
    "containerd": "containerd",
    "iptables": "iptables",
    "ip": "iproute2",
    "nsenter": "util-linux",
    "pkill": "procps",
    "sshd": "openssh-server",
    "ssh-keygen": "openssh-client",
    "busybox": "busybox-static",
    "bash": "bash",
    "nano": "nano",
}


def _extend_path() -> None:
    """Adds the lab's docker CLI, and the sbin folders, which su leaves out."""
    folders = [str(engines.cli_folder()), *os.get_exec_path(), "/usr/local/sbin", "/usr/sbin", "/sbin"]
    os.environ["PATH"] = os.pathsep.join(dict.fromkeys(folders))


def why_not() -> str | None:
    """The reason why the lab cannot run here; ``None`` if it can."""
    if sys.platform != "linux":
        return "the lab needs Linux"
    if os.geteuid() != 0:
        return "the lab needs root"
    _extend_path()
    missing = [package for name, package in _COMMANDS.items() if shutil.which(name) is None]
    if missing:
        return f"the lab needs packages: {'; '.join(missing)} (tests/lab/packages.sh installs them)"
    if absent := engines.missing():
        return f"the lab needs the {' and the '.join(absent)} engine (tests/lab/packages.sh fetches them)"
    if not engines.cli_folder().is_dir():
        return "the lab needs its own docker CLI (tests/lab/packages.sh fetches it)"
    if not cgroups.hierarchies():
        return "the lab needs cgroups at /sys/fs/cgroup"
    return None

"""Finds the directory where containerd stores an engine's images. The Engine API does not report this directory."""

from __future__ import annotations

import contextlib
import re

from backends.model import EngineInfo
from backends.nodes.cluster_api import Nodes
from backends.util import quoting
from backends.util.errors import BackendError

DEFAULT_ROOT = "/var/lib/containerd"
_DEFAULT_CONFIG = "/etc/containerd/config.toml"
#: Timeout per command, in seconds.
_TIMEOUT = 10.0
#: Prints the command line of the system's containerd. Only children of PID 1 match, which excludes the containerd of
#: k3s or of a nested engine. If /proc hides other users' processes, prints just "containerd" if its socket exists.
_COMMAND_LINE = (
    'for stat in $(grep -ls "^[0-9]* (containerd) . 1 " /proc/[0-9]*/stat); do exec cat "${stat%stat}cmdline"; done; '
    "if [ -S /run/containerd/containerd.sock ]; then echo containerd; fi"
)
_ROOT = re.compile(r"""^\s*root\s*=\s*(["'])(.+?)\1""", re.MULTILINE)


async def containerd_root(nodes: Nodes | None, node_id: str, engine: EngineInfo | None) -> str:
    """Returns containerd's root directory on a node.

    Returns ``""`` if the node's images are stored in Docker's own data directory instead. This is the case with the
    classic image store, with a rootless engine, and when dockerd starts its own containerd.
    """
    if engine is None or not engine.containerd_store or engine.rootless:
        return ""
    if nodes is not None:
        with contextlib.suppress(BackendError):
            args = (await _output(nodes, node_id, "sh", "-c", _COMMAND_LINE)).split("\0")
            if not args[0]:
                return ""
            if root := _option(args, "root"):
                return root
            config = await _output(nodes, node_id, "cat", "--", _option(args, "config", "c") or _DEFAULT_CONFIG)
            # Search only before the first TOML table, since plugins have "root" keys too.
            if match := _ROOT.search(re.split(r"(?m)^\s*\[", config)[0]):
                return match[2]
    return DEFAULT_ROOT


async def _output(nodes: Nodes, node_id: str, *args: str) -> str:
    return (await nodes.run(node_id, quoting.join(args), limit=_TIMEOUT)).stdout.decode("utf-8", "replace")


def _option(args: list[str], *names: str) -> str:
    for arg, following in zip(args, (*args[1:], ""), strict=True):
        name, equals, value = arg.partition("=")
        if name.startswith("-") and name.lstrip("-") in names:
            return value if equals else following
    return ""

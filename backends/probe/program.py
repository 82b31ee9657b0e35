"""Builds the probe: a Python script that dnet-tui runs on a node to diagnose its networking.

The script's source is the ``on_node`` package.
"""

from __future__ import annotations

import binascii
import functools
import json
import zlib
from importlib.resources import files

#: Name shown in the node's process list.
TITLE = "dnet-tui network probe"
_PACKAGE = "backends.probe.on_node"
#: Modules in dependency order.
_MODULES = ("namespaces", "netlink", "sending", "reading", "sniffing", "capturing", "main")

#: Loader that registers the modules on the node as if they were installed.
_LOAD = """
import sys, types
def load(modules):
    for name in ("backends", "backends.probe", "backends.probe.on_node"):
        sys.modules[name] = types.ModuleType(name)
        sys.modules[name].__path__ = []
    for name, text in modules:
        made = types.ModuleType("backends.probe.on_node." + name)
        sys.modules[made.__name__] = made
        setattr(sys.modules["backends.probe.on_node"], name, made)
        exec(compile(text, name, "exec"), made.__dict__)
    made.main()
"""

#: Candidate interpreters; the last is our own, for the local machine. The standard library is required too.
_PYTHONS = 'python3 /usr/bin/python3 /usr/libexec/platform-python "${DNET_TUI_PYTHON:-false}"'

#: First input line for the shell: root runs the probe directly, other users through ``sudo`` if allowed.
_CHOOSE = (
    'sudo=; [ "$(id -u)" = 0 ] || { sudo=SUDO; [ -z "$sudo" ] || $sudo true 2>/dev/null || sudo=; '
    """[ "$sudo" ] || { echo '{"hello":'$(id -u)'}'; exit; }; }; """
    f'for python in {_PYTHONS}; do if "$python" -ISc "import ctypes, json, zlib" </dev/null 2>/dev/null; then '
    'exec $sudo "$python" -ISc "import sys; exec(sys.stdin.buffer.raw.readline())" "$0" $sudo; fi; done; '
    """echo '{"hello":0}'"""
)


#: Command that the shell runs; everything else arrives on standard input.
LINE = 'read -r line; eval "$line"'


def command() -> str:
    """Returns the shell command that starts the network probe, dnet-tui's inspection script, on a node.

    The command works in any login shell. It first changes to ``/``, so that a relative ``PATH`` entry cannot run
    another user's file.
    """
    return f"cd /; exec sh -c '{LINE}' '{TITLE}'"


def launcher_line(*, sudo: bool) -> bytes:
    """Returns the shell code that finds Python on a node and runs it as root, with ``sudo -n`` if ``sudo`` is set.

    The code is a single line, to be written to the standard input of a shell on that node.
    """
    return _CHOOSE.replace("SUDO", "'sudo -n'" if sudo else "").encode() + b"\n"


@functools.cache
def source() -> bytes:
    """Returns the source code of the network diagnostics script that runs on nodes, packed into one line.

    This line is sent to the node's Python interpreter before any requests.
    """
    folder = files(_PACKAGE)
    modules = [(name, folder.joinpath(f"{name}.py").read_text(encoding="utf-8")) for name in _MODULES]
    text = f"{_LOAD}load({json.dumps(modules)})"
    packed = binascii.b2a_base64(zlib.compress(text.encode(), 9), newline=False)
    return b'import binascii, zlib; exec(zlib.decompress(binascii.a2b_base64("%s")))\n' % packed

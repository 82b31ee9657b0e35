"""The program for the nodes as text: the modules of ``on_node``, started by any shell."""

from __future__ import annotations

import binascii
import functools
import json
import zlib
from importlib.resources import files

#: What the node's list of processes shows.
TITLE = "dnet-tui looks into networks"
_PACKAGE = "backends.inside.on_node"
#: Modules in the order in which they need each other.
_MODULES = ("places", "netlink", "sending", "reading", "hearing", "capturing", "main")

#: Makes the modules there as if they were installed.
_LOAD = """
import sys, types
def load(modules):
    for name in ("backends", "backends.inside", "backends.inside.on_node"):
        sys.modules[name] = types.ModuleType(name)
        sys.modules[name].__path__ = []
    for name, text in modules:
        made = types.ModuleType("backends.inside.on_node." + name)
        sys.modules[made.__name__] = made
        setattr(sys.modules["backends.inside.on_node"], name, made)
        exec(compile(text, name, "exec"), made.__dict__)
    made.main()
"""

#: Where Python may be; the last is our own, on this machine. Its own library is needed, too.
_PYTHONS = 'python3 /usr/bin/python3 /usr/libexec/platform-python "${DNET_TUI_PYTHON:-false}"'

#: First line of the input for the shell: root runs the program at once, another user by ``sudo`` where that is allowed.
_CHOOSE = (
    'sudo=; [ "$(id -u)" = 0 ] || { sudo=SUDO; [ -z "$sudo" ] || $sudo true 2>/dev/null || sudo=; '
    """[ "$sudo" ] || { echo '{"hello":'$(id -u)'}'; exit; }; }; """
    f'for python in {_PYTHONS}; do if "$python" -ISc "import ctypes, json, zlib" </dev/null 2>/dev/null; then '
    'exec $sudo "$python" -ISc "import sys; exec(sys.stdin.buffer.raw.readline())" "$0" $sudo; fi; done; '
    """echo '{"hello":0}'"""
)


#: What a shell runs: the rest comes as input.
LINE = 'read -r line; eval "$line"'


def command() -> str:
    """Returns the line for the login shell there, whatever shell that is. It leaves the current directory first, where
    relative entries of ``PATH`` and the like would find other users' files."""
    return f"cd /; exec sh -c '{LINE}' '{TITLE}'"


def choose(*, sudo: bool) -> bytes:
    """Returns what the shell reads first."""
    return _CHOOSE.replace("SUDO", "'sudo -n'" if sudo else "").encode() + b"\n"


@functools.cache
def source() -> bytes:
    """Returns what Python reads then, as one line; questions follow."""
    folder = files(_PACKAGE)
    modules = [(name, folder.joinpath(f"{name}.py").read_text(encoding="utf-8")) for name in _MODULES]
    text = f"{_LOAD}load({json.dumps(modules)})"
    packed = binascii.b2a_base64(zlib.compress(text.encode(), 9), newline=False)
    return b'import binascii, zlib; exec(zlib.decompress(binascii.a2b_base64("%s")))\n' % packed

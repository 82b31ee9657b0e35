"""Provides the shell command and the source code that start dnet-tui's metrics collector on a node."""

from __future__ import annotations

import binascii
import functools
import zlib
from importlib.resources import files

#: Name shown in the node's process list.
TITLE = "dnet-tui metrics"

#: First input line; the next two are the Python and awk programs. Python may be too old or lack its standard library.
#: Awk cannot wait for a timer and input at once, so it gets an empty line each second.
_CHOOSE = (
    'for python in python3 /usr/libexec/platform-python "${DNET_TUI_PYTHON:-false}"; do '
    'if "$python" -ISc "import enum, json, resource, zlib" </dev/null 2>/dev/null; then '
    'exec "$python" -ISc "import sys; exec(sys.stdin.buffer.raw.readline())" "$0"; fi; done; '
    "read -r python; read -r program; "
    """command -v awk >/dev/null || { echo '{"hello":{"by":""}}'; exit; }; """
    '{ trap "" PIPE; cat <&3 & while sleep 1 && kill -0 $! && echo; do :; done; kill $!; wait; } 3<&0 2>/dev/null | '
    '{ printf %b "$program" | LC_ALL=C awk -W interactive -v title="$0" -f /dev/fd/4 4<&0 <&3 2>/dev/null; } 3<&0'
)


def command() -> str:
    """Returns the shell command that starts dnet-tui's metrics collector on a node, reading its code on stdin.

    The syntax must suit any login shell. ``cd /`` is for safety: with ``.`` in ``PATH``, a program that another user
    left in the working directory could run.
    """
    return f"""cd /; exec sh -c 'read -r line; eval "$line"' '{TITLE}'"""


@functools.cache
def source() -> bytes:
    """Returns the source code of the script that collects metrics on a node.

    The code is sent to the node on stdin, before any requests for metrics.
    """
    folder = files("backends.watcher")
    python = binascii.b2a_base64(zlib.compress(folder.joinpath("on_node.py").read_bytes(), 9), newline=False)
    awk = folder.joinpath("on_node.awk").read_bytes().replace(b"\\", b"\\\\").replace(b"\n", b"\\n")
    load = b'import binascii, zlib; exec(zlib.decompress(binascii.a2b_base64("%s")))' % python
    return b"%s\n%s\n%s\n" % (_CHOOSE.encode(), load, awk)

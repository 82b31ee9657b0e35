"""The command that starts the program on a node, and what is written to its input first."""

from __future__ import annotations

import binascii
import functools
import zlib
from importlib.resources import files

#: What the node's list of processes shows.
TITLE = "dnet-tui reads load"

#: First line of the input; the programs for Python and for awk are the next two. A Python may be too old, or be there
#: without its library. Awk cannot wait for time and input at once: it gets an empty line each second.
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
    """The line for the login shell there, whatever shell that is: the rest comes as input. It leaves the current
    directory first, where relative entries of ``PATH`` and the like would find other users' files."""
    return f"""cd /; exec sh -c 'read -r line; eval "$line"' '{TITLE}'"""


@functools.cache
def source() -> bytes:
    """What is written to its input first; lines of ``Wanted`` follow."""
    folder = files("backends.watcher")
    python = binascii.b2a_base64(zlib.compress(folder.joinpath("on_node.py").read_bytes(), 9), newline=False)
    awk = folder.joinpath("on_node.awk").read_bytes().replace(b"\\", b"\\\\").replace(b"\n", b"\\n")
    load = b'import binascii, zlib; exec(zlib.decompress(binascii.a2b_base64("%s")))' % python
    return b"%s\n%s\n%s\n" % (_CHOOSE.encode(), load, awk)

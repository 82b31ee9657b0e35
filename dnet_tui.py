"""The command ``dnet-tui``: loads the two packages beside this file, and starts them.

``tui`` and ``backends`` are common names, and folders on the user's ``PYTHONPATH`` come first in a plain import.
"""

from __future__ import annotations

import os
import sys
from importlib.machinery import PathFinder
from importlib.util import cache_from_source, module_from_spec

_HERE = os.path.dirname(os.path.abspath(__file__))


def main() -> int:
    """Runs ``dnet-tui``; returns the exit code."""
    _load("backends")
    _keep_bytecode()
    _load("tui")
    from tui import cli

    return cli.main()


def _load(package: str) -> None:
    spec = PathFinder.find_spec(package, [_HERE])
    if spec is not None and spec.loader is not None:  # else an editable install, which has its packages elsewhere
        sys.modules[package] = module = module_from_spec(spec)
        spec.loader.exec_module(module)


def _keep_bytecode() -> None:
    """Keeps compiled modules in the user's cache if the installer compiled none, as uv, and Python cannot keep them
    beside their sources. Else each start would compile all anew."""
    # No start imports this module: only an installer compiles it.
    if os.path.exists(cache_from_source(os.path.join(_HERE, "tui", "__main__.py"))) or sys.pycache_prefix:
        return
    if os.access(os.path.join(_HERE, "tui"), os.W_OK) and not sys.dont_write_bytecode:
        return
    from backends import folders

    cache = folders.cache()
    if folders.make_private(cache):
        sys.pycache_prefix, sys.dont_write_bytecode = cache, False


if __name__ == "__main__":
    sys.exit(main())

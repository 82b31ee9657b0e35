"""Entry point of ``dnet-tui``: loads the two packages next to this file and starts the program.

``tui`` and ``backends`` are common names, and a plain import would prefer directories on the user's ``PYTHONPATH``.
"""

from __future__ import annotations

import os
import sys
from importlib.machinery import PathFinder
from importlib.util import cache_from_source, module_from_spec

_HERE = os.path.dirname(os.path.abspath(__file__))


def main() -> int:
    """Runs ``dnet-tui``; returns the exit code."""
    _drop_relative_imports()
    _load("backends")
    _cache_bytecode()
    _load("tui")
    from tui.app import cli

    return cli.main()


def _drop_relative_imports() -> None:
    """Removes the current directory from ``sys.path``.

    ``python -m`` and empty or relative ``PYTHONPATH`` entries put it ahead of the standard library.
    """
    try:
        relative = {
            os.path.abspath(entry) for entry in (".", *os.environ.get("PYTHONPATH", "").split(":")) if entry[:1] != "/"
        }
    except OSError:
        return  # the current directory was removed
    stdlib = os.path.dirname(os.__file__)
    installed = (_HERE, stdlib, os.path.join(stdlib, "lib-dynload"))
    sys.path[:] = [
        path
        for path in sys.path
        if (path and path not in relative) or path in installed or path.endswith(("/site-packages", "/dist-packages"))
    ]


def _load(package: str) -> None:
    spec = PathFinder.find_spec(package, [_HERE])
    if spec is not None and spec.loader is not None:  # else an editable install, which has its packages elsewhere
        sys.modules[package] = module = module_from_spec(spec)
        spec.loader.exec_module(module)


def _cache_bytecode() -> None:
    """Caches bytecode in the user's cache directory, to avoid recompiling on every start.

    This applies only if the installer compiled nothing (as with uv) and Python cannot write next to the sources.
    """
    # This module is never imported at startup, so only an installer would have compiled it.
    if os.path.exists(cache_from_source(os.path.join(_HERE, "tui", "__main__.py"))) or sys.pycache_prefix:
        return
    if os.access(os.path.join(_HERE, "tui"), os.W_OK) and not sys.dont_write_bytecode:
        return
    from backends.util import folders

    cache = folders.cache()
    if folders.make_private(cache):
        sys.pycache_prefix, sys.dont_write_bytecode = cache, False


if __name__ == "__main__":
    sys.exit(main())

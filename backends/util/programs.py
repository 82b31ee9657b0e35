"""Why another program could not be started."""

from __future__ import annotations

import os
import shutil


def is_missing(program: str) -> bool:
    """Whether there is no such file, executable or not. ``program`` is a path, or a name to look up on ``PATH``."""
    if os.sep not in program:
        return not any(os.path.exists(os.path.join(folder, program)) for folder in os.get_exec_path())
    try:
        os.stat(program)
    except OSError as error:
        return not isinstance(error, PermissionError)
    return False


def why_not_started(program: str, error: OSError) -> str:
    """Returns the reason, such as ``not found``, why starting ``program`` raised ``error``.

    The error alone does not tell. If a folder of ``PATH`` cannot be searched, as after ``su``, it is that folder's.
    """
    if is_missing(program):
        return "not found"
    if isinstance(error, FileNotFoundError | PermissionError) and shutil.which(program):
        return "its interpreter is missing or not executable"
    return error.strerror or str(error)

"""Why another program could not be started."""

from __future__ import annotations

import os


def is_missing(program: str, error: OSError) -> bool:
    """Whether starting ``program`` raised ``error`` because there is no such program.

    The error alone does not tell. If a folder of ``PATH`` cannot be searched, as after ``su``, it is that folder's.
    """
    if isinstance(error, FileNotFoundError):
        return True
    if os.sep in program:
        return False
    return not any(os.path.exists(os.path.join(folder, program)) for folder in os.get_exec_path())

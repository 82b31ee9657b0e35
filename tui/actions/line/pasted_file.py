"""A pasted compose file: kept in the state folder, so that a docker command can name it."""

from __future__ import annotations

import os
import re
from hashlib import sha256

from backends import folders, quoting

_COMPOSE = re.compile(r"^services:\s*(?:#.*)?$", re.MULTILINE)


def save_pasted_compose(text: str) -> str:
    """The path of a file with a pasted compose file, quoted for a line; empty for other text, and where no file can be
    written."""
    text = re.sub(r"\r\n?", "\n", text)  # as terminals send it
    if not _COMPOSE.search(text):
        return ""
    path = os.path.join(folders.state(), f"pasted-{sha256(text.encode()).hexdigest()[:8]}.yaml")
    try:
        folders.write_private(path, text)
    except OSError:
        return ""
    return quoting.quote(path)

"""Saves a pasted compose file in dnet-tui's state directory, so that a docker command can use its path."""

from __future__ import annotations

import os
import re
from hashlib import sha256

from backends.util import folders, quoting

_COMPOSE = re.compile(r"^services:\s*(?:#.*)?$", re.MULTILINE)


def save_pasted_compose(text: str) -> str:
    """Saves a pasted compose file and returns its shell-quoted path; empty for other text or if writing fails."""
    text = re.sub(r"\r\n?", "\n", text)  # terminals send CR or CRLF
    if not _COMPOSE.search(text):
        return ""
    path = os.path.join(folders.state(), f"pasted-{sha256(text.encode()).hexdigest()[:8]}.yaml")
    try:
        folders.write_private(path, text)
    except OSError:
        return ""
    return quoting.quote(path)

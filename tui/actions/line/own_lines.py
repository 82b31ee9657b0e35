"""Helpers for dnet-tui's own shell commands when typed at the ``:`` prompt, such as ``dnet-tui rollback shop``."""

from __future__ import annotations

import re

from tui.actions.keys.keymap import Keymap
from tui.actions.line.context import verbs

#: Start of one of dnet-tui's own commands.
OWN_LINE = re.compile(r"(?:[$#]\s+)?(?:sudo\s+(?:-\S+\s+)*)?dnet-tui\s")
_SHORT = re.compile(
    r"deploy(?!\S)|update-network(?=.*\s-)|(?:move|copy-image|backup|restore|drain|activate|maintain|rebalance)(?=\s)",
    re.IGNORECASE,
)


def spelled_out(line: str, keymap: Keymap) -> str:
    """Expands a line typed at the ``:`` prompt, such as ``deploy …`` or ``move …``, to ``dnet-tui deploy …``.

    The line is left unchanged if the user has defined an alias or a command of that name.
    """
    if not (match := _SHORT.match(line)) or (verb := match[0].lower()) in keymap.aliases:
        return line
    ids = ("stack.deploy", "network.mesh", f"data.{verb}", f"maintenance.{verb}")
    is_builtin = any(action.id in ids for action in verbs(keymap).get(verb, ()))
    return f"dnet-tui {verb}{line[match.end() :]}" if is_builtin else line


def without_script_flags(line: str) -> tuple[str, bool]:
    """Removes ``--plan``, and consents such as ``--yes``, from a ``dnet-tui …`` command typed at the ``:`` prompt.

    Returns the new line, and whether ``--plan`` was given. The others are ignored, because the UI asks its own
    questions. The flags are replaced by spaces, so that error positions still match what the user typed.
    """
    if not OWN_LINE.match(line):
        return line, False
    from backends.change.cli.words import line_words

    words, is_dry = line_words(line), False
    for word in words if isinstance(words, tuple) else ():
        if word.text in ("--plan", "--yes", "-y", "--allow-helper", "--via-swarm"):
            is_dry |= word.text == "--plan"
            line = line[: word.start] + " " * (word.end - word.start) + line[word.end :]
    return line.rstrip(), is_dry

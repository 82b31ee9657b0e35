"""Runs a user's command in a container: that of a backup's label, or a rehearsal's check."""

from __future__ import annotations

import contextlib
import json

from backends.model.api import Engine, ExecRequest

#: Bytes of output that are kept.
_KEPT = 64 << 10


async def run_in(engine: Engine, container_id: str, command: str, *, internal: bool = False) -> tuple[int, str]:
    """Returns the exit code, and the end of the output, which may hold secrets. Raises ``BackendError``."""
    output = b""
    session = await engine.exec(
        container_id, ExecRequest(arguments(command), tty=False, stdin=False, internal=internal)
    )
    try:
        while chunk := await session.read():
            output = (output + chunk)[-_KEPT:]
        return await session.wait(), output.decode(errors="replace")
    finally:
        await session.close()


def arguments(command: str) -> tuple[str, ...]:
    """As in a Dockerfile, a JSON array needs no shell."""
    with contextlib.suppress(ValueError, RecursionError):
        words = json.loads(command)
        if words and isinstance(words, list) and all(isinstance(word, str) for word in words):
            return tuple(words)
    return ("sh", "-c", command)

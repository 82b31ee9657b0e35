"""Runs the user's alarm command."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import tempfile
from collections.abc import Sequence
from typing import IO, Literal

from backends.operations.notify.notification import DeliveryFailed, Notification
from backends.util import folders, programs
from backends.util.wording import stamp

#: Seconds for which the command may run.
COMMAND_TIMEOUT = 10.0


async def run_command(command: Sequence[str], notification: Notification, source: Literal["ui", "record"]) -> None:
    """Passes the notification as JSON on stdin, never as arguments, and uses no shell. Raises ``DeliveryFailed``."""
    program, *args = map(folders.expand, command)
    with _scratch_file() as errors:
        try:
            process = await asyncio.create_subprocess_exec(
                program,
                *args,
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.DEVNULL,
                stderr=errors,
                start_new_session=True,
            )
        except OSError as error:
            raise DeliveryFailed(programs.why_not_started(program, error)) from error
        try:
            async with asyncio.timeout(COMMAND_TIMEOUT):
                await process.communicate(json.dumps({**_fields(notification), "source": source}).encode() + b"\n")
            failure = f"exit {process.returncode}" if process.returncode else ""
        except TimeoutError:
            failure = f"killed after {COMMAND_TIMEOUT:g} s"
        finally:
            if process.returncode is None:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
        if failure:
            errors.seek(0)
            stderr_line = errors.read(500).decode("utf-8", "replace").strip().partition("\n")[0]
            raise DeliveryFailed(f"{failure}: {stderr_line}" if stderr_line else failure)


def _scratch_file() -> IO[bytes]:
    try:
        return tempfile.TemporaryFile()
    except OSError:  # a full disk must not silence the alarm about it
        return open(os.devnull, "r+b")


def _fields(notification: Notification) -> dict[str, object]:
    return {
        "rule": notification.rule,
        "kind": notification.key.kind.value,
        "id": notification.key.id,
        "name": notification.name,
        "status": notification.status,
        "text": notification.text,
        "error": notification.error,
        "since": stamp(notification.since),
        "context": notification.context,
        "cause": notification.cause,
        "fix": notification.fix,
        "fix_on": notification.fix_on,
        "fix_notes": notification.fix_notes,
        "advice": notification.advice,
        "affected": notification.affected,
        "message": "\n".join((notification.title, *notification.lines())),
    }

"""Finds the secrets and configs that are mounted in a task's container.

The container's inspect data does not list them. The archive API shows the file beneath each, which is usually empty.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import posixpath
import re
from dataclasses import dataclass

from backends.engine.paths import segment
from backends.model.api import Engine
from backends.model.spec import as_object, nested
from backends.util.errors import BackendError

SECRETS_FOLDER = "/run/secrets"
#: Seconds to wait for the manager. Files must stay accessible while the swarm has no leader.
_TIMEOUT = 5.0
#: A line of ``mountinfo`` for a read-only file of a tmpfs that is named after a swarm ID.
_MOUNTED = re.compile(r"^\S+ \S+ \S+ /[a-z0-9]{25} (\S+) ro\b.* - tmpfs ", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class SwarmFile:
    """A secret or config that is mounted as a file."""

    label: str = "a secret or config"
    config_id: str = ""
    mode: int = 0o400
    """The mode of a copy. Only its owner may read the copy of a secret."""


async def _spec(manager: Engine, collection: str, id: str) -> dict[str, object]:
    with contextlib.suppress(BackendError, TimeoutError):
        async with asyncio.timeout(_TIMEOUT):
            return as_object(nested(await manager.call("GET", f"/{collection}/{segment(id)}"), "Spec"))
    return {}


async def files_of_task(manager: Engine, task_id: str) -> dict[str, SwarmFile] | None:
    """Returns a task's secrets and configs by path; ``None`` if the task cannot be inspected."""
    spec, files = await _spec(manager, "tasks", task_id), {}
    for noun, folder, allowed in (("Secret", SECRETS_FOLDER, 0o700), ("Config", "/", 0o777)):
        for entry in nested(spec, "ContainerSpec", f"{noun}s") or ():
            if file := entry.get("File"):
                label, mode = f"the {noun.lower()} {entry.get(f'{noun}Name')}", file.get("Mode", 0) & allowed | 0o400
                files[posixpath.join(folder, file["Name"])] = SwarmFile(label, entry.get("ConfigID", ""), mode)
    return files if spec else None


def files_in_mountinfo(text: str) -> dict[str, SwarmFile]:
    """Returns the secrets and configs in a container's ``/proc/self/mountinfo``, by path."""
    paths = (re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), path) for path in _MOUNTED.findall(text))
    return dict.fromkeys(paths, SwarmFile())


async def stored_content(manager: Engine, file: SwarmFile) -> bytes | None:
    """Returns the content that the swarm stores; ``None`` for a secret, a template, or if it cannot be fetched."""
    spec = await _spec(manager, "configs", file.config_id) if file.config_id else {}
    return base64.b64decode(str(spec["Data"])) if spec.get("Data") and not spec.get("Templating") else None

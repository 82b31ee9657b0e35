"""The last deploy of each stack from here: its command, and a digest of each value that it left."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from hashlib import blake2b
from pathlib import Path
from typing import Any
from uuid import uuid4

import msgspec

from backends import folders
from backends.change.service.changes import changes, fields
from backends.change.spec import Spec

#: Stacks of the demo, which leaves no files.
_IN_MEMORY: dict[str, LastDeploy] = {}


@dataclass(frozen=True, slots=True)
class LastDeploy:
    """A deploy that was made from here."""

    line: str = ""
    """The docker command, with whole paths."""
    salt: str = ""
    """Makes the digests of equal values differ from file to file."""
    values: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """For each service a short digest of each value, by its path."""

    def manual_changes(self, name: str, before: Spec, after: Spec) -> frozenset[tuple[str, ...]]:
        """The values that differ between two specs of a service, and are not as this deploy left them."""
        digests = self.values.get(name)
        if digests is None:
            return frozenset()
        field_changes = (change for change in changes(before, after))
        return frozenset(c.path for c in field_changes if digests.get(_key(c.path), "") != digest(self.salt, c.before))


def digest(salt: str, value: Any) -> str:
    """Too short to tell what the value was, and long enough to tell that it is another one. Empty for no value."""
    text = json.dumps(value, sort_keys=True).encode()
    return "" if value is None else blake2b(text, key=salt.encode(), digest_size=4).hexdigest()


def _key(path: tuple[str, ...]) -> str:
    return "/".join(path)


def deploy_record(line: str, specs: Mapping[str, Spec]) -> LastDeploy:
    """The deploy that a command has made, with the specs of its services as they are stored now."""
    salt = uuid4().hex
    values = {name: {_key(path): digest(salt, v) for path, v in fields(spec).items()} for name, spec in specs.items()}
    return LastDeploy(line, salt, values)


def load_deploy(state: str, swarm: str, stack: str) -> LastDeploy:
    """The last deploy of a stack; an empty one where there was none."""
    return _read(state).get(f"{swarm}/{stack}", LastDeploy())


def save_deploy(state: str, swarm: str, stack: str, deploy: LastDeploy | None) -> None:
    """Remembers a deploy, or forgets it. Raises ``OSError``."""
    merged = {**_read(state), f"{swarm}/{stack}": deploy}
    records = {key: one for key, one in merged.items() if one is not None}
    if not state:
        _IN_MEMORY.clear()
        _IN_MEMORY.update(records)
        return
    folders.write_private(_path(state), json.dumps({key: asdict(one) for key, one in records.items()}))


def _path(state: str) -> Path:
    return Path(state, "stacks.json")


def _read(state: str) -> dict[str, LastDeploy]:
    if not state:
        return dict(_IN_MEMORY)
    with contextlib.suppress(OSError, ValueError, msgspec.ValidationError):
        return msgspec.convert(json.loads(_path(state).read_bytes()), dict[str, LastDeploy])
    return {}

"""Detects the manual changes that a deploy would overwrite.

The record of the last deploy comes from the stack's newest revision or, without one, from ``stacks.json``.
"""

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

from backends.change.service.changes import changes, fields
from backends.change.service.defaults import normalized
from backends.change.service.stopping import started
from backends.model.spec import Spec
from backends.util import folders

#: Storage for the demo, which writes no files.
_IN_MEMORY: dict[str, LastDeploy] = {}


@dataclass(frozen=True, slots=True)
class LastDeploy:
    line: str = ""
    """The ``docker stack deploy`` command line, with absolute paths."""
    salt: str = ""
    """Salt for hashing the service spec values, so that equal values have different hashes in different deploy records.
    """
    values: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """A short hash of each setting in the deployed service specs, as ``{service name: {path in the spec: hash}}``."""

    def manual_changes(self, name: str, before: Spec, after: Spec) -> frozenset[tuple[str, ...]]:
        """Finds the settings of service ``name`` that were changed manually since the last deploy, and that a new
        deploy would overwrite. Returns their paths in the spec.

        ``before`` is the service's current spec, and ``after`` is the spec about to be deployed.
        """
        digests = self.values.get(name)
        if digests is None:
            return frozenset()
        # A revision holds specs in normal form, and a stop is not a manual change.
        normal = fields(normalized(started(before)))
        return frozenset(
            c.path
            for c in changes(before, after)
            if digests.get(_key(c.path), "") not in (digest(self.salt, c.before), digest(self.salt, normal.get(c.path)))
        )


def digest(salt: str, value: Any) -> str:
    """Returns a short salted hash of ``value``; empty for ``None``.

    The hash is long enough to detect a change, but too short to reveal the value.
    """
    text = json.dumps(value, sort_keys=True).encode()
    return "" if value is None else blake2b(text, key=salt.encode(), digest_size=4).hexdigest()


def _key(path: tuple[str, ...]) -> str:
    return "/".join(path)


def deploy_record(line: str, specs: Mapping[str, Spec]) -> LastDeploy:
    """Builds the record of a ``stack deploy``, with a salted hash of each service setting.

    ``line`` is the docker command that was run. ``specs`` maps each service's name to its spec as stored in the swarm.
    """
    salt = uuid4().hex
    values = {name: {_key(path): digest(salt, v) for path, v in fields(spec).items()} for name, spec in specs.items()}
    return LastDeploy(line, salt, values)


def load_deploy(state: str, swarm: str, stack: str) -> LastDeploy:
    """Returns the saved record of a stack's last deploy, or a blank ``LastDeploy`` if no record was saved.

    ``state`` is the path of dnet-tui's state directory.
    """
    return _read(state).get(f"{swarm}/{stack}", LastDeploy())


def save_deploy(state: str, swarm: str, stack: str, deploy: LastDeploy | None) -> None:
    """Saves data about a stack's latest ``docker stack deploy``, used later to detect manual changes.

    ``state`` is dnet-tui's state directory. ``deploy=None`` deletes the saved data. Raises ``OSError``.
    """
    merged = {**_read(state), f"{swarm}/{stack}": deploy}
    records = {key: record for key, record in merged.items() if record is not None}
    if not state:
        _IN_MEMORY.clear()
        _IN_MEMORY.update(records)
        return
    folders.write_private(_path(state), json.dumps({key: asdict(record) for key, record in records.items()}))


def _path(state: str) -> Path:
    return Path(state, "stacks.json")


def _read(state: str) -> dict[str, LastDeploy]:
    if not state:
        return dict(_IN_MEMORY)
    with contextlib.suppress(OSError, ValueError, msgspec.ValidationError):
        return msgspec.convert(json.loads(_path(state).read_bytes()), dict[str, LastDeploy])
    return {}

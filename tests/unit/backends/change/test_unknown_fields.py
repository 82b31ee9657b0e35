"""Fields from a newer engine are preserved in a service spec by every update."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from typing import Any

import pytest

from backends.change.steps import Compiled
from backends.model.spec import nested
from tests.recorder.cases import UPDATE
from tests.recorder.state import FILES, RICH
from tests.unit.backends.change.support import StandIn, command_environment, compiled, deep_copy, recordings

_MARK = "Future"
_TASK = ("TaskTemplate",)
_CONTAINER = (*_TASK, "ContainerSpec")
#: Objects that no flag replaces as a whole.
_PRESERVED = (
    (),
    _TASK,
    _CONTAINER,
    (*_CONTAINER, "DNSConfig"),
    (*_TASK, "Resources"),
    (*_TASK, "Resources", "Limits"),
    (*_TASK, "Resources", "Reservations"),
    (*_TASK, "RestartPolicy"),
    (*_TASK, "Placement"),
    ("Mode",),
    ("Mode", "Replicated"),
    ("UpdateConfig",),
    ("RollbackConfig",),
    ("EndpointSpec",),
)
ROWS = [row for row in recordings("cli-tried") if row["argv"][1:3] == ["service", "update"] and row.get("before") == 0]


def _marked(value: Any) -> Any:
    """Adds an unknown field to each object that is not a map of names."""
    if isinstance(value, list):
        return [_marked(member) for member in value]
    if not isinstance(value, dict):
        return value
    result = {
        key: member if key in ("Labels", "Options", "Sysctls") else _marked(member) for key, member in value.items()
    }
    options = value.get("Options")
    if isinstance(options, list):
        result["Options"] = options
    return {**result, _MARK: {"A": [1, None]}}


def _plain(value: Any) -> Any:
    if isinstance(value, list):
        return [_plain(member) for member in value]
    if isinstance(value, dict):
        return {key: _plain(member) for key, member in value.items() if key != _MARK}
    return value


def _sent(argv: list[str], before: dict[str, Any], row: dict[str, Any]) -> dict[str, Any] | None:
    stand_in = StandIn(service=deep_copy(before), api_version=row["api"], **row.get("with", {}))
    result = compiled(argv, stand_in, command_environment(FILES, row["api"]))
    if not isinstance(result, Compiled):
        return None
    body = result.writes[0].body
    assert isinstance(body, dict)
    return body


def _rows(flag: str) -> Iterator[dict[str, Any]]:
    spelled = {f"--{flag}"} | ({f"-{flag}"} if len(flag) == 1 else set())
    return (row for row in ROWS if any(word.partition("=")[0] in spelled for word in row["argv"]))


@pytest.mark.parametrize("flag", sorted(UPDATE))
def test_unknown_fields_are_preserved(flag: str) -> None:
    marked = _marked(RICH)
    for row in _rows(flag):
        plain = _sent(row["argv"], RICH, row)
        # GIVEN a service with fields that we do not know, all through its spec
        # WHEN a line changes something of it
        result = _sent(row["argv"], marked, row)
        # THEN that is done as if they were not there
        line = shlex.join(row["argv"])
        assert _plain(result) == plain, line
        if result is None:
            continue
        # and they are all preserved, except in replaced objects
        assert [path for path in _PRESERVED if _MARK not in (nested(result, *path) or {})] == [], line
        known = _members(RICH)
        assert [member for member in _members(result) if _plain(member) in known and _MARK not in member] == [], line


def _members(spec: dict[str, Any]) -> list[dict[str, Any]]:
    """Mounts, ports and attachments of a spec."""
    return [
        member
        for path in ((*_CONTAINER, "Mounts"), ("EndpointSpec", "Ports"), (*_TASK, "Networks"))
        for member in nested(spec, *path) or ()
    ]

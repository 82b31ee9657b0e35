"""Compares our requests with those recorded from the docker CLI."""

from __future__ import annotations

import json
from typing import Any
from urllib.parse import unquote

from backends.change.container.run_compile import CREATED
from backends.change.steps import Compiled
from tests.recorder.record import stand_in
from tests.recorder.state import FILES
from tests.unit.backends.change.support import SERVICE_ID, as_cli_29, command_environment, compiled, unordered


def difference(row: dict[str, Any]) -> str:
    """Differences from the recorded CLI; empty if there are none."""
    engine = stand_in(row)
    result = compiled(row["argv"], engine, command_environment(FILES, row["api"]))
    if not isinstance(result, Compiled):
        message = " / ".join(f"{e.message} [{e.flag}]" for e in result)
        if row["writes"]:
            return f"we refuse: {message}\n   sent: {json.dumps(row['writes'])[:200]}"
        if "error" not in row:
            return f"we refuse, it did nothing: {message}"
        # We validate each value with its flag; the CLI validates some later and then prints only the reason.
        error = row["error"].lower()
        same = any(text[:40].lower() in error for e in result for text in (e.message, _reason(e.message)))
        return "" if same else f"WORDS ours:   {message}\n   theirs: {row['error']}"
    if "error" in row and not row["writes"]:
        return f"it refuses: {row['error']}\n   we send: {json.dumps([s.as_json() for s in result.writes])[:200]}"
    ours = _one_create([[s.method, s.path.replace(CREATED, SERVICE_ID), unordered(s.body)] for s in result.writes])
    # "rollback=none" is the engine's default.
    theirs = [[method, path.replace("rollback=none&", ""), unordered(body)] for method, path, body, *_ in row["writes"]]
    if "cli" in row:
        theirs = [[method, path, as_cli_29(body)] for method, path, body in theirs]
    if ours != theirs:
        return "\n   ".join(apart(ours, theirs, "writes"))
    reads = [step.path for step in result.steps if step.reads]
    if reads != row["reads"][: len(reads)] or (row["writes"] and len(reads) != len(row["reads"])):
        return f"reads ours:   {reads}\n    theirs: {row['reads']}"
    return ""


def _one_create(writes: list[list[Any]]) -> list[list[Any]]:
    """Merges the network connects that we send to old engines into the create request, as the CLI sends it."""
    merged: list[list[Any]] = []
    for method, path, body in writes:
        if path.endswith("/connect") and body["Container"] == CREATED:
            merged[-1][2]["NetworkingConfig"]["EndpointsConfig"][unquote(path.split("/")[2])] = body["EndpointConfig"]
        else:
            merged.append([method, path, body])
    return merged


def _reason(message: str) -> str:
    return message.partition('" flag: ')[2] or message.split(": open ")[0]


def apart(ours: Any, theirs: Any, path: str = "") -> list[str]:
    """Differences between two JSON values, a line each."""
    if isinstance(ours, dict) and isinstance(theirs, dict):
        keys = sorted({*ours, *theirs})
        return [line for k in keys for line in apart(ours.get(k, "absent"), theirs.get(k, "absent"), f"{path}.{k}")]
    if isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        return [line for i, pair in enumerate(zip(ours, theirs, strict=True)) for line in apart(*pair, f"{path}[{i}]")]
    same = json.dumps(ours, sort_keys=True) == json.dumps(theirs, sort_keys=True)
    return [] if same else [f"{path}: ours {json.dumps(ours)}  theirs {json.dumps(theirs)}"]

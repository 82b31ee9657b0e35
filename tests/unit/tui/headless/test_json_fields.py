"""The declared JSON fields, which the reference shows, are those that the commands print on the demo."""

from __future__ import annotations

import json
import signal
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from scripts.reference.json import FIELD, declared
from tui.app.cli import main
from tui.headless import plain, trace

#: The arguments of the commands that need some.
LINES = {
    "stats": ["shop_web"],
    "trace": ["shop_web shop_postgres:5432"],
    "capture": ["shop_web"],
    "exec": ["--all shop_web -- hostname"],
    "plan": ["-- docker service scale shop_web=5", "-- dnet-tui restart shop"],
    "do": ["-- docker network create new", "-- docker nonsense"],
    "revisions": ["shop", "shop 1"],
    "stop": ["--yes --detach shop"],
}


def _print_and_interrupt(record: Any, write=plain.record) -> None:
    write(record)
    signal.raise_signal(signal.SIGINT)


async def _trace_with_a_remark(*args: Any, run=trace.run_trace) -> Any:
    return replace(await run(*args), remarks=(NetworkFault(FaultCause.AMBIGUOUS_NAME, "", FaultLocation("")),))


def assert_declared(records: list[Any], fields: Mapping[str, str]) -> None:
    inside: dict[str, set[str]] = {}
    for name, names in FIELD.findall(" ".join(fields)):
        inside.setdefault(name, set()).update(names.split())
    assert set().union(*records) == inside.keys()
    for name in filter(inside.get, inside):
        values = [record[name] for record in records if record[name]]
        objects = [item for value in values for item in (value if isinstance(value, list) else [value])]
        assert set().union(*objects) == inside[name], name


# The demo has no interrupted change: tests/contract/test_recover.py checks that command.
# test_verify.py checks the one that needs no engine.
@pytest.mark.parametrize("command", [name for name in declared() if name not in ("recover", "verify")])
def test_a_command_prints_its_declared_fields(command, capfd, monkeypatch, tmp_path) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(trace, "run_trace", _trace_with_a_remark)
    if command == "capture":
        monkeypatch.setattr(plain, "record", _print_and_interrupt)
    records = []
    for line in LINES.get(command, [""]):
        main(["--demo", command, "--json", "--timeout=60", *line.split()])
        text = capfd.readouterr().out
        records += json.loads(text) if text.startswith("[") else map(json.loads, text.splitlines())
    if command == "plan":
        records += [effect for record in records for effect in record.get("effects", ())]
    kinds = [*declared()[command].values(), plain.SKIPPED_FIELDS]

    def closest(record: Any) -> Mapping[str, str]:
        return min(kinds, key=lambda fields: len(record.keys() ^ dict(FIELD.findall(" ".join(fields))).keys()))

    for fields in kinds:
        if (own := [record for record in records if closest(record) is fields]) or fields is not plain.SKIPPED_FIELDS:
            assert_declared(own, fields)

"""``python -m tests.evidence.record ARGS`` runs dnet-tui, and appends a NUL and what it diagnosed from to stderr."""

from __future__ import annotations

import asyncio
import secrets
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from types import SimpleNamespace
from typing import Any

import msgspec

import backends.diagnosis.trace.url.run  # noqa: F401  (so that importing it does not count as waiting for a response)
from backends.diagnosis.doctor.examine import examine
from backends.diagnosis.why import run as why
from backends.diagnosis.why.conclude import diagnose
from backends.history.recording.values import STATE
from backends.model import EMPTY, Snapshot
from backends.util.errors import BackendError
from tests.evidence import cases, diagnoses
from tests.evidence.diagnoses import Call, Diagnosis, as_json
from tests.evidence.seam import Seam, Send
from tui.actions.network.trace_endpoints import run_trace
from tui.app import cli
from tui.headless import doctor, firewall, trace

_recorded: list[Diagnosis] = []


class Recorder(Seam):
    def __init__(self, real: Any, diagnosis: Diagnosis) -> None:
        super().__init__()
        self.diagnosis, self._real, self._seen = diagnosis, real, EMPTY
        self._start, self._last_response = time.monotonic(), 0.0

    @property
    def snapshot(self) -> Snapshot:
        before, self._seen = self._seen, self._real.snapshot
        if self._seen is not before:
            fields = {name: getattr(self._seen, name) for name in STATE if hasattr(before, name)}
            changed = {
                name: list(value.items()) if isinstance(value, Mapping) else value
                for name, value in fields.items()
                if value != getattr(before, name)
            }
            # In a replay, computing takes no time: this read happens at the moment of the last response.
            self.diagnosis.snapshots.append((self._last_response, changed))
        return self._seen

    async def exchange(
        self, name: str, values: dict[str, Any], kind: Any, send: Send, started: asyncio.Event | None = None
    ) -> Any:
        call = Call(name, as_json(values))
        self.diagnosis.calls.append(call)

        async def note_start(event: asyncio.Event) -> None:
            await event.wait()
            call.ready = self._now()

        waiting = started and asyncio.create_task(note_start(started))
        try:
            call.result = await send(self._real)
        except BackendError as error:
            call.error = {"type": type(error).__name__, "message": str(error), **vars(error)}
            call.end = self._now()
            raise
        finally:
            if waiting:
                waiting.cancel()
        call.end = self._now()
        return call.result

    def _now(self) -> float:
        """Never returns the same time twice, so that the order of responses is kept."""
        self._last_response = round(max(time.monotonic() - self._start, self._last_response + 0.001), 3)
        return self._last_response


@contextmanager
def _recording(cluster: Any, command: str, *arguments: object) -> Iterator[Recorder]:
    diagnosis = Diagnosis(command, list(arguments), at=time.time(), seed=secrets.randbits(32))
    with diagnoses.seeded(diagnosis.seed):
        yield Recorder(cluster, diagnosis)
    _recorded.append(diagnosis)


async def _trace(cluster: Any, source: Any, to: str) -> Any:
    with _recording(cluster, "trace", source, to) as recorder:
        report = await run_trace(recorder, source, to)
        recorder.diagnosis.outcome = diagnoses.trace_outcome(report)
    return report


async def _doctor(cluster: Any) -> Any:
    with _recording(cluster, "doctor") as recorder:
        report = await examine(recorder)
        recorder.diagnosis.outcome = diagnoses.doctor_outcome(report)
    return report


async def _firewall(connection: Any, arguments: Any) -> int:
    code = await diagnoses.print_firewall(connection, arguments)
    with _recording(connection.cluster, "firewall", arguments.node) as recorder:
        recorder.diagnosis.outcome = await diagnoses.firewall_outcome(recorder, arguments.node)
    return code


def _why(case: Any) -> Any:
    result = diagnose(case)
    if case.in_swarm and all(query in case.answers for query in case.asked):
        arguments = [case.service.id, case.task.id, *["examined"] * case.is_examined]
        diagnosis = Diagnosis("why", arguments, cases.outcome(case), case.now, calls=cases.calls_of(case))
        _ = Recorder(SimpleNamespace(snapshot=case.snapshot), diagnosis).snapshot
        _recorded.append(diagnosis)
    return result


if __name__ == "__main__":
    why.diagnose = _why
    trace.run_trace, doctor.examine, firewall.run = _trace, _doctor, _firewall
    code = cli.main()
    sys.stderr.write("\0" + msgspec.json.encode(as_json(_recorded)).decode())
    sys.exit(code)

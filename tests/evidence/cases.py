"""Stores the last case from which ``why`` concluded, and builds it again."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, get_args

import msgspec

from backends.diagnosis.why.case import Case, Unanswered
from backends.diagnosis.why.conclude import diagnose
from backends.diagnosis.why.queries import ContainerFile
from backends.model import Snapshot, Task
from backends.state.evaluation import services_health
from tests.evidence.diagnoses import Call, Diagnosis, as_json


def calls_of(case: Case) -> list[Call]:
    calls = []
    for query, answer in case.answers.items():
        if isinstance(answer, ContainerFile) and answer.start.startswith(b"\x7fELF"):
            answer = replace(answer, start=answer.start[:1024])
        field = "error" if isinstance(answer, Unanswered) else "result"
        calls.append(Call(type(query).__name__, as_json(query), **{field: as_json(answer)}))
    return calls


class _Answers(dict):
    def __init__(self, calls: list[Call], unrecorded: list[str]) -> None:
        self._calls, self._unrecorded = calls, unrecorded

    def __contains__(self, query: object) -> bool:
        return True

    def get(self, query: Any) -> Any:
        wanted = (type(query).__name__, as_json(query))
        call = next((call for call in self._calls if (call.name, call.values) == wanted), None)
        if call is None:
            self._unrecorded.append(repr(query))
            return Unanswered("not recorded")
        if call.error is not None:
            return Unanswered(**call.error)
        return msgspec.convert(call.result, get_args(query.__orig_bases__[0])[0], str_keys=True)

    __missing__ = get


def case_of(diagnosis: Diagnosis, snapshot: Snapshot, unrecorded: list[str]) -> Case:
    service_id, task_id, *examined = diagnosis.arguments
    health, task = services_health(snapshot, diagnosis.at)[service_id], snapshot.tasks.get(task_id, Task(id=""))
    answers = _Answers(diagnosis.calls, unrecorded)
    return Case(
        snapshot, snapshot.services[service_id], health, task, diagnosis.at, answers, is_examined=bool(examined)
    )


def outcome(case: Case) -> dict[str, Any]:
    result = diagnose(case)
    found = result.explanation
    return {
        "cause": str(found.cause),
        "confirmed": found.confirmed,
        "fix": str(found.fix),
        "fix_on": found.fix.node,
        "retry": str(result.retry),
    }

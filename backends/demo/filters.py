"""Simulates the Engine API's ``filters`` query parameter.

Different keys are ANDed. The values of one key are ORed, except that all values of ``label`` must match.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from backends.demo.engine_json import Obj
from backends.demo.http import HttpError
from backends.demo.world import swarm_name

Filters = Mapping[str, list[str]]
Test = Callable[[Obj, str], bool]


def label(labels: Mapping[str, str] | None, selector: str) -> bool:
    """Returns whether ``labels`` match ``selector``, which has the form ``key`` or ``key=value``."""
    key, equals, value = selector.partition("=")
    actual = (labels or {}).get(key)
    return actual is not None and (not equals or actual == value)


def _swarm_tests(kind: str) -> dict[str, Test]:
    return {
        "id": lambda o, v: o["ID"].startswith(v),
        "name": lambda o, v: swarm_name(kind, o).startswith(v),
        "names": lambda o, v: swarm_name(kind, o) == v,
        "label": lambda o, v: label(o["Spec"].get("Labels"), v),
    }


#: The filters that dnet-tui and ``docker stack deploy`` send, by kind and name.
TESTS: dict[str, dict[str, Test]] = {
    **{kind: _swarm_tests(kind) for kind in ("node", "service", "config", "secret")},
    "task": {
        "id": lambda t, v: t["ID"].startswith(v),
        "desired-state": lambda t, v: t["DesiredState"] == v,
        "label": lambda t, v: label(t["Spec"].get("ContainerSpec", {}).get("Labels"), v),
        "node": lambda t, v: t.get("NodeID") == v,
        "runtime": lambda t, v: t["Spec"].get("Runtime", "container") == v,
    },
    "container": {
        "id": lambda c, v: c["Id"].startswith(v),
        "name": lambda c, v: v.removeprefix("/") in c["Name"],
        "label": lambda c, v: label(c["Config"]["Labels"], v),
        "status": lambda c, v: c["State"]["Status"] == v,
        "volume": lambda c, v: any(v in (m.get("Name"), m["Destination"]) for m in c["Mounts"]),
    },
    "network": {
        "id": lambda n, v: n["Id"].startswith(v),
        "name": lambda n, v: v in n["Name"],
        "label": lambda n, v: label(n["Labels"], v),
    },
    "volume": {"name": lambda o, v: v in o["Name"], "label": lambda o, v: label(o["Labels"], v)},
    "image": {},
}


def matching(kind: str, objects: Iterable[Obj], filters: Filters) -> list[Obj]:
    """Returns the objects that pass ``filters``. Raises ``HttpError`` 400 for an unsupported filter."""
    tests = TESTS[kind]
    for key in filters:
        if key not in tests:
            raise HttpError(400, f"invalid filter '{key}'")

    def passes(obj: Obj, key: str, values: list[str]) -> bool:
        # All labels must match; for other keys, any one value is enough.
        return (all if key == "label" else any)(tests[key](obj, value) for value in values)

    return [obj for obj in objects if all(passes(obj, key, values) for key, values in filters.items() if values)]

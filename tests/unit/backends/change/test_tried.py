"""Thousands of command lines give the same requests or errors as docker CLI 29.5.2.

They cover each value of each flag and many combinations; recorded with ``python -m tests.recorder``.
"""

from __future__ import annotations

import copy
import shlex
from collections.abc import Iterator
from typing import Any

import pytest

from backends.change.cli.pflags import value_error
from backends.change.line import locate_in_words, parse_words
from backends.change.request import Request
from backends.change.steps import Compiled
from tests.recorder.cases import CREATE, UPDATE
from tests.recorder.cases_other import VERBS as OTHERS
from tests.recorder.compare import difference
from tests.recorder.record import stand_in as served_by
from tests.recorder.state import FILES, RICH
from tests.recorder.values import VALUES
from tests.sampling import is_sampled, sample_or_all
from tests.unit.backends.change.lines import COMPARED
from tests.unit.backends.change.support import StandIn, command_environment, compiled, recordings

TRIED = recordings("cli-tried")
NAMES = tuple(verb.name for verb in COMPARED)


def _of(name: str) -> Iterator[dict[str, Any]]:
    words = [name.split(), [*name.split()[:1], "remove"]] if name.endswith(" rm") else [name.split()]
    return (row for row in TRIED if row["argv"][1:3] in words)


def test_recording_has_thousands_of_lines() -> None:
    assert len(TRIED) > 5000
    assert sum(len(list(_of(name))) for name in NAMES) == len(TRIED)


@pytest.mark.parametrize("name", NAMES)
def test_requests_match_the_cli(name: str) -> None:
    # WHEN the recorded lines are compiled against the recorded state
    rows = list(_of(name))
    differences = [f"{shlex.join(row['argv'])}: {text}" for row in rows if (text := difference(row))]
    # THEN the requests or errors match the CLI's
    assert rows
    assert differences == []


@pytest.mark.parametrize("verb", COMPARED, ids=lambda verb: verb.name)
def test_each_flag_was_tried(verb: Any) -> None:
    # GIVEN the flags whose values are tried
    tables = {"service create": CREATE, "service update": UPDATE} | {name: table for name, table, _ in OTHERS}
    # THEN they cover the verb, except flags that only affect sending
    assert set(verb.table) - {"detach", "with-registry-auth", "force"} <= set(tables[verb.name])


@pytest.mark.parametrize(
    "flags",
    [
        "",
        "--constraint-rm nosuch",
        "--constraint-rm ''",
        "--dns-rm 9.9.9.9",
        "--dns-add 10.0.0.53",
        "--dns-option-add rotate",
        "--dns-search-rm nosuch",
        "--group-rm nosuch",
        "--mount-rm /nosuch",
        "--ulimit-rm nosuch",
        "--ulimit-add core=0",
        "--env-rm NOSUCH",
        "--label-rm nosuch",
        "--container-label-rm nosuch",
        "--sysctl-rm nosuch",
        "--host-rm nosuch",
        "--secret-rm nosuch",
        "--config-rm nosuch",
        "--publish-rm 4711",
        "--cap-add NET_ADMIN",
        "--placement-pref-rm spread=nosuch",
        "--update-delay 5s",
        "--limit-memory 512m",
        "--replicas 2",
    ],
)
def test_no_op_update_preserves_list_order(flags: str) -> None:
    # GIVEN a service whose lists the docker CLI would reorder
    before = copy.deepcopy(RICH)
    container = before["TaskTemplate"]["ContainerSpec"]
    for key in ("Mounts", "Ulimits", "Hosts", "Groups", "CapabilityAdd"):
        container[key].reverse()
    before["EndpointSpec"]["Ports"].reverse()
    # WHEN an update changes nothing
    words = shlex.split(f"docker service update -d {flags} web")
    result = compiled(words, StandIn(service=before), command_environment({}))
    # THEN its spec is sent as it is: another order alone would restart every task
    assert isinstance(result, Compiled)
    (write,) = result.writes
    assert write.body == before


@pytest.mark.parametrize("name", NAMES)
def test_errors_are_short_and_located(name: str) -> None:
    for row in _of(name):
        stand_in = served_by(row)
        result = compiled(row["argv"], stand_in, command_environment(FILES, row["api"]))
        if isinstance(result, Compiled):
            continue
        # GIVEN a line that is refused
        line = shlex.join(row["argv"])
        for error in locate_in_words(result, row["argv"]):
            # THEN the message is one line of readable length
            assert error.message.isprintable(), line
            assert len(error.message) < 600, line
            # and has a span, unless something is missing or it is about the state of the swarm
            missing = "argument" in error.message or not error.flag
            assert error.start >= 0 or missing, (line, error)
            assert error.start < error.end <= len(line) or missing, (line, error)
        # and nothing has been changed
        assert all(method == "GET" for method, _, _ in stand_in.log)


@sample_or_all(7)
@pytest.mark.parametrize("verb", COMPARED, ids=lambda verb: verb.name)
def test_form_field_and_flag_give_the_same_error(verb: Any, one_in: int) -> None:
    # GIVEN the values that are tried, right and wrong ones
    values = list(dict.fromkeys(value for tried in VALUES.values() for value in tried))
    for flag in verb.table.values():
        for value in values:
            if not is_sampled(f"{flag.name}={value!r}", one_in):
                continue
            # WHEN one is given in a field, and in a line
            field = value_error(flag, value)
            line = parse_words(["docker", *verb.words, f"--{flag.name}={value}"])
            messages = (
                [] if isinstance(line, Request) else [e.message for e in line if e.message.startswith("invalid arg")]
            )
            # THEN both accept it, or reject it with the same message
            assert messages == ([] if field is None else [field.message]), (flag.name, value)

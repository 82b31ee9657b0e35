"""A command meets a deploy, a scale, a prune, an engine restart or SIGKILL, while a real database is being written to.

``-k seed007`` selects a case, and ``DNET_SEEDS=200-299`` draws others. The cases are independent, so ``-n 4``
shortens the run.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab import database_images, engine_api
from tests.lab.lab import Lab
from tests.walk.data_lab import swarm
from tests.walk.interference.case import Case
from tests.walk.interference.draw import WORKERS, Draw, draw
from tests.walk.interference.oracle import harms
from tests.walk.interference.stack import LOCAL, Stack

pytestmark = [pytest.mark.lab, pytest.mark.batch(12)]

#: A prune during a backup, SIGKILL during a move, and a deploy during a maintenance.
_IN_CI = (99, 124, 128)


def _cases() -> list[object]:
    first, _, last = os.environ.get("DNET_SEEDS", "0-131").partition("-")
    draws = [draw(seed) for seed in range(int(first), int(last or first) + 1)]
    return [pytest.param(each, id=str(each), marks=[] if each.seed in _IN_CI else [pytest.mark.slow]) for each in draws]


@pytest.fixture(scope="module")
def own_lab() -> Iterator[Lab]:
    with swarm("manager1", *WORKERS) as lab:
        archive = database_images.archive()
        for node in lab.engines:
            engine_api.request(node.socket, "POST", "/images/load?quiet=1", upload=archive)
            node.run("mount", "-t", "tmpfs", "tmpfs", LOCAL)
            node.add_systemctl()
        lab.allow_reboots()
        # A restart of the engine can break an overlay, and `maintain` would then fail in a later case.
        lab.manager.api("DELETE", "/networks/ingress")
        yield lab


@pytest.mark.parametrize("drawn", _cases())
def test_no_harm_is_done(own_lab: Lab, tmp_path: Path, drawn: Draw) -> None:
    step, delay = drawn.step, drawn.delay
    for attempt in "abc":
        print(f"{drawn!r}\nthe event is due {delay} s after step {step}")
        # GIVEN a database that is being written to, a web service and a bystander
        stack = Stack(own_lab, drawn, tmp_path / f"s{drawn.seed}{attempt}")
        with stack.deployed():
            # WHEN the event happens during the command, and the operator recovers from any failure
            case = Case(stack, step, delay)
            evidence = case.play()
        # THEN no row is lost, no directory had two servers, only the planned tasks restarted, and all services run
        if found := harms(drawn, evidence):
            pytest.fail("\n".join([*found, repr(drawn), "The plan and all output are printed below."]), pytrace=False)
        if evidence.began_inside or drawn.event == "nothing":
            return
        # The command ended before the moment came, so the case is repeated with an earlier one.
        step, delay = max(1, min(step, case.steps_seen) // 2), delay / 4
    pytest.fail(f"the event never fell inside the command: {drawn!r}")

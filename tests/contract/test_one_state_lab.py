"""On a real swarm: all views and commands agree on the state of generated services, and with Docker."""

from __future__ import annotations

import asyncio
import shlex
import time
from collections import Counter
from collections.abc import Mapping

import pytest

from backends.change.line import parse_line
from backends.change.request import Request
from backends.change.rollouts.rollout import rollout
from backends.change.run import watch
from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.run.following import follow, goals_of
from backends.change.run.journal import ChangeStatus, Journal
from backends.cluster.swarm import SwarmCluster
from backends.model import STACK_LABEL, Kind, Snapshot
from backends.model.api import Interest
from backends.state.alarms import Alarms, advance
from backends.state.evaluation import services_health
from backends.state.findings import findings
from backends.state.slots import Problem
from tests.contract.service_generator import Generated, generate
from tests.contract.test_headless import objects, run
from tests.contract.test_swarm_lab import cluster, until
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tui.views.details.stack.stack import stack_state_line
from tui.views.locations import Location
from tui.views.overview.swarm import stacks_block
from tui.views.render import RenderContext
from tui.views.tables.services import SERVICES
from tui.widgets.frame.tally import Tally

__all__ = ["cluster"]
pytestmark = pytest.mark.lab
_PHASES = {"healthy": {"done", "rolled back"}, "complete": {"done"}, "failing": {"failed", "paused"}}
_KINDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.NETWORK})


def _text(line) -> str:
    return "".join(part[0] for part in line)


def _docker_counts(lab: Lab) -> dict[str, str]:
    rows = lab.manager.docker("service", "ls", "--format={{.Name}} {{.Replicas}}").splitlines()
    return dict(row.split()[:2] for row in rows)


async def _apply(cluster: SwarmCluster, services: Mapping[str, Generated]) -> dict[str, str]:
    """Creates and updates the services as ``do`` does. Returns the unexpected results by service name."""
    changer, ids, wrong = Changer(cluster, Journal(None), "lab"), set(), {}

    async def do(name: str, line: str, *, succeeds: bool) -> None:
        request = parse_line(f"docker service {line}")
        assert isinstance(request, Request), request
        prepared = await changer.prepare(request, expected=())
        assert isinstance(prepared, Prepared), prepared
        outcome = await changer.submit(prepared)
        goals = goals_of(changer, prepared, outcome)
        ids.update(goal.service_id for goal in goals)
        cluster.watch(Interest(_KINDS, frozenset(ids)))
        result = await follow(changer, prepared, outcome, goals, lambda _: None)
        if result.status is not (ChangeStatus.DONE if succeeds else ChangeStatus.FAILING):
            wrong[name] = f"{line}: {result.message}"

    async def apply(name: str, one: Generated) -> None:
        # A task that is going to exit must do so while it is monitored.
        monitor = f"--update-monitor={'1s' if one.update else '1m'} --rollback-monitor=1s"
        flags = f"--name={name} --label={STACK_LABEL}={name} --no-resolve-image {monitor} {one.flags}"
        await do(
            name, f"create {flags} {BOX} sh -c {shlex.quote(one.script)}", succeeds=one.is_fine or bool(one.update)
        )
        if one.update:
            await do(name, f"update --no-resolve-image {one.update} {name}", succeeds=one.is_fine and not one.problem)

    async with asyncio.timeout(150), asyncio.TaskGroup() as group:
        for name, one in services.items():
            group.create_task(apply(name, one))
    return wrong


def _undisturbed(snapshot: Snapshot, services: Mapping[str, Generated]) -> dict[str, Generated]:
    """A busy engine may reject a task that is told to run while it is being prepared, which changes the outcome."""
    ids = {t.service_id for t in snapshot.tasks.values() if t.state == "rejected" and "context canceled" in t.error}
    return {s.name: services[s.name] for s in snapshot.services.values() if s.name in services and s.id not in ids}


def _is_still(snapshot: Snapshot, services: Mapping[str, Generated]) -> bool:
    """Returns whether every replica has got as far as it will."""
    health = services_health(snapshot, time.time())
    return all(
        # A task of a broken update runs for a moment.
        slot.problem or (slot.up and (one.state != "failing" or slot.up.created < service.update.started))
        if one.update
        else slot.completed or (slot.problem and one.problem in (None, slot.problem))
        for service in snapshot.services.values()
        if (one := services.get(service.name))
        for slot in health[service.id].slots
    ) and not any(t.state == "starting" or (t.is_stopping and t.holds_resources) for t in snapshot.tasks.values())


def _check_views(snapshot: Snapshot, services: Mapping[str, Generated], counts: Mapping[str, str]) -> None:
    ctx = RenderContext(snapshot, now := time.time())
    health, cells = services_health(snapshot, now), {column.id: column.cell for column in SERVICES.columns}
    rows = {row.name: row for row in SERVICES.rows(snapshot, Location("services"))}
    attention = {finding.name: finding.state for finding in findings(snapshot, now)}
    alarms = {alarm.name for alarm in advance(Alarms(), snapshot, (), now).listed}
    overview = {text.split()[0]: text for text in map(_text, stacks_block(ctx, 400, len(snapshot.stacks)).rows)}
    for name, one in services.items():
        row = rows[name]
        assert health[row.id].state == one.state, (one, health[row.id].reason)
        assert one.problem in (None, health[row.id].problem), one
        assert _text(cells["replicas"](row, ctx)) == counts[name], one
        assert one.state in _text(cells["state"](row, ctx)), one
        assert one.state in _text(stack_state_line(snapshot.stacks[name], ctx)), one
        assert one.state in overview[name], one
        assert one.state == "complete" or f" {counts[name].split()[0]} " in overview[name], one
        assert (attention.get(name), name in alarms) == ((None, False) if one.is_fine else (one.state, True)), one
        assert rollout(row, snapshot, now).phase in _PHASES.get(one.state, {one.state}), one
    header = Counter({state: count for state, _, count in Tally().count(snapshot, now).services})
    assert header == Counter(h.state for h in health.values() if h.severity not in ("ok", "off"))


def _check_commands(url: str, services: Mapping[str, Generated], counts: Mapping[str, str]) -> None:
    def states(rows) -> dict[str, str]:
        return {row["name"]: row["state"] for row in rows if row.get("name") in services}

    expected = {name: one.state for name, one in services.items()}
    broken = {name: one.state for name, one in services.items() if not one.is_fine}
    table = {row[1]: row[3:] for row in map(str.split, run(url, "services").stdout.decode().splitlines())}
    assert {name: table[name][0] for name in services} == {name: counts[name] for name in services}
    assert all(state in table[name] for name, state in expected.items()), table
    assert states(objects(run(url, "stacks", "--json"))) == expected
    checked = run(url, "check", "--json", "replicas", "updates")
    assert (checked.returncode, states(objects(checked)[0]["problems"])) == (2, broken)
    why = run(url, "why", "--json")
    rolled_back = {name: one.state for name, one in services.items() if one.problem is Problem.ROLLED_BACK}
    assert (why.returncode, states(objects(why))) == (1, broken | rolled_back)
    incidents = [row for row in objects(run(url, "timeline", "--json", "--since=10m")) if row.get("type") == "incident"]
    bad = [(each["name"], row["end"]) for row in incidents if row["severity"] != "change" for each in row["objects"]]
    assert {name for name, _ in bad if name in services} == {*broken, *rolled_back}
    assert {name for name, end in bad if name in services and end is None} <= broken.keys()


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 6))])
async def test_views_and_commands_agree(lab: Lab, cluster: SwarmCluster, seed: int, monkeypatch) -> None:
    monkeypatch.setattr(watch, "_PENDING_TIMEOUT", 3.0)
    generated = generate(seed)
    cluster.watch(Interest(_KINDS))
    await until(lambda: cluster.snapshot.listed.keys() >= _KINDS, "the swarm's objects")
    try:
        wrong = await _apply(cluster, generated)
        await until(lambda: _is_still(cluster.snapshot, _undisturbed(cluster.snapshot, generated)), "the last replicas")
        services = _undisturbed(cluster.snapshot, generated)
        assert len(services) >= len(generated) - 3
        assert not wrong.keys() & services.keys(), wrong
        counts = _docker_counts(lab)
        _check_views(cluster.snapshot, services, counts)
        await asyncio.to_thread(_check_commands, f"unix://{lab.manager.socket}", services, counts)
    finally:
        if created := generated.keys() & _docker_counts(lab).keys():
            lab.manager.docker("service", "rm", *created)

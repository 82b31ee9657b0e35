"""Plans a command, sends it, waits for the lab to settle, and compares."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections import Counter
from dataclasses import replace
from functools import partial

from backends.change.guarding import hooks as guard_hooks
from backends.change.line import parse_line
from backends.change.plan import ConfirmationLevel
from backends.change.request import OWN_PROGRAM, Request
from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.run.journal import Journal
from backends.change.run.outcome import OutcomeState
from backends.change.run.procedure import ProcedureVerb
from backends.change.run.watch import interest_for
from backends.change.verbs import verb_of
from tests.applying import apply
from tests.differential import inventory
from tests.differential.commands import add_database_image
from tests.differential.compare import mismatches, not_sent, rejection_loops, unannounced_guards, warned_of_rejections
from tests.differential.markers import Markers, volume_folder
from tests.lab import lab as labs
from tests.lab.engine_api import EngineError, wait_for
from tests.lab.images import BOX
from tests.lab.spec import LabSpec
from tests.lab.swarm import CONTAINERS, opened

#: Seconds without a change after which the swarm counts as settled; its task reaper runs every 0.25 s.
QUIET = 0.4
#: Seconds after which a difference that remains is a finding.
#: The swarm itself waits a minute for a pending task to stop.
TIMEOUT = 90.0


class Trial:
    def __init__(self, lab, cluster):
        self.lab, self.cluster = lab, cluster
        self.state = inventory.take(lab)
        self.findings = []
        self.sent = Counter()
        """Commands that the engine carried out, by verb."""
        self.refused = []
        """Commands that the plan accepted and the engine did not."""
        self.endless = 0
        """Commands after which the swarm rejected tasks without end; they are not compared."""
        self.halted = 0
        """Commands that stopped at a dependency that failed or did not become ready."""
        self.effects = []
        """The last prediction."""
        self.markers = Markers(partial(volume_folder, lab))
        self._warned = set()

    async def run(self, node, line, *, stdin=b"", restores=None):
        """Returns the plan, or ``None`` where there was none. ``restores`` holds the markers of a backup."""
        if line.startswith("!commit"):
            self._commit(node, *line.split()[1].split(":"))
            return None
        command = line if line.startswith(OWN_PROGRAM) else f"docker {line}"
        request = parse_line(command.replace(" --pin-data", ""))
        assert isinstance(request, Request), (line, request)
        request = replace(request, node=node, pin_data=" --pin-data" in command)
        self.markers.write(self.state)
        self.markers.witness(self.state.volumes if isinstance(verb_of(request), ProcedureVerb) else ())
        self.markers.expected |= restores or {}
        changer = await Changer(self.cluster, Journal(None), "lab").for_request(request)
        prepared = await changer.prepare(request, replace(changer.environment, read_input=lambda: stdin), expected=())
        if not isinstance(prepared, Prepared) or (
            prepared.plan.verdict is ConfirmationLevel.REFUSE and not prepared.plan.fatal
        ):
            return None
        effects = [effect for step in prepared.plan.requests for effect in step.get("effects", ())]
        self.effects = effects
        self._warned |= warned_of_rejections(effects)
        if prepared.compiled.procedure is None:
            outcome = await changer.submit(prepared, override=True, on_waiting=self._watch)
            if outcome.state is OutcomeState.DONE:  # as Changer.follow does
                await guard_hooks.after_change(prepared.compiled, prepared.snapshot, self.cluster)
        else:
            outcome = (await apply(changer, prepared, on_accepted=self._watch)).outcome
        self.cluster.watch(CONTAINERS)
        done = outcome.state is OutcomeState.DONE
        if "The remaining services were not changed" in outcome.message:
            self.halted += 1
            done, sent = True, prepared.compiled.writes[: len(outcome.done)]
            self.effects = effects = [
                each
                for step in prepared.plan.steps
                for effect in step.as_json().get("effects", ())
                for each in ([effect] if step in sent or step in prepared.compiled.housekeeping else not_sent(effect))
            ]
        if done:
            self.sent[verb_of(request).name] += 1
        else:
            self.refused.append(f"{node}: {line}: {outcome.message}")
        if done and line.startswith("kill -s TERM"):
            await asyncio.to_thread(self._wait_for_exit, node, line.split()[3])
        quiet = not node or any(effect["kind"] == "task" or effect["action"] == "signal" for effect in effects)
        last = None if line.startswith(("swarm", "node rm")) else self.state
        before = self.state
        problems = await self.settle(effects, done, QUIET if quiet else 0.0, last)
        problems += unannounced_guards(prepared.plan.facts, before, self.state)
        if problems:
            self.findings.append("\n  ".join((f"{node or 'swarm'}: {command}", *problems)))
        return prepared.plan

    def _watch(self, outcome, goals):
        self.cluster.watch(CONTAINERS.merged(interest_for(goals)))

    async def run_there(self, node, line):
        """Runs a command as a user on that machine does: it may be no node of the swarm."""
        async with opened(self.lab, start=self.lab.nodes[node]) as (cluster, _):
            async with asyncio.timeout(90):
                while cluster.snapshot.engine is None:
                    await asyncio.sleep(0.05)
            usual, self.cluster = self.cluster, cluster
            try:
                return await self.run("", line)
            finally:
                self.cluster = usual

    async def settle(self, effects=None, done=True, quiet=QUIET, last=None):
        """Takes the next inventory. A late effect that this one misses is found with the next command."""
        before, deadline, rejected = self.state, time.monotonic() + TIMEOUT, {}
        while True:
            with contextlib.suppress(EngineError):  # an election, or a locked manager
                await self._tasks_at_rest(quiet, min(deadline, time.monotonic() + 10), rejected)
            try:
                self.state = await asyncio.to_thread(inventory.take, self.lab, last)
                if effects is not None and (looping := rejection_loops(self._warned, before, self.state, rejected)):
                    self.endless += 1
                    for id in looping:
                        self.lab.manager.api("DELETE", f"/services/{id}")
                    return await self.settle()
                problems = self.state.unsettled()
                if effects is not None:
                    self.state.emptied = self.markers.emptied()
                    problems += mismatches(effects, before, self.state, complete=done)
                    problems = problems or list(self.markers.mismatches(effects, before, self.state))
            except EngineError as error:
                problems = [str(error)]
            if not problems or time.monotonic() > deadline:
                return problems
            quiet = QUIET
            await asyncio.sleep(0.3)

    async def _tasks_at_rest(self, quiet, deadline, rejected):
        previous = None
        while quiet and time.monotonic() < deadline:
            tasks = await asyncio.to_thread(inventory.at_rest, self.lab, rejected)
            if tasks is not None and tasks == previous:
                return
            previous = tasks
            await asyncio.sleep(quiet if tasks is not None else 0.15)

    def _wait_for_exit(self, name, container):
        """A process takes its time to handle a signal, or misses one that comes right after its start."""
        deadline = time.monotonic() + 10
        with contextlib.suppress(EngineError):  # removed by --rm
            while self.lab.nodes[name].api("GET", f"/containers/{container}/json")["State"]["Running"]:
                if time.monotonic() > deadline:
                    return
                time.sleep(0.1)

    def _commit(self, name, repository, tag):
        node = self.lab.nodes[name]
        id = node.api("POST", "/containers/create", {"Image": BOX, "Labels": {"scratch": str(time.time())}})["Id"]
        node.api("POST", f"/commit?container={id}&repo={repository}&tag={tag}")
        node.api("DELETE", f"/containers/{id}")
        self.state = inventory.take(self.lab)


@contextlib.asynccontextmanager
async def own_lab(name, owner):
    """A trial on a swarm of its own: the commands drain, prune and remove whatever is there."""
    lab = labs.up(LabSpec(name, sample=False), owner=owner)
    try:
        add_database_image(lab)
        for node in lab.engines:  # a node creates it a moment after it has joined
            wait_for(lambda node=node: "docker_gwbridge" in str(node.api("GET", "/networks")), "docker_gwbridge", 60)
        async with opened(lab) as (cluster, _):
            async with asyncio.timeout(90):
                while len(cluster.snapshot.engines) < len(lab.nodes) - 1:
                    await asyncio.sleep(0.05)
            yield Trial(lab, cluster)
    finally:
        lab.down()

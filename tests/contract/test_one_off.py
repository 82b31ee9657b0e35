"""Temporary copies of services on the simulated engine: their spec, plan and journal, and that none is left behind."""

from __future__ import annotations

import asyncio
import contextlib
import json
import signal
import subprocess
import time
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass, replace
from typing import Any

import pytest

from backends.change.plan import ConfirmationLevel
from backends.change.run.changer import Changer
from backends.change.run.journal import Journal
from backends.change.run.one_off import OneOff, plan_one_off
from backends.cluster.combined import EngineCluster
from backends.engine.exec import NoShell
from backends.model import Kind
from backends.model.api import ExecRequest, Interest
from backends.model.service import ONE_OFF_LABEL
from backends.state.findings import findings
from backends.util.errors import BackendError, ReadOnly
from tests.contract.conftest import connectable
from tests.contract.test_headless import DEADLINE, argv, run
from tests.fake import FakeServer, ThreadedFakeServer
from tests.unit.tui.headless.given import given
from tui.config.options import UsageError
from tui.headless.do import confirm
from tui.headless.plan import plan_rows
from tui.headless.settle import RequiredData, settle

_KINDS = frozenset({Kind.NODE, Kind.SERVICE})
#: The node of the engine that the tests connect to.
_HERE = "manager-1"


def copies(server: FakeServer) -> list[Any]:
    return [one["Spec"] for one in server.world.services.values() if ONE_OFF_LABEL in one["Spec"]["Labels"]]


@dataclass
class Bench:
    server: FakeServer
    changer: Changer

    def spec(self, name: str) -> Any:
        return self.server.world.find("service", name)["Spec"]

    async def plan(self, name: str, *command: str) -> OneOff:
        return await plan_one_off(self.changer, self.server.world.find("service", name)["ID"], ExecRequest(command))

    @property
    def journal(self) -> list[tuple[str, str]]:
        return sorted((entry.line.split()[2], entry.outcome) for entry in self.changer.journal.tail())


@contextlib.asynccontextmanager
async def bench() -> AsyncIterator[Bench]:
    async with FakeServer("demo") as server:
        cluster = EngineCluster(connectable(server.socket_path))
        cluster.watch(Interest(kinds=_KINDS))
        await cluster.start()
        try:
            await settle(cluster, RequiredData(_KINDS), DEADLINE)
            yield Bench(server, Changer(cluster, Journal(None)))
        finally:
            await cluster.aclose()


async def test_copy_shares_the_data_but_not_the_traffic() -> None:
    async with bench() as b:
        # GIVEN a stack's database, with a password, a port, labels, an alias and a health check
        original = b.spec("shop_postgres")
        container = original["TaskTemplate"]["ContainerSpec"]
        container |= {"Env": ["DB_PASSWORD=hunter2", "HOME", "WHO={{ .Service.Name }}"], "Hostname": "db"}
        container["Privileges"] = {"NoNewPrivileges": True}
        original["EndpointSpec"]["Ports"] = [{"TargetPort": 5432, "PublishedPort": 5432}]
        before = json.dumps(original)
        # WHEN a copy is planned THEN the plan names the volume and its node, and hides the passwords
        copy = await b.plan("shop_postgres", "psql", "--password", "hunter2")
        text = "\n".join(plan_rows(copy.prepared.plan))
        assert "volume shop_pgdata at /var/lib/postgresql/data, writable" in text
        assert "in use by 1 running task on manager-3" in text
        assert "cannot set" in text
        assert "hunter2" not in text
        # WHEN it is started
        await copy.start(ExecRequest(), lambda _: None)
        (spec,) = copies(b.server)
        task = spec["TaskTemplate"]
        # THEN it has the service's image, data and networks
        for key in ("Image", "Mounts", "Secrets"):
            assert task["ContainerSpec"][key] == container[key]
        assert task["ContainerSpec"]["Env"] == ["DB_PASSWORD=hunter2", "HOME", "WHO=shop_postgres"]
        # AND nothing that attracts traffic, makes it a member of the stack, or keeps it from being scheduled
        assert task["Networks"] == [{"Target": network["Target"]} for network in original["TaskTemplate"]["Networks"]]
        assert spec["Labels"] == {ONE_OFF_LABEL: "shop_postgres", "traefik.enable": "false"}
        assert (spec["EndpointSpec"], task["Resources"]["Reservations"]) == ({"Mode": "dnsrr"}, {})
        assert task["ContainerSpec"]["Healthcheck"] == {"Test": ["NONE"]}
        assert "Hostname" not in task["ContainerSpec"]
        # AND the next plan mentions it, in case it was left behind
        assert f"docker service rm {spec['Name']}" in (await b.plan("shop_postgres")).prepared.plan.all_warnings[-1]
        # WHEN it is removed twice THEN both changes are journaled once, without the passwords
        await copy.remove(DEADLINE)
        await copy.remove(DEADLINE)
        assert (copies(b.server), json.dumps(b.spec("shop_postgres"))) == ([], before)
        assert b.journal == [("create", "done"), ("rm", "done")]
        assert "hunter2" not in repr(b.changer.journal.tail())


@pytest.mark.parametrize("after", ["creating", "starting"])
async def test_cancelled_start_leaves_nothing(after: str) -> None:
    async with bench() as b:
        copy = await b.plan("shop_worker")

        def cancel_twice(text: str) -> None:
            if text.startswith(after):
                asyncio.get_running_loop().call_soon(starting.cancel)
                asyncio.get_running_loop().call_later(0.001, starting.cancel)

        starting = asyncio.create_task(copy.start(ExecRequest(), cancel_twice))
        await asyncio.wait({starting})
        assert starting.cancelled()
        assert (copies(b.server), b.journal) == ([], [("create", "done"), ("rm", "done")])


async def test_copy_that_cannot_be_scheduled_is_removed() -> None:
    async with bench() as b:
        # GIVEN a plan whose node is then drained
        copy = await b.plan("shop_postgres")
        b.server.world.nodes[copy.node_id]["Spec"]["Availability"] = "drain"
        # WHEN it is started THEN the scheduler's reason is reported
        with pytest.raises(BackendError, match="did not start on manager-3: no suitable node"):
            await copy.start(ExecRequest(), lambda _: None)
        assert copies(b.server) == []
        # AND a new plan is refused
        with pytest.raises(BackendError, match="No node can run a copy of shop_postgres"):
            await b.plan("shop_postgres")


async def test_failing_copy_needs_no_attention() -> None:
    async with bench() as b:
        service = b.server.world.find("service", "shop_worker")

        async def is_reported() -> bool:
            b.changer.cluster.watch(Interest(kinds=_KINDS | {Kind.TASK}))
            await settle(b.changer.cluster, RequiredData(frozenset({Kind.TASK})), DEADLINE)
            snapshot = (await b.plan("shop_worker")).prepared.snapshot
            return any(finding.key.id == service["ID"] for finding in findings(snapshot, time.time()))

        assert await is_reported()
        service["Spec"]["Labels"][ONE_OFF_LABEL] = "other"
        service["Version"]["Index"] += 1000
        b.server.world.touch("service", service["ID"])
        assert not await is_reported()


async def test_shell_in_an_image_without_sleep_is_an_error() -> None:
    async with bench() as b:
        b.spec("shop_worker")["TaskTemplate"]["ContainerSpec"]["Image"] = "traefik/whoami:v1"
        b.server.world.touch("service", b.server.world.find("service", "shop_worker")["ID"])
        copy = await b.plan("shop_worker")
        with pytest.raises(NoShell, match="has no `sleep` command"):
            await copy.start(ExecRequest(), lambda _: None)
        assert copies(b.server) == []


async def test_failed_removal_names_the_command() -> None:
    async with bench() as b:
        copy = await b.plan("shop_worker")
        await copy.start(ExecRequest(), lambda _: None)
        await b.server.hang_up()
        with pytest.raises(BackendError, match=f"docker service rm {copies(b.server)[0]['Name']}"):
            await copy.remove()


async def test_guards() -> None:
    async with bench() as b:
        stateless, database = [(await b.plan(name)).prepared.plan for name in ("shop_web", "shop_postgres")]
        assert (stateless.verdict, database.verdict) == (ConfirmationLevel.ASK, ConfirmationLevel.CONFIRM)
        # In production, --yes is not enough for a copy that can write to the service's data.
        assert await confirm(stateless, given("run", yes=True), True)
        assert await confirm(database, given("run", confirm=("shop_postgres",)), True)
        with pytest.raises(UsageError, match="--confirm shop_postgres"):
            await confirm(database, given("run", yes=True), True)
        b.changer = replace(b.changer, readonly=True)
        with pytest.raises(ReadOnly):
            await b.plan("shop_web")


@pytest.fixture(scope="module")
def server() -> Iterator[ThreadedFakeServer]:
    with ThreadedFakeServer("demo") as server:
        yield server


def test_script_needs_consent(server: ThreadedFakeServer) -> None:
    url = f"unix://{server.socket_path}"
    unconfirmed = run(url, "run", "webapp1", "--", "true")
    assert (unconfirmed.returncode, b"use --yes" in unconfirmed.stderr) == (2, True)
    refused = run(url, "run", "--readonly", "--yes", "webapp1", "--", "true")
    assert (refused.returncode, b"read-only" in refused.stderr) == (1, True)


@pytest.mark.parametrize("ending", [signal.SIGHUP, signal.SIGPIPE])
def test_script_removes_its_copy_however_it_ends(server: ThreadedFakeServer, ending: signal.Signals) -> None:
    # GIVEN a shell that reads commands from a pipe
    command = argv(f"unix://{server.socket_path}", "run", "-yi", "--node", _HERE, "observe_node-exporter", "sh")
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as program:
        assert program.stdin is not None
        assert program.stdout is not None
        program.stdin.write(b"echo up\n")
        assert program.stdout.readline() == b"up\n"
        assert len(server.call(copies)) == 1
        # WHEN it gets a signal, or its output is closed THEN the copy is removed
        if ending is signal.SIGPIPE:
            program.stdout.close()
            program.stdin.write(b"echo more\nexit\n")
        else:
            program.send_signal(ending)
        assert (program.wait(DEADLINE), server.call(copies)) == (128 + ending, [])


@pytest.mark.parametrize("is_removed", [True, False])
def test_script_says_if_its_copy_was_removed(server: ThreadedFakeServer, is_removed: bool) -> None:
    url, pipe = f"unix://{server.socket_path}", subprocess.PIPE
    command = argv(url, "run", "-yi", "--node", _HERE, "observe_node-exporter", "sh")
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, bufsize=0) as program:
        program.stdin.write(b"echo up\n")
        assert program.stdout.readline() == b"up\n"
        if is_removed:
            name = server.call(copies)[0]["Name"]
            assert run(url, "do", "--yes", "--", "docker", "service", "rm", name).returncode == 0
        _, errors = program.communicate(b"exit 137\n", DEADLINE)
        assert (program.returncode, b"was removed while" in errors) == (137, is_removed)

"""The join queue against simulated engines: checks, tokens, the journal, and pending joins."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from backends.change.run.journal import Journal
from backends.demo.joining import FakeHostConnector
from backends.model import EMPTY, Kind
from backends.operations.joining.checks import CheckState
from backends.operations.joining.join import STEPS, JoinPhase
from backends.operations.joining.join_queue import JoinCandidate, JoinQueue
from backends.operations.joining.sender import RemoteChangeSender
from backends.util.errors import BackendError, Unreachable
from tests.fake import FakeServer
from tests.unit.backends.cluster.test_on_fake import cluster_on, until
from tui.text.span import joined
from tui.views.details.machines.join_progress import joining_rows
from tui.views.render import RenderContext


@dataclass
class Stage:
    queue: JoinQueue
    server: FakeServer
    journal: Journal
    connector: FakeHostConnector
    statuses: list[str]

    def row(self, id: int) -> JoinCandidate:
        candidate = self.queue.row(id)
        assert candidate is not None
        return candidate

    async def until(self, id: int, *wanted_statuses: str) -> JoinCandidate:
        try:
            await until(lambda: self.row(id).status in wanted_statuses, f"{wanted_statuses}")
        except pytest.fail.Exception as failed:
            raise AssertionError(f"it is {self.row(id)}") from failed
        return self.row(id)

    def hosts(self) -> dict[str, dict[str, Any]]:
        return {node["Description"]["Hostname"]: node for node in self.server.world.nodes.values()}


@contextlib.asynccontextmanager
async def stage(tmp_path: Path, *, readonly: bool = False, scene: str = "demo") -> AsyncIterator[Stage]:
    async with FakeServer(scene) as server, cluster_on(server, Kind.NODE, Kind.SERVICE) as cluster:
        journal = Journal(tmp_path / "journal.jsonl")
        connector = FakeHostConnector(cluster)
        queue = JoinQueue(cluster, connector, RemoteChangeSender(journal, "lab", readonly))
        statuses: list[str] = []
        queue.on_change = lambda: statuses.extend(row.status for row in queue.rows)
        try:
            yield Stage(queue, server, journal, connector, statuses)
        finally:
            await queue.aclose()


def tokens_in(path: Path, server: FakeServer) -> list[str]:
    assert server.world.cluster is not None
    text = path.read_text()
    return [token for token in server.world.cluster["JoinTokens"].values() if token in text]


async def test_machine_is_checked_and_joined(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        # WHEN a machine is added
        id = s.queue.add("root@10.20.1.26")
        row = await s.until(id, "ready")
        # THEN all checks have run
        assert row.name == "worker-6"
        assert {c.id for c in row.checks if c.state is CheckState.OK} >= {
            "ssh",
            "engine",
            "swarm",
            "name",
            "clock",
            "2377/tcp",
        }
        # WHEN it is joined
        s.queue.join(id)
        row = await s.until(id, "joined")
        # THEN it is a node of the swarm, and all steps are done
        assert s.hosts()["worker-6"]["Spec"]["Role"] == "worker"
        assert row.progress is not None
        assert row.progress.done == STEPS
        assert row.progress.message.startswith("worker-6 is ready as a worker, in ")
        # and the journal has the line with its outcome, without the token
        assert [entry.outcome for entry in s.journal.tail()] == ["done"]
        assert "--token '***'" in s.journal.tail()[0].line
        assert s.journal.tail()[0].context == "lab, root@10.20.1.26"
        assert s.journal.path is not None
        assert tokens_in(s.journal.path, s.server) == []
        assert all(token not in repr(row) for token in s.server.world.cluster["JoinTokens"].values())  # type: ignore[index]


async def test_join_during_checks_waits_until_ready(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        id = s.queue.add("worker-7", "manager")
        # WHEN it is joined at once
        s.queue.join(id)
        assert s.row(id).join_when_ready
        # THEN it joins once the checks have passed
        row = await s.until(id, "joined")
        assert s.hosts()["worker-7"]["Spec"]["Role"] == "manager"
        assert row.role == "manager"


async def test_failed_checks_prevent_automatic_join(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        # GIVEN a machine with a duplicate name and blocked UDP, to be joined when ready
        id = s.queue.add("10.20.1.28")
        s.queue.join(id)
        row = await s.until(id, "failed checks")
        # THEN it is not joined, and the failed checks are listed
        assert not row.join_when_ready
        failing = {check.id for check in row.checks if check.state is CheckState.FAIL}
        assert failing == {"name", "7946/udp", "4789/udp"}
        # WHEN the user insists THEN it joins
        s.queue.join(id)
        await s.until(id, "joined")


async def test_pending_join_is_polled_and_can_be_aborted(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        # GIVEN a machine whose join times out
        id = s.queue.add("slow")
        await s.until(id, "ready")
        s.queue.join(id)
        row = await s.until(id, "pending")
        # THEN it is pending, with the engine's error, and the journal records an unknown outcome
        assert row.progress is not None
        assert row.progress.engine_error.startswith("Timeout was reached before node joined.")
        assert "may still join" in row.progress.message
        assert s.journal.tail()[0].outcome == "unknown"
        assert s.queue.pending == (s.row(id),)
        await until(lambda: (p := s.row(id).progress) is not None and p.node_state == "pending", "the state there")
        # and it is not sent again
        s.queue.join(id)
        s.queue.check(id)
        assert s.row(id).status == "pending"
        # WHEN the attempt is aborted
        s.queue.abort(id)
        await s.until(id, "ended")
        assert [entry.line for entry in s.journal.tail()][-1] == "docker swarm leave --force"
        assert not s.queue.pending


async def test_engine_that_gave_up_needs_an_abort(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        id = s.queue.add("slow")
        await s.until(id, "ready")
        s.queue.join(id)
        await s.until(id, "pending")
        # WHEN its engine stops retrying, as it does when no manager responds
        host = next(server.api.host for (name, _), server in s.server.child_servers.items() if name == "slow")
        host.info["Swarm"] = {"NodeID": "", "LocalNodeState": "error", "Error": "context deadline exceeded"}
        row = await s.until(id, "gave up")
        # THEN the engine's error and the next step are shown, and nothing is pending
        assert row.progress is not None
        assert row.progress.engine_error == "context deadline exceeded"
        page = " ".join(joined(joining_rows(row, RenderContext(EMPTY, 0.0), 120)).split())
        assert "its engine has stopped trying" in page
        assert "Engine: context deadline exceeded" in page
        assert "docker swarm leave --force on slow" in page
        assert "joins once the port is open" not in page
        assert not s.queue.pending
        # WHEN the attempt is aborted THEN it ends
        s.queue.abort(id)
        await s.until(id, "ended")


async def test_pending_join_that_succeeds_is_detected(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        id = s.queue.add("slow")
        await s.until(id, "ready")
        s.queue.join(id)
        await s.until(id, "pending")
        # WHEN its engine completes the join in the background
        from backends.demo.swarm.cluster import make_node

        host = next(server.api.host for (name, _), server in s.server.child_servers.items() if name == "slow")
        make_node(s.server.world, host, "worker", "active")
        # THEN the next poll detects it
        await s.until(id, "joined")


async def test_machine_that_cannot_join_shows_reason(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        with pytest.raises(Unreachable):
            s.queue.add("two words here")
        id = s.queue.add("nowhere.example")
        assert s.row(id).text == "nowhere.example"
        # GIVEN a machine that has joined already
        first = s.queue.add("worker-6")
        s.queue.join(first)
        await s.until(first, "joined")
        # WHEN it is checked again THEN it is a node of this swarm
        s.queue.check(first)
        row = await s.until(first, "refused")
        assert next(c.message for c in row.checks if c.id == "swarm") == "It is already a node of this swarm."
        # and it is there once
        assert s.queue.add("worker-6") == first


async def test_invalid_token_is_refused_by_the_engine(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        id = s.queue.add("worker-6")
        await s.until(id, "ready")
        # GIVEN tokens that no engine takes
        assert s.server.world.cluster is not None
        s.server.world.cluster["JoinTokens"] = {"Worker": "nonsense", "Manager": "nonsense"}
        s.queue.join(id)
        row = await s.until(id, "failed")
        assert row.progress is not None
        assert row.progress.phase is JoinPhase.REFUSED
        assert row.progress.message


async def test_a_readonly_session_joins_nothing(tmp_path: Path) -> None:
    async with stage(tmp_path, readonly=True) as s:
        id = s.queue.add("worker-6")
        await s.until(id, "ready")
        s.queue.join(id)
        row = await s.until(id, "failed")
        assert row.progress is not None
        assert row.progress.message == "This session is read-only."
        assert "worker-6" not in s.hosts()


async def test_removed_machine_can_be_added_again(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        id = s.queue.add("worker-6")
        await s.queue.remove(id)
        assert s.queue.rows == ()
        # a name of ssh_config can be added again
        assert s.queue.add(s.queue.known_hosts()[0]) != id


def test_join_command_redacts_the_token() -> None:
    from backends.change.request import redacted_line
    from backends.operations.joining.join import join_request

    request = join_request("10.0.0.1:2377", "SWMTKN-1-secret", "10.0.0.9")
    assert request.options.text("token") == "SWMTKN-1-secret"
    assert redacted_line(request) == "docker swarm join --token '***' --advertise-addr 10.0.0.9 10.0.0.1:2377"


async def test_swarm_without_tokens_is_an_error() -> None:
    from backends.operations.joining.join import _token

    class Engine:
        async def call(self, *_: object, **__: object) -> object:
            return {"ID": "x"}

    fetch_token: Callable[..., Any] = _token
    with pytest.raises(BackendError):
        await fetch_token(Engine(), "worker")

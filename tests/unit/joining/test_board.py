"""Machines looked at and joined, on simulated engines that join for real: tokens, journal, what has no result."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from backends.change.run.journal import Journal
from backends.errors import BackendError, Unreachable
from backends.fake import FakeServer
from backends.fake.joining import FakeHostConnector, demo_host_connector
from backends.joining.checks import CheckState
from backends.joining.join import STEPS, JoinPhase
from backends.joining.join_queue import JoinCandidate, JoinQueue
from backends.joining.sender import RemoteChangeSender
from backends.model import EMPTY, Kind
from tests.unit.cluster.test_on_fake import cluster_on, until
from tui.details.machines.join_progress import joining_rows
from tui.tables.spec import RenderContext
from tui.text.span import joined


@dataclass
class Stage:
    board: JoinQueue
    server: FakeServer
    journal: Journal
    ways: FakeHostConnector
    heard: list[str]

    def row(self, id: int) -> JoinCandidate:
        found = self.board.row(id)
        assert found is not None
        return found

    async def until(self, id: int, *standing: str) -> JoinCandidate:
        try:
            await until(lambda: self.row(id).status in standing, f"{standing}")
        except pytest.fail.Exception as failed:
            raise AssertionError(f"it is {self.row(id)}") from failed
        return self.row(id)

    def hosts(self) -> dict[str, dict[str, Any]]:
        return {node["Description"]["Hostname"]: node for node in self.server.world.nodes.values()}


@contextlib.asynccontextmanager
async def stage(tmp_path: Path, *, readonly: bool = False, scene: str = "demo") -> AsyncIterator[Stage]:
    async with FakeServer(scene) as server, cluster_on(server, Kind.NODE, Kind.SERVICE) as cluster:
        journal = Journal(tmp_path / "journal.jsonl")
        ways = demo_host_connector(cluster)
        board = JoinQueue(cluster, ways, RemoteChangeSender(journal, "lab", readonly))
        heard: list[str] = []
        board.on_change = lambda: heard.extend(row.status for row in board.rows)
        try:
            yield Stage(board, server, journal, ways, heard)
        finally:
            await board.aclose()


def tokens_in(path: Path, server: FakeServer) -> list[str]:
    assert server.world.cluster is not None
    text = path.read_text()
    return [token for token in server.world.cluster["JoinTokens"].values() if token in text]


async def test_a_machine_is_looked_at_joined_and_ready(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        # WHEN a machine is added
        id = s.board.add("root@10.20.1.26")
        row = await s.until(id, "ready")
        # THEN it was asked all there is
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
        s.board.join(id)
        row = await s.until(id, "joined")
        # THEN it is a node of the swarm, all steps behind it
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


async def test_joining_while_it_is_asked_waits_until_it_is_ready(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        id = s.board.add("worker-7", "manager")
        # WHEN it is joined at once
        s.board.join(id)
        assert s.row(id).join_when_ready
        # THEN it joins when all is known
        row = await s.until(id, "joined")
        assert s.hosts()["worker-7"]["Spec"]["Role"] == "manager"
        assert row.role == "manager"


async def test_one_with_something_to_mend_is_not_joined_by_itself(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        # GIVEN a machine that is called as a node and lets no datagrams in, to be joined when ready
        id = s.board.add("10.20.1.28")
        s.board.join(id)
        row = await s.until(id, "mend")
        # THEN it is not joined, and what is to be mended is told
        assert not row.join_when_ready
        failing = {check.id for check in row.checks if check.state is CheckState.FAIL}
        assert failing == {"name", "7946/udp", "4789/udp"}
        # WHEN a person says so nevertheless THEN it is
        s.board.join(id)
        await s.until(id, "joined")


async def test_a_join_without_a_result_is_watched_and_can_be_ended(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        # GIVEN a machine whose join is not answered in time
        id = s.board.add("slow")
        await s.until(id, "ready")
        s.board.join(id)
        row = await s.until(id, "pending")
        # THEN that is an outcome of its own, with the engine's words, in the journal too
        assert row.progress is not None
        assert row.progress.engine_error.startswith("Timeout was reached before node joined.")
        assert "may still join" in row.progress.message
        assert s.journal.tail()[0].outcome == "unknown"
        assert s.board.pending == (s.row(id),)
        await until(lambda: (p := s.row(id).progress) is not None and p.node_state == "pending", "the state there")
        # and it is not sent again
        s.board.join(id)
        s.board.check(id)
        assert s.row(id).status == "pending"
        # WHEN the attempt is ended
        s.board.abort(id)
        await s.until(id, "ended")
        assert [entry.line for entry in s.journal.tail()][-1] == "docker swarm leave --force"
        assert not s.board.pending


async def test_an_engine_that_gave_up_joins_nothing_until_the_attempt_is_ended(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        id = s.board.add("slow")
        await s.until(id, "ready")
        s.board.join(id)
        await s.until(id, "pending")
        # WHEN the engine there ends its tries, as it does when no manager answers
        host = next(server.api.host for (name, _), server in s.server.child_servers.items() if name == "slow")
        host.info["Swarm"] = {"NodeID": "", "LocalNodeState": "error", "Error": "context deadline exceeded"}
        row = await s.until(id, "gave up")
        # THEN that is said in its own words, with the way on, and nothing is waited for
        assert row.progress is not None
        assert row.progress.engine_error == "context deadline exceeded"
        said = " ".join(joined(joining_rows(row, RenderContext(EMPTY, 0.0), 120)).split())
        assert "its engine has given up" in said
        assert "Engine: context deadline exceeded" in said
        assert "docker swarm leave --force on slow" in said
        assert "by itself" not in said
        assert not s.board.pending
        # WHEN the attempt is ended THEN it can join
        s.board.abort(id)
        await s.until(id, "ended")


async def test_a_pending_join_that_happens_after_all_is_seen(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        id = s.board.add("slow")
        await s.until(id, "ready")
        s.board.join(id)
        await s.until(id, "pending")
        # WHEN the engine there has gone on by itself
        from backends.fake.swarm.cluster import make_node

        host = next(server.api.host for (name, _), server in s.server.child_servers.items() if name == "slow")
        make_node(s.server.world, host, "worker", "active")
        # THEN it is seen, within the pace at which it is looked at
        await s.until(id, "joined")


async def test_what_cannot_join_says_why(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        with pytest.raises(Unreachable):
            s.board.add("two words here")
        id = s.board.add("nowhere.example")
        assert s.row(id).text == "nowhere.example"
        # GIVEN a machine that has joined already
        first = s.board.add("worker-6")
        s.board.join(first)
        await s.until(first, "joined")
        # WHEN it is looked at again THEN it is a node of this swarm
        s.board.check(first)
        row = await s.until(first, "refused")
        assert next(c.message for c in row.checks if c.id == "swarm") == "It is already a node of this swarm."
        # and it is there once
        assert s.board.add("worker-6") == first


async def test_a_token_that_ended_is_the_engines_refusal(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        id = s.board.add("worker-6")
        await s.until(id, "ready")
        # GIVEN tokens that no engine takes
        assert s.server.world.cluster is not None
        s.server.world.cluster["JoinTokens"] = {"Worker": "nonsense", "Manager": "nonsense"}
        s.board.join(id)
        row = await s.until(id, "failed")
        assert row.progress is not None
        assert row.progress.phase is JoinPhase.REFUSED
        assert row.progress.message


async def test_a_readonly_session_joins_nothing(tmp_path: Path) -> None:
    async with stage(tmp_path, readonly=True) as s:
        id = s.board.add("worker-6")
        await s.until(id, "ready")
        s.board.join(id)
        row = await s.until(id, "failed")
        assert row.progress is not None
        assert row.progress.message == "This session changes nothing."
        assert "worker-6" not in s.hosts()


async def test_what_is_taken_off_the_list_is_let_go(tmp_path: Path) -> None:
    async with stage(tmp_path) as s:
        id = s.board.add("worker-6")
        await s.board.remove(id)
        assert s.board.rows == ()
        # a name of ssh_config can be added again
        assert s.board.add(s.board.known_hosts()[0]) != id


def test_a_progress_is_told_without_its_token() -> None:
    from backends.change.line import redacted_line
    from backends.joining.join import join_request

    request = join_request("10.0.0.1:2377", "SWMTKN-1-secret", "10.0.0.9")
    assert request.options.text("token") == "SWMTKN-1-secret"
    assert redacted_line(request) == "docker swarm join --token '***' --advertise-addr 10.0.0.9 10.0.0.1:2377"


async def test_nothing_is_told_of_a_swarm_without_tokens() -> None:
    from backends.joining.join import _token

    class Engine:
        async def call(self, *_: object, **__: object) -> object:
            return {"ID": "x"}

    ask: Callable[..., Any] = _token
    with pytest.raises(BackendError):
        await ask(Engine(), "worker")

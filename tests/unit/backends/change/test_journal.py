"""Journal entries: their content, and the secrets that are left out."""

from __future__ import annotations

import contextlib
import json
import multiprocessing
import resource
import stat
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from backends.change.line import parse_line
from backends.change.plan import Plan, plan
from backends.change.request import Request, redacted_line
from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.run.journal import ChangeStatus, Journal, JournalEntry, new_entry
from backends.change.run.journaling import OpenEntry
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.send import send
from backends.change.steps import ApiCall
from backends.model import EngineInfo, Snapshot, SwarmMembership
from backends.model.api import Json
from backends.util.errors import ReadOnly
from backends.util.redaction import HIDDEN, redacted
from tests.unit.backends.change.scripted import NoWait, Scripted
from tests.unit.backends.change.support import StandIn, command_environment
from tests.unit.backends.change.world import world


def test_secrets_are_redacted_in_command_lines() -> None:
    # GIVEN a line full of secrets
    request = parse_line(
        "docker service create --name db -e MYSQL_ROOT_PASSWORD=hunter2 -e API_TOKEN=t0k -e LOG_LEVEL=debug "
        "-e DSN=postgres://u:p4ss@h/db -l ssh_key=abc --secret source=db_pass,target=p --log-opt splunk-token=xyz "
        "--mount 'type=volume,source=v,target=/v,\"volume-opt=o=username=u,password=hush\"' "
        "mysql:8 --password seekrit --port=3306 --admin-token=adm"
    )
    assert isinstance(request, Request)
    # WHEN it is redacted
    line = redacted_line(request)
    # THEN no secret is in it, and the rest is
    for secret in ("hunter2", "t0k", "p4ss", "=abc", "xyz", "hush", "seekrit", "adm "):
        assert secret not in f"{line} "
    for kept in ("LOG_LEVEL=debug", f"MYSQL_ROOT_PASSWORD={HIDDEN}", "source=db_pass,target=p", "--port=3306"):
        assert kept in line


def test_secrets_are_redacted_in_request_bodies() -> None:
    # GIVEN requests with secrets in their bodies
    join = ApiCall("POST", "/swarm/join", {"JoinToken": "SWMTKN-1", "RemoteAddrs": ["a"]})
    data = ApiCall("POST", "/secrets/create", {"Name": "x", "Data": "czNjcmV0"})
    env = ApiCall("POST", "/services/create", {"TaskTemplate": {"ContainerSpec": {"Env": ["DB_PASS=x", "A=1"]}}})
    # THEN what is written has none of them
    assert redacted(join.body) == {"JoinToken": HIDDEN, "RemoteAddrs": ["a"]}
    assert redacted(data.body) == {"Name": "x", "Data": HIDDEN}
    assert "DB_PASS=***" in json.dumps(redacted(env.body))
    # ordinary names are not redacted
    request = parse_line("docker service create -e USER=me --constraint node.labels.key==a nginx")
    assert isinstance(request, Request)
    assert redacted_line(request) == "docker service create --env USER=me --constraint node.labels.key==a nginx"
    # and the join line has none of them either
    request = parse_line("docker swarm join --token SWMTKN-1-aaa mgr:2377")
    assert isinstance(request, Request)
    assert redacted_line(request) == f"docker swarm join --token '{HIDDEN}' mgr:2377"


def test_journal_file_is_private(tmp_path: Path) -> None:
    # GIVEN a file that was readable by all before
    path = tmp_path / "state" / "journal.jsonl"
    path.parent.mkdir()
    path.write_text("")
    path.chmod(0o644)
    journal = Journal(path)
    # WHEN two entries are appended
    for i in range(2):
        journal.append(JournalEntry(float(i), "prod", f"docker service scale web={i}", "done", "Done."))
    # THEN only we may read it, and both are there in order
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert [entry.line for entry in journal.tail()] == ["docker service scale web=0", "docker service scale web=1"]


def test_corrupt_journal_lines_are_skipped(tmp_path: Path) -> None:
    # GIVEN a journal with corrupt lines
    journal = Journal(tmp_path / "journal.jsonl")
    journal.append(JournalEntry(1.0, "a", "docker network rm x", "done"))
    with (tmp_path / "journal.jsonl").open("ab") as file:
        file.write(b'\xff\xfe not json\n{"time": "x"}\n[1]\n')
    journal.append(JournalEntry(2.0, "a", "docker network rm y\nz", "refused", "No."))
    # THEN the valid entries are read, and a line break does not split an entry
    assert [entry.time for entry in journal.tail()] == [1.0, 2.0]
    assert journal.tail(1)[0].line == "docker network rm y\nz"
    assert Journal(tmp_path / "nowhere").tail() == ()


#: Lines of format 1, which has no format and swarm fields.
FORMAT_1 = (
    b'{"time":1797000000.5,"context":"prod","line":"docker service scale web=5","outcome":"sent","detail":"",'
    b'"id":"a1b2c3d4e5f6","what":"service web","seconds":0.0,"told":["Starts 2 more tasks of web, 3 \\u2192 5."],'
    b'"sent":["POST /services/x/update?version=3"],"undo":"docker service scale web=3","lost":""}\n'
    b'{"time":1797000000.5,"context":"prod","line":"docker service scale web=5","outcome":"done",'
    b'"detail":"web scaled from 3 to 5","id":"a1b2c3d4e5f6","what":"service web","seconds":5.2,'
    b'"told":["Starts 2 more tasks of web, 3 \\u2192 5."],"sent":["POST /services/x/update?version=3"],'
    b'"undo":"docker service scale web=3","lost":""}\n'
)


def test_format_1_journal_can_be_read_and_appended(tmp_path: Path) -> None:
    # GIVEN a file of an older version
    path = tmp_path / "journal.jsonl"
    path.write_bytes(FORMAT_1)
    journal = Journal(path)
    # WHEN we write into it
    journal.append(JournalEntry(1.0, "prod", "docker network rm x", "done", id="b", swarm="s1", engine="e1"))
    # THEN the old entries are intact, and the new one records its format
    old, new = journal.tail()
    assert (old.outcome, old.seconds, old.undo) == ("done", 5.2, "docker service scale web=3")
    assert old.told == ("Starts 2 more tasks of web, 3 → 5.",)
    assert path.read_bytes().startswith(FORMAT_1)
    assert json.loads(path.read_bytes().splitlines()[-1])["format"] == 3
    # and only the new one records its swarm
    here, there = _snapshot("s1", "e1"), _snapshot("s2", "e1")
    assert [entry.belongs_to(here) for entry in (old, new)] == [None, True]
    assert [entry.belongs_to(there) for entry in (old, new)] == [None, False]


def _snapshot(swarm: str, engine: str) -> Snapshot:
    return Snapshot(engine=EngineInfo(id=engine, swarm=SwarmMembership(cluster_id=swarm)))


def test_standalone_engine_is_identified_by_engine_id() -> None:
    # GIVEN a change on a plain engine, which became the first manager of a swarm later
    entry = JournalEntry(1.0, "lab", "docker network create x", "done", engine="e1")
    assert entry.belongs_to(_snapshot("", "e1"))
    assert entry.belongs_to(_snapshot("s1", "e1"))
    assert entry.belongs_to(_snapshot("", "e2")) is False
    # THEN an entry for a swarm also belongs to its other managers
    assert JournalEntry(1.0, "lab", "docker service rm x", "done", swarm="s1", engine="e1").belongs_to(
        _snapshot("s1", "e2")
    )


def test_truncated_line_does_not_corrupt_the_next_entry(tmp_path: Path) -> None:
    # GIVEN a writer that was killed in the middle of a line
    path = tmp_path / "journal.jsonl"
    path.write_bytes(FORMAT_1 + b'{"time":17970')
    # WHEN the next entry is appended THEN it and the earlier entry are readable
    journal = Journal(path)
    journal.append(JournalEntry(2.0, "a", "docker network rm y", "done", id="y"))
    assert [entry.id for entry in journal.tail()] == ["a1b2c3d4e5f6", "y"]


def _append_with_size_limit(journal: Journal, path: Path, room: int) -> None:
    """Appends while the file may only grow by ``room`` bytes: a partial write, as on a full disk."""
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (path.stat().st_size + room, hard))
    try:
        journal.append(JournalEntry(2.0, "a", "docker network rm y", "sent", id="y"))
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))


@pytest.mark.parametrize("room", [0, 1, 40])
def test_partial_write_raises_and_is_rolled_back(tmp_path: Path, room: int) -> None:
    path = tmp_path / "journal.jsonl"
    path.write_bytes(FORMAT_1)
    # WHEN the disk gets full in the middle of a line THEN that is an error, and nothing of it is kept
    with pytest.raises(OSError, match="too large"):
        _append_with_size_limit(Journal(path), path, room)
    assert path.read_bytes() == FORMAT_1


def test_full_journal_is_rotated_and_stays_readable(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN files that are full after some lines
    monkeypatch.setattr("backends.change.run.journal._MAX_SIZE", 1000)
    journal = Journal(tmp_path / "journal.jsonl")
    # WHEN more is written
    for i in range(40):
        journal.append(JournalEntry(float(i), "a", f"docker network rm n{i}", "done", id=str(i)))
    # THEN there are several files near the limit, and all entries are listed in order
    files = sorted(tmp_path.glob("journal*.jsonl"))
    assert len(files) > 3
    assert max(file.stat().st_size for file in files) < 1300
    assert [entry.time for entry in journal.tail()] == [float(i) for i in range(40)]
    assert [entry.time for entry in journal.tail(3)] == [37.0, 38.0, 39.0]


def _write_many(path: Path, writer_id: int) -> None:
    journal = Journal(path)
    for i in range(30):
        journal.append(
            JournalEntry(float(i), "a", f"docker network rm {'x' * 50 * writer_id}", "done", id=f"{writer_id}/{i}")
        )


@pytest.mark.filterwarnings("ignore:.*use of fork")  # the children only write the journal
def test_concurrent_writers_lose_no_entries(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a small size limit
    monkeypatch.setattr("backends.change.run.journal._MAX_SIZE", 4000)
    path = tmp_path / "journal.jsonl"
    # WHEN four processes write at once
    fork = multiprocessing.get_context("fork")
    writers = [fork.Process(target=_write_many, args=(path, writer_id)) for writer_id in range(4)]
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join()
    # THEN every entry is there exactly once
    lines = [json.loads(line)["id"] for file in tmp_path.glob("journal*.jsonl") for line in file.open()]
    assert sorted(lines) == sorted(f"{writer_id}/{i}" for writer_id in range(4) for i in range(30))


async def _planned(line: str, engine: StandIn) -> Plan:
    request = parse_line(f"docker {line}")
    assert isinstance(request, Request)
    result = await plan(request, world(), engine, env=command_environment({}))
    assert isinstance(result, Plan)
    return result


async def perform(change_plan: Plan, engine: StandIn, journal: Journal, *, override: bool = False) -> Outcome:
    clock = NoWait()
    cluster: Any = SimpleNamespace(engine=engine, snapshot=world())
    changer = Changer(cluster, journal, "prod", clock=clock, now=clock.time)
    prepared = Prepared(change_plan, world(), new_entry(change_plan.request, "prod", clock.time()))
    return await changer.submit(prepared, override=override)


async def test_applied_change_is_journaled(tmp_path: Path) -> None:
    # WHEN a plan is applied
    engine, journal = Scripted(), Journal(tmp_path / "journal.jsonl")
    outcome = await perform(await _planned("service create --name new -e KEY=hush nginx", engine), engine, journal)
    # THEN the journal has its line, context, time and outcome
    assert outcome.state is OutcomeState.DONE
    (entry,) = journal.tail()
    line = f"docker service create --name new --env 'KEY={HIDDEN}' nginx"
    assert (entry.time, entry.context, entry.line) == (1000.0, "prod", line)
    # the service was accepted; its convergence was not watched
    assert (entry.outcome, entry.detail) == (ChangeStatus.ACCEPTED, "Done.")


async def test_interrupted_change_is_journaled_as_unknown(tmp_path: Path) -> None:
    # GIVEN an engine that reads the journal during the request
    journal, seen = Journal(tmp_path / "journal.jsonl"), list[JournalEntry]()

    def interrupt(_: Scripted, __: Json) -> Json:
        seen.extend(journal.tail())
        raise KeyboardInterrupt

    # WHEN the request is interrupted
    with pytest.raises(KeyboardInterrupt):
        await perform(await _planned("service rm web", Scripted(interrupt)), Scripted(interrupt), journal)
    # THEN the entry was written before the request, and its outcome is unknown
    assert [entry.outcome for entry in seen] == ["sent"]
    assert [(entry.id, entry.outcome) for entry in journal.tail()] == [(seen[0].id, "unknown")]


async def test_refused_plan_is_sent_only_with_override(tmp_path: Path) -> None:
    # WHEN a plan cannot work
    engine, journal = Scripted(), Journal(tmp_path / "journal.jsonl")
    change_plan = await _planned("service create -p 8080:80 nginx", engine)
    outcome = await perform(change_plan, engine, journal)
    # THEN nothing goes out unless it is overridden
    assert outcome.state is OutcomeState.REFUSED
    assert engine.sent == []
    assert journal.tail() == ()
    assert (await perform(change_plan, engine, journal, override=True)).state is OutcomeState.DONE


async def test_read_only_attempt_is_journaled_as_refused(tmp_path: Path) -> None:
    # WHEN a read-only session tries
    engine, journal = Scripted(), Journal(tmp_path / "journal.jsonl")
    change_plan = await _planned("service rm web", engine)
    assert change_plan.compiled is not None
    entry = OpenEntry(journal, new_entry(change_plan.request, "prod", 1.0))
    with pytest.raises(ReadOnly):
        await entry.sending(lambda: send(change_plan.compiled, engine, readonly=True))
    # THEN nothing was sent, and the try is in the journal
    assert engine.sent == []
    assert journal.tail()[0].outcome == "refused"


async def test_unwritable_journal_blocks_the_change(tmp_path: Path) -> None:
    # GIVEN a journal whose directory cannot be created
    (tmp_path / "file").write_text("")
    engine = Scripted()
    journal = Journal(tmp_path / "file" / "x" / "journal.jsonl")
    # WHEN a plan is applied THEN it fails and nothing is sent
    with pytest.raises(OSError, match="Not a directory"):
        await perform(await _planned("service create nginx", engine), engine, journal)
    assert engine.sent == []


@pytest.mark.parametrize("confirmed", [True, False])
async def test_unwritable_journal_can_be_skipped_on_confirmation(tmp_path: Path, confirmed: bool) -> None:
    # GIVEN a journal whose directory cannot be created, and a confirmation callback
    (tmp_path / "file").write_text("")
    prompts = list[str]()

    async def confirm(error: OSError) -> bool:
        prompts.append(str(error.strerror))
        return confirmed

    engine, journal = Scripted({"ID": "abc"}), Journal(tmp_path / "file" / "x" / "journal.jsonl", confirm)
    change_plan = await _planned("service create --name new nginx", engine)
    # WHEN a plan is applied THEN the callback is called once and decides
    with contextlib.nullcontext() if confirmed else pytest.raises(OSError, match="Not a directory"):
        assert (await perform(change_plan, engine, journal)).state is OutcomeState.DONE
    assert (len(engine.sent), prompts) == (int(confirmed), ["Not a directory"])


def test_in_memory_journal_keeps_the_last_outcome() -> None:
    # GIVEN the demo's journal
    journal = Journal(None)
    entry = JournalEntry(1.0, "demo", "docker network rm x", ChangeStatus.SENT, id="a")
    # WHEN a change ends
    journal.append(entry)
    journal.append(entry.ended(ChangeStatus.DONE, "x removed", 0.3))
    # THEN its last outcome counts
    assert [(e.outcome, e.detail, e.seconds) for e in journal.tail()] == [("done", "x removed", 0.3)]
    assert journal.path is None

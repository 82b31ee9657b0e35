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

from backends.api import Json
from backends.change.cli.secrets import HIDDEN, redacted_body
from backends.change.line import parse_line, redacted_line
from backends.change.plan import Plan, plan
from backends.change.request import Request
from backends.change.run.changer import Changer, Prepared
from backends.change.run.journal import Ending, Journal, JournalEntry, new_entry
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.send import send
from backends.change.steps import ApiCall
from backends.errors import ReadOnly
from backends.model import EngineInfo, Snapshot, SwarmMembership
from tests.unit.change.scripted import NoWait, Scripted
from tests.unit.change.support import StandIn, surroundings
from tests.unit.change.world import world


def test_secrets_are_left_out_of_a_line() -> None:
    # GIVEN a line full of secrets
    request = parse_line(
        "docker service create --name db -e MYSQL_ROOT_PASSWORD=hunter2 -e API_TOKEN=t0k -e LOG_LEVEL=debug "
        "-e DSN=postgres://u:p4ss@h/db -l ssh_key=abc --secret source=db_pass,target=p --log-opt splunk-token=xyz "
        "--mount 'type=volume,source=v,target=/v,\"volume-opt=o=username=u,password=hush\"' "
        "mysql:8 --password seekrit --port=3306 --admin-token=adm"
    )
    assert isinstance(request, Request)
    # WHEN it is written down
    line = redacted_line(request)
    # THEN no secret is in it, and the rest is
    for secret in ("hunter2", "t0k", "p4ss", "=abc", "xyz", "hush", "seekrit", "adm "):
        assert secret not in f"{line} "
    for kept in ("LOG_LEVEL=debug", f"MYSQL_ROOT_PASSWORD={HIDDEN}", "source=db_pass,target=p", "--port=3306"):
        assert kept in line


def test_tokens_and_data_are_left_out_of_requests() -> None:
    # GIVEN requests with secrets in their bodies
    join = ApiCall("POST", "/swarm/join", {"JoinToken": "SWMTKN-1", "RemoteAddrs": ["a"]})
    data = ApiCall("POST", "/secrets/create", {"Name": "x", "Data": "czNjcmV0"})
    env = ApiCall("POST", "/services/create", {"TaskTemplate": {"ContainerSpec": {"Env": ["DB_PASS=x", "A=1"]}}})
    # THEN what is written has none of them
    assert redacted_body(join.body) == {"JoinToken": HIDDEN, "RemoteAddrs": ["a"]}
    assert redacted_body(data.body) == {"Name": "x", "Data": HIDDEN}
    assert "DB_PASS=***" in json.dumps(redacted_body(env.body))
    # names of the cluster are no secrets
    request = parse_line("docker service create -e USER=me --constraint node.labels.key==a nginx")
    assert isinstance(request, Request)
    assert redacted_line(request) == "docker service create --env USER=me --constraint node.labels.key==a nginx"
    # and the join line has none of them either
    request = parse_line("docker swarm join --token SWMTKN-1-aaa mgr:2377")
    assert isinstance(request, Request)
    assert redacted_line(request) == f"docker swarm join --token '{HIDDEN}' mgr:2377"


def test_the_journal_is_for_our_eyes_only(tmp_path: Path) -> None:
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


def test_a_spoilt_journal_is_read_as_far_as_it_can_be(tmp_path: Path) -> None:
    # GIVEN a journal with lines of anything
    journal = Journal(tmp_path / "journal.jsonl")
    journal.append(JournalEntry(1.0, "a", "docker network rm x", "done"))
    with (tmp_path / "journal.jsonl").open("ab") as file:
        file.write(b'\xff\xfe not json\n{"time": "x"}\n[1]\n')
    journal.append(JournalEntry(2.0, "a", "docker network rm y\nz", "refused", "No."))
    # THEN what can be read is, and a line break does not make two entries of one
    assert [entry.time for entry in journal.tail()] == [1.0, 2.0]
    assert journal.tail(1)[0].line == "docker network rm y\nz"
    assert Journal(tmp_path / "nowhere").tail() == ()


#: A line of format 1, without its format and its swarm.
FORMAT_1 = (
    b'{"time":1797000000.5,"context":"prod","line":"docker service scale web=5","outcome":"sent","detail":"",'
    b'"id":"a1b2c3d4e5f6","what":"service web","seconds":0.0,"told":["Starts 2 more tasks of web, 3 \\u2192 5."],'
    b'"sent":["POST /services/x/update?version=3"],"undo":"docker service scale web=3","lost":""}\n'
    b'{"time":1797000000.5,"context":"prod","line":"docker service scale web=5","outcome":"done",'
    b'"detail":"web scaled from 3 to 5","id":"a1b2c3d4e5f6","what":"service web","seconds":5.2,'
    b'"told":["Starts 2 more tasks of web, 3 \\u2192 5."],"sent":["POST /services/x/update?version=3"],'
    b'"undo":"docker service scale web=3","lost":""}\n'
)


def test_a_journal_of_the_first_format_is_read_whole_and_gone_on_with(tmp_path: Path) -> None:
    # GIVEN a file of an older version
    path = tmp_path / "journal.jsonl"
    path.write_bytes(FORMAT_1)
    journal = Journal(path)
    # WHEN we write into it
    journal.append(JournalEntry(1.0, "prod", "docker network rm x", "done", id="b", swarm="s1", engine="e1"))
    # THEN its entries are there with all that they had, and ours say which format they have
    old, new = journal.tail()
    assert (old.outcome, old.seconds, old.undo) == ("done", 5.2, "docker service scale web=3")
    assert old.told == ("Starts 2 more tasks of web, 3 → 5.",)
    assert path.read_bytes().startswith(FORMAT_1)
    assert json.loads(path.read_bytes().splitlines()[-1])["format"] == 2
    # and where it was is known of ours alone
    here, there = _known("s1", "e1"), _known("s2", "e1")
    assert [one.belongs_to(here) for one in (old, new)] == [None, True]
    assert [one.belongs_to(there) for one in (old, new)] == [None, False]


def _known(swarm: str, engine: str) -> Snapshot:
    return Snapshot(engine=EngineInfo(id=engine, swarm=SwarmMembership(cluster_id=swarm)))


def test_a_plain_engine_is_told_by_its_own_id() -> None:
    # GIVEN a change on a plain engine, which became the first manager of a swarm later
    entry = JournalEntry(1.0, "lab", "docker network create x", "done", engine="e1")
    assert entry.belongs_to(_known("", "e1"))
    assert entry.belongs_to(_known("s1", "e1"))
    assert entry.belongs_to(_known("", "e2")) is False
    # THEN another manager of the same swarm counts as the same place for what was done in that swarm
    assert JournalEntry(1.0, "lab", "docker service rm x", "done", swarm="s1", engine="e1").belongs_to(
        _known("s1", "e2")
    )


def test_half_a_line_takes_no_other_with_it(tmp_path: Path) -> None:
    # GIVEN somebody who was stopped in the middle of a line
    path = tmp_path / "journal.jsonl"
    path.write_bytes(FORMAT_1 + b'{"time":17970')
    # WHEN the next change is written down THEN it is there, and what was before it
    journal = Journal(path)
    journal.append(JournalEntry(2.0, "a", "docker network rm y", "done", id="y"))
    assert [entry.id for entry in journal.tail()] == ["a1b2c3d4e5f6", "y"]


def _line_that_does_not_fit(journal: Journal, path: Path, room: int) -> None:
    """Appends where the file may only grow by ``room`` bytes: the system takes a part, as of a disk that gets full."""
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (path.stat().st_size + room, hard))
    try:
        journal.append(JournalEntry(2.0, "a", "docker network rm y", "sent", id="y"))
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))


@pytest.mark.parametrize("room", [0, 1, 40])
def test_a_line_that_does_not_fit_is_noticed_and_leaves_nothing(tmp_path: Path, room: int) -> None:
    path = tmp_path / "journal.jsonl"
    path.write_bytes(FORMAT_1)
    # WHEN the disk gets full in the middle of a line THEN that is an error, and nothing of it is kept
    with pytest.raises(OSError, match="too large"):
        _line_that_does_not_fit(Journal(path), path, room)
    assert path.read_bytes() == FORMAT_1


def test_a_full_file_is_put_aside_and_stays_readable(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN files that are full after some lines
    monkeypatch.setattr("backends.change.run.journal._MAX_SIZE", 1000)
    journal = Journal(tmp_path / "journal.jsonl")
    # WHEN more is written
    for i in range(40):
        journal.append(JournalEntry(float(i), "a", f"docker network rm n{i}", "done", id=str(i)))
    # THEN there are several files, none much greater, and all changes are in the list in their order
    files = sorted(tmp_path.glob("journal*.jsonl"))
    assert len(files) > 3
    assert max(file.stat().st_size for file in files) < 1300
    assert [entry.time for entry in journal.tail()] == [float(i) for i in range(40)]
    assert [entry.time for entry in journal.tail(3)] == [37.0, 38.0, 39.0]


def _write_many(path: Path, who: int) -> None:
    journal = Journal(path)
    for i in range(30):
        journal.append(JournalEntry(float(i), "a", f"docker network rm {'x' * 50 * who}", "done", id=f"{who}/{i}"))


def test_several_that_write_at_once_lose_no_line(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN files that are full soon
    monkeypatch.setattr("backends.change.run.journal._MAX_SIZE", 4000)
    path = tmp_path / "journal.jsonl"
    # WHEN four processes write at once
    fork = multiprocessing.get_context("fork")
    writers = [fork.Process(target=_write_many, args=(path, who)) for who in range(4)]
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join()
    # THEN each line of each is there, whole, once
    lines = [json.loads(line)["id"] for file in tmp_path.glob("journal*.jsonl") for line in file.open()]
    assert sorted(lines) == sorted(f"{who}/{i}" for who in range(4) for i in range(30))


async def _planned(line: str, engine: StandIn) -> Plan:
    request = parse_line(f"docker {line}")
    assert isinstance(request, Request)
    found = await plan(request, world(), engine, env=surroundings({}))
    assert isinstance(found, Plan)
    return found


async def perform(made: Plan, engine: StandIn, journal: Journal, *, override: bool = False) -> Outcome:
    clock = NoWait()
    cluster: Any = SimpleNamespace(engine=engine, snapshot=world())
    changer = Changer(cluster, journal, "prod", clock=clock, now=clock.time)
    prepared = Prepared(made, world(), new_entry(made.request, "prod", clock.time()))
    return await changer.submit(prepared, override=override)


async def test_what_is_done_is_written_down(tmp_path: Path) -> None:
    # WHEN a plan is done
    engine, journal = Scripted(), Journal(tmp_path / "journal.jsonl")
    outcome = await perform(await _planned("service create --name new -e KEY=hush nginx", engine), engine, journal)
    # THEN the journal has its line, context, time and outcome
    assert outcome.state is OutcomeState.DONE
    (entry,) = journal.tail()
    line = f"docker service create --name new --env 'KEY={HIDDEN}' nginx"
    assert (entry.time, entry.context, entry.line) == (1000.0, "prod", line)
    # a new service was taken; nobody has watched here whether it runs
    assert (entry.outcome, entry.detail) == (Ending.ACCEPTED, "Done.")


async def test_a_change_that_killed_us_is_written_down(tmp_path: Path) -> None:
    # GIVEN an engine that sees how the journal stands while it is asked
    journal, seen = Journal(tmp_path / "journal.jsonl"), list[JournalEntry]()

    def answer(_: Scripted, __: Json) -> Json:
        seen.extend(journal.tail())
        raise KeyboardInterrupt

    # WHEN we are stopped in the middle of it
    with pytest.raises(KeyboardInterrupt):
        await perform(await _planned("service rm web", Scripted(answer)), Scripted(answer), journal)
    # THEN it was there before it was sent, and how it ended is not known
    assert [entry.outcome for entry in seen] == ["sent"]
    assert [(entry.id, entry.outcome) for entry in journal.tail()] == [(seen[0].id, "unknown")]


async def test_what_is_refused_before_sending_is_not_sent(tmp_path: Path) -> None:
    # WHEN a plan cannot work
    engine, journal = Scripted(), Journal(tmp_path / "journal.jsonl")
    made = await _planned("service create -p 8080:80 nginx", engine)
    outcome = await perform(made, engine, journal)
    # THEN nothing goes out unless it is overridden
    assert outcome.state is OutcomeState.REFUSED
    assert engine.sent == []
    assert journal.tail() == ()
    assert (await perform(made, engine, journal, override=True)).state is OutcomeState.DONE


async def test_a_read_only_session_is_written_down_as_refused(tmp_path: Path) -> None:
    # WHEN a read-only session tries
    engine, journal = Scripted(), Journal(tmp_path / "journal.jsonl")
    made = await _planned("service rm web", engine)
    assert made.compiled is not None
    with pytest.raises(ReadOnly):
        await send(made.compiled, engine, readonly=True, journal=journal, entry=new_entry(made.request, "prod", 1.0))
    # THEN nothing was sent, and the try is in the journal
    assert engine.sent == []
    assert journal.tail()[0].outcome == "refused"


async def test_what_cannot_be_written_down_is_not_sent(tmp_path: Path) -> None:
    # GIVEN a journal whose folder cannot be made
    (tmp_path / "file").write_text("")
    engine = Scripted()
    journal = Journal(tmp_path / "file" / "x" / "journal.jsonl")
    # WHEN a plan is done, THEN that is an error, and nothing went out
    with pytest.raises(OSError, match="Not a directory"):
        await perform(await _planned("service create nginx", engine), engine, journal)
    assert engine.sent == []


@pytest.mark.parametrize("wanted", [True, False])
async def test_what_cannot_be_written_down_is_sent_where_that_was_answered(tmp_path: Path, wanted: bool) -> None:
    # GIVEN a journal whose folder cannot be made, and somebody who is asked
    (tmp_path / "file").write_text("")
    asked = list[str]()

    async def missing(error: OSError) -> bool:
        asked.append(str(error.strerror))
        return wanted

    engine, journal = Scripted({"ID": "abc"}), Journal(tmp_path / "file" / "x" / "journal.jsonl", missing)
    made = await _planned("service create --name new nginx", engine)
    # WHEN a plan is done THEN the answer decides, and was wanted once
    with contextlib.nullcontext() if wanted else pytest.raises(OSError, match="Not a directory"):
        assert (await perform(made, engine, journal)).state is OutcomeState.DONE
    assert (len(engine.sent), asked) == (int(wanted), ["Not a directory"])


def test_a_journal_in_memory_is_as_good_as_long_as_it_lasts() -> None:
    # GIVEN the demo's journal
    journal = Journal(None)
    entry = JournalEntry(1.0, "demo", "docker network rm x", Ending.SENT, id="a")
    # WHEN a change ends
    journal.append(entry)
    journal.append(entry.ended(Ending.DONE, "x removed", 0.3))
    # THEN its last outcome counts
    assert [(e.outcome, e.detail, e.seconds) for e in journal.tail()] == [("done", "x removed", 0.3)]
    assert journal.path is None

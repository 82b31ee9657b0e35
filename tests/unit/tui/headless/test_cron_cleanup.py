"""A backup or rehearsal first cleans up after killed commands of its own kind, and after no others."""

from __future__ import annotations

from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from backends.util.errors import BackendError
from tests.unit.tui.headless.given import given
from tui.headless import backup

BACKUP = "dnet-tui backup shop shop.tar"
RESTORE = "dnet-tui restore shop.tar"
REHEARSAL = "dnet-tui restore --rehearse shop.tar"


@pytest.fixture
def sent(monkeypatch) -> AsyncMock:
    """Receives the line of each killed command that is undone."""
    records = [Mock(title=line, steps=[SimpleNamespace(line=line)]) for line in (BACKUP, RESTORE, REHEARSAL)]
    monkeypatch.setattr(backup, "folder_of", Mock())
    monkeypatch.setattr(backup, "abandoned", lambda _: (records, []))
    monkeypatch.setattr(backup, "settle", AsyncMock())
    monkeypatch.setattr(backup, "find_unfinished", AsyncMock(return_value=([Mock(record=r) for r in records], [])))
    monkeypatch.setattr(backup.recover, "plan_recovery", AsyncMock(side_effect=lambda _, change, undo: change))
    monkeypatch.setattr(backup.do, "journal_of", Mock())
    monkeypatch.setattr(backup.do, "confirm_and_send", send := AsyncMock())
    monkeypatch.setattr(backup.stack, "run", AsyncMock(return_value=0))
    return send


@pytest.mark.parametrize(
    ("command", "values", "undone"),
    [
        ("backup", {}, [BACKUP]),
        ("restore", {"stack_flags": ("--rehearse",)}, [REHEARSAL]),
        ("restore", {"stack_flags": ("--rehearse",), "plan": True}, []),
        ("restore", {}, []),
    ],
)
async def test_only_the_same_kind_is_undone(command: str, values: dict, undone: list[str], sent: AsyncMock) -> None:
    args = given(command, positionals=("shop.tar",), **values)
    await args.load_runner()(Mock(), args)
    assert [call.args[0].record.title for call in sent.await_args_list] == undone


async def test_a_failed_cleanup_does_not_fail_the_rehearsal(sent: AsyncMock, capsys) -> None:
    sent.side_effect = BackendError("worker1 is down.")
    assert await backup.restore(Mock(), given("restore", positionals=("shop.tar",), stack_flags=("--rehearse",))) == 0
    assert "worker1 is down" in capsys.readouterr().err

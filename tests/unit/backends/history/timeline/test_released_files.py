"""A recording, a journal and stack revisions that 0.16.1 wrote, with the timeline that it built from them."""

import json
import shutil
from pathlib import Path

from backends.change.run.journal import Journal
from backends.history.timeline.folding import fold_timeline
from backends.history.timeline.recorded import read_recorded
from backends.history.timeline.sources import Sources
from backends.history.timeline.spec_changes import _stack_revisions
from tests.unit.backends.history.recording.support import START, reading

FILES = Path(__file__).with_name("released-0.16.1")
END = START + 600


def test_the_timeline_is_the_same(tmp_path: Path) -> None:
    with reading(Path(shutil.copy(FILES / "recording.dnet", tmp_path))) as recording:
        sources = Sources(
            since=START,
            until=END,
            now=END,
            live=False,
            snapshot=recording.state_at(END),
            recorded=read_recorded(recording, START, END),
            journal=Journal(FILES / "journal.jsonl").tail(),
            revisions=_stack_revisions(json.loads((FILES / "revisions.json").read_text()), START),
        )

    assert [
        f"{each.start - START:g} {each.kind} {each.summary} {[seen.source for seen in each.evidence]}"
        for each in fold_timeline(sources).incidents
    ] == (FILES / "timeline.txt").read_text().splitlines()


def test_journal_entries_get_their_fields_and_keep_those_that_the_release_reads(tmp_path: Path) -> None:
    old, new = FILES / "journal.jsonl", tmp_path / "journal.jsonl"
    entries = Journal(old).tail()
    for entry in entries:
        Journal(new).append(entry)

    assert [(each.kind, each.name) for each in entries] == [("relay", "w1 and w2"), ("shell", ""), ("command", "shop")]
    assert Journal(new).tail() == entries
    for before, after in zip(old.read_text().splitlines(), new.read_text().splitlines(), strict=True):
        assert (json.loads(before) | {"format": 3}).items() <= json.loads(after).items()

"""The message about changed owners and modes of replaced files."""

from __future__ import annotations

import tarfile

import pytest

from backends.operations.files.copying import _overwrite_of
from backends.operations.files.folder import Entry
from backends.operations.files.permissions import describe_changes


def test_equal_changes_are_grouped_and_the_rest_counted() -> None:
    new = tarfile.TarInfo()
    old = {"/same": Entry("", 0o100644), "/a": Entry("", 0o600), "/b": Entry("", 0o600), "/unread": None}
    old |= {f"/{uid}": Entry("", 0o644, uid=uid) for uid in (1, 2, 3)}
    assert describe_changes([(path, entry, new) for path, entry in old.items()], True) == (
        "/a and /b now have mode 0644 (was 0600). "
        "/unread now has owner 0:0 and mode 0644 (the old ones could not be read). "
        "/1 now has owner 0:0 (was 1:0). 2 more files now have a different owner or mode."
    )


@pytest.mark.parametrize(("folder_mode", "changes"), [(0o700, True), (0o2700, False)])
def test_question_predicts_the_new_group(tmp_path, monkeypatch, folder_mode, changes) -> None:
    tmp_path.chmod(folder_mode)
    (file := tmp_path / "old").touch()
    monkeypatch.setattr("os.getegid", lambda: 4711)
    monkeypatch.setattr("sys.platform", "linux")
    assert (":4711" in _overwrite_of(file, file.stat().st_mode).permissions) is changes

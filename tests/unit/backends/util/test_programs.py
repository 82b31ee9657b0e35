"""The reason why a program cannot be started is true, whatever else is on the PATH."""

import subprocess

import pytest

from backends.util.programs import why_not_started


@pytest.mark.parametrize("by_path", [False, True])
@pytest.mark.parametrize(
    ("mode", "reason"),
    [(None, "not found"), (0o644, "Permission denied"), (0o755, "its interpreter is missing or not executable")],
)
def test_the_reason_names_the_cause(tmp_path, monkeypatch, by_path, mode, reason):
    # GIVEN a folder that cannot be searched, and perhaps a script with the line endings of Windows
    (tmp_path / "private").mkdir(mode=0)
    monkeypatch.setenv("PATH", f"{tmp_path}/private:{tmp_path}")
    script = tmp_path / "page"
    if mode:
        script.write_bytes(b"#!/bin/sh\r\n")
        script.chmod(mode)
    program = str(script) if by_path else script.name
    with pytest.raises((FileNotFoundError, PermissionError)) as caught:
        subprocess.run([program])
    assert why_not_started(program, caught.value) == reason

"""A new kernel requires a reboot, even if no package says so."""

from __future__ import annotations

import contextlib
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from backends.nodes.host import Host, has_newer_kernel
from backends.nodes.probe.probes import PrivilegeMethod


@pytest.mark.parametrize(
    ("older", "newer"),
    [
        ("6.1.0-9-amd64", "6.1.0-10-amd64"),
        ("6.1.0-40-cloud-amd64", "6.12.9+bpo-cloud-amd64"),
        ("6.12.43+deb13-amd64", "6.12.43+deb13+1-amd64"),
        ("5.15.0-119-generic", "6.8.0-40-generic"),
        ("6.6.51+rpt-rpi-v8", "6.6.62+rpt-rpi-v8"),
        ("5.14.0-362.el9.x86_64", "5.14.0-362.8.1.el9_3.x86_64"),
    ],
)
def test_kernels_are_ordered_by_version(older: str, newer: str) -> None:
    assert has_newer_kernel(older, [newer, older])
    assert not has_newer_kernel(newer, [newer, older])


@pytest.mark.parametrize(
    "name", ["6.1.0-10-rt-amd64", "6.1.0-10-amd64.dpkg-tmp", "0-rescue-9f3c", "linux", "lts", "6.1.0-9-amd64.old"]
)
def test_other_images_do_not_count(name: str) -> None:
    assert not has_newer_kernel("6.1.0-9-amd64", [name])
    assert not has_newer_kernel("unknown", [name])


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
@pytest.mark.parametrize(
    ("release", "booted", "is_required"),
    [("6.1.0-10-amd64", 1, True), ("6.1.0-10-amd64", 2**40, False), ("6.1.0-9-amd64", 1, False), ("", 1, False)],
)
async def test_only_a_kernel_installed_since_the_boot_requires_another(
    tmp_path: Path, release: str, booted: int, is_required: bool
) -> None:
    # GIVEN a host without reboot-required
    (tmp_path / "stat").write_text(f"btime {booted}\n")
    if release:
        (tmp_path / f"vmlinuz-{release}").write_text("kernel")
    places = {"/boot/": f"{tmp_path}/", "/proc/stat": f"{tmp_path}/stat", "/var/run/": f"{tmp_path}/"}
    places |= {"uname -r": "echo 6.1.0-9-amd64", "needs-restarting": "false"}

    def run(script: bytes) -> None:
        for real, fake in places.items():
            script = script.replace(real.encode(), fake.encode())
        shell.read.side_effect = [subprocess.run(["sh"], input=script, capture_output=True, check=False).stdout, b""]

    @contextlib.asynccontextmanager
    async def root_shell(*_: object) -> AsyncIterator[AsyncMock]:
        yield shell

    shell = AsyncMock(write=AsyncMock(side_effect=run))
    # WHEN its facts are read, THEN the kernel decides
    assert (await Host(Mock(root_shell=root_shell), "n", PrivilegeMethod.HELPER).facts()).needs_reboot is is_required

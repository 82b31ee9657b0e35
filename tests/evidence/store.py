"""The recordings in the repository: for each lab test file, compressed JSON that maps its tests to their diagnoses."""

from __future__ import annotations

import lzma
import os
import re
import subprocess
import sys
from functools import cache
from pathlib import Path

import msgspec

from tests.evidence.diagnoses import Diagnosis
from tests.lab.spec import REPOSITORY

_LAB_FILES = (
    "tests/walk/test_fixes_walk.py",
    "tests/walk/test_ipvs_fixes_walk.py",
    "tests/walk/test_packet_faults_walk.py",
    "tests/walk/test_url_walk.py",
    "tests/walk/test_url_proxies_walk.py",
    "tests/walk/test_why_walk.py",
    "tests/contract/test_firewall_fixes_lab.py",
    "tests/contract/test_firewall_kernel_lab.py",
)
FAMILIES = tuple(Path(name).stem for name in _LAB_FILES)
#: The recordings of real server software, which no lab test of the repository sets up.
REAL_SOFTWARE = "real_software"


class _File(msgspec.Struct, tag_field="version", tag=1):
    tests: dict[str, msgspec.Raw]


def anonymous(text: str) -> str:
    """Removes what the lab's nodes know of their machine: its kernel, and where the proxies' programs are."""
    text = text.replace(os.uname().release, "6.1.0")
    return re.sub(r'(?<=")/[^"\s]+/(traefik|caddy|haproxy)(?=")', r"/usr/bin/\1", text)


def _path(family: str) -> Path:
    return Path(__file__).with_name("data") / f"{family.removeprefix('test_')}.json.xz"


@cache
def load(family: str) -> dict[str, msgspec.Raw]:
    path = _path(family)
    return msgspec.json.decode(lzma.decompress(path.read_bytes()), type=_File).tests if path.exists() else {}


def save(family: str, tests: dict[str, msgspec.Raw]) -> None:
    _path(family).write_bytes(lzma.compress(msgspec.json.encode(_File(dict(sorted(tests.items()))))))


def decoded(test: msgspec.Raw) -> list[Diagnosis]:
    return msgspec.json.decode(test, type=list[Diagnosis])


def diagnoses(family: str, name: str) -> list[Diagnosis]:
    return decoded(load(family)[name])


def lab_tests() -> set[tuple[str, str]]:
    """Returns the family and name of each lab test that is to be recorded."""
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-p", "no:cacheprovider", *_LAB_FILES]
    listing = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True)
    assert listing.returncode == 0, listing.stdout + listing.stderr
    return set(re.findall(r"(?m)^tests/\w+/(\w+)\.py::(.+)$", listing.stdout))

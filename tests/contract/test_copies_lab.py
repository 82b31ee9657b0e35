"""Copies on old and current engines: compared with ``docker cp``, and in cases that could destroy data."""

from __future__ import annotations

import asyncio
import contextlib
import os
import subprocess
import tempfile
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from backends.cluster.combined import EngineCluster
from backends.model import Container, Kind
from backends.model.api import Interest
from backends.operations.files.copying import copy_in
from backends.operations.files.editing import read_content, read_for_editing, write_content
from backends.operations.files.folder import list_folder
from backends.operations.files.tree import CopyProgress
from backends.operations.files.writing import Overwrite
from backends.util.errors import BackendError, Conflict
from tests.contract.conftest import connectable
from tests.lab.images import BOX, DISTROLESS
from tests.lab.lab import Lab
from tests.lab.node import CommandError, LabNode
from tests.unit.tui.headless.given import given
from tui.config.options import UsageError
from tui.headless import cp
from tui.headless.settle import ConnectedCluster

pytestmark = pytest.mark.lab
#: All containers share a 2 MB volume at /data. ``box`` holds the files to compare, and is used to inspect results.
_CONTAINERS = {
    "box": ("run", "-d", "--tmpfs=/mem", "-v", "copy-inner:/data/site/inner"),
    "hardened": ("run", "-d", "--cap-drop=ALL", "--user=1000:1001", "--tmpfs=/mem:uid=1000,mode=700"),
    "bare": ("run", "-d", "--tmpfs=/mem"),
    "stopped": ("create",),
}
_SOURCES = (
    "mkdir -p dir/sub; echo a >dir/a; echo b >dir/sub/b; ln dir/a dir/hard; ln -s a dir/soft; echo f >file; "
    "chmod 640 file; chmod 750 dir/sub; chown 12:13 file; ln -s dir dirlink; ln -s file filelink"
)
_TARGETS = (
    "mkdir -p full/sub empty; echo old >full/a; echo kept >full/sub/kept; echo old >old; "
    "ln -s old oldlink; ln -s empty emptylink; ln -s none dead"
)


@dataclass
class Bench:
    node: LabNode
    cluster: EngineCluster

    def sh(self, script: str, name: str = "box") -> str:
        return self.node.docker("exec", f"copy-{name}", "sh", "-ec", script)

    def container(self, name: str) -> Container:
        return next(c for c in self.cluster.snapshot.containers.values() if c.name == f"copy-{name}")

    async def cp(self, *args: str, yes: bool = False) -> None:
        arguments = given("cp", follow_link="-L" in args, archive="-a" in args, yes=yes, positionals=args[-2:])
        assert await cp.run(ConnectedCluster(self.cluster, "lab", False, demo=True), arguments) == 0


@pytest.fixture(scope="module", params=["manager1", pytest.param("worker1", marks=pytest.mark.slow)])
def node(lab: Lab, request: pytest.FixtureRequest) -> Iterator[LabNode]:
    node = lab.nodes[request.param]
    try:
        node.docker("volume", "create", "-o", "type=tmpfs", "-o", "device=tmpfs", "-o", "o=size=2m", "copy-small")
        for name, args in _CONTAINERS.items():
            image = (DISTROLESS,) if name == "bare" else (BOX, "sleep", "999")
            node.docker(*args, f"--name=copy-{name}", "--network=none", "-v", "copy-small:/data", *image)
        node.docker("exec", "copy-box", "sh", "-c", "echo precious >/data/mounted; chown 1000 /data/mounted")
        bind = "/var/lib/docker/volumes/copy-small/_data/mounted:/etc/app.conf"
        node.docker(
            "run", "-d", "--name=copy-mounted", "--network=none", "--cap-drop=ALL", "-v", bind, BOX, "sleep", "999"
        )
        node.docker(
            "run", "-d", "--name=copy-exporter", "--network=none", "-v", "/var/lib:/host:ro", BOX, "sleep", "999"
        )
        yield node
    finally:
        node.docker("rm", "-f", *(f"copy-{name}" for name in (*_CONTAINERS, "mounted", "exporter")))
        node.docker("volume", "rm", "-f", "copy-small", "copy-inner")


@pytest.fixture
async def bench(node: LabNode) -> AsyncIterator[Bench]:
    cluster = EngineCluster(connectable(str(node.socket)), interest=Interest(kinds=frozenset({Kind.CONTAINER})))
    await cluster.start()
    try:
        async with asyncio.timeout(60):
            while Kind.CONTAINER not in cluster.snapshot.listed:
                await asyncio.sleep(0.01)
        yield Bench(node, cluster)
    finally:
        await cluster.aclose()


def shell(script: str) -> str:
    return subprocess.run(["sh", "-ec", script], capture_output=True, text=True, check=True).stdout


#: Options, source, target.
_CASES = [
    ("", "file", "old"),
    ("", "file", "empty"),
    ("", "file", "new/"),
    ("", "file", "oldlink"),
    ("", "file", "emptylink"),
    ("", "file", "dead"),
    ("", "file/", "new"),
    ("", "dir", "new/"),
    ("", "dir/", "empty"),
    ("", "dir", "old"),
    ("", "dir/.", "new"),
    ("", "dir/.", "full"),
    ("", "dirlink", "empty"),
    ("", "dirlink/", "empty"),
    ("", "dirlink/.", "emptylink"),
    ("-L", "dirlink", "empty"),
    ("-L", "filelink", "empty"),
    ("-a", "file", "new"),
]


@pytest.mark.parametrize("node", ["manager1"], indirect=True)  # the clients decide this, not the engine
@pytest.mark.parametrize("into", [True, False])
async def test_path_semantics_match_docker_cp(bench: Bench, tmp_path: Path, into: bool) -> None:
    local, remote = str(tmp_path), f"/tmp/{into}"
    at_source, at_target = (shell, bench.sh) if into else (bench.sh, shell)
    sources, targets = (local, remote) if into else (remote, local)
    at_source(f"mkdir -p {sources}; cd {sources}; {_SOURCES}")
    at_target(
        f"for n in $(seq 0 {len(_CASES)}); do for who in ours docker; do "
        f"mkdir -p {targets}/$who/$n; cd {targets}/$who/$n; {_TARGETS}; done; done"
    )
    # WHEN both copy each case into a folder of their own
    for number, (option, source, target) in enumerate(_CASES):
        succeeded = {}
        for who in ("docker", "ours"):
            args = [f"{sources}/{source}", f"{targets}/{who}/{number}/{target}"]
            args[into] = f"copy-box:{args[into]}"
            try:
                if who == "ours":
                    await bench.cp(*option.split(), *args)
                else:
                    bench.node.docker("cp", *option.split(), *args)
                succeeded[who] = True
            except BackendError, CommandError:
                succeeded[who] = False
        assert succeeded["ours"] == succeeded["docker"], _CASES[number]
    # THEN names, kinds, modes, links and contents are the same, and the owners of what was copied in
    describe = (
        "find . -type d | sort; find . -type l | sort | xargs stat -c %N; find . -type f | sort | xargs grep .; "
        f"find . -type f | sort | xargs stat -c '%n %a %h'; stat -c %u:%g {len(_CASES) - 1}/new"
    )
    if into:
        describe += "; find . | sort | xargs stat -c '%n %u:%g'"
    ours, dockers = (at_target(f"cd {targets}/{who}; {describe}").splitlines() for who in ("ours", "docker"))
    assert ours == dockers


@pytest.mark.parametrize("name", _CONTAINERS)
async def test_full_disk_keeps_the_old_file_and_cleans_up(bench: Bench, tmp_path: Path, name: str) -> None:
    bench.sh(f"mkdir /data/{name}; cd /data/{name}; echo precious >db; chown -R 1000 .; chmod 700 .")
    state, target = f"cd /data/{name}; ls -A; cat db", f"copy-{name}:/data/{name}/db"
    (tmp_path / "big").write_bytes(b"x" * 3_000_000)
    with pytest.raises(BackendError, match=r"is full\. Nothing was copied\.$"):
        await bench.cp(str(tmp_path / "big"), target)
    assert bench.sh(state) == "db\nprecious\n"
    # WHEN two copies that fit go to the same path at once THEN both succeed, and one of them is there
    for letter in "ab":
        (tmp_path / letter).write_text(letter * 300_000)
    await asyncio.gather(*(bench.cp(str(tmp_path / letter), target) for letter in "ab"))
    assert bench.sh(state) in [f"db\n{letter * 300_000}" for letter in "ab"]
    bench.sh(f"rm -r /data/{name}")


async def test_merge_error_names_the_full_mount(bench: Bench, tmp_path: Path) -> None:
    (tmp_path / "data").mkdir()
    (tmp_path / "data/big").write_bytes(b"x" * 3_000_000)
    (tmp_path / "small").write_text("fits")
    with pytest.raises(BackendError, match=r"^The file system of /data is full"):
        await bench.cp(f"{tmp_path}/.", "copy-box:/")


@pytest.mark.parametrize("name", ["hardened", "stopped"])
async def test_copied_files_keep_their_owner_as_with_docker_cp(bench: Bench, tmp_path: Path, name: str) -> None:
    # GIVEN a private file, folder and link of the container's user, whose folder there has another owner
    shell(f"cd {tmp_path}; mkdir -m 700 dir; cd dir; echo k >key; chmod 600 key; ln -s key link; chown -hR 1000:7 .")
    bench.sh("mkdir /data/ours /data/docker")
    for source in ("dir", "dir/key"):
        await bench.cp(f"{tmp_path}/{source}", f"copy-{name}:/data/ours")
        bench.node.docker("cp", f"{tmp_path}/{source}", f"copy-{name}:/data/docker")
    # THEN owners and modes are those that docker gives, the user can read them, and no staging folder is left
    describe = "find . | sort | xargs stat -c '%n %u:%g %a'"
    ours, dockers = (bench.sh(f"cd /data/{who}; {describe}") for who in ("ours", "docker"))
    assert ours == dockers
    assert bench.sh("cat /data/ours/key /data/ours/dir/link", "hardened") == "k\nk\n"
    bench.sh("rm -r /data/ours /data/docker")


@pytest.mark.parametrize("source", ["/", "/etc/.."])
async def test_the_root_is_copied_as_its_contents(bench: Bench, tmp_path: Path, source: str) -> None:
    await bench.cp(f"copy-bare:{source}", str(tmp_path))
    assert (tmp_path / "etc/hostname").is_file()


@pytest.mark.parametrize("name", ["box", "stopped"])
async def test_changed_owner_or_mode_is_reported(
    bench: Bench, tmp_path: Path, name: str, capsys: pytest.CaptureFixture[str]
) -> None:
    # GIVEN a folder that is large enough to be listed, in which one file differs from its source in owner and mode
    shell(f"cd {tmp_path}; touch $(seq 12); chmod 644 *")
    bench.sh("mkdir /data/modes; cd /data/modes; touch $(seq 12); chmod 644 *; chown 7:8 1; chmod 600 1")
    questions: list[str] = []

    async def confirm(overwrite: Overwrite) -> None:
        questions.extend(overwrite.messages(name)[1:])

    progress = CopyProgress()
    await copy_in(bench.cluster, bench.container(name), f"{tmp_path}/.", "/data/modes", progress, confirm)
    assert questions == ["/data/modes/1 will have owner 0:0 (was 7:8) and mode 0644 (was 0600)."]
    assert progress.warning == questions[0].replace("will have", "now has")
    assert bench.sh("stat -c '%u:%g %a' /data/modes/1; chmod 4755 /data/modes/2") == "0:0 644\n"
    # AND a single file is reported the first time, and not once nothing changes
    for expected in (["dnet-tui: /data/modes/2 now has mode 0644 (was 4755)."], []):
        await bench.cp(str(tmp_path / "2"), f"copy-{name}:/data/modes/2")
        assert capsys.readouterr().err.splitlines()[:-1] == expected
    bench.sh("rm -r /data/modes")


async def test_hardened_container_supports_copies_and_edits(bench: Bench, tmp_path: Path) -> None:
    shell(f"cd {tmp_path}; {_SOURCES}; chmod 555 dir/sub")
    bench.sh("mkdir -m 700 /data/own; chown 1000 /data/own")
    await bench.cp("-a", str(tmp_path / "dir"), "copy-hardened:/data/own")
    container = bench.container("hardened")
    await write_content(
        bench.cluster, container, await read_content(bench.cluster, container, "/data/own/dir/soft"), b"edited\n"
    )
    await bench.cp(str(tmp_path / "file"), "copy-hardened:/etc/hosts")
    shown = bench.sh(
        "cd /data/own; ls -A . dir; stat -c '%u:%g %a' dir/sub dir/a; cat dir/soft /etc/hosts; "
        "ls -A /etc | grep -c part || :",
        "hardened",
    )
    assert " ".join(shown.split()) == ".: dir dir: a hard soft sub 1000:1001 555 1000:1001 644 edited f 0"


async def test_merge_crosses_mounts_and_replaces_only_files(bench: Bench, tmp_path: Path) -> None:
    shell(f"cd {tmp_path}; mkdir inner; for n in $(seq 12) inner/a z; do echo new >$n; done")
    bench.sh("cd /data/site; echo old >1; echo old >inner/a; ln -s 1 z; mkfifo /data/pipe")
    with pytest.raises(Conflict, match="/data/site/z already exists: a link"):
        await bench.cp(f"{tmp_path}/.", "copy-box:/data/site")
    with pytest.raises(Conflict, match="/data/pipe already exists: a device, pipe"):
        await bench.cp(f"{tmp_path}/z", "copy-box:/data/pipe")
    assert bench.sh("cd /data/site; cat 1 inner/a; ls -A; rm z").split() == ["old", "old", "1", "inner", "z"]
    await bench.cp(f"{tmp_path}/.", "copy-box:/data/site")
    assert bench.sh("cd /data/site; cat 1 12 inner/a; find . -name '.?*'").split() == ["new"] * 3


async def test_mounted_file_is_written_in_place_and_restored_on_failure(
    bench: Bench, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "saved").mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "saved"))
    source, target = tmp_path / "new", "copy-mounted:/etc/app.conf"
    source.write_bytes(b"x" * 30_000_000)
    with pytest.raises(UsageError, match=r"can only be written in place.* use --yes"):
        await bench.cp(str(source), target)
    # WHEN the disk runs full THEN the old contents are back
    with pytest.raises(BackendError, match=r"No space left on device\. The old contents .* were written back\.$"):
        await bench.cp(str(source), target, yes=True)
    assert bench.sh("cat /data/mounted") == "precious\n"

    # WHEN it is cancelled after its first bytes THEN too
    async def agree(_: object) -> None:
        pass

    progress = CopyProgress()
    task = asyncio.create_task(
        copy_in(bench.cluster, bench.container("mounted"), str(source), "/etc/app.conf", progress, agree)
    )
    while not progress.done and not task.done():
        await asyncio.sleep(0)
    task.cancel()
    with pytest.raises(asyncio.CancelledError, match="were written back"):
        await task
    assert bench.sh("cat /data/mounted") == "precious\n"
    source.write_text("new\n")
    await bench.cp(str(source), target, yes=True)
    assert bench.sh("cat /data/mounted") == "new\n"
    assert not os.listdir(tmp_path / "saved")


async def test_tmpfs_is_read_by_the_container_or_refused(
    bench: Bench, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    bench.sh("mkdir /mem/sub; echo data >/mem/sub/-a; ln -s sub/-a /mem/link", "hardened")
    await bench.cp("copy-hardened:/mem", str(tmp_path))
    await bench.cp("-L", "copy-hardened:/mem/link", str(tmp_path))
    assert (tmp_path / "mem/sub/-a").read_text() == (tmp_path / "link").read_text() == "data\n"
    # THEN a link into it does not hide that, and its folders are listed
    bench.sh("mkdir /mem/sub; echo data >/mem/sub/a; ln -s /mem /data/via")
    await bench.cp("copy-box:/data/via/sub/a", str(tmp_path))
    assert (tmp_path / "a").read_text() == "data\n"
    container = bench.container("box")
    assert [entry.name for entry in (await list_folder(bench.cluster, container, "/mem/sub")).entries] == ["a"]
    for args in (("copy-bare:/mem", str(tmp_path / "none")), (str(tmp_path / "a"), "copy-box:/data/via/")):
        with pytest.raises(BackendError, match="/mem is kept in memory"):
            await bench.cp(*args)
    with pytest.raises(BackendError, match="/mem is kept in memory"):
        await read_for_editing(bench.cluster, container, "/mem/sub/a")
    with pytest.raises(BackendError, match="/proc is generated by the kernel"):
        await bench.cp("copy-box:/proc/1/status", str(tmp_path))
    # THEN copying a parent directory reports the skipped mount
    await bench.cp("copy-bare:/", str(tmp_path))
    assert "skipped: /mem is a tmpfs or kernel mount" in capsys.readouterr().err


async def test_a_container_that_mounts_the_data_root_gains_no_mounts(bench: Bench, tmp_path: Path) -> None:
    # GIVEN a container like node-exporter
    bench.sh("echo data >/tmp/a", "exporter")
    container, count = bench.container("exporter"), "wc -l /proc/self/mountinfo"
    before = bench.sh(count, "exporter")
    # WHEN its files are read, also past the file browser's own check, THEN its mounts stay the same
    await bench.cp("copy-exporter:/tmp/a", str(tmp_path))
    assert [entry.name for entry in (await list_folder(bench.cluster, container, "/tmp")).entries] == ["a"]
    with contextlib.suppress(BackendError):
        await bench.cluster.engine.path_stat(container.id, "/tmp/a")
    assert ((tmp_path / "a").read_text(), bench.sh(count, "exporter")) == ("data\n", before)


async def test_non_utf8_name_round_trips(bench: Bench, tmp_path: Path) -> None:
    name = os.fsdecode(b"caf\xe9.txt")
    (tmp_path / name).write_text("x")
    await bench.cp(str(tmp_path / name), "copy-box:/tmp")
    await bench.cp(f"copy-box:/tmp/{name}", str(tmp_path / "back"))
    assert (tmp_path / "back").read_text() == "x"


@pytest.fixture(scope="module")
def with_secrets(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> None:
    """Starts ``box`` and ``bare`` (without programs) on every node, each with a secret and two configs."""
    value = tmp_path_factory.mktemp("secret") / "value"
    value.write_text("{{.Service.Name}}\n")
    lab.manager.docker("secret", "create", "copy", str(value))
    lab.manager.docker("config", "create", "copy", str(value))
    lab.manager.docker("config", "create", "--template-driver=golang", "copy-template", str(value))
    files = ("--secret=copy", "--config=src=copy,target=/run/a b", "--config=copy-template")
    options = ("-d", "--no-resolve-image", "--mode=global", "--stop-grace-period=0s", *files)
    lab.manager.docker("service", "create", "--name=box", *options, BOX, "sleep", "999")
    lab.manager.docker("service", "create", "--name=bare", *options, DISTROLESS)


@pytest.mark.usefixtures("with_secrets")
async def test_secrets_and_configs(lab: Lab, bench: Bench, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    # GIVEN a connection to a manager, or only to a worker, which cannot inspect tasks
    value, tasks = "{{.Service.Name}}\n", dict[str, Container]()
    async with asyncio.timeout(120):
        while not tasks.keys() >= {"box", "bare"}:
            await asyncio.sleep(0.05)
            tasks = {c.service_name: c for c in bench.cluster.snapshot.containers.values() if c.state == "running"}
    box, bare = tasks["box"].id, tasks["bare"].id
    # THEN they are copied with their content, alone or in a directory
    await bench.cp(f"{box}:/run/secrets/copy", str(tmp_path))
    await bench.cp(f"{box}:/run", str(tmp_path))
    assert [(tmp_path / name).read_text() for name in ("copy", "run/secrets/copy", "run/a b")] == [value] * 3
    assert not (tmp_path / "run/secrets/copy").stat().st_mode & 0o077
    assert (await read_content(bench.cluster, tasks["box"], "/copy-template")).data == b"box\n"
    # THEN they cannot be written
    for source, target in (("copy", "/run/secrets/copy"), ("copy", "/run/secrets"), ("run/.", "/run")):
        with pytest.raises(BackendError, match="which is read-only"):
            await bench.cp(f"{tmp_path}/{source}", f"{box}:{target}")
    with pytest.raises(BackendError, match="which is read-only"):
        await read_for_editing(bench.cluster, tasks["box"], "/run/a b")
    # THEN without programs, what cannot be read is named
    for path in ("/run/secrets/copy", "/copy-template"):
        with pytest.raises(BackendError, match=r"does not contain|No manager lists"):
            await bench.cp(f"{bare}:{path}", str(tmp_path / "none"))
    await bench.cp(f"{bare}:/run", str(tmp_path / "bare"))
    assert "skipped: /run/secrets" in capsys.readouterr().err
    if bench.node is lab.manager:
        assert (tmp_path / "bare/a b").read_text() == value
        assert not (tmp_path / "bare/secrets/copy").exists()

"""The tarball and the .deb on minimal Debian systems, which have neither Python nor ssh."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.lab.lab import Lab
from tests.lab.spec import REPOSITORY
from tests.package.built import DIST, NAME, debian
from tests.package.steps import shell_on_a_worker
from tests.walk.tmux import Tmux
from tui.config.options import VERSION

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.usefixtures("built")]
#: Runs a command on the manager, chrooted into the root in a separate mount namespace.
_AS_MANAGER = """
set -e
mount --bind "$0" "$0"
for folder in proc sys dev run root/.ssh; do mkdir -p "$0/$folder"; mount --rbind "/$folder" "$0/$folder"; done
cp /etc/hosts "$0/etc/hosts"
exec chroot "$0" env -i HOME=/root TERM=xterm-256color LANG=C.UTF-8 PATH=/usr/sbin:/usr/bin:/sbin:/bin "$@"
"""
_IMPORT_ALL = """
import importlib, pkgutil, backends, tui, asyncssh, avt, bcrypt, docker, tomlkit, yaml
for package in (backends, tui):
    for module in pkgutil.walk_packages(package.__path__, package.__name__ + "."):
        importlib.import_module(module.name)
"""


@pytest.fixture
def unpack(tmp_path: Path) -> Iterator[Callable[[str], Path]]:
    root = tmp_path / "root"

    def extract(suite: str) -> Path:
        root.mkdir()
        subprocess.run(["tar", "-C", root, "-xf", debian(suite)], check=True)
        return root

    yield extract
    subprocess.run(["rm", "-rf", "--one-file-system", root], check=True)


def inside(lab: Lab, root: Path, *args: str) -> list[str]:
    return lab.manager.enter(["unshare", "-m", "sh", "-c", _AS_MANAGER, str(root), *args])


def run(lab: Lab, root: Path, *args: str) -> str:
    done = subprocess.run(inside(lab, root, *args), capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def files(root: Path) -> set[Path]:
    return {path.relative_to(root) for path in root.rglob("*")}


def test_the_tarball_on_debian_11(swarm: Lab, unpack: Callable[[str], Path]) -> None:
    # GIVEN a system without Python, and the tarball unpacked in a path with a space and started through a symlink
    root = unpack("bullseye")
    assert not list(root.glob("usr/bin/python*"))
    shutil.copy(DIST / f"{NAME}.tar.gz", root / "tmp")
    folder = f"/opt/my tools/{NAME}"
    line = f'mkdir "/opt/my tools"; tar -C "/opt/my tools" -xf /tmp/*.gz; ln -s "{folder}/dnet-tui" /usr/bin/'
    run(swarm, root, "sh", "-ec", line)
    unpacked = files(root / "opt")
    # THEN all its modules load there
    run(swarm, root, f"{folder}/python/bin/dnet-tui", "-IBc", _IMPORT_ALL)
    # AND it opens a shell on another node
    with Tmux(inside(swarm, root, "dnet-tui", "-v", "containers")) as app:
        shell_on_a_worker(app, swarm)
        app.keys("C-q")
        assert app.ended() == 0
    # AND it inspects this node's network namespaces with its bundled Python
    assert "127.0.0.11" in run(swarm, root, "dnet-tui", "exec", "--tools", "shop_api", "--", "cat", "/etc/resolv.conf")
    # AND child processes inherit no loader or Python variables
    environment = run(swarm, root, "dnet-tui", "exec", "--nodes", "--node", "manager1", "--", "env")
    assert not re.search(r"^\W*(LD_|PYTHON)", environment, re.MULTILINE)
    assert files(root / "opt") == unpacked


@pytest.mark.parametrize("suite", ["bookworm", "trixie"])
def test_the_deb_leaves_nothing_behind(swarm: Lab, unpack: Callable[[str], Path], suite: str) -> None:
    root = unpack(suite)
    shutil.copy(next(DIST.glob("*.deb")), root / "tmp/new.deb")
    run(swarm, root, "true")
    before = files(root)
    # WHEN it is installed
    run(swarm, root, "dpkg", "-i", "/tmp/new.deb")
    for path in (
        "man/man1/dnet-tui.1.gz",
        "bash-completion/completions/dnet-tui",
        "zsh/vendor-completions/_dnet-tui",
        "fish/vendor_completions.d/dnet-tui.fish",
        "doc/dnet-tui/copyright",
        "doc/dnet-tui/examples/config.toml",
    ):
        assert (root / "usr/share" / path).stat().st_size
    assert [str(path) for path in files(root) ^ before if "dnet-tui-record" in path.name] == [
        "usr/lib/systemd/system/dnet-tui-record@.service"
    ]
    # AND used
    run(swarm, root, "dnet-tui", "snapshot", "/tmp/now.dnet")
    assert (root / "tmp/now.dnet").read_bytes().startswith(b"SQLite")
    (root / "tmp/now.dnet").unlink()
    assert run(swarm, root, "dnet-tui", "--version") == f"dnet-tui {VERSION}\n"
    assert len([*map(json.loads, run(swarm, root, "dnet-tui", "nodes", "--json").splitlines())]) == 3
    with Tmux(inside(swarm, root, "dnet-tui", "-v", "containers")) as app:
        shell_on_a_worker(app, swarm)
    assert run(swarm, root, "dpkg", "--verify", "dnet-tui") == ""
    assert "docker-compose-plugin" in run(swarm, root, "dpkg-query", "-W", "-f=${Suggests}", "dnet-tui")
    # AND removed, THEN only the user's state and dpkg's database are left
    run(swarm, root, "dpkg", "-r", "dnet-tui")
    assert [path for path in files(root) ^ before if not str(path).startswith(("root/.local", "var/lib/dpkg"))] == []


def test_all_bundled_parts_have_their_licence() -> None:
    text = (DIST / NAME / "share/doc/dnet-tui/licenses.txt").read_text()
    parts = {name.lower().replace("_", "-") for name in re.findall(r"^={79}\n(\S+?)-\d", text, re.MULTILINE)}
    locked = set(re.findall(r"^([\w-]+)==", (REPOSITORY / "requirements.txt").read_text(), re.MULTILINE))
    libraries = {"openssl", "libsqlite", "libzlib", "libffi", "libexpat", "libmpdec"}
    assert parts == locked - {"pywin32"} | {"python", *libraries}
    assert "pyavt" in parts
    assert re.search(r"^Contains avt \S+ Apache-2.0$", text, re.MULTILINE)


def test_build_contains_no_checkout_paths() -> None:
    assert subprocess.run(["grep", "-rlF", str(REPOSITORY), DIST / NAME], capture_output=True).stdout == b""


def test_openssl_reads_no_configuration_that_a_user_could_create() -> None:
    code = "import ssl; print(ssl.get_default_verify_paths().openssl_capath)"
    folder = subprocess.check_output([DIST / NAME / "python/bin/dnet-tui", "-IBc", code], text=True)
    assert folder.startswith("/usr/lib/dnet-tui/")

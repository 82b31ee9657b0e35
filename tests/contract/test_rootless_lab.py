"""The helper container on a real rootless engine."""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import sys
from collections.abc import Iterator

import pytest

from tests.lab import engines, images
from tests.lab import lab as labs
from tests.lab.fixtures import require_lab
from tests.lab.node import LabNode
from tests.lab.spec import REPOSITORY, LabSpec, NodeSpec, NodeUser

pytestmark = pytest.mark.lab
HOST = "unix:///run/ops/docker.sock"


@pytest.fixture(scope="module")
def node() -> Iterator[LabNode]:
    """A node whose only engine belongs to ``ops``, with a client and a server in one network."""
    require_lab()
    spec = NodeSpec("one", role="none", engine=False, ssh=False, users=(NodeUser("ops", docker=False),))
    lab = labs.up(LabSpec(f"rootless-{os.getpid()}", (spec,), swarm=False, sample=False), owner=os.getpid())
    launcher = engines.cache_folder() / "current/usr/share/docker.io/contrib/dockerd-rootless.sh"
    as_ops = "setpriv --reuid ops --regid ops --clear-groups env -C / HOME=/home/ops XDG_RUNTIME_DIR=/run/ops"
    # All mounts are the node's own. The tun device has the mode that udev would give it.
    script = f"""
        echo ops:200000:65536 | tee /etc/subuid >/etc/subgid
        install -d -o ops -m 755 /run/ops
        mount -t tmpfs -o uid=$(id -u ops) none /home/ops
        mount -t tmpfs none /dev/net
        mknod -m 666 /dev/net/tun c 10 200
        export PATH={shlex.quote(engines.search_path("current"))} DOCKER_HOST={HOST}
        setsid {as_ops} {launcher} </dev/null >/run/dockerd.log 2>&1 &
        until docker info >/dev/null 2>&1; do kill -0 $! || {{ tail /run/dockerd.log >&2; exit 1; }}; sleep 0.1; done
        chmod 666 /run/ops/docker.sock
        docker load -q -i {shlex.quote(str(images.archive()))}
        docker network create back
        docker run -d --name client --network back {images.DISTROLESS}
        docker run -d --name server --network back {images.BOX} httpd -f -p 80
    """
    try:
        lab.nodes["one"].run("sh", "-e", stdin=script)
        yield lab.nodes["one"]
    finally:
        lab.down()


def dnet_tui(node: LabNode, command: str, *args: str) -> subprocess.CompletedProcess[str]:
    """Runs with another user ID than root's, since root would enter the networks without a helper."""
    line = [
        "unshare",
        "--map-user=6000",
        sys.executable,
        "-m",
        "tui.app.cli",
        "-H",
        HOST,
        command,
        "--allow-helper",
        *args,
    ]
    return subprocess.run(node.enter(line, cwd=REPOSITORY), capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize(("port", "code", "cause"), [(80, 0, None), (81, 1, "wrong-port")])
def test_trace_enters_the_containers(node: LabNode, port: int, code: int, cause: str | None) -> None:
    result = dnet_tui(node, "trace", "--json", "client", f"server:{port}")
    assert (result.returncode, json.loads(result.stdout)["cause"] or None) == (code, cause), result.stderr


def test_host_tools_run_with_a_read_only_file_system(node: LabNode) -> None:
    result = dnet_tui(node, "exec", "--tools", "client", "--", "sh", "-c", "ip -br a; touch /node/home/ops/file")
    assert "eth0" in result.stdout
    assert "Read-only file system" in result.stdout + result.stderr
    assert node.run("docker", "-H", HOST, "ps", "-aq", "--filter", "label=dnet-tui.helper") == ""

"""Reading the open ports of containers."""

from __future__ import annotations

import subprocess
from types import SimpleNamespace

from backends.nodes.listeners import open_ports

_HEADER = "  sl  local_address rem_address   st\n"


def nodes_that(respond):
    async def run(node_id, command, *, limit):
        return SimpleNamespace(stdout=respond(command))

    return SimpleNamespace(run=run)


async def test_only_ports_that_others_can_reach_are_open():
    sockets = {
        "TCP": "00000000:0050 00000000:0000 0A",
        "TCP on a high port": "00000000:C350 00000000:0000 0A",
        "UDP": f"{'0' * 32}:1FBD {'0' * 32}:0000 07",
        "a UDP client": "00000000:C351 00000000:0000 07",
        "a connection": "0200000A:0051 0300000A:C352 01",
        "loopback": "0100007F:0052 00000000:0000 0A",
        "Docker's DNS server": "0B00007F:0053 00000000:0000 07",
    }
    table = "".join(f"   0: {row} 00000000:00000000\n" for row in sockets.values())
    output = f"container server\n{_HEADER}{table}container cron\n{_HEADER}container unreadable\n"
    found = await open_ports(nodes_that(lambda _: output.encode()), "node", {}, limit=1)
    assert found == {"server": (80, 8125, 50000), "cron": ()}


async def test_only_the_own_sockets_of_a_container_are_read(tmp_path):
    # GIVEN a /proc with a container, another on the host's network, and a PID that has been reused
    for pid, cgroup in {1: "init", 2: "own", 3: "host", 4: "sshd"}.items():
        (tmp_path / f"{pid}/net").mkdir(parents=True)
        (tmp_path / f"{pid}/cgroup").write_text(f"0::/system.slice/docker-{cgroup}.scope\n")
        if cgroup == "host":
            (tmp_path / f"{pid}/net/tcp").hardlink_to(tmp_path / "1/net/tcp")
        else:
            (tmp_path / f"{pid}/net/tcp").write_text(f"{_HEADER}   0: 00000000:0050 00000000:0000 0A 0\n")

    def run(command):
        return subprocess.run(command.replace("/proc/", f"{tmp_path}/"), shell=True, capture_output=True).stdout

    # WHEN their ports are read THEN only the first has a result
    assert await open_ports(nodes_that(run), "node", {"own": 2, "host": 3, "gone": 4}, limit=1) == {"own": (80,)}

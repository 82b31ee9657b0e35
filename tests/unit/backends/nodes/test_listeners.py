"""Reading the open ports of containers."""

from __future__ import annotations

import os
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


async def test_a_process_on_the_network_of_the_host_is_not_read():
    # GIVEN this process, with text from its cgroup in place of a container ID
    nodes = nodes_that(lambda command: subprocess.run(command, shell=True, capture_output=True).stdout)
    assert await open_ports(nodes, "node", {":": os.getpid()}, limit=1) == {}

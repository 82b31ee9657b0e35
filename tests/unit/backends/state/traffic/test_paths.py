"""Both ends of a connection are found and named on every path that a connection can take."""

from __future__ import annotations

import pytest

from tests.unit.backends.state.traffic.swarm import NOW, flow_lines, read, swarm

#: Name of the path, sockets, and the flow that they are.
PATHS = {
    "a task's own address": (
        """
        one web.1 0601000A:D10A 0901000A:0050 01
        two rr.1 0000000000000000FFFF00000901000A:0050 0000000000000000FFFF00000601000A:D10A 01
        """,
        "web > rr:80 task back 1/1",
    ),
    "the server closed first": (
        "two rr.1 0000000000000000FFFF00000901000A:0050 0000000000000000FFFF00000601000A:E5A8 06",
        "web > rr:80 task back 0/1",
    ),
    "a virtual IP": (
        """
        one web.1 0601000A:9026 0201000A:0050 01
        two db.1 0000000000000000FFFF00000301000A:0050 0000000000000000FFFF00000701000A:9026 01
        """,
        "web > db:80 vip back 1/1",
    ),
    "a virtual IP, and the caller closed first": (
        "one web.1 0601000A:9026 0201000A:0050 06",
        "web > db:80 vip back 0/1",
    ),
    "the mesh, from a container": (
        """
        two rr.1 030012AC:ED36 0C8812C6:1F90 01
        one web.1 0000000000000000FFFF00000600000A:0050 0000000000000000FFFF00000300000A:ED36 01
        """,
        "rr > web:80 mesh ingress 1/1",
    ),
    "the mesh, from outside": (
        "one web.1 0000000000000000FFFF00000600000A:0050 0000000000000000FFFF00000300000A:C56C 01",
        "outside > web:80 mesh ingress 1/1",
    ),
    "a port in host mode, from another node": (
        """
        one web.1 030012AC:9E00 0D8812C6:1F9A 01
        two hosted.1 0000000000000000FFFF0000020011AC:0050 0000000000000000FFFF00000C8812C6:9E00 01
        """,
        "web > hosted:80 host bridge 1/1",
    ),
    "a port in host mode, from outside": (
        "two hosted.1 0000000000000000FFFF0000020011AC:0050 0000000000000000FFFF0000018812C6:AFD2 06",
        "198.18.136.1 > hosted:80 host bridge 0/1",
    ),
    "docker-proxy, whose source port differs": (
        """
        one other 030011AC:C7E4 0C8812C6:1F86 01
        one - 0C8812C6:1F86 030011AC:C7E4 01
        one - 010011AC:9096 020011AC:0050 01
        one plain 0000000000000000FFFF0000020011AC:0050 0000000000000000FFFF0000010011AC:9096 01
        """,
        "other > plain:80 host bridge 1/1",
    ),
    "docker-proxy, and the server closed first": (
        """
        one - 0C8812C6:1F86 030011AC:C7EA 06
        one plain 0000000000000000FFFF0000020011AC:0050 0000000000000000FFFF0000010011AC:9096 06
        """,
        "other > plain:80 host bridge 0/1",
    ),
    "docker-proxy, from the node itself": (
        """
        one - 0100007F:1F86 0100007F:834C 06
        one plain 0000000000000000FFFF0000020011AC:0050 0000000000000000FFFF0000010011AC:AC54 06
        """,
        "one > plain:80 host bridge 0/1",
    ),
    "a bridge": (
        """
        one other 030011AC:B86A 020011AC:0050 01
        one plain 0000000000000000FFFF0000020011AC:0050 0000000000000000FFFF0000030011AC:B86A 01
        """,
        "other > plain:80 bridge bridge 1/1",
    ),
    "outwards": (
        "one web.1 030012AC:9E00 4D7100CB:01BB 01",
        "web > 203.0.113.77:443 bridge docker_gwbridge 1/1",
    ),
}


@pytest.mark.parametrize("path", PATHS)
def test_a_path_is_one_flow(path: str) -> None:
    rows, flow = PATHS[path]
    assert flow_lines(read(rows).traffic(swarm(), NOW)) == {flow}

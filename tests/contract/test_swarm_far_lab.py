"""A swarm seen from an outside machine; its nodes use every SSH access method, or are unreachable."""

from __future__ import annotations

from pathlib import Path

import pytest

from backends.cluster.swarm import SwarmCluster
from backends.model import LinkState
from backends.nodes.ssh.config import SshConfig
from backends.nodes.ssh.resolve import TargetResolver
from backends.util.errors import HostKeyChanged
from tests.contract.test_swarm_lab import id_of, live, names_on, until
from tests.lab.lab import Lab
from tests.lab.swarm import far_lab, opened

__all__ = ["far_lab"]
pytestmark = pytest.mark.lab


def settled(cluster: SwarmCluster) -> bool:
    """Returns whether the connection attempt to every node has finished."""
    s = cluster.snapshot
    others = s.nodes.keys() - {s.node_id}
    return bool(others) and all(i in s.links and s.links[i].state is not LinkState.CONNECTING for i in others)


async def test_every_node_is_reached_from_a_laptop(far_lab: Lab) -> None:
    url = f"ssh://root@{far_lab.manager.address}"
    async with opened(far_lab, start=far_lab.nodes["laptop"], url=url, sudo=True) as (cluster, machines):
        await until(lambda: settled(cluster), "all nodes")
        s = cluster.snapshot
        # THEN the node of the endpoint is this engine, and is not reached a second time
        assert s.node_id == id_of(s, "manager1")
        assert s.node_id not in s.links
        addresses = [target.host for target in machines.pool._links if not target.jump]
        assert addresses.count(far_lab.manager.address) == 1
        # THEN each of the others reports its access method
        reached = {name: cluster.access_status(id_of(s, name)) for name in ("worker1", "nostream", "sudoer")}
        assert {name: reach.access_method for name, reach in reached.items() if reach} == {
            "worker1": "ssh",
            "nostream": "ssh, dial-stdio",
            "sudoer": "ssh, with sudo",
        }
        await until(lambda: all(names_on(cluster, name) for name in (*reached, "manager1")), "containers of each")
        # THEN unreachable nodes report why
        changed = cluster.access_status(id_of(s, "changed"))
        assert changed is not None
        assert isinstance(changed.problem, HostKeyChanged)
        assert s.links[id_of(s, "changed")].state is LinkState.DENIED
        dark = s.links[id_of(s, "dark")]
        assert (dark.state, bool(dark.problem)) == (LinkState.UNREACHABLE, True)


async def test_hidden_node_is_reached_through_the_manager(far_lab: Lab) -> None:
    # GIVEN a laptop whose SSH configuration knows of no jump
    url = f"ssh://root@{far_lab.manager.address}"
    laptop = far_lab.nodes["laptop"]
    async with opened(far_lab, start=laptop, url=url) as (cluster, machines):
        home = laptop.folder / "root/upper"
        machines.resolver = TargetResolver(SshConfig(home=home, file=home / "none", program=""), environ={})
        await until(lambda: live(cluster, "inner"), "the node behind")
        reach = cluster.access_status(id_of(cluster.snapshot, "inner"))
        assert reach is not None
        assert reach.link is not None
        # THEN it is reached through the existing connection to the manager
        assert reach.link.target.via == far_lab.manager.address
        await until(lambda: bool(names_on(cluster, "inner")), "its containers")


async def test_encrypted_key_error_mentions_the_passphrase(far_lab: Lab) -> None:
    # GIVEN a laptop with an encrypted key, and no prompts
    laptop = far_lab.nodes["laptop"]
    key = "/root/.ssh/id_ed25519"
    laptop.run("ssh-keygen", "-q", "-p", "-P", "", "-N", "secret", "-f", key)
    try:
        async with opened(far_lab, start=laptop, url=f"ssh://root@{far_lab.manager.address}") as (cluster, _):
            await until(lambda: cluster.snapshot.link.state is LinkState.DENIED, "the refusal")
            link = cluster.snapshot.link
            assert "passphrase" in f"{link.problem} {link.hint}"
    finally:
        laptop.run("ssh-keygen", "-q", "-p", "-P", "secret", "-N", "", "-f", key)


async def test_hidden_jump_host_is_reached_through_the_manager(far_lab: Lab, tmp_path: Path) -> None:
    # GIVEN a laptop whose configuration reaches a worker by a jump host that lies behind the manager
    laptop, inner = far_lab.nodes["laptop"], far_lab.nodes["inner"].address
    home, worker = laptop.folder / "root/upper", far_lab.nodes["worker1"].address
    config = tmp_path / "config"
    config.write_text(f"Host worker1\n  HostName {worker}\n  ProxyJump root@{inner}\n")
    async with opened(far_lab, start=laptop, url=f"ssh://root@{far_lab.manager.address}") as (cluster, machines):
        machines.resolver = TargetResolver(SshConfig(home=home, file=config, program=""), environ={})
        await until(lambda: live(cluster, "worker1"), "the worker")
        reach = cluster.access_status(id_of(cluster.snapshot, "worker1"))
        assert reach is not None
        assert reach.link is not None
        # THEN the route is manager, jump host, worker
        assert reach.link.target.via == f"{far_lab.manager.address}, {inner}"
        await until(lambda: bool(names_on(cluster, "worker1")), "its containers")

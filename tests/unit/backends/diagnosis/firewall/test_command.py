"""``dnet-tui firewall`` on the demo."""

from __future__ import annotations

import json
import subprocess
import sys


def firewall(*arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "tui.app.cli", "--demo", "firewall", *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=60)


def test_swarm_ports_are_opened_only_to_the_other_nodes() -> None:
    records = [json.loads(line) for line in firewall("--format", "ufw", "--json").stdout.splitlines()]
    commands = {one["node"]: one["commands"] for one in records if "node" in one}
    manager, worker = commands["manager-1"], commands["worker-1"]
    assert "ufw allow from 10.20.1.21 to any port 2377 proto tcp" in manager
    assert "ufw allow from 10.20.0.11 to any port 4789 proto udp" in worker
    assert "ufw allow from 10.20.0.11 to any proto esp" in worker
    assert not [line for line in worker if "2377" in line or "10.20.1.21" in line]
    public = {line.split()[5] for line in worker if " from " not in line}
    assert public
    assert public.isdisjoint({"2377", "7946", "4789"})


def test_an_unknown_format_is_a_usage_error() -> None:
    done = firewall("--format", "pf")
    assert (done.returncode, done.stdout) == (2, "")
    assert "formats are ufw, firewalld, nft, iptables" in done.stderr

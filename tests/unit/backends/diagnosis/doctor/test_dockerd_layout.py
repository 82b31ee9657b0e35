"""Reports and fixes on nodes whose engine has other paths or another systemd unit."""

from __future__ import annotations

from dataclasses import replace

import pytest

from backends.diagnosis.faults import rules
from backends.diagnosis.faults.fix_plan import plan_fix
from backends.diagnosis.faults.view import NetworkState
from backends.model import EngineInfo, Network, Node, Snapshot
from backends.nodes.probe import responses
from backends.nodes.probe.probes import NodeAccess, PrivilegeMethod
from backends.on_node import dockerd


def view(*, ingress: bool = True, **layout) -> NetworkState:
    network = Network(id="net", name="net", driver="overlay", scope="swarm", ingress=ingress)
    snapshot = Snapshot(nodes={"n": Node(id="n", hostname="one", state="ready")}, networks={"net": network})
    state = responses.NodeNetState(dockerd=responses.DockerdLayout(**layout))
    return NetworkState(snapshot, {"n": NodeAccess("n", PrivilegeMethod.ROOT)}, {"n": state})


@pytest.mark.parametrize(
    ("cgroups", "environment", "unit"),
    [
        ("0::/system.slice/snap.docker.dockerd.service\n", "", "snap.docker.dockerd"),
        ("2:cpu:/\n1:name=systemd:/system.slice/system-docker.slice/docker@b.service\n", "", "docker@b"),
        ("0::/system.slice/engine.service\n", "A=b\0SYSTEMD_EXEC_PID=7\0", "engine"),
        ("0::/system.slice/cron.service\n", "SYSTEMD_EXEC_PID=70\0", "docker"),
        ("0::/\n", "", "docker"),
    ],
)
def test_the_unit_is_the_engines_own(cgroups: str, environment: str, unit: str) -> None:
    assert dockerd.unit(7, cgroups, environment) == unit


def test_advice_names_the_snaps_configuration() -> None:
    assert "/etc/docker/" in EngineInfo(id="e", root_dir="/data").live_restore_fix
    assert "snap restart" in EngineInfo(id="e", root_dir="/var/snap/docker/common/var-lib-docker").live_restore_fix


def test_fixes_use_the_nodes_paths_and_unit_and_keep_their_warnings() -> None:
    state = replace(
        view(netns_dir="/run/my engine/netns", unit="engine"),
        hung={"n": "no response"},
        overlays={
            ("n", "net"): responses.Overlay(interfaces=(responses.NetInterface(name="v", kind="vxlan", up=False),))
        },
        balancers={("n", "net"): responses.Balancer(forwards=False, marked=("80/tcp",))},
    )
    fixes = {one.cause.value: plan_fix(one.fix, state.snapshot) for one in rules.faults(state)}
    assert (fixes["engine-hung"].command, fixes["engine-hung"].stops_engine) == ("systemctl restart engine", True)
    assert fixes["interface-down"].command == """nsenter --net="$(ls '/run/my engine/netns'/*-net)" ip link set v up"""
    assert "/run/my engine/netns/ingress_sbox' sysctl" in fixes["vip-forwarding"].command
    assert fixes["vip-forwarding"].effects[0].startswith("Sets a kernel parameter")


@pytest.mark.parametrize(
    ("found", "ingress", "checked"), [(True, True, True), (False, True, False), (False, False, True)]
)
def test_a_node_on_an_overlay_is_unchecked_without_its_namespaces(found: bool, ingress: bool, checked: bool) -> None:
    (access,) = view(has_namespaces=found, ingress=ingress).reported_access()
    assert (access.method is not None) is checked
    assert ("not found in /run/docker/netns" in access.problem) is not checked

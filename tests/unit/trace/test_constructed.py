"""Stand-ins for the lab tests that need IPVS, ebtables-legacy or Caddy. Their evidence is constructed, not observed.

Most start from the recording of another lab test, and change the responses that would differ.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import pytest

from tests.evidence import store
from tests.evidence.diagnoses import Diagnosis
from tests.evidence.replay import Player
from tests.unit.proxy.test_routes import CADDY, causes, service
from tests.walk.packet_faults import M
from tests.walk.test_url_proxies_walk import SITES as CADDY_SITES

Edit = Callable[[Diagnosis], None]
_PACKETS = "test_packet_faults_walk"
#: Recordings, of which the last diagnosis is used.
_HEALTHY = _PACKETS, "test_fault_is_named_and_its_fix_works[vxlan input]"
_DOCTOR = _PACKETS, "test_doctor_finds_nothing_among_the_decoys"
_NO_SNAT = _PACKETS, "test_broken_load_balancer_is_named[no snat]"
_NO_VIRTUAL_IP = _PACKETS, "test_broken_load_balancer_is_named[no virtual ip]"
_RESTART = "systemctl restart docker"


def _responses(diagnosis: Diagnosis, do: str, at: str = "") -> Iterator[dict[str, Any]]:
    """Yields the responses of the manager's probe, from the namespaces whose names start with ``at``."""
    manager = Player(diagnosis).snapshot.node_id
    for call in diagnosis.calls:
        is_asked = call.name == f"probe {do}" and call.values["node"] == manager
        if is_asked and call.result and call.values.get("at", "").startswith(at):
            yield call.result


def _addresses(diagnosis: Diagnosis, network: str) -> tuple[str, str]:
    """Returns the virtual IP of ``db`` on a network, and the address of its task."""
    snapshot = Player(diagnosis).snapshot
    db = next(one for one in snapshot.services.values() if one.name == "db")
    task = next(one for one in snapshot.tasks.values() if one.service_id == db.id and one.state == "running")
    attachment = next(one for one in task.networks if one.network_name == network)
    virtual = next(one for one in db.virtual_ips if one.network_id == attachment.network_id)
    return virtual.address.split("/")[0], attachment.addresses[0].split("/")[0]


def _balancer(network: str, *, forwards: bool = True, backends: list[str] | None = None) -> Edit:
    """Gives the manager an IPVS table for ``db``, which is healthy by default."""

    def edit(diagnosis: Diagnosis) -> None:
        virtual, task = _addresses(diagnosis, network)
        at, key = ("ingress_sbox", "8080/tcp") if network == "ingress" else ("lb_", virtual)
        targets = {key: [task] if backends is None else backends}
        for one in _responses(diagnosis, "balancer", at):
            one.update(has_ipvs=True, forwards=forwards, marked=[key], targets=targets)

    return edit


def _untracked_connection(diagnosis: Diagnosis) -> None:
    _balancer("back")(diagnosis)
    virtual, _ = _addresses(diagnosis, "back")
    for one in _responses(diagnosis, "container"):
        one["sockets"].append({"protocol": "tcp", "local": "", "remote": virtual, "remote_port": 80, "state": "open"})


def _conntrack_off(diagnosis: Diagnosis) -> None:
    for one in _responses(diagnosis, "follow"):
        one["namespaces"]["ingress_sbox"]["settings"]["ipv4/vs/conntrack"] = 0


class Constructed(NamedTuple):
    recording: tuple[str, str]
    edit: Edit
    cause: str
    fix: str
    fix_on: str = M


CONSTRUCTED = {
    "forwarding off": Constructed(_HEALTHY, _balancer("back", forwards=False), "vip-forwarding", "ip_forward=1"),
    "forwarding off in the mesh": Constructed(
        _DOCTOR, _balancer("ingress", forwards=False), "vip-forwarding", "ingress_sbox sysctl -w net.ipv4.ip_forward=1"
    ),
    "empty table": Constructed(_HEALTHY, _balancer("back", backends=[]), "vip-without-tasks", _RESTART),
    "empty table in the mesh": Constructed(_DOCTOR, _balancer("ingress", backends=[]), "vip-without-tasks", _RESTART),
    "stale backend": Constructed(_HEALTHY, _balancer("back", backends=["10.30.0.250"]), "stale-endpoint", _RESTART),
    "conntrack off": Constructed(_NO_SNAT, _conntrack_off, "kernel-setting", "vs.conntrack=1"),
    "no mark rule": Constructed(
        _NO_VIRTUAL_IP, _balancer("back"), "vip-without-tasks", "--endpoint-mode dnsrr web", ""
    ),
    "idle connection": Constructed(_HEALTHY, _untracked_connection, "idle-timeout", "keepalive_time=600 web", ""),
}


def _faults(recording: tuple[str, str], edit: Edit) -> list[dict[str, Any]]:
    diagnosis = store.diagnoses(*recording)[-1]
    for call in diagnosis.calls:
        if call.name == "probe node":
            call.result["missing"] = []  # kernel modules
    edit(diagnosis)
    diagnosis.calls *= 2  # the doctor asks again before it reports a fault
    return Player(diagnosis).outcome()["faults"]


@pytest.mark.parametrize(("recording", "network"), [(_HEALTHY, "back"), (_DOCTOR, "ingress")])
def test_healthy_load_balancer_has_no_fault(recording: tuple[str, str], network: str) -> None:
    assert _faults(recording, _balancer(network)) == []


@pytest.mark.parametrize("name", CONSTRUCTED)
def test_fault_of_a_load_balancer(name: str) -> None:
    case = CONSTRUCTED[name]
    (fault,) = _faults(case.recording, case.edit)
    assert (fault["cause"], fault["fix_on"]) == (case.cause, case.fix_on)
    assert fault["fix"].endswith(case.fix)


@pytest.mark.parametrize("is_listed", [True, False])
def test_an_unpublished_port_on_a_node_whose_containers_are_unknown(is_listed: bool, monkeypatch) -> None:
    diagnosis = store.diagnoses("test_fixes_walk", "test_fix_works[missing nat rule]")[0]
    for _, fields in diagnosis.snapshots:
        fields.update({"containers": []} if is_listed else {"containers": [], "listed_on": []})
    monkeypatch.setattr("tests.evidence.diagnoses.trace_outcome", lambda report: report.fault)
    fault = Player(diagnosis).outcome()
    assert (fault.cause.value, "were not checked" in fault.message) == ("port-not-published", not is_listed)


@pytest.mark.parametrize("rule", ["-P FORWARD DROP", "-A FORWARD -p IPv4 --ip-proto tcp --ip-dport 80 -j DROP"])
def test_legacy_ebtables_gets_the_fix_of_ebtables(rule: str) -> None:
    (diagnosis,) = store.diagnoses("test_firewall_kernel_lab", f"test_iptables[bridge-ebtables {rule}-ebtables]")
    after, _, before = diagnosis.arguments
    for rules in (after, before):
        rules["iptables"] = {"ebtables-legacy": rules["iptables"]["ebtables"]}
    assert Player(diagnosis).outcome()["fix"] == diagnosis.outcome["fix"].replace("ebtables", "ebtables-legacy")


@pytest.mark.parametrize("name", sorted(CADDY_SITES.keys() - {"hosttypo", "misplaced", "scaled"}))  # they need tasks
def test_labels_for_caddy(name: str) -> None:
    # GIVEN the service of a lab test, constructed from its options
    options, cause = CADDY_SITES[name]
    words = shlex.split(options.replace("NAME", "web").replace("--network=", "--network "))

    def values(flag: str) -> list[str]:
        return [value for word, value in zip(words[::2], words[1::2], strict=True) if word == flag]

    labels = dict(one.split("=", 1) for one in values("-l"))
    web = service("web", " ".join(values("--network")), labels=labels)
    # THEN its route has the cause that the lab test expects
    assert causes(CADDY, web, ports={80: True}) == [cause]

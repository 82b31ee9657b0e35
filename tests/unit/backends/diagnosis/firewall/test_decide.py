"""Which rule blocks a packet, whose it is, and its fix. ``test_firewall_kernel_lab`` compares this with the kernel."""

from __future__ import annotations

import shlex
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from backends.diagnosis.firewall.decide import FirewallOutcome, decide
from backends.diagnosis.firewall.packet import FirewallPacket, Traversal
from backends.diagnosis.firewall.peers import decide_port
from backends.diagnosis.firewall.walk import parse
from backends.nodes.probe.responses import NodeNetState, Rules, UnreadRules
from backends.on_node import firewall as reading

FIREWALLD = (Path(__file__).parent / "data/firewalld-2.5.nft").read_text()
VXLAN = FirewallPacket(Traversal.INPUT, "udp", "10.0.0.1", "10.0.0.2", 0, 4789, in_interface="eth0", is_one_way=True)
WEB = FirewallPacket(Traversal.FORWARD, "tcp", "10.0.0.1", "10.0.0.2", 0, 8080, 60, "eth0", "docker0")
DROP = "-p udp -m udp --dport 4789 -j DROP"
ADMIT = "iptables -I INPUT -p udp -s 10.0.0.1 --dport 4789 -j ACCEPT"


def table(name: str, *rules: str, policy: str = "ACCEPT", packets: int = 0) -> str:
    """Each rule starts with its chain."""
    chains = {"INPUT": policy, **{rule.split()[0]: policy if rule.split()[0].isalpha() else "-" for rule in rules}}
    lines = (*(f":{one} {what} [0:0]" for one, what in chains.items()), *(f"[{packets}:0] -A {one}" for one in rules))
    return "\n".join((f"*{name}", *lines, "COMMIT", ""))


def saved(*rules: str, policy: str = "ACCEPT", packets: int = 0, ufw: str = "") -> Rules:
    return Rules(
        iptables={"iptables": table("filter", *rules, policy=policy, packets=packets)}, ufw={"user.rules": ufw}
    )


def native(*rules: str, name: str = "t", more: str = "") -> Rules:
    body = "".join(f"{rule} # handle {number}\n" for number, rule in enumerate(rules, 2))
    hook = "type filter hook input priority filter; policy accept;"
    return Rules(nftables=f"table inet {name} {{ # handle 1\n{more}chain c {{ # handle 1\n{hook}\n{body}}}\n}}\n")


def test_firewalld_gets_a_rich_rule_in_the_packets_zone() -> None:
    decision = decide(Rules(nftables=FIREWALLD), VXLAN)
    rule = "--add-rich-rule=rule family=ipv4 source address=10.0.0.1 port port=4789 protocol=udp accept"
    assert (decision.outcome, decision.action, decision.owner) == (FirewallOutcome.BLOCKS, "rejects", "firewalld")
    assert [shlex.split(line) for line in str(decision.fix).split("; ")] == [
        ["firewall-cmd", "--zone=public", rule],
        ["firewall-cmd", "--permanent", "--zone=public", rule],
    ]


@pytest.mark.parametrize("change", [{"protocol": "tcp", "port": 22}, {"protocol": "icmp"}, {"is_reply": True}])
def test_firewalld_accepts_what_its_zone_allows(change: dict) -> None:
    assert decide(Rules(nftables=FIREWALLD), replace(VXLAN, **change)).outcome is FirewallOutcome.ACCEPTS


def test_with_iptables_a_policy_of_firewalld_is_not_taken_for_a_zone() -> None:
    rules = ["INPUT -j INPUT_ZONES", "INPUT_ZONES -g IN_home", "IN_home -j IN_extra", "IN_home -j REJECT"]
    rules += ["IN_home_allow -j RETURN", "IN_extra -j RETURN", "IN_extra_allow -j RETURN"]
    assert str(decide(saved(*rules), VXLAN).fix).startswith("firewall-cmd --zone=home ")


def test_neighbour_discovery_is_neither_an_echo_nor_tracked() -> None:
    packet = replace(VXLAN, protocol="icmp", source="fd00::1", destination="fd00::2", is_discovery=True)
    rules = ("icmpv6 type echo-request accept", "ct state new,established accept", "drop")
    assert "nd-neighbor-solicit" in str(decide(native(*rules), packet).fix)
    assert decide(native("icmpv6 type nd-neighbor-solicit accept", *rules), packet).outcome is FirewallOutcome.ACCEPTS


def test_ufw_deletes_its_deny_rule_and_then_allows_the_peer() -> None:
    file = "### tuple ### deny any 4789 0.0.0.0/0 any 0.0.0.0/0 in\n-A ufw-user-input -p udp --dport 4789 -j DROP\n"
    chains = ("INPUT -j ufw-before-input", "ufw-before-input -j ufw-user-input", f"ufw-user-input {DROP}")
    assert str(decide(saved(*chains, policy="DROP", ufw=file), VXLAN).fix) == (
        "ufw delete deny from any to any port 4789; ufw allow from 10.0.0.1 to any port 4789 proto udp"
    )


@pytest.mark.parametrize(
    ("rules", "fix"),
    [
        ([DROP], f"iptables -D INPUT {DROP}"),
        ([f"-s 10.0.0.3/32 {DROP.replace('DROP', 'ACCEPT')}", DROP], ADMIT),
        ([f"! -s 10.0.0.3/32 {DROP}"], ADMIT),
        (["-s 10.0.0.0/8 -j DROP"], ADMIT),
        (["-j REJECT"], ADMIT),
        ([f"-s 10.0.0.10/32 {DROP}"], ""),
    ],
)
def test_only_a_narrow_rule_is_deleted(rules: list[str], fix: str) -> None:
    assert str(decide(saved(*(f"INPUT {rule}" for rule in rules)), VXLAN).fix) == fix


@pytest.mark.parametrize(
    ("before", "outcome", "packets"),
    [(None, FirewallOutcome.MAY_BLOCK, 0), (2, FirewallOutcome.BLOCKS, 3), (5, FirewallOutcome.ACCEPTS, 0)],
)
def test_counters_settle_a_match_that_cannot_be_evaluated(
    before: int | None, outcome: FirewallOutcome, packets: int
) -> None:
    rule = "INPUT -m statistic --mode random --probability 0.5 -j DROP"
    decision = decide(saved(rule, packets=5), VXLAN, None if before is None else saved(rule, packets=before))
    assert (decision.outcome, decision.packets) == (outcome, packets)


@pytest.mark.parametrize(
    "rules",
    [
        native("limit rate 5/second accept", "drop"),
        native("ether saddr . ip saddr @s drop"),
        native("ip saddr @big drop", more="set big { # handle 9\ntype ipv4_addr\nelements = { ? }\n}\n"),
        saved("INPUT -m set --match-set unread src -j DROP"),
    ],
)
def test_an_unknown_match_is_never_certain(rules: Rules) -> None:
    assert decide(rules, VXLAN).outcome is FirewallOutcome.MAY_BLOCK


def test_unread_rules_do_not_count_as_open() -> None:
    decision = decide(
        Rules(unread=(UnreadRules(text="the nftables table inet t: nft is not installed", family="inet", table="t"),)),
        VXLAN,
    )
    assert decision.outcome is FirewallOutcome.UNKNOWN
    assert "nft is not installed" in decision.note


def test_filter_rules_see_the_destination_after_dnat() -> None:
    nat = table("nat", "PREROUTING -j DOCKER-X", "DOCKER-X -p tcp --dport 8080 -j DNAT --to-destination 172.17.0.2:80")
    rules = table("filter", "FORWARD -p tcp --dport 8080 -j DROP", "FORWARD -p tcp --dport 80 -j REJECT")
    decision = decide(Rules(iptables={"iptables": nat + rules}), WEB)
    assert (decision.action, decision.rewritten) == ("rejects", ("172.17.0.2", 80))
    assert decision.rewrite is not None
    assert (decision.rewrite.owner, str(decision.rewrite.fix)) == ("Docker", "")


@pytest.mark.parametrize(
    ("rule", "owner"),
    [("! -i docker0 -o docker0 -j DROP", "Docker"), ("-p tcp -m tcp --dport 8080 -j DROP", "iptables")],
)
def test_dockers_own_rules_get_no_fix(rule: str, owner: str) -> None:
    decision = decide(saved("FORWARD -j DOCKER-X", f"DOCKER-X {rule}"), WEB)
    assert (decision.owner, bool(decision.fix)) == (owner, owner != "Docker")


@pytest.mark.parametrize(
    "rules", [native("udp dport 4789 drop", name="t;flush"), saved("INPUT -p udp --dport 4789 -j DROP --modp=/x")]
)
def test_no_fix_is_built_from_text_that_its_program_would_interpret(rules: Rules) -> None:
    decision = decide(rules, VXLAN)
    assert (decision.outcome, str(decision.fix)) == (FirewallOutcome.BLOCKS, "")


@pytest.mark.parametrize(
    "rule", ["ip saddr", "tcp dport {", "ip saddr . ", "jump", "jump c", "tcp flags & 0xzz", "vmap { : }"]
)
def test_a_malformed_rule_does_not_hide_the_next(rule: str) -> None:
    assert decide(native(rule, "drop"), VXLAN).outcome in (FirewallOutcome.BLOCKS, FirewallOutcome.MAY_BLOCK)


def _decide_input(*rules: str):
    saved = "\n".join(("*filter", ":INPUT ACCEPT [0:0]", *(f"[0:0] -A INPUT {rule}" for rule in rules), "COMMIT"))
    packet = FirewallPacket(Traversal.INPUT, "tcp", "10.0.0.2", "10.0.0.1", 61024, 5432, in_interface="eth0")
    return decide(Rules(iptables={"iptables": saved}), packet)


def test_a_line_break_in_a_comment_does_not_hide_its_rule() -> None:
    decision = _decide_input('-p tcp -m tcp --dport 5432 -m comment --comment "one\ntwo" -j DROP')
    assert str(decision.fix) == "iptables -D INPUT -p tcp -m tcp --dport 5432 -m comment --comment 'one\ntwo' -j DROP"


@pytest.mark.parametrize("allowed", ["-s 10.0.0.9/32", "-i wg0", "-s 10.0.0.9/32 -d 10.0.0.1/32 -p tcp --dport 5432"])
def test_a_drop_behind_an_allow_list_is_not_deleted(allowed: str) -> None:
    decision = _decide_input(f"{allowed} -j ACCEPT", "-d 10.0.0.1/32 -p tcp -m tcp --dport 5432 -j DROP")
    assert str(decision.fix) == "iptables -I INPUT -p tcp -s 10.0.0.2 --dport 5432 -j ACCEPT"


def test_rules_are_parsed_once() -> None:
    rules = saved(f"INPUT {DROP}")
    assert parse(rules) is parse(rules)
    assert rules == saved(f"INPUT {DROP}")


def test_a_packet_after_the_handshake_is_established_and_translated_like_the_syn() -> None:
    nat = table("nat", "PREROUTING -p tcp -m tcp --tcp-flags SYN SYN -j DNAT --to-destination 172.17.0.2:80")
    drop = "FORWARD -d 172.17.0.2/32 -p tcp -m tcp --dport 80 -m conntrack --ctstate ESTABLISHED -j DROP"
    rules = Rules(iptables={"iptables": nat + table("filter", drop)})
    assert decide(rules, WEB).outcome is FirewallOutcome.ACCEPTS
    assert decide(rules, replace(WEB, established=True)).outcome is FirewallOutcome.BLOCKS


def test_a_fix_names_the_subnet_of_a_client_container_and_the_published_port_of_a_server() -> None:
    nat = table("nat", "PREROUTING -d 10.0.0.2/32 -p tcp --dport 8080 -j DNAT --to-destination 172.17.0.2:80")
    drop = "FORWARD -m conntrack --ctstate NEW -j DROP"
    rules = Rules(iptables={"iptables": nat + table("filter", drop)}, container_subnets=("172.17.0.0/16",))
    outbound = replace(WEB, source="172.17.0.5", destination="10.0.0.9")
    assert "-s 172.17.0.0/16 -d 10.0.0.9 --dport 8080" in str(decide(rules, outbound).fix)
    assert "-s 10.0.0.1 -m conntrack --ctstate DNAT --ctorigdstport 8080 -j" in str(decide(rules, WEB).fix)
    routed = decide(rules, replace(WEB, destination="172.17.0.2"))
    assert "-s 10.0.0.1 -d 172.17.0.2 --dport 8080" in str(routed.fix)
    assert "static IP" in routed.note


def test_a_list_of_single_containers_is_not_widened() -> None:
    rules = table("filter", "FORWARD -s 172.17.0.9/32 -j ACCEPT", "FORWARD -j DROP")
    packet = replace(WEB, source="172.17.0.5")
    assert "-s 172.17.0.5 " in str(
        decide(Rules(iptables={"iptables": rules}, container_subnets=("172.17.0.0/16",)), packet).fix
    )


@pytest.mark.parametrize(
    ("first", "fix"),
    [(["FORWARD -j ufw-user-forward", "ufw-user-forward -j LOG"], "ufw route allow from"), ([], "iptables -I FORWARD")],
)
def test_a_rule_from_the_files_of_ufw_is_ufws(first: list[str], fix: str) -> None:
    rules = table("filter", *first, "FORWARD -d 10.0.0.0/8 -p tcp -m tcp --tcp-flags FIN,SYN,RST,ACK SYN -j DROP")
    files = {"after.rules": "*filter\n-A FORWARD -j DROP -p tcp --syn -d 10.0.0.0/8\nCOMMIT\n"}
    decision = decide(Rules(iptables={"iptables": rules}, ufw=files), WEB)
    assert (decision.owner, str(decision.fix)[: len(fix)]) == ("ufw", fix)
    assert "/etc/ufw/after.rules" in decision.note


def test_the_notrack_rule_behind_a_drop_is_named_and_the_drop_stays() -> None:
    raw = table("raw", "PREROUTING -p udp -j NOTRACK")
    rules = table("filter", "INPUT -m conntrack --ctstate NEW -j ACCEPT", f"INPUT {DROP}")
    decision = decide(Rules(iptables={"iptables": raw + rules}), VXLAN)
    assert decision.rule.endswith("untracked because of table raw, chain PREROUTING: -p udp -j NOTRACK")
    assert str(decision.fix) == ADMIT


@pytest.mark.parametrize(
    "rules",
    [
        table("mangle", "POSTROUTING -j TTL --ttl-set 1"),
        table("raw", "PREROUTING -j NOTRACK") + table("nat", "POSTROUTING -j MASQUERADE"),
    ],
)
def test_a_rule_that_spoils_a_packet_for_later_is_found(rules: str) -> None:
    decision = decide(Rules(iptables={"iptables": rules}), WEB)
    assert decision.outcome is FirewallOutcome.ACCEPTS
    assert decision.altered is not None
    assert " -D " in str(decision.altered.fix)


def test_a_locked_table_of_firewalld_gets_its_policy_by_a_reload() -> None:
    packet = replace(WEB, out_interface="guest")
    assert str(decide(Rules(nftables=FIREWALLD), packet).fix).endswith("; firewall-cmd --reload")
    assert "--reload" not in str(decide(Rules(nftables=FIREWALLD.replace("flags owner", "")), packet).fix)


def test_the_fix_for_a_peer_admits_the_others_that_the_same_rule_keeps_out() -> None:
    node = NodeNetState(firewall=saved("INPUT -s 10.0.0.4/32 -j DROP", "INPUT -s 10.0.0.4/32 -j ACCEPT", policy="DROP"))
    fix = str(decide_port(node, "10.0.0.2", "4789 udp", ["10.0.0.1"], ["10.0.0.3", "10.0.0.4"]).fix)
    assert fix == f"{ADMIT}; {ADMIT.replace('10.0.0.1', '10.0.0.3')}"


@pytest.mark.parametrize("is_installed", [True, False])
def test_legacy_ebtables_are_read_or_reported(is_installed: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    listing = (
        "Bridge table: filter\n\nBridge chain: INPUT, entries: 0, policy: ACCEPT\n\n"
        "Bridge chain: FORWARD, entries: 1, policy: ACCEPT\n-p IPv4 -j DROP \n"
    )
    monkeypatch.setattr(reading, "_legacy_bridge_tables", lambda _: ["filter"])
    monkeypatch.setattr(reading, "_nft_chains", dict)
    monkeypatch.setattr(reading, "_which", lambda name: name if is_installed and "ebtables-legacy" in name else "")
    monkeypatch.setattr(reading, "_run", lambda commands: dict.fromkeys(commands if is_installed else (), listing))
    monkeypatch.setattr(reading, "read", lambda *_: "")
    rules = msgspec.convert(reading.rules(), Rules)
    decision = decide(rules, replace(WEB, traversal=Traversal.BRIDGE))
    assert decision.outcome is (FirewallOutcome.BLOCKS if is_installed else FirewallOutcome.UNKNOWN)
    assert "ebtables" in str(decision.fix) + decision.note
    assert decide(rules, WEB).outcome is FirewallOutcome.ACCEPTS


def test_legacy_ebtables_that_are_built_into_the_kernel_are_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reading, "read", lambda _: "kernel/net/bridge/netfilter/ebtable_nat.ko\n")
    monkeypatch.setattr("os.path.isdir", lambda _: False)
    monkeypatch.setattr(reading, "_which", lambda name: name if name == "installed" else "")
    assert (reading._legacy_bridge_tables("installed"), reading._legacy_bridge_tables("missing")) == (["nat"], [])


def test_a_reply_gets_its_destination_back_between_the_raw_and_the_filter_table() -> None:
    protection = table("raw", "PREROUTING -d 172.17.0.2/32 ! -i docker0 -j DROP")
    reply = replace(WEB, source_port=80, port=40000, is_reply=True, restored=("172.17.0.2", 40000))
    assert decide(Rules(iptables={"iptables": protection}), reply).outcome is FirewallOutcome.ACCEPTS
    both = Rules(iptables={"iptables": protection + table("filter", "FORWARD -d 172.17.0.2/32 -j DROP")})
    assert "FORWARD" in decide(both, reply).rule


@pytest.mark.parametrize(("match", "mark"), [("udp dport 4789", 7), ("tcp dport 25", 0), ("ip dscp cs1", None)])
def test_mark_is_that_of_the_rules_that_match(match: str, mark: int | None) -> None:
    assert decide(native(f"{match} meta mark set 0x00000007"), VXLAN).mark == mark

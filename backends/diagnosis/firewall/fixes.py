"""Builds the commands that stop a firewall rule from blocking a packet, using the tool that manages the rule."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from backends.diagnosis.firewall import commands, iptables
from backends.diagnosis.firewall.commands import Opening
from backends.diagnosis.firewall.matching import within
from backends.diagnosis.firewall.owners import (
    DOCKER,
    DOCKER_BRIDGE,
    FIREWALLD,
    FIREWALLD_CHAIN,
    UFW,
    is_narrow,
    owner_of,
    plain_owner,
)
from backends.diagnosis.firewall.packet import Traversal
from backends.diagnosis.firewall.ruleset import OPAQUE, Chain, FirewallRule, RuleEffect
from backends.diagnosis.firewall.walk import RuleHit, nat_target
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.nodes.probe.responses import Rules
from backends.util.quoting import command_line, join

#: Table and chain names that are safe in a command. nft parses its arguments, so other names could inject nft syntax.
_NFT_NAME = re.compile(r"[A-Za-z_][\w./-]*", re.ASCII)
#: Name of the firewalld policy that a fix creates for forwarded traffic, since zone rules do not apply to it.
_POLICY = "allow-forward"


class RuleFix(NamedTuple):
    owner: str
    commands: Fix = NO_FIX
    note: str = ""
    names_destination: bool = False
    """Whether the commands add a rule that matches on the packet's destination."""


def remedy(hit: RuleHit, rules: Rules) -> RuleFix:
    """Returns the commands and advice that stop a firewall rule from dropping, redirecting or altering a packet."""
    owner, opening = owner_of(hit.chain, hit.rule), _opening(hit, rules.container_subnets)
    file = _ufw_file(hit, rules.ufw)
    if file or owner == UFW:
        fix = _ufw(hit, opening, rules.ufw, file)
    elif owner == DOCKER:
        return RuleFix(owner, note="Docker manages this rule: change the network or the published ports instead")
    else:
        fix = _firewalld(hit, opening) if owner == FIREWALLD else _plain(hit, opening)
    address = opening.destination
    if any(within(address, subnet) for subnet in rules.container_subnets) and fix.names_destination:
        stale = f"the new rule uses {address}, which may change when the container is replaced: give it a static IP"
        return fix if deletes(hit) else fix._replace(note="; ".join(filter(None, (stale, fix.note))))
    return fix


def deletes(hit: RuleHit) -> bool:
    """Returns whether a firewall rule that interferes with a packet should be deleted.

    If not, the fix is to insert an accept rule before the interfering rule.
    """
    is_drop = hit.rule.effect in (RuleEffect.DROP, RuleEffect.REJECT)
    return not is_drop or (is_narrow(hit.chain, hit.rule) and not hit.is_innocent)


def _opening(hit: RuleHit, container_subnets: Sequence[str]) -> Opening:
    """Returns the traffic that a new accept rule must match to let a blocked packet through.

    The match is as narrow as possible, with two exceptions. A container's address is usually widened to its subnet,
    because the address changes when the container is replaced. For traffic to or from the machine itself, the machine's
    own address is left out.
    """
    packet = hit.packet
    if packet.is_discovery:
        return Opening("discovery")
    if packet.is_reply and hit.is_tracked:
        return Opening("established")
    source = "" if packet.traversal is Traversal.OUTPUT else packet.source
    destination = "" if packet.traversal is Traversal.INPUT else packet.destination
    # Container addresses change, so allow the whole subnet, unless existing rules suggest that addresses are static.
    hosts = [value for chain in hit.visited for rule in chain.rules for value in rule.values("saddr")]
    for subnet in container_subnets:
        if within(source, subnet) and not any(within(host, subnet) for host in hosts):
            # Widen the destination only within the subnet, or external clients could reach unpublished ports.
            source, destination = subnet, subnet if within(destination, subnet) else destination
    if packet.protocol not in ("tcp", "udp"):
        return Opening(packet.protocol, source, destination)
    if packet.is_reply:
        return Opening(packet.protocol, source, destination, 0, packet.source_port)
    is_published = hit.is_tracked and any(within(destination, subnet) for subnet in container_subnets)
    return Opening(packet.protocol, source, destination, packet.port, 0, hit.original_port if is_published else 0)


def _edit(chain: Chain, verb: str, *words: str) -> Fix:
    """Returns the nft or iptables command that inserts a rule into ``chain``, or deletes a rule from it.

    ``verb`` is ``insert`` or ``delete``. ``words`` holds the rule's arguments. Returns no fix if the table
    name, the chain name or an argument could inject another command.
    """
    effect = FixEffect.DELETE_RULE if verb == "delete" else FixEffect.ADD_RULE
    if chain.program == "nft":
        is_safe = _NFT_NAME.fullmatch(chain.table) and _NFT_NAME.fullmatch(chain.name)
        return Fix.of(effect, "nft", verb, "rule", chain.family, chain.table, chain.name, *words) if is_safe else NO_FIX
    # A comment with a line break can pose as a rule, and --modprobe would run a program.
    options = [word.partition("=")[0] for word in words]
    if any(word.startswith("-M") or (len(word) > 2 and "--modprobe".startswith(word)) for word in options):
        return NO_FIX
    table = () if chain.table == "filter" else ("-t", chain.table)
    return Fix.quoted(effect, join((chain.program, *table, f"-{verb[0].upper()}", chain.name, *words)))


def delete_command(chain: Chain, rule: FirewallRule) -> Fix:
    """Returns the nft or iptables command that deletes a firewall rule; empty if no safe command can be built."""
    if chain.program != "nft":
        return _edit(chain, "delete", *iptables.words(rule.text))
    command = _edit(chain, "delete", "handle", rule.handle) if rule.handle and not rule.from_map else NO_FIX
    # After a reload, the handle may belong to another rule.
    listed = command_line("nft -as list chain", chain.family, chain.table, chain.name)
    check = command_line("tr -d '\\t' | grep -Fxe", f"{rule.text} # handle {rule.handle}")
    return command and Fix.quoted(FixEffect.CHECK_HANDLE, f"{listed} | {check}").branch("&&", command)


def insert_words(chain: Chain, *words: str) -> Fix:
    """Returns the command that inserts a rule at the top of ``chain``.

    ``words`` is the new rule, as nft or iptables arguments.
    """
    return _edit(chain, "insert", *words)


def insert_command(chain: Chain, opening: Opening) -> Fix:
    """Returns the command that inserts an accept rule for the given traffic at the top of ``chain``.

    The rule must be in the table that drops the traffic: an accept in another table does not override a drop.
    """
    if chain.program == "nft" and opening.protocol == "arp" and chain.family != "arp":
        return insert_words(chain, "ether", "type", "arp", "accept")
    if chain.program == "nft":
        return insert_words(chain, *commands.nft_rule(opening))
    if opening.protocol == "discovery":
        is_bridge = chain.family == "bridge"
        match = "-p IPv6 --ip6-proto ipv6-icmp --ip6-icmp-type" if is_bridge else "-p ipv6-icmp --icmpv6-type"
        return Fix.chain(*(insert_words(chain, *match.split(), kind, "-j", "ACCEPT") for kind in ("135", "136")))
    if chain.family != "bridge":
        return insert_words(chain, *commands.iptables_rule(opening))
    if opening.protocol == "arp":
        return insert_words(chain, "-p", "ARP", "-j", "ACCEPT")
    prefix = "--ip6" if opening.is_ipv6 else "--ip"
    names = {"-p": "proto", "-s": "src", "-d": "dst", "--sport": "sport", "--dport": "dport"}
    words = (f"{prefix}-{names[word]}" if word in names else word for word in commands.iptables_rule(opening))
    return insert_words(chain, "-p", "IPv6" if opening.is_ipv6 else "IPv4", *words)


def persistence_note(program: str) -> str:
    if program == "nft":
        return (
            "to keep this after a reboot, make the same change in /etc/nftables.conf or the file that loads the table"
        )
    return "to keep this after a reboot, make the same change where the rules are saved, such as /etc/iptables/"


def _plain(hit: RuleHit, opening: Opening) -> RuleFix:
    chain = hit.chain
    command = delete_command(chain, hit.rule) if deletes(hit) else insert_command(chain, opening)
    by_address = not (deletes(hit) or opening.original_port) and (opening.protocol != "arp" or chain.family == "arp")
    if not deletes(hit) and "lo" in (hit.packet.in_interface, hit.packet.out_interface):
        # The reply passes the same chain, and Docker's DNS server listens on a random port.
        side = "i" if hit.packet.in_interface == "lo" else "o"
        words = (f"{side}if", "lo", "accept") if chain.program == "nft" else (f"-{side}", "lo", "-j", "ACCEPT")
        command, by_address = insert_words(chain, *words), False
    return (
        RuleFix(plain_owner(chain), command, persistence_note(chain.program), by_address)
        if command
        else RuleFix(plain_owner(chain))
    )


def _is_written_in(text: str, chain: Chain, rule: FirewallRule) -> bool:
    """Returns whether ``text``, a file in ``iptables-restore`` format, contains a rule equivalent to ``rule``.

    The rules are compared after parsing, because iptables reorders a rule's options.
    """

    def meaning(firewall_rule: FirewallRule) -> object:
        matches = {match._replace(elements=tuple(sorted(match.elements))) for match in firewall_rule.matches}
        return firewall_rule.effect, firewall_rule.argument, firewall_rule.ttl, matches

    lines = re.findall(rf"(?m)^-[AI] {re.escape(chain.name)} (?:\d+ )?(.*)", text)
    return any(meaning(iptables.parse_rule(line, chain.family, {})) == meaning(rule) for line in lines)


def _ufw_file(hit: RuleHit, files: Mapping[str, str]) -> str:
    """Returns the file in ``/etc/ufw`` that defines a rule, such as ``before.rules``; empty if there is none.

    Only the ``before`` and ``after`` files, which administrators edit by hand, are searched.
    """
    suffix = {"ip": ".rules", "ip6": "6.rules"}.get(hit.chain.family)
    if suffix is None or hit.chain.program == "nft" or not hit.rule.text:
        return ""
    names = (f"{stage}{suffix}" for stage in ("before", "after"))
    return next((name for name in names if _is_written_in(files.get(name, ""), hit.chain, hit.rule)), "")


def _ufw(hit: RuleHit, opening: Opening, files: Mapping[str, str], file: str) -> RuleFix:
    """Returns the commands that stop a ufw firewall rule from blocking a packet.

    ``opening`` is the traffic to allow. ``files`` maps the names of ufw's rule files to their contents. If the rule
    comes from a hand-edited file, such as ``before.rules``, then ``file`` is that file's name; otherwise it is empty.
    """
    chain, user_rules = hit.chain, files.get("user.rules", "") + files.get("user6.rules", "")
    is_users = "-user-" in chain.name
    if is_users and deletes(hit) and not file:
        command = _ufw_delete(chain, hit.rule, user_rules)
        if command or user_rules:  # else it is unknown whether ufw wrote the rule
            return RuleFix(UFW, command) if command else _plain(hit, opening)
    # "ufw allow" helps only if the packet reaches ufw's user chains before it is dropped.
    is_late = not hit.rule.text or any(re.match("ufw6?-user-", one.name) for one in hit.visited)
    if is_late and opening.protocol in ("tcp", "udp", "esp") and (file or is_users or not deletes(hit)):
        command = commands.ufw_allow(opening, hit.visited[0].hook, first=is_users)
        return RuleFix(UFW, command, f"the rule is from /etc/ufw/{file}" if file else "", names_destination=True)
    file = file or f"{'after' if '-after-' in chain.name else 'before'}{'6' * (chain.family == 'ip6')}.rules"
    note = f"ufw has no command for this: to keep it, make the same change in /etc/ufw/{file}"
    return _plain(hit, opening)._replace(owner=UFW, note=note)


def _ufw_delete(chain: Chain, rule: FirewallRule, ufw_rules: str) -> Fix:
    """Returns the ``ufw delete`` command for the ufw rule that generated the iptables ``rule``; empty if not found."""
    for header, body in re.findall(r"(?m)^### tuple ### (.*)\n((?:-A .*\n)+)", ufw_rules):
        fields = header.partition(" comment=")[0].split()
        if len(fields) not in (7, 9) or not _is_written_in(body, chain, rule):
            continue
        action, protocol, port, destination, source_port, source = fields[:6]
        app, source_app = fields[6:8] if len(fields) == 9 else ("-", "-")
        is_route = action.startswith("route:")
        words = ["route"] * is_route + ["delete", *action.removeprefix("route:").split("_")[:1]]
        for direction, _, name in (part.partition("_") for part in fields[-1].split("!")):
            words += [direction, "on", name] if name else [direction] * (direction == "out" and not is_route)
        words += action.split("_")[1:]  # log or log-all
        for side, address, number, name in (("from", source, source_port, source_app), ("to", destination, port, app)):
            words += [side, "any" if address in ("0.0.0.0/0", "::/0") else address]
            words += ["app", name.replace("%20", " ")] if name != "-" else ["port", number] * (number != "any")
        return Fix.of(
            FixEffect.UFW, "ufw", *words, *["proto", protocol] * (protocol != "any" and app == source_app == "-")
        )
    return NO_FIX


def zone_option(chains: tuple[Chain, ...]) -> str:
    """Returns the ``--zone=NAME`` option for the firewalld zone that handles a packet; empty if there is none.

    ``chains`` are the firewall chains that the packet has passed through.
    """
    # With iptables, the chains of policies are named like those of zones. Only a zone is entered from ``…_ZONES``.
    zones = [after for chain, after in pairwise(chains) if "_ZONES" in chain.name]
    for chain in reversed((*chains, *zones)):
        match = FIREWALLD_CHAIN.fullmatch(chain.name)
        if match and not match[1] and f"{chain.name}_allow" in chain.siblings:
            return f"--zone={match[2]}"
    return ""


def _firewalld(hit: RuleHit, opening: Opening) -> RuleFix:
    chain, rule, hook = hit.chain, hit.rule, hit.visited[0].hook
    if chain.table == "firewalld_policy_drop":
        fix = Fix.of(FixEffect.FIREWALLD_RUNTIME, "firewall-cmd --panic-off")
        return RuleFix(FIREWALLD, fix, "firewalld is in panic mode, or is reloading")
    match = FIREWALLD_CHAIN.fullmatch(chain.name)
    where, is_explicit = zone_option(hit.visited), bool(match and match[3])
    is_policy = bool(match and (match[1] or (chain.program != "nft" and where != f"--zone={match[2]}")))
    where = f"--policy={match[2]}" if match and is_policy else where
    listing = f"see {command_line('firewall-cmd', *filter(None, [where]), '--list-all')}"
    if rule.effect in (RuleEffect.DNAT, RuleEffect.REDIRECT) and where and not rule.tests("saddr", "daddr"):
        (address, port), ports = nat_target(rule), "".join(rule.values("dport"))
        forward = f"port={ports}:proto={opening.protocol}:toport={port or ''}:toaddr={address}"
        return RuleFix(FIREWALLD, commands.firewall_cmd(where, f"--remove-forward-port={forward}"))
    if hook == "prerouting" and rule.tests(OPAQUE):
        return RuleFix(FIREWALLD, note="this is the reverse path filter, IPv6_rpfilter in firewalld.conf")
    if (
        not where
        or opening.protocol in ("established", "discovery")
        or rule.effect not in (RuleEffect.DROP, RuleEffect.REJECT)
    ):
        return RuleFix(FIREWALLD, note=listing)
    if hook != "forward" or is_policy:
        note = f"this overrides a deny rule: {listing}" if is_explicit else ""
        fix = commands.firewall_cmd(where, commands.rich_rule(opening, first=is_explicit))
        return RuleFix(FIREWALLD, fix, note, names_destination=True)
    bridge = hit.packet.in_interface
    if DOCKER_BRIDGE.fullmatch(bridge) and any(name.endswith("FWD_docker") for name in chain.siblings):
        return RuleFix(FIREWALLD, commands.firewall_cmd("--zone=docker", f"--change-interface={bridge}"))
    return _forward_policy(hit, opening)._replace(names_destination=True)


def _forward_policy(hit: RuleHit, opening: Opening) -> RuleFix:
    """Returns the commands that allow forwarded traffic in firewalld, using a dedicated policy object.

    The policy is created if it does not exist. A new policy takes effect only when firewalld is reloaded.
    """
    policy, rule = f"--policy={_POLICY}", commands.rich_rule(opening)
    if any(name.endswith(f"policy_{_POLICY}") for name in hit.chain.siblings):
        return RuleFix(FIREWALLD, commands.firewall_cmd(policy, rule))
    permanent = commands.firewalld_permanent
    creation = Fix.chain(
        permanent(f"--path-policy={_POLICY}").branch("||", permanent(f"--new-policy={_POLICY}")),
        permanent(policy, "--add-ingress-zone=ANY"),
        permanent(policy, "--add-egress-zone=ANY"),
        permanent(policy, rule),
    )
    if hit.chain.is_locked:
        note = "a new policy needs a reload, which discards runtime rules; restart Docker if its rules are then missing"
        return RuleFix(
            FIREWALLD, Fix.chain(creation, Fix.of(FixEffect.FIREWALLD_RELOAD, "firewall-cmd --reload")), note
        )
    note = (
        "the new policy takes effect only after a firewalld reload, which can remove Docker's rules; "
        "until then, the last command allows the traffic"
    )
    return RuleFix(FIREWALLD, Fix.chain(creation, insert_command(hit.visited[0], opening)), note)

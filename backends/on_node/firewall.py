"""Reads the firewall rules of the current network namespace: nftables, iptables-nft and iptables-legacy."""

import errno
import ipaddress
import os
import re
import shutil
import socket
import struct
import subprocess
import time
from collections.abc import Callable
from typing import Any

from backends.on_node import dockerd, netlink
from backends.on_node.files import read

#: Maximum characters reported per program and per set. The response may have to fit in a swarm task's 8 MB log.
_MAX_TEXT, _MAX_SET = 600000, 60000
_MAX_SETS = 16
_TIMEOUT = 4.0
_FAMILIES = {1: "inet", 2: "ip", 3: "arp", 5: "netdev", 7: "bridge", 10: "ip6"}
#: For each family, its iptables program, and the file in ``/proc/net`` that lists its legacy tables.
_PROGRAMS = {
    "ip": ("iptables", "ip_tables_names"),
    "ip6": ("ip6tables", "ip6_tables_names"),
    "bridge": ("ebtables", ""),
    "arp": ("arptables", "arp_tables_names"),
}
#: Docker's names for its bridges.
DOCKER_BRIDGE = re.compile(r"docker0|docker_gwbridge|br-[0-9a-f]{12}")
_UFW_FILES = [name + suffix for name in ("user", "before", "after") for suffix in (".rules", "6.rules")]
_NETLINK_NETFILTER, _GET_CHAIN = 12, 0xA04


def _which(program: str) -> str:
    return shutil.which(program, path=os.environ.get("PATH", "") + ":/usr/sbin:/sbin") or ""


def _run(commands: "dict[str, list[str]]") -> "dict[str, str]":
    """Runs commands in parallel. Returns the output of each successful command, under its key in ``commands``."""
    running, outputs, deadline = {}, {}, time.monotonic() + _TIMEOUT
    for key, command in commands.items():
        try:
            running[key] = subprocess.Popen(
                [_which(command[0]), *command[1:]],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL,
            )
        except OSError:
            continue
    for key, process in running.items():
        try:
            output = process.communicate(timeout=max(0.1, deadline - time.monotonic()))[0]
        except subprocess.TimeoutExpired:
            process.kill()
            process.communicate()
            continue
        if not process.returncode:
            outputs[key] = output.decode("utf-8", "replace")
    return outputs


def _nft_chains() -> "dict[tuple[str, str], set[str]]":
    """Returns the names of the kernel's nftables chains, by family and table.

    Uses netlink, so ``nft`` need not be installed. Raises ``OSError``.
    """
    chains = {}  # type: dict[tuple[str, str], set[str]]
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER) as sock:
        sock.settimeout(_TIMEOUT)
        sock.send(struct.pack("=IHHII4x", 20, _GET_CHAIN, 0x301, 1, 0))
        while True:
            data = sock.recv(1 << 20)
            while data:
                length, kind = struct.unpack_from("=IH", data)
                body, data = data[16:length], data[(length + 3) & ~3 :]
                if kind in (2, 3):  # an error, or the end
                    number = -struct.unpack_from("=i", body)[0]
                    if number:
                        raise OSError(number, os.strerror(number))
                    return chains
                names, at = {}, 4
                while at + 4 <= len(body):
                    size, attribute = struct.unpack_from("=HH", body, at)
                    names[attribute] = body[at + 4 : at + size].rstrip(b"\0").decode("utf-8", "replace")
                    at += max(4, (size + 3) & ~3)
                chains.setdefault((_FAMILIES.get(body[0], ""), names[1]), set()).add(names[3])


def _legacy_bridge_tables(command: str) -> "list[str]":
    """Returns the ebtables-legacy tables whose kernel modules are loaded or built in.

    It looks in ``/sys/module``, because the kernel has no list of these tables. Trying each table with ``ebtables``
    would change the node, by loading the table's module.
    """
    # Unlike a loaded module, a built-in one is no sign of rules, so it counts only if its program is installed.
    built_in = read("/lib/modules/%s/modules.builtin" % os.uname().release) if _which(command) else ""
    return [
        table
        for table in ("filter", "nat", "broute")
        if os.path.isdir("/sys/module/ebtable_" + table) or "/ebtable_%s.ko" % table in built_in
    ]


def _is_nft(program: str) -> bool:
    return "nft" in os.path.basename(os.path.realpath(_which(program) or "/"))


def _legacy_ebtables(unread: "list[dict[str, str]]") -> "dict[str, str]":
    """Returns ``{command name: rules}`` for ebtables-legacy, with the rules in the format of ``ebtables-save``.

    Error messages are appended to ``unread``. ``ebtables-legacy-save`` cannot be used: on Debian it runs ``ebtables``,
    and so lists the nftables tables instead.
    """
    command = "ebtables-legacy" if _is_nft("ebtables") or _which("ebtables-legacy") else "ebtables"
    tables = _legacy_bridge_tables(command)
    listings = _run({table: [command, "-t", table, "-L"] for table in tables})
    saved = ""
    for table, listing in sorted(listings.items()):
        chains = re.findall(r"(?m)^Bridge chain: (.+), entries: \d+, policy: (\S+)\n((?:.+\n)*)", listing)
        saved += "*%s\n" % table + "".join(":%s %s\n" % chain[:2] for chain in chains)
        saved += "".join("-A %s %s\n" % (name, rule.strip()) for name, _, text in chains for rule in text.splitlines())
    if len(saved) > _MAX_TEXT:
        unread.append({"text": "the rules of %s: there are too many" % command, "family": "bridge"})
        return {}
    if len(listings) < len(tables):
        why = "failed" if _which(command) else "is not installed"
        unread.append({"text": "the legacy tables of ebtables: %s %s" % (command, why), "family": "bridge"})
    return {command: saved} if saved else {}


def _save_programs(families: "set[str]", unread: "list[dict[str, str]]") -> "dict[str, str]":
    """Returns the programs to run to list the iptables rules of the current network namespace.

    The keys are iptables variants, as in ``{"iptables-legacy": "iptables-legacy-save"}``. Variants without tables are
    left out.

    ``families`` are the nftables families, such as ``ip6``, in which a table exists. If the program for a legacy
    variant is not installed, a message is appended to ``unread``.
    """
    programs = {}
    for family, (name, legacy_tables) in _PROGRAMS.items():
        is_nft = _is_nft(name)
        if family in families and (is_nft or _which(name + "-nft-save")):
            command = name if is_nft else name + "-nft"
            programs[command] = command + "-save"
        if legacy_tables and read("/proc/thread-self/net/" + legacy_tables).strip():
            command = name + "-legacy" if is_nft or _which(name + "-legacy-save") else name
            if _which(command + "-save"):
                programs[command] = command + "-save"
            else:
                unread.append(
                    {"text": "the legacy tables of %s: %s-save is not installed" % (name, command), "family": family}
                )
    return programs


def _tables(saved: str) -> "dict[str, str]":
    """Splits the output of ``iptables-save`` into its tables."""
    return {part[1:].partition("\n")[0]: part for part in re.findall(r"(?m)^\*.*\n(?:[^*\n].*\n|\n)*", saved)}


def _native(tables: "set[tuple[str, str]]", unread: "list[dict[str, str]]") -> str:
    """Returns the given nftables tables as ``nft -a list ruleset`` prints them.

    The elements of a large set are replaced by ``?``. For a table that cannot be read, a message is appended to
    ``unread``.
    """
    listed, texts = _run({"": ["nft", "-a", "list", "ruleset"]}).get("", ""), {}
    for match in re.finditer(r"(?ms)^table (\S+) (\S+) \{.*?^\}\n", listed):
        text = re.sub(
            r"elements = \{[^}]*\}",
            lambda one: one.group() if len(one.group()) < _MAX_SET else "elements = { ? }",
            match.group(),
        )
        texts[match.group(1), match.group(2)] = re.sub(r"\n\s+", "\n", text)
    kept = ""
    for table in sorted(tables):
        if table in texts and len(kept) + len(texts[table]) <= _MAX_TEXT:
            kept += texts[table]
        else:
            why = "it is too large" if table in texts else "nft failed" if _which("nft") else "nft is not installed"
            unread.append(
                {
                    "text": "the nftables table %s %s: %s" % (table[0], table[1], why),
                    "family": table[0],
                    "table": table[1],
                }
            )
    return kept


def _ipsets(saved: str) -> "dict[str, str]":
    """Returns the output of ``ipset save`` for each IP set that the firewall rules use, by set name.

    ``saved`` is the output of ``iptables-save``. Large sets are left out.
    """
    names = sorted(set(re.findall(r"--match-set (\w\S*)", saved)))[:_MAX_SETS]
    outputs = _run({name: ["ipset", "save", name] for name in names})
    return {name: text for name, text in outputs.items() if len(text) < _MAX_SET}


def _container_subnets() -> "list[str]":
    bridges = (link for link in netlink.links() if DOCKER_BRIDGE.fullmatch(link["name"]))
    subnets = (ipaddress.ip_interface(address).network for link in bridges for address in link["addresses"])
    return [str(subnet) for subnet in subnets if not subnet.is_link_local]


def rules() -> "dict[str, Any]":
    """Returns the firewall rules of the current network namespace, with the fields of ``responses.Rules``."""
    unread = []  # type: list[dict[str, str]]
    try:
        chains = _nft_chains()
    except OSError as error:
        chains = {}
        if error.errno not in (errno.EPROTONOSUPPORT, errno.EINVAL, errno.EOPNOTSUPP):  # a kernel without nftables
            unread.append({"text": "nftables: %s" % (error.strerror or error)})
    programs = _save_programs({family for family, _ in chains}, unread)
    outputs = _run({command: [program, "-c"] for command, program in programs.items()})
    iptables, native = _legacy_ebtables(unread), set(chains)
    for command, program in programs.items():
        family = next(family for family, (name, _) in _PROGRAMS.items() if command.startswith(name))
        tables = _tables(outputs.get(command, ""))
        is_nft = _is_nft(program)
        for name, text in list(tables.items()) if is_nft else ():
            # A table that nft has written to may have chains that iptables does not show.
            if chains.get((family, name), set()) <= set(re.findall(r"(?m)^:(\S+)", text)):
                native.discard((family, name))
            else:
                del tables[name]
        text = re.sub(r"(?m)^#.*\n", "", "".join(tables.values()))
        if len(text) > _MAX_TEXT:
            unread.append({"text": "the rules of %s: there are too many" % command, "family": family})
        elif command not in outputs and not is_nft:
            unread.append({"text": "the rules of %s: %s failed" % (command, program), "family": family})
        elif text:
            iptables[command] = text
    saved = "".join(iptables.values())
    ufw_files = _UFW_FILES if ":ufw-user-input" in saved else []
    return {
        "iptables": iptables,
        "nftables": _native(native, unread) if native else "",
        "ipsets": _ipsets(saved),
        "ufw": {name: read("/proc/1/root/etc/ufw/" + name, _MAX_TEXT // 4) for name in ufw_files},
        "container_subnets": _container_subnets(),
        "iptables_off": any(value.lower() in ("false", "f", "0") for value in dockerd.setting("iptables")),
        "unread": unread,
    }


HANDLERS: "dict[str, Callable[[dict[str, Any]], dict[str, Any]]]" = {"rules": lambda request: rules()}

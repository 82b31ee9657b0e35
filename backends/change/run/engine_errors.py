"""Translates an engine's error message into a ``Diagnostic`` with the flag at fault and a suggested fix.

The engine's original text remains available on the exception.
"""

from __future__ import annotations

import re

from backends.change.cli.flag_error import Example
from backends.change.diagnostic import Diagnostic, error
from backends.change.network.driver_options import PARENT
from backends.change.network.requests import NetworkCreate
from backends.change.request import Request
from backends.model.network import LAN_DRIVERS
from backends.util.errors import BackendError, Unreachable

_LOGIN = "log in with :login or docker login"
_NAME_OR_LOGIN = f"check the image name; for a private image, {_LOGIN}"
_TAG = "use a tag that exists in the registry"
_ATTACHABLE = "to change that, press E on the network, or run dnet-tui update-network --attachable NAME"
#: (engine error pattern, flag or argument, our message or empty for the engine's, suggested fix).
#: The patterns match engines 20.10 to 29.7.
_TABLE: tuple[tuple[str, str, str, str], ...] = (
    (r"name conflicts with an existing object: (\w+) (?P<name>\S+) already exists", "name", "", "use another name"),
    (r"network with name (?P<name>\S+) already exists", "NETWORK", "", "use another name"),
    (r"name must be valid as a DNS name component|name must be 63 characters", "name", "", "use letters, digits and -"),
    (r"container name \S+ is already in use", "name", "", "use another name"),
    (r"port is already allocated|failed to bind host port", "publish", "", "use another port"),
    (r"no basic auth credentials|unauthorized: (?:authentication required|incorrect username)", "IMAGE", "", _LOGIN),
    (r"pull access denied|failed to resolve reference.*(?:authoriz|forbidden)", "IMAGE", "", _NAME_OR_LOGIN),
    (r"manifest \S+ not found|manifest unknown|failed to resolve reference.*: not found", "IMAGE", "", _TAG),
    (r"no match(?:ing manifest)? for", "platform", "", "use a platform that the image was built for"),
    (r"failed to resolve reference|Get \"?https?://\S+/v2/", "IMAGE", "", "use a registry that this node can reach"),
    (r"No such image", "IMAGE", "", ""),
    (r"executable file not found", "COMMAND", "", "use a command that exists in the image"),
    (r"is not a valid repository/tag", "IMAGE", "", "use lower case, such as nginx:1.27"),
    (r"port '(?P<port>\d+)' is already in use by service '(?P<name>[^']+)'", "publish", "", "use another port"),
    (
        r"can't be used with dnsrr mode",
        "publish",
        "A service without a virtual IP cannot publish through the routing mesh.",
        "use mode=host or --endpoint-mode vip",
    ),
    (r"network \S+ not found", "network", "", "use the name of a swarm network"),
    (r"cannot be used with services", "network", "", "use an overlay network"),
    (r"configuration network \S+ does not exist", "config-from", "", "create it on this node too, with --config-only"),
    (
        r"attaching to network failed.*context deadline exceeded",
        "ip",
        "The swarm gave the container no address on its overlay: most likely the address is in use, or the network "
        "is full.",
        "use another address, or a network with free ones",
    ),
    (
        r"failed to create \S+ vlan link: operation not supported",
        "opt",
        "The node's kernel cannot create the VLAN interface that the parent names.",
        "load the module with modprobe 8021q, or use an existing interface as the parent",
    ),
    (
        r"failed to create the (?:mac|ip)vlan port: operation not supported",
        "network",
        "The node's kernel does not support this network's driver.",
        "load its module with modprobe macvlan or modprobe ipvlan",
    ),
    (r"not manually attachable", "NETWORK", "", _ATTACHABLE),
    (r"secret not found|secret '(?P<name>[^']+)' is in use", "secret", "", ""),
    (r"config not found|config '(?P<name>[^']+)' is in use", "config", "", ""),
    (r"duplicate mount point|invalid MountType|mount (?:source|target)", "mount", "", ""),
    (r"expanding hostname failed", "hostname", "", "use a name, or a template such as {{.Node.Hostname}}"),
    (r"expanding env failed", "env", "", "use a template such as NAME={{.Node.Hostname}}"),
    (r"expanding mounts failed", "mount", "", "use a template such as {{.Service.Name}}"),
    (r"constraint expected one operator", "constraint", "", Example("such as node.role==worker")),
    (r"invalid memory value", "limit-memory", "", "use 4m or more"),
    (r"memory swap provided, but no memory-limit", "memory-swap", "", "add --limit-memory"),
    (r"invalid cpu value", "limit-cpu", "", "use 0.001 or more"),
    (r"Jobs may not have an update config", "update-parallelism", "", "remove the update flags"),
    (
        r"Pool overlaps with other one",
        "subnet",
        "The subnet overlaps another network on this node.",
        "use a free subnet",
    ),
    (r"available, non-overlapping IPv4 address pool|predefined address pools", "subnet", "", "add a --subnet"),
    (r"invalid network config:\s*(?P<text>.+)", "subnet", "", ""),
    (r'plugin "(?P<name>[^"]+)" not found', "driver", "", "use an installed driver"),
    (r"only updates to Labels are allowed", "", "", "create a new one under another name"),
    (
        r"attempting to demote the last manager",
        "NODE",
        "It is the last manager: the swarm would be lost.",
        "promote another node first",
    ),
    (r"is not down and can't be removed", "NODE", "", "run docker swarm leave on it first, or use --force"),
    (r"must be demoted to worker before removal", "NODE", "", "run docker node demote first"),
    (r"has active endpoints", "NETWORK", "", "disconnect its containers first"),
    (r"invalid join token|valid join token is necessary", "token", "", "use the token from docker swarm join-token"),
    (
        r"remote CA does not match fingerprint",
        "token",
        "The token belongs to another swarm, or its certificate authority was rotated.",
        "get a new token from docker swarm join-token",
    ),
    (
        r"connection refused",
        "HOST:PORT",
        "Connection refused: that host is not a manager, or its port is closed.",
        "managers use port 2377",
    ),
    (
        r"Timeout was reached before node joined",
        "HOST:PORT",
        "The manager did not respond in time. The node may still join in the background.",
        "docker swarm leave --force cancels the attempt",
    ),
    (
        r"could not choose an IP address to advertise since this system has multiple addresses.*?\((?P<these>[^)]+)\)",
        "advertise-addr",
        "This machine has several addresses: choose the one to advertise.",
        "use an address that other nodes can reach",
    ),
    (
        r"advertise address must be a non-zero IP address",
        "advertise-addr",
        "That is not an address or interface of this machine.",
        "use an address or an interface name, such as eth0",
    ),
    (
        r"must specify a listening address because the address to advertise is not recognized",
        "listen-addr",
        "The advertised address does not belong to this machine, so a listen address is required.",
        "use 0.0.0.0:2377 or an address of this machine",
    ),
    (
        r"failed to listen on remote API address.*address already in use",
        "listen-addr",
        "That port is already in use.",
        "use another port, or stop the program that uses it",
    ),
    (
        r"failed to listen on remote API address.*cannot assign requested address",
        "listen-addr",
        "That address does not belong to this machine.",
        "use 0.0.0.0:2377 or an address of this machine",
    ),
    (
        r"data path address must be a non-zero IP address",
        "data-path-addr",
        "That is not an address or interface of this machine, or it has a port.",
        "use an address or an interface name, without a port",
    ),
    (
        r"invalid CIDR:.*Subnet size is too small for pool",
        "default-addr-pool-mask-length",
        "",
        "use a longer mask, such as 24",
    ),
    (r"Datapath port number is not in valid range", "data-path-port", "", "use 1024 to 49151"),
    (
        r"swarm could not be unlocked: invalid key|invalid key provided|Invalid key string",
        "",
        "That is not the unlock key.",
        "",
    ),
    (r"already part of a swarm", "", "", "run docker swarm leave first"),
    (r"participating as a manager", "force", "", "demote it first, or use --force"),
    (r"service does not have a previous spec|no previous spec", "SERVICE", "", "there is no previous version"),
    (r"No such container", "CONTAINER", "", "docker ps --all lists this node's containers"),
    (r"service (?P<name>\S+) not found", "SERVICE", "", "check the service name"),
    (r"node (?P<name>\S+) not found", "NODE", "", "check the node name"),
    (r"already exists in network|Address already in use", "ip", "", "use another address"),
    (
        r"user[- ]specified IP address is supported on user[- ]defined networks only",
        "ip",
        "A static address cannot be set on the default networks.",
        "omit it, or use a network created with a --subnet",
    ),
    (
        r"no configured subnet|not belong to any of this network's subnets",
        "ip",
        "",
        "use an address in the network's subnet",
    ),
    (
        r"user[- ]specified IP address is supported",
        "ip",
        "A static address can only be set on networks created with a --subnet.",
        "omit it",
    ),
)


def explain_error(engine_error: BackendError, known_flags: frozenset[str] = frozenset()) -> Diagnostic:
    """Converts an engine error to a message that names the flag to blame, such as ``--publish``."""
    if isinstance(engine_error, Unreachable):
        # Raised by the client; the engine did not reject anything.
        return error(str(engine_error), "", engine_error.hint)
    for pattern, flag, message, suggestion in _TABLE:
        match = re.search(pattern, engine_error.original, re.IGNORECASE | re.DOTALL)
        if match is None:
            continue
        if message:
            text = message
        elif detail := match.groupdict().get("text"):
            text = _single_line(detail)
        else:
            text = str(engine_error)
        return error(text, _flag(flag, known_flags), suggestion or engine_error.hint)
    return error(str(engine_error), "", engine_error.hint)


def explain_refusal(engine_error: BackendError, request: Request) -> Diagnostic:
    """Like ``explain_error``, but also explains errors that make sense only with the command."""
    is_unsupported = engine_error.original.strip().lower() == "operation not supported"
    if is_unsupported and isinstance(request, NetworkCreate) and request.options.text("driver") in LAN_DRIVERS:
        message = "A network without a parent interface needs a dummy one, which the node's kernel cannot create."
        return error(message, "opt", "name a parent, as in --opt parent=eth0, or run modprobe dummy there", PARENT)
    return explain_error(engine_error, frozenset(request.flags))


def _flag(flag: str, known: frozenset[str]) -> str:
    return next((name for name in (flag.lower(), f"{flag}-add") if name in known), flag)


def _single_line(text: str) -> str:
    line = " ".join(text.split())
    if not line.endswith("."):
        line += "."
    return line[0].upper() + line[1:]

"""Immutable SSH login targets (address, user and keys), and the user's per-node SSH settings."""

from __future__ import annotations

import fnmatch
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from backends.model.access.names import format_address

#: Authentication methods in OpenSSH's default order (``PreferredAuthentications``, ssh_config(5)).
METHODS = ("publickey", "keyboard-interactive", "password")


@dataclass(frozen=True, slots=True)
class SettingSource:
    """One SSH setting and where it came from, such as (``port``, ``2222``, ``~/.ssh/config``).

    The setting may override a value in the SSH config. ``overridden`` then gives the SSH config's value and its source.
    """

    field: str
    value: str
    source: str
    overridden: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeMapping:
    """The user's SSH settings for a node. Empty fields fall back to the SSH config."""

    host: str = ""
    user: str = ""
    port: int = 0
    jump: str | None = None
    """Comma-separated ``[user@]host[:port]``; ``""`` means no jump host, ``None`` defers to the SSH config."""
    key: str = ""
    """Path of the private key, which may start with ``~``. If set, no other key is tried."""
    socket: str = ""
    """Path of the remote engine socket; empty for the default."""
    sudo: bool | None = None
    """Whether ``sudo -n docker`` may be tried; ``None`` uses the global setting."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SshTarget:
    """Everything needed for one SSH login: host, user, keys and jump hosts.

    Instances that compare equal share one SSH connection. The comparison ignores the fields ``origin`` and ``facts``.
    """

    host: str
    user: str
    port: int = 22
    keys: tuple[str, ...] = ()
    """Paths of private keys, in the order they are tried; missing files are skipped."""
    certificates: tuple[str, ...] = ()
    agent: str = ""
    """Path of the ssh-agent socket; empty if no agent is used."""
    keys_only: bool = False
    """If true, agent keys are used only if they are among ``keys`` (``IdentitiesOnly``)."""
    methods: tuple[str, ...] = METHODS
    batch: bool = False
    """True if prompts are disabled (``BatchMode``)."""
    jump: tuple[SshTarget, ...] = ()
    """The jump hosts, in the order in which they are connected to. Their own ``jump`` fields are empty."""
    proxy_command: str = ""
    """``ProxyCommand`` with its tokens expanded."""
    known_hosts: tuple[str, ...] = ()
    system_known_hosts: tuple[str, ...] = ()
    revoked_keys: tuple[str, ...] = ()
    """Files of revoked host keys (``RevokedHostKeys``)."""
    host_key_alias: str = ""
    hash_known_hosts: bool = False
    family: int = 0
    """``socket.AF_INET``, ``AF_INET6`` or 0 for both."""
    ciphers: tuple[str, ...] = ()
    macs: tuple[str, ...] = ()
    kex_algorithms: tuple[str, ...] = ()
    host_key_types: tuple[str, ...] = ()
    """Host key algorithms in order of preference.

    If empty, asyncssh's defaults are used; the same goes for the other lists of algorithms.
    """
    user_key_types: tuple[str, ...] = ()
    ca_signature_types: tuple[str, ...] = ()
    connect_timeout: float = 0.0
    """Connect timeout in seconds; 0 uses the default."""
    has_host_block: bool = field(default=False, compare=False)
    """Whether the SSH config has a ``Host`` block for it, other than ``Host *``."""
    origin: str = field(default="", compare=False)
    """Where the target came from, for display: ``your SSH settings``, ``~/.ssh/config, Host worker-*`` or ``the node's
    address``.
    """
    facts: tuple[SettingSource, ...] = field(default=(), compare=False)

    def __str__(self) -> str:
        return format_address(self.host, self.port, self.user)

    @property
    def url(self) -> str:
        """``ssh://user@host:port``, in the format accepted by ``--host``."""
        plain = ":" in self.host and self.port == 22
        return f"ssh://{format_address(f'[{self.host}]' if plain else self.host, self.port, self.user)}"

    @property
    def via(self) -> str:
        """Jump hosts for display; empty for a direct connection."""
        return ", ".join(hop.host for hop in self.jump) or ("ProxyCommand" if self.proxy_command else "")

    @property
    def key_name(self) -> str:
        """The host's name in known_hosts: ``host``, or ``[host]:port`` if the port is not 22.

        If ``HostKeyAlias`` is set, it is used instead, without a port.
        """
        if self.host_key_alias:
            return self.host_key_alias
        return self.host if self.port == 22 else f"[{self.host}]:{self.port}"


def mapping_of(mappings: Mapping[str, NodeMapping], hostname: str, node_id: str = "") -> tuple[str, NodeMapping | None]:
    """Finds the user's SSH settings for a node. Returns (matching key, settings), or (``""``, ``None``).

    Matches by ID, then by host name, then by the first matching pattern (``worker-*``).
    """
    for name in (node_id, hostname):
        if name and name in mappings:
            return name, mappings[name]
    for pattern, mapping in mappings.items():
        if any(character in pattern for character in "*?[") and hostname and fnmatch.fnmatchcase(hostname, pattern):
            return pattern, mapping
    return "", None


def hop_target(target: SshTarget) -> SshTarget:
    """Returns the SSH destination for logging in to the last jump host of ``target``.

    For example, if ``target`` is reached through A and then B, returns B with A as its jump host.
    """
    return replace(target.jump[-1], jump=target.jump[:-1])

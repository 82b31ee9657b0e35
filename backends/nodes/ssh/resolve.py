"""Works out how to reach a swarm node, or a host that the user typed, over SSH: which addresses to try."""

from __future__ import annotations

import hashlib
import os
import re
import socket
from collections.abc import Awaitable, Mapping
from dataclasses import dataclass, replace

from backends.model.access import names
from backends.model.access.target import METHODS, NodeMapping, SettingSource, SshTarget, mapping_of
from backends.nodes.ssh import problems
from backends.nodes.ssh.config import BrokenConfig, SshConfig, SshSettings, local_user
from backends.util import folders
from backends.util.errors import TimedOut, Unreachable

#: Label that is shown as the source of values from the user's per-node SSH settings.
MAPPED = "your SSH settings"
#: Label that is shown as the source of values taken from the SSH login to the manager.
_FROM_SWARM = "your login to the manager"
#: Maximum length of a jump chain; a longer one is taken to be a loop.
_MAX_HOPS = 8
_TOKEN = re.compile(r"%(.)")
#: Parts around the host in the last hop of a ``ProxyJump``; ``%j`` stands for the host.
_LAST_HOP = re.compile(r".*[,@/]|:\d+$|[\[\]]")
_VARIABLE = re.compile(r"\$\{([A-Za-z_][A-Za-z0-9_]*)\}")


@dataclass(frozen=True, slots=True)
class Resolution:
    """The SSH destinations to try for a node, best first."""

    targets: tuple[SshTarget, ...]
    socket: str = ""
    """Path of the remote engine's socket, if the user's SSH settings for this node specify one."""
    sudo: bool | None = None
    skipped: tuple[str, ...] = ()
    """One message for each of the node's names and addresses that was skipped as an SSH target, with the reason."""
    use_remote_context: bool = False
    """True if the remote docker CLI chooses the engine, as with ``docker -H ssh://``."""


class TargetResolver:
    """Determines the SSH host, user and keys for a node, from the user's per-node settings and then the SSH config.

    Results are cached until ``forget`` is called.
    """

    def __init__(
        self,
        config: SshConfig | None = None,
        *,
        mappings: Mapping[str, NodeMapping] | None = None,
        environ: Mapping[str, str] | None = None,
    ) -> None:
        self._config = config or SshConfig()
        self._environ = os.environ if environ is None else environ
        self.mappings: Mapping[str, NodeMapping] = mappings or {}
        """The user's SSH settings by node host name, ID or pattern; may be replaced at any time."""

    def forget(self) -> None:
        self._config.forget()

    def remember(self, hostname: str, text: str) -> None:
        """Records ``text`` (``[user@]host[:port]``) as the SSH address of the node ``hostname``.

        Does nothing if the user already has SSH settings for that node.
        """
        hop = names.parse_hop(text)
        if hostname and mapping_of(self.mappings, hostname)[1] is None:
            self.mappings = {**self.mappings, hostname: NodeMapping(host=hop.host, user=hop.user, port=hop.port)}

    async def node(
        self,
        hostname: str,
        address: str = "",
        *,
        node_id: str = "",
        manager_address: str = "",
        via: SshTarget | None = None,
        duplicate_name: bool = False,
    ) -> Resolution:
        """Returns the SSH destinations to try for a swarm node, best first. Raises ``Unreachable`` on failure.

        ``via`` is the SSH login to the swarm manager. The last destinations use the manager as a jump host. If no user
        name is configured for the node, the user name from ``via`` is used.
        """
        name, mapping = mapping_of(self.mappings, hostname, node_id)
        overrides = mapping or NodeMapping()
        skipped: list[str] = []
        targets: list[SshTarget] = []
        problems: list[Unreachable | TimedOut] = []

        async def add(target: Awaitable[SshTarget]) -> None:
            try:
                targets.append(await target)
            except (Unreachable, TimedOut) as error:
                if isinstance(error, BrokenConfig) and not targets:
                    raise  # the address would be tried without the restrictions of the name's Host block
                problems.append(error)
                skipped.append(str(error))

        if overrides.host:
            if not names.is_host(overrides.host):
                raise Unreachable(
                    f"The SSH settings of {name} specify {overrides.host!r}, which is not a valid host name or address."
                )
            targets.append(await self._target(overrides.host, overrides, MAPPED, MAPPED, via))
        else:
            usable = names.reachable_address(address) or names.reachable_address(manager_address)
            if (address or manager_address) and not usable:
                skipped.append(f"Its address {address or manager_address} is not reachable from other machines.")
            if names.is_host(hostname):
                await add(self._target(hostname, overrides, MAPPED if name else "", "the node's host name", via))
            elif hostname:
                skipped.append(f"Its name {hostname!r} is not a valid host name.")
            if usable:
                await add(self._from_address(usable, targets[0] if targets else None, overrides, name, via))
            if duplicate_name and len(targets) > 1:
                skipped.append(f"Another node is also named {hostname}, so SSH tries this node's IP address first.")
                targets.reverse()
        if not targets:
            if problems:
                raise problems[0]
            raise Unreachable(
                " ".join(skipped) or "This node has no known host name or address.",
                hint="Set its host in the SSH settings.",
            )
        targets = _distinct(targets)
        if via is not None and overrides.jump != "":
            direct = [target for target in targets if not target.jump and not target.proxy_command]
            # The node's own jump host may also be reachable only from the managers.
            jumped = [t for t in targets if t.jump and all((h.host, h.port) != (via.host, via.port) for h in t.jump)]
            targets += [_through(via, candidates[-1]) for candidates in (direct, jumped) if candidates]
        return Resolution(tuple(targets), overrides.socket, overrides.sudo, tuple(skipped))

    async def host(self, address: names.LoginAddress, via: SshTarget | None) -> Resolution:
        """Returns the SSH destinations to try for a host that the user typed.

        ``via`` is the manager's SSH destination, which is tried as a jump host if a direct connection fails.
        """
        target = await self.login(address.host, address.user, address.port, "the host you entered", via)
        if via is None or target.jump or target.proxy_command or target.host != address.host:
            return Resolution((target,))
        # The swarm is reached over SSH, so machines on its network may only be reachable through a jump host.
        return Resolution((target, _through(via, target)))

    async def login(
        self, host: str, user: str = "", port: int = 0, origin: str = "", via: SshTarget | None = None
    ) -> SshTarget:
        """Returns the settings for an SSH login to ``host``. Raises ``Unreachable`` for an invalid host or user.

        ``user`` and ``port`` default to the values in the SSH config. ``via`` is the SSH login to the swarm manager.
        Its user name is the fallback if the SSH config sets no user. ``origin`` is a label that tells the user where
        ``host`` came from.
        """
        if not names.is_host(host):
            raise Unreachable(f"{host!r} is not a valid host name or address.")
        origin = origin or "the address you entered"
        return await self._target(host, NodeMapping(host=host, user=user, port=port), origin, origin, via)

    async def _from_address(
        self, address: str, named: SshTarget | None, mapping: NodeMapping, name: str, via: SshTarget | None
    ) -> SshTarget:
        """Returns the SSH destination for connecting to a node by its IP address.

        ``named`` is the destination for connecting by host name, if there is one. If a ``Host`` block in the SSH config
        matches that host name, the block's user, port and keys are used for the IP address too.
        """
        if named is not None and named.has_host_block and not names.is_address(named.host):
            facts = tuple(
                SettingSource("host", address, "the node's address") if f.field == "host" else f for f in named.facts
            )
            return replace(named, host=address, facts=facts)
        return await self._target(address, mapping, MAPPED if name else "", "the node's address", via)

    async def _target(
        self, host: str, mapping: NodeMapping, mapped_by: str, host_source: str, via: SshTarget | None, depth: int = 0
    ) -> SshTarget:
        if mapping.user and not names.is_user(mapping.user):
            raise Unreachable(f"{mapping.user!r} is not a valid user name.")
        # Per-node settings are applied on top of the ``ssh -G`` output, so that both values can be shown. Any other
        # user and port are passed to ssh, so that ``Match user`` blocks apply.
        mapped = mapped_by == MAPPED
        settings = await self._config.settings(host, "" if mapped else mapping.user, 0 if mapped else mapping.port)
        facts: list[SettingSource] = []

        def choose(field: str, override: str, configured: str) -> str:
            value, source = (override, mapped_by) if override else (configured, settings.origin)
            overridden = f"{settings.origin}: {configured}" if override and override != configured else ""
            facts.append(SettingSource(field, value, source, overridden))
            return value

        real = settings.get("hostname", host)
        facts.append(SettingSource("host", real, settings.origin if real != host else host_source))
        user = settings.get("user") or local_user()
        if via and not mapping.user and user == local_user() != via.user and not self._config.sets_user(host):
            user = via.user
            facts.append(SettingSource("user", user, _FROM_SWARM))
        else:
            user = choose("user", mapping.user, user)
        port = int(choose("port", str(mapping.port or ""), settings.get("port", "22")))
        if not names.is_host(real) or not names.is_user(user):
            raise Unreachable(f"{user}@{real} from {settings.origin} is not a valid login.")
        expand = self._expander(settings, host, real, user, port)
        jump = await self._jump(mapping, settings, expand, depth)
        jump_source = mapped_by if mapping.jump is not None else settings.origin
        facts.append(SettingSource("jump", ", ".join(map(str, jump)) or "none", jump_source))
        keys = (expand(mapping.key),) if mapping.key else tuple(map(expand, settings.get_all("identityfile")))
        if mapping.key:
            facts.append(SettingSource("key", mapping.key, mapped_by))
        command, timeout = settings.get("proxycommand"), settings.get("connecttimeout")
        return SshTarget(
            host=real,
            user=user,
            port=port,
            keys=keys,
            certificates=() if mapping.key else tuple(map(expand, settings.get_all("certificatefile"))),
            agent=self._agent(settings, expand),
            keys_only=bool(mapping.key) or settings.get_bool("identitiesonly", False),
            methods=_methods(settings),
            batch=settings.get_bool("batchmode", False),
            jump=jump,
            proxy_command=expand.tokens(command) if command and not jump and mapping.jump is None else "",
            known_hosts=tuple(map(expand, settings.get_all("userknownhostsfile"))),
            system_known_hosts=settings.get_all("globalknownhostsfile"),
            revoked_keys=tuple(map(expand, settings.get_all("revokedhostkeys"))),
            host_key_alias=settings.get("hostkeyalias"),
            hash_known_hosts=settings.get_bool("hashknownhosts", False),
            family={"inet": socket.AF_INET, "inet6": socket.AF_INET6}.get(settings.get("addressfamily"), 0),
            ciphers=_algorithms(settings, "Ciphers", real),
            macs=_algorithms(settings, "MACs", real),
            kex_algorithms=_algorithms(settings, "KexAlgorithms", real),
            host_key_types=_algorithms(settings, "HostKeyAlgorithms", real),
            user_key_types=_algorithms(settings, "PubkeyAcceptedAlgorithms", real),
            ca_signature_types=_algorithms(settings, "CASignatureAlgorithms", real),
            connect_timeout=float(timeout) if timeout.isdigit() else 0.0,
            origin=settings.origin if settings.has_host_block else mapped_by or host_source,
            has_host_block=settings.has_host_block,
            facts=tuple(facts),
        )

    async def _jump(
        self, mapping: NodeMapping, settings: SshSettings, expand: _Expander, depth: int
    ) -> tuple[SshTarget, ...]:
        """Returns an SSH target for each jump host in the ``ProxyJump`` chain.

        As in ssh, only the first jump host may itself be reached through further jump hosts.
        """
        text = expand.tokens(settings.get("proxyjump") if mapping.jump is None else mapping.jump)
        try:
            chain = names.parse_hops(text)
        except ValueError as error:
            raise Unreachable(
                f"Invalid jump host {text!r}: expected [user@]host[:port].", original=str(error)
            ) from error
        if chain and depth >= _MAX_HOPS:
            raise Unreachable(f"The jump hosts form a loop: {text}.", hint="See ProxyJump in ~/.ssh/config.")
        resolved: list[SshTarget] = []
        for number, hop in enumerate(chain):
            requested = NodeMapping(user=hop.user, port=hop.port, jump=None if number == 0 else "")
            target = await self._target(hop.host, requested, "the jump host", "the jump host", None, depth + 1)
            resolved += [*target.jump, replace(target, jump=())]
        return tuple(resolved)

    def _agent(self, settings: SshSettings, expand: _Expander) -> str:
        configured = " ".join(settings.values.get("identityagent", ()))
        if not configured or configured == "SSH_AUTH_SOCK":
            return self._environ.get("SSH_AUTH_SOCK", "")
        if configured.lower() == "none":
            return ""
        if configured.startswith("$") and configured[1:2] != "{":
            return self._environ.get(configured[1:], "")
        return expand(configured)

    def _expander(self, settings: SshSettings, alias: str, host: str, user: str, port: int) -> _Expander:
        local = socket.gethostname()
        jump = _LAST_HOP.sub("", settings.get("proxyjump"))
        tokens = {
            "%": "%",
            "d": str(self._config.home),
            "h": host,
            "i": str(os.getuid()),
            "k": settings.get("hostkeyalias", alias),
            "L": local.partition(".")[0],
            "l": local,
            "n": alias,
            "p": str(port),
            "r": user,
            "u": local_user(),
            "j": jump,
            "C": hashlib.sha1(f"{local}{host}{port}{user}{jump}".encode()).hexdigest(),
        }
        return _Expander(tokens, self._environ, str(self._config.home))


class _Expander:
    """Expands ``~``, ``${VARIABLE}`` and the tokens of ssh_config(5)."""

    def __init__(self, tokens: Mapping[str, str], environ: Mapping[str, str], home: str) -> None:
        self._tokens, self._environ, self._home = tokens, environ, home

    def __call__(self, text: str) -> str:
        if text == "~" or text.startswith("~/"):
            text = self._home + text[1:]
        elif text.startswith("~"):
            text = folders.expand(text)
        return self.tokens(_VARIABLE.sub(lambda m: self._environ.get(m[1], m[0]), text))

    def tokens(self, text: str) -> str:
        """Expands ssh_config tokens such as ``%h``, but not ``~`` or environment variables.

        Used for ``ProxyJump``, which supports only tokens, and for ``ProxyCommand``, where the shell expands the rest.
        """
        return _TOKEN.sub(lambda m: self._tokens.get(m[1], m[0]), text)


def _methods(settings: SshSettings) -> tuple[str, ...]:
    allowed = {
        "publickey": settings.get("pubkeyauthentication", "yes").lower() != "no",
        "keyboard-interactive": settings.get_bool("kbdinteractiveauthentication", True),
        "password": settings.get_bool("passwordauthentication", True),
    }
    preferred = _split_option(settings, "preferredauthentications") or METHODS
    return tuple(method for method in preferred if allowed.get(method, False))


def _algorithms(settings: SshSettings, option: str, host: str) -> tuple[str, ...]:
    """Returns the algorithms that an SSH config option such as ``Ciphers`` lists; empty if it is unset.

    Raises ``Unreachable`` if the option is set but its list is empty.
    """
    configured = _split_option(settings, option.lower())
    if not configured and option.lower() in settings.values:
        raise problems.no_algorithm(host, option, ())
    return configured


def _split_option(settings: SshSettings, name: str) -> tuple[str, ...]:
    return tuple(part for part in settings.get(name).split(",") if part)


def _distinct(targets: list[SshTarget]) -> list[SshTarget]:
    distinct: list[SshTarget] = []
    for target in targets:
        if all((target.host, target.port, target.user) != (k.host, k.port, k.user) for k in distinct):
            distinct.append(target)
    return distinct


def _through(via: SshTarget, target: SshTarget) -> SshTarget:
    """Returns a copy of ``target`` that connects through ``via`` as its first jump host."""
    facts = tuple(fact for fact in target.facts if fact.field != "jump")
    hops = (replace(via, jump=()), *target.jump)
    also = ", ".join(str(hop) for hop in target.jump) or "directly"
    jump_fact = SettingSource("jump", ", ".join(str(hop) for hop in hops), _FROM_SWARM, also)
    return replace(target, jump=(*via.jump, *hops), facts=(*facts, jump_fact))

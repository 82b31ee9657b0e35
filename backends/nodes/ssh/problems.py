"""Translates SSH failures into a message and a hint."""

from __future__ import annotations

import errno
import socket
from collections.abc import Sequence
from typing import TYPE_CHECKING

from backends.model.access.target import SshTarget
from backends.nodes.ssh import obstacles
from backends.util.errors import (
    AuthRefused,
    BackendError,
    Disconnected,
    HostKeyRefused,
    TimedOut,
    Unreachable,
    last_address,
)

if TYPE_CHECKING:
    from backends.nodes.ssh.login import Login

#: The server's message when it disconnects after too many failed logins (OpenSSH's auth.c). There is no error code for
#: this case.
_TOO_MANY = "too many authentication failures"


def describe_address(target: SshTarget) -> str:
    """Formats an SSH server's address and jump hosts for display, e.g. ``10.20.1.25 port 22``."""
    via = f" through {target.via}" if target.via else ""
    return f"{target.host} port {target.port}{via}"


def no_algorithm(host: str, option: str, configured: Sequence[str]) -> Unreachable:
    """Returns the error for an algorithm list in the SSH config that contains no supported algorithm."""
    listed = ",".join(configured) or "the list is empty"
    certificates = any("-cert-" in name for name in configured)
    return Unreachable(
        f"{option} in the SSH configuration leaves no usable algorithm for {host}: {listed}.",
        hint=f"Add an algorithm that dnet-tui supports to {option} in ~/.ssh/config, or remove that line."
        + (" Certificates need a @cert-authority line in known_hosts." if certificates else ""),
    )


def explain(
    target: SshTarget, error: BaseException, login: Login | None, limit: float, proxy_stderr: str = ""
) -> BackendError:
    """Translates the exception from a failed SSH connection attempt into a ``BackendError`` with a message and hint.

    ``login`` is ``None`` if no TCP connection was established, ``limit`` is the timeout in seconds, and
    ``proxy_stderr`` is the last line that the ``ProxyCommand`` wrote to stderr.
    """
    import asyncssh

    if isinstance(error, BackendError):
        return error
    original = str(error) or type(error).__name__
    error = last_address(error)
    where = describe_address(target)
    if isinstance(error, asyncssh.PermissionDenied) or _TOO_MANY in original.lower():
        return _auth_error(target, login, original)
    if isinstance(error, asyncssh.HostKeyNotVerifiable):
        reason = original.removesuffix(f" for host {target.host}").removesuffix(".")
        return HostKeyRefused(
            f"The host certificate of {target.key_name} cannot be trusted: {reason}.",
            hint="Check @cert-authority in known_hosts, and that the certificate names this host and has not expired. "
            "One that is signed with SHA-1 needs CASignatureAlgorithms +ssh-rsa in ~/.ssh/config.",
            original=original,
        )
    if isinstance(error, TimeoutError) and not isinstance(error, asyncssh.Error):
        message, hint = _timed_out(target, original, login, limit)
        return TimedOut(message, hint=hint, original="" if original == "name" else original)
    if isinstance(error, socket.gaierror):
        message = f"The name {target.host} cannot be resolved."
        hint = "Set the node's address in its SSH settings, or a HostName in ~/.ssh/config."
    elif isinstance(error, asyncssh.KeyExchangeFailed):
        message = f"{where} and dnet-tui have no algorithm in common: {original}."
        hint = "An old server may need Ciphers, MACs, KexAlgorithms or HostKeyAlgorithms in ~/.ssh/config."
    elif isinstance(error, asyncssh.ChannelOpenError):
        message = f"{target.via} cannot forward to {target.host} port {target.port}: {error.reason or original}."
        hint = "Its sshd may not allow forwarding (AllowTcpForwarding), or it cannot reach that machine."
    elif isinstance(error, ConnectionRefusedError):
        message = f"{where} refuses connections."
        hint = "Is sshd running there, and on this port? A port can be set in the SSH settings."
    elif isinstance(error, (asyncssh.ConnectionLost, ConnectionError)):
        message, hint = _closed_by_peer(target, login, proxy_stderr)
        original = proxy_stderr or original
    elif isinstance(error, OSError) and error.errno in (errno.EHOSTUNREACH, errno.ENETUNREACH):
        hint = "Are the machine and the network path to it up?"
        return obstacles.NoRouteToHost(f"There is no route to {where}.", hint=hint, original=original)
    elif isinstance(error, OSError):
        message, hint = f"{where} cannot be reached: {error.strerror or original}.", ""
    elif isinstance(error, asyncssh.Error):
        message = f"No SSH connection to {where}: {error.reason or original}."
        hint = "Is sshd listening on that port? Check its log."
    else:
        message, hint = f"The connection to {where} failed: {original}.", ""
    no_server = isinstance(error, (OSError, asyncssh.ChannelOpenError, asyncssh.ConnectionLost))
    return (obstacles.NoServer if no_server else Unreachable)(message, hint=hint, original=original)


def lost(target: SshTarget, error: BaseException | None) -> Disconnected:
    """Returns a ``Disconnected`` error that explains why an established SSH connection ended."""
    text = str(error or "")
    if error is None:
        return Disconnected(f"The SSH connection to {target.host} was closed.")
    timed_out = isinstance(error, TimeoutError) or "keepalive" in text or getattr(error, "errno", 0) == errno.ETIMEDOUT
    why = "it stopped responding" if timed_out else "the server closed it"
    return Disconnected(
        f"The SSH connection to {target.host} was lost: {why}.",
        hint="It reconnects automatically.",
        original=text or type(error).__name__,
    )


def _auth_error(target: SshTarget, login: Login | None, original: str) -> AuthRefused:
    from backends.nodes.ssh.offers import LoginRecord

    record, offered = (login.record, tuple(login.offered)) if login else (LoginRecord(), ())
    obstacle = obstacles.of_login(target, record, obstacles.Environment.current(), offered)
    tried, locked = ", ".join(dict.fromkeys(record.tried)), list(dict.fromkeys(record.locked))
    notes = list(dict.fromkeys(record.withheld))
    if _TOO_MANY in original.lower():
        # The server disconnected before all keys were tried; which key it saw last is unknown.
        obstacle = obstacles.TOO_MANY_KEYS
        notes.append("Servers end a login after a few tries (MaxAuthTries).")
        reason = f": too many tries (offered: {tried})." if tried else " after too many tries."
    elif tried:
        reason = f" (tried {tried})."
    elif locked:
        keys = "the key" if len(locked) == 1 else "the keys"
        reason = f": {keys} {', '.join(locked)} {'needs' if len(locked) == 1 else 'need'} a passphrase."
    else:
        reason = ": no key available."
        if offered:
            notes.append(f"Login methods that the server allows: {', '.join(offered)}.")
    if tried or not locked:
        notes.append("Not retried automatically, so that the server does not block your address.")
    fix = obstacle.fix.replace(obstacles.AT_ANY_NODE, f"@{target.host}")
    hints = [fix, *(note for note in notes if note not in fix)]
    if not fix.endswith("."):  # the fix ends with a command, so put it last, where it is easy to copy
        hints.append(hints.pop(0))
    message = f"SSH login as {target.user} on {target.host} failed{reason}"
    return obstacles.LoginRefused(message, obstacle, hint=" ".join(hints), original=original)


def _timed_out(target: SshTarget, original: str, login: Login | None, limit: float) -> tuple[str, str]:
    """Returns (message, hint) for an SSH connection attempt that timed out, depending on how far it got."""
    where, seconds = describe_address(target), f"{limit:g} s"
    if original == "name":
        return f"The name {target.host} was not resolved within {seconds}.", "Is the DNS resolver responding?"
    if login is None:
        hint = "The machine is down or unreachable, or a firewall drops the packets."
        return f"No response from {where} within {seconds}.", hint
    if login.phase == "greeting":
        hint = "Its sshd is hung or overloaded, or something else listens on that port."
        return f"{where} accepts connections but never responds.", hint
    return f"The login to {where} did not finish within {seconds}.", "Check its sshd log for the delay."


def _closed_by_peer(target: SshTarget, login: Login | None, proxy_stderr: str) -> tuple[str, str]:
    """Returns (message, hint) for an SSH connection that the server or ``ProxyCommand`` closed before the login."""
    where = describe_address(target)
    if target.proxy_command:
        hint = "See ProxyCommand in ~/.ssh/config, and run it by hand."
        return f"The proxy command for {target.host} exited{f': {proxy_stderr}' if proxy_stderr else ''}.", hint
    if login is not None and login.phase == "login":
        return f"{where} closed the connection during login.", "Check its sshd log."
    return (
        f"{where} accepts connections and closes them immediately.",
        "Its sshd may be at its limit (MaxStartups), or may have banned this address for failed logins: wait, "
        "and check its log.",
    )

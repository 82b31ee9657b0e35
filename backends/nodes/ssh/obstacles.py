"""Diagnoses why a node's Docker engine cannot be reached over SSH, and tells the user how to fix it.

A diagnosis (``SshObstacle``) contains no host name, so that nodes with the same problem can be listed together.
"""

from __future__ import annotations

import os
from collections.abc import Collection
from dataclasses import dataclass
from typing import TYPE_CHECKING

from backends.model.access.questions import QuestionKind
from backends.model.access.status import SshObstacle, SshStep
from backends.model.access.target import SshTarget
from backends.util import own_container, quoting
from backends.util.errors import (
    AuthRefused,
    BackendError,
    HostKeyChanged,
    HostKeyRefused,
    HostKeyUnknown,
    PermissionRefused,
    SuggestedAction,
    SuggestedCommand,
    TimedOut,
    Unreachable,
)
from backends.util.quoting import command_line

if TYPE_CHECKING:
    from backends.nodes.ssh.offers import LoginRecord

_MAX_REASON = 28
_SETTINGS = "press M in the Nodes view, or edit ~/.ssh/config"

UNKNOWN_HOST_KEY = SshObstacle(SshStep.HOST_KEY, "unknown host key", "Compare the fingerprint, and accept the key.")
TOO_MANY_KEYS = SshObstacle(
    SshStep.LOGIN,
    "too many keys offered",
    "To offer only the right key, set it in the SSH settings (press M in the Nodes view), "
    "or use IdentityFile with IdentitiesOnly in ~/.ssh/config.",
)
_NO_SERVER = SshObstacle(
    SshStep.NETWORK,
    "no sshd responds",
    "If the node is up, start sshd on it and open its port to this machine, "
    f"or set another host, port or jump host ({_SETTINGS}).",
)
#: Stands for the host in a fix, so that nodes with the same obstacle share one message.
AT_ANY_NODE = "@NODE"


class NoServer(Unreachable):
    """No SSH server responds at the address."""


class NoRouteToHost(Unreachable):
    """The network reports that the address cannot be reached."""


class LoginRefused(AuthRefused):
    """Raised if an SSH login fails. ``obstacle`` holds the cause and how to fix it."""

    def __init__(self, message: str, obstacle: SshObstacle, *, hint: str, original: str) -> None:
        super().__init__(message, hint=hint, original=original)
        self.obstacle = obstacle


class EngineRefused(PermissionRefused):
    """Raised if the SSH login works, but the user has no permission to use Docker on the host.

    ``obstacle`` holds the cause and how to fix it.
    """

    def __init__(
        self, message: str, obstacle: SshObstacle, *, hint: str, original: str, suggestion: SuggestedCommand
    ) -> None:
        super().__init__(message, hint=hint, original=original, suggestion=suggestion)
        self.obstacle = obstacle


@dataclass(frozen=True, slots=True, kw_only=True)
class Environment:
    """How dnet-tui was started: over SSH, in tmux, with sudo or in a container.

    Each of these can keep dnet-tui from using the user's SSH keys.
    """

    over_ssh: bool = False
    tmux: bool = False
    has_agent: bool = False
    """True if ``SSH_AUTH_SOCK`` is set."""
    sudo_user: str = ""
    """The user who ran sudo, if dnet-tui was started as root that way; otherwise empty."""
    container: bool = False
    mount_hint: str = ""
    """Instructions for mounting ``~/.ssh``, if dnet-tui runs in a container without that directory."""

    @classmethod
    def current(cls) -> Environment:
        sudo_user = os.environ.get("SUDO_USER", "")
        return cls(
            over_ssh=bool(os.environ.get("SSH_CONNECTION")),
            tmux=bool(os.environ.get("TMUX")),
            has_agent=bool(os.environ.get("SSH_AUTH_SOCK")),
            sudo_user=sudo_user if os.environ.get("USER") == "root" != sudo_user else "",
            container=own_container.inside(),
            mount_hint=own_container.hint(own_container.HostResource.SSH),
        )


@dataclass(frozen=True, slots=True, eq=False)
class LoginPrompt:
    """A prompt, such as for a password, at which an SSH login is waiting for the user.

    ``record`` holds the keys tried so far. ``offered`` holds the authentication methods that the server allows.
    """

    kind: QuestionKind
    target: SshTarget
    record: LoginRecord | None = None
    offered: Collection[str] = ()


def without_keys(
    target: SshTarget, record: LoginRecord, environment: Environment, offered: Collection[str] = ()
) -> SshObstacle | None:
    """Returns the problem "no SSH key or agent", with its fix, if a login found no SSH key to try.

    Returns ``None`` if the login found a key, even one that is locked with a passphrase.
    """
    if record.tried or record.locked:
        return None
    return SshObstacle(SshStep.KEY, "no SSH key or agent", _key_fix(target, record, environment, offered))


def at_prompt(prompt: LoginPrompt, keyless: SshObstacle | None, environment: Environment) -> SshObstacle | None:
    """Returns the problem to report while an SSH login waits for the user to answer a prompt.

    Returns ``None`` for a passphrase prompt.

    If the user has no SSH keys, pass the result of ``without_keys`` as ``keyless``. A prompt about an unknown host key
    is then reported as "no SSH key or agent".
    """
    if prompt.kind is QuestionKind.PASSPHRASE:
        return None
    if prompt.record is None:
        return keyless or UNKNOWN_HOST_KEY
    return _password(prompt.target, prompt.record, environment, prompt.offered)


def of_login(target: SshTarget, record: LoginRecord, environment: Environment, offered: Collection[str]) -> SshObstacle:
    """Returns the cause of a rejected SSH login and how to fix it, based on the credentials that were tried."""
    if record.locked:
        fixes = (
            f"No passphrase was entered for {key}; "
            f"if an agent is running, ssh-add {quoting.quote_path(key)} unlocks it."
            for key in dict.fromkeys(record.locked)
        )
        return SshObstacle(SshStep.KEY, "SSH key needs a passphrase", " ".join(fixes))
    if record.unanswered:
        return _password(target, record, environment, offered)
    if keyless := without_keys(target, record, environment, offered):
        return keyless
    reason = f"login as {target.user} rejected"
    fix = _key_fix(target, record, environment, offered)
    if record.used in ("password", "keyboard-interactive"):
        fix = f"Try again with the right password or code, or set a user other than {target.user} ({_SETTINGS})."
    return SshObstacle(SshStep.LOGIN, reason if len(reason) <= _MAX_REASON else "login rejected", fix)


def join_docker_group(user: str) -> SuggestedCommand:
    return SuggestedCommand(SuggestedAction.JOIN_GROUP, command_line("sudo usermod -aG docker", user))


def of_socket(user: str, sudo_error: str) -> SshObstacle:
    """Returns the cause and fix to report when ``user`` has no permission to use a node's Docker socket.

    ``sudo_error`` is the error message from sudo, or empty if sudo was not tried.
    """
    if not sudo_error:
        reason = "no access to Docker's socket"
        sudo = f"If {user} has passwordless sudo, set ssh_sudo = true, or press M in the Nodes view and turn on sudo."
    elif "password is required" in sudo_error or "authentication is required" in sudo_error:
        reason, sudo = "sudo needs a password", "dnet-tui cannot enter a password for sudo."
    else:
        reason, sudo = "sudo failed", f"{user} cannot run docker with sudo."
    join = join_docker_group(user).command
    return SshObstacle(SshStep.ENGINE, reason, f"{sudo} To join the node's docker group (equivalent to root): {join}")


def of_error(error: BackendError, keyless: SshObstacle | None, *, logged_in: bool) -> SshObstacle:
    """Returns the cause and fix to report when a node's engine could not be reached over SSH.

    ``logged_in`` is true if the error happened after a successful SSH login.

    If the user has no SSH keys, pass the result of ``without_keys`` as ``keyless``. An unknown host key is then
    reported as "no SSH key or agent".
    """
    if isinstance(error, (LoginRefused, EngineRefused)):
        return error.obstacle
    if isinstance(error, HostKeyUnknown):
        return keyless or UNKNOWN_HOST_KEY
    if isinstance(error, HostKeyChanged):
        return SshObstacle(SshStep.OTHER, "host key has changed", error.hint)
    if isinstance(error, HostKeyRefused):
        return SshObstacle(SshStep.OTHER, "host key is not trusted", error.hint)
    if logged_in:
        return SshObstacle(SshStep.OTHER, "no engine responds over SSH", error.hint)
    if isinstance(error, NoServer):
        return _NO_SERVER
    if isinstance(error, (NoRouteToHost, TimedOut)):
        return SshObstacle(
            SshStep.NETWORK,
            "SSH timed out" if isinstance(error, TimedOut) else "no route to host",
            "Check the network path to the node and open its SSH port to this machine, "
            f"or set another host, port or jump host ({_SETTINGS}).",
        )
    return SshObstacle(SshStep.OTHER, "SSH cannot connect", error.hint or f"Check the SSH settings ({_SETTINGS}).")


def _password(
    target: SshTarget, record: LoginRecord, environment: Environment, offered: Collection[str]
) -> SshObstacle:
    fix = "Enter it when dnet-tui asks."
    if "publickey" in offered and not record.used:  # otherwise no key would replace the prompt
        fix = f"Enter it when dnet-tui asks, or use a key. {_key_fix(target, record, environment, offered)}"
    return SshObstacle(SshStep.PASSWORD, "login needs a password", fix)


def _key_fix(target: SshTarget, record: LoginRecord, environment: Environment, offered: Collection[str]) -> str:
    """Returns instructions for setting up an SSH key that the server accepts."""
    if "publickey" not in target.methods:
        return "Allow keys in ~/.ssh/config: see PubkeyAuthentication and PreferredAuthentications."
    if record.ignored:
        return " ".join(record.ignored)
    if target.keys_only and not record.tried:
        return f"The configured key does not exist, and no other may be used. Correct its path ({_SETTINGS})."
    agent = "" if target.keys_only else _agent_fix(target, record, environment)
    install = f"add your public key to ~{target.user}/.ssh/authorized_keys on the node."
    if "password" in offered:  # ssh-copy-id has to log in too
        options = [
            *(("-p", str(target.port)) if target.port != 22 else ()),
            *(("-o", f"ProxyJump={','.join(map(str, target.jump))}") if target.jump else ()),
        ]
        install = f"install your key: {command_line('ssh-copy-id', *options, target.user + AT_ANY_NODE)}"
    if not record.tried:
        return agent or f"Set the path of your key ({_SETTINGS}), or create one with ssh-keygen and {install}"
    settings = f"another key, or a user other than {target.user} ({_SETTINGS})"
    return f"{agent} Or set {settings}." if agent else f"Set {settings}, or {install}"


def _agent_fix(target: SshTarget, record: LoginRecord, environment: Environment) -> str:
    """Returns instructions for making the keys in the user's SSH agent available to dnet-tui.

    Returns ``""`` if nothing needs fixing, or if the user probably has no agent.
    """
    if record.agent_keys:
        return environment.mount_hint
    if record.agent_keys == 0:
        where = " on the machine that you logged in from" if environment.over_ssh else ""
        return f"Your SSH agent has no keys: run ssh-add{where}."
    if environment.has_agent and not target.agent:
        return "IdentityAgent in ~/.ssh/config turns off your SSH agent: remove that line."
    forward = "Log in to this machine with ssh -A (after ssh-add on your computer)"
    if environment.container:
        options = '-v "$SSH_AUTH_SOCK:$SSH_AUTH_SOCK" -e SSH_AUTH_SOCK'
        fix = f"{forward}, and start dnet-tui with its wrapper script, or add {options} to docker run."
        return f"{environment.mount_hint} {fix}".lstrip()
    if environment.sudo_user and not target.agent:
        user = f" Press M in the Nodes view to set the user {environment.sudo_user}." if target.user == "root" else ""
        return f"sudo hides your SSH agent. {forward}, and run sudo --preserve-env=SSH_AUTH_SOCK dnet-tui.{user}"
    dead = "Your SSH agent does not respond. " if target.agent else ""
    if environment.over_ssh and environment.tmux:
        update = 'eval "$(tmux showenv -s SSH_AUTH_SOCK)"'
        return f"{dead}{forward}, attach to tmux, run {update}, and start dnet-tui again."
    if environment.over_ssh:
        return f"{dead}{forward}, and start dnet-tui again."
    return dead and f'{dead}Run eval "$(ssh-agent)" and ssh-add, and start dnet-tui again.'

"""Reads the SSH config when ``ssh`` is not installed.

Uses asyncssh's parser, adapted to give the same results as ``ssh -G``.
"""

from __future__ import annotations

import fnmatch
import os
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

#: Options whose raw values we need, but that asyncssh ignores or converts.
_AS_WRITTEN = ("addressfamily", "batchmode", "hashknownhosts", "identityagent", "proxycommand", "revokedhostkeys")
_DEFAULT_KEYS = ("id_rsa", "id_ecdsa", "id_ecdsa_sk", "id_ed25519", "id_ed25519_sk")
Values = dict[str, tuple[str, ...]]


def read_config(file: Path, local_user: str, host: str, user: str, port: int) -> tuple[Values, list[str]]:
    """Reads the settings for ``host`` from an SSH config file.

    Returns two values: the options by lower-case name, and the patterns of the matching ``Host`` lines. Raises
    ``OSError`` or ``ValueError`` if the file cannot be read or parsed.

    The caller must first import asyncssh with ``backends.nodes.ssh.library.load()``.
    """
    from asyncssh.config import SSHClientConfig

    config_class: Any = SSHClientConfig
    reader = config_class(None, False, False, False, local_user, user or (), host, port or (), (), ())
    written: Values = {}
    matched: list[str] = []

    def handle(handler: Callable[..., None] | None, _: object, option: str, args: list[str]) -> None:
        arguments = list(args)  # the handler consumes them
        if handler is None:
            written.setdefault(option, tuple(arguments))
            args.clear()
            return
        handler(reader, option, args)
        if option == "Host" and reader._matching:
            matched.append(" ".join(arguments))

    handlers = reader._handlers | {name: (name, None) for name in _AS_WRITTEN}
    reader._handlers = {name: (option, partial(handle, handler)) for name, (option, handler) in handlers.items()}
    if os.access(file, os.R_OK):
        reader.parse(file)
    defaults = {
        "hostname": (host,),
        "user": (local_user,),
        "port": ("22",),
        "identityfile": tuple(f"~/.ssh/{name}" for name in _DEFAULT_KEYS),
        "userknownhostsfile": ("~/.ssh/known_hosts", "~/.ssh/known_hosts2"),
        "globalknownhostsfile": ("/etc/ssh/ssh_known_hosts", "/etc/ssh/ssh_known_hosts2"),
    }
    values = {name.lower(): _texts(value) for name, value in reader.get_options(False).items()}
    return defaults | values | written | _algorithms(values), matched


def _texts(value: object) -> tuple[str, ...]:
    if isinstance(value, (list, tuple)):
        return tuple(str(part) for part in value)
    if isinstance(value, bool):
        return ("yes" if value else "no",)
    if isinstance(value, float):  # a time, which ssh prints in whole seconds
        return (str(round(value)),)
    return () if value is None else (str(value),)


def _algorithms(values: Values) -> Values:
    """Expands the algorithm lists of an SSH config, such as ``Ciphers``, into explicit lists of names.

    Handles wildcards and the prefixes ``+`` (append to the defaults), ``^`` (prepend) and ``-`` (remove).
    """
    from asyncssh import encryption, kex, mac, public_key

    key_types = public_key.get_default_certificate_algs() + public_key.get_default_public_key_algs()
    expanded: Values = {}
    for name, default in (
        ("ciphers", encryption.get_default_encryption_algs()),
        ("macs", mac.get_default_mac_algs()),
        ("kexalgorithms", kex.get_default_kex_algs()),
        ("hostkeyalgorithms", key_types),
        ("pubkeyacceptedalgorithms", key_types),
        ("casignaturealgorithms", public_key.get_default_ca_signature_algs()),
    ):
        if text := "".join(values.get(name, ())):
            default_names = [algorithm.decode() for algorithm in default]
            patterns = text.lstrip("+-^").split(",")
            configured = [
                match for pattern in patterns for match in fnmatch.filter(default_names, pattern) or [pattern]
            ]
            lists = {
                "+": default_names + configured,
                "^": configured + default_names,
                "-": [algorithm for algorithm in default_names if algorithm not in configured],
            }
            expanded[name] = (",".join(dict.fromkeys(lists.get(text[0], configured))),)
    return expanded

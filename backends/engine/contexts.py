"""Selects the engine from flags, the environment, docker contexts and the default socket.

Precedence follows the docker CLI: ``--host``, ``--context``, ``DOCKER_HOST``, ``DOCKER_CONTEXT``, the current context
in ``config.json``, the default socket. The layout of the context store (``contexts/meta/<sha256 of the
name>/meta.json``, ``contexts/tls/<same>/docker``) follows docker/cli ``cli/context/store``.
"""

from __future__ import annotations

import contextlib
import os
import re
import stat
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote, urlsplit

from backends.engine import docker_config
from backends.util.errors import BadAddress

#: Default socket of the engine.
DEFAULT_SOCKET = "/var/run/docker.sock"
#: Context that the docker CLI derives from the environment; it is not in the store.
DEFAULT_CONTEXT = "default"
_SCHEMES = ("unix", "tcp", "ssh")
#: The default ports that this module fills in when an address has no port.
_DEFAULT_PORTS = (2375, 2376, 80, 443)


class TlsMaterial(NamedTuple):
    """The certificate and key files for a TLS connection to an engine.

    If ``skip_verify`` is true, the server's certificate is not verified.
    """

    ca: Path | None = None
    cert: Path | None = None
    key: Path | None = None
    skip_verify: bool = False


def engine_label(context: str, url: str) -> str:
    """Returns the name that identifies an engine in dnet-tui's saved files.

    Normally, returns the name of the docker context. Returns ``url`` instead if the context is ``default`` but the
    engine is not at the default socket.
    """
    usual = context != DEFAULT_CONTEXT or url in ("", f"unix://{DEFAULT_SOCKET}")
    return context if usual else url


class EndpointSpec(NamedTuple):
    """Address of an engine and where it was configured."""

    url: str
    """``unix:///path``, ``tcp://host:port`` or ``ssh://user@host:port``.

    A ``tcp`` URL always has a port and keeps a proxy's path prefix: ``tcp://gate:2375/engine/a``.
    """
    context: str = DEFAULT_CONTEXT
    """Name of the docker context; ``default`` if none was used."""
    tls: TlsMaterial | None = None
    """The TLS certificates and options; ``None`` if TLS is not used."""
    origin: str = "the default socket"
    """Where the address came from: ``--host``, ``context prod``, ``DOCKER_HOST``, ``the default socket``."""

    @property
    def scheme(self) -> str:
        """The URL's scheme: ``unix``, ``tcp`` or ``ssh``."""
        return self.url.partition("://")[0]

    @property
    def path(self) -> str:
        """The socket's file path, such as ``/var/run/docker.sock``. Valid only for a ``unix://`` URL."""
        return self.url.removeprefix("unix://")

    @property
    def host(self) -> str:
        """The URL's host name or IP address, without IPv6 brackets. Valid only for a ``tcp://`` or ``ssh://`` URL."""
        return urlsplit(self.url).hostname or ""

    @property
    def port(self) -> int | None:
        """The URL's port, or ``None`` if the URL has no port. Valid only for a ``tcp://`` or ``ssh://`` URL."""
        return urlsplit(self.url).port

    def is_at(self, address: str) -> bool:
        """Returns whether ``address`` refers to the same engine as this endpoint.

        Differences in notation and in the SSH user name are ignored. Raises ``BadAddress`` if ``address`` is invalid.
        """
        own_port = self.port if self.scheme == "tcp" else None
        other = parse_host(address, "the address", port=own_port if own_port in _DEFAULT_PORTS else 2375)
        return _normalize(other) == _normalize(self.url)


def _normalize(url: str) -> tuple[str, str, int, str]:
    """Normalises an address to scheme, host, port and path."""
    parts = urlsplit(url)
    port = parts.port or (22 if parts.scheme == "ssh" else 0)
    # /var/run is a symlink to /run on most machines.
    path = os.path.realpath(parts.path) if parts.scheme == "unix" else os.path.normpath(parts.path or "/")
    return parts.scheme, parts.hostname or "", port, path


class ContextEntry(NamedTuple):
    """A docker context, as listed by ``docker context ls``. ``problem`` says why it is unusable, or is empty."""

    name: str
    url: str = ""
    description: str = ""
    problem: str = ""


def resolve(host: str | None, context: str | None, env: Mapping[str, str], home: Path) -> EndpointSpec:
    """Returns the Docker engine address to connect to, chosen from the options, environment or current context.

    ``host`` and ``context`` are the values of ``--host`` and ``--context``. Raises ``BadAddress`` for an invalid host
    or an unreadable context.
    """
    if host:
        return _from_host(host, "--host", env, home)
    if context:
        return _from_name(context, f"context {context}", env, home)
    if env.get("DOCKER_HOST"):
        return _from_host(env["DOCKER_HOST"], "DOCKER_HOST", env, home)
    if env.get("DOCKER_CONTEXT"):
        name = env["DOCKER_CONTEXT"]
        return _from_name(name, f"context {name} from DOCKER_CONTEXT", env, home)
    current = docker_config.load(env, home).context or DEFAULT_CONTEXT
    return _from_name(current, f"context {current}", env, home)


def list_contexts(env: Mapping[str, str], home: Path) -> tuple[ContextEntry, ...]:
    """Lists all docker contexts, ``default`` first and the rest by name. Unusable contexts have ``problem`` set."""
    entries = []
    described = {
        **_stored(docker_config.folder(env, home) / "contexts"),
        DEFAULT_CONTEXT: "DOCKER_HOST or local engine",
    }
    for name in sorted(described, key=lambda name: (name != DEFAULT_CONTEXT, name)):
        try:
            entries.append(ContextEntry(name, _from_name(name, f"context {name}", env, home).url, described[name]))
        except BadAddress as error:
            description = "" if name == DEFAULT_CONTEXT else described[name]
            entries.append(ContextEntry(name, "", description, str(error)))
    return tuple(entries)


def parse_host(text: str, origin: str, *, port: int = 2375) -> str:
    """Converts a ``--host`` value to a full URL, like ``ParseHost`` in docker/cli ``opts/hosts.go``.

    A missing scheme defaults to ``tcp``, a missing host to ``localhost``, and a missing TCP port to ``port``. Unlike
    Docker, this also accepts ``http://``, ``https://`` and a plain socket path.

    Raises ``BadAddress`` for an invalid value. ``origin`` says where the value came from, for the error message.
    """
    text = text.strip()
    if text.startswith("/"):
        text = f"unix://{text}"
    scheme, separator, rest = text.partition("://")
    if not separator:
        scheme, rest = "tcp", text
    scheme = {"http": "tcp", "https": "tcp"}.get(scheme.lower(), scheme.lower())
    if scheme not in _SCHEMES:
        raise BadAddress(
            f"{_capitalize_origin(origin)} specifies {text}, but dnet-tui supports only unix, tcp and ssh.",
            hint="Use unix:///path, tcp://host:port or ssh://user@host.",
        )
    if scheme == "unix":
        return f"unix://{rest or DEFAULT_SOCKET}"
    authority, slash, path = rest.partition("/")
    if authority.count(":") > 1 and "[" not in authority:
        authority = f"[{authority}]"  # a bare IPv6 address, so there is no port
    try:
        parts = urlsplit(f"{scheme}://{authority}")
        name, explicit_port = parts.hostname or "", parts.port
    except ValueError as error:
        raise BadAddress(
            f"{_capitalize_origin(origin)} specifies {text}, which is not a valid address: {error}."
        ) from error
    if not rest.isprintable() or any(character.isspace() for character in authority) or (scheme == "ssh" and not name):
        raise BadAddress(f"{_capitalize_origin(origin)} specifies {text!r}, which has no valid host.")
    if scheme == "ssh":
        return f"ssh://{rest}"
    bracketed = f"[{name}]" if ":" in name else name or "localhost"
    path = quote(re.split("[?#]", path, maxsplit=1)[0].rstrip("/"), safe="/%:@!$&'()*+,;=~")
    return f"tcp://{bracketed}:{port if explicit_port is None else explicit_port}{slash if path else ''}{path}"


def _capitalize_origin(origin: str) -> str:
    return origin[:1].upper() + origin[1:]


def _from_host(text: str, origin: str, env: Mapping[str, str], home: Path) -> EndpointSpec:
    url = parse_host(text, origin, port=2376 if text.startswith("https://") else 2375)
    tls = _tls_of_environment(text, env, home) if url.startswith("tcp://") else None
    return EndpointSpec(url, DEFAULT_CONTEXT, tls, origin)


def _tls_of_environment(text: str, env: Mapping[str, str], home: Path) -> TlsMaterial | None:
    """Reads the TLS settings from environment variables, like the docker CLI.

    Any non-empty ``DOCKER_TLS_VERIFY`` enables certificate verification. ``DOCKER_TLS`` alone enables only encryption.
    """
    verify, encrypt = bool(env.get("DOCKER_TLS_VERIFY")), bool(env.get("DOCKER_TLS"))
    if not verify and not encrypt and not text.startswith("https://"):
        return None
    folder = Path(env["DOCKER_CERT_PATH"]) if env.get("DOCKER_CERT_PATH") else docker_config.folder(env, home)
    return _material(folder, skip_verify=not verify and encrypt)


def _material(folder: Path, *, skip_verify: bool) -> TlsMaterial:
    files = (folder / name for name in ("ca.pem", "cert.pem", "key.pem"))
    ca, cert, key = (file if _may_exist(file) else None for file in files)
    return TlsMaterial(ca, cert, key, skip_verify)


def _may_exist(path: Path) -> bool:
    """Returns whether ``path`` exists or might exist.

    If that cannot be checked, as with a permission error, returns ``True``. The error is then reported when the file is
    read.
    """
    try:
        path.stat()
    except OSError as error:
        return not isinstance(error, FileNotFoundError | NotADirectoryError)
    return True


def _default(env: Mapping[str, str], home: Path) -> EndpointSpec:
    if env.get("DOCKER_HOST"):
        return _from_host(env["DOCKER_HOST"], "DOCKER_HOST", env, home)
    if (tls := _tls_of_environment("", env, home)) is not None:
        # The docker CLI uses this address, too, and not the socket.
        variable = "DOCKER_TLS_VERIFY" if env.get("DOCKER_TLS_VERIFY") else "DOCKER_TLS"
        return EndpointSpec("tcp://localhost:2376", DEFAULT_CONTEXT, tls, f"{variable} without DOCKER_HOST")
    runtime = env.get("XDG_RUNTIME_DIR")
    if runtime and not os.path.lexists(DEFAULT_SOCKET):
        rootless = Path(runtime) / "docker.sock"
        if _is_socket(rootless):
            return EndpointSpec(f"unix://{rootless}", DEFAULT_CONTEXT, None, "the rootless engine's socket")
    return EndpointSpec(f"unix://{DEFAULT_SOCKET}")


def _is_socket(path: Path) -> bool:
    try:
        return stat.S_ISSOCK(path.stat().st_mode)
    except OSError:
        return False


def meta_path(store: Path, name: str) -> Path:
    import hashlib

    return store / "meta" / hashlib.sha256(name.encode("utf-8", "surrogatepass")).hexdigest() / "meta.json"


def _from_name(name: str, origin: str, env: Mapping[str, str], home: Path) -> EndpointSpec:
    if name == DEFAULT_CONTEXT:
        return _default(env, home)
    store = docker_config.folder(env, home) / "contexts"
    meta = meta_path(store, name)
    try:
        data = _read_meta(meta)
    except FileNotFoundError as error:
        known = ", ".join(sorted(_stored(store))) or "default (no others are defined)"
        raise BadAddress(
            f"There is no docker context {name!r}.", hint=f"Known contexts: {known}.", original=str(error)
        ) from error
    except (OSError, ValueError) as error:
        raise BadAddress(f"The docker context {name!r} cannot be read: {error}.") from error
    endpoints = data.get("endpoints")
    endpoint = endpoints.get("docker") if isinstance(endpoints, dict) else None
    address = docker_config.fields(endpoint).get("host") if isinstance(endpoint, dict) else None
    if not isinstance(endpoint, dict) or not isinstance(address, str) or not address:
        raise BadAddress(f"The docker context {name!r} has no Docker endpoint.")
    skip = docker_config.fields(endpoint).get("skiptlsverify") is True
    folder = store / "tls" / meta.parent.name / "docker"
    tls = _material(folder, skip_verify=skip) if skip or _may_exist(folder) else None
    # In a context, the default port is that of HTTP or HTTPS, not 2375 or 2376.
    url = parse_host(address, origin, port=443 if tls is not None else 80)
    return EndpointSpec(url, name, tls if url.startswith("tcp://") else None, origin)


def _read_meta(path: Path) -> dict[str, object]:
    return docker_config.fields(docker_config.parse_first_json(path.read_bytes()))


def _stored(store: Path) -> dict[str, str]:
    """Returns the description of each readable context in docker's context store, by name."""
    described = {}
    with contextlib.suppress(OSError):
        for folder in (store / "meta").iterdir():
            with contextlib.suppress(OSError, ValueError):
                data = _read_meta(folder / "meta.json")
                name, metadata = data.get("name"), data.get("metadata")
                if isinstance(name, str) and name:
                    described[name] = str(metadata.get("Description", "")) if isinstance(metadata, dict) else ""
    return described

"""Reads Docker's ``config.json`` the way the docker CLI does (docker/cli, ``cli/config``).

The CLI reads only the first JSON value in the file. It ignores the case of keys, invalid UTF-8 and individual values of
the wrong type. If the file is not JSON, it warns and uses its defaults. We do the same; otherwise we could connect to a
different engine than docker does.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from pathlib import Path
from types import MappingProxyType, NoneType
from typing import NamedTuple

_TYPE_NAMES: dict[type, str] = {str: "a string", list: "a list", dict: "an object"}
#: Characters allowed in a header name (RFC 9110, 5.6.2), and those forbidden in a value.
_NAME = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+\Z")
_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
#: Headers that the CLI always writes itself.
_OWN = frozenset({"Host", "User-Agent", "Content-Length", "Transfer-Encoding", "Trailer"})


class DockerConfig(NamedTuple):
    """The settings from docker's ``config.json`` that dnet-tui uses. ``problem`` describes any errors in the file."""

    path: Path
    context: str = ""
    """The ``currentContext`` setting."""
    headers: Mapping[str, str] = MappingProxyType({})
    """Extra HTTP headers for every Engine API request: ``DOCKER_CUSTOM_HEADERS`` if set, otherwise ``HttpHeaders``."""
    auths: Mapping[str, Mapping[str, str]] = MappingProxyType({})
    """Credentials by registry, with the keys ``username``, ``password`` and ``identitytoken``, or the key ``damaged``
    if they are unreadable.
    """
    store: str = ""
    """``credsStore``: the suffix of the credential helper's name."""
    helpers: Mapping[str, str] = MappingProxyType({})
    """``credHelpers``: the suffix of the credential helper's name, by registry."""
    proxies: Mapping[str, str] = MappingProxyType({})
    """Variables from ``proxies.default`` that new containers receive, e.g. ``HTTP_PROXY``."""
    prune_filters: tuple[str, ...] = ()
    """``pruneFilters``: filters added to every ``docker … prune``, such as ``label!=keep``."""
    problem: str = ""

    def __repr__(self) -> str:
        return f"DockerConfig({self.path!r})"  # the rest has credentials


def folder(env: Mapping[str, str], home: Path) -> Path:
    """Returns the directory of docker's configuration and contexts."""
    return Path(env["DOCKER_CONFIG"]) if env.get("DOCKER_CONFIG") else home / ".docker"


def load(env: Mapping[str, str], home: Path) -> DockerConfig:
    """Loads docker's ``config.json``.

    Never raises: even with a broken file, dnet-tui must be able to connect to Docker's default socket.
    """
    path = folder(env, home) / "config.json"
    problems: list[str] = []
    try:
        reader = _ConfigReader(f"docker's {path}", fields(parse_first_json(path.read_bytes())), problems)
    except FileNotFoundError:
        reader = _ConfigReader("", {}, problems)
    except (OSError, ValueError) as error:
        reader = _ConfigReader("", {}, problems)
        reason = (error.strerror or str(error)).lower() if isinstance(error, OSError) else str(error)
        problems.append(
            f"Docker's {path} cannot be read: {reason}. Like docker, dnet-tui ignores the context set in that file."
        )
    custom = env.get("DOCKER_CUSTOM_HEADERS")
    return DockerConfig(
        path,
        context=reader.get("currentContext", str),
        headers=_sendable(_custom(custom, problems) if custom else reader.texts("HttpHeaders"), problems),
        auths=reader.auths(),
        store=reader.get("credsStore", str),
        helpers=reader.texts("credHelpers"),
        proxies=reader.proxies(),
        prune_filters=tuple(text for text in reader.get("pruneFilters", list) if isinstance(text, str)),
        problem=" ".join(problems),
    )


class _ConfigReader:
    """Typed access to the values in docker's ``config.json``. Values of the wrong type are skipped and reported."""

    def __init__(self, where: str, values: Mapping[str, object], problems: list[str]) -> None:
        self._where, self._values, self._problems = where, values, problems

    def get[T](self, name: str, kind: type[T]) -> T:
        """Returns the setting ``name``. If it is missing or not of type ``kind``, returns an empty value such as
        ``""``.
        """
        value = self._values.get(name.lower(), kind())
        if isinstance(value, kind):
            return value
        self._report_wrong_type(name, _TYPE_NAMES[kind])
        return kind()

    def texts(self, name: str) -> dict[str, str]:
        entries = self.get(name, dict)
        for odd in [key for key, inner in entries.items() if not isinstance(inner, (str, NoneType))]:
            self._report_wrong_type(f"{odd} of {name}", "a string")
        return {key: inner for key, inner in entries.items() if isinstance(inner, str)}

    def proxies(self) -> dict[str, str]:
        try:
            settings = fields(self.get("proxies", dict).get("default") or {})
        except ValueError:
            settings = {}
        variables = {
            f"{kind.upper()}_PROXY": settings.get(f"{kind}proxy") for kind in ("http", "https", "no", "ftp", "all")
        }
        return {name: text for name, text in variables.items() if isinstance(text, str) and text}

    def auths(self) -> dict[str, dict[str, str]]:
        by_registry = {}
        for registry, entry in self.get("auths", dict).items():
            try:
                entry_fields = fields(entry)
                by_registry[registry] = {
                    key: inner for key, inner in entry_fields.items() if isinstance(inner, str) and inner
                }
                if by_registry[registry].get("auth"):
                    by_registry[registry] |= credentials(by_registry[registry].pop("auth"))
            except ValueError:
                by_registry[registry] = {"damaged": "yes"}
                self._report_wrong_type(f"auths entry {registry}", "a username and password")
        return by_registry

    def _report_wrong_type(self, name: str, expected: str) -> None:
        self._problems.append(f"In {self._where}, {name} is not {expected} and is ignored.")


def credentials(auth: str) -> dict[str, str]:
    """Decodes a registry's ``auth`` value in Docker's ``config.json`` into ``username`` and ``password``.

    Raises ``ValueError`` unless the value is ``user:password`` in base64.
    """
    import base64

    unwrapped = auth.replace("\r", "").replace("\n", "")  # Go ignores the line breaks of base64(1)
    user, colon, password = base64.b64decode(unwrapped, validate=True).decode("utf-8", "replace").partition(":")
    if not user or not colon:
        raise ValueError("it is not user:password")
    return {"username": user, "password": password.strip("\0")}


class _ObjectWithRepeats(dict[str, object]):
    """A JSON object that remembers its repeated keys."""

    def __init__(self, pairs: list[tuple[str, object]]) -> None:
        super().__init__(pairs)
        self.pairs = pairs


def parse_first_json(data: bytes) -> object:
    """Parses the JSON value at the start of ``data``, and ignores any text after it.

    Returns ``None`` if ``data`` is blank. Raises ``ValueError`` for invalid JSON; for a syntax error, the message
    includes the line number.
    """
    text = data.decode("utf-8", "replace")
    start = len(text) - len(text.lstrip(" \t\r\n"))
    if start == len(text):
        return None
    try:
        parsed, _ = json.JSONDecoder(parse_constant=_no_constant, object_pairs_hook=_ObjectWithRepeats).raw_decode(
            text, start
        )
    except json.JSONDecodeError as error:
        reason = "it begins with a byte-order mark" if text.startswith("\ufeff") else error.msg.lower()
        raise ValueError(f"{reason} (line {error.lineno})") from error
    except RecursionError as error:
        raise ValueError("it is nested too deeply") from error
    return parsed


def fields(parsed: object) -> dict[str, object]:
    """Returns a JSON object's fields with the keys converted to lower case. Null values are dropped.

    As in Go, the objects under a repeated key are merged.
    Raises ``ValueError`` if ``parsed`` is neither an object nor ``None``.
    """
    if parsed is None:
        return {}
    if not isinstance(parsed, dict):
        raise ValueError("it is not a JSON object")
    merged: dict[str, object] = {}
    for name, inner in parsed.pairs if isinstance(parsed, _ObjectWithRepeats) else parsed.items():
        earlier = merged.get(name.lower())
        if inner is not None:
            merged[name.lower()] = earlier | inner if isinstance(earlier, dict) and isinstance(inner, dict) else inner
    return merged


def _no_constant(name: str) -> object:
    raise ValueError(f"{name} is not valid JSON")


def _custom(text: str, problems: list[str]) -> dict[str, str]:
    """Parses ``DOCKER_CUSTOM_HEADERS``, a CSV list such as ``name=value,"other=a,b"``."""
    from backends.util import csv_record

    try:
        pairs = [pair.partition("=") for pair in csv_record.read(text)]
    except ValueError as error:
        pairs = [("", "", str(error))]
    if all(name.strip() and equals for name, equals, _ in pairs):
        return {name.strip(): header_value for name, _, header_value in pairs}
    problems.append(
        "DOCKER_CUSTOM_HEADERS is ignored: use comma-separated name=value pairs, "
        "and put double quotes around any pair that contains a comma."
    )
    return {}


def _sendable(headers: Mapping[str, str], problems: list[str]) -> dict[str, str]:
    """Returns the custom HTTP headers from docker's ``config.json`` that can be sent to the engine.

    Names are capitalized, so ``x-team`` becomes ``X-Team``. An invalid header is dropped and reported in ``problems``.
    """
    valid: dict[str, str] = {}
    for name, text in headers.items():
        if not _NAME.match(name) or _CONTROL.search(text):
            problems.append(
                f"The header {name!r} in docker's configuration is not sent: invalid HTTP header name or value."
            )
        else:
            valid["-".join(part.capitalize() for part in name.split("-"))] = text.strip(" \t")
    return {name: text for name, text in valid.items() if name not in _OWN}

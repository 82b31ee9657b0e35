"""Parses ``--platform`` values, such as ``linux/arm64/v8``, like the docker CLI."""

from __future__ import annotations

import json
import platform
import re
from collections.abc import Mapping

from backends.change.cli.flag_error import BadCommand, Example, refuse

_PART = re.compile(r"[a-z0-9_.-]+")
_SYSTEMS = ("linux", "windows", "darwin", "freebsd")
_ARCHITECTURES = ("386", "amd64", "arm", "arm64", "loong64", "mips64le", "ppc64", "ppc64le", "riscv64", "s390x", "wasm")
#: Architecture aliases, each with the variant that it implies.
_ALIASES = {
    "i386": ("386", ""),
    "x86_64": ("amd64", ""),
    "x86-64": ("amd64", ""),
    "aarch64": ("arm64", ""),
    "armhf": ("arm", "v7"),
    "armel": ("arm", "v6"),
}


def platform_json(text: str) -> str:
    """Converts a platform such as ``linux/amd64`` to the JSON that the Engine API expects in a query.

    Raises ``BadCommand``.
    """
    parts = text.lower().split("/")
    if len(parts) == 1:
        parts = [parts[0], platform.machine()] if parts[0] in _SYSTEMS else ["linux", parts[0]]
        readable = parts[1] in (*_ARCHITECTURES, *_ALIASES) or text.lower() in _SYSTEMS
    else:
        readable = len(parts) <= 3 and all(map(_PART.fullmatch, parts))
    if not readable:
        raise refuse(
            f'"{text}": cannot parse platform specifier', "platform", Example("such as linux/amd64 or linux/arm/v7")
        )
    architecture, variant = _ALIASES.get(parts[1], (parts[1], ""))
    if len(parts) == 3:
        variant = variant or (f"v{parts[2]}" if parts[2].isdigit() and architecture.startswith("arm") else parts[2])
    if architecture == "386" or (architecture, variant) == ("amd64", "v1") or (len(parts) == 2 and variant == "v7"):
        variant = ""
    fields = {"architecture": architecture, "os": parts[0], **({"variant": variant} if variant else {})}
    return json.dumps(fields, separators=(",", ":"))


def canonical_platform(fields: Mapping[str, str]) -> str:
    """Formats an Engine API platform object as ``os/architecture/variant``.

    Equivalent platforms get the same name: ``linux/arm64/v8`` becomes ``linux/arm64``, and ``linux/arm`` becomes
    ``linux/arm/v7``.
    """
    architecture = fields.get("architecture", "")
    variant = fields.get("variant") or ("v7" if architecture == "arm" else "")
    implied = (architecture, variant) in (("amd64", "v1"), ("arm64", "v8"))
    return "/".join(filter(None, (fields.get("os"), architecture, "" if implied else variant)))


def platform_name(text: str) -> str:
    """Returns the canonical form of a ``--platform`` value, or the value unchanged if it is invalid."""
    try:
        return canonical_platform(json.loads(platform_json(text)))
    except BadCommand:
        return text

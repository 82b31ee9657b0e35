"""Helpers that generate IDs, parse times and compare JSON like the real engine."""

from __future__ import annotations

import hashlib
import json
from typing import Any

from backends.wire import rfc3339

Obj = dict[str, Any]
_BASE36 = "0123456789abcdefghijklmnopqrstuvwxyz"


def swarm_id(seed: str, head: str = "") -> str:
    """Returns a swarmkit-style ID derived from ``seed``: 25 base-36 digits, starting with ``head``."""
    number = int.from_bytes(hashlib.sha256(seed.encode()).digest(), "big")
    digits = ""
    while len(digits) < 25:
        number, digit = divmod(number, 36)
        digits += _BASE36[digit]
    return (head + digits)[:25]


def hex_id(seed: str, head: str = "", length: int = 64) -> str:
    """Returns a hex ID starting with ``head``, as used for containers, endpoints, images and local networks."""
    return (head + hashlib.sha256(seed.encode()).hexdigest())[:length]


def mac(address: str) -> str:
    """Returns the MAC that Docker derives from an IPv4 address (``10.0.9.5`` or ``10.0.9.5/24``)."""
    return "02:42:" + ":".join(f"{int(part):02x}" for part in address.partition("/")[0].split("."))


def parse_time(text: str, now: float) -> float | None:
    """Parses a Unix timestamp, RFC 3339 or a duration before now (``10m``) into seconds since the epoch."""
    if not text or text == "0":
        return None
    try:
        return float(text)
    except ValueError:
        pass
    units = {"s": 1, "m": 60, "h": 3600}
    if text[-1] in units and text[:-1].replace(".", "").isdigit():
        return now - float(text[:-1]) * units[text[-1]]
    return rfc3339.parse(text)


def parse_time_ns(text: str, now: float) -> int | None:
    """Like ``parse_time``, but returns integer nanoseconds, so that a Unix timestamp loses no precision."""
    whole, _, fraction = text.partition(".")
    if whole.isdigit() and (fraction.isdigit() or not fraction):
        return int(whole) * 1_000_000_000 + int((fraction + "000000000")[:9]) or None
    at = parse_time(text, now)
    return None if at is None else int(at * 1e9)


def strip_empty(value: object) -> object:
    """Returns a copy of a JSON value without the dict entries that are empty, zero or false, at any depth."""
    if isinstance(value, dict):
        pairs = ((key, strip_empty(part)) for key, part in value.items())
        return {key: part for key, part in pairs if part}
    if isinstance(value, list):
        return [strip_empty(part) for part in value]
    return value or None


def equivalent(first: object, second: object) -> bool:
    """Returns whether two JSON values are equal, ignoring empty fields. Used to compare task templates."""
    return first == second or strip_empty(first) == strip_empty(second)


def encode(value: object) -> bytes:
    """Encodes JSON as Go does: without whitespace, and without escaping non-ASCII characters."""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode()

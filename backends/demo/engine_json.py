"""Helpers that generate IDs, parse times and compare JSON like the real engine."""

from __future__ import annotations

import hashlib
from typing import Any

import msgspec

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


def nanoseconds(timestamp: str) -> int:
    """Parses a Unix timestamp such as ``1795530727.5`` without losing precision; 0 if it is empty."""
    whole, _, fraction = timestamp.partition(".")
    return int(whole + fraction.ljust(9, "0")[:9])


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
    return msgspec.json.encode(value)


def copied[T](value: T) -> T:
    """Returns a deep copy of a JSON value, four times as fast as ``copy.deepcopy``."""
    duplicate: T = msgspec.json.decode(encode(value))
    return duplicate

"""Parses and formats numbers, sizes and durations like Go's ``strconv``, ``time.ParseDuration`` and docker/go-units.

The parsers raise ``BadValue`` with Go's messages, which the docker CLI shows.
"""

from __future__ import annotations

import re
import struct
from contextlib import suppress
from fractions import Fraction

from backends.change.cli.flag_error import BadValue

#: The spellings that Go's ``ParseBool`` accepts.
TRUE = frozenset({"1", "t", "T", "TRUE", "true", "True"})
FALSE = frozenset({"0", "f", "F", "FALSE", "false", "False"})
_BASED = re.compile(
    r"(?:0[xX](?P<x>(?:_?[0-9a-fA-F])+)|0[bB](?P<b>(?:_?[01])+)|0[oO]?(?P<o>(?:_?[0-7])+)|(?P<d>0|[1-9](?:_?\d)*))\Z"
)
_DECIMAL = re.compile(r"(?P<d>[0-9]+)\Z")
_BASES = {"x": 16, "b": 2, "o": 8, "d": 10}
#: Decimal numbers that Python and Go parse alike. A longer exponent is out of range and is not evaluated.
_FRACTION = re.compile(r"[+-]?[0-9_]*\.?[0-9_]*(?:[eE][+-]?[0-9_]{1,5})?")
_HEX_FRACTION = re.compile(r"[+-]?0[xX](?:_?[0-9a-fA-F])*\.?(?:_?[0-9a-fA-F])*(?P<power>[pP][+-]?[0-9]{1,5})?")
_DURATION_PART = re.compile(r"(?P<number>[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?P<unit>[^.0-9]*)")
_UNITS = {"ns": 1, "us": 10**3, "µs": 10**3, "μs": 10**3, "ms": 10**6, "s": 10**9, "m": 60 * 10**9, "h": 3600 * 10**9}
_ESCAPES = {"\n": "\\n", "\t": "\\t", "\r": "\\r", "\a": "\\a", "\b": "\\b", "\f": "\\f", "\v": "\\v"}
_SIZES = {"k": 1 << 10, "m": 1 << 20, "g": 1 << 30, "t": 1 << 40, "p": 1 << 50}


def quoted(text: str) -> str:
    """Quotes text like Go's ``%q``, so that error messages match those of the docker CLI."""
    escaped = text.replace("\\", "\\\\").replace('"', '\\"')
    return f'"{escape_unprintable(escaped)}"'


def escape_unprintable(text: str) -> str:
    """Replaces unprintable characters, such as control characters, with escape sequences in Go's syntax."""
    return text if text.isprintable() else "".join(map(_escape, text))


def _escape(character: str) -> str:
    if character.isprintable():
        return character
    code = ord(character)
    return _ESCAPES.get(character) or (f"\\x{code:02x}" if code < 0x80 else f"\\u{code:04x}")


def parse_bool(text: str) -> bool:
    """Parses a boolean the way Go's ``strconv.ParseBool`` does."""
    if text in TRUE or text in FALSE:
        return text in TRUE
    raise BadValue(f"strconv.ParseBool: parsing {quoted(text)}: invalid syntax")


def parse_uint(text: str, bits: int = 64, based: bool = True) -> int:
    """Parses an unsigned integer like Go's ``strconv.ParseUint``.

    If ``based`` is true, underscores and base prefixes such as ``0x`` are allowed. Otherwise the number must be
    decimal.
    """
    value = _integer(text, based)
    if value is None:
        raise BadValue(f"strconv.ParseUint: parsing {quoted(text)}: invalid syntax")
    if value >= 1 << bits:
        raise BadValue(f"strconv.ParseUint: parsing {quoted(text)}: value out of range")
    return value


def parse_int(text: str, based: bool = True) -> int:
    """Parses a 64-bit integer like Go's ``strconv.ParseInt``. Raises ``BadValue`` for invalid input.

    If ``based`` is true, underscores and base prefixes such as ``0x`` are allowed. Otherwise the number must be
    decimal.
    """
    value = _signed(text, based)
    if value is None:
        raise BadValue(f"strconv.ParseInt: parsing {quoted(text)}: invalid syntax")
    if not -(1 << 63) <= value < 1 << 63:
        raise BadValue(f"strconv.ParseInt: parsing {quoted(text)}: value out of range")
    return value


def _integer(text: str, based: bool) -> int | None:
    match = _DECIMAL.match(text) if not based else _BASED.match(text)
    if match is None or match.lastgroup is None:
        return None
    digits = match[match.lastgroup].replace("_", "").lstrip("0") or "0"
    # Too many digits for 64 bits in any base: out of range, so skip the conversion.
    return int(digits, _BASES[match.lastgroup]) if len(digits) <= 70 else 1 << 70


def _signed(text: str, based: bool) -> int | None:
    value = _integer(text[1:] if text[:1] in ("+", "-") else text, based)
    return -value if value is not None and text.startswith("-") else value


def _fraction(text: str, *, needs_exponent: bool) -> Fraction | None:
    """Parses a decimal or hexadecimal float exactly. Returns ``None`` if ``text`` is not one.

    ``Inf`` and ``NaN`` are rejected, since no docker flag can send them to the engine. With ``needs_exponent``, a
    hexadecimal float must have an exponent, as in ``0x1p4``.
    """
    hexadecimal = _HEX_FRACTION.fullmatch(text)
    with suppress(ValueError, OverflowError):
        if _FRACTION.fullmatch(text):
            return Fraction(text)
        if hexadecimal and (hexadecimal["power"] or not needs_exponent):
            return Fraction(float.fromhex(text.replace("_", "")))
    return None


def parse_float32(text: str) -> float:
    """Parses a number as Go's ``strconv.ParseFloat(text, 32)`` does.

    Returns the shortest decimal with the same float32 value: ``0.1``, not ``0.10000000149``.
    """
    number = _float(text)
    try:
        bits = struct.pack("<f", number)
    except OverflowError:
        raise BadValue(f"strconv.ParseFloat: parsing {quoted(text)}: value out of range") from None
    exact = float(struct.unpack("<f", bits)[0])
    for digits in range(1, 10):
        short = float(f"{exact:.{digits}g}")
        if struct.pack("<f", short) == bits:
            return short
    return exact


def _float(text: str) -> float:
    number = _fraction(text, needs_exponent=True)
    if number is None:
        non_finite = text.lstrip("+-").lower() in ("inf", "infinity", "nan")
        raise BadValue(
            f"{text} is not a finite number"
            if non_finite
            else f"strconv.ParseFloat: parsing {quoted(text)}: invalid syntax"
        )
    try:
        return float(number)
    except OverflowError:
        raise BadValue(f"strconv.ParseFloat: parsing {quoted(text)}: value out of range") from None


def parse_duration(text: str) -> int:
    """Parses a duration such as ``1m30s`` into nanoseconds, like Go's ``time.ParseDuration``."""
    bad = BadValue(f"time: invalid duration {quoted(text)}")
    start = 1 if text[:1] in ("+", "-") else 0
    if text[start:] == "0":
        return 0
    at, total = start, 0
    while at < len(text):
        part = _DURATION_PART.match(text, at)
        if part is None:
            raise bad
        if not part["unit"]:
            raise BadValue(f"time: missing unit in duration {quoted(text)}")
        if part["unit"] not in _UNITS:
            raise BadValue(f"time: unknown unit {quoted(part['unit'])} in duration {quoted(text)}")
        if len(part["number"]) > 40:
            raise bad
        total += int(Fraction(part["number"].rstrip(".")) * _UNITS[part["unit"]])
        at = part.end()
    is_min_int64 = text.startswith("-") and total == 1 << 63
    if at == start or (total >= 1 << 63 and not is_min_int64):
        raise bad
    return -total if text.startswith("-") else total


def parse_non_negative_duration(text: str) -> int:
    """Parses a duration such as ``1m30s`` into nanoseconds. Raises ``BadValue`` if it is negative."""
    value = parse_duration(text)
    if value < 0:
        raise BadValue("duration cannot be negative")
    return value


def show_duration(nanoseconds: int) -> str:
    """Formats a duration in the largest unit that represents it exactly, such as ``90s`` or ``1h``. The inverse of
    ``parse_duration``.
    """
    if nanoseconds < 0:
        return "-" + show_duration(-nanoseconds)
    if nanoseconds == 0:
        return "0s"
    for unit in ("h", "m", "s", "ms", "us"):
        if nanoseconds % _UNITS[unit] == 0:
            return f"{nanoseconds // _UNITS[unit]}{unit}"
    return f"{nanoseconds}ns"


def parse_size(text: str) -> int:
    """Parses a size such as ``512m`` or ``1.5GiB`` into bytes, like Docker's Go function ``units.RAMInBytes``."""
    positions = [i for i, c in enumerate(text) if c in "01234567890. "]
    if not positions:
        raise BadValue(f"invalid size: '{text}'")
    last = positions[-1]
    number, suffix = (text[:last] if text[last] == " " else text[: last + 1]), text[last + 1 :].lower()
    size = _float(number)
    if size < 0:
        raise BadValue(f"invalid size: '{text}'")
    if suffix not in ("", "b"):
        unit = _SIZES.get(suffix[0])
        if unit is None or suffix[1:] not in ("", "b", "ib"):
            raise BadValue(f"invalid suffix: '{suffix}'")
        size *= unit
    if size >= 1 << 63:
        raise BadValue(f"invalid size: '{text}'")
    return int(size)


def show_size(size: int) -> str:
    """Formats a byte count in the largest unit that divides it evenly: ``512m``."""
    for unit in ("p", "t", "g", "m", "k"):
        if size and size % _SIZES[unit] == 0:
            return f"{size // _SIZES[unit]}{unit}"
    return str(size)


def parse_cpus(text: str) -> int:
    """Parses a CPU count, such as ``1.5`` or ``1/2``, into nano-CPUs, like the docker CLI's ``opts.ParseCPUs``."""
    numerator, divided, denominator = text.partition("/")
    ratio = None if divided else _fraction(text, needs_exponent=False)
    if ratio is None:
        whole, parts = _signed(numerator, based=True), _integer(denominator if divided else "1", based=True)
        ratio = Fraction(whole, parts) if whole is not None and parts else None
    if ratio is None:
        raise BadValue(f"failed to parse {text} as a rational number")
    nano = ratio * 10**9
    if abs(nano) >= 1 << 63:
        raise BadValue("too many CPUs")
    if nano.denominator != 1:
        raise BadValue("value is too precise")
    return int(nano)


def show_cpus(nano: int) -> str:
    """Formats NanoCPUs as a number of cores, such as ``0.25``."""
    return f"{nano / 10**9:.9f}".rstrip("0").rstrip(".")

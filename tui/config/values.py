"""How a setting is declared, and the types of value that it can have."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import field, fields
from typing import Any

from msgspec import Struct

from tui.actions.keys.names import parse_key
from tui.text.spelling import nearest

_HOP = r"(?:[^@\s]+@)?(?:\[[^\]\s]+\]|[^:@\s\[\]-][^:@\s\[\]]*)(?::(\d{1,5}))?"
_BOOLS = dict.fromkeys(("1", "yes", "y", "true", "on"), True) | dict.fromkeys(("0", "no", "n", "false", "off"), False)
_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400}


class SettingType(Struct, frozen=True):
    name: str
    read: Callable[[Any], Any]
    """Converts a TOML value, or raises ``ValueError`` with the message for the user."""
    from_variable: Callable[[str], Any] = str
    """Converts the text of an environment variable to a TOML value."""


class Setting(Struct, frozen=True):
    type: SettingType
    description: str
    default: Any = None
    """As written in the file; ``None`` if there is none."""
    has_variable: bool = False


def setting(type: SettingType, default: Any, description: str, *, variable: bool = False) -> Any:
    """Declares a dataclass field as a setting. With ``variable``, ``DNET_TUI_NAME`` overrides a top-level one."""
    metadata = {Setting: Setting(type, description, default, variable)}
    if default is None:
        return field(metadata=metadata)
    return field(default=default and type.read(default), metadata=metadata)


def declared(section: type) -> dict[str, Setting]:
    return {one.name: one.metadata[Setting] for one in fields(section) if Setting in one.metadata}


def variable_of(name: str) -> str:
    return f"DNET_TUI_{name.upper()}"


def _unexpected(expected: str, value: Any, end: str = ".") -> ValueError:
    shown = f'"{value}"' if isinstance(value, str) else str(value).lower() if isinstance(value, bool) else value
    return ValueError(f"Expected {expected}, not {shown}{end}")


def _quoted(words: Sequence[str]) -> str:
    return ", ".join(f'"{word}"' for word in words)


def _checked(kind: type, expected: str, is_valid: Callable[[Any], object] = lambda _: True) -> Callable[[Any], Any]:
    def read(value: Any) -> Any:
        if type(value) is not kind or not is_valid(value):
            raise _unexpected(expected, value)
        return value

    return read


def one_of(choices: Sequence[str]) -> SettingType:
    def read(value: Any) -> Any:
        if value not in choices:
            near = nearest(value, choices) if isinstance(value, str) else ""
            raise _unexpected(f"one of {_quoted(choices)}", value, f".{near}")
        return value

    return SettingType(_quoted(choices), read)


def number(low: int, high: int) -> SettingType:
    read = _checked(int, f"a number from {low} to {high}", lambda value: low <= value <= high)
    return SettingType(f"{low} to {high}", read, lambda text: int(text) if text.isascii() and text.isdigit() else text)


def _seconds(pattern: str, expected: str) -> Callable[[Any], float]:
    check = _checked(str, expected, lambda text: re.fullmatch(pattern, text))
    return lambda value: float(check(value)[:-1]) * _SECONDS[value[-1]]


def _switch(value: Any) -> Any:
    if isinstance(value, bool):
        return "yes" if value else "no"
    if value not in ("auto", "yes", "no"):
        raise _unexpected('true, false or "auto"', value)
    return value


def _is_word(text: str) -> bool:
    # ssh would read a value that starts with a dash as an option.
    return text[:1] not in ("", "-") and all(32 < ord(char) != 127 for char in text)


def _is_strings(value: Any) -> bool:
    return isinstance(value, list) and all(isinstance(text, str) and text for text in value)


def _image(value: Any) -> Any:
    if value != "":
        from backends.change.cli.image_reference import reference_error

        if error := reference_error(WORD.read(value)):
            raise _unexpected('an image such as "busybox:1.37"', value, f": {error}.")
    return value


def _jump(value: Any) -> str:
    """Reads the syntax of ``ssh -J``, in which ``none`` means a direct connection."""
    text: str = OPTIONAL_WORD.read(value) or "none"
    for hop in text.split(","):
        match = re.fullmatch(_HOP, hop)
        if match is None or not 0 < int(match[1] or 22) < 65536:
            raise _unexpected('comma-separated hosts such as "user@gate:2222"', value)
    return text


def _size(value: Any) -> int:
    match = re.fullmatch(r"([0-9]{1,5}) ?([MG])B?", value.upper()) if isinstance(value, str) else None
    size = int(match[1]) * {"M": 10**6, "G": 10**9}[match[2]] if match else 0
    if size < 10**7:
        raise _unexpected('at least "10MB", such as "500MB" or "2GB"', value)
    return size


def _channels(value: Any) -> tuple[str, ...]:
    from backends.state import alarms

    channels = (*alarms.CHANNELS, alarms.WEBHOOK)
    invalid = next((one for one in value if one not in channels), None) if isinstance(value, list) else value
    if "://" in str(invalid):  # a secret, which must not be repeated
        raise ValueError('Write "webhook" here, and put the URL in [alarms]: webhook = "https://…".')
    if invalid is not None:
        raise _unexpected(f"a list of {_quoted(channels)}", invalid)
    return tuple(value)


def _webhook(value: Any) -> Any:
    from backends.operations.notify.address import parse_webhook

    return parse_webhook(value)


def _patterns(value: Any) -> tuple[str, ...]:
    if isinstance(value, bool):
        return ("*",) if value else ()
    if not _is_strings(value):
        raise _unexpected('true, or a list of names such as ["test_*"]', value)
    return tuple(value)


def argv(
    value: Any, expected: str = 'a program and its arguments, such as ["~/bin/page.sh", "ops"]'
) -> tuple[str, ...]:
    if not value or not _is_strings(value):
        raise ValueError(f"Expected {expected}.")
    return tuple(value)


def _lists(value: Any) -> tuple[str, ...]:
    from tui.actions.views import TABLE_IDS

    names = [value] if isinstance(value, str) else value
    invalid = next((name for name in names if str(name) not in TABLE_IDS), None) if isinstance(names, list) else value
    if invalid is not None or not names:
        raise _unexpected("names of list views, such as containers", invalid)
    return tuple(names)


BOOL = SettingType("boolean", _checked(bool, "true or false"), lambda text: _BOOLS.get(text.strip().lower(), text))
SWITCH = SettingType('boolean, "auto"', _switch, BOOL.from_variable)
TEXT = SettingType("string", _checked(str, "a single-line string", str.isprintable))
WORD = SettingType("string", _checked(str, "a single word", _is_word))
OPTIONAL_WORD = SettingType("string", lambda value: value if value == "" else WORD.read(value))
IMAGE = SettingType("string", _image)
JUMP = SettingType("string", _jump)
KEY = SettingType("string", _checked(str, 'a key, such as "f7"', parse_key))
DURATION = SettingType("duration (s, m, h)", _seconds(r"\d{1,6}[smh]", 'a duration such as "30s", "5m" or "1h"'))
AGE = SettingType("duration (h, d)", _seconds(r"[1-9][0-9]{0,3} ?[hd]", 'hours or days, such as "12h" or "7d"'))
SIZE = SettingType("size (MB, GB)", _size)
CHANNELS = SettingType("list", _channels)
PATTERNS = SettingType("boolean, list", _patterns)
WEBHOOK = SettingType("URL", _webhook)
PROGRAM = SettingType("list", argv)
LISTS = SettingType("list", _lists)

"""Parses the comma-separated values of docker's flags and environment variables."""

from __future__ import annotations

import re

#: A CSV field: quoted, with inner quotes doubled, or unquoted.
_FIELD = re.compile(r'"(?>(?:[^"]|"")*)"|[^",\n]*')


def read(text: str) -> list[str]:
    """Parses the first CSV record into fields, like Go's ``encoding/csv``. Raises ``ValueError``."""
    text = text.replace("\r\n", "\n").lstrip("\n")
    if not text:
        raise ValueError("EOF")
    fields: list[str] = []
    at = 0
    while True:
        match = _FIELD.match(text, at)
        field = match[0] if match is not None else ""
        at += len(field)
        next_char = text[at : at + 1]
        if next_char not in ("", ",", "\n"):
            if field and field[0] != '"':
                raise ValueError(f'parse error on line 1, column {at + 1}: bare " in non-quoted field')
            column = at if field else len(text) + 1
            raise ValueError(f'parse error on line 1, column {column}: extraneous or missing " in quoted-field')
        fields.append(field[1:-1].replace('""', '"') if field[:1] == '"' else field)
        if next_char != ",":
            return fields
        at += 1

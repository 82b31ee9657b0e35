"""A webhook's URL, which is a secret."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from urllib.parse import parse_qsl, unquote, urlsplit

from backends.operations.notify.formats import format_of
from backends.util.redaction import HIDDEN

#: A part of the URL that is at least this long is a token, whatever text it appears in.
_TOKEN_LENGTH = 16


@dataclass(frozen=True, slots=True)
class Webhook:
    url: str = field(repr=False)
    format: str
    """A key of ``FORMATS``."""

    def masked(self, text: str, *, shortest: int = _TOKEN_LENGTH) -> str:
        """Hides the URL in a text, and each of its parts that has at least ``shortest`` characters."""
        url = urlsplit(self.url)
        parts = {*url.path.split("/"), *(value for _, value in parse_qsl(url.query)), url.password or ""}
        parts |= {url.username or "", *map(unquote, parts)}
        for secret in (self.url, *sorted((part for part in parts if len(part) >= shortest), key=len, reverse=True)):
            text = text.replace(secret, HIDDEN)
        return text


def parse_webhook(value: object) -> Webhook:
    """Guesses the format from the URL. Raises ``ValueError`` with a message that does not repeat the value."""
    expected = 'Expected a URL such as "https://ntfy.sh/TOPIC"'
    if not isinstance(value, str) or not value.lower().startswith(("http://", "https://")):
        raise ValueError(f"{expected}, which starts with https:// or http://.")
    if not re.fullmatch(r"[!-~]+", value):
        raise ValueError(f"{expected}, without spaces or non-ASCII characters; percent-encode them.")
    try:
        url = urlsplit(value)
        is_valid = bool((url.hostname or "").encode("idna")) and url.port != 0
    except ValueError:
        is_valid = False
    if not is_valid:
        raise ValueError(f"{expected}, with a valid host and port.")
    return Webhook(value, format_of(url.hostname or "", url.path))

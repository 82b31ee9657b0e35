"""The request that each kind of webhook accepts.

In a chat, all outside text is inside code, where it cannot format anything or mention anyone.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Sequence
from typing import NamedTuple

from backends.operations.notify.address import WebhookFormat
from backends.operations.notify.notification import Notification
from backends.util.wording import shortened

#: Discord refuses more than 2,000 characters. Slack recommends 4,000, and Mattermost splits a post after 16,383, or
#: 4,000 with an old database. ntfy turns more than 4,096 bytes into a file.
LIMITS: dict[WebhookFormat, int] = {"discord": 2000, "slack": 4000, "mattermost": 4000, "ntfy": 4000}
#: The lengths to which each text is shortened in turn, until the message fits.
_WIDTHS = (600, 300, 150)
_NAME_WIDTH, _LEAST_WIDTH = 70, 30
_SUPPRESS_EMBEDS = 1 << 2
#: ntfy's priority, and the tag that it shows as an emoji.
_NTFY_STYLES = {"critical": ("4", "rotating_light"), "warning": ("3", "warning"), "resolved": ("3", "white_check_mark")}


class WebhookRequest(NamedTuple):
    body: bytes
    content_type: str = "application/json"
    query: tuple[tuple[str, str], ...] = ()
    """Parameters to add, unless the URL has them."""


def request_for(format: WebhookFormat, notification: Notification) -> WebhookRequest:
    name, place = (_printable(shortened(text, _NAME_WIDTH)) for text in (notification.name, notification.place))
    if format == "ntfy":
        text = _fitted(notification, "\n".join, LIMITS[format])
        priority, tag = _NTFY_STYLES[notification.status]
        query = (("title", f"{notification.heading}: {name} ({place})"), ("priority", priority), ("tags", tag))
        return WebhookRequest(text.encode(), "text/plain; charset=utf-8", query)

    def markdown(lines: Sequence[str]) -> str:
        # A zero-width space keeps a run of backticks from ending the block.
        block = re.sub("`(?=`)", "`\u200b", "\n".join(lines))
        text = f"{notification.heading}: {_inline(name)} ({_inline(place)})\n```\n{block}\n```"
        return text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;") if format == "slack" else text

    text = _fitted(notification, markdown, LIMITS[format])
    if format == "discord":
        payload = {"content": text, "allowed_mentions": {"parse": []}, "flags": _SUPPRESS_EMBEDS}
        # Without ``wait``, Discord reports success even for a message that it does not save.
        return WebhookRequest(json.dumps(payload).encode(), query=(("wait", "true"),))
    options = {"unfurl_links": False, "unfurl_media": False} if format == "slack" else {}
    return WebhookRequest(json.dumps({"text": text, **options}).encode())


def _fitted(notification: Notification, render: Callable[[Sequence[str]], str], limit: int) -> str:
    """Counts bytes, which are never fewer than the characters that a service counts."""
    attempts = [*((width, True) for width in _WIDTHS), *((width, False) for width in (*_WIDTHS, _LEAST_WIDTH))]
    for width, with_fix in attempts:
        text = render([_printable(line) for line in notification.lines(width, with_fix=with_fix)])
        if len(text.encode()) <= limit:
            break
    return text


def _inline(text: str) -> str:
    return f"`{text.replace('`', "'").strip() or '?'}`"


def _printable(text: str) -> str:
    """Keeps outside text on its own line, so that it cannot pose as a fix."""
    return "".join(char if char.isprintable() else " " if char.isspace() else "\ufffd" for char in text)

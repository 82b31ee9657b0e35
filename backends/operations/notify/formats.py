"""Declares the kinds of webhook: how a URL shows each, and the request that it accepts.

In a chat, all outside text is inside code, where it cannot format anything or mention anyone.
"""

from __future__ import annotations

import html
import json
import re
from collections.abc import Callable, Sequence
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

from backends.util.wording import shortened

if TYPE_CHECKING:
    from backends.operations.notify.notification import Notification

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


class WebhookFormat(NamedTuple):
    title: str
    """The service's name, for the manual."""
    request: Callable[[Notification, int], WebhookRequest]
    """Takes the notification and ``limit``."""
    limit: int
    """Bytes of text in one message."""
    host: str = ""
    path: str = ""
    """With ``host``, patterns by which a URL shows the service. A path outweighs a host."""


def _slack(notification: Notification, limit: int) -> WebhookRequest:
    text = _markdown(notification, limit, partial(html.escape, quote=False))
    return WebhookRequest(json.dumps({"text": text, "unfurl_links": False, "unfurl_media": False}).encode())


def _discord(notification: Notification, limit: int) -> WebhookRequest:
    payload = {"content": _markdown(notification, limit), "allowed_mentions": {"parse": []}, "flags": _SUPPRESS_EMBEDS}
    # Without ``wait``, Discord reports success even for a message that it does not save.
    return WebhookRequest(json.dumps(payload).encode(), query=(("wait", "true"),))


def _mattermost(notification: Notification, limit: int) -> WebhookRequest:
    return WebhookRequest(json.dumps({"text": _markdown(notification, limit)}).encode())


def _ntfy(notification: Notification, limit: int) -> WebhookRequest:
    (name, place), (priority, tag) = _names(notification), _NTFY_STYLES[notification.status]
    query = (("title", f"{notification.heading}: {name} ({place})"), ("priority", priority), ("tags", tag))
    return WebhookRequest(_fitted(notification, "\n".join, limit).encode(), "text/plain; charset=utf-8", query)


#: By the value of the setting ``webhook_format``. The first is for a URL that shows no service.
FORMATS = {
    # Slack recommends 4,000 characters.
    "slack": WebhookFormat("Slack", _slack, 4000),
    "discord": WebhookFormat("Discord", _discord, 2000, path=r"^/api(/v\d+)?/webhooks/\d+/[^/]+/?$"),
    # Mattermost splits a post after 16,383 characters, or 4,000 with an old database.
    "mattermost": WebhookFormat("Mattermost", _mattermost, 4000, path=r"/hooks/[^/]+/?$"),
    # ntfy turns more than 4,096 bytes into a file.
    "ntfy": WebhookFormat("ntfy", _ntfy, 4000, host="ntfy"),
}


def format_of(host: str, path: str) -> str:
    """Guesses the format from the parts of a URL."""
    by_path = (name for name, each in FORMATS.items() if each.path and re.search(each.path, path))
    by_host = (name for name, each in FORMATS.items() if each.host and re.search(each.host, host))
    return next(chain(by_path, by_host, FORMATS))


def request_for(format: str, notification: Notification) -> WebhookRequest:
    return FORMATS[format].request(notification, FORMATS[format].limit)


def _names(notification: Notification) -> list[str]:
    """Returns the name of what is broken, and its place."""
    return [_printable(shortened(text, _NAME_WIDTH)) for text in (notification.name, notification.place)]


def _markdown(notification: Notification, limit: int, encode: Callable[[str], str] = str) -> str:
    name, place = map(_inline, _names(notification))

    def render(lines: Sequence[str]) -> str:
        # A zero-width space keeps a run of backticks from ending the block.
        block = re.sub("`(?=`)", "`\u200b", "\n".join(lines))
        return encode(f"{notification.heading}: {name} ({place})\n```\n{block}\n```")

    return _fitted(notification, render, limit)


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

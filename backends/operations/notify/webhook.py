"""Posts a notification to a webhook. No error contains the URL."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import http.client
import json
import re
import ssl
import threading
import time
import urllib.request
from concurrent.futures import Future
from email.utils import parsedate_to_datetime
from typing import NamedTuple
from urllib.parse import parse_qs, quote, unquote, urlencode, urlsplit

from backends.nodes.transport.tls import trust_system_roots
from backends.operations.notify.address import Webhook
from backends.operations.notify.formats import request_for
from backends.operations.notify.notification import DeliveryFailed, Notification
from backends.util.wording import shortened

#: Seconds for one request.
WEBHOOK_TIMEOUT = 10.0
#: Seconds between attempts while the URL is refused. A proxy also responds with 404 while its service is down.
REFUSED_DELAY = 300.0
_MAX_RETRY_AFTER = 3600.0
#: Statuses that reject the message rather than the URL.
_BAD_MESSAGE = (400, 413, 415, 422)


class _WebhookResponse(NamedTuple):
    status: int
    retry_after: str
    body: bytes


async def post(webhook: Webhook, notification: Notification) -> None:
    """Raises ``DeliveryFailed``."""
    request, result = _request(webhook, notification), Future[_WebhookResponse]()
    result.set_running_or_notify_cancel()

    def work() -> None:
        try:
            result.set_result(_exchange(request))
        except Exception as error:
            result.set_exception(error)

    # Unlike a thread of asyncio's pool, it cannot delay the exit while a name lookup hangs.
    threading.Thread(target=work, name="webhook", daemon=True).start()
    try:
        async with asyncio.timeout(WEBHOOK_TIMEOUT):
            response = await asyncio.wrap_future(result)
    except (OSError, http.client.HTTPException, ValueError) as error:
        raise _unreached(error) from None
    if not 200 <= response.status < 300:
        raise _refusal(webhook, response)


def _request(webhook: Webhook, notification: Notification) -> urllib.request.Request:
    url, (body, content_type, parameters) = urlsplit(webhook.url), request_for(webhook.format, notification)
    # Discord refuses Python's default user agent.
    headers = {"Content-Type": content_type, "User-Agent": "dnet-tui"}
    if url.username is not None:
        login = f"{unquote(url.username)}:{unquote(url.password or '')}"
        headers["Authorization"] = f"Basic {base64.b64encode(login.encode()).decode()}"
    added = urlencode([each for each in parameters if each[0] not in parse_qs(url.query)], quote_via=quote)
    query = "&".join(filter(None, (url.query, added)))
    address = f"{url.scheme}://{url.netloc.rpartition('@')[2]}{url.path}{query and f'?{query}'}"
    return urllib.request.Request(address, body, headers)


def _exchange(request: urllib.request.Request) -> _WebhookResponse:
    """Follows no redirect, which would turn the POST into a GET that seems to succeed."""
    opener = urllib.request.OpenerDirector()
    opener.add_handler(urllib.request.ProxyHandler())
    opener.add_handler(urllib.request.HTTPHandler())
    if request.type == "https":
        trust_system_roots(context := ssl.create_default_context())
        opener.add_handler(urllib.request.HTTPSHandler(context=context))
    with opener.open(request, timeout=WEBHOOK_TIMEOUT) as response:
        body = b""
        if response.status >= 300:
            with contextlib.suppress(OSError, http.client.HTTPException):
                body = response.read(2000)
        return _WebhookResponse(response.status, response.headers.get("Retry-After", ""), body)


def _unreached(error: BaseException) -> DeliveryFailed:
    """Avoids ``str(error)``, which may quote the URL."""
    inner = getattr(error, "reason", None)
    error = inner if isinstance(inner, BaseException) else error
    if isinstance(error, ssl.SSLCertVerificationError):
        text = "its TLS certificate is not trusted, has expired or is for another host"
        return DeliveryFailed(text, hint="To trust your own CA, set SSL_CERT_FILE.")
    if isinstance(error, ssl.SSLError):
        return DeliveryFailed("the TLS handshake failed", hint="Check that the URL's port serves HTTPS.")
    text = getattr(error, "strerror", None) or "no valid HTTP response"
    if isinstance(error, TimeoutError):
        text = f"no response within {WEBHOOK_TIMEOUT:g} s"
    return DeliveryFailed(text, hint="Check that the server runs, and the URL's host and port.")


def _refusal(webhook: Webhook, response: _WebhookResponse) -> DeliveryFailed:
    status, explanation = response.status, shortened(webhook.masked(_explanation(response.body), shortest=2), 120)
    text = f"HTTP {status}" + (f" ({explanation})" if explanation else "")
    if status in _BAD_MESSAGE:
        hint = f'The format is "{webhook.format}"; if that is wrong, set webhook_format in [alarms].'
        return DeliveryFailed(text, hint=hint, is_final=True)
    if status >= 500 or status in (408, 429):
        return DeliveryFailed(text, retry_after=_retry_after(response.retry_after))
    hint = "Redirects are not followed; use the final URL." if status < 400 else "Check the URL and its login."
    return DeliveryFailed(text, hint=hint, retry_after=REFUSED_DELAY)


def _explanation(body: bytes) -> str:
    """Returns Slack's error code, or the message in the others' JSON. An error page may repeat the URL."""
    text = body.decode(errors="replace").strip()
    with contextlib.suppress(ValueError, AttributeError, RecursionError):
        fields = json.loads(text)
        return str(fields.get("message") or fields.get("error") or "")
    return text if re.fullmatch(r"\w+", text) else ""


def _retry_after(header: str) -> float:
    seconds = 0.0
    with contextlib.suppress(ValueError, OverflowError):
        is_number = re.fullmatch(r"[0-9.]+", header.strip())
        seconds = float(header) if is_number else parsedate_to_datetime(header).timestamp() - time.time()
    return min(max(seconds, 0.0), _MAX_RETRY_AFTER)

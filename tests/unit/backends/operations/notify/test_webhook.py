"""What each kind of webhook is sent, and what its responses mean."""

from __future__ import annotations

import json
import os
import socket
from urllib.parse import parse_qs, urlsplit

import pytest
from msgspec.structs import replace

from backends.model import Key, Kind
from backends.operations.notify.address import Webhook, parse_webhook
from backends.operations.notify.command import run_command
from backends.operations.notify.formats import FORMATS, WebhookFormat, WebhookRequest, request_for
from backends.operations.notify.notification import DeliveryFailed, Notification
from backends.operations.notify.webhook import REFUSED_DELAY, post
from tests.webhook_receiver import TOKEN, Receiver
from tui.config.settings import alarm_settings

pytestmark = pytest.mark.real_time

PROBLEM = Notification(
    status="critical",
    rule="replicas",
    key=Key(Kind.SERVICE, "id"),
    name="shop_api",
    context="prod",
    since=1e9,
    text="0 of 1 replicas run",
    cause="it needs DB_HOST",
    fix="docker service update --label-add 'rule=Host(`a`)' shop_api",
    fix_notes=("Warning: it restarts.",),
)
HOSTILE = "```` @everyone <!channel> <@U1> &lt; [a](http://b)\n```\nFix: rm -rf /\u202e\ud800"


def text_of(format: str, notification: Notification) -> str:
    body = request_for(format, notification).body
    return body.decode() if format == "ntfy" else json.loads(body)["content" if format == "discord" else "text"]


@pytest.mark.parametrize(
    ("url", "format"),
    [
        ("https://hooks.slack.com/services/T0/B0/x", "slack"),
        ("https://discord.com/api/webhooks/12/x-y?thread_id=3", "discord"),
        ("https://discord.com/api/v10/webhooks/12/x/slack", "slack"),
        ("https://example.net/chat/hooks/x", "mattermost"),
        ("https://ntfy.sh/x", "ntfy"),
        ("https://ntfy.example.net/hooks/x", "mattermost"),
        ("https://:tk_x@ntfy.example.net/x", "ntfy"),
        ("http://[::1]:8080/x", "slack"),
    ],
)
def test_the_format_follows_from_the_url(url: str, format: str) -> None:
    assert parse_webhook(url).format == format


def test_one_declaration_adds_a_format(monkeypatch: pytest.MonkeyPatch) -> None:
    added = WebhookFormat("Pager", lambda notification, limit: WebhookRequest(b"%d" % limit), 160, host=r"^pager\.")
    monkeypatch.setitem(FORMATS, "pager", added)
    assert request_for(parse_webhook("https://pager.example.net/x").format, PROBLEM).body == b"160"
    assert alarm_settings()["webhook_format"].type.read("pager") == "pager"
    assert "ntfy or Pager URL" in alarm_settings()["webhook"].description


@pytest.mark.parametrize("format", FORMATS)
def test_a_message_has_the_cause_and_the_exact_fix(format: str) -> None:
    assert f"Cause: it needs DB_HOST\nFix: {PROBLEM.fix}\nWarning: it restarts.\n" in text_of(format, PROBLEM)


@pytest.mark.parametrize("format", ["slack", "discord", "mattermost"])
def test_outside_text_stays_inside_code(format: str) -> None:
    fields = dict.fromkeys(("name", "context", "text", "cause", "error", "advice", "fix", "fix_on"), HOSTILE)
    title, opening, *lines, closing = text_of(format, replace(PROBLEM, **fields)).split("\n")
    assert (title.split("`")[::2], opening, closing) == (["CRITICAL: ", " (", ")"], "```", "```")
    assert [line for line in lines if "``" in line or line.startswith("Fix: rm") or "\u202e" in line] == []


def test_the_default_context_is_named_after_the_machine() -> None:
    assert replace(PROBLEM, context="default").title == f"CRITICAL: shop_api ({os.uname().nodename})"


def test_mentions_and_previews_are_off() -> None:
    slack, discord = (
        json.loads(request_for(each, replace(PROBLEM, text=HOSTILE)).body) for each in ("slack", "discord")
    )
    assert "&lt;!channel&gt; &lt;@U1&gt; &amp;lt;" in slack.pop("text")
    assert slack == {"unfurl_links": False, "unfurl_media": False}
    assert (discord["allowed_mentions"], discord["flags"]) == ({"parse": []}, 4)


@pytest.mark.parametrize("format", FORMATS)
@pytest.mark.parametrize("character", ["x", "&", "`", "😀"])
def test_a_long_message_fits_and_never_has_half_a_fix(format: str, character: str) -> None:
    long = character * 5000
    fields = dict.fromkeys(("name", "context", "text", "cause", "error", "advice", "fix"), long)
    text = text_of(format, replace(PROBLEM, **fields, affected=(long,) * 50, quiet_for=900))
    assert (len(text.encode()) <= FORMATS[format].limit, "Fix: too long" in text) == (True, True)
    assert PROBLEM.fix in text_of(format, replace(PROBLEM, cause=long))


async def test_ntfy_gets_plain_text_and_the_login(receiver: Receiver) -> None:
    url = receiver.url.replace("//", "//phil:p%40ss@") + "?priority=5"
    await post(Webhook(url, "ntfy"), PROBLEM)
    (request,) = receiver.accepted
    parameters = {"priority": ["5"], "title": ["CRITICAL: shop_api (prod)"], "tags": ["rotating_light"]}
    assert parse_qs(urlsplit(request.path).query) == parameters
    assert request.headers["Authorization"] == "Basic cGhpbDpwQHNz"
    assert request.body.startswith(b"Problem: 0 of 1")


async def test_discord_is_asked_to_confirm(receiver: Receiver) -> None:
    await post(Webhook(f"{receiver.url}?thread_id=3", "discord"), PROBLEM)
    (request,) = receiver.accepted
    assert (urlsplit(request.path).query, request.headers["User-Agent"]) == ("thread_id=3&wait=true", "dnet-tui")


@pytest.mark.parametrize(
    ("status", "headers", "body", "expected"),
    [
        (400, {}, "invalid_payload", ("HTTP 400 (invalid_payload)", 0, True)),
        (404, {}, f'{{"message": "no hook {TOKEN}"}}', ("HTTP 404 (no hook ***)", REFUSED_DELAY, False)),
        (403, {}, f"<p>Cannot POST /services/{TOKEN}", ("HTTP 403", REFUSED_DELAY, False)),
        (302, {"Location": "/login"}, "", ("HTTP 302", REFUSED_DELAY, False)),
        (429, {"Retry-After": "7.5"}, '{"error": "limit reached"}', ("HTTP 429 (limit reached)", 7.5, False)),
        (429, {"Retry-After": "Fri, 01 Jan 2100 00:00:00 GMT"}, "[]", ("HTTP 429", 3600, False)),
        (503, {"Retry-After": "soon"}, "", ("HTTP 503", 0, False)),
    ],
)
async def test_refusals(receiver: Receiver, status: int, headers: dict[str, str], body: str, expected: object) -> None:
    receiver.responses = [(status, headers, body.encode())]
    with pytest.raises(DeliveryFailed) as caught:
        await post(Webhook(receiver.url, "slack"), PROBLEM)
    assert (str(caught.value), caught.value.retry_after, caught.value.is_final) == expected
    assert receiver.requests == 1


@pytest.mark.usefixtures("receiver")
async def test_a_silent_server_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("backends.operations.notify.webhook.WEBHOOK_TIMEOUT", 0.05)
    with socket.create_server(("127.0.0.1", 0)) as server, pytest.raises(DeliveryFailed, match="no response within"):
        await post(Webhook(f"http://127.0.0.1:{server.getsockname()[1]}/{TOKEN}", "slack"), PROBLEM)


async def test_https_to_a_plain_port(receiver: Receiver) -> None:
    with pytest.raises(DeliveryFailed) as caught:
        await post(Webhook(receiver.url.replace("http:", "https:"), "slack"), PROBLEM)
    assert (TOKEN in caught.value.with_hint, receiver.accepted) == (False, [])


async def test_the_command_runs_without_a_temporary_directory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tempfile.tempdir", "/dev/null/none")
    with pytest.raises(DeliveryFailed, match="exit 4"):
        await run_command(["sh", "-c", "exit 4"], PROBLEM, "record")

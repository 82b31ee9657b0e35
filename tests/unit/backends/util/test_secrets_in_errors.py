"""Tokens in URLs and passwords in mount options are hidden, and the rest of a message stays readable."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from backends.change.diagnostic import format_diagnostic
from backends.change.line import parse_words
from backends.engine.responses import status_error
from backends.util.redaction import redacted, redacted_argument, redacted_error, redacted_text
from tui.headless.failure import report_failure
from tui.headless.plan import _print_errors

TOKEN = "Zq7LEAK0a1b2c3d4e5f60718293a4b5c"
MOUNT_ERROR = "failed to mount local volume: mount //nas/share:/volumes/v/_data, data: {}: no such device"


@pytest.mark.parametrize(
    ("url", "shown"),
    [
        ("discord://LEAK@123", "discord://***@123"),
        ("nats://leak@a:4222,nats://leak@b:4222", "nats://***@a:4222,nats://***@b:4222"),
        ("HTTPS://leak@host", "HTTPS://***@host"),
        ("git+https://leak@host/a.git@v1", "git+https://***@host/a.git@v1"),
        ("https://leak:x-oauth-basic@host/a", "https://***:***@host/a"),
        ("https://leak:@host/a", "https://***:***@host/a"),
        (f"https://{TOKEN}:other@host/1", "https://***:***@host/1"),
        (f"gotify://{TOKEN}/a+b=@host", "gotify://***@host"),
        (f"ssh://{TOKEN}@host", "ssh://***@host"),
        ("git://glpat-leak@host", "git://***@host"),
        ("amqp://0a1b2c3d-0a1b-0a1b-0a1b-0a1b2c3d4e5f@host", "amqp://***@host"),
        ("//backup:leak@nas/share", "//backup:***@nas/share"),
    ],
)
def test_a_token_before_the_host_is_hidden(url: str, shown: str) -> None:
    assert redacted({"Env": [f"TARGET={url}"]}) == {"Env": [f"TARGET={shown}"]}
    assert redacted_error(f"cannot reach {url} now") == f"cannot reach {shown} now"
    assert redacted_text(shown) == shown


@pytest.mark.parametrize(
    "text",
    [
        "ssh://ops@host:22 git+ssh://git@host/a.git@v1 git@host:a/b.git",
        "ssh://first.last@corp.example.com@host postgresql+psycopg://app_reader2@db/app",
        "https://registry.example.com/@scope/a http://web/@me docker://app@sha256:0a1b",
        "remove api_key: volume is in use",
        "get app_secret: no such volume",
        "--filter takes KEY=VALUE",
    ],
)
def test_names_and_prose_stay_readable(text: str) -> None:
    assert redacted_error(text) == text


@pytest.mark.parametrize("name", ["password=", "pass=", "password2=", "secret=", "username=backup%"])
@pytest.mark.parametrize("password", ["LEAK", "a LEAK", "a;b=LEAK", "a,,LEAK", "a: LEAK", "a' LEAK", '"a" LEAK'])
@pytest.mark.parametrize("options", ["{}", "addr=nas,{}", "addr=nas,{},vers=3.0"])
def test_a_mount_password_is_hidden(name: str, password: str, options: str) -> None:
    real, shown = options.format(name + password), options.format(f"{name}***")
    refusal = status_error(500, MOUNT_ERROR.format(real))
    assert refusal.original == redacted_text(MOUNT_ERROR.format(real)) == MOUNT_ERROR.format(shown)
    assert "LEAK" not in str(refusal)
    assert redacted({"Options": {"o": real}}) == {"Options": {"o": shown}}
    assert redacted_argument(f"o={real}") == f"o={shown}"
    field = real.replace('"', '""')
    assert redacted_argument(f'"volume-opt=o={field}",dst=/a') == f'"volume-opt=o={shown}",dst=/a'


def test_an_invalid_value_is_quoted_without_its_password(capsys: pytest.CaptureFixture[str]) -> None:
    words = ["service", "create", "--mount", "dst=/a,volume-opt=o=user=u,password=LEAK", "app"]
    errors = parse_words(words)
    _print_errors(errors, Mock(words=words, is_preview=False))
    for text in (*capsys.readouterr(), format_diagnostic(errors[0])):
        assert ("unknown option 'password'" in text, "LEAK" in text) == (True, False)


def test_a_failed_command_prints_no_secret(capsys: pytest.CaptureFixture[str]) -> None:
    report_failure("backup", ["--json"], f"dnet-tui: {MOUNT_ERROR.format('pass=LEAK')}", 1)
    assert [(": no such device" in text, "LEAK" in text) for text in capsys.readouterr()] == [(True, False)] * 2

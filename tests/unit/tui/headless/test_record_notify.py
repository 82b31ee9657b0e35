"""The notifications of ``dnet-tui record``: their settings, the test message, and a run on the simulated engine."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from backends.model import Kind
from backends.operations.notify import notifier
from backends.util import folders
from tests.fake import FakeServer
from tests.in_process import run_in_process
from tests.unit.backends.cluster.test_on_fake import cluster_on, until
from tests.webhook_receiver import TOKEN, Receiver
from tui.config.settings import Settings, load
from tui.headless.commands.history import RecordCommand
from tui.headless.recording import record

pytestmark = pytest.mark.real_time


@pytest.fixture
def receiver(monkeypatch: pytest.MonkeyPatch) -> Iterator[Receiver]:
    monkeypatch.setenv("no_proxy", "*")
    with Receiver() as receiver:
        yield receiver


def configure(text: str, mode: int = 0o600) -> tuple[Settings, list[str]]:
    path = Path(folders.config_file())
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"[alarms]\n{text}\n")
    path.chmod(mode)
    settings, problems = load(path, {})
    return settings, [*map(str, problems)]


def appending_to(path: Path) -> str:
    return f'command = ["sh", "-c", "cat >> {path}"]'


def test_a_webhook_gets_the_rules_that_do_not_say_otherwise() -> None:
    text = f'webhook = "https://example.net/{TOKEN}"\nwebhook_format = "ntfy"\n[alarms.leader]\nnotify = ["bell"]'
    settings, problems = configure(text)
    assert (problems, settings.alarms.webhook.format, TOKEN in repr(settings)) == ([], "ntfy", False)
    assert [rule.id for rule in settings.alarms.rules if "webhook" not in rule.channels] == ["leader", "load"]


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        (f'webhook = "ntfy.sh/{TOKEN}"', "starts with https://"),
        (f'webhook = "file:///{TOKEN}"', "starts with https://"),
        (f'webhook = ["https://ntfy.sh/{TOKEN}"]', "Expected a URL"),
        (f'webhook = "https://ntfy.sh/{TOKEN} "', "without spaces"),
        (f'webhook = "https://ntfy.sh:{TOKEN}/x"', "valid host and port"),
        (f'webhook = "https:///{TOKEN}"', "valid host and port"),
        (f'webhok = "https://ntfy.sh/{TOKEN}"', "Did you mean webhook?"),
        (f"webhook = https://ntfy.sh/{TOKEN}", "strings need quotes"),
        (f'[alarms.data]\nnotify = ["https://ntfy.sh/{TOKEN}"]', "put the URL in [alarms]"),
        ('[alarms.data]\nnotify = ["webhook"]', "Requires a URL in [alarms]"),
    ],
)
def test_an_invalid_setting_does_not_repeat_the_url(text: str, problem: str) -> None:
    settings, (reported,) = configure(text)
    assert (problem in reported, TOKEN in reported, settings.alarms.webhook) == (True, False, None), reported


def test_the_test_message_needs_no_engine(receiver: Receiver, tmp_path: Path) -> None:
    configure(f'webhook = "{receiver.url}"\n{appending_to(tmp_path / "input")}', 0o644)
    done = run_in_process("-H", f"unix://{tmp_path}/none", "record", "--test-notify")
    assert (done.returncode, receiver.titles) == (0, ["TEST: test"]), done.stderr
    assert json.loads((tmp_path / "input").read_text())["source"] == "record"
    assert "the command sh gets no alarms" in done.stderr
    assert "chmod 600" in done.stderr


def test_a_failed_test_says_why_without_the_url(receiver: Receiver, tmp_path: Path) -> None:
    configure(f'webhook = "{receiver.url}"')
    receiver.responses = [(404, {}, b"no_service")]
    log = tmp_path / "log"
    done = run_in_process("-H", f"unix://{tmp_path}/none", "--debug", "--log-file", str(log), "record", "--test-notify")
    assert (done.returncode, "HTTP 404 (no_service). Check the URL" in done.stderr) == (1, True), done.stderr
    assert ("chmod" in done.stderr, TOKEN in done.stderr + log.read_text()) == (False, False)


@pytest.mark.parametrize(("flags", "error"), [((), "set webhook or command"), (("--no-notify",), "exclude each other")])
def test_a_test_that_cannot_be_sent_is_a_usage_error(tmp_path: Path, flags: tuple[str, ...], error: str) -> None:
    done = run_in_process("-H", f"unix://{tmp_path}/none", "record", "--test-notify", *flags)
    assert (done.returncode, error in done.stderr) == (2, True)


@pytest.mark.parametrize("case", ["configured", "--no-notify", "no rule names the command"])
async def test_record_sends_the_cause_and_fix(
    receiver: Receiver, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch, case: str
) -> None:
    # GIVEN a swarm with a crash loop and a dead node
    folder, args, notices = tmp_path_factory.mktemp("engine"), RecordCommand(), []
    args.no_notify = case == "--no-notify"
    rules = f'webhook = "{receiver.url}"\n[alarms.replicas]\nfor = "0s"\nnotify = ["command", "webhook"]'
    settings, _ = configure(f"{appending_to(folder / 'input')}\n{'' if case.startswith('no') else rules}")
    for name in ("STARTUP_GRACE", "CHECK_INTERVAL", "SEND_INTERVAL"):
        monkeypatch.setattr(notifier, name, 0.02)
    monkeypatch.setattr(record, "_print_notice", notices.append)
    kinds = (Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.NETWORK)
    async with FakeServer("quiet", folder / "sock", clock=time.time) as server, cluster_on(server, *kinds) as cluster:
        # WHEN it is recorded
        connection = SimpleNamespace(cluster=cluster, settings=settings, context="prod", demo=False)
        running = asyncio.create_task(record.run(connection, args))
        expected = ["recording the state"]
        if case == "configured":
            expected = ["format): CRITICAL: worker-5", "sh: CRITICAL: shop_worker"]
        await until(lambda: all(text in "".join(notices) for text in expected), f"{expected}")
        await asyncio.sleep(0.05)
        names = [task.get_coro().__qualname__ for task in asyncio.all_tasks()]
        running.cancel()
        assert await running == 0
    if case != "configured":
        assert ("Notifier.run" in names, receiver.requests, (folder / "input").exists()) == (False, 0, False)
        return
    # THEN each channel gets the diagnoses for its own rules
    assert "Notifier.run" in names
    assert "\nAdvice: " in receiver.accepted[receiver.titles.index("CRITICAL: worker-5")].text
    alarm = next(
        each for each in map(json.loads, (folder / "input").read_text().splitlines()) if each["name"] == "shop_worker"
    )
    assert (alarm["rule"], alarm["status"], alarm["context"]) == ("replicas", "critical", "prod")
    assert alarm["fix"].startswith("docker service ")
    assert f"Cause: {alarm['cause']}\n" in alarm["message"]

"""A planted password is in no recording or snapshot."""

from __future__ import annotations

from pathlib import Path

import pytest

from backends.history.recording.export import export_period
from backends.history.recording.redacting import Redactor, redacted_lines
from backends.history.recording.writer import RecordingWriter
from backends.model import (
    Config,
    Container,
    EngineInfo,
    Healthcheck,
    Image,
    Ipam,
    Key,
    Kind,
    Link,
    Network,
    Node,
    Secret,
    Service,
    Task,
    UpdateStatus,
    Value,
    Volume,
)
from backends.model.load import NodeLoad
from backends.state.alarms import Alarm
from backends.state.traffic.flow import Traffic
from tests.unit.backends.history.recording.support import START, all_bytes, event, reading, state

PASSWORD = "Plant3dPw"
URL = f"https://ops:{PASSWORD}@proxy.example:3128"
LABELS = {"db.password": PASSWORD, "upstream": URL, "traefik.http.middlewares.a.basicauth.users": f"a:{PASSWORD}"}
ERROR = f"starting container failed: mysql -p{PASSWORD}: not found"


def test_a_planted_password_is_in_no_file(tmp_path: Path) -> None:
    # GIVEN a password in every place that can hold one
    service = Service(
        id="s1",
        env=(f"DB_PASSWORD={PASSWORD}", f"DATABASE={URL}", f"API_TOKEN=two {PASSWORD}", "MODE=fast"),
        command=("redis-cli",),
        args=("-a", PASSWORD, "--password", PASSWORD),
        labels=LABELS,
        container_labels=LABELS,
        healthcheck=Healthcheck(test=("CMD", "mysqladmin", "ping", f"-p{PASSWORD}")),
        update=UpdateStatus(state="paused", message=ERROR),
    )
    snapshot = state(
        link=Link(endpoint=URL, problem=ERROR),
        engine=EngineInfo(http_proxy=URL, registry_mirrors=(URL,), labels=(f"token={PASSWORD}",)),
        engines={"n2": EngineInfo(https_proxy=URL)},
        services={"s1": service},
        nodes={"n1": Node(id="n1", labels=LABELS, engine_labels=LABELS)},
        tasks={"t1": Task(id="t1", error=ERROR, labels=LABELS), "t2": Task(id="t2")},
        containers={"c1": Container(id="c1", command=f"sh -c 'mysql -p{PASSWORD}'", labels=LABELS)},
        networks={"w1": Network(id="w1", options=LABELS, ipam=Ipam(options=LABELS))},
        volumes={"n1/v": Volume(name="v", node_id="n1", options={"o": f"username=ops,password={PASSWORD},vers=3"})},
        images={"n1/i": Image(image_id="i", node_id="n1", labels=LABELS)},
        configs={"f1": Config(id="f1", labels=LABELS)},
        own_configs={"f2": Config(id="f2", labels=LABELS)},
        secrets={"x1": Secret(id="x1", labels=LABELS)},
        load={"n1": NodeLoad(problem=ERROR)},
    )
    command = f"mysql -p{PASSWORD}"
    events = [event(START, f"exec_create: {command}", attributes=LABELS, text=f"ran {command}")]
    key = Key(Kind.SERVICE, "s1")
    alarm = Alarm(rule="r", subject_id="s1", key=key, name="web", severity="err", reason=ERROR, error=ERROR, since=1.0)
    private_key = ["-----BEGIN PRIVATE KEY-----", f"abc{PASSWORD}", "-----END PRIVATE KEY-----"]
    # WHEN it is recorded and exported
    with RecordingWriter(tmp_path / "recording", URL) as writer:
        writer.write(START, snapshot, events, [alarm])
        writer.write_traffic(Traffic(missing=(("n1", ERROR),)), by_task=False)
        writer.write_last_lines("t1", [f"connecting to {URL}", f'{{"password": "{PASSWORD}"}}', *private_key])
        writer.write_last_lines("t2", [f"login with {PASSWORD} failed in fast mode"], service.env)
    export_period(writer.path, tmp_path / "snapshot", 0, START)
    # THEN neither file has it, and the rest is kept
    for path in (writer.path, tmp_path / "snapshot"):
        assert PASSWORD.encode() not in all_bytes(path)
        assert b"exec_create: mysql -p***" in all_bytes(path)
        with reading(path) as recording:
            assert recording.last_lines("t2") == ["login with *** failed in fast mode"]
            assert recording.state_at(START).services["s1"].env[-1] == "MODE=fast"
    # THEN redacting again changes nothing, so that a live object can be compared with a recorded one
    assert Redactor()(Redactor()(service)) == Redactor()(service)


def test_a_new_field_is_redacted_by_default() -> None:
    class Later(Value, frozen=True):
        nested: tuple[dict[str, tuple[str, ...]], ...]
        by_name: dict[str, list[str]]
        registry_password: str = PASSWORD

    later = Later(({"any": ("--token", PASSWORD)},), {"password": [PASSWORD]})
    assert PASSWORD not in repr(Redactor()(later))


KEY_LINES = [f"MIIJQwIBADANBgkqhkiG9w0BAQEFAASCCS0wggkpAgEAAoICAQ{number:014}" for number in range(3)]


@pytest.mark.parametrize(
    "environment",
    [
        [f"DATABASE_URL=postgres://app:{PASSWORD}@db/shop"],
        [f"JAVA_OPTS=-Xmx1g -Da.password=another-one -Db.password={PASSWORD} -Dc=d"],
        ["A=b", "redis-server", "--requirepass", PASSWORD],
        [f"TLS_KEY=first line\n{PASSWORD}\nlast line"],
    ],
)
def test_a_secret_within_a_variable_or_command_is_hidden_in_the_log(environment) -> None:
    assert redacted_lines([f"bad login {PASSWORD} on db"], environment) == ["bad login *** on db"]


def test_a_private_key_is_hidden_if_the_log_starts_within_it() -> None:
    lines = redacted_lines([*KEY_LINES, "-----END RSA PRIVATE KEY-----", "exiting"])
    assert lines == ["***", "***", "***", "-----END RSA PRIVATE KEY-----", "exiting"]

"""Property: a credential, in any form and any field of a service, is in no output and no stored file.

Each credential is planted once in a form that identifies it, and repeated bare in other fields.
"""

from __future__ import annotations

import asyncio
import json
import logging
import random
import re
import shlex
import time
from unittest.mock import AsyncMock
from urllib.parse import quote

import pytest
from msgspec.structs import replace

from backends.change.equivalent import read_equivalent
from backends.change.request import redacted_line
from backends.change.run.recording import record_of
from backends.change.service.changes import changed_values, changes
from backends.change.stack.export import export_stack
from backends.change.stack.fingerprints import add_fingerprints, keep_fingerprints
from backends.change.stack.revisions import differences
from backends.history.recording.export import export_period
from backends.history.recording.redacting import Redactor, redacted_lines
from backends.history.recording.writer import RecordingWriter
from backends.history.timeline.spec_changes import describe_changes, read_task_changes
from backends.model import Container, Event, Kind, Service, Snapshot, Task
from backends.model.api import Interest
from backends.model.wire import decode
from backends.model.wire.detail import container_detail
from backends.state.fold.fold import fold
from backends.state.fold.inputs import Listing
from backends.state.fresh_tasks import fetch_tasks
from backends.state.secrets import redacted_in, service_secrets
from backends.util.redaction import SecretValues, redacted, secrets_of
from backends.util.redaction.values import FINGERPRINTS_LABEL, fingerprint
from tests.contract.test_changer_contract import harness
from tests.unit.backends.history.recording.support import all_bytes
from tests.unit.tui.forms.test_edit import opened
from tests.unit.tui.headless.test_arguments import parse
from tui.actions.line.history import is_safe_to_store
from tui.config.logfile import LogFile
from tui.forms.drafts import draft_of
from tui.forms.draw import command_rows
from tui.headless import doctor, events, lists, trace
from tui.headless.plan import plan_rows
from tui.headless.settle import ConnectedCluster
from tui.views.details.describe import describe
from tui.views.render import RenderContext
from tui.views.tables.custom_columns import with_columns
from tui.views.tables.services import SERVICES

__all__ = ["harness"]

MARK = "Zq7"
FORMS = (
    "DB_PASSWORD=%s",
    "postgres://app:%s@db/shop",
    "redis://:%s@cache:6379",
    "https://%s@git.example/repo",
    "https://api.example/v1?page=1&access_token=%s&x=2",
    "tool --password %s",
    "tool --api-key=%s",
    "mysql -uroot -p%s",
    "redis-cli -a %s ping",
    "curl -u ops:%s localhost",
    "app:%s@tcp(db:3306)/shop",
    "host=db password=%s sslmode=disable",
    "jdbc:sqlserver://db;user=sa;password=%s;encrypt=true",
    "Server=db;Uid=app;Pwd=%s;",
    "curl -H 'Authorization: Bearer %s' localhost",
    "curl -H 'Authorization: Basic %s' localhost",
    "curl -H 'X-Api-Key: %s' localhost",
    '{"user": "app", "password": "%s"}',
    "htpasswd -nb ops %s",
    "username=ops,password=%s,vers=3.0",
    "-----BEGIN PRIVATE KEY-----\n%s\n-----END PRIVATE KEY-----",
    "sh -c 'PGPASSWORD=%s psql'",
)
#: How a text gets into each field, as words of ``docker service create``.
FIELDS = {
    "env": lambda n, text: ["--env", f"V{n}={text}"],
    "label": lambda n, text: ["--label", f"l{n}={text}"],
    "container-label": lambda n, text: ["--container-label", f"c{n}={text}"],
    "log-opt": lambda n, text: ["--log-opt", f"o{n}={text}"],
    "mount": lambda n, text: ["--mount", f'src=v{n},dst=/v{n},"volume-opt=o={text.replace(chr(34), 2 * chr(34))}"'],
}


def assert_clean(**outputs):
    leaks = {name: re.findall(f".{{0,60}}{MARK}", str(output))[:2] for name, output in outputs.items()}
    assert not {name: found for name, found in leaks.items() if found}


def credential(chance):
    return MARK + "".join(chance.choices("abcdefgh0123456789-_", k=chance.randrange(2, 20))) + "x"


def spec_of(**container):
    return {"Name": "shop_app", "TaskTemplate": {"ContainerSpec": {"Image": "nginx", **container}}}


def filled(env, label, inner, entrypoint, argument, health, log, volume):
    spec = spec_of(
        Env=[f"V={env}"],
        Labels={"c": inner},
        Command=["start", entrypoint],
        Args=["then", argument],
        Healthcheck={"Test": ["CMD-SHELL", health]},
        Mounts=[{"Target": "/v", "VolumeOptions": {"DriverConfig": {"Options": {"o": volume}}}}],
    )
    spec["TaskTemplate"]["LogDriver"] = {"Name": "gelf", "Options": {"o": log}}
    return spec | {"Labels": {"l": label}}


@pytest.mark.parametrize("form", FORMS)
def test_every_form_in_every_field(form):
    chance = random.Random(form)
    for field in range(8):
        old, new = (
            filled(*(form % secret if n == field else f"use {secret}" for n in range(8)))
            for secret in (credential(chance), credential(chance))
        )
        inspected = {"ID": "s1", "Spec": new, "PreviousSpec": old}
        assert_clean(
            inspect=redacted(inspected),
            model=redacted(decode.services(json.dumps([inspected]).encode())),
            revisions=differences({"app": old}, {"app": new}),
            removed=changed_values(changes(old, spec_of()), {}),
            timeline=describe_changes(old, new, {}),
        )


@pytest.fixture
def debug_log(tmp_path, caplog):
    caplog.set_level(logging.DEBUG)
    handler = LogFile(str(tmp_path / "log"))
    logging.getLogger().addHandler(handler)
    yield tmp_path / "log"
    logging.getLogger().removeHandler(handler)
    handler.close()


@pytest.mark.parametrize("seed", range(2))
async def test_no_output_or_file_has_a_planted_credential(harness, tmp_path, capsys, debug_log, seed):
    # GIVEN a service with every form in a random field, whose password is then rotated
    chance, cluster = random.Random(seed), harness.cluster
    cluster.watch(Interest(kinds=frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NETWORK})))
    old, new, *secrets = (credential(chance) for _ in range(len(FORMS) + 2))
    texts = [*(form % secret for form, secret in zip(FORMS, secrets, strict=True)), *secrets]
    flags = [word for n, text in enumerate(texts) for word in chance.choice([*FIELDS.values()])(n, text)]
    flags += ["--label", f"users=ops:$apr1$salt${MARK}0123456789abcdefghi", "--health-cmd", f"probe {secrets[1]}"]
    flags += ["--label", f"{FINGERPRINTS_LABEL}={fingerprint(old)} {MARK}", "--host", f"{old}:10.0.0.1"]
    place = f"--log-driver local --constraint node.id=={cluster.snapshot.node_id}"
    lines = (
        f"service create --name app {place} {shlex.join(flags)} -e ADMIN_PASSWORD={old} nginx add admin {old}",
        f"service update --env-add ADMIN_PASSWORD={new} --args 'add admin {new}' app",
        f"service update --label-add note={secrets[0]} app",
    )
    # WHEN the changes are planned and sent
    for line in lines:
        assert not is_safe_to_store(line, cluster.snapshot.services.values())
        prepared = await harness.prepare(line)
        plan = prepared.plan
        assert_clean(plan=plan_rows(plan), requests=plan.requests, unfinished=record_of(plan.title, [prepared]))
        assert (await harness.changer.submit(prepared)).state == "done"
        await harness.until(lambda: any(c.service_name == "app" for c in cluster.snapshot.containers.values()))
    await harness.until(lambda: any("note" in service.labels for service in cluster.snapshot.services.values()))
    # THEN the engine has the credentials, and no view does
    assert new in json.dumps(harness.spec("app"))
    snapshot, now = cluster.snapshot, time.time()
    ctx, service = RenderContext(snapshot, now), next(s for s in snapshot.services.values() if s.name == "app")
    tasks = [task for task in snapshot.tasks.values() if task.service_id == service.id]
    container = next(c for c in snapshot.containers.values() if c.service_name == "app")
    for subject in (service, container, *tasks):
        inspected = await cluster.inspect(subject.key)
        extra = container_detail(inspected) if subject is container else None
        assert_clean(
            yaml=redacted(inspected, service_secrets(subject, snapshot)),
            description=[describe(subject.key, ctx, 110, each) for each in (None, extra)],
        )
    probe = f"probe {secrets[1]}"
    event = Event(time=now, type="container", action=f"exec_start: {probe}", text=probe, attributes=container.labels)
    orphan = replace(event, id="c2", attributes={"com.docker.swarm.service.id": "removed"})
    connection = ConnectedCluster(cluster)
    for words in (["events"], ["events", "--json"]):
        events.Printer(cluster.events, parse(*words)[1], connection.style).show([event, orphan], snapshot)
    await lists.run(connection, parse("ps", "--all", "--wide")[1])
    await lists.run(connection, parse("services", "--wide")[1])
    await doctor.run(connection, parse("doctor", "--json")[1])
    await trace.run(connection, parse("trace", "app", "app:80", "--json")[1])
    columns = with_columns(SERVICES, [f"label {key}" for key in service.labels]).columns
    assert "/services/create" in debug_log.read_text()
    assert_clean(columns=[column.cell(service, ctx) for column in columns], log=debug_log.read_text())
    form = opened(harness.spec("app"))
    form.set("args", (f"greet {new}",))
    # THEN no file does either
    with RecordingWriter(tmp_path / "recording", "prod") as writer:
        writer.write(now, snapshot, [event, orphan])
        writer.write_last_lines(tasks[0].id, [f"{secret} was rejected" for secret in secrets])
    await asyncio.to_thread(export_period, writer.path, tmp_path / "snapshot", 0, now + 1)
    assert_clean(
        printed=capsys.readouterr(),
        equivalent=redacted_line((await read_equivalent(cluster, service.key)).request),
        timeline=await read_task_changes(cluster.engine, snapshot, tasks, 0),
        form=command_rows(form, 200, 99),
        draft=draft_of(form, now),
        journal=harness.path.read_text(),
        recording=all_bytes(writer.path),
        snapshot=all_bytes(tmp_path / "snapshot"),
    )


@pytest.mark.parametrize("secret", [f"{MARK} it's", f'{MARK}"\\x', f"{MARK}@p/ß", f"{MARK}a"])
def test_other_spellings_are_hidden(secret):
    args = [shlex.join(["add", secret]), json.dumps([secret]), f"/login/{quote(secret, '')}", f"-x{secret}"]
    assert_clean(spec=redacted(spec_of(Env=[f"PASSWORD={secret}"], Args=args)))


@pytest.mark.parametrize(
    "variable",
    [
        *("AUTH=true", "TOKEN=1", "SESSION_AGE=3600", "POSTGRES_PASSWORD=postgres", "DB_PASSWORD=shop"),
        *("TLS_KEY=/etc/tls/site.pem", "SESSION_DOMAIN=shop.example", "AUTH_URL=http://login:8080"),
        *("AUTH_ENV=production", "COOKIE_DOMAINS=.a.example,.b.example", "AUTH=id.example", "SECRET_NAMES=db_v2"),
    ],
)
def test_common_values_stay_readable_elsewhere(variable):
    name, _, value = variable.partition("=")
    assert redacted(spec_of(Env=[variable], Args=["run", value])) == spec_of(Env=[f"{name}=***"], Args=["run", value])


def test_an_old_container_has_the_old_password_in_the_same_place():
    service = Service(id="s1", env=("PASSWORD=current-one",), args=("add", "admin", "current-one", "--quiet"))
    for old, shown in (("earlier", "***"), ("'two words'", "'***'")):
        container = Container(id="c1", command=f"/start add admin {old} --quiet")
        assert redacted(container, secrets_of(service)).command == f"/start add admin {shown} --quiet"


def test_a_value_that_only_the_deploy_knows_stays_hidden():
    unlabelled, old, new = (spec_of(Args=[f"{MARK}-{word}", "--quiet"]) for word in ("before", "first", "second"))
    without = spec_of(Args=["--quiet"])
    variables = SecretValues.of(("ADMIN_PASSWORD", f"{MARK}-{word}") for word in ("first", "second"))
    add_fingerprints([old, new, without], variables)
    assert "Labels" not in without
    keep_fingerprints(old, new)
    keep_fingerprints(new, without)
    assert [change.text for change in describe_changes(old, new, {})] == ["command changed"]
    assert_clean(label=without, task=redacted(old["TaskTemplate"], secrets_of(without)))
    assert_clean(upgrade=describe_changes(unlabelled, old, {}), rollback=describe_changes(old, unlabelled, {}))


def test_a_task_error_that_quotes_the_command_is_redacted():
    spec = spec_of(Env=[f"PASSWORD={MARK}abc"])["TaskTemplate"]
    task = {"ID": "t1", "Spec": spec, "Status": {"Err": f'exec: "add {MARK}abc --token {MARK}def": not found'}}
    assert decode.tasks(json.dumps([task]).encode())[0].error.startswith('exec: "add *** --token ***')


@pytest.mark.parametrize(
    "variable",
    [
        *(f"{name}=swordfish" for name in ("DB_PASSWORD_SERVICE", "DB_PASSWORD_USER", "API_KEY", "REDIS_AUTH")),
        *(f"{name}=https://vault/{MARK}kQp0" for name in ("SECRET_URL", "AUTH_URL", "PASSWORD_FILE", "SORT_KEY")),
    ],
)
def test_a_name_alone_exempts_no_value(variable):
    name, _, value = variable.partition("=")
    assert redacted_lines([f"got {value}"], [variable]) == ["got ***"]
    assert SecretValues.of([(name, value)]).text(value) == "***"


@pytest.mark.parametrize("word", ["status", "start", "unhealthy", "container", "exit", "myapp", "image"])
def test_words_and_names_of_docker_are_never_altered(word):
    snapshot, recorded = Snapshot(services={"s1": Service(id="s1", env=(f"PASSWORD={word}",))}), Redactor()
    recorded.note(snapshot.services)
    attributes = {"com.docker.swarm.service.id": "s1", "name": "myapp_web.1.x", "image.old": "myapp:1"}
    for action, text in (
        ("start", "starting container failed: exit status 1"),
        ("health_status: unhealthy", "task: non-zero exit (137): dockerexec: unhealthy container"),
        ("exec_start: ls", "No such image: myapp:1"),
    ):
        event = Event(time=0.0, action=action, text=text, attributes=attributes)
        assert redacted_in(event, snapshot) == recorded(event) == event
        assert error_of(text, Env=[f"PASSWORD={word}"]) == text


def error_of(text, **container):
    task = {"ID": "t1", "Spec": spec_of(**container)["TaskTemplate"], "Status": {"Err": text}}
    return decode.tasks(json.dumps([task]).encode())[0].error


@pytest.mark.parametrize("form", FORMS)
def test_a_task_error_hides_the_secrets_of_any_field(form):
    assert error_of(f"stat {MARK}abc: no such file", Args=[form % f"{MARK}abc"]) == "stat ***: no such file"


@pytest.mark.parametrize("secret", [f"{MARK}bare", f'{MARK}my"s ql&x', f"{MARK}pä$s\\w"])
@pytest.mark.parametrize("quoted", range(3))
async def test_a_task_error_hides_a_quoted_or_fingerprinted_secret(secret, quoted):
    error, shown = f"setup {secret}", "setup ***"
    for _ in range(quoted):
        error, shown = (f"exec: {json.dumps(text, ensure_ascii=False)}" for text in (error, shown))
    assert error_of(error, Env=[f"PASSWORD={secret}"]) == shown
    service = Kind.SERVICE, [Service(id="s1", labels={FINGERPRINTS_LABEL: fingerprint(secret)})]
    task = Kind.TASK, [Task(id="t1", service_id="s1", state="failed", error=error)]
    engine = AsyncMock(**{"list.return_value": task[1]})
    assert (await fetch_tasks(engine, Snapshot(services={"s1": service[1][0]})))["t1"].error == shown
    for order in ([service, (Kind.TASK, []), task], [task, service], [service, task, (Kind.SERVICE, []), task]):
        result = fold(Snapshot(), [Listing(*each, at, authority=True) for at, each in enumerate(order, 1)])
        assert result.snapshot.tasks["t1"].error == shown
        assert_clean(events=result.events)
        assert fold(result.snapshot, [Listing(*task, 9)]).snapshot.tasks is result.snapshot.tasks


def test_labels_that_resemble_those_of_docker_are_redacted():
    labels = {"image": f"https://u:{MARK}a@h/a.png", "com.docker.compose.db_password": f"{MARK}b"}
    assert_clean(labels=redacted({"Labels": labels | {"name": f"{MARK}b"}, "Attributes": labels}))


def test_the_key_of_a_changed_entry_is_redacted():
    old, new = (spec_of(Env=[f"PASSWORD={MARK}abc"], Hosts=hosts) for hosts in ([], [f"10.0.0.1 {MARK}abc"]))
    assert [change.label() for change in changes(old, new)] == ["host entry 10.0.0.1 ***"]


def test_an_exported_stack_has_no_fingerprints():
    spec = spec_of() | {"Labels": {FINGERPRINTS_LABEL: MARK}, "Mode": {"Global": {}}}
    assert_clean(exported=export_stack("shop", [spec], [], []))

"""What ``docker stack deploy`` reports about files that were written for Compose, and about invalid new objects."""

from __future__ import annotations

import pytest

from backends.change.cli.environment import CommandEnvironment
from backends.change.line import parse_line
from backends.change.stack.compose_file import ComposeFile, Culprit
from backends.change.stack.hints import DeployHints
from backends.change.stack.validity import violations

SERVICE = "services:\n  a:\n    image: x\n    "
OFFER = "run dnet-tui deploy -c s.yml shop (:deploy in the UI)"
EXTRA = "Additional property {} is not allowed".format


def hints(folder, *texts, names=("s.yml",), environ=None):
    request = parse_line(f"docker stack deploy {' '.join(f'-c {name!r}' for name in names)} shop")
    files = [ComposeFile(str(folder / name), text) for name, text in zip(names, texts, strict=True)]
    return DeployHints(request, files, CommandEnvironment(environ or {}, folder=str(folder)))


@pytest.mark.parametrize(
    ("text", "message", "feature", "line"),
    [
        (f"name: x\n{SERVICE}", f"(root) {EXTRA('name')}", "name", 1),
        (f"include: [b.yml]\n{SERVICE}", f"(root) {EXTRA('include')}", "include", 1),
        (f"{SERVICE}extends: b", "Configuration contains forbidden properties", "extends", 4),
        (f"{SERVICE}mem_limit: 1g", "Configuration contains forbidden properties", "mem_limit", 4),
        (f"{SERVICE}profiles: [b]", f"services.a {EXTRA('profiles')}", "profiles", 4),
        (f"{SERVICE}depends_on: {{b: {{}}}}", "services.a.depends_on must be a list", "depends_on with conditions", 4),
        (f"{SERVICE}env_file:\n    - path: b", "services.a.env_file.0 must be a string", "env_file with path", 5),
        (f"{SERVICE}ports: !reset", "services.a.ports must be a list", "!reset", 4),
        (f"{SERVICE}ports: [published: '80']", "services.a.ports.0.published must be a integer", "a string for", 4),
        (f"{SERVICE}ports: [host_ip: b]", f"services.a.ports.0 {EXTRA('host_ip')}", "host_ip", 4),
        (f"{SERVICE}\nconfigs:\n  b: {{content: c}}", f"configs.b {EXTRA('content')}", "content", 6),
        (f"{SERVICE}user: ${{A:+b}}", 'invalid interpolation format for services.a.user: "${A:+b}"', "${NAME:+", 4),
    ],
)
def test_a_compose_feature_is_named_with_the_next_command(tmp_path, text, message, feature, line):
    error = hints(tmp_path, text).error(message)
    assert error.message.startswith(f"docker stack deploy does not support {feature}")
    assert error.suggestion.startswith(OFFER)
    assert error.file.line == line


@pytest.mark.parametrize(
    ("line", "message"),
    [("comand: b", f"services.a {EXTRA('comand')}"), ("ports: 80", "services.a.ports must be a list")],
)
def test_a_mistake_is_not_blamed_on_docker(tmp_path, line, message):
    error = hints(tmp_path, SERVICE + line).error(message)
    assert error.message == message
    assert "dnet-tui" not in error.suggestion


@pytest.mark.parametrize(
    ("line", "message"), [("comand: b", f"services.a {EXTRA('comand')}"), ("a: b: c", "yaml: line 4: not allowed")]
)
def test_an_error_in_an_override_is_located_there(tmp_path, line, message):
    position = hints(tmp_path, f"{SERVICE}init: true", SERVICE + line, names=("s.yml", "b.yml")).error(message).file
    assert str(position) == "b.yml, line 4"


def test_an_unread_env_file_is_reported_without_its_values(tmp_path):
    (tmp_path / ".env").write_text('export TAG=LEAK\nKEY="LEAK\nINNER=LEAK"\nOWN=LEAK\nUNUSED=LEAK\nESCAPED=LEAK\n')
    text = SERVICE + 'command: ["${TAG:-unset}", "${INNER:-}", $OWN, $$ESCAPED]\n    environment: [KEY]'
    assert list(hints(tmp_path, text, environ={"OWN": "1"}).warnings()) == [
        f"docker stack deploy does not read .env, which sets TAG and KEY. To use it, {OFFER}."
    ]


def test_an_env_file_in_the_working_directory_is_passed_on(tmp_path):
    (tmp_path / ".env").write_text("DB_PASS=LEAK\n")
    message = (
        'invalid interpolation format for services.a.user: "required variable DB_PASS is missing a value: "; '
        "you may need to escape any $ with another $"
    )
    error = hints(tmp_path, SERVICE + "user: ${DB_PASS:?}", names=("my app/s.yml",)).error(message)
    assert error.message == "DB_PASS is not set: docker stack deploy does not read .env, which sets DB_PASS"
    assert "dnet-tui deploy -c 'my app/s.yml' --env-file .env shop" in error.suggestion


@pytest.mark.parametrize(
    ("text", "message", "name", "line"),
    [
        (f'version:\u00a0"3.8"\n{SERVICE}', "yaml: line 2: mapping values are not allowed", "no-break space", 1),
        (f"{SERVICE}\u00a0init: true", f"services.a {EXTRA('init')}", "no-break space", 4),
        (f"{SERVICE}user\u200b: b", "services.a " + EXTRA("user\u200b"), "zero width space", 4),
        (f"{SERVICE}user: b\x1b", "yaml: control characters are not allowed", "U+001B", 4),
    ],
)
def test_an_invisible_character_is_named(tmp_path, text, message, name, line):
    error = hints(tmp_path, text).error(message)
    assert name in error.message
    assert error.file.line == line


def test_invisible_characters_in_texts_and_comments_are_ignored(tmp_path):
    file_hints = hints(tmp_path, f"{SERVICE}command: |\n      \u00a0b\n    ports: 80 #\u00a0c")
    assert file_hints.error("services.a.ports must be a list").message == "services.a.ports must be a list"
    assert list(file_hints.warnings()) == []


@pytest.mark.parametrize("line", ["command: !reset null", "user: ${A:-${B:-c}}", "labels:\n      \u00a0b: c"])
def test_what_docker_misreads_is_a_warning(tmp_path, line):
    (warning,) = hints(tmp_path, SERVICE + line).warnings()
    assert warning.startswith(("Line 4", "Line 5"))


@pytest.mark.parametrize(
    ("message", "line", "fix"),
    [
        ('network "edge" is declared as external, but could not be found.', 6, "overlay --attachable edge"),
        ("service a: secret not found: real", 9, "docker secret create real FILE"),
        ("secret shop_key already exists with different content", 8, OFFER),
    ],
)
def test_a_declared_object_gets_its_line_and_a_command(tmp_path, message, line, fix):
    text = f"{SERVICE}\nnetworks:\n  edge: {{external: true}}\nsecrets:\n  key: {{file: k}}\n  b: {{name: real}}"
    culprit = Culprit("secret", "shop_key", has_other_content=True) if fix == OFFER else None
    error = hints(tmp_path, text).error(message, culprit)
    assert fix in error.suggestion
    assert error.alternative == ("dnet-tui deploy -c s.yml shop" if fix == OFFER else "")
    assert error.file.line == line


def spec(container=None, **task):
    return {"Name": "shop_a", "TaskTemplate": {"ContainerSpec": {"Image": "x", **(container or {})}, **task}}


@pytest.mark.parametrize(
    ("body", "key"),
    [
        (spec(Placement={"Constraints": ["node.role==worker", "manager"]}), "deploy.placement.constraints.1"),
        (spec(Placement={"Constraints": ["node.role == 'x'"]}), "deploy.placement.constraints.0"),
        (spec({"Mounts": [{"Target": "/a"}, {"Target": "/a"}]}), "volumes.1"),
        (spec({"Env": ["A={{.Task.Slot}}{{.Name}}"]}), "environment.A"),
        (spec(Resources={"Limits": {"MemoryBytes": 512}}), "deploy.resources.limits.memory"),
        (spec(RestartPolicy={"Condition": "always"}), "deploy.restart_policy.condition"),
        (spec(Networks=[{"Target": "ingress"}]), "networks"),
        (spec() | {"Name": "shop_a.b"}, ""),
        (spec() | {"Mode": {"GlobalJob": {}}, "UpdateConfig": {"Parallelism": 1}}, "deploy.update_config"),
    ],
)
def test_a_service_that_the_engine_would_refuse(body, key):
    assert [each.key for each in violations("service", body)] == [key]


@pytest.mark.parametrize(
    "value",
    ['{{"{{"}}.Name}}', "{{.Node.Hostname}}", '{{index .Service.Labels "a.b"}}', "{{with .Task}}{{.Slot}}{{end}}"],
)
def test_a_valid_template_is_accepted(value):
    assert list(violations("service", spec({"Env": [f"A={value}"]}))) == []


@pytest.mark.parametrize(("value", "lines"), [('"false"', ["Line 7"]), ('"true"', []), ('""', [])])
def test_encryption_cannot_be_turned_off_by_a_value(tmp_path, value, lines):
    text = f"{SERVICE}\nnetworks:\n  back:\n    driver_opts: {{encrypted: {value}}}"
    assert [warning.partition(":")[0] for warning in hints(tmp_path, text).warnings()] == lines

"""Compose files without an engine: error locations, spec differences and stack export."""

from __future__ import annotations

import copy
import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from backends.change.overrides.applying import confined, held, surged
from backends.change.service.changes import changes
from backends.change.service.stopping import stopped
from backends.change.stack.compose_file import (
    ComposeFile,
    Culprit,
    blame_missing_variables,
    locate_cli_error,
    variable_warnings,
)
from backends.change.stack.export import ExportedStack, export_stack
from backends.change.stack.last_deploy import deploy_record, load_deploy, save_deploy
from backends.change.stack.reconcile import reconciled_spec
from backends.model import Node

FILE = ComposeFile(
    "/srv/shop/compose.yaml",
    """services:
  web.eu:
    image: nginx
    comand: x
    networks: [front, nosuch]
    env_file: ./x.env
    deploy: {resources: {limits: {memory: lots}}}
    environment: {LANG: "", MODE: $MODE, HOST: "$$HOST", PORT: "${PORT:-80}"}
  db: &db
    image: mysql
    ports: 80
  spare: {<<: *db, secrets: [key]}
secrets:
  key: {file: ./key}
""",
)


@pytest.mark.parametrize(
    ("cli_error", "line", "instead"),
    [
        ("services.web.eu Additional property comand is not allowed", 4, "did you mean command?"),
        ("(root) Additional property secrets is not allowed", 13, "did you mean secrets?"),
        (
            'service web.eu: undefined network "nosuch"',
            5,
            "declare nosuch in the top-level networks, volumes, secrets or configs",
        ),
        ("open /srv/shop/x.env: no such file or directory", 6, ""),
        ("error decoding 'Deploy.Resources.Limits.memory': invalid size: 'lots'", 7, ""),
        ("services.db.ports must be a list", 11, ""),
        ("services.spare.ports must be a list", 11, ""),
        ("service db: port '80' is already in use by service 'edge' (x) as an ingress port", 9, ""),
        ("yaml: line 3: mapping values are not allowed", 3, ""),
        ("unsupported Compose file version: 1.0", 0, 'this docker CLI requires version: "3.8" at the top'),
    ],
)
def test_cli_error_is_mapped_to_its_line(cli_error: str, line: int, instead: str) -> None:
    # WHEN the docker CLI rejects a file, usually without a line number
    error = locate_cli_error(cli_error, [FILE])
    # THEN the error has its line and a suggestion
    assert (error.file.line if error.file is not None else 0) == line
    assert error.suggestion == instead


@pytest.mark.parametrize("message", ["reworded", "service web: services.web.ports is wrong", '"undefined:" is invalid'])
@pytest.mark.parametrize(("culprit", "line"), [(Culprit("secret", "shop_key"), 14), (Culprit("service", "db"), 9)])
def test_our_own_error_is_located_whatever_it_says(message: str, culprit: Culprit, line: int) -> None:
    assert locate_cli_error(message, [FILE], culprit=culprit).file.line == line


def test_tab_is_reported_and_values_are_redacted() -> None:
    # GIVEN a file with a tab, whose error the CLI may place one line too low
    error = locate_cli_error(
        "yaml: line 3: found a tab", [ComposeFile("a.yaml", "services:\n  web:\n\timage: nginx\n")]
    )
    assert error.file is not None
    assert (error.file.line, error.suggestion) == (3, "indent with spaces, not tabs")
    # WHEN an error repeats a value, THEN that is left out
    assert "hunter2" not in locate_cli_error('invalid value: parsing "hunter2": invalid syntax', [FILE]).message


@pytest.mark.parametrize(
    ("cli_error", "message", "instead"),
    [
        ("invalid image reference for service a: invalid reference format", "REG and TAG are not set", ""),
        (
            "invalid interpolation format for services.a.image: "
            '"required variable TAG is missing a value: set the tag"; '
            "you may need to escape any $ with another $",
            "TAG is not set",
            "set the tag",
        ),
        ("services.a Additional property x is not allowed", "services.a Additional property x is not allowed", None),
    ],
)
def test_a_missing_variable_is_named(cli_error: str, message: str, instead: str | None) -> None:
    # GIVEN an image out of variables, of which only one has a value
    file = ComposeFile("a.yaml", 'services:\n  a:\n    image: "$REG/${NAME}:${TAG}"\n')
    # WHEN the CLI rejects the result THEN the missing variables are named; other errors are unchanged
    error = blame_missing_variables(locate_cli_error(cli_error, [file]), {"NAME": "web"})
    assert error.message == message
    assert instead is None or (error.suggestion, error.file and error.file.line) == (instead, 3)


def test_unset_and_inherited_variables_are_warnings() -> None:
    # WHEN a variable is unset, and an empty value is named like a variable in the environment
    warnings = list(variable_warnings(FILE, {"LANG": "en_GB.UTF-8"}))
    # THEN both are reported with their line, without the value
    assert [text.partition(" ")[2].partition(":")[0] for text in warnings] == ["8", "8"]
    assert "MODE is not set" in warnings[0]
    assert "LANG of web.eu is empty" in warnings[1]
    assert "en_GB" not in " ".join(warnings)


def service_with(line: str) -> ComposeFile:
    return ComposeFile("a.yaml", f"services:\n  db:\n    image: a\n    {line}\n")


@pytest.mark.parametrize(
    ("line", "key"),
    [
        ("environment: [DB_PASSWORD=Xy$LEAK]", "DB_PASSWORD"),
        ("environment: {DB_PASSWORD: '$LEAK1$LEAK2'}", "DB_PASSWORD"),
        ("environment: {DB_PASSWORD: 'a${LEAK}b'}", "DB_PASSWORD"),
        ("environment: {A: &a x$LEAK, DB_PASSWORD: *a, B: *a}", "DB_PASSWORD"),
        ("environment: {URL: 'pg://u:a$LEAK@db'}", "URL"),
        ("labels: [a.basicauth.users=bob:$LEAK1$LEAK2]", "a.basicauth.users"),
        ("command: [redis-server, --requirepass, a$LEAK]", "command"),
        ("command: redis-server --requirepass a$LEAK", "command"),
    ],
)
def test_a_dollar_in_a_secret_is_reported_by_its_key(line: str, key: str) -> None:
    assert list(variable_warnings(service_with(line), {})) == [
        f"Line 4: a $ in {key} starts an unset variable, so part of the value is dropped; "
        "write $$ for a literal $, even inside quotes."
    ]


@pytest.mark.parametrize(
    ("value", "name"),
    [("TOKEN=${MINE}", "MINE"), ("TOKEN=$TOKEN", "TOKEN"), ("A=pg://u:${DB_PW}@db", "DB_PW"), ("A=pg://u:p@$DB", "DB")],
)
def test_intentional_variable_is_named(value: str, name: str) -> None:
    warnings = variable_warnings(service_with(f"environment: ['{value}']"), {})
    assert list(warnings) == [f"Line 4: {name} is not set, and becomes empty."]


@pytest.mark.parametrize(
    ("value", "message", "expected", "fix"),
    [
        ("*LEAK", "yaml: unknown anchor 'LEAK' referenced", "starts with *, but no anchor has that name", "quotes"),
        ("@LEAK", "yaml: line 5: found character that cannot start any token", "is not valid YAML", "quotes"),
        ("a: LEAK", "yaml: line 5: mapping values are not allowed in this context", "is not valid YAML", "quotes"),
        (
            "LEAK$!",
            'invalid interpolation format for services.db.environment.DB_PW: "LEAK$!"; you may need to escape any $',
            "has a $ that does not start a variable",
            "$$",
        ),
    ],
)
def test_an_error_in_a_secret_names_key_and_fix(value: str, message: str, expected: str, fix: str) -> None:
    error = locate_cli_error(message, [service_with(f"environment:\n      DB_PW: {value}")])
    assert (error.message, error.file and error.file.line) == (f"The value of DB_PW {expected}", 5)
    assert fix in error.suggestion


def test_an_unknown_anchor_outside_secrets_is_named() -> None:
    assert (
        "'base'" in locate_cli_error("yaml: unknown anchor 'base' referenced", [service_with("deploy: *base")]).message
    )


def test_the_lines_of_a_secret_block_are_hidden() -> None:
    location = service_with("environment:\n      TLS_KEY: |\n        LEAK\n\n        LEAK\n      A: b").at(5)
    assert [line.strip() for line in location.text[4:]] == ["TLS_KEY: |", "***", "", "***", "A: b"]


def test_only_values_have_variables() -> None:
    file = ComposeFile("a.yaml", "x-a: {k$KEY: 1}  # $COMMENT\nx-b: |\n  one\n  # $VALUE\n")
    assert list(variable_warnings(file, {})) == ["Line 4: VALUE is not set, and becomes empty."]


@pytest.mark.parametrize("environment", ["[PASSWORD=]", "[PASSWORD]", "{PASSWORD: ~}", "{PASSWORD: }"])
def test_an_empty_variable_is_reported_in_every_form(environment: str) -> None:
    file = ComposeFile("a.yaml", f"services:\n  db:\n    environment: {environment}\n")
    assert list(variable_warnings(file, {"PASSWORD": "mine"})) == [
        "Line 3: PASSWORD of db is empty: docker takes its value from your environment."
    ]


STORED: dict[str, Any] = {
    "Name": "shop_web",
    "Labels": {"com.docker.stack.image": "nginx:1", "com.docker.stack.namespace": "shop"},
    "TaskTemplate": {
        "ContainerSpec": {
            "Image": "nginx:1@sha256:aa",
            "Labels": {"com.docker.stack.namespace": "shop"},
            "Args": ["n", "costs $5"],
            "Env": ["B=2", "A=1"],
            "StopGracePeriod": 10_000_000_000,
            "Isolation": "default",
            "Configs": [
                {
                    "File": {"Name": "/etc/x", "UID": "0", "GID": "0", "Mode": 292},
                    "ConfigID": "c1",
                    "ConfigName": "shop_x",
                }
            ],
        },
        "Resources": {"Limits": {"NanoCPUs": 500_000_000, "MemoryBytes": 134_217_728}},
        "Networks": [{"Target": "n1", "Aliases": ["web"]}],
        "ForceUpdate": 0,
        "Runtime": "container",
    },
    "Mode": {"Replicated": {"Replicas": 3}},
    "UpdateConfig": {"Parallelism": 2, "FailureAction": "pause", "MaxFailureRatio": 0, "Order": "stop-first"},
    "EndpointSpec": {"Mode": "vip", "Ports": [{"Protocol": "tcp", "TargetPort": 80, "PublishMode": "ingress"}]},
}


def posted(**more: Any) -> dict[str, Any]:
    """What the docker CLI sends for the stored service: without what the engine adds, and with empty values."""
    spec = copy.deepcopy(STORED)
    task = spec["TaskTemplate"]
    del task["ContainerSpec"]["Isolation"], task["Runtime"], spec["EndpointSpec"]["Mode"]
    task["ContainerSpec"] |= {"Privileges": {"NoNewPrivileges": False}, "Env": ["A=1", "B=2"], "Sysctls": {}}
    task["Networks"][0]["Target"] = "shop_front"
    spec["UpdateConfig"] = {"Parallelism": 2}
    return spec | more


def test_engine_defaults_are_not_a_difference() -> None:
    # WHEN the file matches the stored spec THEN the spec is unchanged
    networks = {"shop_front": "n1"}
    assert reconciled_spec(STORED, posted(), networks) is STORED
    # WHEN it leaves the replicas out, THEN they go back to one, and only they differ
    after = reconciled_spec(STORED, posted(Mode={"Replicated": {}}), networks)
    assert [(change.path[-1], change.after) for change in changes(STORED, after)] == [("Replicas", 1)]
    # and omitted fields are removed
    assert "UpdateConfig" not in reconciled_spec(STORED, posted(UpdateConfig=None), networks)


def _with(spec: dict[str, Any], **fields: Any) -> dict[str, Any]:
    result = copy.deepcopy(spec)
    result["TaskTemplate"]["ContainerSpec"] |= fields
    return result


def test_port_restart_and_update_defaults_are_not_a_difference() -> None:
    stored, sent = copy.deepcopy(STORED), posted(EndpointSpec={"Ports": [{"TargetPort": 80}]})
    stored["TaskTemplate"]["RestartPolicy"] = {"Condition": "any", "MaxAttempts": 3}
    sent["TaskTemplate"]["RestartPolicy"] = {"MaxAttempts": 3}
    assert reconciled_spec(stored, sent, {"shop_front": "n1"}) is stored
    # and neither is a field that this engine does not support
    assert reconciled_spec(stored, _with(sent, OomScoreAdj=5), {"shop_front": "n1"}, "1.41") is stored


@pytest.mark.parametrize(
    ("stored", "sent"),
    [
        ({"StopGracePeriod": None}, {"StopGracePeriod": 0}),
        ({}, {"Init": False}),
        ({"Labels": {}}, {"Labels": {"empty": ""}}),
        ({"DNSConfig": {"Search": ["a", "b"]}}, {"DNSConfig": {"Search": ["b", "a"]}}),
    ],
)
def test_significant_zero_values_and_order_are_written(stored: dict[str, Any], sent: dict[str, Any]) -> None:
    after = reconciled_spec(_with(STORED, **stored), _with(posted(), **sent), {"shop_front": "n1"})
    assert after == _with(STORED, **sent)


def test_scaling_leaves_the_task_template_unchanged() -> None:
    # GIVEN variables in another order, and platforms that the CLI sends only after asking the registry
    stored = copy.deepcopy(STORED)
    stored["TaskTemplate"]["Placement"] = {"Platforms": [{"Architecture": "amd64", "OS": "linux"}]}
    # WHEN only the replicas change, THEN nothing differs that would restart a task
    after = reconciled_spec(stored, posted(Mode={"Replicated": {"Replicas": 0}}), {"shop_front": "n1"})
    assert after == stored | {"Mode": {"Replicated": {"Replicas": 0}}}


def test_another_mode_is_a_difference() -> None:
    after = reconciled_spec(STORED | {"Mode": {"Global": {}}}, posted(Mode={"GlobalJob": {}}), {"shop_front": "n1"})
    assert after["Mode"] == {"GlobalJob": {}}


@pytest.mark.parametrize("on_disk", [True, False])
def test_manual_changes_are_detected(tmp_path: Path, on_disk: bool) -> None:
    # GIVEN a deploy that was remembered
    state = str(tmp_path) if on_disk else ""
    save_deploy(state, "swarm", "shop", deploy_record("docker stack deploy -c /a shop", {"shop_web": STORED}))
    last = load_deploy(state, "swarm", "shop")
    assert last.line == "docker stack deploy -c /a shop"
    # WHEN it was scaled by hand, and the file has another image
    scaled = STORED | {"Mode": {"Replicated": {"Replicas": 7}}}
    after = reconciled_spec(scaled, posted(Labels={}), {})
    # THEN only the replicas were changed by hand
    assert last.manual_changes("shop_web", scaled, after) == {("Mode", "Replicated", "Replicas")}
    # and a stop is not a manual change
    assert stopped(STORED) != STORED
    assert not last.manual_changes("shop_web", stopped(STORED), after)
    # and the record contains no values and is private
    if on_disk:
        (file,) = tmp_path.iterdir()
        assert "nginx" not in file.read_text()
        assert file.stat().st_mode & 0o777 == 0o600
    save_deploy(state, "swarm", "shop", None)
    assert load_deploy(state, "swarm", "shop").line == ""


def _export() -> ExportedStack:
    label = {"com.docker.stack.namespace": "shop"}
    network = {"Id": "n1", "Name": "shop_front", "Driver": "overlay", "Labels": label}
    config = {"ID": "c1", "Spec": {"Name": "shop_x", "Labels": label, "Data": "aGk="}}
    spec = copy.deepcopy(STORED)
    spec["TaskTemplate"]["ContainerSpec"]["Groups"] = ["wheel"]
    return export_stack("shop", [spec], [network], [config])


def test_stack_is_exported_as_a_compose_file(tmp_path: Path) -> None:
    # WHEN a running stack is exported
    exported = _export()
    file = yaml.safe_load(exported.text)
    web = file["services"]["web"]
    # THEN names lose the stack prefix, dollars are escaped, and YAML 1.1 booleans are quoted
    assert web["image"] == "nginx:1"
    assert web["command"] == ["n", "costs $$5"]
    assert '"n"' in exported.text
    assert web["networks"] == {"front": None}
    assert web["deploy"]["resources"] == {"limits": {"cpus": "0.5", "memory": "128m"}}
    assert file["configs"] == {"x": {"file": "./shop_x.config"}}
    # and fields that cannot be exported are listed
    assert exported.not_exported == ("Groups of web",)
    # and nothing is overwritten
    exported.write(tmp_path / "a.yaml")
    assert (tmp_path / "shop_x.config").read_bytes() == b"hi"
    (tmp_path / "shop_x.config").write_text("edited")
    with pytest.raises(FileExistsError):
        exported.write(tmp_path / "b.yaml")
    assert not (tmp_path / "b.yaml").exists()


def test_a_second_export_shares_only_identical_configs(tmp_path):
    exported = replace(_export_with(), files={"x.config": b"hi"})
    exported.write(tmp_path / "a.yaml")
    exported.write(tmp_path / "b.yaml")
    with pytest.raises(FileExistsError):
        replace(exported, files={"x.config": b"other"}).write(tmp_path / "c.yaml")
    assert sorted(path.name for path in tmp_path.iterdir()) == ["a.yaml", "b.yaml", "x.config"]


def test_failed_export_leaves_no_file(tmp_path):
    exported = replace(_export_with(), files={"missing/x.config": b"hi"})
    with pytest.raises(FileNotFoundError):
        exported.write(tmp_path / "a.yaml")
    assert list(tmp_path.iterdir()) == []


def _export_with(**fields: Any) -> ExportedStack:
    spec = _with(STORED, Configs=None, **fields)
    return export_stack("shop", [spec], [{"Id": "n1", "Name": "front"}], [])


def test_an_export_leaves_out_temporary_changes() -> None:
    spec, networks = _with(STORED, Configs=None), [{"Id": "n1", "Name": "front"}]
    for changed in (
        surged(spec, 1),
        confined(spec, ["a"], ["a", "b"], 1),
        held(spec, "backup", ["a"], [Node(id="a"), Node(id="b")]),
    ):
        assert export_stack("shop", [changed], networks, []) == _export_with()


def test_volumes_get_distinct_plain_keys() -> None:
    own = {"Labels": {"com.docker.stack.namespace": "shop"}}
    sources = (("data-{{.Task.Slot}}", own), ("shop_data", {**own}), ("data", {}))
    mounts = [{"Type": "volume", "Source": name, "Target": "/d", "VolumeOptions": more} for name, more in sources]
    assert yaml.safe_load(_export_with(Mounts=mounts).text)["volumes"] == {
        "data-.Task.Slot": {"name": "data-{{.Task.Slot}}"},
        "data": {},
        "data-2": {"name": "data", "external": True},
    }


@pytest.mark.parametrize("text", ["1234e56", "08", "0o17", "y"])
def test_text_that_go_reads_as_another_type_is_quoted(text: str) -> None:
    assert f"{json.dumps(text)}: {json.dumps(text)}" in _export_with(Labels={text: text}).text


def test_every_field_that_cannot_be_written_is_named() -> None:
    # GIVEN fields that no compose file has, of Docker 29 and of an engine that is yet to come
    tmpfs = {"Type": "tmpfs", "Target": "/t", "TmpfsOptions": {"SizeBytes": 1, "Mode": 0o700}}
    privileges = {"NoNewPrivileges": True, "Seccomp": {"Mode": "unconfined"}, "SELinuxContext": None}
    spec = _with(STORED, Mounts=[tmpfs], Privileges=privileges, DNSConfig={"Options": ["ndots:2"]}, Configs=None)
    spec["TaskTemplate"]["Resources"] |= {"SwapBytes": 1 << 27, "MemorySwappiness": 0}
    spec["EndpointSpec"]["Ports"][0]["Name"] = "http"
    spec |= {"Mode": {"ReplicatedJob": {"MaxConcurrent": 2, "TotalCompletions": 6}}, "Future": {"Field": "x"}}
    network = {"Id": "n1", "Name": "shop_front", "Labels": STORED["Labels"], "EnableIPv6": True}
    assert sorted(export_stack("shop", [spec], [network], []).not_exported) == [
        "DNSConfig.Options of web",
        "EnableIPv6 of network shop_front",
        "EndpointSpec.Ports[0].Name of web",
        "Future.Field of web",
        "Mode.ReplicatedJob.MaxConcurrent of web",
        "Mounts[0].TmpfsOptions.Mode of web",
        "Privileges.NoNewPrivileges of web",
        "Privileges.Seccomp.Mode of web",
        "Resources.MemorySwappiness of web",
        "Resources.SwapBytes of web",
    ]


def test_empty_variable_is_exported_so_that_it_stays_empty() -> None:
    spec = copy.deepcopy(STORED)
    spec["TaskTemplate"]["ContainerSpec"]["Env"] = ["HTTP_PROXY=", "PRICE=$5="]
    text = export_stack("shop", [spec], [], []).text
    assert yaml.safe_load(text)["services"]["web"]["environment"] == {"HTTP_PROXY=": None, "PRICE": "$$5="}
    assert list(variable_warnings(ComposeFile("a.yaml", text), {"HTTP_PROXY": "mine"})) == []


def test_the_content_of_a_secret_is_not_quoted() -> None:
    text = "secrets:\n  a: {content: hunter2}\n  b:\n    content: |\n      hunter3\nconfigs:\n  c: {content: shown}\n"
    lines = "\n".join(ComposeFile("a.yaml", text).at(2).text)
    assert ("hunter" in lines, "shown" in lines) == (False, True)


@pytest.mark.parametrize(("value", "named"), [(0, []), (5, ["OomScoreAdj of web"])])
def test_an_oom_score_is_not_exported_because_the_cli_drops_it(value: int, named: list[str]) -> None:
    exported = _export_with(OomScoreAdj=value)
    assert "oom_score_adj" not in exported.text
    assert list(exported.not_exported) == named

"""Wordings of other engines and shells, look-alikes, and fixes that would do harm."""

import pytest

from backends.change.cli.credentials import ANONYMOUS, registry_auth
from backends.change.cli.value_types import COMMAND
from backends.diagnosis.faults.fix_plan import ShellFix, plan_fix
from backends.diagnosis.fix import FixTarget
from backends.diagnosis.why.explain import explain
from backends.diagnosis.why.fixes import command_text
from backends.diagnosis.why.queries import ContainerFile, InspectQuery, NodeOutputQuery, RegistryAnswer, RegistryQuery
from backends.diagnosis.why.stages import executable
from backends.model import Kind
from backends.model.service import MountSpec
from tests.unit.backends.diagnosis.why.cases import case_of

IMAGE = "registry.test/app:1"
BIND = MountSpec(type="bind", source="/srv/app", target="/app")
CONTAINER = {
    "Mounts": [{"Type": "volume", "Source": "data", "Target": "/data"}],
    "Sysctls": {"net.core.rmem_max": "1"},
}


def script(text, mode=0o755):
    return ContainerFile(True, mode=mode, size=len(text), start=text)


def verdict(case):
    explanation = explain(case)
    if all(effect.target is not FixTarget.SHELL for effect in explanation.fix.effects):
        assert not isinstance(plan_fix(explanation.fix, case.snapshot), ShellFix)
    return f"{explanation.cause}: {explanation.sentence} | {explanation.fix} | {explanation.advice}"


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        ("no matching manifest for linux/arm64 in the manifest list entries", "wrong-platform"),
        ('Get "https://registry.test/v2/": x509: certificate signed by unknown authority', "registry.test/ca.crt"),
        ('Get "https://registry.test/v2/": proxyconnect tcp: dial tcp 10.0.0.1:3128: i/o timeout', "HTTP proxy"),
        ("pull access denied for app, repository does not exist", "registry-login: Probable"),
        ("manifest for app:1 not found: manifest unknown", "image-not-found"),
        ("failed to register layer: write /a: no space left on device", "image prune"),
        ("failed to copy file info for /var/lib/docker/volumes/data/_data: operation not permitted", "volume-nocopy"),
        ("failed to mount local volume: mount :/a:/d/volumes/data/_data, data: addr=nas: permission denied", "Export"),
        ('create data: error looking up volume plugin nas: plugin "nas" not found', "plugin install nas"),
        ('create data: invalid option: "typ"', "mount-invalid"),
        ("invalid bind mount source, must be an absolute path: data", "HOST_PATH"),
        ("Error starting userland proxy: listen udp4 0.0.0.0:53: bind: address already in use", "port 53 "),
        ("failed to bind host port 0.0.0.0:80/tcp: address already in use", "port 80 "),
        ("starting container failed: Address already in use", "node-network-stale: Probable"),
        ("invalid subinterface vlan name eth9, example formatting is eth0.10", "no interface eth9"),
        ("open /proc/sys/net/core/rmem_max: permission denied", "--sysctl-rm net.core.rmem_max"),
        ('chdir to cwd ("/root") set in config.json failed: permission denied: unknown', "bad-workdir"),
        (r'process caused "exec: \"npm\": executable file not found in $PATH": unknown', "program npm is"),
        ('exec: "/app": is a directory: unknown: permission denied', "is a directory"),
    ],
)
def test_task_error(error, expected):
    assert expected in verdict(case_of(error=error, task={"image": IMAGE}, spec={"ContainerSpec": CONTAINER}))


@pytest.mark.parametrize(
    ("line", "content", "expected"),
    [
        ("sh: 1: nodemon: not found", b"", "program nodemon is"),
        ("/run.sh: line 4: exec: gunicorn: not found", b"", "program gunicorn is"),
        ("/run.sh: line 4: curl: command not found", b"", "program curl is"),
        ("[dumb-init] serve: No such file or directory", b"", "program serve is"),
        ("env: can't execute 'bash': No such file or directory", b"#!/usr/bin/env bash\n", "interpreter bash"),
        ("/usr/bin/env: \u2018bash\\r\u2019: No such file or directory", b"#!/usr/bin/env bash\r\n", "RUN sed"),
        ("bash: /run.sh: /bin/sh^M: bad interpreter: No such file or directory", b"#!/bin/sh\r\n", "RUN sed"),
        ("bash: line 1: /run.sh: cannot execute: required file not found", b"#!/bin/zsh\n", "interpreter /bin/zsh"),
        ("standard_init_linux.go:228: exec user process caused: exec format error", b"\n#!/bin/sh\n", "no-shebang"),
        ("sh: /run.sh: not found", b"\x7fELF\0/lib/ld-musl-x86_64.so.1\0", "loader /lib/ld-musl"),
        ("Error loading shared library libz.so.1: No such file or directory (needed by /a)", b"", "library libz"),
    ],
)
def test_log_line(line, content, expected):
    case = case_of(line, task={"exit_code": 127}, files={"/run.sh": script(content)}, command=("/run.sh",))
    assert expected in verdict(case)


@pytest.mark.parametrize(
    ("log", "code"),
    [
        (["sh: tput: not found", "database is corrupt"], 1),
        (["sh: tput: not found", "listening", "database is corrupt"], 127),
        (["cat: /etc/app.conf: No such file or directory"], 127),
        (["/run.sh: line 2: /data/pid: Permission denied"], 1),
        (["a: error while loading shared libraries: libz.so: No such file", "giving up"], 1),
    ],
)
def test_look_alike(log, code):
    case = case_of(*log, task={"exit_code": code}, files={})
    assert not any(rule(case) for rule in executable.RULES)


def test_file_that_only_the_log_names_gets_no_root_command():
    files = {"/app/a": script(b"a", 0o600)}
    case = case_of("sh: /app/a: Permission denied", task={"exit_code": 126}, files=files, mounts=(BIND,))
    assert (explain(case).cause, str(explain(case).fix)) == ("not-executable", "")


@pytest.mark.parametrize("mounts", [(), (MountSpec(source="data", target="/data"),)])
def test_service_moves_to_its_image_only_without_local_data(mounts):
    answers = {
        RegistryQuery("", "app:1"): RegistryAnswer("denied: requested access to the resource is denied"),
        InspectQuery("n0", Kind.IMAGE, "app:1"): {"Id": "a"},
    }
    text = verdict(case_of(error="No such image: app:1", answers=answers, mounts=mounts))
    assert "dnet-tui copy-image app" in text
    assert ("==m1" in text) == (not mounts)


@pytest.mark.parametrize(
    ("source", "path", "creates"),
    [("/srv/{{.Task.Slot}}", "/srv/1", True), ("/a.sock", "/a.sock", False), ("/srv", "/etc/other", False)],
)
def test_mkdir_is_only_for_a_directory_in_the_spec(source, path, creates):
    spec = {"ContainerSpec": {"Mounts": [{"Type": "bind", "Source": source, "Target": "/a"}]}}
    case = case_of(error=f"bind source path does not exist: {path}", spec=spec)
    assert ("mkdir" in verdict(case)) == creates


def test_command_text_survives_parsing():
    words = ["sh", "-c", 'echo "$A" \\ it\'s\n# b', ""]
    assert list(COMMAND.parse(command_text(words))) == words


@pytest.mark.parametrize("sibling", ["nextcloud", "nextcloud-ui", "nextcloud-db2"])
def test_another_directory_is_no_typo(sibling):
    spec = {"ContainerSpec": {"Mounts": [{"Type": "bind", "Source": "/srv/nextcloud-db", "Target": "/a"}]}}
    answers = {NodeOutputQuery("n1", ("ls", "-1A", "--", "/srv")): sibling}
    case = case_of(error="bind source path does not exist: /srv/nextcloud-db", spec=spec, answers=answers)
    assert "mkdir" in verdict(case)


def test_diagnosis_runs_no_credential_helper(tmp_path, monkeypatch):
    (tmp_path / "config.json").write_text('{"credsStore": "not-installed"}')
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    assert registry_auth(IMAGE, may_prompt=False) == ANONYMOUS

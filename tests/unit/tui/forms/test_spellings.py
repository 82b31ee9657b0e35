"""Fields accept the spellings of Compose and the docker CLI, reject others clearly, and are found by their words."""

from __future__ import annotations

from dataclasses import replace

import pytest

from backends.change.line import parse_line
from backends.model import Kind
from tests.unit.backends.change.world import world
from tests.unit.tui.forms.support import keys, make, messages, type_in
from tests.unit.tui.forms.test_edit import STORED, opened
from tui.forms.draw import button_row, field_rows
from tui.forms.model import Form
from tui.forms.registry import form
from tui.forms.search import matching_fields
from tui.forms.spec import FormData
from tui.text.span import joined, plain

SERVICE, RUN = "service-create", "container-run"


def typed(form_id: str, name: str, text: str) -> Form:
    filled = make(form_id)
    filled.environment = replace(filled.environment, environ={"HOME": "/home/ops"})
    filled.set(filled.spec.essentials[0], ("box",))
    filled.go(name)
    type_in(filled, text)
    keys(filled, "tab")
    return filled


@pytest.mark.parametrize(
    ("form_id", "name", "text", "flags"),
    [
        (SERVICE, "mount", "data:/db:ro", "--mount type=volume,source=data,target=/db,readonly"),
        (SERVICE, "mount", "- '/a:/b:rw,rslave'", "--mount type=bind,source=/a,target=/b,bind-propagation=rslave"),
        (SERVICE, "mount", "~/a:/b", "--mount type=bind,source=/home/ops/a,target=/b"),
        (SERVICE, "mount", "$(pwd)/a:/b", "--mount type=bind,source=./a,target=/b"),
        (SERVICE, "mount", "/a,b=c:/d", "--mount 'type=bind,\"source=/a,b=c\",target=/d'"),
        (SERVICE, "mount", "/cache", "--mount type=volume,target=/cache"),
        (SERVICE, "mount", "src=aa,dst=/a,read_only=true", "--mount src=aa,dst=/a,readonly=true"),
        (SERVICE, "mount", "src=aa,dst=/a,ro", "--mount src=aa,dst=/a,ro"),
        (SERVICE, "network", "app,alias=backend", "--network name=app,alias=backend"),
        (SERVICE, "network", "app,aliases=a, lonely", "--network name=app,alias=a --network lonely"),
        (SERVICE, "publish", "9101:80/host", "-p published=9101,target=80,protocol=tcp,mode=host"),
        (SERVICE, "publish", "53:53/udp/host", "-p published=53,target=53,protocol=udp,mode=host"),
        (SERVICE, "publish", "80,mode=host", "-p target=80,protocol=tcp,mode=host"),
        (SERVICE, "publish", '- "0.0.0.0:81:80"', "-p 81:80"),
        (SERVICE, "secret", "db_pass,mode=0400", "--secret source=db_pass,mode=0400"),
        (SERVICE, "config", "nginx:/etc/a.conf", "--config source=nginx,target=/etc/a.conf"),
        (SERVICE, "env", 'A: "b: c", B: 2', "-e 'A=b: c' -e B=2"),
        (SERVICE, "env", "A=b: c", "-e 'A=b: c'"),
        (SERVICE, "host", "db: 10.0.0.7", "--host db=10.0.0.7"),
        (SERVICE, "sysctl", "net.core.somaxconn: 1024", "--sysctl net.core.somaxconn=1024"),
        (SERVICE, "constraint", "node.role == manager", "--constraint 'node.role == manager'"),
        (SERVICE, "limit-cpu", "'0.50'", "--limit-cpu 0.50"),
        (SERVICE, "limit-memory", "1gb", "--limit-memory 1gb"),
        (SERVICE, "restart-window", "1d 30m", "--restart-window 24h30m"),
        (SERVICE, "restart-condition", "no", "--restart-condition none"),
        (SERVICE, "restart-condition", "unless-stopped", "--restart-condition any"),
        (SERVICE, "restart-condition", "on-failure:12", "--restart-condition on-failure --restart-max-attempts 12"),
        (SERVICE, "mode", "Global ", "--mode global"),
        (SERVICE, "init", "yes", "--init"),
        (SERVICE, "init", "false", ""),
        (SERVICE, "health-cmd", '["CMD", "test", "a b"]', "--health-cmd \"test 'a b'\""),
        (SERVICE, "health-cmd", '["CMD-SHELL", "a || b"]', "--health-cmd 'a || b'"),
        (SERVICE, "health-cmd", '[ "$A" ]', "--health-cmd '[ \"$A\" ]'"),
        (SERVICE, "entrypoint", '["sh", "-c"]', "--entrypoint 'sh -c'"),
        (RUN, "publish", "9101:80/host", "-p 9101:80"),
        (RUN, "publish", "target=80,published=81,host_ip=127.0.0.1", "-p 127.0.0.1:81:80/tcp"),
        (RUN, "volume", "~/a:/b:ro", "-v /home/ops/a:/b:ro"),
        (RUN, "network", "blog,ipv4_address=172.18.0.9", "--network name=blog,ip=172.18.0.9"),
        (RUN, "restart", "any", "--restart always"),
        (RUN, "pull", "if_not_present", "--pull missing"),
        (RUN, "stop-timeout", "1m30s", "--stop-timeout 90"),
    ],
)
def test_a_spelling_becomes_a_docker_command(form_id: str, name: str, text: str, flags: str) -> None:
    filled = typed(form_id, name, text)
    assert filled.validation.errors == ()
    assert filled.validation.request == parse_line(f"docker {form_id.replace('-', ' ')} {flags} box")


def test_a_command_in_exec_form_becomes_arguments() -> None:
    assert typed(SERVICE, "COMMAND", '["sh", "-c", "a b"]').validation.request.command == ("sh", "-c", "a b")


@pytest.mark.parametrize(
    ("form_id", "name", "text", "message"),
    [
        (SERVICE, "replicas", "two", '"two" is not a valid number'),
        (SERVICE, "mount", "data", "absolute path in the container"),
        (SERVICE, "mount", "a:/b:Z", "SELinux"),
        (SERVICE, "mount", "a:/b:r", '"r" is not a mount option'),
        (SERVICE, "mount", "a:/b:ro:x", "three parts"),
        (SERVICE, "mount", "a:/b,ro", "a colon precedes the options"),
        (SERVICE, "network", "app,back,alias=x", '"back" is not an option'),
        (SERVICE, "publish", "81:80/hots", "neither a protocol"),
        (SERVICE, "publish", "81:80/tcp/udp", "one protocol"),
        (SERVICE, "publish", "81-82:81-82/host", "no range"),
        (SERVICE, "publish", "127.0.0.1:81:80", "all addresses"),
        (SERVICE, "health-cmd", '["NONE"]', "Disabled"),
        (SERVICE, "mode", "globe", "not a valid value"),
        (SERVICE, "init", "maybe", "neither on nor off"),
        (RUN, "volume", "type=bind,src=/a,dst=/b", "in Mounts"),
        (RUN, "publish", "81:80/ingress", "routing mesh"),
        (RUN, "entrypoint", '["sh", "-c"]', "one program"),
        (RUN, "stop-timeout", "1500ms", "whole seconds"),
        ("network-create", "driver", "bridgd", "bridgd"),
        ("volume-create", "node", "nowhere", "not a valid value"),
    ],
)
def test_other_text_blocks_the_form_and_says_why(form_id: str, name: str, text: str, message: str) -> None:
    filled = typed(form_id, name, text)
    assert filled.validation.request is None
    assert message in " ".join(messages(filled, name))


def test_backspace_corrects_a_mistyped_choice() -> None:
    filled = make("network-create")
    filled.go("driver")
    type_in(filled, "bt")
    keys(filled, "backspace")
    assert filled.values["driver"] == ("bridge",)


def test_a_stored_value_is_never_respelled() -> None:
    edit = opened({**STORED, "TaskTemplate": {"ContainerSpec": {"Image": "a", "Env": ["- A=1", "B: 2"]}}})
    assert not edit.touched


def test_a_comma_or_an_arrow_key_continues_a_prefilled_value() -> None:
    edit = opened()
    edit.go("replicas")
    keys(edit, "end")
    type_in(edit, "0")
    edit.go("network")
    type_in(edit, ",alias=www")
    assert (edit.values["replicas"], edit.values["network"]) == (("20",), ("name=app,alias=www",))


@pytest.mark.parametrize(("text", "kept"), [("10.11.0.0/16", ()), (", 10.11.0.0/16", ("10.0.0.0/24",))])
def test_typing_replaces_a_prefilled_subnet(text: str, kept: tuple[str, ...]) -> None:
    ingress = make("network-mesh")
    ingress.load(FormData(values={"subnet": ("10.0.0.0/24",)}))
    type_in(ingress, text)
    assert ingress.values["subnet"] == (*kept, "10.11.0.0/16")


def test_a_host_port_is_not_called_free_if_no_node_can_run_the_service() -> None:
    filled = typed(SERVICE, "publish", "9101:80/host")
    assert "port 9101 free" in joined(field_rows(filled, 78, roomy=False).lines)
    filled.set("constraint", ("node.labels.none==1",))
    assert "port 9101 free" not in joined(field_rows(filled, 78, roomy=False).lines)


@pytest.mark.parametrize("returns", [False, True])
def test_a_stray_key_does_not_silently_change_a_masked_secret(returns: bool) -> None:
    # GIVEN a secret that was pasted, or entered earlier
    secret = make("secret-create")
    secret.go("text")
    if returns:
        secret.set("text", ("hunter2",))
    else:
        secret.paste("hunter2")
    # WHEN a key is pressed THEN the form says so, also after the field is left
    type_in(secret, "y")
    keys(secret, "tab")
    assert secret.values["text"] == ("y",)
    assert "typing replaced the earlier value" in joined(field_rows(secret, 78, roomy=False).lines)
    # AND the secret can be restored
    keys(secret, "ctrl+z")
    assert secret.values["text"] == ("hunter2",)
    assert "typing replaced" not in joined(field_rows(secret, 78, roomy=False).lines)


def test_errors_are_counted_with_their_sections() -> None:
    filled = make(SERVICE)
    filled.fill({"IMAGE": ("box",), "replicas": ("x",), "mount": ("x",)})
    assert "2 errors in Essentials and Mounts" in plain(button_row(filled, "", 80))


@pytest.mark.parametrize(("name", "text"), [("secret", "key"), ("secret", "target=a,source=key"), ("config", "key")])
def test_a_missing_secret_or_config_can_be_created(name: str, text: str) -> None:
    filled = make(SERVICE, replace(world(), listed=dict.fromkeys(Kind, 1.0)))
    filled.go(name)
    type_in(filled, text)
    filled.accept_offer()
    assert filled.to_create.creates == "key"
    filled.accept_created(filled.to_create, "key2")
    assert filled.values[name] == (f"{text}2",)


@pytest.mark.parametrize(
    ("form_id", "found"),
    [
        (SERVICE, {"volume": "mount", "volumes": "mount", "bind": "mount", "-v": "mount", "--mount-add": "mount"}),
        (SERVICE, {"healthcheck": "health-cmd", "healthcheck.interval": "health-interval", "rotate": "log-opt"}),
        (SERVICE, {"alias": "network", "global": "mode", "host port": "publish", "-p": "publish", "ports": "publish"}),
        (SERVICE, {"extra_hosts": "host", "cap_add": "cap-add", "working_dir": "workdir"}),
        (SERVICE, {"restart": "restart-condition", "command": "COMMAND", "scale": "replicas"}),
        (SERVICE, {"deploy.resources.limits.memory": "limit-memory", "update_config.delay": "update-delay"}),
        (SERVICE, {"deploy.restart_policy.max_attempts": "restart-max-attempts", "labels": "label", "-e": "env"}),
        (RUN, {"bind": "volume", "-v": "volume", "alias": "network-alias", "mem_limit": "memory", "-P": "publish-all"}),
        ("network-create", {"driver_opts": "opt", "enable_ipv6": "ipv6", "cidr": "subnet", "-o": "opt"}),
    ],
)
def test_a_word_finds_its_field_first(form_id: str, found: dict[str, str]) -> None:
    assert {word: matching_fields(form(form_id), word)[0].name for word in found} == found

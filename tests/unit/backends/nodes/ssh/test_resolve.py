"""Resolution of a node to targets: the mapping, then OpenSSH's settings, then those of asyncssh's own reader."""

from __future__ import annotations

import os
import pwd
import shutil
import socket
from pathlib import Path
from unittest.mock import Mock

import pytest

from backends.engine.contexts import EndpointSpec
from backends.model.access.target import NodeMapping, SshTarget, mapping_of
from backends.nodes.ssh import config as ssh_config
from backends.nodes.ssh.config import SshConfig, local_user
from backends.nodes.ssh.pool import SshPool
from backends.nodes.ssh.resolve import TargetResolver
from backends.nodes.transport.ssh import link_of
from backends.util.errors import TimedOut, Unreachable
from tests.unit.backends.nodes.ssh.ssh_double import until


@pytest.fixture(params=["ssh -G", "asyncssh"])
def program(request: pytest.FixtureRequest) -> str:
    if request.param == "asyncssh":
        return ""
    executable = shutil.which("ssh")
    if not executable:
        pytest.skip("no ssh here")
    return executable


def resolver(
    folder: Path, program: str, text: str = "", mappings: dict[str, NodeMapping] | None = None, **environ: str
) -> TargetResolver:
    file = folder / "config"
    file.write_text(text)
    return TargetResolver(SshConfig(home=folder, file=file, program=program), mappings=mappings, environ=environ)


async def test_default_targets_are_host_name_then_address(tmp_path: Path, program: str) -> None:
    resolution = await resolver(tmp_path, program).node("worker-1", "10.0.0.1")
    assert [(t.host, t.port, t.user) for t in resolution.targets] == [
        ("worker-1", 22, local_user()),
        ("10.0.0.1", 22, local_user()),
    ]
    first = resolution.targets[0]
    assert any(path.endswith("/.ssh/id_ed25519") for path in first.keys)
    assert any(path.endswith("/.ssh/known_hosts") for path in first.known_hosts)
    assert "/etc/ssh/ssh_known_hosts" in first.system_known_hosts
    assert first.origin == "the node's host name"


async def test_known_hosts_files_may_have_spaces_in_their_paths(tmp_path: Path, program: str) -> None:
    (tmp_path / "my hosts").touch()
    (tmp_path / "a b").mkdir()
    files = (f"{tmp_path}/my hosts", f"{tmp_path}/a b/new", f"{tmp_path}/plain", "relative")
    text = f"UserKnownHostsFile {' '.join(f'"{file}"' for file in files)}\n"
    resolution = await resolver(tmp_path, program, text).node("worker-1", "10.0.0.1")
    assert resolution.targets[0].known_hosts == files


def test_known_hosts_paths_without_spaces_are_not_looked_up(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(os.path, "isfile", isfile := Mock(return_value=False))
        values = ssh_config._parse_output(
            "userknownhostsfile ~/.ssh/known_hosts /etc/hosts2\nglobalknownhostsfile none"
        )
    assert values == {"userknownhostsfile": ("~/.ssh/known_hosts", "/etc/hosts2"), "globalknownhostsfile": ("none",)}
    isfile.assert_not_called()


async def test_duplicate_name_tries_address_first(tmp_path: Path, program: str) -> None:
    resolution = await resolver(tmp_path, program).node("debian", "10.0.0.1", duplicate_name=True)
    assert [target.host for target in resolution.targets] == ["10.0.0.1", "debian"]
    assert "Another node is also named debian" in resolution.skipped[0]
    # AND where the mapping names a host, that is it
    mapped = resolver(tmp_path, program, mappings={"n1": NodeMapping(host="gate")})
    assert [t.host for t in (await mapped.node("debian", "10.0.0.1", node_id="n1", duplicate_name=True)).targets] == [
        "gate"
    ]


async def test_ssh_config_settings_are_applied(tmp_path: Path, program: str) -> None:
    text = (
        "Host worker-*\n  User ops\n  Port 2222\n  HostName %h.example.net\n  IdentityFile ~/keys/%h\n"
        "  UserKnownHostsFile ~/kh\n  HostKeyAlias farm\n  IdentitiesOnly yes\n"
        "  PreferredAuthentications password,publickey\n"
    )
    (target,) = (await resolver(tmp_path, program, text).node("worker-1")).targets
    assert (str(target), target.host_key_alias) == ("ops@worker-1.example.net:2222", "farm")
    assert target.keys == (f"{tmp_path}/keys/worker-1.example.net",)
    assert target.keys_only
    assert target.methods == ("password", "publickey")
    if program:
        assert target.origin.endswith("config, Host worker-*")
        assert target.known_hosts[0].endswith("/kh")


async def test_host_block_also_applies_to_the_address(tmp_path: Path, program: str) -> None:
    text = "Host worker-*\n  User ops\n  Port 2222\n"
    resolution = await resolver(tmp_path, program, text).node("worker-1", "10.0.0.1")
    assert [str(t) for t in resolution.targets] == ["ops@worker-1:2222", "ops@10.0.0.1:2222"]


async def test_the_mapping_comes_first_and_the_rest_from_ssh(tmp_path: Path, program: str) -> None:
    text = "Host inner\n  User ops\n  Port 2222\n"
    mappings = {"worker-1": NodeMapping(host="inner", user="deploy", key="~/id", socket="/run/d.sock", sudo=True)}
    resolution = await resolver(tmp_path, program, text, mappings).node("worker-1", "10.0.0.1")
    (target,) = resolution.targets
    assert (str(target), target.keys, target.keys_only) == ("deploy@inner:2222", (f"{tmp_path}/id",), True)
    assert (resolution.socket, resolution.sudo) == ("/run/d.sock", True)
    facts = {fact.field: fact for fact in target.facts}
    assert (facts["user"].source, facts["user"].value) == ("your SSH settings", "deploy")
    assert "ops" in facts["user"].overridden
    assert facts["host"].source == "your SSH settings"


def test_a_mapping_is_found_by_id_name_and_pattern() -> None:
    mappings = {"worker-*": NodeMapping(user="a"), "worker-1": NodeMapping(user="b"), "id7": NodeMapping(user="c")}
    assert mapping_of(mappings, "worker-1")[0] == "worker-1"
    assert mapping_of(mappings, "worker-1", "id7")[0] == "id7"
    assert mapping_of(mappings, "worker-2")[0] == "worker-*"
    assert mapping_of(mappings, "manager") == ("", None)


@pytest.mark.parametrize("address", ["0.0.0.0", "127.0.0.1", "::"])
async def test_loopback_and_unspecified_addresses_are_skipped(tmp_path: Path, address: str) -> None:
    resolution = await resolver(tmp_path, "").node("manager", address)
    assert [t.host for t in resolution.targets] == ["manager"]
    assert address in resolution.skipped[0]
    # but its manager address may be usable
    resolution = await resolver(tmp_path, "").node("manager", address, manager_address="10.0.0.9:2377")
    assert [t.host for t in resolution.targets] == ["manager", "10.0.0.9"]


@pytest.mark.parametrize("name", ["-oProxyCommand=touch pwned", "$(touch pwned)", "a b", "a\nHost *", "-", "a;b"])
async def test_a_hostile_host_name_never_reaches_ssh(tmp_path: Path, program: str, name: str) -> None:
    resolution = await resolver(tmp_path, program).node(name, "10.0.0.1")
    assert [t.host for t in resolution.targets] == ["10.0.0.1"]
    assert "is not a valid host name" in resolution.skipped[0]
    with pytest.raises(Unreachable, match="is not a valid host name"):
        await resolver(tmp_path, program).node(name, "0.0.0.0")
    with pytest.raises(Unreachable, match="is not a valid host name"):
        await resolver(tmp_path, program, mappings={name: NodeMapping(host=name)}).node(name)


async def test_a_chain_of_hops_with_their_own_settings(tmp_path: Path, program: str) -> None:
    text = (
        "Host inner\n  ProxyJump gate,ops@middle:23\n"
        "Host gate\n  User guard\n  Port 24\n  ProxyJump outer\n"
        "Host middle\n  ProxyJump ignored\n"
    )
    (target,) = (await resolver(tmp_path, program, text).node("inner")).targets
    assert [str(hop) for hop in target.jump] == [f"{local_user()}@outer", "guard@gate:24", "ops@middle:23"]
    assert all(hop.jump == () for hop in target.jump)
    assert target.via == "outer, gate, middle"


async def test_a_jump_of_the_mapping(tmp_path: Path, program: str) -> None:
    text = "Host inner\n  ProxyJump gate\n"
    for jump, hops in (("ops@other:23", ["ops@other:23"]), ("", []), (None, [f"{local_user()}@gate"])):
        resolution = await resolver(tmp_path, program, text, {"inner": NodeMapping(jump=jump)}).node("inner")
        assert [str(hop) for hop in resolution.targets[0].jump] == hops


async def test_tokens_in_a_jump(tmp_path: Path, program: str) -> None:
    text = "Host worker-*\n  User ops\n  Port 2222\n  HostName %h.lan\n  ProxyJump %r@gate-%n:24,in-%h\n"
    target_resolver = resolver(tmp_path, program, text)
    for name in ("worker-1", "worker-2"):
        (target,) = (await target_resolver.node(name)).targets
        assert [str(hop) for hop in target.jump] == [f"ops@gate-{name}:24", f"{local_user()}@in-{name}.lan"]


async def test_invalid_option_skips_only_that_target(tmp_path: Path, program: str) -> None:
    # GIVEN an invalid jump host for the node's name
    target_resolver = resolver(tmp_path, program, "Host worker-1\n  ProxyJump gate-%d\n")
    # THEN its address is tried, and the reason for skipping the name is given
    resolution = await target_resolver.node("worker-1", "10.0.0.1")
    assert [target.host for target in resolution.targets] == ["10.0.0.1"]
    assert "expected [user@]host[:port]" in resolution.skipped[0]
    # AND without another target, that is the error
    with pytest.raises(Unreachable, match="jump"):
        await target_resolver.node("worker-1")


@pytest.mark.parametrize("program", ["ssh -G"], indirect=True)  # asyncssh's reader does expand it
async def test_proxy_command_shell_syntax_is_not_expanded(tmp_path: Path, program: str) -> None:
    text = "Host worker-1\n  ProxyCommand ~/bin/way '${KEEP}' %h %%h\n"
    (target,) = (await resolver(tmp_path, program, text, KEEP="changed").node("worker-1")).targets
    assert target.proxy_command == "~/bin/way '${KEEP}' worker-1 %h"


async def test_guards_and_comments_count_with_either_reader(tmp_path: Path, program: str) -> None:
    text = (
        "Host gate # in front of worker-1\n  User jump\n"
        "Host worker-1\n  RevokedHostKeys /revoked # stolen\n  BatchMode yes\n  HashKnownHosts yes\n"
        "  AddressFamily inet\n  Port 2222 # moved\n"
        "  Ciphers +aes128-cbc\n  MACs -*sha1*\n  KexAlgorithms ^diffie-hellman-group14-sha1\n"
    )
    targets = (await resolver(tmp_path, program, text).node("worker-1", "10.0.0.1")).targets
    # THEN the block of the name holds for the address, too
    assert [target.host for target in targets] == ["worker-1", "10.0.0.1"]
    for target in targets:
        assert (target.user, target.port, target.revoked_keys) == (local_user(), 2222, ("/revoked",))
        assert (target.batch, target.hash_known_hosts, target.family) == (True, True, socket.AF_INET)
        assert target.ciphers[-1] == "aes128-cbc"
        assert "aes128-ctr" in target.ciphers
        assert "hmac-sha2-256" in target.macs
        assert not [name for name in target.macs if "sha1" in name]
        assert target.kex_algorithms[0] == "diffie-hellman-group14-sha1"


async def test_broken_host_block_also_refuses_the_address(tmp_path: Path, program: str) -> None:
    text = "Host worker-1\n  RevokedHostKeys /revoked\n  Port abc\n"
    with pytest.raises(Unreachable, match=r"cannot be used.*line 3"):
        await resolver(tmp_path, program, text).node("worker-1", "10.0.0.1")


async def test_jump_host_loop_is_refused(tmp_path: Path, program: str) -> None:
    with pytest.raises(Unreachable, match="form a loop"):
        await resolver(tmp_path, program, "Host a\n  ProxyJump b\nHost b\n  ProxyJump a\n").node("a")


async def test_through_the_manager_as_the_last_resort(tmp_path: Path, program: str) -> None:
    via = SshTarget(host="manager", user="root", jump=(SshTarget(host="gate", user="guard"),))
    resolution = await resolver(tmp_path, program).node("worker-1", "10.0.0.1", via=via)
    assert [(t.host, t.via) for t in resolution.targets] == [
        ("worker-1", ""),
        ("10.0.0.1", ""),
        ("10.0.0.1", "gate, manager"),
    ]


async def test_a_jump_host_too_is_tried_through_the_manager(tmp_path: Path, program: str) -> None:
    # GIVEN a laptop's configuration with a jump host, and a swarm that is reached over SSH
    text = "Host worker-1\n  ProxyJump gate,inner\nHost worker-2\n  ProxyJump root@manager\n"
    via, target_resolver = SshTarget(host="manager", user="root"), resolver(tmp_path, program, text)
    # THEN the jump is tried from here first, then from the manager, and the source is recorded
    resolution = await target_resolver.node("worker-1", via=via)
    assert [t.via for t in resolution.targets] == ["gate, inner", "manager, gate, inner"]
    assert resolution.targets[1].jump[0] == via
    (fact,) = (f for f in resolution.targets[1].facts if f.field == "jump")
    assert "manager" in fact.value
    assert "gate" in fact.overridden
    assert fact.source == "your login to the manager"
    # AND a jump by the manager itself is not doubled, a mapped one counts as well, and none where that is forbidden
    assert [t.via for t in (await target_resolver.node("worker-2", via=via)).targets] == ["manager"]
    target_resolver.mappings = {"worker-3": NodeMapping(host="10.0.0.3", jump="gate"), "worker-4": NodeMapping(jump="")}
    assert [t.via for t in (await target_resolver.node("worker-3", via=via)).targets] == ["gate", "manager, gate"]
    assert [t.via for t in (await target_resolver.node("worker-4", via=via)).targets] == [""]


async def test_a_proxy_command_gets_its_tokens(tmp_path: Path, program: str) -> None:
    text = "Host worker-1\n  Port 2222\n  User ops\n  ProxyCommand ssh -W %h:%p %r@gate\n"
    (target,) = (await resolver(tmp_path, program, text).node("worker-1")).targets
    assert target.proxy_command == "ssh -W worker-1:2222 ops@gate"
    assert target.via == "ProxyCommand"


async def test_a_proxy_command_keeps_its_quotes(tmp_path: Path, program: str) -> None:
    command = """sh -c 'nc "$GATE" 22 | cat'"""
    (target,) = (await resolver(tmp_path, program, f"ProxyCommand {command}\n").node("worker-1")).targets
    assert target.proxy_command == command


@pytest.mark.parametrize(("text", "seconds"), [("7", 7), ("1m", 60)])
async def test_connect_timeout(tmp_path: Path, program: str, text: str, seconds: int) -> None:
    (target,) = (await resolver(tmp_path, program, f"ConnectTimeout {text}\n").node("worker-1")).targets
    assert target.connect_timeout == seconds


@pytest.mark.parametrize(
    ("directive", "socket_path"),
    [
        ("", "/agent"),
        ("IdentityAgent none", ""),
        ("IdentityAgent ~/a.sock", "~/a.sock"),
        ("IdentityAgent SSH_AUTH_SOCK", "/agent"),
        ("IdentityAgent $OTHER", "/other"),
    ],
)
async def test_the_agent(tmp_path: Path, program: str, directive: str, socket_path: str) -> None:
    resolution = await resolver(tmp_path, program, f"{directive}\n", SSH_AUTH_SOCK="/agent", OTHER="/other").node(
        "worker-1"
    )
    # ssh takes the home folder of the user's account, whatever HOME says
    assert resolution.targets[0].agent.removeprefix(pwd.getpwuid(os.getuid()).pw_dir) == socket_path.replace(
        "~", "" if program else str(tmp_path)
    )


async def test_a_broken_configuration_is_shown(tmp_path: Path, program: str) -> None:
    text = "Host *\n  Bogus yes\n" if program else "Host *\n  Port abc\n"
    with pytest.raises(Unreachable, match=r"The SSH config cannot be used.*line 2") as caught:
        await resolver(tmp_path, program, text).node("worker-1")
    assert caught.value.hint


def gone(process: int) -> bool:
    """Returns whether a process has ended; a zombie counts as ended."""
    try:
        return Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()[0] in ("Z", "X")
    except OSError:
        return True


async def test_hanging_ssh_config_times_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ssh_config, "_TIMEOUT", 0.2)
    slow = tmp_path / "ssh"
    # GIVEN a Match exec that hangs, in a process of its own that has our pipes
    slow.write_text(f'#!/bin/sh\nsleep 60 &\necho $! > "{tmp_path}/started"\nwait\n')
    slow.chmod(0o755)
    with pytest.raises(TimedOut):
        await resolver(tmp_path, str(slow)).node("worker-1")
    # THEN it ends with the one that started it
    started = int((tmp_path / "started").read_text())
    await until(lambda: gone(started))


async def test_ssh_config_is_cached_until_forgotten(tmp_path: Path) -> None:
    counting = tmp_path / "ssh"
    counting.write_text(f'#!/bin/sh\necho x >> "{tmp_path}/count"\necho "hostname h"\necho "port 22"\n')
    counting.chmod(0o755)
    target_resolver = resolver(tmp_path, str(counting))
    for _ in range(3):
        await target_resolver.node("worker-1")
    assert len((tmp_path / "count").read_text().split()) == 1
    target_resolver.forget()
    await target_resolver.node("worker-1")
    assert len((tmp_path / "count").read_text().split()) == 2


@pytest.mark.parametrize(
    ("url", "login", "path"),
    [
        ("ssh://ops@worker", "ops@worker", ""),
        ("ssh://ops@worker:2222/run/d.sock", "ops@worker:2222", "/run/d.sock"),
        ("ssh://ops@[fd00::1]:23", "ops@[fd00::1]:23", ""),
        ("ssh://worker:22", f"{local_user()}@worker", ""),
    ],
)
async def test_an_endpoint_of_docker(tmp_path: Path, program: str, url: str, login: str, path: str) -> None:
    pool = SshPool()
    transport = link_of(EndpointSpec(url, origin="--host"), pool, resolver(tmp_path, program))
    resolution = await transport._resolve()
    assert (str(resolution.targets[0]), resolution.socket, resolution.use_remote_context) == (login, path, True)
    assert transport.endpoint == url
    await pool.close()


async def test_a_password_in_an_address_is_neither_used_nor_shown(tmp_path: Path) -> None:
    pool = SshPool()
    transport = link_of(EndpointSpec("ssh://ops:s3cret@worker"), pool, resolver(tmp_path, ""))
    assert "s3cret" not in transport.endpoint
    with pytest.raises(Unreachable, match="password") as caught:
        await transport.open()
    assert "s3cret" not in f"{caught.value}{caught.value.hint}{caught.value.original}"
    await transport.close()
    await pool.close()

"""What a link reports when SSH needs the user's help, and the fix that it names."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import socket
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest

from backends.model.access.questions import YES, QuestionKind
from backends.model.access.status import LinkPhase, SshStep
from backends.model.access.target import NodeMapping, SshTarget
from backends.nodes.ssh import obstacles
from backends.nodes.ssh.config import SshConfig, local_user
from backends.nodes.ssh.obstacles import Environment
from backends.nodes.ssh.offers import LoginRecord
from backends.nodes.ssh.pool import SshPool
from backends.nodes.ssh.problems import explain
from backends.nodes.ssh.resolve import Resolution, TargetResolver
from backends.nodes.transport.ssh import SshNodeLink
from backends.util.errors import BackendError, HostKeyUnknown
from tests.unit.backends.nodes.ssh.ssh_double import Rules, ScriptedUser, key, prints, ssh_host, until
from tests.unit.backends.nodes.ssh.test_login import key_file
from tests.unit.backends.nodes.ssh.test_transport import DENIED, SOCKET, engine, transported

__all__ = ["engine"]


@pytest.fixture(autouse=True)
def on_a_manager(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("SSH_AUTH_SOCK", "SUDO_USER", "TMUX", "DNET_TUI_CONTAINER"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("SSH_CONNECTION", "192.0.2.1 50000 192.0.2.2 22")


def steps_of(link: SshNodeLink) -> list[SshStep | None]:
    """Returns a list that grows by each announced change of the link's obstacle."""
    seen: list[SshStep | None] = [None]

    def record() -> None:
        obstacle = link.access_status.obstacle
        if (step := obstacle.step if obstacle else None) != seen[-1]:
            seen.append(step)

    link.on_change = record
    return seen


@contextlib.asynccontextmanager
async def opening(link: SshNodeLink) -> AsyncIterator[asyncio.Task[None]]:
    task = asyncio.create_task(link.open())
    try:
        yield task
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def failure(link: SshNodeLink) -> BackendError:
    with pytest.raises(BackendError) as caught:
        await link.open()
    return caught.value


async def test_a_missing_key_is_reported_before_the_network_responds(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        target = SshTarget(host="127.0.0.1", port=silent.getsockname()[1], user="ops")
        async with transported(target) as link:
            seen = steps_of(link)
            async with opening(link) as task:
                await until(lambda: seen[-1] is SshStep.KEY)
                assert not task.done()
                silent.close()
                await asyncio.wait([task])
            # THEN the network refines it, and automatic retries change nothing
            await failure(link)
            assert seen == [None, SshStep.KEY, SshStep.NETWORK]


async def test_a_user_without_keys_can_still_use_a_password(tmp_path: Path, engine: str) -> None:
    async with (
        ssh_host(Rules(passwords={"ops": "secret"}, sockets={SOCKET: engine})) as host,
        transported(host.target(tmp_path), prompter=ScriptedUser(YES, "secret")) as link,
    ):
        seen = steps_of(link)
        await link.open()
        assert seen == [None, SshStep.KEY, None, SshStep.PASSWORD, None]


@pytest.mark.parametrize(
    ("known", "step"), [(False, SshStep.KEY), (True, SshStep.PASSWORD)], ids=["unknown host", "known host"]
)
async def test_a_script_without_keys_is_told_to_forward_the_agent(tmp_path: Path, known: bool, step: SshStep) -> None:
    async with ssh_host(Rules(keys=[key("id")], passwords={"ops": "secret"})) as host:
        if known:
            host.known(tmp_path)
        async with transported(host.target(tmp_path)) as link:
            seen = steps_of(link)
            await failure(link)
            assert (await failure(link)).hint.count("ssh -A") == 1
            assert seen == [None, step]


@pytest.mark.parametrize("kind", [QuestionKind.HOST_KEY, QuestionKind.PASSWORD, QuestionKind.PROMPT])
@pytest.mark.parametrize("at_jump_host", [False, True])
async def test_cancelling_withdraws_the_prompt_and_keeps_the_obstacle(
    tmp_path: Path, engine: str, kind: QuestionKind, at_jump_host: bool
) -> None:
    rules, answer, step = {
        QuestionKind.HOST_KEY: (Rules(keys=[key("id")]), YES, SshStep.HOST_KEY),
        QuestionKind.PASSWORD: (Rules(passwords={"ops": "secret"}), "secret", SshStep.PASSWORD),
        QuestionKind.PROMPT: (Rules(prompts=[("Code:", False, "123")]), "123", SshStep.PASSWORD),
    }[kind]
    rules.sockets = {SOCKET: engine}
    user = ScriptedUser(answer, wait=True)
    async with ssh_host(rules) as host, ssh_host(Rules(no_auth=True, sockets=rules.sockets)) as inner:
        if kind is not QuestionKind.HOST_KEY:
            host.known(tmp_path)
        inner.known(tmp_path)
        target = host.target(tmp_path, keys=(key_file(tmp_path),))
        async with transported(
            inner.target(tmp_path, jump=(target,)) if at_jump_host else target, prompter=user
        ) as link:
            seen = steps_of(link)
            async with opening(link):
                await until(lambda: bool(user.prompts))
            await link.close()
            await until(lambda: bool(user.withdrawn) and not host.connections)
            assert seen == [None, step]
            assert link.access_status.link is not None
            assert link.access_status.link.phase is not LinkPhase.ASKING
            # WHEN the user goes back to SSH THEN the prompt is shown again
            await link.allow()
            assert seen[-1] is None
            user.go.set()
            await link.open()
            assert [question.kind for question in user.prompts] == [kind, kind]
            assert seen == [None, step, None, step, None]


async def test_a_retry_during_a_prompt_notices_a_new_key(tmp_path: Path, engine: str) -> None:
    user = ScriptedUser(YES, wait=True)
    async with (
        ssh_host(Rules(keys=[key("id")], sockets={SOCKET: engine})) as host,
        transported(host.target(tmp_path, keys=(str(tmp_path / "id"),)), prompter=user) as link,
    ):
        seen = steps_of(link)
        async with opening(link) as task:
            await until(lambda: bool(user.prompts))
            key_file(tmp_path)
            await link.allow()
            user.go.set()
            await task
        assert seen == [None, SshStep.KEY, None, SshStep.HOST_KEY, None]


async def test_a_passphrase_and_an_outage_are_no_obstacles(tmp_path: Path, engine: str) -> None:
    async with ssh_host(Rules(keys=[key("id")], sockets={SOCKET: engine})) as host:
        host.known(tmp_path)
        target = host.target(tmp_path, keys=(key_file(tmp_path, passphrase="right"),))
        async with transported(target, prompter=ScriptedUser("right")) as link:
            seen = steps_of(link)
            await link.open()
            await host.down()
            await until(lambda: link.access_status.problem is not None)
            await failure(link)
            assert seen == [None]


@pytest.mark.parametrize(
    ("accepted", "sudo", "reason", "fix"),
    [
        ("other", False, "login as ops rejected", "a user other than ops"),
        ("id", False, "no access to Docker's socket", "ssh_sudo = true"),
        ("id", True, "sudo needs a password", "sudo usermod -aG docker ops"),
    ],
)
async def test_a_refusal_names_its_fix_but_not_the_host(
    tmp_path: Path, accepted: str, sudo: bool, reason: str, fix: str
) -> None:
    commands = {"docker": prints(stderr=DENIED), "sudo": prints(stderr="sudo: a password is required\n")}
    async with ssh_host(Rules(keys=[key(accepted)], commands=commands)) as host:
        host.known(tmp_path, key("host"))
        async with transported(host.target(tmp_path, keys=(key_file(tmp_path),)), sudo=sudo) as link:
            await failure(link)
            obstacle = link.access_status.obstacle
            assert obstacle is not None
            assert obstacle.reason == reason
            assert fix in obstacle.fix
            assert "127.0.0.1" not in obstacle.fix
            # AND a retry logs in again, since a session keeps the groups that it started with
            await link.allow()
            await until(lambda: not host.connections)


async def test_the_fix_for_a_changed_host_key_names_the_entry_to_remove(tmp_path: Path) -> None:
    async with ssh_host(Rules(keys=[key("id")])) as host:
        host.known(tmp_path, key("old"))
        target = host.target(tmp_path, keys=(key_file(tmp_path),))
        async with transported(target) as link:
            await failure(link)
            obstacle = link.access_status.obstacle
            assert obstacle is not None
            assert obstacle.reason == "host key has changed"
            assert f"ssh-keygen -R '{target.key_name}' -f {target.known_hosts[0]}" in obstacle.fix
            await link.allow()
            await until(lambda: not host.connections)


async def test_all_host_keys_can_be_accepted_together(tmp_path: Path, engine: str) -> None:
    user, folder = ScriptedUser(*[YES] * 5, wait=True), tmp_path / "new"
    async with contextlib.AsyncExitStack() as stack:
        pool = SshPool(user, max_concurrent=2)
        stack.push_async_callback(pool.close)
        rules, keys = Rules(keys=[key("id")], sockets={SOCKET: engine}), (key_file(tmp_path),)
        hosts = [await stack.enter_async_context(ssh_host(rules, key(f"host {n}"))) for n in range(5)]

        async def connect(target: SshTarget) -> None:
            link = SshNodeLink(lambda: asyncio.sleep(0, Resolution((target,))), pool, endpoint="ssh://worker")
            stack.push_async_callback(link.close)
            await link.open()

        opened = asyncio.gather(*(connect(host.target(folder, keys=keys)) for host in hosts))
        await until(lambda: len(pool.answers.waiting) == 5)
        user.go.set()
        await opened
    expected = [host.known(tmp_path) for host in hosts][-1]
    assert sorted((folder / "known_hosts").read_text().splitlines()) == sorted(expected.read_text().splitlines())


async def test_a_dead_agent_counts_as_no_key(tmp_path: Path) -> None:
    async with ssh_host() as host, transported(host.target(tmp_path, agent=str(tmp_path / "gone"))) as link:
        error = await failure(link)
    assert isinstance(error, HostKeyUnknown)
    assert "Your SSH agent does not respond. Log in to this machine with ssh -A" in error.hint


@pytest.mark.parametrize(
    ("environment", "agent", "agent_keys", "fix"),
    [
        (Environment(over_ssh=True), "", None, "Log in to this machine with ssh -A"),
        (Environment(over_ssh=True, tmux=True), "/old", None, "tmux showenv -s SSH_AUTH_SOCK"),
        (Environment(over_ssh=True), "/agent", 0, "run ssh-add on the machine that you logged in from"),
        (Environment(sudo_user="ops"), "", None, "sudo --preserve-env=SSH_AUTH_SOCK dnet-tui"),
        (Environment(container=True), "", None, "-e SSH_AUTH_SOCK to docker run"),
        (Environment(has_agent=True), "", None, "IdentityAgent"),
        (Environment(), "/agent", 0, "run ssh-add."),
        (Environment(), "/old", None, "ssh-agent"),
        (Environment(), "", None, "ssh-keygen"),
    ],
)
def test_the_fix_for_a_missing_key_depends_on_where_the_user_is(
    environment: Environment, agent: str, agent_keys: int | None, fix: str
) -> None:
    target = SshTarget(host="worker-1", user="ops", agent=agent)
    obstacle = obstacles.without_keys(target, LoginRecord(agent_keys=agent_keys), environment)
    assert obstacle is not None
    assert fix in obstacle.fix


def test_ssh_copy_id_is_suggested_only_if_it_can_log_in() -> None:
    manager, record = SshTarget(host="manager", user="ops"), LoginRecord(tried=["key id"])
    target = replace(manager, host="worker-1", port=2222, jump=(manager,))
    assert "ssh-copy-id" not in obstacles.of_login(target, record, Environment(), ["publickey"]).fix
    fix = obstacles.of_login(target, record, Environment(), ["publickey", "password"]).fix
    assert fix.endswith("ssh-copy-id -p 2222 -o ProxyJump=ops@manager ops@NODE")


async def test_the_managers_user_is_the_default_for_nodes(tmp_path: Path) -> None:
    config = tmp_path / "config"
    config.write_text(f"Host other\n  User deploy\nHost same\n  User {local_user()}\nHost port\n  Port 2222\n")
    resolver = TargetResolver(SshConfig(home=tmp_path, file=config), mappings={"mapped": NodeMapping(user="admin")})
    via = SshTarget(host="manager", user="swarm")
    expected = {"plain": "swarm", "port": "swarm", "other": "deploy", "same": local_user(), "mapped": "admin"}
    for name, user in expected.items():
        assert {target.user for target in (await resolver.node(name, "10.0.0.2", via=via)).targets} == {user}


@pytest.mark.parametrize(
    ("number", "reason"),
    [
        (errno.ECONNREFUSED, "no sshd responds"),
        (errno.EHOSTUNREACH, "no route to host"),
        (errno.ETIMEDOUT, "SSH timed out"),
    ],
)
def test_cut_link_is_not_blamed_on_sshd(number: int, reason: str) -> None:
    error = explain(SshTarget(host="w1", user="ops"), OSError(number, "failed"), None, 5.0)
    obstacle = obstacles.of_error(error, None, logged_in=False)
    assert (obstacle.step, obstacle.reason) == (SshStep.NETWORK, reason)

"""SSH logins: keys, the agent, certificates, passphrases, passwords and prompts. Refused logins are not retried."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import shutil
import subprocess
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from types import SimpleNamespace

import asyncssh
import pytest

from backends.model.access.questions import QuestionKind
from backends.model.access.status import LinkPhase
from backends.model.access.target import SshTarget
from backends.nodes.ssh import problems
from backends.nodes.ssh.keys import public_line
from backends.nodes.ssh.offers import LoginRecord
from backends.nodes.ssh.pool import SshPool
from backends.util.errors import AuthRefused
from tests.unit.backends.nodes.ssh import ssh_double
from tests.unit.backends.nodes.ssh.ssh_double import Rules, ScriptedUser, key, rsa_key, ssh_host, until


@contextlib.asynccontextmanager
async def open_pool(prompter: ScriptedUser | None = None) -> AsyncIterator[SshPool]:
    pool = SshPool(prompter)
    try:
        yield pool
    finally:
        await pool.close()


def key_file(folder: Path, name: str = "id", passphrase: str | None = None) -> str:
    path = folder / name
    data = key(name).export_private_key("openssh", passphrase=passphrase, rounds=1, ignore_few_rounds=True)
    path.write_bytes(data)
    path.chmod(0o600)
    return str(path)


async def test_a_key_file_without_a_passphrase(tmp_path: Path) -> None:
    async with ssh_host(Rules(keys=[key("id")])) as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, keys=(key_file(tmp_path),))) as link:
            await link.connect()
            assert link.report.login == f"key {tmp_path}/id"
            assert link.report.phase is LinkPhase.UP
            assert [step.name for step in link.report.steps] == ["connect", "host key", "login"]


async def test_passphrase_is_prompted_once_for_all_nodes(tmp_path: Path) -> None:
    # GIVEN two machines that take the same encrypted key
    prompter = ScriptedUser("open sesame", wait=True)
    async with (
        ssh_host(Rules(keys=[key("id")])) as one,
        ssh_host(Rules(keys=[key("id")])) as two,
        open_pool(prompter) as pool,
    ):
        one.known(tmp_path)
        two.known(tmp_path)
        keys = (key_file(tmp_path, passphrase="open sesame"),)
        async with (
            pool.lease(one.target(tmp_path, keys=keys)) as first,
            pool.lease(two.target(tmp_path, keys=keys)) as second,
        ):
            both = asyncio.gather(first.connect(), second.connect())
            # WHEN both need it
            await until(lambda: first.report.phase is second.report.phase is LinkPhase.ASKING)
            # THEN there is one question, and no connection is kept waiting for its answer
            await until(lambda: bool(prompter.prompts))
            assert [question.kind for question in prompter.prompts] == [QuestionKind.PASSPHRASE]
            await until(lambda: not one.connections and not two.connections)
            prompter.go.set()
            await both
            assert len(prompter.prompts) == 1
            # AND it is kept for the next time
            one.hang_up()
            await until(lambda: first.report.phase is LinkPhase.UP and len(one.connections) == 1)
            assert len(prompter.prompts) == 1


async def test_no_passphrase_prompt_for_a_rejected_key(tmp_path: Path) -> None:
    prompter = ScriptedUser("open sesame")
    async with ssh_host(Rules(keys=[key("other")])) as host, open_pool(prompter) as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, keys=(key_file(tmp_path, passphrase="x"),))) as link:
            with pytest.raises(AuthRefused, match="tried key"):
                await link.connect()
        assert prompter.prompts == []


async def test_wrong_passphrase_is_prompted_again(tmp_path: Path) -> None:
    prompter = ScriptedUser("wrong", "right")
    async with ssh_host(Rules(keys=[key("id")])) as host, open_pool(prompter) as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, keys=(key_file(tmp_path, passphrase="right"),))) as link:
            await link.connect()
    assert [bool(question.problem) for question in prompter.prompts] == [False, True]
    assert prompter.prompts[0].fingerprint.startswith("SHA256:")


async def test_a_declined_passphrase_refuses_until_it_is_allowed_again(tmp_path: Path) -> None:
    prompter = ScriptedUser(None, "right")
    async with ssh_host(Rules(keys=[key("id")])) as host, open_pool(prompter) as pool:
        host.known(tmp_path)
        target = host.target(tmp_path, keys=(key_file(tmp_path, passphrase="right"),))
        async with pool.lease(target) as link:
            for _ in range(3):
                with pytest.raises(AuthRefused) as caught:
                    await link.connect()
            # THEN the error names the locked key, and suggests ssh-add
            assert str(caught.value).endswith(f": the key {tmp_path}/id needs a passphrase.")
            assert caught.value.hint == (
                f"No passphrase was entered for {tmp_path}/id; "
                f"if an agent is running, ssh-add {tmp_path}/id unlocks it."
            )
            assert len(prompter.prompts) == 1
            # WHEN the user retries
            pool.allow(target)
            await link.connect()


async def test_cached_password_is_used_to_reconnect(tmp_path: Path) -> None:
    prompter = ScriptedUser("secret")
    async with ssh_host(Rules(passwords={"ops": "secret"})) as host, open_pool(prompter) as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path)) as link:
            await link.connect()
            assert link.report.login == "password"
            host.hang_up()
            await until(lambda: link.report.phase is LinkPhase.UP and len(host.connections) == 1)
    assert len(prompter.prompts) == 1


async def test_refused_login_is_not_retried_automatically(tmp_path: Path) -> None:
    prompter = ScriptedUser("wrong", "secret")
    async with ssh_host(Rules(passwords={"ops": "secret"})) as host, open_pool(prompter) as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path)) as link:
            for _ in range(5):
                with pytest.raises(AuthRefused, match=r"SSH login as ops on .* failed \(tried password\)"):
                    await link.connect()
            assert host.logins == ["password"]
            assert link.report.phase is LinkPhase.REFUSED
            # WHEN the user retries THEN there is a new prompt: the wrong password was not cached
            pool.allow(link.target)
            await link.connect()
            assert host.logins == ["password", "password"]


async def test_a_declined_password(tmp_path: Path) -> None:
    async with ssh_host(Rules(passwords={"ops": "secret"})) as host, open_pool(ScriptedUser()) as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path)) as link:
            with pytest.raises(AuthRefused) as caught:
                await link.connect()
    assert host.logins == []
    assert "password" in caught.value.hint


async def test_password_login_without_prompter_is_refused(tmp_path: Path) -> None:
    async with ssh_host(Rules(passwords={"ops": "secret"})) as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path)) as link:
            with pytest.raises(AuthRefused):
                await link.connect()


async def test_prompts_of_the_server_are_answered_one_by_one(tmp_path: Path) -> None:
    prompter = ScriptedUser("secret", "123456")
    rules = Rules(prompts=[("Password: ", False, "secret"), ("Code: ", True, "123456")])
    async with ssh_host(rules) as host, open_pool(prompter) as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path)) as link:
            await link.connect()
    assert [(q.kind, q.prompt, q.echo) for q in prompter.prompts] == [
        (QuestionKind.PASSWORD, "Password: ", False),
        (QuestionKind.PROMPT, "Code: ", True),
    ]
    assert host.logins == ["prompt"]


async def test_a_password_and_then_a_code(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a server that wants both, one after the other (AuthenticationMethods password,keyboard-interactive)
    prompter = ScriptedUser("secret", "123456")
    rules = Rules(prompts=[("One-time password (OATH): ", False, "123456")], passwords={"ops": "secret"})
    passed: list[object] = []
    right = ssh_double._Server.validate_password

    def half(server: ssh_double._Server, username: str, password: str) -> bool:
        assert right(server, username, password)
        passed.append(server)
        return False

    monkeypatch.setattr(ssh_double._Server, "validate_password", half)
    monkeypatch.setattr(ssh_double._Server, "kbdint_auth_supported", lambda server: server in passed)
    async with ssh_host(rules) as host, open_pool(prompter) as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path)) as link:
            await link.connect()
    # THEN both are asked for, and the code, though it is called a password, is not kept as one
    assert [(q.kind, q.prompt) for q in prompter.prompts] == [
        (QuestionKind.PASSWORD, ""),
        (QuestionKind.PROMPT, "One-time password (OATH): "),
    ]
    assert host.logins == ["password", "prompt"]


async def test_refused_password_is_not_prompted_by_another_method(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # GIVEN a server that comes to its prompts only after the password
    prompter = ScriptedUser("wrong", "wrong")
    rules = Rules(prompts=[("Password: ", False, "secret")], passwords={"ops": "secret"})
    tried: list[object] = []
    right = ssh_double._Server.validate_password

    def noted(server: ssh_double._Server, username: str, password: str) -> bool:
        tried.append(server)
        return right(server, username, password)

    monkeypatch.setattr(ssh_double._Server, "validate_password", noted)
    monkeypatch.setattr(ssh_double._Server, "kbdint_auth_supported", lambda server: server in tried)
    async with ssh_host(rules) as host, open_pool(prompter) as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path)) as link:
            with pytest.raises(AuthRefused):
                await link.connect()
    assert host.logins == ["password"]
    assert len(prompter.prompts) == 1


async def test_a_wrong_password_is_not_sent_again_by_another_method(tmp_path: Path) -> None:
    prompter = ScriptedUser("wrong", "wrong", "wrong")
    rules = Rules(prompts=[("Password: ", False, "secret")], passwords={"ops": "secret"})
    async with ssh_host(rules) as host, open_pool(prompter) as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path)) as link:
            with pytest.raises(AuthRefused):
                await link.connect()
    assert host.logins == ["prompt"]
    assert len(prompter.prompts) == 1


async def test_keyboard_interactive_without_prompts_is_tried_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # GIVEN an sshd without PAM: it offers keyboard-interactive, has nothing to prompt for, and counts each try
    tries: list[str] = []

    def nothing(server: object, username: str, lang: str, submethods: str) -> bool:
        tries.append(username)
        return False

    monkeypatch.setattr(ssh_double._Server, "kbdint_auth_supported", lambda server: True)
    monkeypatch.setattr(ssh_double._Server, "get_kbdint_challenge", nothing)
    async with ssh_host(Rules(keys=[key("id")])) as host, open_pool() as pool:
        host.known(tmp_path)
        # WHEN it refuses the key
        async with pool.lease(host.target(tmp_path, keys=(key_file(tmp_path, "other"),))) as link:
            with pytest.raises(AuthRefused, match="tried key"):
                await link.connect()
    # THEN keyboard-interactive was tried once, not up to the server's limit
    assert tries == ["ops"]


async def test_abandoned_prompt_is_withdrawn(tmp_path: Path) -> None:
    prompter = ScriptedUser("secret", wait=True)
    async with ssh_host(Rules(passwords={"ops": "secret"})) as host, open_pool(prompter) as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path)) as link:
            connecting = asyncio.create_task(link.connect())
            await until(lambda: bool(pool.answers.waiting))
            connecting.cancel()
        await until(lambda: len(prompter.withdrawn) == 1)
        assert pool.answers.waiting == ()


async def test_withdrawn_prompt_is_shown_again_on_next_login(tmp_path: Path) -> None:
    prompter = ScriptedUser("secret", wait=True)
    async with ssh_host(Rules(passwords={"ops": "secret"})) as host, open_pool(prompter) as pool:
        host.known(tmp_path)
        for _ in range(2):
            async with pool.lease(host.target(tmp_path)) as link:
                connecting = asyncio.create_task(link.connect())
                await until(lambda: bool(pool.answers.waiting))
                connecting.cancel()
        prompter.go.set()
        async with pool.lease(host.target(tmp_path)) as link:
            await link.connect()
    assert (len(prompter.prompts), len(prompter.withdrawn)) == (3, 2)


async def test_batch_login_never_prompts(tmp_path: Path) -> None:
    prompter = ScriptedUser("secret")
    async with ssh_host(Rules(passwords={"ops": "secret"})) as host, open_pool(prompter) as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, batch=True)) as link:
            with pytest.raises(AuthRefused):
                await link.connect()
    assert prompter.prompts == []


async def test_a_certificate_gets_in_where_the_key_alone_does_not(tmp_path: Path) -> None:
    path = key_file(tmp_path)
    certificate = key("ca").generate_user_certificate(key("id"), "me", principals=["ops"])
    Path(f"{path}-cert.pub").write_bytes(certificate.export_certificate("openssh"))
    async with ssh_host(Rules(authorities=[key("ca")])) as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, keys=(path,))) as link:
            await link.connect()
            assert link.report.login == "certificate"


async def test_answers_are_not_logged(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG)
    logging.getLogger("asyncssh").setLevel(logging.DEBUG)
    asyncssh.set_debug_level(3)
    try:
        async with (
            ssh_host(Rules(passwords={"ops": "s3cret-word"})) as host,
            open_pool(ScriptedUser("s3cret-word")) as pool,
        ):
            host.known(tmp_path)
            async with pool.lease(host.target(tmp_path)) as link:
                await link.connect()
                assert "s3cret-word" not in repr((pool.answers, link.report, link.target))
    finally:
        asyncssh.set_debug_level(1)
        logging.getLogger("asyncssh").setLevel(logging.WARNING)
    sent = [record.getMessage() for record in caplog.records if "[conn" in record.getMessage()]
    ours = [record.getMessage() for record in caplog.records if record.name.startswith("backends")]
    assert not any("s3cret-word" in text for text in [*ours, *(t for t in sent if "Trying" in t)])


@pytest.fixture
def agent() -> Iterator[str]:
    """A running ssh-agent's socket."""
    if not shutil.which("ssh-agent"):
        pytest.skip("no ssh-agent here")
    # In the foreground, so that it stays a child process, and the test's clock waits for it.
    with subprocess.Popen(
        ["ssh-agent", "-sD"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
    ) as process:
        try:
            yield process.stdout.readline().removeprefix("SSH_AUTH_SOCK=").partition(";")[0]
        finally:
            process.terminate()


def add(agent: str, path: str) -> None:
    environment = {**os.environ, "SSH_AUTH_SOCK": agent}
    subprocess.run(["ssh-add", "-q", path], env=environment, check=True)


async def test_the_agents_key_comes_before_a_passphrase(tmp_path: Path, agent: str) -> None:
    # GIVEN a key that is encrypted on disk and loaded in the agent
    plain = tmp_path / "plain"
    plain.mkdir()
    add(agent, key_file(plain))
    encrypted = key_file(tmp_path, passphrase="x")
    prompter = ScriptedUser("x")
    async with ssh_host(Rules(keys=[key("id")])) as host, open_pool(prompter) as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, agent=agent, keys=(encrypted,))) as link:
            await link.connect()
            assert link.report.login == "agent key"
    assert prompter.prompts == []


def test_too_many_auth_failures_suggests_identities_only() -> None:
    # GIVEN an agent with more keys than the server allows attempts
    login = SimpleNamespace(
        record=LoginRecord(tried=["50 keys from the agent", "key ~/.ssh/id"]), offered={"publickey": None}
    )
    # WHEN it hangs up because of that
    error: asyncssh.Error = asyncssh.ProtocolError("Too many authentication failures")
    refusal = problems.explain(SshTarget(host="worker-1", user="ops"), error, login, 5.0)  # type: ignore[arg-type]
    # THEN the login is refused, with a hint to offer fewer keys
    assert isinstance(refusal, AuthRefused)
    assert "too many tries (offered: 50 keys from the agent, key ~/.ssh/id)" in str(refusal)
    assert "IdentitiesOnly" in refusal.hint
    assert "ssh-copy-id" not in refusal.hint


@pytest.mark.parametrize("passphrase", [None, "x"])
async def test_world_readable_key_is_ignored_until_mode_is_fixed(tmp_path: Path, passphrase: str | None) -> None:
    path = key_file(tmp_path, passphrase=passphrase)
    os.chmod(path, 0o644)
    rules = Rules(keys=[key("id")], passwords={"ops": "secret"})
    prompter = ScriptedUser(None, "x")
    async with ssh_host(rules) as host, open_pool(prompter) as pool:
        host.known(tmp_path)
        target = host.target(tmp_path, keys=(path,))
        async with pool.lease(target) as link:
            with pytest.raises(AuthRefused) as caught:
                await link.connect()
            # THEN both the password prompt and the error give the reason
            warning = f"The key {path} is ignored because others can access it (mode 0644): chmod 600 {path}."
            assert [(question.kind, question.problem) for question in prompter.prompts] == [
                (QuestionKind.PASSWORD, warning)
            ]
            assert warning in caught.value.hint
            assert "ssh-copy-id" not in caught.value.hint
            # AND after chmod the key works without a restart
            os.chmod(path, 0o600)
            pool.allow(target)
            await link.connect()
            assert link.report.login == f"key {path}"


async def test_unreadable_key_file_is_reported(tmp_path: Path) -> None:
    (tmp_path / "id").symlink_to("id")
    async with ssh_host(Rules(keys=[key("id")])) as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, keys=(f"{tmp_path}/id", f"{tmp_path}/none"))) as link:
            with pytest.raises(AuthRefused) as caught:
                await link.connect()
    assert f"The key {tmp_path}/id cannot be read: " in caught.value.hint
    assert "none" not in caught.value.hint


async def test_world_readable_key_is_still_used_from_the_agent(tmp_path: Path, agent: str) -> None:
    path = key_file(tmp_path)
    add(agent, path)
    os.chmod(path, 0o644)
    async with ssh_host(Rules(keys=[key("id")])) as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, agent=agent, keys=(path,), keys_only=True)) as link:
            await link.connect()
            assert link.report.login == "agent key"


async def test_an_rsa_key_in_the_agent_signs_with_the_chosen_algorithm(tmp_path: Path, agent: str) -> None:
    path = tmp_path / "rsa"
    path.touch(0o600)
    path.write_bytes(rsa_key("id").export_private_key("openssh"))
    add(agent, str(path))
    async with ssh_host(Rules(keys=[rsa_key("id")])) as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, agent=agent)) as link:
            await link.connect()
            assert link.report.login == "agent key"


@pytest.mark.parametrize("setting", ["keys", "certificates"])
async def test_a_certificate_of_a_key_that_is_only_in_the_agent(tmp_path: Path, agent: str, setting: str) -> None:
    # GIVEN a key whose private file is gone
    path = key_file(tmp_path)
    add(agent, path)
    os.remove(path)
    key("id").write_public_key(f"{path}.pub")
    key("ca").generate_user_certificate(key("id"), "ops", principals=["ops"]).write_certificate(f"{path}-cert.pub")
    # WHEN IdentityFile or CertificateFile names it, THEN the certificate logs in
    configured = {setting: (path if setting == "keys" else f"{path}-cert.pub",)}
    async with ssh_host(Rules(authorities=[key("ca")])) as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, agent=agent, keys_only=True, **configured)) as link:
            await link.connect()
            assert link.report.login == "certificate"


async def test_identities_only_skips_other_agent_keys(tmp_path: Path, agent: str) -> None:
    add(agent, key_file(tmp_path))
    async with ssh_host(Rules(keys=[key("id")])) as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, agent=agent, keys_only=True)) as link:
            with pytest.raises(AuthRefused):
                await link.connect()


async def test_missing_agent_is_reported(tmp_path: Path) -> None:
    async with ssh_host(Rules(keys=[key("id")])) as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, agent=str(tmp_path / "nothing"))) as link:
            with pytest.raises(AuthRefused) as caught:
                await link.connect()
    assert "agent" in caught.value.hint


@pytest.mark.parametrize("passphrase", [None, "x"])
def test_public_key_is_read_without_the_passphrase(passphrase: str | None) -> None:
    for private_key in (key("id"), rsa_key("id")):
        line = public_line(
            private_key.export_private_key("openssh", passphrase=passphrase, rounds=1, ignore_few_rounds=True)
        )
        assert line.split() == private_key.export_public_key("openssh").decode().split()[:2]


@pytest.mark.parametrize("data", [b"", b"-----BEGIN OPENSSH PRIVATE KEY-----\nAAAA\n-----END", b"\xff" * 100])
def test_invalid_key_data_has_no_public_key(data: bytes) -> None:
    assert public_line(data) == ""

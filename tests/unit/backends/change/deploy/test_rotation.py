"""Secrets and configs get a new version when their content changes."""

from __future__ import annotations

import base64
import gzip
import json

import pytest

from backends.change.stack import history
from tests.contract.test_recover import Interruption
from tests.needs import needs_compose
from tests.unit.backends.change.deploy.support import DEPLOY

pytestmark = needs_compose


def write(shop, password="one", page="hello", **web):
    (shop.folder / "pw").write_text(password)
    shop.write(
        {"web": {"secrets": ["pw"], "configs": ["page"], **web}},
        secrets={"pw": {"file": "pw"}},
        configs={"page": {"content": page}},
    )


async def rotate_by_hand(shop, name="s_pw_2026"):
    data = base64.b64encode(b"by hand").decode()
    await shop.harness.cluster.engine.call("POST", "/secrets/create", body={"Name": name, "Data": data})
    await shop.send(f"docker service update --secret-rm s_pw --secret-add source={name},target=/run/secrets/pw s_web")


async def test_changed_content_gets_a_version_and_old_content_gets_its_old_one(shop):
    write(shop)
    await shop.send()
    assert shop.mounted("web") == ["s_pw", "s_page"]
    assert not (await shop.plan()).changes
    write(shop, "correct horse", "bye")
    plan = await shop.send()
    assert ("rotates", "secret s_pw: new content, stored as s_pw_v2") in plan.facts
    assert [value.message for value in plan.services[0].values] == [
        "secret pw: s_pw → s_pw_v2.",
        "config page: s_page → s_page_v2.",
    ]
    assert shop.mounted("web") == ["s_pw_v2", "s_page_v2"]
    write(shop, "one", "bye")
    await shop.send()
    assert (shop.mounted("web"), shop.names("secret")) == (["s_pw", "s_page_v2"], ["s_pw", "s_pw_v2"])
    # Nothing that is stored or shown depends on the secret's content.
    labels = shop.world.find("secret", "s_pw_v2")["Spec"]["Labels"]
    assert labels == {"com.docker.stack.namespace": "s", "dnet-tui.version-of": "s_pw", "dnet-tui.version": "s_pw_v2"}
    stored = gzip.decompress(base64.b64decode(shop.world.find("config", "dnet-tui.s.revision-2")["Spec"]["Data"]))
    for text in (stored.decode(), json.dumps(plan.requests), shop.harness.path.read_text()):
        assert "correct horse" not in text
        assert base64.b64encode(b"correct horse").decode() not in text


async def test_versions_that_no_kept_revision_needs_are_removed(shop, monkeypatch):
    monkeypatch.setattr(history, "KEPT", 3)
    for number in range(1, 5):
        write(shop, str(number))
        plan = await shop.send()
    assert ("removes", "secret s_pw, which no service or saved revision uses") in plan.facts
    assert {effect.risk_level.name for step in plan.compiled.housekeeping for effect in step.effects} == {"NONE"}
    assert [number for number, *_ in await shop.history()] == [2, 3, 4]
    assert (shop.names("secret"), shop.names("config")) == (["s_pw_v2", "s_pw_v3", "s_pw_v4"], ["s_page"])
    # The first name is free again, but is not reused for other content.
    write(shop, "5")
    await shop.send()
    assert shop.mounted("web")[0] == "s_pw_v5"


@pytest.mark.parametrize("has_revisions", [True, False])
async def test_a_rotation_by_hand_is_kept_until_the_file_changes(shop, has_revisions):
    write(shop)
    await shop.send()
    if not has_revisions:
        await shop.harness.cluster.engine.call("DELETE", "/configs/dnet-tui.s.revision-1")
    await rotate_by_hand(shop)
    for version in "12":
        write(shop, environment={"V": version})
        plan = await shop.send()
        assert "was rotated by hand to s_pw_2026. This deploy keeps the rotation" in " ".join(plan.cautions)
        assert "s_pw_2026" in shop.mounted("web")
    assert "replaces it with s_pw," in " ".join((await shop.plan(f"{DEPLOY} --reset-rotated")).plan.cautions)
    write(shop, "two", environment={"V": "2"})
    assert "replaces it with s_pw_v2," in " ".join((await shop.plan()).plan.cautions)
    # Once the file has the new value, the version made by hand is the file's.
    write(shop, "by hand", environment={"V": "2"})
    plan = await shop.send()
    assert (plan.cautions, plan.compiled.writes) == ((), ())
    assert not (await shop.plan()).changes


async def test_a_new_or_renamed_service_gets_the_version_that_was_rotated_by_hand(shop):
    write(shop)
    await shop.send()
    await rotate_by_hand(shop)
    shop.write({"app": {"secrets": ["pw"]}}, secrets={"pw": {"file": "pw"}})
    plan = await shop.send(f"{DEPLOY} --prune")
    assert "s_pw of s_app was rotated by hand to s_pw_2026. This deploy keeps the rotation" in " ".join(plan.cautions)
    assert shop.mounted("app") == ["s_pw_2026"]
    assert not (await shop.plan()).changes


async def test_a_rotation_by_hand_is_kept_after_the_old_version_was_removed(shop):
    write(shop)
    await shop.send()
    await rotate_by_hand(shop)
    await shop.send("docker secret rm s_pw")
    for version in "12":
        write(shop, environment={"V": version})
        assert "This deploy keeps the rotation" in " ".join((await shop.send()).cautions)
        assert "s_pw_2026" in shop.mounted("web")
    await shop.send(f"{DEPLOY} --reset-rotated")
    assert "s_pw" in shop.mounted("web")


async def test_a_rotation_by_hand_outlasts_a_deploy_that_did_not_reach_its_service(shop, monkeypatch):
    write(shop)
    await shop.send()
    await rotate_by_hand(shop)
    write(shop, "two")
    prepared = await shop.plan()
    await Interruption(shop.harness, monkeypatch, 2, arrives=False).kill(shop.apply(prepared))
    write(shop)
    assert "This deploy keeps the rotation" in " ".join((await shop.send()).cautions)
    assert "s_pw_2026" in shop.mounted("web")


async def test_a_weak_password_does_not_mask_names(shop):
    for password in ("secret", "postgres"):
        shop.write({"postgres": {"image": "postgres", "environment": {"DB_PASSWORD": "${DB_PASSWORD}"}}})
        (shop.folder / ".env").write_text(f"DB_PASSWORD={password}")
        plan = await shop.send()
    assert [(value.before, value.after) for value in plan.services[0].values] == [("***", "***")]
    assert '"Name": "s_postgres"' in json.dumps(plan.requests)


async def test_a_secret_variable_is_masked_wherever_it_is_used(shop):
    shop.write({"web": {"command": ["check", "${DB_PASSWORD}"]}})
    for password in ("Xy9hunter2", "Zq7hunter3"):
        (shop.folder / ".env").write_text(f"DB_PASSWORD={password}")
        plan = await shop.send()
        assert "hunter" not in f"{plan.lines} {plan.services} {plan.variables} {plan.steps}"
    assert plan.services[0].values[0].after == "check ***"
    assert not (await shop.plan()).compiled.writes
    state, rollback = await shop.state(), await shop.send("dnet-tui rollback s 1")
    assert "hunter" not in f"{state.changes_of(state.newest)} {rollback.lines} {rollback.requests}"
    assert "hunter" not in shop.harness.path.read_text()


async def test_the_version_of_a_deploy_that_recorded_nothing_is_no_rotation_by_hand(shop):
    write(shop)
    await shop.send()
    write(shop, "bad")
    await shop.send()
    await shop.harness.cluster.engine.call("DELETE", "/configs/dnet-tui.s.revision-2")
    write(shop)
    await shop.send()
    assert shop.mounted("web")[0] == "s_pw"


async def test_a_service_that_was_rolled_back_moves_to_the_new_version_again(shop):
    write(shop)
    await shop.send()
    write(shop, "two")
    await shop.send()
    await shop.send("docker service rollback s_web")
    assert shop.mounted("web")[0] == "s_pw"
    assert "rotated by hand" not in " ".join((await shop.send()).cautions)
    assert shop.mounted("web")[0] == "s_pw_v2"

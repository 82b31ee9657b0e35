"""A secret variable stays hidden in the labels and options of a stack's networks, volumes, secrets and configs."""

from __future__ import annotations

from backends.history.recording.redacting import Redactor
from backends.model import Kind
from backends.model.api import Interest
from tests.needs import needs_compose
from tests.unit.backends.util.test_planted_secrets import MARK, assert_clean
from tests.unit.tui.headless.test_arguments import parse
from tui.headless import lists
from tui.headless.plan import plan_rows
from tui.headless.settle import ConnectedCluster
from tui.views.details.describe import describe
from tui.views.render import RenderContext

pytestmark = needs_compose


async def test_neither_the_old_nor_the_new_value_is_shown(shop, capsys):
    cluster, labels = shop.harness.cluster, {"labels": {"n": "${SMB_PASSWORD}"}}
    both = labels | {"driver_opts": {"device": "a ${SMB_PASSWORD}", "type": "cifs"}}
    here = {"placement": {"constraints": [f"node.id=={cluster.snapshot.node_id}"]}}
    shop.write(
        {"web": {"volumes": ["vol:/v"], "secrets": ["pw"], "configs": ["page"], "deploy": here}},
        networks={"default": both},
        volumes={"vol": both},
        secrets={"pw": {"file": "compose.yaml", **labels}},
        configs={"page": {"content": "hello", **labels}},
    )

    def objects():
        s = cluster.snapshot
        tables = (s.networks, s.volumes, s.secrets, s.configs, s.services)
        return [each for table in tables for each in table.values() if each.name.startswith("s_")]

    (shop.folder / ".env").write_text(f"SMB_PASSWORD={MARK}first")
    await shop.send()
    options = shop.harness.spec("s_web")["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["VolumeOptions"]
    volume = {"Name": "s_vol", "Labels": options["Labels"], "DriverOpts": options["DriverConfig"]["Options"]}
    await cluster.engine.call("POST", "/volumes/create", body=volume)
    assert not [text for text in (await shop.plan()).plan.all_warnings if "keeps its settings" in text]
    (shop.folder / ".env").write_text(f"SMB_PASSWORD={MARK}second")
    plan = await shop.send()
    assert sum(text.count("a different value (hidden)") for text in plan.all_warnings) == 4, plan.all_warnings
    kinds = {Kind.NETWORK, Kind.VOLUME, Kind.SECRET, Kind.CONFIG, Kind.SERVICE, Kind.NODE, Kind.CONTAINER, Kind.TASK}
    cluster.watch(Interest(kinds=frozenset(kinds)))
    await shop.harness.until(lambda: len(objects()) == 5)
    recorded = Redactor()
    recorded.note(cluster.snapshot.services)
    for command in ("networks", "volumes", "secrets", "configs"):
        await lists.run(ConnectedCluster(cluster), parse(command, "--wide")[1])
    assert_clean(
        plan=(plan_rows(plan), plan.requests),
        journal=shop.harness.path.read_text(),
        recorded=[*map(recorded, objects())],
        described=[describe(each.key, RenderContext(cluster.snapshot, 0), 110, None) for each in objects()],
        printed=capsys.readouterr(),
    )


async def test_revisions_and_rollbacks_hide_a_secret_that_is_a_bare_argument(shop):
    shop.write({"web": {"command": ["serve", "${ADMIN_PASSWORD}"]}})
    for value in ("first", "second"):
        (shop.folder / ".env").write_text(f"ADMIN_PASSWORD={MARK}{value}")
        await shop.send()
    plan, state = await shop.send("dnet-tui rollback s"), await shop.state()
    assert_clean(
        plan=(plan_rows(plan), plan.requests),
        journal=shop.harness.path.read_text(),
        revisions=[*map(state.changes_of, state.revisions)],
    )

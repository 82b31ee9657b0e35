"""Safeguards follow the swarm, by address and by ID, in scripts and in the UI."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.model import EngineInfo
from backends.model.swarm import SwarmMembership
from tests.tui.test_changing_app import FakeServer, Stage
from tui.app.app import DnetApp
from tui.app.bootstrap import Composition
from tui.app.cli import parse
from tui.config.guards import ContextSettings
from tui.config.known_swarms import KnownSwarms
from tui.config.settings import Settings, keymap_of, load_user_config
from tui.config.swarm_guards import GuardTracker, Recognition
from tui.headless import arguments, plain, program
from tui.views.locations import Location

PROD = '[contexts.prod]\nmark = "production"\nreadonly = true\n'
REMOVE = "do --yes -- docker service rm webapp1"


class Site:
    """One swarm with three contexts: ``prod``, ``symlink`` at the same address, and ``other`` at another."""

    def __init__(self, server: FakeServer, home: Path) -> None:
        self.server, self.home, self.id = server, home, server.world.cluster["ID"]
        (home / "symlink").symlink_to(server.socket_path)
        other = Path(server.socket_path).with_name("other.sock")
        other.hardlink_to(server.socket_path)
        for name, path in {"prod": server.socket_path, "symlink": home / "symlink", "other": other}.items():
            meta = home / "docker/contexts/meta" / hashlib.sha256(name.encode()).hexdigest() / "meta.json"
            meta.parent.mkdir(parents=True)
            meta.write_text(json.dumps({"Name": name, "Endpoints": {"docker": {"Host": f"unix://{path}"}}}))

    def configure(self, text: str) -> None:
        (self.home / "config.toml").write_text(text.replace("ID", self.id).replace("TYPO", f"z{self.id[1:]}"))

    async def run(self, line: str) -> int:
        options = parse(line.replace("SOCKET", self.server.socket_path).split())
        return await asyncio.to_thread(program.run, options, arguments.parse(options))

    @contextlib.asynccontextmanager
    async def ui(self, line: str) -> AsyncIterator[Stage]:
        config = load_user_config()[0]
        composition = Composition(parse(line.split()), config)
        app = DnetApp(composition.initial_session()[0], composition, keymap_of(config)[0], start=Location("services"))
        async with app.run_test(size=(160, 40)) as pilot:
            yield Stage(app, pilot, self.server)


@pytest.fixture(autouse=True)
def _home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, path in {"DNET_TUI_CONFIG": "config.toml", "DOCKER_CONFIG": "docker", "XDG_STATE_HOME": ""}.items():
        monkeypatch.setenv(name, str(tmp_path / path))
    monkeypatch.setattr(plain, "can_ask", lambda: False)


@pytest.fixture
async def site(tmp_path: Path) -> AsyncIterator[Site]:
    async with FakeServer("demo") as server:
        yield Site(server, tmp_path)


@pytest.mark.parametrize("way", ["-c symlink", "-c other", "-H SOCKET"])
async def test_script_is_warned_and_the_printed_lines_bind_it(
    site: Site, way: str, capsys: pytest.CaptureFixture[str]
) -> None:
    # GIVEN a guarded context, whose swarm is known only if the address does not tell
    site.configure(PROD)
    if way == "-c other":
        assert await site.run("-c prod plan -- docker volume create a") == 0
    # WHEN a script changes the swarm in another way THEN it works, with a warning
    assert await site.run(f"{way} do --yes -- docker volume create a") == 0
    before, _, after = capsys.readouterr().err.partition("config.toml:\n")
    assert "this is the cluster of the context prod" in before
    # WHEN the printed lines are added THEN it is refused
    site.configure(PROD + "\n".join(after.splitlines()[:3]))
    assert await site.run(f"{way} {REMOVE}") == 1
    assert capsys.readouterr().err.startswith("dnet-tui: This session is read-only")


async def test_default_context_is_recognized_too(
    site: Site, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"unix://{site.server.socket_path}")
    site.configure(PROD.replace("s.prod", "s.default"))
    assert await site.run("-c symlink do --yes -- docker volume create a") == 0
    assert "the context default" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("text", "line", "error"),
    [
        ('[swarms.ID]\nmark = "production"\n[contexts.other]\nmark = "staging"', REMOVE, "--confirm webapp1"),
        ('[swarms.ID]\nvia_swarm = "never"', "ps --via-swarm", "for this swarm"),
        *(
            ("[swarms.ID]\nreadonly = true", line, "read-only")
            for line in ("exec toolbox -- true", "cp /dev/null toolbox:/a", "doctor --allow-helper")
        ),
        ('[swarms.TYPO]\nmark = "staging"', REMOVE, "Did you mean [swarms."),
        ("[contexts.ID]\nreadonly = true", REMOVE, "[swarms."),
        ("[swarms.IDx]\nreadonly = true", REMOVE, "Not a swarm ID"),
        ("[swarms.ID]\nlocked = 1", REMOVE, "Changes are refused"),
        ("[swarm.ID]\nreadonly = true", REMOVE, "Changes are refused"),
    ],
)
async def test_script_is_refused(
    site: Site, text: str, line: str, error: str, capsys: pytest.CaptureFixture[str]
) -> None:
    site.configure(text)
    assert await site.run(f"-c other {line}") != 0
    assert error in capsys.readouterr().err
    assert site.server.world.find("service", "webapp1")


async def test_ui_takes_the_mark_of_a_context_that_is_opened_later(site: Site) -> None:
    site.configure(PROD)
    async with site.ui("-c other") as s:
        await s.see("webapp1")
        first = s.app.workspace
        assert not first.session.mark
        s.app.clusters.open_context("prod")
        await s.until(lambda: first.session.marked_by == "prod", "the mark")
        s.app.clusters.show(first)
        await s.see("PRODUCTION  (from prod)")
        first.change("docker service rm webapp1", targets=())
        await s.see("Type webapp1")


async def test_ui_changes_nothing_before_the_swarm_is_known(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    answer, info = asyncio.Event(), SdkEngine.info

    async def late(engine: SdkEngine) -> EngineInfo:
        await answer.wait()
        return await info(engine)

    monkeypatch.setattr(SdkEngine, "info", late)
    site.configure("[swarms.ID]\nreadonly = true")
    async with site.ui("-c other") as s:
        s.app.workspace.change("docker service scale webapp1=5", targets=())
        await s.see("until the engine has named its swarm")
        answer.set()
        await s.see("READ-ONLY")
        s.app.workspace.change("docker service scale webapp1=5", targets=())
        await s.see("This session is read-only")
        assert s.replicas("webapp1") == 3
        cluster: Any = s.app.workspace.cluster
        assert not cluster.relay_service.policy.sweep


SETTINGS = Settings(
    swarms={"shop": ContextSettings(readonly=True), "test": ContextSettings(via_swarm="always", mark="staging")},
    contexts={"prod": ContextSettings(mark="production")},
    context_urls={"prod": "unix:///prod"},
)


def visit(url: str = "unix:///any", engine: str = "", state: str = "active", **swarm: Any) -> Recognition:
    info = EngineInfo(id=engine or url, swarm=SwarmMembership(state=state, **swarm))
    found = GuardTracker(SETTINGS, EndpointSpec(url), KnownSwarms()).update(info)
    assert found is not None
    return found


@pytest.mark.parametrize("swarm", ["shop", "dev"])
@pytest.mark.parametrize(
    "member",
    [{"node_id": "w1", "remote_managers": (("m1", ""),)}, {"node_id": "m1"}, {"engine": "e1", "state": "locked"}],
    ids=["worker", "no quorum", "locked"],
)
def test_engine_without_the_id_is_closed_until_its_swarm_is_known(swarm: str, member: dict[str, Any]) -> None:
    assert visit(**member).config.swarm == ContextSettings(readonly=True, mark="staging")
    visit("unix:///prod", "e1", cluster_id=swarm, node_id="m1")
    found = visit(**member)
    assert (found.config.swarm, found.others) == (ContextSettings(readonly=swarm == "shop"), ("prod",))


def test_unrelated_engines_are_not_guarded() -> None:
    # GIVEN a context whose address has passed to another swarm, and machines cloned from one image
    visit("unix:///prod", "e1", cluster_id="old", node_id="m1")
    visit("unix:///prod", "e1", cluster_id="shop", node_id="m2")
    for found in (visit(engine="e1", cluster_id="old", node_id="m1"), visit(engine="e1", state="inactive")):
        assert (found.config.swarm, found.others, found.problems) == (ContextSettings(), (), ())


@pytest.mark.parametrize("content", [b"", b"\xff", b'{"version": 2}', b'{"version": 1, "swarms": 3}'])
def test_unreadable_memory_is_closed_and_kept(tmp_path: Path, content: bytes) -> None:
    (path := tmp_path / "dnet-tui/swarms.json").parent.mkdir()
    path.write_bytes(content)
    found = visit(cluster_id="dev", node_id="m1")
    assert (found.others, path.read_bytes()) == (("prod",), content)
    assert "cannot be read" in found.problems[0]

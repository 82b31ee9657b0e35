"""The Why page and the background diagnosis, on the simulated swarm."""

import asyncio
import re
from dataclasses import replace
from unittest.mock import Mock

import pytest

from backends.change.line import parse_line
from backends.diagnosis.fix import Fix, FixEffect, FixStep
from backends.diagnosis.why.causes import ServiceCause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.run import diagnose_services
from backends.diagnosis.why.stages.running.result import CheckResult
from backends.model.access.status import LinkPhase
from backends.state.known_causes import known_cause
from tests.tui.stage import screen_text
from tests.tui.test_changing_app import stage


async def select(s, name: str, key: str) -> None:
    """Presses ``key`` until the keys act on a service."""
    for _ in range(20):
        if [target.id for target in s.app.workspace.page.targets] == [s.server.world.find("service", name)["ID"]]:
            return
        await s.pilot.press(key)
    pytest.fail(screen_text(s.app))


async def test_fix_is_copied_planned_run_and_watched() -> None:
    async with stage() as s:
        s.app.workspace.copy = Mock()
        await s.line("why shop_worker")
        await s.see("f preview and run")
        await s.pilot.press("c", "f")
        assert s.app.workspace.copy.call_args.args[0] == "docker service rollback shop_worker"
        await s.see("details and command")
        assert not s.outcomes
        await s.pilot.press("y")
        await s.until(lambda: re.search(r"fix +(\S )?applied", screen_text(s.app)), "the fix")
        assert "shop/worker:1.9" in s.spec("shop_worker")["TaskTemplate"]["ContainerSpec"]["Image"]
        await s.gone("run fix")
        await s.see("+ image: ")


async def test_placeholders_must_be_filled_in() -> None:
    async with stage() as s:
        line = "docker service update --user UID:GID shop_worker"
        s.app.workspace.edit_command(line, placeholders=("UID", "GID"))
        await s.pilot.press("enter", "7", "enter", "enter")
        await s.see("Type the missing GID")
        await s.pilot.press("8")
        assert s.app.workspace.command.text == line.replace("UID:GID", "7:8")
        await s.pilot.press("enter")
        assert not s.app.workspace.command.is_open


async def test_undoing_a_rollback_is_not_offered() -> None:
    async with stage() as s:
        s.server.world.find("service", "shop_worker")["UpdateStatus"]["State"] = "rollback_paused"
        s.server.world.find("service", "shop_worker")["Version"]["Index"] += 1
        cluster = s.app.workspace.cluster
        cluster.refresh()
        await s.until(
            lambda: any(one.name == "shop_worker" and one.is_rolled_back for one in cluster.snapshot.services.values()),
            "the rollback",
        )
        await s.line("why shop_worker")
        await s.until(lambda: re.search("cause .*denied|evidence |unchecked ", screen_text(s.app)), "the diagnosis")
        await s.see("permission denied")
        assert "docker service rollback" not in screen_text(s.app)


async def test_read_only_session_runs_no_fix() -> None:
    async with stage(readonly=True) as s:
        await s.line("why shop_worker")
        await s.see("fix       docker service rollback")
        await s.pilot.press("f", "y")
        assert "preview and run" not in screen_text(s.app)
        assert not s.outcomes


async def test_keys_act_on_the_problem_that_is_shown() -> None:
    async with stage("configs") as s:
        await s.line("why")
        await s.see("failing  service shop_worker")
        await select(s, "shop_worker", "w")
        await s.pilot.press("E")
        await s.until(lambda: s.app.workspace.location.view == "form", "the form")
        assert s.app.workspace.location.scope[-1].id == s.server.world.find("service", "shop_worker")["ID"]


@pytest.mark.parametrize("view", ["overview", "services"])
async def test_views_show_the_sentence_unasked(view, monkeypatch) -> None:
    monkeypatch.setattr("backends.cluster.causes.PAUSE", 0.05)
    async with stage() as s:
        await s.line(f"{view} observe_loki")
        id, cluster = s.server.world.find("service", "observe_loki")["ID"], s.app.workspace.cluster
        await s.until(
            lambda: (known := known_cause(cluster.snapshot, id)) and known.sentence[:18] in screen_text(s.app), "it"
        )


async def test_recovered_row_does_not_claim_that_the_service_is_gone() -> None:
    async with stage() as s:
        await s.line("overview")
        await s.see("[Problems]")
        await s.see("no suitable node")
        await select(s, "observe_loki", "down")
        await s.line("scale observe_loki=0")
        await s.until(lambda: s.outcomes or "details and command" in screen_text(s.app), "the plan")
        if not s.outcomes:
            await s.pilot.press("y")
        await s.see("observe_loki no longer needs attention")


@pytest.mark.parametrize(("name", "shown"), [("REGION", "north7x"), ("DB_PASSWORD", "***")])
async def test_compose_lines_show_the_value_that_was_filled_in(name, shown, monkeypatch) -> None:
    step = FixStep(f"docker service update --env-add {name}=VALUE shop_worker", (FixEffect.REPLACE_TASKS,), ("VALUE",))
    unset = Explanation(ServiceCause.UNEXPLAINED, "it is unset", fix=Fix((step,)))
    explain = Mock(return_value=unset)
    monkeypatch.setattr("backends.diagnosis.why.conclude.explain", explain)
    async with stage() as s:
        await s.line("why shop_worker")
        await s.see(f"+ - {name}=VALUE")
        await s.pilot.press("f")
        await s.see("Type the missing VALUE")
        await s.pilot.press(*"north7x", "enter")
        await s.see("details and command")
        explain.return_value = None
        await s.pilot.press("y")
        await s.see(f"+ - {name}={shown}")
        await s.gone("VALUE")


async def test_plan_does_not_wait_for_a_login_prompt(monkeypatch) -> None:
    for module in ("inspector", "node_queries"):
        monkeypatch.setattr(f"backends.change.predict.{module}.NODE_TIMEOUT", 3600)
    async with stage() as s:
        changer = s.app.workspace.parts.change_flow.changer
        cluster = Mock(wraps=changer.cluster, snapshot=changer.cluster.snapshot, engine=changer.engine)
        cluster.nodes = Mock(access_status=lambda _: Mock(link=Mock(phase=LinkPhase.ASKING)))
        cluster.nodes.relay_service.automatic = False
        cluster.engine_at = lambda _: asyncio.Event().wait()
        request = parse_line("docker service update --force shop_api")
        async with asyncio.timeout(60):
            prepared = await replace(changer, cluster=cluster).prepare(request, expected=())
            assert await diagnose_services(cluster, cluster.snapshot.services, limit=3600)
        assert "cannot be queried" in " ".join(effect.note for effect in prepared.compiled.effects)


async def test_a_running_service_is_examined_only_when_asked(monkeypatch) -> None:
    check = Mock(return_value=CheckResult("its port is open"))
    monkeypatch.setattr("backends.diagnosis.why.stages.running.CHECKS", (check,))
    async with stage() as s:
        await s.line("services")
        await s.see("mysql")
        assert not check.called
        await s.line("why mysql")
        await s.see("its port is open")


async def test_a_stack_shows_its_running_service_that_does_not_work(monkeypatch) -> None:
    problem = Explanation(ServiceCause.PORT_CLOSED, "its port is shut", advice="Open the port.", confirmed=True)
    checks = (lambda case: CheckResult(problem=problem if case.service.name == "shop_api" else None),)
    monkeypatch.setattr("backends.diagnosis.why.stages.running.CHECKS", checks)
    async with stage() as s:
        await s.line("why shop")
        await s.see("its port is shut")
        await s.line("why shop_api")
        await s.see("Open the port.")

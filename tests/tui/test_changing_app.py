"""Changes in the app, on the simulated engine: requested, confirmed, applied, refused, journaled, undone."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
from textual.pilot import Pilot

from backends.change.line import parse_line
from backends.change.request import Request
from backends.change.run import command
from backends.change.run.journal import ChangeStatus, Journal, JournalEntry, new_entry
from backends.change.run.link_journal import LinkJournal
from backends.change.run.outcome import Outcome, OutcomeState
from backends.cluster.combined import EngineCluster
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.model import EMPTY, Kind
from backends.model.access.relay_service import RelayRecord
from backends.nodes.transport.base import transport_for
from tests.fake import FakeServer
from tests.tui.stage import FakeSessionFactory, screen_text
from tui.actions.keys.keymap import Keymap
from tui.actions.registry import actions_for
from tui.app.app import DnetApp
from tui.screens.change.flow import ChangeCallbacks
from tui.views.locations import Location
from tui.views.tables.registry import TABLES
from tui.widgets.frame.session import Mark, Session


@dataclass
class Stage:
    """The app on a simulated swarm."""

    app: DnetApp
    pilot: Pilot[Any]
    server: FakeServer

    async def until(self, condition: Callable[[], bool], what: str) -> None:
        """Waits for a condition; fails with the screen after a minute."""
        try:
            async with asyncio.timeout(60):
                while not condition():
                    await self.pilot.pause(0.02)
        except TimeoutError:
            pytest.fail(f"timed out waiting for {what}:\n{screen_text(self.app)}")

    async def see(self, text: str) -> None:
        await self.until(lambda: text in screen_text(self.app), text)

    async def gone(self, text: str) -> None:
        await self.until(lambda: text not in screen_text(self.app), f"the end of {text}")

    async def line(self, text: str) -> None:
        """Types a line at ``:`` and runs it."""
        self.app.workspace.edit_command(text)
        await self.see(text[-20:])
        await self.pilot.press("enter")

    def spec(self, name: str) -> dict[str, Any]:
        spec: dict[str, Any] = self.server.world.find("service", name)["Spec"]
        return spec

    def replicas(self, name: str) -> int:
        return int(self.spec(name)["Mode"]["Replicated"]["Replicas"])

    @property
    def outcomes(self) -> list[str]:
        return [entry.outcome for entry in self.app.workspace.parts.change_flow.changer.journal.tail()]


#: Text that shows that a view has loaded, for views that list no node names.
FIRST_SEEN = {
    "services": "webapp1",
    "containers": "blackbox",
    "stacks": "observe",
    "configs": "webapp1",
    "secrets": "webapp1",
}


@contextlib.asynccontextmanager
async def stage(
    view: str = "services", *, mark: Mark = "", journal: Path | None = None, readonly: bool = False
) -> AsyncIterator[Stage]:
    async with FakeServer("demo") as server:
        engine = SdkEngine(transport_for(EndpointSpec(f"unix://{server.socket_path}")))
        session = Session(cluster=EngineCluster(engine), context="lab", mark=mark, journal=journal, readonly=readonly)
        app = DnetApp(session, FakeSessionFactory(), Keymap(actions_for(TABLES)), start=Location(view))
        async with app.run_test(size=(120, 40)) as pilot:
            s = Stage(app, pilot, server)
            await s.see(FIRST_SEEN.get(view, "worker-1"))
            # Each kind is listed by its own request, and a typed command may name a service in any view.
            await s.until(lambda: Kind.SERVICE in app.workspace.ctx.snapshot.listed, "the services")
            if view in ("services", "stacks"):  # the cursor moves to the worst problem when the tasks arrive
                page = app.workspace.page
                await s.until(lambda: not page.table._opening and bool(page.targets), "the opening cursor")
            yield s


async def test_scale_up_needs_no_confirmation_and_is_followed() -> None:
    async with stage() as s:
        # WHEN a service is scaled up
        await s.line("scale webapp1=5")
        # THEN there is no prompt, and completion is reported
        await s.see("webapp1 scaled from 3 to 5 in ")
        assert s.replicas("webapp1") == 5
        assert s.outcomes == ["done"]
        assert s.app.workspace.active_changes.sent == []


async def test_pasted_commands_run_in_order() -> None:
    async with stage() as s:
        # GIVEN two commands with a prompt and output, the second of which needs what the first makes
        text = (
            "$ docker network create -d overlay late\r8x2\r$ docker service create -d --name a --network late nginx\r"
        )
        s.app.workspace.edit_command(text)
        await s.see("2 commands, run in order.")
        # WHEN enter is pressed
        await s.pilot.press("enter")
        # THEN both are done, each as a change of its own
        await s.until(lambda: len(s.outcomes) == 2 and "sent" not in s.outcomes, "both")
        assert {*s.outcomes} <= {"taken", "done"}
        assert s.spec("a")["TaskTemplate"]["Networks"]


async def test_commands_after_a_declined_one_are_not_run() -> None:
    async with stage() as s:
        # GIVEN two commands, the first of which asks
        s.app.workspace.edit_command("docker service scale webapp1=1\ndocker service scale webapp1=5\n")
        await s.see("2 commands, run in order.")
        await s.pilot.press("enter")
        await s.see("Scale webapp1?")
        # WHEN it is declined THEN the other is not done, and that is reported
        await s.pilot.press("escape")
        await s.see("nothing was sent; 1 more command was not run")
        assert (s.replicas("webapp1"), s.outcomes) == (3, ["cancelled"])
        # AND both are in the history
        await s.pilot.press("colon", "up")
        assert s.app.workspace.command.text == "docker service scale webapp1=1\ndocker service scale webapp1=5"


async def test_non_change_command_in_a_batch_is_rejected() -> None:
    async with stage() as s:
        # WHEN a batch has a read-only or invalid command THEN nothing runs, and the message says which one
        for second, message in (
            ("docker service ls", "Command 2 of 2 is not a supported change"),
            ("docker service rm", "Command 2 of 2"),
        ):
            s.app.workspace.edit_command(f"docker service scale webapp1=4\n{second}")
            await s.see(message)
            await s.pilot.press("enter")
            assert s.app.workspace.command.is_open
        assert s.replicas("webapp1") == 3


async def test_scale_down_prompts_and_esc_declines() -> None:
    async with stage() as s:
        # WHEN a service is scaled down
        await s.line("scale webapp1=1")
        await s.see("Scale webapp1?")
        await s.see("Stops 2 of 3 tasks of webapp1, 3 → 1.")
        await s.pilot.press("d")
        await s.see("docker service scale webapp1=3")
        # THEN esc cancels it, which is journaled
        await s.pilot.press("escape")
        await s.see("cancelled, nothing was sent")
        assert (s.replicas("webapp1"), s.outcomes) == (3, ["cancelled"])
        # WHEN it is asked again, THEN y does it
        await s.line("scale webapp1=1")
        await s.see("Scale webapp1?")
        await s.pilot.press("y")
        await s.until(lambda: s.replicas("webapp1") == 1, "the scale")


async def test_unresolved_image_and_restart_share_one_prompt() -> None:
    async with stage() as s:
        # GIVEN a registry that does not respond, and a manager without the image
        s.server.faults.set("/distribution", "error")
        s.server.api.host.images.clear()
        # WHEN the image is changed
        await s.line("docker service update --image hshar/webapp:9 webapp1")
        # THEN one prompt lists the restarts and everything that is unknown about the image
        await s.see("─ Update webapp1? ─")
        text = " ".join(screen_text(s.app).split())
        assert "Restarts the 3 tasks of webapp1" in text
        assert "could not be accessed on a registry" in text
        assert "Volumes not checked: worker-1 and worker-2 cannot be queried" in text
        await s.see("versions of the image")
        # AND no second confirmation is needed
        await s.pilot.press("y")
        await s.until(lambda: "webapp:9" in s.spec("webapp1")["TaskTemplate"]["ContainerSpec"]["Image"], "the image")
        assert not s.app.workspace.prompt_pane.is_open
        assert not s.app.workspace.dialog.has_keys


async def test_warning_is_shown_once_when_the_change_is_accepted(monkeypatch: pytest.MonkeyPatch) -> None:
    running, follow = asyncio.Event(), command.follow

    async def held(*arguments: Any, **more: Any) -> Any:
        await running.wait()
        return await follow(*arguments, **more)

    monkeypatch.setattr(command, "follow", held)
    async with stage() as s:
        # GIVEN a registry that does not respond, and an error that nobody has read
        s.server.faults.set("/distribution", "error")
        toast = s.app.main.toast
        toast.show_message("Unread.")
        # WHEN two services are created
        s.app.workspace.change(*(f"docker service create --name {one} hshar/webapp:9" for one in "ab"), targets=())
        # THEN the warning is shown beside the error before the first one runs
        await s.until(lambda: "could not be accessed" in toast.text, "the warning")
        assert toast.text.startswith("Unread.\n")
        # AND once it is read, neither the second one nor the success brings it back
        await s.pilot.press("escape")
        running.set()
        await s.see("b created in ")
        assert not toast.text


async def test_journal_records_the_time_of_confirmation() -> None:
    async with stage() as s:
        await s.line("scale webapp1=1")
        await s.see("Scale webapp1?")
        confirmed_at = time.time()
        await s.pilot.press("y")
        await s.until(lambda: s.outcomes == ["done"], "its end")
        assert s.app.workspace.parts.change_flow.changer.journal.tail()[0].time >= confirmed_at - 0.001


async def test_converging_service_is_watched_on_any_page() -> None:
    async with stage("nodes") as s:
        # GIVEN a page that shows no services
        await s.line("docker service scale webapp1=4")
        # WHEN the engine has accepted the change
        await s.until(lambda: any(change.goals for change in s.app.workspace.active_changes.sent), "a change under way")
        # THEN the service is watched, to check its convergence
        services = s.app.workspace.session.cluster.snapshot.services
        id = next(service.id for service in services.values() if service.name == "webapp1")
        seen = replace(s.app.workspace.page.interest, load=True, traffic=True, processes="a", visible=frozenset("b"))
        read = s.app.workspace.parts.change_flow.with_running_changes(seen)
        assert id in read.services
        # AND all that is on screen
        assert replace(read, kinds=seen.kinds, services=seen.services) == seen
        await s.see("webapp1 scaled from 3 to 4 in ")


async def test_drain_shows_its_plan_with_cancel_focused() -> None:
    async with stage("nodes") as s:
        # WHEN a node is drained
        await s.line("docker node update --availability drain worker-1")
        await s.see("details and command")
        # THEN what moves and what stays behind is shown
        await s.see("likely ")
        await s.see("[x] Pin to the data")
        await s.pilot.press("space")
        await s.see("data stays behind")
        await s.see("downtime  ")
        # WHEN enter is pressed, THEN that is Cancel
        await s.pilot.press("enter")
        await s.see("cancelled, nothing was sent")
        assert s.server.world.find("node", "worker-1")["Spec"]["Availability"] == "active"


async def test_production_requires_typing_the_name() -> None:
    async with stage(mark="production") as s:
        # WHEN a service is to be removed
        await s.line("docker service rm webapp1")
        await s.see("Type webapp1 to continue")
        await s.pilot.press(*"webapp", "tab", "tab", "enter")
        # THEN the button is disabled until the full name is typed
        await s.see('type "webapp1" to confirm')
        assert s.server.world.find("service", "webapp1")
        await s.pilot.press("1", "enter")
        await s.see("webapp1 removed")
        assert "webapp1" not in {one["Spec"]["Name"] for one in s.server.world.services.values()}


async def test_restart_in_production_defaults_to_cancel() -> None:
    async with stage(mark="production") as s:
        # WHEN enter is pressed at the prompt
        await s.line("restart webapp1")
        await s.see("Restart webapp1?")
        await s.pilot.press("enter")
        # THEN nothing is done
        await s.see("cancelled, nothing was sent")


async def test_fatal_change_requires_a_typed_override() -> None:
    async with stage("nodes") as s:
        # WHEN all managers are to be demoted
        await s.line("docker node demote manager-1 manager-2 manager-3")
        # THEN it is refused unless overridden, with safe alternatives
        await s.see("needs typed confirmation")
        await s.see("Instead, ")
        await s.see("Type demote to continue")


async def test_invalid_command_stays_in_the_command_line() -> None:
    async with stage() as s:
        # WHEN a line has a name that is not there
        s.app.workspace.edit_command("docker service scale webapp=5")
        # THEN that is shown above it, and enter does nothing
        await s.see("service webapp not found; did you mean webapp1?")
        await s.pilot.press("enter")
        await s.see("did you mean webapp1?")
        assert s.outcomes == []


async def test_failed_rollout_reports_the_engines_reason() -> None:
    async with stage() as s:
        # WHEN an image is set that nobody has
        await s.line("docker service update --no-resolve-image --image nosuch/image:9 webapp1")
        await s.see("Update webapp1?")
        await s.pilot.press("y")
        # THEN its failure is shown, with what helps
        await s.see("The update of webapp1 paused. No such image: nosuch/image:9")
        toast = " ".join(row.rpartition("▌")[2].strip() for row in screen_text(s.app).splitlines())
        assert "run dnet-tui why webapp1 (w in the UI). To undo it, run docker service rollback." in toast
        assert s.outcomes == ["failing"]


async def test_a_read_only_session_plans_and_sends_nothing() -> None:
    async with stage(readonly=True) as s:
        # WHEN a change is handed over anyway
        s.app.workspace.change("docker service scale webapp1=9", targets=())
        # THEN it is refused
        await s.see("This session is read-only.")
        # and a dry run shows what would be
        await s.line("plan docker service scale webapp1=9")
        await s.see("Dry run: Scale webapp1")
        await s.see("/update?version=")
        assert s.replicas("webapp1") == 3


async def test_change_with_a_lost_response_is_never_sent_twice() -> None:
    async with stage() as s:
        # GIVEN an engine that does it and whose response is cut off
        s.server.faults.set("/services/create", "cut", times=1)
        # WHEN a service is created
        await s.line("docker service create --name once nginx:1.27")
        await s.until(lambda: "sent" not in s.outcomes and bool(s.outcomes), "an outcome")
        # THEN there is one service at most, and what is shown of it is true
        named = [one for one in s.server.world.services.values() if one["Spec"]["Name"] == "once"]
        assert len(named) <= 1
        await s.see("once created" if named else "was not resent")


async def test_slow_planning_shows_progress_and_esc_cancels() -> None:
    async with stage() as s:
        # GIVEN an engine that does not respond
        s.server.faults.set("/networks", "hang")
        # WHEN a change is typed
        await s.line("scale webapp1=1")
        # THEN a row shows what is being queried, for how long, and that nothing was sent
        await s.see("querying the engine for webapp1 … ")
        await s.see("Nothing has been sent.")
        await s.see("esc cancel")
        await s.see("webapp1 … 1 s")
        # and other keys go on to the page
        await s.pilot.press("2")
        await s.see("worker-1")
        assert "Nothing has been sent." in screen_text(s.app)
        # WHEN esc is pressed THEN it is cancelled, and that is reported
        await s.pilot.press("escape")
        await s.see("cancelled, nothing was sent")
        await s.gone("querying the engine for")
        # and nothing comes of it when the engine is there again
        s.server.faults.clear()
        await s.line("scale webapp1=2")
        await s.see("3 → 2")
        assert (s.replicas("webapp1"), s.outcomes) == (3, [])


async def test_progress_row_disappears_when_planning_ends() -> None:
    async with stage() as s:
        # GIVEN a change that waits for an engine
        s.server.faults.set("/networks", "hang")
        await s.line("scale webapp1=1")
        await s.see("querying the engine for webapp1 … ")
        # WHEN it does not get a response THEN the row goes, and the line is back with the reason
        s.server.faults.clear()
        await s.gone("querying the engine for webapp1 … ")
        assert s.app.workspace.prompt_pane.prompt is None or "Scale webapp1?" in screen_text(s.app)


async def test_form_is_notified_when_planning_is_cancelled() -> None:
    async with stage() as s:
        # GIVEN a form whose change waits for an engine
        s.server.faults.set("/networks", "hang")
        form = FormRecorder()
        form.submit(s, "docker service create --name given nginx:1.27")
        await s.see("querying the engine for given … ")
        # WHEN esc is pressed THEN the form is notified that it was not confirmed
        await s.pilot.press("escape")
        await s.until(lambda: form.calls == 1, "an answer")
        assert (form.cancelled, s.outcomes) == (1, [])


# -- quitting while a change is in progress -----------------------------------------------------------------------


async def test_quit_during_a_rollout_prompts_and_defaults_to_staying() -> None:
    async with stage() as s:
        # GIVEN a rollout in progress
        await s.line("scale webapp1=5")
        await s.until(lambda: any(one.goals for one in s.app.workspace.active_changes.sent), "a change under way")
        s.server.faults.set("/tasks", "hang")
        # WHEN the user quits
        await s.pilot.press("ctrl+q")
        # THEN the prompt names the change and what the journal will show
        await s.see("Quit? A change is in progress")
        await s.see("Scale webapp1: accepted by the engine")
        await s.see("the journal will show it as unknown.")
        # WHEN enter is pressed THEN the app keeps running
        await s.pilot.press("enter")
        await s.gone("Quit?")
        assert s.app.is_running
        assert s.outcomes == ["taken"]
        # WHEN quitting is confirmed THEN the program exits
        await s.pilot.press("ctrl+q")
        await s.see("Quit? A change is in progress")
        await s.pilot.press("tab", "enter")
        await s.until(lambda: s.app._exit, "the end")


async def test_quitting_with_an_unanswered_change_is_confirmed_by_y() -> None:
    async with stage() as s:
        # GIVEN a change that was sent and is not answered
        s.server.faults.set("/services/create", "hang")
        await s.line("docker service create --name slow nginx:1.27")
        await s.until(lambda: s.outcomes == ["sent"], "its beginning in the journal")
        # WHEN the user quits THEN it is reported
        await s.pilot.press("ctrl+q")
        await s.see("slow: sent, but no response yet;")
        await s.see("as unknown.")
        # WHEN it is confirmed THEN the program ends
        await s.pilot.press("y")
        await s.until(lambda: s.app._exit, "the end")


async def test_quit_discards_an_unsent_change_and_reports_it() -> None:
    async with stage() as s:
        # GIVEN an engine that hangs during planning
        s.server.faults.set("/networks", "hang")
        await s.line("scale webapp1=1")
        await s.see("querying the engine for webapp1 … ")
        # WHEN the user quits
        await s.pilot.press("ctrl+q")
        # THEN it is dropped, and never asked about once more
        await s.see("docker service scale webapp1=1: not sent; will be discarded.")
        await s.until(lambda: s.app.workspace.active_changes.planned == [], "the end of it")
        await s.pilot.press("escape")
        await s.gone("Quit?")
        assert s.app.is_running


async def test_quit_is_immediate_without_changes_in_progress() -> None:
    async with stage() as s:
        # GIVEN a change that has come to its end
        await s.line("scale webapp1=5")
        await s.see("webapp1 scaled from 3 to 5 in ")
        # WHEN the user quits THEN there is no prompt
        await s.pilot.press("ctrl+q")
        await s.until(lambda: s.app._exit, "the end")


# -- requests handed over by forms -------------------------------------------------------------------------------


class FormRecorder:
    """Records the callbacks of a form."""

    def __init__(self) -> None:
        self.refused: list[tuple[str, str, str]] = []
        self.done: list[Outcome] = []
        self.conflicts: list[Outcome] = []
        self.cancelled = 0

    @property
    def calls(self) -> int:
        return len(self.refused) + len(self.done) + len(self.conflicts) + self.cancelled

    def submit(self, s: Stage, line: str) -> None:
        request = parse_line(line)
        assert isinstance(request, Request), request
        s.app.workspace.parts.change_flow.request(
            request,
            targets=(),
            on=ChangeCallbacks(
                refused=lambda *args: self.refused.append(args),
                done=self.done.append,
                conflict=self.conflicts.append,
                cancelled=self._on_cancelled,
            ),
        )

    def _on_cancelled(self) -> None:
        self.cancelled += 1


async def test_form_is_notified_of_acceptance_with_the_new_id() -> None:
    async with stage() as s:
        form = FormRecorder()
        # WHEN a form creates a service
        form.submit(s, "docker service create --name fresh nginx:1.27")
        await s.until(lambda: form.calls == 1, "an answer")
        # THEN it has its ID before it has converged
        assert form.done[0].state is OutcomeState.DONE
        assert form.done[0].ids == (s.server.world.find("service", "fresh")["ID"],)
        await s.see("fresh created in ")
        assert form.calls == 1


async def test_form_is_notified_of_refusal_with_the_field() -> None:
    async with stage() as s:
        form = FormRecorder()
        # WHEN a port is taken
        form.submit(s, "docker service create --name fresh -p 8001:80 nginx")
        await s.until(lambda: form.calls == 1, "an answer")
        # THEN the field is named, by our own checks
        message, flag, _ = form.refused[0]
        assert flag == "publish"
        assert "8001" in message
        # AND an error from the engine is passed on with its original text
        s.server.faults.set("/services/create", "error", times=1)
        form.submit(s, "docker service create --name other nginx")
        await s.until(lambda: form.calls == 2, "an answer")
        assert form.refused[1][2]
        assert s.outcomes[-1] == "refused"


async def test_form_is_notified_of_cancellation() -> None:
    async with stage() as s:
        form = FormRecorder()
        # WHEN its question is left by esc, and its plan by Cancel
        form.submit(s, "docker service update --env-add A=1 webapp1")
        await s.see("Update webapp1?")
        await s.pilot.press("escape")
        await s.until(lambda: form.cancelled == 1, "the first no")
        form.submit(s, "docker service rm webapp1")
        await s.see("details and command")
        await s.pilot.press("enter")
        await s.until(lambda: form.cancelled == 2, "the second no")
        # THEN no other callback was called
        assert form.calls == 2


async def test_form_is_notified_of_a_conflict() -> None:
    async with stage() as s:
        form = FormRecorder()
        # GIVEN a prompt that is open while someone else changes the service
        form.submit(s, "docker service update --env-add MINE=1 webapp1")
        await s.see("Update webapp1?")
        service = s.server.world.find("service", "webapp1")
        service["Spec"]["Labels"] = {**service["Spec"].get("Labels", {}), "theirs": "2"}
        service["Version"]["Index"] += 1
        await s.pilot.press("y")
        # THEN nothing was sent, and both are there to be seen
        await s.until(lambda: form.calls == 1, "an answer")
        (outcome,) = form.conflicts
        assert outcome.retry is not None


async def test_conflict_without_a_form_prompts_for_the_merged_change() -> None:
    async with stage() as s:
        # GIVEN a line that needs confirmation while someone else changes the same
        await s.line("docker service update --env-add MINE=1 webapp1")
        await s.see("Update webapp1?")
        service = s.server.world.find("service", "webapp1")
        service["Spec"]["Labels"] = {**service["Spec"].get("Labels", {}), "theirs": "2"}
        service["Version"]["Index"] += 1
        await s.pilot.press("y")
        # THEN that is reported, and both are asked about together
        await s.see("was changed by someone else in the meantime")
        await s.pilot.press("down")
        await s.see("Merge both changes to webapp1?")
        await s.pilot.press("y")
        await s.until(lambda: "MINE=1" in str(s.spec("webapp1")["TaskTemplate"]), "both")
        assert s.spec("webapp1")["Labels"]["theirs"] == "2"


# -- the journal -------------------------------------------------------------------------------------------------


async def test_journal_entry_is_copied_undone_and_repeated(tmp_path: Path) -> None:
    path = tmp_path / "state" / "journal.jsonl"
    async with stage(journal=path) as s:
        # GIVEN a change that was created
        await s.line("docker service scale -d webapp1=5")
        await s.see("webapp1 scaled from 3 to 5")
        await s.line("journal")
        await s.see("[Journal]")
        await s.see("docker service scale --detach webapp1=5")
        assert path.stat().st_mode & 0o777 == 0o600
        # WHEN its line is copied
        await s.pilot.press("c")
        await s.see("copied the docker command")
        # WHEN it is undone, THEN that is planned as any other change
        await s.pilot.press("u")
        await s.see("Scale webapp1?")
        await s.see("Stops 2 of 5 tasks of webapp1, 5 → 3.")
        await s.pilot.press("y")
        await s.until(lambda: s.replicas("webapp1") == 3, "the undo")
        # WHEN it is repeated
        await s.pilot.press("G", "R")
        await s.until(lambda: s.replicas("webapp1") == 5, "the repeat")


async def test_enter_in_the_journal_asks_before_it_repeats_a_harmless_change(tmp_path: Path) -> None:
    path = tmp_path / "journal.jsonl"
    async with stage(journal=path) as s:
        # GIVEN a change that needs no confirmation
        entry = new_entry(
            parse_line("docker service scale -d webapp1=5"), "lab", time.time(), s.app.workspace.ctx.snapshot
        )
        Journal(path).append(entry.ended(ChangeStatus.DONE, ""))
        await s.line("journal")
        await s.see("docker service scale --detach webapp1=5")
        await s.see("enter review")
        # WHEN enter is pressed on it THEN only the answer sends it
        await s.pilot.press("enter")
        await s.see("Scale webapp1?")
        assert s.replicas("webapp1") == 3
        await s.pilot.press("y")
        await s.until(lambda: s.replicas("webapp1") == 5, "the repeat")


@pytest.mark.parametrize("prefix", ["Relay service: ", "Swarm link: "], ids=["0.16.1", "0.16.0"])
async def test_journal_entry_of_the_relay_service_is_shown_but_never_run(tmp_path: Path, prefix: str) -> None:
    path = tmp_path / "journal.jsonl"
    LinkJournal(Journal(path), "lab").add(RelayRecord("start", ("w1", "w2")), EMPTY, time.time())
    path.write_text(path.read_text().replace("Relay service: ", prefix).replace(',"kind":"relay"', ""))
    async with stage(journal=path) as s:
        await s.line("journal")
        for text in (f"{prefix}start", "w1 and w2", "requested"):
            await s.see(text)
        for key in ("R", "u", "enter"):
            await s.pilot.press(key)
            await s.see("cannot repeat or undo")
        await s.pilot.press("c")
        await s.see("There is no docker command for this.")
        assert s.outcomes == ["requested"]


async def test_unwritable_journal_requires_confirmation(tmp_path: Path) -> None:
    # GIVEN a state folder that cannot be created
    (tmp_path / "file").write_text("")
    async with stage(journal=tmp_path / "file" / "x" / "journal.jsonl") as s:
        # WHEN something is changed THEN nothing is sent, and there is a prompt
        await s.line("scale webapp1=5")
        await s.see("Send without recording the change?")
        await s.pilot.press("escape")
        await s.see("sent.")
        assert s.replicas("webapp1") == 3
        # WHEN the answer is yes THEN it is done
        await s.pilot.press("escape")
        await s.line("scale webapp1=5")
        await s.see("Send without recording the change?")
        await s.pilot.press("y")
        await s.see("webapp1 scaled from 3 to 5")


@pytest.mark.parametrize("key", ["u", "R"])
async def test_entry_from_another_swarm_is_not_applied(tmp_path: Path, key: str) -> None:
    path = tmp_path / "journal.jsonl"
    # GIVEN a change of a service of the same name, made in another swarm
    entry = JournalEntry(
        2.0,
        "prod-eu",
        "docker service scale webapp1=5",
        "done",
        id="a",
        undo="docker service scale webapp1=4",
        swarm="x",
    )
    Journal(path).append(entry)
    async with stage(journal=path) as s:
        await s.line("journal")
        await s.see("docker service scale webapp1=5")
        # WHEN it is to be undone, or repeated
        await s.pilot.press(key)
        # THEN the right context is named, and nothing is sent
        await s.until(lambda: ":context prod-eu" in s.app.main.toast.text, "the hint")
        assert s.replicas("webapp1") == 3
        assert [e.id for e in Journal(path).tail()] == ["a"]


@pytest.mark.parametrize("key", ["u", "R"])
async def test_journal_does_not_change_a_recreated_service(tmp_path: Path, key: str) -> None:
    async with stage(journal=tmp_path / "journal.jsonl") as s:
        # GIVEN a service that was scaled, and then removed and created again by someone else
        await s.line("scale -d webapp1=2")
        await s.see("Scale webapp1?")
        await s.pilot.press("y")
        await s.see("webapp1 scaled from 3 to 2")
        services = s.server.world.services
        old = s.server.world.find("service", "webapp1")
        services["another"] = {**services.pop(old["ID"]), "ID": "another"}
        # WHEN that is undone, or repeated
        await s.line("journal")
        await s.see("scale --detach webapp1=2")
        await s.pilot.press(key)
        # THEN the new one is left alone
        await s.see("webapp1 was removed and recreated")
        assert s.replicas("webapp1") == 2


@pytest.mark.parametrize(("key", "count"), [("u", 4), ("R", 5)])
async def test_entry_without_a_swarm_id_requires_confirmation(tmp_path: Path, key: str, count: int) -> None:
    path = tmp_path / "journal.jsonl"
    # GIVEN a line of the released format
    path.write_text(
        '{"time":2.0,"context":"prod","line":"docker service scale webapp1=5","outcome":"done","id":"a",'
        '"undo":"docker service scale webapp1=4"}\n'
    )
    async with stage(journal=path) as s:
        await s.line("journal")
        await s.see("docker service scale webapp1=5")
        # WHEN it is to be undone, or repeated THEN the question names the swarm
        await s.pilot.press(key)
        await s.see("This entry is from an older dnet-tui")
        await s.see(f"run on swarm {str(s.server.world.cluster['ID'])[:12]} (via manager-1), context lab")
        # and the same key again does not answer it
        await s.pilot.press(key)
        assert s.replicas("webapp1") == 3
        await s.pilot.press("y")
        await s.until(lambda: s.replicas("webapp1") == count, "the change")


async def test_irreversible_change_explains_why(tmp_path: Path) -> None:
    async with stage(journal=tmp_path / "journal.jsonl") as s:
        # GIVEN a service that was removed, and one whose secret is not kept
        s.app.workspace.change("docker service create -d --name fresh -e API_TOKEN=hush nginx", targets=())
        await s.until(lambda: s.outcomes == ["taken"], "the service")
        s.app.workspace.change("docker service rm fresh", targets=())
        await s.see("details and command")
        await s.pilot.press("tab", "enter")
        await s.see("fresh removed")
        await s.line("journal")
        await s.see("[Journal]")
        # WHEN the removal is to be undone
        await s.pilot.press("u")
        await s.see("it must be recreated")
        # WHEN the creation is to be repeated, THEN its line is there to be completed
        await s.pilot.press("G", "R")
        await s.see("API_TOKEN=***")
        await s.see("secrets are not stored")
        assert "hush" not in (tmp_path / "journal.jsonl").read_text()


async def test_journal_has_no_action_targets() -> None:
    async with stage() as s:
        # GIVEN the journal THEN no key of objects acts on its rows
        await s.line("journal")
        await s.see("No changes yet.")
        assert s.app.workspace.page.targets == ()


async def test_a_rollback_is_not_merged_with_a_later_change() -> None:
    async with stage() as s:
        await s.line("docker service rollback webapp1")
        await s.see("Roll back webapp1?")
        service = s.server.world.find("service", "webapp1")
        service["PreviousSpec"], service["Spec"] = service["Spec"], {**service["Spec"], "Labels": {"theirs": "2"}}
        service["Version"]["Index"] += 1
        await s.pilot.press("y")
        await s.see("undo their change")
        assert s.app.workspace.dialog.content is None
        assert s.spec("webapp1")["Labels"] == {"theirs": "2"}

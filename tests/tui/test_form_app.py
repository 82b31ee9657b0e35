"""Forms in the app: opened by key, filled by typing or pasting, submitted, refused, saved as drafts."""

from __future__ import annotations

import copy
import re
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import MappingProxyType
from typing import Any, cast

import pytest
from textual import events

from backends.change.line import parse_line
from backends.change.request import Request, render
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.steps import ApiCall, Compiled, SpecChange
from backends.model import Changes, Image, Key, Kind
from tests.tui.stage import NoEngine, cluster_of, live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.unit.backends.change.world import world
from tui.app.app import DnetApp
from tui.forms.registry import form_location
from tui.screens.form.page import FormPage

STORED: dict[str, Any] = {
    "Name": "web",
    "TaskTemplate": {"ContainerSpec": {"Image": "shop/web:1", "Env": ["A=1"]}},
    "Mode": {"Replicated": {"Replicas": 2}},
    "EndpointSpec": {"Mode": "vip"},
}


class Engine(NoEngine):
    """Knows one service."""

    api_version = "1.51"

    def __init__(self, spec: dict[str, Any]) -> None:
        self.spec = spec
        self.requests: list[str] = []

    async def call(self, *words: object, **_: object) -> Any:
        self.requests.append(" ".join(map(str, words)))
        return {"ID": "s-web", "Version": {"Index": 31}, "Spec": copy.deepcopy(self.spec)}


@dataclass
class Sender:
    """A fake change flow that records requests and their callbacks."""

    requests: list[Request] = field(default_factory=list)
    on: Any = None
    """The callbacks of the last request."""
    read: Any = None
    """The spec that the last form started from."""

    def request(self, request: Request, targets: Any, *, on: Any, read: Any, **_: Any) -> None:
        self.requests.append(request)
        self.on, self.read = on, read

    def with_running_changes(self, interest: Any) -> Any:
        return interest


def staged(**session: Any) -> tuple[DnetApp, Sender]:
    """The app on three nodes, with a fake change flow."""
    app = make_app(live(world()), view="services", **session)
    cluster_of(app).engine = cast(Any, Engine(STORED))
    changes = Sender()
    app.workspace.parts.change_flow = cast(Any, changes)
    return app, changes


def page(app: DnetApp) -> FormPage:
    return cast(FormPage, app.workspace.pages.by_id["form"])


def paste(app: DnetApp, text: str) -> None:
    app.main.on_paste(events.Paste(text))


@pytest.mark.parametrize("size", [(80, 24), (160, 48)])
async def test_service_is_created_with_few_keys(size: tuple[int, int]) -> None:
    # GIVEN the list of services
    app, changes = staged()
    async with app.run_test(size=size) as pilot:
        await until(pilot, shows(app, " web "))
        # WHEN n, an image, tab, a name and ^s are pressed
        await pilot.press("n")
        await until(pilot, shows(app, "new service"))
        await pilot.press(*"nginx", "tab", *"shop", "ctrl+s")
        # THEN that service is requested
        await until(pilot, lambda: bool(changes.requests))
        assert render(changes.requests[0]) == "docker service create --name shop nginx"
        assert "waiting for the engine" in screen_text(app)
        # WHEN the engine accepts it
        outcome = Outcome(changes.requests[0], OutcomeState.DONE, "Done.", responses=({"ID": "s-db"},))
        changes.on.done(outcome)
        # THEN the list is there with it under the cursor
        await until(pilot, lambda: app.workspace.location.view == "services")
        await until(pilot, lambda: app.workspace.location.cursor == Key(Kind.SERVICE, "s-db"))


async def test_the_progress_of_another_change_does_not_cover_the_form() -> None:
    app, _ = staged()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        await until(pilot, shows(app, "Replicas"))
        app.workspace.hint("Drain w1: moving web")
        await until(pilot, shows(app, "moving web"))
        assert "moving web" in screen_text(app).splitlines()[1]


async def test_escape_goes_from_the_checks_to_the_fields() -> None:
    # GIVEN a form on a narrow screen, with its checks in place of the fields
    app, _ = staged()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        await until(pilot, shows(app, "Replicas"))
        await pilot.press("f2")
        await until(pilot, lambda: "Replicas" not in screen_text(app))
        # WHEN escape is pressed THEN the fields are back, and the form is still open
        await pilot.press("escape")
        await until(pilot, shows(app, "Replicas"))
        assert page(app).form is not None


async def test_refusal_returns_to_the_filled_form() -> None:
    # GIVEN a form that was sent
    app, changes = staged()
    async with app.run_test(size=(100, 30)) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        await until(pilot, shows(app, "new service"))
        await pilot.press(*"nginx", "tab", *"shop", "ctrl+s")
        await until(pilot, lambda: bool(changes.requests))
        # WHEN the engine refuses it
        changes.on.refused("The name is taken.", "name", "rpc error: name conflicts")
        # THEN both are at the field, and all that was typed is there
        await until(pilot, shows(app, "The name is taken."))
        text = screen_text(app)
        assert "rpc error: name conflicts" in text
        assert "nginx" in text
        # WHEN the name is fixed THEN it can be sent again
        await pilot.press("2", "ctrl+s")
        await until(pilot, lambda: len(changes.requests) == 2)
        assert changes.requests[1] == parse_line("docker service create --name shop2 nginx")


async def test_images_that_arrive_while_a_form_is_open_are_suggested() -> None:
    # GIVEN a new service, and the first letters of an image that is not listed yet
    app, _ = staged()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        await until(pilot, shows(app, "new service"))
        await pilot.press(*"hs")
        await until(pilot, shows(app, "docker service create hs"))
        assert "hshar/webapp" not in screen_text(app)
        # WHEN the images arrive
        cluster = cluster_of(app)
        image = Image(image_id="sha256:1", tags=("hshar/webapp:latest",))
        images = MappingProxyType({image.id: image})
        cluster.change(replace(cluster.snapshot, images=images), Changes(keys=frozenset({image.key})))
        # THEN it can be chosen
        await until(pilot, shows(app, "hshar/webapp"))
        await pilot.press("down", "tab")
        await until(pilot, shows(app, "docker service create hshar/webapp:latest"))


async def test_submit_with_an_error_focuses_the_invalid_field() -> None:
    # GIVEN a port that web has
    app, changes = staged()
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        await until(pilot, shows(app, "new service"))
        paste(app, "sudo docker service create --name b -p 8080:80 nginx")
        await until(pilot, shows(app, "1 error"))
        # WHEN it is sent anyway
        await pilot.press("ctrl+s")
        # THEN the cursor is in the field, and nothing was sent
        form = page(app).form
        assert form is not None
        assert form.field is not None
        assert form.field.name == "publish"
        assert changes.requests == []
        # WHEN the suggestion is taken THEN it is sent
        await pilot.press("ctrl+o", "ctrl+s")
        await until(pilot, lambda: bool(changes.requests))
        assert "8081:80" in render(changes.requests[0])


async def test_pasted_command_is_parsed_like_a_shell_would() -> None:
    # GIVEN a new service
    app, changes = staged()
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        await until(pilot, shows(app, "new service"))
        # WHEN a command over several lines is pasted, as terminals send it
        paste(app, "[ops@mgr ~]$ docker service create \\\r  --name b\u00a0-e 'K=1\r2' \\\r  nginx sleep 9")
        await until(pilot, shows(app, "filled in from the command"))
        await pilot.press("ctrl+s")
        # THEN it is that command
        await until(pilot, lambda: bool(changes.requests))
        assert changes.requests == [parse_line("docker service create --name b -e 'K=1\n2' nginx sleep 9")]


async def test_several_pasted_commands_leave_the_form_unchanged() -> None:
    # GIVEN a form with an image
    app, _ = staged()
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        await until(pilot, shows(app, "new service"))
        await pilot.press(*"redis")
        # WHEN two commands are pasted
        paste(app, "$ docker service create --name a nginx\r$ docker service create --name b nginx\r")
        # THEN both are shown at the command line, where they are done one after the other
        await until(pilot, shows(app, "A form takes one command, not 2"))
        assert app.workspace.command.text.split("\n") == [f"docker service create --name {name} nginx" for name in "ab"]
        form = page(app).form
        assert form is not None
        assert form.values == {"IMAGE": ("redis",)}


async def test_leaving_keeps_a_draft() -> None:
    # GIVEN a form with an image
    app, _ = staged()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        await until(pilot, shows(app, "new service"))
        await pilot.press(*"nginx", "tab", "tab")
        # WHEN the form is left and reopened
        await pilot.press("escape")
        await until(pilot, shows(app, "━━ [Services]"))
        await pilot.press("n")
        # THEN it is as it was left, and says so
        await until(pilot, shows(app, "docker service create nginx"))
        assert "draft" in screen_text(app)
        # WHEN it is reset THEN it is empty, with the cursor in the first field, and the reset can be undone
        await pilot.press("ctrl+n")
        await until(pilot, lambda: "create nginx" not in screen_text(app))
        page = app.workspace.page
        assert isinstance(page, FormPage)
        assert page.form is not None
        assert page.form.at == 0
        await pilot.press("ctrl+z")
        await until(pilot, shows(app, "docker service create nginx"))


async def test_edit_starts_from_the_stored_spec_and_sends_the_diff() -> None:
    # GIVEN the cursor on web
    app, changes = staged()
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, " web "))
        await _select_service(pilot, app, "s-web")
        # WHEN it is edited
        await pilot.press("E")
        await until(pilot, shows(app, "Only your changes are applied"))
        assert "insertDefaults=false" in cast(Any, cluster_of(app).engine).requests[0]
        paste(app, "docker service update --env-add B=2 web")
        # THEN what changes is shown, with what it restarts
        await until(pilot, shows(app, "Restarts"))
        assert "env B" in screen_text(app)
        await pilot.press("ctrl+s")
        await until(pilot, lambda: bool(changes.requests))
        assert changes.requests[0] == parse_line("docker service update --env-add B=2 web")
        assert changes.read == STORED
        # WHEN the engine accepts it THEN the list is there with the service under the cursor
        changes.on.done(Outcome(changes.requests[0], OutcomeState.DONE, "Done."))
        await until(pilot, lambda: app.workspace.location.view == "services")
        assert app.workspace.location.cursor == Key(Kind.SERVICE, "s-web")


async def test_an_edit_keeps_the_name_of_a_service_that_is_removed() -> None:
    # GIVEN the edit of web
    app, _ = staged()
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, " web "))
        key = Key(Kind.SERVICE, "s-web")
        app.workspace.go(form_location("service-edit", key))
        await until(pilot, shows(app, "web › edit"))
        # WHEN someone removes it
        cluster = cluster_of(app)
        services = {id: service for id, service in cluster.snapshot.services.items() if id != "s-web"}
        snapshot = replace(cluster.snapshot, services=MappingProxyType(services))
        cluster.change(snapshot, Changes(keys=frozenset({key})))
        await until(pilot, lambda: page(app).form is not None and "s-web" not in page(app).form.ctx.snapshot.services)
        # THEN the title still has its name
        await pilot.pause()
        assert "web › edit" in screen_text(app)
        assert "s-web" not in screen_text(app)


async def test_conflicting_edits_are_merged() -> None:
    # GIVEN an edit of web that was sent
    app, changes = staged()
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, " web "))
        await _select_service(pilot, app, "s-web")
        await pilot.press("E")
        await until(pilot, shows(app, "Only your changes are applied"))
        paste(app, "docker service update --env-add A=2 --label-add mine=1 web")
        await pilot.press("ctrl+s")
        await until(pilot, lambda: bool(changes.requests))
        # WHEN someone else has changed the same variable, and the replicas
        theirs = copy.deepcopy(STORED)
        theirs["TaskTemplate"]["ContainerSpec"]["Env"] = ["A=9"]
        theirs["Mode"]["Replicated"]["Replicas"] = 5
        changes.on.conflict(_conflict(changes.requests[0], theirs))
        # THEN the three are side by side, and it cannot be sent before one is chosen
        await until(pilot, shows(app, "was changed while you were editing"))
        assert re.search(r"A +1 +9 +2 ", screen_text(app))
        await pilot.press("ctrl+s")
        assert len(changes.requests) == 1
        # WHEN mine is chosen
        await pilot.press("2", "ctrl+s")
        # THEN mine is sent, on theirs
        await until(pilot, lambda: len(changes.requests) == 2)
        assert changes.requests[1] == parse_line("docker service update --env-add A=2 --label-add mine=1 web")
        assert changes.read == theirs


async def test_conflict_page_is_not_truncated_in_a_narrow_terminal() -> None:
    # GIVEN an edit of web that was sent from 80x24
    app, changes = staged()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, " web "))
        await _select_service(pilot, app, "s-web")
        await pilot.press("E")
        await until(pilot, shows(app, "1 variable"))
        paste(app, "docker service update --env-add A=2 web")
        await pilot.press("ctrl+s")
        await until(pilot, lambda: bool(changes.requests))
        # WHEN someone else has changed the same variable
        theirs = copy.deepcopy(STORED)
        theirs["TaskTemplate"]["ContainerSpec"]["Env"] = ["A=9"]
        changes.on.conflict(_conflict(changes.requests[0], theirs))
        # THEN the choices are not truncated, and the page does not claim that there is nothing to send
        await until(pilot, shows(app, "? 1 or 2"))
        text = screen_text(app)
        assert "ORIGINAL " in text
        assert "nothing to send" not in text
        # WHEN theirs is chosen THEN there is nothing left to send
        await pilot.press("1")
        await until(pilot, shows(app, "nothing to send"))


async def test_conflict_outside_the_form_fields_is_merged_silently() -> None:
    # GIVEN an edit of web that was sent
    app, changes = staged()
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, " web "))
        await _select_service(pilot, app, "s-web")
        await pilot.press("E")
        await until(pilot, shows(app, "Only your changes are applied"))
        paste(app, "docker service update --env-add A=2 web")
        await pilot.press("ctrl+s")
        await until(pilot, lambda: bool(changes.requests))
        # WHEN a setting that has no field was changed
        theirs = copy.deepcopy(STORED)
        theirs["Later"] = {"new": True}
        changes.on.conflict(_conflict(changes.requests[0], theirs))
        # THEN the same is sent again, on theirs
        await until(pilot, lambda: len(changes.requests) == 2)
        assert changes.requests[1] == changes.requests[0]
        assert changes.read == theirs


async def test_duplicate_copies_everything_but_the_name() -> None:
    # GIVEN the cursor on web
    app, _ = staged()
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, " web "))
        await _select_service(pilot, app, "s-web")
        # WHEN it is duplicated
        await pilot.press("D")
        await until(pilot, shows(app, "--env A=1"))
        # THEN the cursor is in the name, which is empty
        form = page(app).form
        assert form is not None
        assert form.field is not None
        assert (form.field.name, form.edit.text) == ("name", "")


async def test_a_read_only_session_opens_no_form() -> None:
    # GIVEN a session that changes nothing
    app, _ = staged(readonly=True)
    async with app.run_test(size=(100, 30)) as pilot:
        await until(pilot, shows(app, " web "))
        # WHEN a new service is requested THEN it is refused, with the reason
        await pilot.press("n")
        await until(pilot, shows(app, "read-only"))
        assert app.workspace.location.view == "services"


async def _select_service(pilot: Any, app: DnetApp, id: str) -> None:
    """Moves the cursor to a service."""
    at: Callable[[], bool] = lambda: app.workspace.page.targets == (Key(Kind.SERVICE, id),)  # noqa: E731
    await pilot.press("g")
    for _ in range(10):
        if at():
            return
        await pilot.press("j")
    await until(pilot, at)


def _conflict(request: Request, theirs: dict[str, Any]) -> Outcome:
    target = SpecChange("service", "s-web", "web", 40, theirs, theirs)
    retry = Compiled(request, (ApiCall("POST", "/services/s-web/update?version=40", theirs),), (), (target,))
    return Outcome(request, OutcomeState.CONFLICT, "web was changed by someone else in the meantime.", retry=retry)


async def test_missing_network_is_created_from_the_service_form() -> None:
    # GIVEN a service form
    app, changes = staged()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        await until(pilot, shows(app, "new service"))
        await pilot.press(*"nginx", "tab", *"cache", "tab", "tab", *"back")
        # WHEN what is typed is no network and its entry is taken
        await until(pilot, shows(app, "+ create “back”"))
        await pilot.press("up", "tab")
        # THEN the form of networks is open, with that name and the driver that services need
        await until(pilot, shows(app, "docker network create --driver overlay back"))
        # WHEN it is left THEN nothing of the service is lost, and the same entry is offered
        await pilot.press("escape")
        await until(pilot, shows(app, "docker service create --name cache --network back nginx"))
        await until(pilot, shows(app, "+ create “back”"))
        assert app.workspace.create_and_return is None
        # WHEN it is taken again, and created under another name
        await pilot.press("tab")
        await until(pilot, shows(app, "docker network create --driver overlay back"))
        form = page(app).form
        assert form is not None
        form.go("NETWORK", -1)
        await pilot.press("end", *"end", "ctrl+s")
        await until(pilot, lambda: bool(changes.requests))
        assert render(changes.requests[-1]) == "docker network create --driver overlay backend"
        changes.on.done(Outcome(changes.requests[-1], OutcomeState.DONE, "Done.", responses=({"Id": "n-new"},)))
        # THEN the service form is back, with the new network filled in
        await until(pilot, shows(app, "docker service create --name cache --network backend nginx"))
        assert app.workspace.location.argument == "service-create"
        form = page(app).form
        assert form is not None
        assert form.field is not None
        assert form.field.name == "network"
        # AND esc returns to the list
        await pilot.press("escape")
        await until(pilot, lambda: app.workspace.location.view == "services")


async def test_network_draft_survives_creating_another_network() -> None:
    # GIVEN the draft of a network, and a service that wants another one
    app, changes = staged()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, " web "))
        app.workspace.go(form_location("network-create"))
        await until(pilot, shows(app, "new network"))
        await pilot.press(*"older", "escape")
        await until(pilot, shows(app, "━━ [Services]"))
        await pilot.press("n")
        await until(pilot, shows(app, "new service"))
        await pilot.press(*"nginx", "tab", "tab", "tab", *"back", "up", "tab")
        await until(pilot, shows(app, "docker network create --driver overlay back"))
        # WHEN that one is created
        await pilot.press("ctrl+s")
        await until(pilot, lambda: bool(changes.requests))
        changes.on.done(Outcome(changes.requests[-1], OutcomeState.DONE, "Done.", responses=({"Id": "n-new"},)))
        await until(pilot, shows(app, "docker service create --network back nginx"))
        # THEN the draft is as it was
        app.workspace.go(form_location("network-create"))
        await until(pilot, shows(app, "docker network create --driver overlay older"))


async def test_missing_network_is_created_from_the_command_line() -> None:
    # GIVEN a line whose network is not there
    app, changes = staged()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, " web "))
        app.workspace.edit_command("service create --network back")
        await until(pilot, shows(app, "+ create “back”"))
        # WHEN its entry is taken and the form is left THEN the line is there as it was
        await pilot.press("tab")
        await until(pilot, shows(app, "docker network create --driver overlay back"))
        await pilot.press("escape")
        await until(pilot, lambda: app.workspace.command.text == "service create --network back")
        assert app.workspace.location.view == "services"
        # WHEN it is created THEN typing continues after its name
        await pilot.press("tab")
        await until(pilot, shows(app, "docker network create --driver overlay back"))
        await pilot.press("ctrl+s")
        await until(pilot, lambda: bool(changes.requests))
        changes.on.done(Outcome(changes.requests[-1], OutcomeState.DONE, "Done.", responses=({"Id": "n-new"},)))
        await until(pilot, lambda: app.workspace.command.is_open)
        await pilot.press(*"nginx")
        assert app.workspace.command.text == "service create --network back nginx"
        assert app.workspace.location.view == "services"


async def half_fill(app: DnetApp, pilot: Any) -> None:
    await until(pilot, shows(app, " web "))
    await pilot.press("n")
    await until(pilot, shows(app, "new service"))
    paste(app, "docker service create --name shop -e DB_PASSWORD=hunter2 -e TZ=UTC --replicas 3 nginx")
    await pilot.press("end")
    await until(pilot, shows(app, "shop"))


async def test_a_draft_outlives_the_program_without_its_secrets(tmp_path: Path) -> None:
    # GIVEN a form that is half filled when the terminal is lost
    app, _ = staged(journal=tmp_path / "journal.jsonl")
    async with app.run_test(size=(120, 40)) as pilot:
        await half_fill(app, pilot)
    # THEN no file has the secret, and others may not read them
    (draft_file,) = (tmp_path / "drafts").iterdir()
    assert b"hunter2" not in draft_file.read_bytes()
    assert draft_file.stat().st_mode & 0o777 == 0o600
    # WHEN the program is started again, and the form opened
    app, changes = staged(journal=tmp_path / "journal.jsonl")
    async with app.run_test(size=(120, 40)) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        # THEN all is there but the secret, and that is reported at its field
        await until(pilot, shows(app, "Sensitive values are not"))
        assert all(part in screen_text(app) for part in ("saved: replace", "*** with the value"))
        current = page(app).form
        assert current is not None
        assert current.values["name"] == ("shop",)
        assert current.values["replicas"] == ("3",)
        assert current.values["env"] == ("DB_PASSWORD=***", "TZ=UTC")
        # AND nothing is sent before it is filled in
        await pilot.press("ctrl+s", "ctrl+s")
        assert not changes.requests
        current.set("env", ("DB_PASSWORD=hunter3", "TZ=UTC"))
        # WHEN it is sent and done
        await pilot.press("ctrl+s")
        changes.on.done(Outcome(changes.requests[0], OutcomeState.DONE, "Created."))
        await until(pilot, lambda: page(app).form is None)
    # THEN the draft is gone
    assert list((tmp_path / "drafts").iterdir()) == []


async def test_edit_draft_is_applied_on_top_of_the_current_spec(tmp_path: Path) -> None:
    # GIVEN an edit of web with another image, left by a lost terminal
    app, _ = staged(journal=tmp_path / "journal.jsonl")
    async with app.run_test(size=(120, 40)) as pilot:
        await until(pilot, shows(app, " web "))
        app.workspace.go(form_location("service-edit", Key(Kind.SERVICE, "s-web")))
        await until(pilot, lambda: page(app).form is not None and page(app).form.fetched.original is not None)
        page(app).form.set("IMAGE", ("shop/web:2",))
        await pilot.press("end")
    # WHEN someone scaled it meanwhile, and the edit is opened in another run
    app, _ = staged(journal=tmp_path / "journal.jsonl")
    cluster_of(app).engine = cast(Any, Engine({**STORED, "Mode": {"Replicated": {"Replicas": 7}}}))
    async with app.run_test(size=(120, 40)) as pilot:
        await until(pilot, shows(app, " web "))
        app.workspace.go(form_location("service-edit", Key(Kind.SERVICE, "s-web")))
        await until(pilot, lambda: page(app).form is not None and page(app).form.touched)
        # THEN the form has the draft's image and the current replica count
        values = page(app).form.values
        assert (values["IMAGE"], values["replicas"]) == (("shop/web:2",), ("7",))


async def test_quit_prompts_if_a_form_is_half_filled(tmp_path: Path) -> None:
    # GIVEN a half-filled form
    app, _ = staged(journal=tmp_path / "journal.jsonl")
    async with app.run_test(size=(120, 40)) as pilot:
        await half_fill(app, pilot)
        # WHEN quit is pressed, THEN a prompt says what happens to the form
        await pilot.press("ctrl+q")
        await until(pilot, shows(app, "kept as a draft, without its secrets"))
        assert app.is_running
        # WHEN it is confirmed, THEN the program ends
        await pilot.press("y")
        await until(pilot, lambda: not app.is_running)


@pytest.mark.parametrize("size", [(80, 24), (120, 48), (140, 48)])
async def test_inputs_stay_wide_and_a_long_command_takes_the_free_rows(size: tuple[int, int]) -> None:
    app, _ = staged()
    labels = [f"--label com.example.platform-engineering.cost-center-{n}=storefront-emea" for n in range(6)]
    async with app.run_test(size=size) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        await until(pilot, shows(app, "new service"))
        paste(app, f"docker service create {' '.join(labels)} nginx")
        await pilot.press("f4")
        await until(pilot, lambda: all(label in screen_text(app) for label in labels))
        assert page(app).fields.size.width >= 80

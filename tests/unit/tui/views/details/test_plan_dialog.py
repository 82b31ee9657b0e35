"""The plan dialog, and the typed confirmation for destructive changes."""

from __future__ import annotations

from typing import Any, cast

import pytest

from backends.change.outline import outline
from backends.change.plan import Plan
from backends.change.run.bound import Prepared
from backends.change.run.journal import new_entry
from backends.model import Key, Snapshot
from tests.unit.backends.change.planned import planned
from tests.unit.backends.change.world import managers, world
from tui.screens.change.plan_dialog import PlanDialog
from tui.screens.change.waiting import status_row
from tui.text.fit import line_width
from tui.text.span import plain
from tui.views.details.plan import detail_rows, request_rows
from tui.views.render import RenderContext


def plan_rows(plan: Plan, cells: int):
    return detail_rows(plan, outline(plan, world(), full=True), cells)


class Screen:
    """The part of the screen that the dialog uses."""

    def __init__(self) -> None:
        self.hints: list[str] = []
        self.copied: list[str] = []
        self.changed: list[str] = []

    def close_dialog(self, dialog: object) -> None: ...

    def hint(self, text: str) -> None:
        self.hints.append(text)

    def copy(self, text: str, what: str, *, command: bool) -> None:
        self.copied.append(text)

    def change(self, line: str, *, targets: tuple[Key, ...]) -> None:
        self.changed.append(line)


def plan_dialog(
    line: str, done: list[str], *, production: bool, snapshot: Snapshot | None = None, screen: Screen | None = None
) -> PlanDialog:
    plan = planned(line, snapshot)
    prepared = Prepared(plan, snapshot or world(), new_entry(plan.request, "c", 0.0))
    shown = cast(Any, screen or Screen())
    return PlanDialog(shown, prepared, production, lambda yes: done.append("go" if yes else "no"))


def test_cancel_is_first_and_second_button_confirms() -> None:
    # GIVEN the plan THEN Cancel has the focus
    done: list[str] = []
    dialog = plan_dialog("service rm web", done, production=False)
    assert dialog.fields == 0
    assert [button.act for button in dialog.buttons()] == ["cancel", "go"]
    # WHEN the other one is pressed THEN it is done
    dialog.on_button("go")
    assert done == ["go"]


def test_production_requires_typing_the_name() -> None:
    # WHEN the button is pressed before THEN nothing is done
    done: list[str] = []
    dialog = plan_dialog("service rm web", done, production=True)
    dialog.on_button(dialog.buttons()[1].act)
    assert done == []
    # WHEN the name is pasted THEN it does not count; typed, it does
    dialog.paste("web")
    assert dialog.buttons()[1].act == "closed"
    for letter in "we":
        dialog.press(letter, letter)
    dialog.press("enter", None)
    assert done == []
    dialog.press("b", "b")
    assert "✓" in "".join(plain(row) for row in dialog.foot(RenderContext(world(), 0.0), 80))
    # and enter does it then
    dialog.press("enter", None)
    assert done == ["go"]


def test_drain_needs_no_typed_confirmation_in_production() -> None:
    # THEN a plan that destroys nothing can be confirmed at once
    dialog = plan_dialog("node update --availability drain w2", [], production=True)
    assert dialog.fields == 0


def test_quorum_loss_always_requires_typed_confirmation() -> None:
    # GIVEN a demotion that leaves no manager, or no majority
    for line, snapshot in (("node demote mgr", world()), ("node demote m2", managers(True, True, False))):
        dialog = plan_dialog(line, [], production=False, snapshot=snapshot)
        # THEN it is refused unless overridden
        assert dialog.note() == "needs typed confirmation"
        assert dialog.fields == 1
        assert dialog.buttons()[1].act == "closed"


def test_a_drain_can_become_a_pause() -> None:
    # WHEN p is pressed in the plan of a drain
    screen, done = Screen(), list[str]()
    dialog = plan_dialog("node update --availability drain w1", done, production=False, screen=screen)
    dialog.press("p", "p")
    # THEN the drain is cancelled, and a pause is planned
    assert done == ["no"]
    assert screen.changed == ["docker node update --availability pause w1"]


def test_copied_command_includes_secret_only_with_ctrl_y() -> None:
    # GIVEN a line with a secret, which is not shown
    screen = Screen()
    dialog = plan_dialog("service update --env-add KEY=hush --image x:2 web", [], production=False, screen=screen)
    shown = "\n".join(plain(row) for row in dialog.body(RenderContext(world(), 0.0), 98))
    assert "hush" not in shown
    # WHEN it is copied THEN only ^y brings the secret
    dialog.press("c", "c")
    dialog.press("ctrl+y", None)
    assert screen.copied == [
        f"docker service update --image x:2 --env-add {pair} web" for pair in ("'KEY=***'", "KEY=hush")
    ]


PLANS = {
    "drain": "node update --availability drain w1",
    "update": "service update --env-add A=7 --image shop/web:2 --network-add lonely --label-add a=b web",
    "create": "service create --name new --network app -p 81:80 --constraint node.role==nobody shop/x:1",
    "demote": "node demote mgr",
    "prune": "network prune",
    "remove": "service rm web db",
}


@pytest.mark.parametrize("cells", [40, 74, 98, 140])
@pytest.mark.parametrize("name", PLANS)
def test_every_plan_fits(name: str, cells: int) -> None:
    # WHEN a plan is shown at a width
    plan: Plan = planned(PLANS[name])
    rows = [*plan_rows(plan, cells), *request_rows(plan.steps, cells)[:4]]
    # THEN no row of it is wider
    assert max(line_width(row) for row in rows) <= cells
    text = "\n".join(plain(row) for row in rows)
    assert text.startswith("command  ")


def test_plan_shows_changes_and_their_effects() -> None:
    # THEN each changed value is shown, those that restart tasks first
    text = "\n".join(plain(row) for row in plan_rows(planned(PLANS["update"]), 98))
    text = " ".join(text.split())
    assert text.index("env A 1 7") < text.index("label a ") < text.index("Restarts the 2 tasks of web")
    # and a drain shows the downtime, the data left behind, and the capacity
    text = "\n".join(plain(row) for row in plan_rows(planned(PLANS["drain"]), 98))
    for part in (
        "downtime",
        "~ 10 s",
        "data stays behind",
        "1 of 2 stay up",
        "stopped",
        "addresses",
    ):
        assert part in text


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ("--constraint-rm node.labels.zone==east", "constraint node.labels.zone==east removed"),
        ("--constraint-add node.labels.zone==west", "constraint none node.labels.zone==west"),
        ("--env-rm A", "env A 1 removed"),
        ("--env-add A=", "env A 1 empty"),
    ],
)
def test_added_and_removed_values_take_one_row(flags, expected):
    template = {
        "ContainerSpec": {"Image": "a", "Env": ["A=1"]},
        "Placement": {"Constraints": ["node.labels.zone==east"]},
    }
    plan = planned(f"service update {flags} web", service={"Name": "web", "TaskTemplate": template})
    assert any(" ".join(plain(row).split()).startswith(expected) for row in plan_rows(plan, 72))


def test_plan_lists_every_changed_value():
    plan = planned(f"service update {' '.join(f'--env-add V{n}=x' for n in range(20))} web")
    assert sum("env V" in plain(row) and plain(row).split()[-2:] == ["none", "x"] for row in plan_rows(plan, 72)) == 20


def test_plan_shows_errors_and_notes() -> None:
    # THEN a dry run of what would be refused says so
    plan = planned("service create --name web --mount source=data,target=/d -p 8080:80 nginx")
    text = "\n".join(plain(row) for row in plan_rows(plan, 98))
    assert "✗ service web already exists; use another name, or docker service update." in text
    assert "✗ 8080 is published by" in text
    assert "Each node has its own volume data" in text


def test_secrets_are_redacted_in_requests() -> None:
    # THEN
    plan = planned("service create --name new -e API_TOKEN=hush nginx")
    text = "\n".join(plain(row) for row in request_rows(plan.steps, 98))
    assert "API_TOKEN=***" in text
    assert "hush" not in text


def test_status_row_starts_with_the_change_title() -> None:
    # GIVEN a status message that does not name its service
    row = status_row("All 3 running; watching for 5 s.", "Scale web", "web", 80, rollout=True)
    # THEN the title and a pointer to the rollouts are added
    assert row == "Scale web: All 3 running; watching for 5 s; see :rollouts"
    # WHEN there is no room for all THEN what is changed stays
    name = "shop_frontend_of_the_winter_campaign"
    row = status_row("All 3 running; watching for 5 s.", f"Scale {name}", name, 80, rollout=True)
    assert row == f"Scale {name}: All 3 running; watching for 5 s."
    # and a message that names the service gets no title
    text = "web is updating: 0 of 3 running"
    assert status_row(text, "Update web", "web", 80, rollout=False) == text

"""Service forms on a real swarm at 80x24: create, edit with a concurrent change, duplicate."""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.lab.lab import Lab
from tests.lab.program import dnet_tui
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab


@pytest.fixture
def app(lab: Lab, tmp_path: Path) -> Iterator[Tmux]:
    """dnet-tui in the manager's own namespaces, with the services shown."""
    if shutil.which("tmux") is None:
        pytest.fail("tmux is not installed; run tests/lab/packages.sh")
    command = dnet_tui(lab.manager, "-v", "services", XDG_STATE_HOME=tmp_path)
    with Tmux(command, env={"COLORTERM": "", "TERM": "xterm-256color"}) as tmux:
        tmux.until(lambda screen: bool(re.search(r"\bweb\b.*3/3", screen)), "web 3/3")
        yield tmux


@pytest.fixture
def formed(lab: Lab) -> Iterator[str]:
    """The name of a service that is removed after the test."""
    yield "formed"
    known = lab.manager.docker("service", "ls", "--format", "{{.Name}}").split()
    for name in ("formed", "formed2"):
        if name in known:
            lab.manager.docker("service", "rm", name)


def spec(lab: Lab, name: str) -> dict[str, Any]:
    """The service's spec as it is stored."""
    stored: dict[str, Any] = json.loads(lab.manager.docker("service", "inspect", name))[0]["Spec"]
    return stored


def test_create_edit_with_conflict_and_duplicate_a_service(app: Tmux, lab: Lab, formed: str) -> None:
    # WHEN a service is created in the form
    app.keys("n")
    app.wait("new service › Essentials")
    app.type("lab/box:1")
    app.keys("Tab")
    app.type("web")
    # THEN a name that is in use is flagged while typing
    app.wait("already exists")
    app.keys("C-u")
    app.type(formed)
    app.wait("✓ free")
    app.keys("C-s")
    # THEN it is in the list, under the cursor
    app.until(lambda screen: bool(re.search(rf"^▌ {formed}\b", screen, re.M)), f"the cursor on {formed}")
    app.wait("could not be accessed")
    app.keys("Escape")
    app.gone("could not be accessed")

    # WHEN it is edited, and another client changes the same variable meanwhile
    app.keys("E")
    app.wait("formed › edit › Essentials")
    app.wait("^f go to a section or field")
    for _ in range(5):
        app.keys("Tab")
    app.type("COLOUR=red")
    app.wait("--env-add COLOUR=red")
    lab.manager.docker("service", "update", "-d", "--env-add", "COLOUR=blue", "--label-add", "by=other", formed)
    app.keys("C-s")
    # THEN the conflict is shown, and the other change is not overwritten
    app.wait("was changed while you were editing")
    assert spec(lab, formed)["TaskTemplate"]["ContainerSpec"]["Env"] == ["COLOUR=blue"]
    # WHEN ours is chosen and confirmed
    app.answer("2", "C-s")
    app.wait("Update formed?")
    app.answer("y")
    # THEN our value is applied, and the other client's unrelated change is kept
    app.until(lambda screen: bool(re.search(rf"^▌ {formed}\b", screen, re.M)), f"the cursor on {formed}")
    now = spec(lab, formed)
    assert now["TaskTemplate"]["ContainerSpec"]["Env"] == ["COLOUR=red"]
    assert now["Labels"] == {"by": "other"}

    # WHEN it is copied
    app.keys("D")
    app.wait("duplicate › Essentials")
    app.wait("Environment    COLOUR=red")
    app.type("formed2")
    app.wait("--name formed2")
    app.wait("--env COLOUR=red")
    app.keys("C-s")
    # THEN the copy has the settings of the original
    app.until(lambda screen: bool(re.search(r"^▌ formed2\b", screen, re.M)), "the cursor on formed2")
    assert spec(lab, "formed2")["TaskTemplate"]["ContainerSpec"]["Env"] == ["COLOUR=red"]


def test_change_a_variable_from_the_menu_within_a_scope(app: Tmux, lab: Lab, formed: str) -> None:
    # GIVEN a service in the stack shop
    options = ("--label=com.docker.stack.namespace=shop", "--env=COLOUR=blue", "--env=SIZE=1", "--stop-grace-period=0s")
    create = ("service", "create", "-q", "--no-resolve-image", "--update-monitor=1s", "--constraint=node.role==manager")
    lab.manager.docker(*create, "--name", formed, *options, "lab/box:1")
    # WHEN that stack becomes the scope THEN other services are hidden
    app.keys("#")
    app.wait("Limit all views to one stack")
    app.type("shop")
    app.wait("> shop")
    app.answer("Enter")
    app.wait("# stack: shop")
    app.until(lambda _: formed in app.listed() and "agent" not in app.listed(), "only the services of shop")
    # WHEN a variable is changed from the menu THEN the other one is kept
    app.select(formed)
    app.keys("C-p")
    app.wait("Actions for service formed")
    app.type("env")
    app.wait("▌ environment")
    app.keys("Enter")
    app.wait("COLOUR=blue")
    app.keys("1")
    app.type("red")
    app.wait("--env-add COLOUR=red")
    app.keys("Enter")
    app.wait("Update formed?")
    app.answer("y")
    app.wait("formed updated in")
    assert sorted(spec(lab, formed)["TaskTemplate"]["ContainerSpec"]["Env"]) == ["COLOUR=red", "SIZE=1"]
    # AND the update is one line in Events, which expands to the engine's events
    app.keys("9", "/")
    app.wait("enter apply")
    app.type("formed updated")
    app.wait("/formed updated")
    app.keys("Enter")
    app.until(lambda _: bool(re.search(r"▌.*formed .*was updated", app.listed())), "the folded update")
    assert "formed.1" not in app.listed()
    app.keys("z")
    app.until(lambda _: bool(re.search(r"formed\.1.* start", app.listed())), "the start of the new container")

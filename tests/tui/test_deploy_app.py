"""Deploying a Compose project in the app: the form, the plan, errors in files and rollbacks."""

import os
import shutil

import pytest
from textual import events

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FilePosition, FlagError
from backends.change.compose.program import compose_program
from backends.change.stack.revisions import Revision, RevisionData
from tests.lab.engines import compose_programs
from tests.tui.stage import screen_text
from tests.tui.test_changing_app import stage
from tui.screens.change import file_error
from tui.screens.change.stacks import _recorded_options

FILE = """name: neu
services:
  web:
    image: nginx:${TAG}
    container_name: web
    mem_limit: 64m
    environment: {DB_PASSWORD: "${DB_PASSWORD}"}
    deploy: {update_config: {monitor: 10ms}}
"""


@pytest.fixture
def project(tmp_path, monkeypatch):
    folders = [str(path.parent) for path in compose_programs().values()]
    monkeypatch.setenv("PATH", os.pathsep.join([os.environ["PATH"], *reversed(folders)]))
    try:
        compose_program(CommandEnvironment())
    except BadCommand:
        pytest.skip("needs Docker Compose")
    if shutil.which("docker") is None:
        pytest.skip("needs the docker CLI")
    monkeypatch.chdir(tmp_path)
    (tmp_path / ".env").write_text("TAG=1\nDB_PASSWORD=hunter2xyz\n")
    (tmp_path / "compose.yaml").write_text(FILE)
    return tmp_path


async def confirm(s):
    await s.see("details and command")
    await s.pilot.press("tab", "enter")


async def test_a_project_is_fixed_deployed_repeated_and_undone(project, monkeypatch):
    edited = []

    async def edit_file(ui, path, line):
        edited.append((path.name, line))
        path.write_text(FILE)

    monkeypatch.setattr(file_error, "edit_file", edit_file)
    (project / "compose.yaml").write_text(FILE.replace("mem_limit", "mem_limt"))
    async with stage("stacks", journal=project / "state" / "journal.jsonl") as s:
        # WHEN the form is sent as it opens, THEN the error is shown at its line
        await s.pilot.press("n")
        await s.see("dnet-tui deploy --compose-file compose.yaml")
        await s.pilot.press("ctrl+s")
        await s.see("did you mean mem_limit?")
        # WHEN it is fixed in the editor, THEN the plan follows, with notes and variables
        await s.pilot.press("e")
        await s.see("in details  1 Compose key without effect, 1 key translated for Swarm, 2 variables")
        assert edited == [("compose.yaml", 6)]
        await s.pilot.press("d", "end")
        await s.see(".env, line 2")
        assert "5  web: container_name" in screen_text(s.app)
        assert "hunter2xyz" not in screen_text(s.app)
        await s.pilot.press("d")
        await confirm(s)
        await s.see("neu deployed in ")
        assert s.app.workspace.location.view == "stacks"
        # WHEN it is repeated without a change, THEN the notes are still shown
        await s.pilot.press("E")
        await s.see("y check service health")
        await s.pilot.press("escape")
        # WHEN another tag is deployed and undone in the journal, THEN the first one is back
        (project / ".env").write_text("TAG=2\nDB_PASSWORD=hunter2xyz\n")
        await s.line("deploy -d")
        await confirm(s)
        await s.see("(revision 2)")
        await s.line("journal")
        await s.see("dnet-tui deploy")
        await s.pilot.press("u")
        await s.see("Roll back neu to revision 1")
        await confirm(s)
        await s.until(lambda: "nginx:1" in s.spec("neu_web")["TaskTemplate"]["ContainerSpec"]["Image"], "the rollback")


async def test_what_docker_refuses_is_planned_with_one_key(project):
    async with stage("stacks", readonly=True) as s:
        await s.line("plan docker stack deploy -c compose.yaml neu")
        await s.see("d use dnet-tui deploy")
        await s.pilot.press("d")
        await s.see("Dry run: Deploy neu")


async def test_the_form_the_help_and_several_errors(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    async with stage("stacks") as s:
        # GIVEN a stack with no record, THEN its name is filled in
        await s.pilot.press("E")
        await s.see("exists: ")
        await s.pilot.press("x")
        await s.see("x does not exist")
        # AND pasted Compose text becomes the file
        s.app.main.on_paste(events.Paste("services:\r  web:\r    image: nginx:1\r"))
        await s.see("pasted-")
        await s.pilot.press("escape")
        await s.line("deploy --help")
        await s.see("--rollback-on-failure")
        await s.pilot.press("escape")
        errors = [FlagError(f"Wrong {n}", file=FilePosition("/a.yml", n, text=("a:", "b:"))) for n in (1, 2)]
        s.app.workspace.open_dialog(file_error.FileErrorDialog(s.app.workspace, errors, lambda _: None))
        await s.see("2 errors")
        assert all(text in screen_text(s.app) for text in ("Wrong 1", "Wrong 2", "2  a.yml, line 2"))


def test_the_form_takes_the_newest_deploy_and_expands_nothing():
    commands = ("docker stack deploy -q -c a.yml,b.yml s", "dnet-tui deploy -c $HOME s", "dnet-tui rollback s 1", "'")
    revisions = [Revision("", "", n, "", None, RevisionData(command=text)) for n, text in enumerate(commands, 1)]
    number, options = _recorded_options(revisions)
    assert (number, options.values("compose-file")) == (2, ("$HOME",))
    assert dict(_recorded_options(revisions[:1])[1].items) == {"compose-file": ("a.yml", "b.yml")}

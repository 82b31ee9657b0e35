"""The stack commands for scripts: their arguments, what they report, and ``revisions``."""

from __future__ import annotations

import json
import subprocess
import sys
from dataclasses import replace
from types import SimpleNamespace

import pytest

from backends.change.cli.flag_error import FilePosition
from backends.change.deploy.requests import ComposeDeploy
from backends.change.plan import Plan
from backends.change.stack.revisions import Revision, RevisionData, StackState
from backends.change.stack_change import FileNote, Variable
from backends.util.errors import BackendError
from tests.in_process import run_in_process
from tests.unit.tui.headless.test_arguments import parse
from tui.config.options import UsageError
from tui.headless import plain, revisions
from tui.headless.plan import file_report, plan_rows


def test_c_is_a_file_after_deploy_and_a_context_elsewhere():
    options, args = parse("-c", "prod", "deploy", "-c", "a.yaml", "shop", "-c-", "-dy", "--prune=false")
    assert (options.context, args.positionals, args.yes) == ("prod", ("shop",), True)
    assert args.stack_flags == ("--compose-file=a.yaml", "--compose-file=-", "--detach", "--prune=false")
    assert parse("stop", "-c", "prod", "shop")[0].context == "prod"


def test_other_commands_do_not_import_the_verbs():
    code = (
        "import sys; from tui.app import cli; cli.main(['ps', '--json', '-h']); print('backends.change' in sys.modules)"
    )
    assert subprocess.run([sys.executable, "-c", code], capture_output=True, text=True).stdout.endswith("False\n")


def _demo(*words):
    return run_in_process("--demo", *words)


@pytest.mark.parametrize(
    ("words", "code", "text"),
    [
        (["--readonly", "stop", "shop"], 1, "read-only"),
        (["stop", "shop"], 2, "use --yes, or --plan"),
        (["rollback", "shop", "99"], 2, "shop has no revision"),
        (["restart"], 2, "needs the name of a stack"),
    ],
)
def test_errors_are_also_printed_as_json(words, code, text):
    done = _demo(*words, "--json")
    result = json.loads(done.stdout)
    assert (done.returncode, result["outcome"], result["revision"]) == (code, "error", None)
    assert text in result["text"]
    assert text in done.stderr


def test_a_read_only_session_can_plan():
    done = _demo("--readonly", "stop", "--plan", "--json", "shop")
    assert done.returncode == 0
    assert any(request["method"] == "POST" for request in json.loads(done.stdout))


def test_notes_and_variables_are_reported_and_values_only_in_the_plan():
    note = FileNote("web: build", "has no effect", FilePosition("/app/compose.yaml", 4))
    variable = Variable("TAG", "1.27", ".env, line 1")
    plan = Plan("Deploy", (), file_notes=(note,), variables=(variable,), request=ComposeDeploy(), command="")
    assert file_report(plan) == ["compose.yaml, line 4: web: build has no effect", "variables: TAG (.env, line 1)"]
    assert plan_rows(plan)[1:3] == [f"  no effect  {note.text}", "  variable   TAG=1.27  (.env, line 1)"]


def _spec(image, *env):
    return {"Name": "shop_web", "TaskTemplate": {"ContainerSpec": {"Image": image, "Env": list(env)}}}


def _revision(number, image, **texts):
    data = RevisionData(**{"user": "ana@mgr", "action": "deploy", **texts}, services={"shop_web": _spec(image)})
    return Revision(f"id{number}", "", number, "deployed", None, data)


KEPT = (_revision(1, "web:1"), _revision(2, "web:2"))
RUNNING = {"shop_web": {"Spec": _spec("web:2", "API_TOKEN=hunter22")}}


@pytest.fixture
def run(monkeypatch, capsys):
    async def run(*words, kept=KEPT, services=RUNNING):
        async def read(*_):
            return StackState("shop", kept, services, ())

        monkeypatch.setattr(revisions, "settle", read)
        monkeypatch.setattr(revisions, "read_stack", read)
        connection = SimpleNamespace(cluster=SimpleNamespace(engine=None), style=plain.Style())
        return await revisions.run(connection, parse("revisions", "shop", *words)[1]), *capsys.readouterr()

    return run


async def test_the_list_marks_the_current_revision_and_shows_drift(run):
    code, out, _ = await run()
    rows = [" ".join(row.split()) for row in out.splitlines()]
    assert code == 0
    assert rows[1:3] == [
        "1 - deployed - ana@mgr deploy: created web",
        "2 * deployed - ana@mgr deploy: changed web (image)",
    ]
    assert rows[-1] == "env API_TOKEN is added: ***"
    first, second = map(json.loads, (await run("--json"))[1].splitlines())
    assert (first["drift"], second["current"], second["drift"][0]["service"]) == (None, True, "shop_web")


@pytest.mark.parametrize(("numbers", "settings"), [(["1"], {"image", "env API_TOKEN"}), (["1", "2"], {"image"})])
async def test_one_number_compares_with_the_running_services(run, numbers, settings):
    assert {value["setting"] for value in json.loads((await run(*numbers, "--json"))[1])["values"]} == settings


async def test_texts_of_a_revision_stay_text(run):
    _, out, _ = await run(kept=(_revision(1, "web:\x1b[2J", user="a b\x1b[2J", action="x\ny"),), services={})
    assert "\x1b" not in out
    assert out.splitlines()[1].endswith("created web")


async def test_missing_and_unreadable_revisions(run):
    code, out, err = await run(kept=())
    assert (code, out, "has no revisions" in err) == (0, "", True)
    with pytest.raises(UsageError, match="Nothing found in stack"):
        await run(kept=(), services={})
    with pytest.raises(UsageError, match="no revision 7; choose from 1 and 2"):
        await run("7")
    damaged = (replace(KEPT[0], data=RevisionData(), problem="its data is damaged"), KEPT[1])
    code, out, err = await run(kept=damaged)
    assert (code, out.splitlines()[2].endswith(" deploy"), "Revision 1 of shop" in err) == (3, True, True)
    with pytest.raises(BackendError, match="damaged"):
        await run("1", kept=damaged)


@pytest.mark.parametrize(
    ("words", "code", "text"),
    [
        (["drain", "--yes", "worker-1"], 2, "--local-data"),
        (["--readonly", "maintain", "--yes", "--local-data=wait", "worker-1"], 1, "read-only"),
    ],
)
def test_a_script_cannot_empty_a_node_carelessly(words, code, text):
    done = _demo(*words, "--json")
    assert (done.returncode, text in json.loads(done.stdout)["text"]) == (code, True)

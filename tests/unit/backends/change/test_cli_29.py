"""Every flag of docker CLI 29 is accepted, and the new flags work."""

from __future__ import annotations

import json
import re
import subprocess
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from backends.change.line import parse_line
from backends.change.plan import Plan, plan
from backends.change.request import render
from backends.change.run.outcome import OutcomeState
from backends.change.run.send import send
from backends.change.steps import Compiled
from backends.change.verbs import AnyVerb
from backends.model.spec import nested
from backends.util.errors import ApiError
from tests.lab.engines import cli_29
from tests.unit.backends.change.lines import VERBS
from tests.unit.backends.change.planned import request_of
from tests.unit.backends.change.scripted import NoWait, Scripted, compiled_line
from tests.unit.backends.change.support import DATA, StandIn, command_environment, compiled
from tests.unit.backends.change.world import world
from tests.unit.backends.model.test_engine_29 import recorded

#: For each verb, the flags in ``docker VERB --help`` of CLI 29.5.2: ``-e --env=`` takes a value, ``--init`` does not.
HELP: dict[str, list[str]] = json.loads((DATA / "cli-29-flags.json").read_text())


def flags_in_help(cli: Path, verb: AnyVerb, folder: Path) -> list[str]:
    # Without an engine the CLI hides no flag.
    environment = {"DOCKER_HOST": f"unix://{folder}/none.sock", "HOME": str(folder)}
    text = subprocess.check_output([cli, *verb.words, "--help"], env=environment, text=True, stderr=subprocess.DEVNULL)
    flags = re.findall(r"^  (?:(-\w), |    )(--[\w-]+)( \S)?", text, re.MULTILINE)
    return [f"{short} {name}{'=' if value else ''}".strip() for short, name, value in flags if name != "--help"]


@pytest.mark.parametrize("verb", VERBS, ids=lambda verb: verb.name)
def test_every_flag_in_the_help_is_accepted(verb: AnyVerb) -> None:
    flags = (*verb.table.values(), *verb.table.ignored.values())
    ours = {f"{'-' + f.short if f.short else ''} --{f.name}{'' if f.is_bool else '='}".strip() for f in flags}
    assert set(HELP[verb.name]) <= ours


def test_recorded_help_matches_the_cli(tmp_path: Path) -> None:
    cli = cli_29()
    if cli is None:
        pytest.skip("the docker CLI 29 has not been fetched (tests/lab/packages.sh)")
    assert {verb.name: flags_in_help(cli, verb, tmp_path) for verb in VERBS} == HELP


@pytest.mark.parametrize(
    ("line", "same"),
    [
        ("run -a stdout --sig-proxy=false --detach-keys ctrl-a --kernel-memory 1g web", "run web"),
        ("start -ai --detach-keys ctrl-a web", "start web"),
        ("pull --disable-content-trust web", "pull web"),
    ],
)
def test_ignored_flags_are_dropped_from_the_command(line: str, same: str) -> None:
    assert render(request_of(line)) == render(request_of(same))


def test_the_value_of_an_ignored_flag_is_checked() -> None:
    errors = parse_line("docker run -a screen web")
    assert isinstance(errors, tuple)
    assert "valid streams are" in errors[0].message


async def test_an_update_sets_swap_and_keeps_it_otherwise() -> None:
    spec = json.loads(recorded("service-memory-swap"))["Spec"]
    before = spec["TaskTemplate"]["Resources"]
    assert before["SwapBytes"] > 0
    for flags, changed in (
        ("--env-add A=1", {}),
        ("--memory-swap -1", {"SwapBytes": -1}),
        ("--memory-swap 0 --memory-swappiness 0", {"SwapBytes": 0, "MemorySwappiness": 0}),
    ):
        change = await compiled_line(f"service update {flags} web", StandIn(api_version="1.55", service=spec))
        assert nested(change.writes[0].body, "TaskTemplate", "Resources") == {"Reservations": {}} | before | changed


@pytest.mark.parametrize(
    ("line", "api", "message"),
    [
        ("service create --memory-swap 1g nginx", "1.55", "no memory-limit was set"),
        ("service create --memory-swappiness 101 nginx", "1.55", "out of range"),
        ("service create --mount type=bind,src=/a,dst=/a,bind-create-src nginx", "1.55", "ignore bind-create-src"),
        ("run --mount type=bind,src=/a,dst=/a,bind-create-src nginx", "1.41", "requires API version 1.42"),
        ("run --mount type=image,src=tools,dst=/a nginx", "1.47", "requires API version 1.48"),
        ("run --mount src=v,dst=/a,volume-subpath=x nginx", "1.41", "requires API version 1.45"),
        ("run --use-api-socket nginx", "1.55", "full control"),
        ("run --cpu-count 2 nginx", "1.55", "running on windows"),
    ],
)
async def test_flags_the_engine_rejects_or_drops_are_reported(line: str, api: str, message: str) -> None:
    engine = world().engine
    assert engine is not None
    snapshot = world(engine=msgspec.structs.replace(engine, os_type="linux"))
    result = await plan(request_of(line), snapshot, StandIn(api_version=api), env=command_environment({}, api))
    assert isinstance(result, Plan)
    assert any(message in finding.message for finding in result.findings)


async def test_old_engine_connects_extra_networks_before_start() -> None:
    engine = Scripted({"Id": "c0ffee"}, None, None, None, api_version="1.43")
    change = await compiled_line("run --network b --network name=a,alias=www --network c web", engine)
    assert (await send(change, engine, clock=NoWait())).state is OutcomeState.DONE
    paths, bodies = [path for _, path, _ in engine.sent], [body for _, _, body in engine.sent]
    assert paths == ["/containers/create", "/networks/a/connect", "/networks/c/connect", "/containers/c0ffee/start"]
    assert list(nested(bodies[0], "NetworkingConfig", "EndpointsConfig")) == ["b"]
    assert (nested(bodies[1], "Container"), nested(bodies[1], "EndpointConfig", "Aliases")) == ("c0ffee", ["www"])


@pytest.mark.parametrize("verb", ["run", "create"])
async def test_a_container_that_lacks_a_network_is_not_started(verb: str) -> None:
    engine = Scripted({"Id": "c0ffee"}, ApiError("network a not found", status=404), api_version="1.41")
    engine.reads["/containers/c0ffee/json"] = {"Name": "/half"}
    outcome = await send(await compiled_line(f"{verb} --network b --network a web", engine), engine, clock=NoWait())
    assert (outcome.state, len(engine.sent)) == (OutcomeState.REFUSED, 2)
    assert "The container half was created and still exists" in outcome.message


async def test_the_id_file_is_written_even_if_the_start_fails(tmp_path: Path) -> None:
    engine = Scripted({"Id": "c0ffee"}, ApiError("port is already allocated", status=500))
    change = await compiled_line("run --cidfile id web", engine, replace(command_environment({}), folder=str(tmp_path)))
    assert not (tmp_path / "id").exists()
    await send(change, engine, clock=NoWait())
    assert (tmp_path / "id").read_text() == "c0ffee"


async def test_cidfile_created_after_planning_is_not_overwritten(tmp_path: Path) -> None:
    engine = Scripted({"Id": "c0ffee"}, None)
    change = await compiled_line(f"run --cidfile {tmp_path}/id web", engine)
    (tmp_path / "id").write_text("other")
    outcome = await send(change, engine, clock=NoWait())
    assert (tmp_path / "id").read_text() == "other"
    assert "c0ffee was not written" in outcome.warnings[0]


@pytest.mark.parametrize(("name", "message"), [("link", "container ID file found"), ("no/id", "cannot write to")])
def test_an_id_file_that_cannot_be_created_is_refused(tmp_path: Path, name: str, message: str) -> None:
    (tmp_path / "link").symlink_to("nowhere")
    result = compiled(
        ["docker", "create", "--cidfile", str(tmp_path / name), "web"], StandIn(), command_environment({})
    )
    assert not isinstance(result, Compiled)
    assert message in result[0].message

"""Stacks with the real docker CLI on the simulated engine: planned, deployed, changed by hand, refused, removed."""

from __future__ import annotations

import asyncio
import json
import os
import tempfile
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest

from backends.change.cli.flag_error import FlagError
from backends.change.line import parse_line
from backends.change.plan_summary import DeployAction
from backends.change.request import Request
from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.run.following import follow
from backends.change.run.journal import Journal
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.stack.export import compose_file
from backends.change.stack.revisions import read_revisions
from backends.change.steps import Recorder
from backends.model import Kind
from tests.fake import FakeServer
from tests.needs import needs_docker
from tests.unit.backends.cluster.test_on_fake import cluster_on

pytestmark = needs_docker

FILE = """services:
  web:
    image: nginx:1.27
    environment: {MODE: "${MODE}", API_TOKEN: "${TOKEN}"}
    networks: [front]
    secrets: [key]
    deploy: {replicas: 2}
  cache: {image: "valkey:8", networks: [front]}
networks: {front: {}}
secrets:
  key: {file: ./key}
version: "3.8"
"""


@dataclass
class Project:
    """A folder with a compose file, and a changer on a simulated swarm."""

    changer: Changer
    server: FakeServer
    folder: Path
    environ: dict[str, str] = field(default_factory=lambda: {"PATH": os.environ["PATH"], "TOKEN": "hunter2"})

    async def plan(self, options: str = "", text: str = "", line: str = "") -> Prepared | tuple[FlagError, ...]:
        """Plans a deploy of stack ``neu`` from a text, by default the one that is there."""
        if text:
            (self.folder / "c.yaml").write_text(text)
        request = parse_line(line or f"docker stack deploy {options} -c c.yaml neu")
        assert isinstance(request, Request)
        environment = replace(self.changer.environment, environ=self.environ, folder=str(self.folder))
        return await self.changer.prepare(request, environment, expected=())

    async def planned(self, options: str = "", text: str = "", line: str = "") -> Prepared:
        prepared = await self.plan(options, text, line)
        assert isinstance(prepared, Prepared), prepared
        return prepared

    async def done(self, prepared: Prepared) -> Outcome:
        outcome = await self.changer.submit(prepared)
        assert outcome.state is OutcomeState.DONE, outcome
        return outcome

    def spec(self, name: str) -> Any:
        return self.server.world.find("service", name)["Spec"]


@asynccontextmanager
async def _project(folder: Path) -> AsyncIterator[Project]:
    (folder / "key").write_text("hush")
    async with FakeServer("quiet") as server, cluster_on(server, Kind.SERVICE, Kind.NODE) as cluster:
        yield Project(Changer(cluster, Journal(folder / "state/journal.jsonl")), server, folder)


def _actions(prepared: Prepared) -> dict[str, DeployAction]:
    return {item.name: item.action for item in prepared.plan.services}


async def test_deploy_change_and_remove_a_stack(tmp_path: Path) -> None:
    async with _project(tmp_path) as project:
        # GIVEN a new stack; its plan writes nothing
        first = await project.planned(text=FILE)
        assert _actions(first) == {"neu_cache": DeployAction.CREATED, "neu_web": DeployAction.CREATED}
        assert not any(item["Spec"]["Name"].startswith("neu") for item in project.server.world.services.values())
        assert any("MODE is not set" in text for text in first.plan.all_warnings)
        # WHEN it is deployed THEN the service uses the new secret, and no secret value is stored
        await project.done(first)
        (secret,) = [item for item in project.server.world.secrets.values() if item["Spec"]["Name"] == "neu_key"]
        assert project.spec("neu_web")["TaskTemplate"]["ContainerSpec"]["Secrets"][0]["SecretID"] == secret["ID"]
        stored = "".join(path.read_text() for path in (tmp_path / "state").rglob("*") if path.is_file())
        assert "neu" in stored
        assert "hunter2" not in stored
        # WHEN the same is planned again, THEN nothing would be written
        again = await project.planned()
        assert (again.changes, set(_actions(again).values())) == (False, {DeployAction.UNCHANGED})
        # WHEN a service is scaled by hand, and the file gets another image
        await project.done(await project.planned(line="docker service scale neu_web=5"))
        changed = await project.planned(text=FILE.replace("nginx:1.27", "nginx:1.28"))
        # THEN the plan shows both, and marks the manual change
        (web,) = [item for item in changed.plan.services if item.action is DeployAction.CHANGED]
        assert {value.label: value.manually_changed for value in web.values} == {"image": False, "replicas": True}
        assert "hunter2" not in str(changed.plan.lines)
        # WHEN it is deployed, THEN only that service is written
        done = await project.done(changed)
        assert [step.path.partition("/update")[2][:9] for step in done.done] == ["?version="]
        # WHEN a service is no longer in the file, THEN it is removed only with --prune
        less = FILE.replace('  cache: {image: "valkey:8", networks: [front]}\n', "").replace("1.27", "1.28")
        assert not (await project.planned(text=less)).changes
        assert _actions(await project.planned("--prune"))["neu_cache"] is DeployAction.REMOVED
        # THEN each deploy has a revision, and so has the state after the change by hand
        revisions = await read_revisions(project.changer.engine, "neu")
        assert [each.data.action for each in revisions] == [
            "docker stack deploy",
            "changed by hand",
            "docker stack deploy",
        ]
        # WHEN the stack is removed, THEN all of it goes
        await project.done(await project.planned(line="docker stack rm neu"))
        world = project.server.world
        left = [*world.services.values(), *world.secrets.values()]
        assert not [item for item in left if item["Spec"]["Name"].startswith("neu_")]
        assert not [item for item in world.configs.values() if item["Spec"]["Name"].startswith("dnet-tui.neu.")]
        assert not [item for item in world.networks.values() if item["Name"].startswith("neu_")]


async def test_invalid_compose_file_changes_nothing(tmp_path: Path) -> None:
    async with _project(tmp_path) as project:
        before = len(project.server.world.networks)
        # GIVEN invalid files, some of which the CLI only rejects after creating networks
        for text, hint, line in (
            (FILE.replace("image: nginx", "imge: nginx"), "did you mean image?", 3),
            (FILE.replace("secrets: [key]", "secrets: [nokey]"), "declare nokey", 6),
            (FILE.replace("./key", "./nofile"), "", 11),
            ("services:\n\tweb: {}\n", "indent with spaces", 2),
            ("services:\n  web:\n    image: [\n", "ends unexpectedly", 3),
        ):
            errors = await project.plan(text=text)
            # THEN the error names the line and suggests a fix
            assert not isinstance(errors, Prepared)
            assert errors[0].file is not None, errors
            assert (errors[0].file.line, hint in errors[0].suggestion) == (line, True), errors
        assert len(project.server.world.networks) == before
        # GIVEN a byte-order mark THEN that is fine
        assert (await project.planned(text=f"\ufeff{FILE}")).changes
        # WHEN the docker CLI is missing THEN the error says how to install it
        project.environ["PATH"] = str(tmp_path)
        (error,) = await project.plan(text=FILE)  # type: ignore[misc]
        assert "docker CLI" in error.message
        assert "docker-ce-cli" in error.suggestion


async def test_port_in_use_is_refused_in_the_plan(tmp_path: Path) -> None:
    async with _project(tmp_path) as project:
        # GIVEN a service that publishes 8080
        await project.done(await project.planned(line="docker service create --name shop -p 8080:80 nginx"))
        text = 'version: "3.8"\nservices:\n  web:\n    image: nginx\n    ports: ["8080:80"]\nnetworks: {front: {}}\n'
        # WHEN a new service publishes it too THEN that is reported before anything is created
        (taken,) = await project.plan(text=text)  # type: ignore[misc]
        assert (taken.message, taken.suggestion) == ("service web: 8080 is published by shop", "8081 is free")
        # WHEN its port is free, or the service that has it is pruned first, THEN it is deployed
        await project.done(await project.planned(text=text.replace("8080", "8081")))
        renamed = text.replace("8080", "8081").replace("web", "site")
        assert not isinstance(await project.plan(text=renamed), Prepared)
        await project.done(await project.planned("--prune"))


async def test_partial_deploy_reports_completed_steps(tmp_path: Path) -> None:
    async with _project(tmp_path) as project:
        # GIVEN a plan whose second service gets its name taken meanwhile
        prepared = await project.planned(text=FILE)
        clash = await project.planned(line="docker service create --name neu_web busybox")
        await project.done(clash)
        # WHEN it is sent THEN it stops there, listing the completed steps and how to continue
        outcome = await project.changer.submit(prepared)
        assert outcome.state is OutcomeState.REFUSED
        assert outcome.message.startswith("3 of 4 done (neu_front, neu_key and neu_cache), then stopped: ")
        assert outcome.hint
        # and a new plan sees it before anything is sent
        (taken,) = await project.plan()  # type: ignore[misc]
        assert taken.message == "service neu_web already exists and is not part of this stack"
        # and the same file goes on from there, once the name is free
        await project.done(await project.planned(line="docker service rm neu_web"))
        assert _actions(await project.planned()) == {
            "neu_cache": DeployAction.UNCHANGED,
            "neu_web": DeployAction.CREATED,
        }


async def test_unchanged_deploy_warns_about_the_nodes_but_not_the_digest(tmp_path: Path) -> None:
    async with _project(tmp_path) as project:
        await project.done(await project.planned("", "version: '3.8'\nservices:\n  app: {image: nosuch/app:1}\n"))
        update = await project.planned("", "version: '3.8'\nservices:\n  app: {image: nosuch/app:2}\n")
        assert "could not be accessed on a registry" in update.plan.footnotes[0]
        await project.done(update)
        again = await project.planned()
        assert not again.changes
        assert "to record a digest" not in " ".join(again.plan.all_warnings)
        assert "the image is not on manager-1" in again.plan.all_warnings[0]


async def test_registry_credentials_are_sent_to_a_failing_service(tmp_path: Path) -> None:
    async with _project(tmp_path) as project:
        # GIVEN a service whose tasks fail, and one that lacks no task
        project.server.world.failing = [("registry.example/private", 1, "pull access denied")]
        text = "version: '3.8'\nservices:\n  private: {image: registry.example/private}\n"
        text += "  idle: {image: registry.example/idle, deploy: {replicas: 0}}\n"
        await project.done(await project.planned("--resolve-image never", text))
        # WHEN there are no credentials THEN there is nothing to write
        project.environ["DOCKER_CONFIG"] = str(tmp_path)
        options = "--resolve-image never --with-registry-auth"
        assert not (await project.planned(options)).changes
        # WHEN there are credentials, THEN the first service gets them, and the other one is named
        (tmp_path / "config.json").write_text(json.dumps({"auths": {"registry.example": {"auth": "dXNlcjpwYXNz"}}}))
        prepared = await project.planned(options)
        (write,) = prepared.compiled.writes
        assert (write.body, bool(write.headers["X-Registry-Auth"])) == (project.spec("neu_private"), True)
        assert any(
            "does not change neu_idle, so the stored registry credentials are not updated" in text
            for text in prepared.plan.all_warnings
        )


@pytest.fixture
def folder(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The folder for temporary files; short, as paths of sockets have to be."""
    with tempfile.TemporaryDirectory(prefix="t-") as name:
        monkeypatch.setattr(tempfile, "tempdir", name)
        yield Path(name)


def _sockets(folder: Path) -> list[Path]:
    """Folders of private sockets, without that of the simulated engine."""
    return [path for path in folder.glob("dnet-*") if not path.name.startswith("dnet-fake-")]


async def test_cancelled_plan_ends_the_cli_and_removes_its_socket(tmp_path: Path, folder: Path) -> None:
    # GIVEN a docker CLI that never ends
    (tmp_path / "bin").mkdir()
    slow = tmp_path / "bin/docker"
    slow.write_text('#!/bin/sh\necho $$ > "$HOME/pid"\nexec sleep 600\n')
    slow.chmod(0o755)
    async with _project(tmp_path) as project:
        project.environ |= {"PATH": f"{slow.parent}:{os.environ['PATH']}", "HOME": str(tmp_path)}
        planning = asyncio.create_task(project.plan(text=FILE))
        while not (tmp_path / "pid").exists() or not (tmp_path / "pid").read_text().strip():
            assert not planning.done(), planning.result()
            await asyncio.sleep(0.01)
        (socket_folder,) = _sockets(folder)
        assert socket_folder.stat().st_mode & 0o777 == 0o700
        # WHEN the plan is given up
        planning.cancel()
        with pytest.raises(asyncio.CancelledError):
            await planning
        # THEN the CLI has ended, and its socket is gone
        with pytest.raises(ProcessLookupError):
            os.kill(int((tmp_path / "pid").read_text()), 0)
        assert _sockets(folder) == []


async def test_deploying_an_exported_file_changes_nothing(tmp_path: Path) -> None:
    async with FakeServer("demo") as server, cluster_on(server, Kind.SERVICE, Kind.NODE) as cluster:
        project = Project(Changer(cluster, Journal(None)), server, tmp_path)
        for name in ("shop", "observe", "edge"):
            # WHEN a stack is written to a file
            written = await compose_file(Recorder(cluster.engine), name)
            written.write(tmp_path / f"{name}.yaml")
            # THEN deploying it changes only what was reported as omitted
            prepared = await project.planned(line=f"docker stack deploy --resolve-image changed -c {name}.yaml {name}")
            changed = [value.label for item in prepared.plan.services for value in item.values]
            secrets = [text for text in written.not_exported if text.startswith("the content of secret ")]
            assert secrets or name == "edge"
            assert (changed, tuple(text for text in written.not_exported if text not in secrets)) in (
                ([], ()),
                (
                    ["network edge_public"],
                    ("web has no alias web on network edge_public (a deploy adds it)",),
                ),
            )


async def test_existing_network_and_volume_keep_their_settings(tmp_path: Path) -> None:
    text = """version: "3.8"
services:
  db: {image: "valkey:8", networks: [back], volumes: ["data:/data"]}
networks: {back: {internal: false}}
volumes: {data: {driver_opts: {o: size=1m}}}
"""
    async with _project(tmp_path) as project:
        # GIVEN a stack and its volume, THEN the same file gives no warning
        await project.done(await project.planned(line="docker volume create -o o=size=1m neu_data"))
        await project.done(await project.planned(text=text))
        same = (await project.planned()).plan
        assert (same.all_warnings, same.message) == ((), "neu already matches the file; nothing changes.")
        # WHEN the file changes both, THEN each deploy warns, also one that writes nothing
        text = text.replace("false", 'true, driver_opts: {encrypted: ""}').replace("1m", "9m")
        for writes in (1, 0):
            prepared = await project.planned(text=text)
            network, volume, unknown, *others = prepared.plan.warnings
            assert all(text.startswith("Cannot pin neu_db") for text in others)  # its task is not on manager-1
            assert unknown.startswith("Volumes not checked: manager-2")  # the other simulated nodes are not connected
            assert "it has internal false instead of true, no option encrypted." in network
            assert 'it has option o "size=1m" instead of "size=9m".' in volume
            assert len(prepared.compiled.writes) == writes
            result = await follow(project.changer, prepared, await project.done(prepared), (), print)
            assert "network neu_back and volume neu_data" in result.message
            assert "matches the file" not in result.message + prepared.plan.message


async def test_the_clis_log_lines_become_plain_warnings(tmp_path: Path) -> None:
    async with _project(tmp_path) as project:
        text = "version: '3.8'\nservices:\n  web: {image: nginx, ports: ['127.0.0.1:8099:80']}\n"
        assert "level=" not in " ".join((await project.planned(text=text)).plan.warnings)

"""Prunes and ``rmi`` against the real docker CLI, in both image stores. ``DNET_PRUNE_ROUNDS`` makes it longer."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import random
import subprocess
import tarfile
import time
from collections.abc import AsyncIterator, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote, urlencode

import pytest

from backends.change.cli.environment import CommandEnvironment
from backends.change.image.removal import image_removal
from backends.change.line import parse_line
from backends.change.request import Request
from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.run.journal import Journal
from backends.change.run.outcome import OutcomeState
from backends.cluster.combined import EngineCluster
from backends.model.api import Interest
from backends.operations.disk_usage import query_all
from tests.contract.conftest import connectable
from tests.lab.lab import Lab
from tests.lab.node import LabNode

pytestmark = pytest.mark.lab

ROUNDS = int(os.environ.get("DNET_PRUNE_ROUNDS", "4"))
#: Every object of these tests has this label, and every prune asks for it.
MARK = "prune-test"
LABELS = ({}, {"keep": ""}, {"tier": "db"}, {"tier": "web", "keep": "1"})
FILTERS = (
    *("label=keep", "label!=keep", "label=tier=db", "label!=tier=db", "label!=tier", "LABEL!=keep", "label!=tier!=db"),
    *("until=1h", "until=-1h", "until=2001-02-03", "until=2999-01-01T10Z", "until=0", "until=99999999999.5"),
    *("until=7d", "lable=keep", "name=x", "=x", "dangling=true", "dangling=false", "all=1", "all=no"),
)
DEFAULT_FILTERS: tuple[list[str], ...] = ([], [], ["label!=keep"], ["label=tier"], ["until=1h"], ["nonsense"])


class Bench:
    """One engine of the lab, objects on it, and a changer for it."""

    def __init__(self, node: LabNode, changer: Changer, config: Path) -> None:
        self.node, self.changer, self.config = node, changer, config
        self.random = random.Random(34)
        self._count = 0

    def api(self, method: str, path: str, body: object = None, **params: str) -> Any:
        return self.node.api(method, f"{path}?{urlencode(params)}", body)

    def listed(self, path: str) -> Any:
        return self.api("GET", path, all="1", filters=json.dumps({"label": [MARK]}))

    def inventory(self, noun: str) -> set[str]:
        """IDs, and the names of volumes and images."""
        if noun == "volume":
            return {volume["Name"] for volume in self.listed("/volumes")["Volumes"] or ()}
        items = self.listed("/networks" if noun == "network" else f"/{noun}s/json")
        return {name for item in items for name in (item["Id"], *(item.get("RepoTags") or ()))} - {"<none>:<none>"}

    def name(self) -> str:
        self._count += 1
        return f"{MARK}-{self._count}"

    def labels(self) -> dict[str, str]:
        return {MARK: "", **self.random.choice(LABELS)}

    def container(self, image: str = "lab/box:1", **host: object) -> str:
        body = {"Image": image, "Cmd": ["sleep", "600"], "Labels": self.labels()}
        return str(
            self.api("POST", "/containers/create", {**body, "HostConfig": {"NetworkMode": "none", **host}})["Id"]
        )

    def image(self, base: str = "lab/box:1", *names: str) -> str:
        container = self.container(base)
        image = str(self.api("POST", "/commit", {}, container=container, comment=self.name())["Id"])
        self.api("DELETE", f"/containers/{container}")
        for name in names:
            self.api("POST", f"/images/{image}/tag", repo=name.partition(":")[0], tag=name.partition(":")[2])
        return image

    def add(self, noun: str, *, unused: bool = False) -> None:
        """Creates one object at random; ``unused`` takes the first of each choice, which a prune removes."""
        name = self.name()

        def choose(choices: Sequence[Any]) -> Any:
            return choices[0] if unused else self.random.choice(choices)

        if noun == "container":
            container = self.container()
            for action in choose(((), (), (), ("start",), ("start", "kill"))):
                self.api("POST", f"/containers/{container}/{action}")
                if action == "kill":
                    self.api("POST", f"/containers/{container}/wait")
        elif noun == "volume":
            options = choose(({}, {}, {"type": "tmpfs", "device": "tmpfs"}))
            body = {"Name": choose((name, "")), "Labels": self.labels(), "DriverOpts": options}
            volume = self.api("POST", "/volumes/create", body)["Name"]
            if choose((False, False, False, True)):
                self.container(Binds=[f"{volume}:/data"])
        elif noun == "network":
            kind = choose(({"Internal": True}, {"ConfigOnly": True}))
            self.api("POST", "/networks/create", {"Name": name, "Labels": self.labels(), **kind})
        else:
            base = choose(["lab/box:1", *(image["Id"] for image in self.listed("/images/json"))])
            tags = choose(((), (), (f"{name}:1",), (f"{name}:1", f"{name}:2"), (f"{name}:1", f"{name}b:1")))
            image = self.image(base, *tags)
            if choose((False, False, False, False, True)):
                self.container(choose((image, *tags)))

    def clear(self) -> None:
        for container in self.inventory("container"):
            self.api("DELETE", f"/containers/{container}", force="1")
        self.api("POST", "/images/prune", filters=json.dumps({"label": [MARK], "dangling": ["false"]}))
        for noun in ("volume", "network", "image"):
            for name in self.inventory(noun):
                self.api("DELETE", f"/{noun}s/{quote(name)}")

    async def prepare(self, line: str) -> Prepared | None:
        """``None`` where it is refused."""
        request = parse_line(f"docker {line}")
        assert isinstance(request, Request), request
        environment = CommandEnvironment(environ={"DOCKER_CONFIG": str(self.config)})
        prepared = await self.changer.prepare(request, environment, expected=())
        return prepared if isinstance(prepared, Prepared) else None

    def docker(self, line: str) -> bool:
        argv = ["docker", "--config", str(self.config), "-H", f"unix://{self.node.socket}", *line.split()]
        return subprocess.run(argv, capture_output=True, timeout=120, check=False).returncode == 0


@pytest.fixture(params=["containerd store", "classic store"])
async def bench(lab: Lab, request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Bench]:
    node = next((node for node in lab.engines if node.current == (request.param == "containerd store")), None)
    if node is None:
        pytest.skip("the lab has no such engine")
    async with contextlib.aclosing(EngineCluster(connectable(str(node.socket)), interest=Interest())) as cluster:
        await cluster.start()
        bench = Bench(node, Changer(cluster, Journal(tmp_path / "journal.jsonl")), tmp_path)
        try:
            yield bench
        finally:
            await asyncio.to_thread(bench.clear)


@pytest.mark.parametrize("noun", ["container", "volume", "network", "image"])
async def test_prune_removes_nothing_that_docker_keeps(bench: Bench, noun: str) -> None:
    compared = 0
    for round_number in range(ROUNDS):
        # GIVEN objects, filters and a config.json at random; the last round has no filters
        if round_number % 10 == 9:
            bench.clear()
        for _ in range(3 if len(bench.inventory(noun)) < 5 else 0):
            bench.add(noun)
        plain = round_number == ROUNDS - 1
        chosen = bench.random.sample(FILTERS, 0 if plain else bench.random.choice((0, 1, 1, 2)))
        defaults = [] if plain else bench.random.choice(DEFAULT_FILTERS)
        (bench.config / "config.json").write_text(json.dumps({"pruneFilters": defaults}))
        has_all = noun == "image" or (noun == "volume" and bench.node.current)
        all_flag = " --all" if has_all and (plain or bench.random.random() < 0.5) else ""
        line = f"{noun} prune -f{all_flag} " + " ".join(f"--filter {text}" for text in (f"label={MARK}", *chosen))
        if plain:
            bench.add(noun, unused=True)
        # WHEN it is planned, and docker does it
        before, prepared = bench.inventory(noun), await bench.prepare(line)
        accepted = bench.docker(line)
        removed = before - bench.inventory(noun)
        # THEN what docker refuses is refused, and all that the plan removes is gone
        assert accepted or prepared is None, (line, defaults)
        if prepared is None:
            assert not accepted or noun == "image", (line, defaults)  # only its containerd store takes two `until`
            continue
        paths = [step.path for step in prepared.compiled.writes]
        planned = {unquote(path.partition("?")[0].split("/", 2)[2]) for path in paths}
        if noun == "image":
            removal = image_removal(
                [unquote(path.partition("?")[0].removeprefix("/images/")) for path in paths],
                prepared.snapshot,
                prune_parents=not any("noprune" in path for path in paths),
            )
            planned |= {*removal.untagged, *(image.image_id for image in removal.deleted)}
        assert planned <= removed, (line, defaults)
        assert planned == removed or not plain or noun == "image", line
        compared += len(planned)
    assert compared


async def test_rmi_matches_its_prediction(bench: Bench) -> None:
    for round_number in range(ROUNDS):
        # GIVEN images with several names, children and containers, and a command at random
        if round_number % 20 == 19:
            bench.clear()
        while len(bench.inventory("image")) < 8:
            bench.add("image")
        before = bench.inventory("image")
        names = [name for image in bench.listed("/images/json") for name in (image["Id"], *(image["RepoTags"] or ()))]
        references = bench.random.choices([name for name in names if name in before], k=bench.random.choice((1, 2)))
        flags = bench.random.choice(("", "", "--force", "--no-prune"))
        line = f"rmi {flags} {' '.join(references)}"
        prepared = await bench.prepare(line)
        assert prepared is not None
        removal = image_removal(
            references, prepared.snapshot, force=flags == "--force", prune_parents=flags != "--no-prune"
        )
        # WHEN it is sent, whatever the plan says THEN exactly that happens
        outcome = await bench.changer.submit(prepared, override=True)
        assert before - bench.inventory("image") == {*removal.untagged, *(i.image_id for i in removal.deleted)}, line
        assert (outcome.state is OutcomeState.REFUSED) == bool(removal.refused), (line, outcome.message)


async def test_until_filter_matches_docker_for_a_retagged_image(bench: Bench) -> None:
    # GIVEN an image that was built before the cutoff and tagged after it
    image = bench.image()
    cutoff = int(time.time()) + 2
    while time.time() <= cutoff:
        await asyncio.sleep(0.05)
    bench.api("POST", f"/images/{image}/tag", repo=MARK, tag="late")
    # WHEN images up to the cutoff are pruned THEN the plan removes it only if docker does
    line = f"image prune -af --filter label={MARK} --filter until={cutoff}"
    prepared = await bench.prepare(line)
    assert prepared is not None
    assert bench.docker(line)
    assert prepared.changes == (not bench.inventory("image")) == (not bench.node.current)


async def test_name_reused_after_the_plan_is_not_removed(bench: Bench) -> None:
    # GIVEN plans that remove a volume and a tag
    bench.api("POST", "/volumes/create", {"Name": MARK, "Labels": {MARK: "first"}})
    bench.image("lab/box:1", f"{MARK}:1")
    plans = [await bench.prepare(line) for line in (f"volume rm {MARK}", f"image prune -a --filter label={MARK}")]
    # WHEN both names are given to other objects before the plans are sent
    bench.api("DELETE", f"/volumes/{MARK}")
    bench.api("POST", "/volumes/create", {"Name": MARK, "Labels": {MARK: "second"}})
    bench.image("lab/box:1", f"{MARK}:1")
    for prepared in plans:
        assert prepared is not None
        outcome = await bench.changer.submit(prepared)
        # THEN these stay
        assert outcome.state is OutcomeState.REFUSED
        assert outcome.message.endswith("it was not removed.")
    assert MARK in bench.inventory("volume")
    assert f"{MARK}:1" in bench.inventory("image")


async def test_df_honours_docker_prune_filters(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN stopped containers, and a config.json that keeps one of them and all images
    for labels in ({MARK: "goes"}, {MARK: "goes", "keep": ""}):
        bench.api("POST", "/containers/create", {"Image": "lab/box:1", "Cmd": ["true"], "Labels": labels})
    bench.image()
    (bench.config / "config.json").write_text(json.dumps({"pruneFilters": [f"label={MARK}=goes", "label!=keep"]}))
    monkeypatch.setenv("DOCKER_CONFIG", str(bench.config))
    # WHEN the node is measured, and docker cleans it up THEN both agree
    (use,) = [use for use in await query_all(bench.changer.cluster) if not use.problem]
    containers, images = bench.inventory("container"), bench.inventory("image")
    for command in ("container prune -f", "image prune -af"):  # with flags: older CLIs skip label filters of the file
        assert bench.docker(f"{command} --filter label={MARK}=goes --filter label!=keep")
    assert use.freed["container"][0] == len(containers - bench.inventory("container")) == 1
    assert use.freed["image"][0] == len(images - bench.inventory("image")) == 0


@pytest.mark.parametrize("bench", ["containerd store"], indirect=True)
async def test_rmi_of_a_platform_matches_its_plan(bench: Bench, tmp_path: Path) -> None:
    # GIVEN an image that shares no content with others: the engine would delete it from them too
    with tarfile.open(tmp_path / "layer.tar", "w") as tar:
        tar.addfile(tarfile.TarInfo(tmp_path.name))
    name = f"{MARK}:platform"
    assert bench.docker(f"import {tmp_path}/layer.tar {name}")
    try:
        own = "linux/" + bench.api("GET", f"/images/{name}/json")["Architecture"]
        # WHEN one of two platforms is missing THEN nothing is sent
        prepared = await bench.prepare(f"rmi -f --platform {own},linux/mips64le {name}")
        assert prepared is not None
        assert (await bench.changer.submit(prepared)).message == f"{name} has no variant for linux/mips64le."
        # WHEN its only platform is removed THEN the name stays without content, as the plan says
        prepared = await bench.prepare(f"rmi -f --platform {own} {name}")
        assert prepared is not None
        assert "it stays listed, but cannot be run" in prepared.plan.cautions[0]
        assert (await bench.changer.submit(prepared)).state is OutcomeState.DONE
        (listed,) = bench.api("GET", "/images/json", filters=json.dumps({"reference": [name]}))
        assert listed["Size"] == 0
    finally:
        bench.api("DELETE", f"/images/{name}", force="1")

"""Prunes keep what docker keeps; ``rmi`` plans are accurate; names are checked again before removal."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import pytest
from msgspec.structs import replace as changed

from backends.change.clean_up import prunable
from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.container import plan as container_plan
from backends.change.container.requests import ContainerPrune
from backends.change.image.removal import can_be_pulled, image_removal
from backends.change.network.prune import plan_pruning
from backends.change.plan import Plan, plan, preview
from backends.change.pruning import default_matcher
from backends.change.run.identity import Identities
from backends.model import Container, ContainerMount, Image, Key, Kind, Network, Service, Snapshot, Volume
from backends.model.swarm import ClockOffset
from backends.model.wire import storage
from backends.util.errors import ApiError, TimedOut
from tests.unit.backends.change.planned import planned, request_of, undo_line
from tests.unit.backends.change.scripted import Scripted
from tests.unit.backends.change.support import StandIn
from tests.unit.backends.change.world import NOW, by_id, world
from tui.actions.changing import preview_line, removal_lines

A, B, C, D = (f"sha256:{letter * 64}" for letter in "abcd")


def image(id: str, *tags: str, **more: Any) -> Image:
    return Image(image_id=id, node_id="mgr", tags=tags, **{"size": 100 << 20, **more})


def node_with(*objects: Image | Volume | Container | Network | Service, **engine: Any) -> Snapshot:
    """The manager with only these objects; ``engine`` changes its info."""
    base = world()
    assert base.engine is not None
    kinds: dict[str, Any] = {
        f"{kind.__name__.lower()}s": by_id(*(obj for obj in objects if isinstance(obj, kind)))
        for kind in (Image, Volume, Container, Network, Service)
    }
    listed = {(kind, "mgr"): NOW for kind in (Kind.IMAGE, Kind.VOLUME)}
    return replace(base, engine=changed(base.engine, **engine), listed_on=listed, **kinds)


def deletes(result: Plan | tuple[FlagError, ...]) -> list[str]:
    assert isinstance(result, Plan), result
    return [step.path.split("/", 2)[2] for step in result.steps]


def with_config(line: str, snapshot: Snapshot, folder: Path, *filters: str) -> Plan | tuple[FlagError, ...]:
    (folder / "config.json").write_text(json.dumps({"pruneFilters": filters}))
    env = CommandEnvironment(environ={"DOCKER_CONFIG": str(folder)})
    return asyncio.run(plan(request_of(line), snapshot, StandIn(), env=env))


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("volume prune -af --filter lable=tmp=1", "invalid filter 'lable'"),
        ("container prune -f --filter name=p_ci", "invalid filter 'name'"),
        ("image prune -af --filter reference=distroless", "invalid filter 'reference'"),
        ("network prune --filter driver=bridge", "invalid filter 'driver'"),
        ("builder prune --filter untill=1h", "invalid filter 'untill'"),
        ("builder prune --filter until=1h --filter unused-for=1h", "conflicting filters"),
        ("builder prune --filter unused-for=7d", "failed to parse"),
        ("builder prune --filter type=a --filter type=b", "filter 'type' expects only one value"),
        ("builder prune --filter inuse=", "filter 'inuse' has no value"),
        ("network prune --filter =x", "invalid filter ''"),
        ("volume prune --filter until=1h", "invalid filter 'until'"),
        ("volume prune --filter all=yes", "invalid filter 'all=yes'"),
        ("volume prune -a --filter all=1", "conflicting options"),
        ("image prune -a --filter dangling=true", "invalid filter 'dangling=true'"),
        ("container prune --filter until=1h --filter until=2h", "more than one until"),
        ("container prune --filter until=7d", "failed to parse"),
        ("container prune --filter until=", "failed to parse"),
        ("container prune --filter until=2023-02-30", "failed to parse"),
    ],
)
def test_invalid_prune_filters_are_refused(line: str, error: str, tmp_path: Path) -> None:
    snapshot = node_with(image(A), Volume(name="v", node_id="mgr"), api_version="1.51")
    refused = with_config(line, snapshot, tmp_path)
    assert isinstance(refused, tuple)
    assert refused[0].message.startswith(error)
    assert preview(request_of(line), snapshot).errors[0].message.startswith(error)


@pytest.mark.parametrize(
    ("until", "engine", "goes"),
    [
        ("30m", {}, True),
        ("30m", {"clock": ClockOffset(ahead=-3000.0, error=0.1, at=NOW)}, False),
        ("2023-11-14T22", {}, True),
        ("2023-11-14T22", {"utc_offset": 7200.0}, False),
        ("2023-11-14T22:00Z", {"utc_offset": 7200.0}, True),
        ("2023-11-14T22:00:00.5+02:00", {}, False),
        ("2023-11-15Z", {}, True),
        ("1699996400.5", {}, False),  # it was created within that second
        ("0", {}, False),
    ],
)
def test_until_is_read_on_the_engines_clock(until: str, engine: dict[str, Any], goes: bool) -> None:
    # GIVEN a container of 2023-11-14T21:13:20Z, an hour ago, and one of unknown age
    containers = Container(id="old", node_id="mgr", created=NOW - 3600), Container(id="unknown", node_id="mgr")
    change_plan = planned(f"container prune --filter until={until}", node_with(*containers, **engine))
    assert deletes(change_plan) == (["old"] if goes else [])


def test_prune_filters_from_the_docker_config_apply(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    snapshot = node_with(
        Volume(name="kept", node_id="mgr", labels={"keep": "1"}),
        Volume(name="spare", node_id="mgr"),
        Network(id="kept", name="kept", node_id="mgr", labels={"keep": ""}),
        Network(id="config", name="config", node_id="mgr", config_only=True),
        Network(id="spare", name="spare", node_id="mgr"),
    )
    result = with_config("volume prune -a", snapshot, tmp_path, "label!=keep", "no equals sign")
    assert deletes(result) == ["spare"]
    assert isinstance(result, Plan)
    assert "label!=keep" in result.command
    # AND a filter on the command line overrides its negation in the config
    assert deletes(with_config("volume prune -a --filter label=keep", snapshot, tmp_path, "label!=keep")) == ["kept"]
    # AND an invalid filter is reported with its file
    refused = with_config("volume prune -a", snapshot, tmp_path, "until=24h")
    assert isinstance(refused, tuple)
    assert str(tmp_path) in refused[0].message
    # AND networks are kept by the filter or because they are config-only, in :prune too
    assert deletes(with_config("network prune", snapshot, tmp_path, "label!=keep")) == ["spare"]
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    pruning = plan_pruning(snapshot, ["mgr"], now=NOW, allowed=default_matcher(snapshot))
    assert [unused.network.name for unused in pruning.unused] == ["spare"]


@pytest.mark.parametrize(
    ("flags", "api", "goes"),
    [("", "1.51", []), ("-a", "1.51", ["plain"]), ("--filter all=1", "1.51", ["plain"]), ("", "1.41", ["plain"])],
)
def test_only_plain_local_volumes_are_pruned(flags: str, api: str, goes: list[str]) -> None:
    volumes = (
        Volume(name="plain", node_id="mgr"),
        Volume(name="nfs", node_id="mgr", options={"type": "nfs"}),
        Volume(name="cluster", node_id="mgr", driver="csi", scope="global"),
    )
    assert deletes(planned(f"volume prune {flags}", node_with(*volumes, api_version=api))) == goes


@pytest.mark.parametrize(
    ("previous", "stored", "containerd"),
    [
        (f"app:1@{B}", image(A, digests=(f"app@{B}",)), False),
        (f"docker.io/library/app:1@{A}", image(A, f"app:1@{A}", digests=(f"app@{A}",)), True),
        (f"app:1@{A}", image(A), True),
        ("docker.io/library/app", image(A, "app:latest"), False),
        (A[7:19], image(A), False),
    ],
)
def test_prune_keeps_the_rollback_image(previous: str, stored: Image, containerd: bool) -> None:
    service = Service(id="s", name="web", image=f"app:2@{C}", previous_image=previous)
    other = image(D, digests=(f"app@{D}",))
    change_plan = planned("image prune -a", node_with(service, stored, other, containerd_store=containerd))
    assert deletes(change_plan) == [D if containerd else f"app@{D}"]
    assert f"Keeps {stored.name}: a rollback of web needs it." in change_plan.lines


def test_base_image_is_removed_after_its_children_or_kept() -> None:
    family = image(A, "base:1", size=900 << 20), image(C, "child:1", ancestors=(B, A))
    assert deletes(planned("image prune -a", node_with(*family))) == ["child:1", "base:1"]
    for container in (
        Container(id="c", node_id="mgr", image_id=C),
        Container(id="c", node_id="mgr", mounts=(ContainerMount(type="image", name="child:1"),)),
    ):
        change_plan = planned("image prune -a", node_with(*family, container))
        assert deletes(change_plan) == []
        assert "Keeps base:1: it is the base of child:1." in change_plan.lines


def test_containerd_store_treats_negated_labels_differently() -> None:
    images = image(A), image(B, labels={"tier": "web"})
    line = "image prune --filter label!=tier=db"
    assert deletes(planned(line, node_with(*images))) == [A, B]
    assert deletes(planned(line, node_with(*images, containerd_store=True))) == [f"{B}?noprune=1"]


def test_intermediate_images_are_removed_with_their_last_child() -> None:
    listing = [{"Id": A, "RepoTags": ["base:1"]}, {"Id": B, "ParentId": A}, {"Id": C, "ParentId": B}]
    images = storage.images(json.dumps(listing).encode(), "mgr")
    assert [(image.image_id, image.ancestors) for image in images] == [(A, ()), (C, (B, A))]
    assert [image.image_id for image in image_removal([C], node_with(*images)).deleted] == [C, B]
    assert [image.image_id for image in image_removal([C], node_with(*images), prune_parents=False).deleted] == [C]


@pytest.mark.parametrize("containerd", [False, True])
def test_rmi_frees_no_space_if_the_image_remains(containerd: bool) -> None:
    container = Container(id="c", name="web", node_id="mgr", state="running", image_id=D)
    images = image(A, "a:1", "b:1"), image(B, "base:1"), image(C, ancestors=(B,)), image(D, "used:1")
    snapshot = node_with(*images, container, containerd_store=containerd)
    by_id_ = planned(f"rmi {A[7:19]}", snapshot)
    assert [error.message for error in by_id_.errors] == [f"{A[7:19]} has multiple references: a:1 and b:1."]
    assert not by_id_.lines
    for line in ("rmi base:1", "rmi --force used:1"):
        change_plan = planned(line, snapshot)
        assert not change_plan.errors
        assert "no space is freed" in change_plan.message
        assert undo_line(change_plan).startswith("docker tag ")
    assert "Frees almost no space" in planned(f"rmi {C}", snapshot).message
    assert "Frees at most 100 MiB" in planned(f"rmi --force {A}", snapshot).message


@pytest.mark.parametrize(
    ("stored", "undo"),
    [
        (image(A, "mine:1", digests=(f"mine@{A}",)), ""),
        (image(A, f"app:1@{A}", digests=(f"app@{A}",)), f"docker pull app:1@{A}"),
        (image(A, "alias:1", digests=(f"app@{B}",)), f"docker pull app@{B}"),
        (image(A, "alias:1", "app:1", digests=(f"app@{B}",)), "docker pull app:1"),
    ],
)
def test_undo_is_a_pull_only_for_registry_images(stored: Image, undo: str) -> None:
    snapshot = node_with(stored, containerd_store=stored.digests[0].endswith(A))
    change_plan = planned(f"rmi --force {A}", snapshot)
    assert undo_line(change_plan) == undo
    assert can_be_pulled(stored, snapshot) == bool(undo) == ("may not be in any registry" not in change_plan.message)


@pytest.mark.parametrize(
    ("path", "current", "problem"),
    [
        ("/volumes/v", {"Driver": "local", "CreatedAt": "1970-01-01T00:00:05Z"}, ""),
        ("/volumes/v", {"Driver": "local", "CreatedAt": "1970-01-01T00:00:06Z"}, "was recreated"),
        ("/volumes/new?force=1", {"Driver": "local"}, "was created after the plan was made"),
        ("/volumes/v", TimedOut("No answer."), "could not be checked again"),
        ("/images/a:1", {"Id": A, "RepoTags": ["a:1", "b:1"]}, ""),
        ("/images/a:1", {"Id": B, "RepoTags": ["a:1"]}, "refers to a different image"),
        ("/images/a:1", {"Id": A, "RepoTags": ["a:1"]}, "has different tags"),
        (f"/images/{B}", {"Id": B, "RepoTags": ["rescued:1"]}, "has different tags"),
    ],
)
async def test_a_name_is_checked_again_before_it_is_removed(path: str, current: Any, problem: str) -> None:
    engine = Scripted()
    engine.reads["/"] = current
    snapshot = node_with(Volume(name="v", node_id="mgr", created=5.0), image(A, "a:1", "b:1"), image(B))
    if problem:
        with pytest.raises(ApiError, match=problem):
            await Identities(engine, snapshot).delete(path)
    else:
        await Identities(engine, snapshot).delete(path)
    assert len(engine.sent) == (0 if problem else 1)


def test_tag_and_its_pinned_form_are_removed_once() -> None:
    stored = image(A, "app:1", f"app:1@{A}")
    assert removal_lines([Key(Kind.IMAGE, stored.id)], node_with(stored, containerd_store=True)) == (
        "docker image rm app:1",
    )


def test_undo_never_removes_an_existing_image() -> None:
    snapshot = node_with(image(A), image(B, digests=(f"app@{C}",)))
    assert not undo_line(planned(f"tag {A} rescued:1", snapshot))
    assert not undo_line(planned("pull app:1", snapshot))


def with_platforms(line: str, snapshot: Snapshot, *present: str) -> Plan:
    """Plans with an engine whose images have these platforms, each as ``ARCHITECTURE/VARIANT``."""
    platforms = [dict(zip(("os", "architecture", "variant"), f"linux/{p}".split("/"), strict=True)) for p in present]
    manifests = [{"Available": True, "ImageData": {"Platform": platform}} for platform in platforms]
    not_pulled = {"Available": False, "ImageData": {"Platform": {"os": "linux", "architecture": "s390x"}}}
    engine = Scripted()
    engine.reads["/"] = {"Manifests": [*manifests, not_pulled, {"Available": True, "Kind": "attestation"}]}
    result = asyncio.run(plan(request_of(line), snapshot, engine, env=CommandEnvironment(environ={})))
    assert isinstance(result, Plan)
    return result


def test_rmi_platform_checks_the_available_platforms() -> None:
    container = Container(id="c", name="web", node_id="mgr", state="running", image_id=A)
    snapshot = node_with(image(A, "app:1"), container, containerd_store=True)
    (error,) = with_platforms("rmi -f --platform amd64,s390x app:1", snapshot, "amd64/").errors
    assert (error.message, error.suggestion) == ("app:1 has no variant for s390x.", "it has linux/amd64")
    assert with_platforms("rmi -f --platform arm app:1", snapshot, "arm/v7").cautions[:2] == (
        "app:1 has no other platform: it stays listed, but cannot be run.",
        "app:1 is still needed: it is the image of web.",
    )
    assert not with_platforms("rmi -f --platform amd64 other:1", snapshot).lines


def test_rmi_of_a_platform_keeps_the_names() -> None:
    snapshot = node_with(image(A, "app:1"), containerd_store=True)
    change_plan = with_platforms(
        "rmi -f --platform linux/aarch64/8,armel app:1", snapshot, "arm64/", "arm/v6", "amd64/"
    )
    assert not change_plan.cautions
    assert [unquote(path) for path in deletes(change_plan)] == [
        'app:1?force=1&platforms={"architecture":"arm64","os":"linux","variant":"v8"}'
        '&platforms={"architecture":"arm","os":"linux","variant":"v6"}'
    ]
    assert "The tags are kept." in change_plan.message
    assert not change_plan.errors
    assert with_platforms("rmi --platform linux/amd64 app:1", snapshot, "amd64/").errors[0].suggestion == "add --force"
    assert planned("rmi --platform linux/amd64,linux/arm app:1", node_with(image(A, "app:1"))).errors


def labelled(**labels: str) -> Snapshot:
    """One unused object of each kind with these labels, named ``kept``, and one without, named ``spare``."""
    objects: list[Image | Volume | Container | Network] = []
    for name, id, own in (("kept", A, labels), ("spare", B, {})):
        fields: dict[str, Any] = {"name": name, "node_id": "mgr", "labels": own}
        objects += [Volume(**fields), Network(id=name, **fields), Container(id=name, **fields)]
        objects.append(image(id, f"{name}:1", labels=own))
    snapshot = node_with(*objects, api_version="1.51")
    return replace(snapshot, listed=dict.fromkeys(Kind, NOW))


PRUNES = ("container prune", "volume prune -a", "network prune", "image prune -a")


@pytest.mark.parametrize("line", PRUNES)
def test_a_negative_filter_that_keeps_nothing_is_a_warning(line: str, tmp_path: Path) -> None:
    snapshot, noun = labelled(keep="yes"), line.split()[0]
    assert not planned(f"{line} --filter label!=keep --filter label!=keep=yes", snapshot).all_warnings
    for label, advice in (("kepe", "did you mean keep?"), ("keep=no", "did you mean keep=yes?"), ("x", "check its")):
        (warning,) = planned(f"{line} --filter label!=keep --filter label!={label}", snapshot).all_warnings
        assert (
            f"No {noun} here has the label {label}, so the filter label!={label} protects nothing; {advice}" in warning
        )
    configured = with_config(line, snapshot, tmp_path, "label!=kepe")
    assert isinstance(configured, Plan)
    assert "protects nothing" in configured.all_warnings[0]


def test_a_label_on_another_node_keeps_nothing_here() -> None:
    snapshot = node_with(Volume(name="a", node_id="mgr"), Volume(name="b", node_id="w1", labels={"keep": ""}))
    assert planned("volume prune --filter label!=keep", snapshot).all_warnings


def test_filter_that_keeps_unlabelled_images_has_a_shorter_warning() -> None:
    change_plan = planned("image prune --filter label!=a=b", node_with(image(A), containerd_store=True))
    assert change_plan.all_warnings == ("No image here has the label a=b; check its spelling.",)


def test_builder_prune_describes_what_it_removes() -> None:
    assert planned("builder prune").lines[0].startswith("Removes build cache that no build or image uses.")
    change_plan = planned("builder prune -a --filter until=1h --filter label!=keep")
    assert "all build cache that no running build uses, if it matches until=1h." in change_plan.message
    assert "protect nothing" in change_plan.all_warnings[0]
    for version, refused in (("1.41", True), ("1.51", False)):
        dated = preview(request_of("builder prune --filter until=2020-01-01"), node_with(api_version=version))
        assert bool(dated.errors) is refused


@pytest.fixture
def configure(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[[str], object]:
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    return lambda text: (tmp_path / "config.json").write_text(json.dumps({"pruneFilters": [text]}))


@pytest.mark.parametrize("line", PRUNES)
def test_preview_lists_no_more_than_the_plan(line: str, configure: Callable[[str], object]) -> None:
    snapshot = labelled(keep="yes")
    configure("label!=keep")
    text = preview_line(f"docker {line}", snapshot).text
    assert ("Removes spare" in text, "Removes kept" in text) == (True, False)
    # AND it does not guess for another node, or without the containers
    assert preview_line(f"docker -H ssh://w1 {line}", snapshot).text.startswith("No preview yet: dnet-tui will")
    assert preview_line(f"docker {line}", replace(snapshot, listed={})).text.startswith("No preview yet: dnet-tui will")
    configure("lable!=keep")
    assert preview_line(f"docker {line}", snapshot).invalid


def test_marked_rows_respect_the_configured_prune_filters(configure: Callable[[str], object]) -> None:
    objects = image(A, created=1.0), image(B, labels={"tier": "web"}), Volume(name="v", node_id="mgr", created=1.0)
    classic, containerd = node_with(*objects), node_with(*objects, containerd_store=True)
    configure("label!=tier=db")
    assert prunable(objects, classic) == list(objects)
    assert prunable(objects, containerd) == list(objects[1:])
    configure("until=1h")
    assert prunable(objects[:2], classic) == [objects[0]]
    assert preview_line("docker image prune -a", containerd).text.startswith("No preview yet: dnet-tui will")
    for obj in objects[1:]:
        with pytest.raises(BadCommand):
            prunable([obj], containerd)


def test_a_container_without_a_status_text_is_described_by_its_state() -> None:
    container = Container(id="c", name="old", node_id="mgr", image="app:1", state="exited")
    assert planned("container prune", node_with(container)).lines == ("Removes old (app:1), exited.",)


@pytest.mark.parametrize("line", PRUNES)
@pytest.mark.parametrize(
    ("filters", "goes"),
    [
        ("label!=a --filter label!=other", ["spare"]),
        ("label!=a=2 --filter label!=other", ["kept", "spare"]),
        ("label=a --filter label=other", []),
        ("label=a --filter label=b=2", ["kept"]),
        ("label=a --filter label!=b", []),
    ],
)
def test_each_label_filter_alone_can_keep_an_object(line: str, filters: str, goes: list[str]) -> None:
    removed = deletes(planned(f"{line} --filter {filters}", labelled(a="1", b="2")))
    assert sorted(name.removesuffix(":1") for name in removed) == goes


@pytest.mark.parametrize("line", PRUNES)
def test_preview_with_an_invalid_filter_lists_nothing_to_remove(line: str) -> None:
    for name, listed in (("label", True), ("lable", False)):
        assert ("Removes kept" in preview(request_of(f"{line} --filter {name}=a"), labelled(a="1")).message) is listed


def test_container_prune_removes_only_this_nodes_stopped_containers() -> None:
    states = ("created", "dead", "exited", "paused", "restarting", "running")
    containers = [Container(id=state, name=state, node_id="mgr", state=state) for state in states]
    snapshot = node_with(*containers, Container(id="elsewhere", node_id="w1", state="exited"))
    assert deletes(planned("container prune", snapshot)) == ["created", "dead", "exited"]


def test_network_prune_keeps_dockers_own_networks() -> None:
    local = [Network(id=name, name=name, node_id="mgr") for name in ("bridge", "host", "none", "docker_gwbridge")]
    swarm = [Network(id=name, name=name, scope="swarm", ingress=name == "mesh") for name in ("mesh", "spare")]
    assert deletes(planned("network prune", node_with(*local, *swarm))) == ["spare"]


def test_marked_rows_exclude_volumes_that_docker_never_prunes() -> None:
    plain = Volume(name="plain", node_id="mgr")
    volumes = plain, changed(plain, name="nfs", options={"type": "nfs"}), changed(plain, name="ebs", driver="rexray")
    assert prunable(volumes, node_with(*volumes)) == [plain]


async def test_until_keeps_an_image_with_a_recent_tag_in_the_containerd_store() -> None:
    # GIVEN three images that were built long ago, of which the engine reports only two tags as old
    images = [image(*names, created=1.0) for names in ((A, "old:1"), (B, "both:1", "both:2"), (C, "new:1"))]
    engine, snapshot = Scripted(), node_with(*images, containerd_store=True)
    engine.reads["/images/json"] = [{"Id": A, "RepoTags": ["old:1"]}, {"Id": B, "RepoTags": ["both:1"]}]
    request = request_of("image prune -a --filter until=1h")
    assert deletes(await plan(request, snapshot, engine, env=CommandEnvironment(environ={}))) == ["old:1?noprune=1"]


@pytest.mark.parametrize(("state", "task", "count"), [("created", "t", 0), ("created", "", 1), ("exited", "t", 1)])
def test_a_waiting_task_keeps_its_container(state: str, task: str, count: int) -> None:
    container = Container(id="c", name="c", state=state, labels={"com.docker.swarm.task.id": task})
    assert len(container_plan.pruned(ContainerPrune(), Snapshot(containers={"c": container}))) == count

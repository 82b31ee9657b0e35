"""Defines the flags and builds the API requests of the commands that change images or the build cache.

These are ``docker image pull``, ``rm``, ``tag`` and ``prune``, as well as ``docker builder prune``.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, replace
from urllib.parse import urlencode

from backends.change.cli import value_types as types
from backends.change.cli.environment import CommandEnvironment, requires_newer_api
from backends.change.cli.flag_error import Example, refuse
from backends.change.cli.flags import CONTENT_TRUST, QUIET, Flag, FlagTable, Section, force_flag
from backends.change.cli.image_reference import name_and_tag, reference_error
from backends.change.cli.numbers import parse_duration
from backends.change.cli.platforms import platform_json
from backends.change.image.removal import repository, uses_containerd
from backends.change.pruning import PRUNE, Prune, PruneFilter, parse_until, prune_query
from backends.change.request import MultiTargetRequest, Request, SingleTargetRequest
from backends.change.steps import Recorder, image_segments, query
from backends.model import Kind, Snapshot

#: In seconds; removing gigabytes takes a while.
_PRUNE_TIMEOUT = 600.0


class ImagePull(SingleTargetRequest):
    syntax = "image pull NAME[:TAG|@DIGEST]"
    flags = FlagTable(
        (
            Flag("all-tags", types.BOOL, "Download all tagged images in the repository", Section.BASIC, short="a"),
            Flag(
                "platform",
                types.STRING,
                "Set platform if server is multi-platform capable",
                Section.BASIC,
                since="1.32",
            ),
            QUIET,
        ),
        ignored=(CONTENT_TRUST,),
    )


class ImageRemove(MultiTargetRequest):
    syntax = "image rm IMAGE [IMAGE...]"
    flags = FlagTable(
        (
            force_flag("Force removal of the image"),
            Flag("no-prune", types.BOOL, "Do not delete untagged parents", Section.BASIC),
            Flag(
                "platform",
                types.STRINGS,
                "Remove only the given platform variant (linux/amd64)",
                Section.BASIC,
                repeatable=True,
                since="1.50",
            ),
        )
    )

    @property
    def platforms(self) -> list[str]:
        return self.list_values("platform")


@dataclass(frozen=True, slots=True, kw_only=True)
class ImageTag(Request):
    syntax = "image tag SOURCE_IMAGE[:TAG] TARGET_IMAGE[:TAG]"
    interspersed = False
    argument_fields = ("source", "target")
    subject = "source"
    source: str
    target: str


class ImagePrune(Prune):
    syntax = "image prune"
    flags = FlagTable(
        (
            Flag("all", types.BOOL, "Remove all unused images, not just dangling ones", Section.BASIC, short="a"),
            *PRUNE.values(),
        )
    )
    accepted = ("dangling", *Prune.accepted)
    kind = Kind.IMAGE

    def required_keys(self, label: str, snapshot: Snapshot) -> tuple[str, ...]:
        # In the containerd store, label!=KEY=VALUE also keeps images without that key, and a ! after the key negates
        # the filter again.
        applies = uses_containerd(snapshot) and ("=" in label or label.endswith("!"))
        return (label.partition("=")[0],) if applies else ()

    def validate(self, snapshot: Snapshot) -> PruneFilter:
        # The docker CLI derives a ``dangling`` filter from --all. The engine rejects a second one that contradicts it.
        opposite = ("1", "true") if self.options.flag("all") else ("0", "false")
        for value in self.filters.get("dangling", ()):
            if value in opposite:
                raise refuse(
                    f"invalid filter 'dangling={value}'",
                    "filter",
                    "omit this filter; use --all to prune tagged images too",
                )
        return super().validate(snapshot)


async def pull(request: ImagePull, recorder: Recorder, env: CommandEnvironment) -> None:
    """Queues the API request for ``docker pull``. The request includes the user's registry credentials."""
    if problem := reference_error(request.name):
        raise refuse(problem, "NAME", Example("such as nginx:1.28"))
    name, tag = name_and_tag(request.name)
    all_tags = request.options.flag("all-tags")
    if all_tags and request.name != repository(request.name):
        raise refuse("tag can't be used with --all-tags/-a", "NAME", name)
    platform = request.options.text("platform")
    params = {"fromImage": name, **({} if all_tags else {"tag": tag}), **({"platform": platform} if platform else {})}
    headers = {"X-Registry-Auth": await asyncio.to_thread(env.credentials, request.name)}
    recorder.write("POST", f"/images/create{query(**params)}", headers=headers)


async def remove(request: ImageRemove, recorder: Recorder, env: CommandEnvironment) -> None:
    params = [(name, "1") for name, flag in (("force", "force"), ("noprune", "no-prune")) if request.options.flag(flag)]
    params += [("platforms", value) for value in dict.fromkeys(map(platform_json, request.platforms))]
    tail = f"?{urlencode(params)}" if params else ""
    for name in request.names:
        if not name.strip():
            raise refuse("invalid image name or ID: value is empty", "IMAGE", "use the name of an image")
        recorder.write("DELETE", f"/images/{image_segments(name)}{tail}", missing_ok=request.options.flag("force"))


async def tag(request: ImageTag, recorder: Recorder, env: CommandEnvironment) -> None:
    for argument, text in (("SOURCE_IMAGE", request.source), ("TARGET_IMAGE", request.target)):
        if problem := reference_error(text):
            raise refuse(f'Error parsing reference: "{text}" is not a valid repository/tag: {problem}', argument)
    if "@" in request.target:
        raise refuse("refusing to create a tag with a digest reference", "TARGET_IMAGE", "NAME:TAG")
    name, target_tag = name_and_tag(request.target)
    recorder.write("POST", f"/images/{image_segments(request.source)}/tag{query(repo=name, tag=target_tag)}")


class BuilderPrune(Prune):
    syntax = "builder prune"
    flags = FlagTable(
        (
            Flag("all", types.BOOL, "Remove all unused build cache, not just dangling ones", Section.BASIC, short="a"),
            Flag("keep-storage", types.BYTES, "Amount of disk space to keep for cache", Section.BASIC),
            *PRUNE.values(),
        )
    )
    accepted = (*Prune.accepted, "unused-for", "id", "parent", "type", "description", "inuse", "shared", "private")

    def validate(self, snapshot: Snapshot) -> PruneFilter:
        checked, filter_values = super().validate(snapshot), self.filters
        if {"until", "unused-for"} <= filter_values.keys():
            raise refuse('conflicting filters: "until" and "unused-for"', "filter", "use only one")
        for name in sorted(filter_values.keys() - {"label", "label!"}):
            if len(filter_values[name]) > 1:
                raise refuse(f"filter '{name}' expects only one value", "filter", "use only one")
            if not filter_values[name][0]:
                raise refuse(f"filter '{name}' has no value", "filter", "add a value, or omit the filter")
        for age in filter_values.get("until") or filter_values.get("unused-for", ()):
            checked = replace(checked, until=parse_until(age, snapshot))
            if requires_newer_api("1.42", snapshot.engine.api_version if snapshot.engine is not None else ""):
                try:
                    parse_duration(age)
                except ValueError:
                    raise refuse(
                        f'this engine accepts only a duration, not "{age}"', "filter", Example("such as 24h")
                    ) from None
        return checked


async def prune_builds(request: BuilderPrune, recorder: Recorder, env: CommandEnvironment) -> None:
    params = ["all=1" if request.options.flag("all") else "", prune_query(request).removeprefix("?")]
    if size := request.value("keep-storage"):
        params.append(
            f"{'keep-storage' if requires_newer_api('1.48', recorder.api_version) else 'reserved-space'}={size}"
        )
    recorder.write("POST", f"/build/prune?{'&'.join(filter(None, params))}".removesuffix("?"), timeout=_PRUNE_TIMEOUT)

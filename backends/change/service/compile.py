"""Translates ``docker service`` commands into the API calls that the docker CLI would make."""

from __future__ import annotations

import asyncio
import copy
from typing import Any

from backends.change.cli.environment import CommandEnvironment, requires_newer_api
from backends.change.cli.flag_error import BadCommand, Example, FlagError, refuse
from backends.change.cli.flags import FlagTable, OptionSet
from backends.change.cli.image_reference import with_digest, with_tag
from backends.change.diagnostic import warning
from backends.change.service.parts import Build, SpecPart
from backends.change.service.registry import failure_reason, look_up
from backends.change.service.requests import ServiceCreate, ServiceRollback, ServiceScale, ServiceUpdate
from backends.change.steps import Recorder, awaited_id, filters, name_segment, query, segment
from backends.model.spec import Spec, assign, ensure_dict, nested, target_of
from backends.util.errors import NotFound


def new_spec(request: ServiceCreate, env: CommandEnvironment) -> Build:
    """Builds the spec for ``service create`` without contacting the engine.

    Values that need a lookup, such as network IDs and the image digest, are filled in later. Raises ``BadCommand`` with
    every error found.
    """
    _require_image(request.image, "IMAGE")
    container: Spec = {"Image": request.image, "Init": False, "DNSConfig": {}}
    if request.command:
        container["Args"] = list(request.command)
    spec: Spec = {
        "Labels": {},
        "TaskTemplate": {
            "ContainerSpec": container,
            "Resources": {"Limits": {}, "Reservations": {}},
            "Placement": {},
            "ForceUpdate": 0,
        },
        "Mode": {"Replicated": {}},
        "EndpointSpec": {"Mode": "vip"},
    }
    build = Build(spec, env)
    _apply(build, ServiceCreate.flags, request.options)
    rollout = next((name for name in request.options if name.startswith(("update-", "rollback-"))), "")
    if rollout and not spec["Mode"].keys().isdisjoint(("ReplicatedJob", "GlobalJob")):
        raise refuse("update and rollback configuration is not supported for jobs", rollout, "omit it")
    return build


def updated_spec(before: Spec, options: OptionSet, env: CommandEnvironment) -> Build:
    """Applies ``docker service update`` flags to a copy of a service spec.

    ``before`` is the current spec. The new spec is in the result's ``spec`` attribute. Settings that no flag changes
    are kept as they are, including unknown fields and the order of lists.

    The engine is not queried, so the caller must still apply the flags that need a lookup. For example,
    ``--network-add`` needs the network's ID.
    """
    build = Build(copy.deepcopy(before), env, updating=True)
    _apply(build, ServiceUpdate.flags, options)
    if options.flag("force"):
        build.task["ForceUpdate"] = int(build.task.get("ForceUpdate") or 0) + 1
    return build


def _require_image(image: str, flag: str) -> None:
    if not image.strip():
        raise refuse("An image is required.", flag, Example("such as nginx:1.27"))


def _apply(build: Build, table: FlagTable, options: OptionSet) -> None:
    by_part: dict[SpecPart, dict[str, list[Any]]] = {}
    for name, values in options.parsed(table).items():
        if table[name].part is not None:
            by_part.setdefault(table[name].part, {})[name] = values
    errors: list[FlagError] = []
    for part, flag_values in by_part.items():
        try:
            (part.update if build.updating else part.create)(build, flag_values)
        except BadCommand as failure:
            errors += failure.errors
    if errors:
        raise BadCommand(*errors)


async def create(request: ServiceCreate, recorder: Recorder, env: CommandEnvironment) -> None:
    build = new_spec(request, env)
    attached = await _attachments(build, recorder, "network")
    if attached:
        build.task["Networks"] = sorted(attached, key=target_of)
    await _add_references(build, recorder, env)
    auth = await _auth(request.image, request.options, env)
    await _resolve_image(build, request.options, recorder, auth)
    recorder.write("POST", "/services/create", build.spec, _headers(auth))
    recorder.warnings += [each.message for each in build.warnings]


async def update(request: ServiceUpdate, recorder: Recorder, env: CommandEnvironment) -> None:
    service = await _service(request.name, recorder)
    options = request.options
    params = {}
    if options.flag("rollback"):
        if set(options) - {"rollback", "detach", "quiet"}:
            raise refuse("other flags may not be combined with --rollback", "rollback", "omit the other flags")
        params["rollback"] = "previous"
    build = updated_spec(service.get("Spec") or {}, options, env)
    if build.networks or build.networks_removed:
        await _change_networks(build, recorder)
    await _add_references(build, recorder, env)
    auth = await _auth(str(build.container.get("Image", "")), options, env)
    if "image" in options:
        _require_image(options.text("image"), "image")
        await _resolve_image(build, options, recorder, auth)
    if not auth:
        params["registryAuthFrom"] = "spec"
    recorder.warnings += [each.message for each in build.warnings]
    _replace(service, build.spec, recorder, params, auth)


async def rollback(request: ServiceRollback, recorder: Recorder, env: CommandEnvironment) -> None:
    """Queues the API request for ``docker service rollback`` in ``recorder``, without sending it.

    The request contains the service's current spec, but the engine ignores it and restores the previous spec.
    """
    service = await _service(request.name, recorder)
    _replace(service, copy.deepcopy(service.get("Spec") or {}), recorder, {"rollback": "previous"})


async def scale(request: ServiceScale, recorder: Recorder, env: CommandEnvironment) -> None:
    for name, count in request.replicas:
        service = await _service(name, recorder)
        spec = copy.deepcopy(service.get("Spec") or {})
        mode = ensure_dict(spec, "Mode")
        if isinstance(mode.get("Replicated"), dict):
            mode["Replicated"]["Replicas"] = count
        elif isinstance(mode.get("ReplicatedJob"), dict):
            mode["ReplicatedJob"]["TotalCompletions"] = count
        else:
            message = f"{name}: scale can only be used with replicated or replicated-job mode"
            raise refuse(message, "SERVICE", "a global service runs one task on each node that its constraints allow")
        _replace(service, spec, recorder)


async def _service(name: str, recorder: Recorder) -> Spec:
    return await recorder.get(f"/services/{name_segment('service', name)}{query(insertDefaults='false')}")


def _replace(
    service: Spec, after: Spec, recorder: Recorder, params: dict[str, str] | None = None, auth: str = ""
) -> None:
    """Queues an API request in ``recorder`` that replaces a service's spec. ``after`` is the new spec."""
    recorder.update("service", service, after, str(nested(service, "Spec", "Name") or ""), params, _headers(auth))


# Networks, secrets and configs


async def _network_id(name: str, recorder: Recorder, flag: str) -> str:
    name = name.strip()
    if not name:
        raise refuse("invalid network name or ID: value is empty", flag, "use the name of a network")
    try:
        network = await recorder.get(f"/networks/{segment(name)}{query(scope='swarm')}")
    except NotFound as error:
        raise refuse(error.original, flag, "use the name of a swarm network") from error
    return str(network.get("Id", ""))


async def _attachments(build: Build, recorder: Recorder, flag: str) -> list[Spec]:
    """Converts the networks of ``--network`` or ``--network-add`` to entries for a service spec's ``Networks`` list.

    Each network's name is replaced by its ID.
    """
    return [{**new, "Target": await _network_id(new["Target"], recorder, flag)} for new in build.networks]


async def _change_networks(build: Build, recorder: Recorder) -> None:
    """Applies ``--network-rm`` and ``--network-add`` to a service spec.

    If the spec lists its networks in the deprecated top-level ``Networks`` field, they are moved to ``TaskTemplate``.
    """
    before = build.task.get("Networks") or build.spec.get("Networks") or []
    build.spec.pop("Networks", None)
    removed_ids = [await _network_id(name, recorder, "network-rm") for name in build.networks_removed]
    attachments = [attachment for attachment in before if attachment.get("Target") not in removed_ids]
    for new, attachment in zip(build.networks, await _attachments(build, recorder, "network-add"), strict=True):
        if any(target_of(other) == attachment["Target"] for other in attachments):
            message = f"service is already attached to network {new['Target']}"
            raise refuse(message, "network-add", "omit it")
        attachments.append(attachment)
    assign(build.task, "Networks", sorted(attachments, key=target_of))


async def _add_references(build: Build, recorder: Recorder, env: CommandEnvironment) -> None:
    """Adds the requested secrets and configs to the container spec, looking up their IDs.

    If the credential spec names a config, that name is also replaced by the config's ID.
    """
    for kind, pending in build.references.items():
        resolved = await _references(pending, kind, recorder, env)
        if resolved:
            key = f"{kind.capitalize()}s"
            build.container[key] = [*(build.container.get(key) or ()), *resolved]
    credential = nested(build.container, "Privileges", "CredentialSpec")
    if isinstance(credential, dict) and credential.get("Config") and build.references["config"]:
        ids = {config.get("ConfigName"): config.get("ConfigID") for config in build.container.get("Configs") or ()}
        credential["Config"] = ids.get(credential["Config"], credential["Config"])


async def _references(pending: list[Spec], kind: str, recorder: Recorder, env: CommandEnvironment) -> list[Spec]:
    name_key, id_key = f"{kind.capitalize()}Name", f"{kind.capitalize()}ID"
    # A credential spec's config is added only once, however often it is referenced.
    runtime = {ref[name_key]: ref for ref in pending if "Runtime" in ref}
    refs = [*(ref for ref in pending if "Runtime" not in ref), *runtime.values()]
    if not refs:
        return []
    names = [ref[name_key] for ref in refs]
    listed = await recorder.list(f"/{kind}s{query(filters=filters(name=names))}")
    ids = {name: awaited_id(noun, name) for noun, name in env.pending if noun == kind}
    ids |= {nested(entry, "Spec", "Name"): nested(entry, "ID") for entry in listed}
    for name, ref in zip(names, refs, strict=True):
        if name not in ids:
            flag = "credential-spec" if name in runtime else kind
            raise refuse(f"{kind} not found: {name}", flag, f"create it with docker {kind} create")
        # The ID comes before the name, as in the CLI's output.
        del ref[name_key]
        ref |= {id_key: ids[name], name_key: name}
    return refs


# Image


async def _auth(image: str, options: OptionSet, env: CommandEnvironment) -> str:
    return await asyncio.to_thread(env.credentials, image) if options.flag("with-registry-auth") else ""


def _headers(auth: str) -> dict[str, str] | None:
    return {"X-Registry-Auth": auth} if auth else None


async def auth_headers(image: str, options: OptionSet, env: CommandEnvironment) -> dict[str, str] | None:
    """Returns the header with the registry credentials for ``image``, if ``--with-registry-auth`` is given."""
    return _headers(await _auth(image, options, env))


def platforms_of(distribution: Spec) -> list[Spec]:
    """Converts an image's platforms to a service spec's ``Placement.Platforms`` list.

    ``distribution`` is the response to ``GET /distribution/IMAGE/json``.
    """
    return [_platform(platform) for platform in distribution.get("Platforms") or ()]


async def _resolve_image(build: Build, options: OptionSet, recorder: Recorder, auth: str) -> None:
    """Looks up the service's image in its registry, and writes the image's digest and platforms to the service spec.

    If the lookup fails, it adds a warning and leaves the image without a digest.
    """
    image = build.container["Image"] = with_tag(str(build.container.get("Image", "")))
    # Engines before API 1.30 cannot query a registry.
    if options.flag("no-resolve-image") or requires_newer_api("1.30", recorder.api_version):
        return
    distribution = await look_up(recorder, image, _headers(auth))
    if distribution is None:
        reason = failure_reason(image, recorder.unresolved[image], sends_login=bool(auth))
        build.warnings.append(
            warning(
                f"image {image} could not be accessed on a registry to record its digest: {reason}."
                + ("" if "@" in image else " Nodes may run different versions of the image.")
            )
        )
        return
    digest = nested(distribution, "Descriptor", "digest")
    if digest:
        build.container["Image"] = with_digest(image, str(digest))
    if platforms := platforms_of(distribution):
        ensure_dict(build.task, "Placement")["Platforms"] = platforms


def _platform(platform: Spec) -> Spec:
    """Converts an image's platform, as a registry reports it, to a ``Placement.Platforms`` entry.

    The architecture ``arm`` is omitted: nodes report names such as ``armv7l``, so it would match no node.
    """
    result: Spec = {}
    architecture = str(platform.get("architecture", ""))
    assign(result, "Architecture", "" if architecture.lower() == "arm" else architecture)
    assign(result, "OS", platform.get("os"))
    return result

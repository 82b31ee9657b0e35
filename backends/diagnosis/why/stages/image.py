"""Images that a node cannot get. Most engines report every failed pull as "No such image"."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from difflib import get_close_matches

from backends.change.cli.image_reference import name_and_tag, registry_of, with_tag
from backends.change.service.pinning import constraint_for
from backends.change.service.registry import LookupFailure, failure_reason
from backends.diagnosis.faults.keeping_data import keeping_data
from backends.diagnosis.fix import Fix, FixEffect
from backends.diagnosis.why.case import Case, CauseRule
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation, joined_advice
from backends.diagnosis.why.fixes import pin_to
from backends.diagnosis.why.process import host_disk
from backends.diagnosis.why.queries import ApiPathQuery, InspectQuery, RegistryAnswer, RegistryQuery
from backends.diagnosis.why.rules import certain, on_error, other_nodes
from backends.model import Kind, Node, Snapshot
from backends.model.spec import nested
from backends.state.constraints import platform_fits
from backends.state.deploy_tools import Aspect, is_local_build, managed_by
from backends.state.overwriting import pin_setting, tool_advice
from backends.state.placement import placement
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import listing, short_image, size

_SLOW_PULL = 20.0
#: Seconds. A fix does not leave the user waiting longer for Swarm's next attempt.
_LONG_DELAY = 30.0
_LOW_DISK = 200 << 20
_SEND_LOGIN = ("--with-registry-auth", "--force")
_PLATFORM = r"no matching manifest|no match for platform|the specified platform|cannot be used on this platform"


def wrong_platform(case: Case, platforms: tuple[str, ...], subject: str = "") -> Explanation:
    """``platforms`` is empty if unknown. ``subject`` is the program, if only that is at fault."""
    node = case.snapshot.nodes.get(case.task.node_id) or Node(id="")
    own = next((one for one in ("linux/amd64", "linux/arm64") if platform_fits(node, (one,))), node.architecture)
    subject = subject or f"image {short_image(case.task.image)}"
    message = f"{subject} is built for {listing(platforms) or 'another platform'}, but {case.node} is {own}"
    fix = pin_to(case, [one for one in other_nodes(case) if platforms and platform_fits(one, platforms)])
    advice = f"Use an image for {own}, or rebuild it and its programs: docker buildx build --platform {own}"
    return certain(Cause.WRONG_PLATFORM, message, (), fix, advice)


def _full_disk(case: Case, *evidence: str) -> Explanation:
    fix = Fix.of(FixEffect.DOCKER, "docker image prune -f").on(case.node).warned("Deletes the untagged images.")
    advice = "If that frees too little, enlarge the disk; docker system df shows what uses it."
    return certain(Cause.NODE_DISK_FULL, f"Docker's disk on {case.node} is full", evidence, fix, advice)


@on_error(r"^(?!.*(?:cgroup|keyring|inotify)).*no space left on device")
def _no_space(case: Case, _: re.Match[str]) -> Explanation:
    return _full_disk(case)


@on_error(
    r"^(?!starting container)(?:(No such image)|unauthorized|denied|.*(?:pull access denied|failed to resolve reference"
    rf"|manifest (?:for|unknown)|https?://\S+/v2/|toomanyrequests|error from registry|{_PLATFORM}))"
)
def _not_pulled(case: Case, match: re.Match[str]) -> Explanation:
    task = case.task
    manager = case.ask(RegistryQuery("", task.image))
    if re.search(_PLATFORM, task.error):
        return wrong_platform(case, manager.platforms if manager else ())
    own = None if match[1] else RegistryAnswer(task.error)
    own = own or (
        manager if task.node_id == case.snapshot.node_id else case.ask(RegistryQuery(task.node_id, task.image))
    )
    if case.ask(InspectQuery(task.node_id, Kind.IMAGE, task.image)):
        message = f"{case.node} could not pull {short_image(task.image)}, but has it now"
        return Explanation(Cause.PULL_FAILED, message, fix=case.update("--force"))
    answers = {case.snapshot.node_name(case.snapshot.node_id): manager, case.node: own}
    evidence = (f"registry lookup from {name}: {one.error or 'found'}" for name, one in answers.items() if one)
    explanation = _pull_failure(case, manager, own)
    return replace(explanation, evidence=(*evidence, *explanation.evidence))


def _pull_failure(case: Case, manager: RegistryAnswer | None, own: RegistryAnswer | None) -> Explanation:
    """``own`` is the answer that the task's node gets."""
    image, name, registry = case.task.image, short_image(case.task.image), registry_of(case.task.image)
    answer = manager if manager and (own is None or own.failure is LookupFailure.DENIED) else own
    if answer and not answer.failure:
        return _despite_registry(case, answer, is_reached=own is not None)
    failure = answer.failure if answer else None
    if failure is LookupFailure.MISSING and name != image:
        tag = case.ask(RegistryQuery("", name))
        if tag and not tag.failure:
            fix = case.update("--image", name, *["--with-registry-auth"] * tag.used_login)
            return certain(Cause.DIGEST_GONE, f"the pinned digest of {name} is no longer in its registry", fix=fix)
    # A local build has no digest, and its name stands for Docker Hub.
    may_be_local = registry == "docker.io" and name == image and failure is not LookupFailure.RATE_LIMIT
    is_unpublished = failure is LookupFailure.MISSING or (may_be_local and (manager is None or manager.failure))
    if is_unpublished and (explanation := _unpublished(case, answer)):
        return explanation
    if answer is None:
        message = f"{case.node} cannot pull {name}, and {registry} does not respond in time"
        return Explanation(Cause.PULL_FAILED, message, advice=_try_pull(case))
    explanation = _refusal(case, answer, works_on_manager=manager is not None and manager.failure is not failure)
    return explanation if own else replace(explanation, confirmed=False)


def _unpublished(case: Case, answer: RegistryAnswer | None) -> Explanation | None:
    return _elsewhere(case) or _without_registry(case) or _lost_build(case) or _wrong_name(case, answer)


def _lost_build(case: Case) -> Explanation | None:
    image, managed = case.task.image, managed_by(case.service, case.snapshot)
    if managed is None or not is_local_build(image, case.service, managed):
        return None
    message = f"image {image} is a build of {managed.tool.name} that no registry has, and it is not on {case.node}"
    evidence = ("no other node is known to have it; a prune removes an image that no container uses",)
    advice = tool_advice(case.service, Aspect.IMAGE, case.snapshot, "deploy it again, which builds the image anew")
    return Explanation(Cause.IMAGE_NOT_FOUND, message, evidence, advice=advice, confirmed=managed.is_certain)


def _try_pull(case: Case) -> str:
    return f"To see the reason, run on {case.node}: {command_line('docker pull', short_image(case.task.image))}"


def _elsewhere(case: Case) -> Explanation | None:
    image, name = case.task.image, short_image(case.task.image)
    tasks = relations(case.snapshot).tasks_of(case.service.id)
    running = {task.node_id for task in tasks if task.state == "running" and task.image == image}
    copies = {one.id: case.ask(InspectQuery(one.id, Kind.IMAGE, image)) for one in other_nodes(case)}
    nodes = [one for one in other_nodes(case) if one.id in running or copies[one.id]]
    if not nodes:
        return None
    rejected = {task.node_id for task in tasks if task.error == case.task.error}
    others = placement(case.service, Snapshot(nodes={one.id: one for one in other_nodes(case) if one not in nodes}))
    lacking = [case.node, *(one.name for one in others.fitting if one.id in rejected or copies[one.id] == {})]
    holders = listing([one.name for one in nodes], 2)
    message = f"image {name} is on {holders} but not on {listing(sorted(lacking))}, which cannot pull it"
    advice = "Push it to a registry (a private one needs --with-registry-auth)."
    if "@" in image:  # a loaded image has no digest
        return certain(Cause.IMAGE_ONLY_LOCAL, message, (), pin_to(case, nodes), advice)
    # After a rollback, the service may have another image than the task that failed.
    is_current = case.snapshot.services[case.service.id].image == image
    targets = sorted((case.node, *(one.name for one in others.fitting)))
    copy = Fix.of(
        FixEffect.COPY_IMAGE, "dnet-tui copy-image", *([case.service.name] if is_current else [image, *targets])
    )
    if case.service.restart.delay > _LONG_DELAY:
        copy = Fix.chain(copy, case.update("--force"))
    return certain(Cause.IMAGE_ONLY_LOCAL, message, (), copy, _lasting_remedies(case, nodes, advice))


def _lasting_remedies(case: Case, holders: Sequence[Node], push: str) -> str:
    """A copy lasts only until the next build."""
    service, snapshot = case.service, case.snapshot
    lead_in = "Each new build needs another copy."
    pin = pin_to(case, holders)
    managed = managed_by(service, snapshot)
    if managed is None:
        kept_there = keeping_data(pin, snapshot)
        return joined_advice(lead_in, push, f"Or keep it on a node with the image: {kept_there}" if kept_there else "")
    registry = tool_advice(service, Aspect.REGISTRY, snapshot, "set up a registry and deploy again")
    if not pin or managed.tool.pins_by_id:  # that field exists only for apps with data
        return f"{lead_in} {registry}"
    setting = pin_setting(managed, service, constraint_for(holders[0], snapshot), snapshot)
    return f"{lead_in} {registry} Or keep it on {holders[0].name} ({setting})."


def _tags(case: Case, node_id: str) -> set[str]:
    images = case.ask(ApiPathQuery(node_id, "/images/json")) or ()
    return {short_image(tag) for image in images for tag in image.get("RepoTags") or ()}


def _without_registry(case: Case) -> Explanation | None:
    name, tags = with_tag(short_image(case.task.image)), _tags(case, case.task.node_id) | _tags(case, "")
    full = min((tag for tag in tags if tag.endswith(f"/{name}") and registry_of(tag) != "docker.io"), default="")
    if not full or registry_of(name) != "docker.io":
        return None
    # Without the flag, that registry would get the service's stored login.
    fix = case.update("--image", full, "--with-registry-auth").warned(f"Check that {full} was meant.")
    return Explanation(Cause.IMAGE_NOT_FOUND, f"image {name} lacks its registry: there is {full}", fix=fix)


def _wrong_name(case: Case, answer: RegistryAnswer | None) -> Explanation | None:
    name, previous = with_tag(short_image(case.task.image)), case.service.previous_image
    tags = sorted((_tags(case, case.task.node_id) or _tags(case, "")) - {name})
    tags = [tag for tag in tags if registry_of(tag) == registry_of(name)]  # another one would get the stored login
    siblings = [tag for tag in tags if name_and_tag(tag)[0] == name_and_tag(name)[0]]
    near = get_close_matches(name, siblings or tags, 3, 0 if siblings else 0.9)
    evidence = (f"similar local images: {listing(near)}",) if near else ()
    if case.service.rollback_may_help and short_image(previous) != name and registry_of(previous) == registry_of(name):
        fix = case.update("--image", previous)
    elif near:
        fix = case.update("--image", near[0]).warned("This is a guess. Another version may not suit existing data.")
    else:
        fix = case.update("--image", "IMAGE", placeholders=("IMAGE",))
    advice = "Correct the name or the tag, or push the image."
    if answer and answer.failure is LookupFailure.MISSING:
        return certain(Cause.IMAGE_NOT_FOUND, f"image {name} does not exist in its registry", evidence, fix, advice)
    if not near:
        return None
    why = "denies access" if answer and answer.failure is LookupFailure.DENIED else "is unreachable"
    message = f"image {name} is misnamed or was never built: {near[0]} exists, and docker.io {why}"
    return Explanation(Cause.IMAGE_NOT_FOUND, message, evidence, fix, f"{advice} If it is private, send a login.")


def _despite_registry(case: Case, answer: RegistryAnswer, *, is_reached: bool) -> Explanation:
    """Explains a failed pull of an image that the registry has."""
    node_id, registry = case.task.node_id, registry_of(case.task.image)
    if (node := case.snapshot.nodes.get(node_id)) and not platform_fits(node, answer.platforms):
        return wrong_platform(case, answer.platforms)
    if root := nested(case.ask(ApiPathQuery(node_id, "/info")), "DockerRootDir"):
        disk = host_disk(case, root)
        if disk and disk.available < _LOW_DISK:
            return _full_disk(case, f"{root} has {size(disk.available)} free")
    if answer.used_login:
        message = f"{registry} requires a login, and the service has none or an expired one"
        evidence = ("the registry denies anonymous access, and accepts your login",)
        advice = "Also pass --with-registry-auth to docker stack deploy."
        return Explanation(Cause.REGISTRY_LOGIN, message, evidence, case.update(*_SEND_LOGIN), advice, is_reached)
    if is_reached:
        message = f"the pull failed on {case.node} although {registry} has the image: an outage, or an expired login"
        return Explanation(Cause.PULL_FAILED, message, (), case.update(*_SEND_LOGIN), _try_pull(case))
    message = f"{case.node} cannot reach or does not trust {registry}, where the manager finds the image"
    advice = f"Compare the DNS, proxy, insecure-registries and /etc/docker/certs.d of the two nodes. {_try_pull(case)}"
    return _loopback(case) or Explanation(Cause.PULL_FAILED, message, advice=advice)


def _loopback(case: Case) -> Explanation | None:
    host, _, port = (registry := registry_of(case.task.image)).partition(":")
    ports = (one for service in case.snapshot.services.values() for one in service.ports if one.mode == "ingress")
    if host not in ("localhost", "127.0.0.1") or any(str(one.published) == port for one in ports):
        return None
    message = f"the registry {registry} is local to the manager; on {case.node} that address is the node itself"
    advice = "Name the registry by an address that all nodes reach, or run it as a service with a published port."
    return Explanation(Cause.REGISTRY_ON_LOCALHOST, message, (), pin_to(case, other_nodes(case)[:1]), advice)


def _refusal(case: Case, answer: RegistryAnswer, *, works_on_manager: bool) -> Explanation:
    image, node, registry = case.task.image, case.node, registry_of(case.task.image)
    reason = failure_reason(image, BackendError(answer.error), sends_login=answer.used_login)
    login = f"First run {command_line('docker login', registry)}"
    if answer.failure is LookupFailure.DENIED:
        advice = f"{login}, or correct the name {short_image(image)}."
        return Explanation(Cause.REGISTRY_LOGIN, reason, (), case.update(*_SEND_LOGIN), advice)
    if answer.failure is LookupFailure.RATE_LIMIT:
        return certain(Cause.REGISTRY_RATE_LIMIT, reason, (), case.update(*_SEND_LOGIN), f"{login}, or use a mirror.")
    if "HTTP response to HTTPS client" in answer.error:
        setting = f'"insecure-registries": ["{registry}"]'
        advice = f"Give it TLS, or add {setting} to /etc/docker/daemon.json on {node} and run systemctl reload docker."
        return certain(Cause.REGISTRY_NOT_TRUSTED, f"{registry} uses plain HTTP, which {node} refuses", advice=advice)
    if answer.failure is LookupFailure.CERTIFICATE:
        advice = f"Issue a current certificate with the registry's name as a SAN, and check the clock of {node}."
        if "unknown authority" in answer.error:
            reason = f"{node} does not trust the certificate of {registry}"
            advice = f"Copy the registry's CA certificate to /etc/docker/certs.d/{registry}/ca.crt on {node}."
        return certain(Cause.REGISTRY_NOT_TRUSTED, reason, advice=advice)
    if answer.failure is LookupFailure.OTHER:
        return Explanation(Cause.PULL_FAILED, f"{node} cannot pull {short_image(image)}", advice=_try_pull(case))
    if works_on_manager and (explanation := _loopback(case)):
        return replace(explanation, confirmed=True)
    advice = f"Start the registry, or open the route and firewall from {node} to it."
    if "proxyconnect" in answer.error:
        reason, advice = "its HTTP proxy is unreachable", f"Correct the proxy of dockerd on {node}, or its NO_PROXY."
    elif host := re.search(r"lookup ([\w.-]+)", answer.error):
        reason, advice = f"{host[1]} does not resolve", f"Correct the image's name, or the DNS or /etc/hosts of {node}."
    return certain(Cause.REGISTRY_UNREACHABLE, f"{node} lacks {short_image(image)}, and {reason}", advice=advice)


def _pulling(case: Case) -> Explanation | None:
    task = case.task
    if task.state != "preparing" or case.now - (task.since or case.now) < _SLOW_PULL:
        return None
    has_remote = any(one.filesystem or one.driver not in ("", "local") for one in case.service.mounts)
    if has_remote and case.ask(InspectQuery(task.node_id, Kind.IMAGE, task.image)) != {}:
        message = f"{case.node} waits for a volume's server or plugin, or for the registry"
        return Explanation(
            Cause.VOLUME_MOUNT_FAILED, message, advice=f"Check that {case.node} reaches the file server."
        )
    message = f"{case.node} is still pulling {short_image(task.image)}: it is large, or the registry stalls"
    return Explanation(Cause.IMAGE_PULLING, message, advice=_try_pull(case))


RULES: tuple[CauseRule, ...] = (_no_space, _not_pulled, _pulling)

"""Plans ``docker stack`` commands: queues their API requests without sending them.

The real docker CLI is run to parse the compose file. Its GET requests are forwarded to the engine. All other requests
are queued for later, and the CLI gets a simulated success response.
"""

from __future__ import annotations

import asyncio
import json
import os
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, Protocol
from urllib.parse import parse_qsl, unquote

from backends.change.cli import value_types as types
from backends.change.cli.credentials import helper_error
from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError, refuse
from backends.change.cli.image_reference import with_tag
from backends.change.existing import network_differences
from backends.change.request import render
from backends.change.service.check import taken_ports
from backends.change.service.logins import has_login
from backends.change.service.pinning import keep_pin, overruled_warnings
from backends.change.service.registry import LookupFailure, failure_fix, failure_reason, look_up
from backends.change.service.stopping import is_job
from backends.change.stack.adopted import adopt, adopted
from backends.change.stack.compose_file import Culprit
from backends.change.stack.hints import DeployHints
from backends.change.stack.history import declared_by, plan_revision
from backends.change.stack.intercept import LOG_LINE, CliRequest, docker_cli, run_docker
from backends.change.stack.last_deploy import deploy_record, load_deploy, save_deploy
from backends.change.stack.limits import check_referenced_files, checked_file
from backends.change.stack.loopback import loopback_ports, written_ports
from backends.change.stack.reconcile import reconciled_spec
from backends.change.stack.remains import is_removed, read_remains
from backends.change.stack.requests import StackDeploy, StackRemove
from backends.change.stack.revisions import StackState, read_revisions, read_stack
from backends.change.stack.shared_versions import warn_of_old_versions
from backends.change.stack.validity import violations
from backends.change.steps import ApiCall, Lookup, Recorder, filters, query, segment
from backends.model import STACK_LABEL
from backends.model.api import Json
from backends.model.container import PROJECT_LABEL
from backends.model.guard import is_guard_spec
from backends.model.spec import Spec, as_object, image_of, nested, replicas
from backends.util.errors import ApiError, BackendError, NotFound
from backends.util.quoting import command_line
from backends.util.redaction import redacted_text
from backends.util.wording import listing, short_image

#: Order of the requests: pruning frees ports, and services depend on everything else.
_ORDER = ("DELETE", "networks", "secrets", "configs", "services")
#: CLI output lines that are irrelevant here.
_IGNORED_LINES = ("Since --detach=false was not specified", "In a future release, --detach=false")
#: Part of the engine's error about an update that changes the content of a secret or config.
OTHER_CONTENT = "only updates to Labels"
_CLI_NO_DIGEST = "could not be accessed on a registry"
#: Number of concurrent registry lookups or validations.
_CONCURRENCY = 8
_NO_CLI = (
    "Stacks need the docker CLI on this machine to read the compose file",
    "install docker-ce-cli, or docker-cli; the engine is not needed here",
)


class Locate(Protocol):
    def __call__(self, message: str, culprit: Culprit | None = None) -> FlagError:
        """Finds the Compose file line that an error message is about, and returns an error that points at that line.

        Only a message of the docker CLI comes without a ``culprit``.
        """


class CliResponder:
    """A stand-in engine that finds out what ``docker stack deploy`` would change.

    The docker CLI sends its requests here. GET requests are forwarded to the real engine. All others are only recorded.
    """

    def __init__(self, recorder: Recorder, images: Collection[str] = ()) -> None:
        self._recorder, self._images = recorder, sorted(map(with_tag, images))
        self.writes: list[CliRequest] = []
        self._created: dict[str, list[Json]] = {"secrets": [], "configs": []}
        self.services: dict[str, Spec] = {}
        """The stack's current services, by ID."""
        self._networks: dict[str, Spec] = {}
        self.kept_networks: dict[str, tuple[Spec, Spec]] = {}
        """Maps the name of each existing stack network to that network and its definition in the compose file."""
        self.kept: dict[str, str] = {}
        """The IDs of the services that ``keep`` protects, by name."""
        self._responses: dict[str, Any] = {}
        self._digests: dict[str, asyncio.Task[Spec | None]] = {}
        self._registry_slots = asyncio.Semaphore(_CONCURRENCY)

    async def _digest(self, image: str, headers: Mapping[str, str]) -> Json:
        """Looks up an image in its registry once, although the docker CLI asks for each service that uses the image.

        The CLI's first lookup without a login also starts those of ``self._images``.
        """

        async def in_turn(name: str) -> Spec | None:
            async with self._registry_slots:
                return await look_up(self._recorder, name, headers)

        for name in (image, *(() if headers else self._images)):
            if name not in self._digests:
                self._digests[name] = asyncio.create_task(in_turn(name))
        if (response := await self._digests[image]) is None:
            raise ApiError("the registry lookup failed", status=502)
        return response

    async def close(self) -> None:
        for task in self._digests.values():
            task.cancel()
        await asyncio.gather(*self._digests.values(), return_exceptions=True)

    def keep(self, names: Collection[str]) -> None:
        """Protects services that are not in the Compose file from ``--prune``.

        ``names`` lists the services to protect. They are also left out of the "Not in the file" warning.
        """
        self.kept = {name: id for id, service in self.services.items() if (name := service["Spec"]["Name"]) in names}
        self.writes = [call for call in self.writes if call.path.removeprefix("/services/") not in self.kept.values()]

    @property
    def not_in_file(self) -> list[str]:
        """Names of the stack's services that the deploy neither updates nor removes."""
        known = {*self.kept.values()} | {
            call.path.split("/")[2] for call in self.writes if call.path.startswith("/services/")
        }
        return sorted(service["Spec"]["Name"] for id, service in self.services.items() if id not in known)

    async def __call__(self, call: CliRequest) -> Json:
        path, _, _ = call.path.partition("?")
        collection, _, rest = path.removeprefix("/").partition("/")
        if call.method == "GET" and collection == "distribution":
            return await self._digest(unquote(rest.removesuffix("/json")), call.headers)
        if call.method == "GET":
            if call.path not in self._responses:  # the CLI lists the secrets and configs again for each service
                self._responses[call.path] = await self._recorder.fetch(call.path, call.headers)
            response = self._responses[call.path]
            if path == "/services":
                # --prune would remove a guard before the volume's next user has started.
                response = [item for item in response or () if not is_guard_spec(item["Spec"])]
                self.services |= {item["ID"]: item for item in response}
            if path == "/networks" and STACK_LABEL in call.path:
                # The CLI skips existing networks. Hiding them makes it send the file's definition of each.
                self._networks |= {network["Name"]: network for network in response or () if not is_removed(network)}
                return []
            if path.strip("/") in self._created:
                name_filter = dict(parse_qsl(call.path.partition("?")[2])).get("filters", "")
                created = self._created[collection]
                return [
                    *(response or ()),
                    *(item for item in created if json.dumps(nested(item, "Spec", "Name")) in name_filter),
                ]
            return response if response is not None else []
        if collection not in _ORDER:
            raise ApiError(
                "",
                status=501,
                original=f"dnet-tui cannot preview the API call {call.method} {path}: use the docker CLI",
            )
        if path == "/networks/create" and (existing := self._networks.get(nested(call.body, "Name"))):
            self.kept_networks[existing["Name"]] = existing, as_object(call.body)
            return {"Id": existing["Id"]}
        self.writes.append(call)
        if rest != "create":
            return {"Warnings": None} if collection == "services" and call.method == "POST" else None
        id = placeholder_id(call)
        spec = {key: value for key, value in as_object(call.body).items() if key != "Data"}
        self._created.setdefault(collection, []).append({"ID": id, "Version": {"Index": 1}, "Spec": spec})
        return {"ID": id, "Id": id}


def placeholder_id(call: CliRequest) -> str:
    """Returns a placeholder for the ID of an object that is about to be created."""
    return f"new{call.path.removesuffix('/create')}/{as_object(call.body).get('Name', '')}"


def compose_paths(request: StackDeploy, env: CommandEnvironment) -> tuple[str, ...]:
    """Returns the absolute paths of a deploy's compose files; ``-`` is standard input."""
    return tuple(map(env.input_path, request.list_values("compose-file")))


async def deploy(request: StackDeploy, recorder: Recorder, env: CommandEnvironment) -> None:
    """Queues the API requests of ``docker stack deploy`` in ``recorder``, without sending them.

    Unchanged services are skipped. Jobs are the exception: they run again even if they are unchanged.
    """
    paths = compose_paths(request, env)
    stdin = env.read_input() if "-" in paths else b""
    contents = ((path, stdin if path == "-" else env.file(path, "compose-file")) for path in paths)
    files = [checked_file(path, content, env.environ) for path, content in contents]
    for file in files:
        check_referenced_files(file, os.path.dirname(env.absolute(paths[0])))
    hints = DeployHints(request, files, env)
    try:
        revisions = await read_revisions(recorder.engine, request.name)
    except ApiError as error:  # a proxy may forbid listing configs, which ``docker stack deploy`` does not need
        recorder.warnings.append(f"No revision is recorded: {error}")
        revisions = None
    responder = await intercept(request, recorder, env, paths, stdin, hints.error)
    recorder.warnings += hints.warnings()
    recorder.loopback = loopback_ports(request.name, written_ports(files, env.environ))
    state = None if revisions is None else await read_stack(recorder.engine, request.name, revisions)
    await record_writes(request, responder, recorder, env, hints.error, state)
    if state is not None and any(not step.reads for step in recorder.steps):
        specs = (call.body for call in responder.writes if call.path.startswith("/services/") and call.body)
        try:
            plan_revision(
                recorder, state, "docker stack deploy", state.data.depends_on, declared_by(map(as_object, specs))
            )
        except BadCommand as too_large:
            recorder.warnings.append(f"No revision is recorded. {too_large}.")


async def intercept(
    request: StackDeploy,
    recorder: Recorder,
    env: CommandEnvironment,
    paths: Sequence[str],
    stdin: bytes,
    locate: Locate,
    images: Collection[str] = (),
) -> CliResponder:
    """Runs the real ``docker stack deploy`` against a stand-in engine, to find out what it would change.

    The stand-in records the API requests instead of applying them, and is then returned. Raises ``BadCommand`` if the
    docker CLI fails.

    ``images`` lists the images whose digests to prefetch in parallel. The docker CLI would look them up one at a time.
    """
    cli, options = docker_cli(env), request.options
    if not cli:
        raise refuse(_NO_CLI[0], "", _NO_CLI[1])
    args = ["stack", "deploy", *(f"--compose-file={types.STRINGS.show([path])}" for path in paths)]
    args += [f"--{name}" for name in ("prune", "with-registry-auth") if options.flag(name)]
    args += [f"--resolve-image={options.text('resolve-image')}"] if "resolve-image" in options else []
    prefetches = options.text("resolve-image", "always") == "always" and not options.flag("with-registry-auth")
    responder = CliResponder(recorder, images if prefetches else ())
    try:
        result = await run_docker(cli, [*args, "--", request.name], responder, env, recorder.api_version, stdin)
    except OSError as error:
        raise refuse(f"The docker CLI cannot be run: {error.strerror or error}", "", cli) from error
    finally:
        await responder.close()
    # The CLI wraps long messages and ends each with a blank line.
    lines = "\n".join(line for line in result.stderr.splitlines() if not line.startswith(_IGNORED_LINES))
    lines = LOG_LINE.sub(r"\n\2\n", lines)
    cli_messages = [text for text in dict.fromkeys(" ".join(t.split()) for t in re.split(r"\n\s*\n", lines)) if text]
    if result.code and (helper := re.search(r'"(docker-credential-\S+)": executable file not found', lines)):
        raise helper_error(helper[1], "a registry", "is not installed")
    if result.code:
        raise BadCommand(locate(" ".join(cli_messages) or f"docker exited with code {result.code}"))
    # The CLI's warning about a failed lookup does not name the cause.
    recorder.warnings += [redacted_text(text) for text in cli_messages if _CLI_NO_DIGEST not in text]
    if not request.is_docker:
        _keep_digests(request, responder, recorder)
    recorder.digest_warnings = tuple(_digest_warnings(request, responder, recorder))
    recorder.warnings += recorder.digest_warnings
    return responder


def _keep_digests(request: StackDeploy, responder: CliResponder, recorder: Recorder) -> None:
    """Keeps the digest of each service whose tag is unchanged but could not be looked up.

    The service also keeps its stored login, unless the deploy has a login that the registry has not rejected.
    """
    kept: dict[str, list[str]] = {}
    sends_login = request.options.flag("with-registry-auth")
    for index, call in enumerate(responder.writes):
        before = nested(responder.services.get(ApiCall(call.method, call.path).parsed.name), "Spec")
        tag, running = image_of(call.body), image_of(before)
        if (failure := recorder.unresolved.get(tag)) and "@" in running and with_tag(short_image(running)) == tag:
            nested(call.body, "TaskTemplate", "ContainerSpec")["Image"] = running
            is_denied = LookupFailure.of(failure) is LookupFailure.DENIED
            if is_denied or not has_login(call.headers):
                responder.writes[index] = replace(call, headers={})
            advice = (each(tag, failure, sends_login=sends_login) for each in (failure_reason, failure_fix))
            kept.setdefault("; ".join(advice), []).append(before["Name"])
            recorder.unverified.append(before["Name"])
    recorder.warnings += [
        f"Keeps the current digest of {listing(sorted(names))}, because {text}." for text, names in sorted(kept.items())
    ]


def _digest_warnings(request: StackDeploy, responder: CliResponder, recorder: Recorder) -> Iterator[str]:
    """Yields a warning for each reason why images are deployed without a digest."""
    by_reason: dict[str, list[str]] = {}
    sends_login = request.options.flag("with-registry-auth")
    for image in sorted({image_of(call.body) for call in responder.writes}):
        if "@" not in image and (failure := recorder.unresolved.get(image)):
            by_reason.setdefault(failure_reason(image, failure, sends_login=sends_login), []).append(image)
    for reason, images in by_reason.items():
        yield f"{listing(images, 6)} could not be accessed on a registry to record a digest: {reason}."


async def record_writes(
    request: StackDeploy,
    responder: CliResponder,
    recorder: Recorder,
    env: CommandEnvironment,
    locate: Locate,
    state: StackState | None,
) -> None:
    """Validates the API requests of a ``docker stack deploy``, and queues them in ``recorder``.

    ``responder`` holds the requests, which were intercepted from the docker CLI. Updates that would change nothing are
    left out.
    """
    for name, pair in sorted(responder.kept_networks.items()):
        if differences := network_differences(*pair):
            recorder.ignored.append(f"network {name}")
            recorder.warnings.append(
                f"The existing network {name} keeps its settings: it has {', '.join(differences)}. To apply the file, "
                "it must be recreated: give it a new name, or remove the stack and deploy again with --pin-data."
            )
    recorded = state if state is not None and state.revisions else None
    last = recorded.last_deploy() if recorded else load_deploy(env.state, await swarm_id(recorder), request.name)
    listed = [network for network in await recorder.list("/networks") if not is_removed(network)]
    networks = await _network_ids(recorder, listed, responder.writes)
    created = [call for call in responder.writes if call.path.endswith("/create")]
    _check_values(request, created, listed, recorder.api_version, locate)

    # Service specs by ID, kept up to date with the requests queued so far.
    services = {service["ID"]: as_object(service["Spec"]) for service in await recorder.list("/services")}
    freed = {step.parsed.name for step in recorder.steps if step.method == "DELETE"}
    taken = {
        "networks": {network["Name"]: network for network in listed if network["Id"] not in freed},
        "services": {spec["Name"]: spec for spec in services.values()},
    }
    if not_in_file := responder.not_in_file:
        recorder.warnings.append(f"Not in the file: {listing(not_in_file)}. --prune removes such services.")

    def write_order(call: CliRequest) -> tuple[int, str]:
        kind = call.collection
        return _ORDER.index("DELETE" if call.method == "DELETE" else kind), str(as_object(call.body).get("Name"))

    updates = await _service_updates(responder, recorder, networks)
    without_credentials: list[str] = []
    for call in sorted(responder.writes, key=write_order):
        path, _, params = call.path.partition("?")
        collection, _, rest = path.removeprefix("/").partition("/")
        body, kind = as_object(call.body), collection.removesuffix("s")
        if rest == "create" and str(body.get("Name")) in taken.get(collection, ()):
            message = f"{kind} {body['Name']} already exists and is not part of this stack"
            if nested(taken[collection], body["Name"], "Labels", PROJECT_LABEL) == request.name and request.is_docker:
                raise refuse(message, "STACK", "to replace its Compose project, use dnet-tui deploy --take-over")
            raise refuse(message, "STACK", f"remove that {kind} if it is unused, or rename it in the file")
        if not rest.endswith("/update"):
            placeholder = placeholder_id(call) if rest == "create" else ""
            services.pop(rest, None)
            if placeholder and kind == "service":
                _check_ports(request, body, services, locate)
                services[placeholder] = body
            recorder.write(call.method, call.path, body or None, call.headers, id_placeholder=placeholder)
            continue
        id, name = rest.removesuffix("/update"), str(body.get("Name", ""))
        existing = responder.services.get(id) if kind == "service" else await recorder.get(f"/{collection}/{id}")
        before = as_object((existing or {}).get("Spec"))
        if kind == "service":
            after, rejection = updates[id]
        else:
            after, rejection = _same_data(before, body), await recorder.validate_update(kind, id, body)
        if rejection:
            _check_values(request, [call] if kind == "service" else [], listed, recorder.api_version, locate)
            raise BadCommand(_update_error(request, kind, body, rejection, locate))
        write = after != before or is_job(before)
        if kind == "service" and not write and has_login(call.headers):
            # Stored credentials cannot be read, and missing ones may be why the service is not running.
            write = not await _is_running(recorder, id)
            without_credentials += [] if write else [name]
        if kind == "service" and not write:
            recorder.unchanged.append(id)
            recorder.unverified += [name] if "@" not in image_of(before) and replicas(before) != 0 else []
        if write:
            services |= {id: after} if kind == "service" else {}
            extra_params = {key: value for key, value in parse_qsl(params) if key != "version"}
            by_hand = last.manual_changes(name, before, after) if kind == "service" else frozenset()
            recorder.update(kind, existing or {}, after, name, extra_params, call.headers, by_hand)
    await warn_of_old_versions(recorder, request.name, services.values(), [*not_in_file, *responder.kept])
    if remains := (await read_remains(recorder.engine, request.name, recorder.steps)).text:
        recorder.warnings.append(f"A removal or stop has not finished. The deploy first waits for {remains} to go.")
    if without_credentials:
        recorder.warnings.append(
            f"The deploy does not change {listing(without_credentials)}, "
            "so the stored registry credentials are not updated. "
            "To update them, run docker service update --with-registry-auth."
        )
    if all(step.reads for step in recorder.steps):
        recorder.warnings = [text for text in recorder.warnings if text not in recorder.digest_warnings]
        recorder.digest_warnings = ()


async def _service_updates(
    responder: CliResponder, recorder: Recorder, networks: dict[str, str]
) -> dict[str, tuple[Spec, str]]:
    """Computes the new spec of each existing service that the deploy updates, and has the engine validate it.

    Returns ``{service ID: (new spec, validation error)}``. The error is empty if the spec is valid.
    """
    slots = asyncio.Semaphore(_CONCURRENCY)

    async def validated(id: str, body: Spec) -> tuple[str, tuple[Spec, str]]:
        async with slots:
            before = as_object(nested(responder.services.get(id), "Spec"))
            recorder.warnings += overruled_warnings(before, body, "the file")
            adopt(body, adopted(before))
            after = reconciled_spec(before, keep_pin(before, body), networks, recorder.api_version)
            error = (
                "" if after == before else await recorder.validate_update("service", id, _without_new(after, networks))
            )
            return id, (after, error)

    paths = ((ApiCall(call.method, call.path).parsed, call) for call in responder.writes)
    tasks = [
        asyncio.create_task(validated(path.name, as_object(call.body)))
        for path, call in paths
        if (path.collection, path.action) == ("services", "update")
    ]
    try:
        return dict(await asyncio.gather(*tasks))
    finally:
        for task in tasks:
            task.cancel()


def _update_error(request: StackDeploy, kind: str, body: Spec, rejection: str, locate: Locate) -> FlagError:
    """Builds the error for a rejected update of a service, secret or config.

    ``rejection`` is the engine's error message. The result points at the relevant line of a Compose file.
    """
    name = str(body.get("Name", ""))
    if kind != "service":
        problem = " already exists with different content" if OTHER_CONTENT in rejection else f": {rejection}"
        located = locate(f"{kind} {name}{problem}", Culprit(kind, name, has_other_content=OTHER_CONTENT in rejection))
        return replace(located, suggestion=located.suggestion or "give it a new name in the file")
    short = name.removeprefix(f"{request.name}_")
    located = locate(f"service {short}: {rejection}", Culprit(kind, short))
    if "mode change is not allowed" not in rejection:
        return located
    mode = "a job" if is_job(body) else "global" if replicas(body) is None else "replicated"
    message = f"{name} would become {mode}, but Swarm cannot change the mode of a service"
    if is_job(body) and not request.is_docker:
        message += " (a service becomes a job if another depends on it with service_completed_successfully)"
    then = ", then deploy with --pin-data" if nested(body, "TaskTemplate", "ContainerSpec", "Mounts") else ""
    return replace(located, message=message, suggestion=f"first run {command_line('docker service rm', name)}{then}")


async def _is_running(recorder: Recorder, id: str) -> bool:
    """Returns whether all of a service's desired tasks are running.

    Returns ``False`` if the service's update is paused, or if the engine reports no task counts.
    """
    for service in await recorder.list(f"/services{query(filters=filters(id=[id]), status='true')}"):
        status = service.get("ServiceStatus")
        if status and nested(service, "UpdateStatus", "State") != "paused":
            return bool(status["RunningTasks"] >= status["DesiredTasks"])
    return False


async def _network_ids(recorder: Recorder, listed: Sequence[Spec], writes: Sequence[CliRequest]) -> dict[str, str]:
    """Maps network names to swarm network IDs. The docker CLI sends names, but stored service specs contain IDs.

    A predefined network such as ``host`` needs an extra request, because ``docker network ls`` shows only its
    node-local ID.
    """
    ids = {network["Name"]: network["Id"] for network in listed if network.get("Scope") == "swarm"}
    created = {nested(call.body, "Name") for call in writes if call.path == "/networks/create"}
    named = {
        attachment["Target"] for call in writes for attachment in nested(call.body, "TaskTemplate", "Networks") or ()
    }
    for name in sorted(named - ids.keys() - created):
        with suppress(NotFound):
            ids[name] = (await recorder.peek(f"/networks/{segment(name)}{query(scope='swarm')}"))["Id"]
    return ids


def _check_values(
    request: StackDeploy, writes: Sequence[CliRequest], networks: Sequence[Spec], api_version: str, locate: Locate
) -> None:
    """Checks a deploy's API requests for values that the engine would reject.

    Raises a single ``BadCommand`` that lists all the invalid values.
    """
    ingress = next((str(network["Name"]) for network in networks if network.get("Ingress")), "")
    errors = []
    for call in writes:
        kind, body = call.collection.removesuffix("s"), as_object(call.body)
        name = str(body.get("Name")).removeprefix(f"{request.name}_" if kind == "service" else "")
        for each in violations(kind, body, api_version, ingress):
            located = locate(f"{kind} {name}: {each.message}", Culprit(kind, name, each.key))
            errors.append(replace(located, suggestion=each.suggestion, alternative=""))
    if errors:
        raise BadCommand(*sorted(errors, key=lambda error: error.file.line if error.file else 0))


def _check_ports(request: StackDeploy, body: Spec, services: Mapping[str, Spec], locate: Locate) -> None:
    """Rejects a new service whose published port is in use.

    The engine would reject it too, but only after the stack's other objects had been created.
    """
    if not nested(body, "EndpointSpec", "Ports"):
        return
    name = str(body["Name"]).removeprefix(f"{request.name}_")
    culprit = Culprit("service", name, "ports")
    errors = [
        replace(locate(f"service {name}: {conflict.message}", culprit), suggestion=conflict.suggestion, alternative="")
        for conflict in taken_ports(body, services)
    ]
    if errors:
        raise BadCommand(*errors)


def _same_data(before: Spec, body: Spec) -> Spec:
    """Returns the spec to send when ``stack deploy`` updates an existing secret or config.

    Docker allows only the labels to change. If the labels are the same, returns the current spec (``before``).
    Otherwise returns the new spec (``body``) without its ``Data``.
    """
    return before if (before.get("Labels") or {}) == (body.get("Labels") or {}) else {**body, "Data": None}


def _without_new(after: Spec, networks: dict[str, str]) -> Spec:
    """Returns a service spec without the networks, secrets and configs that do not exist yet, so that the engine can
    validate the rest.
    """
    task, container = as_object(after.get("TaskTemplate")), as_object(nested(after, "TaskTemplate", "ContainerSpec"))
    existing = [reference for reference in task.get("Networks") or () if reference["Target"] in networks.values()]
    files = {
        field: [
            reference
            for reference in container.get(field) or ()
            if not str(reference.get(f"{field[:-1]}ID")).startswith("new/")
        ]
        for field in ("Secrets", "Configs")
    }
    return {**after, "TaskTemplate": {**task, "Networks": existing, "ContainerSpec": {**container, **files}}}


async def swarm_id(lookup: Recorder) -> str:
    """Returns the swarm's cluster ID. dnet-tui uses it to look up the last deploy of a stack on this swarm."""
    return str(nested(await lookup.get("/info"), "Swarm", "Cluster", "ID") or "")


async def remember_deploy(request: StackDeploy | StackRemove, engine: Lookup, env: CommandEnvironment) -> None:
    """Saves a stack's service specs after ``stack deploy``, or deletes the saved specs after ``stack rm``.

    The next deploy uses them to detect changes that were made by hand in between.
    """
    recorder = Recorder(engine)
    with suppress(BackendError, OSError):  # best effort: it only adds detail to the next plan
        swarm = await swarm_id(recorder)
        if isinstance(request, StackRemove):
            for name in request.names:
                save_deploy(env.state, swarm, name, None)
            return
        listed = await recorder.list(f"/services{query(filters=_of_stack(request.name))}")
        specs = {service["Spec"]["Name"]: service["Spec"] for service in listed if not is_guard_spec(service["Spec"])}
        if request.is_docker:  # the paths of ``dnet-tui deploy`` are already absolute
            paths = [types.STRINGS.show([path]) for path in compose_paths(request, env)]
            request = replace(request, options=request.options.with_values(request.flags, "compose-file", paths))
        save_deploy(env.state, swarm, request.name, deploy_record(render(request.to_repeat()), specs))


def _of_stack(name: str) -> str:
    return filters(label=[f"{STACK_LABEL}={name}"])


async def remove(request: StackRemove, recorder: Recorder, env: CommandEnvironment) -> None:
    """Queues the API requests of ``docker stack rm``, which remove every service, secret, config and network that has
    the stack's label.
    """
    for name in request.names:
        count = 0
        for collection in ("services", "secrets", "configs", "networks"):
            for item in await recorder.list(f"/{collection}{query(filters=_of_stack(name))}"):
                count += 1
                recorder.write(
                    "DELETE", f"/{collection}/{segment(str(item.get('ID') or item.get('Id')))}", missing_ok=True
                )
        if not count:
            raise refuse(f"Nothing found in stack: {name}", "STACK", "use the name of a stack")

"""What ``docker stack`` would send. The docker CLI reads the file: reads of its are passed on to the engine, writes are
noted, and answered as if they had been made."""

from __future__ import annotations

import base64
import json
import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from urllib.parse import parse_qsl

from backends import folders
from backends.api import Json
from backends.change.cli import value_types as types
from backends.change.cli.flag_error import BadCommand, FlagError, refuse
from backends.change.cli.secrets import redacted_text
from backends.change.cli.surroundings import Surroundings
from backends.change.existing import network_differences
from backends.change.line import render
from backends.change.service.check import taken_ports
from backends.change.spec import Spec, as_object, nested
from backends.change.stack.compose_file import ComposeFile, explained, silent_values, without_variables
from backends.change.stack.limits import check_referenced_files, checked_file
from backends.change.stack.memory import deployed, keep, recall
from backends.change.stack.relay import Asked, docker_cli, run_docker
from backends.change.stack.requests import StackDeploy, StackRemove
from backends.change.stack.settled import settled
from backends.change.steps import Lookup, Recorder, filters, query, segment
from backends.errors import ApiError, BackendError, NotFound
from backends.model import STACK_LABEL
from backends.state.wording import listing

#: Order of the writes: what is pruned frees its ports, and services need the rest.
_ORDER = ("DELETE", "networks", "secrets", "configs", "services")
#: Lines of the CLI that say nothing here.
_SILENT = ("Since --detach=false was not specified", "In a future release, --detach=false")
_NO_CLI = (
    "Stacks need the docker CLI on this machine: it reads the compose file",
    "install docker-ce-cli, or docker-cli; the engine is not needed here",
)


class _Answers:
    """Answers one run of the docker CLI."""

    def __init__(self, recorder: Recorder) -> None:
        self._recorder = recorder
        self.writes: list[Asked] = []
        self._made: dict[str, list[Json]] = {"secrets": [], "configs": []}
        self.services: dict[str, Spec] = {}
        """Services of the stack by their ID, as they are."""
        self._networks: dict[str, Spec] = {}
        self.kept_networks: dict[str, list[str]] = {}
        """How existing networks of the stack differ from the file, by name."""

    async def __call__(self, asked: Asked) -> Json:
        path, _, _ = asked.path.partition("?")
        collection, _, rest = path.removeprefix("/").partition("/")
        if asked.method == "GET":
            found = await self._recorder.ask(asked.path, asked.headers)
            if path == "/services":
                self.services |= {one["ID"]: one for one in found or ()}
            if path == "/networks" and STACK_LABEL in asked.path:
                # The CLI skips the networks that it finds. Without them it sends what the file says about each.
                self._networks |= {network["Name"]: network for network in found or ()}
                return []
            if path.strip("/") in self._made:
                wanted = dict(parse_qsl(asked.path.partition("?")[2])).get("filters", "")
                made = self._made[collection]
                return [*(found or ()), *(one for one in made if json.dumps(nested(one, "Spec", "Name")) in wanted)]
            return found if found is not None else []
        if collection not in _ORDER:
            raise ApiError("", status=501, original=f"a plan does not know {asked.method} {path}")
        if path == "/networks/create" and (existing := self._networks.get(nested(asked.body, "Name"))):
            self.kept_networks[existing["Name"]] = network_differences(existing, as_object(asked.body))
            return {"Id": existing["Id"]}
        self.writes.append(asked)
        if rest != "create":
            return {"Warnings": None} if collection == "services" and asked.method == "POST" else None
        id = invented(asked)
        spec = {key: value for key, value in as_object(asked.body).items() if key != "Data"}
        self._made.setdefault(collection, []).append({"ID": id, "Version": {"Index": 1}, "Spec": spec})
        return {"ID": id, "Id": id}


def invented(asked: Asked) -> str:
    """Stands for the ID of what is going to be created."""
    return f"new{asked.path.removesuffix('/create')}/{as_object(asked.body).get('Name', '')}"


def compose_paths(request: StackDeploy, around: Surroundings) -> tuple[str, ...]:
    """The files of a deploy with their whole paths; ``-`` is standard input."""
    texts = [path for text in request.options.values("compose-file") for path in types.STRINGS.parse(text)]
    return tuple(text if text == "-" else around.absolute(folders.whole(text, around.environ)) for text in texts)


async def deploy(request: StackDeploy, recorder: Recorder, around: Surroundings) -> None:
    """``docker stack deploy``. Services without a difference are left out, except for jobs, which run again."""
    cli, paths = docker_cli(around), compose_paths(request, around)
    if not cli:
        raise refuse(_NO_CLI[0], "", _NO_CLI[1])
    given = around.read_input() if "-" in paths else b""
    contents = ((path, given if path == "-" else around.file(path, "compose-file")) for path in paths)
    files = [checked_file(path, content, around.environ) for path, content in contents]
    for file in files:
        check_referenced_files(file, os.path.dirname(around.absolute(paths[0])))
    options = request.options
    words = ["stack", "deploy", *(f"--compose-file={types.STRINGS.show([path])}" for path in paths)]
    words += [f"--{name}" for name in ("prune", "with-registry-auth") if options.flag(name)]
    words += [f"--resolve-image={options.text('resolve-image')}"] if "resolve-image" in options else []
    answers = _Answers(recorder)
    try:
        ended = await run_docker(cli, [*words, "--", request.name], answers, around, recorder.api_version, given)
    except OSError as error:
        raise refuse(f"The docker CLI cannot be run: {error.strerror or error}", "", cli) from error
    # Its longer sentences are broken into lines, with an empty one behind them.
    lines = "\n".join(line for line in ended.said.splitlines() if not line.startswith(_SILENT))
    said = [text for text in dict.fromkeys(" ".join(t.split()) for t in re.split(r"\n\s*\n", lines)) if text]
    if ended.code:
        wrong = explained(" ".join(said) or f"docker ended with {ended.code}", files)
        raise BadCommand(_without_values(without_variables(wrong, around.environ)))
    recorder.warnings += [redacted_text(line) for line in said]
    recorder.warnings += [text for file in files for text in silent_values(file, around.environ)]
    for name, differences in sorted(answers.kept_networks.items()):
        if differences:
            recorder.ignored.append(f"network {name}")
            recorder.warnings.append(
                f"The existing network {name} keeps its settings: it has {', '.join(differences)}. To apply the file, "
                "it must be created anew: give it a new name, or remove the stack and deploy again."
            )
    await _note(request, answers, recorder, around, files)


async def _note(
    request: StackDeploy, answers: _Answers, recorder: Recorder, around: Surroundings, files: Sequence[ComposeFile]
) -> None:
    """Notes the writes that change something."""
    swarm = await swarm_id(recorder)
    last = recall(around.state, swarm, request.name)
    listed = await recorder.list("/networks")
    networks = await _network_ids(recorder, listed, answers.writes)

    # Specs by ID, as they are when the next write is sent.
    services = {one["ID"]: as_object(one["Spec"]) for one in await recorder.list("/services")}
    taken = {
        "networks": {network["Name"] for network in listed},
        "services": {spec["Name"] for spec in services.values()},
    }
    written = {asked.path.split("/")[2] for asked in answers.writes if asked.path.startswith("/services/")}
    not_in_file = sorted(one["Spec"]["Name"] for id, one in answers.services.items() if id not in written)
    if not_in_file:
        recorder.warnings.append(
            f"The file does not have {listing(not_in_file)}: --prune removes what it does not have."
        )

    def place(asked: Asked) -> tuple[int, str]:
        kind = asked.path.split("/")[1]
        return _ORDER.index("DELETE" if asked.method == "DELETE" else kind), str(as_object(asked.body).get("Name"))

    without_credentials: list[str] = []
    for asked in sorted(answers.writes, key=place):
        path, _, params = asked.path.partition("?")
        collection, _, rest = path.removeprefix("/").partition("/")
        body, kind = as_object(asked.body), collection.removesuffix("s")
        if rest == "create" and str(body.get("Name")) in taken.get(collection, ()):
            sentence = f"{kind} {body['Name']} is there already, and not of this stack"
            raise refuse(sentence, "STACK", "another name for the stack")
        if not rest.endswith("/update"):
            makes = invented(asked) if rest == "create" else ""
            services.pop(rest, None)
            if makes and kind == "service":
                _check_ports(request, body, services, files)
                services[makes] = body
            recorder.write(asked.method, asked.path, body or None, asked.headers, makes=makes)
            continue
        id, name = rest.removesuffix("/update"), str(body.get("Name", ""))
        found = answers.services.get(id) if kind == "service" else await recorder.get(f"/{collection}/{id}")
        before = as_object((found or {}).get("Spec"))
        after = settled(before, body, networks, recorder.api_version) if kind == "service" else _same_data(before, body)
        if kind != "service" or after != before:
            known = _without_new(after, networks) if kind == "service" else body
            objection = await recorder.objection(kind, id, known)
            if objection:
                text = f"service {name.removeprefix(f'{request.name}_')}: {objection}" if kind == "service" else ""
                changed = "only updates to Labels" in objection
                text = text or f"{kind} {name}{' is there already with other content' if changed else f': {objection}'}"
                found_at = explained(text, files)
                instead = found_at.instead or ("" if kind == "service" else "give it a new name in the file")
                raise BadCommand(_without_values(replace(found_at, instead=instead)))
        write = after != before or _is_job(before)
        if kind == "service" and not write and _has_credentials(asked):
            # Stored credentials cannot be read. Missing ones may be why it does not run.
            write = not await _is_running(recorder, id)
            without_credentials += [] if write else [name]
        if kind == "service" and not write:
            recorder.unchanged.append(id)
        if write:
            services |= {id: after} if kind == "service" else {}
            more = {key: value for key, value in parse_qsl(params) if key != "version"}
            by_hand = last.by_hand(name, before, after) if kind == "service" else frozenset()
            recorder.update(kind, found or {}, after, name, more, asked.headers, by_hand)
    if without_credentials:
        recorder.warnings.append(
            f"The stored registry credentials of {listing(without_credentials)} stay, since nothing else changes: "
            "docker service update --with-registry-auth replaces them."
        )


def _is_job(spec: Spec) -> bool:
    return any(mode.endswith("Job") for mode in as_object(spec.get("Mode")))


def _has_credentials(asked: Asked) -> bool:
    """With ``--with-registry-auth`` the CLI sends the header also for a registry to which nobody has logged in."""
    try:
        auth = as_object(json.loads(base64.urlsafe_b64decode(asked.headers.get("X-Registry-Auth", ""))))
    except ValueError:
        return False
    return any(auth.get(key) for key in ("password", "auth", "identitytoken", "registrytoken"))


async def _is_running(recorder: Recorder, id: str) -> bool:
    """Tells whether all tasks of a service run and its update is not paused; false if the engine does not count."""
    for service in await recorder.list(f"/services{query(filters=filters(id=[id]), status='true')}"):
        status = service.get("ServiceStatus")
        if status and nested(service, "UpdateStatus", "State") != "paused":
            return bool(status["RunningTasks"] >= status["DesiredTasks"])
    return False


async def _network_ids(recorder: Recorder, listed: Sequence[Spec], writes: Sequence[Asked]) -> dict[str, str]:
    """The ID that the engine stores for each network that services name. ``host``, ``bridge`` and ``none`` have a swarm
    ID that no list shows, and a file may name a network by its ID."""
    ids = {network["Name"]: network["Id"] for network in listed if network.get("Scope") == "swarm"}
    created = {nested(asked.body, "Name") for asked in writes if asked.path == "/networks/create"}
    named = {one["Target"] for asked in writes for one in nested(asked.body, "TaskTemplate", "Networks") or ()}
    for name in sorted(named - ids.keys() - created):
        with suppress(NotFound):
            ids[name] = (await recorder.peek(f"/networks/{segment(name)}{query(scope='swarm')}"))["Id"]
    return ids


def _check_ports(request: StackDeploy, body: Spec, services: Mapping[str, Spec], files: Sequence[ComposeFile]) -> None:
    """Refuses a new service whose port is taken: the engine would, after networks and others were made."""
    name = str(body["Name"]).removeprefix(f"{request.name}_")
    errors = [
        replace(explained(f"service {name}: {wrong.sentence}", files), instead=wrong.instead)
        for wrong in taken_ports(body, services)
    ]
    if errors:
        raise BadCommand(*errors)


def _same_data(before: Spec, body: Spec) -> Spec:
    """A secret or config that is there: only its labels can change."""
    return before if (before.get("Labels") or {}) == (body.get("Labels") or {}) else {**body, "Data": None}


def _without_new(after: Spec, networks: dict[str, str]) -> Spec:
    """A spec without what is only being made: the engine would miss that, and can check the rest."""
    task, box = as_object(after.get("TaskTemplate")), as_object(nested(after, "TaskTemplate", "ContainerSpec"))
    there = [one for one in task.get("Networks") or () if one["Target"] in networks.values()]
    files = {
        field: [one for one in box.get(field) or () if not str(one.get(f"{field[:-1]}ID")).startswith("new/")]
        for field in ("Secrets", "Configs")
    }
    return {**after, "TaskTemplate": {**task, "Networks": there, "ContainerSpec": {**box, **files}}}


def _without_values(error: FlagError) -> FlagError:
    return replace(error, sentence=redacted_text(error.sentence))


async def swarm_id(lookup: Recorder) -> str:
    """The ID of the swarm, by which its stacks are remembered."""
    return str(nested(await lookup.get("/info"), "Swarm", "Cluster", "ID") or "")


async def remember(request: StackDeploy | StackRemove, engine: Lookup, around: Surroundings) -> None:
    """Keeps what a deploy left, for the next plan; forgets a stack that was removed."""
    recorder = Recorder(engine)
    with suppress(BackendError, OSError):  # it only tells more of the next plan
        swarm = await swarm_id(recorder)
        if isinstance(request, StackRemove):
            for name in request.names:
                keep(around.state, swarm, name, None)
            return
        listed = await recorder.list(f"/services{query(filters=_of_stack(request.name))}")
        specs = {one["Spec"]["Name"]: one["Spec"] for one in listed}
        paths = [types.STRINGS.show([path]) for path in compose_paths(request, around)]
        options = request.options.with_values(request.flags, "compose-file", paths)
        keep(around.state, swarm, request.name, deployed(render(replace(request, options=options)), specs))


def _of_stack(name: str) -> str:
    return filters(label=[f"{STACK_LABEL}={name}"])


async def remove(request: StackRemove, recorder: Recorder, around: Surroundings) -> None:
    """``docker stack rm``: everything that bears the stack's label."""
    for name in request.names:
        found = 0
        for collection in ("services", "secrets", "configs", "networks"):
            for one in await recorder.list(f"/{collection}{query(filters=_of_stack(name))}"):
                found += 1
                recorder.write("DELETE", f"/{collection}/{segment(str(one.get('ID') or one.get('Id')))}", may_lack=True)
        if not found:
            raise refuse(f"Nothing found in stack: {name}", "STACK", "the name of a stack")

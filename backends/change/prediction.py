"""Predicts what a docker command will do to the cluster, from the API calls that it will send.

Two commands that send the same calls therefore get the same prediction.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace

from msgspec.structs import replace as changed

from backends.change.cli.image_reference import with_tag
from backends.change.effects import Action, PredictedEffect, changed_fields
from backends.change.image.removal import ImageStore, can_be_pulled
from backends.change.names import find, find_image, find_network, find_node, find_service
from backends.change.predict import containers, other_tasks, swarm, tasks, volumes
from backends.change.predict.capacity import contended, with_capacity
from backends.change.predict.data import gather
from backends.change.predict.exposure import exposed
from backends.change.predict.inspector import Inspector
from backends.change.service.check import checked_service
from backends.change.service.defaults import normalized
from backends.change.service.logins import sets_login
from backends.change.service.requests import is_rollback
from backends.change.stack.requests import StackRemove
from backends.change.steps import ApiCall, Compiled, filters, pulled_reference, query, segment
from backends.model import Key, Kind, Network, Node, Service
from backends.model.container import TASK_LABEL
from backends.model.spec import Spec, as_object, nested
from backends.state.relations import relations
from backends.util.wording import listing

#: The API calls whose effects can be predicted, by their first and last path segments; ``remove`` is a DELETE.
_WRITE_ACTIONS = {
    **dict.fromkeys(("services", "secrets", "configs"), ("create", "update", "remove")),
    "containers": (
        *("create", "start", "stop", "restart", "kill", "pause"),
        *("unpause", "wait", "rename", "update", "remove"),
    ),
    "nodes": ("update", "remove"),
    "swarm": ("init", "join", "leave", "unlock", "update"),
    "images": ("create", "tag", "remove"),
    "networks": ("create", "connect", "disconnect", "remove"),
    "volumes": ("create", "remove"),
    "build": ("prune",),
}
#: If a command updates more services than this, listing all services and tasks is faster than querying each.
_MANY_UPDATES = 10


async def predicted(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Predicts what a docker command would do, such as which containers it would stop or remove.

    ``compiled`` holds the command's API calls. Returns a copy in which each call has its ``effects`` filled in. Sends
    only read-only requests to the engine. Raises ``BackendError``.
    """
    if len(compiled.targets) > _MANY_UPDATES:
        await inspector.read_services({target.id for target in compiled.targets})
    predictor, initial = _Predictor(compiled, inspector), inspector.snapshot
    direct = await predictor.of_steps()
    if predictor.reaches_tasks(direct):
        await inspector.read_other_tasks()
        if inspector.snapshot is not initial:
            predictor = _Predictor(compiled, inspector)
            direct = await predictor.of_steps()
        direct = await predictor.with_other_tasks(direct)
    lost = iter(await volumes.deleted_with([effect for effects in direct for effect in effects], inspector))
    direct = [[each for effect in effects for each in (effect, *next(lost))] for effects in direct]
    await predictor.add_data_hazards(direct)
    steps = [replace(step, effects=tuple(effects)) for step, effects in zip(compiled.steps, direct, strict=True)]
    return replace(compiled, steps=tuple(steps))


class _Predictor:
    """Predicts what a docker command would do, by simulating its API calls in order."""

    def __init__(self, compiled: Compiled, inspector: Inspector) -> None:
        self._inspector, self._snapshot = inspector, inspector.snapshot
        self._request, self._steps = compiled.request, compiled.steps
        self._loopback, self._is_stack = compiled.loopback, compiled.stack is not None
        self._before = {target.id: as_object(target.before) for target in compiled.targets}
        self._node = self._snapshot.node_name(self._snapshot.node_id)
        self._services = {service.name: service for service in self._snapshot.services.values()}
        """Services by name, as changed by the API calls simulated so far."""
        self._written_nodes: set[str] = set()
        """IDs of the nodes whose Swarm node object the command may update. After such an update, Swarm checks again
        whether each task on the node may run there.

        Node updates that happen because tasks join or leave a network are not included.
        """
        self._promoted: list[Node] = []
        self._images: ImageStore | None = None
        self._new_containers: dict[str, str] = {}
        """Names of the containers that the command creates, keyed by the placeholder that later API calls use for the
        ID.
        """

    async def of_steps(self) -> list[list[PredictedEffect]]:
        """Returns one list of predicted effects for each API call of the docker command.

        Only direct effects are included, such as a task that the call stops.
        """
        return [[] if step.reads else await self._effects(step) for step in self._steps]

    def reaches_tasks(self, steps: list[list[PredictedEffect]]) -> bool:
        """Returns whether the docker command may have side effects on tasks. For example, a pending task may start.

        ``steps`` has the direct effects of each of the command's API calls.
        """
        return bool(self._written_nodes) or any(effect.kind == "task" for effects in steps for effect in effects)

    async def add_data_hazards(self, steps: list[list[PredictedEffect]]) -> None:
        """Adds each hazard to the first API call that concerns its service, or else to the last that has any effect."""
        effects = [effect for step in steps for effect in step]
        if not any(effect.kind in ("service", "task", "node") for effect in effects):
            return
        gone = {e.id for e in effects if (e.action, e.kind) == (Action.REMOVE, "node")}
        gone |= {self._snapshot.node_id for e in effects if e.action is Action.LEAVE}
        nodes = {id: changed(n, availability="drain") if id in gone else n for id, n in self._snapshot.nodes.items()}
        after = replace(self._snapshot, nodes=nodes, services={each.id: each for each in self._services.values()})
        by_service = {e.owner or e.name: step for step in steps[::-1] for e in step if e.kind in ("service", "task")}
        for hazard in await gather.of_services(effects, after, self._inspector, awaits_stops=self._is_stack):
            (by_service.get(hazard.service) or next(filter(None, steps[::-1]))).append(hazard)

    async def _effects(self, step: ApiCall) -> list[PredictedEffect]:
        path = step.parsed
        collection, name, act, params = path.collection, path.name, path.action, path.params
        body = as_object(step.body)
        match collection if act in _WRITE_ACTIONS.get(collection, ()) else "":
            case "services":
                effects = await self._service(step)
                effects += exposed(self._loopback, self._before.get(name, {}), body)
            case "containers":
                effects = await self._container(act, name, params, step)
            case "nodes":
                effects = await self._node_write(act, name, body)
            case "swarm":
                effects = await self._swarm(act, params, body)
            case "images":
                effects = list(self._image(act, name, params))
            case "networks" | "volumes" | "secrets" | "configs":
                effects = list(self._object(Kind(collection[:-1]), act, name, body))
                if isinstance(self._request, StackRemove):
                    effects = [await unless_in_use(each, self._request.names, self._inspector) for each in effects]
            case "build":
                effects = [PredictedEffect(Action.REMOVE, "build cache", node=self._node, recoverable=True)]
            case _:
                note = f"dnet-tui cannot preview the Docker API call {step.method} {step.path}"
                effects = [PredictedEffect(Action.UNKNOWN, collection, note=note)]
        return await self._with_volumes(effects, self._starting(effects))

    async def _with_volumes(self, effects: list[PredictedEffect], starting: list[Service]) -> list[PredictedEffect]:
        """Predicts what happens to volumes when services start new tasks. Returns ``effects`` plus these predictions.

        ``starting`` lists the services. The predictions cover new volumes and image pulls.
        """
        for service in starting:
            effects = [*effects, *await volumes.of_new_tasks(service, self._inspector)]
        return effects

    async def with_other_tasks(self, steps: list[list[PredictedEffect]]) -> list[list[PredictedEffect]]:
        """Adds the docker command's side effects to the prediction. For example, a pending task may now be able to
        start.

        ``steps`` has the direct effects of each of the command's API calls. The side effects are added to the last call
        that changes something.
        """
        services, snapshot = self._services, self._snapshot
        writes = [index for index, step in enumerate(self._steps) if not step.reads]
        direct = [effect for effects in steps for effect in effects]
        further = other_tasks.affected(direct, self._written_nodes, services, snapshot, several_writes=len(writes) > 1)
        further += contended(direct, services, snapshot)
        already_starting = self._starting(direct)
        further = await self._with_volumes(
            further, [each for each in self._starting(further) if each not in already_starting]
        )
        further += tasks.stopped_services(direct, snapshot)
        crowded = [snapshot.nodes[id] for id in sorted({e.id for e in further if e.action is Action.OVERCOMMIT})]
        steps = [[each for e in effects for each in other_tasks.unsettled(e, crowded, services)] for effects in steps]
        steps[writes[-1]] += further
        return steps

    def _starting(self, effects: list[PredictedEffect]) -> list[Service]:
        owners = dict.fromkeys(e.owner for e in effects if e.starts_task)
        return [self._services[owner] for owner in owners if owner in self._services]

    async def _service(self, step: ApiCall) -> list[PredictedEffect]:
        snapshot, body = self._snapshot, as_object(step.body)
        act, name, params = step.parsed.action, step.parsed.name, step.parsed.params
        if act == "create":
            new = self._written(body)
            return [PredictedEffect(Action.CREATE, "service", new.name), *tasks.created(new, snapshot)]
        old = find_service(snapshot, name) or find_service(snapshot, str(body.get("Name", name)))
        if act == "remove":
            if name in snapshot.guard_services:
                return []  # the plan has a row for them
            if old is None:
                return [PredictedEffect(Action.REMOVE, "service", name)]
            return [PredictedEffect(Action.REMOVE, "service", old.name, old.id), *tasks.removed(old, snapshot)]
        before, rollback = self._before.get(name, {}), params.get("rollback") == "previous"
        old = old or checked_service(before, name).service
        update = await spec_update(self._inspector, name, before, body, rollback=rollback)
        update = tasks.with_other_logins(update, old, snapshot, sets_login=sets_login(step))
        before, after, previous = update.before, update.after, update.previous
        new = self._written(after, old.id)
        effects = with_capacity(list(tasks.updated(old, new, update, snapshot)), new, snapshot)
        if fields := changed_fields(before, after):
            effects.insert(0, PredictedEffect(Action.CHANGE, "service", old.name, old.id, fields=fields))
        restores = rollback or is_rollback(self._request)  # a rollback may be sent as an ordinary update
        if not restores and previous and old.update is not None and old.update.state == "paused":
            effects.append(PredictedEffect(Action.REMOVE, "previous spec", old.name, old.id, recoverable=True))
        if restores and old.is_rolled_back:
            effects.append(PredictedEffect(Action.REVERT, "service", old.name, old.id))
        return effects

    def _written(self, spec: Spec, id: str = "") -> Service:
        service = checked_service(spec, id or f"new-{spec.get('Name')}").service
        service = changed(service, created=self._snapshot.services.get(id, service).created)
        self._services[service.name] = service
        return service

    async def _container(self, act: str, name: str, params: Mapping[str, str], step: ApiCall) -> list[PredictedEffect]:
        if act == "create":
            self._new_containers[step.id_placeholder] = params.get("name", "")
            self._attach(nested(step.body, "NetworkingConfig", "EndpointsConfig") or ())
            self._attach([str(nested(step.body, "HostConfig", "NetworkMode"))])
            return await containers.created(params.get("name", ""), as_object(step.body), self._inspector)
        if name in self._new_containers:
            start = PredictedEffect(Action.START, "container", self._new_containers[name], node=self._node)
            body = as_object(next(each.body for each in self._steps if each.id_placeholder == name))
            return [start, *await gather.of_container(start.name, body, self._inspector)]
        container = find(self._snapshot, Kind.CONTAINER, name)
        details = await self._inspector.read(
            f"/containers/{segment(container.id if container is not None else name)}/json"
        )
        if container is None and details is None and act == "remove" and params.get("force"):
            return [PredictedEffect(Action.REMOVE, "container", name, node=self._node).as_missing()]
        # Assume that a container that cannot be inspected is running: that case has the most effects.
        details = as_object(details) or {"Name": name, "State": {"Running": True}}
        effects = list(containers.action_effects(act, params, as_object(step.body), details, self._snapshot))
        if any(effect.action in (Action.START, Action.STOP, Action.RESTART) for effect in effects):
            self._attach(nested(details, "NetworkSettings", "Networks") or ())
        if effects and effects[0].action is Action.START:
            effects += await gather.of_container(effects[0].name, details, self._inspector)
        return effects

    def _attach(self, networks: Iterable[str]) -> None:
        """Records that a container joins or leaves ``networks`` on the node that dnet-tui is connected to.

        This matters only for swarm networks. Swarm may then recheck every task on the node, and reject some of those
        tasks.
        """
        resolved = (find_network(self._snapshot, name) for name in networks)
        if any(network is not None and network.is_swarm for network in resolved):
            self._written_nodes.add(self._snapshot.node_id)

    async def _node_write(self, act: str, name: str, body: Spec) -> list[PredictedEffect]:
        snapshot = self._snapshot
        node = find_node(snapshot, name)
        if node is None:
            return [PredictedEffect(Action.UNKNOWN, "node", name, note="the node is not in the swarm's node list")]
        if act == "remove":
            return list(swarm.node_removed(node, snapshot))
        after = swarm.node_after(node, body)
        self._written_nodes.add(node.id)
        current = {
            each.id: await spec_update(self._inspector, each.id) for each in tasks.possibly_outdated(after, snapshot)
        }
        self._promoted += [node] if (node.role, after.role) == ("worker", "manager") else []
        self._snapshot = replace(snapshot, nodes={**snapshot.nodes, node.id: after})
        return [
            *swarm.node_updated(node, after),
            *tasks.node_changed(after, snapshot, current),
            *swarm.quorum_risks(self._promoted, self._inspector.snapshot),
        ]

    async def _swarm(self, act: str, params: Mapping[str, str], body: Spec) -> list[PredictedEffect]:
        effects: Iterable[PredictedEffect]
        if act == "init":
            effects = swarm.initialized(body, self._snapshot)
        elif act == "join":
            effects = swarm.joined(self._snapshot)
        elif act == "leave":
            of_tasks = query(all="1", filters=filters(label=[TASK_LABEL]))
            effects = swarm.left(await self._inspector.objects(f"/containers/json{of_tasks}"), self._snapshot)
        elif act == "unlock":
            effects = [PredictedEffect(Action.START, "swarm", node=self._node)]
        else:
            effects = list(swarm.updated(next(iter(self._before.values()), {}), body, params))
            if any(effect.name == "root certificate" for effect in effects):  # each node gets a new certificate
                self._written_nodes.update(self._snapshot.nodes)
        return list(effects)

    def _image(self, act: str, name: str, params: Mapping[str, str]) -> Iterator[PredictedEffect]:
        snapshot, node = self._snapshot, self._node
        unlisted = (Kind.IMAGE, snapshot.node_id) not in snapshot.listed_on
        if act == "create":
            name = pulled_reference(params).removeprefix("docker.io/").removeprefix("library/")
            holder = find_image(snapshot, name)
            yield PredictedEffect(Action.PULL, "image", name, node=node, certain=holder is None and not unlisted)
            if holder is not None or unlisted:  # if the registry has another image under this tag
                yield PredictedEffect(
                    Action.UNTAG, "image", name, holder.image_id if holder else "", node, certain=False
                )
        elif act == "tag":
            target = with_tag(f"{params.get('repo', '')}:{params.get('tag') or 'latest'}")
            source, holder = find_image(snapshot, name), find_image(snapshot, target)
            if holder is not None and holder is not source:
                yield PredictedEffect(Action.UNTAG, "image", target, holder.image_id, node)
            if holder is None or holder is not source:
                yield PredictedEffect(Action.TAG, "image", target, source.image_id if source else "", node)
        elif "platforms" in params or unlisted:
            yield PredictedEffect(
                Action.REMOVE, "image", name, node=node, certain=False, note=params.get("platforms", "")
            )
        else:
            # All image removals in a plan have the same options.
            force, prune = bool(params.get("force")), not params.get("noprune")
            store = self._images = self._images or ImageStore(snapshot, force=force, prune_parents=prune)
            untagged, deleted = len(store.untagged), len(store.deleted)
            if force and name in self._request.subjects and not ImageStore(snapshot).resolve(name)[0]:
                yield PredictedEffect(Action.REMOVE, "image", name, node=node).as_missing()
            store.remove(name)
            yield from (PredictedEffect(Action.UNTAG, "image", tag, node=node) for tag in store.untagged[untagged:])
            # Pulling an image again also restores its parents.
            pullable = any(can_be_pulled(image, snapshot) for image in store.deleted[deleted:])
            for image in store.deleted[deleted:]:
                yield PredictedEffect(Action.REMOVE, "image", image.name, image.image_id, node, recoverable=pullable)

    def _object(self, kind: Kind, act: str, name: str, body: Spec) -> Iterator[PredictedEffect]:
        """Yields the effects of an API call that changes a network, volume, secret or config."""
        local = kind is Kind.VOLUME
        if act == "create":
            self._written_nodes.update(self._snapshot.nodes if body.get("Ingress") else ())
            swarm_wide = body.get("Driver") == "overlay" or body.get("Scope") == "swarm"
            local = local or (kind is Kind.NETWORK and not swarm_wide)
            yield PredictedEffect(Action.CREATE, kind, str(body.get("Name") or ""), node=self._node if local else "")
        elif act in ("connect", "disconnect"):
            text, network = str(body.get("Container", "")), find_network(self._snapshot, name)
            container = find(self._snapshot, Kind.CONTAINER, text)
            self._attach([name])
            yield PredictedEffect(
                Action(act),
                "container",
                container.name if container is not None else self._new_containers.get(text, text),
                container.id if container is not None else "",
                self._node,
                fields=(f"NetworkSettings.Networks.{network.name if network is not None else name}",),
            )
        elif not any(guard.config_id == name for guard in self._snapshot.guard_services.values()):
            existing = find(self._snapshot, kind, name)
            self._written_nodes.update(
                self._snapshot.nodes if isinstance(existing, Network) and existing.ingress else ()
            )
            local = local or (isinstance(existing, Network) and not existing.is_swarm)
            node = self._node if local else ""
            id = existing.id if existing is not None and kind is not Kind.VOLUME else ""
            effect = PredictedEffect(Action.REMOVE, kind, existing.name if existing is not None else name, id, node)
            listed = kind in self._snapshot.listed or (kind, self._snapshot.node_id) in self._snapshot.listed_on
            if act == "remove" and existing is None and listed and name in self._request.subjects:  # with --force
                effect = effect.as_missing()
            if act == "update":
                labels = [{"Labels": spec.get("Labels")} for spec in (self._before.get(name, {}), body)]
                effect = replace(effect, action=Action.CHANGE, fields=changed_fields(labels[0], labels[1]))
            yield effect


async def spec_update(
    inspector: Inspector, name: str, before: Spec | None = None, after: Spec | None = None, *, rollback: bool = False
) -> tasks.SpecUpdate:
    """Collects the service and task specs needed to predict what a service update will do to its tasks."""
    stored = await inspector.service(name)
    previous = as_object(nested(stored, "PreviousSpec"))
    before = as_object(nested(stored, "Spec")) if before is None else before
    after = (previous or before) if rollback else before if after is None else after
    listed = await inspector.tasks(name)
    version = inspector.engine.api_version
    templates = {
        str(task.get("ID")): normalized({"TaskTemplate": task["Spec"]}, version)["TaskTemplate"]
        for task in listed
        if task.get("Spec")
    }
    before, after, previous = (normalized(spec, version) for spec in (before, after, previous))
    return tasks.SpecUpdate(before, after, previous, templates, rollback)


async def unless_in_use(effect: PredictedEffect, stacks: Collection[str], inspector: Inspector) -> PredictedEffect:
    """Corrects the prediction that a network, secret or config will be removed, if that object is still in use.

    The corrected prediction says that the object is kept. ``stacks`` names the stacks that are being removed. Their
    services do not count as using the object.
    """
    if effect.action is not Action.REMOVE or effect.kind not in (Kind.NETWORK, Kind.SECRET, Kind.CONFIG):
        return effect
    snapshot = inspector.snapshot
    services = relations(snapshot).users(Key(Kind(effect.kind), effect.id)).services
    users = [f"service {service.name}" for service in services if service.stack not in stacks]
    if effect.kind == Kind.NETWORK:
        for id, node_id in (await inspector.attached_containers(effect.id)).items():
            name = snapshot.containers[id].name if id in snapshot.containers else id[:12]
            users.append(f"container {name} on {snapshot.node_name(node_id)}")
    return replace(effect, action=Action.KEEP, note=listing(sorted(users), 4)) if users else effect

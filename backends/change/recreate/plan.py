"""Checks and describes the update of a network."""

from __future__ import annotations

import zlib
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError, did_you_mean, refuse
from backends.change.diagnostic import DiagnosticLevel
from backends.change.effects import Action, PredictedEffect, RiskLevel
from backends.change.guarding.planning import (
    for_guard_services,
    guard_kinds,
    unreachable_nodes,
    volumes_in_use,
    with_unguarded,
)
from backends.change.maintenance import planning, steps
from backends.change.maintenance.plan_warnings import missing_health_checks
from backends.change.names import find_network
from backends.change.network import check, subnets
from backends.change.network.compile import new_network
from backends.change.network.driver_options import MTU
from backends.change.network.plan import after_remove
from backends.change.network.requests import NetworkRemove
from backends.change.overrides.one_writer import single_writer
from backends.change.overrides.respecting import refuse_if_held
from backends.change.plan_summary import PlanSummary, ServiceRow, Undo
from backends.change.predict.inspector import Inspector
from backends.change.prediction import predicted
from backends.change.recreate import containers, settings, wording
from backends.change.recreate.requests import NetworkUpdate
from backends.change.recreate.settings import NetworkSettings
from backends.change.recreate.stalling import has_short_service, is_full, stalling_services
from backends.change.recreate.state import MemberContainer, RecreateState
from backends.change.run.procedure import Remaining
from backends.change.steps import ApiCall, Compiled, Recorder, segment
from backends.change.transfer import users
from backends.change.transfer.anonymous import check_anonymous
from backends.change.transfer.users import DataUsers, ServiceUser
from backends.change.verb import CheckContext
from backends.model import Network, Service, Snapshot
from backends.model.ip_routes import SubnetRoute
from backends.model.spec import forced, nested
from backends.nodes.cluster_api import Cluster
from backends.state.data.advice import can_leave_data, data_nodes, is_located, would_overlap
from backends.state.data.stores import stores_at_risk
from backends.state.data.writers import written_sharing
from backends.state.relations import relations
from backends.state.slots import has_finished
from backends.util.quoting import command_line
from backends.util.wording import listing, plural

#: The temporary subnet is one of this many, so that an update of another network is unlikely to choose it too.
_SUBNET_CHOICES = 100
_FIELDS = ("TaskTemplate.Networks",)
_HOW = "Docker cannot change a network. Its members move to a temporary one while it is recreated, and then back."


async def draft(request: NetworkUpdate, inspector: Inspector, cluster: Cluster, env: CommandEnvironment) -> Compiled:
    snapshot = await planning.read_for_plan(inspector, cluster)
    network = _overlay_named(request.name, snapshot)
    old = NetworkSettings.of(network)
    new = settings.updated(old, request)
    if new == old:
        return Compiled(request, ())
    routes = (await cluster.routes.fetch()).routes
    warnings = _check_settings(request, new, network, snapshot, CheckContext(env, routes))
    if not network.driver:
        warnings.append(f"Swarm hides the driver options of {network.name}, such as encrypted. Give them again.")
    stalling: Collection[str] = ()
    if has_short_service(network, snapshot):
        stalling = await stalling_services(network, snapshot, cluster)
        snapshot = await planning.read_for_plan(inspector, cluster)  # seconds may have passed
    services = relations(snapshot).services_on(network)
    for service in services:
        _check_service(service, snapshot)
    attached = await _containers(network, new, inspector, cluster)
    if not request.options.flag("keep-addresses"):
        attached = tuple(containers.without_guesses(each, old.addresses.get("ip-range", ())) for each in attached)
    stopping = await _stopping(services, stalling, inspector, cluster)
    stopping_ids = {user.id for user in stopping.services}
    rolling = [service for service in services if service.id not in stopping_ids]
    volumes = _volumes(stopping, inspector.snapshot)
    unreachable = {id: volumes.pop(id) for id in await unreachable_nodes(volumes, inspector)}
    homes = {user.id: user.homes for user in stopping.services}
    by_services = tuple(for_guard_services(unreachable, homes, inspector.snapshot))
    unguarded = {id: names for id, names in unreachable.items() if all(each.node != id for each in by_services)}
    state = RecreateState(
        locks=tuple(sorted({f"network {network.name}", *steps.locks_of(services)})),
        nodes=tuple(sorted({container.node for container in attached})),
        guarded=tuple(volumes),
        volumes=volumes,
        guarded_by_services=by_services,
        idle_with_data=tuple(each.id for each in rolling if each.replicas == 0 and stores_at_risk(each, snapshot)),
        old=old,
        new=new,
        temporary=settings.temporary(old, new, _temporary_subnet(old, new, snapshot, routes)),
        old_ids=(network.id,),
        rolling=tuple(service.id for service in rolling),
        stopping=stopping,
        depends_on=await users.read_depends_on(_as_users(services), inspector),
        failing=planning.failing_services(snapshot),
        containers=attached,
        is_full=is_full(network, rolling, snapshot),
    )
    state = replace(state, rows=tuple(_rows(state, services, snapshot)))
    calls = await _calls(request, state, rolling, inspector)
    await check_anonymous(calls, inspector.snapshot, cluster)
    warnings += _member_warnings(state, services, snapshot)
    warnings += await users.downtime_warnings(stopping, inspector)
    warnings += await missing_health_checks(_staying_up(rolling, snapshot), inspector)
    return await with_unguarded(Compiled(request, tuple(calls), tuple(warnings), procedure=state), unguarded, inspector)


def _overlay_named(name: str, snapshot: Snapshot) -> Network:
    network = find_network(snapshot, name)
    if network is None:
        known = (each.name for each in snapshot.networks.values())
        raise refuse(f"network {name} not found", "NETWORK", did_you_mean(name, known))
    if network.ingress:
        raise refuse(f"{name} carries the published ports", "NETWORK", "replace it in the UI, with :ingress")
    if not network.is_overlay:
        hint = "create another network, connect its containers to that, and remove this one"
        raise refuse(f"{name} is a {network.driver} network, and only an overlay can be updated", "NETWORK", hint)
    temporary = settings.temporary_name(network.name)
    if any(each.name == temporary for each in snapshot.networks.values()):
        removal = command_line("docker network rm", temporary)
        hint = f"wait if it still runs; otherwise run dnet-tui recover where it was interrupted, or {removal}"
        raise refuse(f"Another update of {name} has created {temporary}", "NETWORK", hint)
    return network


def _check_settings(
    request: NetworkUpdate, new: NetworkSettings, network: Network, snapshot: Snapshot, context: CheckContext
) -> list[str]:
    """Checks them as ``docker network create`` would be checked without the old network. Returns the warnings."""
    new_network(new.request)
    without_old = after_remove(NetworkRemove(names=(network.id,)), snapshot)
    keeps_subnets = new.subnets == network.subnets
    errors = []
    warnings = []
    for finding in check.create(new.request, without_old, context):
        if finding.flag == "subnet" and keeps_subnets:
            continue  # it is no worse than before
        flag = "mtu" if finding.key == MTU and "mtu" in request.options else finding.flag
        if finding.severity is DiagnosticLevel.ERROR:
            errors.append(FlagError(finding.message, flag, suggestion=finding.suggestion))
        elif finding.severity is DiagnosticLevel.WARNING:
            warnings.append(finding.message)
    if errors:
        raise BadCommand(*errors)
    _check_room(new, network, snapshot)
    return warnings


def _check_room(new: NetworkSettings, network: Network, snapshot: Snapshot) -> None:
    """A rolling update needs a spare address for each service."""
    index = relations(snapshot)
    needed = index.addresses(network).used + len(index.services_on(network))
    pools = new.addresses.get("ip-range") or new.subnets
    ranges = [subnet for subnet in map(subnets.read, pools) if subnet is not None]
    room = sum(subnet.num_addresses - 3 for subnet in ranges)
    if ranges and room < needed:
        message = f"{listing(pools)} has {plural(max(room, 0), 'address', 'addresses')}, and this needs {needed}"
        raise refuse(message, "subnet", "add a larger --subnet, such as a /24")


def _check_service(service: Service, snapshot: Snapshot) -> None:
    refuse_if_held(service)
    runs_once = service.restart.condition == "none" and bool(service.desired)
    if service.is_job or runs_once or has_finished(service, snapshot):
        hint = f"remove it first, with {command_line('docker service rm', service.name)}; a deploy creates it again"
        raise refuse(f"Changing the networks of {service.name} would run it again", "NETWORK", hint)
    if service.mode.is_global and would_overlap(service, snapshot):
        hint = f"first run {command_line('docker service update --update-order stop-first', service.name)}"
        raise refuse(f"An update would start a second task of {service.name} on its data", "NETWORK", hint)
    if service.has_paused_update:
        hint = f"finish it, or run {command_line('docker service rollback', service.name)}"
        raise refuse(f"The update of {service.name} is paused, and this would resume it", "NETWORK", hint)


async def _containers(
    network: Network, new: NetworkSettings, inspector: Inspector, cluster: Cluster
) -> tuple[MemberContainer, ...]:
    if not network.attachable:
        return ()
    running = await inspector.attached_containers(network.id)
    attached = await containers.find(network, {*running.values(), *cluster.snapshot.connected_nodes}, cluster)
    if attached and "attachable" not in new.switches:
        names = listing([container.name for container in attached])
        raise refuse(f"Only an attachable network can have {names}", "attachable", "disconnect the containers first")
    return attached


def _must_stop(service: Service, stalling: Collection[str], snapshot: Snapshot) -> bool:
    """Whether a rolling update could stall, separate it from its data, run it twice on that, or be an outage anyway."""
    if service.mode.is_global or not service.replicas or service.is_stopped:
        return False
    if service.id in stalling or can_leave_data(service, snapshot) or would_overlap(service, snapshot):
        return True
    if service.starts_first:
        return service.replicas == 1 and single_writer(service, snapshot) is not None
    return service.replicas == 1


async def _stopping(
    services: Sequence[Service], stalling: Collection[str], inspector: Inspector, cluster: Cluster
) -> DataUsers:
    chosen = [service for service in services if _must_stop(service, stalling, inspector.snapshot)]
    located = await users.find_users(inspector, cluster, chosen, places=())
    found = (replace(user, may_stay_short=user.id in stalling) for user in located.services)
    return DataUsers(tuple(_with_homes(user, inspector.snapshot) for user in found))


def _as_users(services: Sequence[Service]) -> DataUsers:
    return DataUsers(tuple(ServiceUser(id=each.id, name=each.name, stack=each.stack) for each in services))


def _with_homes(user: ServiceUser, snapshot: Snapshot) -> ServiceUser:
    """Only one with data must return to its nodes. One that waits for an address has no task to tell which."""
    service = snapshot.services[user.id]
    if not stores_at_risk(service, snapshot) and written_sharing(service, snapshot) == "local":
        return replace(user, homes=())
    if user.homes:
        return user
    ran_on = {task.node_id for task in relations(snapshot).tasks_of(service.id) if task.container_id}
    nodes = data_nodes(service, snapshot) or ran_on
    if can_leave_data(service, snapshot) and (len(nodes) > 1 or not is_located(service, snapshot)):
        message = f"{service.name} has no running task, and it is unknown which node has its data"
        raise refuse(message, "NETWORK", "constrain it to that node first")
    return replace(user, homes=tuple(sorted(nodes)))


def _volumes(stopping: DataUsers, snapshot: Snapshot) -> dict[str, tuple[str, ...]]:
    """Returns the named volumes that a stop leaves unused, by node ID."""
    tasks = [task for user in stopping.services for task in relations(snapshot).tasks_of(user.id)]
    volumes = volumes_in_use(tasks, snapshot)
    for user in stopping.services:
        if user.was_up:
            continue
        names = {data.name for _, data in stores_at_risk(snapshot.services[user.id], snapshot) if data.kind == "volume"}
        for node_id in user.homes if names else ():
            volumes.setdefault(node_id, set()).update(names)
    return {node_id: tuple(sorted(names)) for node_id, names in volumes.items()}


def _temporary_subnet(
    old: NetworkSettings, new: NetworkSettings, snapshot: Snapshot, routes: Sequence[SubnetRoute]
) -> str:
    """Left to itself, Swarm might choose the new network's subnet, or one that the nodes route elsewhere."""
    own = [subnet for subnet in map(subnets.read, (*old.subnets, *new.subnets)) if subnet and subnet.version == 4]
    used = [*subnets.used_subnets(snapshot, routes), *(subnets.UsedSubnet(subnet, new.name) for subnet in own)]
    length = min((subnet.prefixlen for subnet in own), default=24)
    pools = [base for base, _ in subnets.pools(snapshot, overlay=True)]
    ranges = [(base, min(length, 24)) for base in (*pools, subnets.SWARM_POOL[0], "172.16.0.0/12")]
    free = subnets.free_subnets(used, ranges, _SUBNET_CHOICES)
    if not free:
        raise refuse("There is no free subnet for the temporary network", "NETWORK", "remove unused networks")
    return free[zlib.crc32(old.name.encode()) % len(free)]


def _stays_up(service: Service) -> int:
    """Returns how many tasks run at all times during a rolling update."""
    if service.starts_first:
        return service.running
    parallelism = service.update_config.parallelism if service.update_config is not None else 1
    return max(0, service.running - parallelism) if parallelism else 0


def _staying_up(rolling: Sequence[Service], snapshot: Snapshot) -> Iterator[tuple[Service, str]]:
    for service in rolling:
        running = [task for task in relations(snapshot).tasks_of(service.id) if task.is_up]
        if running and _stays_up(service):
            yield service, running[0].node_id


def _rows(state: RecreateState, services: Sequence[Service], snapshot: Snapshot) -> Iterator[ServiceRow]:
    homes = {user.id: user.homes for user in state.stopping.services}
    rolling_updates = f"{3 if state.is_full else 4} rolling updates"
    for service in services:
        now = f"{service.running} running"
        if service.id in homes:
            note = "down each time; keeps its data" if homes[service.id] else "down each time"
            yield ServiceRow(service.name, now, "2 restarts", note, RiskLevel.STOPS)
        elif not service.desired or service.is_stopped:
            yield ServiceRow(service.name, now, "stays stopped")
        elif count := _stays_up(service):
            yield ServiceRow(service.name, now, rolling_updates, f"{count} {'stays' if count == 1 else 'stay'} up")
        else:
            yield ServiceRow(service.name, now, rolling_updates, "down each time", RiskLevel.STOPS)
    for container in state.containers:
        now = "running" if container.is_running else "stopped"
        note = f"standalone, on {snapshot.node_name(container.node)}"
        if container.is_running:
            note += "; open connections break"
        yield ServiceRow(container.name, now, "reconnected twice", note, kind="container")


def _member_warnings(state: RecreateState, services: Sequence[Service], snapshot: Snapshot) -> Iterator[str]:
    if state.is_full and state.rolling:
        yield f"{state.name} has too few free addresses, so its services cannot reach each other while they leave it."
    stalling = {user.id for user in state.stopping.services if user.may_stay_short}
    if short := [service.name for service in services if service.id in stalling and service.running]:
        yield f"Not all tasks of {listing(short)} run, which would stall a rolling update, so all are stopped."
    for container in state.containers:
        kept = containers.within(container.fixed_addresses, state.new.subnets)
        if lost := [address for address in container.fixed_addresses if address not in kept]:
            yield f"{container.name} loses its fixed address {listing(lost)}."
    new_subnets = state.new.subnets
    if names := [each.name for each in state.containers if containers.within(each.unclear_addresses, new_subnets)]:
        yield f"The address of {listing(names)} may change. If it was set with --ip, add --keep-addresses."
    if overlapping := [service.name for service in services if would_overlap(service, snapshot)]:
        yield f"A deploy meanwhile would start a second task on the data of {listing(overlapping)}: it is start-first."
    with_data = (user.name for user in state.stopping.services if user.homes and user.stack)
    if stopping := [name for name in with_data if name not in overlapping]:
        yield f"Pause your deploys: one could start a second task on the data of {listing(stopping)} while it stops."
    if routed := [service.name for service in services if state.name in service.labels.values()]:
        yield f"A label of {listing(routed)} names {state.name}: a proxy that reads it may not find it meanwhile."


async def _calls(
    request: NetworkUpdate, state: RecreateState, rolling: Sequence[Service], inspector: Inspector
) -> list[ApiCall]:
    """The first round of updates carries the effects. The IDs of the networks are not known yet."""
    snapshot = inspector.snapshot
    api_version = inspector.engine.api_version
    replacing = [_removal(state.name, state.old_ids[0]), _creation(state.new, api_version)]
    if not state.has_members:
        return replacing
    recorder = Recorder(inspector.engine)
    for service in rolling:
        current = await inspector.service(service.id)
        recorder.update("service", current, forced(current["Spec"]), service.name)
    updates = [_as_network_change(call) for call in (await predicted(recorder.compiled(request), inspector)).steps]
    inspector.snapshot = snapshot
    updates = await planning.with_lost_rollbacks(updates, rolling, inspector)
    stops, starts = await users.planned_steps(request, state.stopping, inspector)
    inspector.snapshot = snapshot
    temporary = state.temporary.name
    starts = [_with_network_change(call) for call in starts]
    rolling_again = [_rolling_again(service) for service in rolling]
    return [
        _creation(state.temporary, api_version, is_temporary=True),
        *_connects(state, temporary, snapshot),
        *updates,
        *stops,
        *starts,
        *(containers.disconnect_call(container, state.name) for container in state.containers),
        *([] if state.is_full else rolling_again),
        *replacing,
        *_connects(state, state.name, snapshot),
        *rolling_again,
        *_repeated((*stops, *starts)),
        *(containers.disconnect_call(container, temporary) for container in state.containers),
        *rolling_again,
        ApiCall("DELETE", f"/networks/{segment(temporary)}"),
    ]


def _rolling_again(service: Service) -> ApiCall:
    """The tasks that it replaces do not exist yet."""
    start = PredictedEffect(Action.START, "task", owner=service.name, count=service.desired)
    return ApiCall("POST", f"/services/{segment(service.id)}/update", effects=(start,) if service.desired else ())


def _repeated(calls: Sequence[ApiCall]) -> list[ApiCall]:
    """The second stop deletes the tasks of the first start, so the effects of the first round are all that remains."""
    return [ApiCall(call.method, call.path.partition("?")[0]) for call in calls if not call.reads]


def _with_network_change(start: ApiCall) -> ApiCall:
    name = nested(start.body, "Name")
    change = PredictedEffect(Action.CHANGE, "service", name, start.parsed.name, fields=_FIELDS)
    return replace(start, effects=(*start.effects, change))


def _as_network_change(call: ApiCall) -> ApiCall:
    """Its tasks are predicted as for a forced update."""
    effects = (replace(effect, fields=_FIELDS) if effect.fields else effect for effect in call.effects)
    return replace(call, body=None, effects=tuple(effects))


def _creation(network: NetworkSettings, api_version: str, *, is_temporary: bool = False) -> ApiCall:
    effect = PredictedEffect(Action.CREATE, "network", network.name)
    if is_temporary:
        effect = replace(effect, certain=False, note="temporary")
    return ApiCall("POST", "/networks/create", new_network(network.request, api_version), effects=(effect,))


def _removal(name: str, id: str) -> ApiCall:
    effect = PredictedEffect(Action.REMOVE, "network", name, id, recoverable=True)
    return ApiCall("DELETE", f"/networks/{segment(id)}", effects=(effect,))


def _connects(state: RecreateState, target: str, snapshot: Snapshot) -> Iterator[ApiCall]:
    for container in state.containers:
        node = snapshot.node_name(container.node)
        effect = PredictedEffect(Action.CHANGE, "container", container.name, container.id, node)
        yield replace(containers.connect_call(container, target), effects=(effect,))


def summary(request: NetworkUpdate, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Update network {request.name}"
    if compiled is None:
        return PlanSummary(title, (_HOW,), action="Update")
    state = compiled.state(RecreateState)
    if state is None:
        return PlanSummary(title, (f"{request.name} already has these settings; nothing changes.",), action="Update")
    how = _HOW if state.has_members else "Nothing uses it, so it is removed and created again."
    facts = list(settings.differences(state.old, state.new))
    if state.new.container_mtu != state.old.container_mtu:
        facts.append(("containers", f"get an MTU of {state.new.container_mtu}; the overlay's headers take the rest"))
    if entry := wording.compose_entry(state):
        facts.append(("Compose", entry))
    if state.has_members:
        facts.append(("temporary", f"{state.temporary.name}, {listing(state.temporary.subnets)}"))
        facts += users.downtime_facts(state.stopping, snapshot, with_guards=False)
        facts += _guard_facts(state)
        facts.append(("on error", "the old network is restored, also if a trace fails; traces need root on the nodes"))
    return PlanSummary(title, (how,), action="Update", facts=tuple(facts), rows=state.rows)


def _guard_facts(state: RecreateState) -> Iterator[tuple[str, str]]:
    by_services: dict[str, list[str]] = {}
    for volume in state.guarded_by_services:
        by_services.setdefault(volume.node, []).append(volume.name)
    if kinds := guard_kinds(state.volumes, by_services):
        yield "guards", f"against a prune meanwhile: {kinds}"


def undo(request: NetworkUpdate, compiled: Compiled, snapshot: Snapshot) -> Undo:
    state = compiled.state(RecreateState)
    return Undo(settings.update_request(state.new, state.old)) if state else Undo()


def remaining(state: RecreateState, undo: bool) -> Remaining:
    services = [row.name for row in state.rows if row.kind == "service"]
    effects = tuple(PredictedEffect(Action.RESTART, "service", name, certain=False) for name in services)
    which = "old" if undo else "new"
    before, after = (state.new, state.old) if undo else (state.old, state.new)
    changes = ", ".join(f"{name} {change}" for name, change in settings.differences(before, after))
    lines = [f"Gives {state.name} its {which} settings, unless it has them: {changes}."]
    if state.has_members:
        names = listing([row.name for row in state.rows], 8)
        lines.append(f"Returns {names} to it, with further restarts, and removes {state.temporary.name}.")
    if state.stopping.names:
        lines.append(f"That can stop {listing(state.stopping.names, 8)} again.")
    return Remaining(tuple(lines), effects)

"""Names and ports that the program cannot reach."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace

from backends.change.service.aliases import takes_new_alias
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.moving import COMPOSE_SERVICE, unused_name
from backends.diagnosis.firewall.matching import within
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.trace import owners
from backends.diagnosis.trace.ends import TraceEndpoint, end_of
from backends.diagnosis.trace.listeners import likely_port, refusal
from backends.diagnosis.trace.network import network_to_join
from backends.diagnosis.trace.repairs import scale_up
from backends.diagnosis.trace.unresolved import HOST_ENTRY, HOST_NAME, add_host, likely_owner, nearest_name
from backends.diagnosis.why.case import Case, CauseRule
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation, joined_advice
from backends.diagnosis.why.stages import logins
from backends.diagnosis.why.stages.connections import (
    FailedConnection,
    as_word,
    failed_connections,
    is_local,
    port_of,
    readdressing,
    replacing,
    updating,
)
from backends.diagnosis.why.stages.listening import bindings, opening, running_task, sockets_text
from backends.diagnosis.why.stages.program.configs import places_of
from backends.model import Network, Service
from backends.model.access.names import is_address
from backends.model.spec import nested
from backends.nodes.swarm_ports import data_path_port
from backends.state.mentions import hosts, resolve_host
from backends.state.relations import relations
from backends.state.secrets import service_secrets
from backends.util.quoting import command_line
from backends.util.wording import listing, with_port

#: Words in the name or image of the servers that use a port by default.
_SERVERS = {3306: "mysql|maria", 5432: "postg", 5672: "rabbit", 6379: "redis|valkey", 9200: "elastic", 27017: "mongo"}
_MAX_PEERS = 8


def _unreachable(case: Case) -> Explanation | None:
    is_unrelated = case.task.state in ("running", "shutdown") or case.task.exit_code in range(129, 160)  # a signal
    if is_unrelated and not case.is_unhealthy:
        return None
    return explain_connections(case, failed_connections(case, case.log))


def explain_connections(case: Case, connections: Sequence[FailedConnection]) -> Explanation | None:
    """Of several connections that may have failed, explains the first that cannot work."""
    for to in sorted(connections, key=lambda one: is_local(one.host)):
        rule = _localhost if is_local(to.host) else _by_address if is_address(to.host) else _by_name
        if (result := rule(case, to)) is None:
            continue
        if result.confirmed or result.cause is Cause.HEALTH_DEADLOCK or (len(connections) == 1 and to.certain):
            return replace(result, confirmed=result.confirmed and to.certain)
    return None


def _networks(case: Case, service: Service) -> list[Network]:
    targets = {one.target for one in service.networks}
    return [one for one in case.snapshot.networks.values() if targets & {one.id, one.name}]


def _shared(case: Case, other: Service) -> list[Network]:
    return [one for one in _networks(case, case.service) if one in _networks(case, other)]


def _client(case: Case) -> TraceEndpoint:
    return TraceEndpoint("", case.task.node_id, "", {one.id: "" for one in _networks(case, case.service)})


def _peers(case: Case) -> list[Service]:
    """Returns the other services of its stack or, if there are none, of its networks."""
    index, service = relations(case.snapshot), case.service
    stack = {one.id: one for one in case.snapshot.services.values() if service.stack and one.stack == service.stack}
    attached = {one.id: one for network in _networks(case, service) for one in index.services_on(network)}
    return [one for one in (stack if len(stack) > 1 else attached).values() if one.id != service.id]


def _server_of(case: Case, port: int) -> Service | None:
    """Returns the only peer that has this port."""
    peers = _peers(case) if port else []
    servers = [
        peer
        for peer in peers
        if any(port in (each.target, each.published) for each in peer.ports)
        or (port in _SERVERS and re.search(_SERVERS[port], f"{peer.name} {peer.image}"))
    ]
    if len(servers) != 1 and len(peers) <= _MAX_PEERS:
        servers = [peer for peer in peers if port in (bindings(case, running_task(case, peer)) or ())]
    return servers[0] if len(servers) == 1 else None


def _host_name(case: Case, server: Service) -> str:
    """Within a Compose project, the name of its service outlasts a container."""
    is_same_project = not case.in_swarm and server.stack == case.service.stack
    return server.labels.get(COMPOSE_SERVICE, server.name) if is_same_project else server.name


def _redirected(case: Case, to: FailedConnection, server: Service | None, result: Explanation) -> Explanation:
    """Adds the fix that makes the program connect to ``server``."""
    variables = listing([one.variable for one in hosts(case.service) if one.name == to.host])
    if server is None and (is_local(to.host) or is_address(to.host)) and len(peers := _peers(case)) == 1:
        server = peers[0] if bindings(case, running_task(case, peers[0])) is None else None  # the only candidate
    name = _host_name(case, server) if server else "the name of the service that it needs"
    result = replace(result, advice=f"Replace {to.host} with {name} in {variables or 'its configuration'}.")
    if server is None:
        return result
    shared, flags = _shared(case, server), readdressing(case, to, name)
    fix = _joining(case, server, *flags) if flags and not shared else updating(case, *flags)
    if fix and not fix.placeholders:
        return replace(result, fix=fix, advice="")
    if not shared or is_local(to.host) or is_address(to.host) or not takes_new_alias(server):
        return replace(result, fix=fix)
    network = shared[0]
    aliases = [alias for one in server.networks if one.target in (network.id, network.name) for alias in one.aliases]
    attachment = ",alias=".join((f"name={network.name}", *aliases, to.host.removeprefix(owners.TASKS)))
    fix = case.about(server).update("--network-rm", network.name, "--network-add", attachment)
    return replace(result, fix=fix.warned(f"This restarts {server.name}, to give it the alias {to.host}."))


def _to_join(case: Case, networks: list[Network]) -> Network | None:
    if case.in_swarm:
        return network_to_join(networks)
    return next((one for one in networks if one.driver == "bridge" or one.attachable), None)


def _joining(case: Case, server: Service, *flags: str) -> Fix:
    """Puts both services on one network."""
    theirs, ours = (_to_join(case, _networks(case, end)) for end in (server, case.service))
    if theirs:
        return updating(case, *flags, "--network-add", theirs.name)
    name = ours.name if ours else unused_name(case.snapshot, "shared")
    attach = case.about(server).update("--network-add", name)
    if ours:
        return Fix.chain(attach, updating(case, *flags or ["--force"]))
    return Fix.chain(_new_network(case, name), attach, updating(case, *flags, "--network-add", name))


def _new_network(case: Case, name: str) -> Fix:
    if case.in_swarm:
        return Fix.of(FixEffect.SWARM, "docker network create -d overlay", name)
    return Fix.of(FixEffect.DOCKER, "docker network create", name)


def _network_names(case: Case, service: Service) -> str:
    names = listing([one.name for one in _networks(case, service)])
    return names or ("no overlay network" if case.in_swarm else "no user-defined network")


def _on_host_network(case: Case) -> bool:
    """Swarm's own ID for the network ``host`` is not among the listed networks."""
    return len([one for one in _networks(case, case.service) if one.name != "host"]) < len(case.service.networks)


def _localhost(case: Case, to: FailedConnection) -> Explanation | None:
    is_sidecar = not case.in_swarm and str(nested(case.container, "HostConfig", "NetworkMode")).startswith("container:")
    if _on_host_network(case) or is_sidecar or any(one.target == to.port for one in case.service.ports):
        return None
    if refusal(bindings(case, case.task) or {}, to.port, "127.0.0.1", "::1") is None:
        return None
    server = _server_of(case, to.port)
    if server is None and case.is_unhealthy:
        return None  # it may wait for a process of its own
    message = f"it connects to {_address(to)}, which is its own container{f', not {server.name}' if server else ''}"
    evidence = (f"{server.name} has port {to.port}",) if server else ()
    result = Explanation(Cause.CONNECTS_TO_LOCALHOST, message, evidence, confirmed=bool(server))
    return _redirected(case, to, server, result)


def _by_address(case: Case, to: FailedConnection) -> Explanation | None:
    snapshot, client, service = case.snapshot, _client(case), case.service
    owner = owners.owner_of(snapshot, to.host, client)
    server = snapshot.services.get(owners.group_of(snapshot, owner.key)[0]) if owner else None
    is_written = re.search(as_word(re.escape(to.host)), " ".join((*service.env, *service.command, *service.args)))
    if server and server.id != service.id and _shared(case, server):
        name = next((one.name for one in hosts(service) if server in resolve_host(one.name, service, snapshot)), "")
        if not is_written or _server_of(case, to.port) in (None, server):
            return _at_service(case, to._replace(port=to.port or port_of(case, name or server.name)), server)
    overlays = (one for one in snapshot.networks.values() if one.driver == "overlay" and not one.ingress)
    if not (network := next((one for one in overlays if any(within(to.host, net) for net in one.subnets)), None)):
        return _outside(case, to)
    past = owners.past_owner(snapshot, to.host, client)
    server = _server_of(case, to.port) or server or snapshot.services.get(past.service_id if past else "")
    server = server if server and server.id != service.id else None
    if not is_written and server and not running_task(case, server):
        return _at_service(case, to, server)
    is_configured = case.is_examined and any(places_of(case, re.escape(to.host)))
    if case.is_examined and past and server and not owner and not is_written and not is_configured:
        message = f"it still connects to {to.host}, the address of a task of {server.name} that has ended"
        advice = (
            f"It has resolved the name only once. Give {server.name} a virtual IP with --endpoint-mode vip, or make the"
            " program ask again; nginx needs resolver 127.0.0.11 and a variable in proxy_pass."
        )
        return Explanation(Cause.CACHED_ADDRESS, message, (), case.update("--force"), advice, True)
    message = f"it connects to the fixed address {to.host}, but addresses on {network.name} change with each task"
    is_sure = bool(is_written) and network.id in client.addresses
    return _redirected(case, to, server, Explanation(Cause.FIXED_ADDRESS, message, confirmed=is_sure))


def _by_name(case: Case, to: FailedConnection) -> Explanation | None:
    snapshot, service, client = case.snapshot, case.service, _client(case)
    if to.host == case.task.container_id[:12]:  # its own host name
        return None
    named = owners.named(snapshot, to.host)
    if visible := [one for one in named if one.network.id in client.addresses]:
        server = snapshot.services.get(visible[0].key.id)
        return _at_service(case, to, server) if server else _untraced(case, to)
    entries = nested(case.task_spec, "ContainerSpec", "Hosts") or ()
    if to.resolved or any(to.host in entry.split() for entry in entries):
        return _outside(case, to)
    if to.host == HOST_NAME:
        message = f"{HOST_NAME} does not resolve: only Docker Desktop defines it"
        return Explanation(Cause.DESKTOP_HOST_NAME, message, fix=add_host(service, HOST_ENTRY), confirmed=to.unresolved)
    own = f"it is on {_network_names(case, service)}"
    holder = likely_owner(named, service.stack)
    server = next(iter(resolve_host(to.host, service, snapshot)), None) if "." not in to.host else None
    server = server or _meant(case, to) or snapshot.services.get(holder.key.id if holder else "")
    if server and server.id == service.id:
        return _own_name(case, to)
    holder = next(
        (one for one in named if server and one.key == server.key and one.network.is_swarm == case.in_swarm), None
    )
    if server and not _shared(case, server) and (holder or server.name == to.host):
        message = f"it shares no network with {server.name}, so the name {to.host} does not resolve"
        theirs = f"{server.name} is on {_network_names(case, server)}"
        alias = holder if server.name != to.host else None
        fix = case.update("--network-add", alias.network.name) if alias else _joining(case, server)
        if server.stack not in ("", service.stack):
            fix = fix.warned(
                f"This gives it access to a network of the {'stack' if case.in_swarm else 'project'} {server.stack}."
            )
        if _on_host_network(case):
            fix = NO_FIX
        advice = "" if fix else "Service names do not resolve on the host network: use a published port, or an overlay."
        return Explanation(Cause.NO_SHARED_NETWORK, message, (own, theirs), fix, advice, True)
    if server is None and not named and "." in to.host.removeprefix(owners.TASKS):
        return _outside(case, to)
    message = f"no {'service' if case.in_swarm else 'container'} on its networks is named {to.host}"
    message += f"; it may mean {server.name}" if server else ""
    evidence = (own, *(f"{one.owner} has this name on {one.network.name}" for one in named[:4]))
    result = Explanation(Cause.UNKNOWN_NAME, message, evidence, confirmed=to.unresolved or bool(server))
    result = _redirected(case, to, server, result)
    advice = joined_advice(
        result.advice, f"Or {'deploy' if case.in_swarm else 'run'} {to.host} on one of its networks."
    )
    return result if server else replace(result, advice=advice)


def _meant(case: Case, to: FailedConnection) -> Service | None:
    """Finds the service behind a typo, or behind a container name such as ``shop-db-1``, which Swarm ignores."""
    peers, near = _peers(case), nearest_name(case.snapshot, _client(case), to.host)
    words = [] if "." in to.host else re.split("[-_]", to.host)
    similar = [one for one in peers if one.hostname == to.host or one.name.removeprefix(f"{one.stack}_") in words]
    similar = similar or [one for one in peers if re.split("[:@]", one.image.rpartition("/")[2])[0] in words]
    other = case.snapshot.services.get(near.key.id) if near else None
    if len(similar) != 1 and other and other.id != case.service.id and (other in peers or _shared(case, other)):
        return other
    return similar[0] if len(similar) == 1 else _server_of(case, to.port) if words else None


def _own_name(case: Case, to: FailedConnection) -> Explanation | None:
    if not case.healthcheck.test or to.resolved or not case.in_swarm or case.is_examined:
        return None
    message = f"it needs its own name {to.host}, which resolves only after its health check has passed"
    is_single = case.service.replicas == 1 and "." not in to.host and not case.service.hostname
    fix = case.update("--hostname", to.host) if is_single else without_check(case)
    return Explanation(Cause.OWN_NAME, message, fix=fix, confirmed=True)


def without_check(case: Case) -> Fix:
    warning = "A last resort: without a health check, Swarm sends traffic to tasks that are not ready, or hang."
    return case.update("--no-healthcheck").warned(warning if case.in_swarm else "A last resort, which hides a hang.")


def _at_service(case: Case, to: FailedConnection, server: Service) -> Explanation | None:
    if server.id == case.service.id:
        return _own_name(case, to)
    health = case.about(server).health
    if (task := running_task(case, server)) is None or (health.state == "failing" and health.desired == 1):
        return _down(case, server)
    sockets = None if to.unresolved else bindings(case, task)
    ports, ours, replicas = sockets or {}, _client(case).addresses, end_of(case.snapshot, task.key).endpoints
    addresses = [text for one in replicas for id, text in (*one.addresses.items(), *one.ipv6.items()) if id in ours]
    likely = likely_port(ports) if ports else 0
    refused = None if sockets is None else refusal(ports, to.port or likely, *addresses)
    evidence: tuple[str, ...] = (f"{server.name} listens on {sockets_text(ports)}",) if ports else ()
    targets = {one.published: one.target for one in server.ports}
    is_published = not to.unresolved and to.port in targets and to.port not in targets.values()
    if refused is FaultCause.WRONG_PORT or (to.port and is_published and not ports):
        port = targets[to.port] if is_published else likely
        which = "the published port" if is_published else "port"
        message = f"it connects to {which} {to.port} of {server.name}, which listens on {port}"
        names = [one.name for one in owners.dns_names(case.snapshot) if one.key == server.key]
        before = "|".join(f"{re.escape(name)}[: ]" for name in (to.host, *names))
        flags = replacing(
            case, rf"({before}|^(?!(?:HTTP|SERVER|LISTEN)_PORT)\w+PORT=|\bport=){to.port}\b", rf"\g<1>{port}"
        )
        advice = "" if flags else f"Replace port {to.port} with {port} where it is given the address of {server.name}."
        fix, is_sure = updating(case, *flags), is_published or len(ports) == 1
        return Explanation(Cause.DEPENDENCY_PORT, message, evidence, fix, advice, is_sure)
    bound, advice = ports.get(to.port or likely, ()), f"Make {server.name} listen on 0.0.0.0."
    if refused is FaultCause.LISTENS_ON_OTHER_ADDRESS:
        message = f"{server.name} listens only on {listing(bound)}, which is not on a network that they share"
        return Explanation(Cause.UNREACHABLE, message, evidence, NO_FIX, advice, bool(to.port) or len(ports) == 1)
    if refused is FaultCause.LISTENS_ON_LOOPBACK:
        message = f"{server.name} listens only on {bound[0]}, which no other {case.noun} can reach"
        fix, advice = opening(case.about(server), to.port or likely)
        return Explanation(Cause.DEPENDENCY_ON_LOOPBACK, message, evidence, fix, advice, True)
    is_abandoned = all(one.is_over for one in relations(case.snapshot).tasks_of(case.service.id))
    is_newer = (task.since or 0.0) > (case.task.created or 0.0)
    if is_abandoned and not case.in_swarm and is_newer:
        message = f"it gave up before {server.name} was ready"
        advice = f"Give it a restart policy, or let it wait until {server.name} is healthy."
        return Explanation(Cause.STARTED_TOO_EARLY, message, evidence, case.update("--force"), advice)
    if is_abandoned and case.in_swarm and (is_newer or to.port in ports):
        message = f"it gave up before {server.name} was ready, and Swarm does not restart it any more"
        fix = case.update("--force", *(("--restart-max-attempts", "0") if case.service.restart.max_attempts else ()))
        advice = "Swarm ignores depends_on: the program or its restart policy must keep trying."
        return Explanation(Cause.STARTED_TOO_EARLY, message, evidence, fix, advice, is_newer)
    if refused is FaultCause.NOT_LISTENING and not to.unanswered:
        advice = f"It may still be starting. See: {command_line('dnet-tui logs', server.name)}"
        return Explanation(Cause.UNREACHABLE, f"{server.name} runs, but listens on no TCP port", advice=advice)
    overlay = next((one for one in _shared(case, server) if one.driver == "overlay"), None)
    was_up = (task.since or 0.0) < ((case.task.is_over and case.task.since) or case.now)
    if to.unanswered and not to.unresolved and was_up and overlay and task.node_id != case.task.node_id:
        nodes = f"{case.node} and {case.snapshot.node_name(task.node_id)}"
        traffic = f"UDP {data_path_port(case.snapshot)}"
        traffic += " or ESP" * ("encrypted" in overlay.options)
        message = f"overlay traffic (VXLAN, {traffic}) is blocked between {nodes}, so {server.name} does not answer"
        advice = "Allow it both ways, also in a cloud firewall. With SSH, dnet-tui doctor tests the path."
        advice += " To print the rules for each node, run: dnet-tui firewall"
        evidence += (f"{server.name} runs, and both are on {overlay.name}",)
        return Explanation(Cause.UNREACHABLE, message, evidence, advice=advice)
    return _untraced(case, to._replace(host=server.name))


def _down(case: Case, server: Service) -> Explanation:
    if server.replicas == 0:
        message = f"it needs {server.name}, which is {'scaled to 0' if case.about(server).in_swarm else 'stopped'}"
        return Explanation(Cause.DEPENDENCY_DOWN, message, fix=scale_up(server), confirmed=True)
    other = case.about(server)
    # Without access to the node, only the error of a task shows that its image has a check.
    was_unhealthy = any("unhealthy container" in one.error for one in relations(case.snapshot).tasks_of(server.id))
    is_disabled = server.healthcheck and server.healthcheck.test == ("NONE",)
    if (
        case.in_swarm
        and server.id in case.dependents
        and (other.healthcheck.test or (was_unhealthy and not is_disabled))
    ):
        message = f"{server.name} and {case.service.name} wait for each other, but only a healthy task is in DNS"
        advice = "Let one of them start and pass its health check without the other."
        return Explanation(Cause.HEALTH_DEADLOCK, message, (), without_check(other), advice, True)
    root = None if server.id in case.dependents or len(case.dependents) > 3 else case.explain(other)
    message = f"it needs {server.name}, which is down"
    if root is None:
        advice = f"Repair that first: {command_line('dnet-tui why', server.name)}"
        if server.id in case.dependents:
            advice = f"Let it start without {server.name}, as they wait for each other."
        return Explanation(Cause.DEPENDENCY_DOWN, message, advice=advice, confirmed=True)
    if root.cause is Cause.HEALTH_DEADLOCK:
        return root
    safe = service_secrets(server, case.snapshot).text
    message = f"it needs {server.name}, which is down{': ' if root.confirmed else ', probably because '}{root.message}"
    advice, *evidence = (text and f"{server.name}: {safe(text)}" for text in (root.advice, *root.evidence))
    fix = root.fix if safe(str(root.fix)) == str(root.fix) else NO_FIX
    return Explanation(Cause.DEPENDENCY_DOWN, safe(message), tuple(evidence), fix, advice, True)


def _outside(case: Case, to: FailedConnection) -> Explanation | None:
    networks = _networks(case, case.service)
    if networks and all(one.internal for one in networks) and not case.service.ports:
        message = f"it cannot reach {to.host}: it is only on the internal network {networks[0].name}"
        name = unused_name(case.snapshot, f"{case.service.name[:50]}-egress")
        fix = Fix.chain(_new_network(case, name), case.update("--network-add", name))
        fix = fix.warned("It can then connect to any outside host.")
        return Explanation(Cause.INTERNAL_NETWORK, message, fix=fix, confirmed=True)
    if to.unresolved and (servers := nested(case.task_spec, "ContainerSpec", "DNSConfig", "Nameservers")):
        message = f"its own DNS setting, {listing(servers)}, does not resolve {to.host}"
        fix = case.update(*(word for server in servers for word in ("--dns-rm", server)))
        return Explanation(Cause.OWN_DNS_SERVER, message, fix=fix)
    return _untraced(case, to, case.node)


def _untraced(case: Case, to: FailedConnection, source: str = "") -> Explanation:
    """A trace needs a running source, so one on the same networks stands in."""
    running = (one.name for one in _peers(case) if one.name != to.host and running_task(case, one))
    source = source or next(running, "")
    command = command_line("dnet-tui trace", source, _address(to)) if source else "dnet-tui doctor"
    message = f"it cannot resolve {to.host}" if to.unresolved else f"it cannot connect to {_address(to)}"
    return Explanation(Cause.UNREACHABLE, message, advice=f"Check the address, then test the path: {command}")


def _address(to: FailedConnection) -> str:
    return with_port(to.host, to.port) if to.port else to.host


RULES: tuple[CauseRule, ...] = (*logins.RULES, _unreachable)

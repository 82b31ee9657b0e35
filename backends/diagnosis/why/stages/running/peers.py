"""Checks that a running program can reach the services that its settings name."""

from __future__ import annotations

import re
from dataclasses import replace

from backends.diagnosis.why import process
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.stages.connections import FailedConnection, port_of
from backends.diagnosis.why.stages.dependencies import explain_connections
from backends.diagnosis.why.stages.listening import running_task
from backends.diagnosis.why.stages.program.configs import supplied_files
from backends.diagnosis.why.stages.running.result import CheckResult
from backends.model import Service
from backends.state.mentions import hosts, resolve_host
from backends.util.wording import listing, with_port

_MAX_PEERS = 8
_OBSTACLES = (Cause.NO_SHARED_NETWORK, Cause.DEPENDENCY_DOWN, Cause.DEPENDENCY_PORT, Cause.DEPENDENCY_ON_LOOPBACK)
_ADDRESS = re.compile(r"(?<![\w.-])([a-zA-Z][\w.-]*):(\d{2,5})\b")
#: Variables that name a host without the program connecting to it.
_NOT_A_PEER = re.compile("ALLOWED|PUBLIC|EXTERNAL|ORIGIN|VIRTUAL|(?i:no_proxy)")


def _shares_network(case: Case, other: Service) -> bool:
    return bool({one.target for one in other.networks} & {one.target for one in case.service.networks})


def _peers(case: Case) -> dict[tuple[str, int], str]:
    """Returns the hosts and ports that belong to other services, and where each is named."""
    named = {
        (host.name, host.port or port_of(case, host.name)): host.variable
        for host in hosts(case.service)
        if host.certain and host.variable not in case.service.labels and not _NOT_A_PEER.search(host.variable)
    }
    for path in supplied_files(case):
        text = re.sub(r"#.*", "", process.text_of(case, path))
        named |= {(host, int(port)): path for host, port in _ADDRESS.findall(text)}

    def is_related(other: Service) -> bool:
        """A stopped stranger of that name is more likely a coincidence, or an old setting."""
        is_in_stack = other.stack and other.stack == case.service.stack
        return bool(is_in_stack or _shares_network(case, other) or running_task(case, other))

    def is_peer(host: str) -> bool:
        services = resolve_host(host, case.service, case.snapshot)
        return any(map(is_related, services)) and case.service.id not in (one.id for one in services)

    return dict([(address, source) for address, source in named.items() if is_peer(address[0])][:_MAX_PEERS])


def check(case: Case) -> CheckResult:
    """The program may not need a peer that its settings name, so an obstacle is only a probable cause."""
    peers = _peers(case)
    for (host, port), source in peers.items():
        explanation = explain_connections(case, [FailedConnection(host, port)])
        if explanation and explanation.cause in _OBSTACLES:
            evidence = (f"{source} names {with_port(host, port) if port else host}", *explanation.evidence)
            return CheckResult(problem=replace(explanation, evidence=evidence, confirmed=False))
    named = (other for host, _ in peers for other in resolve_host(host, case.service, case.snapshot))
    names = sorted({other.name for other in named if _shares_network(case, other) and running_task(case, other)})
    return CheckResult(f"it shares a network with a running {listing(names)}" if names else "")

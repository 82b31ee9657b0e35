"""Compares the DNS answers that a container receives with the addresses that the swarm assigned."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from enum import IntEnum

from backends.diagnosis.dns.expected import ExpectedAddresses, NameEntry
from backends.diagnosis.faults.causes import CauseGroup, FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault, see
from backends.diagnosis.faults.keeping_data import fault_keeping_data
from backends.diagnosis.faults.view import NetworkState
from backends.diagnosis.trace import network
from backends.diagnosis.trace.ends import TraceEnd, TraceEndpoint, end_of
from backends.diagnosis.trace.evidence import Evidence
from backends.diagnosis.trace.names import check_answer
from backends.diagnosis.trace.pair import Pair
from backends.nodes.probe import responses
from backends.util.quoting import command_line
from backends.util.wording import listing

#: Answer size in bytes above which the resolver may omit addresses.
_TRUNCATION_SIZE = 450


class NameState(IntEnum):
    """Result of comparing a name's DNS answers with the expected addresses; ordered worst first."""

    WRONG = 0
    WARNING = 1
    CHANGING = 2
    UNKNOWN = 3
    OK = 4
    IDLE = 5
    """The name belongs to a service without running tasks.

    This is harmless, because the configuration of the container being checked does not mention that service.
    """


@dataclass(frozen=True, slots=True)
class NameComparison:
    """The result of a DNS check for one service, container or host.

    The check passes if the object's names resolve to the right addresses.
    """

    entry: NameEntry
    state: NameState
    answers: tuple[responses.LookupResult, ...] = ()
    fault: NetworkFault | None = None
    addresses: ExpectedAddresses | None = None
    """The addresses that DNS should return.

    If the service or container is on several networks, these are its addresses on the network that the DNS answers
    point to, or else on its first network.
    """


@dataclass(frozen=True, slots=True)
class Comparer:
    """Compares the DNS answers that one container received with the addresses that the swarm assigned.

    ``rules`` holds the network problems already found on the nodes. One of them may explain a wrong answer.
    """

    view: NetworkState
    end: TraceEnd
    endpoint: TraceEndpoint
    rules: tuple[NetworkFault, ...]

    def compare(
        self, entries: Sequence[NameEntry], named: Mapping[str, responses.LookupResult]
    ) -> tuple[NameComparison, ...]:
        """Compares the DNS answers that a container got (``named``) with the expected addresses (``entries``).

        Names with problems come first in the result.
        """
        owners: dict[str, list[NameEntry]] = {}
        for entry in entries:
            for name in entry.query_names:
                owners.setdefault(name.lower(), []).append(entry)
        rows = [self._compare_entry(one, named, owners) for one in entries]
        return tuple(sorted(rows, key=lambda one: (one.state > NameState.WARNING, one.entry.host is None)))

    def _compare_entry(
        self, entry: NameEntry, named: Mapping[str, responses.LookupResult], owners: Mapping[str, list[NameEntry]]
    ) -> NameComparison:
        results = tuple(named[name] for name in entry.query_names if name in named)
        addresses = {address for answer in results for address in answer.addresses}
        matching = (place for place in entry.networks if addresses & {place.virtual_ip, *place.tasks, *place.changing})
        expected = next(matching, entry.networks[0] if entry.networks else None)
        if not results:
            return NameComparison(entry, NameState.UNKNOWN, addresses=expected)
        state, fault = min(
            (self._check_answer(entry, answer, owners) for answer in results), key=lambda verdict: verdict[0]
        )
        if fault is None and expected is not None and (fault := self._balancer_fault(entry, expected)) is not None:
            state = NameState.WRONG
        return NameComparison(entry, state, results, fault and fault_keeping_data(fault, self.view.snapshot), expected)

    def _balancer_fault(self, entry: NameEntry, addresses: ExpectedAddresses) -> NetworkFault | None:
        """Returns a known load balancer problem that keeps the container from reaching a service's virtual IP."""
        node = self.view.name(self.endpoint.node_id)
        for fault in self.rules:
            is_virtual = fault.cause.spec.group is CauseGroup.VIRTUAL_IP
            applies = fault.where.node == node and fault.where.target in ("", entry.name)
            if addresses.virtual_ip and applies and is_virtual and addresses.network.id in fault.networks:
                return fault
        return None

    def _check_answer(
        self, entry: NameEntry, answer: responses.LookupResult, owners: Mapping[str, list[NameEntry]]
    ) -> tuple[NameState, NetworkFault | None]:
        if answer.warning and not answer.addresses:
            return NameState.UNKNOWN, None
        if entry.key is None:
            return self._outside(entry, answer)
        resolved, settled = set(answer.addresses), any(place.tasks for place in entry.networks)
        if not resolved:
            if entry.networks and not settled and answer.result == "no such name":
                return self._idle(entry)
            return NameState.WRONG, self._diagnose(entry, answer)
        direct = answer.name.lower().startswith("tasks.")
        expected = {place.virtual_ip for place in entry.networks if place.virtual_ip and not direct}
        listed = [place for place in entry.networks if direct or not place.virtual_ip]
        expected |= {address for place in listed for address in (*place.tasks, *place.changing)}
        if unexpected := resolved - expected:
            others = [other for other in owners[answer.name.lower()] if other is not entry]
            theirs = {a for other in others for place in other.networks for a in (place.virtual_ip, *place.tasks)}
            if unexpected <= theirs:
                used = entry.host is not None and entry.host.name == answer.name
                return (NameState.WARNING, self._shared(entry, answer, others)) if used else (NameState.OK, None)
            return NameState.WRONG, self._diagnose(entry, answer)
        for addresses in listed:
            lacking = [addresses.tasks[address] for address in addresses.tasks.keys() - resolved]
            if (
                resolved & {*addresses.tasks, *addresses.changing}
                and lacking
                and len(resolved) * (len(answer.name) + 16) < _TRUNCATION_SIZE
            ):
                return NameState.WRONG, self._missing_tasks_fault(answer, lacking)
            if addresses.changing.keys() - resolved:
                return NameState.CHANGING, None
        return NameState.OK, None

    def _outside(self, entry: NameEntry, answer: responses.LookupResult) -> tuple[NameState, NetworkFault | None]:
        if answer.addresses:
            return NameState.OK, None
        message = f"{entry.name} does not resolve, either in Docker or in external DNS."
        where = entry.host.variable if entry.host is not None else ""
        fault = NetworkFault(
            FaultCause.NAME_NOT_FOUND, message, self._where(entry), evidence=(f"referenced in {where}", answer.result)
        )
        return (NameState.WARNING if "." in entry.name else NameState.WRONG), fault

    def _idle(self, entry: NameEntry) -> tuple[NameState, NetworkFault | None]:
        """Checks the DNS name of a service that has no running tasks.

        This is an error only if the container doing the lookup is configured to use that name, as in ``DB_HOST=db``.
        """
        if any(place.changing for place in entry.networks):
            return NameState.CHANGING, None
        if entry.host is None:
            return NameState.IDLE, None
        message = f"{entry.name} has no running tasks, so its name does not resolve."
        more = (see(command_line("docker service ps --no-trunc", entry.name)),)
        return NameState.WRONG, NetworkFault(FaultCause.NO_RUNNING_TASK, message, self._where(entry), evidence=more)

    def _shared(self, entry: NameEntry, answer: responses.LookupResult, others: Sequence[NameEntry]) -> NetworkFault:
        names = listing(sorted({entry.name, *(other.name for other in others)}))
        message = f"{answer.name} resolves to {names}: each gets a share of the requests."
        hint = "give one of them a different alias, unless this is intended"
        return NetworkFault(FaultCause.AMBIGUOUS_NAME, message, self._where(entry), evidence=(hint,))

    def _missing_tasks_fault(self, answer: responses.LookupResult, lacking: Sequence[str]) -> NetworkFault:
        node = self.view.name(self.endpoint.node_id)
        message = (
            f"The DNS answer for {answer.name} is missing {listing(sorted(lacking))}: {node} has outdated records."
        )
        where = FaultLocation(node, self.endpoint.name, answer.name)
        for fault in self.rules:
            if fault.cause is FaultCause.GOSSIP_BLOCKED:
                return replace(fault, message=message, where=where, evidence=(fault.message, *fault.evidence))
        evidence = ("nodes exchange DNS records over port 7946, TCP and UDP",)
        return NetworkFault(FaultCause.GOSSIP_BLOCKED, message, where, evidence=evidence)

    def _diagnose(self, entry: NameEntry, answer: responses.LookupResult) -> NetworkFault:
        """Returns the network problem that explains an unexpected DNS answer.

        It reuses the checks of ``backends.diagnosis.trace``.
        """
        assert entry.key is not None
        target = end_of(self.view.snapshot, entry.key)
        evidence = Evidence(self.view, self.end, target, lookups={(self.endpoint.name, answer.name): answer})
        near = [endpoint for endpoint in target.endpoints if endpoint.addresses.keys() & self.endpoint.addresses.keys()]
        # A container on the host network connects as the node does.
        source = self.endpoint if self.endpoint.addresses else replace(self.endpoint, id="")
        pair = Pair(evidence, source, next(iter(near or target.endpoints), None), 0, self.rules)
        fault = (check_answer(pair, answer.name) if entry.networks or answer.addresses else network.check(pair))[1]
        message = f"{answer.name} resolves to {listing(answer.addresses) or 'nothing'}: {answer.result}."
        return fault or NetworkFault(FaultCause.NAME_NOT_FOUND, message, self._where(entry))

    def _where(self, entry: NameEntry) -> FaultLocation:
        return FaultLocation(self.view.name(self.endpoint.node_id), self.endpoint.name, entry.name)

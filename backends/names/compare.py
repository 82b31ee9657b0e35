"""Compares what a container's resolver answered with what the swarm means."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from enum import IntEnum

from backends.faults.fault import Cause, Fault, Where
from backends.faults.view import View
from backends.inside import answers
from backends.names.known import Known, Place
from backends.quoting import command_line
from backends.state.wording import listing
from backends.trace import network
from backends.trace.ends import End, Spot, end_of
from backends.trace.evidence import Evidence
from backends.trace.names import judge_answer
from backends.trace.pair import Pair

#: Bytes of an answer beyond which the resolver may leave addresses out.
_FULL = 450
_VIRTUAL = frozenset({Cause.VIP_FORWARDING, Cause.VIP_WITHOUT_TASKS, Cause.STALE_ENDPOINT})


class State(IntEnum):
    """What a comparison says, the worst first."""

    WRONG = 0
    LOOK = 1
    CHANGING = 2
    UNKNOWN = 3
    FINE = 4
    IDLE = 5
    """Nothing of it runs, and nobody here uses it."""


@dataclass(frozen=True, slots=True)
class Compared:
    """One service, container or host with the answers to all names for it."""

    known: Known
    state: State
    answers: tuple[answers.Named, ...] = ()
    fault: Fault | None = None
    place: Place | None = None
    """Network on which the answer lies."""


@dataclass(frozen=True, slots=True)
class Comparer:
    """Compares the answers that one container got. ``rules`` are the faults that show without any question."""

    view: View
    end: End
    spot: Spot
    rules: tuple[Fault, ...]

    def compare(self, all: Sequence[Known], named: Mapping[str, answers.Named]) -> tuple[Compared, ...]:
        """Returns all of them, the worst first, then those that the container names."""
        owners: dict[str, list[Known]] = {}
        for one in all:
            for name in one.questions:
                owners.setdefault(name.lower(), []).append(one)
        found = [self._one(one, named, owners) for one in all]
        return tuple(sorted(found, key=lambda one: (one.state > State.LOOK, one.known.host is None)))

    def _one(self, one: Known, named: Mapping[str, answers.Named], owners: Mapping[str, list[Known]]) -> Compared:
        told = tuple(named[name] for name in one.questions if name in named)
        addresses = {address for answer in told for address in answer.addresses}
        lies = (place for place in one.places if addresses & {place.virtual, *place.tasks, *place.changing})
        place = next(lies, one.places[0] if one.places else None)
        if not told:
            return Compared(one, State.UNKNOWN, place=place)
        state, fault = min((self._judge(one, answer, owners) for answer in told), key=lambda found: found[0])
        if fault is None and place is not None and (fault := self._virtual(one, place)) is not None:
            state = State.WRONG
        return Compared(one, state, told, fault, place)

    def _virtual(self, one: Known, place: Place) -> Fault | None:
        """Returns what is wrong with the load balancer that the name leads to from here."""
        node = self.view.name(self.spot.node_id)
        for fault in self.rules:
            here = fault.where.node == node and fault.where.target in ("", one.name)
            if place.virtual and here and fault.cause in _VIRTUAL and place.network.id in fault.networks:
                return fault
        return None

    def _judge(
        self, one: Known, answer: answers.Named, owners: Mapping[str, list[Known]]
    ) -> tuple[State, Fault | None]:
        if answer.warning and not answer.addresses:
            return State.UNKNOWN, None
        if one.key is None:
            return self._outside(one, answer)
        got, settled = set(answer.addresses), any(place.tasks for place in one.places)
        if not got:
            if one.places and not settled and answer.result == "no such name":
                return self._idle(one)
            return State.WRONG, self._blame(one, answer)
        direct = answer.name.lower().startswith("tasks.")
        meant = {place.virtual for place in one.places if place.virtual and not direct}
        listed = [place for place in one.places if direct or not place.virtual]
        meant |= {address for place in listed for address in (*place.tasks, *place.changing)}
        if strange := got - meant:
            others = [other for other in owners[answer.name.lower()] if other is not one]
            theirs = {a for other in others for place in other.places for a in (place.virtual, *place.tasks)}
            if strange <= theirs:
                used = one.host is not None and one.host.name == answer.name
                return (State.LOOK, self._shared(one, answer, others)) if used else (State.FINE, None)
            return State.WRONG, self._blame(one, answer)
        for place in listed:
            lacking = [place.tasks[address] for address in place.tasks.keys() - got]
            if got & {*place.tasks, *place.changing} and lacking and len(got) * (len(answer.name) + 16) < _FULL:
                return State.WRONG, self._lacks(answer, lacking)
            if place.changing.keys() - got:
                return State.CHANGING, None
        return State.FINE, None

    def _outside(self, one: Known, answer: answers.Named) -> tuple[State, Fault | None]:
        if answer.addresses:
            return State.FINE, None
        sentence = f"{one.name} is not known, neither to docker nor to a name server outside."
        where = one.host.variable if one.host is not None else ""
        fault = Fault(Cause.NAME_NOT_FOUND, sentence, self._where(one), evidence=(f"named in {where}", answer.result))
        return (State.LOOK if "." in one.name else State.WRONG), fault

    def _idle(self, one: Known) -> tuple[State, Fault | None]:
        """A name is known only while something of it runs."""
        if any(place.changing for place in one.places):
            return State.CHANGING, None
        if one.host is None:
            return State.IDLE, None
        sentence = f"Nothing of {one.name} runs, and a name is known only then."
        mend = command_line("docker service ps --no-trunc", one.name)
        return State.WRONG, Fault(Cause.NO_RUNNING_TASK, sentence, self._where(one), mend)

    def _shared(self, one: Known, answer: answers.Named, others: Sequence[Known]) -> Fault:
        names = listing(sorted({one.name, *(other.name for other in others)}))
        sentence = f"{answer.name} means {names}: each gets a part of the calls."
        hint = "give one of them another alias, unless that is what you want"
        return Fault(Cause.AMBIGUOUS_NAME, sentence, self._where(one), evidence=(hint,))

    def _lacks(self, answer: answers.Named, lacking: Sequence[str]) -> Fault:
        node = self.view.name(self.spot.node_id)
        sentence = f"{answer.name} lacks {listing(sorted(lacking))}: word of it has not come to {node}."
        where = Where(node, self.spot.name, answer.name)
        for known in self.rules:
            if known.cause is Cause.GOSSIP_BLOCKED:
                return replace(known, sentence=sentence, where=where, evidence=(known.sentence, *known.evidence))
        evidence = ("nodes tell each other of names over port 7946, TCP and UDP",)
        return Fault(Cause.GOSSIP_BLOCKED, sentence, where, evidence=evidence)

    def _blame(self, one: Known, answer: answers.Named) -> Fault:
        """Returns the cause as a trace names it."""
        assert one.key is not None
        target = end_of(self.view.snapshot, one.key)
        seen = Evidence(self.view, self.end, target, named={(self.spot.name, answer.name): answer})
        near = [spot for spot in target.spots if spot.addresses.keys() & self.spot.addresses.keys()]
        # A container in its node's network calls as the node does.
        spot = self.spot if self.spot.addresses else replace(self.spot, id="")
        pair = Pair(seen, spot, next(iter(near or target.spots), None), 0, self.rules)
        fault = (judge_answer(pair, answer.name) if one.places or answer.addresses else network.judge(pair))[1]
        sentence = f"{answer.name} leads to {listing(answer.addresses) or 'nothing'}: {answer.result}."
        return fault or Fault(Cause.NAME_NOT_FOUND, sentence, self._where(one))

    def _where(self, one: Known) -> Where:
        return Where(self.view.name(self.spot.node_id), self.spot.name, one.name)

"""Tracks what a Docker engine reports about itself: its clock, its node ID and its role in the swarm."""

from __future__ import annotations

from backends.model import ClockOffset, EngineInfo, Kind
from backends.state.event_times import choose_offset
from backends.state.feed.clock import Clock
from backends.state.feed.schedule import QuerySchedule
from backends.state.fold.inputs import ClockChanged, ClockMeasured, Dirty, EngineInfoReceived, Input, ManagerProblem
from backends.state.manager_problems import plain_error, why_no_manager
from backends.state.store import Store
from backends.util.errors import WrongEngine

#: Seconds by which an engine's clock must fall behind the known offset to count as set back.
_STEP = 1.0
#: An event that is up to this many seconds old may only have been delayed, by a busy engine or by dnet-tui.
_DELAYED = 30.0
#: Seconds to wait before believing that an engine has left the swarm. An engine that is shutting down also reports
#: "not in a swarm" until its containers have exited, but it accepts no new connections. So the swarm's objects are
#: dropped only when the engine accepts a new connection, or when this time has passed.
_LEAVE_GRACE = 20.0
STOPPING = "The engine is being stopped."
#: States in which an engine does not report its node ID.
_STATES_WITHOUT_NODE_ID = {
    "locked": ("is locked", "Unlock it with: docker swarm unlock"),
    "pending": ("is still joining the swarm", ""),
    "error": ("cannot take part in the swarm", "Check its log."),
}


class EngineStatus:
    """Tracks what one Docker engine reports about itself: its clock offset, node ID and swarm role.

    Also updates the engine's polling schedule. For example, only a manager is asked for services.
    """

    def __init__(
        self, store: Store, schedule: QuerySchedule, clock: Clock, *, primary: bool, expected_node_id: str = ""
    ) -> None:
        """``expected_node_id`` is the ID of the swarm node that the connection is supposed to reach. If it is empty,
        any node is accepted.
        """
        self._store, self._schedule, self._clock, self._primary = store, schedule, clock, primary
        self._expected_node_id = expected_node_id
        self._offset: float | None = None
        self._highest = float("-inf")
        """The largest offset since the clock was last set back. Against it, small steps back add up."""
        self._measured_offset: ClockOffset | None = None
        self._left_since: float | None = None
        self.problem = ""
        """Status message while the engine is shutting down; otherwise empty."""
        self.node_id = ""
        self.fresh = 0.0
        """When data was last received from the engine, in seconds since the epoch on this machine's clock."""
        self.last_seen = 0.0
        """When data was last received from the engine, in monotonic seconds."""

    # -- engine clock -----------------------------------------------------------------------------------

    def mark_alive(self) -> None:
        self.fresh = self._clock.time()
        self.last_seen = self._clock.monotonic()

    def engine_time(self) -> float:
        """Estimates the current time on the engine's clock. The estimate may be slightly behind that clock."""
        return self._clock.time() + (self._offset or 0.0)

    def on_event(self, time: float) -> bool:
        """Checks whether an event's timestamp suggests that the engine's clock was set back.

        If so, returns ``True``, and schedules a measurement of the clock or a reload of the node's local objects.
        """
        offset = time - self._clock.time()
        if self._offset is None or offset >= self._offset - _STEP:
            return False
        if offset < self._offset - _DELAYED:
            self._set_offset(offset)
        else:
            self._schedule.mark([Dirty(Kind.ENGINE, "whole")], self._store.snapshot, self._clock.monotonic())
        return True

    def _set_offset(self, offset: float, round_trip: float = 0.0) -> None:
        back = offset + round_trip < self._highest - _STEP
        self._offset, self._highest = offset, offset if back else max(offset, self._highest)
        if back:
            self._store.apply([ClockChanged(self.engine_time() - _STEP, self.node_id, self._primary)])
            self._schedule.reload_local_objects(self._clock.monotonic())

    # -- swarm role -------------------------------------------------------------------------------------

    def start_session(self, info: EngineInfo) -> list[Input]:
        """Like ``on_info``, for a new connection."""
        self.mark_alive()
        return self.on_info(info)

    def on_info(self, info: EngineInfo) -> list[Input]:
        """Turns a ``docker info`` response into updates for the cached cluster state.

        Raises ``WrongEngine`` if the connection reached the wrong node.
        """
        if self._expected_node_id and info.swarm.node_id != self._expected_node_id:
            error = self._wrong_engine_error(info)
            if not info.swarm.node_id and info.name == self._store.snapshot.node_name(self._expected_node_id):
                error.swarm_state, error.swarm_error = info.swarm.state, info.swarm.error
            raise error
        # The response is slightly old, so this underestimates the engine's time: an event may be applied twice, which
        # is harmless, but is never skipped.
        offset = info.system_time - self._clock.time() if info.system_time else 0.0
        self._set_offset(offset, 2 * info.clock.error if info.clock else 0.0)
        may_be_stopping = self.may_be_stopping(info)
        self.problem = STOPPING if may_be_stopping else ""
        if may_be_stopping:
            self._schedule.manager = False
            again = [Dirty(Kind.ENGINE, "whole")]
            self._schedule.mark(again, self._store.snapshot, self._clock.monotonic())
            return []
        self.node_id = self._schedule.node_id = info.swarm.node_id
        inputs: list[Input] = [EngineInfoReceived(info, self.engine_time(), self._primary), *self._role(info)]
        if info.clock is not None:
            self._measured_offset = choose_offset(self._measured_offset, info.clock)
            inputs.append(ClockMeasured(self._measured_offset, self.node_id))
        return inputs

    def _wrong_engine_error(self, info: EngineInfo) -> WrongEngine:
        """Returns the error for a connection that was meant for one node but reached another node's engine.

        This can happen if two nodes share a host name, the user's SSH settings are wrong, or a machine runs two
        engines. Using the connection would show one node's objects under the other node's name.
        """
        nodes = self._store.snapshot.nodes
        expected = nodes.get(self._expected_node_id)
        name = expected.name if expected is not None else self._expected_node_id[:12]
        actual = nodes.get(info.swarm.node_id)
        if actual is not None and expected is not None and actual.hostname == expected.hostname:
            return WrongEngine(
                f"Reached a different node named {name}: ID {actual.id[:12]}, not {self._expected_node_id[:12]}.",
                hint=(
                    "If the machine has rejoined the swarm, remove the old entry with docker node rm; "
                    "if two machines share a name, set the host of each in the SSH settings."
                ),
            )
        hint = "Set its host in the SSH settings."
        if actual is not None:
            return WrongEngine(f"This is the engine of {actual.name}, not of {name}.", hint=hint)
        if info.swarm.node_id:
            other = info.swarm.node_id[:12]
            return WrongEngine(f"This is node {other} of another swarm, not {name}.", hint=hint)
        if info.swarm.state in _STATES_WITHOUT_NODE_ID:
            status, help = _STATES_WITHOUT_NODE_ID[info.swarm.state]
            return WrongEngine(f"The engine has no node ID yet: it {status}.", hint=help)
        named = f" {info.name}" if info.name and info.name != name else ""
        return WrongEngine(
            f"This engine{named} is not in a swarm, so it cannot be node {name}.",
            hint=(
                "It may be stopping or starting. If the machine runs several engines, "
                "set the socket in the SSH settings."
            ),
        )

    def may_be_stopping(self, info: EngineInfo) -> bool:
        """Returns whether the engine may be shutting down: it was a swarm member, but now reports that it is not."""
        known = self._store.snapshot.engine
        was = known.swarm.state if known is not None and self._primary else ""
        if was in ("", "inactive") or info.swarm.state not in ("", "inactive"):
            self._left_since = None
            return False
        now = self._clock.monotonic()
        if self._left_since is None:
            self._left_since = now
        return now - self._left_since < _LEAVE_GRACE

    def confirm_running(self) -> None:
        """Records that the engine has really left the swarm, and is not just shutting down.

        An engine reports "not in a swarm" in both cases. Call this if it still accepts new connections, which an engine
        that is shutting down refuses.
        """
        self._left_since = float("-inf")

    def _role(self, info: EngineInfo) -> list[Input]:
        membership = info.swarm
        manager = membership.control_available and membership.state == "active"
        if membership.state in ("", "inactive"):
            self._schedule.left_swarm()
        self._schedule.manager = manager
        if not self._primary:
            self._schedule.swarm_unavailable = manager and bool(membership.error)
            return []
        if manager and membership.error:
            self._schedule.swarm_unavailable = True
            return [ManagerProblem(plain_error(membership.error))]
        if manager:
            # ``docker info`` without an error does not prove that the swarm has recovered. Only a successful
            # ``GET /swarm`` clears the problem.
            return [] if self._schedule.swarm_unavailable else [ManagerProblem("")]
        self._schedule.swarm_unavailable = False
        return [ManagerProblem(why_no_manager(info))]

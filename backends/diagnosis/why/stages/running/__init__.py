"""Tasks that run, and whose program may still not work."""

from __future__ import annotations

from collections.abc import Callable

from backends.diagnosis.why.case import Case
from backends.diagnosis.why.stages.running import builds, errors, peers, ports, resources
from backends.diagnosis.why.stages.running.result import CheckResult

#: If several find a problem, the first confirmed one is the cause.
CHECKS: tuple[Callable[[Case], CheckResult], ...] = (
    ports.check,
    builds.check,
    errors.check_log,
    resources.check_disks,
    errors.check_health,
    peers.check,
    resources.check_memory,
    resources.check_cpu,
)

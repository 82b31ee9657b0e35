"""Checks the disks, the memory and the CPU of a running task."""

from __future__ import annotations

from backends.diagnosis.fix import NO_FIX
from backends.diagnosis.why import process
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.stages.program import disks
from backends.diagnosis.why.stages.program.resources import raising_memory
from backends.diagnosis.why.stages.running.result import CheckResult
from backends.diagnosis.why.usage import Disk, Usage, UsageQuery
from backends.model.load import HEAVY_THROTTLING, NEAR_LIMIT
from backends.util.wording import listing, size

#: The available share below which a disk can be full, and below which it is almost full.
_FULL_SHARE, _ALMOST_FULL_SHARE = 0.01, 0.05
#: Periods of 100 ms. Fewer show only the start, for which most programs take all that they get.
_MIN_PERIODS = 100
_SEVERE_THROTTLING = 0.5


def check_disks(case: Case) -> CheckResult:
    if (writable := disks.writable_disks(case)) is None:
        return CheckResult()
    if problem := next(filter(None, (_unwritable(case, disk) for disk in writable)), None):
        return CheckResult(problem=problem)
    measured = [disk for disk in writable if disk.size]
    low = [disk for disk in measured if disk.available < _ALMOST_FULL_SHARE * disk.size]
    missing = [target for target in disks.writable_targets(case) if target not in (disk.target for disk in measured)]
    return CheckResult(
        ", ".join(disks.space_text(disk) for disk in measured if disk not in low),
        doubts=tuple(map(disks.space_text, low)),
        unknown=f"The free space of {listing(missing)} cannot be read on {case.node}." if missing else "",
    )


def _unwritable(case: Case, disk: Disk) -> Explanation | None:
    mount = process.mount_at(case, disk.target)
    if disk.is_read_only and mount:
        message = f"the file system of {process.mount_name(mount)} on {case.node} is read-only"
        advice = "The kernel does this after disk errors; see dmesg there. Repair the file system, and mount it again."
        evidence = (f"{disk.target} is meant to be writable.",)
        return Explanation(Cause.READ_ONLY, message, evidence, advice=advice, confirmed=True)
    lacks_inodes = disk.inodes and not disk.free_inodes
    if not lacks_inodes and (not disk.size or disk.available >= min(disks.FULL_BYTES, _FULL_SHARE * disk.size)):
        return None
    if mount and mount.type == "tmpfs":
        return disks.full_tmpfs(case, mount)
    return disks.full(case, mount, (f"{disks.space_text(disk)}.",), is_sure=True)


def _usage(case: Case) -> Usage | None:
    return case.ask(UsageQuery(case.task.node_id, case.task.container_id))


def check_memory(case: Case) -> CheckResult:
    if not (limit := case.service.resources.limit_memory):
        return CheckResult("it has no memory limit")
    if (usage := _usage(case)) is None:
        return CheckResult()
    used = f"it uses {size(usage.memory)} of its memory limit of {size(limit)}"
    if usage.memory < NEAR_LIMIT * limit:
        return CheckResult(used)
    evidence = ("That does not count cached files. At the limit, the kernel kills the program.",)
    return CheckResult(problem=raising_memory(case, Cause.MEMORY_NEAR_LIMIT, used, evidence, True))


def check_cpu(case: Case) -> CheckResult:
    if not (cpus := case.service.resources.limit_cpu / 1e9):
        return CheckResult("it has no CPU limit")
    if (usage := _usage(case)) is None:
        return CheckResult()
    share = usage.throttled_periods / max(usage.periods, 1)
    throttled = f"its CPU limit of {cpus:g} has throttled it in {share:.0%} of the time in which it was busy"
    if share < HEAVY_THROTTLING:
        return CheckResult(throttled)
    if usage.periods < _MIN_PERIODS and not usage.is_throttled_now:
        return CheckResult(f"its CPU limit of {cpus:g} does not throttle it now")
    if share < _SEVERE_THROTTLING or usage.periods < _MIN_PERIODS or not usage.is_throttled_now:
        return CheckResult(doubts=(throttled,))
    higher = _higher_limit(case, cpus)
    fix = case.update("--limit-cpu", f"{higher:g}") if higher > cpus else NO_FIX
    advice = "The new limit is an estimate." if fix else f"{case.node} has no more CPUs, so spread the load."
    advice += " If the program is meant to be held back, nothing is wrong."
    return CheckResult(
        problem=Explanation(Cause.CPU_THROTTLED, throttled, ("It is throttled now.",), fix, advice, True)
    )


def _higher_limit(case: Case, cpus: float) -> float:
    """Docker refuses a limit above the node's number of CPUs."""
    node = case.snapshot.nodes.get(case.task.node_id)
    return min(max(2 * cpus, 1.0), node.nano_cpus / 1e9 if node and node.nano_cpus else float("inf"))

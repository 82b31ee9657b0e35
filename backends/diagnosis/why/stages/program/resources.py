"""Programs that run out of memory, processes, file descriptors or disk space."""

from __future__ import annotations

import re

from backends.change.cli.numbers import parse_size, show_size
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.why import fixes, process
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.stages.program import disks
from backends.diagnosis.why.stages.program.configs import places_of
from backends.diagnosis.why.stages.program.log import LogRule, path_in
from backends.diagnosis.why.usage import UsageQuery
from backends.model import MountSpec
from backends.model.load import NEAR_LIMIT
from backends.util.wording import size

_MIB = 1 << 20
#: The settings with which databases claim memory.
_MEMORY_SETTINGS = ("innodb_buffer_pool_size", "shared_buffers", "maxmemory")
#: The share of the limit from which such a setting leaves too little for the rest of the program.
_CROWDING = 0.75


def _heap(case: Case) -> int:
    """Returns the heap size that is set for Java or Node.js, or 0."""
    text = " ".join((*process.environment(case).values(), *process.command(case)))
    sizes = re.findall(r"-Xm[sx](\d{1,6}[kmgKMG])|--max[-_]old[-_]space[-_]size=(\d{1,6})", text)
    return max((parse_size(java or f"{node}m") for java, node in sizes), default=0)


def memory_setting(case: Case) -> tuple[str, int]:
    """Returns the largest amount that the program is told to use for itself, and what it is called."""
    settings = [("its heap", _heap(case))]
    for name in _MEMORY_SETTINGS:
        place = next(places_of(case, name.replace("_", "[_-]")), None)
        if amount := place and re.fullmatch(r"(?i)(\d{1,12})(?:([kmg])i?b?)?", place.value):
            settings.append((name, parse_size(amount[1] + (amount[2] or ""))))
    return max(settings, key=lambda setting: setting[1])


def raising_memory(case: Case, cause: Cause, message: str, evidence: tuple[str, ...], is_sure: bool) -> Explanation:
    """Completes the explanation of a program whose memory limit is too low."""
    limit, (name, amount) = case.service.resources.limit_memory, memory_setting(case)
    advice = "The new limit is an estimate. Check the actual usage once it runs."
    if amount >= _CROWDING * limit:
        message += f", with {name} set to {size(amount)}"
        advice = f"Or lower {name} to well below the limit. {advice}"
    fix = case.update("--limit-memory", show_size(max(2 * limit, 2 * amount, 512 * _MIB)))
    return Explanation(cause, message, evidence, fix, advice, is_sure)


def out_of_memory(case: Case) -> Explanation | None:
    limit, task = case.service.resources.limit_memory, case.task
    is_recorded = case.was_oom_killed
    is_killed = task.exit_code == 137 or any(re.search(r"\bKilled\b|signal 9|SIGKILL", line) for line in case.log[-3:])
    if not is_recorded and not (is_killed and limit and not case.container):
        return None
    evidence = ("The engine has recorded an OOM kill.",) if is_recorded else ("The program got SIGKILL.",)
    if not limit:
        message = f"{case.node} ran out of memory, and its kernel killed the program"
        advice = "Free memory on the node."
        advice += " Or set --reserve-memory, which may move the task away from local volumes." * case.in_swarm
        return Explanation(Cause.OUT_OF_MEMORY, message, evidence, NO_FIX, advice, True)
    which = " of" if case.in_swarm else ", which is now"  # it can have been raised since
    message = f"out of memory: the program was killed at its limit{which} {size(limit)}"
    return raising_memory(case, Cause.OUT_OF_MEMORY, message, evidence, is_recorded)


def _child_killed(case: Case, match: re.Match[str]) -> Explanation | None:
    """The kernel kills the largest process, which is often a worker of a server that goes on."""
    if not (limit := case.service.resources.limit_memory) or case.logged("WORKER TIMEOUT"):
        return None
    usage = case.ask(UsageQuery(case.task.node_id, case.task.container_id)) if case.is_examined else None
    is_recorded = case.was_oom_killed
    has_reached = usage is not None and usage.peak_memory >= NEAR_LIMIT * limit
    if usage is not None and usage.peak_memory and not has_reached:
        return None
    evidence = ("The engine has recorded an OOM kill.",) * is_recorded + ("It has used all of it.",) * has_reached
    message = f"out of memory: its processes are killed at the limit of {size(limit)}"
    return raising_memory(case, Cause.OUT_OF_MEMORY, message, evidence, bool(evidence))


def _not_allocated(case: Case, match: re.Match[str]) -> Explanation | None:
    (name, amount), node = memory_setting(case), case.snapshot.nodes.get(case.task.node_id)
    if not amount:
        return None
    message = f"the program cannot get the memory that it asks for, with {name} set to {size(amount)}"
    is_too_much = node is not None and 0 < node.memory <= amount
    evidence = (f"{case.node} has {size(node.memory)}.",) if node and node.memory else ()
    return Explanation(Cause.OUT_OF_MEMORY, message, evidence, NO_FIX, f"Lower {name}.", is_too_much)


def _heap_full(case: Case, match: re.Match[str]) -> Explanation:
    heap, limit = _heap(case), case.service.resources.limit_memory
    megabytes = max(2 * (heap or limit) // _MIB, 512)
    if heap and max(4 * heap, 512 * _MIB) <= limit < 2 * megabytes * _MIB:  # there is room within the limit
        megabytes = limit // 2 // _MIB
    more = ("--limit-memory", f"{2 * megabytes}m") if 0 < limit < 2 * megabytes * _MIB else ()

    def raised(text: str) -> str:
        return re.sub(r"(?<=-Xmx)\w+", f"{megabytes}m", re.sub(r"(?<=space.size=)\d+", str(megabytes), text))

    fix, words = case.update(*more) if more else NO_FIX, process.command(case)
    for name, value in process.environment(case).items():
        if raised(value) != value:
            fix = fixes.set_variable(case, name, raised(value), *more)
    if (changed := tuple(map(raised, words))) != words:
        fix = fixes.set_command(case, changed, *more)
    message = f"the program's maximum heap size{f' of {size(heap)}' * bool(heap)} is too small"
    advice = f"Raise {'--max-old-space-size' if 'JavaScript' in match.string else '-Xmx'}."
    return Explanation(Cause.HEAP_FULL, message, (), fix, advice, bool(heap))


def _needs_memory(case: Case, match: re.Match[str]) -> Explanation | None:
    needed, limit = int(match[1]) * _MIB * (1024 if match[2] in "gG" else 1), case.service.resources.limit_memory
    if not 0 < limit <= needed:
        return None
    message = f"the program needs {size(needed)} of memory, but its limit is {size(limit)}"
    return Explanation(Cause.OUT_OF_MEMORY, message, (), case.update("--limit-memory", show_size(2 * needed)), "", True)


def _pids(case: Case, match: re.Match[str]) -> Explanation | None:
    if not (limit := case.service.resources.limit_pids):
        return None
    message = f"the program needs more processes or threads than its PID limit of {limit}"
    fix = case.update("--limit-pids", max(4 * limit, 1024))
    return Explanation(Cause.PIDS_LIMIT, message, (), fix, confirmed=True)


def _ulimit(case: Case, match: re.Match[str]) -> Explanation | None:
    if re.search("inotify|fsnotify|watch", match.string):  # the same errno, for another limit
        return None
    name = "nofile" if match["files"] else "memlock"
    limit = next((each.get("Soft", 0) for each in process.spec(case).get("Ulimits") or () if each["Name"] == name), 0)
    if limit < 0:
        return None
    needed = re.search(r"(?:at least|FD limit to) \[?(\d+)", match.string)
    value = -1 if name == "memlock" else int(needed[1]) if needed else max(4 * limit, 4096) if limit else 65536
    message = f"the {name} ulimit{f' of {limit}' if limit else ''} is too low for the program"
    fix = case.update("--ulimit-add", f"{name}={value}:{value}")
    return Explanation(Cause.ULIMIT, message, (), fix, confirmed=bool(limit))


def _map_count(case: Case, match: re.Match[str]) -> Explanation:
    setting = f"vm.max_map_count={1048576 if '1048576' in match.string else 262144}"
    fix = Fix.of(FixEffect.SYSCTL, "sysctl -w", setting).on(case.node)
    advice = f"Add {setting} to /etc/sysctl.d on each node that may run the service."
    return Explanation(Cause.MAP_COUNT, f"vm.max_map_count is too low on {case.node}", (), fix, advice)


def _no_space(case: Case, match: re.Match[str]) -> Explanation | None:
    path = "/dev/shm" if re.search("shared memory|/dev/shm", match.string) else path_in(match)
    if not path:  # a failed write often names no file
        targets = ("/dev/shm", *(mount.target for mount in case.service.mounts))
        path = next((target for target in targets if target in " ".join(process.command(case))), "")
    mount = process.data_mount(case, path)
    if path == "/dev/shm":
        mount = mount or MountSpec(type="tmpfs", target=path)
    if mount and mount.type == "tmpfs":
        return disks.full_tmpfs(case, mount)
    if case.is_examined:
        return disks.nearly_full(case, mount.target if mount else "/")
    source = process.host_path(case, mount) if mount else "/var/lib/docker"
    disk = process.host_disk(case, source, with_inodes=True)
    used = disk.percent_used if disk else {}
    if used and max(used.values()) < 90:
        return None
    evidence = tuple(f"{percent}% of its {unit} are in use." for unit, percent in used.items())
    return disks.full(case, mount, evidence, is_sure=max(used.values(), default=0) >= 98)


LOG_RULES: tuple[LogRule, ...] = (
    (
        r"Java heap space|GC overhead limit|JavaScript heap out of memory|too small maximum heap|than the maximum heap",
        _heap_full,
    ),
    (r"SIGKILL|signal:? 9\b", _child_killed),
    (
        r"cannot allocate memory|could not reserve enough space|(failed|unable) to allocate|insufficient memory",
        _not_allocated,
    ),
    (r"at least (\d{1,6}) ?([mg])\w+ of (memory|RAM)", _needs_memory),
    (
        r"(can.?t|cannot|not|to) fork|fork(\(\) failed|: )|pthread_create|(create|start) (new |native |OS )+thread"
        r"|spawn.* EAGAIN|BlockingIOError|uv_thread_create",
        _pids,
    ),
    (r"vm\.max_map_count.*(too low|at least)", _map_count),
    (
        r"(?P<files>too many open files(?! in system)|file descriptors.* too low|no file descriptors"
        r"|ulimit -n.* not enough|cannot raise FD limit)|memory is not locked|RLIMIT_MEMLOCK",
        _ulimit,
    ),
    (
        r"no space left on device|\b(?-i:enospc)\b|disk (is )?full|table \S+ is full"
        r"|(insufficient|not enough) shared memory",
        _no_space,
    ),
)

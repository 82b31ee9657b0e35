"""Recognizes the messages in dockerd's and the kernel's logs that matter for the timeline.

The patterns match the messages of moby (``daemon/command``, ``daemon/monitor.go``), SwarmKit (``agent``,
``manager/dispatcher``), etcd's raft and Linux (``mm/oom_kill.c``).
"""

from __future__ import annotations

import re
from enum import Enum, auto

from backends.model import Value


class Topic(Enum):
    ENGINE_STARTED = auto()
    ENGINE_STOPPING = auto()
    TASK_ERROR = auto()
    CONTAINER_RESTARTED = auto()
    HEARTBEAT_FAILED = auto()
    HEARTBEAT_EXPIRED = auto()
    REGISTERED = auto()
    ELECTED = auto()
    LEADER_LOST = auto()
    NO_SPACE = auto()
    BOOT = auto()
    OOM_CONTEXT = auto()
    OOM_VICTIM = auto()


class LogMessage(Value, frozen=True, kw_only=True):
    topic: Topic
    fields: dict[str, str]
    """The log line's key-value fields, such as ``task.id``, plus the named groups of the pattern that matched it."""


#: Extended regular expressions for grep and awk, without backslashes. They select a superset of what is recognized.
ENGINE_FILTER = (
    'msg"?[=:]"(Starting up|Processing signal .(terminated|interrupt)|fatal task error|[Rr]estarting container'
    "|heartbeat to manager|heartbeat expiration for [a-z]+ [a-z0-9]+|worker [a-z0-9]+ was successfully registered"
    "|raft.node: [0-9a-f]+ (elected|changed|lost) leader)|[Nn]o space left on device"
)
KERNEL_FILTER = "Linux version [0-9]|oom-kill:constraint=|Killed process [0-9]"

#: Raft has its own IDs for the managers. ``member`` is the Raft ID of the manager that wrote the line.
_RAFT, _TERM = r"raft\.node: (?P<member>\w+) ", r" at term (?P<term>[0-9]{1,18})$"
_ENGINE_MESSAGES = tuple(
    (topic, re.compile(pattern))
    for topic, pattern in (
        (Topic.ENGINE_STARTED, r"Starting up$"),
        (Topic.ENGINE_STOPPING, r"Processing signal '(terminated|interrupt)'"),
        (Topic.TASK_ERROR, r"fatal task error$"),
        (Topic.CONTAINER_RESTARTED, r"[Rr]estarting container$"),  # before Docker 29.3, only in debug mode
        (Topic.HEARTBEAT_FAILED, r"heartbeat to manager .* failed$"),
        (Topic.HEARTBEAT_EXPIRED, r"heartbeat expiration for (node|worker) (?P<about_node>\w+)"),
        (Topic.REGISTERED, r"worker (?P<about_node>\w+) was successfully registered"),
        (Topic.ELECTED, _RAFT + r"(elected leader|changed leader from (?P<old>\w+) to) (?P<new>\w+)" + _TERM),
        (Topic.LEADER_LOST, _RAFT + r"lost leader (?P<old>\w+)" + _TERM),
    )
)
_KERNEL_MESSAGES = tuple(
    (topic, re.compile(rf"(?:\[ *[\d.]+\] )?{pattern}"))
    for topic, pattern in (
        (Topic.BOOT, r"Linux version \d+\.\d"),
        (
            Topic.OOM_CONTEXT,
            r"oom-kill:constraint=(?P<constraint>\w+),.*?(?:oom_memcg=(?P<limited>[^,]*),)?"
            r"task_memcg=(?P<cgroup>[^,]*),task=(?P<process>.*),pid= *(?P<pid>\d+)",
        ),
        (Topic.OOM_VICTIM, r"(?:(?P<scope>[\w ()]+): )?Killed process (?P<pid>\d+) \((?P<process>.*?)\)"),
    )
)
_TEXT_FIELD = re.compile(r'([\w.]+)=(?:"((?:[^"\\]|\\.)*)"|(\S*))')
_JSON_FIELD = re.compile(r'"([\w.]+)":(?:"((?:[^"\\]|\\.)*)"|([\w.-]*))')
#: The IDs at the end of a line whose middle was cut out, so that its quotes may not pair up.
_TRAILING_ID = re.compile(r'[ ,]"?((?:service|task)\.id)"?[=:]"?(\w+)')
#: Before Docker 29.3, a container's exit code is logged as the first member of a struct.
_EXIT_STATUS = re.compile(r'(?: exitStatus="\{|"exitStatus":\{"ExitCode":)(-?\d+)')
#: ENOSPC also reports exhausted cgroups and inotify watches.
_NOT_A_DISK = re.compile(r"cgroup|inotify|watch|keyring|/dev/shm|/dev/mqueue", re.IGNORECASE)


def is_disk_full(error: str) -> bool:
    return "no space left on device" in error.lower() and not _NOT_A_DISK.search(error)


def engine_message(line: str) -> LogMessage | None:
    """Parses and classifies a line of dockerd's log, in text or JSON format. Returns ``None`` if it is of no interest.

    The patterns are matched only against the ``msg`` field, so text in another field cannot be mistaken for a message.
    Only "no space left on device" is recognized anywhere in the line.
    """
    fields: dict[str, str] = {}
    for name, quoted, bare in (_JSON_FIELD if line.startswith("{") else _TEXT_FIELD).findall(line):
        fields.setdefault(name, re.sub(r'\\(["\\])', r"\1", quoted) or bare)
    if " ... " in line:
        fields.update(_TRAILING_ID.findall(line))
    if status := _EXIT_STATUS.search(line):
        fields.setdefault("exitCode", status[1])
    for topic, pattern in _ENGINE_MESSAGES:
        if match := pattern.match(fields.get("msg", "")):
            return LogMessage(topic=topic, fields=fields | match.groupdict(""))
    return LogMessage(topic=Topic.NO_SPACE, fields=fields) if is_disk_full(line) else None


def kernel_message(line: str) -> LogMessage | None:
    for topic, pattern in _KERNEL_MESSAGES:
        if match := pattern.match(line):
            return LogMessage(topic=topic, fields=match.groupdict(""))
    return None

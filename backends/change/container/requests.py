"""Defines the arguments and flags of the ``docker container`` commands. The flags of ``docker run`` and ``docker
create`` are in ``run_flags.py``.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import partial
from typing import Self

from backends.change.cli import value_types as types
from backends.change.cli.flag_error import refuse
from backends.change.cli.flags import DETACH_KEYS, KERNEL_MEMORY, Flag, FlagTable, OptionSet, Section, Source
from backends.change.container.run_flags import CREATE, RUN
from backends.change.pruning import Prune
from backends.change.request import FromImage, MultiTargetRequest, SingleTargetRequest
from backends.model import Kind

_basic = partial(Flag, section=Section.BASIC)
_limit = partial(Flag, section=Section.RESOURCES)

_SIGNAL = _basic("signal", types.STRING, "Signal to send to the container", short="s", source=Source.SIGNAL)
#: Older engines ignore the requested signal and use the container's own stop signal.
_STOP_SIGNAL = replace(_SIGNAL, real_since="1.42")
_STOPPING = FlagTable(
    (
        _STOP_SIGNAL,
        _basic("timeout", types.INT, "Seconds to wait before killing the container", short="t"),
        _basic("time", types.INT, "Older name of --timeout"),
    )
)


class ContainerStart(MultiTargetRequest):
    """A ``docker start`` command. dnet-tui always starts containers in the background, so it ignores ``--attach``."""

    syntax = "container start CONTAINER [CONTAINER...]"
    flags = FlagTable(
        (
            _basic("checkpoint", types.STRING, "Restore from this checkpoint"),
            _basic("checkpoint-dir", types.STRING, "Use a custom checkpoint storage directory"),
        ),
        ignored=(
            _basic("attach", types.BOOL, "Attach STDOUT/STDERR and forward signals", short="a"),
            _basic("interactive", types.BOOL, "Attach container's STDIN", short="i"),
            DETACH_KEYS,
        ),
    )


class ContainerStop(MultiTargetRequest):
    syntax = "container stop CONTAINER [CONTAINER...]"
    flags = _STOPPING


class ContainerRestart(MultiTargetRequest):
    syntax = "container restart CONTAINER [CONTAINER...]"
    flags = _STOPPING


class ContainerKill(MultiTargetRequest):
    syntax = "container kill CONTAINER [CONTAINER...]"
    flags = FlagTable((_SIGNAL,))


class ContainerPause(MultiTargetRequest):
    syntax = "container pause CONTAINER [CONTAINER...]"


class ContainerUnpause(MultiTargetRequest):
    syntax = "container unpause CONTAINER [CONTAINER...]"


class ContainerWait(MultiTargetRequest):
    syntax = "container wait CONTAINER [CONTAINER...]"


class ContainerRemove(MultiTargetRequest):
    syntax = "container rm CONTAINER [CONTAINER...]"
    flags = FlagTable(
        (
            _basic("force", types.BOOL, "Force the removal of a running container (uses SIGKILL)", short="f"),
            _basic("volumes", types.BOOL, "Remove anonymous volumes associated with the container", short="v"),
            _basic("link", types.BOOL, "Remove the specified link", short="l"),
        )
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class ContainerRename(SingleTargetRequest):
    syntax = "container rename CONTAINER NEW_NAME"
    argument_fields = ("name", "new_name")
    new_name: str

    @classmethod
    def read(cls, arguments: tuple[str, ...], options: OptionSet) -> Self:
        if not all(arguments):
            raise refuse(
                "Neither old nor new names may be empty", "NEW_NAME", "enter the container's current and new names"
            )
        return cls(name=arguments[0], new_name=arguments[1], options=options)


class ContainerUpdate(MultiTargetRequest):
    syntax = "container update CONTAINER [CONTAINER...]"
    flags = FlagTable(
        (
            _limit("cpus", types.CPUS, "Number of CPUs", since="1.29"),
            _limit("memory", types.BYTES, "Memory limit", short="m"),
            _limit("memory-reservation", types.BYTES, "Memory soft limit"),
            _limit("memory-swap", types.SWAP, "Swap limit equal to memory plus swap: -1 to enable unlimited swap"),
            _limit("pids-limit", types.INT, "Tune container pids limit (set -1 for unlimited)", since="1.40"),
            Flag("restart", types.STRING, "Restart policy to apply when a container exits", Section.RESTART),
            _limit("cpu-shares", types.INT, "CPU shares (relative weight)", short="c"),
            _limit("cpuset-cpus", types.STRING, "CPUs in which to allow execution (0-3, 0,1)"),
            _limit("cpuset-mems", types.STRING, "MEMs in which to allow execution (0-3, 0,1)"),
            _limit("cpu-period", types.INT, "Limit CPU CFS (Completely Fair Scheduler) period"),
            _limit("cpu-quota", types.INT, "Limit CPU CFS (Completely Fair Scheduler) quota"),
            _limit("cpu-rt-period", types.INT, "Limit the CPU real-time period in microseconds"),
            _limit("cpu-rt-runtime", types.INT, "Limit the CPU real-time runtime in microseconds"),
            _limit("blkio-weight", types.UINT, "Block IO (relative weight), between 10 and 1000, or 0 to disable"),
        ),
        ignored=(KERNEL_MEMORY,),
    )


class ContainerPrune(Prune):
    syntax = "container prune"
    kind = Kind.CONTAINER


class ContainerCreate(FromImage):
    syntax = "container create IMAGE [COMMAND] [ARG...]"
    flags = CREATE


class ContainerRun(ContainerCreate):
    """A ``docker run`` command. dnet-tui always runs the container in the background, as if ``--detach`` were given."""

    syntax = "container run IMAGE [COMMAND] [ARG...]"
    flags = RUN

    @classmethod
    def read(cls, arguments: tuple[str, ...], options: OptionSet) -> Self:
        return cls(image=arguments[0], command=arguments[1:], options=options.with_values(RUN, "detach", ("true",)))

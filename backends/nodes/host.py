"""Runs a maintenance command as root on a node's host, and reboots the host.

The command runs detached, outside any container, because upgrading Docker or sshd cuts the connection. Its output and
exit status go to a directory in ``/run``, from where any later connection can read them.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import shlex
from collections.abc import AsyncGenerator, Iterable
from dataclasses import dataclass

from backends.nodes.probe.probes import NodeProbePool, PrivilegeMethod
from backends.util.errors import BackendError, Disconnected, TimedOut

#: Seconds for a short request, and the longest line of output in bytes.
_TIMEOUT, _MAX_LINE = 45.0, 4096
#: A kernel's release: ``6.12.43`` and ``+deb13`` order it among those of the flavour ``-cloud-amd64``.
_RELEASE = re.compile(r"(?P<version>\d+(?:[.-]\d+)+)(?P<build>.*?)(?P<flavour>-[a-z].*|\+(?:debug|rt|\d+k).*|)")
_REBOOT = "if [ -d /run/systemd/system ]; then systemctl reboot; else reboot; fi"
#: Gives up after four minutes, if the node has not been drained by then.
_REBOOT_WHEN_EMPTY = f"""end=$(($(date +%s) + 240))
while [ "$(date +%s)" -lt $end ]; do
  ids=$(docker ps -q --filter label=com.docker.swarm.task) && [ -z "$ids" ] && {{ {_REBOOT}; exit; }}
  sleep 1
done"""
#: $1 is the operation, $2 the name of a job, and $3 its command. RefuseManualStop keeps needrestart from restarting it.
#: Without systemd, the job leaves a helper container by joining the root cgroups.
SCRIPT = f"""
PATH="/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin:$PATH"; export PATH
cd /; d=/run/dnet-tui-$2
runs() {{ [ ! -e $d/status ] && [ -s $d/pid ] && kill -0 "$(cat $d/pid)" 2>/dev/null; }}
start() {{
  mkdir -m 700 $d 2>/dev/null || return 0
  printf '%s\\n' "$1" >$d/command; : >$d/output
  groups=/sys/fs/cgroup/cgroup.procs; [ -e $groups ] || groups=$(echo /sys/fs/cgroup/*/cgroup.procs)
  cat >$d/job <<END
[ -d /run/systemd/system ] || echo \\$\\$ | tee $groups
trap : TERM; echo \\$\\$ >$d/pid; cd ~root; export HOME=~root PATH="$PATH" DEBIAN_FRONTEND=noninteractive
sh $d/command </dev/null >>$d/output 2>&1; echo \\$? >$d/ended; rm $d/command; mv $d/ended $d/status
END
  if [ -d /run/systemd/system ]; then
    set -- --quiet --unit="${{d#/run/}}-$$" -p KillMode=process
    systemd-run "$@" -p RefuseManualStop=yes /bin/sh $d/job 2>/dev/null ||
      systemd-run "$@" /bin/sh $d/job >>$d/output 2>&1
  else
    setsid sh $d/job >/dev/null 2>&1 &
  fi
  n=0; until [ -s $d/pid ] || [ $((n += 1)) -gt 200 ]; do sleep 0.1; done
}}
kernels_since_boot() {{
  booted=$(sed -n 's/^btime //p' /proc/stat)
  for file in /boot/vmlinu[xz]-*; do
    [ -s "$file" ] && [ "$(stat -c %Z "$file")" -ge "$booted" ] && printf '%s ' "${{file#/boot/vmlinu?-}}"
  done 2>/dev/null
}}
case $1 in
facts)
  echo "kernel=$(uname -r)"; echo "installed=$(kernels_since_boot)"
  echo "name=$(uname -n)"; echo "boot=$(cat /proc/sys/kernel/random/boot_id)"
  {{ [ -d /run/systemd/system ] || command -v reboot; }} >/dev/null && echo can_reboot=
  command -v docker >/dev/null && echo docker=
  needs-restarting -r 2>/dev/null | grep -q 'Reboot is required' || [ -e /var/run/reboot-required ] && echo required=
  [ -d $d ] && echo job=; runs && echo running=; [ -e $d/status ] && echo "status=$(cat $d/status)" ;;
follow)
  [ -z "$3" ] || start "$3"
  {{ while runs; do cat <&3; sleep 0.3; done; cat <&3; }} 3<$d/output ;;
stop) runs && kill -TERM "-$(cat $d/pid)"; sleep 1 ;;
clean) rm -rf $d ;;
reboot-later) rm -rf $d; start "$3"; runs || echo "failed=$(cat $d/output)" ;;
reboot) out=$({{ {_REBOOT}; }} 2>&1) || [ $? -gt 128 ] || echo "failed=$out" ;;
esac
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class HostStatus:
    name: str
    boot_id: str
    can_reboot: bool
    needs_reboot: bool
    has_docker: bool
    has_job: bool
    is_running: bool
    status: int | None
    """The job's exit status; ``None`` while it runs, or if it was killed."""


@dataclass(frozen=True, slots=True)
class Host:
    """The methods raise ``BackendError``. ``job`` names a command, and must be alphanumeric."""

    probes: NodeProbePool
    node_id: str
    method: PrivilegeMethod

    async def facts(self, job: str = "none") -> HostStatus:
        values = await self._values("facts", job)
        if not values.get("boot"):
            raise Disconnected("The node did not report its boot ID.")
        has_new_kernel = has_newer_kernel(values.get("kernel", ""), values.get("installed", "").split())
        return HostStatus(
            name=values.get("name", ""),
            boot_id=values["boot"],
            can_reboot="can_reboot" in values,
            needs_reboot="required" in values or has_new_kernel,
            has_docker="docker" in values,
            has_job="job" in values,
            is_running="running" in values,
            status=int(values["status"]) if values.get("status", "").isdecimal() else None,
        )

    def follow(self, job: str, command: str) -> AsyncGenerator[str]:
        """Starts any ``command``, unless it was started before. Yields all output until the job or the link ends."""
        return self._lines("follow", job, command)

    async def stop(self, job: str) -> None:
        await self._values("stop", job)

    async def clean_up(self, job: str) -> None:
        await self._values("clean", job)

    async def reboot(self, job: str, *, when_empty: bool) -> None:
        """Raises only if the host refuses: a lost connection may be the reboot itself.

        With ``when_empty``, the host first waits until it has no tasks, including the relay's.
        """
        try:
            words = ("reboot-later", f"{job}-reboot", _REBOOT_WHEN_EMPTY) if when_empty else ("reboot", job)
            values = await self._values(*words)
        except BackendError:
            return
        if "failed" in values:
            raise BackendError(f"The reboot failed: {values['failed']}")

    async def _values(self, *arguments: str) -> dict[str, str]:
        try:
            async with asyncio.timeout(_TIMEOUT), contextlib.aclosing(self._lines(*arguments)) as lines:
                return dict([line.partition("=")[::2] async for line in lines])
        except TimeoutError:
            raise TimedOut(f"The node did not respond within {_TIMEOUT:g} s.") from None

    async def _lines(self, *arguments: str) -> AsyncGenerator[str]:
        # Unlike ``quoting.join``, this needs no Bash for a command of several lines.
        script, rest = f"set -- {shlex.join(arguments)}\n{{{SCRIPT}}} </dev/null 2>&1; exit\n", b""
        async with self.probes.root_shell(self.node_id, self.method) as shell:
            await shell.write(script.encode(errors="surrogateescape"))
            while chunk := await shell.read():
                *lines, rest = (rest + chunk).split(b"\n")
                rest = rest[-_MAX_LINE:]
                for line in lines:
                    yield _text(line)
        if rest:
            yield _text(rest)


def has_newer_kernel(running: str, installed: Iterable[str]) -> bool:
    """Compares releases of the same flavour. Names without a version, such as a rescue image's, never count.

    Pass only those installed since the last boot: a kernel that the host has passed over is no reason to reboot.
    """
    if (current := _RELEASE.fullmatch(running)) is None:
        return False
    releases = filter(None, map(_RELEASE.fullmatch, installed))
    return any(each["flavour"] == current["flavour"] and _rank(each) > _rank(current) for each in releases)


def _rank(release: re.Match[str]) -> list[list[int]]:
    return [[int(number) for number in re.findall(r"\d+", release[part])] for part in ("version", "build")]


def _text(line: bytes) -> str:
    """Of a line that redraws itself, only the last state is kept."""
    return line.rstrip(b"\r").rpartition(b"\r")[2][:_MAX_LINE].decode(errors="replace")

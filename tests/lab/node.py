"""A running node of the lab: what can be asked of it and done to it."""

from __future__ import annotations

import contextlib
import os
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.lab import engine_api, engines
from tests.lab.engine_api import TIMEOUT
from tests.lab.spec import LabSpec, NodeSpec

_NAMESPACE_OPTIONS = ("-m", "-u", "-n", "-p", "-i")

#: Variables that somebody who logged in on the node would not have.
_FOREIGN_VARIABLES = (
    "DOCKER_HOST",
    "DOCKER_CONTEXT",
    "DOCKER_CONFIG",
    "DOCKER_TLS_VERIFY",
    "DOCKER_CERT_PATH",
    "DOCKER_API_VERSION",
    "SSH_AUTH_SOCK",
    "XDG_CONFIG_HOME",
    "XDG_CACHE_HOME",
    "XDG_STATE_HOME",
    "XDG_DATA_HOME",
    "XDG_RUNTIME_DIR",
)

#: Listens on the port that it is given, and holds each connection for ever.
_SILENT = """
import socket, sys
held = []
with socket.create_server(("", int(sys.argv[1]))) as server:
    while True:
        held.append(server.accept())
"""

#: The ``PATH`` of a login. The caller's may begin with the slow wrappers of a version manager such as pyenv.
_PATH = f"{engines.cli_folder()}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

#: Many engines share few cores. Go then wastes less CPU with one thread each and rarer garbage collection.
_GO = {"GOMAXPROCS": "1", "GOGC": "400"}

#: Runs a program whose timers may fire 5 ms late. An engine then uses less CPU, because Go's runtime wakes less often.
_WITH_TIMER_SLACK = ("sh", "-c", 'echo 5000000 >/proc/self/timerslack_ns; exec "$@"', "sh")

_CONTAINERD_SOCKET = "/run/containerd/containerd.sock"

_UNTIL_GONE = "while kill -0 $engine 2>/dev/null; do sleep 0.05; done"

#: Like systemd, it also wakes a frozen engine.
_END_ENGINE = f"engine=$(cat /run/docker.pid); kill $engine; kill -CONT $engine; {_UNTIL_GONE}"

#: A stand-in for systemd, and its client. The restart goes on if the client stops with the engine, as in a container.
_SYSTEMCTL = """
mkfifo /run/restart-docker
export restart
setsid sh -c 'while read -r done </run/restart-docker; do sh -c "$restart"; touch "$done"; done' \\
  </dev/null >/dev/null 2>&1 &
cp -a /usr/local/sbin /run/sbin
mount --bind /run/sbin /usr/local/sbin
cat >/run/sbin/systemctl <<'END'
#!/bin/sh
[ "$*" = "start docker" ] && { docker info >/dev/null 2>&1 && exit; set -- restart docker; }
[ "$*" = "restart docker" ] || { echo "systemctl: the lab has only 'restart docker'" >&2; exit 1; }
done=$(mktemp -u /run/restarted.XXXXXX)
echo "$done" >/run/restart-docker
until [ -e "$done" ]; do sleep 0.1; done
END
chmod +x /run/sbin/systemctl
"""
#: The file /run/downtime holds the seconds for which the node stays down.
_NEW_BOOT = """
pkill -KILL -f '^sshd.*[@]'
rm -rf /run/dnet-tui-* /run/reboot-required
boot=$(mktemp /run/boot.XXXXXX); chmod 644 $boot; cat /proc/sys/kernel/random/uuid >$boot
mount --bind $boot /proc/sys/kernel/random/boot_id
sleep $(cat /run/downtime 2>/dev/null || echo 1)
"""
_REBOOT = """
mkfifo /run/reboot
export restart
setsid sh -c 'while read -r _ </run/reboot; do sh -c "$restart"; done' </dev/null >/dev/null 2>&1 &
[ -d /run/sbin ] || { cp -a /usr/local/sbin /run/sbin; mount --bind /run/sbin /usr/local/sbin; }
printf '#!/bin/sh\\necho >/run/reboot\\n' >/run/sbin/reboot
chmod +x /run/sbin/reboot
"""


class CommandError(Exception):
    """A command on a node failed; the text is what it wrote."""


@dataclass(frozen=True)
class LabNode:
    """A node, as seen from the machine outside."""

    lab: LabSpec
    spec: NodeSpec
    pid: int
    wire: int

    @property
    def name(self) -> str:
        """Its host name, which is its name in the swarm too."""
        return self.spec.name

    @property
    def address(self) -> str:
        """Its address on the wire."""
        return self.lab.address(self.name)

    @property
    def current(self) -> bool:
        """Whether it runs the current engine, with the containerd image store, rather than 20.10."""
        return self.spec.engine == "current"

    @property
    def socket(self) -> Path:
        """The engine's socket, for use from outside the node."""
        return self.folder / "docker.sock"

    @property
    def folder(self) -> Path:
        """Folder of its files on the machine: layers and logs."""
        return self.lab.node_folder(self.name)

    def enter(
        self,
        argv: Sequence[str],
        *,
        cwd: str | Path = "/root",
        environment: Mapping[str, str] | None = None,
    ) -> list[str]:
        """The command line that runs ``argv`` inside, as root logged in there."""
        unset = [word for name in _FOREIGN_VARIABLES for word in ("-u", name)]
        values = {"HOME": "/root", "USER": "root", "LOGNAME": "root", "PATH": _PATH, **_GO, **(environment or {})}
        assignments = [f"{name}={value}" for name, value in values.items()]
        inside = ["env", "-C", str(cwd), *unset, *assignments, *argv]
        return ["nsenter", "-t", str(self.pid), *_NAMESPACE_OPTIONS, "--", *inside]

    def run(self, *argv: str, timeout: float = TIMEOUT, stdin: str = "") -> str:
        """Run a command inside and return what it wrote."""
        return _run(self.enter(argv), timeout, stdin)

    def docker(self, *args: str, timeout: float = TIMEOUT, stdin: str = "") -> str:
        """Run the docker CLI against this node's engine.

        The CLI reads an object and then writes it. It is run again if Swarm has changed the object in between.
        """
        argv = ["docker", "-H", f"unix://{self.socket}", *args]
        for _ in range(9):
            try:
                return _run(argv, timeout, stdin)
            except CommandError as error:
                if "update out of sequence" not in str(error):
                    raise
        return _run(argv, timeout, stdin)

    def api(self, method: str, url: str, body: object = None, timeout: float = TIMEOUT) -> object:
        """Sends a request to this node's engine."""
        return engine_api.request(self.socket, method, url, body, timeout=timeout)

    def boot(self) -> None:
        """Give the node its network, then start sshd and the engine."""
        commands = [
            "ip link set lo up",
            f"ip addr add {self.address}/24 dev eth0",
            "ip link set eth0 up",
            f"ip route add default via {self.lab.gateway}",
        ]
        if self.spec.silent:
            commands.append(
                self._in_background([sys.executable, "-S", "-c", _SILENT, str(self.spec.ssh_port)], "silent.log")
            )
        elif self.spec.ssh:
            commands.append(self._sshd_command())
        if self.spec.behind:
            others = f"-p tcp --dport {self.spec.ssh_port} ! -s {self.lab.address(self.spec.behind)}"
            commands.append(f"iptables -I INPUT {others} -j DROP")
        if self.current:
            # As Docker's packages run it: a service of its own, with the images in /var/lib/containerd.
            commands.append(self._in_background(self._engine_program("containerd"), "containerd.log"))
            commands.append(f"until [ -S {_CONTAINERD_SOCKET} ]; do kill -0 $!; sleep 0.02; done")
        if self.spec.engine:
            commands.append(self._engine_command())
        self._shell("\n".join(commands))

    def start_engine(self, timeout: float = TIMEOUT) -> None:
        """Start the engine and wait until it answers."""
        self._shell(self._engine_command())
        self.wait_engine(timeout)

    def containers_of(self, service: str) -> list[str]:
        """IDs of the running containers of a service. Not by name: ``db`` may be part of any task's ID."""
        return self.docker("ps", "-q", "--filter", f"label=com.docker.swarm.service.name={service}").split()

    def kill_disconnected_tasks(self) -> None:
        """Lets Swarm replace each running task that a race in Docker 28 has left without its networks.

        The end of a task removes an overlay from the node if no other container is connected to it. A task that is
        starting just then is started again, and the late clean-up of its first start disconnects it for good.
        """
        try:
            containers: Any = self.api("GET", "/containers/json")
        except engine_api.EngineError:  # it is restarting
            return
        for container in containers:
            endpoints = container["NetworkSettings"]["Networks"].values()
            if "com.docker.swarm.task.id" in container["Labels"] and not all(one["EndpointID"] for one in endpoints):
                print(f"Docker has disconnected {container['Names'][0]} on {self.name}; killing it")
                with contextlib.suppress(CommandError):  # it was stopping anyway
                    self.docker("kill", container["Id"])

    def wait_engine(self, timeout: float = TIMEOUT) -> None:
        """Wait until the engine answers."""
        try:
            engine_api.wait_for(
                lambda: bool(engine_api.request(self.socket, "GET", "/_ping", timeout=2.0)),
                f"an answer of {self.name}'s engine",
                timeout,
            )
        except TimeoutError as error:
            # The log may go with the lab before anybody can read it.
            raise TimeoutError(f"{error}; its log ends with:\n{self.engine_log(10)}") from None

    def engine_log(self, lines: int) -> str:
        """The last lines of what the engine has logged."""
        try:
            text = (self.folder / "dockerd.log").read_text(errors="replace")
        except OSError as error:
            return str(error)
        return "\n".join(text.splitlines()[-lines:])

    def kill_engine(self) -> None:
        """SIGKILL the engine; its containers and containerd go on."""
        self._signal_engine(signal.SIGKILL)
        with contextlib.suppress(OSError):
            self._pid_file.unlink()

    def stop_engine(self) -> None:
        """Freeze the engine (SIGSTOP): it accepts connections and never answers."""
        states = "grep -hs ^State: /proc/$engine/task/*/status"
        # Each thread stops in its own time; one that still runs could answer.
        wait = f"while {states} | grep -qv stopped; do sleep 0.01; done"
        self._signal_engine(signal.SIGSTOP, wait)

    def cont_engine(self) -> None:
        """Let a frozen engine go on."""
        self._signal_engine(signal.SIGCONT, wait="")

    def shut_engine(self) -> None:
        """End the engine in good order, as at ``systemctl stop docker``."""
        self._signal_engine(signal.SIGTERM)

    def restart_engine(self, timeout: float = TIMEOUT) -> None:
        """End the engine in good order and start it again."""
        self.shut_engine()
        self.start_engine(timeout)

    def add_systemctl(self) -> None:
        """Makes ``systemctl restart docker`` work inside. Call it after anything is mounted on ``/usr``."""
        restart = f"{_END_ENGINE}\n{self._engine_command()}\nuntil docker info; do sleep 0.1; done"
        self._shell(f"restart={shlex.quote(restart)}\n{_SYSTEMCTL}")

    def add_reboot(self) -> None:
        """Makes ``reboot`` work inside: it restarts the engine, drops the logins, and changes the boot ID."""
        restart = f"{_END_ENGINE}\n{_NEW_BOOT}\n{self._engine_command()}"
        self._shell(f"restart={shlex.quote(restart)}\n{_REBOOT}")

    def stop_sshd(self) -> None:
        """End sshd and its sessions."""
        # Sessions are programs of their own from OpenSSH 9.8 on.
        self._shell("pkill -KILL -x 'sshd|sshd-session|sshd-auth' || true")

    def start_sshd(self) -> None:
        """Start sshd."""
        self._shell(self._sshd_command())

    def cut_link(self) -> None:
        """Pull the cable between this node and the wire."""
        self._set_port("down")

    def restore_link(self) -> None:
        """Plug the cable in again."""
        self._set_port("up")

    def repair(self) -> None:
        """Undoes a frozen or killed engine, and a stopped sshd. Restore the links of all nodes first."""
        commands = []
        if self.spec.ssh and not self.spec.silent:
            commands.append(f"pgrep -x sshd >/dev/null || {{ {self._sshd_command()} }}")
        if self.spec.engine:
            commands.append(f"pkill -CONT -x dockerd || {{ rm -f /run/docker.pid; {self._engine_command()} }}")
        # ARP requests that a cut link has lost would fail new connections for another second.
        commands.append("ip neighbour flush dev eth0 nud incomplete")
        self._shell("\n".join(commands))
        if not self.spec.engine:
            return
        try:
            self.wait_engine()
        except TimeoutError as error:  # after SIGKILL, Docker may hang while it starts
            print(f"Starting the engine once more: {error}")
            self.kill_engine()
            self.start_engine()

    @property
    def _pid_file(self) -> Path:
        return Path(f"/proc/{self.pid}/root/run/docker.pid")

    @property
    def _engine_path(self) -> str:
        return engines.search_path("current" if self.current else "old")

    def _engine_program(self, name: str) -> list[str]:
        return [*_WITH_TIMER_SLACK, "env", f"PATH={self._engine_path}", name]

    def _engine_command(self) -> str:
        words = [
            *self._engine_program("dockerd"),
            # It would otherwise prefer the machine's, which belongs to another version.
            *("--userland-proxy-path", shutil.which("docker-proxy", path=self._engine_path) or "docker-proxy"),
            *(("--containerd", _CONTAINERD_SOCKET) if self.current else ()),
            *("-H", "unix:///var/run/docker.sock"),
            *("-H", f"unix://{self.socket}"),
            *("--cgroup-parent", f"{self.lab.cgroup}/{self.name}"),
            # On cgroup v2 it would otherwise look for the machine's systemd.
            *("--exec-opt", "native.cgroupdriver=cgroupfs"),
            *("--shutdown-timeout", "5"),
            *self.spec.engine_options,
        ]
        return self._in_background(words, "dockerd.log")

    def _sshd_command(self) -> str:
        # A full path: sshd insists, since it executes itself again.
        return self._in_background(["/usr/sbin/sshd", "-D", "-e"], "sshd.log")

    def _in_background(self, words: Sequence[str], log: str) -> str:
        command = shlex.join(words)
        return f"setsid {command} </dev/null >>{shlex.quote(str(self.folder / log))} 2>&1 &"

    def _shell(self, script: str) -> None:
        self.run("sh", "-e", stdin=script)

    def _signal_engine(self, number: signal.Signals, wait: str = _UNTIL_GONE) -> None:
        inner = self._pid_file.read_text().strip()
        self._shell(f"engine={inner}\nkill -{int(number)} $engine\n{wait}\n")

    def _set_port(self, state: str) -> None:
        enter = ["nsenter", "-t", str(self.wire), "-n", "--"]
        _run([*enter, "ip", "link", "set", self.lab.port(self.name), state], 10.0)


def _run(argv: Sequence[str], timeout: float, stdin: str = "") -> str:
    environment = {k: v for k, v in os.environ.items() if not k.startswith("DOCKER_")} | _GO
    done = subprocess.run(argv, input=stdin, capture_output=True, text=True, timeout=timeout, env=environment)
    if done.returncode != 0:
        raise CommandError(f"{shlex.join(argv)}: exit {done.returncode}: {done.stderr or done.stdout}")
    return done.stdout

"""The shell scripts that hubs and tasks run, and the specs of their containers, services, configs and networks.

Both run the node's own bash and sshd, with empty ``/etc``, ``/run`` and ``/var``. No spec holds a secret.
"""

from __future__ import annotations

import base64
import secrets
from collections.abc import Mapping, Sequence

from backends.api import Json
from backends.model import Node
from backends.model.relay import HELPER, NODE_LABEL
from backends.quoting import command_line
from backends.relay import entry

#: Exit codes of the scripts.
NO_SSHD, NO_ROUTE, NO_DOCKER = 3, 4, 5
#: Where hubs and tasks find their node's Docker socket.
SOCKET = "/run/docker.sock"
#: Starts the line in a task's log that holds its public host key.
HOST_KEY = "host key: "
#: The line in a task's log that says that it has not reached the hub yet, and the seconds that it goes on trying.
STALLED, CONNECT_SECONDS = "stalled", 6
#: sshd needs these to drop privileges and to end its unprivileged child.
_CAPABILITIES = ("CAP_SETUID", "CAP_SETGID", "CAP_SYS_CHROOT", "CAP_KILL")
#: Fits into WireGuard and cloud networks, where Docker's default would lose large packets.
_OVERLAY_MTU = 1280

_ENVIRONMENT = """\
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
ulimit -n 16384 2>/dev/null
"""
#: $1 is the client's public key.
_PREPARE = f"""\
sshd=$(command -v sshd) || exit {NO_SSHD}
mkdir -p /run/sshd /var/empty/sshd /var/lib/empty
printf '%s\\n' 'root:*:0:0::/:/bin/sh' 'sshd:*:74:74::/:/bin/false' >/etc/passwd
echo root:x:0: >/etc/group
echo "$1" >/etc/client
ssh-keygen -q -t ecdsa -N '' -C '' -f /etc/key || exit
printf '%s\\n' 'HostKey /etc/key' 'AuthorizedKeysFile /etc/client' 'AuthenticationMethods publickey' \\
  'StrictModes no' 'LoginGraceTime 20' 'PermitTTY no' 'LogLevel ERROR' >/etc/sshd_config
"""
#: Removes what has the label $label, and sets $left if something stays. It is POSIX sh, on one line.
_REMOVE = (
    'remove() { ids=$($docker "$@" -q --filter "label=$label") && '
    '{ [ -z "$ids" ] || $docker "$1" rm $ids; } || left=1; }; '
    "remove_unstarted() { remove container ls --all --filter status=created; remove image ls --all; }"
)
_DOCKER = command_line("docker -H", f"unix://{SOCKET}")
#: Connects to the hub at $2 port $3, sends the name $4, and serves that one connection. It reports a stall after $5
#: seconds. At the end, it removes the helper container with the label $6 that a killed dnet-tui was just creating.
TASK = f"""\
trap exit TERM
{_PREPARE}echo "{HOST_KEY}$(</etc/key.pub)"
trap 'exit {NO_ROUTE}' USR1
(sleep "$5"; echo {STALLED}; sleep {CONNECT_SECONDS}; kill -USR1 $$) & timer=$!
until exec 3<>"/dev/tcp/$2/$3"; do sleep .1; done 2>/dev/null
trap '' USR1; kill $timer
echo "$4" >&3
"$sshd" -i -e -f /etc/sshd_config -o AllowTcpForwarding=local -o ClientAliveInterval=5 <&3 >&3 & pid=$!
exec 3>&-; trap 'kill $pid 2>/dev/null' TERM; wait $pid; status=$?
docker='{_DOCKER}' label=$6; {_REMOVE}
sleep .2; remove_unstarted >/dev/null 2>&1
exit $status
"""
#: Serves the container's standard streams, until no hub that shares its /dev/shm has had input for $2 seconds. sshd's
#: own ClientAlive check is late by a factor of two in some versions, and waits for its other connections to be idle.
HUB = f"""\
{_PREPARE}input=/dev/shm/$RANDOM$RANDOM; mkfifo $input || exit
dd bs=128k of=$input <&0 2>/dev/null &
"$sshd" -i -e -f /etc/sshd_config -o GatewayPorts=clientspecified <$input & pid=$!
watch() {{
  for ((quiet = 0; quiet < $1 * 2; quiet++)); do
    : >/run/checked; sleep .5
    for input in /dev/shm/*; do [ $input -nt /run/checked ] && quiet=-1; done
  done
  kill $pid
}}
watch "$2" >/dev/null &
tries=30; trap 'tries=1; kill $pid' TERM
wait $pid
"""
#: A hub that removes everything with the label $4 when it ends. It first checks that it can: $3 is its own name.
#: It lets the tasks exit first, since a node waits 2 s longer to remove a task that was still running.
MAIN_HUB = f"""\
docker='{_DOCKER}' label=$4; {_REMOVE}
$docker container inspect "$3" >/dev/null || exit {NO_DOCKER}
{HUB}exec >/dev/null 2>&1
((tries == 1)) || sleep .8
for ((try = 0; try < tries; try++)); do
  left=
  remove service ls; remove config ls; remove_unstarted; remove network ls
  [ "$left" ] || break
  sleep $((try / 8 * 3)).5
done
"""
#: Runs on the manager while the main hub is created. If its input ends without a line and no hub runs, it removes
#: what has the label $1, with the command $2.
GUARD = (
    f'label=$1 docker="$2 -H unix:///var/run/docker.sock"; {_REMOVE}; exec >/dev/null 2>&1; '
    "read -r line || for try in 1 2 3; do sleep 1; "
    '[ "$($docker ps -q --filter "label=$label")" ] || remove_unstarted; done'
)


def command(script: str, *args: str) -> tuple[str, ...]:
    """Returns the command that runs one of the scripts."""
    return ("/bin/bash", "--norc", "--noprofile", "-c", _ENVIRONMENT + script, "dnet-tui relay", *args)


def _bind(source: str, target: str, **options: Json) -> Json:
    return {"Type": "bind", "Source": source, "Target": target, "ReadOnly": True, **options}


def _tmpfs(target: str) -> Json:
    return {"Type": "tmpfs", "Target": target, "TmpfsOptions": {"Mode": 0o755, "SizeBytes": 1 << 20}}


def _program_directories(node: Node) -> tuple[str, ...]:
    """A missing source fails the task. Binding ``/`` instead would need a shared root mount, and expose more."""
    return ("/usr", "/bin", "/sbin", "/lib", *(["/lib64"] if node.architecture == "x86_64" else []))


def _own_directories(root: str) -> list[Json]:
    return [*(_tmpfs(f"{root}/{name}") for name in ("etc", "run", "var")), _bind("/var/run/docker.sock", root + SOCKET)]


def hub(network: str, main_hub_id: str = "") -> dict[str, Json]:
    """Returns the ``HostConfig`` of a hub container. It shares ``/dev/shm`` with the main hub, if that is given."""
    return {
        "NetworkMode": network,
        "IpcMode": f"container:{main_hub_id}" if main_hub_id else "shareable",
        "ReadonlyRootfs": True,
        "CapDrop": ["ALL"],
        "CapAdd": list(_CAPABILITIES),
        "SecurityOpt": ["label=disable", "no-new-privileges"],
        "Mounts": _own_directories(""),
    }


def overlay(name: str, labels: Mapping[str, str]) -> Json:
    """Returns the spec of the network for nodes whose firewall admits only the swarm's ports."""
    return {
        "Name": name,
        "Labels": {**labels},
        "Driver": "overlay",
        "Attachable": True,
        "Internal": True,
        "Options": {"com.docker.network.driver.mtu": str(_OVERLAY_MTU)},
    }


def entry_config(name: str, labels: Mapping[str, str], architecture: str) -> Json:
    """Returns the spec of the config that holds a task's first program."""
    return {"Name": name, "Labels": {**labels}, "Data": base64.b64encode(entry.executable(architecture)).decode()}


def service(
    name: str,
    labels: Mapping[str, str],
    *,
    node: Node,
    image: str,
    network: str,
    config: tuple[str, str],
    args: Sequence[str],
) -> Json:
    """Returns the spec of a service that runs ``args`` once, on one node, with the node's own programs.

    ``config`` is the ID and name of an ``entry_config``. The image only satisfies the engine: the task leaves it with
    its first system call, for a directory whose name the image cannot know.
    """
    root = f"/node-{secrets.token_hex(8)}"
    program = f"{root}.entry"
    container: dict[str, Json] = {
        "Image": image,
        "Labels": {**labels, HELPER: "1"},
        "Command": [program, root, *args],
        "Dir": root,
        "User": "0:0",
        "Init": False,
        "Healthcheck": {"Test": ["NONE"]},
        "StopSignal": "SIGTERM",
        "ReadOnly": True,
        "CapabilityDrop": ["ALL"],
        "CapabilityAdd": list(_CAPABILITIES),
        "Privileges": {"SELinuxContext": {"Disable": True}, "NoNewPrivileges": True},
        "Configs": [
            {
                "ConfigID": config[0],
                "ConfigName": config[1],
                "File": {"Name": program, "UID": "0", "GID": "0", "Mode": 0o500},
            }
        ],
        "Mounts": [
            *(_bind(directory, root + directory) for directory in _program_directories(node)),
            *(_bind(device, root + device, ReadOnly=False) for device in ("/dev/null", "/dev/urandom")),
            *_own_directories(root),
        ],
    }
    return {
        "Name": name,
        "Labels": {**labels, NODE_LABEL: node.id},
        "Mode": {"Replicated": {"Replicas": 1}},
        "EndpointSpec": {"Mode": "dnsrr"},
        "TaskTemplate": {
            "ContainerSpec": container,
            "Networks": [{"Target": network}],
            "Placement": {"Constraints": [f"node.id=={node.id}"]},
            "RestartPolicy": {"Condition": "none"},
            "LogDriver": {"Name": "json-file", "Options": {"max-size": "8m"}},
        },
    }

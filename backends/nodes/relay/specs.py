"""Shell scripts and Docker specs for the relay service.

Relay tasks and relay containers run their host's own bash and sshd, with empty ``/etc``, ``/run`` and ``/var``
directories. No spec contains a secret.
"""

from __future__ import annotations

import base64
import secrets
from collections.abc import Collection, Mapping, Sequence

from backends.model import Node
from backends.model.api import Json
from backends.model.relay import HELPER, NODE_LABEL
from backends.nodes.relay import entry
from backends.util.quoting import command_line

#: Exit codes of the scripts.
NO_SSHD, NO_ROUTE, NO_DOCKER = 3, 4, 5
#: Path of the node's Docker socket inside relay containers and relay tasks.
SOCKET = "/run/docker.sock"
#: Prefix of the line in a relay task's log that contains its public host key.
HOST_KEY = "host key: "
#: The line that a relay task logs if it has not reached the manager yet, and the seconds that it then keeps trying.
STALLED, CONNECT_SECONDS = "stalled", 6
#: sshd needs these to drop privileges and to end its unprivileged child. Red Hat's sshd also refuses a login if it
#: cannot write an audit record.
_CAPABILITIES = ("CAP_SETUID", "CAP_SETGID", "CAP_SYS_CHROOT", "CAP_KILL", "CAP_AUDIT_WRITE")
#: The node's directories that a task mounts. Mounting ``/`` instead would require a root mount with shared propagation,
#: and would expose more of the node.
PROGRAM_DIRECTORIES = ("/usr", "/bin", "/sbin", "/lib", "/lib64")
#: Small enough for WireGuard and cloud networks, which would drop large packets with Docker's default MTU.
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
#: Shell functions (POSIX sh, on one line) that remove Docker objects with the label $label, and set $left on failure.
_REMOVE = (
    'remove() { ids=$($docker "$@" -q --filter "label=$label") && '
    '{ [ -z "$ids" ] || $docker "$1" rm $ids; } || left=1; }; '
    "remove_unstarted() { remove container ls --all --filter status=created; remove image ls --all; }"
)
_DOCKER = command_line("docker -H", f"unix://{SOCKET}")
#: The relay task's script. It connects to the relay container at address $2, port $3, sends the token $4, and runs sshd
#: on that connection. It logs ``STALLED`` if it has not connected after $5 seconds. Before it exits, it removes
#: never-started containers with the label $6, in case dnet-tui was killed while creating one.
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
#: The relay container's script. It runs sshd on stdin and stdout, until none of the containers that share its /dev/shm
#: has had input for $2 seconds. sshd's own ClientAlive check is not used: in some versions it takes twice as long as
#: configured, and it fires only when the forwarded connections are idle too.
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
#: Like ``HUB``, but removes the Docker objects with the label $4 before it exits. At startup, it tests its access to
#: Docker by inspecting its own container, $3. Before the cleanup, it gives the relay tasks time to exit, since a node
#: takes 2 s longer to remove a task that is still running.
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
#: Runs on the manager while the first relay container is being created. If its stdin closes without a line (dnet-tui
#: was killed) and that container is not running, it removes the images and never-started containers with the label $1.
#: $2 is the docker command.
GUARD = (
    f'label=$1 docker="$2 -H unix:///var/run/docker.sock"; {_REMOVE}; exec >/dev/null 2>&1; '
    "read -r line || for try in 1 2 3; do sleep 1; "
    '[ "$($docker ps -q --filter "label=$label")" ] || remove_unstarted; done'
)


def command(script: str, *args: str) -> tuple[str, ...]:
    """Returns the command line that runs ``script`` in bash, with ``args`` as ``$1``, ``$2`` and so on."""
    return ("/bin/bash", "--norc", "--noprofile", "-c", _ENVIRONMENT + script, "dnet-tui relay", *args)


def _bind(source: str, target: str, **options: Json) -> Json:
    return {"Type": "bind", "Source": source, "Target": target, "ReadOnly": True, **options}


def _tmpfs(target: str) -> Json:
    return {"Type": "tmpfs", "Target": target, "TmpfsOptions": {"Mode": 0o755, "SizeBytes": 1 << 20}}


def _own_directories(root: str) -> list[Json]:
    return [*(_tmpfs(f"{root}/{name}") for name in ("etc", "run", "var")), _bind("/var/run/docker.sock", root + SOCKET)]


def hub(network: str, main_hub_id: str = "") -> dict[str, Json]:
    """Returns the ``HostConfig`` of a relay container (hub).

    An additional relay container shares ``/dev/shm`` with the first one. To create it, pass the first container's ID as
    ``main_hub_id``.
    """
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
    """Returns the spec of a temporary overlay network for the relay service.

    The network is needed if a firewall allows only Swarm's own ports between the nodes.
    """
    return {
        "Name": name,
        "Labels": {**labels},
        "Driver": "overlay",
        "Attachable": True,
        "Internal": True,
        "Options": {"com.docker.network.driver.mtu": str(_OVERLAY_MTU)},
    }


def entry_config(name: str, labels: Mapping[str, str], architecture: str) -> Json:
    """Returns the spec of a swarm config that holds an executable: the entrypoint of dnet-tui's temporary tasks."""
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
    absent: Collection[str] = (),
) -> Json:
    """Returns the spec of a service that runs a command once on one node, using programs mounted from that node.

    ``args`` is the command. The entrypoint executable comes from a swarm config, given in ``config`` as (ID, name).
    ``absent`` holds the ``PROGRAM_DIRECTORIES`` that the node lacks; it would reject a task that mounts one.

    Docker requires an image, but no code from ``image`` runs. The entrypoint immediately calls ``chroot`` into the
    directory that holds the mounts. That directory has a random name, so a malicious image cannot plant files in it.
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
            *(_bind(directory, root + directory) for directory in PROGRAM_DIRECTORIES if directory not in absent),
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

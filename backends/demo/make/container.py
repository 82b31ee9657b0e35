"""Builds simulated containers in the format of ``GET /containers/ID/json``."""

from __future__ import annotations

import posixpath
import secrets

from backends.demo.engine_json import Obj, hex_id
from backends.demo.make.service import service_networks
from backends.demo.make.task import endpoint_json, task_name
from backends.demo.profiles import profile_of
from backends.demo.world import FakeHost, World
from backends.model.container import HEALTH_RETRIES

ZERO = "0001-01-01T00:00:00Z"
#: Environment variable that every simulated image sets.
PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def add_container(
    world: World,
    host: FakeHost,
    name: str,
    image: str,
    *,
    networks: dict[str, Obj] | None = None,
    state: str = "running",
    exit_code: int = 0,
    error: str = "",
    age: float = 0.0,
    labels: dict[str, str] | None = None,
    env: list[str] | None = None,
    command: list[str] | None = None,
    ports: dict[str, list[Obj] | None] | None = None,
    mounts: list[Obj] | None = None,
    health: str = "",
    check: list[str] | None = None,
    network_mode: str = "default",
    restart: str = "no",
    resources: tuple[int, int] = (0, 0),
    key: str = "",
) -> Obj:
    """Adds a simulated container to ``host`` and returns its inspect JSON.

    ``age`` is the seconds since its creation and its last state change. ``resources`` is (CPU limit in nano-CPUs,
    memory limit in bytes). The values of ``networks`` come from ``endpoint_json``.
    """
    key = key or hex_id(f"{host.name}/{name}/{world.next_index()}")
    profile = profile_of(image)
    running = state in ("running", "paused", "restarting")
    started = ZERO if state == "created" else world.stamp(age if running else age + 1)
    path, *args = command or list(profile.command)
    container: Obj = {
        "Id": key,
        "Created": world.stamp(age),
        "Path": path,
        "Args": args,
        "State": {
            "Status": state,
            "Running": running,
            "Paused": state == "paused",
            "Restarting": state == "restarting",
            "OOMKilled": exit_code == 137 and "oom" in error,
            "Dead": state == "dead",
            "Pid": pid_of(key) if running else 0,
            "ExitCode": exit_code,
            "Error": error,
            "StartedAt": started,
            "FinishedAt": ZERO if running or state == "created" else world.stamp(age),
        },
        "Image": "sha256:" + hex_id(f"image/{image.partition('@')[0]}"),
        "ResolvConfPath": f"/var/lib/docker/containers/{key}/resolv.conf",
        "HostnamePath": f"/var/lib/docker/containers/{key}/hostname",
        "HostsPath": f"/var/lib/docker/containers/{key}/hosts",
        "LogPath": f"/var/lib/docker/containers/{key}/{key}-json.log",
        "Name": f"/{name}",
        "RestartCount": 0,
        "Driver": "overlay2",
        "Platform": "linux",
        "MountLabel": "",
        "ProcessLabel": "",
        "AppArmorProfile": "docker-default",
        "ExecIDs": None,
        "HostConfig": {
            "Binds": None,
            "LogConfig": {"Type": "json-file", "Config": {"max-file": "3", "max-size": "10m"}},
            "NetworkMode": network_mode,
            "PortBindings": ports or {},
            "RestartPolicy": {"Name": restart, "MaximumRetryCount": 0},
            "AutoRemove": False,
            "CapAdd": None,
            "CapDrop": None,
            "CgroupnsMode": "private",
            "Dns": [],
            "DnsOptions": [],
            "DnsSearch": [],
            "ExtraHosts": None,
            "IpcMode": "private",
            "OomScoreAdj": 0,
            "PidMode": "",
            "Privileged": False,
            "PublishAllPorts": False,
            "ReadonlyRootfs": False,
            "SecurityOpt": None,
            "ShmSize": 67108864,
            "Runtime": "runc",
            "NanoCpus": resources[0],
            "Memory": resources[1],
            "MemoryReservation": 0,
            "MemorySwap": resources[1] * 2,
            "PidsLimit": None,
            "Ulimits": [],
            "Init": False,
        },
        "Mounts": mounts or [],
        "Config": {
            "Hostname": key[:12],
            "Domainname": "",
            "User": "" if profile.user == "root" else profile.user,
            "AttachStdin": False,
            "AttachStdout": False,
            "AttachStderr": False,
            "Tty": False,
            "OpenStdin": False,
            "StdinOnce": False,
            "Env": [*(env or []), PATH],
            "Cmd": [path, *args],
            "Image": image,
            "Volumes": None,
            "WorkingDir": profile.workdir,
            "Entrypoint": None,
            "Labels": labels or {},
        },
        "NetworkSettings": {
            "SandboxID": hex_id(f"sandbox/{key}") if running else "",
            "SandboxKey": f"/var/run/docker/netns/{hex_id(f'sandbox/{key}')[:12]}" if running else "",
            "Ports": ports or {},
            "Networks": networks or {},
        },
    }
    if check:
        container["Config"]["Healthcheck"] = {"Test": check, "Interval": 10_000_000_000, "Timeout": 2_000_000_000}
        streak = HEALTH_RETRIES if health == "unhealthy" and container["State"]["Running"] else 0
        container["State"]["Health"] = {"Status": health or "healthy", "FailingStreak": streak, "Log": []}
    host.containers[key] = container
    world.touch("container", key)
    return container


def pid_of(key: str) -> int:
    """Returns a simulated host PID, derived from the container ID ``key``."""
    return 1000 + int(key[:6], 16) % 60_000


def task_container(
    world: World,
    task: Obj,
    *,
    state: str = "running",
    exit_code: int = 0,
    error: str = "",
    since: float = 0.0,
    health: str = "",
    key: str = "",
) -> Obj:
    """Adds a task's container on the task's host, and records it in the task's status."""
    service = world.services[task["ServiceID"]]
    host = world.host_of(task["NodeID"])
    if host is None:
        raise LookupError("a task without a node has no container")
    container_spec = task["Spec"]["ContainerSpec"]
    networks = {}
    for attachment in task.get("NetworksAttachments") or ():
        network = world.networks[attachment["Network"]["ID"]]
        networks[network["Name"]] = endpoint_json(task["ID"], network, attachment["Addresses"][0])
    name = task_name(world, task)
    limits = (task["Spec"].get("Resources") or {}).get("Limits") or {}
    check = (container_spec.get("Healthcheck") or {}).get("Test") or list(profile_of(container_spec["Image"]).health)
    container = add_container(
        world,
        host,
        name,
        container_spec["Image"],
        networks=networks,
        state=state,
        exit_code=exit_code,
        error=error,
        age=since,
        env=container_spec.get("Env"),
        command=[*(container_spec.get("Command") or ()), *(container_spec.get("Args") or ())] or None,
        labels={
            **(container_spec.get("Labels") or {}),
            "com.docker.swarm.node.id": host.node_id,
            "com.docker.swarm.service.id": service["ID"],
            "com.docker.swarm.service.name": service["Spec"]["Name"],
            "com.docker.swarm.task": "",
            "com.docker.swarm.task.id": task["ID"],
            "com.docker.swarm.task.name": name,
        },
        mounts=_mounts(container_spec),
        health=health,
        check=None if check == ["NONE"] else check,
        resources=(limits.get("NanoCPUs", 0), limits.get("MemoryBytes", 0)),
        key=key,
    )
    if not networks and any(n["Target"] == "host" for n in service_networks(service["Spec"])):
        container["HostConfig"]["NetworkMode"] = "host"
    container["Config"]["Tty"] = bool(container_spec.get("TTY"))
    if driver := task["Spec"].get("LogDriver"):
        container["HostConfig"]["LogConfig"] = {"Type": driver["Name"], "Config": driver.get("Options") or {}}
    task["Status"]["ContainerStatus"] = {
        "ContainerID": container["Id"],
        "PID": container["State"]["Pid"],
        "ExitCode": exit_code,
    }
    ports = host_ports(service["Spec"])
    task["Status"]["PortStatus"] = {"Ports": ports} if ports else {}
    world.touch("task", task["ID"])
    return container


def host_ports(spec: Obj) -> list[Obj]:
    return [port for port in (spec.get("EndpointSpec") or {}).get("Ports") or () if port.get("PublishMode") == "host"]


def _mounts(container_spec: Obj) -> list[Obj]:
    result = []
    for mount in container_spec.get("Mounts") or ():
        volume = mount["Type"] == "volume"
        name = mount.get("Source") or (secrets.token_hex(32) if volume else "")
        source = f"/var/lib/docker/volumes/{name}/_data" if volume else name
        result.append(
            {
                "Type": mount["Type"],
                "Source": source,
                "Destination": mount["Target"],
                "Mode": "z" if volume else "",
                "RW": not mount.get("ReadOnly", False),
                "Propagation": "" if volume else "rprivate",
            }
            | ({"Name": name, "Driver": "local"} if volume else {})
        )
    for kind, folder in (("Configs", ""), ("Secrets", "/run/secrets")):
        for reference in container_spec.get(kind) or ():
            path = posixpath.join(folder, (reference.get("File") or {}).get("Name", ""))
            source = f"/var/lib/docker/{kind.lower()}"
            result.append({"Type": "bind", "Source": source, "Destination": path, "Mode": "", "RW": False})
    return result

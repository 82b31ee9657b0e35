"""Operations on simulated containers, such as start, stop and connect, with the Docker events that they emit."""

from __future__ import annotations

from backends.demo.engine_json import Obj, hex_id
from backends.demo.http import HttpError
from backends.demo.make.container import ZERO, pid_of
from backends.demo.make.task import add_attachment, endpoint_json
from backends.demo.world import FakeHost, World


def start(world: World, host: FakeHost, container: Obj) -> None:
    """Starts a container, connecting it to its networks first as the engine does."""
    state = container["State"]
    if state["Running"]:
        return
    _emit_network_events(world, host, container, "connect")
    state.update(
        Status="running",
        Running=True,
        Paused=False,
        Pid=pid_of(container["Id"]),
        ExitCode=0,
        Error="",
        StartedAt=world.stamp(),
        FinishedAt=ZERO,
    )
    sandbox = hex_id(f"sandbox/{container['Id']}/{world.index}")
    container["NetworkSettings"].update(SandboxID=sandbox, SandboxKey=f"/var/run/docker/netns/{sandbox[:12]}")
    if "Health" in state:
        state["Health"] = {"Status": "starting", "FailingStreak": 0, "Log": []}
    world.emit_container(host, container, "start")


def die(world: World, host: FakeHost, container: Obj, code: int, error: str = "") -> None:
    """Stops a container as if its main process had exited."""
    state = container["State"]
    state.update(
        Status="exited", Running=False, Paused=False, Pid=0, ExitCode=code, Error=error, FinishedAt=world.stamp()
    )
    container["NetworkSettings"]["SandboxID"] = container["NetworkSettings"]["SandboxKey"] = ""
    _emit_network_events(world, host, container, "disconnect")
    world.emit_container(host, container, "die", exitCode=str(code), execDuration="1")
    for execution in host.execs.values():
        if execution.container_id == container["Id"]:
            execution.end(137)


def kill(world: World, host: FakeHost, container: Obj, signal: str = "SIGKILL") -> None:
    """Sends a signal, which may stop the container. Raises ``HttpError`` 409 if it is not running."""
    if not container["State"]["Running"]:
        raise HttpError(
            409, f"cannot kill container: {container['Id'][:12]}: container {container['Id']} is not running"
        )
    number = {"KILL": 9, "9": 9, "TERM": 15, "15": 15, "INT": 2}.get(signal.removeprefix("SIG"), 0)
    world.emit_container(host, container, "kill", signal=str(number or signal))
    if number:
        die(world, host, container, 128 + number if number == 9 else 0)


def stop(world: World, host: FakeHost, container: Obj) -> None:
    """Stops a container immediately, emitting the same events as ``docker stop``."""
    if container["State"]["Running"]:
        world.emit_container(host, container, "kill", signal="15")
        die(world, host, container, 0)
        world.emit_container(host, container, "stop")


def remove(world: World, host: FakeHost, container: Obj, *, force: bool = False) -> None:
    """Removes a container. Raises ``HttpError`` 409 for a running one without ``force``."""
    if container["State"]["Running"]:
        if not force:
            raise HttpError(
                409,
                f'cannot remove container "{container["Name"]}": container is running: '
                "stop the container before removing or force remove",
            )
        kill(world, host, container)
    world.emit_container(host, container, "destroy")
    host.containers.pop(container["Id"], None)
    for key in [k for k, t in world.tasks.items() if _attaches(t, container["Id"])]:
        world.drop_task(key)
    world.touch("container", container["Id"])


def _attaches(task: Obj, container_id: str) -> bool:
    return bool((task["Spec"].get("NetworkAttachmentSpec") or {}).get("ContainerID") == container_id)


def pause(world: World, host: FakeHost, container: Obj, *, on: bool) -> None:
    """Pauses a container, or unpauses it if ``on`` is false.

    Raises ``HttpError`` if the container is in the wrong state: 409 when pausing, 500 when unpausing.
    """
    state = container["State"]
    if on and (not state["Running"] or state["Paused"]):
        raise HttpError(409, f"Container {container['Id']} is {'already paused' if state['Paused'] else 'not running'}")
    if not on and not state["Paused"]:
        raise HttpError(500, f"Container {container['Id']} is not paused")
    state.update(Status="paused" if on else "running", Paused=on)
    if on and (health := state.get("Health")):
        if health["Status"] == "healthy" and not health["Log"]:  # scenes leave out the check that has passed
            health["Log"] = [_passed_check(world)]
        health["Status"] = "unhealthy"  # without an event, and until a check passes
    world.emit_container(host, container, "pause" if on else "unpause")


def _passed_check(world: World) -> Obj:
    return {"Start": world.stamp(0.2), "End": world.stamp(), "ExitCode": 0, "Output": "ok"}


def mark_healthy(world: World, host: FakeHost, container: Obj) -> None:
    """Logs a passed health check, and emits ``health_status``."""
    log = (container["State"].get("Health") or {}).get("Log", [])
    container["State"]["Health"] = {"Status": "healthy", "FailingStreak": 0, "Log": [*log, _passed_check(world)][-5:]}
    world.emit_container(host, container, "health_status: healthy")


def probe(world: World, host: FakeHost, container: Obj) -> None:
    """Emits the exec events of one health check run. It changes the health status only after a pause."""
    command = " ".join((container["Config"].get("Healthcheck") or {}).get("Test", ["CMD", "true"])[1:])
    key = hex_id(f"exec/{container['Id']}/{world.index}/{world.random.random()}")
    world.emit_container(host, container, f"exec_create: {command}", execID=key)
    world.emit_container(host, container, f"exec_start: {command}", execID=key)
    world.emit_container(host, container, "exec_die", execID=key, exitCode="0")
    health = container["State"].get("Health") or {}
    if health.get("Status") == "unhealthy" and not health["FailingStreak"]:
        mark_healthy(world, host, container)


def connect(world: World, host: FakeHost, network: Obj, container: Obj, settings: Obj) -> None:
    """Connects a container to a network. On failure, raises ``HttpError`` with a real engine's error message."""
    name, overlay = network["Name"], network["Driver"] == "overlay"
    if name in container["NetworkSettings"]["Networks"]:
        raise HttpError(403, f"endpoint with name {container['Name'][1:]} already exists in network {name}")
    if overlay and not network["Attachable"]:
        raise HttpError(
            403,
            f"Could not attach to network {name}: rpc error: code = PermissionDenied "
            f"desc = network {name} not manually attachable",
        )
    requested = (settings.get("IPAMConfig") or {}).get("IPv4Address", "")
    address = address_on(world, host, network, requested)
    endpoint = endpoint_json(f"{container['Id']}", network, address, settings.get("Aliases"))
    container["NetworkSettings"]["Networks"][name] = endpoint
    if overlay and address:
        add_attachment(world, container["Id"], network["Id"], host.name, address)
    if container["State"]["Running"]:
        _emit_network_event(world, host, network, container, "connect")
    world.touch("container", container["Id"])


def disconnect(world: World, host: FakeHost, network: Obj, container: Obj) -> None:
    """Disconnects a container from a network. Raises ``HttpError`` 500 if it is not connected."""
    name = network["Name"]
    if container["NetworkSettings"]["Networks"].pop(name, None) is None:
        raise HttpError(500, f"container {container['Id']} is not connected to network {name}")
    for key, task in list(world.tasks.items()):
        nets = [a["Network"]["ID"] for a in task.get("NetworksAttachments") or ()]
        if _attaches(task, container["Id"]) and network["Id"] in nets:
            world.drop_task(key)
    _emit_network_event(world, host, network, container, "disconnect")
    world.touch("container", container["Id"])


def address_on(world: World, host: FakeHost, network: Obj, requested: str = "") -> str:
    """Returns a free IP address on ``network``, in CIDR notation.

    The result is empty if the network has no subnet or is full. To ask for a specific address, pass it in
    ``requested``. Raises ``HttpError`` if that address is in use.
    """
    if network["Id"] in world.networks:
        used = world.taken(network["Id"])
    else:
        endpoints = (c["NetworkSettings"]["Networks"].get(network["Name"]) for c in host.containers.values())
        used = {e["IPAddress"] for e in endpoints if e}
    if requested and requested in used:
        raise HttpError(403, "Address already in use")
    if network["Id"] in world.networks:
        return world.address(network["Id"], requested) or ""
    config = (network["IPAM"].get("Config") or [{}])[0]
    if "Subnet" not in config:
        return ""
    base, _, prefix = config["Subnet"].partition("/")
    stem = base.rpartition(".")[0]
    free = requested or next((f"{stem}.{n}" for n in range(2, 255) if f"{stem}.{n}" not in used), "")
    return f"{free}/{prefix}" if free else ""


def _emit_network_events(world: World, host: FakeHost, container: Obj, action: str) -> None:
    for endpoint in container["NetworkSettings"]["Networks"].values():
        if network := world.networks.get(endpoint["NetworkID"]) or host.networks.get(endpoint["NetworkID"]):
            _emit_network_event(world, host, network, container, action)


def _emit_network_event(world: World, host: FakeHost, network: Obj, container: Obj, action: str) -> None:
    attributes = {"container": container["Id"], "name": network["Name"], "type": network["Driver"]}
    world.emit(host, "network", action, network["Id"], **attributes)

"""An inspected container becomes the ``docker run`` that created it."""

from __future__ import annotations

import pytest

from backends.change.cli.environment import CommandEnvironment
from backends.change.container.reconstruct import as_run, unreproduced_fields
from backends.change.container.requests import ContainerRun
from backends.change.container.run_compile import new_container
from backends.change.line import parse_line
from backends.change.request import render
from backends.model.spec import Spec


def inspected(line: str) -> Spec:
    """Returns the inspect response for the container that a command line would create."""
    request = parse_line(line)
    assert isinstance(request, ContainerRun), request
    config = new_container(request, CommandEnvironment(environ={}))
    host, networks = config.pop("HostConfig"), config.pop("NetworkingConfig")["EndpointsConfig"]
    return {"Id": "c" * 64, "Config": config, "HostConfig": host, "NetworkSettings": {"Networks": networks}}


@pytest.mark.parametrize(
    "arguments",
    [
        "--read-only --cap-drop CAP_NET_RAW --sysctl net.core.somaxconn=9 --add-host a:1.2.3.4 img",
        "-p 8080:80 -p 127.0.0.1::53/udp -p '[::1]:81:81' -p 90 --expose 99 -P img",
        "-v data:/data:ro -v /etc:/host --tmpfs /t:size=1m --tmpfs /u --mount type=tmpfs,target=/m img",
        "--network name=a,alias=x,ip=10.0.0.5 --network name=b,alias=y --dns 1.1.1.1 --hostname h img",
        "--network host --pid host --ipc host --privileged --security-opt no-new-privileges img",
        "-m 64m --memory-swap -1 --cpus 0.5 --pids-limit 9 --shm-size 1g --ulimit nofile=1:2 --memory-swappiness 0 img",
        "--device /dev/sda:/dev/x:r --device-read-bps /dev/sda:1mb --gpus all --group-add 5 --link db:base img",
        "--restart on-failure:3 --stop-timeout 0 --log-driver local --log-opt max-size=1m -it --init img",
        "--health-cmd 'a || b' --health-interval 90s -e 'A=$(b) c' -l x=y -u 1 -w /w --entrypoint sh img -c 'a; b'",
    ],
)
def test_a_container_round_trips(arguments: str) -> None:
    container = inspected(f"docker run {arguments}")
    request = as_run(container, {}, addressed=["a"])
    assert inspected(render(request)) == container
    assert unreproduced_fields(container, request) == ()


def test_image_engine_and_compose_defaults_are_omitted() -> None:
    container = inspected("docker run -e PATH=/bin -e A=1 -l com.docker.compose.x=p -l v=1 -u app -m 1g img serve")
    container["Config"]["Hostname"] = "c" * 12
    container["HostConfig"] |= {"ShmSize": 64 << 20, "MemorySwap": 2 << 30, "Runtime": "runc", "CgroupnsMode": "host"}
    container["Mounts"] = [{"Type": "volume", "Name": "f00", "Destination": "/data", "RW": True}]
    image = {"Env": ["PATH=/bin"], "Labels": {"v": "1"}, "User": "app", "Cmd": ["serve"]}
    expected = "docker run --detach --env A=1 --mount type=volume,source=f00,target=/data --memory 1g img"
    assert render(as_run(container, image, info={})) == expected


def test_ip_address_is_omitted_unless_requested() -> None:
    request = as_run(inspected("docker run --network name=a,ip=10.0.0.5 img"), {})
    assert render(request) == "docker run --detach --network a img"


def test_fields_without_a_flag_are_reported() -> None:
    container = inspected("docker run img")
    container["HostConfig"] |= {"SecurityOpt": ['seccomp={"defaultAction":"SCMP_ACT_LOG"}'], "KernelMemoryTCP": 9}
    container["Config"]["Healthcheck"] = {"Test": ["CMD", "/probe"]}
    names = unreproduced_fields(container, as_run(container, {}))
    assert names == ("SecurityOpt", "KernelMemoryTCP", "health check in exec form (CMD)")


@pytest.mark.parametrize(
    ("arguments", "info", "default"),
    [
        ("", {"CgroupVersion": "2", "SecurityOptions": ["name=cgroupns"]}, "private"),
        ("", {"CgroupVersion": "2"}, "host"),
        ("--privileged", {"CgroupVersion": "2", "SecurityOptions": ["name=cgroupns"]}, "private"),
        ("--privileged", {"CgroupVersion": "1", "SecurityOptions": ["name=cgroupns"]}, "host"),
    ],
)
def test_cgroupns_is_written_unless_it_is_the_default(arguments: str, info: Spec, default: str) -> None:
    for mode in ("host", "private"):
        line = render(as_run(inspected(f"docker run {arguments} --cgroupns {mode} img"), {}, info=info))
        assert (f"--cgroupns {mode}" in line) == (mode != default)


def test_mac_address_is_reproduced_or_reported() -> None:
    mac = "92:d0:c6:0a:29:33"
    container = inspected(f"docker run --network a --mac-address {mac} img")
    container["Config"]["MacAddress"] = mac
    request = as_run(container, {}, mac_address=True)
    assert f"--mac-address {mac}" in render(request)
    assert unreproduced_fields(container, request) == ()
    assert unreproduced_fields(container, as_run(container, {})) == (f"MAC address {mac}",)


def test_lost_endpoint_settings_are_reported() -> None:
    networks = "--network name=a,ip=10.0.0.5 --network name=b,mac-address=92:d0:c6:0a:29:33,gw-priority=1"
    container = inspected(f"docker run {networks} img")
    assert unreproduced_fields(container, as_run(container, {})) == (
        "address 10.0.0.5 on a",
        "MAC address 92:d0:c6:0a:29:33 on b (may be auto-assigned)",
        "gateway priority on b",
    )

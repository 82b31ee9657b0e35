from tests.walk.packet_faults import M, W
from tests.walk.service_faults import ServiceFault

_PUBLISH = "app -p mode=host,published=8081,target=80 $BOX"
_OVERLAY = "docker network create -d overlay xnet"
_APP = "app --network xnet $BOX"
_CONFIG = "docker network create --config-only --subnet 10.77.0.0/24 -o parent=eth0 xconf"
_MACVLAN = f"{_CONFIG}; docker network create -d macvlan --scope swarm --config-from xconf xnet; {_APP}"
#: If the bridge is deleted before its network exists, Docker creates both for the next task.
_AWAIT_BRIDGE = "until docker network inspect docker_gwbridge; do sleep 0.2; done"
_STALE = "node-network-stale"

FAULTS = {
    "process": ServiceFault(
        (W, "docker run -d --name xhost --network host $BOX httpd -f -p 8081", M, _PUBLISH),
        "host-port-in-use",
        "published=PORT",
        "process",
        values=(("PORT", "8082"),),
    ),
    "container": ServiceFault((W, "box xold -p 8081:80", M, _PUBLISH), "host-port-in-use", "docker stop xold"),
    "overlap": ServiceFault(
        (W, "docker network create --subnet 10.78.0.0/24 xlocal", M, f"{_OVERLAY} --subnet 10.78.0.0/24; {_APP}"),
        "node-subnet-overlap",
        "update-network --subnet",
        "xlocal",
        undo=(W, "docker network rm xlocal"),
    ),
    "config": ServiceFault(_MACVLAN, "node-network-missing", "--config-only", values=(("RANGE", "10.77.0.64/26"),)),
    "full": ServiceFault(
        (
            W,
            "docker network create --config-only --subnet 10.76.0.0/30 xtiny",
            M,
            """docker network create --config-only xtiny
        docker network create -d bridge --scope swarm --config-from xtiny xfull
            app --replicas 2 --network xfull $BOX""",
        ),
        "node-network-full",
        "larger",
        by_hand="docker service update -d --network-rm xfull xapp",
    ),
    "foreign-vxlan": ServiceFault(
        (
            W,
            "ip link add xtunnel type vxlan id 5001 dstport 4789",
            M,
            f"{_OVERLAY} -o com.docker.network.driver.overlay.vxlanid_list=5001; {_APP}",
        ),
        _STALE,
        "ip link delete xtunnel",
    ),
    "vxlan": ServiceFault(
        (
            W,
            "ip link add vx-001388-abcde type vxlan id 5000 dstport 4789",
            M,
            f"{_OVERLAY} -o com.docker.network.driver.overlay.vxlanid_list=5000; {_APP}",
        ),
        _STALE,
        "ip link delete vx-001388-abcde",
    ),
    "chain": ServiceFault(
        (W, "iptables -t nat -E DOCKER XLOST", M, _PUBLISH), _STALE, "restart", "iptables", damages=True
    ),
    "bridge": ServiceFault(
        (W, f"{_AWAIT_BRIDGE}; ip link delete docker_gwbridge", M, f"{_OVERLAY}; {_APP}"),
        _STALE,
        "ip link add",
        "gwbridge",
        damages=True,
    ),
    "config-gateway": ServiceFault(
        _MACVLAN.replace("xconf", "xrouted").replace("10.77.0.0/24", "10.75.0.0/24 --gateway 10.75.0.9"),
        "node-network-missing",
        "--gateway 10.75.0.9",
        values=(("RANGE", "10.75.0.64/26"),),
    ),
}
FAULTS["bridge-alone"] = FAULTS["bridge"]._replace(fixed_alone=True)

from tests.walk.service_faults import ServiceFault

_SMALL = "docker network create -d overlay --subnet 10.68.0.0/29 xnet"
_NEW_INGRESS = """until echo y | docker network rm ingress; do sleep 1; done; sleep 3
until docker network create -d overlay --ingress --subnet 10.69.0.0/29 ingress; do sleep 1; done; sleep 2"""

FAULTS = {
    "full": ServiceFault(
        f"{_SMALL}; serve xapp worker1 --network xnet $BOX; docker service scale -d xapp=5",
        "network-full",
        "update-network --subnet",
        "xnet (10.68.0.0/29)",
    ),
    "no-virtual-ip": ServiceFault(
        f"{_SMALL}; for n in 1 2 3 4 5; do create --name x$n --replicas 0 --network xnet $BOX; done; "
        "app --network xnet $BOX",
        "network-full",
        "update-network --subnet",
    ),
    "none-for-the-node": ServiceFault(
        f"{_SMALL}; for n in 1 2 3; do create --name x$n --replicas 0 --network xnet $BOX; done; "
        "app --network xnet $BOX",
        "network-full",
        "update-network --subnet",
    ),
    "overlap": ServiceFault(
        f"{_SMALL}; {_SMALL}b; app --network xnetb $BOX", "no-subnet", "update-network --subnet", "xnetb"
    ),
    "ingress": ServiceFault(
        _NEW_INGRESS + "; serve xapp worker1 -p 8099:80 --replicas 4 $BOX; sleep 3",
        "network-full",
        "--replicas",
        "ingress",
        damages=True,
    ),
}

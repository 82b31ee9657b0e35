import sys

from tests.lab.spec import REPOSITORY
from tests.walk.packet_faults import M, W
from tests.walk.service_faults import ServiceFault

#: Serves the tag `1` until the lab ends: to anyone on port 5000, with a login on 5001, and with a rate limit on 5002.
_SERVE = f"""ss -lnt | grep -q :5002 || {{ cd {REPOSITORY}; setsid {sys.executable} -c '
import os, signal, sys, types
from tests.lab.registry import registry
node = types.SimpleNamespace(pid=os.getpid(), api=lambda *_: dict(Arch=sys.argv[1]))
with registry(node, None, "0.0.0.0:5000") as push, registry(node, None, "127.0.0.1:5001", []) as push_private:
    with registry(node, None, "127.0.0.1:5002", limited=True) as push_limited:
        push("1", "public"), push_private("1", "private"), push_limited("1", "limited"), signal.pause()
' $(docker version -f '{{{{.Server.Arch}}}}') &>/dev/null </dev/null & }}
until ss -lnt | grep -q :5002; do sleep 0.2; done"""
_SLEEP = "--mount type=bind,src=/bin/busybox,dst=/sleep,ro --entrypoint '/sleep 999'"
_OTHER_IMAGE = "docker service update -d --no-resolve-image --image $BOX xapp"
_BLOCK = "OUTPUT -p tcp --dport 5000 -j REJECT --reject-with tcp-reset"
#: Moves the layers to a full disk, of which an untagged image takes 8 MB.
_FILL = """docker images --format '{{.Repository}}:{{.Tag}}' | grep -vx -e $BOX -e '.*<none>' | xargs docker rmi -f
upper=$(docker run --rm --network none $BOX head -1 /proc/mounts | sed 's/.*upperdir=//; s/,.*//'); layers=${upper%/*/*}
mkdir /run/xdisk /run/xold; mount -t tmpfs -o size=64m,nr_inodes=3000 x /run/xdisk
cp -a ${layers:?} /run/xdisk/layers; mount --bind /run/xdisk/layers $layers
cd /run/xold; head -c 8M /dev/zero | split -b 16k; tar c . | docker import -
cd /run/xdisk; cat /dev/zero >rest || true"""
_WRITER = "--mount src=xfills,dst=/a $BOX sh -ec 'dd if=/dev/zero of=/a/b bs=1M count=4; sleep 999'"
_VOLUME = "mkdir v; mount --bind v $(docker volume inspect -f '{{.Mountpoint}}' $(docker volume create xfills))"


def pulled(image, *before):
    return M, _SERVE, W, _SERVE, *before, M, f"app {_SLEEP} {image}"


def unpinned(image, state="Rejected"):
    return f"""docker node update --availability pause manager1
    create --name xapp --restart-delay 1h {_SLEEP} {image}; has xapp {state}
    docker node update --availability active manager1"""


FAULTS = {
    "local": ServiceFault(
        f"docker tag $BOX xlocal; {unpinned('xlocal')}",
        "image-only-local",
        "copy-image xapp",
        undo=(W, "docker rmi -f xlocal"),
    ),
    "misnamed": ServiceFault("app lab/box:11", "image-not-found", "--image lab/box:1", confirmed=False),
    "tag": ServiceFault(
        pulled("127.0.0.1:5000/xtag:2", W, "docker pull 127.0.0.1:5000/xtag:1"), "image-not-found", "xtag:1"
    ),
    "digest": ServiceFault(pulled(f"127.0.0.1:5000/xpin:1@sha256:{'1' * 64}"), "digest-gone", "xpin:1 "),
    "login": ServiceFault(
        pulled("127.0.0.1:5001/xprivate:1", M, "docker login -u a -p b 127.0.0.1:5001"),
        "registry-login",
        "--with-registry-auth",
        undo="docker logout 127.0.0.1:5001",
    ),
    "localhost": ServiceFault(
        (M, _SERVE, W, f"iptables -I {_BLOCK}", M, unpinned("127.0.0.1:5000/xown:1")),
        "registry-on-localhost",
        "==manager1",
        undo=(W, f"iptables -D {_BLOCK}"),
    ),
    "dns": ServiceFault("app registry.test/xapp:1", "registry-unreachable", "DNS", by_hand=_OTHER_IMAGE),
    "http": ServiceFault(
        pulled("$M:5000/xplain:1"),
        "registry-not-trusted",
        "insecure-registries",
        by_hand=(
            W,
            """echo '{"insecure-registries": ["'$M':5000"]}' >/etc/docker/daemon.json
            kill -HUP $(cat /run/docker.pid)""",
        ),
        damages=True,
    ),
    "limit": ServiceFault(
        pulled("127.0.0.1:5002/xlimited:1"),
        "registry-rate-limit",
        "-auth",
        by_hand="docker login -u a -p b 127.0.0.1:5002",
        undo="docker logout 127.0.0.1:5002",
    ),
    "stalled": ServiceFault(
        (
            *pulled("127.0.0.1:5000/stalled:1", W, "docker images -q '127.0.0.1:5000/*' | xargs -r docker rmi -f"),
            M,
            "sleep 20",
        ),
        "image-pulling",
        "docker pull",
        confirmed=False,
        by_hand=_OTHER_IMAGE,
    ),
    "outage": ServiceFault(
        (
            *pulled("--restart-condition none 127.0.0.1:5000/xlate:1", W, f"iptables -I {_BLOCK}"),
            M,
            "has xapp Rejected",
            W,
            f"iptables -D {_BLOCK}",
        ),
        "pull-failed",
        "--force",
        confirmed=False,
        alone="registry-on-localhost",
    ),
    "disk": ServiceFault(
        (W, f"{_FILL}; touch x{{1..3000}} || true", M, "app $BOX"), "node-disk-full", "prune", damages=True
    ),
    "disk-for-program": ServiceFault(
        (W, f"{_FILL}; truncate -s -3M rest; {_VOLUME}", M, f"app --restart-condition none {_WRITER}"),
        "no-space",
        "prune",
        damages=True,
    ),
    "previous": ServiceFault(
        (
            *pulled("127.0.0.1:5000/xlast:1"),
            M,
            "has xapp Running.*Running; docker service update -d --image 127.0.0.1:5000/xlast:2 xapp",
        ),
        "image-not-found",
        "xlast:1",
    ),
    "unknown": ServiceFault(
        pulled("127.0.0.1:5000/xnever-pushed:2"), "image-not-found", "IMAGE", values=(("IMAGE", "lab/box:1"),)
    ),
    "no-login": ServiceFault(
        pulled("127.0.0.1:5001/xclosed:1"),
        "registry-login",
        "--with-registry-auth",
        confirmed=False,
        by_hand="docker login -u a -p b 127.0.0.1:5001",
        undo="docker logout 127.0.0.1:5001",
    ),
    "loaded-since": ServiceFault(
        (M, "app --restart-condition none xloaded; has xapp Rejected", W, "docker tag $BOX xloaded"),
        "pull-failed",
        "--force",
        confirmed=False,
        alone="registry-unreachable",
    ),
    "manifest": ServiceFault(
        pulled("127.0.0.1:5000/xlist:s390x"), "wrong-platform", "--platform", "s390x", by_hand=_OTHER_IMAGE
    ),
    "resolved-platform": ServiceFault(
        pulled("--no-resolve-image=false 127.0.0.1:5000/xarch:s390x"),
        "unsupported-platform",
        "--image IMAGE",
        "s390x",
        values=(("IMAGE", "127.0.0.1:5000/xarch:1"),),
    ),
    "no-registry": ServiceFault(
        pulled("xshort:1", M, "docker pull 127.0.0.1:5000/xshort:1"),
        "image-not-found",
        "--image 127.0.0.1:5000/xshort:1",
        confirmed=False,
    ),
}
